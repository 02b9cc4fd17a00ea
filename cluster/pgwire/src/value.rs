//! Values as bytes of the protocol, in PostgreSQL's text and binary formats.
//!
//! The text format is `Display` of [`Datum`]. The binary formats are those of the functions
//! `…_send` and `…_recv`; `testdata/binary.jsonl` has recorded examples of all types. Numbers
//! are big-endian, and dates count from the year 2000.
//!
//! [`Datum`]: pyralog_types::Datum

mod array;
mod decode;
mod encode;
mod numeric;
mod reader;

pub(crate) use self::decode::{decode_binary, decode_text, to_str};
pub use self::encode::preformat;
pub(crate) use self::encode::{TooLong, for_format, write_binary, write_text};
pub(crate) use self::reader::Reader;

/// 1 January 2000, in days since 1970.
const EPOCH_DAY: i32 = 10_957;
/// 1 January 2000, in microseconds since 1970.
const EPOCH_MICROS: i64 = 10_957 * 86_400_000_000;

/// Format of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    Binary,
}

impl Format {
    /// Returns the format with a code of the protocol.
    pub(crate) fn from_code(code: i16) -> Option<Self> {
        match code {
            0 => Some(Self::Text),
            1 => Some(Self::Binary),
            _ => None,
        }
    }

    /// Returns the code of the protocol.
    pub(crate) fn code(self) -> i16 {
        match self {
            Self::Text => 0,
            Self::Binary => 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use pyralog_types::{CharacterLimit, ColumnType, Datum, ElementType, EnumType, Text, TimeZone};

    use super::*;
    use crate::type_info::{Oid, TypeInfo};

    fn type_info(name: &str) -> TypeInfo {
        if let Some(element) = name.strip_suffix("[]") {
            let element = ElementType::new(type_info(element).column_type);
            return TypeInfo::built_in(ColumnType::Array(element.unwrap())).unwrap();
        }
        let column_type = match name {
            "int2" => ColumnType::Int2,
            "int4" => ColumnType::Int4,
            "int8" => ColumnType::Int8,
            "float4" => ColumnType::Float4,
            "float8" => ColumnType::Float8,
            "numeric" => ColumnType::Numeric(None),
            "bool" => ColumnType::Bool,
            "text" => ColumnType::Text,
            "char(3)" => ColumnType::Char(CharacterLimit::new(3).unwrap()),
            "bytea" => ColumnType::Bytea,
            "date" => ColumnType::Date,
            "time" => ColumnType::Time(None),
            "timestamp" => ColumnType::Timestamp(None),
            "timestamptz" => ColumnType::Timestamptz(None),
            "interval" => ColumnType::Interval(None),
            "uuid" => ColumnType::Uuid,
            "jsonb" => ColumnType::Jsonb,
            _ => panic!("unknown type {name}"),
        };
        TypeInfo::built_in(column_type).unwrap()
    }

    fn binary(datum: &Datum, type_info: &TypeInfo) -> Vec<u8> {
        let mut out = BytesMut::new();
        write_binary(datum, type_info, &mut out, 1 << 20).unwrap();
        out.to_vec()
    }

    /// `testdata/record.sh` recorded the file.
    #[test]
    fn binary_format_matches_postgresql() {
        let mut count = 0;
        for line in include_str!("../testdata/binary.jsonl").lines() {
            let [name, text, hex]: [String; 3] = serde_json::from_str(line).unwrap();
            let type_info = type_info(&name);
            let datum = decode_text(text.as_bytes(), &type_info, &TimeZone::UTC).unwrap();
            let bytes = binary(&datum, &type_info);
            assert_eq!(to_hex(&bytes), hex, "{line}");
            let decoded = decode_binary(&bytes, &type_info).unwrap();
            assert_eq!(decoded.to_string(), text, "{line}");
            // No shorter message is a value of a type with a fixed size, and none panics.
            for length in 0..bytes.len() {
                let decoded = decode_binary(&bytes[..length], &type_info);
                assert!(decoded.is_err() || type_info.size() < 0, "{line}");
            }
            count += 1;
        }
        assert!(count > 1_500, "only {count} lines");
    }

    fn to_hex(bytes: &[u8]) -> String {
        let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
        digits
            .filter_map(|digit| char::from_digit(digit.into(), 16))
            .collect()
    }

    #[test]
    fn enums_and_their_arrays_have_oids_of_the_catalogue() {
        let text = |text: &str| Text::new(text).unwrap();
        let mood = EnumType::new(text("mood"), [text("sad"), text("ok")]).unwrap();
        let mood = TypeInfo::enumeration(Oid(16_385), mood.into());
        let moods = mood.array(Oid(16_384)).unwrap();
        let datum = decode_text(b"{ok}", &moods, &TimeZone::UTC).unwrap();
        let bytes = binary(&datum, &moods);
        assert_eq!(
            to_hex(&bytes),
            "0000000100000000000040010000000100000001000000026f6b"
        );
        assert_eq!(decode_binary(&bytes, &moods).unwrap(), datum);
        assert_eq!(decode_binary(b"no", &mood).unwrap_err().code(), "22P02");
    }

    #[test]
    fn identifiers_are_unsigned() {
        let oid = TypeInfo::from_oid(Oid(26)).unwrap();
        let datum = Datum::Int8(4_294_967_295);
        assert_eq!(binary(&datum, &oid), [0xff; 4]);
        assert_eq!(decode_binary(&[0xff; 4], &oid).unwrap(), datum);

        let vector = TypeInfo::from_oid(Oid(22)).unwrap();
        let datum = decode_text(b"{1,2}", &vector, &TimeZone::UTC).unwrap();
        let mut out = BytesMut::new();
        write_text(&datum, &vector, &TimeZone::UTC, &mut out, 100).unwrap();
        assert_eq!(&out[..], b"1 2");
    }

    #[test]
    fn values_end_at_the_limit() {
        // A few bytes are a text of 131,073 characters.
        let jsonb = type_info("jsonb");
        let datum = decode_text(b"[1e131071,1e131071]", &jsonb, &TimeZone::UTC).unwrap();
        let mut out = BytesMut::new();
        assert_eq!(
            write_text(&datum, &jsonb, &TimeZone::UTC, &mut out, 200_000),
            Err(TooLong)
        );
        assert_eq!(write_binary(&datum, &jsonb, &mut out, 0), Err(TooLong));
        assert!(out.len() <= 200_000);
    }

    #[test]
    fn hostile_arrays_allocate_nothing() {
        let array = type_info("int4[]");
        let message = |dimensions: &[[i32; 2]]| {
            let count = i32::try_from(dimensions.len()).unwrap();
            let mut message = [count, 0, 23].map(i32::to_be_bytes).concat();
            message.extend(
                dimensions
                    .as_flattened()
                    .iter()
                    .flat_map(|n| n.to_be_bytes()),
            );
            message
        };
        for dimensions in [
            &[[i32::MAX, 1]; 1][..],
            &[[65_536, 1]; 2],
            &[[65_536, 1]; 6],
            &[[1, 1]; 7],
            &[[-1, 1]],
            &[[1, i32::MAX]],
        ] {
            let error = decode_binary(&message(dimensions), &array).unwrap_err();
            assert_eq!(error.code(), "22P03", "{dimensions:?}");
        }
        // tokio-postgres sends an empty array in this form.
        let empty = decode_binary(&message(&[[0, 1]]), &array).unwrap();
        assert_eq!(empty.to_string(), "{}");
    }
}
