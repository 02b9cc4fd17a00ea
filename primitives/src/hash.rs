//! Hashes with domain separation.
//!
//! Every hash is BLAKE3 in key-derivation mode, with a context string that names the
//! purpose. Two purposes therefore never produce the same hash from the same bytes, and
//! no prefix byte is needed: a Merkle node stays 64 bytes, which is one compression.
//!
//! Invariant: a released context string never changes its meaning.

use std::sync::LazyLock;

use blake3::hazmat::{ContextKey, HasherExt, hash_derive_key_context};
use borsh::BorshSerialize;

use crate::text::{fixed_bytes, text_as_hex};

fixed_bytes!(
    /// A 32-byte BLAKE3 hash.
    Hash(32)
);
text_as_hex!(Hash);

impl Hash {
    /// All zeros: no value, such as an empty subtree.
    pub const ZERO: Self = Self([0; Self::BYTES]);
}

/// Purpose of a hash (domain separation).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(usize)]
pub enum Domain {
    /// A public key, hashed to an address.
    Address,
    /// A genesis document.
    Genesis,
    /// The parameters in force.
    Parameters,
    /// A transaction body, hashed to the transaction id.
    TransactionBody,
    /// A transaction id with its signature.
    SignedTransaction,
    /// A block header, hashed to the block id.
    Header,
    /// A finality certificate.
    Certificate,
    /// A leaf of an append-only Merkle tree.
    MerkleLeaf,
    /// An inner node of an append-only Merkle tree.
    MerkleNode,
    /// The commitment to an append-only Merkle tree: its root and leaf count.
    MerkleRoot,
    /// A key of the state tree.
    StateKey,
    /// A value of the state tree.
    StateValue,
    /// A leaf of the state tree.
    StateLeaf,
    /// An inner node of the state tree.
    StateNode,
    /// The coefficients of a signature batch.
    SignatureBatch,
    /// The data and secret of the server that authenticate a proof-of-work challenge.
    WorkChallenge,
    /// All data that a proof-of-work puzzle is bound to.
    WorkSeed,
    /// The seed of a proof-of-work puzzle with a candidate solution.
    WorkPuzzle,
    /// The result of a time-lock puzzle, hashed to an encryption key.
    TimeLock,
    /// A verifying key of a proof system.
    VerifyingKey,
    /// A statement of the proof registry, with its options and limits.
    Statement,
    /// The coefficients of a batch of proofs.
    ProofBatch,
    /// The seed of an attestation key, expanded to its secrets.
    AttestationKey,
    /// The nonce of an attestation.
    AttestationNonce,
    /// A block and its network: the message that an attestation key signs.
    AttestedBlock,
    /// The seed of a shielded wallet, expanded to its secrets.
    NoteSecret,
    /// A shared secret, hashed to the encryption key of a note.
    NoteCipher,
    /// All data bound to a shielded transfer.
    TransferBound,
    /// All data bound to a proof about a sealed bid.
    BidBound,
    /// The constraints of a circuit.
    Circuit,
    /// A public seed of insecure development keys, for which anyone can forge proofs.
    UnsafeSetup,
    /// The random bytes of a command, expanded to the secret of a database record.
    RecordSecret,
    /// The secret of a database record, expanded to the salts of its fields.
    RecordSalt,
    /// A field of a database record with its salt.
    RecordField,
    /// A long column value of a database record.
    RecordValue,
    /// The schema of a table.
    Schema,
    /// A database command, to recognize its repetition.
    DatabaseCommand,
    /// A statement id with the public inputs of a proof.
    Claim,
    /// The secret key of an account, hashed to the seed of its shielded wallet.
    WalletSeed,
    /// A link of the hash chain over all shielded actions.
    ShieldedActions,
    /// The network, rollup and recipient of a rollup transaction.
    RollupContext,
    /// The secret key of an account, hashed to the seed of its key in a SNARK rollup.
    RollupSeed,
    /// The auction and the bidder of a sealed bid.
    BidContext,
    /// The secret key of an account, expanded to the secrets of a sealed bid.
    BidSecret,
    /// The salt and the block of a storage challenge, hashed to its seed.
    StorageSeed,
    /// The seed of a storage challenge, expanded to its samples.
    StorageSample,
    /// A header without its nonce or signature.
    UnsealedHeader,
    /// The hash of an unsealed header with a nonce: the work hash of a block.
    BlockWork,
    /// A secret or a transaction id, expanded to keys, salts and random bytes of a shared database.
    DatabaseSecret,
    /// The salt, the position and the value of a private column.
    PrivateValue,
    /// The attestations in a block.
    QuorumLink,
}

impl Domain {
    const ALL: [Self; 51] = [
        Self::Address,
        Self::Genesis,
        Self::Parameters,
        Self::TransactionBody,
        Self::SignedTransaction,
        Self::Header,
        Self::Certificate,
        Self::MerkleLeaf,
        Self::MerkleNode,
        Self::MerkleRoot,
        Self::StateKey,
        Self::StateValue,
        Self::StateLeaf,
        Self::StateNode,
        Self::SignatureBatch,
        Self::WorkChallenge,
        Self::WorkSeed,
        Self::WorkPuzzle,
        Self::TimeLock,
        Self::VerifyingKey,
        Self::Statement,
        Self::ProofBatch,
        Self::AttestationKey,
        Self::AttestationNonce,
        Self::AttestedBlock,
        Self::NoteSecret,
        Self::NoteCipher,
        Self::TransferBound,
        Self::BidBound,
        Self::Circuit,
        Self::UnsafeSetup,
        Self::RecordSecret,
        Self::RecordSalt,
        Self::RecordField,
        Self::RecordValue,
        Self::Schema,
        Self::DatabaseCommand,
        Self::Claim,
        Self::WalletSeed,
        Self::ShieldedActions,
        Self::RollupContext,
        Self::RollupSeed,
        Self::BidContext,
        Self::BidSecret,
        Self::StorageSeed,
        Self::StorageSample,
        Self::UnsealedHeader,
        Self::BlockWork,
        Self::DatabaseSecret,
        Self::PrivateValue,
        Self::QuorumLink,
    ];

    /// Returns the context string for BLAKE3 key derivation.
    pub const fn context(self) -> &'static str {
        match self {
            Self::Address => "pyralog 2026-11-21 address v1",
            Self::Genesis => "pyralog 2026-11-21 genesis v1",
            Self::Parameters => "pyralog 2026-11-21 parameters v1",
            Self::TransactionBody => "pyralog 2026-11-21 transaction body v1",
            Self::SignedTransaction => "pyralog 2026-11-21 signed transaction v1",
            Self::Header => "pyralog 2026-11-21 header v1",
            Self::Certificate => "pyralog 2026-11-21 certificate v1",
            Self::MerkleLeaf => "pyralog 2026-11-21 merkle leaf v1",
            Self::MerkleNode => "pyralog 2026-11-21 merkle node v1",
            Self::MerkleRoot => "pyralog 2026-11-21 merkle root v1",
            Self::StateKey => "pyralog 2026-11-21 state key v1",
            Self::StateValue => "pyralog 2026-11-21 state value v1",
            Self::StateLeaf => "pyralog 2026-11-21 state leaf v1",
            Self::StateNode => "pyralog 2026-11-21 state node v1",
            Self::SignatureBatch => "pyralog 2026-11-21 signature batch v1",
            Self::WorkChallenge => "pyralog 2026-11-30 work challenge v1",
            Self::WorkSeed => "pyralog 2026-11-30 work seed v1",
            Self::WorkPuzzle => "pyralog 2026-11-30 work puzzle v1",
            Self::TimeLock => "pyralog 2026-11-30 time lock v1",
            Self::VerifyingKey => "pyralog 2026-11-30 verifying key v1",
            Self::Statement => "pyralog 2026-11-30 statement v1",
            Self::ProofBatch => "pyralog 2026-11-30 proof batch v1",
            Self::AttestationKey => "pyralog 2026-11-30 attestation key v1",
            Self::AttestationNonce => "pyralog 2026-11-30 attestation nonce v1",
            Self::AttestedBlock => "pyralog 2026-11-30 attested block v1",
            Self::NoteSecret => "pyralog 2026-11-30 note secret v1",
            Self::NoteCipher => "pyralog 2026-11-30 note cipher v1",
            Self::TransferBound => "pyralog 2026-11-30 transfer bound v1",
            Self::BidBound => "pyralog 2026-11-30 bid bound v1",
            Self::Circuit => "pyralog 2026-11-30 circuit v1",
            Self::UnsafeSetup => "pyralog 2026-11-30 unsafe setup v1",
            Self::RecordSecret => "pyralog 2026-12-18 record secret v1",
            Self::RecordSalt => "pyralog 2026-12-18 record salt v1",
            Self::RecordField => "pyralog 2026-12-18 record field v1",
            Self::RecordValue => "pyralog 2026-12-18 record value v1",
            Self::Schema => "pyralog 2026-12-18 schema v1",
            Self::DatabaseCommand => "pyralog 2026-12-23 database command v1",
            Self::Claim => "pyralog 2026-12-26 claim v1",
            Self::WalletSeed => "pyralog 2026-12-26 wallet seed v1",
            Self::ShieldedActions => "pyralog 2026-12-26 shielded actions v1",
            Self::RollupContext => "pyralog 2026-12-26 rollup context v1",
            Self::RollupSeed => "pyralog 2026-12-26 rollup seed v1",
            Self::BidContext => "pyralog 2026-12-26 bid context v1",
            Self::BidSecret => "pyralog 2026-12-26 bid secret v1",
            Self::StorageSeed => "pyralog 2026-12-26 storage seed v1",
            Self::StorageSample => "pyralog 2026-12-26 storage sample v1",
            Self::UnsealedHeader => "pyralog 2026-12-26 unsealed header v1",
            Self::QuorumLink => "pyralog 2026-12-30 quorum link v1",
            Self::BlockWork => "pyralog 2026-12-26 block work v1",
            Self::DatabaseSecret => "pyralog 2026-12-27 database secret v1",
            Self::PrivateValue => "pyralog 2026-12-27 private value v1",
        }
    }

    /// Returns the key derived from the context string.
    pub fn key(self) -> &'static ContextKey {
        // Cached, because deriving the key costs one compression, as much as hashing a
        // Merkle node.
        static KEYS: LazyLock<[ContextKey; Domain::ALL.len()]> =
            LazyLock::new(|| Domain::ALL.map(|domain| hash_derive_key_context(domain.context())));
        &KEYS[self as usize]
    }

    /// Returns an incremental hasher of this domain.
    pub fn hasher(self) -> DomainHasher {
        DomainHasher(blake3::Hasher::new_from_context_key(self.key()))
    }

    /// Hashes `bytes`.
    pub fn hash(self, bytes: &[u8]) -> Hash {
        let mut hasher = self.hasher();
        hasher.update(bytes);
        hasher.finish()
    }

    /// Hashes the canonical encoding of `value` without allocating it.
    pub fn hash_encoded<T: BorshSerialize>(self, value: &T) -> Hash {
        let mut hasher = self.hasher();
        value
            .serialize(&mut hasher.0)
            .expect("a hasher accepts every byte, and canonical types have lengths within u32");
        hasher.finish()
    }
}

/// Incremental hasher of one [`Domain`].
#[derive(Clone, Debug)]
pub struct DomainHasher(blake3::Hasher);

impl DomainHasher {
    /// Adds `bytes`.
    pub fn update(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.update(bytes);
        self
    }

    /// Returns the hash of all bytes added.
    pub fn finish(&self) -> Hash {
        Hash(*self.0.finalize().as_bytes())
    }

    /// Returns an unlimited output stream (XOF) that depends on all bytes added.
    pub(crate) fn finish_stream(&self) -> blake3::OutputReader {
        self.0.finalize_xof()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::HexError;

    #[test]
    fn domain_hash_is_blake3_key_derivation() {
        for domain in Domain::ALL {
            let expected = blake3::derive_key(domain.context(), b"pyralog");
            assert_eq!(domain.hash(b"pyralog"), Hash::new(expected), "{domain:?}");
        }
    }

    #[derive(serde::Deserialize)]
    struct Official {
        key: String,
        context_string: String,
        cases: Vec<OfficialCase>,
    }

    #[derive(serde::Deserialize)]
    struct OfficialCase {
        input_len: usize,
        hash: String,
        keyed_hash: String,
        derive_key: String,
    }

    #[test]
    fn blake3_matches_official_vectors() {
        let text = include_str!("../testdata/outside/blake3.json");
        let official: Official = serde_json::from_str(text).unwrap();
        assert_eq!(official.cases.len(), 35);
        let key = official.key.as_bytes().try_into().unwrap();
        let all = |input: &[u8]| {
            let context = &official.context_string;
            let hashes = [
                *blake3::hash(input).as_bytes(),
                *blake3::keyed_hash(key, input).as_bytes(),
                blake3::derive_key(context, input),
            ];
            hashes.map(hex::encode)
        };
        for case in &official.cases {
            let pattern = (0..=250u8).cycle().take(case.input_len);
            let mut input: Vec<u8> = pattern.collect();
            // The vectors have longer output; a hash is the first 32 bytes.
            let expected = [&case.hash, &case.keyed_hash, &case.derive_key];
            let expected = expected.map(|hex| hex[..64].to_owned());
            assert_eq!(all(&input), expected, "{} bytes", case.input_len);
            if let Some(last) = input.last_mut() {
                *last ^= 1;
                let flipped = all(&input);
                let same = expected
                    .iter()
                    .zip(&flipped)
                    .filter(|(one, other)| one == other);
                assert_eq!(same.count(), 0, "{} bytes", case.input_len);
            }
        }
    }

    #[test]
    fn domain_table_is_ordered_and_contexts_are_distinct() {
        for (index, domain) in Domain::ALL.into_iter().enumerate() {
            assert_eq!(domain as usize, index);
            let same = Domain::ALL
                .iter()
                .filter(|other| other.context() == domain.context());
            assert_eq!(same.count(), 1, "{domain:?}");
        }
    }

    #[test]
    fn hash_encoded_matches_hash_of_the_encoding() {
        let value = (7u64, vec![1u8, 2, 3]);
        let bytes = borsh::to_vec(&value).unwrap();
        assert_eq!(
            Domain::Header.hash_encoded(&value),
            Domain::Header.hash(&bytes)
        );
    }

    #[test]
    fn hash_text_round_trips_and_has_one_spelling() {
        let hash = Domain::Genesis.hash(b"x");
        assert_eq!(hash.to_string().parse::<Hash>(), Ok(hash));
        assert_eq!(
            "00".parse::<Hash>(),
            Err(HexError::Length {
                expected: 32,
                found: 1
            })
        );
        assert!(matches!(
            "zz".repeat(32).parse::<Hash>(),
            Err(HexError::Character { .. })
        ));
        assert!(hash.to_string().to_uppercase().parse::<Hash>().is_err());
    }
}
