//! `pyralog validator guard show|export|import`.

use std::fmt::Display;

use pyralog_genesis::format_time;
use pyralog_primitives::{Address, GenesisHash};
use pyralog_safety::guard::{
    INTERCHANGE_BYTES_MAX, ImportError, Interchange, PositionText, SignedPosition, StakeWatermark,
};
use serde::Serialize;

use crate::account_ref::AccountRef;
use crate::args::{ExportGuard, GuardCommand, ImportGuard, ShowGuard};
use crate::context::Context;
use crate::error::CliError;
use crate::guards::{self, OpenGuard};
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::format_table;
use pyralog_terminal::input;

pub(super) fn run(verb: &GuardCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        GuardCommand::Show(args) => show(args, context),
        GuardCommand::Export(args) => export(args, context),
        GuardCommand::Import(args) => import(args, context),
    }
}

/// Output of a guard.
#[derive(Serialize)]
struct GuardView {
    address: Address,
    genesis_hash: GenesisHash,
    /// Votes signed in the round of the watermark; the last is the highest.
    signed: Vec<SignedPosition>,
    #[serde(skip_serializing_if = "StakeWatermark::is_empty")]
    proof_of_stake: StakeWatermark,
    file: String,
}

impl GuardView {
    fn of(open: &OpenGuard) -> Self {
        Self {
            address: open.guard.address(),
            genesis_hash: open.guard.genesis(),
            signed: open.guard.signed_positions(),
            proof_of_stake: open.attestations.watermark(),
            file: open.file.display().to_string(),
        }
    }

    fn text(&self) -> String {
        let last = self.signed.last().map(SignedPosition::position);
        let position = last.as_ref().map(PositionText);
        let signed: &dyn Display = position.as_ref().map_or(&"none", |position| position);
        let attested = self
            .proof_of_stake
            .attestation
            .map(|link| format!("era {}, epoch {}", link.era, link.target));
        let slot = self.proof_of_stake.slot.map(format_time);
        let mut rows: Vec<(&str, &dyn Display)> = vec![
            ("key", &self.address),
            ("network", &self.genesis_hash),
            ("signed up to", signed),
        ];
        rows.extend(attested.as_ref().map(|text| ("attested up to", text as _)));
        rows.extend(slot.as_ref().map(|text| ("last slot", text as _)));
        rows.push(("file", &self.file));
        format_table(&rows)
    }
}

fn show(args: &ShowGuard, context: &Context<'_>) -> Result<(), CliError> {
    let address = args.key.as_ref().map(|key| address_of(key, context));
    let (guards, address) = (context.guards()?, address.transpose()?);
    let files = guards.files(address)?;
    let (mut views, mut unreadable) = (Vec::new(), None);
    for file in &files {
        match guards::open(file, None, context.console) {
            Ok(open) => views.push(GuardView::of(&open)),
            Err(error) if unreadable.is_some() => context.console.info(format_args!("{error}")),
            Err(error) => unreadable = Some(error),
        }
    }
    if files.is_empty() {
        let directory = guards.directory();
        let none = format_args!("no signing guard in {}", directory.display());
        context.console.info(none);
    }
    let texts: Vec<String> = views.iter().map(GuardView::text).collect();
    context.console.print(&texts.join("\n"), &views)?;
    // The readable guards are printed; the command still fails with the first error.
    unreadable.map_or(Ok(()), Err)
}

fn export(args: &ExportGuard, context: &Context<'_>) -> Result<(), CliError> {
    let address = address_of(&args.key, context)?;
    let console = context.console;
    let open = context
        .guards()?
        .open_for_key(address, args.genesis, console)?;
    if open.guard.address() != address {
        return Err(CliError::Import(ImportError::KeyMismatch {
            found: open.guard.address(),
            expected: address,
        }));
    }
    let mut interchange = open.guard.export();
    interchange.proof_of_stake = open.attestations.watermark();
    let text = interchange.to_json();
    let file = args.file.as_deref().filter(|path| !input::is_stdin(path));
    if let Some(path) = file {
        let staged = StagedFile::new(
            &files::resolve_symlinks(path),
            text.as_bytes(),
            Access::Default,
        )?;
        if args.force {
            staged.replace()?;
        } else {
            staged.publish_new()?;
        }
    }
    console.info(
        "from now on this machine must not sign with the key: later signatures are not in the \
         export, so the other machine could double-sign. Remove the key here first",
    );
    let shown = if file.is_none() { text.as_str() } else { "" };
    Ok(console.print(shown, &interchange)?)
}

/// Output of an import.
#[derive(Serialize)]
struct ImportView {
    #[serde(flatten)]
    guard: GuardView,
    /// Set if the import raised the slashing protection.
    raised: bool,
    /// Positions at which the key double-signed.
    conflicts: Vec<String>,
}

fn import(args: &ImportGuard, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let text = input::read(console, &args.file, INTERCHANGE_BYTES_MAX)?;
    let interchange = Interchange::from_json(&text).map_err(|problem| CliError::Interchange {
        file: input::display_name(&args.file),
        problem,
    })?;
    let expected = address_of(&args.key, context)?;
    // Checked before a new guard file is created.
    if interchange.address() != expected {
        return Err(CliError::Import(ImportError::KeyMismatch {
            found: interchange.address(),
            expected,
        }));
    }
    let genesis = interchange.genesis_hash();
    let mut open = context
        .guards()?
        .open_or_create(genesis, expected, console)?;
    let before = (open.guard.signed_positions(), open.attestations.watermark());
    let imported = open.guard.import(&interchange)?;
    open.attestations
        .import(interchange.proof_of_stake)
        .map_err(ImportError::from)?;
    let conflicts = imported.conflicts.iter();
    let conflicts: Vec<String> = conflicts
        .map(|position| PositionText(position).to_string())
        .collect();
    for position in &conflicts {
        console.warn(format_args!(
            "this key double-signed at {position}: two machines have used it, and the \
             network may slash it"
        ));
    }
    let view = ImportView {
        raised: (open.guard.signed_positions(), open.attestations.watermark()) != before,
        guard: GuardView::of(&open),
        conflicts,
    };
    if !view.raised {
        console.info("no change: the local signing guard is already as high or higher");
    }
    Ok(console.print(&view.guard.text(), &view)?)
}

fn address_of(key: &AccountRef, context: &Context<'_>) -> Result<Address, CliError> {
    key.address(|| context.keyring())
}
