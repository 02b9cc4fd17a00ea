//! Schemas: the meaning of the fields of a record.

use std::collections::BTreeSet;
use std::io::Read;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{BoundError, Canonical, List};
use pyralog_primitives::{Domain, Hash};

use crate::record::FIELD_COUNT_MAX;
use crate::values::{ColumnValues, ValuesError};

/// Maximum length of a name in bytes, as in `PostgreSQL`.
const NAME_BYTES_MAX: usize = 63;
/// Maximum length of a type name. Too low: an enum type with a schema does not fit.
const TYPE_BYTES_MAX: usize = 160;
/// Maximum number of columns of a table.
const COLUMN_COUNT_MAX: usize = FIELD_COUNT_MAX;

/// Text of 1 to `MAX` bytes.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize)]
pub struct BoundedText<const MAX: usize>(String);

impl<const MAX: usize> BoundedText<MAX> {
    /// Creates a label; fails if it is empty or too long.
    pub fn new(text: String) -> Result<Self, BoundError> {
        match text.len() {
            0 => Err(BoundError::Rule {
                what: "label",
                rule: "it is not empty",
            }),
            found if found > MAX => Err(BoundError::TooMany {
                what: "label",
                found,
                max: MAX,
            }),
            _ => Ok(Self(text)),
        }
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<const MAX: usize> BorshDeserialize for BoundedText<MAX> {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let bytes = pyralog_primitives::codec::Bytes::<MAX>::deserialize_reader(reader)?;
        let text = String::from_utf8(bytes.into_vec()).map_err(|_| BoundError::Rule {
            what: "label",
            rule: "it is UTF-8",
        })?;
        Ok(Self::new(text)?)
    }
}

/// Hash of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct SchemaHash(Hash);

impl SchemaHash {
    /// Wraps a hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }
}

/// Name and columns of a table at one time. Each change of them makes a new version.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Schema {
    /// Id of the cluster, or genesis hash of the network, that has the record log. So nobody can
    /// copy a record with hidden fields into another log and claim it.
    pub cluster: Hash,
    /// Name of the database.
    pub database: BoundedText<NAME_BYTES_MAX>,
    /// Name of the table.
    pub table: TableName,
    /// Number of the table, with which the keys of its rows begin. It is never used again, so a
    /// table that is dropped and created again has another schema.
    pub table_id: u32,
    /// Version of the table definition, counted from 1.
    pub version: u32,
    /// Fields in order. Their columns are those of the table.
    pub fields: List<Field, FIELD_COUNT_MAX>,
}

/// Name of a table, with that of its SQL schema: `public.orders`.
pub type TableName = BoundedText<{ 2 * NAME_BYTES_MAX + 1 }>;

/// Columns that proofs show together.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Field {
    /// Columns in order, at least one.
    pub columns: List<Column, COLUMN_COUNT_MAX>,
}

/// Column of a table.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Column {
    /// Name.
    pub name: BoundedText<NAME_BYTES_MAX>,
    /// SQL type with its parameters, such as `numeric(10,2)`.
    pub type_name: BoundedText<TYPE_BYTES_MAX>,
    /// Position in the primary key, counted from 1; 0 if the column does not belong to it.
    pub key_position: u16,
}

impl Canonical for Schema {
    const ENCODED_BYTES_MAX: usize = 1024 * 1024;
}

impl Schema {
    /// Creates a schema in which each column is a field of its own.
    pub fn new(
        cluster: Hash,
        database: &str,
        table: &str,
        table_id: u32,
        version: u32,
        columns: Vec<Column>,
    ) -> Result<Self, BoundError> {
        let field = |column| {
            let columns = List::new(vec![column])?;
            Ok(Field { columns })
        };
        let fields: Result<Vec<Field>, BoundError> = columns.into_iter().map(field).collect();
        Ok(Self {
            cluster,
            database: BoundedText::new(database.into())?,
            table: BoundedText::new(table.into())?,
            table_id,
            version,
            fields: List::new(fields?)?,
        })
    }

    /// Returns the hash that records contain.
    pub fn hash(&self) -> SchemaHash {
        SchemaHash(Domain::Schema.hash_encoded(self))
    }

    /// Reports whether the schema has columns, not too many, and with different names.
    pub fn is_valid(&self) -> bool {
        let columns = self.fields.iter().flat_map(|field| field.columns.iter());
        let names: BTreeSet<&str> = columns.map(|column| column.name.as_str()).collect();
        let has_empty_field = self.fields.iter().any(|field| field.columns.is_empty());
        let count = self.column_count();
        (1..=COLUMN_COUNT_MAX).contains(&count) && names.len() == count && !has_empty_field
    }

    /// Returns the number of columns.
    pub fn column_count(&self) -> usize {
        self.fields.iter().map(|field| field.columns.len()).sum()
    }

    /// Checks that a row has one valid value for each column.
    pub fn check_values(&self, columns: &[u8]) -> Result<(), ValuesError> {
        let (expected, mut found) = (self.column_count(), 0);
        for value in ColumnValues::new(columns) {
            value?;
            found += 1;
        }
        if found == expected {
            Ok(())
        } else {
            Err(ValuesError::Count { expected, found })
        }
    }

    /// Splits the encoded values of a row into those of each field.
    pub fn split_fields<'a>(&self, columns: &'a [u8]) -> Result<Vec<&'a [u8]>, ValuesError> {
        self.check_values(columns)?;
        let mut values = ColumnValues::new(columns);
        let fields = self.fields.iter().map(|field| {
            let start = values.rest();
            values.by_ref().take(field.columns.len()).for_each(drop);
            &start[..start.len() - values.rest().len()]
        });
        Ok(fields.collect())
    }
}

impl Column {
    /// Creates a column.
    pub fn new(name: &str, type_name: &str, key_position: u16) -> Result<Self, BoundError> {
        Ok(Self {
            name: BoundedText::new(name.into())?,
            type_name: BoundedText::new(type_name.into())?,
            key_position,
        })
    }
}
