//! Types of expressions.
//!
//! They include the types of columns, [`ColumnType`], and those of which only expressions and the
//! relations of `pg_catalog` have values. Several types share the variants of [`Datum`]:
//!
//! | type | [`Datum`] |
//! |---|---|
//! | `oid`, `regclass` and similar, `xid` | `Int8` |
//! | `name`, `"char"`, `json`, `pg_node_tree`, `aclitem`, *unknown*, `void` | `Text` |
//! | `int2vector`, `oidvector` | `Array` with indexes from 0 |
//!
//! The length or precision of a type, such as the 10 of `varchar(10)`, is not a part of it but a
//! [`TypeModifier`] beside it.
//!
//! [`Datum`]: pyralog_types::Datum

mod modifier;
mod name;

use std::fmt;
use std::sync::Arc;

use pyralog_types::{ColumnType, EnumType, SqlError, SqlState};

pub use self::modifier::TypeModifier;
pub(crate) use self::name::{
    NamedType, find_type, parse_type_name, resolve_type_name, type_modifier,
};
use crate::catalog::ObjectId;

/// Category of types, which decides between functions of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Category {
    Array,
    Boolean,
    Datetime,
    Enum,
    Internal,
    Numeric,
    Pseudo,
    String,
    Timespan,
    Unknown,
    User,
}

macro_rules! types {
    ($($variant:ident $name:literal $sql:literal $id:literal $array:literal
        $category:ident $preferred:literal;)*) => {
        /// Type of an expression. `Display` writes it as `format_type`.
        #[derive(Clone, PartialEq, Eq)]
        pub enum SqlType {
            $(#[doc = concat!("`", $sql, "`")] $variant,)*
            /// Enum type.
            Enum(Arc<EnumType>),
            /// Array.
            Array(Arc<SqlType>),
            /// Row with known columns. Otherwise the type is [`SqlType::Record`].
            Row(Arc<[Field]>),
        }

        impl SqlType {
            /// All types without parameters.
            pub const SIMPLE: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name in `pg_type`, the SQL name, the id, that of the array, the
            /// category, and whether the type is preferred in it.
            fn facts(&self) -> Option<(&'static str, &'static str, u32, u32, Category, bool)> {
                match self {
                    $(Self::$variant => Some(
                        ($name, $sql, $id, $array, Category::$category, $preferred)
                    ),)*
                    _ => None,
                }
            }
        }
    };
}

types! {
    Bool "bool" "boolean" 16 1000 Boolean true;
    Bytea "bytea" "bytea" 17 1001 User false;
    CharByte "char" "\"char\"" 18 1002 Internal false;
    Name "name" "name" 19 1003 String false;
    Int8 "int8" "bigint" 20 1016 Numeric false;
    Int2 "int2" "smallint" 21 1005 Numeric false;
    Int2Vector "int2vector" "int2vector" 22 1006 Array false;
    Int4 "int4" "integer" 23 1007 Numeric false;
    Regproc "regproc" "regproc" 24 1008 Numeric false;
    Text "text" "text" 25 1009 String true;
    Oid "oid" "oid" 26 1028 Numeric true;
    Xid "xid" "xid" 28 1011 User false;
    OidVector "oidvector" "oidvector" 30 1013 Array false;
    Json "json" "json" 114 199 User false;
    PgNodeTree "pg_node_tree" "pg_node_tree" 194 0 Internal false;
    Float4 "float4" "real" 700 1021 Numeric false;
    Float8 "float8" "double precision" 701 1022 Numeric true;
    Unknown "unknown" "unknown" 705 0 Unknown false;
    Aclitem "aclitem" "aclitem" 1033 1034 User false;
    Char "bpchar" "character" 1042 1014 String false;
    Varchar "varchar" "character varying" 1043 1015 String false;
    Date "date" "date" 1082 1182 Datetime false;
    Time "time" "time without time zone" 1083 1183 Datetime false;
    Timestamp "timestamp" "timestamp without time zone" 1114 1115 Datetime false;
    Timestamptz "timestamptz" "timestamp with time zone" 1184 1185 Datetime true;
    Interval "interval" "interval" 1186 1187 Timespan true;
    Numeric "numeric" "numeric" 1700 1231 Numeric false;
    Regprocedure "regprocedure" "regprocedure" 2202 2207 Numeric false;
    Regoper "regoper" "regoper" 2203 2208 Numeric false;
    Regoperator "regoperator" "regoperator" 2204 2209 Numeric false;
    Regclass "regclass" "regclass" 2205 2210 Numeric false;
    Regtype "regtype" "regtype" 2206 2211 Numeric false;
    Record "record" "record" 2249 2287 Pseudo false;
    Any "any" "\"any\"" 2276 0 Pseudo false;
    AnyArray "anyarray" "anyarray" 2277 0 Pseudo false;
    Void "void" "void" 2278 0 Pseudo false;
    AnyElement "anyelement" "anyelement" 2283 0 Pseudo false;
    AnyNonArray "anynonarray" "anynonarray" 2776 0 Pseudo false;
    Uuid "uuid" "uuid" 2950 2951 User false;
    AnyEnum "anyenum" "anyenum" 3500 0 Pseudo false;
    Jsonb "jsonb" "jsonb" 3802 3807 User false;
    Regnamespace "regnamespace" "regnamespace" 4089 4090 Numeric false;
    Regrole "regrole" "regrole" 4096 4097 Numeric false;
    Regcollation "regcollation" "regcollation" 4191 4192 Numeric false;
    AnyCompatible "anycompatible" "anycompatible" 5077 0 Pseudo false;
    AnyCompatibleArray "anycompatiblearray" "anycompatiblearray" 5078 0 Pseudo false;
    AnyCompatibleNonArray "anycompatiblenonarray" "anycompatiblenonarray" 5079 0 Pseudo false;
}

/// Column of a row type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Name.
    pub name: Arc<str>,
    /// Type.
    pub field_type: SqlType,
}

impl SqlType {
    /// Returns the type of arrays of this type.
    #[must_use]
    pub fn array_of(self) -> Self {
        Self::Array(Arc::new(self))
    }

    /// Returns the type of the elements, if this is an array.
    pub fn element(&self) -> Option<Self> {
        match self {
            Self::Array(element) => Some((**element).clone()),
            Self::Int2Vector => Some(Self::Int2),
            Self::OidVector => Some(Self::Oid),
            _ => None,
        }
    }

    /// Reports whether PostgreSQL calls this type `record`.
    pub(crate) fn is_row(&self) -> bool {
        matches!(self, Self::Row(_) | Self::Record)
    }

    /// Reports whether this is a row with known fields, or an array of such rows.
    pub(crate) fn has_fields(&self) -> bool {
        match self {
            Self::Array(element) => element.has_fields(),
            other => matches!(other, Self::Row(_)),
        }
    }

    /// Returns the number of fields, with those of nested rows.
    pub(crate) fn nested_field_count(&self) -> usize {
        match self {
            Self::Array(element) => element.nested_field_count(),
            Self::Row(fields) => fields
                .iter()
                .map(|field| 1 + field.field_type.nested_field_count())
                .sum(),
            _ => 0,
        }
    }

    /// Reports whether the other type is `record` or `record[]`, and this is the same with known fields.
    pub(crate) fn refines(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Array(one), Self::Array(two)) => one.refines(two),
            pair => matches!(pair, (Self::Row(_), Self::Record)),
        }
    }

    /// Reports whether two types differ at most in the names of fields.
    pub(crate) fn has_same_structure(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Array(one), Self::Array(two)) => one.has_same_structure(two),
            (Self::Row(one), Self::Row(two)) => {
                let mut fields = one.iter().zip(two.iter());
                one.len() == two.len()
                    && fields.all(|(one, two)| one.field_type.has_same_structure(&two.field_type))
            }
            _ => self == other,
        }
    }

    /// Checks that values can be grouped.
    pub(crate) fn check_equality(&self) -> Result<(), SqlError> {
        self.check_operator("equality", &[Self::Json, Self::Void])
    }

    /// Checks that values can be sorted.
    pub(crate) fn check_ordering(&self) -> Result<(), SqlError> {
        self.check_operator(
            "ordering",
            &[Self::Json, Self::Void, Self::Xid, Self::Aclitem],
        )
    }

    fn check_operator(&self, kind: &str, lacking: &[Self]) -> Result<(), SqlError> {
        match self {
            Self::Array(element) => element.check_operator(kind, lacking),
            Self::Row(fields) => fields
                .iter()
                .try_for_each(|field| field.field_type.check_operator(kind, lacking)),
            _ if lacking.contains(self) => {
                let message = format!("could not identify an {kind} operator for type {self}");
                Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message))
            }
            _ => Ok(()),
        }
    }

    /// Returns the category.
    pub(crate) fn category(&self) -> Category {
        match self {
            Self::Enum(_) => Category::Enum,
            Self::Array(_) => Category::Array,
            Self::Row(_) => Category::Pseudo,
            simple => simple.facts().map_or(Category::Pseudo, |facts| facts.4),
        }
    }

    /// Reports whether PostgreSQL prefers this type to others of its category.
    pub(crate) fn is_preferred(&self) -> bool {
        self.facts().is_some_and(|facts| facts.5)
    }

    /// Reports whether the type stands for others in the signature of a function.
    pub(crate) fn is_polymorphic(&self) -> bool {
        matches!(
            self,
            Self::AnyArray
                | Self::AnyElement
                | Self::AnyNonArray
                | Self::AnyEnum
                | Self::AnyCompatible
                | Self::AnyCompatibleArray
                | Self::AnyCompatibleNonArray
        )
    }

    /// Reports whether values are ids of objects, which are written as names.
    pub(crate) fn is_object_reference(&self) -> bool {
        matches!(
            self,
            Self::Regclass
                | Self::Regtype
                | Self::Regproc
                | Self::Regprocedure
                | Self::Regnamespace
                | Self::Regrole
                | Self::Regoper
                | Self::Regoperator
                | Self::Regcollation
        )
    }

    /// Returns the name in `pg_type`.
    pub fn type_name(&self) -> String {
        match self {
            Self::Enum(enum_type) => enum_type.name().to_owned(),
            Self::Array(element) => format!("_{}", element.type_name()),
            Self::Row(_) => "record".to_owned(),
            simple => simple.facts().map_or("", |facts| facts.0).to_owned(),
        }
    }

    /// Returns the id in `pg_type`; `None` for an enum type, whose id the catalogue has.
    pub fn id(&self) -> Option<ObjectId> {
        let id = match self {
            Self::Enum(_) => return None,
            Self::Array(element) => match &**element {
                Self::Row(_) => 2287,
                element => element.facts()?.3,
            },
            Self::Row(_) => 2249,
            simple => simple.facts()?.2,
        };
        Some(ObjectId::new(id))
    }

    /// Finds a built-in type, or an array of one, by its id.
    pub fn from_id(id: ObjectId) -> Option<Self> {
        Self::SIMPLE.iter().find_map(|simple| {
            let facts = simple.facts()?;
            if facts.2 == id.get() {
                Some(simple.clone())
            } else if facts.3 == id.get() && id.get() != 0 {
                Some(simple.clone().array_of())
            } else {
                None
            }
        })
    }

    /// Finds a built-in type, or an array of one, by its name in `pg_type`.
    pub fn from_type_name(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_prefix('_') {
            let has_array = |element: &Self| element.facts().is_some_and(|facts| facts.3 != 0);
            return Self::from_type_name(element)
                .filter(has_array)
                .map(Self::array_of);
        }
        let mut types = Self::SIMPLE.iter();
        let found = types.find(|simple| simple.facts().is_some_and(|facts| facts.0 == name));
        found.cloned()
    }

    /// Returns the type of a column that could store the values, without modifier.
    pub fn to_column_type(&self) -> Option<ColumnType> {
        Some(match self {
            Self::Bool => ColumnType::Bool,
            Self::Int2 => ColumnType::Int2,
            Self::Int4 => ColumnType::Int4,
            Self::Int8 => ColumnType::Int8,
            Self::Float4 => ColumnType::Float4,
            Self::Float8 => ColumnType::Float8,
            Self::Numeric => ColumnType::Numeric(None),
            Self::Text => ColumnType::Text,
            Self::Varchar => ColumnType::Varchar(None),
            Self::Bytea => ColumnType::Bytea,
            Self::Date => ColumnType::Date,
            Self::Time => ColumnType::Time(None),
            Self::Timestamp => ColumnType::Timestamp(None),
            Self::Timestamptz => ColumnType::Timestamptz(None),
            Self::Interval => ColumnType::Interval(None),
            Self::Uuid => ColumnType::Uuid,
            Self::Jsonb => ColumnType::Jsonb,
            Self::Enum(enum_type) => ColumnType::Enum(Arc::clone(enum_type)),
            Self::Array(element) => {
                ColumnType::Array(pyralog_types::ElementType::new(element.to_column_type()?)?)
            }
            _ => return None,
        })
    }
}

impl From<&ColumnType> for SqlType {
    fn from(column_type: &ColumnType) -> Self {
        match column_type {
            ColumnType::Int2 => Self::Int2,
            ColumnType::Int4 => Self::Int4,
            ColumnType::Int8 => Self::Int8,
            ColumnType::Float4 => Self::Float4,
            ColumnType::Float8 => Self::Float8,
            ColumnType::Numeric(_) => Self::Numeric,
            ColumnType::Bool => Self::Bool,
            ColumnType::Text => Self::Text,
            ColumnType::Varchar(_) => Self::Varchar,
            ColumnType::Char(_) => Self::Char,
            ColumnType::Bytea => Self::Bytea,
            ColumnType::Date => Self::Date,
            ColumnType::Time(_) => Self::Time,
            ColumnType::Timestamp(_) => Self::Timestamp,
            ColumnType::Timestamptz(_) => Self::Timestamptz,
            ColumnType::Interval(_) => Self::Interval,
            ColumnType::Uuid => Self::Uuid,
            ColumnType::Jsonb => Self::Jsonb,
            ColumnType::Enum(enum_type) => Self::Enum(Arc::clone(enum_type)),
            ColumnType::Array(element) => Self::from(&**element).array_of(),
        }
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enum(enum_type) => f.write_str(enum_type.name()),
            Self::Array(element) => write!(f, "{element}[]"),
            Self::Row(_) => f.write_str("record"),
            simple => f.write_str(simple.facts().map_or("", |facts| facts.1)),
        }
    }
}

impl fmt::Debug for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.type_name())
    }
}
