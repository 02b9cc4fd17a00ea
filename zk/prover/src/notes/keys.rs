//! Wallet keys: the spending key, the viewing key and the address.

use std::fmt;
use std::str::FromStr;

use ark_bn254::Fr;
use ark_ff::PrimeField;
use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32m, Hrp};
use pyralog_primitives::{Domain, Hash, SecretKey};
use pyralog_zk::transfer::NoteHasher;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::notes::field::{FIELD_ELEMENT_BYTES, decode_field_element, encode_field_element};

/// Length of an address in bytes: the owner, then the encryption key.
pub const ADDRESS_BYTES: usize = FIELD_ELEMENT_BYTES + 32;

/// Wallet seed: 32 random bytes from which all keys of the wallet are derived.
#[derive(Clone, Zeroize, ZeroizeOnDrop)]
pub struct WalletSeed([u8; 32]);

impl WalletSeed {
    /// Creates a seed from its bytes.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Derives the seed from the key of an account, so one recovery phrase restores both. Nobody can
    /// link the shielded address to the account without the key.
    pub fn from_account_key(key: &SecretKey) -> Self {
        Self(*Domain::WalletSeed.hash(&*key.to_seed()).as_bytes())
    }
}

/// All keys of a wallet. `Debug` output contains no secrets.
#[derive(ZeroizeOnDrop)]
pub struct Keys {
    spending_key: Fr,
    viewing_key: IncomingViewingKey,
}

/// Viewing key: reveals incoming notes and their amounts. `Debug` output does not contain
/// it.
#[derive(Clone, ZeroizeOnDrop)]
pub struct IncomingViewingKey {
    secret: [u8; 32],
    #[zeroize(skip)]
    address: ShieldedAddress,
}

/// Address that can receive notes. Observers cannot link two payments to the same
/// address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShieldedAddress {
    owner: Fr,
    key: [u8; 32],
}

/// Error from decoding an address. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The owner is not canonical: another encoding exists for it.
    #[error("the owner of the address is not below the order of the field")]
    NotCanonical,
    /// The key has small order, so anybody could decrypt notes sent to it.
    #[error("the public key of the address has small order")]
    WeakKey,
    /// The text is mistyped, or is not a shielded address.
    #[error("not a shielded address (pyrz1…), or a character is wrong, missing or extra")]
    Malformed,
}

/// Error for a text that is not a viewing key. It does not contain the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a viewing key (pyrview1…), or a character is wrong, missing or extra")]
pub struct ViewingKeyError;

impl Keys {
    /// Derives the keys from a seed.
    pub fn new(seed: &WalletSeed) -> Self {
        let spending = Fr::from_le_bytes_mod_order(
            // Twice the bits of the field order, so that the reduced value is uniform.
            [derive_secret(seed, 0), derive_secret(seed, 1)]
                .map(|part| *part.as_bytes())
                .as_flattened(),
        );
        let secret = *derive_secret(seed, 2).as_bytes();
        let address = ShieldedAddress {
            owner: NoteHasher::default().owner(spending),
            key: x25519(secret, X25519_BASEPOINT_BYTES),
        };
        Self {
            spending_key: spending,
            viewing_key: IncomingViewingKey { secret, address },
        }
    }

    /// Returns the viewing key.
    pub const fn viewing_key(&self) -> &IncomingViewingKey {
        &self.viewing_key
    }

    pub(crate) const fn spending_key(&self) -> Fr {
        self.spending_key
    }
}

impl IncomingViewingKey {
    const PREFIX: &str = "pyrview";

    /// Returns the address that receives notes for this key.
    pub const fn address(&self) -> &ShieldedAddress {
        &self.address
    }

    /// Returns the key as bech32m text: the owner, then the decryption key.
    pub fn to_text(&self) -> Zeroizing<String> {
        let mut bytes = Zeroizing::new(self.address.encode());
        bytes[FIELD_ELEMENT_BYTES..].copy_from_slice(&self.secret);
        Zeroizing::new(encode_text(Self::PREFIX, &bytes))
    }

    pub(crate) fn shared_secret(&self, public: [u8; 32]) -> Option<[u8; 32]> {
        shared_secret(self.secret, public)
    }
}

impl ShieldedAddress {
    /// Human-readable part of the bech32m text, before the separator `1`.
    pub const PREFIX: &str = "pyrz";

    /// Decodes an address.
    pub fn decode(bytes: &[u8; ADDRESS_BYTES]) -> Result<Self, AddressError> {
        let (owner, key) = bytes.split_first_chunk().expect("it is longer");
        let owner = decode_field_element(owner).ok_or(AddressError::NotCanonical)?;
        let key = key.try_into().expect("32 bytes are left");
        // Any secret detects a point of small order.
        shared_secret([1; 32], key).ok_or(AddressError::WeakKey)?;
        Ok(Self { owner, key })
    }

    /// Encodes the address.
    pub fn encode(&self) -> [u8; ADDRESS_BYTES] {
        let mut bytes = [0; ADDRESS_BYTES];
        bytes[..FIELD_ELEMENT_BYTES].copy_from_slice(&encode_field_element(self.owner));
        bytes[FIELD_ELEMENT_BYTES..].copy_from_slice(&self.key);
        bytes
    }

    /// Returns the owner to whom notes are committed.
    pub const fn owner(&self) -> Fr {
        self.owner
    }

    pub(crate) const fn key(&self) -> [u8; 32] {
        self.key
    }
}

impl fmt::Display for ShieldedAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode_text(Self::PREFIX, &self.encode()))
    }
}

impl FromStr for ShieldedAddress {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Self::decode(&*decode_text(Self::PREFIX, text).ok_or(AddressError::Malformed)?)
    }
}

impl FromStr for IncomingViewingKey {
    type Err = ViewingKeyError;

    fn from_str(text: &str) -> Result<Self, ViewingKeyError> {
        let bytes = decode_text(Self::PREFIX, text).ok_or(ViewingKeyError)?;
        let (owner, secret) = bytes
            .split_first_chunk()
            .expect("64 bytes contain a field element");
        let secret = secret.try_into().expect("32 bytes are left");
        let address = ShieldedAddress {
            owner: decode_field_element(owner).ok_or(ViewingKeyError)?,
            key: x25519(secret, X25519_BASEPOINT_BYTES),
        };
        Ok(Self { secret, address })
    }
}

fn encode_text(prefix: &str, bytes: &[u8; ADDRESS_BYTES]) -> String {
    let text = bech32::encode::<Bech32m>(Hrp::parse_unchecked(prefix), bytes);
    text.expect("bech32m can hold 1,023 characters")
}

fn decode_text(prefix: &str, text: &str) -> Option<Zeroizing<[u8; ADDRESS_BYTES]>> {
    let parsed = CheckedHrpstring::new::<Bech32m>(text).ok()?;
    let bytes = Zeroizing::new(parsed.byte_iter().collect::<Vec<u8>>());
    let bytes = Zeroizing::new(bytes.as_slice().try_into().ok()?);
    // Rejects other prefixes, upper case and non-zero padding.
    (*Zeroizing::new(encode_text(prefix, &bytes)) == text).then_some(bytes)
}

/// Computes the X25519 shared secret. Returns `None` if the public key has small order,
/// because anybody could then compute the secret.
pub(crate) fn shared_secret(secret: [u8; 32], public: [u8; 32]) -> Option<[u8; 32]> {
    let shared = x25519(secret, public);
    (shared != [0; 32]).then_some(shared)
}

fn derive_secret(seed: &WalletSeed, number: u8) -> Hash {
    let mut hasher = Domain::NoteSecret.hasher();
    hasher.update(&seed.0).update(&[number]).finish()
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys").finish_non_exhaustive()
    }
}

impl fmt::Debug for IncomingViewingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IncomingViewingKey").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(seed: u8) -> Keys {
        Keys::new(&WalletSeed::new([seed; 32]))
    }

    #[test]
    fn each_seed_has_its_own_address() {
        let address = *keys(1).viewing_key().address();
        assert_eq!(*keys(1).viewing_key().address(), address);
        assert_ne!(*keys(2).viewing_key().address(), address);
        assert_eq!(ShieldedAddress::decode(&address.encode()), Ok(address));
    }

    #[test]
    fn address_and_viewing_key_round_trip_as_text_and_are_not_interchangeable() {
        let keys = keys(1);
        let (key, address) = (keys.viewing_key(), *keys.viewing_key().address());
        assert_eq!(address.to_string().parse(), Ok(address));
        let parsed: IncomingViewingKey = key.to_text().parse().unwrap();
        assert_eq!((parsed.secret, parsed.address), (key.secret, address));
        assert!(address.to_string().parse::<IncomingViewingKey>().is_err());
        let (text, upper) = (address.to_string(), address.to_string().to_uppercase());
        for other in [&*key.to_text(), &upper, &text[..text.len() - 1]] {
            assert_eq!(
                other.parse::<ShieldedAddress>(),
                Err(AddressError::Malformed)
            );
        }
    }

    #[test]
    fn address_with_small_order_key_is_rejected() {
        let mut bytes = keys(1).viewing_key().address().encode();
        bytes[FIELD_ELEMENT_BYTES..].fill(0);
        let refused = ShieldedAddress::decode(&bytes);
        assert_eq!(refused, Err(AddressError::WeakKey));
        bytes.fill(255);
        let refused = ShieldedAddress::decode(&bytes);
        assert_eq!(refused, Err(AddressError::NotCanonical));
    }

    #[test]
    fn debug_output_hides_keys() {
        let keys = keys(1);
        assert_eq!(format!("{keys:?}"), "Keys { .. }");
        assert_eq!(
            format!("{:?}", keys.viewing_key()),
            "IncomingViewingKey { .. }"
        );
    }

    #[test]
    fn shared_secrets_match_rfc_7748() {
        // Section 6.1.
        let hex = |text: &str| -> [u8; 32] {
            pyralog_primitives::text::decode_hex(text)
                .unwrap()
                .try_into()
                .unwrap()
        };
        let secret = hex("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
        let public = hex("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a");
        let expected = hex("4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742");
        assert_eq!(shared_secret(secret, public), Some(expected));
        let mut flipped = public;
        flipped[0] ^= 1;
        assert_ne!(shared_secret(secret, flipped), Some(expected));
    }
}
