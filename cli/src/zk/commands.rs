//! Implementation of the commands.

mod ceremony;
mod export;
mod prove;
mod setup;
mod statements;
mod verify;

use crate::zk::error::ZkError;
use pyralog_terminal::ConsoleError;
use std::path::Path;

use crate::zk::args::ProofFileCommand;
use pyralog_terminal::Console;
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::input;

pub(crate) fn run(verb: &ProofFileCommand, console: &Console) -> Result<(), ZkError> {
    match verb {
        ProofFileCommand::Prove(args) => prove::run(args, console),
        ProofFileCommand::Verify(args) => verify::run(args, console),
        ProofFileCommand::Statements(args) => statements::run(args, console),
        ProofFileCommand::Setup(args) => setup::run(args, console),
        ProofFileCommand::Export(args) => export::run(args, console),
        ProofFileCommand::Ceremony(verb) => ceremony::run(verb, console),
    }
}

/// Writes all files to temporary ones, then renames them in order: if one cannot be
/// written, no file appears.
fn write_all_files(files: &[(&Path, &[u8])], force: bool) -> Result<(), ZkError> {
    let mut staged = Vec::with_capacity(files.len());
    for (path, content) in files {
        let target = files::resolve_symlinks(path);
        staged.push(StagedFile::new(&target, content, Access::Default)?);
    }
    for file in staged {
        if force {
            file.replace()?;
        } else {
            file.publish_new()?;
        }
    }
    Ok(())
}

/// Fails if an output file exists. Called before the long work starts.
fn check_free<'a>(paths: impl IntoIterator<Item = &'a Path>, force: bool) -> Result<(), ZkError> {
    let taken = |path: &&Path| !force && std::fs::symlink_metadata(path).is_ok();
    match paths.into_iter().find(taken) {
        Some(path) => Err(ConsoleError::FileExists {
            path: path.to_owned(),
        }
        .into()),
        None => Ok(()),
    }
}

/// Fails if two inputs come from standard input.
fn check_stdin<const N: usize>(paths: [Option<&Path>; N]) -> Result<(), ZkError> {
    let from_stdin = paths
        .into_iter()
        .flatten()
        .filter(|path| input::is_stdin(path));
    if from_stdin.count() > 1 {
        Err(ConsoleError::StdinTwice.into())
    } else {
        Ok(())
    }
}
