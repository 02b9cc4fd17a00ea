//! Check that a row stands under the key that its values give.

use std::fmt::{self, Write};

use pyralog_primitives::text::encode_hex;
use pyralog_records::{ColumnValues, Schema};

use super::{ColumnOrder, IndexId, KeyBuilder, split_key_column};
use crate::cell::{decode_cell, encode_cell};
use crate::column_type::{ColumnType, ElementType};
use crate::command::KEY_PREFIX_BYTES;

/// Length of the hidden key of a table without primary key: a `bigint` that is not NULL.
const HIDDEN_KEY_BYTES: usize = 1 + 8;

/// Columns of the primary key of a schema.
#[derive(Clone, Debug)]
pub struct KeyLayout {
    table: u32,
    /// Index of each column among the values, with its type; in the order of the key. `None` if
    /// the schema does not say enough about a type, as for an enum.
    columns: Option<Vec<(usize, ColumnType)>>,
}

impl KeyLayout {
    /// Reads the primary key from a schema.
    pub fn of(schema: &Schema) -> Self {
        let columns = schema.fields.iter().flat_map(|field| field.columns.iter());
        let columns = columns.enumerate();
        let mut key: Vec<_> = columns
            .filter(|(_, column)| column.key_position > 0)
            .collect();
        key.sort_by_key(|(_, column)| column.key_position);
        let typed = key.into_iter().map(|(index, column)| {
            let column_type = scalar_type(column.type_name.as_str())?;
            Some((index, column_type))
        });
        Self {
            table: schema.table_id,
            columns: typed.collect(),
        }
    }

    /// Returns a key as people write it: `(1, abc)`. Columns without a readable form are hex.
    pub fn describe(&self, key: &[u8]) -> String {
        let mut rest = key.get(KEY_PREFIX_BYTES..).unwrap_or_default();
        let mut texts = Vec::new();
        for (_, column_type) in self.columns.iter().flatten() {
            let Ok((column, after)) = split_key_column(column_type, ColumnOrder::ASCENDING, rest)
            else {
                break;
            };
            texts.push(key_column_text(column_type, column).unwrap_or_else(|| encode_hex(column)));
            rest = after;
        }
        if !rest.is_empty() {
            texts.push(encode_hex(rest));
        }
        format!("({})", texts.join(", "))
    }

    /// Reports whether `key` is the key of a row with these valid values. For types that the
    /// schema does not describe, only the table is compared.
    pub fn matches(&self, key: &[u8], values: &[u8]) -> bool {
        let index = IndexId {
            table: self.table,
            index: 0,
        };
        let mut expected = KeyBuilder::new(index);
        let Some(columns) = &self.columns else {
            return key.starts_with(expected.as_bytes());
        };
        if columns.is_empty() {
            let length = expected.as_bytes().len() + HIDDEN_KEY_BYTES;
            return key.starts_with(expected.as_bytes()) && key.len() == length;
        }
        let values: Vec<Option<&[u8]>> = ColumnValues::new(values).flatten().collect();
        for (index, column_type) in columns {
            let value = values.get(*index).copied().flatten();
            let Some(Ok(datum)) = value.map(|cell| decode_cell(column_type, cell)) else {
                return false; // A primary key has no NULL.
            };
            expected.push(&datum, ColumnOrder::ASCENDING);
        }
        expected.as_bytes() == key
    }
}

/// Returns the text of a column of a key; `None` for types whose keys are not readable.
pub fn key_column_text(column_type: &ColumnType, column: &[u8]) -> Option<String> {
    let value = column.get(1..)?;
    match column_type {
        ColumnType::Int2 => {
            let number = i16::from_be_bytes(value.try_into().ok()?);
            Some((number ^ i16::MIN).to_string())
        }
        ColumnType::Int4 => {
            let number = i32::from_be_bytes(value.try_into().ok()?);
            Some((number ^ i32::MIN).to_string())
        }
        ColumnType::Int8 => {
            let number = i64::from_be_bytes(value.try_into().ok()?);
            Some((number ^ i64::MIN).to_string())
        }
        ColumnType::Text | ColumnType::Varchar(_) => {
            let text = value.split_last().map(|(_, text)| text)?;
            std::str::from_utf8(text).ok().map(str::to_owned)
        }
        ColumnType::Uuid => {
            let uuid = crate::uuid::Uuid::new(value.try_into().ok()?);
            Some(uuid.to_string())
        }
        _ => None,
    }
}

/// Returns the text of a stored value; `None` if it is invalid, or if the name does not say enough about
/// its type.
pub fn cell_text(type_name: &str, cell: &[u8]) -> Option<String> {
    let column_type = match type_name.strip_suffix("[]") {
        Some(element) => ColumnType::Array(ElementType::new(scalar_type(element)?)?),
        None => match scalar_type(type_name) {
            Some(scalar) => scalar,
            // The cell of an enum is its label.
            None => return String::from_utf8(cell.to_vec()).ok(),
        },
    };
    let is_numeric = matches!(column_type, ColumnType::Numeric(_));
    if is_numeric && !has_short_text(cell) {
        return None;
    }
    let datum = decode_cell(&column_type, cell).ok()?;
    let mut text = BoundedText {
        text: String::new(),
        bytes_max: TEXT_BYTES_PER_CELL_BYTE * cell.len() + TEXT_BYTES_MIN,
    };
    write!(text, "{datum}").ok()?;
    Some(text.text)
}

/// Limit of the text of an untrusted cell. Numbers in arrays and in `jsonb` may be 10,000 times as long
/// as their cell. Too low: ordinary values are shown in hex.
const TEXT_BYTES_PER_CELL_BYTE: usize = 48;
const TEXT_BYTES_MIN: usize = 4096;

/// Text whose writes fail beyond a length.
struct BoundedText {
    text: String,
    bytes_max: usize,
}

impl Write for BoundedText {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        if self.text.len() + more.len() > self.bytes_max {
            return Err(fmt::Error);
        }
        self.text.write_str(more)
    }
}

/// Reports whether the text of a `numeric` is not much longer than its cell. A few bytes can be a number
/// with 130,000 digits.
fn has_short_text(cell: &[u8]) -> bool {
    const ZERO_COUNT_MAX: u32 = 1_000;
    const HAS_ZEROS: u16 = 0x4000;
    let Some((scale, rest)) = cell.split_first_chunk() else {
        return true;
    };
    let scale = u16::from_le_bytes(*scale);
    let zeros = match rest.first_chunk() {
        Some(zeros) if scale & HAS_ZEROS != 0 => u32::from_le_bytes(*zeros),
        _ => 0,
    };
    zeros <= ZERO_COUNT_MAX && u32::from(scale & !HAS_ZEROS) <= ZERO_COUNT_MAX || scale >> 15 == 1
}

/// Returns the stored form of a value from its text; `None` if the type or the text is not known.
pub fn parse_cell(type_name: &str, text: &str) -> Option<Vec<u8>> {
    let datum = scalar_type(type_name)?.parse(text).ok()?;
    let mut cell = Vec::new();
    encode_cell(&datum, &mut cell);
    Some(cell)
}

/// Returns the type with this name, without its modifier, on which cells do not depend.
pub fn scalar_type(name: &str) -> Option<ColumnType> {
    let scalars = [
        ColumnType::Int2,
        ColumnType::Int4,
        ColumnType::Int8,
        ColumnType::Float4,
        ColumnType::Float8,
        ColumnType::Numeric(None),
        ColumnType::Bool,
        ColumnType::Text,
        ColumnType::Varchar(None),
        ColumnType::Bytea,
        ColumnType::Date,
        ColumnType::Time(None),
        ColumnType::Timestamp(None),
        ColumnType::Timestamptz(None),
        ColumnType::Interval(None),
        ColumnType::Uuid,
        ColumnType::Jsonb,
    ];
    let without_modifier = match (name.find('('), name.find(')')) {
        _ if is_interval_with_fields(name) => "interval".to_owned(),
        (Some(start), Some(end)) if start < end => {
            format!("{}{}", &name[..start], &name[end + 1..])
        }
        _ => name.to_owned(),
    };
    let mut scalars = scalars.into_iter();
    scalars.find(|scalar| scalar.to_string() == without_modifier)
}

/// Reports whether a name is like `interval day to second(3)`.
fn is_interval_with_fields(name: &str) -> bool {
    const WORDS: [&str; 7] = ["year", "month", "day", "hour", "minute", "second", "to"];
    let name = name.trim_end_matches(|next| matches!(next, '(' | '0'..='6' | ')'));
    let fields = name.strip_prefix("interval ");
    fields.is_some_and(|fields| fields.split(' ').all(|word| WORDS.contains(&word)))
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::Hash;
    use pyralog_records::{Column, push_value};

    use super::*;
    use crate::character::Text;
    use crate::datum::Datum;

    fn schema(columns: &[(&str, u16)]) -> Schema {
        let columns = columns
            .iter()
            .zip(0..)
            .map(|((type_name, position), number)| {
                Column::new(&format!("column {number}"), type_name, *position).unwrap()
            });
        Schema::new(
            Hash::ZERO,
            "test",
            "public.rows",
            2_000,
            1,
            columns.collect(),
        )
        .unwrap()
    }

    #[test]
    fn key_follows_from_the_values_in_the_order_of_the_primary_key() {
        let schema = schema(&[("integer", 2), ("text", 0), ("character varying(9)", 1)]);
        let layout = KeyLayout::of(&schema);
        let mut values = Vec::new();
        for value in [Some(&7_i32.to_le_bytes()[..]), None, Some(b"abc")] {
            push_value(value, &mut values);
        }
        let index = IndexId {
            table: 2_000,
            index: 0,
        };
        let mut key = KeyBuilder::new(index);
        key.push(
            &Datum::Text(Text::new("abc").unwrap()),
            ColumnOrder::ASCENDING,
        );
        assert!(!layout.matches(key.as_bytes(), &values));
        key.push(&Datum::Int4(7), ColumnOrder::ASCENDING);
        assert!(layout.matches(key.as_bytes(), &values));
        assert!(!layout.matches(key.as_bytes(), &values[..=9]));
        key.push(&Datum::Int4(7), ColumnOrder::ASCENDING);
        assert!(!layout.matches(key.as_bytes(), &values));
    }

    #[test]
    fn text_of_a_cell_is_bounded_by_its_length() {
        let numerics = ColumnType::Array(ElementType::new(ColumnType::Numeric(None)).unwrap());
        for (type_name, column_type, short, long) in [
            ("numeric[]", numerics, "{1,20}", "{1e131071}"),
            ("jsonb", ColumnType::Jsonb, "[1, 20]", "[1e131071]"),
        ] {
            let text = |value| {
                let mut cell = Vec::new();
                encode_cell(&column_type.parse(value).unwrap(), &mut cell);
                cell_text(type_name, &cell)
            };
            assert_eq!(text(short).as_deref(), Some(short));
            assert_eq!(text(long), None);
        }
    }

    #[test]
    fn hidden_key_is_a_number() {
        let layout = KeyLayout::of(&schema(&[("text", 0)]));
        let index = IndexId {
            table: 2_000,
            index: 0,
        };
        let mut key = KeyBuilder::new(index);
        key.push(&Datum::Int8(7), ColumnOrder::ASCENDING);
        assert!(layout.matches(key.as_bytes(), &[0]));
        key.push(&Datum::Int8(7), ColumnOrder::ASCENDING);
        assert!(!layout.matches(key.as_bytes(), &[0]));
    }
}
