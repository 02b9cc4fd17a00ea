//! Verifies and records offences of validators, from a block or from a transaction.

use pyralog_primitives::state::{OffenceState, StateKey};
use pyralog_primitives::vote::{EvidenceError, Offence};
use pyralog_primitives::{BasisPoints, Height, PublicKey};

use crate::history::members_at;
use crate::invalid_block::InvalidEvidence;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;

/// Records an offence, and returns the offender's share of the voting power at its height. `verify` checks
/// the evidence against the key of the accused. If the block may not include the evidence, returns the reason as
/// the inner error, and changes nothing.
pub(crate) fn record_offence<R: StateReader>(
    state: &mut Overlay<R>,
    rules: &Rules,
    block: Height,
    offence: Offence,
    verify: impl FnOnce(&PublicKey) -> Result<(), EvidenceError>,
) -> Result<Result<BasisPoints, InvalidEvidence>, StateError<R::Error>> {
    let (height, accused) = (offence.height, offence.validator);
    let age = rules.config.parameters.evidence_age_blocks_max;
    let oldest = Height::new(block.get().saturating_sub(age.get()));
    if height >= block || height < oldest {
        return Ok(Err(InvalidEvidence::Age {
            height,
            block,
            oldest,
        }));
    }
    let members = members_at(state, &rules.validators, height)?;
    let Some(member) = members
        .iter()
        .find(|member| member.key.address() == accused)
    else {
        return Ok(Err(InvalidEvidence::UnknownValidator { accused }));
    };
    if let Err(error) = verify(&member.key) {
        return Ok(Err(error.into()));
    }
    let key = StateKey::Offence { offence };
    if state.get(&key)?.is_some() {
        return Ok(Err(InvalidEvidence::Repeated));
    }
    state.put(key, &OffenceState { height: block });
    let total: u128 = members
        .iter()
        .map(|member| u128::from(member.power.get()))
        .sum();
    let points = u128::from(member.power.get()) * BasisPoints::MAX.get() / total;
    Ok(Ok(BasisPoints::saturating(points)))
}
