//! `pyralog zk storage …`: storage audits of a file, whose chunks are the entries of a journal.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use pyralog_api::PyralogClient;
use pyralog_chain::storage::Challenge;
use pyralog_genesis::format_time;
use pyralog_primitives::action::{Action, Name, Value, Writers};
use pyralog_primitives::codec::List;
use pyralog_primitives::merkle::{Extension, MountainRange, Peaks};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::storage::{Opening, StorageAction};
use pyralog_primitives::{Address, Hash, LeafCount};
use pyralog_terminal::{ConsoleError, format_table};
use rand_chacha::rand_core::Rng;
use serde_json::json;

use super::transactions::{send, send_all};
use crate::args::StorageCommand;
use crate::context::Context;
use crate::error::CliError;
use crate::sending::Signer;
use pyralog_sdk::queries::decode_value;
use pyralog_sdk::system_rng;

/// Length of a chunk. Too high: a response does not fit a transaction. Too low: the Merkle tree, of 64 bytes
/// for each chunk, is not much smaller than the file.
const CHUNK_BYTES: u64 = 1024;

/// Error of a storage command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StorageError {
    #[error("{} is empty, so there is nothing to store", .0.display())]
    Empty(PathBuf),
    #[error(
        "the journal '{0}' does not exist; check the name, or ask the keeper to run `pyralog zk storage commit`"
    )]
    NoJournal(Name),
    #[error(
        "{auditor} has not challenged the journal '{journal}'; `pyralog zk storage challenge` does that"
    )]
    NoChallenge { journal: Name, auditor: Address },
    #[error("{} is damaged, or is not the file of this journal: it has another root", .0.display())]
    RootMismatch(PathBuf),
}

pub(super) fn run(verb: &StorageCommand, context: &Context<'_>) -> Result<(), CliError> {
    let action = |journal: &Name, action| Action::Storage {
        journal: journal.clone(),
        action: Box::new(action),
    };
    match verb {
        StorageCommand::Root { file } => {
            let root = hash_file(file)?.0.root();
            Ok(context
                .console
                .print(&root.to_string(), &json!({ "root": root }))?)
        }
        StorageCommand::Commit {
            journal,
            file,
            sending,
        } => {
            let keeper = Signer::find(&sending.from, || context.keyring())?
                .public_key()
                .address();
            let actions = vec![
                Action::OpenJournal {
                    journal: journal.clone(),
                    writers: Writers::Keeper(keeper),
                },
                Action::Extend {
                    journal: journal.clone(),
                    entries: hash_file(file)?.1,
                },
            ];
            send_all(actions, None, None, sending, context)
        }
        StorageCommand::Challenge { journal, sending } => {
            let key = StateKey::Journal {
                journal: journal.clone(),
            };
            if context
                .node()?
                .request(|client| client.state(key, None))?
                .value
                .is_none()
            {
                return Err(StorageError::NoJournal(journal.clone()).into());
            }
            let mut salt = [0; Hash::BYTES];
            system_rng()?.fill_bytes(&mut salt);
            send(
                action(
                    journal,
                    StorageAction::Challenge {
                        salt: Hash::new(salt),
                    },
                ),
                None,
                sending,
                context,
            )
        }
        StorageCommand::Respond {
            journal,
            auditor,
            file,
            sending,
        } => {
            let auditor = auditor.address(|| context.keyring())?;
            let openings = open_samples(file, &fetch_challenge(journal, auditor, context)?)?;
            let openings = List::new(openings).expect("each sample has one opening");
            send(
                action(journal, StorageAction::Respond { auditor, openings }),
                None,
                sending,
                context,
            )
        }
        StorageCommand::Show { journal, auditor } => {
            let challenge =
                fetch_challenge(journal, auditor.address(|| context.keyring())?, context)?;
            let text = format_table(&[
                ("root", &challenge.root),
                ("entries", &challenge.count),
                ("challenged", &format_time(challenge.issued_at)),
                (
                    "answered",
                    &challenge.answered_at.map_or("no".to_owned(), format_time),
                ),
            ]);
            Ok(context.console.print(&text, &challenge)?)
        }
    }
}

fn fetch_challenge(
    journal: &Name,
    auditor: Address,
    context: &Context<'_>,
) -> Result<Challenge, CliError> {
    let key = StateKey::StorageChallenge {
        journal: journal.clone(),
        auditor,
    };
    let value = context
        .node()?
        .request(|client| client.state(key, None))?
        .value;
    let value = value.ok_or_else(|| StorageError::NoChallenge {
        journal: journal.clone(),
        auditor,
    })?;
    Ok(decode_value(&value, "the challenge")?)
}

fn for_each_chunk(path: &Path, mut visit: impl FnMut(&[u8])) -> Result<(), ConsoleError> {
    let mut read = || {
        let (mut file, mut chunk) = (BufReader::new(File::open(path)?), Vec::new());
        while file.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)? > 0 {
            visit(&chunk);
            chunk.clear();
        }
        Ok(())
    };
    read().map_err(ConsoleError::io("read", path))
}

/// Returns the commitment to a file, and the extension of an empty journal by its chunks.
fn hash_file(path: &Path) -> Result<(Peaks, Extension), CliError> {
    // The peak of each level is the last node that was completed there.
    let (mut peaks, mut last_by_level) = (Peaks::default(), BTreeMap::new());
    for_each_chunk(path, |chunk| {
        let nodes = peaks
            .append(chunk)
            .expect("a file has fewer than 2^64 chunks");
        last_by_level.extend(
            nodes
                .into_iter()
                .map(|(position, node)| (position.to_parts().0, node)),
        );
    })?;
    let Ok(extension) = Extension::new(LeafCount::new(0), peaks.count(), |position| {
        Ok::<_, std::convert::Infallible>(last_by_level[&position.to_parts().0])
    });
    Ok((
        peaks,
        extension.ok_or_else(|| StorageError::Empty(path.to_owned()))?,
    ))
}

fn open_samples(path: &Path, challenge: &Challenge) -> Result<Vec<Opening>, CliError> {
    let mut chunks: BTreeMap<_, _> = challenge
        .samples()
        .map(|index| (index.get(), Vec::new()))
        .collect();
    let mut tree = MountainRange::new();
    for_each_chunk(path, |chunk| {
        if let Some(sample) = chunks.get_mut(&tree.count().get()) {
            sample.extend_from_slice(chunk);
        }
        tree.append(chunk);
    })?;
    let open = |index: pyralog_primitives::LeafIndex| {
        Some(Opening {
            entry: Value::new(chunks[&index.get()].clone()).ok()?,
            proof: tree.prove(index)?,
        })
    };
    let openings: Option<Vec<_>> = challenge.samples().map(open).collect();
    let openings = openings.filter(|_| tree.root() == challenge.root);
    Ok(openings.ok_or_else(|| StorageError::RootMismatch(path.to_owned()))?)
}
