//! Chain whose state is a single journal.

use pyralog_primitives::action::Writers;
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::{Bytes, Canonical, List, Version};
use pyralog_primitives::merkle::{Extension, MountainRange, Peaks};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::state_proof::{FoundLeaf, StateProof, hash_leaf};
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{
    BlockId, CertificateHash, Domain, GenesisHash, Hash, Height, ParametersHash, Round, SecretKey,
    SignBytes, StateRoot, TimestampMs, VotingPower,
};
use pyralog_records::Anchor;

pub(crate) struct Chain {
    /// Keys of one or several validators with equal power.
    keys: Vec<SecretKey>,
    journal: JournalState,
    key: StateKey,
    height: Height,
}

impl Chain {
    /// Creates the chain with an empty journal for a cluster.
    pub(crate) fn new(cluster: Hash, validator_count: u8) -> Self {
        let address = SecretKey::from_seed(&[2; 32]).public_key().address();
        Self {
            keys: (10..10 + validator_count)
                .map(|number| SecretKey::from_seed(&[number; 32]))
                .collect(),
            journal: JournalState {
                owner: address,
                writers: Writers::Keeper(address),
                entries: Peaks::default(),
            },
            key: StateKey::Journal {
                journal: Anchor::journal_name(cluster),
            },
            height: Height::new(1),
        }
    }

    pub(crate) fn genesis() -> GenesisHash {
        GenesisHash::new(Domain::Genesis.hash(b"a network for tests"))
    }

    pub(crate) fn validators(&self) -> ValidatorSet {
        let members = self.keys.iter().map(|key| Validator {
            key: key.public_key(),
            power: VotingPower::new(1),
        });
        ValidatorSet::new(members.collect()).unwrap()
    }

    /// Returns the part of the genesis document that names the validators.
    pub(crate) fn genesis_document(&self) -> String {
        let entries = self.keys.iter().map(|key| {
            let key = key.public_key();
            format!("[[validators]]\npublic_key = \"{key}\"\nstake = \"1\"\n")
        });
        entries.collect()
    }

    /// Adds records to the journal, and returns a proof of its state.
    pub(crate) fn extend(&mut self, records: &Extension, time: TimestampMs) -> ChainProof {
        assert!(self.journal.entries.extend(records));
        self.height = self.height.next().unwrap();
        let value = self.journal.encode();
        let leaf = Domain::StateValue.hash(&value);
        let root = hash_leaf(self.key.hash().as_bytes(), leaf.as_bytes());
        let proof = StateProof {
            key: Bytes::new(self.key.encode()).unwrap(),
            found: FoundLeaf::Value {
                value: Bytes::new(value).unwrap(),
            },
            siblings: List::default(),
        };
        let (set, empty) = (self.validators().root(), MountainRange::new().root());
        let header = Header {
            version: Version::V1,
            genesis: Self::genesis(),
            height: self.height,
            time,
            parent: BlockId::ZERO,
            proposer: self.keys[0].public_key().address(),
            tx_root: empty,
            evidence_root: empty,
            parent_certificate: CertificateHash::ZERO,
            state_root: StateRoot::new(Hash::new(root)),
            receipts_root: empty,
            validators_root: set,
            next_validators_root: set,
            parameters: ParametersHash::ZERO,
            seal: Seal::Empty,
            era: pyralog_primitives::Era::new(0),
            first_round: Round::FIRST,
            attestations: Hash::ZERO,
        };
        let certificate = self.certify(header.id());
        ChainProof::new(Claim::State { proof }, header, certificate)
    }

    /// Signs a block with all validators but the first one, or with the only one.
    fn certify(&self, value: BlockId) -> Certificate {
        let (height, round) = (self.height, Round::FIRST);
        let sign_bytes = |kind| SignBytes::vote(Self::genesis(), kind, height, round, Some(value));
        if let [key] = &self.keys[..] {
            let signature = key.sign(&sign_bytes(VoteKind::Solo));
            return Certificate::Solo {
                height,
                value,
                signature,
            };
        }
        let (set, message) = (self.validators(), sign_bytes(VoteKind::Precommit));
        let absent = self.keys[0].public_key();
        let signing = set.iter().filter(|member| member.key != absent);
        let signatures = signing.map(|member| {
            let mut keys = self.keys.iter();
            let key = keys.find(|key| key.public_key() == member.key);
            key.unwrap().sign(&message)
        });
        Certificate::Quorum {
            height,
            round,
            value,
            signers: Signers::of(&set, |member| member.key != absent),
            signatures: List::new(signatures.collect()).unwrap(),
        }
    }
}
