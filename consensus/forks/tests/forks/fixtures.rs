//! Keys, settings and empty blocks.

use std::sync::Arc;

use pyralog_consensus::{Now, SignatureClaim, Tick, Verifier};
use pyralog_forks::Settings;
use pyralog_genesis::{Consensus, ConsensusKind};
use pyralog_primitives::block::{Block, Header, Seal, evidence_root, tx_root};
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::governance::ConsensusParameter;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{
    Address, BadSignature, BlockId, CertificateHash, Domain, DurationMs, Era, GenesisHash, Hash,
    Height, ParameterValue, ParametersHash, PublicKey, SecretKey, SignBytes, Signature, StateRoot,
    TimestampMs, VotingPower,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

pub(crate) const GENESIS: GenesisHash = GenesisHash::new(Hash::new([9; 32]));
pub(crate) const START: TimestampMs = TimestampMs::new(1_800_000_000_000);

/// Verifier of signatures that are hashes, because those are fast.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HashVerifier;

impl Verifier for HashVerifier {
    fn verify(&self, claims: &[SignatureClaim]) -> Result<(), BadSignature> {
        let forged = claims
            .iter()
            .find(|claim| sign(claim.key, &claim.bytes) != claim.signature);
        forged.map_or(Ok(()), |claim| Err(BadSignature { signer: claim.key }))
    }
}

pub(crate) fn sign(key: PublicKey, bytes: &SignBytes) -> Signature {
    let mut signature = [0; Signature::BYTES];
    signature[..32].copy_from_slice(Domain::Header.hash(bytes.as_bytes()).as_bytes());
    signature[32..].copy_from_slice(key.as_bytes());
    Signature::new(signature)
}

pub(crate) fn key(index: usize) -> PublicKey {
    SecretKey::from_seed(&[index as u8 + 1; 32]).public_key()
}

pub(crate) fn validators(powers: &[u64]) -> Arc<ValidatorSet> {
    let member = |(index, power): (usize, &u64)| Validator {
        key: key(index),
        power: VotingPower::new(*power),
    };
    Arc::new(ValidatorSet::new(powers.iter().enumerate().map(member).collect()).unwrap())
}

/// Returns a consensus with those of the values that it has keys for.
pub(crate) fn consensus(kind: ConsensusKind, values: &[(&str, u64)]) -> Consensus {
    let has_key = |name: &str| {
        Consensus::with_defaults(kind)
            .parameters()
            .any(|(key, _)| key == name)
    };
    let parameter = |(name, value): &(&str, u64)| ConsensusParameter {
        name: name.parse().unwrap(),
        value: ParameterValue::new((*value).into()),
    };
    let parameters: Vec<_> = values
        .iter()
        .filter(|(name, _)| has_key(name))
        .map(parameter)
        .collect();
    Consensus::with_parameters(kind, &parameters).unwrap()
}

pub(crate) fn settings(consensus: Consensus, validators: Arc<ValidatorSet>) -> Settings {
    Settings {
        genesis: GENESIS,
        consensus,
        era: Era::new(0),
        validators,
        last_height: None,
        drift_max: DurationMs::new(500),
        validator: None,
        is_miner: false,
        fallback_checkpoint: None,
    }
}

/// Returns the time this many milliseconds after the start.
pub(crate) fn at(millis: u64) -> Now {
    Now {
        tick: Tick::new(millis * 1_000),
        time: TimestampMs::new(START.get() + millis),
    }
}

/// Returns an empty block. Blocks that differ in `salt` have different ids.
pub(crate) fn block(
    height: Height,
    parent: BlockId,
    time: TimestampMs,
    proposer: Address,
    seal: Seal,
    salt: u8,
) -> Block {
    let header = Header {
        version: Version::V1,
        genesis: GENESIS,
        height,
        time,
        parent,
        proposer,
        tx_root: tx_root([]),
        evidence_root: evidence_root(&[]),
        parent_certificate: CertificateHash::ZERO,
        state_root: StateRoot::new(Hash::new([salt; 32])),
        receipts_root: MerkleRoot::ZERO,
        validators_root: MerkleRoot::ZERO,
        next_validators_root: MerkleRoot::ZERO,
        parameters: ParametersHash::ZERO,
        seal,
        era: Era::new(0),
        first_round: pyralog_primitives::Round::FIRST,
        attestations: Hash::ZERO,
    };
    Block {
        header,
        transactions: List::default(),
        evidence: List::default(),
        parent_certificate: None,
        attestations: None,
    }
}

/// Sets the first nonce that meets the target.
pub(crate) fn solve(mut block: Block) -> Arc<Block> {
    let nonce = block
        .header
        .mining_job()
        .unwrap()
        .search(0..u64::MAX)
        .unwrap();
    if let Seal::Work(seal) = &mut block.header.seal {
        seal.nonce = nonce;
    }
    Arc::new(block)
}

pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }

    /// Returns a number between 0 and 1, both excluded.
    pub(crate) fn fraction(&mut self) -> f64 {
        (self.below(1 << 52) as f64 + 0.5) / (1u64 << 52) as f64
    }

    /// Returns an exponentially distributed time, of at least 1.
    pub(crate) fn waiting_time(&mut self, mean: f64) -> u64 {
        ((-self.fraction().ln() * mean).round() as u64).max(1)
    }
}
