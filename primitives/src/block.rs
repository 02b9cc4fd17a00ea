//! Block headers and blocks.
//!
//! The state root and receipts root in a header are those after its *parent*, so that
//! execution overlaps with consensus. A header does not name its round: it does not change when
//! the block is proposed again.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attestation::QuorumLink;
use crate::certificate::Certificate;
use crate::codec::{Canonical, List, Version, required_option};
use crate::hash::{Domain, Hash};
use crate::ids::{
    BlockId, CertificateHash, GenesisHash, ParametersHash, SignedTransactionId, StateRoot,
};
use crate::keys::{Address, Signature};
use crate::merkle::{MerkleRoot, encoded_root, merkle_root};
use crate::mining::{MiningJob, WorkSeal};
use crate::numbers::{Era, Height, Round, TimestampMs, WorkNonce};
use crate::receipt::{Receipt, summarize_receipts};
use crate::sign_bytes::SignBytes;
use crate::transaction::Transaction;
use crate::vote::{Evidence, SignedSlot};

/// Maximum block size. Too low: full blocks of small transfers do not fit. Too high: one
/// peer could exhaust a node's memory. Genesis may set a smaller limit.
pub const BLOCK_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum number of transactions in a block. Transfers of some 230 bytes nearly fill the
/// maximum block size; more and smaller transactions only cost more to verify.
pub const BLOCK_TRANSACTION_COUNT_MAX: usize = 65_536;
/// Maximum number of evidence items in a block. Further evidence waits for the next
/// block.
pub const BLOCK_EVIDENCE_COUNT_MAX: usize = 16;

/// Block header. Its hash is the block id.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// Version of the format.
    pub version: Version,
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Height of the block.
    pub height: Height,
    /// Timestamp; later than the parent's.
    pub time: TimestampMs,
    /// Id of the parent block; zero for the first block.
    pub parent: BlockId,
    /// Address of the proposer or the miner.
    pub proposer: Address,
    /// Merkle root of the signed transaction ids, in order.
    pub tx_root: MerkleRoot,
    /// Merkle root of the evidence.
    pub evidence_root: MerkleRoot,
    /// Hash of the parent's certificate; zero if the block has none.
    pub parent_certificate: CertificateHash,
    /// State root after the parent.
    pub state_root: StateRoot,
    /// Merkle root of the parent's receipts.
    pub receipts_root: MerkleRoot,
    /// Root of the validator set that votes on this block.
    pub validators_root: MerkleRoot,
    /// Root of the validator set that votes on the next block.
    pub next_validators_root: MerkleRoot,
    /// Hash of the parameters in force.
    pub parameters: ParametersHash,
    /// Number of changes of validators, consensus and rules before this block.
    pub era: Era,
    /// First round that counts at this height: 0, unless the operators have discarded rounds.
    pub first_round: Round,
    /// Hash of the attestations; zero if the block has none.
    pub attestations: Hash,
    /// Additional proof that the block is acceptable, besides votes.
    pub seal: Seal,
}

/// Proof besides votes that a block is acceptable. New variants are appended at the end.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Seal {
    /// No additional proof: votes decide.
    Empty,
    /// Proof of work.
    Work(WorkSeal),
    /// Signature of the proposer of a slot, over [`Header::slot_sign_bytes`].
    Slot(Signature),
}

impl Seal {
    /// Reports whether the block is mined.
    pub const fn is_work(&self) -> bool {
        matches!(self, Self::Work(_))
    }
}

impl Canonical for Header {
    const ENCODED_BYTES_MAX: usize =
        1 + 11 * Hash::BYTES + 2 * 8 + 2 * 4 + Address::BYTES + 1 + Signature::BYTES;
}

impl Header {
    /// Returns the block id.
    pub fn id(&self) -> BlockId {
        BlockId::new(Domain::Header.hash_encoded(self))
    }

    /// Returns the job of finding the nonce; `None` if the block is not mined.
    pub fn mining_job(&self) -> Option<MiningJob> {
        let Seal::Work(work) = self.seal else {
            return None;
        };
        let nonce = WorkNonce::new(0);
        Some(MiningJob {
            seed: self.hash_with(Seal::Work(WorkSeal { nonce, ..work })),
            target: work.target,
        })
    }

    /// Reports whether the block is mined and meets the target that it names.
    pub fn has_valid_work(&self) -> bool {
        let is_solved = |nonce| self.mining_job().is_some_and(|job| job.is_solved_by(nonce));
        matches!(self.seal, Seal::Work(work) if is_solved(work.nonce))
    }

    /// Returns the message that the proposer of a slot signs.
    pub fn slot_sign_bytes(&self) -> SignBytes {
        SignBytes::slot(
            self.genesis,
            self.time,
            self.height,
            self.hash_with(Seal::Empty),
        )
    }

    /// Returns the signature of the proposer with the data that it covers; `None` if the block is not for a slot.
    pub fn signed_slot(&self) -> Option<SignedSlot> {
        let Seal::Slot(signature) = self.seal else {
            return None;
        };
        Some(SignedSlot {
            time: self.time,
            height: self.height,
            header: self.hash_with(Seal::Empty),
            validator: self.proposer,
            signature,
        })
    }

    fn hash_with(&self, seal: Seal) -> Hash {
        Domain::UnsealedHeader.hash_encoded(&Self { seal, ..*self })
    }
}

/// Block with header and body.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Block {
    /// The header.
    pub header: Header,
    /// Transactions in execution order.
    pub transactions: List<Transaction, BLOCK_TRANSACTION_COUNT_MAX>,
    /// Evidence of validator misbehavior.
    pub evidence: List<Evidence, BLOCK_EVIDENCE_COUNT_MAX>,
    /// Finality certificate of the parent. The first block has none, and a block with a seal may have none.
    #[serde(deserialize_with = "required_option")]
    pub parent_certificate: Option<Certificate>,
    /// Attestations of the previous epoch, by which proof of stake counts downtime.
    #[serde(deserialize_with = "required_option")]
    pub attestations: Option<Box<QuorumLink>>,
}

impl Canonical for Block {
    const ENCODED_BYTES_MAX: usize = BLOCK_BYTES_MAX;
}

/// Mismatch between a block's body and its header. The sender is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// The height is 0; the first block has height 1.
    #[error("invalid block height 0; the first block has height 1")]
    Height,
    /// The transactions do not match the header.
    #[error("the transactions do not match the root in the header")]
    Transactions,
    /// The evidence does not match the header.
    #[error("the evidence does not match the root in the header")]
    Evidence,
    /// The evidence is unordered or contains a duplicate.
    #[error("the evidence is not in strictly ascending order of its encoding")]
    EvidenceOrder,
    /// The attestations do not match the header.
    #[error("the attestations do not match the hash in the header")]
    Attestations,
    /// The first block has a parent, or a later block has none.
    #[error("every block except the first needs a parent and its certificate")]
    Parent,
    /// The parent certificate does not match the header, or relies on later blocks.
    #[error(
        "the parent certificate does not match the hash in the header, or relies on later blocks"
    )]
    ParentCertificate,
    /// The certificate is for a block other than the parent.
    #[error(
        "the parent certificate is for block {certified} of height {height}, not for the parent"
    )]
    ParentMismatch {
        /// Block that the certificate is for.
        certified: BlockId,
        /// Height of that block.
        height: Height,
    },
}

impl Block {
    /// Returns the block id, which is the hash of the header.
    pub fn id(&self) -> BlockId {
        self.header.id()
    }

    /// Checks that the body matches the header and that the certificate is for the
    /// parent. Does not verify the signatures of the certificate.
    pub fn check_body(&self) -> Result<(), BlockError> {
        self.check_body_with_ids(self.transactions.iter().map(Transaction::signed_id))
    }

    /// Same as [`Self::check_body`], with the signed transaction ids already computed.
    pub fn check_body_with_ids(
        &self,
        ids: impl IntoIterator<Item = SignedTransactionId>,
    ) -> Result<(), BlockError> {
        if tx_root(ids) != self.header.tx_root {
            return Err(BlockError::Transactions);
        }
        if evidence_root(&self.evidence) != self.header.evidence_root {
            return Err(BlockError::Evidence);
        }
        let encoded = |evidence: &Evidence| evidence.encode();
        if !self
            .evidence
            .is_sorted_by(|one, next| encoded(one) < encoded(next))
        {
            return Err(BlockError::EvidenceOrder);
        }
        if self
            .attestations
            .as_deref()
            .map_or(Hash::ZERO, QuorumLink::hash)
            != self.header.attestations
        {
            return Err(BlockError::Attestations);
        }
        self.check_parent()
    }

    fn check_parent(&self) -> Result<(), BlockError> {
        let header = &self.header;
        if header.height < Height::FIRST {
            return Err(BlockError::Height);
        }
        let has_parent = header.parent != BlockId::ZERO;
        match (header.height.previous(), &self.parent_certificate) {
            (None, None) if !has_parent => match header.parent_certificate {
                CertificateHash::ZERO => Ok(()),
                _ => Err(BlockError::ParentCertificate),
            },
            // A sealed block may be built before its parent is final.
            (Some(_), None) if has_parent && header.seal != Seal::Empty => {
                match header.parent_certificate {
                    CertificateHash::ZERO => Ok(()),
                    _ => Err(BlockError::ParentCertificate),
                }
            }
            (Some(previous), Some(certificate)) if has_parent => {
                let (certified, height) = (certificate.block_id(), certificate.height());
                if certificate.hash() != header.parent_certificate || !certificate.is_direct() {
                    Err(BlockError::ParentCertificate)
                } else if (certified, height) != (header.parent, previous) {
                    Err(BlockError::ParentMismatch { certified, height })
                } else {
                    Ok(())
                }
            }
            _ => Err(BlockError::Parent),
        }
    }
}

/// Returns the Merkle root of a block's transactions.
pub fn tx_root(ids: impl IntoIterator<Item = SignedTransactionId>) -> MerkleRoot {
    let ids: Vec<Hash> = ids.into_iter().map(SignedTransactionId::get).collect();
    merkle_root(ids.iter().map(|id| id.as_bytes().as_slice()))
}

/// Returns the Merkle root of a block's receipts, for the header of its child.
pub fn receipts_root(receipts: &[Receipt]) -> MerkleRoot {
    encoded_root(&summarize_receipts(receipts))
}

/// Returns the Merkle root of a block's evidence.
pub fn evidence_root(evidence: &[Evidence]) -> MerkleRoot {
    encoded_root(evidence)
}
