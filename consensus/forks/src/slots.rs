//! Detects proposers that sign two blocks for one slot.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use pyralog_consensus::{SignatureClaim, Verifier};
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::vote::{Evidence, SignedSlot};
use pyralog_primitives::{Height, TimestampMs};

use crate::header::slot_proposer;
use crate::peers::Context;

/// Number of slots that are remembered. Too low: a second block that can still become final goes unnoticed. Too high:
/// memory, 140 bytes each.
const SLOT_COUNT_MAX: usize = 4 * UNFINALIZED_COUNT_MAX;

/// First signature of each recent slot; `None` once the slot is reported.
#[derive(Debug, Default)]
pub(crate) struct SlotSignatures(BTreeMap<TimestampMs, Option<SignedSlot>>);

impl SlotSignatures {
    /// Records a header, verified or not. Returns evidence if its proposer has signed another for the slot.
    pub(crate) fn on_header<V: Verifier>(
        &mut self,
        header: &Header,
        liable: &RangeInclusive<Height>,
        context: &Context<'_, V>,
    ) -> Option<Evidence> {
        let Context {
            settings,
            tree,
            verifier,
            now,
        } = *context;
        let slots = settings.proposer_slots()?;
        // The ledger refuses evidence at a distant height or in a later era, which would make the offender immune.
        let is_near = (1..=UNFINALIZED_COUNT_MAX).contains(&tree.depth(header.height));
        if !is_near
            || header.genesis != settings.genesis
            || slots.slot_start(header.time) != header.time
            || settings.is_from_future(header, now.time)
        {
            return None;
        }
        let signed = header.signed_slot()?;
        let first = match self.0.get(&header.time) {
            Some(first) => Some(first.filter(|first| first.header != signed.header)?),
            None => None,
        };
        if first.is_some_and(|first| first.height.min(signed.height) > *liable.end()) {
            return None;
        }
        let key = slot_proposer(slots, &settings.validators, header.time).key;
        let claim = SignatureClaim {
            key,
            bytes: header.slot_sign_bytes(),
            signature: signed.signature,
        };
        if key.address() != header.proposer || verifier.verify(&[claim]).is_err() {
            return None;
        }
        self.0
            .insert(header.time, first.is_none().then_some(signed));
        if self.0.len() > SLOT_COUNT_MAX {
            self.0.pop_first();
        }
        first.map(|first| Evidence::double_slot(first, signed))
    }
}
