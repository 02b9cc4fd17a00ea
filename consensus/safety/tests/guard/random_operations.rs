//! Random sequences of operations: the guard never returns two different signatures for
//! one position.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use pyralog_consensus::{Position, Step};
use pyralog_primitives::{ByteCount, SignBytes};
use pyralog_safety::disk::{Crash, Fault, MemoryDisk};
use pyralog_safety::guard::{Guard, GuardError, Interchange, SignedPosition, SigningRoot};

use crate::{address, genesis, open_enabled, position, sign, signature};

#[derive(Clone, Debug)]
enum Operation {
    Sign(Position, u8),
    /// The caller's log already contains the intent.
    SignUnsynced(Position, u8),
    Sync,
    /// The next write fails, the process signs and ends, and the power may fail.
    SignWithFault(Position, u8, Fault, Option<Crash>),
    Import(Vec<(Position, Option<u8>)>),
    Crash(Crash),
    Kill,
}

fn positions() -> impl Strategy<Value = Position> {
    let step = prop_oneof![
        Just(Step::ViewChange),
        Just(Step::Proposal),
        Just(Step::Prevote),
        Just(Step::Precommit),
    ];
    // Few values, so that they collide.
    (0..4u64, 0..3u32, step).prop_map(|(height, round, step)| position(height, round, step))
}

fn counts() -> impl Strategy<Value = ByteCount> {
    (0..300u64).prop_map(ByteCount::new)
}

fn crashes() -> impl Strategy<Value = Crash> {
    prop_oneof![
        Just(Crash::Lost),
        Just(Crash::Kept),
        counts().prop_map(|kept| Crash::Torn { kept }),
        (counts(), counts()).prop_map(|(kept, zeros)| Crash::Zeroed { kept, zeros }),
        (counts(), counts(), any::<u64>()).prop_map(|(kept, garbage, seed)| Crash::Garbled {
            kept,
            garbage,
            seed
        }),
    ]
}

fn faults() -> impl Strategy<Value = Fault> {
    prop_oneof![
        counts().prop_map(|written| Fault::Append { written }),
        Just(Fault::Sync),
        any::<bool>().prop_map(|is_done| Fault::Replace { is_done }),
    ]
}

fn operations() -> impl Strategy<Value = Operation> {
    let content = || 0..3u8;
    let foreign = (positions(), prop::option::of(content()));
    prop_oneof![
        4 => (positions(), content()).prop_map(|(position, content)| Operation::Sign(position, content)),
        6 => (positions(), content()).prop_map(|(position, content)| Operation::SignUnsynced(position, content)),
        1 => Just(Operation::Sync),
        3 => (positions(), content(), faults(), prop::option::of(crashes())).prop_map(
            |(position, content, fault, crash)| Operation::SignWithFault(position, content, fault, crash)
        ),
        2 => prop::collection::vec(foreign, 0..4).prop_map(Operation::Import),
        1 => crashes().prop_map(Operation::Crash),
        1 => Just(Operation::Kill),
    ]
}

fn text(content: u8) -> String {
    format!("content {content}")
}

fn root(content: u8) -> SigningRoot {
    SigningRoot::of_message(&SignBytes::text(text(content).as_bytes()))
}

/// Reference model: remembers every signature.
#[derive(Default)]
struct Model {
    returned: BTreeMap<Position, u8>,
    /// Messages to sign when a write failed: the guard may have recorded them.
    failed: BTreeSet<(Position, u8)>,
    /// Entries of the caller's log, in order.
    logged: Vec<(Position, u8)>,
    /// Imported signatures made elsewhere.
    foreign: BTreeMap<Position, Vec<Option<u8>>>,
}

impl Model {
    /// Starts a process: restores the entries of its log before it signs.
    fn reopen(&self, disk: &MemoryDisk) -> Guard<MemoryDisk> {
        let mut guard = open_enabled(disk);
        for (position, content) in &self.logged {
            guard.restore(*position, root(*content)).unwrap();
        }
        guard
    }

    fn highest(&self) -> Option<Position> {
        let all = self.returned.keys().chain(self.foreign.keys());
        all.max().copied()
    }

    fn check_signature(
        &mut self,
        position: Position,
        content: u8,
        result: &Result<pyralog_primitives::Signature, GuardError>,
    ) {
        let known = self.returned.get(&position).copied();
        match result {
            Ok(found) => {
                assert_eq!(*found, signature(&text(content)));
                assert!(
                    known.is_none_or(|known| known == content),
                    "signed twice at {position:?}"
                );
                if known.is_none() {
                    let foreign = self.foreign.get(&position).into_iter().flatten();
                    for other in foreign {
                        assert_eq!(*other, Some(content), "signed elsewhere at {position:?}");
                    }
                    assert!(self.highest().is_none_or(|highest| {
                        position > highest
                            || self.foreign.contains_key(&position)
                            || self.failed.contains(&(position, content))
                    }));
                }
                self.returned.insert(position, content);
            }
            Err(GuardError::Conflict { .. } | GuardError::Regression { .. }) => {}
            Err(other) => panic!("{other}"),
        }
    }
}

fn import(
    guard: &mut Guard<MemoryDisk>,
    witness: &mut Model,
    positions: Vec<(Position, Option<u8>)>,
) {
    let signed = positions.iter().map(|(position, content)| SignedPosition {
        height: position.height,
        round: position.round,
        step: position.step,
        signing_root: content.map(root),
    });
    let interchange = Interchange::new(genesis(), address(), signed.collect()).unwrap();
    let text = interchange.to_json();
    assert_eq!(
        Interchange::from_json(text.as_bytes()).unwrap(),
        interchange
    );
    let before = guard.watermark();
    let imported = guard.import(&interchange).unwrap();
    assert_eq!(
        (imported.before, imported.after),
        (before, guard.watermark())
    );
    assert!(imported.after >= before);
    for (position, content) in positions {
        assert!(guard.watermark() >= Some(position));
        witness.foreign.entry(position).or_default().push(content);
    }
    // A repeated import changes nothing.
    let signed = guard.signed_positions();
    guard.import(&interchange).unwrap();
    guard.import(&guard.export()).unwrap();
    assert_eq!(guard.signed_positions(), signed);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn guard_never_double_signs(
        acts in prop::collection::vec(operations(), 1..60),
    ) {
        let disk = MemoryDisk::new();
        let mut guard = open_enabled(&disk);
        let mut witness = Model::default();
        for act in acts {
            match act {
                Operation::Sign(position, content) => {
                    let is_above = guard.watermark().is_none_or(|watermark| position > watermark);
                    let result = sign(&mut guard, position, &text(content));
                    prop_assert!(result.is_ok() || !is_above, "a free position was refused");
                    witness.check_signature(position, content, &result);
                }
                Operation::SignUnsynced(position, content) => {
                    witness.logged.push((position, content));
                    let bytes = SignBytes::text(text(content).as_bytes());
                    let key = crate::secret();
                    let result = guard.sign_unsynced(position, &bytes, |bytes| key.sign(bytes));
                    witness.check_signature(position, content, &result);
                }
                Operation::Sync => guard.sync().unwrap(),
                Operation::SignWithFault(position, content, fault, crash) => {
                    disk.fail_next(fault);
                    match sign(&mut guard, position, &text(content)) {
                        Err(GuardError::Disk(_)) => {
                            witness.failed.insert((position, content));
                        }
                        result => witness.check_signature(position, content, &result),
                    }
                    match crash {
                        Some(crash) => disk.crash(crash),
                        None => disk.restart(),
                    }
                    guard = witness.reopen(&disk);
                }
                Operation::Import(positions) => import(&mut guard, &mut witness, positions),
                Operation::Crash(how) => {
                    disk.crash(how);
                    guard = witness.reopen(&disk);
                }
                Operation::Kill => {
                    disk.restart();
                    guard = witness.reopen(&disk);
                }
            }
            prop_assert!(guard.watermark() >= witness.highest(), "the watermark fell");
        }
        // The guard returns the signatures of the last round again.
        for signed in guard.signed_positions() {
            let position = signed.position();
            let returned = witness.returned.get(&position);
            let content = returned.copied().filter(|_| !witness.foreign.contains_key(&position));
            if let Some(content) = content {
                prop_assert_eq!(sign(&mut guard, position, &text(content)), Ok(signature(&text(content))));
            }
        }
    }
}
