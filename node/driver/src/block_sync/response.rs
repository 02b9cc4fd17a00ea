//! Verification of responses with final blocks.
//!
//! This is the most expensive part of a sync. It needs no state, so the host can use any
//! number of threads, while the ledger executes earlier blocks.
//!
//! Certificates are verified first: a block without a valid certificate is not processed
//! further. The signatures of the transactions are verified last, in one batch, so that the
//! ledger can skip them. An invalid one is not a fault of the peer; the ledger rejects it
//! when it executes the block.
//!
//! The node knows the validators of two heights. It verifies later blocks in advance if their headers
//! name the last known set, and defers the rest of the response from the first block that names
//! another. The caller must check, once the height of a block is reached, that it names the right set
//! and that its certificate meets the rule of the consensus.

use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::{Ed25519, Verified, verify_certificate};
use pyralog_primitives::batch::{BatchItem, SignatureStatus, verify_sources};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::{Canonical, DecodeError, List};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::mining::Target;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockCount, BlockId, ByteCount, GenesisHash, HashCount, Height};

use crate::block_sync::message::{FinalBlock, FinalBlocks, RESPONSE_BYTES_MAX, RequestId};

/// A response to a request for final blocks.
#[derive(Clone, Debug)]
pub struct BlocksResponse {
    /// Id of the request.
    pub request: RequestId,
    /// First requested height.
    pub from: Height,
    /// Maximum number of blocks.
    pub count: BlockCount,
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// The validators that the node knows.
    pub validators: KnownValidators,
    /// Encoded [`FinalBlocks`].
    pub blocks: Vec<u8>,
}

/// Validators of the height that a node is deciding, and of the next one.
#[derive(Clone, Debug)]
pub struct KnownValidators {
    /// The height.
    pub height: Height,
    /// Its validators.
    pub current: Arc<ValidatorSet>,
    /// Validators of the next height.
    pub next: Arc<ValidatorSet>,
}

impl KnownValidators {
    /// Returns the set with which to verify a block of this height whose header names `root`.
    fn find(&self, height: Height, root: MerkleRoot) -> Option<&ValidatorSet> {
        let set = if height <= self.height {
            &self.current
        } else {
            &self.next
        };
        let is_certain = height == self.height || Some(height) == self.height.next();
        (is_certain || set.root() == root).then_some(set)
    }
}

/// Rest of a response, from the first block whose validators are not known yet.
#[derive(Clone, Debug)]
pub struct DeferredResponse {
    /// The blocks that are not verified.
    pub response: BlocksResponse,
    /// Root of the validators that the first of them names.
    root: MerkleRoot,
}

impl DeferredResponse {
    /// Reports whether these validators are enough to verify or reject the first block.
    pub fn is_verifiable(&self, validators: &KnownValidators) -> bool {
        let from = self.response.from;
        from < validators.height || validators.find(from, self.root).is_some()
    }
}

/// Result of verifying a response.
#[derive(Clone, Debug)]
pub struct VerifiedResponse {
    /// Id of the request.
    pub request: RequestId,
    /// Valid blocks before the first invalid one, in order.
    pub valid_blocks: Vec<VerifiedBlock>,
    /// Violation in the first invalid block, if there is one.
    pub violation: Option<Violation>,
    /// Blocks after the valid ones that cannot be verified yet; `None` if there is a violation.
    pub deferred: Option<Box<DeferredResponse>>,
}

/// Protocol violation in a response. It does not depend on the state of this node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// The response cannot be decoded.
    #[error("undecodable blocks: {0}")]
    Undecodable(DecodeError),
    /// The response does not start at the requested height, has a gap, or is too long.
    #[error("the response does not match the requested range or size")]
    NotRequested,
    /// A certificate is invalid.
    #[error("invalid certificate: {0}")]
    Certificate(CertificateError),
    /// A certificate belongs to another block.
    #[error("the certificate is for another block")]
    CertificateMismatch,
    /// The body of a block does not match its header.
    #[error("the body of block {0} does not match its header")]
    BodyMismatch(BlockId),
    /// A block is signed by another set than that of its height.
    #[error("block {0} is not signed by the validators of its height")]
    WrongValidators(Height),
}

/// A final block whose body matches its header.
#[derive(Clone, Debug)]
pub struct VerifiedBlock {
    /// The block.
    pub body: FullBlock,
    /// Height of the block.
    pub height: Height,
    /// Total length of its transactions.
    pub bytes: ByteCount,
    /// The certificate that makes it final.
    pub certificate: Verified<Certificate>,
}

/// A block whose certificate is valid.
struct CertifiedBlock {
    block: Box<Block>,
    certificate: Verified<Certificate>,
}

impl BlocksResponse {
    /// Verifies the blocks up to the first invalid one.
    pub fn verify(self) -> VerifiedResponse {
        let (mut certified, mut deferred) = (Vec::new(), None);
        let (blocks, mut violation) = match self.decode() {
            Ok(blocks) => (blocks, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let mut blocks = blocks.into_iter();
        while let Some(one) = blocks.next() {
            let (height, root) = (one.certificate.height(), one.block.header.validators_root);
            match self.validators.find(height, root) {
                Some(set) => match self.verify_certificate(one, set) {
                    Ok(block) => certified.push(block),
                    Err(error) => {
                        violation = Some(error);
                        break;
                    }
                },
                // The block has become final since it was requested.
                None if height < self.validators.height => {}
                None => {
                    let rest = std::iter::once(one).chain(blocks).collect();
                    let response = self.with_blocks(height, rest);
                    deferred = Some(Box::new(DeferredResponse { response, root }));
                    break;
                }
            }
        }
        let is_whole = |one: &CertifiedBlock| one.block.check_body().is_ok();
        if let Some(index) = certified.iter().position(|one| !is_whole(one)) {
            violation = Some(Violation::BodyMismatch(certified[index].block.id()));
            certified.truncate(index);
        }
        VerifiedResponse {
            request: self.request,
            valid_blocks: verify_signatures(self.genesis, certified),
            deferred: deferred.filter(|_| violation.is_none()),
            violation,
        }
    }

    /// Returns the response with only its last blocks.
    fn with_blocks(&self, from: Height, blocks: Vec<FinalBlock>) -> Self {
        let count = BlockCount::new(blocks.len() as u64);
        let blocks = FinalBlocks(List::new(blocks).expect("they are part of such a list"));
        Self {
            from,
            count,
            validators: self.validators.clone(),
            blocks: blocks.encode(),
            ..*self
        }
    }

    /// Decodes the blocks, and checks that they match the request.
    fn decode(&self) -> Result<Vec<FinalBlock>, Violation> {
        let blocks = FinalBlocks::decode(&self.blocks).map_err(Violation::Undecodable)?;
        let blocks = blocks.0.into_vec();
        let mut expected = (self.from.get()..).map(Height::new);
        let is_in_order = |block: &FinalBlock| expected.next() == Some(block.certificate.height());
        let sizes = blocks
            .iter()
            .map(|one| total_bytes(&one.block.transactions).get());
        let fits = blocks.len() <= 1 || sizes.sum::<u64>() <= RESPONSE_BYTES_MAX.get();
        let is_requested = blocks.len() as u64 <= self.count.get();
        if is_requested && fits && blocks.iter().all(is_in_order) {
            Ok(blocks)
        } else {
            Err(Violation::NotRequested)
        }
    }

    fn verify_certificate(
        &self,
        one: FinalBlock,
        set: &ValidatorSet,
    ) -> Result<CertifiedBlock, Violation> {
        let FinalBlock { block, certificate } = one;
        if certificate.block_id() != block.id() {
            return Err(Violation::CertificateMismatch);
        }
        certificate
            .check_header(&block.header)
            .map_err(Violation::Certificate)?;
        // The weakest rule of any consensus, because the one of a later height is not known yet.
        let rule = match certificate {
            Certificate::Work { .. } => FinalityRule::Work {
                target_max: Target::from_difficulty(HashCount::new(1)),
                confirmations: BlockCount::new(1),
            },
            _ => FinalityRule::Majority,
        };
        let certificate = verify_certificate(certificate, self.genesis, rule, set, &Ed25519);
        let certificate = certificate.map_err(Violation::Certificate)?;
        Ok(CertifiedBlock { block, certificate })
    }
}

/// Verifies all transactions in one batch. If one of a block is invalid, the ledger verifies
/// all transactions of that block again.
fn verify_signatures(genesis: GenesisHash, certified: Vec<CertifiedBlock>) -> Vec<VerifiedBlock> {
    let items = |one: &CertifiedBlock| -> Vec<BatchItem> {
        let transactions = one.block.transactions.iter();
        transactions
            .map(|one| BatchItem::new(one.body.sender, one.signature, &one.body.sign_bytes()))
            .collect()
    };
    let items: Vec<Vec<BatchItem>> = certified.iter().map(items).collect();
    let sources: Vec<&[BatchItem]> = items.iter().map(Vec::as_slice).collect();
    let verdicts = verify_sources(&sources).into_iter();
    let finish = |(one, verdicts): (CertifiedBlock, Vec<SignatureStatus>)| {
        let mut transactions = one.block.transactions.iter();
        let is_good = verdicts
            .iter()
            .all(|verdict| *verdict == SignatureStatus::Valid)
            && transactions.all(|one| one.check_fields(genesis).is_ok());
        let bytes = total_bytes(&one.block.transactions);
        let block = Arc::from(one.block);
        VerifiedBlock {
            body: if is_good {
                FullBlock::with_verified_signatures(block)
            } else {
                FullBlock::unverified(block)
            },
            height: one.certificate.height(),
            bytes,
            certificate: one.certificate,
        }
    };
    certified.into_iter().zip(verdicts).map(finish).collect()
}

fn total_bytes(transactions: &[Transaction]) -> ByteCount {
    let bytes = transactions.iter().map(Transaction::encoded_bytes);
    ByteCount::new(bytes.map(ByteCount::get).sum())
}
