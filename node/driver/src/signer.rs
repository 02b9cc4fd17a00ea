//! Signer: the validator key, protected by the signing guard.

use pyralog_consensus::{Position, Statement};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::block::Header;
use pyralog_primitives::{Address, GenesisHash, Height, SecretKey, Signature};
use pyralog_safety::disk::{Disk, DiskError};
use pyralog_safety::guard::{AttestationGuard, Guard, GuardError, SigningRoot, StakeWatermark};

/// Signs for one validator. Never double-signs, even after restarts.
pub trait Signer {
    /// Returns the address of the validator.
    fn address(&self) -> Address;

    /// Signs a statement whose intent is durable in the log. After a restart, the caller
    /// must [restore](Self::restore) the intents of the log before it signs.
    fn sign(&mut self, statement: &Statement) -> Result<Signature, SignError>;

    /// Signs a link; `None` if the slashing protection refuses.
    fn attest(&mut self, link: &Link) -> Result<Option<Signature>, SignError>;

    /// Signs the header of a block for a slot; `None` if the slashing protection refuses.
    fn sign_slot(&mut self, header: &Header) -> Result<Option<Signature>, SignError>;

    /// Restores the intent to sign a statement from the log.
    fn restore(&mut self, statement: &Statement) -> Result<(), SignError>;

    /// Makes the records of all signatures durable, so that the log is not needed to
    /// restore them.
    fn sync(&mut self) -> Result<(), SignError>;

    /// Enables signing. Call this once the node has caught up with the chain.
    fn enable_signing(&mut self);

    /// Reports whether the key has signed at a later height. Then the signer refuses all
    /// statements of this one.
    fn has_signed_after(&self, height: Height) -> bool;

    /// Returns the recorded signatures of a height: the positions of its last round. The
    /// root is `None` if another machine signed and the signing root is unknown.
    fn signed_positions(&self, height: Height) -> Vec<(Position, Option<SigningRoot>)>;
}

/// Error: nothing was signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The signing guard refused.
    #[error(transparent)]
    Refused(GuardError),
    /// The signing guard cannot be written. The node stops.
    #[error("cannot write the signing guard: {0}")]
    GuardWriteFailed(DiskError),
    /// The chain has a vote of the key that its guard does not know. The node stops.
    #[error(
        "block {height} has a vote of this key that the signing guard has no record of: another node \
         uses the key, or the guard was lost; stop the other node, and import its signing history \
         with `pyralog validator guard import`"
    )]
    UnknownVote {
        /// Height of the block.
        height: Height,
    },
    /// The chain cannot be searched for such votes. The node stops.
    #[error("cannot search the chain for votes of this key: {0}")]
    UnreadableChain(String),
    /// The guard of a remote signer has changed without a request of this node. The node stops.
    #[error(
        "the remote signer's watermark differs from this node's: another node uses the signer, or \
         its guard was replaced; find the cause before you restart the node"
    )]
    GuardChanged,
    /// The node is stopping, and waits no longer for a remote signer.
    #[error("the node stopped while it waited for the remote signer")]
    Interrupted,
}

impl From<GuardError> for SignError {
    fn from(error: GuardError) -> Self {
        match error {
            GuardError::Disk(error) => Self::GuardWriteFailed(error),
            refusal => Self::Refused(refusal),
        }
    }
}

/// A validator key in this process, with its signing guard on disk.
#[derive(Debug)]
pub struct LocalSigner<D> {
    genesis: GenesisHash,
    key: SecretKey,
    guard: Guard<D>,
    attestation_guard: Option<AttestationGuard<D>>,
}

impl<D: Disk> LocalSigner<D> {
    /// Creates a signer with a key and the guard that was opened for it.
    pub const fn new(genesis: GenesisHash, key: SecretKey, guard: Guard<D>) -> Self {
        Self {
            genesis,
            key,
            guard,
            attestation_guard: None,
        }
    }

    /// Returns the latest signatures under proof of stake; `None` if the key takes no part in it.
    pub fn stake_watermark(&self) -> Option<StakeWatermark> {
        self.attestation_guard
            .as_ref()
            .map(AttestationGuard::watermark)
    }

    /// Adds the guard without which the key takes no part in proof of stake.
    #[must_use]
    pub fn with_attestation_guard(mut self, guard: AttestationGuard<D>) -> Self {
        self.attestation_guard = Some(guard);
        self
    }
}

impl<D: Disk> Signer for LocalSigner<D> {
    fn address(&self) -> Address {
        self.guard.address()
    }

    fn sign(&mut self, statement: &Statement) -> Result<Signature, SignError> {
        let bytes = statement.sign_bytes(self.genesis);
        let key = &self.key;
        let signed = self
            .guard
            .sign_unsynced(statement.position(), &bytes, |bytes| key.sign(bytes));
        Ok(signed?)
    }

    fn attest(&mut self, link: &Link) -> Result<Option<Signature>, SignError> {
        let Some(guard) = &mut self.attestation_guard else {
            return Ok(None);
        };
        let is_approved = guard.approve(link).map_err(SignError::GuardWriteFailed)?;
        Ok(is_approved.then(|| self.key.sign(&link.sign_bytes(self.genesis))))
    }

    fn sign_slot(&mut self, header: &Header) -> Result<Option<Signature>, SignError> {
        let Some(guard) = &mut self.attestation_guard else {
            return Ok(None);
        };
        let is_approved = guard
            .approve_slot(header.time)
            .map_err(SignError::GuardWriteFailed)?;
        Ok(is_approved.then(|| self.key.sign(&header.slot_sign_bytes())))
    }

    fn restore(&mut self, statement: &Statement) -> Result<(), SignError> {
        let root = SigningRoot::of_message(&statement.sign_bytes(self.genesis));
        Ok(self.guard.restore(statement.position(), root)?)
    }

    fn sync(&mut self) -> Result<(), SignError> {
        Ok(self.guard.sync()?)
    }

    fn enable_signing(&mut self) {
        self.guard.enable_signing();
    }

    fn has_signed_after(&self, height: Height) -> bool {
        let watermark = self.guard.watermark();
        watermark.is_some_and(|watermark| watermark.height > height)
    }

    fn signed_positions(&self, height: Height) -> Vec<(Position, Option<SigningRoot>)> {
        let signed = self.guard.signed_positions().into_iter();
        let of_height = signed.filter(|signed| signed.height == height);
        of_height
            .map(|signed| (signed.position(), signed.signing_root))
            .collect()
    }
}
