//! Values and rows of system relations.

use pyralog_sql::catalog::{Name, ObjectId};
use pyralog_types::{Array, Datum, Dimension, Text};

use crate::layout::Layout;

/// Row of a system relation.
pub(crate) type Row = Vec<Datum>;

/// Returns an object id.
pub(crate) fn id(id: ObjectId) -> Datum {
    Datum::Int8(id.get().into())
}

/// Returns an object id of PostgreSQL.
pub(crate) fn oid(id: u32) -> Datum {
    Datum::Int8(id.into())
}

/// Returns a name.
pub(crate) fn name(name: &Name) -> Datum {
    Datum::Text(name.as_text().clone())
}

/// Returns a text, which comes from a definition.
pub(crate) fn text(text: &str) -> Datum {
    Datum::Text(Text::new(text).expect("definitions contain no NUL"))
}

/// Returns the number of a column or of columns. Tables have at most 1,600.
pub(crate) fn int2(number: usize) -> Datum {
    Datum::Int2(i16::try_from(number).unwrap_or(i16::MAX))
}

/// Returns an array with indexes from 1.
pub(crate) fn array(elements: Vec<Datum>) -> Datum {
    vector_from(elements, 1)
}

/// Returns an `int2vector` or `oidvector`, whose indexes begin at 0.
pub(crate) fn vector(elements: Vec<Datum>) -> Datum {
    vector_from(elements, 0)
}

fn vector_from(elements: Vec<Datum>, lower_bound: i32) -> Datum {
    let length = u32::try_from(elements.len()).expect("definitions are short");
    let dimension = Dimension {
        length,
        lower_bound,
    };
    let dimensions = if length == 0 { vec![] } else { vec![dimension] };
    let array = Array::new(dimensions, elements).expect("there is one dimension with this length");
    Datum::Array(array.into())
}

/// Builder of rows that have the same values in most columns.
pub(crate) struct Template<const N: usize> {
    defaults: Row,
    positions: [usize; N],
}

impl<const N: usize> Template<N> {
    /// Creates a template for a relation of `pg_catalog`. `columns` are those that each row has
    /// values for. Columns in neither list are NULL.
    pub(crate) fn new(relation: &str, columns: [&str; N], defaults: &[(&str, Datum)]) -> Self {
        let layout = Layout::of(relation);
        let mut row = vec![Datum::Null; layout.columns.len()];
        for (column, value) in defaults {
            row[layout.position(column)] = value.clone();
        }
        Self {
            defaults: row,
            positions: columns.map(|column| layout.position(column)),
        }
    }

    /// Returns a row with values for the columns of the template.
    pub(crate) fn row(&self, values: [Datum; N]) -> Row {
        let mut row = Vec::with_capacity(self.defaults.len() + 1);
        row.extend_from_slice(&self.defaults);
        for (position, value) in self.positions.iter().zip(values) {
            row[*position] = value;
        }
        row
    }
}
