//! Tests of storage audits.

use pyralog_chain::ActionError;
use pyralog_chain::storage::Challenge;
use pyralog_primitives::action::{Action, Name, Value, Writers};
use pyralog_primitives::codec::List;
use pyralog_primitives::merkle::{Extension, MountainRange, Peaks};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::storage::{Opening, SAMPLE_COUNT, StorageAction};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};

use crate::action_chain::ActionChain;
use crate::fixtures::address;

pub(crate) const KEEPER: u8 = 1;
const AUDITOR: u8 = 2;
const JOURNAL: Name = Name::from_static("file");
const ENTRY_COUNT: u8 = 200;

fn action(action: StorageAction) -> Action {
    Action::Storage {
        journal: JOURNAL,
        action: Box::new(action),
    }
}

pub(crate) fn respond(openings: Vec<Opening>) -> Action {
    action(StorageAction::Respond {
        auditor: address(AUDITOR),
        openings: List::new(openings).unwrap(),
    })
}

fn open(index: LeafIndex) -> Opening {
    let mut tree = MountainRange::new();
    (0..ENTRY_COUNT).for_each(|byte| tree.append(&[byte; 1024]));
    let entry = Value::new(vec![index.get().try_into().unwrap(); 1024]).unwrap();
    Opening {
        entry,
        proof: tree.prove(index).unwrap(),
    }
}

pub(crate) fn chain_with_file() -> ActionChain {
    let mut chain = ActionChain::new();
    let challenge = || action(StorageAction::Challenge { salt: Hash::ZERO });
    assert_eq!(
        chain.run(AUDITOR, challenge()),
        Err(ActionError::UnknownJournal)
    );
    let writers = Writers::Keeper(address(KEEPER));
    chain
        .run(
            KEEPER,
            Action::OpenJournal {
                journal: JOURNAL,
                writers,
            },
        )
        .unwrap();
    assert_eq!(
        chain.run(AUDITOR, challenge()),
        Err(ActionError::EmptyJournal)
    );
    let mut peaks = Peaks::default();
    let nodes: Vec<_> = (0..ENTRY_COUNT)
        .flat_map(|byte| peaks.append(&[byte; 1024]).unwrap())
        .collect();
    let stored = |position| {
        nodes
            .iter()
            .find(|node| node.0 == position)
            .map(|node| node.1)
            .ok_or(())
    };
    let entries = Extension::new(LeafCount::new(0), peaks.count(), stored)
        .unwrap()
        .unwrap();
    chain
        .run(
            KEEPER,
            Action::Extend {
                journal: JOURNAL,
                entries,
            },
        )
        .unwrap();
    chain
}

fn read_challenge(chain: &ActionChain) -> Challenge {
    chain
        .read(&StateKey::StorageChallenge {
            journal: JOURNAL,
            auditor: address(AUDITOR),
        })
        .unwrap()
}

/// Challenges the keeper, and returns the valid response.
pub(crate) fn challenge(chain: &mut ActionChain) -> Vec<Opening> {
    chain
        .run(
            AUDITOR,
            action(StorageAction::Challenge { salt: Hash::ZERO }),
        )
        .unwrap();
    read_challenge(chain).samples().map(open).collect()
}

#[test]
fn response_must_open_exactly_the_samples_of_the_latest_challenge() {
    let mut chain = chain_with_file();
    assert_eq!(
        chain.run(KEEPER, respond(Vec::new())),
        Err(ActionError::NoChallenge)
    );
    let (earlier, valid) = (challenge(&mut chain), challenge(&mut chain));
    assert_eq!(valid.len(), SAMPLE_COUNT);
    let changed = |change: fn(&mut Opening)| {
        let mut openings = valid.clone();
        change(&mut openings[SAMPLE_COUNT - 1]);
        openings
    };
    for openings in [
        earlier,
        Vec::new(),
        valid[..SAMPLE_COUNT - 1].to_vec(),
        changed(|opening| opening.entry = Value::new(vec![255; 1024]).unwrap()),
        changed(|opening| *opening = open(LeafIndex::new(opening.proof.index.get() ^ 1))),
    ] {
        assert_eq!(
            chain.run(KEEPER, respond(openings)),
            Err(ActionError::InvalidOpening)
        );
    }
    assert_eq!(
        chain.run(3, respond(valid.clone())),
        Err(ActionError::ForeignJournal)
    );
    let time = chain.time;
    assert_eq!(chain.run(KEEPER, respond(valid.clone())), Ok(()));
    assert_eq!(read_challenge(&chain).answered_at, Some(time));
    assert_eq!(
        chain.run(KEEPER, respond(valid)),
        Err(ActionError::NoChallenge)
    );
}

#[test]
fn keeper_who_lost_a_tenth_passes_one_challenge_in_thirty() {
    let passes = (0..3000u32).filter(|number| {
        let challenge = Challenge {
            root: MountainRange::new().root(),
            count: LeafCount::new(1000),
            seed: pyralog_primitives::Domain::StorageSeed.hash_encoded(number),
            issued_at: TimestampMs::new(0),
            answered_at: None,
        };
        challenge.samples().all(|index| index.get() < 900)
    });
    // 0.9³² of 3,000 is 103, with a standard deviation of 10.
    assert!((70..140).contains(&passes.count()));
}
