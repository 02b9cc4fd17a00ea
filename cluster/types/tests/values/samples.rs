//! Random values of each type.

use std::sync::Arc;

use proptest::prelude::*;
use pyralog_types::{
    Array, CharacterLimit, ColumnType, Date, Datum, Dimension, ElementType, EnumType, Interval,
    Jsonb, JsonbArray, JsonbNumber, JsonbObject, Numeric, Text, Time, Timestamp, Uuid,
};

fn text(text: &str) -> Text {
    Text::new(text).unwrap()
}

/// Returns all types without modifiers.
pub(crate) fn column_types() -> Vec<ColumnType> {
    let scalars = vec![
        ColumnType::Int2,
        ColumnType::Int4,
        ColumnType::Int8,
        ColumnType::Float4,
        ColumnType::Float8,
        ColumnType::Numeric(None),
        ColumnType::Bool,
        ColumnType::Text,
        ColumnType::Varchar(None),
        ColumnType::Char(CharacterLimit::new(4).unwrap()),
        ColumnType::Bytea,
        ColumnType::Date,
        ColumnType::Time(None),
        ColumnType::Timestamp(None),
        ColumnType::Timestamptz(None),
        ColumnType::Interval(None),
        ColumnType::Uuid,
        ColumnType::Jsonb,
        ColumnType::Enum(Arc::new(
            EnumType::new(text("size"), ["s", "m", "l"].map(text)).unwrap(),
        )),
    ];
    let arrays = scalars
        .iter()
        .map(|scalar| ColumnType::Array(ElementType::new(scalar.clone()).unwrap()));
    scalars.iter().cloned().chain(arrays).collect()
}

/// Returns numbers that are often equal or close, and sometimes large.
fn numerics() -> impl Strategy<Value = Numeric> {
    let new = |(unscaled, scale)| Numeric::new(unscaled, scale).unwrap();
    prop_oneof![
        (-200_i128..200, 0_u16..4).prop_map(new),
        (i128::MIN + 1..=i128::MAX, 0_u16..40).prop_map(new),
        "-?[1-9][0-9]{0,3}(00){0,40}(\\.[05]{0,45})?".prop_map(|text| text.parse().unwrap()),
        Just(Numeric::NAN),
        Just(Numeric::INFINITY),
        Just(Numeric::NEGATIVE_INFINITY),
    ]
}

fn texts() -> impl Strategy<Value = Text> {
    "[ab é\u{1}\u{10ffff}]{0,4}".prop_map(|string| text(&string))
}

fn jsonb() -> impl Strategy<Value = Jsonb> {
    let scalar = prop_oneof![
        Just(Jsonb::Null),
        any::<bool>().prop_map(Jsonb::Bool),
        numerics().prop_filter_map("finite", |number| {
            JsonbNumber::new(number).map(Jsonb::Number)
        }),
        texts().prop_map(Jsonb::String),
    ];
    scalar.prop_recursive(3, 12, 3, |inner| {
        let entries = prop::collection::vec((texts(), inner.clone()), 0..3);
        prop_oneof![
            prop::collection::vec(inner, 0..3)
                .prop_map(|items| Jsonb::Array(JsonbArray::new(items).unwrap())),
            entries.prop_map(|entries| Jsonb::Object(JsonbObject::new(entries).unwrap())),
        ]
    })
}

fn arrays(element: ColumnType) -> impl Strategy<Value = Datum> {
    let elements = prop_oneof![1 => Just(Datum::Null), 4 => datums(element)];
    (prop::collection::vec(elements, 0..5), 0..4_i32).prop_map(|(elements, shape)| {
        let length = u32::try_from(elements.len()).unwrap();
        let dimension = |length, lower_bound| Dimension {
            length,
            lower_bound,
        };
        let dimensions = match (length, shape) {
            (0, _) => vec![],
            (4, 0) => vec![dimension(2, 1), dimension(2, 1)],
            (_, 0) => vec![dimension(1, 1), dimension(length, 0)],
            (_, lower_bound) => vec![dimension(length, lower_bound - 1)],
        };
        Datum::Array(Arc::new(Array::new(dimensions, elements).unwrap()))
    })
}

/// Returns random values of a type, of which many are equal or close.
pub(crate) fn datums(column_type: ColumnType) -> BoxedStrategy<Datum> {
    let small = prop_oneof![-3..3_i64, any::<i64>()];
    let timestamps = prop_oneof![
        (-3..3_i64).prop_map(Timestamp::new),
        (-200_000_000_000_000_000..9_000_000_000_000_000_000_i64).prop_map(Timestamp::new),
        Just(Some(Timestamp::INFINITY)),
        Just(Some(Timestamp::NEGATIVE_INFINITY)),
    ]
    .prop_map(Option::unwrap);
    match column_type {
        ColumnType::Int2 => prop_oneof![-3..3_i16, any::<i16>()]
            .prop_map(Datum::Int2)
            .boxed(),
        ColumnType::Int4 => prop_oneof![-3..3_i32, any::<i32>()]
            .prop_map(Datum::Int4)
            .boxed(),
        ColumnType::Int8 => small.prop_map(Datum::Int8).boxed(),
        ColumnType::Float4 => any::<u32>()
            .prop_map(|bits| Datum::Float4(f32::from_bits(bits)))
            .boxed(),
        ColumnType::Float8 => any::<u64>()
            .prop_map(|bits| Datum::Float8(f64::from_bits(bits)))
            .boxed(),
        ColumnType::Numeric(_) => numerics().prop_map(Datum::Numeric).boxed(),
        ColumnType::Bool => any::<bool>().prop_map(Datum::Bool).boxed(),
        ColumnType::Text | ColumnType::Varchar(_) => texts().prop_map(Datum::Text).boxed(),
        ColumnType::Char(_) => texts()
            .prop_map(move |text| column_type.fit(Datum::Char(text)).unwrap())
            .boxed(),
        ColumnType::Bytea => prop::collection::vec(prop_oneof![0..3_u8, 253..=255_u8], 0..5)
            .prop_map(|bytes| Datum::Bytea(bytes.into()))
            .boxed(),
        ColumnType::Date => (-2_440_588..2_145_042_906)
            .prop_map(|days| Datum::Date(Date::new(days).unwrap()))
            .boxed(),
        ColumnType::Time(_) => (0..=86_400_000_000_i64)
            .prop_map(|micros| Datum::Time(Time::new(micros).unwrap()))
            .boxed(),
        ColumnType::Timestamp(_) => timestamps.prop_map(Datum::Timestamp).boxed(),
        ColumnType::Timestamptz(_) => timestamps.prop_map(Datum::Timestamptz).boxed(),
        ColumnType::Interval(_) => prop_oneof![
            (
                -2..2_i32,
                -60..60_i32,
                (-2..2_i64).prop_map(|days| days * 86_400_000_000)
            ),
            (any::<i32>(), any::<i32>(), any::<i64>()),
        ]
        .prop_map(|(months, days, micros)| {
            Datum::Interval(Interval {
                months,
                days,
                micros,
            })
        })
        .boxed(),
        ColumnType::Uuid => any::<[u8; 16]>()
            .prop_map(|bytes| Datum::Uuid(Uuid::new(bytes)))
            .boxed(),
        ColumnType::Jsonb => jsonb()
            .prop_map(|value| Datum::Jsonb(Arc::new(value)))
            .boxed(),
        ColumnType::Enum(enum_type) => (0..enum_type.labels().len())
            .prop_map(move |index| Datum::Enum(enum_type.labels()[index].clone()))
            .boxed(),
        ColumnType::Array(element) => arrays((*element).clone()).boxed(),
    }
}
