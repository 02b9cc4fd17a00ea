//! Order of keys compared with that of the crate `memcomparable`.

use proptest::prelude::*;
use pyralog_types::{ColumnOrder, ColumnType, Datum, IndexId, KeyBuilder};

use crate::samples::datums;

fn key(datum: &Datum) -> Vec<u8> {
    let mut key = KeyBuilder::new(IndexId { table: 0, index: 0 });
    key.push(datum, ColumnOrder::ASCENDING);
    key.into_bytes()
}

/// Returns the bytes of the other crate; `None` if it does not have the value.
fn other_key(datum: &Datum) -> Option<Vec<u8>> {
    Some(match datum {
        Datum::Bool(value) => memcomparable::to_vec(value).unwrap(),
        Datum::Int2(number) => memcomparable::to_vec(number).unwrap(),
        Datum::Int4(number) => memcomparable::to_vec(number).unwrap(),
        Datum::Int8(number) => memcomparable::to_vec(number).unwrap(),
        Datum::Float4(number) => memcomparable::to_vec(number).unwrap(),
        Datum::Float8(number) => memcomparable::to_vec(number).unwrap(),
        Datum::Text(text) => memcomparable::to_vec(&&**text).unwrap(),
        Datum::Bytea(bytes) => {
            let mut serializer = memcomparable::Serializer::new(Vec::new());
            serde::Serializer::serialize_bytes(&mut serializer, bytes).unwrap();
            serializer.into_inner()
        }
        Datum::Numeric(number) => {
            let decimal: memcomparable::Decimal = number.to_string().parse().ok()?;
            let mut serializer = memcomparable::Serializer::new(Vec::new());
            serializer.serialize_decimal(decimal).unwrap();
            serializer.into_inner()
        }
        _ => return None,
    })
}

#[test]
fn keys_sort_like_those_of_memcomparable() {
    for column_type in [
        ColumnType::Bool,
        ColumnType::Int2,
        ColumnType::Int4,
        ColumnType::Int8,
        ColumnType::Float4,
        ColumnType::Float8,
        ColumnType::Text,
        ColumnType::Bytea,
        ColumnType::Numeric(None),
    ] {
        let pairs = (datums(column_type.clone()), datums(column_type));
        proptest!(|((one, two) in pairs)| {
            if let (Some(other_one), Some(other_two)) = (other_key(&one), other_key(&two)) {
                prop_assert_eq!(key(&one).cmp(&key(&two)), other_one.cmp(&other_two));
            }
        });
    }
}
