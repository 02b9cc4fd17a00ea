//! Ranges of keys: how many rows they have, and how to split them.

use std::ops::ControlFlow;

use pyralog_types::storage::{Direction, KeyRange};

use crate::cache::{CachedRows, ScanRange};
use crate::error::Failure;
use crate::row_builder::BATCH_ROWS;
use crate::scan::Rows;

/// Rows that are counted before the rest is estimated. Too low: joins begin with the wrong table. Too
/// high: short queries take longer.
const SAMPLE_ROWS: usize = 2_000;

/// Returns the range from a key up to another one.
pub(crate) fn forward(start: Vec<u8>, end: Vec<u8>) -> KeyRange {
    KeyRange {
        start,
        end,
        direction: Direction::Forward,
    }
}

/// Reads the first key of a range in a direction.
fn end_key(
    range: &KeyRange,
    direction: Direction,
    rows: &Rows,
) -> Result<Option<Vec<u8>>, Failure> {
    let range = KeyRange {
        direction,
        ..range.clone()
    };
    let mut found = None;
    rows.scan_rows(&range, &mut |key, _| {
        found = Some(key.to_vec());
        ControlFlow::Break(())
    })
    .map_err(|_| Failure::Unsupported)?;
    Ok(found)
}

/// Returns the eight bytes of a key after a prefix as a number.
fn number_after(key: &[u8], prefix: usize) -> u64 {
    let mut bytes = [0; 8];
    for (byte, own) in bytes.iter_mut().zip(key.iter().skip(prefix)) {
        *byte = *own;
    }
    u64::from_be_bytes(bytes)
}

fn common_prefix(one: &[u8], two: &[u8]) -> usize {
    one.iter()
        .zip(two)
        .take_while(|(one, two)| one == two)
        .count()
}

/// Splits a range where the keys would be if they were distributed evenly.
pub(crate) fn split_range(
    range: &KeyRange,
    rows: &Rows,
    count: usize,
) -> Result<Vec<KeyRange>, Failure> {
    let (Some(first), Some(last)) = (
        end_key(range, Direction::Forward, rows)?,
        end_key(range, Direction::Backward, rows)?,
    ) else {
        return Ok(Vec::new());
    };
    let prefix = common_prefix(&first, &last);
    let (low, high) = (number_after(&first, prefix), number_after(&last, prefix));
    let step = (high - low) / count as u64;
    let mut parts = Vec::new();
    let mut start = range.start.clone();
    if step > 0 {
        for index in 1..count as u64 {
            let mut end = first[..prefix].to_vec();
            end.extend_from_slice(&(low + step * index).to_be_bytes());
            let start = std::mem::replace(&mut start, end.clone());
            parts.push(forward(start, end));
        }
    }
    parts.push(forward(start, range.end.clone()));
    Ok(parts)
}

/// Splits a range that has many batches.
pub(crate) fn split_scan_range(
    part: ScanRange,
    rows: &Rows,
    count_max: usize,
) -> Result<Vec<ScanRange>, Failure> {
    let row_count = estimate_rows(std::slice::from_ref(&part.range), rows)?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        clippy::cast_sign_loss,
        reason = "it is an estimate of a positive number"
    )]
    let count = (row_count / BATCH_ROWS as f64) as usize;
    if count <= 1 {
        return Ok(vec![part]);
    }
    let ranges = split_range(&part.range, rows, count.min(count_max))?.into_iter();
    let is_cacheable = part.cached.is_some();
    let parts = ranges.map(|range| ScanRange {
        range,
        cached: is_cacheable.then(CachedRows::default),
    });
    Ok(parts.collect())
}

/// Estimates the number of rows in ranges.
#[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
pub(crate) fn estimate_rows(ranges: &[KeyRange], rows: &Rows) -> Result<f64, Failure> {
    let mut total = 0.0;
    for range in ranges {
        let mut count = 0;
        let (mut first, mut sampled) = (None, None);
        rows.scan_rows(range, &mut |key, _| {
            first.get_or_insert_with(|| key.to_vec());
            count += 1;
            if count < SAMPLE_ROWS {
                return ControlFlow::Continue(());
            }
            sampled = Some(key.to_vec());
            ControlFlow::Break(())
        })
        .map_err(|_| Failure::Unsupported)?;
        let mut rows_in_range = count as f64;
        if let (Some(first), Some(sampled)) = (first, sampled)
            && let Some(last) = end_key(range, Direction::Backward, rows)?
        {
            let prefix = common_prefix(&first, &last);
            let start = number_after(&first, prefix);
            let sample = (number_after(&sampled, prefix) - start).max(1);
            let whole = number_after(&last, prefix) - start;
            rows_in_range *= (whole as f64 / sample as f64).max(1.0);
        }
        total += rows_in_range;
    }
    Ok(total)
}
