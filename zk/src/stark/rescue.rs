//! Rescue Prime (`Rp64_256`) as transition constraints: eight rows per permutation.
//!
//! Twelve columns hold the state. The transition from row r to r + 1, r below 7, is one
//! round; the AIR that uses this module defines the transition from row 7 to the next row
//! 0. The inverse half of a round, which computes seventh roots, is checked backwards
//! from the next row, so that the degree stays seven.

use winterfell::crypto::hashers::Rp64_256;
use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use super::digest::DIGEST_ELEMENTS;

pub(super) const STATE_WIDTH: usize = Rp64_256::STATE_WIDTH;
/// Number of rows of a permutation: one before each round, and one after the last.
pub(super) const ROWS_PER_PERMUTATION: usize = ROUNDS + 1;
/// First column of the rate, after the capacity. It holds the digest after the last
/// round, and the left of two digests before the first.
pub(super) const LEFT: usize = 4;
/// First column of the right of two digests.
pub(super) const RIGHT: usize = LEFT + DIGEST_ELEMENTS;
/// Number of elements that are absorbed at once.
pub(super) const RATE_WIDTH: usize = STATE_WIDTH - LEFT;

/// First element of the capacity when two digests are hashed: the number of their elements.
pub(super) const HASHED_ELEMENT_COUNT: u32 = 8;

const ROUNDS: usize = Rp64_256::NUM_ROUNDS;

/// Number of columns of [`periodic_columns`]: a flag for rows with a round, then the round
/// constants.
pub(super) const PERIODIC_COLUMN_COUNT: usize = 1 + 2 * STATE_WIDTH;
const SECOND: usize = 1 + STATE_WIDTH;

pub(super) type State = [BaseElement; STATE_WIDTH];
/// Trace as a list of columns.
pub(super) type Columns = Vec<Vec<BaseElement>>;

/// Writes the rows of a permutation from this row on, and updates the state.
pub(super) fn write_permutation(columns: &mut [Vec<BaseElement>], first: usize, state: &mut State) {
    for row in 0..ROWS_PER_PERMUTATION {
        if row > 0 {
            Rp64_256::apply_round(state, row - 1);
        }
        for (column, element) in columns.iter_mut().zip(*state) {
            column[first + row] = element;
        }
    }
}

/// Returns the periodic columns. For each row of a permutation, they contain one if a
/// round follows, else zero, and the constants of that round.
pub(super) fn periodic_columns() -> Vec<Vec<BaseElement>> {
    let column = |value: &dyn Fn(usize) -> BaseElement| {
        let rounds = (0..ROUNDS).map(value);
        rounds.chain([BaseElement::ZERO]).collect::<Vec<_>>()
    };
    let mut columns = vec![column(&|_| BaseElement::ONE)];
    for constants in [Rp64_256::ARK1, Rp64_256::ARK2] {
        columns.extend((0..STATE_WIDTH).map(|index| column(&|round| constants[round][index])));
    }
    columns
}

/// Evaluates the constraints of one round. The results are zero if the round leads from
/// one state to the next, or if this row has no round. `periodic` must start with the
/// columns of [`periodic_columns`].
pub(super) fn evaluate_round<E: FieldElement<BaseField = BaseElement>>(
    current: &[E],
    next: &[E],
    periodic: &[E],
) -> [E; STATE_WIDTH] {
    let forwards = first_half(current, &periodic[1..SECOND]);
    let mut difference = invert_second_half(next, &periodic[SECOND..PERIODIC_COLUMN_COUNT]);
    for (difference, forwards) in difference.iter_mut().zip(forwards) {
        *difference = periodic[0] * (*difference - forwards);
    }
    difference
}

/// Applies the first half of a round to a state.
pub(super) fn first_half<E: FieldElement<BaseField = BaseElement>>(
    state: &[E],
    constants: &[E],
) -> [E; STATE_WIDTH] {
    let mut mixed = mix(&Rp64_256::MDS, &seventh_powers(state));
    for (element, constant) in mixed.iter_mut().zip(constants) {
        *element += *constant;
    }
    mixed
}

/// Computes the state before the second half of a round from the state after it.
fn invert_second_half<E: FieldElement<BaseField = BaseElement>>(
    state: &[E],
    constants: &[E],
) -> [E; STATE_WIDTH] {
    let mut before = [E::ZERO; STATE_WIDTH];
    for ((before, after), constant) in before.iter_mut().zip(state).zip(constants) {
        *before = *after - *constant;
    }
    seventh_powers(&mix(&Rp64_256::INV_MDS, &before))
}

fn seventh_powers<E: FieldElement>(state: &[E]) -> [E; STATE_WIDTH] {
    let mut powers = [E::ZERO; STATE_WIDTH];
    for (power, element) in powers.iter_mut().zip(state) {
        let square = element.square();
        *power = square.square() * square * *element;
    }
    powers
}

pub(super) fn mix<E: FieldElement<BaseField = BaseElement>>(
    matrix: &[[BaseElement; STATE_WIDTH]; STATE_WIDTH],
    state: &[E; STATE_WIDTH],
) -> [E; STATE_WIDTH] {
    let product = |row: &[BaseElement; STATE_WIDTH]| {
        let terms = row.iter().zip(state);
        terms.fold(E::ZERO, |sum, (factor, element)| {
            sum + element.mul_base(*factor)
        })
    };
    let mut mixed = [E::ZERO; STATE_WIDTH];
    for (mixed, row) in mixed.iter_mut().zip(matrix) {
        *mixed = product(row);
    }
    mixed
}
