//! Tests of the constraints, with valid and with tampered traces.

use std::collections::BTreeSet;

use pyralog_kit::scaled;
use winterfell::math::FieldElement;
use winterfell::math::fields::f64::BaseElement;

use crate::stark::append::air::{
    CAPACITY_CONSTRAINTS, COUNTER_CONSTRAINTS, NEXT_ROW_BASE, NEXT_ROW_DIGITS, RANGE_CHECKED,
    RECORD_CONSTRAINTS, SAME_ROW_BASE, SAME_ROW_DIGITS, SEQUENCE, SUMS,
};
use crate::stark::append::samples::{Samples, tamper_digest};
use crate::stark::append::trace::{columns, write_number};
use crate::stark::append::*;
use crate::stark::rescue::Columns;
use crate::stark::violations::Constraint::{Boundary, Transition};
use crate::stark::violations::{self, Constraint, corrupt_round};

/// Number of records in a forged batch; they fill the trace without padding.
const COUNT: usize = 4;
const ROWS: usize = COUNT * ROWS_PER_RECORD;
const END: usize = ROWS - 1;

fn violated_constraints(claim: &Append, columns: &Columns) -> Vec<Constraint> {
    violations::violated_constraints::<AppendAir>(*claim, columns)
}

fn batch(seed: u64) -> (Append, Vec<Record>, Columns) {
    let (claim, records) = Samples::new(seed).batch(COUNT);
    let columns = columns(&claim, &records, ROWS);
    (claim, records, columns)
}

/// Recomputes the hashes after a change in the first row of each record, and updates the
/// batch digest of the claim.
fn rehash(
    claim: &mut Append,
    columns: &mut Columns,
    records: &[Record],
    mut change: impl FnMut(usize, &mut State),
) {
    let mut state = first_state(records.len());
    for (index, record) in records.iter().enumerate() {
        state[LEFT..].copy_from_slice(&record.elements());
        change(index, &mut state);
        rescue::write_permutation(columns, index * ROWS_PER_RECORD, &mut state);
    }
    claim.batch = TreeDigest::from_state(&state);
}

/// Replaces a number of the last record with a larger one whose cells are not those of a
/// 32-bit number: row 0 holds `number`, `rest` writes the other cells. All dependent
/// values are updated.
fn with_number(
    seed: u64,
    which: usize,
    number: u64,
    rest: impl Fn(&mut Columns, usize),
) -> (Append, Columns) {
    let (mut claim, records, mut columns) = batch(seed);
    let row = ROWS - ROWS_PER_RECORD;
    let [a, b] = RANGE_CHECKED[which];
    let before = columns[b][row].as_int();
    rest(&mut columns, row);
    columns[a][row] = BaseElement::new(number) * SAME_ROW_BASE.into();
    columns[b][row] = BaseElement::new(number);
    let more = BaseElement::new(number) - BaseElement::new(before);
    let column = [SEQUENCE, SUMS[0], SUMS[1]][which];
    for cell in &mut columns[column][row + 1..] {
        *cell += more;
    }
    let (to, by) = (claim.to, number - before);
    let [one, other] = to.totals().get();
    let (last, totals) = match which {
        0 => (to.last_sequence().get() + by, [one, other]),
        1 => (to.last_sequence().get(), [one + by, other]),
        _ => (to.last_sequence().get(), [one, other + by]),
    };
    let (last, totals) = (Sequence::new(last), Totals::new(totals));
    claim.to = LogHead::new(to.digest(), to.count(), last, totals).unwrap();
    rehash(&mut claim, &mut columns, &records, |index, state| {
        if index == COUNT - 1 {
            state[LEFT + which] += more;
        }
    });
    (claim, columns)
}

#[test]
fn native_relation_and_air_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let (mut truths, count) = (0, scaled::<u32>(400, 2_000));
    for _ in 0..count {
        let (mut claim, mut records) = {
            let count = 1 + samples.random_index(3);
            samples.batch(count)
        };
        let index = samples.random_index(records.len());
        let record = &mut records[index];
        match samples.random_below(16) {
            0 => record.content = tamper_digest(record.content, 3),
            1 => record.amounts[0] ^= 1,
            2 => record.amounts[1] ^= 1 << 31,
            3 => record.sequence = Sequence::new(record.sequence.get() - 1),
            4 => record.sequence = Sequence::new(record.sequence.get() ^ (1 << 33)),
            5 => claim.batch = tamper_digest(claim.batch, 0),
            6 => claim.to = advance_head(&claim.to, 1, [0, 0]),
            7 => claim.to = advance_head(&claim.to, 0, [1, 0]),
            8 if claim.sums()[1] > 0 => claim.from = advance_head(&claim.from, 0, [0, 1]),
            9 => claim.from = advance_head(&claim.from, 1, [0, 0]),
            // The sequence number of the first record does not increase; all other values
            // are consistent.
            10 => {
                records[0].sequence = claim.from.last_sequence();
                claim.batch = batch_digest(&records);
            }
            11 => {
                records[0].sequence = Sequence::new(claim.from.last_sequence().get() - 1);
                claim.batch = batch_digest(&records);
            }
            _ => {}
        }
        let program = append(&claim.from, &records).is_ok_and(|truth| proves_same(&truth, &claim));
        let rows = (records.len() * ROWS_PER_RECORD).next_power_of_two();
        let constraints = violated_constraints(&claim, &columns(&claim, &records, rows)).is_empty();
        assert_eq!(program, constraints, "{claim:?}");
        truths += u32::from(program);
    }
    let truths = truths * 100 / count;
    assert!((15..50).contains(&truths), "{truths}% true claims");
}

/// Returns the same head with other numbers.
fn advance_head(lead: &LogHead, last: u64, totals: [u64; 2]) -> LogHead {
    let ([a, b], [c, d]) = (lead.totals().get(), totals);
    let last = Sequence::new(lead.last_sequence().get() + last);
    LogHead::new(
        lead.digest(),
        lead.count(),
        last,
        Totals::new([a + c, b + d]),
    )
    .unwrap()
}

/// Reports whether the proof covers the same values in both claims. The digests of heads
/// are computed outside of the proof.
fn proves_same(one: &Append, other: &Append) -> bool {
    let proved = |claim: &Append| (claim.count(), claim.batch, claim.sums());
    let lasts = |claim: &Append| (claim.from.last_sequence(), claim.to.last_sequence());
    proved(one) == proved(other) && lasts(one) == lasts(other)
}

#[test]
fn honest_trace_with_or_without_padding_violates_nothing() {
    for (seed, count) in [(2, 1), (3, 3), (4, 4), (5, 5)] {
        let (claim, records) = Samples::new(seed).batch(count);
        for rows in [64, 128] {
            let columns = columns(&claim, &records, rows);
            assert_eq!(
                violated_constraints(&claim, &columns),
                [],
                "{count} records"
            );
        }
    }
}

#[test]
fn wrong_round_violates_only_the_constraint_of_its_element() {
    let (mut claim, _, honest) = batch(6);
    for index in 0..STATE_WIDTH {
        let mut columns = honest.clone();
        let state = corrupt_round(&mut columns, END, index);
        claim.batch = TreeDigest::from_state(&state);
        assert_eq!(violated_constraints(&claim, &columns), [Transition(index)]);
    }
}

#[test]
fn changed_capacity_between_records_violates_only_its_constraint() {
    for index in 0..LEFT {
        let (mut claim, records, mut columns) = batch(7);
        rehash(&mut claim, &mut columns, &records, |record, state| {
            if record == 2 {
                state[index] += BaseElement::ONE;
            }
        });
        assert_eq!(
            violated_constraints(&claim, &columns),
            [Transition(CAPACITY_CONSTRAINTS + index)]
        );
    }
}

#[test]
fn wrong_initial_capacity_violates_only_its_assertion() {
    for index in 0..LEFT {
        let (mut claim, records, mut columns) = batch(8);
        rehash(&mut claim, &mut columns, &records, |record, state| {
            if record == 0 {
                state[index] += BaseElement::ONE;
            }
        });
        assert_eq!(violated_constraints(&claim, &columns), [Boundary(index, 0)]);
    }
}

#[test]
fn wrong_number_in_the_hash_violates_only_its_constraint() {
    for changed_record in [0, COUNT - 1] {
        for index in 0..4 {
            let (mut claim, records, mut columns) = batch(9);
            rehash(&mut claim, &mut columns, &records, |record, state| {
                if record == changed_record {
                    state[LEFT + index] += BaseElement::ONE;
                }
            });
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Transition(RECORD_CONSTRAINTS + index)]
            );
        }
    }
}

#[test]
fn jumping_counter_violates_only_its_constraint() {
    for (index, column) in [SEQUENCE, SUMS[0], SUMS[1]].into_iter().enumerate() {
        // Each row of the last record except the first.
        for row in ROWS - ROWS_PER_RECORD + 1..ROWS {
            let (mut claim, _, mut columns) = batch(10);
            for cell in &mut columns[column][row..] {
                *cell += BaseElement::ONE;
            }
            let more = [[0, 0], [1, 0], [0, 1]][index];
            claim.to = advance_head(&claim.to, u64::from(index == 0), more);
            assert_eq!(
                violated_constraints(&claim, &columns),
                [Transition(COUNTER_CONSTRAINTS + index)]
            );
        }
    }
}

#[test]
fn too_large_digit_violates_only_its_digit_constraint() {
    let number = 1 << 32;
    for (which, [a, b]) in RANGE_CHECKED.into_iter().enumerate() {
        // One digit of row 6 contains all of the number above its lowest digits.
        let (claim, columns) = with_number(11, which, number, |columns, row| {
            write_number(columns, row, [a, b], number);
            columns[a][row + 7] = BaseElement::ZERO;
            columns[b][row + 6] = NEXT_ROW_BASE.into();
        });
        assert_eq!(
            violated_constraints(&claim, &columns),
            [Transition(NEXT_ROW_DIGITS + which)]
        );
        let (claim, columns) = with_number(11, which, number, |columns, row| {
            write_number(columns, row, [a, b], number);
            columns[a][row + 7] = BaseElement::ZERO;
            columns[b][row + 6] = BaseElement::ZERO;
            columns[a][row + 6] = (NEXT_ROW_BASE * SAME_ROW_BASE).into();
        });
        assert_eq!(
            violated_constraints(&claim, &columns),
            [Transition(SAME_ROW_DIGITS + which)]
        );
    }
}

#[test]
fn number_of_33_bits_violates_only_its_final_assertion() {
    let number = 1 << 32;
    for (which, [a, b]) in RANGE_CHECKED.into_iter().enumerate() {
        let (claim, columns) = with_number(12, which, number, |columns, row| {
            write_number(columns, row, [a, b], number);
        });
        assert_eq!(
            violated_constraints(&claim, &columns),
            [Boundary(a, ROWS_PER_RECORD - 1)]
        );
    }
}

#[test]
fn wrong_initial_state_violates_only_first_row_assertions() {
    let (claim, _, columns) = batch(13);
    let mut other = claim;
    other.from = advance_head(&claim.from, 1, [0, 0]);
    assert_eq!(
        violated_constraints(&other, &columns),
        [Boundary(SEQUENCE, 0)]
    );
    for (index, column) in SUMS.into_iter().enumerate() {
        let mut columns = columns.clone();
        for cell in &mut columns[column] {
            *cell += BaseElement::ONE;
        }
        let mut other = claim;
        other.to = advance_head(&claim.to, 0, [[1, 0], [0, 1]][index]);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(column, 0)]
        );
    }
}

#[test]
fn wrong_final_state_violates_only_last_row_assertions() {
    let (claim, _, columns) = batch(14);
    for (column, last, totals) in [
        (SEQUENCE, 1, [0, 0]),
        (SUMS[0], 0, [1, 0]),
        (SUMS[1], 0, [0, 1]),
    ] {
        let mut other = claim;
        other.to = advance_head(&claim.to, last, totals);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(column, END)]
        );
    }
    for index in 0..4 {
        let mut other = claim;
        other.batch = tamper_digest(claim.batch, index);
        assert_eq!(
            violated_constraints(&other, &columns),
            [Boundary(LEFT + index, END)]
        );
    }
}

/// Checks that the tests above cover every constraint.
#[test]
fn every_constraint_has_its_own_forgery() {
    let (claim, ..) = batch(15);
    let between = (0..NEXT_ROW_DIGITS + 3).map(Transition);
    let capacity = (0..LEFT).map(|index| Boundary(index, 0));
    let counts = [SEQUENCE, SUMS[0], SUMS[1]];
    let ends = counts.map(|column| [Boundary(column, 0), Boundary(column, END)]);
    let digest = (LEFT..LEFT + 4).map(|index| Boundary(index, END));
    let numbers = RANGE_CHECKED.map(|[a, _]| Boundary(a, ROWS_PER_RECORD - 1));
    let spoilt = between.chain(capacity).chain(ends.into_iter().flatten());
    let spoilt: BTreeSet<_> = spoilt.chain(digest).chain(numbers).collect();
    assert_eq!(
        violations::all_constraints::<AppendAir>(claim, WIDTH, ROWS),
        spoilt
    );
}
