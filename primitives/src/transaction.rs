//! Transactions: signed by users and executed by the chain.
//!
//! A transaction is identified in three ways, for three purposes:
//! - [`TransactionId`], the hash of the body: known before signing, and the same for
//!   every valid signature. Users wait for this id;
//! - [`SignedTransactionId`], the hash of id and signature: used by blocks and by caches
//!   of verified signatures, because one body has many valid signatures and a cache must
//!   not confuse them;
//! - sender and nonce, which at most one transaction of the chain has.

use std::io::Read;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::{ACTION_COUNT_MAX, Action};
use crate::amount::Amount;
use crate::codec::{BoundError, Canonical, List, Version, encoded_length, required_option};
use crate::hash::Domain;
use crate::ids::{GenesisHash, SignedTransactionId, TransactionId};
use crate::keys::{BadSignature, PublicKey, SecretKey, Signature, WeakKey};
use crate::numbers::{ByteCount, Compute, Height, Nonce, WorkNonce};
use crate::sign_bytes::{Purpose, SignBytes};
use crate::zk::{ShieldedAction, ShieldedKind};

/// Maximum transaction size. Too low: no useful value fits. Too high: one transaction
/// fills a block. Genesis may set a smaller limit.
pub const TRANSACTION_BYTES_MAX: usize = 256 * 1024;

/// Maximum distance of a nonce from the account's next nonce. Too high: a sender could
/// fill the mempool with transactions that cannot execute yet. Too low: parallel
/// submitters block each other.
pub const NONCE_GAP_MAX: u64 = 64;

/// Unsigned transaction: the content that the sender signs.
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
pub struct TransactionBody {
    /// Format version.
    pub version: Version,
    /// Genesis hash of the network; the transaction is invalid on any other.
    pub genesis: GenesisHash,
    /// Public key of the sender, who signs and pays.
    pub sender: PublicKey,
    /// Number of earlier transactions of the sender.
    pub nonce: Nonce,
    /// Last height at which the transaction may be included. After that height it is
    /// invalid, and the sender can rely on it.
    pub valid_until: Height,
    /// Maximum total fee.
    pub fee_max: Amount,
    /// Part of the fee that goes to the proposer.
    pub tip: Amount,
    /// Maximum compute units for execution.
    pub compute_max: Compute,
    /// Actions, executed atomically.
    pub actions: List<Action, ACTION_COUNT_MAX>,
    /// Proof-of-work nonce. Only the mempool uses it; block validation ignores it.
    #[serde(deserialize_with = "required_option")]
    pub work: Option<WorkNonce>,
}

impl Canonical for TransactionBody {
    const ENCODED_BYTES_MAX: usize = TRANSACTION_BYTES_MAX - Signature::BYTES;
}

impl TransactionBody {
    /// Returns the transaction id, which does not depend on the signature.
    pub fn id(&self) -> TransactionId {
        TransactionId::new(Domain::TransactionBody.hash_encoded(self))
    }

    /// Returns the message that the sender signs.
    pub fn sign_bytes(&self) -> SignBytes {
        SignBytes::from_fields(Purpose::Transaction, self)
    }

    /// Checks that there is an action, and that an action with a proof is the only one.
    pub fn check_actions(&self) -> Result<(), TransactionError> {
        match &*self.actions {
            [] => Err(TransactionError::NoAction),
            [_] => Ok(()),
            several if several.iter().any(Action::must_be_alone) => {
                Err(TransactionError::ProofNotAlone)
            }
            _ => Ok(()),
        }
    }

    /// Returns the action of a shielded transaction.
    pub fn shielded_action(&self) -> Option<&ShieldedAction> {
        match &*self.actions {
            [Action::Shielded(action)] => Some(action),
            _ => None,
        }
    }

    /// Returns the fee that spent notes pay instead of the sender: all of `fee_max`. The sender of
    /// such a transaction needs no balance, so it can be a one-time key.
    pub fn shielded_fee(&self) -> Option<Amount> {
        match self.shielded_action()?.kind {
            ShieldedKind::Shield { .. } => None,
            ShieldedKind::Transfer | ShieldedKind::Unshield { .. } => Some(self.fee_max),
        }
    }

    /// Returns the maximum fee that the sender's account pays.
    pub fn sender_fee_max(&self) -> Amount {
        self.shielded_fee().map_or(self.fee_max, |_| Amount::ZERO)
    }

    /// Signs with the sender's key.
    pub fn sign(self, key: &SecretKey) -> Result<Transaction, SignError> {
        let (sender, key_given) = (self.sender, key.public_key());
        if key_given != sender {
            return Err(SignError::NotTheSender {
                sender,
                key: key_given,
            });
        }
        let bytes = encoded_length(&self);
        if bytes > Self::ENCODED_BYTES_MAX {
            return Err(SignError::TooLong { bytes });
        }
        let signature = key.sign(&self.sign_bytes());
        Ok(Transaction {
            body: self,
            signature,
        })
    }
}

/// Error of signing a transaction. The caller must change the body or the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The signing key is not the key of the sender.
    #[error("the sender of the transaction is {sender}, but the signing key is {key}")]
    NotTheSender {
        /// Sender in the body.
        sender: PublicKey,
        /// Public key of the signing key.
        key: PublicKey,
    },
    /// The body is too long; no node would accept it.
    #[error(
        "the transaction body has {bytes} bytes; at most {} are allowed",
        TransactionBody::ENCODED_BYTES_MAX
    )]
    TooLong {
        /// Length of the body in bytes.
        bytes: usize,
    },
}

/// Signed transaction. Decoding enforces the maximum length, also inside a block.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// The signed content.
    pub body: TransactionBody,
    /// The sender's signature over [`TransactionBody::sign_bytes`].
    pub signature: Signature,
}

impl Canonical for Transaction {
    const ENCODED_BYTES_MAX: usize = TRANSACTION_BYTES_MAX;
}

impl BorshDeserialize for Transaction {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let mut within = reader.take(TRANSACTION_BYTES_MAX as u64);
        let read = <(TransactionBody, Signature)>::deserialize_reader(&mut within);
        if read.is_err() && within.limit() == 0 {
            let (what, max) = ("transaction", TRANSACTION_BYTES_MAX);
            return Err(BoundError::TooMany {
                what,
                found: max + 1,
                max,
            }
            .into());
        }
        let (body, signature) = read?;
        Ok(Self { body, signature })
    }
}

/// Error of a transaction that is invalid regardless of the chain state. The sender is at
/// fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The transaction is for another network.
    #[error("the transaction is for network {found}, but this is network {expected}")]
    WrongNetwork {
        /// This network.
        expected: GenesisHash,
        /// Network in the transaction.
        found: GenesisHash,
    },
    /// The transaction has no actions.
    #[error("the transaction has no action")]
    NoAction,
    /// An action with a proof, or for the ABCI application, is one of several.
    #[error(
        "an action with a proof, or for the ABCI application, must be the only action of its transaction"
    )]
    ProofNotAlone,
    /// The transaction exceeds [`TRANSACTION_BYTES_MAX`].
    #[error("the transaction has {bytes} bytes, at most {TRANSACTION_BYTES_MAX} are allowed")]
    TooLong {
        /// Length of the transaction in bytes.
        bytes: usize,
    },
    /// The tip alone exceeds the maximum fee.
    #[error("the tip {tip} is more than fee_max {fee_max}")]
    TipAboveFee {
        /// The tip.
        tip: Amount,
        /// The maximum fee.
        fee_max: Amount,
    },
    /// The sender's key is invalid or weak.
    #[error("invalid sender key: {0}")]
    WeakSender(#[from] WeakKey),
    /// The signature is invalid.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Transaction {
    /// Returns the transaction id: the hash of the body.
    pub fn id(&self) -> TransactionId {
        self.body.id()
    }

    /// Returns the signed id: the hash of the transaction id and the signature.
    pub fn signed_id(&self) -> SignedTransactionId {
        self.id().with_signature(&self.signature)
    }

    /// Returns the length of the encoding without allocating it.
    pub fn encoded_bytes(&self) -> ByteCount {
        ByteCount::new(encoded_length(self) as u64)
    }

    /// Runs all checks that need no state: the form, then the signature.
    pub fn check(&self, genesis: GenesisHash) -> Result<(), TransactionError> {
        self.check_fields(genesis)?;
        Ok(self.verify_signature()?)
    }

    /// Runs all checks that need neither the state nor signature verification.
    pub fn check_fields(&self, genesis: GenesisHash) -> Result<(), TransactionError> {
        let body = &self.body;
        if body.genesis != genesis {
            return Err(TransactionError::WrongNetwork {
                expected: genesis,
                found: body.genesis,
            });
        }
        let bytes = encoded_length(self);
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(TransactionError::TooLong { bytes });
        }
        body.check_actions()?;
        if body.tip > body.fee_max {
            return Err(TransactionError::TipAboveFee {
                tip: body.tip,
                fee_max: body.fee_max,
            });
        }
        body.sender.check_strength()?;
        Ok(())
    }

    /// Verifies only the signature of the sender; see [`Self::check`]. For many
    /// transactions, use [`crate::batch`].
    pub fn verify_signature(&self) -> Result<(), BadSignature> {
        self.body
            .sender
            .verify(&self.body.sign_bytes(), &self.signature)
    }
}

impl TransactionId {
    /// Returns the signed id of this transaction with `signature`.
    pub fn with_signature(self, signature: &Signature) -> SignedTransactionId {
        let mut hasher = Domain::SignedTransaction.hasher();
        hasher
            .update(self.get().as_bytes())
            .update(signature.as_bytes());
        SignedTransactionId::new(hasher.finish())
    }
}
