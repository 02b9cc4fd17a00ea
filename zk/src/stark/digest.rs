//! Digest of the Rescue Prime hash: four field elements.

use std::fmt;

use winterfell::crypto::hashers::Rp64_256;
use winterfell::crypto::{ElementHasher, Hasher};
use winterfell::math::StarkField;
use winterfell::math::fields::f64::BaseElement;

use super::rescue::{LEFT, RIGHT, State};

pub(super) const DIGEST_ELEMENTS: usize = 4;

type LibraryDigest = <Rp64_256 as Hasher>::Digest;

/// Digest of a Merkle tree node, by `Rp64_256`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TreeDigest([BaseElement; DIGEST_ELEMENTS]);

/// Error for a digest that is not canonical. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("element {index} of the digest is not below the modulus")]
pub struct InvalidDigest {
    /// Index of the element, from 0 to 3.
    pub index: usize,
}

impl TreeDigest {
    /// Decodes four little-endian numbers of eight bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Result<Self, InvalidDigest> {
        let mut elements = [BaseElement::new(0); DIGEST_ELEMENTS];
        for (index, bytes) in bytes.as_chunks().0.iter().enumerate() {
            let number = u64::from_le_bytes(*bytes);
            if number >= BaseElement::MODULUS {
                return Err(InvalidDigest { index });
            }
            elements[index] = BaseElement::new(number);
        }
        Ok(Self(elements))
    }

    /// Encodes the digest.
    pub fn to_bytes(self) -> [u8; 32] {
        let numbers = self.0.map(|element| element.as_int().to_le_bytes());
        let mut bytes = [0; 32];
        bytes.copy_from_slice(numbers.as_flattened());
        bytes
    }

    pub(super) const fn new(elements: [BaseElement; DIGEST_ELEMENTS]) -> Self {
        Self(elements)
    }

    pub(super) const fn elements(&self) -> &[BaseElement; DIGEST_ELEMENTS] {
        &self.0
    }

    /// Reads the digest from a hash state after the last round.
    pub(super) fn from_state(state: &State) -> Self {
        let elements = state[LEFT..RIGHT].try_into();
        Self(elements.expect("a digest has four elements"))
    }

    /// Hashes two nodes of a tree.
    pub(crate) fn parent(children: [Self; 2]) -> Self {
        Self::from_rescue(Rp64_256::merge(
            &children.map(|child| child.rescue_digest()),
        ))
    }

    /// Hashes field elements to a digest.
    pub(super) fn hash_elements(elements: &[BaseElement]) -> Self {
        Self::from_rescue(Rp64_256::hash_elements(elements))
    }

    /// Converts the digest to the type of the library.
    pub(super) fn rescue_digest(&self) -> LibraryDigest {
        LibraryDigest::new(self.0)
    }

    pub(super) fn from_rescue(digest: LibraryDigest) -> Self {
        let elements = digest.as_elements().try_into();
        Self(elements.expect("digests of this hasher have four elements"))
    }
}

impl fmt::Debug for TreeDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "TreeDigest({:?})",
            self.0.map(|element| element.as_int())
        )
    }
}
