//! Notes encrypted to their owner.
//!
//! ```text
//! ephemeral public key 32 │ ciphertext of amount 8 and blinding 32 │ tag 16
//! ```
//!
//! The encryption key is a hash over the shared secret, both public keys and the note
//! commitment. The nonce is zero: each note has a fresh ephemeral secret, so no
//! encryption key is used twice. The key binds the commitment, so a ciphertext does not
//! decrypt next to another commitment.

use chacha20poly1305::aead::Aead;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};
use pyralog_primitives::Domain;
use pyralog_primitives::zk::{NoteCiphertext, ShieldedOutput};
use pyralog_zk::groth16::{decode_field, encode_field};
use pyralog_zk::transfer::{Note, NoteHasher, Units};
use rand_core::CryptoRng;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};
use zeroize::Zeroizing;

use ark_bn254::Fr;

use crate::notes::field::{FIELD_ELEMENT_BYTES, decode_field_element, encode_field_element};
use crate::notes::keys::{IncomingViewingKey, ShieldedAddress, shared_secret};

const KEY_BYTES: usize = 32;
const AMOUNT_BYTES: usize = 8;
const PLAIN_BYTES: usize = AMOUNT_BYTES + FIELD_ELEMENT_BYTES;
const TAG_BYTES: usize = 16;

const _: () = assert!(NoteCiphertext::BYTES == KEY_BYTES + PLAIN_BYTES + TAG_BYTES);

/// Error for an address whose key has small order. The creator of the address is at
/// fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the public key of the address has small order: anybody could decrypt the note")]
pub struct EncryptError;

/// Commits to a note, and encrypts its amount and blinding to the owner of the address.
pub fn encrypt_note(
    to: &ShieldedAddress,
    amount: Units,
    blinding: Fr,
    rng: &mut impl CryptoRng,
) -> Result<ShieldedOutput, EncryptError> {
    let owner = to.owner();
    let commitment = NoteHasher::default().commitment(&Note {
        owner,
        amount,
        blinding,
    });
    let mut secret = Zeroizing::new([0; KEY_BYTES]);
    rng.fill_bytes(secret.as_mut_slice());
    let public = x25519(*secret, X25519_BASEPOINT_BYTES);
    let shared = Zeroizing::new(shared_secret(*secret, to.key()).ok_or(EncryptError)?);
    let mut plain = Zeroizing::new([0; PLAIN_BYTES]);
    plain[..AMOUNT_BYTES].copy_from_slice(&amount.get().to_le_bytes());
    plain[AMOUNT_BYTES..].copy_from_slice(&encode_field_element(blinding));
    let sealed = derive_cipher(&shared, public, to.key(), commitment)
        .encrypt(&NONCE.into(), plain.as_slice())
        .expect("40 bytes are far below the cipher's limit");
    let mut bytes = [0; NoteCiphertext::BYTES];
    bytes[..KEY_BYTES].copy_from_slice(&public);
    bytes[KEY_BYTES..].copy_from_slice(&sealed);
    Ok(ShieldedOutput {
        commitment: encode_field(commitment),
        ciphertext: NoteCiphertext::new(bytes),
    })
}

/// Decrypts a note. Returns `None` if it is for another key or has another commitment.
pub fn decrypt_note(key: &IncomingViewingKey, output: &ShieldedOutput) -> Option<Note> {
    let commitment = decode_field(output.commitment).ok()?;
    let (public, sealed) = output.ciphertext.as_bytes().split_first_chunk()?;
    let shared = Zeroizing::new(key.shared_secret(*public)?);
    let own = key.address().key();
    let cipher = derive_cipher(&shared, *public, own, commitment);
    let plain = Zeroizing::new(cipher.decrypt(&NONCE.into(), sealed).ok()?);
    let (amount, blinding) = plain.split_first_chunk::<AMOUNT_BYTES>()?;
    let note = Note {
        owner: key.address().owner(),
        amount: Units::new(u64::from_le_bytes(*amount)),
        blinding: decode_field_element(blinding.try_into().ok()?)?,
    };
    // A sender can encrypt any amount; only the commitment in the tree counts.
    (NoteHasher::default().commitment(&note) == commitment).then_some(note)
}

const NONCE: [u8; 12] = [0; 12];

fn derive_cipher(
    shared: &[u8; 32],
    public: [u8; 32],
    to: [u8; 32],
    commitment: Fr,
) -> ChaCha20Poly1305 {
    let mut hasher = Domain::NoteCipher.hasher();
    hasher
        .update(shared)
        .update(&public)
        .update(&to)
        .update(&encode_field_element(commitment));
    let key = Zeroizing::new(*hasher.finish().as_bytes());
    ChaCha20Poly1305::new(
        key.as_slice()
            .try_into()
            .expect("a hash has the length of a key"),
    )
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::SeedableRng;

    use super::*;
    use crate::notes::keys::{Keys, WalletSeed};

    fn keys(seed: u8) -> Keys {
        Keys::new(&WalletSeed::new([seed; 32]))
    }

    fn encrypted(keys: &Keys) -> (ShieldedOutput, Note) {
        let address = keys.viewing_key().address();
        let note = Note {
            owner: address.owner(),
            amount: Units::new(7),
            blinding: Fr::from(8),
        };
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let output = encrypt_note(address, note.amount, note.blinding, &mut rng);
        (output.unwrap(), note)
    }

    #[test]
    fn only_the_owner_can_decrypt_a_note() {
        let [keys, other] = [1, 2].map(keys);
        let (mut output, note) = encrypted(&keys);
        assert_eq!(decrypt_note(keys.viewing_key(), &output), Some(note));
        assert_eq!(decrypt_note(other.viewing_key(), &output), None);
        output.commitment = encode_field(Fr::from(1));
        assert_eq!(decrypt_note(keys.viewing_key(), &output), None);
    }

    #[test]
    fn note_with_flipped_bit_does_not_decrypt() {
        let keys = keys(1);
        let (output, _) = encrypted(&keys);
        for bit in 0..8 * NoteCiphertext::BYTES {
            let mut bytes = *output.ciphertext.as_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let ciphertext = NoteCiphertext::new(bytes);
            let flipped = ShieldedOutput {
                ciphertext,
                ..output
            };
            // RFC 7748 ignores the highest bit of a key; the hash includes it.
            assert_eq!(decrypt_note(keys.viewing_key(), &flipped), None, "{bit}");
        }
    }

    #[test]
    fn amount_that_differs_from_commitment_is_rejected() {
        // The sender encrypts another amount than the committed one.
        let keys = keys(1);
        let (_, note) = encrypted(&keys);
        let real = Note {
            amount: Units::new(1),
            ..note
        };
        let real = NoteHasher::default().commitment(&real);
        let public = x25519([9; 32], X25519_BASEPOINT_BYTES);
        let to = keys.viewing_key().address().key();
        let shared = shared_secret([9; 32], to).unwrap();
        let mut plain = 7u64.to_le_bytes().to_vec();
        plain.extend(encode_field_element(note.blinding));
        let cipher = derive_cipher(&shared, public, to, real);
        let mut bytes = public.to_vec();
        bytes.extend(cipher.encrypt(&NONCE.into(), plain.as_slice()).unwrap());
        let lie = ShieldedOutput {
            commitment: encode_field(real),
            ciphertext: NoteCiphertext::new(bytes.try_into().unwrap()),
        };
        assert_eq!(decrypt_note(keys.viewing_key(), &lie), None);
    }
}
