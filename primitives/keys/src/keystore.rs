//! Encrypted key file: one signing key protected by a password.
//!
//! JSON in the layout of EIP-2335, with its own format name. argon2id derives a key from
//! the password; XChaCha20-Poly1305 encrypts the seed with that key and authenticates the
//! whole header ([`Header`]): cost, salt, nonce, public key, path and identifier.
//!
//! Apart from the algorithms, one thing differs from EIP-2335: the checksum covers header
//! and ciphertext, but does not depend on the password. In EIP-2335 the checksum verifies
//! the password; here the cipher does. So damage is detected before a password is
//! requested, and any later failure means a wrong password.
//!
//! The password does not protect everything: anyone with the file can read the public
//! key, address, path and description, and can change the description.

mod cost;
mod description;
mod document;
mod error;
mod foreign;
mod header;
mod json;
mod uuid;

use chacha20poly1305::aead::inout::InOutBuf;
use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};
use pyralog_primitives::{Address, PublicKey, SecretKey};
use zeroize::Zeroizing;

pub use cost::{CostError, KdfCost, OutOfMemory};
pub use description::{Description, DescriptionError};
pub use error::{KeystoreError, UnlockError};
pub use foreign::ForeignFile;
pub use uuid::{Uuid, UuidError};

use crate::password::Password;
use crate::path::DerivationPath;
use header::{Header, NONCE_BYTES, SALT_BYTES};

const SEED_BYTES: usize = SecretKey::SEED_BYTES;
const TAG_BYTES: usize = 16;
const CIPHERTEXT_BYTES: usize = SEED_BYTES + TAG_BYTES;

/// Signing key encrypted with a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keystore {
    header: Header,
    ciphertext: [u8; CIPHERTEXT_BYTES],
    description: Description,
}

/// Encryption options.
#[derive(Clone, Debug)]
pub struct EncryptOptions {
    /// Derivation path of the key; `None` for a key that is not derived from a mnemonic.
    pub path: Option<DerivationPath>,
    /// User-supplied description. Readable and not authenticated.
    pub description: Description,
    /// Key derivation cost, which every password attempt pays.
    pub cost: KdfCost,
    /// Fresh randomness; must never be reused.
    pub randomness: EncryptRandomness,
}

/// Random part of a keystore: salt, nonce and identifier.
#[derive(Clone, Debug)]
pub struct EncryptRandomness {
    salt: [u8; SALT_BYTES],
    nonce: [u8; NONCE_BYTES],
    uuid: Uuid,
}

impl EncryptRandomness {
    /// Number of random bytes that a keystore needs.
    pub const BYTES: usize = SALT_BYTES + NONCE_BYTES + Uuid::BYTES;

    /// Splits fresh random bytes into salt, nonce and identifier.
    pub fn from_bytes(bytes: &[u8; Self::BYTES]) -> Self {
        let (mut salt, mut nonce, mut uuid) = ([0; SALT_BYTES], [0; NONCE_BYTES], [0; Uuid::BYTES]);
        salt.copy_from_slice(&bytes[..SALT_BYTES]);
        nonce.copy_from_slice(&bytes[SALT_BYTES..SALT_BYTES + NONCE_BYTES]);
        uuid.copy_from_slice(&bytes[SALT_BYTES + NONCE_BYTES..]);
        Self {
            salt,
            nonce,
            uuid: Uuid::from_random(uuid),
        }
    }
}

impl Keystore {
    /// Maximum size of a key file. A keystore has about 900 bytes; higher only lets an
    /// unrelated file use memory.
    pub const FILE_BYTES_MAX: usize = 16 * 1024;

    /// Encrypts a key. Time and memory depend on the key derivation cost.
    pub fn encrypt(
        secret: &SecretKey,
        password: &Password,
        options: EncryptOptions,
    ) -> Result<Self, OutOfMemory> {
        let header = Header {
            cost: options.cost,
            salt: options.randomness.salt,
            nonce: options.randomness.nonce,
            public_key: secret.public_key(),
            uuid: options.randomness.uuid,
            path: options.path,
        };
        let ciphertext = seal(&header, password, &secret.to_seed())?;
        Ok(Self {
            header,
            ciphertext,
            description: options.description,
        })
    }

    /// Decrypts the key. Time and memory depend on the key derivation cost.
    pub fn decrypt(&self, password: &Password) -> Result<SecretKey, UnlockError> {
        let mut seed = Zeroizing::new([0; SEED_BYTES]);
        seed.copy_from_slice(&self.ciphertext[..SEED_BYTES]);
        let mut tag = [0; TAG_BYTES];
        tag.copy_from_slice(&self.ciphertext[SEED_BYTES..]);
        cipher(&self.header, password)?
            .decrypt_inout_detached(
                &self.header.nonce.into(),
                &self.header.to_bytes(),
                InOutBuf::from(seed.as_mut_slice()),
                &tag.into(),
            )
            .map_err(|_| UnlockError::WrongPassword)?;
        let secret = SecretKey::from_seed(&seed);
        // Signing with a secret key under the public key of another one would leak the
        // secret, and the owner would not know which key it is.
        if secret.public_key() == self.header.public_key {
            Ok(secret)
        } else {
            Err(UnlockError::KeyMismatch {
                public_key: self.header.public_key,
                found: secret.public_key(),
            })
        }
    }

    /// Parses a key file. Strict: every field must be known, present, canonical and
    /// within its bounds, and the checksum must match.
    pub fn from_json(bytes: &[u8]) -> Result<Self, KeystoreError> {
        document::read(bytes)
    }

    /// Returns the key file as JSON.
    pub fn to_json(&self) -> String {
        document::write(self)
    }

    /// Returns the public key.
    pub fn public_key(&self) -> PublicKey {
        self.header.public_key
    }

    /// The address of the key.
    pub fn address(&self) -> Address {
        self.header.public_key.address()
    }

    /// Returns the derivation path, if the key is derived from a mnemonic.
    pub fn path(&self) -> Option<&DerivationPath> {
        self.header.path.as_ref()
    }

    /// Returns the identifier of this file. Each encryption creates a new one.
    pub fn uuid(&self) -> Uuid {
        self.header.uuid
    }

    /// Returns the key derivation cost.
    pub fn cost(&self) -> KdfCost {
        self.header.cost
    }

    /// Returns the user-supplied description. It is not authenticated.
    pub fn description(&self) -> &Description {
        &self.description
    }
}

/// Encrypts a seed: returns 32 bytes of ciphertext, then the tag.
fn seal(
    header: &Header,
    password: &Password,
    seed: &[u8; SEED_BYTES],
) -> Result<[u8; CIPHERTEXT_BYTES], OutOfMemory> {
    let mut body = Zeroizing::new(*seed);
    let tag = cipher(header, password)?
        .encrypt_inout_detached(
            &header.nonce.into(),
            &header.to_bytes(),
            InOutBuf::from(body.as_mut_slice()),
        )
        .expect("XChaCha20 encrypts far more than 32 bytes");
    let mut ciphertext = [0; CIPHERTEXT_BYTES];
    ciphertext[..SEED_BYTES].copy_from_slice(&*body);
    ciphertext[SEED_BYTES..].copy_from_slice(&tag);
    Ok(ciphertext)
}

fn cipher(header: &Header, password: &Password) -> Result<XChaCha20Poly1305, OutOfMemory> {
    let key = header.cost.derive_key(password, &header.salt)?;
    Ok(XChaCha20Poly1305::new((&*key).into()))
}

#[cfg(test)]
mod tests;
