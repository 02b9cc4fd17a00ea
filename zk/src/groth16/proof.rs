//! Encoding of proofs and public inputs.

use std::fmt;

use ark_bn254::{Bn254, Fr};
use pyralog_primitives::zk::{FieldElement, Groth16Proof};

use super::point::{self, PointDecodeError};
use crate::field::{decode_field_element, encode_field_element};

/// Length of a compressed proof in bytes: a point of G1, one of G2, one of G1.
pub const PROOF_BYTES: usize = Groth16Proof::BYTES;

const A_END: usize = 32;
const B_END: usize = 96;

/// Proof with valid points. Only [`VerifyingKey::verify`](super::VerifyingKey::verify)
/// shows whether it holds.
#[derive(Clone, Debug, PartialEq)]
pub struct Proof(pub(super) ark_groth16::Proof<Bn254>);

/// Point of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofPart {
    /// In G1.
    A,
    /// In G2.
    B,
    /// In G1.
    C,
}

impl fmt::Display for ProofPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Error from decoding a proof. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The length is wrong: the proof is truncated, padded or for another curve.
    #[error("the proof has {found} bytes, expected {PROOF_BYTES}")]
    Length {
        /// Actual length.
        found: usize,
    },
    /// A point of the proof is invalid.
    #[error("invalid point {part} of the proof: {fault}")]
    Point {
        /// Position of the point.
        part: ProofPart,
        /// Error of the point.
        fault: PointDecodeError,
    },
}

impl Proof {
    /// Decodes exactly one proof.
    pub fn decode(bytes: &[u8]) -> Result<Self, ProofError> {
        let found = bytes.len();
        if found != PROOF_BYTES {
            return Err(ProofError::Length { found });
        }
        let at = |part| move |fault| ProofError::Point { part, fault };
        Ok(Self(ark_groth16::Proof {
            a: point::read(&bytes[..A_END]).map_err(at(ProofPart::A))?,
            b: point::read(&bytes[A_END..B_END]).map_err(at(ProofPart::B))?,
            c: point::read(&bytes[B_END..]).map_err(at(ProofPart::C))?,
        }))
    }

    /// Encodes the proof.
    pub fn encode(&self) -> Vec<u8> {
        point::write(&self.0)
    }
}

/// Public input: an element of the scalar field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicInput(pub(super) Fr);

/// Error for a public input that is not canonical. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a public input is not below the order of the field")]
pub struct NotCanonical;

impl PublicInput {
    /// Decodes a little-endian input.
    pub fn from_bytes(bytes: [u8; 32]) -> Result<Self, NotCanonical> {
        decode_field_element(bytes).map(Self).ok_or(NotCanonical)
    }

    /// Creates a public input from a field element.
    pub const fn new(number: Fr) -> Self {
        Self(number)
    }

    /// Returns the field element.
    pub const fn get(self) -> Fr {
        self.0
    }

    /// Returns the input as little-endian bytes.
    pub fn to_bytes(self) -> [u8; 32] {
        encode_field_element(self.0)
    }
}

/// Decodes a field element of a transaction or of the state.
pub fn decode_field(element: FieldElement) -> Result<Fr, NotCanonical> {
    decode_field_element(*element.as_bytes()).ok_or(NotCanonical)
}

/// Encodes a field element for a transaction or for the state.
pub fn encode_field(number: Fr) -> FieldElement {
    FieldElement::new(encode_field_element(number))
}
