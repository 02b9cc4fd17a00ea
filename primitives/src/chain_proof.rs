//! Self-contained proof files: a claim with its path to the validators' signatures.
//!
//! ```text
//! claim ─ path ─▶ root in a header ─▶ block id ─▶ certificate ─▶ validators
//! ```
//!
//! The roots in a header are those after its parent, so the effects of a block are proved
//! by the header of the next one. The verifier knows the validators of genesis. If the
//! header has other validators, the file contains a [`ValidatorSetProof`] for them.
//!
//! Invariant: if [`ChainProof::verify`] succeeds, the claim is true on the chain that
//! is final by the network's [rule](crate::finality::FinalityRule), and only the claim
//! determines the data read from the file.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::Value;
use crate::block::Header;
use crate::certificate::{Certificate, CertificateError};
use crate::codec::{BoundError, Canonical};
use crate::finality::TrustRoot;
use crate::ids::{BlockId, GenesisHash, SignedTransactionId};
use crate::merkle::{InclusionProof, MerkleError, MerkleRoot};
use crate::numbers::Height;
use crate::receipt::{Event, OutcomeSummary, Receipt, ReceiptSummary};
use crate::state::{JournalState, StateKey};
use crate::state_proof::{StateProof, StateProofError};
use crate::validator_set_proof::{ValidatorSetProof, ValidatorSetProofError};

/// Magic bytes of a proof file. The format version follows, so that a newer file is reported as
/// such.
const MAGIC: [u8; 6] = *b"PYRPRF";
/// Version of a file whose header the validators of genesis have signed.
const VERSION_WITHOUT_SET: u16 = 1;
/// Version of a file that ends with a [`ValidatorSetProof`].
const VERSION_WITH_SET: u16 = 2;

/// Claim about the chain with everything needed to verify it, except the validators of
/// genesis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChainProof {
    /// The claim.
    pub claim: Claim,
    /// Header that commits to the claim.
    pub header: Header,
    /// Finality certificate of the header.
    pub certificate: Certificate,
    /// Proof of the header's validator set; `None` if it is the genesis set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validator_set_proof: Option<Box<ValidatorSetProof>>,
}

impl Canonical for ChainProof {
    const ENCODED_BYTES_MAX: usize = MAGIC.len()
        + size_of::<u16>()
        + 1
        + Receipt::ENCODED_BYTES_MAX
        + InclusionProof::ENCODED_BYTES_MAX
        + Header::ENCODED_BYTES_MAX
        + Certificate::ENCODED_BYTES_MAX
        + ValidatorSetProof::ENCODED_BYTES_MAX;
}

/// Fact that a header commits to. New variants are appended at the end.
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
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Claim {
    /// The value, or absence of a value, under a state key after the header's parent.
    State {
        /// Proof of the key's value or absence.
        proof: StateProof,
    },
    /// The receipt of a transaction in the header's parent.
    Receipt {
        /// The receipt.
        receipt: Receipt,
        /// Inclusion proof of the receipt.
        place: InclusionProof,
    },
    /// Inclusion of a transaction in the header's own block.
    Transaction {
        /// Hash of the transaction id and the signature.
        transaction: SignedTransactionId,
        /// Inclusion proof of the transaction.
        place: InclusionProof,
    },
    /// An event of a transaction in the header's parent.
    Event {
        /// The event.
        event: Event,
        /// Inclusion proof of the event among the events of the transaction.
        event_place: InclusionProof,
        /// Receipt summary of the transaction.
        receipt: ReceiptSummary,
        /// Inclusion proof of the receipt.
        place: InclusionProof,
    },
    /// An entry of a journal, after the header's parent.
    JournalEntry {
        /// The entry.
        entry: Value,
        /// Inclusion proof of the entry in the journal.
        place: InclusionProof,
        /// State proof of the journal.
        journal: StateProof,
    },
}

impl BorshSerialize for ChainProof {
    fn serialize<W: std::io::Write>(&self, writer: &mut W) -> std::io::Result<()> {
        let version = match self.validator_set_proof {
            None => VERSION_WITHOUT_SET,
            Some(_) => VERSION_WITH_SET,
        };
        let fields = (MAGIC, version, &self.claim, &self.header, &self.certificate);
        BorshSerialize::serialize(&fields, writer)?;
        match &self.validator_set_proof {
            None => Ok(()),
            Some(proof) => BorshSerialize::serialize(proof, writer),
        }
    }
}

impl BorshDeserialize for ChainProof {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let has_set = match <([u8; 6], u16)>::deserialize_reader(reader)? {
            (MAGIC, VERSION_WITHOUT_SET) => false,
            (MAGIC, VERSION_WITH_SET) => true,
            _ => {
                let rule = "it begins with PYRPRF and version 1 or 2; this is another file or a \
                            newer version";
                let what = "proof file";
                return Err(BoundError::Rule { what, rule }.into());
            }
        };
        let (claim, header, certificate) = BorshDeserialize::deserialize_reader(reader)?;
        let validator_set_proof = has_set.then(|| BorshDeserialize::deserialize_reader(reader));
        Ok(Self {
            claim,
            header,
            certificate,
            validator_set_proof: validator_set_proof.transpose()?,
        })
    }
}

/// Error for an invalid proof file. The creator of the file is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChainProofError {
    /// The proof is for another network.
    #[error("the proof is for network {found}, not for {expected}")]
    WrongNetwork {
        /// Expected network.
        expected: GenesisHash,
        /// Network in the header.
        found: GenesisHash,
    },
    /// The inclusion proof does not match the root in the header.
    #[error("the claim does not match the header: {0}")]
    Inclusion(#[from] MerkleError),
    /// The state proof does not match the state root in the header.
    #[error("the claim does not match the header: {0}")]
    State(#[from] StateProofError),
    /// The key is stored outside the state tree, so its absence from the tree proves
    /// nothing.
    #[error("the state root does not cover keys of this kind, so the proof shows nothing")]
    NotInTree,
    /// The transaction failed, so it has no events.
    #[error("the event belongs to a failed transaction, which has no events")]
    EventOfFailure,
    /// The state proof is not about a journal.
    #[error("the state proof of the entry is not about a journal")]
    NotAJournal,
    /// The certificate is for another block.
    #[error("the certificate is for block {certified}, but the header is that of block {header}")]
    BlockMismatch {
        /// Block that the certificate is for.
        certified: BlockId,
        /// Block of the header.
        header: BlockId,
    },
    /// The validator set is not that of the header.
    #[error("the given validators are not the validator set of height {height}")]
    ValidatorSetMismatch {
        /// The height.
        height: Height,
    },
    /// The certificate is invalid.
    #[error("invalid certificate: {0}")]
    Certificate(#[from] CertificateError),
    /// The validators of the header do not descend from those of genesis.
    #[error(transparent)]
    ValidatorSetProof(#[from] ValidatorSetProofError),
}

impl ChainProof {
    /// Creates a proof from its parts without verifying it.
    pub fn new(claim: Claim, header: Header, certificate: Certificate) -> Self {
        Self {
            claim,
            header,
            certificate,
            validator_set_proof: None,
        }
    }

    /// Verifies the claim for a network.
    /// Returns the height of the block after which, or in which, the claim holds; 0 is
    /// the genesis state.
    pub fn verify(&self, root: &TrustRoot) -> Result<Height, ChainProofError> {
        let (header, genesis, validators) = (&self.header, root.genesis, &root.validators);
        if header.genesis != genesis {
            let found = header.genesis;
            return Err(ChainProofError::WrongNetwork {
                expected: genesis,
                found,
            });
        }
        let height = self.verify_claim()?;
        let (id, certified) = (header.id(), self.certificate.block_id());
        if certified != id || self.certificate.height() != header.height {
            return Err(ChainProofError::BlockMismatch {
                certified,
                header: id,
            });
        }
        if let Some(proof) = &self.validator_set_proof {
            proof.verify(root, header, &self.certificate)?;
            return Ok(height);
        }
        if validators.root() != header.validators_root {
            return Err(ChainProofError::ValidatorSetMismatch {
                height: header.height,
            });
        }
        self.certificate.check_header(header)?;
        self.certificate.verify(genesis, root.rule, validators)?;
        Ok(height)
    }

    /// Verifies only that the header commits to the claim, and returns the same height as [`Self::verify`].
    /// The caller must verify the header.
    pub fn verify_claim(&self) -> Result<Height, ChainProofError> {
        self.verify_path().map(|()| self.height())
    }

    fn height(&self) -> Height {
        match self.claim {
            Claim::Transaction { .. } => self.header.height,
            // The roots in a header are those after its parent.
            Claim::State { .. }
            | Claim::Receipt { .. }
            | Claim::Event { .. }
            | Claim::JournalEntry { .. } => Height::new(self.header.height.get().saturating_sub(1)),
        }
    }

    fn verify_path(&self) -> Result<(), ChainProofError> {
        let header = &self.header;
        match &self.claim {
            Claim::State { proof } => {
                // Journal entries are stored outside the tree, so their absence from the
                // tree proves nothing.
                let key = StateKey::decode(&proof.key);
                if !key.is_ok_and(|key| key.is_in_tree()) {
                    return Err(ChainProofError::NotInTree);
                }
                Ok(proof.verify(header.state_root)?)
            }
            Claim::Receipt { receipt, place } => {
                Ok(place.verify(header.receipts_root, &receipt.summary().encode())?)
            }
            Claim::Transaction { transaction, place } => {
                Ok(place.verify(header.tx_root, transaction.get().as_bytes())?)
            }
            Claim::Event {
                event,
                event_place,
                receipt,
                place,
            } => {
                place.verify(header.receipts_root, &receipt.encode())?;
                let OutcomeSummary::Applied { events_root } = receipt.outcome else {
                    return Err(ChainProofError::EventOfFailure);
                };
                Ok(event_place.verify(events_root, &event.encode())?)
            }
            Claim::JournalEntry {
                entry,
                place,
                journal,
            } => {
                journal.verify(header.state_root)?;
                let root = journal_root(journal).ok_or(ChainProofError::NotAJournal)?;
                Ok(place.verify(root, entry)?)
            }
        }
    }
}

/// Returns the Merkle root of the journal in a state proof.
fn journal_root(proof: &StateProof) -> Option<MerkleRoot> {
    let StateKey::Journal { .. } = StateKey::decode(&proof.key).ok()? else {
        return None;
    };
    let state = JournalState::decode(proof.value()?).ok()?;
    Some(state.entries.root())
}
