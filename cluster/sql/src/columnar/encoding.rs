//! Binary format of a [`Relation`], in which one member of a cluster sends a part of a plan to another one.
//!
//! A table is its id, so both members need the same catalog. A function is its name. The format is never stored,
//! and may change with each release.
//!
//! Invariant: a decoded relation returns the same rows as the encoded one.
//!
//! Failure model: plans with enum or record values, and very deep ones, have no encoding. The decoder bounds its
//! memory and stack by the input, but does not check types or column indexes: the sender is trusted.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::storage::{Direction, KeyRange};
use pyralog_types::{Array, ColumnType, Datum, Dimension, decode_cell, encode_cell};

use super::aggregate::{MEAN, RESCALE};
use super::{
    AggregateFunction, Arithmetic, Join, JoinKind, Kind, Operation, PlanNode, Relation,
    RowExpression, Scalar, SortColumn, TableScan,
};
use crate::catalog::{Catalog, ObjectId, Table};
use crate::expression::{
    Call, CallTypes, Comparison, Expression, Function, Operator, Quantified, find_function,
};
use crate::stack::with_step;
use crate::{SqlType, TypeModifier};

/// First bytes of an encoding. Another release may compute other results, so it rejects the plan.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Maximum nesting of plan nodes and expressions. Too low: large plans run on one member. Too high: they overflow the
/// stack of the receiver.
const DEPTH_MAX: usize = 200;

impl Relation {
    /// Returns the encoding; `None` if a part of the plan has none.
    pub fn encode(&self) -> Option<Vec<u8>> {
        let mut encoder = Encoder::default();
        RELEASE.to_owned().write(&mut encoder)?;
        self.write(&mut encoder)?;
        Some(encoder.bytes)
    }

    /// Decodes a plan with the catalog for which it was made; `None` if it is malformed, or of another release.
    pub fn decode(bytes: &[u8], catalog: &Catalog) -> Option<Self> {
        let mut decoder = Decoder {
            bytes,
            catalog,
            depth: 0,
        };
        if String::read(&mut decoder)? != RELEASE {
            return None;
        }
        Self::read(&mut decoder).filter(|_| decoder.bytes.is_empty())
    }
}

#[derive(Default)]
struct Encoder {
    bytes: Vec<u8>,
    depth: usize,
}

struct Decoder<'a> {
    bytes: &'a [u8],
    catalog: &'a Catalog,
    depth: usize,
}

/// Part of a plan. Each encoding has at least one byte.
trait Codec: Sized {
    fn write(&self, encoder: &mut Encoder) -> Option<()>;
    fn read(decoder: &mut Decoder<'_>) -> Option<Self>;
}

impl Encoder {
    fn write_nested(&mut self, value: &impl Codec) -> Option<()> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        with_step(|| value.write(self))?;
        self.depth -= 1;
        Some(())
    }

    fn write_list(&mut self, items: &[impl Codec]) -> Option<()> {
        items.len().write(self)?;
        items.iter().try_for_each(|item| self.write_nested(item))
    }
}

impl Decoder<'_> {
    fn read_nested<T: Codec>(&mut self) -> Option<T> {
        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        let value = with_step(|| T::read(self))?;
        self.depth -= 1;
        Some(value)
    }
}

macro_rules! borsh_codec {
    ($($type:ty),*) => {$(
        impl Codec for $type {
            fn write(&self, encoder: &mut Encoder) -> Option<()> {
                self.serialize(&mut encoder.bytes).ok()
            }

            fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
                Self::deserialize(&mut decoder.bytes).ok()
            }
        }
    )*};
}

/// Encodes the fields of a struct in this order.
macro_rules! struct_codec {
    ($($type:ident { $($field:ident),* })*) => {$(
        impl Codec for $type {
            fn write(&self, encoder: &mut Encoder) -> Option<()> {
                $(self.$field.write(encoder)?;)*
                Some(())
            }

            fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
                Some(Self { $($field: Codec::read(decoder)?),* })
            }
        }
    )*};
}

/// Encodes a tag, and the fields of the variant. Variants that are not listed have no encoding.
macro_rules! enum_codec {
    ($($type:ident {
        $($tag:literal $variant:ident $(($($item:ident),*))? $({ $($field:ident),* })?),* $(,)?
    })*) => {$(
        impl Codec for $type {
            #[allow(unreachable_patterns, reason = "most lists are complete")]
            fn write(&self, encoder: &mut Encoder) -> Option<()> {
                match self {
                    $(Self::$variant $(($($item),*))? $({ $($field),* })? => {
                        encoder.bytes.push($tag);
                        $($($item.write(encoder)?;)*)?
                        $($($field.write(encoder)?;)*)?
                    })*
                    _ => return None,
                }
                Some(())
            }

            fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
                match u8::read(decoder)? {
                    $($tag => {
                        $($(let $item = Codec::read(decoder)?;)*)?
                        $($(let $field = Codec::read(decoder)?;)*)?
                        Some(Self::$variant $(($($item),*))? $({ $($field),* })?)
                    })*
                    _ => None,
                }
            }
        }
    )*};
}

borsh_codec!(bool, u8, u32, i32, usize, String);

struct_codec! {
    Relation { columns, node }
    TableScan { table, columns, ranges }
    KeyRange { start, end, direction }
    Join { kind, left, right, keys, condition }
    SortColumn { column, is_descending, has_nulls_first }
    Scalar { kind, operation }
    Call { function, arguments, types }
    CallTypes { arguments, result, modifier, is_spread }
    Quantified { left, operator, array, is_all }
    Dimension { length, lower_bound }
}

enum_codec! {
    PlanNode {
        0 Scan(scan), 1 Filter { input, condition }, 2 Project { input, expressions }, 3 Join(join),
        4 Aggregate { input, keys, functions }, 5 Sort { input, keys, fetch }, 6 Limit { input, offset, fetch },
        7 Union(inputs),
    }
    Operation {
        0 Column(index), 1 Constant(value), 2 Compare(comparison, operands), 3 And(parts), 4 Or(parts),
        5 Not(part), 6 IsNull(part), 7 IsBool(part, value), 8 Arithmetic(operator, operands), 9 Convert(part),
        10 Case(branches, otherwise), 11 Like(text, pattern), 12 Row(expression, arguments),
    }
    Expression {
        0 Constant(value), 1 Column(index), 2 Operand, 3 Not(part), 4 And(parts), 5 Or(parts), 6 IsNull(part),
        7 IsBool(part, value), 8 Compare(comparison, operands), 9 Call(call), 10 Case(branches, otherwise),
        11 Let(parts), 12 Coalesce(parts), 13 Quantified(quantified),
    }
    Kind {
        0 Bool, 1 Int2, 2 Int4, 3 Int8, 4 Decimal { precision, scale }, 5 Text, 6 Char(length), 7 Date, 8 Time,
        9 Timestamp, 10 Timestamptz, 11 Uuid, 12 Bytea, 13 Cell(column_type),
    }
    Operator { 0 Compare(comparison), 1 Function(function, types) }
    Comparison { 0 Equal, 1 NotEqual, 2 Less, 3 LessOrEqual, 4 Greater, 5 GreaterOrEqual }
    Arithmetic { 0 Add, 1 Subtract, 2 Multiply }
    JoinKind { 0 Inner, 1 Left, 2 Full, 3 Semi, 4 Anti }
    AggregateFunction { 0 Count, 1 Sum, 2 Min, 3 Max, 4 And, 5 Or }
    Direction { 0 Forward, 1 Backward }
}

impl<T: Codec> Codec for Box<T> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        encoder.write_nested(&**self)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        decoder.read_nested().map(Self::new)
    }
}

impl<T: Codec> Codec for Arc<T> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        encoder.write_nested(&**self)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        decoder.read_nested().map(Self::new)
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        encoder.write_list(self)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        // Grows with the items that are really there.
        let length = usize::read(decoder)?;
        (0..length).map(|_| decoder.read_nested()).collect()
    }
}

impl<T: Codec> Codec for Option<T> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.is_some().write(encoder)?;
        self.iter().try_for_each(|value| value.write(encoder))
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        if bool::read(decoder)? {
            T::read(decoder).map(Some)
        } else {
            Some(None)
        }
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.0.write(encoder)?;
        self.1.write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        Some((A::read(decoder)?, B::read(decoder)?))
    }
}

impl<T: Codec> Codec for [T; 2] {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.iter().try_for_each(|item| item.write(encoder))
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        Some([T::read(decoder)?, T::read(decoder)?])
    }
}

impl Codec for Arc<str> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.to_string().write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        String::read(decoder).map(Self::from)
    }
}

impl Codec for Arc<Table> {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.id.get().write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        let id = ObjectId::new(u32::read(decoder)?);
        decoder.catalog.table(id).cloned()
    }
}

impl Codec for SqlType {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        // The id of a record type does not determine its fields.
        let id = self
            .id()
            .filter(|id| Self::from_id(*id).as_ref() == Some(self));
        id?.get().write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        Self::from_id(ObjectId::new(u32::read(decoder)?))
    }
}

impl Codec for TypeModifier {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.get().write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        // The arithmetic on modifiers expects those of PostgreSQL.
        let modifier = Self::new(i32::read(decoder)?);
        (modifier >= Self::NONE).then_some(modifier)
    }
}

impl Codec for ColumnType {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        (SqlType::from(self), TypeModifier::of(self)).write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        let (sql_type, modifier) = <(SqlType, TypeModifier)>::read(decoder)?;
        modifier.to_column_type(&sql_type)
    }
}

impl Codec for Datum {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        match self {
            Self::Null => 0_u8.write(encoder),
            Self::Array(array) => {
                1_u8.write(encoder)?;
                encoder.write_list(array.dimensions())?;
                encoder.write_list(array.elements())
            }
            value => {
                let mut cell = Vec::new();
                let column_type = cell_type(value)?;
                encode_cell(value, &mut cell);
                (2_u8, (column_type, cell)).write(encoder)
            }
        }
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        match u8::read(decoder)? {
            0 => Some(Self::Null),
            1 => {
                let array = Array::new(Vec::read(decoder)?, Vec::read(decoder)?);
                Some(Self::Array(Arc::new(array.ok()?)))
            }
            2 => decode_cell(&ColumnType::read(decoder)?, &Vec::read(decoder)?).ok(),
            _ => None,
        }
    }
}

/// Returns a type that decodes the cell of a value. Cells are decoded regardless of length and precision.
fn cell_type(value: &Datum) -> Option<ColumnType> {
    Some(match Kind::of_datum(value)? {
        Kind::Bool => ColumnType::Bool,
        Kind::Int2 => ColumnType::Int2,
        Kind::Int4 => ColumnType::Int4,
        Kind::Int8 => ColumnType::Int8,
        Kind::Decimal { .. } => ColumnType::Numeric(None),
        Kind::Text => ColumnType::Text,
        Kind::Char(_) => ColumnType::Char(pyralog_types::CharacterLimit::new(1)?),
        Kind::Date => ColumnType::Date,
        Kind::Time => ColumnType::Time(None),
        Kind::Timestamp => ColumnType::Timestamp(None),
        Kind::Timestamptz => ColumnType::Timestamptz(None),
        Kind::Uuid => ColumnType::Uuid,
        Kind::Bytea => ColumnType::Bytea,
        Kind::Cell(column_type) => column_type,
    })
}

/// Finds a function by its name, among those of PostgreSQL and those of columnar plans.
fn function_named(name: &str) -> Option<Function> {
    let mut columnar = [MEAN, RESCALE].into_iter();
    let found = columnar.find(|function| function.name == name);
    found.or_else(|| find_function(name))
}

impl Codec for Function {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        function_named(self.name)?;
        (self.name.to_owned(), self.is_strict).write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        let function = function_named(&String::read(decoder)?)?;
        Some(Self {
            // Overloads share their code, but not these properties. A row expression is immutable.
            is_strict: bool::read(decoder)?,
            volatility: crate::expression::Volatility::Immutable,
            ..function
        })
    }
}

impl Codec for RowExpression {
    fn write(&self, encoder: &mut Encoder) -> Option<()> {
        self.expression.write(encoder)
    }

    fn read(decoder: &mut Decoder<'_>) -> Option<Self> {
        Self::new(Expression::read(decoder)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(depth: usize) -> Relation {
        (0..depth).fold(Relation::empty(), |input, _| Relation {
            columns: Vec::new(),
            node: PlanNode::Union(vec![input]),
        })
    }

    #[test]
    fn deep_plans_are_neither_encoded_nor_decoded() {
        let catalog = Catalog::new();
        let deepest = nested(DEPTH_MAX).encode().unwrap();
        assert!(Relation::decode(&deepest, &catalog).is_some());
        assert!(nested(DEPTH_MAX + 1).encode().is_none());
        let (header, plan) = deepest.split_at(4 + RELEASE.len());
        let level = &plan[..17];
        assert!(Relation::decode(&[header, level, plan].concat(), &catalog).is_none());
    }

    #[test]
    fn truncated_plans_and_other_releases_are_rejected() {
        let (catalog, mut encoded) = (Catalog::new(), nested(3).encode().unwrap());
        for length in 0..encoded.len() {
            assert!(Relation::decode(&encoded[..length], &catalog).is_none());
        }
        encoded[4] ^= 1;
        assert!(Relation::decode(&encoded, &catalog).is_none());
    }

    #[test]
    fn columnar_functions_have_names_of_their_own() {
        assert!(
            find_function(MEAN.name)
                .or(find_function(RESCALE.name))
                .is_none()
        );
    }
}
