//! Names of objects.

use std::ops::Deref;
use std::{fmt, io};

use borsh::{BorshDeserialize, BorshSerialize};

use crate::character::Text;

/// Maximum length of a name, as in PostgreSQL.
pub const NAME_BYTES_MAX: usize = 63;

/// Name of an object or column: 1 to 63 bytes without the character NUL.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Text);

/// Error for text that is not a [`Name`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a name has 1 to {NAME_BYTES_MAX} bytes and no character NUL")]
pub struct NameError;

/// Name of an object, perhaps with its schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName {
    /// Schema, if the statement names it.
    pub schema: Option<Name>,
    /// Name in the schema.
    pub name: Name,
}

impl Name {
    /// Returns the name of the schema that every database has.
    pub fn public() -> Self {
        Self::new("public").expect("it is short")
    }

    /// Returns the name of the schema for temporary objects.
    pub fn temporary() -> Self {
        Self::new("pg_temp").expect("it is short")
    }

    /// Creates a name.
    pub fn new(name: &str) -> Result<Self, NameError> {
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Err(NameError);
        }
        Text::new(name).map(Self).map_err(|_| NameError)
    }

    /// Creates a name from an identifier, of which PostgreSQL ignores what is too long.
    pub fn truncated(identifier: &str) -> Result<Self, NameError> {
        let end = identifier.floor_char_boundary(NAME_BYTES_MAX);
        Self::new(&identifier[..end])
    }

    /// Returns the name as a value.
    pub fn as_text(&self) -> &Text {
        &self.0
    }
}

impl BorshSerialize for Name {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        str::serialize(self, writer)
    }
}

impl BorshDeserialize for Name {
    fn deserialize_reader<R: io::Read>(reader: &mut R) -> io::Result<Self> {
        Self::new(&String::deserialize_reader(reader)?)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(schema) = &self.schema {
            write!(f, "{schema}.")?;
        }
        self.name.fmt(f)
    }
}
