//! Tests of the constraints, with valid and with tampered traces.

use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use crate::stark::inclusion::air::SIDE;
use crate::stark::inclusion::samples::{Samples, tamper_digest};
use crate::stark::inclusion::trace::{columns, first_state, side};
use crate::stark::inclusion::*;
use crate::stark::rescue::{Columns, LEFT, RIGHT, STATE_WIDTH, State};
use crate::stark::violations::Constraint::{Boundary, Transition};
use crate::stark::violations::{self, Constraint, corrupt_round};

#[test]
fn native_relation_and_air_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let mut truths = 0;
    for _ in 0..10_000 {
        let depth = [2, 4][usize::try_from(samples.random_below(2)).unwrap()];
        let (mut claim, mut path) = samples.claim(depth);
        let index = usize::try_from(samples.random_below(4)).unwrap();
        match samples.random_below(8) {
            0 => claim.root = tamper_digest(claim.root, index),
            1 => claim.leaf = tamper_digest(claim.leaf, index),
            2 => path[index % 2] = samples.digest(),
            3 => claim.index = LeafIndex::new(claim.index.get() ^ (1 << (index % 2))),
            _ => {}
        }
        let program = compute_root(&claim, &path) == Ok(claim.root);
        let constraints = violated_constraints(&claim, &columns(&claim, &path)).is_empty();
        assert_eq!(program, constraints, "{claim:?}");
        truths += u32::from(program);
    }
    assert!((4_000..6_000).contains(&truths), "{truths} true claims");
}

/// Returns a trace with a tampered first state at one level, and the root to which it
/// leads.
fn forge_trace(
    claim: &Inclusion,
    path: &[TreeDigest],
    mut change: impl FnMut(usize, &mut State),
) -> (Columns, TreeDigest) {
    let (mut rows, mut node) = (Vec::new(), claim.leaf);
    for (level, sibling) in path.iter().enumerate() {
        let is_right = claim.is_right(level);
        let mut state = first_state(node, *sibling, is_right);
        change(level, &mut state);
        for row in 0..ROWS_PER_LEVEL {
            if row > 0 {
                Rp64_256::apply_round(&mut state, row - 1);
            }
            let mut cells = state.to_vec();
            cells.push(side(rows.len(), is_right));
            rows.push(cells);
        }
        node = TreeDigest::from_state(&state);
    }
    let column = |index: usize| rows.iter().map(|row: &Vec<_>| row[index]).collect();
    ((0..WIDTH).map(column).collect(), node)
}

fn violated_constraints(claim: &Inclusion, columns: &Columns) -> Vec<Constraint> {
    violations::violated_constraints::<InclusionAir>(*claim, columns)
}

#[test]
fn honest_trace_violates_nothing() {
    let (claim, path) = Samples::new(2).claim(4);
    assert_eq!(violated_constraints(&claim, &columns(&claim, &path)), []);
    let (same, root) = forge_trace(&claim, &path, |_, _| {});
    assert_eq!((same, root), (columns(&claim, &path), claim.root));
}

#[test]
fn wrong_round_violates_only_the_constraint_of_its_element() {
    let (mut claim, path) = Samples::new(3).claim(4);
    let honest = columns(&claim, &path);
    let last = honest[0].len() - 1;
    for index in 0..STATE_WIDTH {
        let mut columns = honest.clone();
        let state = corrupt_round(&mut columns, last, index);
        claim.root = TreeDigest::from_state(&state);
        assert_eq!(violated_constraints(&claim, &columns), [Transition(index)]);
    }
}

#[test]
fn changed_digest_between_levels_violates_only_the_constraint_of_its_element() {
    let (mut claim, path) = Samples::new(4).claim(4);
    for side_of_level_one in [0, 2] {
        claim.index = LeafIndex::new(side_of_level_one);
        let at = if side_of_level_one == 2 { RIGHT } else { LEFT };
        for index in 0..4 {
            let (columns, root) = forge_trace(&claim, &path, |level, state| {
                if level == 1 {
                    state[at + index] += BaseElement::ONE;
                }
            });
            claim.root = root;
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Transition(STATE_WIDTH + index)]
            );
        }
    }
}

#[test]
fn wrong_capacity_violates_only_its_assertion() {
    let (mut claim, path) = Samples::new(5).claim(4);
    for changed_level in 0..4 {
        for index in 0..LEFT {
            let (columns, root) = forge_trace(&claim, &path, |level, state| {
                if level == changed_level {
                    state[index] += BaseElement::ONE;
                }
            });
            claim.root = root;
            assert_eq!(violated_constraints(&claim, &columns), [Boundary(index, 0)]);
        }
    }
}

#[test]
fn wrong_leaf_violates_only_the_assertion_of_its_element() {
    let (mut claim, path) = Samples::new(6).claim(4);
    for index in [0, 1] {
        claim.index = LeafIndex::new(index);
        let at = if index == 1 { RIGHT } else { LEFT };
        for element in 0..4 {
            let (columns, root) = forge_trace(&claim, &path, |level, state| {
                if level == 0 {
                    state[at + element] += BaseElement::ONE;
                }
            });
            claim.root = root;
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Boundary(at + element, 0)]
            );
        }
    }
}

#[test]
fn wrong_root_violates_only_the_assertion_of_its_element() {
    let (claim, path) = Samples::new(7).claim(4);
    let columns = columns(&claim, &path);
    for index in 0..4 {
        let root = tamper_digest(claim.root, index);
        let other = Inclusion { root, ..claim };
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(LEFT + index, 31)]
        );
    }
}

#[test]
fn wrong_index_violates_only_the_side_assertions() {
    let (claim, path) = Samples::new(8).claim(4);
    for level in 1..4 {
        let index = LeafIndex::new(claim.index.get() ^ (1 << level));
        let mut elsewhere = Inclusion { index, ..claim };
        elsewhere.root = compute_root(&elsewhere, &path).unwrap();
        let columns = columns(&elsewhere, &path);
        let claim = Inclusion {
            index: claim.index,
            ..elsewhere
        };
        assert_eq!(violated_constraints(&claim, &columns), [Boundary(SIDE, 0)]);
    }
}
