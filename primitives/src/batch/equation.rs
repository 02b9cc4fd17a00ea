//! Verification equations of [ZIP-215](https://zips.z.cash/zip-0215), for decompressed public keys.
//!
//! `ed25519-zebra` has the same equations, but its batches accept only compressed keys. It remains
//! the reference: [`PublicKey::verify`] uses it, and the tests compare both on adversarial input.
//!
//! Notation: `A` is the public key, (`R`, `s`) the signature, `k` the challenge and `B`
//! the base point.

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity as _, VartimeMultiscalarMul as _};
use sha2::{Digest as _, Sha512};

use super::key_cache::KeyCache;
use crate::hash::Domain;
use crate::keys::{PublicKey, Signature};
use crate::sign_bytes::SignBytes;

/// Signature to verify. The message is hashed immediately and not stored.
#[derive(Clone, Debug)]
pub struct BatchItem {
    pub(super) signer: PublicKey,
    r: CompressedEdwardsY,
    s: [u8; 32],
    /// Challenge: SHA-512 of `R ‖ A ‖ message`, modulo the group order.
    k: Scalar,
}

impl BatchItem {
    /// Creates an item that checks whether `signature` is the signature of `signer` over
    /// `message`.
    pub fn new(signer: PublicKey, signature: Signature, message: &SignBytes) -> Self {
        let (&[r, s], []) = signature.as_bytes().as_chunks() else {
            unreachable!("a signature has two halves of 32 bytes");
        };
        let hash = Sha512::new()
            .chain_update(r)
            .chain_update(signer.as_bytes())
            .chain_update(message.as_bytes());
        Self {
            signer,
            r: CompressedEdwardsY(r),
            s,
            k: Scalar::from_hash(hash),
        }
    }

    /// Decodes `R` and `s`. Rejects a non-canonical `s`; accepts a non-canonical `R`.
    fn decode_signature(&self) -> Option<(EdwardsPoint, Scalar)> {
        let s = Scalar::from_canonical_bytes(self.s).into_option()?;
        Some((self.r.decompress()?, s))
    }

    /// Reports whether `8·(s·B − k·A − R)` is the identity.
    pub(super) fn is_valid(&self, keys: &mut KeyCache) -> bool {
        let Some(((r, s), a)) = self.decode_signature().zip(keys.decompress(self.signer)) else {
            return false;
        };
        let expected_r = EdwardsPoint::vartime_double_scalar_mul_basepoint(&self.k, &-a, &s);
        (expected_r - r).mul_by_cofactor().is_identity()
    }
}

/// Reports whether `8·Σ z·(R + k·A − s·B)` is the identity, with a [coefficient](coefficients) `z`
/// for each item.
pub(super) fn is_batch_valid(items: &[&BatchItem], keys: &mut KeyCache) -> bool {
    let mut terms: Vec<_> = items.iter().zip(coefficients(items)).collect();
    // Coalesce the `A` terms of signatures with the same key.
    terms.sort_unstable_by_key(|(item, _)| item.signer);
    let mut scalars = Vec::with_capacity(2 * items.len() + 1);
    let mut points = Vec::with_capacity(2 * items.len() + 1);
    let mut base_scalar = Scalar::ZERO;
    for group in terms.chunk_by(|(left, _), (right, _)| left.signer == right.signer) {
        let mut key_scalar = Scalar::ZERO;
        for (item, z) in group {
            let Some((r, s)) = item.decode_signature() else {
                return false;
            };
            base_scalar -= z * s;
            key_scalar += z * item.k;
            scalars.push(*z);
            points.push(r);
        }
        let Some(a) = keys.decompress(group[0].0.signer) else {
            return false;
        };
        scalars.push(key_scalar);
        points.push(a);
    }
    scalars.push(base_scalar);
    points.push(ED25519_BASEPOINT_POINT);
    let sum = EdwardsPoint::vartime_multiscalar_mul(&scalars, &points);
    sum.mul_by_cofactor().is_identity()
}

/// Derives a 128-bit coefficient for each item by hashing every `k` and `s` (Fiat–Shamir). `k` binds
/// `R`, `A` and the message.
pub(super) fn coefficients(items: &[&BatchItem]) -> Vec<Scalar> {
    let transcript = items.iter().map(|item| [item.k.to_bytes(), item.s]);
    let transcript: Vec<_> = transcript.collect();
    let mut hasher = Domain::SignatureBatch.hasher();
    hasher.update(transcript.as_flattened().as_flattened());
    let mut output = vec![[0; size_of::<u128>()]; items.len()];
    hasher.finish_stream().fill(output.as_flattened_mut());
    let to_scalar = |bytes| Scalar::from(u128::from_le_bytes(bytes));
    output.into_iter().map(to_scalar).collect()
}
