//! Joins.
//!
//! The rows of the right side are kept in memory. If there are conditions `left = right`, they are
//! found by an ordered map of the values, which unlike a hash table no chosen values slow down.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_types::{Datum, SqlError};

use super::key_types::KeyTypes;
use super::{Cursor, Outer, Row, collect, open};
use crate::query::budget::Reservation;
use crate::query::plan::{Join, JoinKind};
use crate::query::run::Run;
use crate::session::Environment;

/// Rows of the right side.
struct Right {
    rows: Vec<Row>,
    /// Positions by the values of the keys; `None` for a join without keys.
    positions: Option<BTreeMap<Row, Vec<usize>>>,
    types: KeyTypes,
    /// Rows that have had a partner.
    is_matched: Vec<bool>,
    _memory: Reservation,
}

/// Left row with the candidates for its partners.
struct Current {
    left: Row,
    candidates: Vec<usize>,
    next: usize,
    has_partner: bool,
}

/// Pairs of rows.
pub(super) struct JoinCursor {
    join: Arc<Join>,
    outer: Outer,
    left: Box<dyn Cursor>,
    right: Option<Right>,
    current: Option<Current>,
    /// Next right row that may have no partner.
    rest: usize,
    left_width: usize,
    right_width: usize,
}

impl JoinCursor {
    pub(super) fn new(join: &Arc<Join>, outer: Outer) -> Self {
        Self {
            left: open(&join.left, &outer),
            left_width: join.left.width(),
            right_width: join.right.width(),
            join: Arc::clone(join),
            outer,
            right: None,
            current: None,
            rest: 0,
        }
    }

    /// Reads the right side.
    fn build(&self, environment: &Environment<'_>, run: &Run) -> Result<Right, SqlError> {
        let mut cursor = open(&self.join.right, &self.outer);
        let (rows, mut memory) = collect(&mut *cursor, environment, run)?;
        let mut positions = None;
        let mut types = KeyTypes::default();
        if !self.join.keys.is_empty() {
            let evaluator = run.evaluator(environment, &self.outer);
            let mut map: BTreeMap<Row, Vec<usize>> = BTreeMap::new();
            for (position, row) in rows.iter().enumerate() {
                let key = self
                    .join
                    .keys
                    .iter()
                    .map(|(_, key)| evaluator.evaluate(key, row));
                let key = key.collect::<Result<Row, _>>()?;
                types.check(&key)?;
                if !key.iter().any(Datum::is_null) {
                    memory.add_row(&key)?;
                    map.entry(key).or_default().push(position);
                }
            }
            positions = Some(map);
        }
        Ok(Right {
            is_matched: vec![false; rows.len()],
            rows,
            positions,
            types,
            _memory: memory,
        })
    }
}

fn keeps_left(kind: JoinKind) -> bool {
    matches!(kind, JoinKind::Left | JoinKind::Full)
}

impl Cursor for JoinCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if self.right.is_none() {
            self.right = Some(self.build(environment, run)?);
        }
        let right = self.right.as_mut().expect("it was just read");
        let evaluator = run.evaluator(environment, &self.outer);
        loop {
            let Some(current) = &mut self.current else {
                if let Some(left) = self.left.next(environment, run)? {
                    let candidates = match &right.positions {
                        None => (0..right.rows.len()).collect(),
                        Some(positions) => {
                            let keys = self.join.keys.iter();
                            let key = keys.map(|(key, _)| evaluator.evaluate(key, &left));
                            let key = key.collect::<Result<Row, _>>()?;
                            right.types.check(&key)?;
                            positions.get(&key).cloned().unwrap_or_default()
                        }
                    };
                    self.current = Some(Current {
                        left,
                        candidates,
                        next: 0,
                        has_partner: false,
                    });
                    continue;
                }
                if !matches!(self.join.kind, JoinKind::Right | JoinKind::Full) {
                    return Ok(None);
                }
                while let Some(row) = right.rows.get(self.rest) {
                    let is_matched = right.is_matched[self.rest];
                    self.rest += 1;
                    if !is_matched {
                        let mut joined = vec![Datum::Null; self.left_width];
                        joined.extend(row.iter().cloned());
                        return Ok(Some(joined));
                    }
                }
                return Ok(None);
            };
            while let Some(position) = current.candidates.get(current.next) {
                current.next += 1;
                run.charge_row(environment)?;
                let mut joined = Vec::with_capacity(self.left_width + self.right_width);
                joined.extend(current.left.iter().cloned());
                joined.extend(right.rows[*position].iter().cloned());
                let is_match = match &self.join.condition {
                    Some(condition) => evaluator.is_true(condition, &joined)?,
                    None => true,
                };
                if is_match {
                    current.has_partner = true;
                    right.is_matched[*position] = true;
                    return Ok(Some(joined));
                }
            }
            let current = self.current.take().expect("it is the current one");
            if !current.has_partner && keeps_left(self.join.kind) {
                let mut joined = current.left;
                joined.resize(self.left_width + self.right_width, Datum::Null);
                return Ok(Some(joined));
            }
        }
    }
}

/// Join whose right side runs for each left row.
pub(super) struct LateralCursor {
    join: Arc<Join>,
    outer: Outer,
    left: Box<dyn Cursor>,
    /// Left row, its right rows, and whether there was one.
    current: Option<(Row, Box<dyn Cursor>, bool)>,
    width: usize,
}

impl LateralCursor {
    pub(super) fn new(join: &Arc<Join>, outer: Outer) -> Self {
        Self {
            left: open(&join.left, &outer),
            width: join.left.width() + join.right.width(),
            join: Arc::clone(join),
            outer,
            current: None,
        }
    }
}

impl Cursor for LateralCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let evaluator = run.evaluator(environment, &self.outer);
        loop {
            let Some((left, right, has_partner)) = &mut self.current else {
                let Some(left) = self.left.next(environment, run)? else {
                    return Ok(None);
                };
                let captures = self.join.captures.iter().flatten();
                let captures = captures.map(|capture| evaluator.evaluate(capture, &left));
                let captures = captures.collect::<Result<Vec<_>, _>>()?;
                let right = open(&self.join.right, &captures.into());
                self.current = Some((left, right, false));
                continue;
            };
            while let Some(row) = right.next(environment, run)? {
                run.charge_row(environment)?;
                let joined: Row = left.iter().cloned().chain(row).collect();
                let is_match = match &self.join.condition {
                    Some(condition) => evaluator.is_true(condition, &joined)?,
                    None => true,
                };
                if is_match {
                    *has_partner = true;
                    return Ok(Some(joined));
                }
            }
            let Some((mut left, _, has_partner)) = self.current.take() else {
                return Ok(None);
            };
            if !has_partner && keeps_left(self.join.kind) {
                left.resize(self.width, Datum::Null);
                return Ok(Some(left));
            }
        }
    }
}
