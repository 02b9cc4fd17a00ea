//! Checks that a valid transaction is included within three blocks whose builders had it. All transactions of a
//! simulation are priced sufficiently, and fit.

use std::collections::BTreeMap;

use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::{Address, Height, Nonce, TimestampMs};

use crate::checks::InvariantViolation;

type SenderNonce = (Address, Nonce);

#[derive(Debug, Default)]
pub(crate) struct InclusionChecker {
    /// Mempool of the builder of each block. A seal changes the id, so the block is known by other fields.
    pools: BTreeMap<(Height, Address, TimestampMs), Vec<SenderNonce>>,
    /// Next nonce of each sender, and the number of final blocks that have passed it over.
    senders: BTreeMap<Address, (u64, u32)>,
    final_height: Height,
}

impl InclusionChecker {
    pub(crate) fn on_built(&mut self, header: &Header, pool: Vec<SenderNonce>) {
        self.pools
            .insert((header.height, header.proposer, header.time), pool);
    }

    pub(crate) fn on_final(&mut self, block: &Block) -> Result<(), InvariantViolation> {
        let Header {
            height,
            proposer,
            time,
            ..
        } = block.header;
        if height <= self.final_height {
            return Ok(());
        }
        self.final_height = height;
        for one in block.transactions.iter() {
            self.senders
                .insert(one.body.sender.address(), (one.body.nonce.get() + 1, 0));
        }
        for (sender, nonce) in self
            .pools
            .remove(&(height, proposer, time))
            .into_iter()
            .flatten()
        {
            let (next, passed_count) = self.senders.entry(sender).or_default();
            *passed_count += u32::from(*next == nonce.get());
            if *passed_count == 3 {
                return Err(InvariantViolation::Censored { sender, height });
            }
        }
        Ok(())
    }
}
