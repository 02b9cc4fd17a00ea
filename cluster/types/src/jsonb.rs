//! JSON values: `jsonb`.
//!
//! The keys of an object are unique and sorted by length, then by bytes, as PostgreSQL stores
//! them. A number keeps its scale.

mod text;

use std::cmp::Ordering;
use std::sync::Arc;

use crate::character::Text;
use crate::numeric::Numeric;
use crate::size::{container_bytes, entry_bytes, jsonb_bytes};

/// Maximum number of nested arrays and objects. Too low: valid documents are refused. Too
/// high: functions that visit a value overflow the stack.
pub const JSONB_DEPTH_MAX: u16 = 512;

/// JSON value. The order is that of PostgreSQL's B-tree indexes.
#[derive(Clone, Debug)]
pub enum Jsonb {
    /// `null`, which is a value and not SQL's `NULL`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// Number.
    Number(JsonbNumber),
    /// String.
    String(Text),
    /// Array.
    Array(JsonbArray),
    /// Object.
    Object(JsonbObject),
}

/// Finite number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JsonbNumber(Numeric);

/// Array of a JSON value.
#[derive(Clone, Debug)]
pub struct JsonbArray(Arc<Container<Jsonb>>);

/// Object of a JSON value.
#[derive(Clone, Debug)]
pub struct JsonbObject(Arc<Container<(Text, Jsonb)>>);

#[derive(Debug)]
struct Container<Item> {
    items: Vec<Item>,
    /// Number of nested containers, this one included.
    depth: u16,
    bytes: usize,
}

/// Error for a value with more than [`JSONB_DEPTH_MAX`] nested arrays and objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("jsonb value is nested more than {JSONB_DEPTH_MAX} levels deep")]
pub struct JsonbTooDeep;

impl JsonbNumber {
    /// Creates a number; `None` if it is infinite or `NaN`.
    pub fn new(number: Numeric) -> Option<Self> {
        number.is_finite().then_some(Self(number))
    }

    /// Returns the number.
    pub fn get(&self) -> &Numeric {
        &self.0
    }
}

impl JsonbArray {
    /// Creates an array.
    pub fn new(mut items: Vec<Jsonb>) -> Result<Self, JsonbTooDeep> {
        let depth = depth_around(items.iter())?;
        items.shrink_to_fit();
        let bytes = container_bytes(items.iter().map(jsonb_bytes));
        Ok(Self(Arc::new(Container {
            items,
            depth,
            bytes,
        })))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes
    }

    /// Returns the items.
    pub fn items(&self) -> &[Jsonb] {
        &self.0.items
    }
}

impl JsonbObject {
    /// Creates an object. If a key occurs several times, the last value counts.
    pub fn new(mut entries: Vec<(Text, Jsonb)>) -> Result<Self, JsonbTooDeep> {
        // The sort is stable, so the last value of a key is the first after `reverse`.
        entries.reverse();
        entries.sort_by(|(one, _), (two, _)| compare_stored_keys(one, two));
        entries.dedup_by(|(one, _), (two, _)| one == two);
        let depth = depth_around(entries.iter().map(|(_, value)| value))?;
        entries.shrink_to_fit();
        let bytes = container_bytes(entries.iter().map(|(key, value)| entry_bytes(key, value)));
        Ok(Self(Arc::new(Container {
            items: entries,
            depth,
            bytes,
        })))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes
    }

    /// Returns the keys with their values, sorted by the length of the key, then by its bytes.
    pub fn entries(&self) -> &[(Text, Jsonb)] {
        &self.0.items
    }
}

/// Compares keys in the order in which an object stores them.
pub fn compare_stored_keys(one: &str, two: &str) -> Ordering {
    one.len().cmp(&two.len()).then_with(|| one.cmp(two))
}

/// Returns the depth of a container with these values.
fn depth_around<'item>(values: impl Iterator<Item = &'item Jsonb>) -> Result<u16, JsonbTooDeep> {
    let inner = values.map(Jsonb::depth).max().unwrap_or(0);
    if inner < JSONB_DEPTH_MAX {
        Ok(inner + 1)
    } else {
        Err(JsonbTooDeep)
    }
}

impl Jsonb {
    fn depth(&self) -> u16 {
        match self {
            Self::Array(array) => array.0.depth,
            Self::Object(object) => object.0.depth,
            _ => 0,
        }
    }

    /// Reports whether the value is an array without items. At the top of a value, it sorts
    /// before everything else.
    pub(crate) fn is_empty_array(&self) -> bool {
        matches!(self, Self::Array(array) if array.items().is_empty())
    }

    /// Compares values inside of an array or object.
    fn compare_nested(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(one), Self::Bool(two)) => one.cmp(two),
            (Self::Number(one), Self::Number(two)) => one.cmp(two),
            (Self::String(one), Self::String(two)) => one.cmp(two),
            (Self::Array(one), Self::Array(two)) => {
                let (one, two) = (one.items(), two.items());
                let items = || {
                    one.iter()
                        .zip(two)
                        .map(|(one, two)| one.compare_nested(two))
                };
                one.len()
                    .cmp(&two.len())
                    .then_with(|| first_difference(items()))
            }
            (Self::Object(one), Self::Object(two)) => {
                let (one, two) = (one.entries(), two.entries());
                let entries = || {
                    one.iter()
                        .zip(two)
                        .map(|((key, value), (other_key, other))| {
                            key.cmp(other_key).then_with(|| value.compare_nested(other))
                        })
                };
                one.len()
                    .cmp(&two.len())
                    .then_with(|| first_difference(entries()))
            }
            _ => self.rank().cmp(&other.rank()),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::String(_) => 1,
            Self::Number(_) => 2,
            Self::Bool(_) => 3,
            Self::Array(_) => 4,
            Self::Object(_) => 5,
        }
    }
}

fn first_difference(mut comparisons: impl Iterator<Item = Ordering>) -> Ordering {
    comparisons
        .find(|comparison| comparison.is_ne())
        .unwrap_or(Ordering::Equal)
}

impl Ord for Jsonb {
    fn cmp(&self, other: &Self) -> Ordering {
        other
            .is_empty_array()
            .cmp(&self.is_empty_array())
            .then_with(|| self.compare_nested(other))
    }
}

impl PartialOrd for Jsonb {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Jsonb {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Jsonb {}
