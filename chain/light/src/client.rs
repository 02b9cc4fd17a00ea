//! The light client: a trusted state, a primary provider, and witnesses.

use pyralog_primitives::block::Header;
use pyralog_primitives::chain_proof::{ChainProof, ChainProofError, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::light_block::{BLOCK_HISTORY, LightBlock};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{BlockId, Hash, Height, TimestampMs};

use crate::detector::{Divergence, cross_check};
use crate::provider::{Provider, ProviderError, REQUEST_COUNT_MAX, bisect, fetch};
use crate::verifier::{Options, TrustedState, VerifyError};

/// Light client of one network.
#[derive(Debug)]
pub struct LightClient<P> {
    trusted: TrustedState,
    options: Options,
    primary: P,
    witnesses: Vec<P>,
    /// Results of the last comparison with the witnesses.
    confirmations: Vec<Result<(), LightError>>,
}

/// Reason why a header or proof is not trusted. The trusted state is unchanged, or has moved to a verified header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LightError {
    /// A request has failed.
    #[error(transparent)]
    Provider(#[from] ProviderError),
    /// A header is invalid, or trust has expired.
    #[error(transparent)]
    Verify(#[from] VerifyError),
    /// The header does not commit to the claim.
    #[error(transparent)]
    Proof(#[from] ChainProofError),
    /// The verified chain has another block at the height of the header.
    #[error("the header of height {height} is not part of the verified chain")]
    NotInChain {
        /// Height of the header.
        height: Height,
    },
    /// The header is below the trusted one, and nothing links the two.
    #[error(
        "height {height} is below the trusted one, and this network has neither fixed validators nor a journal of block ids"
    )]
    NoHistory {
        /// Height of the header.
        height: Height,
    },
    /// The bisection has reached its limit.
    #[error(
        "the validators have changed too much to verify in {REQUEST_COUNT_MAX} steps; start from a recent checkpoint"
    )]
    TooManySteps,
    /// No witness confirms the header. Contains the error of the first.
    #[error("no witness confirms the header; add another one. The first has failed: {0}")]
    Unconfirmed(Box<LightError>),
    /// A witness has proved a conflicting header. The user must stop, and report the evidence.
    #[error(
        "attack detected: the node and a witness prove conflicting headers for height {height}, so at least a \
         third of the trusted voting power is faulty"
    )]
    Diverged {
        /// Height of the primary's header.
        height: Height,
        /// Evidence against both sides.
        evidence: Box<Divergence>,
    },
}

impl<P: Provider> LightClient<P> {
    /// Creates a client. If there are witnesses, at least one must confirm each header.
    pub fn new(trusted: TrustedState, options: Options, primary: P, witnesses: Vec<P>) -> Self {
        Self {
            trusted,
            options,
            primary,
            witnesses,
            confirmations: Vec::new(),
        }
    }

    /// Returns the latest verified state.
    pub fn trusted(&self) -> &TrustedState {
        &self.trusted
    }

    /// Returns for each witness whether it has confirmed the last header that was compared.
    pub fn confirmations(&self) -> &[Result<(), LightError>] {
        &self.confirmations
    }

    /// Verifies the latest block of the primary, and trusts it from now on.
    pub fn sync(&mut self, now: TimestampMs) -> Result<LightBlock, LightError> {
        self.trusted.check_not_expired(&self.options, now)?;
        let latest = fetch(&mut self.primary, None, &self.trusted)?;
        if latest.header.id() == self.trusted.block {
            // Verifies the parts besides the header.
            TrustedState::from_checkpoint(
                self.trusted.genesis,
                self.trusted.checkpoint(),
                &latest,
            )?;
            self.confirm_trusted(&latest.header)?;
            return Ok(latest);
        }
        self.advance(latest, now)
    }

    /// Verifies that a header of any height is part of the chain.
    pub fn verify_header(&mut self, header: &Header, now: TimestampMs) -> Result<(), LightError> {
        self.trusted.check_not_expired(&self.options, now)?;
        let height = header.height;
        let id = if height >= self.trusted.height {
            self.advance_to(height, now)?
        } else if height.next() == Some(self.trusted.height) {
            // The journal has this id only from the next header on, which may not exist yet.
            self.parent_of_trusted()?
        } else if self.options.has_block_history {
            self.verify_with_history(height, now)?
        } else if self.options.trusting_period.is_none() {
            self.verify_with_fixed_validators(height, now)?
        } else {
            return Err(LightError::NoHistory { height });
        };
        (id == header.id())
            .then_some(())
            .ok_or(LightError::NotInChain { height })
    }

    /// Verifies a proof. Returns the height after which, or in which, its claim holds. The caller must check
    /// that the claim is the requested one.
    pub fn verify_proof(
        &mut self,
        proof: &ChainProof,
        now: TimestampMs,
    ) -> Result<Height, LightError> {
        let height = proof.verify_claim()?;
        self.verify_header(&proof.header, now)?;
        Ok(height)
    }

    /// Compares the trusted header with all witnesses, which may be new. A conflict yields no evidence, because the
    /// client has no earlier trusted header.
    fn confirm_trusted(&mut self, header: &Header) -> Result<(), LightError> {
        let height = header.height;
        let confirm = |witness: &mut P| {
            let is_same = fetch(witness, Some(height), &self.trusted)?.header == *header;
            is_same
                .then_some(())
                .ok_or(LightError::NotInChain { height })
        };
        self.confirmations = self.witnesses.iter_mut().map(confirm).collect();
        self.check_confirmed()
    }

    fn check_confirmed(&self) -> Result<(), LightError> {
        match self.confirmations.first() {
            Some(Err(first)) if self.confirmations.iter().all(Result::is_err) => {
                Err(LightError::Unconfirmed(Box::new(first.clone())))
            }
            _ => Ok(()),
        }
    }

    /// Returns the verified id of a height that is not below the trusted one.
    fn advance_to(&mut self, height: Height, now: TimestampMs) -> Result<BlockId, LightError> {
        if height != self.trusted.height {
            let block = fetch(&mut self.primary, Some(height), &self.trusted)?;
            self.advance(block, now)?;
        }
        Ok(self.trusted.block)
    }

    fn advance(&mut self, target: LightBlock, now: TimestampMs) -> Result<LightBlock, LightError> {
        let block = self.verify_from(&self.trusted.clone(), target, now)?;
        self.trusted = TrustedState::after(&block);
        Ok(block)
    }

    fn parent_of_trusted(&mut self) -> Result<BlockId, ProviderError> {
        let header = fetch(&mut self.primary, Some(self.trusted.height), &self.trusted)?.header;
        let is_trusted = header.id() == self.trusted.block;
        is_trusted
            .then_some(header.parent)
            .ok_or(ProviderError::WrongResponse)
    }

    /// Returns the verified id of an earlier height. Validators that never change have signed all of them.
    fn verify_with_fixed_validators(
        &mut self,
        height: Height,
        now: TimestampMs,
    ) -> Result<BlockId, LightError> {
        let genesis = TrustedState {
            height: Height::new(0),
            block: BlockId::ZERO,
            time: TimestampMs::new(0),
            ..self.trusted.clone()
        };
        let block = fetch(&mut self.primary, Some(height), &genesis)?;
        Ok(self.verify_from(&genesis, block, now)?.header.id())
    }

    /// Returns the verified id of an earlier height, from the journal of block ids.
    fn verify_with_history(
        &mut self,
        height: Height,
        now: TimestampMs,
    ) -> Result<BlockId, LightError> {
        let proof = self.primary.history_proof(height)?;
        proof.verify_claim()?;
        let id = block_id_in(&proof.claim, height)
            .filter(|_| proof.header.height >= self.trusted.height);
        let id = id.ok_or(ProviderError::WrongResponse)?;
        self.verify_header(&proof.header, now)?;
        Ok(id)
    }

    /// Verifies a block through the primary, and compares it with all witnesses.
    fn verify_from(
        &mut self,
        trusted: &TrustedState,
        target: LightBlock,
        now: TimestampMs,
    ) -> Result<LightBlock, LightError> {
        let height = target.header.height;
        let mut trace = bisect(&mut self.primary, trusted, target, &self.options, now)?;
        self.confirmations.clear();
        for provider in &mut self.witnesses {
            match cross_check(
                &mut self.primary,
                &trace,
                provider,
                trusted,
                &self.options,
                now,
            ) {
                Ok(Some(evidence)) => {
                    let evidence = Box::new(evidence);
                    return Err(LightError::Diverged { height, evidence });
                }
                result => self.confirmations.push(result.map(drop)),
            }
        }
        self.check_confirmed()?;
        Ok(trace.pop().expect("a trace ends with its target"))
    }
}

/// Returns the id that a claim gives a height, if the claim is about the journal of block ids.
fn block_id_in(claim: &Claim, height: Height) -> Option<BlockId> {
    let Claim::JournalEntry {
        entry,
        place,
        journal,
    } = claim
    else {
        return None;
    };
    let history = StateKey::Journal {
        journal: BLOCK_HISTORY,
    };
    let is_requested =
        *journal.key == *history.encode() && place.index.get().checked_add(1) == Some(height.get());
    let id = <[u8; 32]>::try_from(&**entry)
        .ok()
        .filter(|_| is_requested)?;
    Some(BlockId::new(Hash::new(id)))
}
