//! Trace generation for Merkle inclusion.

use winterfell::crypto::hashers::Rp64_256;
use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use super::air::{SIDE, WIDTH};
use super::{Inclusion, ROWS_PER_LEVEL};
use crate::stark::digest::{DIGEST_ELEMENTS, TreeDigest};
use crate::stark::rescue::{HASHED_ELEMENT_COUNT, LEFT, RIGHT, STATE_WIDTH, State};

/// Returns the columns of the trace from the leaf of the claim along `path`, which must
/// have as many digests as the claim has levels.
pub(super) fn columns(claim: &Inclusion, path: &[TreeDigest]) -> Vec<Vec<BaseElement>> {
    let mut rows = Vec::with_capacity(path.len() * ROWS_PER_LEVEL);
    let mut node = claim.leaf;
    for (level, sibling) in path.iter().enumerate() {
        let is_right = claim.is_right(level);
        let mut state = first_state(node, *sibling, is_right);
        for row in 0..ROWS_PER_LEVEL {
            if row > 0 {
                Rp64_256::apply_round(&mut state, row - 1);
            }
            rows.push((state, side(rows.len(), is_right)));
        }
        node = TreeDigest::from_state(&state);
    }
    let column = |index: usize| {
        let cells = rows
            .iter()
            .map(|(state, side)| *state.get(index).unwrap_or(side));
        cells.collect()
    };
    (0..WIDTH).map(column).collect()
}

pub(super) fn first_state(node: TreeDigest, sibling: TreeDigest, is_right: bool) -> State {
    let mut state = [BaseElement::ZERO; STATE_WIDTH];
    state[0] = BaseElement::from(HASHED_ELEMENT_COUNT);
    let (node_at, sibling_at) = if is_right {
        (RIGHT, LEFT)
    } else {
        (LEFT, RIGHT)
    };
    state[node_at..node_at + DIGEST_ELEMENTS].copy_from_slice(node.elements());
    state[sibling_at..sibling_at + DIGEST_ELEMENTS].copy_from_slice(sibling.elements());
    state
}

/// Returns a cell of the side column. Unconstrained cells hold the row number: if they
/// were zero, a leaf on the left edge would give constraints of a lower degree than
/// declared, which the prover rejects in debug builds.
pub(super) fn side(row: usize, is_right: bool) -> BaseElement {
    if row.is_multiple_of(ROWS_PER_LEVEL) {
        BaseElement::from(u32::from(is_right))
    } else {
        BaseElement::new(row as u64)
    }
}

/// The side column follows the state.
const _: () = assert!(SIDE == STATE_WIDTH && WIDTH == STATE_WIDTH + 1);
