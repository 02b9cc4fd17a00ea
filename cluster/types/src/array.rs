//! Arrays: elements of one type in up to six dimensions.

mod text;

use std::cmp::Ordering;

pub(crate) use self::text::parse_array;
use crate::datum::Datum;
use crate::size::{container_bytes, datum_bytes};

/// Maximum number of dimensions, as in PostgreSQL.
pub(crate) const DIMENSION_COUNT_MAX: usize = 6;

/// Array value. An empty array has no dimensions.
#[derive(Clone, Debug)]
pub struct Array {
    dimensions: Vec<Dimension>,
    elements: Vec<Datum>,
    bytes: usize,
}

/// Dimension of an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dimension {
    /// Count of positions, at least 1.
    pub length: u32,
    /// Index of the first position, usually 1.
    pub lower_bound: i32,
}

/// Error for dimensions that do not describe the elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArrayError {
    /// There are more than six dimensions.
    #[error("number of array dimensions exceeds the maximum allowed ({DIMENSION_COUNT_MAX})")]
    DimensionCount,
    /// The number of elements is not the product of the lengths.
    #[error("the dimensions of the array do not match its elements")]
    ElementCount,
    /// An index would be larger than any integer.
    #[error("array lower bound is too large")]
    LowerBound,
}

impl Dimension {
    /// Returns the index of the last position.
    fn upper_bound(self) -> i64 {
        i64::from(self.lower_bound) + i64::from(self.length) - 1
    }
}

impl Array {
    /// Creates an array. The elements of the last dimension are adjacent.
    pub fn new(dimensions: Vec<Dimension>, elements: Vec<Datum>) -> Result<Self, ArrayError> {
        if dimensions.len() > DIMENSION_COUNT_MAX {
            return Err(ArrayError::DimensionCount);
        }
        let count = dimensions.iter().try_fold(1_u32, |count, dimension| {
            count.checked_mul(dimension.length)
        });
        let has_match = match u32::try_from(elements.len()) {
            Ok(0) => dimensions.is_empty(),
            Ok(length) => !dimensions.is_empty() && count == Some(length),
            Err(_) => false,
        };
        if !has_match {
            return Err(ArrayError::ElementCount);
        }
        if dimensions
            .iter()
            .any(|dimension| dimension.upper_bound() >= i64::from(i32::MAX))
        {
            return Err(ArrayError::LowerBound);
        }
        Ok(Self::from_valid_parts(dimensions, elements))
    }

    fn from_valid_parts(dimensions: Vec<Dimension>, mut elements: Vec<Datum>) -> Self {
        elements.shrink_to_fit();
        Self {
            bytes: container_bytes(elements.iter().map(datum_bytes)),
            dimensions,
            elements,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Creates an array with one dimension and indexes from 1.
    pub fn from_elements(elements: Vec<Datum>) -> Result<Self, ArrayError> {
        let length = u32::try_from(elements.len()).map_err(|_| ArrayError::ElementCount)?;
        let dimension = Dimension {
            length,
            lower_bound: 1,
        };
        let dimensions = if length == 0 { vec![] } else { vec![dimension] };
        Self::new(dimensions, elements)
    }

    /// Returns the dimensions, outermost first.
    pub fn dimensions(&self) -> &[Dimension] {
        &self.dimensions
    }

    /// Returns the elements; those of the last dimension are adjacent.
    pub fn elements(&self) -> &[Datum] {
        &self.elements
    }

    /// Returns the array with changed elements.
    pub fn try_map<E>(&self, change: impl Fn(&Datum) -> Result<Datum, E>) -> Result<Self, E> {
        let elements = self.elements.iter().map(change).collect::<Result<_, E>>()?;
        Ok(Self::from_valid_parts(self.dimensions.clone(), elements))
    }
}

/// Compares elements first, then their count, then the dimensions.
impl Ord for Array {
    fn cmp(&self, other: &Self) -> Ordering {
        let lengths = |array: &Self| -> Vec<u32> {
            let dimensions = array.dimensions.iter();
            dimensions.map(|dimension| dimension.length).collect()
        };
        let lower_bounds = |array: &Self| -> Vec<i32> {
            let dimensions = array.dimensions.iter();
            dimensions.map(|dimension| dimension.lower_bound).collect()
        };
        self.elements
            .cmp(&other.elements)
            .then_with(|| self.dimensions.len().cmp(&other.dimensions.len()))
            .then_with(|| lengths(self).cmp(&lengths(other)))
            .then_with(|| lower_bounds(self).cmp(&lower_bounds(other)))
    }
}

impl PartialOrd for Array {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Array {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Array {}
