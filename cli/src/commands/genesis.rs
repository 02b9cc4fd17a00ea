//! `pyralog network genesis new|validate|hash`: creates and validates genesis documents.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use pyralog_genesis::document::{NewDocument, new_document};
use pyralog_genesis::{
    ConsensusKind, Genesis, GenesisError, GenesisErrors, Line, MembershipKind, parse_time,
};
use pyralog_primitives::{GenesisHash, TimestampMs};
use serde::Serialize;

use crate::args::NewGenesis;
use crate::error::CliError;
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::input;
use pyralog_terminal::{Console, format_table, genesis};

#[derive(Serialize)]
struct NewView<'a> {
    chain_id: &'a str,
    file: Option<String>,
    document: &'a str,
}

pub(super) fn new(args: &NewGenesis, console: &Console) -> Result<(), CliError> {
    let text = build_document(args)?;
    let file = args.file.as_deref().filter(|path| !input::is_stdin(path));
    let view = NewView {
        chain_id: args.chain_id.as_str(),
        file: file.map(|path| path.display().to_string()),
        document: &text,
    };
    let Some(path) = file else {
        return Ok(console.print(&text, &view)?);
    };
    let target = files::resolve_symlinks(path);
    let staged = StagedFile::new(&target, text.as_bytes(), Access::Default)?;
    if args.force {
        staged.replace()?;
    } else {
        staged.publish_new()?;
    }
    let shown = path.display();
    if args.consensus == ConsensusKind::Pow {
        console.info(format_args!("wrote {shown}. Mine it with:\n  pyralog-node --genesis {shown} --mine 1 --mine-to ADDRESS"));
        return Ok(console.print("", &view)?);
    }
    let next = match membership(args) {
        None => format!("add-validator {shown} --name NAME --key KEY --stake TOKENS"),
        Some(_) => format!("collect {shown} FILE…    # files from `pyralog network genesis gentx`"),
    };
    console.info(format_args!(
        "wrote {shown}. The document needs at least one validator:\n  pyralog network genesis {next}"
    ));
    Ok(console.print("", &view)?)
}

/// Returns the membership; proof of stake has staking by default.
fn membership(args: &NewGenesis) -> Option<MembershipKind> {
    args.membership.or(args
        .consensus
        .has_attestations()
        .then_some(MembershipKind::Stake))
}

fn build_document(args: &NewGenesis) -> Result<String, CliError> {
    if args.consensus == ConsensusKind::Pow && args.membership.is_some() {
        return Err(CliError::MembershipWithWork);
    }
    let time = match &args.time {
        Some(time) => parse_time(time).map_err(CliError::InvalidTime)?,
        None => now(),
    };
    Ok(new_document(&NewDocument {
        chain_id: args.chain_id.clone(),
        time,
        consensus: args.consensus,
        membership: membership(args),
    }))
}

/// Returns the current time, rounded down to a second.
pub(super) fn now() -> TimestampMs {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    // A clock before 1970 yields a time that validation rejects.
    let seconds = since_epoch.map_or(0, |duration| duration.as_secs());
    TimestampMs::new(seconds.saturating_mul(1000))
}

#[derive(Serialize)]
struct MistakeView<'a> {
    line: Option<u32>,
    field: &'a str,
    problem: String,
}

impl<'a> MistakeView<'a> {
    fn of(mistake: &'a GenesisError) -> Self {
        Self {
            line: mistake.line.map(Line::get),
            field: &mistake.field,
            problem: mistake.problem.to_string(),
        }
    }
}

#[derive(Serialize)]
struct ValidateView<'a> {
    valid: bool,
    chain_id: Option<&'a str>,
    hash: Option<GenesisHash>,
    mistakes: Vec<MistakeView<'a>>,
    mistakes_left_out: usize,
}

pub(super) fn validate(file: &Path, console: &Console) -> Result<(), CliError> {
    let text = genesis::read_text(file, console)?;
    match Genesis::parse(&text) {
        Ok(genesis) => {
            let view = ValidateView {
                valid: true,
                chain_id: Some(genesis.chain_id().as_str()),
                hash: Some(genesis.hash()),
                mistakes: Vec::new(),
                mistakes_left_out: 0,
            };
            Ok(console.print(&summary(&genesis), &view)?)
        }
        Err(mistakes) => {
            console.print("", &invalid_view(&mistakes))?;
            Err(genesis::validation_error(file, mistakes).into())
        }
    }
}

fn summary(genesis: &Genesis) -> String {
    format_table(&[
        ("chain id", genesis.chain_id()),
        ("hash", &genesis.hash()),
        ("consensus", &genesis.consensus().kind()),
        ("accounts", &genesis.accounts().len()),
        ("validators", &genesis.validators().len()),
        ("supply", &format_args!("{} tokens", genesis.total_supply())),
    ])
}

fn invalid_view(mistakes: &GenesisErrors) -> ValidateView<'_> {
    ValidateView {
        valid: false,
        chain_id: None,
        hash: None,
        mistakes: mistakes.iter().map(MistakeView::of).collect(),
        mistakes_left_out: mistakes.omitted(),
    }
}

#[derive(Serialize)]
struct HashView<'a> {
    chain_id: &'a str,
    hash: GenesisHash,
}

pub(super) fn hash(file: &Path, console: &Console) -> Result<(), CliError> {
    let genesis = genesis::read(file, console)?;
    let hash = genesis.hash();
    let chain_id = genesis.chain_id().as_str();
    Ok(console.print(&hash.to_string(), &HashView { chain_id, hash })?)
}
