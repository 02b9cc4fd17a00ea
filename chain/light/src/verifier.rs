//! Verification of one light block against a trusted state.

use std::fmt;
use std::str::FromStr;

use pyralog_genesis::{Genesis, format_period, format_time};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::text::excerpt;
use pyralog_primitives::validator_set_proof::{ValidatorSetProofError, verify_certificate};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, DurationMs, GenesisHash, Height, TimestampMs};
use serde::{Deserialize, Serialize};

/// Allowance for the client's clock, besides the drift that validators allow. Too low: clients with a slow
/// clock reject new headers. Too high: evidence against a forged header is available later.
const CLIENT_CLOCK_DRIFT: DurationMs = DurationMs::new(10_000);

/// Block that the client trusts, with the validators of the next height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustedState {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Height of the block; 0 for genesis.
    pub height: Height,
    /// Id of the block; zero for genesis.
    pub block: BlockId,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Validators of the next height.
    pub next_validators: ValidatorSet,
}

/// Height and id of a block, from a source that the user trusts. Written as `HEIGHT:ID`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Height of the block.
    pub height: Height,
    /// Id of the block.
    pub block: BlockId,
}

/// Error for a text that is not a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is not a checkpoint; write HEIGHT:BLOCK_ID, as `pyralog node status` prints it")]
pub struct CheckpointError(String);

/// Part of the trusted voting power that must have signed a header, so that the client skips to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum TrustLevel {
    /// More than a third, which includes an honest validator.
    OneThird,
    /// More than two thirds. Needs more steps if the validators change.
    TwoThirds,
}

/// Security parameters of a light client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Options {
    /// Time for which a header stays trusted. `None` if the validators never change: then trust does not
    /// expire, and the client rejects any other set.
    pub trusting_period: Option<DurationMs>,
    /// Rule for certificates. The client follows validators, so it refuses proof of work.
    pub finality: FinalityRule,
    /// Set if the network uses proof of stake. Elsewhere, forgers could sign attestations instead of votes,
    /// for which nobody can slash them.
    pub accepts_attestations: bool,
    /// Threshold for skipping.
    pub trust_level: TrustLevel,
    /// Maximum time by which a header may be ahead of the client's clock.
    pub clock_drift: DurationMs,
    /// Set if the chain itself writes the journal of block ids, as in networks with a membership. In other
    /// networks, any account can open a journal of that name.
    pub has_block_history: bool,
}

/// Reason why a light block is not trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    /// The network uses proof of work.
    #[error(
        "a light client follows validators, and proof of work has none; run a full node, or verify single proofs with `pyralog verify`"
    )]
    NoValidators,
    /// The certificate has attestations, which the options do not allow.
    #[error(
        "height {height} is certified by attestations; if you know that the network has changed to proof of stake, pass --accept-attestations"
    )]
    UnexpectedAttestations {
        /// Height of the header.
        height: Height,
    },
    /// The trusted state is too old. The user must get a new checkpoint.
    #[error(
        "trust in height {height} has expired: its time is {}, and the trusting period is {}; its \
         validators may have left, so pass a recent --checkpoint HEIGHT:ID from a source that you trust",
        format_time(*time), format_period(*period)
    )]
    Expired {
        /// Trusted height.
        height: Height,
        /// Time of the trusted header.
        time: TimestampMs,
        /// The trusting period.
        period: DurationMs,
    },
    /// Too few trusted validators have signed. A header in between may bridge the gap.
    #[error(
        "the signers of height {height} have too little voting power in the trusted validator set"
    )]
    NotEnoughTrust {
        /// Height of the header.
        height: Height,
    },
    /// The parts of the light block do not match, or its certificate is invalid.
    #[error(transparent)]
    Malformed(#[from] ValidatorSetProofError),
    /// The header is not higher and later than the trusted one.
    #[error("the header of height {height} does not come after the trusted height {trusted}")]
    NotAfter {
        /// Height of the header.
        height: Height,
        /// Trusted height.
        trusted: Height,
    },
    /// The header has the next height, but another parent or other validators.
    #[error(
        "the header of height {height} does not have the parent and the validators that the trusted header requires"
    )]
    NotChild {
        /// Height of the header.
        height: Height,
    },
    /// The header is ahead of the client's clock.
    #[error("the header of height {height} is from the future, {}; check the clock of this machine", format_time(*time))]
    FromFuture {
        /// Height of the header.
        height: Height,
        /// Time of the header.
        time: TimestampMs,
    },
    /// The validators differ, but the client has no trusting period.
    #[error(
        "the header of height {height} names validators other than the trusted ones; if an ABCI application \
         changes them, set a trusting period"
    )]
    ValidatorsChanged {
        /// Height of the header.
        height: Height,
    },
    /// The block is not that of the checkpoint.
    #[error(
        "the checkpoint is {expected}, but the node has block {found} there; check the checkpoint with its source, and if it is right, do not use this node"
    )]
    CheckpointMismatch {
        /// The checkpoint.
        expected: Checkpoint,
        /// Id of the node's block.
        found: BlockId,
    },
}

impl Options {
    /// Returns the defaults for a network.
    pub fn for_network(genesis: &Genesis) -> Self {
        let trusting_period = genesis
            .membership()
            .map(|_| genesis.parameters().trusting_period);
        let drift = genesis.parameters().time_drift_max.get() + CLIENT_CLOCK_DRIFT.get();
        Self {
            trusting_period,
            finality: genesis.consensus().finality_rule(),
            accepts_attestations: genesis.consensus().kind().has_attestations(),
            trust_level: TrustLevel::OneThird,
            clock_drift: DurationMs::new(drift),
            has_block_history: genesis.membership().is_some(),
        }
    }
}

impl TrustedState {
    /// Returns the state before the first block.
    pub fn from_genesis(genesis: &Genesis) -> Self {
        Self {
            genesis: genesis.hash(),
            height: Height::new(0),
            block: BlockId::ZERO,
            time: genesis.time(),
            next_validators: genesis.validator_set(),
        }
    }

    /// Returns the state at a checkpoint, given the light block of its height from any source.
    pub fn from_checkpoint(
        genesis: GenesisHash,
        expected: Checkpoint,
        block: &LightBlock,
    ) -> Result<Self, VerifyError> {
        let state = Self::after(block);
        if state.checkpoint() != expected {
            let found = state.block;
            return Err(VerifyError::CheckpointMismatch { expected, found });
        }
        // The checkpoint vouches for the block, so the certificate of a recovery is enough.
        verify_contents(genesis, FinalityRule::Majority, block)?;
        Ok(state)
    }

    /// Returns the state after a verified block.
    pub fn after(block: &LightBlock) -> Self {
        Self {
            genesis: block.header.genesis,
            height: block.header.height,
            block: block.header.id(),
            time: block.header.time,
            next_validators: block.next_validators.clone(),
        }
    }

    /// Returns the checkpoint of this state.
    pub fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            height: self.height,
            block: self.block,
        }
    }

    /// Checks that the state is within the trusting period.
    pub fn check_not_expired(
        &self,
        options: &Options,
        now: TimestampMs,
    ) -> Result<(), VerifyError> {
        match options.trusting_period {
            Some(period) if self.time.get().saturating_add(period.get()) <= now.get() => {
                let Self { height, time, .. } = *self;
                Err(VerifyError::Expired {
                    height,
                    time,
                    period,
                })
            }
            _ => Ok(()),
        }
    }
}

/// Verifies a light block that is above the trusted state.
pub fn verify_step(
    trusted: &TrustedState,
    block: &LightBlock,
    options: &Options,
    now: TimestampMs,
) -> Result<(), VerifyError> {
    if let FinalityRule::Work { .. } = options.finality {
        return Err(VerifyError::NoValidators);
    }
    trusted.check_not_expired(options, now)?;
    let (height, time) = (block.header.height, block.header.time);
    if matches!(block.certificate, Certificate::Attested { .. }) && !options.accepts_attestations {
        return Err(VerifyError::UnexpectedAttestations { height });
    }
    if height <= trusted.height || time <= trusted.time {
        let trusted = trusted.height;
        return Err(VerifyError::NotAfter { height, trusted });
    }
    if time.get() >= now.get().saturating_add(options.clock_drift.get()) {
        return Err(VerifyError::FromFuture { height, time });
    }
    verify_contents(trusted.genesis, options.finality, block)?;
    let set = &trusted.next_validators;
    if options.trusting_period.is_none()
        && (block.validators != *set || block.next_validators != *set)
    {
        return Err(VerifyError::ValidatorsChanged { height });
    }
    if trusted.height.next() == Some(height) {
        let is_child = block.header.parent == trusted.block && block.validators == *set;
        return is_child
            .then_some(())
            .ok_or(VerifyError::NotChild { height });
    }
    let signed = block.certificate.signed_power_in(&block.validators, set);
    let is_enough = match options.trust_level {
        // Cannot overflow: three times the total power of a set fits.
        TrustLevel::OneThird => 3 * signed.get() > set.total_power().get(),
        TrustLevel::TwoThirds => options.finality.is_quorum(set, signed),
    };
    is_enough
        .then_some(())
        .ok_or(VerifyError::NotEnoughTrust { height })
}

/// Verifies that the parts of a light block belong together.
fn verify_contents(
    genesis: GenesisHash,
    rule: FinalityRule,
    block: &LightBlock,
) -> Result<(), ValidatorSetProofError> {
    let header = &block.header;
    if block.next_validators.root() != header.next_validators_root {
        let height = header.height;
        return Err(ValidatorSetProofError::Mismatch { height });
    }
    verify_certificate(genesis, rule, header, &block.certificate, &block.validators)
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.height, self.block)
    }
}

impl FromStr for Checkpoint {
    type Err = CheckpointError;

    fn from_str(text: &str) -> Result<Self, CheckpointError> {
        let parse = || {
            let (height, block) = text.split_once(':')?;
            Some(Self {
                height: height
                    .parse()
                    .ok()
                    .filter(|height| *height >= Height::FIRST)?,
                block: block.parse().ok()?,
            })
        };
        parse().ok_or_else(|| CheckpointError(excerpt(text)))
    }
}
