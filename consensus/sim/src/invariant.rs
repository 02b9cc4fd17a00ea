//! Invariants that are checked after every event, one per file.
//!
//! They apply only to honest validators, and use only the inputs and effects of the engines.

mod abstention;
mod accountability;
mod agreement;
mod certificate;
mod durability;
mod equivocation;
mod evidence;
mod false_accusation;
mod liveness;
mod memory;
mod refusal;
mod validity;

pub use accountability::ProvableFault;

pub(crate) use abstention::abstention_violation;
pub(crate) use accountability::{
    accuse, check_accountability, check_honest_not_accused, provable_faults,
};
pub(crate) use agreement::AgreementMonitor;
pub(crate) use certificate::check_certificate;
pub(crate) use durability::{check_durability, missing_body_violation};
pub(crate) use equivocation::EquivocationMonitor;
pub(crate) use evidence::{EvidenceMonitor, missing_evidence_violation};
pub(crate) use false_accusation::check_evidence;
pub(crate) use liveness::{
    EVENT_COUNT_MAX, event_limit_violation, liveness_span_max, no_progress_violation,
};
pub(crate) use memory::check_memory;
pub(crate) use refusal::refusal_violation;
pub(crate) use validity::check_validity;

use std::fmt;

/// Checked property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// Honest validators never finalize different blocks at one height.
    Agreement,
    /// Each finalized block is valid as a child of the previous one.
    Validity,
    /// Each finalized block has a valid certificate.
    Certificate,
    /// If honest validators disagree, the received statements identify faulty validators with at
    /// least a third of the voting power.
    Accountability,
    /// Neither evidence nor the received statements together accuse an honest validator.
    FalseAccusation,
    /// Honest validators report equivocations that they observe.
    Evidence,
    /// Honest validators never sign two statements for one position, even after a restart.
    Equivocation,
    /// Each statement is durable before it is sent.
    Durability,
    /// An engine stores a bounded number of messages.
    Memory,
    /// The guard never refuses an honest validator.
    Refusal,
    /// An honest engine never abstains.
    Abstention,
    /// The log and the guard can be opened after every crash.
    Recovery,
    /// After all faults have ended, every honest validator makes progress.
    Liveness,
    /// An engine never panics.
    Panic,
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Agreement => "agreement",
            Self::Validity => "validity",
            Self::Certificate => "certificate",
            Self::Accountability => "accountability",
            Self::FalseAccusation => "framing",
            Self::Evidence => "evidence",
            Self::Equivocation => "constancy",
            Self::Durability => "durability",
            Self::Memory => "memory",
            Self::Refusal => "refusal",
            Self::Abstention => "abstention",
            Self::Recovery => "recovery",
            Self::Liveness => "liveness",
            Self::Panic => "panic",
        })
    }
}

/// Violated invariant with a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokenInvariant {
    pub(crate) invariant: Invariant,
    pub(crate) description: String,
}

impl BrokenInvariant {
    pub(crate) const fn new(invariant: Invariant, what: String) -> Self {
        Self {
            invariant,
            description: what,
        }
    }
}
