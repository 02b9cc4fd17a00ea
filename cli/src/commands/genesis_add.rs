//! `pyralog network genesis add-…`: appends entries to a genesis document.
//!
//! The comments of the document are preserved. The new document is validated before it is
//! written.

use std::path::{Path, PathBuf};

use pyralog_api::PyralogClient;
use pyralog_genesis::document::{account_entry, operator_lines, validator_entry};
use pyralog_genesis::{ChainId, Genesis, GenesisError, PeerAddress, Problem};
use pyralog_primitives::staking::{GentxFields, Moniker};
use pyralog_primitives::{Address, Amount, BasisPoints, PublicKey, SignBytes, Signature};
use serde::{Deserialize, Serialize};
use serde_json::json;
use toml_edit::{Array, DocumentMut, value};

use super::json_file;
use crate::args::{AddAccount, AddBootstrapPeer, AddValidator, WriteGentx};
use crate::context::Context;
use crate::error::CliError;
use crate::key_name::KeyName;
use crate::keyring::Keyring;
use crate::password::{self, Purpose};
use pyralog_terminal::ConsoleError;
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::input;
use pyralog_terminal::{Console, genesis};

#[derive(Serialize)]
struct AccountView {
    address: Address,
    balance: Amount,
}

pub(super) fn add_account(args: &AddAccount, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let text = read_parsable(&args.file, console)?;
    if args.account.development().is_some() {
        args.account.check_chain(&parse_chain_id(&text)?)?;
    }
    let address = args.account.address(|| context.keyring())?;
    let added = DocumentChange {
        file: &args.file,
        before: &text,
        after: append_entry(&text, &account_entry(&address, args.balance)),
    };
    let view = AccountView {
        address,
        balance: args.balance,
    };
    let what = format!("account {} with {} tokens", address, args.balance);
    added.write(&what, &view, console)
}

#[derive(Serialize)]
struct ValidatorView<'a> {
    name: &'a str,
    address: Address,
    public_key: PublicKey,
    stake: Amount,
    possession: Signature,
}

pub(super) fn add_validator(
    args: &AddValidator,
    keyring: impl FnOnce() -> Result<Keyring, CliError>,
    console: &Console,
) -> Result<(), CliError> {
    let password_file = args.password.password_file.as_ref();
    if input::is_stdin(&args.file) && password_file.is_some_and(|path| input::is_stdin(path)) {
        return Err(ConsoleError::StdinTwice.into());
    }
    let text = read_parsable(&args.file, console)?;
    let (public_key, possession) = match (&args.key, args.public_key, args.possession) {
        (Some(name), ..) => {
            let chain_id = parse_chain_id(&text)?;
            sign(
                name,
                |key| SignBytes::proof_of_possession(chain_id.as_str(), &key),
                password_file,
                &keyring()?,
                console,
            )?
        }
        (None, Some(public_key), Some(possession)) => (public_key, possession),
        _ => unreachable!("the parser requires a key, or a public key and its proof of possession"),
    };
    let entry = validator_entry(&args.name, &public_key, args.stake, &possession);
    let addition = DocumentChange {
        file: &args.file,
        before: &text,
        after: append_entry(&text, &entry),
    };
    let view = ValidatorView {
        name: args.name.as_str(),
        address: public_key.address(),
        public_key,
        stake: args.stake,
        possession,
    };
    let what = format!("validator '{}' with {} tokens", args.name, args.stake);
    addition.write(&what, &view, console)
}

/// Entry of a validator, as its operator sends it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Gentx {
    name: Moniker,
    public_key: PublicKey,
    stake: Amount,
    possession: Signature,
    operator: Option<Address>,
    commission: BasisPoints,
}

pub(super) fn write_gentx(args: &WriteGentx, context: &Context<'_>) -> Result<(), CliError> {
    let (console, password_file) = (context.console, args.password.password_file.as_ref());
    args.operator
        .iter()
        .try_for_each(|account| account.check_chain(&args.chain_id))?;
    let operator = args
        .operator
        .as_ref()
        .map(|account| account.address(|| context.keyring()));
    let operator = operator.transpose()?;
    let message = |key| {
        GentxFields {
            chain_id: args.chain_id.as_str(),
            key,
            name: args.name.as_str(),
            stake: args.stake,
            operator,
            commission: args.commission,
        }
        .sign_bytes()
    };
    let (public_key, possession) = sign(
        &args.key,
        message,
        password_file,
        &context.keyring()?,
        console,
    )?;
    let gentx = Gentx {
        name: args
            .name
            .as_str()
            .parse()
            .expect("both names have the same rule"),
        public_key,
        stake: args.stake,
        possession,
        operator,
        commission: args.commission,
    };
    json_file::write(&args.file, &gentx, console)
}

pub(super) fn collect(file: &Path, paths: &[PathBuf], console: &Console) -> Result<(), CliError> {
    let before = read_parsable(file, console)?;
    let (mut after, mut added) = (before.clone(), Vec::new());
    for path in paths {
        let gentx: Gentx = json_file::read(path, "pyralog network genesis gentx", console)?;
        let name = gentx
            .name
            .as_str()
            .parse()
            .expect("both names have the same rule");
        let entry = validator_entry(&name, &gentx.public_key, gentx.stake, &gentx.possession);
        after = append_entry(
            &after,
            &(entry + &operator_lines(gentx.operator, gentx.commission)),
        );
        let change = DocumentChange {
            file,
            before: &before,
            after: after.clone(),
        };
        change.check().map_err(|error| match error {
            CliError::NewMistakes(mut mistakes) => {
                let GenesisError { field, problem, .. } = mistakes.swap_remove(0);
                CliError::InvalidGentx {
                    file: input::display_name(path),
                    field,
                    problem: Box::new(problem),
                }
            }
            other => other,
        })?;
        added.push(gentx);
    }
    let lines = added.iter().map(|one| {
        let (operator, commission) = (
            one.operator.unwrap_or(one.public_key.address()),
            one.commission,
        );
        format!(
            "validator '{}' with {} tokens, commission {commission},\n      operator {operator}",
            one.name, one.stake
        )
    });
    let what = lines.collect::<Vec<_>>().join(",\n      ");
    DocumentChange {
        file,
        before: &before,
        after,
    }
    .write(&what, &added, console)
}

pub(super) fn add_peer(args: &AddBootstrapPeer, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let text = read_parsable(&args.file, console)?;
    let peer = match &args.peer {
        Some(peer) => peer.clone(),
        None => announced_address(context, &text)?,
    };
    let addition = DocumentChange {
        file: &args.file,
        before: &text,
        after: insert_bootstrap_peer(&text, &peer)?,
    };
    addition.write(&format!("peer {peer}"), &json!({ "peer": peer }), console)
}

/// Returns the address that the running node announces to peers. Fails if the node is on
/// another network than that of the document.
fn announced_address(context: &Context<'_>, document: &str) -> Result<PeerAddress, CliError> {
    let node = context.node()?;
    if let Ok(genesis) = Genesis::parse(document) {
        let (found, expected) = (
            node.request(PyralogClient::node_status)?.genesis,
            genesis.hash(),
        );
        if found != expected {
            let url = node.url().to_string();
            return Err(CliError::PeerOnOtherNetwork {
                url,
                found,
                expected,
            });
        }
    }
    let address = node.request(PyralogClient::peers)?.address;
    address
        .and_then(|address| PeerAddress::new(address).ok())
        .ok_or_else(|| CliError::NoPeerAddress {
            url: node.url().to_string(),
        })
}

/// Adds a peer to the list of the `[network]` table, which a document has only once.
pub(super) fn insert_bootstrap_peer(text: &str, peer: &PeerAddress) -> Result<String, CliError> {
    let mut document: DocumentMut = text.parse().map_err(|_| CliError::NoPeerList)?;
    let network = document.entry("network").or_insert_with(toml_edit::table);
    let network = network.as_table_like_mut().ok_or(CliError::NoPeerList)?;
    let peers = network
        .entry("bootstrap")
        .or_insert_with(|| value(Array::new()));
    let peers = peers.as_array_mut().ok_or(CliError::NoPeerList)?;
    peers.push(peer.as_str());
    Ok(document.to_string())
}

/// Reads a document that may be invalid, but has no error that hides others: otherwise
/// the new entry could not be validated.
fn read_parsable(file: &Path, console: &Console) -> Result<String, CliError> {
    let text = genesis::read_text(file, console)?;
    let Err(mistakes) = Genesis::parse(&text) else {
        return Ok(text);
    };
    let hides_others = |mistake: &GenesisError| {
        matches!(
            mistake.problem,
            Problem::Syntax { .. } | Problem::UnknownFormat | Problem::DocumentTooLong { .. }
        )
    };
    if mistakes.omitted() > 0 || mistakes.iter().any(hides_others) {
        Err(genesis::validation_error(file, mistakes).into())
    } else {
        Ok(text)
    }
}

/// Returns the chain id of a document that may be invalid otherwise.
fn parse_chain_id(text: &str) -> Result<ChainId, CliError> {
    let table: toml::Table = text.parse().unwrap_or_default();
    let value = table.get("chain_id").and_then(toml::Value::as_str);
    value
        .and_then(|text| ChainId::new(text).ok())
        .ok_or(CliError::NoChainId)
}

/// Returns the public key and its signature over a message that contains it.
fn sign(
    name: &KeyName,
    message: impl FnOnce(PublicKey) -> SignBytes,
    password_file: Option<&PathBuf>,
    keyring: &Keyring,
    console: &Console,
) -> Result<(PublicKey, Signature), CliError> {
    let key = keyring.load(name)?;
    let password = password::get(console, password_file, name.as_str(), Purpose::Decrypt)?;
    let public_key = key.keystore.public_key();
    let message = message(public_key);
    Ok((public_key, key.unlock(&password)?.sign(&message)))
}

/// Appends an entry to a document.
fn append_entry(before: &str, entry: &str) -> String {
    let is_closed = before.is_empty() || before.ends_with('\n');
    let end = if is_closed { "" } else { "\n" };
    format!("{before}{end}{entry}")
}

/// Change of a document.
struct DocumentChange<'a> {
    file: &'a Path,
    before: &'a str,
    after: String,
}

impl DocumentChange<'_> {
    /// Writes the new document, unless it has a new error.
    fn write(&self, what: &str, view: &impl Serialize, console: &Console) -> Result<(), CliError> {
        let left = self.check()?;
        if input::is_stdin(self.file) {
            return Ok(console.print_raw(self.after.as_bytes())?);
        }
        let target = files::resolve_symlinks(self.file);
        StagedFile::new(&target, self.after.as_bytes(), Access::Default)?.replace()?;
        let shown = self.file.display();
        console.info(format_args!("added {what} to {shown}"));
        if left > 0 {
            console.info(format_args!(
                "the document is not valid yet; run: pyralog network genesis validate {shown}"
            ));
        }
        Ok(console.print("", view)?)
    }

    /// Returns the number of remaining errors; fails if one of them is new.
    fn check(&self) -> Result<usize, CliError> {
        let known = validation_errors(self.before);
        let left = validation_errors(&self.after);
        let is_known = |new: &GenesisError| {
            let same = |old: &GenesisError| old.field == new.field && old.problem == new.problem;
            known.iter().any(same)
        };
        let new: Vec<GenesisError> = left.iter().filter(|m| !is_known(m)).cloned().collect();
        if new.is_empty() {
            Ok(left.len())
        } else {
            Err(CliError::NewMistakes(new))
        }
    }
}

/// Returns the errors of a document; none if it is valid.
fn validation_errors(text: &str) -> Vec<GenesisError> {
    match Genesis::parse(text) {
        Ok(_) => Vec::new(),
        Err(mistakes) => mistakes.iter().cloned().collect(),
    }
}
