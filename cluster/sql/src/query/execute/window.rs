//! Window functions.

use std::ops::Range;
use std::sync::Arc;

use pyralog_types::size::{datum_bytes, row_bytes};
use pyralog_types::{Datum, Interval, Numeric, SqlError, SqlState, TimeZone};

use super::sort::{compare_keys, key_values, sort_by};
use super::{Cursor, Outer, Row, collect, open};
use crate::expression::{AggregateFunction, AggregateState, Evaluator, WindowCall, WindowFunction};
use crate::query::budget::Reservation;
use crate::query::plan::{Exclusion, FrameBound, FrameUnits, WindowNode};
use crate::query::run::Run;
use crate::session::Environment;

/// Rows with the results of window functions.
pub(super) struct WindowCursor {
    input: Box<dyn Cursor>,
    node: Arc<WindowNode>,
    outer: Outer,
    rows: Option<(std::vec::IntoIter<Row>, Reservation)>,
}

impl WindowCursor {
    pub(super) fn new(node: &Arc<WindowNode>, outer: Outer) -> Self {
        Self {
            input: open(&node.input, &outer),
            node: Arc::clone(node),
            outer,
            rows: None,
        }
    }
}

impl Cursor for WindowCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some((rows, _)) = &mut self.rows {
            return Ok(rows.next());
        }
        let (mut rows, mut memory) = collect(&mut *self.input, environment, run)?;
        let evaluator = run.evaluator(environment, &self.outer);
        memory.add(rows.len() * self.node.calls.len() * size_of::<Datum>())?;
        // As in PostgreSQL, the rows leave in the order of the first window that has one.
        let mut order = None;
        for call in &self.node.calls {
            let positions = calculate(call, &mut rows, &evaluator, &mut memory)?;
            if !call.partition.is_empty() || !call.order.is_empty() {
                order.get_or_insert(positions);
            }
        }
        if let Some(order) = order {
            rows = order
                .into_iter()
                .map(|position| std::mem::take(&mut rows[position]))
                .collect();
        }
        let (rows, _) = self.rows.insert((rows.into_iter(), memory));
        Ok(rows.next())
    }
}

/// Function that stores the result for a row of a partition.
type StoreResult<'a> = &'a mut dyn FnMut(usize, Datum) -> Result<(), SqlError>;

/// Rows of a partition in order.
struct Partition<'a> {
    call: &'a WindowCall,
    /// Offsets of the start and of the end of the frame.
    offsets: &'a [Datum; 2],
    rows: &'a [Row],
    /// Positions of the rows, with the values of their sort keys.
    order: &'a [(usize, Vec<Datum>)],
    /// First position of the peers of each row, and the position after them.
    peers: Vec<(usize, usize)>,
    /// Number of the group of peers of each row.
    groups: Vec<usize>,
}

/// Appends the result to each row. Returns the positions of the rows in the order of the window.
fn calculate(
    call: &WindowCall,
    rows: &mut [Row],
    evaluator: &Evaluator<'_>,
    memory: &mut Reservation,
) -> Result<Vec<usize>, SqlError> {
    let frame = &call.frame;
    let offsets = [
        frame_offset(&frame.start, frame.units, "starting", evaluator)?,
        frame_offset(&frame.end, frame.units, "ending", evaluator)?,
    ];
    let mut positions = Vec::with_capacity(rows.len());
    let mut key_memory = evaluator.run.budget.reserve(0)?;
    let mut order = Vec::with_capacity(rows.len());
    for (position, row) in rows.iter().enumerate() {
        let partition = call
            .partition
            .iter()
            .map(|key| evaluator.evaluate(key, row));
        let partition = partition.collect::<Result<Vec<_>, _>>()?;
        let keys = key_values(&call.order, row, evaluator)?;
        key_memory.add_row(&keys)?;
        key_memory.add(row_bytes(&partition))?;
        order.push((partition, (position, keys)));
    }
    sort_by(
        &mut order,
        &|(partition, _)| partition,
        &Ord::cmp,
        evaluator,
    )?;
    let mut results = vec![Datum::Null; rows.len()];
    let mut order = order.into_iter().peekable();
    while let Some((key, first)) = order.next() {
        let mut members = vec![first];
        while let Some((_, member)) = order.next_if(|(next, _)| *next == key) {
            members.push(member);
        }
        let compare = |one: &[Datum], two: &[Datum]| compare_keys(&call.order, one, two);
        sort_by(&mut members, &|(_, keys)| keys, &compare, evaluator)?;
        positions.extend(members.iter().map(|(position, _)| *position));
        let partition = Partition::new(call, &offsets, rows, &members);
        partition.calculate(evaluator, &mut |index, result| {
            memory.add(datum_bytes(&result) - size_of::<Datum>())?;
            results[members[index].0] = result;
            Ok(())
        })?;
    }
    for (row, result) in rows.iter_mut().zip(results) {
        row.push(result);
    }
    Ok(positions)
}

/// Evaluates the offset of a bound, once for all rows; NULL if it has none.
fn frame_offset(
    bound: &FrameBound,
    units: FrameUnits,
    side: &str,
    evaluator: &Evaluator<'_>,
) -> Result<Datum, SqlError> {
    let (FrameBound::Preceding(offset) | FrameBound::Following(offset)) = bound else {
        return Ok(Datum::Null);
    };
    let (state, problem) = match evaluator.evaluate(offset, &[])? {
        Datum::Null => (SqlState::NULL_NOT_ALLOWED, "null"),
        Datum::Int8(..0) if units != FrameUnits::Range => (SqlState::FRAME_OFFSET, "negative"),
        offset => return Ok(offset),
    };
    Err(SqlError::new(
        state,
        format!("frame {side} offset must not be {problem}"),
    ))
}

impl<'a> Partition<'a> {
    fn new(
        call: &'a WindowCall,
        offsets: &'a [Datum; 2],
        rows: &'a [Row],
        order: &'a [(usize, Vec<Datum>)],
    ) -> Self {
        let mut peers = Vec::with_capacity(order.len());
        let mut groups = Vec::with_capacity(order.len());
        let mut group = 0;
        while peers.len() < order.len() {
            let start = peers.len();
            let is_peer = |(_, keys): &&(usize, Vec<Datum>)| {
                compare_keys(&call.order, &order[start].1, keys).is_eq()
            };
            let end = start + order[start..].iter().take_while(is_peer).count();
            peers.resize(end, (start, end));
            groups.resize(end, group);
            group += 1;
        }
        Self {
            call,
            offsets,
            rows,
            order,
            peers,
            groups,
        }
    }

    fn row(&self, index: usize) -> &[Datum] {
        &self.rows[self.order[index].0]
    }

    fn argument(
        &self,
        number: usize,
        index: usize,
        evaluator: &Evaluator<'_>,
    ) -> Result<Datum, SqlError> {
        match self.call.arguments.get(number) {
            Some(argument) => evaluator.evaluate(argument, self.row(index)),
            None => Ok(Datum::Null),
        }
    }

    fn calculate(&self, evaluator: &Evaluator<'_>, store: StoreResult<'_>) -> Result<(), SqlError> {
        match self.call.function {
            WindowFunction::Aggregate(function) => self.aggregate(function, evaluator, store),
            WindowFunction::Named(name) => {
                for index in 0..self.order.len() {
                    evaluator.run.charge_row(evaluator.environment)?;
                    store(index, self.value(name, index, evaluator)?)?;
                }
                Ok(())
            }
        }
    }

    fn aggregate(
        &self,
        function: AggregateFunction,
        evaluator: &Evaluator<'_>,
        store: StoreResult<'_>,
    ) -> Result<(), SqlError> {
        let types = &self.call.types;
        // State of the last frame, which often only grows.
        let mut memory = evaluator.run.budget.reserve(0)?;
        let mut last: Option<(AggregateState, usize, usize, Datum)> = None;
        let has_exclusion = self.call.frame.exclusion != Exclusion::NoOthers;
        for index in 0..self.order.len() {
            let (start, end) = self.frame(index, evaluator)?;
            let (mut state, added) = match last.take() {
                Some((state, last_start, last_end, result))
                    if !has_exclusion && last_start == start && last_end <= end =>
                {
                    if last_end == end {
                        store(index, result.clone())?;
                        last = Some((state, start, end, result));
                        continue;
                    }
                    (state, last_end..end)
                }
                _ => {
                    memory = evaluator.run.budget.reserve(0)?;
                    (function.start(types), start..end)
                }
            };
            for position in self.included(index, added) {
                evaluator.run.charge_row(evaluator.environment)?;
                let row = self.row(position);
                if let Some(filter) = &self.call.filter
                    && !evaluator.is_true(filter, row)?
                {
                    continue;
                }
                let arguments = self.call.arguments.iter();
                let arguments = arguments.map(|argument| evaluator.evaluate(argument, row));
                let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
                memory.add(state.add(&arguments, types, evaluator)?)?;
            }
            let result = state.clone().finish(&[], types, evaluator)?;
            store(index, result.clone())?;
            last = Some((state, start, end, result));
        }
        Ok(())
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "PostgreSQL calculates like this"
    )]
    fn value(
        &self,
        name: &str,
        index: usize,
        evaluator: &Evaluator<'_>,
    ) -> Result<Datum, SqlError> {
        let int8 = |number: usize| Datum::Int8(i64::try_from(number).unwrap_or(i64::MAX));
        let (first_peer, after_peers) = self.peers[index];
        let length = self.order.len();
        Ok(match name {
            "row_number" => int8(index + 1),
            "rank" => int8(first_peer + 1),
            "dense_rank" => int8(self.groups[index] + 1),
            "percent_rank" if length <= 1 => Datum::Float8(0.0),
            "percent_rank" => Datum::Float8(first_peer as f64 / (length - 1) as f64),
            "cume_dist" => Datum::Float8(after_peers as f64 / length as f64),
            "ntile" => {
                let Datum::Int4(count) = self.argument(0, 0, evaluator)? else {
                    return Ok(Datum::Null);
                };
                let count = usize::try_from(count).ok().filter(|count| *count > 0);
                let count = count.ok_or_else(|| {
                    let message = "argument of ntile must be greater than zero";
                    SqlError::new(SqlState::NTILE_ARGUMENT, message)
                })?;
                // The first buckets have a row more.
                let (size, larger) = (length / count, length % count);
                let bucket = if index < larger * (size + 1) {
                    index / (size + 1)
                } else {
                    larger + (index - larger * (size + 1)) / size.max(1)
                };
                Datum::Int4(i32::try_from(bucket + 1).unwrap_or(i32::MAX))
            }
            "lag" | "lead" => {
                let offset = match self.argument(1, index, evaluator)? {
                    Datum::Int4(offset) => i64::from(offset),
                    _ if self.call.arguments.len() > 1 => return Ok(Datum::Null),
                    _ => 1,
                };
                let offset = if name == "lag" { -offset } else { offset };
                let position = i64::try_from(index)
                    .unwrap_or(i64::MAX)
                    .saturating_add(offset);
                match usize::try_from(position)
                    .ok()
                    .filter(|position| *position < length)
                {
                    Some(position) => self.argument(0, position, evaluator)?,
                    None => self.argument(2, index, evaluator)?,
                }
            }
            _ => {
                let (start, end) = self.frame(index, evaluator)?;
                let mut positions = self.included(index, start..end);
                let position = match name {
                    "first_value" => positions.next(),
                    "last_value" => positions.next_back(),
                    _ => {
                        let Datum::Int4(number) = self.argument(1, index, evaluator)? else {
                            return Ok(Datum::Null);
                        };
                        let number = usize::try_from(number).ok().filter(|number| *number > 0);
                        let number = number.ok_or_else(|| {
                            let message = "argument of nth_value must be greater than zero";
                            SqlError::new(SqlState::NTH_VALUE_ARGUMENT, message)
                        })?;
                        positions.nth(number - 1)
                    }
                };
                match position {
                    Some(position) => self.argument(0, position, evaluator)?,
                    None => Datum::Null,
                }
            }
        })
    }

    /// Returns the positions of a frame without those that `EXCLUDE` leaves out.
    fn included(
        &self,
        index: usize,
        frame: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let (first_peer, after_peers) = self.peers[index];
        let (excluded, kept) = match self.call.frame.exclusion {
            Exclusion::NoOthers => (frame.end..frame.end, None),
            Exclusion::CurrentRow => (index..index + 1, None),
            Exclusion::Group => (first_peer..after_peers, None),
            Exclusion::Ties => (first_peer..after_peers, Some(index)),
        };
        let before = frame.start..excluded.start.clamp(frame.start, frame.end);
        let after = excluded.end.clamp(frame.start, frame.end)..frame.end;
        let kept = kept.filter(|kept| frame.contains(kept));
        before.chain(kept).chain(after)
    }

    /// Returns the first position of a frame, and the one after it.
    fn frame(&self, index: usize, evaluator: &Evaluator<'_>) -> Result<(usize, usize), SqlError> {
        let frame = &self.call.frame;
        let start = self.bound(index, &frame.start, true, evaluator)?;
        let end = self.bound(index, &frame.end, false, evaluator)?;
        let length = self.order.len();
        let (start, end) = (start.min(length), end.min(length));
        Ok((start, end.max(start)))
    }

    fn bound(
        &self,
        index: usize,
        bound: &FrameBound,
        is_start: bool,
        evaluator: &Evaluator<'_>,
    ) -> Result<usize, SqlError> {
        let units = self.call.frame.units;
        let is_preceding = match bound {
            FrameBound::UnboundedPreceding => return Ok(0),
            FrameBound::UnboundedFollowing => return Ok(self.order.len()),
            FrameBound::CurrentRow => {
                let (first, after) = match units {
                    FrameUnits::Rows => (index, index + 1),
                    _ => self.peers[index],
                };
                return Ok(if is_start { first } else { after });
            }
            FrameBound::Preceding(_) => true,
            FrameBound::Following(_) => false,
        };
        let distance = &self.offsets[usize::from(!is_start)];
        if units == FrameUnits::Range {
            let zone = evaluator.environment.session.time_zone();
            return self.range_bound(index, distance, is_preceding, is_start, zone);
        }
        let distance = integer(distance)
            .and_then(|distance| usize::try_from(distance).ok())
            .unwrap_or(usize::MAX);
        if units == FrameUnits::Rows {
            let position = if is_preceding {
                index.checked_sub(distance)
            } else {
                Some(index.saturating_add(distance))
            };
            return Ok(match position {
                Some(position) if is_start => position,
                Some(position) => position.saturating_add(1),
                None => 0,
            });
        }
        let group = self.groups[index];
        let group = if is_preceding {
            group.checked_sub(distance)
        } else {
            Some(group.saturating_add(distance))
        };
        let Some(group) = group else {
            return Ok(0);
        };
        Ok(if is_start {
            self.groups.partition_point(|other| *other < group)
        } else {
            self.groups.partition_point(|other| *other <= group)
        })
    }

    /// Returns the bound of a frame that reaches up to a distance between the sort keys.
    fn range_bound(
        &self,
        index: usize,
        distance: &Datum,
        is_preceding: bool,
        is_start: bool,
        zone: &TimeZone,
    ) -> Result<usize, SqlError> {
        let key = &self.call.order[0];
        let value = &self.order[index].1[0];
        if value.is_null() {
            let (first, after) = self.peers[index];
            return Ok(if is_start { first } else { after });
        }
        let is_negative = match (value, distance) {
            (Datum::Time(_), Datum::Interval(interval)) => interval.micros < 0,
            _ => is_negative(distance),
        };
        if is_negative || is_nan(distance) {
            let message = "invalid preceding or following size in window function";
            return Err(SqlError::new(SqlState::FRAME_OFFSET, message));
        }
        let is_smaller = is_preceding != key.is_descending;
        let limit = add_distance(value, distance, is_smaller, zone);
        // Infinity minus infinity: all numbers are within the bound.
        let is_indefinite = !is_nan(value) && limit.as_ref().is_some_and(is_nan);
        // NULLs are before or after all values.
        let position = self.order.partition_point(|(_, keys)| {
            let other = &keys[0];
            if other.is_null() {
                return key.has_nulls_first;
            }
            if is_indefinite {
                return if is_nan(other) {
                    key.is_descending
                } else {
                    !is_start
                };
            }
            let Some(limit) = &limit else {
                return !is_preceding;
            };
            let order = compare_values(other, limit);
            let order = if key.is_descending {
                order.reverse()
            } else {
                order
            };
            if is_start {
                order.is_lt()
            } else {
                order.is_le()
            }
        });
        Ok(position)
    }
}

fn is_nan(value: &Datum) -> bool {
    match value {
        Datum::Float4(number) => number.is_nan(),
        Datum::Float8(number) => number.is_nan(),
        Datum::Numeric(number) => *number == Numeric::NAN,
        _ => false,
    }
}

fn is_negative(distance: &Datum) -> bool {
    match distance {
        Datum::Int2(number) => *number < 0,
        Datum::Int4(number) => *number < 0,
        Datum::Int8(number) => *number < 0,
        Datum::Float4(number) => *number < 0.0,
        Datum::Float8(number) => *number < 0.0,
        Datum::Numeric(number) => number.is_negative(),
        Datum::Interval(interval) => *interval < Interval::ZERO,
        _ => false,
    }
}

/// Compares a sort key with a limit of [`add_distance`].
fn compare_values(value: &Datum, limit: &Datum) -> std::cmp::Ordering {
    let converted = match (value, limit) {
        (Datum::Date(date), Datum::Timestamp(_)) => date.to_timestamp().map(Datum::Timestamp),
        (Datum::Time(time), Datum::Int8(_)) => Some(Datum::Int8(time.get())),
        (Datum::Float4(number), Datum::Float8(_)) => Some(Datum::Float8((*number).into())),
        (_, Datum::Int8(_)) => integer(value).map(Datum::Int8),
        _ => return value.cmp(limit),
    };
    // The last dates have no timestamp.
    converted.map_or(std::cmp::Ordering::Greater, |value| value.cmp(limit))
}

fn integer(value: &Datum) -> Option<i64> {
    match value {
        Datum::Int2(number) => Some((*number).into()),
        Datum::Int4(number) => Some((*number).into()),
        Datum::Int8(number) => Some(*number),
        _ => None,
    }
}

/// Adds or subtracts a distance; `None` if the result is beyond all values.
fn add_distance(
    value: &Datum,
    distance: &Datum,
    is_smaller: bool,
    zone: &TimeZone,
) -> Option<Datum> {
    let sum = |value: i64, distance: i64| {
        let sum = if is_smaller {
            value.checked_sub(distance)
        } else {
            value.checked_add(distance)
        };
        sum.map(Datum::Int8)
    };
    let float = |value: f64, distance: f64| {
        let distance = if is_smaller { -distance } else { distance };
        Some(Datum::Float8(value + distance))
    };
    let span = |interval: &Interval| {
        if is_smaller {
            interval.negate()
        } else {
            Some(*interval)
        }
    };
    match (value, distance) {
        (_, Datum::Int8(distance)) => sum(integer(value)?, *distance),
        (Datum::Float4(value), Datum::Float8(distance)) => float((*value).into(), *distance),
        (Datum::Float8(value), Datum::Float8(distance)) => float(*value, *distance),
        (Datum::Numeric(value), Datum::Numeric(distance)) => {
            let distance: Numeric = if is_smaller {
                distance.negate()
            } else {
                distance.clone()
            };
            value.add(&distance).ok().map(Datum::Numeric)
        }
        (Datum::Date(date), Datum::Interval(interval)) => date
            .to_timestamp()?
            .checked_add(span(interval)?)
            .map(Datum::Timestamp),
        // Only the hours of the interval count.
        (Datum::Time(time), Datum::Interval(interval)) => sum(time.get(), interval.micros),
        (Datum::Timestamp(time), Datum::Interval(interval)) => {
            time.checked_add(span(interval)?).map(Datum::Timestamp)
        }
        (Datum::Timestamptz(time), Datum::Interval(interval)) => {
            time.add_in(span(interval)?, zone).map(Datum::Timestamptz)
        }
        (Datum::Interval(value), Datum::Interval(interval)) => {
            value.checked_add(span(interval)?).map(Datum::Interval)
        }
        _ => None,
    }
}
