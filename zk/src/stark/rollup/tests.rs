use std::collections::BTreeSet;

use winterfell::Proof;
use winterfell::math::FieldElement;

use super::air::*;
use super::*;
use crate::rollup::samples::{self, SENDER, TRANSFER, VALID, tree, unchecked_witness};
use crate::rollup::{NUMBER_BITS, NUMBER_LIMIT};
use crate::stark::PROVEN_BITS_MIN;
use crate::stark::rescue::{Columns, ROWS_PER_PERMUTATION};
use crate::stark::verifier::CommitmentHasher;
use crate::stark::violations::Constraint::{self, Boundary};
use crate::stark::violations::{all_constraints, violated_constraints};

/// Trace of one transition. Forgeries change its second update, the credit.
struct Trace {
    witness: BatchWitness,
    claim: BatchClaim,
    columns: Columns,
}

impl Trace {
    fn new(transition: Transition) -> Self {
        let witness = unchecked_witness(RollupSystem::Stark, transition);
        let claim = BatchClaim::of(&witness).unwrap();
        let columns = trace::columns(&claim, &witness).unwrap();
        Self {
            witness,
            claim,
            columns,
        }
    }

    /// Rewrites a path from a level up, after `forge` has changed its node and its sibling there. Claims
    /// the root that results from the new path.
    fn forge_path(
        mut self,
        path: usize,
        level: usize,
        forge: impl Fn(&mut TreeDigest, &mut TreeDigest),
    ) -> Self {
        let (mut update, leaf) = (self.claim.updates[1], &self.witness.steps[0].1[1]);
        let digest = |node: &Hash| TreeDigest::from_bytes(*node.as_bytes()).unwrap();
        let mut siblings: Vec<_> = leaf.path.iter().map(digest).collect();
        let (columns, first) = (&mut self.columns[PATHS[path]..], ROWS_PER_UPDATE);
        let node = trace::leaves_of(&update, leaf)[path];
        let mut node = trace::write_path(columns, first, &update, node, &siblings[..level]);
        forge(&mut node, &mut siblings[level]);
        update.index >>= level;
        let first = first + level * ROWS_PER_PERMUTATION;
        let root = trace::write_path(columns, first, &update, node, &siblings[level..]);
        if path == 1 {
            self.claim.new_root = root;
            for (column, element) in self.columns[ROOT..].iter_mut().zip(root.elements()) {
                *column.last_mut().unwrap() = *element;
            }
        }
        self
    }

    fn violated(&self) -> Vec<Constraint> {
        violated_constraints::<RollupAir>(self.claim.clone(), &self.columns)
    }
}

fn increment(digest: &mut TreeDigest, index: usize) {
    let mut elements = *digest.elements();
    elements[index] += BaseElement::ONE;
    *digest = TreeDigest::new(elements);
}

#[test]
fn valid_transitions_satisfy_the_constraints() {
    for transition in VALID {
        assert_eq!(Trace::new(transition).violated(), [], "{transition:?}");
    }
}

#[test]
fn replay_partial_withdrawal_and_overdraft_are_rejected() {
    let replay = Trace::new(Transition {
        nonce: 6,
        ..TRANSFER
    });
    assert_eq!(replay.violated(), [Constraint::Transition(NONCE)]);
    let partial = Trace::new(Transition {
        amount: 99,
        ..samples::FORCED
    });
    assert_eq!(partial.violated(), [Constraint::Transition(FORCED)]);

    for (amount, fee) in [(99, 2), (NUMBER_LIMIT - 1, NUMBER_LIMIT - 1)] {
        // The credit of 0 goes to the same leaf, so that the paths fit the negative balance.
        let mut trace = Trace::new(Transition {
            to: SENDER,
            amount,
            fee,
            has_credit: false,
            ..TRANSFER
        });
        let negative = BaseElement::new(100) + trace.claim.updates[0].delta;
        trace.witness.steps[0].1[1].account.balance = negative.as_int();
        trace.columns = trace::columns(&trace.claim, &trace.witness).unwrap();
        let mut trace = trace.forge_path(1, 0, |_, _| ());
        assert_eq!(trace.violated(), [Boundary(RANGE, NUMBER_BITS)]);
        for first in [0, ROWS_PER_UPDATE] {
            trace.columns[RANGE][first + NUMBER_BITS] = BaseElement::ZERO;
        }
        assert_eq!(trace.violated(), [Constraint::Transition(RANGE_STEP)]);
        trace.columns[RANGE].fill(BaseElement::ZERO);
        assert_eq!(trace.violated(), [Constraint::Transition(RANGE_START)]);
    }
}

#[test]
fn forged_path_violates_one_constraint() {
    for index in 0..4 {
        let forge = |level, forge: &dyn Fn(&mut TreeDigest, &mut TreeDigest)| {
            let mut violated = Trace::new(TRANSFER).forge_path(1, level, forge).violated();
            violated.retain(|constraint| *constraint != Constraint::Transition(RANGE_START));
            violated
        };
        let only = |group: usize| [Constraint::Transition(group + index)];
        assert_eq!(forge(0, &|leaf, _| increment(leaf, index)), only(LEAF));
        for level in [0, 1, DEPTH - 1] {
            assert_eq!(
                forge(level, &|_, sibling| increment(sibling, index)),
                only(SIBLING)
            );
        }
        for level in [1, DEPTH - 1] {
            assert_eq!(
                forge(level, &|node, _| increment(node, index)),
                only(CHAIN + 4)
            );
        }
    }
}

#[test]
fn leaf_outside_the_tree_is_rejected() {
    let mut trace = Trace::new(TRANSFER);
    trace.witness.steps[0].1[1].account.balance += 1;
    trace.columns = trace::columns(&trace.claim, &trace.witness).unwrap();
    let violated = trace.forge_path(1, 0, |_, _| ()).violated();
    assert_eq!(
        violated,
        [0, 1, 2, 3].map(|index| Constraint::Transition(OLD_ROOT + index))
    );
}

#[test]
fn each_used_cell_is_constrained_and_each_constraint_can_fail() {
    let mut trace = Trace::new(TRANSFER);
    let mut seen = BTreeSet::from([NONCE, FORCED].map(Constraint::Transition));
    let last = 2 * ROWS_PER_UPDATE - 1;
    for row in [0, ROWS_PER_PERMUTATION, NUMBER_BITS, ROWS_PER_UPDATE, last] {
        for column in 0..WIDTH {
            let is_used = match column {
                SIDE => row % ROWS_PER_PERMUTATION == 0,
                PUBLIC..RANGE => row % ROWS_PER_UPDATE == 0,
                RANGE => row != last,
                _ => true,
            };
            trace.columns[column][row] += BaseElement::ONE;
            let violated = trace.violated();
            assert_eq!(!violated.is_empty(), is_used, "column {column}, row {row}");
            seen.extend(violated);
            trace.columns[column][row] -= BaseElement::ONE;
        }
    }
    assert_eq!(
        seen,
        all_constraints::<RollupAir>(trace.claim, WIDTH, last + 1)
    );
}

#[test]
fn proof_holds_only_for_its_batch() {
    let batch = [
        TRANSFER,
        VALID[6],
        Transition {
            nonce: 8,
            ..TRANSFER
        },
    ];
    let witness = tree(RollupSystem::Stark).witness(&batch).unwrap();
    let (proof, [old, new]) = (
        prove(&witness).unwrap(),
        [witness.old_root, witness.new_root],
    );
    assert_eq!(verify([old, new], &batch, &proof), Ok(()));
    let other = [
        TRANSFER,
        VALID[6],
        Transition {
            nonce: 8,
            to: 1,
            ..TRANSFER
        },
    ];
    for (roots, batch) in [
        ([old, old], &batch[..]),
        ([new, new], &batch),
        ([old, Hash::new([255; 32])], &batch),
        ([old, new], &other),
        ([old, new], &batch[..2]),
    ] {
        assert!(verify(roots, batch, &proof).is_err());
    }
}

#[test]
fn batch_without_an_effect_can_be_proved() {
    let empty_account = Transition {
        from: 0,
        amount: 0,
        ..samples::FORCED
    };
    for (transition, count) in [
        (Transition::PADDING, 1),
        (Transition::PADDING, 4),
        (empty_account, 8),
    ] {
        let batch = vec![transition; count];
        let witness = tree(RollupSystem::Stark).witness(&batch).unwrap();
        assert_eq!(
            verify([witness.old_root; 2], &batch, &prove(&witness).unwrap()),
            Ok(())
        );
    }
}

#[test]
fn shortest_and_longest_batch_have_the_required_security_and_fit_a_transaction() {
    for count in [1, RollupSystem::Stark.batch_capacity()] {
        let batch = (7..).map(|nonce| Transition {
            amount: 1,
            nonce,
            ..TRANSFER
        });
        let batch: Vec<_> = batch.take(count).collect();
        let witness = tree(RollupSystem::Stark).witness(&batch).unwrap();
        let proof = prove(&witness).unwrap();
        assert_eq!(
            verify([witness.old_root, witness.new_root], &batch, &proof),
            Ok(())
        );
        let security = Proof::from_bytes(&proof)
            .unwrap()
            .proven_security::<CommitmentHasher>();
        println!(
            "{count} operations: {} bytes, {} bits",
            proof.len(),
            security.ldr_bits()
        );
        assert!(security.ldr_bits() >= PROVEN_BITS_MIN);
        assert!(proof.len() < 120 * 1024);
    }
}
