//! Expressions, and the allowlist of functions with their signatures.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::ObjectId;
pub use pyralog_types::scalar::Comparison;

use super::Scalar::{
    Bool, Bytea, Char, Date, Enum, Int2, Int4, Int8, Interval, Jsonb, Numeric, Text, Time,
    Timestamp, Timestamptz, Uuid,
};
use super::{Scalar, Type};

/// Nodes of a tree in postfix order.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Expression(pub Vec<Node>);

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Node {
    /// Value of a [base type](Type::base) as a cell; `None` is NULL.
    Constant(Type, Option<Vec<u8>>),
    Column(u16),
    /// Explicit cast of one operand.
    Cast(Scalar),
    /// Function with the number of its operands.
    Call(Function, u16),
    /// `nextval` of a sequence, only in defaults.
    NextValue(ObjectId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Function {
    Not,
    And,
    Or,
    IsNull,
    /// `IS TRUE` or `IS FALSE`.
    Is(bool),
    IsDistinct,
    Compare(Comparison),
    Any(Comparison),
    All(Comparison),
    /// Pairs of a condition and its result, and then the result of `ELSE`.
    Case,
    Coalesce,
    Greatest,
    Least,
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Abs,
    Round,
    Truncate,
    Floor,
    Ceil,
    Concatenate,
    Length,
    OctetLength,
    Lower,
    Upper,
    Trim,
    TrimLeft,
    TrimRight,
    Left,
    Right,
    Substring,
    Position,
    StartsWith,
    Like,
    LikeIgnoringCase,
    /// `~`. The pattern must be a constant.
    Match,
    MatchIgnoringCase,
    Cardinality,
    JsonType,
    JsonField,
    JsonFieldText,
    JsonHasKey,
    /// `AT TIME ZONE 'UTC'`.
    AtUtc,
    /// Only in defaults, and in checks, where it is the time of the block.
    Now,
    /// Only in defaults.
    RandomUuid,
}

impl Expression {
    /// Returns the position of the column, if the expression is nothing else.
    pub fn as_column(&self) -> Option<u16> {
        match self.0[..] {
            [Node::Column(position)] => Some(position),
            _ => None,
        }
    }
}

impl Type {
    /// Reports whether the allowlist has a cast.
    pub fn can_cast(self, target: Scalar) -> bool {
        let (from, to) = (self.base().scalar, Self::from(target).base().scalar);
        let is_listed = matches!(
            (from, to),
            (
                Int2 | Int4 | Int8 | Numeric(_) | Text,
                Int2 | Int4 | Int8 | Numeric(_) | Text
            ) | (Bool | Char(_) | Uuid | Enum(_), Text)
                | (Text, Bool | Char(_) | Uuid)
                | (Bool, Int4)
                | (Date, Timestamp(_))
                | (Timestamp(_), Date)
        );
        !self.is_array && (from == to || is_listed)
    }
}

impl Function {
    /// Returns the type of the result for operands of these base types; `None` if the allowlist lacks the signature.
    pub fn result_type(self, operands: &[Type]) -> Option<Type> {
        let are_all = |expected: Type| operands.iter().all(|operand| *operand == expected);
        match (self, operands) {
            (Self::IsNull, [_]) => Some(Type::BOOL),
            (Self::Not | Self::Is(_), [_]) | (Self::And | Self::Or, [_, ..]) => {
                are_all(Type::BOOL).then_some(Type::BOOL)
            }
            (Self::IsDistinct | Self::Compare(_), [one, two]) => (one == two).then_some(Type::BOOL),
            (Self::Any(_) | Self::All(_), [value, array]) => {
                (array.is_array && *value == array.scalar.into()).then_some(Type::BOOL)
            }
            (Self::Case, [branches @ .., otherwise]) => {
                let is_valid = branches
                    .chunks(2)
                    .all(|branch| *branch == [Type::BOOL, *otherwise]);
                (is_valid && !branches.is_empty()).then_some(*otherwise)
            }
            (Self::Coalesce | Self::Greatest | Self::Least, [first, ..]) => {
                are_all(*first).then_some(*first)
            }
            (Self::Cardinality, [array]) => array.is_array.then_some(Int4.into()),
            _ => {
                let scalars: Option<Vec<_>> = operands
                    .iter()
                    .map(|operand| (!operand.is_array).then_some(operand.scalar))
                    .collect();
                self.scalar_result(&scalars?).map(Type::from)
            }
        }
    }

    #[expect(
        clippy::match_same_arms,
        reason = "the signatures are grouped by function"
    )]
    fn scalar_result(self, operands: &[Scalar]) -> Option<Scalar> {
        Some(match (self, operands) {
            (Self::Add | Self::Subtract | Self::Abs, [one @ (Int2 | Int4 | Int8 | Numeric(_))]) => {
                *one
            }
            (Self::Add | Self::Subtract, [Date, Int4]) | (Self::Add, [Int4, Date]) => Date,
            (Self::Add | Self::Subtract, [Date | Timestamp(_), Interval(_)])
            | (Self::Add, [Interval(_), Date | Timestamp(_)] | [Date, Time(_)]) => Timestamp(None),
            (Self::Add | Self::Subtract, [one @ (Time(_) | Interval(_)), Interval(_)])
            | (Self::Subtract, [one @ Interval(_)]) => *one,
            (Self::Subtract, [Date, Date]) => Int4,
            (Self::Subtract, [one @ (Time(_) | Timestamp(_) | Timestamptz(_)), two])
                if one == two =>
            {
                Interval(None)
            }
            (Self::Add | Self::Subtract | Self::Multiply | Self::Divide | Self::Modulo, _) => {
                match operands {
                    [Numeric(_), Numeric(_)] => Numeric(None),
                    [Int2, Int2] => Int2,
                    [Int2 | Int4, Int2 | Int4] => Int4,
                    [Int2 | Int4 | Int8, Int2 | Int4 | Int8] => Int8,
                    _ => return None,
                }
            }
            (Self::Round | Self::Truncate, [Numeric(_), Int4])
            | (Self::Round | Self::Truncate | Self::Floor | Self::Ceil, [Numeric(_)]) => {
                Numeric(None)
            }
            (Self::Concatenate, [one @ (Text | Bytea), two]) if one == two => *one,
            (Self::Length | Self::OctetLength, [Text | Char(_) | Bytea])
            | (Self::Position, [Text, Text]) => Int4,
            (Self::Lower | Self::Upper | Self::Trim | Self::TrimLeft | Self::TrimRight, [Text])
            | (Self::Left | Self::Right, [Text, Int4]) => Text,
            (
                Self::Substring,
                [one @ (Text | Bytea), Int4] | [one @ (Text | Bytea), Int4, Int4],
            ) => *one,
            (Self::StartsWith, [Text, Text])
            | (
                Self::Like | Self::LikeIgnoringCase | Self::Match | Self::MatchIgnoringCase,
                [Text | Char(_), Text],
            ) => Bool,
            (Self::JsonType, [Jsonb]) | (Self::JsonFieldText, [Jsonb, Text]) => Text,
            (Self::JsonField, [Jsonb, Text]) => Jsonb,
            (Self::JsonHasKey, [Jsonb, Text]) => Bool,
            (Self::AtUtc, [Timestamptz(_)]) => Timestamp(None),
            (Self::AtUtc, [Timestamp(_)]) | (Self::Now, []) => Timestamptz(None),
            (Self::RandomUuid, []) => Uuid,
            _ => return None,
        })
    }
}
