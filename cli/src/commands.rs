//! Implementation of the commands.

pub(crate) mod auction;
mod audit;
mod changes;
mod claim;
mod cluster;
mod consensus;
mod doctor;
mod document_digest;
mod events;
pub(crate) mod evidence;
mod fetch;
mod genesis;
mod genesis_add;
mod gov;
mod guard;
mod json_file;
mod key_view;
mod keys;
mod light;
mod membership_state;
mod mirror;
pub(crate) mod monitor;
mod multisite;
mod network;
mod node_report;
mod peers;
mod proofs;
mod queries;
pub(crate) mod range;
pub(crate) mod rollup;
mod rows;
mod secrets;
mod shared;
pub(crate) mod shielded;
mod sql;
mod stake;
mod status;
pub(crate) mod storage;
pub(crate) mod timelock;
mod timestamps;
mod top;
mod transactions;
mod tree_heads;
mod validator;
mod verify;
mod witnesses;

use clap::CommandFactory;
use clap_complete::Shell;

use crate::args::{
    Args, Command, DbCommand, GenesisCommand, KeysCommand, LightCommand, MirrorCommand,
    NodeCommand, ProveCommand,
};
use crate::context::Context;
use crate::error::CliError;
use crate::keyring::Keyring;
use crate::zk::ZkCommand;
use pyralog_terminal::Console;
use pyralog_terminal::Exit;

/// Runs the command.
pub(crate) fn run(args: &Args, console: &Console) -> Result<Exit, CliError> {
    let context = &Context {
        global: &args.global,
        console,
    };
    match &args.command {
        Command::Sql(args) => return sql::run(args, context),
        Command::Prove(ProveCommand::Row(args)) => rows::prove(args, context)?,
        Command::Prove(ProveCommand::Chain(subject)) => proofs::save(subject, context)?,
        Command::Prove(ProveCommand::Range(args)) => range::prove(args, console)?,
        Command::Prove(ProveCommand::Timestamp(args)) => timestamps::request(args, console)?,
        Command::Prove(ProveCommand::Witness(args)) => witnesses::request(args, console)?,
        Command::Verify(args) => verify::verify(args, console)?,
        Command::Audit(args) => return audit::run(args, context),
        Command::Db(DbCommand::Changes(args)) => changes::follow(args, context)?,
        Command::Db(DbCommand::Mirror(MirrorCommand::Remove(args))) => {
            mirror::remove(args, context)?;
        }
        Command::Db(DbCommand::Multisite(verb)) => multisite::run(verb, context)?,
        Command::Cluster(verb) => return cluster::run(verb, context),
        Command::Node(NodeCommand::Status) => status::show(context)?,
        Command::Node(NodeCommand::Top(args)) => top::run(args, context)?,
        Command::Node(NodeCommand::Doctor(args)) => return doctor::run(args, context),
        Command::Node(NodeCommand::Peers(verb)) => peers::run(verb, context)?,
        Command::Node(NodeCommand::Snapshots) => status::list_snapshots(context)?,
        Command::Node(NodeCommand::Wait(args)) => status::wait(args, context)?,
        Command::Network(verb) => return network::run(verb, context),
        Command::Light(LightCommand::Sync(args)) => light::sync(args, context)?,
        Command::Light(LightCommand::TrustAnchor(args)) => {
            light::print_trust_anchor(args, context)?;
        }
        Command::Light(LightCommand::Report { file, sending }) => {
            light::report(file, sending, context)?;
        }
        Command::Light(LightCommand::TreeHeads(args)) => return tree_heads::compare(args, console),
        Command::Keys(verb) => return run_keys(verb, &context.keyring()?, console),
        Command::Tx(verb) => transactions::run(verb, context)?,
        Command::Query(verb) => queries::run(verb, context)?,
        Command::Gov(verb) => gov::run(verb, context)?,
        Command::Validator(verb) => validator::run(verb, context)?,
        Command::Zk(ZkCommand::Shielded(verb)) => shielded::run(verb, context)?,
        Command::Zk(ZkCommand::Rollup(verb)) => rollup::run(verb, context)?,
        Command::Zk(ZkCommand::Auction(verb)) => auction::run(verb, context)?,
        Command::Zk(ZkCommand::Storage(verb)) => storage::run(verb, context)?,
        Command::Zk(ZkCommand::Timelock(verb)) => timelock::run(verb, console)?,
        Command::Zk(ZkCommand::File(verb)) => crate::zk::run(verb, console)?,
        Command::Completions { shell } => print_completions(*shell, console)?,
    }
    Ok(Exit::Ok)
}

fn run_genesis(verb: &GenesisCommand, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    match verb {
        GenesisCommand::New(args) => genesis::new(args, console),
        GenesisCommand::Validate(args) => genesis::validate(&args.file, console),
        GenesisCommand::Hash(args) => genesis::hash(&args.file, console),
        GenesisCommand::AddAccount(args) => genesis_add::add_account(args, context),
        GenesisCommand::AddValidator(args) => {
            genesis_add::add_validator(args, || context.keyring(), console)
        }
        GenesisCommand::Gentx(args) => genesis_add::write_gentx(args, context),
        GenesisCommand::Collect { file, gentx } => genesis_add::collect(file, gentx, console),
        GenesisCommand::AddPeer(args) => genesis_add::add_peer(args, context),
        GenesisCommand::Fetch(args) => fetch::genesis(args, context),
    }
}

fn run_keys(verb: &KeysCommand, keyring: &Keyring, console: &Console) -> Result<Exit, CliError> {
    match verb {
        KeysCommand::New(args) => secrets::new(args, keyring, console)?,
        KeysCommand::Import(args) => secrets::import(args, keyring, console)?,
        KeysCommand::Export(args) => secrets::export(args, keyring, console)?,
        KeysCommand::List => keys::list(keyring, console)?,
        KeysCommand::Show(args) => keys::show(args, keyring, console)?,
        KeysCommand::Sign(args) => keys::sign(args, keyring, console)?,
        KeysCommand::Verify(args) => return keys::verify(args, keyring, console),
        KeysCommand::Possession(args) => keys::possession(args, keyring, console)?,
    }
    Ok(Exit::Ok)
}

fn print_completions(shell: Shell, console: &Console) -> Result<(), CliError> {
    // Written to memory first, because the generator panics if the output pipe is closed.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Args::command(), "pyralog", &mut script);
    Ok(console.print_raw(&script)?)
}
