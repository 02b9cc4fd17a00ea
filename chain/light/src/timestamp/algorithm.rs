//! Hash and signature algorithms that timestamps may use.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use rsa::pkcs1::DecodeRsaPublicKey;
use rsa::traits::PublicKeyParts;
use rsa::{Pkcs1v15Sign, PublicKey};
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use sha2::{Digest, Sha256, Sha384, Sha512};
use x509_cert::der::asn1::ObjectIdentifier;

use crate::timestamp::error::TimestampError;

/// Minimum length of an RSA key. Too low: the key can be broken.
const RSA_KEY_BYTES_MIN: usize = 2048 / 8;

/// Hash algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HashAlgorithm {
    Sha256,
    Sha384,
    Sha512,
}

impl HashAlgorithm {
    const ALL: [Self; 3] = [Self::Sha256, Self::Sha384, Self::Sha512];

    pub(crate) const fn oid(self) -> ObjectIdentifier {
        match self {
            Self::Sha256 => ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.1"),
            Self::Sha384 => ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.2"),
            Self::Sha512 => ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.3"),
        }
    }

    pub(crate) fn from_oid(oid: ObjectIdentifier) -> Result<Self, TimestampError> {
        let algorithm = Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.oid() == oid);
        algorithm.ok_or(TimestampError::UnsupportedAlgorithm(oid))
    }

    pub(crate) fn hash(self, data: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(data).to_vec(),
            Self::Sha384 => Sha384::digest(data).to_vec(),
            Self::Sha512 => Sha512::digest(data).to_vec(),
        }
    }
}

/// Reports whether [`SignatureAlgorithm`] has an algorithm, which a signature names with or without
/// its hash algorithm.
pub(crate) fn is_supported_signature(oid: ObjectIdentifier) -> bool {
    const OIDS: [ObjectIdentifier; 7] = [
        // RSA with PKCS #1 v1.5: any hash, SHA-256, SHA-384 and SHA-512.
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1"),
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.11"),
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.12"),
        ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.13"),
        // ECDSA with SHA-256, SHA-384 and SHA-512.
        ObjectIdentifier::new_unwrap("1.2.840.10045.4.3.2"),
        ObjectIdentifier::new_unwrap("1.2.840.10045.4.3.3"),
        ObjectIdentifier::new_unwrap("1.2.840.10045.4.3.4"),
    ];
    OIDS.contains(&oid)
}

/// Signature algorithm for a kind of key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SignatureAlgorithm {
    key: KeyKind,
    hash: HashAlgorithm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyKind {
    Rsa,
    P256,
    P384,
}

const fn algorithm(key: KeyKind, hash: HashAlgorithm) -> SignatureAlgorithm {
    SignatureAlgorithm { key, hash }
}

/// All supported algorithms.
pub(crate) const SIGNATURE_ALGORITHMS: &[&dyn SignatureVerificationAlgorithm] = &[
    &algorithm(KeyKind::Rsa, HashAlgorithm::Sha256),
    &algorithm(KeyKind::Rsa, HashAlgorithm::Sha384),
    &algorithm(KeyKind::Rsa, HashAlgorithm::Sha512),
    &algorithm(KeyKind::P256, HashAlgorithm::Sha256),
    &algorithm(KeyKind::P256, HashAlgorithm::Sha384),
    &algorithm(KeyKind::P256, HashAlgorithm::Sha512),
    &algorithm(KeyKind::P384, HashAlgorithm::Sha256),
    &algorithm(KeyKind::P384, HashAlgorithm::Sha384),
    &algorithm(KeyKind::P384, HashAlgorithm::Sha512),
];

impl SignatureAlgorithm {
    /// Returns the algorithms that sign this hash, one for each kind of key.
    pub(crate) fn with_hash(hash: HashAlgorithm) -> [Self; 3] {
        [KeyKind::Rsa, KeyKind::P256, KeyKind::P384].map(|key| algorithm(key, hash))
    }
}

impl SignatureVerificationAlgorithm for SignatureAlgorithm {
    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.key {
            KeyKind::Rsa => alg_id::RSA_ENCRYPTION,
            KeyKind::P256 => alg_id::ECDSA_P256,
            KeyKind::P384 => alg_id::ECDSA_P384,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match (self.key, self.hash) {
            (KeyKind::Rsa, HashAlgorithm::Sha256) => alg_id::RSA_PKCS1_SHA256,
            (KeyKind::Rsa, HashAlgorithm::Sha384) => alg_id::RSA_PKCS1_SHA384,
            (KeyKind::Rsa, HashAlgorithm::Sha512) => alg_id::RSA_PKCS1_SHA512,
            (_, HashAlgorithm::Sha256) => alg_id::ECDSA_SHA256,
            (_, HashAlgorithm::Sha384) => alg_id::ECDSA_SHA384,
            (_, HashAlgorithm::Sha512) => alg_id::ECDSA_SHA512,
        }
    }

    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = self.hash.hash(message);
        let is_valid = match self.key {
            KeyKind::Rsa => verify_rsa(public_key, self.hash, &hash, signature),
            KeyKind::P256 => {
                let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(public_key);
                let signature = p256::ecdsa::Signature::from_der(signature);
                key.is_ok_and(|key| {
                    signature.is_ok_and(|it| key.verify_prehash(&hash, &it).is_ok())
                })
            }
            KeyKind::P384 => {
                let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(public_key);
                let signature = p384::ecdsa::Signature::from_der(signature);
                key.is_ok_and(|key| {
                    signature.is_ok_and(|it| key.verify_prehash(&hash, &it).is_ok())
                })
            }
        };
        is_valid.then_some(()).ok_or(InvalidSignature)
    }
}

fn verify_rsa(public_key: &[u8], algorithm: HashAlgorithm, hash: &[u8], signature: &[u8]) -> bool {
    let scheme = match algorithm {
        HashAlgorithm::Sha256 => Pkcs1v15Sign::new::<Sha256>(),
        HashAlgorithm::Sha384 => Pkcs1v15Sign::new::<Sha384>(),
        HashAlgorithm::Sha512 => Pkcs1v15Sign::new::<Sha512>(),
    };
    // The library rejects keys of more than 4096 bits, and large exponents.
    let key = PublicKey::from_pkcs1_der(public_key);
    key.is_ok_and(|key| {
        key.size() >= RSA_KEY_BYTES_MIN && key.verify(scheme, hash, signature).is_ok()
    })
}
