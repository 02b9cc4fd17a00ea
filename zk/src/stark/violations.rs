//! Test harness: finds the constraints that a trace violates.

use std::collections::BTreeSet;

use winterfell::crypto::hashers::Rp64_256;
use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;
use winterfell::{Air, EvaluationFrame, TraceInfo};

use super::options::OptionsId;
use super::rescue::{Columns, STATE_WIDTH, State, first_half, mix};

/// Exponent that computes a seventh root.
const SEVENTH_ROOT: u64 = 10_540_996_611_094_048_183;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Constraint {
    /// Transition constraint, by index.
    Transition(usize),
    /// Boundary assertion, by column and first row.
    Boundary(usize, usize),
}

use Constraint::{Boundary, Transition};

/// Returns the constraints that a trace violates. If a forgery violates exactly one
/// constraint, it would pass without that constraint.
pub(super) fn violated_constraints<A>(claim: A::PublicInputs, columns: &Columns) -> Vec<Constraint>
where
    A: Air<BaseField = BaseElement>,
{
    let rows = columns[0].len();
    let shape = TraceInfo::new(columns.len(), rows);
    let air = A::new(shape, claim, OptionsId::Standard.options());
    let mut offended = BTreeSet::new();
    for assertion in air.get_assertions() {
        assertion.apply(rows, |row, value| {
            if columns[assertion.column()][row] != value {
                offended.insert(Boundary(assertion.column(), assertion.first_step()));
            }
        });
    }
    let periodic = air.get_periodic_column_values();
    let row = |row: usize| columns.iter().map(|column| column[row]).collect::<Vec<_>>();
    let count = air.context().num_transition_constraints();
    for current in 0..rows - 1 {
        let frame = EvaluationFrame::from_rows(row(current), row(current + 1));
        let at = |column: &Vec<BaseElement>| column[current % column.len()];
        let constants: Vec<_> = periodic.iter().map(at).collect();
        let mut result = vec![BaseElement::ZERO; count];
        air.evaluate_transition(&frame, &constants, &mut result);
        let indexes = (0..count).filter(|index| result[*index] != BaseElement::ZERO);
        offended.extend(indexes.map(Transition));
    }
    offended.into_iter().collect()
}

/// Returns all constraints, so that a test can check that it covers each of them.
pub(super) fn all_constraints<A>(
    claim: A::PublicInputs,
    width: usize,
    rows: usize,
) -> BTreeSet<Constraint>
where
    A: Air<BaseField = BaseElement>,
{
    let shape = TraceInfo::new(width, rows);
    let air = A::new(shape, claim, OptionsId::Standard.options());
    let assertions = air.get_assertions();
    let fixed = assertions
        .iter()
        .map(|assertion| Boundary(assertion.column(), assertion.first_step()));
    let count = air.context().num_transition_constraints();
    fixed.chain((0..count).map(Transition)).collect()
}

/// Corrupts the last round before `row` by changing one element between its two halves.
/// Returns the resulting state.
pub(super) fn corrupt_round(columns: &mut Columns, row: usize, index: usize) -> State {
    let before: Vec<_> = (0..STATE_WIDTH)
        .map(|column| columns[column][row - 1])
        .collect();
    let mut middle = first_half(&before, &Rp64_256::ARK1[6]);
    middle[index] += BaseElement::ONE;
    let roots = middle.map(|element| element.exp(SEVENTH_ROOT));
    let mixed = mix(&Rp64_256::MDS, &roots);
    let mut state = State::default();
    for (column, element) in state.iter_mut().enumerate() {
        *element = mixed[column] + Rp64_256::ARK2[6][column];
        columns[column][row] = *element;
    }
    state
}
