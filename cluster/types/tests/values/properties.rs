//! Properties that hold for all values and all bytes.

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use pyralog_types::{
    ColumnOrder, ColumnType, Datum, IndexId, KeyBuilder, decode_cell, encode_cell, prefix_end,
    split_key_column,
};

use crate::samples::{column_types, datums};

const ORDERS: [ColumnOrder; 4] = [
    ColumnOrder::ASCENDING,
    ColumnOrder::DESCENDING,
    ColumnOrder {
        is_descending: false,
        has_nulls_first: true,
    },
    ColumnOrder {
        is_descending: true,
        has_nulls_first: false,
    },
];

fn cell(datum: &Datum) -> Vec<u8> {
    let mut cell = Vec::new();
    encode_cell(datum, &mut cell);
    cell
}

fn key(datums: &[&Datum], order: ColumnOrder) -> Vec<u8> {
    let mut key = KeyBuilder::new(IndexId { table: 0, index: 0 });
    for datum in datums {
        key.push(datum, order);
    }
    key.into_bytes()
}

/// Runs a test with random values of each type.
fn for_each_type<V: std::fmt::Debug>(
    values: impl Fn(&ColumnType) -> BoxedStrategy<V>,
    test: impl Fn(&ColumnType, V),
) {
    for column_type in column_types() {
        let mut runner = TestRunner::deterministic();
        let result = runner.run(&values(&column_type), |value| {
            test(&column_type, value);
            Ok(())
        });
        if let Err(error) = result {
            panic!("{column_type}: {error}");
        }
    }
}

#[test]
fn cells_decode_to_their_value() {
    for_each_type(
        |column_type| datums(column_type.clone()),
        |column_type, datum| {
            let cell = cell(&datum);
            let decoded = decode_cell(column_type, &cell).unwrap();
            assert_eq!(decoded, datum);
            assert_eq!(decoded.to_string(), datum.to_string());
            assert_eq!(self::cell(&decoded), cell);
        },
    );
}

#[test]
fn text_parses_to_its_value() {
    for_each_type(
        |column_type| datums(column_type.clone()),
        |column_type, datum| {
            let parsed = column_type.parse(&datum.to_string()).unwrap();
            assert_eq!(cell(&parsed), cell(&datum));
        },
    );
}

#[test]
fn keys_sort_like_their_values() {
    let value = |column_type: &ColumnType| prop_oneof![1 => Just(Datum::Null), 9 => datums(column_type.clone())];
    for_each_type(
        |column_type| (value(column_type), value(column_type), value(column_type)).boxed(),
        |_, (one, two, last)| {
            for order in ORDERS {
                let nulls = two.is_null().cmp(&one.is_null());
                let values = one.cmp(&two);
                let expected = match (one.is_null() || two.is_null(), order.has_nulls_first) {
                    (true, true) => nulls,
                    (true, false) => nulls.reverse(),
                    (false, _) if order.is_descending => values.reverse(),
                    (false, _) => values,
                };
                let (key_one, key_two) = (key(&[&one], order), key(&[&two], order));
                assert_eq!(key_one.cmp(&key_two), expected, "{order:?}");
                // Later columns decide only between equal values.
                let (long_one, long_two) = (key(&[&one, &last], order), key(&[&two, &one], order));
                if expected.is_ne() {
                    assert_eq!(long_one.cmp(&long_two), expected);
                    assert!(!key_one.starts_with(&key_two) && !key_two.starts_with(&key_one));
                }
            }
        },
    );
}

#[test]
fn keys_divide_into_their_columns() {
    for_each_type(
        |column_type| (datums(column_type.clone()), datums(column_type.clone())).boxed(),
        |column_type, (one, two)| {
            for order in ORDERS {
                let both = &key(&[&one, &Datum::Null, &two], order)[8..];
                let (column, rest) = split_key_column(column_type, order, both).unwrap();
                assert_eq!(column, &key(&[&one], order)[8..]);
                let (null, rest) = split_key_column(column_type, order, rest).unwrap();
                assert_eq!(null.len(), 1);
                let (column, rest) = split_key_column(column_type, order, rest).unwrap();
                assert_eq!(column, &key(&[&two], order)[8..]);
                assert!(rest.is_empty());
            }
        },
    );
}

#[test]
fn damaged_cells_fail_or_are_canonical() {
    let damage = (any::<prop::sample::Index>(), any::<u8>(), 0..4_u8);
    for_each_type(
        |column_type| (datums(column_type.clone()), damage.clone()).boxed(),
        |column_type, (datum, (position, byte, kind))| {
            let mut bytes = cell(&datum);
            let position = position.index(bytes.len() + 1);
            match kind {
                0 => bytes.insert(position, byte),
                1 => bytes.truncate(position),
                _ if position < bytes.len() => bytes[position] = byte,
                _ => bytes.push(byte),
            }
            if let Ok(decoded) = decode_cell(column_type, &bytes) {
                assert_eq!(cell(&decoded), bytes);
            }
        },
    );
}

#[test]
fn random_bytes_fail_or_are_canonical() {
    // Small numbers are more often valid lengths and marks.
    let byte = || prop_oneof![0..8_u8, any::<u8>()];
    for_each_type(
        |_| prop::collection::vec(byte(), 0..40).boxed(),
        |column_type, bytes| {
            if let Ok(decoded) = decode_cell(column_type, &bytes) {
                assert_eq!(cell(&decoded), bytes);
            }
            for order in ORDERS {
                if let Ok((column, rest)) = split_key_column(column_type, order, &bytes) {
                    assert_eq!([column, rest].concat(), bytes);
                }
            }
        },
    );
}

#[test]
fn random_text_never_panics() {
    let words = "[-+0-9:./ ,a-zT{}\"\\\\\\[\\]=é]{0,20}";
    for_each_type(
        |_| words.boxed(),
        |column_type, text| {
            if let Ok(datum) = column_type.parse(&text) {
                let parsed = column_type.parse(&datum.to_string()).unwrap();
                assert_eq!(cell(&parsed), cell(&datum));
            }
        },
    );
}

#[test]
fn prefix_end_is_after_all_keys_with_the_prefix() {
    assert_eq!(prefix_end(&[]), None);
    assert_eq!(prefix_end(&[0xff, 0xff]), None);
    assert_eq!(prefix_end(&[1, 2]), Some(vec![1, 3]));
    assert_eq!(prefix_end(&[1, 0xff, 0xff]), Some(vec![2]));
}

#[test]
fn deep_jsonb_is_refused() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let deepest = ColumnType::Jsonb.parse(&nested(512)).unwrap();
    assert_eq!(
        decode_cell(&ColumnType::Jsonb, &cell(&deepest)),
        Ok(deepest)
    );
    let error = ColumnType::Jsonb.parse(&nested(513)).unwrap_err();
    assert_eq!(error.sql_state().code(), "54001");
    assert!(ColumnType::Jsonb.parse(&"[".repeat(1_000_000)).is_err());
}
