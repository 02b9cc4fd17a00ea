//! `pyralog`: the command-line interface for users and operators.
//!
//! A command reads its payload from an argument, a file or standard input, and writes
//! data to standard output: as text, or with `--output json` as JSON. Notes, warnings and
//! errors go to standard error.
//!
//! Invariants:
//! - secrets are never accepted as arguments, which every user of the machine can read,
//!   and are printed only by the commands made for that;
//! - text from untrusted sources, on the chain or from a node, is sanitized so that it
//!   cannot control the terminal ([`describe`]);
//! - a file is written completely or not at all, and a key is never overwritten;
//! - the exit code tells which kind of action is needed ([`pyralog_terminal::Exit`]).

mod account_ref;
mod args;
mod commands;
mod context;
mod describe;
mod error;
mod exit;
mod guards;
mod key_name;
mod keyring;
mod password;
mod payload;
mod proof_file_error;
mod proving_key;
mod sending;
mod sql;
mod zk;

use std::process::ExitCode;

use crate::args::Args;

fn main() -> ExitCode {
    pyralog_terminal::run(|args: &Args| args.global.output, commands::run)
}
