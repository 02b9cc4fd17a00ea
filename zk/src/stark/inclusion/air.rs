//! AIR of Merkle inclusion: constraints over a trace.
//!
//! Each level has eight rows. Columns 0 to 11 hold the state of Rescue Prime; the
//! transition from row r to r + 1 of a level, r below 7, is one round. Column 12 states,
//! in the first row of a level, whether the node is a right child; in other rows it is
//! unconstrained.
//!
//! Transition constraints, by index:
//! - 0 to 11: within a level, one round;
//! - 12 to 15: from the last row of a level to the first of the next, the digest moves to
//!   the side given by column 12. The other side is unconstrained: it is the sibling,
//!   which the prover chooses.
//!
//! Boundary assertions ([`Air::get_assertions`]): the capacity in the first row of each
//! level; the side in the first row of each level; the leaf on its side; the root in the
//! last row.

use winterfell::math::fields::f64::BaseElement;
use winterfell::math::{FieldElement, ToElements};
use winterfell::{
    Air, AirContext, Assertion, EvaluationFrame, ProofOptions, TraceInfo,
    TransitionConstraintDegree,
};

use super::{Inclusion, ROWS_PER_LEVEL};
use crate::stark::digest::DIGEST_ELEMENTS;
use crate::stark::rescue::{self, HASHED_ELEMENT_COUNT, LEFT, RIGHT, STATE_WIDTH};

pub(super) const WIDTH: usize = STATE_WIDTH + 1;
/// Column with the side of the node.
pub(super) const SIDE: usize = STATE_WIDTH;

/// Domain tag of this AIR in the Fiat-Shamir transcript.
const AIR_TAG: u32 = 0x4d49_0001;

pub(super) struct InclusionAir {
    context: AirContext<BaseElement>,
    claim: Inclusion,
}

impl ToElements<BaseElement> for Inclusion {
    fn to_elements(&self) -> Vec<BaseElement> {
        let index = self.index.get();
        // A number of 64 bits may exceed the modulus; its halves do not.
        let halves = [index & u64::from(u32::MAX), index >> 32].map(BaseElement::new);
        let mut elements = vec![BaseElement::from(AIR_TAG), BaseElement::from(self.depth)];
        elements.extend(halves);
        elements.extend(self.leaf.elements());
        elements.extend(self.root.elements());
        elements
    }
}

impl Air for InclusionAir {
    type BaseField = BaseElement;
    type PublicInputs = Inclusion;

    fn new(trace_info: TraceInfo, claim: Inclusion, options: ProofOptions) -> Self {
        let cycle = || vec![ROWS_PER_LEVEL];
        let round = TransitionConstraintDegree::with_cycles(7, cycle());
        let step = TransitionConstraintDegree::with_cycles(2, cycle());
        let mut degrees = vec![round; STATE_WIDTH];
        degrees.extend(vec![step; DIGEST_ELEMENTS]);
        let assertions = assertions(&claim).len();
        Self {
            context: AirContext::new(trace_info, degrees, assertions, options),
            claim,
        }
    }

    fn context(&self) -> &AirContext<BaseElement> {
        &self.context
    }

    fn evaluate_transition<E: FieldElement<BaseField = BaseElement>>(
        &self,
        frame: &EvaluationFrame<E>,
        periodic: &[E],
        result: &mut [E],
    ) {
        let (current, next) = (frame.current(), frame.next());
        result[..STATE_WIDTH].copy_from_slice(&rescue::evaluate_round(current, next, periodic));
        let between = E::ONE - periodic[0];
        let (right, left) = (next[SIDE], E::ONE - next[SIDE]);
        for index in 0..DIGEST_ELEMENTS {
            let taken = left * next[LEFT + index] + right * next[RIGHT + index];
            result[STATE_WIDTH + index] = between * (taken - current[LEFT + index]);
        }
    }

    fn get_assertions(&self) -> Vec<Assertion<BaseElement>> {
        assertions(&self.claim)
    }

    fn get_periodic_column_values(&self) -> Vec<Vec<BaseElement>> {
        rescue::periodic_columns()
    }
}

/// Returns the boundary assertions.
fn assertions(claim: &Inclusion) -> Vec<Assertion<BaseElement>> {
    let last = claim.levels() * ROWS_PER_LEVEL - 1;
    let leaf_side = if claim.is_right(0) { RIGHT } else { LEFT };
    let number = |number: u32| BaseElement::from(number);
    let sides = (0..claim.levels()).map(|level| number(claim.is_right(level).into()));
    let mut all = vec![Assertion::sequence(
        SIDE,
        0,
        ROWS_PER_LEVEL,
        sides.collect(),
    )];
    for column in 0..LEFT {
        let value = number(if column == 0 { HASHED_ELEMENT_COUNT } else { 0 });
        all.push(Assertion::periodic(column, 0, ROWS_PER_LEVEL, value));
    }
    for index in 0..DIGEST_ELEMENTS {
        let (leaf, root) = (claim.leaf.elements()[index], claim.root.elements()[index]);
        all.push(Assertion::single(leaf_side + index, 0, leaf));
        all.push(Assertion::single(LEFT + index, last, root));
    }
    all
}
