//! Keys of logs and witnesses, in the text formats of signed notes (c2sp.org/signed-note).

use std::fmt;
use std::str::FromStr;

use ed25519_dalek::{Signer as _, SigningKey};
use ed25519_zebra::{Signature, VerificationKey};
use pyralog_primitives::PublicKey;
use pyralog_primitives::text::encode_hex;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::witness::malformed::{Malformed, decode_base64, encode_base64};
use crate::witness::note::{KeyId, SignatureLine, is_key_name};

/// Type of the signatures of a log: Ed25519 over the text of a note.
const LOG: u8 = 0x01;
/// Type of the signatures of a witness: timestamped cosignatures of checkpoints.
const WITNESS: u8 = 0x04;

/// Start of a signing key, as Go's package `golang.org/x/mod/sumdb/note` writes it.
const SIGNING_KEY_START: &str = "PRIVATE+KEY+";

/// Number of hex digits of the public key in the name of a new log. Too low: two logs can get the
/// same name, and a witness cosigns only one of them. Too high: the name is hard to compare.
const NAME_DIGITS: usize = 32;

/// Verifier key (vkey) for signatures of one type: `name+id+base64(type, public key)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifierKey<const TYPE: u8> {
    name: String,
    key: PublicKey,
}

/// Verifier key of a log, which signs checkpoints.
pub type LogKey = VerifierKey<LOG>;

/// Verifier key of a witness, which signs cosignatures.
pub type WitnessKey = VerifierKey<WITNESS>;

impl<const TYPE: u8> VerifierKey<TYPE> {
    const EXPECTED: &'static str = match TYPE {
        LOG => "the verifier key of a log, such as example.com/log+530d903a+A…",
        _ => "the verifier key of a witness, such as example.com/witness+530d903a+B…",
    };

    /// Returns the name. That of a log is also the origin of its checkpoints.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the public key.
    pub(crate) const fn public_key(&self) -> &PublicKey {
        &self.key
    }

    fn id(&self) -> KeyId {
        let hash: [u8; 32] = Sha256::new()
            .chain_update(&self.name)
            .chain_update([b'\n', TYPE])
            .chain_update(self.key.as_bytes())
            .finalize()
            .into();
        let [a, b, c, d, ..] = hash;
        [a, b, c, d]
    }

    /// Reports whether a signature line claims to be by this key.
    pub(crate) fn is_named_by(&self, line: &SignatureLine) -> bool {
        line.name == self.name && line.key == self.id()
    }

    /// Reports whether a signature of a message is valid.
    pub(crate) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let Ok(signature) = Signature::from_slice(signature) else {
            return false;
        };
        VerificationKey::try_from(*self.key.as_bytes())
            .is_ok_and(|key| key.verify(&signature, message).is_ok())
    }
}

impl<const TYPE: u8> fmt::Display for VerifierKey<TYPE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = encode_base64(&[&[TYPE], &self.key.as_bytes()[..]].concat());
        write!(f, "{}+{}+{key}", self.name, encode_hex(&self.id()))
    }
}

impl<const TYPE: u8> FromStr for VerifierKey<TYPE> {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let decode = || {
            let (name, key) = decode_key(text, TYPE)?;
            let key = PublicKey::new(key);
            let decoded = Self { name, key };
            // The id in the text must fit the key.
            (key.check_strength().is_ok() && decoded.to_string() == text).then_some(decoded)
        };
        decode().ok_or_else(|| Malformed::new(Self::EXPECTED, text))
    }
}

/// Decodes the name and the key bytes of `name+id+base64(type, key)`, without the id.
fn decode_key(text: &str, signature_type: u8) -> Option<(String, [u8; 32])> {
    let mut parts = text.splitn(3, '+');
    let name = parts.next().filter(|name| is_key_name(name))?;
    let bytes = Zeroizing::new(decode_base64(parts.nth(1)?)?);
    let (found, key) = bytes.split_first()?;
    let key = key.try_into().ok()?;
    (*found == signature_type).then(|| (name.to_owned(), key))
}

/// Signing key of a log, with its name. Wiped from memory when dropped; never printed.
#[derive(Clone)]
pub struct LogSigningKey {
    name: String,
    key: SigningKey,
}

impl LogSigningKey {
    /// Derives the key of a new log from a seed, which must be unguessable. The log gets a name of
    /// its own, which contains a part of the public key.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        let key = SigningKey::from_bytes(seed);
        let digits = encode_hex(key.verifying_key().as_bytes());
        Self {
            name: format!("pyralog/{}", &digits[..NAME_DIGITS]),
            key,
        }
    }

    /// Returns the key that others need to verify checkpoints.
    pub fn verifier_key(&self) -> LogKey {
        LogKey {
            name: self.name.clone(),
            key: PublicKey::new(self.key.verifying_key().to_bytes()),
        }
    }

    /// Encodes the key for storage, in the format of Go's package `sumdb/note`.
    pub fn encode(&self) -> Zeroizing<String> {
        let seed = Zeroizing::new(self.key.to_bytes());
        let bytes = Zeroizing::new([&[LOG], &seed[..]].concat());
        let key = Zeroizing::new(encode_base64(&bytes));
        let id = encode_hex(&self.verifier_key().id());
        Zeroizing::new(format!("{SIGNING_KEY_START}{}+{id}+{}\n", self.name, *key))
    }

    /// Decodes a stored key.
    pub fn decode(text: &str) -> Result<Self, Malformed> {
        let decode = || {
            let (name, seed) = decode_key(text.strip_prefix(SIGNING_KEY_START)?.trim_end(), LOG)?;
            let key = SigningKey::from_bytes(&Zeroizing::new(seed));
            let decoded = Self { name, key };
            (*decoded.encode() == text).then_some(decoded)
        };
        // Do not repeat a secret in an error message.
        decode().ok_or_else(|| Malformed::new("the signing key of a log", "other text"))
    }

    /// Signs the text of a note.
    pub(crate) fn sign(&self, text: &str) -> SignatureLine {
        SignatureLine {
            name: self.name.clone(),
            key: self.verifier_key().id(),
            signature: self.key.sign(text.as_bytes()).to_bytes().to_vec(),
        }
    }
}

impl fmt::Debug for LogSigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LogSigningKey(of {})", self.verifier_key())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn example_of_the_note_specification_is_valid() {
        let key = "example.com/foo+530d903a+AekyeRrm56hApGFkyQR4ZCbV54Id2LKaANYcrnKv3U2k";
        let key: LogKey = key.parse().unwrap();
        let lines = "— example.com/foo Uw2QOkn8srV1yJGh2VYRlL1Tnagv1YEq6TfXppzi2ONncAlTgK7Ztg1ERYNZ\
                     XsYjOBH3mFXmRKuwHjG1Yu72IneyaQM=\n";
        let lines = SignatureLine::decode_all(lines).unwrap();
        assert!(key.is_named_by(&lines[0]));
        let text = "This is an example message.\n";
        assert!(key.has_signed(text.as_bytes(), &lines[0].signature));
        assert!(!key.has_signed(text.trim_end().as_bytes(), &lines[0].signature));
    }
}
