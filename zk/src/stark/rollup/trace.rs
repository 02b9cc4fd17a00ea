//! Trace generation for rollup batches.

use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use super::air::{DEPTH, PATHS, PUBLIC, RANGE, ROOT, ROWS_PER_UPDATE, SIDE, WIDTH};
use super::{BatchClaim, Update};
use crate::rollup::{BatchWitness, LeafWitness, NUMBER_BITS};
use crate::stark::TreeDigest;
use crate::stark::rescue::{
    self, Columns, HASHED_ELEMENT_COUNT, LEFT, RIGHT, ROWS_PER_PERMUTATION, State,
};

/// Returns the columns of the trace; `None` if the witness is not of a STARK rollup.
pub(super) fn columns(claim: &BatchClaim, witness: &BatchWitness) -> Option<Columns> {
    let mut columns = vec![vec![BaseElement::ZERO; claim.row_count()]; WIDTH];
    let leaves = witness.steps.iter().flat_map(|(_, leaves)| leaves);
    let mut root = claim.old_root;
    for (number, (update, leaf)) in claim.updates.iter().zip(leaves).enumerate() {
        let first = number * ROWS_PER_UPDATE;
        let [old, new] = leaves_of(update, leaf);
        let siblings = leaf
            .path
            .iter()
            .map(|node| TreeDigest::from_bytes(*node.as_bytes()).ok());
        let siblings: [TreeDigest; DEPTH] =
            siblings.collect::<Option<Vec<_>>>()?.try_into().ok()?;
        write_path(&mut columns[PATHS[0]..], first, update, old, &siblings);
        let new_root = write_path(&mut columns[PATHS[1]..], first, update, new, &siblings);
        for level in 0..DEPTH {
            columns[SIDE][first + level * ROWS_PER_PERMUTATION] =
                u32::from(update.is_right(level)).into();
        }
        for (index, element) in update.public_elements().into_iter().enumerate() {
            columns[PUBLIC + index][first] = element;
            let rows = &mut columns[ROOT + index][first..first + ROWS_PER_UPDATE];
            rows.fill(root.elements()[index]);
            rows[ROWS_PER_UPDATE - 1] = new_root.elements()[index];
        }
        for shift in 0..=NUMBER_BITS {
            columns[RANGE][first + shift] = BaseElement::new(new.elements()[0].as_int() >> shift);
        }
        root = new_root;
    }
    // An unconstrained cell. Without it, a batch that repeats an operation without an effect has a periodic
    // trace, whose degree is lower than the prover asserts.
    columns[RANGE][claim.row_count() - 1] = BaseElement::ONE;
    Some(columns)
}

/// Returns the leaf before and after an update.
pub(super) fn leaves_of(update: &Update, leaf: &LeafWitness) -> [TreeDigest; 2] {
    let [balance, nonce] = [leaf.account.balance, leaf.account.nonce].map(BaseElement::new);
    let increment = BaseElement::from(u32::from(update.is_signed));
    [
        [balance, nonce],
        [balance + update.delta, nonce + increment],
    ]
    .map(|[balance, nonce]| TreeDigest::new([balance, nonce, BaseElement::ZERO, BaseElement::ZERO]))
}

/// Writes the hashes of a path into the first twelve columns. Returns the root.
pub(super) fn write_path(
    columns: &mut [Vec<BaseElement>],
    first: usize,
    update: &Update,
    mut node: TreeDigest,
    siblings: &[TreeDigest],
) -> TreeDigest {
    for (level, sibling) in siblings.iter().enumerate() {
        let [left, right] = if update.is_right(level) {
            [sibling, &node]
        } else {
            [&node, sibling]
        };
        let mut state = State::default();
        state[0] = HASHED_ELEMENT_COUNT.into();
        state[LEFT..RIGHT].copy_from_slice(left.elements());
        state[RIGHT..].copy_from_slice(right.elements());
        rescue::write_permutation(columns, first + level * ROWS_PER_PERMUTATION, &mut state);
        node = TreeDigest::from_state(&state);
    }
    node
}
