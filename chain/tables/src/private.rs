//! Private columns: values that only some members can read, behind commitments that all can verify.
//!
//! Each value has a random secret. The salt of its commitment and the key of its ciphertext derive from that
//! secret, which is encrypted to each reader by X25519. A key encrypts one message, so the nonce is zero.
//!
//! The commitment binds the key of the row and the column, so a value that is copied elsewhere does not
//! open. Nobody but its readers can check a ciphertext; one that does not open reads as NULL.

use borsh::{BorshDeserialize, BorshSerialize};
use chacha20poly1305::aead::Aead;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};
use pyralog_primitives::{Address, Domain, GenesisHash, Hash, SecretKey};
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};
use zeroize::Zeroizing;

use crate::state::encode;

/// Plaintexts are padded to a multiple of this length. Too low: the length tells numbers apart. Too high:
/// rows grow.
const PADDING_BYTES: usize = 64;
const NONCE: [u8; 12] = [0; 12];

/// Purpose of a derived secret or hash.
#[derive(Clone, Copy, BorshSerialize)]
pub(crate) enum Purpose {
    Reader,
    Ephemeral,
    Salt,
    Cipher,
    Wrap,
    Catalog,
    Vote,
}

pub(crate) fn derive(purpose: Purpose, input: &impl BorshSerialize) -> [u8; 32] {
    *Domain::DatabaseSecret
        .hash_encoded(&(purpose, input))
        .as_bytes()
}

/// X25519 key to which private values are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ReaderKey([u8; 32]);

/// Secret of an account that decrypts private values.
pub struct ReaderSecret {
    account: Address,
    secret: Zeroizing<[u8; 32]>,
}

/// Value of a private column.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct EncryptedValue {
    /// Salted hash of the value and its position.
    pub commitment: Hash,
    ephemeral: [u8; 32],
    /// Secret of the value, encrypted to each reader.
    readers: Vec<(Address, [u8; 32])>,
    ciphertext: Vec<u8>,
}

/// Opening of a commitment.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Disclosure {
    /// Position of the column.
    pub column: u16,
    /// Salt.
    pub salt: [u8; 32],
    /// Encoded value.
    pub cell: Vec<u8>,
}

impl Disclosure {
    /// Returns the commitment to the value in the row with this key.
    pub fn commitment(&self, key: &[u8]) -> Hash {
        Domain::PrivateValue.hash_encoded(&(self.salt, key, self.column, &self.cell))
    }
}

fn cipher(secret: &[u8; 32]) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new(&derive(Purpose::Cipher, secret).into())
}

/// Encrypts or decrypts the secret of a value for one reader.
fn wrap(secret: &[u8; 32], shared: [u8; 32], ephemeral: [u8; 32], reader: Address) -> [u8; 32] {
    let pad = derive(Purpose::Wrap, &(shared, ephemeral, reader));
    std::array::from_fn(|index| secret[index] ^ pad[index])
}

impl EncryptedValue {
    /// Iterates over the accounts for which the writer claims to have encrypted the value.
    pub fn readers(&self) -> impl Iterator<Item = Address> {
        self.readers.iter().map(|(account, _)| *account)
    }

    /// Encrypts the cell of a column in the row with this key. `secret` must be random.
    pub fn new(
        key: &[u8],
        column: u16,
        cell: &[u8],
        readers: &[(Address, ReaderKey)],
        secret: &[u8; 32],
    ) -> Self {
        let salt = derive(Purpose::Salt, secret);
        let mut plain = Zeroizing::new(encode(&cell));
        let padded_length = plain.len().next_multiple_of(PADDING_BYTES);
        plain.resize(padded_length, 0);
        let ephemeral_secret = derive(Purpose::Ephemeral, secret);
        let ephemeral = x25519(ephemeral_secret, X25519_BASEPOINT_BYTES);
        let readers = readers.iter().map(|(account, ReaderKey(public))| {
            (
                *account,
                wrap(
                    secret,
                    x25519(ephemeral_secret, *public),
                    ephemeral,
                    *account,
                ),
            )
        });
        let ciphertext = cipher(secret).encrypt(&NONCE.into(), plain.as_slice());
        Self {
            commitment: Disclosure {
                column,
                salt,
                cell: cell.to_vec(),
            }
            .commitment(key),
            ephemeral,
            readers: readers.collect(),
            ciphertext: ciphertext.expect("a cell is far below the limit of the cipher"),
        }
    }
}

impl ReaderKey {
    /// Reports whether anybody could decrypt what is encrypted to the key.
    pub(crate) fn has_small_order(self) -> bool {
        x25519([1; 32], self.0) == [0; 32]
    }
}

impl ReaderSecret {
    /// Derives the secret of an account for one database.
    pub fn derive(key: &SecretKey, genesis: GenesisHash, database: &str) -> Self {
        Self {
            account: key.public_key().address(),
            secret: Zeroizing::new(derive(
                Purpose::Reader,
                &(&*key.to_seed(), genesis, database),
            )),
        }
    }

    /// Returns the public key.
    pub fn public_key(&self) -> ReaderKey {
        ReaderKey(x25519(*self.secret, X25519_BASEPOINT_BYTES))
    }

    /// Decrypts a value; `None` if it is not for this account, or does not match its commitment.
    pub fn open(&self, key: &[u8], column: u16, value: &EncryptedValue) -> Option<Disclosure> {
        let (_, wrapped) = value
            .readers
            .iter()
            .find(|(reader, _)| *reader == self.account)?;
        let shared = x25519(*self.secret, value.ephemeral);
        let secret = Zeroizing::new(wrap(wrapped, shared, value.ephemeral, self.account));
        let plain = cipher(&secret)
            .decrypt(&NONCE.into(), value.ciphertext.as_slice())
            .ok()?;
        let disclosure = Disclosure {
            column,
            salt: derive(Purpose::Salt, &*secret),
            cell: Vec::deserialize(&mut plain.as_slice()).ok()?,
        };
        (disclosure.commitment(key) == value.commitment).then_some(disclosure)
    }
}
