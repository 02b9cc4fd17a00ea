//! SQL values as in PostgreSQL 15, without a parser or planner of statements.
//!
//! Partitions, archives and the PostgreSQL protocol need only this crate: values, the [commands](command) that
//! write rows, the [traits](storage) by which they are read, and [`SqlError`].
//!
//! A value of a [`ColumnType`] is a [`Datum`]. It has three forms outside of memory:
//!
//! | form | functions | properties |
//! |---|---|---|
//! | text | [`ColumnType::parse`], `Display` of [`Datum`] | as PostgreSQL 15 with default settings |
//! | cell | [`encode_cell`], [`decode_cell`] | stored and hashed; each value has one cell |
//! | key | [`KeyBuilder`] | sorts like `ORDER BY`; equal values have one key |
//!
//! The order of [`Datum`] is that of PostgreSQL's B-tree indexes, with the collation `C`.
//!
//! Invariants:
//! - no other bytes than the cell of a value decode to it;
//! - keys sort as the values they were made of, and no key is a prefix of another key of
//!   the same columns;
//! - text, bytes and keys from outside never cause a panic, and memory stays proportional to
//!   their length.
//!
//! `docs/src/spec/rows.md` specifies cells and keys byte by byte. Proofs contain their
//! hashes, so neither may ever change.
//!
//! Failure model: the crate does no IO. Invalid text is an [`InputError`] with an SQLSTATE;
//! an invalid cell or key means that the store is corrupt.
//!
//! Differences from PostgreSQL 15:
//! - `now`, `today`, `tomorrow` and `yesterday` need the environment of a statement;
//! - timestamps end with the year 294246, 30 years earlier, because they count from 1970;
//! - `jsonb` nests at most [`JSONB_DEPTH_MAX`] levels;
//! - floating-point numbers have no hexadecimal form.

mod array;
mod bytea;
mod cell;
mod character;
mod column_type;
pub mod command;
mod datetime;
mod datum;
mod definition;
mod enumeration;
mod error;
mod float;
mod input;
mod integer;
mod jsonb;
mod key;
mod memory;
mod modifier;
mod name;
mod numeric;
mod object_id;
pub mod regex;
pub mod scalar;
pub mod size;
mod sql_error;
pub mod storage;
mod uuid;

pub use array::{Array, ArrayError, Dimension};
pub use bytea::parse_bytea;
pub use cell::{CellError, decode_cell, decode_cell_within, encode_cell};
pub use character::{NulCharacter, Text, without_padding};
pub use column_type::{ColumnType, ElementType};
pub use datetime::{
    CivilTime, Date, Interval, Part, PartError, Time, TimeZone, Timestamp, ZoneOffset, offset_text,
};
pub use datum::Datum;
pub use definition::{Deferral, ReferentialAction, SchemaChanges};
pub use enumeration::{EnumError, EnumLabel, EnumType};
pub use error::{Excerpt, InputError, SqlState};
pub use float::parse_float4;
pub use integer::{is_space, parse_integer};
pub use jsonb::{
    JSONB_DEPTH_MAX, Jsonb, JsonbArray, JsonbNumber, JsonbObject, JsonbTooDeep, compare_stored_keys,
};
pub use key::{
    ColumnOrder, IndexId, KeyBuilder, KeyError, KeyLayout, cell_text, key_column_text, parse_cell,
    prefix_end, scalar_type, split_key_column,
};
pub use memory::{MemoryPool, PoolShare};
pub use modifier::{CharacterLimit, IntervalModifier, NumericModifier, SecondsPrecision};
pub use name::{NAME_BYTES_MAX, Name, NameError, ObjectName};
pub use numeric::{
    DivisionError, NUMERIC_INTEGER_DIGITS_MAX, NUMERIC_SCALE_MAX, Numeric, NumericOverflow,
    Variance,
};
pub use object_id::ObjectId;
pub use sql_error::{ErrorObject, ErrorPlace, SqlError, StatementPart};
pub use uuid::Uuid;
