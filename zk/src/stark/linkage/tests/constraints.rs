//! Tests of the constraints, with valid and with tampered traces.

use std::collections::BTreeSet;

use pyralog_kit::scaled;
use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use crate::stark::linkage::air::{
    CAPACITY_CONSTRAINTS, COUNTER_CONSTRAINTS, HEIGHT, PARENT_CONSTRAINTS, RATE_CONSTRAINTS, STEP,
    STEP_BASE, STEP_CONSTRAINT, STEP_ZERO_ROW, TIME,
};
use crate::stark::linkage::samples::{Samples, tamper_digest};
use crate::stark::linkage::trace::{columns, first_state, remaining_elements, write_step};
use crate::stark::linkage::*;
use crate::stark::rescue::{Columns, LEFT, RIGHT, STATE_WIDTH, State};
use crate::stark::violations::Constraint::{Boundary, Transition};
use crate::stark::violations::{self, Constraint, corrupt_round};

/// Number of headers in a forged chain; they fill the trace without padding.
const COUNT: usize = 4;
const ROWS: usize = COUNT * ROWS_PER_HEADER;
const END: usize = ROWS - 1;
const LAST_HEADER: usize = ROWS - ROWS_PER_HEADER;

fn violated_constraints(claim: &Linkage, columns: &Columns) -> Vec<Constraint> {
    violations::violated_constraints::<LinkageAir>(*claim, columns)
}

fn chain(seed: u64) -> (Linkage, Vec<Header>, Columns) {
    let (claim, headers) = Samples::new(seed).chain(COUNT);
    let columns = columns(&claim, &headers, ROWS);
    (claim, headers, columns)
}

/// Recomputes the hashes after a change of the state before a permutation, counted from
/// 0, and updates the last link of the claim.
fn rehash(
    claim: &mut Linkage,
    columns: &mut Columns,
    headers: &[Header],
    mut change: impl FnMut(usize, &mut State),
) {
    let (mut parent, mut height) = (claim.from.link(), claim.from.height().get());
    for (index, header) in headers.iter().enumerate() {
        height += 1;
        let mut state = first_state(parent, header.state);
        for half in [2 * index, 2 * index + 1] {
            if half % 2 == 1 {
                for (element, rest) in state[LEFT..]
                    .iter_mut()
                    .zip(remaining_elements(height, header))
                {
                    *element += rest;
                }
            }
            change(half, &mut state);
            rescue::write_permutation(columns, half * rescue::ROWS_PER_PERMUTATION, &mut state);
        }
        parent = TreeDigest::from_state(&state);
    }
    claim.to = altered_point(&claim.to, parent, 0);
}

/// Returns the same point with another link and a later time.
fn altered_point(point: &ChainPoint, link: TreeDigest, later: u64) -> ChainPoint {
    let time = TimestampMs::new(point.time().get() + later);
    ChainPoint::new(link, point.height(), time).unwrap()
}

/// Moves the last header to a later time with cells that are not those of a valid step:
/// row 0 holds `step`, `rest` writes the other cells. All dependent values are updated.
fn with_step(seed: u64, step: u64, rest: impl Fn(&mut Columns)) -> (Linkage, Columns) {
    let (mut claim, mut headers, mut columns) = chain(seed);
    let before = columns[STEP][LAST_HEADER].as_int();
    rest(&mut columns);
    columns[STEP][LAST_HEADER] = BaseElement::new(step);
    let later = step - before;
    for cell in &mut columns[TIME][LAST_HEADER + 1..] {
        *cell += BaseElement::new(later);
    }
    let time = &mut headers[COUNT - 1].time;
    *time = TimestampMs::new(time.get() + later);
    claim.to = altered_point(&claim.to, claim.to.link(), later);
    rehash(&mut claim, &mut columns, &headers, |_, _| {});
    (claim, columns)
}

#[test]
fn native_relation_and_air_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let (mut truths, count) = (0, scaled::<u32>(400, 2_000));
    for _ in 0..count {
        let (mut claim, mut headers) = {
            let count = 2 + samples.random_index(2);
            samples.chain(count)
        };
        let index = samples.random_index(headers.len());
        let header = &mut headers[index];
        match samples.random_below(16) {
            0 => header.state = tamper_digest(header.state, 0),
            1 => header.validator_set = tamper_digest(header.validator_set, 3),
            2 => header.time = TimestampMs::new(header.time.get() - 1),
            3 => header.time = TimestampMs::new(header.time.get() ^ (1 << 42)),
            4 => claim.to = altered_point(&claim.to, tamper_digest(claim.to.link(), 0), 0),
            5 => claim.to = altered_point(&claim.to, claim.to.link(), 1),
            6 => claim.from = altered_point(&claim.from, tamper_digest(claim.from.link(), 0), 0),
            7 => claim.from = altered_point(&claim.from, claim.from.link(), 1),
            8 => claim.validator_set = tamper_digest(claim.validator_set, 0),
            9 => claim.states.first = tamper_digest(claim.states.first, 0),
            10 => claim.states.last = tamper_digest(claim.states.last, 0),
            11 => {
                // Replaces one header, and updates all that follow.
                headers[index].state = samples.digest();
                claim = link(&claim.from, &headers).unwrap();
            }
            12 => {
                // The time of the first header does not increase; all other values are
                // consistent.
                headers[0].time = claim.from.time();
                let mut at = claim.from;
                for header in &headers {
                    at = at.next_point(header).unwrap();
                }
                claim.to = at;
            }
            _ => {}
        }
        let program = link(&claim.from, &headers) == Ok(claim);
        let rows = (headers.len() * ROWS_PER_HEADER).next_power_of_two();
        let constraints = violated_constraints(&claim, &columns(&claim, &headers, rows)).is_empty();
        assert_eq!(program, constraints, "{claim:?}");
        truths += u32::from(program);
    }
    let truths = truths * 100 / count;
    assert!((15..50).contains(&truths), "{truths}% true claims");
}

#[test]
fn honest_trace_with_or_without_padding_violates_nothing() {
    for (seed, count) in [(2, 2), (3, 3), (4, 4), (5, 5)] {
        let (claim, headers) = Samples::new(seed).chain(count);
        for rows in [128, 256] {
            let columns = columns(&claim, &headers, rows);
            assert_eq!(
                violated_constraints(&claim, &columns),
                [],
                "{count} headers"
            );
        }
    }
}

#[test]
fn wrong_round_violates_only_the_constraint_of_its_element() {
    let (mut claim, _, honest) = chain(6);
    for index in 0..STATE_WIDTH {
        let mut columns = honest.clone();
        let state = corrupt_round(&mut columns, END, index);
        claim.to = altered_point(&claim.to, TreeDigest::from_state(&state), 0);
        assert_eq!(violated_constraints(&claim, &columns), [Transition(index)]);
    }
}

#[test]
fn wrong_parent_violates_only_the_constraint_of_its_element() {
    for index in 0..4 {
        let (mut claim, headers, mut columns) = chain(7);
        rehash(&mut claim, &mut columns, &headers, |half, state| {
            if half == 4 {
                state[LEFT + index] += BaseElement::ONE;
            }
        });
        assert_eq!(
            violated_constraints(&claim, &columns),
            [Transition(PARENT_CONSTRAINTS + index)]
        );
    }
}

#[test]
fn wrong_capacity_violates_only_its_assertion() {
    for header in 0..COUNT {
        for index in 0..LEFT {
            let (mut claim, headers, mut columns) = chain(8);
            rehash(&mut claim, &mut columns, &headers, |half, state| {
                if half == 2 * header {
                    state[index] += BaseElement::ONE;
                }
            });
            assert_eq!(violated_constraints(&claim, &columns), [Boundary(index, 0)]);
        }
    }
}

#[test]
fn changed_state_within_a_header_violates_only_the_constraint_of_its_element() {
    // The capacity, the height, the time, the tag, the set, and the element to which zero
    // is added.
    for header in 0..COUNT {
        for index in 0..STATE_WIDTH {
            let (mut claim, headers, mut columns) = chain(9);
            rehash(&mut claim, &mut columns, &headers, |half, state| {
                if half == 2 * header + 1 {
                    state[index] += BaseElement::ONE;
                }
            });
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Transition(CAPACITY_CONSTRAINTS + index)]
            );
        }
    }
}

#[test]
fn jumping_height_or_time_violates_only_its_constraint() {
    for (index, column) in [HEIGHT, TIME].into_iter().enumerate() {
        // Each row of the last header after the value was hashed.
        for row in LAST_HEADER + rescue::ROWS_PER_PERMUTATION + 1..ROWS {
            let (mut claim, _, mut columns) = chain(10);
            for cell in &mut columns[column][row..] {
                *cell += BaseElement::ONE;
            }
            claim.to = altered_point(&claim.to, claim.to.link(), index as u64);
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Transition(COUNTER_CONSTRAINTS + index)]
            );
        }
    }
}

#[test]
fn too_large_digit_violates_only_its_digit_constraint() {
    let (claim, columns) = with_step(11, TIME_STEP_MAX, |columns| {
        write_step(columns, LAST_HEADER, TIME_STEP_MAX);
        assert_eq!(
            columns[STEP][LAST_HEADER + STEP_ZERO_ROW - 1],
            STEP_BASE.into()
        );
        columns[STEP][LAST_HEADER + STEP_ZERO_ROW] = BaseElement::ZERO;
    });
    assert_eq!(
        violated_constraints(&claim, &columns),
        [Transition(STEP_CONSTRAINT)]
    );
}

#[test]
fn step_with_an_extra_digit_violates_only_its_final_assertion() {
    let (claim, columns) = with_step(12, TIME_STEP_MAX, |columns| {
        write_step(columns, LAST_HEADER, TIME_STEP_MAX);
    });
    assert_eq!(
        violated_constraints(&claim, &columns),
        [Boundary(STEP, STEP_ZERO_ROW)]
    );
}

#[test]
fn wrong_initial_state_violates_only_its_assertions() {
    let (claim, _, columns) = chain(13);
    for index in 0..4 {
        let mut other = claim;
        other.from = altered_point(&claim.from, tamper_digest(claim.from.link(), index), 0);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(LEFT + index, 0)]
        );
        let mut other = claim;
        other.states.first = tamper_digest(claim.states.first, index);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(RIGHT + index, 0)]
        );
    }
    let mut other = claim;
    other.from = altered_point(&claim.from, claim.from.link(), 1);
    assert_eq!(violated_constraints(&other, &columns), [Boundary(TIME, 0)]);
    // The same headers with all heights increased by one.
    let higher = |point: &ChainPoint| {
        let height = point.height().next().unwrap();
        ChainPoint::new(point.link(), height, point.time()).unwrap()
    };
    let mut other = claim;
    (other.from, other.to) = (higher(&claim.from), higher(&claim.to));
    assert_eq!(
        violated_constraints(&other, &columns),
        [Boundary(HEIGHT, 0)]
    );
}

#[test]
fn wrong_final_state_violates_only_its_assertions() {
    let (claim, _, columns) = chain(14);
    for index in 0..4 {
        let mut other = claim;
        other.to = altered_point(&claim.to, tamper_digest(claim.to.link(), index), 0);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(LEFT + index, END)]
        );
        let mut other = claim;
        other.states.last = tamper_digest(claim.states.last, index);
        let state = Boundary(RIGHT + index, LAST_HEADER);
        assert_eq!(violated_constraints(&other, &columns), [state]);
    }
    let mut other = claim;
    other.to = altered_point(&claim.to, claim.to.link(), 1);
    assert_eq!(
        violated_constraints(&other, &columns),
        [Boundary(TIME, END)]
    );
}

/// Checks that the tests above cover every constraint.
#[test]
fn every_constraint_has_its_own_forgery() {
    let (claim, ..) = chain(15);
    assert_eq!(
        [CAPACITY_CONSTRAINTS + LEFT, RATE_CONSTRAINTS + 8],
        [RATE_CONSTRAINTS, COUNTER_CONSTRAINTS]
    );
    let between = (0..=STEP_CONSTRAINT).map(Transition);
    let first = [0..STATE_WIDTH, HEIGHT..TIME + 1].into_iter().flatten();
    let first = first.map(|column| Boundary(column, 0));
    let states = (RIGHT..STATE_WIDTH).map(|column| Boundary(column, LAST_HEADER));
    let end = (LEFT..RIGHT)
        .chain([TIME])
        .map(|column| Boundary(column, END));
    let step = [Boundary(STEP, STEP_ZERO_ROW)];
    let spoilt = between.chain(first).chain(states).chain(end).chain(step);
    let spoilt: BTreeSet<_> = spoilt.collect();
    assert_eq!(
        violations::all_constraints::<LinkageAir>(claim, WIDTH, ROWS),
        spoilt
    );
}
