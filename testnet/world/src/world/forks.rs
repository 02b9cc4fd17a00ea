//! The host's part on a chain with forks: builds, executes and mines blocks that are not final.

use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::Engine;
use pyralog_driver::Event;
use pyralog_forks::Draft;
use pyralog_primitives::Address;
use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::vote::Evidence;

use super::{LEDGER_SPAN, NodeEvent, World};
use crate::checks::InvariantViolation;
use crate::genesis::{HASHES_PER_ATTEMPT, MINING_SPAN};

impl<E: Engine, F: Fn(Option<Address>) -> E> World<E, F> {
    pub(super) fn build_unsealed(
        &mut self,
        who: usize,
        draft: &Draft,
        evidence: Vec<Evidence>,
    ) -> Result<(), InvariantViolation> {
        let proposer = self.nodes[who].key.public_key().address();
        let Some(running) = &mut self.nodes[who].running else {
            return Ok(());
        };
        let built =
            running
                .executor
                .build_unsealed(draft, proposer, evidence, &mut running.pool.all());
        let built = built.map_err(|error| unexpected(who, &error))?;
        if let Some(block) = &built {
            self.inclusion
                .on_built(&block.header, running.pool.nonces());
        }
        self.schedule_after(who, LEDGER_SPAN, Event::BuiltUnsealed(built));
        Ok(())
    }

    /// Executes a block. All nodes are honest, so it must be valid.
    pub(super) fn check_branch(
        &mut self,
        who: usize,
        ancestors: &[Arc<Block>],
        body: &FullBlock,
    ) -> Result<(), InvariantViolation> {
        let Some(running) = &mut self.nodes[who].running else {
            return Ok(());
        };
        let checked = running.executor.validate_branch(ancestors, body).flatten();
        checked.map_err(|error| unexpected(who, &error))?;
        let block = body.block.id();
        self.safety_checker
            .record_validated(self.nodes[who].peer().get().address(), &body.block.header);
        self.schedule_after(
            who,
            LEDGER_SPAN,
            Event::BranchChecked {
                block,
                is_valid: Some(true),
            },
        );
        Ok(())
    }

    pub(super) fn mine(&mut self, who: usize) -> Result<(), InvariantViolation> {
        self.schedule_at(who, self.now + MINING_SPAN, NodeEvent::Mine);
        let first = self.rng.next_u64() >> 1;
        let Some(mining) = self.nodes[who]
            .running
            .as_mut()
            .map(|running| &mut running.mining)
        else {
            return Ok(());
        };
        let job = mining.as_ref().and_then(|block| block.header.mining_job());
        let nonce = job.and_then(|job| job.search(first..first + HASHES_PER_ATTEMPT));
        let Some((nonce, mut block)) = nonce.and_then(|nonce| Some((nonce, mining.take()?))) else {
            return Ok(());
        };
        if let Seal::Work(seal) = &mut Arc::make_mut(&mut block).header.seal {
            seal.nonce = nonce;
        }
        self.handle(who, Event::Mined(block))
    }
}

fn unexpected(node: usize, error: &impl ToString) -> InvariantViolation {
    let what = error.to_string();
    InvariantViolation::UnexpectedEvent { node, what }
}
