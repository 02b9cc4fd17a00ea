//! AIR of a rollup batch: constraints over a trace.
//!
//! The update of a leaf has 256 rows, eight for each level of the tree. Two instances of Rescue Prime
//! ([`PATHS`]) hash the old and the new leaf to their roots, with the same siblings.
//!
//! Boundary assertions put the public data into the trace: the side at the first row of each level; delta,
//! nonce and flags at the first row of each update; and the roots of the batch at the first and the last
//! row. They also fix the capacity of each hash, and end the range check.
//!
//! **The range check** shifts the new balance right by one bit in each row, and asserts zero after 62
//! rows. The old balance is below 2⁶² by induction, and a debit below 2⁶³, so an overdraft is a field
//! element above 2⁶².
//!
//! Transition constraints do not apply to the last row, so the root changes between the last two rows of
//! an update.

use winterfell::math::fields::f64::BaseElement;
use winterfell::math::{FieldElement, ToElements};
use winterfell::{
    Air, AirContext, Assertion, EvaluationFrame, ProofOptions, TraceInfo,
    TransitionConstraintDegree,
};

use super::{BatchClaim, Update};
use crate::rollup::{NUMBER_BITS, RollupSystem};
use crate::stark::digest::DIGEST_ELEMENTS;
use crate::stark::digits::digit_constraint;
use crate::stark::rescue::{
    self, HASHED_ELEMENT_COUNT, LEFT, RIGHT, ROWS_PER_PERMUTATION, STATE_WIDTH,
};

pub(super) const DEPTH: usize = RollupSystem::Stark.tree_depth();
pub(super) const ROWS_PER_UPDATE: usize = DEPTH * ROWS_PER_PERMUTATION;

/// First columns of the hash states of the old and the new path.
pub(super) const PATHS: [usize; 2] = [0, STATE_WIDTH];
/// Column that is 1 if the node is a right child.
pub(super) const SIDE: usize = 2 * STATE_WIDTH;
/// First of four columns with the current root.
pub(super) const ROOT: usize = SIDE + 1;
/// First of the columns of [`Update::public_elements`].
pub(super) const PUBLIC: usize = ROOT + DIGEST_ELEMENTS;
/// Column of the range check.
pub(super) const RANGE: usize = PUBLIC + 4;
pub(super) const WIDTH: usize = RANGE + 1;

// First indices of the groups of transition constraints, after the rounds of both hashes.
/// The digest of a level is the node of the next one, in each path.
pub(super) const CHAIN: usize = 2 * STATE_WIDTH;
/// Both paths have the same sibling.
pub(super) const SIBLING: usize = CHAIN + 2 * DIGEST_ELEMENTS;
/// The old path ends in the current root.
pub(super) const OLD_ROOT: usize = SIBLING + DIGEST_ELEMENTS;
/// The root changes only to the end of the new path.
pub(super) const NEW_ROOT: usize = OLD_ROOT + DIGEST_ELEMENTS;
/// The leaf changes by the delta and by the increment of the nonce.
pub(super) const LEAF: usize = NEW_ROOT + DIGEST_ELEMENTS;
/// A signed update has the nonce of the leaf.
pub(super) const NONCE: usize = LEAF + DIGEST_ELEMENTS;
/// A forced withdrawal leaves no balance.
pub(super) const FORCED: usize = NONCE + 1;
/// The range check begins with the new balance.
pub(super) const RANGE_START: usize = FORCED + 1;
/// The range check removes one bit in each row.
pub(super) const RANGE_STEP: usize = RANGE_START + 1;
const CONSTRAINT_COUNT: usize = RANGE_STEP + 1;

/// Domain tag of this AIR in the Fiat-Shamir transcript.
const AIR_TAG: u32 = 0x524f_0001;

impl Update {
    pub(super) fn public_elements(&self) -> [BaseElement; 4] {
        let [is_signed, is_forced] =
            [self.is_signed, self.is_forced].map(|flag| u32::from(flag).into());
        [
            self.delta,
            BaseElement::new(self.nonce),
            is_signed,
            is_forced,
        ]
    }

    pub(super) const fn is_right(&self, level: usize) -> bool {
        self.index >> level & 1 == 1
    }
}

impl ToElements<BaseElement> for BatchClaim {
    fn to_elements(&self) -> Vec<BaseElement> {
        let mut elements = vec![BaseElement::from(AIR_TAG)];
        elements.extend(self.old_root.elements());
        elements.extend(self.new_root.elements());
        for update in &self.updates {
            elements.push(update.index.into());
            elements.extend(update.public_elements());
        }
        elements
    }
}

pub(super) struct RollupAir {
    context: AirContext<BaseElement>,
    assertions: Vec<Assertion<BaseElement>>,
}

impl Air for RollupAir {
    type BaseField = BaseElement;
    type PublicInputs = BatchClaim;

    fn new(trace_info: TraceInfo, claim: BatchClaim, options: ProofOptions) -> Self {
        let degrees = (0..CONSTRAINT_COUNT).map(|index| {
            let (degree, cycle) = match index {
                0..CHAIN => (7, ROWS_PER_PERMUTATION),
                SIBLING..OLD_ROOT => (2, ROWS_PER_PERMUTATION),
                OLD_ROOT..LEAF => (1, ROWS_PER_UPDATE),
                NONCE | FORCED => (3, ROWS_PER_UPDATE),
                _ => (2, ROWS_PER_UPDATE),
            };
            TransitionConstraintDegree::with_cycles(degree, vec![cycle])
        });
        let assertions = assertions(&claim);
        Self {
            context: AirContext::new(trace_info, degrees.collect(), assertions.len(), options),
            assertions,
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
        let [level_start, level_end, update_start, root_change, in_range] =
            std::array::from_fn(|index| periodic[rescue::PERIODIC_COLUMN_COUNT + index]);
        // Returns an element of the left digest if `side` is 0, of the right one if it is 1.
        let select = |row: &[E], column: usize, side: E| {
            row[column + LEFT] + side * (row[column + RIGHT] - row[column + LEFT])
        };
        let [old, new] = PATHS;

        for (number, path) in PATHS.into_iter().enumerate() {
            let round = rescue::evaluate_round(&current[path..], &next[path..], periodic);
            result[path..path + STATE_WIDTH].copy_from_slice(&round);
            for index in 0..DIGEST_ELEMENTS {
                let difference =
                    select(next, path + index, next[SIDE]) - current[path + LEFT + index];
                result[CHAIN + number * DIGEST_ELEMENTS + index] = level_end * difference;
            }
        }
        let node = |column| select(current, column, current[SIDE]);
        let sibling = |column| select(current, column, E::ONE - current[SIDE]);
        let [delta, nonce, is_signed, is_forced] =
            std::array::from_fn(|index| current[PUBLIC + index]);
        for (index, change) in [delta, is_signed, E::ZERO, E::ZERO].into_iter().enumerate() {
            let root = current[ROOT + index];
            result[SIBLING + index] = level_start * (sibling(old + index) - sibling(new + index));
            result[OLD_ROOT + index] = root_change * (next[old + LEFT + index] - root);
            result[NEW_ROOT + index] =
                next[ROOT + index] - root - root_change * (next[new + LEFT + index] - root);
            result[LEAF + index] = update_start * (node(new + index) - node(old + index) - change);
        }
        result[NONCE] = update_start * is_signed * (node(old + 1) - nonce);
        result[FORCED] = update_start * is_forced * node(new);
        result[RANGE_START] = update_start * (current[RANGE] - node(new));
        result[RANGE_STEP] = in_range * digit_constraint(current[RANGE] - next[RANGE].double(), 2);
    }

    fn get_assertions(&self) -> Vec<Assertion<BaseElement>> {
        self.assertions.clone()
    }

    fn get_periodic_column_values(&self) -> Vec<Vec<BaseElement>> {
        let flags = |cycle: usize, is_set: fn(usize) -> bool| -> Vec<BaseElement> {
            (0..cycle)
                .map(|row| u32::from(is_set(row)).into())
                .collect()
        };
        let mut columns = rescue::periodic_columns();
        columns.extend([
            flags(ROWS_PER_PERMUTATION, |row| row == 0),
            flags(ROWS_PER_UPDATE, |row| {
                (row + 1) % ROWS_PER_PERMUTATION == 0 && row + 1 < ROWS_PER_UPDATE
            }),
            flags(ROWS_PER_UPDATE, |row| row == 0),
            flags(ROWS_PER_UPDATE, |row| row == ROWS_PER_UPDATE - 2),
            flags(ROWS_PER_UPDATE, |row| row < NUMBER_BITS),
        ]);
        columns
    }
}

/// Returns the boundary assertions.
fn assertions(claim: &BatchClaim) -> Vec<Assertion<BaseElement>> {
    let updates = || claim.updates.iter();
    let sides = updates()
        .flat_map(|update| (0..DEPTH).map(|level| u32::from(update.is_right(level)).into()));
    let mut all = vec![
        Assertion::sequence(SIDE, 0, ROWS_PER_PERMUTATION, sides.collect()),
        Assertion::periodic(RANGE, NUMBER_BITS, ROWS_PER_UPDATE, BaseElement::ZERO),
    ];
    for index in 0..4 {
        let capacity = BaseElement::from(if index == 0 { HASHED_ELEMENT_COUNT } else { 0 });
        all.extend(
            PATHS.map(|path| Assertion::periodic(path + index, 0, ROWS_PER_PERMUTATION, capacity)),
        );
        let values = updates().map(|update| update.public_elements()[index]);
        all.extend([
            Assertion::sequence(PUBLIC + index, 0, ROWS_PER_UPDATE, values.collect()),
            Assertion::single(ROOT + index, 0, claim.old_root.elements()[index]),
            Assertion::single(
                ROOT + index,
                claim.row_count() - 1,
                claim.new_root.elements()[index],
            ),
        ]);
    }
    all
}
