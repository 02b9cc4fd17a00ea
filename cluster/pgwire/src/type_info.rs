//! Types as clients know them: by the OIDs of PostgreSQL's catalogue.
//!
//! The OIDs of built-in types never change. Those of enum types come from the catalogue of the
//! database. Some types of the system catalogue, such as `oid` and `name`, are no
//! [`ColumnType`]; their values are those of the type in the last column:
//!
//! | type | values |
//! |---|---|
//! | `oid`, `xid`, `cid`, `regproc`, `regclass`, `regtype` | `bigint` |
//! | `name`, `"char"`, `json`, `aclitem`, `pg_node_tree`, `unknown`, `void` | `text` |
//! | `int2vector`, `oidvector` | `smallint[]`, `bigint[]` |

use std::fmt;
use std::sync::Arc;

use pyralog_types::{ColumnType, ElementType, EnumType};

/// Object identifier of PostgreSQL's catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Oid(pub u32);

impl fmt::Display for Oid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Type of a parameter or result column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeInfo {
    /// OID of the type.
    pub oid: Oid,
    /// OID of the elements, if the type is an array.
    pub element_oid: Option<Oid>,
    /// Type of the values.
    pub column_type: ColumnType,
    /// Types of the fields or of the elements, for [`Self::preformatted`].
    parts: Vec<Self>,
}

/// Built-in types: their OID, that of their arrays, and their size as in `pg_type.typlen`.
const BUILT_IN: &[(Oid, Oid, i16)] = &[
    (Oid(16), Oid(1000), 1),    // bool
    (Oid(17), Oid(1001), -1),   // bytea
    (Oid(18), Oid(1002), 1),    // "char"
    (Oid(19), Oid(1003), 64),   // name
    (Oid(20), Oid(1016), 8),    // int8
    (Oid(21), Oid(1005), 2),    // int2
    (Oid(23), Oid(1007), 4),    // int4
    (Oid(24), Oid(1008), 4),    // regproc
    (Oid(25), Oid(1009), -1),   // text
    (Oid(26), Oid(1028), 4),    // oid
    (Oid(28), Oid(1011), 4),    // xid
    (Oid(29), Oid(1012), 4),    // cid
    (Oid(114), Oid(199), -1),   // json
    (Oid(700), Oid(1021), 4),   // float4
    (Oid(701), Oid(1022), 8),   // float8
    (Oid(1033), Oid(1034), 12), // aclitem
    (Oid(1042), Oid(1014), -1), // bpchar
    (Oid(1043), Oid(1015), -1), // varchar
    (Oid(1082), Oid(1182), 4),  // date
    (Oid(1083), Oid(1183), 8),  // time
    (Oid(1114), Oid(1115), 8),  // timestamp
    (Oid(1184), Oid(1185), 8),  // timestamptz
    (Oid(1186), Oid(1187), 16), // interval
    (Oid(1700), Oid(1231), -1), // numeric
    (Oid(2205), Oid(2210), 4),  // regclass
    (Oid(2206), Oid(2211), 4),  // regtype
    (Oid(2950), Oid(2951), 16), // uuid
    (Oid(3802), Oid(3807), -1), // jsonb
];

const INT2_VECTOR: Oid = Oid(22);
const OID_VECTOR: Oid = Oid(30);

impl TypeInfo {
    /// Returns a built-in type; `None` for enum types and their arrays, whose OIDs are in the
    /// catalogue.
    pub fn built_in(column_type: ColumnType) -> Option<Self> {
        if let ColumnType::Array(element) = &column_type {
            let element_oid = built_in_oid(element)?;
            let (_, oid, _) = BUILT_IN.iter().find(|(oid, ..)| *oid == element_oid)?;
            return Some(Self {
                oid: *oid,
                element_oid: Some(element_oid),
                parts: Vec::new(),
                column_type,
            });
        }
        Some(Self {
            oid: built_in_oid(&column_type)?,
            element_oid: None,
            parts: Vec::new(),
            column_type,
        })
    }

    /// Returns the built-in type with an OID, without modifiers.
    pub fn from_oid(oid: Oid) -> Option<Self> {
        if let Some(column_type) = scalar_type(oid) {
            return Some(Self {
                oid,
                element_oid: None,
                parts: Vec::new(),
                column_type,
            });
        }
        let element_oid = match oid {
            INT2_VECTOR => Oid(21),
            OID_VECTOR => Oid(26),
            _ => BUILT_IN.iter().find(|(_, array, _)| *array == oid)?.0,
        };
        let element = ElementType::new(scalar_type(element_oid)?)?;
        Some(Self {
            oid,
            element_oid: Some(element_oid),
            parts: Vec::new(),
            column_type: ColumnType::Array(element),
        })
    }

    /// Creates a type of results whose text only the session knows, such as `regclass` or `record`. Its values come
    /// from [`preformat`](crate::preformat). `parts` has the types of the fields of a row, or of the elements of an
    /// array.
    pub fn preformatted(oid: Oid, parts: Vec<Self>) -> Self {
        Self {
            oid,
            element_oid: None,
            column_type: ColumnType::Text,
            parts,
        }
    }

    /// Returns the types of the fields of a row.
    pub(crate) fn fields(&self) -> &[Self] {
        &self.parts
    }

    /// Creates an enum type with its OID of the catalogue.
    pub fn enumeration(oid: Oid, enum_type: Arc<EnumType>) -> Self {
        Self {
            oid,
            element_oid: None,
            parts: Vec::new(),
            column_type: ColumnType::Enum(enum_type),
        }
    }

    /// Returns the type of arrays of this type, with its OID; `None` if this is an array.
    pub fn array(&self, oid: Oid) -> Option<Self> {
        Some(Self {
            oid,
            element_oid: Some(self.oid),
            parts: Vec::new(),
            column_type: ColumnType::Array(ElementType::new(self.column_type.clone())?),
        })
    }

    /// Returns the type of the elements of an array.
    pub(crate) fn element(&self) -> Option<Self> {
        match (&self.column_type, self.element_oid) {
            (ColumnType::Array(element), Some(oid)) => Some(Self {
                oid,
                element_oid: None,
                parts: Vec::new(),
                column_type: (**element).clone(),
            }),
            _ => self.parts.first().cloned(),
        }
    }

    /// Reports whether the text form of the array has spaces instead of braces and commas.
    pub(crate) fn is_vector(&self) -> bool {
        self.oid == INT2_VECTOR || self.oid == OID_VECTOR
    }

    /// Reports whether the values are unsigned integers of four bytes.
    pub(crate) fn is_identifier(&self) -> bool {
        matches!(
            self.oid.0,
            24 | 26 | 28 | 29 | 2202..=2206 | 4089 | 4096 | 4191
        )
    }

    /// Returns the size of values in bytes, −1 if they vary.
    pub(crate) fn size(&self) -> i16 {
        if self.is_identifier() || matches!(self.column_type, ColumnType::Enum(_)) {
            return 4;
        }
        let entry = BUILT_IN.iter().find(|(oid, ..)| *oid == self.oid);
        entry.map_or(-1, |(_, _, size)| *size)
    }

    /// Returns the modifier as in `pg_attribute.atttypmod`, −1 if there is none.
    pub(crate) fn modifier(&self) -> i32 {
        modifier(&self.column_type)
    }
}

/// Returns the OID of a type that is neither an array nor an enum.
fn built_in_oid(column_type: &ColumnType) -> Option<Oid> {
    Some(Oid(match column_type {
        ColumnType::Bool => 16,
        ColumnType::Bytea => 17,
        ColumnType::Int8 => 20,
        ColumnType::Int2 => 21,
        ColumnType::Int4 => 23,
        ColumnType::Text => 25,
        ColumnType::Float4 => 700,
        ColumnType::Float8 => 701,
        ColumnType::Char(_) => 1042,
        ColumnType::Varchar(_) => 1043,
        ColumnType::Date => 1082,
        ColumnType::Time(_) => 1083,
        ColumnType::Timestamp(_) => 1114,
        ColumnType::Timestamptz(_) => 1184,
        ColumnType::Interval(_) => 1186,
        ColumnType::Numeric(_) => 1700,
        ColumnType::Uuid => 2950,
        ColumnType::Jsonb => 3802,
        ColumnType::Enum(_) | ColumnType::Array(_) => return None,
    }))
}

fn scalar_type(oid: Oid) -> Option<ColumnType> {
    Some(match oid.0 {
        16 => ColumnType::Bool,
        17 => ColumnType::Bytea,
        20 | 24 | 26 | 28 | 29 | 2205 | 2206 => ColumnType::Int8,
        21 => ColumnType::Int2,
        23 => ColumnType::Int4,
        // `char(n)` without a length is text, of which trailing spaces do not count.
        18 | 19 | 25 | 114 | 194 | 705 | 1033 | 1042 | 2278 => ColumnType::Text,
        700 => ColumnType::Float4,
        701 => ColumnType::Float8,
        1043 => ColumnType::Varchar(None),
        1082 => ColumnType::Date,
        1083 => ColumnType::Time(None),
        1114 => ColumnType::Timestamp(None),
        1184 => ColumnType::Timestamptz(None),
        1186 => ColumnType::Interval(None),
        1700 => ColumnType::Numeric(None),
        2950 => ColumnType::Uuid,
        3802 => ColumnType::Jsonb,
        _ => return None,
    })
}

fn modifier(column_type: &ColumnType) -> i32 {
    /// PostgreSQL adds the size of a length header.
    const HEADER: i32 = 4;
    match column_type {
        ColumnType::Numeric(Some(modifier)) => {
            let scale = i32::from(modifier.scale()) & 0x7ff;
            (i32::from(modifier.precision()) << 16 | scale) + HEADER
        }
        ColumnType::Varchar(Some(limit)) | ColumnType::Char(limit) => {
            i32::try_from(limit.get()).map_or(-1, |limit| limit + HEADER)
        }
        ColumnType::Interval(Some(modifier)) => modifier.encode(),
        ColumnType::Time(Some(precision))
        | ColumnType::Timestamp(Some(precision))
        | ColumnType::Timestamptz(Some(precision)) => precision.digits().into(),
        ColumnType::Array(element) => modifier(element),
        _ => -1,
    }
}

#[cfg(test)]
mod tests {
    use pyralog_types::NumericModifier;

    use super::*;

    #[test]
    fn built_in_types_are_found_by_their_oid() {
        for (oid, array_oid, _) in BUILT_IN {
            let scalar = TypeInfo::from_oid(*oid).unwrap();
            let array = TypeInfo::from_oid(*array_oid).unwrap();
            assert_eq!(array.element().as_ref(), Some(&scalar));
            assert_eq!(scalar.array(*array_oid), Some(array));
        }
        assert_eq!(TypeInfo::from_oid(Oid(16_384)), None);
    }

    #[test]
    fn modifiers_are_those_of_the_catalogue() {
        let modifier = NumericModifier::new(10, 2);
        let numeric = TypeInfo::built_in(ColumnType::Numeric(modifier)).unwrap();
        assert_eq!((numeric.oid, numeric.modifier()), (Oid(1700), 655_366));
    }
}
