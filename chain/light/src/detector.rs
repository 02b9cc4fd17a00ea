//! Detects attacks by comparing the primary with a witness, and builds the evidence.
//!
//! If two providers both prove their headers, at least a third of the trusted voting power is faulty. The client cannot
//! tell which provider has the real chain. So it builds evidence against each, and the real chain accepts the
//! evidence against the other.
//!
//! | the two headers | evidence |
//! |---|---|
//! | same height and round | a double vote of each validator that signed both |
//! | [contradict each other](contradicts) | a light client attack: the whole certificate |
//! | neither: valid blocks from different rounds (amnesia) | none: the votes alone do not show who is faulty |

use std::collections::BTreeSet;

use pyralog_primitives::action::Action;
use pyralog_primitives::codec::List;
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::light_client_attack::{LightClientAttack, contradicts};
use pyralog_primitives::vote::{Evidence, Vote};
use pyralog_primitives::{Height, TimestampMs};
use serde::{Deserialize, Serialize};

use crate::client::LightError;
use crate::provider::{Provider, ProviderError, bisect, fetch};
use crate::verifier::{Options, TrustedState};

/// Conflict between the primary and a witness, in which both have proved their headers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Divergence {
    /// Actions that report the signers of the primary's header. Send them to the witness.
    pub against_primary: Vec<Action>,
    /// Actions that report the signers of the witness's header. Send them to the primary.
    pub against_witness: Vec<Action>,
}

/// Compares the last block of the primary's trace with a witness. Returns `None` if the witness confirms it,
/// and an error if the witness neither confirms nor refutes it.
pub(crate) fn cross_check<P: Provider>(
    primary: &mut P,
    trace: &[LightBlock],
    witness: &mut P,
    trusted: &TrustedState,
    options: &Options,
    now: TimestampMs,
) -> Result<Option<Divergence>, LightError> {
    let target = trace.last().expect("a trace ends with its target");
    let mut other = conflicting_block(witness, target, trusted);
    if matches!(other, Err(ProviderError::Behind)) {
        // The next block of the witness either reaches the height, or contradicts the header by its time.
        witness.wait_for_block_after(target.header.time);
        other = conflicting_block(witness, target, trusted);
    }
    let Some(other) = other? else {
        return Ok(None);
    };
    let other_trace = bisect(witness, trusted, other, options, now)?;
    let other = other_trace.last().expect("a trace ends with its target");
    Ok(Some(Divergence {
        against_primary: evidence_against(trace, witness, other, trusted),
        against_witness: evidence_against(&other_trace, primary, target, trusted),
    }))
}

/// Returns the unverified block of a provider that conflicts with `block`; `None` if it has the same block.
fn conflicting_block(
    provider: &mut impl Provider,
    block: &LightBlock,
    trusted: &TrustedState,
) -> Result<Option<LightBlock>, ProviderError> {
    match fetch(provider, Some(block.header.height), trusted) {
        Ok(other) => Ok((other.header != block.header).then_some(other)),
        // A forged header may have a height that the chain never reaches in time.
        Err(ProviderError::Behind) => {
            let latest = fetch(provider, None, trusted)?;
            let is_conflict = contradicts(&latest.header, &block.header);
            is_conflict
                .then_some(Some(latest))
                .ok_or(ProviderError::Behind)
        }
        Err(error) => Err(error),
    }
}

/// Returns the evidence against each block of a trace that another provider does not have. `other_last` is
/// the verified block of that provider.
fn evidence_against(
    trace: &[LightBlock],
    other: &mut impl Provider,
    other_last: &LightBlock,
    trusted: &TrustedState,
) -> Vec<Action> {
    let (last, before) = trace.split_last().expect("a trace ends with its target");
    let (mut common, mut reports) = (trusted.clone(), Vec::new());
    for block in before {
        match conflicting_block(other, block, &common) {
            Ok(Some(canonical)) => reports.extend(build_evidence(block, &canonical, &common)),
            Ok(None) if reports.is_empty() => common = TrustedState::after(block),
            Ok(None) | Err(_) => {}
        }
    }
    reports.extend(build_evidence(last, other_last, &common));
    reports
}

/// Returns the reports of the signers of a forged block.
fn build_evidence(
    forged: &LightBlock,
    canonical: &LightBlock,
    common: &TrustedState,
) -> Vec<Action> {
    let canonical_votes = canonical.certificate.votes(&canonical.validators);
    let position = |vote: &Vote| (vote.validator, vote.height, vote.round, vote.kind);
    let mut reports = Vec::new();
    for vote in forged.certificate.votes(&forged.validators) {
        if let Some(other) = canonical_votes
            .iter()
            .find(|other| position(other) == position(&vote))
        {
            let evidence = Box::new(Evidence::double_vote(vote, *other));
            reports.push(Action::ReportEvidence { evidence });
        }
    }
    if contradicts(&canonical.header, &forged.header) {
        // The first height has the stake that the client has trusted; the second is for the case that its evidence has expired.
        let heights: BTreeSet<Height> = common
            .height
            .next()
            .into_iter()
            .chain([canonical.header.height])
            .collect();
        reports.extend(heights.into_iter().map(|bonded_height| {
            Action::ReportLightClientAttack {
                evidence: Box::new(LightClientAttack {
                    certificate: forged.certificate.clone(),
                    validators: List::new(forged.validators.iter().copied().collect())
                        .expect("a set is within the same bound"),
                    forged: forged.header.clone(),
                    canonical: canonical.header.clone(),
                    bonded_height,
                }),
            }
        }));
    }
    reports
}
