//! Keys, signatures and addresses.
//!
//! Signing follows RFC 8032. Verification follows ZIP-215, both single and in batches
//! (see [`crate::batch`]): it is the only rule in use under which both always agree, so
//! that no two nodes disagree about a block.
//!
//! ZIP-215 accepts keys of small order, for which anyone can sign. They are rejected
//! wherever a key is registered: [`PublicKey::check_strength`].

use std::fmt;
use std::str::FromStr;

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Hrp};
use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use ed25519_zebra::VerificationKey;
use zeroize::Zeroizing;

use crate::hash::Domain;
use crate::ids::GenesisHash;
use crate::schema::{self, json_schema_as};
use crate::sign_bytes::{Purpose, SignBytes};
use crate::text::{excerpt, fixed_bytes, json_as_text, text_as_hex};

fixed_bytes!(
    /// Bytes of an ed25519 public key, not yet validated as a curve point.
    PublicKey(32)
);
text_as_hex!(PublicKey);

impl PublicKey {
    /// Returns the address of this key.
    pub fn address(&self) -> Address {
        let hash = Domain::Address.hash(&self.0);
        let mut bytes = [0; Address::BYTES];
        bytes.copy_from_slice(&hash.as_bytes()[..Address::BYTES]);
        Address(bytes)
    }

    /// Rejects keys for which anyone, or nobody, can sign. Called wherever a key is
    /// registered: genesis accounts and validators, stake, transaction senders.
    pub fn check_strength(&self) -> Result<(), WeakKey> {
        let key = VerifyingKey::from_bytes(&self.0).map_err(|_| WeakKey::NotAPoint)?;
        if key.is_weak() {
            Err(WeakKey::SmallOrder)
        } else {
            Ok(())
        }
    }

    /// Verifies `signature` over `message` under ZIP-215.
    pub fn verify(&self, message: &SignBytes, signature: &Signature) -> Result<(), BadSignature> {
        VerificationKey::try_from(self.0)
            .and_then(|key| key.verify(&signature.0.into(), message.as_bytes()))
            .map_err(|_| BadSignature { signer: *self })
    }
}

impl SignBytes {
    /// Returns the message of a proof of possession: before a genesis hash exists, a
    /// validator proves that it has the secret key of the public key that it registers
    /// for the chain with this name.
    pub fn proof_of_possession(chain_id: &str, key: &PublicKey) -> Self {
        Self::from_fields(Purpose::Possession, &(chain_id, key))
    }

    /// Returns the message by which a validator confirms that a node key belongs to it.
    /// The message contains the node key, so another node cannot reuse the signature.
    pub fn node_of_validator(genesis: GenesisHash, node: &PublicKey) -> Self {
        Self::from_fields(Purpose::NodeOfValidator, &(genesis, node))
    }
}

/// Error for a key that must not be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WeakKey {
    /// The bytes are not a point of the curve: nobody can sign.
    #[error("the bytes are not an ed25519 public key")]
    NotAPoint,
    /// The point has small order: anyone can sign.
    #[error("the key has small order: anyone could sign for it")]
    SmallOrder,
}

/// Error for an invalid signature. The sender is at fault, not necessarily the signer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid signature of key {signer}")]
pub struct BadSignature {
    /// Key of the claimed signer.
    pub signer: PublicKey,
}

fixed_bytes!(
    /// Bytes of an ed25519 signature. Never usable as an id: one message can have several
    /// valid signatures.
    Signature(64)
);
text_as_hex!(Signature);

/// Secret signing key. Wiped from memory when dropped; never printed.
#[derive(Clone)]
pub struct SecretKey(SigningKey);

impl SecretKey {
    /// Seed length in bytes.
    pub const SEED_BYTES: usize = 32;

    /// Derives the key from a seed, which must be unguessable.
    pub fn from_seed(seed: &[u8; Self::SEED_BYTES]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// Returns the seed, for encrypted storage.
    pub fn to_seed(&self) -> Zeroizing<[u8; Self::SEED_BYTES]> {
        Zeroizing::new(self.0.to_bytes())
    }

    /// Returns the public key.
    pub fn public_key(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs a message.
    pub fn sign(&self, message: &SignBytes) -> Signature {
        Signature(self.0.sign(message.as_bytes()).to_bytes())
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey(of {})", self.public_key())
    }
}

fixed_bytes!(
    /// Address of an account or validator, written `pyr1…`.
    Address(20)
);

impl Address {
    /// Human-readable part of a bech32m address, before the separator `1`.
    pub const PREFIX: &str = "pyr";
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = bech32::encode::<Bech32m>(Hrp::parse_unchecked(Self::PREFIX), &self.0)
            .expect("an address is shorter than what bech32m can hold");
        f.write_str(&text)
    }
}

/// Error for a text that is not an address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text is mistyped or not bech32m.
    #[error("{text} is not a valid address: {problem}")]
    Mistyped {
        /// The text.
        text: String,
        /// Cause reported by the bech32m decoder.
        problem: String,
    },
    /// The address has another prefix.
    #[error("{text} starts with '{found}1'; a Pyralog address starts with 'pyr1'")]
    WrongPrefix {
        /// The text.
        text: String,
        /// Prefix found.
        found: String,
    },
    /// The text is in upper case. This is valid bech32m, but would give an address two
    /// spellings.
    #[error("{text} is in upper case; write it in lower case")]
    UpperCase {
        /// The text.
        text: String,
    },
    /// The address is too short or too long.
    #[error("{text} has {bytes} bytes of data; an address has 20")]
    Length {
        /// The text.
        text: String,
        /// Number of bytes decoded.
        bytes: usize,
    },
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let own = || excerpt(text);
        let parsed =
            CheckedHrpstring::new::<Bech32m>(text).map_err(|error| AddressError::Mistyped {
                text: own(),
                problem: error.to_string(),
            })?;
        if parsed.hrp() != Hrp::parse_unchecked(Self::PREFIX) {
            return Err(AddressError::WrongPrefix {
                text: own(),
                found: parsed.hrp().to_string(),
            });
        }
        if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return Err(AddressError::UpperCase { text: own() });
        }
        let bytes: Vec<u8> = parsed.byte_iter().collect();
        let bytes =
            <[u8; Self::BYTES]>::try_from(bytes.as_slice()).map_err(|_| AddressError::Length {
                text: own(),
                bytes: bytes.len(),
            })?;
        let address = Self(bytes);
        // Non-zero padding bits would give a second spelling.
        if address.to_string() == text {
            Ok(address)
        } else {
            Err(AddressError::Mistyped {
                text: own(),
                problem: "padding is not zero".to_owned(),
            })
        }
    }
}

json_as_text!(Address);
json_schema_as!(
    Address,
    schema::string("pyr1[02-9ac-hj-np-z]{38}", "address")
);

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests;
