//! Verifies and records evidence of double-signing, from a block or from a transaction.

use borsh::BorshDeserialize;
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::state::{OffenceState, StateKey};
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, Validator};
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{BasisPoints, Height};

use crate::invalid_block::InvalidEvidence;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;

/// Records the offence, and returns the offender's share of the voting power at its height. If the
/// block may not include the evidence, returns the reason as the inner error, and changes nothing.
pub(crate) fn record_evidence<R: StateReader>(
    state: &mut Overlay<R>,
    rules: &Rules,
    block: Height,
    evidence: &Evidence,
) -> Result<Result<BasisPoints, InvalidEvidence>, StateError<R::Error>> {
    let offence = evidence.offence();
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
    let members = members_at(state, rules, height)?;
    let Some(member) = members
        .iter()
        .find(|member| member.key.address() == accused)
    else {
        return Ok(Err(InvalidEvidence::UnknownValidator { accused }));
    };
    if let Err(error) = evidence.verify(rules.genesis, &member.key) {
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

/// Returns the validators of a past height: the signers' set of the first transition from there on.
fn members_at<R: StateReader>(
    state: &Overlay<R>,
    rules: &Rules,
    height: Height,
) -> Result<Vec<Validator>, StateError<R::Error>> {
    /// Start of a stored transition. Decoding all of it would check each key, which costs more than the action pays.
    type Prefix = (Header, Certificate, List<Validator, VALIDATOR_COUNT_MAX>);
    let mut found = None;
    let (mut below, mut above) = (0, rules.validators.transition_count);
    while below < above {
        let index = below.midpoint(above);
        let key = StateKey::ValidatorSetTransition { index };
        let prefix = state
            .get(&key)?
            .and_then(|bytes| Prefix::deserialize(&mut &bytes[..]).ok());
        let (header, _, members) = prefix.ok_or(StateError::Corrupt { key })?;
        if header.height < height {
            below = index + 1;
        } else {
            (above, found) = (index, Some(members.into_vec()));
        }
    }
    Ok(found.unwrap_or_else(|| rules.validators.last.iter().copied().collect()))
}
