//! Canonical encoding: strict Borsh.
//!
//! All data that is hashed, signed, stored or gossiped uses this encoding.
//!
//! Invariants, for every type of this crate:
//! - each value has exactly one encoding, and no other bytes decode to it;
//! - decoding never reads past the input and never leaves bytes over;
//! - decoding allocates in proportion to the bytes already read, never according to a
//!   length prefix alone.

mod small_bytes;

use std::fmt;
use std::io::{Error, ErrorKind, Read, Write};
use std::marker::PhantomData;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::de::{SeqAccess, Visitor};

use self::small_bytes::SmallBytes;
use crate::schema::{self, json_schema_as};
use crate::text::{HexError, decode_hex, encode_hex, json_as_text};

/// Type with a standalone encoding: in a message, a file or a database row.
pub trait Canonical: BorshSerialize + BorshDeserialize {
    /// Maximum encoded length. Longer input is rejected without decoding.
    const ENCODED_BYTES_MAX: usize;

    /// Returns the canonical bytes. The length is not checked: a caller that builds a
    /// value must ensure that it can be decoded.
    fn encode(&self) -> Vec<u8> {
        borsh::to_vec(self).expect("memory accepts every byte, and lengths are within u32")
    }

    /// Decodes exactly one value from all of the bytes.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > Self::ENCODED_BYTES_MAX {
            return Err(DecodeError::TooLong {
                bytes: bytes.len(),
                bytes_max: Self::ENCODED_BYTES_MAX,
            });
        }
        let mut rest = bytes;
        let value =
            Self::deserialize(&mut rest).map_err(|error| DecodeError::from_borsh(&error))?;
        if rest.is_empty() {
            Ok(value)
        } else {
            Err(DecodeError::Trailing { bytes: rest.len() })
        }
    }
}

/// Returns the length of the encoding without allocating it.
pub(crate) fn encoded_length(value: &impl BorshSerialize) -> usize {
    borsh::object_length(value).expect("counting accepts every byte, and lengths are within u32")
}

/// Encodes a value without spare capacity, for short values that stay in memory.
/// [`Canonical::encode`] allocates at least 1 KiB.
pub fn encode_exact(value: &impl BorshSerialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(encoded_length(value));
    borsh::to_writer(&mut bytes, value).expect("writing to a Vec cannot fail");
    bytes
}

/// Format version: the first byte of a format that may change. Decoders reject unknown
/// versions.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    serde::Serialize,
    serde::Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Version {
    /// The first version.
    V1,
}

/// Error for bytes that are not a valid encoding. The sender is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is longer than any value of the type.
    #[error("the input has {bytes} bytes; at most {bytes_max} are allowed for this type")]
    TooLong {
        /// Length of the input.
        bytes: usize,
        /// Maximum length.
        bytes_max: usize,
    },
    /// The input ends inside the value.
    #[error("the input is truncated")]
    Truncated,
    /// The input continues after the value.
    #[error("{bytes} trailing bytes after the value")]
    Trailing {
        /// Number of trailing bytes.
        bytes: usize,
    },
    /// A part violates the bounds of its type.
    #[error("{0}")]
    OutOfBounds(BoundError),
    /// A part is not canonical, such as an unknown variant or an unordered map.
    #[error("not a canonical encoding: {0}")]
    NotCanonical(String),
}

impl DecodeError {
    fn from_borsh(error: &Error) -> Self {
        // For some types, Borsh reports the end of input only by its message.
        const BORSH_TRUNCATED: &str = "Unexpected length of input";
        if let Some(bound) = error
            .get_ref()
            .and_then(|inner| inner.downcast_ref::<BoundError>())
        {
            return Self::OutOfBounds(bound.clone());
        }
        let message = error.to_string();
        if error.kind() == ErrorKind::UnexpectedEof || message == BORSH_TRUNCATED {
            return Self::Truncated;
        }
        Self::NotCanonical(message)
    }
}

/// Error for a value that violates the bounds of its type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BoundError {
    /// Too many items or bytes.
    #[error("{what} of length {found}; at most {max} are allowed")]
    TooMany {
        /// Kind of item counted.
        what: &'static str,
        /// Actual number.
        found: usize,
        /// Maximum number.
        max: usize,
    },
    /// The value violates another rule of the type.
    #[error("{what}: {rule}")]
    Rule {
        /// Name of the type.
        what: &'static str,
        /// Violated rule.
        rule: &'static str,
    },
}

impl From<BoundError> for Error {
    fn from(bound: BoundError) -> Self {
        Self::new(ErrorKind::InvalidData, bound)
    }
}

/// List of at most `MAX` items.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct List<T, const MAX: usize>(Vec<T>);

impl<T, const MAX: usize> List<T, MAX> {
    /// Creates a list; fails if there are too many items.
    pub fn new(items: Vec<T>) -> Result<Self, BoundError> {
        check_count("list", items.len(), MAX)?;
        Ok(Self(items))
    }

    /// Returns the items as a vector.
    pub fn into_vec(self) -> Vec<T> {
        self.0
    }

    /// Appends an item; fails if the list is full.
    pub fn push(&mut self, item: T) -> Result<(), BoundError> {
        check_count("list", self.0.len() + 1, MAX)?;
        self.0.push(item);
        Ok(())
    }

    /// Removes and returns the item at an index, which must exist.
    pub fn remove(&mut self, index: usize) -> T {
        self.0.remove(index)
    }

    /// Keeps only the items for which `keep` returns `true`.
    pub fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        self.0.retain(keep);
    }

    /// Returns the items for changing them in place.
    pub fn as_mut_slice(&mut self) -> &mut [T] {
        &mut self.0
    }
}

impl<T, const MAX: usize> Default for List<T, MAX> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T, const MAX: usize> std::ops::Deref for List<T, MAX> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T: fmt::Debug, const MAX: usize> fmt::Debug for List<T, MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: BorshSerialize, const MAX: usize> BorshSerialize for List<T, MAX> {
    fn serialize<W: Write>(&self, writer: &mut W) -> std::io::Result<()> {
        self.0.serialize(writer)
    }
}

impl<T: BorshDeserialize, const MAX: usize> BorshDeserialize for List<T, MAX> {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let count = read_count("list", MAX, reader)?;
        // Do not reserve memory for the claimed count: allocate only for items actually
        // read. Most lists have one item, and an empty `Vec` would grow to four.
        let mut items = Vec::with_capacity(count.min(1));
        for _ in 0..count {
            items.push(T::deserialize_reader(reader)?);
        }
        Ok(Self(items))
    }
}

impl<T: serde::Serialize, const MAX: usize> serde::Serialize for List<T, MAX> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, T: serde::Deserialize<'de>, const MAX: usize> serde::Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(ListVisitor(PhantomData))
    }
}

impl<T: JsonSchema, const MAX: usize> JsonSchema for List<T, MAX> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        format!("List{MAX}Of{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let items = generator.subschema_for::<T>();
        schemars::json_schema!({ "type": "array", "items": items, "maxItems": MAX, "x-encoding": "list" })
    }
}

/// Serde visitor that reads a JSON list and fails at the first excess item.
struct ListVisitor<T, const MAX: usize>(PhantomData<T>);

impl<'de, T: serde::Deserialize<'de>, const MAX: usize> Visitor<'de> for ListVisitor<T, MAX> {
    type Value = List<T, MAX>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {MAX}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
            check_count("list", list.len(), MAX).map_err(serde::de::Error::custom)?;
        }
        Ok(List(list))
    }
}

/// Deserializes an option whose field must be present, if only as `null`: a field omitted
/// by mistake must not mean "none".
pub(crate) fn required_option<'de, T, D>(deserializer: D) -> Result<Option<T>, D::Error>
where
    T: serde::Deserialize<'de>,
    D: serde::Deserializer<'de>,
{
    serde::Deserialize::deserialize(deserializer)
}

/// Byte string of at most `MAX` bytes; hex in JSON.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Bytes<const MAX: usize>(SmallBytes);

impl<const MAX: usize> Bytes<MAX> {
    /// Creates a byte string; fails if it is too long.
    pub fn new(bytes: Vec<u8>) -> Result<Self, BoundError> {
        check_count("byte string", bytes.len(), MAX)?;
        Ok(Self(bytes.into()))
    }

    /// Returns the bytes as a vector.
    pub fn into_vec(self) -> Vec<u8> {
        self.0.into_vec()
    }
}

impl<const MAX: usize> std::ops::Deref for Bytes<MAX> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl<const MAX: usize> fmt::Display for Bytes<MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode_hex(&self.0))
    }
}

impl<const MAX: usize> fmt::Debug for Bytes<MAX> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bytes({self})")
    }
}

/// Error for a text that is not a bounded byte string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BytesTextError {
    /// The text is not hex.
    #[error(transparent)]
    Hex(#[from] HexError),
    /// The byte string is too long.
    #[error(transparent)]
    Bound(#[from] BoundError),
}

impl<const MAX: usize> std::str::FromStr for Bytes<MAX> {
    type Err = BytesTextError;

    fn from_str(text: &str) -> Result<Self, BytesTextError> {
        Ok(Self::new(decode_hex(text)?)?)
    }
}

impl<const MAX: usize> BorshSerialize for Bytes<MAX> {
    fn serialize<W: Write>(&self, writer: &mut W) -> std::io::Result<()> {
        <[u8]>::serialize(self, writer)
    }
}

impl<const MAX: usize> BorshDeserialize for Bytes<MAX> {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let count = read_count("byte string", MAX, reader)?;
        let mut bytes = Vec::new();
        reader.take(count as u64).read_to_end(&mut bytes)?;
        if bytes.len() == count {
            Ok(Self(bytes.into()))
        } else {
            Err(ErrorKind::UnexpectedEof.into())
        }
    }
}

json_as_text!(Bytes<MAX>, const MAX: usize);
json_schema_as!(Bytes<const MAX>, schema::with_length_max(schema::string("([0-9a-f]{2})*", "bytes"), 2 * MAX));

fn check_count(what: &'static str, found: usize, max: usize) -> Result<(), BoundError> {
    if found <= max {
        Ok(())
    } else {
        Err(BoundError::TooMany { what, found, max })
    }
}

fn read_count<R: Read>(what: &'static str, max: usize, reader: &mut R) -> std::io::Result<usize> {
    let count = usize::try_from(u32::deserialize_reader(reader)?)
        .expect("u32 fits usize: pyralog runs on 32 bits and more");
    check_count(what, count, max)?;
    Ok(count)
}

#[cfg(test)]
mod tests;
