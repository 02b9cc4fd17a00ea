//! Records the history that light clients need: changes of the validator set, and the ids of all blocks.
//!
//! The block ids are the entries of a journal, which is a Merkle mountain range. So one recent header
//! proves every earlier one, also those whose validators are long gone. Only networks with a membership
//! have it: in the others, the validators of genesis prove any header.
//!
//! Invariant: during block *h*, the journal has the ids of blocks 1 to *h* − 1.

use borsh::BorshDeserialize;
use pyralog_primitives::action::{Name, Writers};
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::light_block::BLOCK_HISTORY;
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::validator_set_proof::ValidatorSetTransition;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{Address, Height, LeafIndex};

use crate::action::{append_to_journal, journal_key};
use crate::config::ValidatorSets;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;

/// Journal with a line of text for each validator that was jailed. Receipts cannot have these events: no
/// transaction causes them. The first entry creates it.
pub const JAILINGS: Name = Name::from_static("pyralog.jailings");

/// Returns an empty journal. Nobody has the key of its owner.
fn empty_journal() -> JournalState {
    JournalState {
        owner: Address::new([0; Address::BYTES]),
        writers: Writers::Owner,
        entries: Peaks::default(),
    }
}

/// Adds the journal of block ids.
pub(crate) fn write_genesis_state(state: &mut WriteSet) {
    state.put(journal_key(&BLOCK_HISTORY), &empty_journal());
}

/// Appends `HEIGHT ADDRESS CAUSE` to the [`JAILINGS`].
pub(crate) fn record_jailing<R: StateReader>(
    state: &mut Overlay<R>,
    height: Height,
    validator: Address,
    cause: &str,
) -> Result<(), StateError<R::Error>> {
    let key = journal_key(&JAILINGS);
    let journal = if state.get(&key)?.is_some() {
        state.require(key)?
    } else {
        empty_journal()
    };
    append_to_journal(
        state,
        &JAILINGS,
        journal,
        format!("{height} {validator} {cause}").as_bytes(),
    )
    .expect("a journal has room for all heights");
    Ok(())
}

/// Records the parent of a block. A valid block has its certificate if the validators change.
pub(crate) fn record_parent<R: StateReader>(
    state: &mut Overlay<R>,
    rules: &Rules,
    header: &Header,
    certificate: Option<&Certificate>,
) -> Result<(), StateError<R::Error>> {
    let sets = &rules.validators;
    if let Some(certificate) = certificate
        && sets.last != sets.current
    {
        let transition = ValidatorSetTransition {
            header: header.clone(),
            certificate: certificate.clone(),
            validators: sets.last.clone(),
            next_validators: sets.current.clone(),
        };
        let index = sets.transition_count;
        state.put(StateKey::ValidatorSetTransition { index }, &transition);
    }
    if rules.config.membership.is_some() {
        let journal = state.require(journal_key(&BLOCK_HISTORY))?;
        append_to_journal(state, &BLOCK_HISTORY, journal, header.id().get().as_bytes())
            .expect("a journal has room for all heights");
    }
    Ok(())
}

/// Reports whether the journal of block ids has a header.
pub(crate) fn is_canonical<R: StateReader>(
    state: &Overlay<R>,
    header: &Header,
) -> Result<bool, StateError<R::Error>> {
    let Some(index) = header.height.get().checked_sub(1).map(LeafIndex::new) else {
        return Ok(false);
    };
    let entry = state.get(&StateKey::JournalEntry {
        journal: BLOCK_HISTORY,
        index,
    })?;
    Ok(entry.is_some_and(|id| *id == *header.id().get().as_bytes()))
}

/// Returns the validators of a height up to that of `sets.last`: the signers' set of the first transition
/// from there on.
pub(crate) fn members_at<R: StateReader>(
    state: &Overlay<R>,
    sets: &ValidatorSets,
    height: Height,
) -> Result<Vec<Validator>, StateError<R::Error>> {
    /// Start of a stored transition. Decoding all of it would check each key, which costs more than an action pays.
    type Prefix = (Header, Certificate, List<Validator, VALIDATOR_COUNT_MAX>);
    let mut found = None;
    let (mut below, mut above) = (0, sets.transition_count);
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
    Ok(found.unwrap_or_else(|| sets.last.iter().copied().collect()))
}

impl ValidatorSets {
    /// Returns the set of any height up to `head` + 1. These are the sets after block `head`; `state` reads
    /// the state after that block or a later one.
    pub fn at<R: StateReader>(
        &self,
        state: R,
        head: Height,
        height: Height,
    ) -> Result<ValidatorSet, StateError<R::Error>> {
        if height > head {
            return Ok(self.current.clone());
        }
        let members = members_at(&Overlay::new(state), self, height)?;
        if members.iter().eq(self.last.iter()) {
            return Ok(self.last.clone());
        }
        let key = StateKey::ValidatorSets;
        ValidatorSet::new(members).map_err(|_| StateError::Corrupt { key })
    }
}
