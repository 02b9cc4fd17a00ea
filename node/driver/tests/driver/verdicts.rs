//! A verdict belongs to a block and its parent.

use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::{Effect, Input, Verdict};
use pyralog_driver::Event;
use pyralog_primitives::block::Block;

use crate::blocks::compact;
use crate::scripted_engine::ScriptedEngine;
use crate::setup::height;
use crate::subject::Subject;

/// Validator whose engine checks and decides what the test says.
struct Validator {
    subject: Subject<ScriptedEngine>,
    engine: ScriptedEngine,
}

impl Validator {
    fn new() -> Self {
        let engine = ScriptedEngine::default();
        let mut subject = Subject::with_engine(|_| engine.clone());
        subject.connect_peers();
        Self { subject, engine }
    }

    fn build(&mut self, millis: u64) -> Arc<Block> {
        self.subject
            .builder
            .build_block(0, millis, Vec::new(), Vec::new())
    }

    /// Receives a block, after a vote that names it at a height.
    fn receive(&mut self, block: &Block, claimed_height: u64) {
        let from = self.subject.primary;
        let votes = self
            .subject
            .builder
            .prevotes(&[from], height(claimed_height), block.id());
        self.subject.receive_all(from, votes);
        self.subject.receive(from, compact(block));
    }

    fn apply(&mut self, effect: Effect) -> Vec<Input> {
        self.engine.take_inputs();
        self.engine.plan(vec![effect]);
        self.subject.handle([Event::TransactionPending]);
        self.engine.take_inputs()
    }

    fn verdict(&mut self, block: &Block) -> Option<Verdict> {
        let check = Effect::Check {
            height: self.subject.node.driver().height(),
            block: block.id(),
            fresh: None,
        };
        self.apply(check).into_iter().find_map(|input| match input {
            Input::Checked { verdict, .. } => Some(verdict),
            _ => None,
        })
    }

    fn decide(&mut self, block: &Block) {
        self.receive(block, block.header.height.get());
        let certificate = self
            .subject
            .builder
            .certificate(block.header.height, block.id());
        self.apply(Effect::Finalize { certificate });
        assert_eq!(self.subject.node.store.height(), block.header.height);
    }
}

#[test]
fn valid_block_of_one_height_is_not_valid_at_the_next() {
    let mut validator = Validator::new();
    let (stale, decided) = (validator.build(10), validator.build(20));
    validator.receive(&stale, 2);
    assert_eq!(validator.verdict(&stale), Some(Verdict::Valid));
    validator.decide(&decided);
    for block in [stale, decided] {
        validator.receive(&block, 2);
        assert_ne!(validator.verdict(&block), Some(Verdict::Valid));
    }
}

/// A faulty proposer can show a slow validator the honest block of the next height.
#[test]
fn block_that_was_proposed_a_height_too_early_is_valid_at_its_own() {
    let mut validator = Validator::new();
    let parent = validator.build(10);
    validator.subject.builder.finalize(&parent);
    let child = validator.build(20);
    validator.receive(&child, 2);
    assert_eq!(validator.verdict(&child), Some(Verdict::InvalidBlock));
    validator.decide(&parent);
    assert_eq!(validator.verdict(&child), Some(Verdict::Valid));
}

#[test]
fn decided_stale_block_is_reported_with_the_height_of_the_decision() {
    let mut validator = Validator::new();
    let block = validator.build(10);
    validator.decide(&block);
    let certificate = validator.subject.builder.certificate(height(2), block.id());
    let mut executor = validator.subject.node.store.executor();
    let error = executor
        .finalize(&FullBlock::verified(block), certificate)
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("at height 2") && error.contains("header has height 1"),
        "{error}"
    );
}

#[test]
fn executor_refuses_the_last_final_block() {
    let mut validator = Validator::new();
    let block = validator.build(10);
    validator.decide(&block);
    let mut executor = validator.subject.node.store.executor();
    assert!(
        executor
            .validate(&FullBlock::verified(block))
            .unwrap()
            .is_err()
    );
}
