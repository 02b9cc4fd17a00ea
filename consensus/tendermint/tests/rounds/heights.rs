//! Consecutive heights, and messages that arrive before their height starts.

use std::sync::Arc;

use pyralog_consensus::{
    EARLY_MESSAGE_COUNT_MAX, Ed25519, Effect, Engine, Input, Message, Proposal, Start, Statement,
    Step, Tick, Timer, Verdict, verify_certificate,
};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::VoteKind::{self, Precommit, Prevote};
use pyralog_primitives::vote::{SignedProposal, VotedValue};
use pyralog_primitives::{BlockId, Height, Round, SignBytes};
use pyralog_sim::scripted::{Council, GENESIS, HEIGHT};
use pyralog_tendermint::Tendermint;

use crate::{block, tendermint};

/// Returns the height after the first one.
fn next() -> Height {
    HEIGHT.next().unwrap()
}

/// A single engine, with the keys of all validators: the test writes the messages of the
/// others.
struct SingleEngine {
    council: Council<Tendermint>,
    own: usize,
    engine: Tendermint,
    signed: Vec<Statement>,
    decided: Vec<(Height, BlockId)>,
    timers: Vec<Timer>,
}

impl SingleEngine {
    /// Creates a validator that is the first proposer of neither height.
    fn new() -> Self {
        let council = Council::with_powers(tendermint, &[1; 4]);
        let first = [HEIGHT, next()].map(|height| proposer_at(&council, height, 0));
        let own = (0..4).find(|at| !first.contains(at)).unwrap();
        let engine = tendermint(Some(council.address(own)));
        Self {
            council,
            own,
            engine,
            signed: Vec::new(),
            decided: Vec::new(),
            timers: Vec::new(),
        }
    }

    fn others(&self) -> Vec<usize> {
        (0..4).filter(|at| *at != self.own).collect()
    }

    fn start_height(&mut self, height: Height) {
        let start = Start {
            height,
            ..self.council.initial_state()
        };
        self.apply_input(Input::Start(start));
    }

    /// Passes an input to the engine, and executes its effects.
    fn apply_input(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let mut effects = Vec::new();
            self.engine.step(Tick::default(), input, &mut effects);
            for effect in effects {
                inputs.extend(self.execute(effect));
            }
        }
    }

    fn execute(&mut self, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Sign(statement) => {
                self.signed.push(statement);
                let key = &self.council.seats[self.own].key;
                let signature = key.sign(&statement.sign_bytes(GENESIS));
                return Some(Input::Signed {
                    statement,
                    signature,
                });
            }
            Effect::Check { height, block, .. } => {
                return Some(Input::Checked {
                    height,
                    block,
                    verdict: Verdict::Valid,
                });
            }
            Effect::SetTimer { timer, .. } => self.timers.push(timer),
            Effect::Finalize { certificate } => {
                let validators = Arc::clone(&self.council.validators);
                let verified = verify_certificate(
                    certificate,
                    GENESIS,
                    FinalityRule::Supermajority,
                    &validators,
                    &Ed25519,
                );
                let certificate = verified.unwrap();
                self.decided
                    .push((certificate.height(), certificate.block_id()));
            }
            _ => {}
        }
        None
    }

    fn receive(&mut self, message: Message) {
        let verified = message.verify(GENESIS, &self.council.validators, &Ed25519);
        self.apply_input(Input::Message(verified.unwrap()));
    }

    fn receive_proposal(&mut self, height: Height, round: u32, value: BlockId) {
        let from = proposer_at(&self.council, height, round);
        let round = Round::new(round);
        let bytes = SignBytes::proposal(GENESIS, height, round, value, None);
        let signed = SignedProposal {
            height,
            round,
            value,
            valid_round: None,
            validator: self.council.address(from),
            signature: self.council.seats[from].key.sign(&bytes),
        };
        self.receive(Message::Proposal(Proposal {
            signed_proposal: signed,
            justification: None,
        }));
    }

    /// Delivers the votes of all other validators.
    fn receive_votes(
        &mut self,
        kind: VoteKind,
        height: Height,
        round: u32,
        value: impl Into<VotedValue>,
    ) {
        let value = value.into();
        for at in self.others() {
            let vote = self.council.vote_at(at, kind, height, round, value);
            self.receive(Message::Vote(vote));
        }
    }

    fn votes(&self, wanted: VoteKind, of: Height) -> Vec<(Round, VotedValue)> {
        let vote = |statement: &Statement| match *statement {
            Statement::Vote {
                kind,
                height,
                round,
                value,
            } if kind == wanted && height == of => Some((round, value)),
            _ => None,
        };
        self.signed.iter().filter_map(vote).collect()
    }

    fn has_timer(&self, height: Height, round: u32, step: Step) -> bool {
        let round = Round::new(round);
        self.timers.contains(&Timer::Step {
            height,
            round,
            step,
        })
    }
}

fn proposer_at(council: &Council<Tendermint>, height: Height, round: u32) -> usize {
    council.proposer(height, Round::new(round))
}

#[test]
fn heights_are_decided_in_order() {
    let mut lone = SingleEngine::new();
    let mut expected = Vec::new();
    for (height, byte) in [(HEIGHT, 1), (next(), 2)] {
        lone.start_height(height);
        lone.receive_proposal(height, 0, block(byte));
        lone.receive_votes(Prevote, height, 0, block(byte));
        lone.receive_votes(Precommit, height, 0, block(byte));
        expected.push((height, block(byte)));
        assert_eq!(lone.decided, expected);
    }
}

#[test]
fn validator_decides_at_once_from_early_messages() {
    let mut lone = SingleEngine::new();
    lone.start_height(HEIGHT);
    lone.receive_proposal(next(), 0, block(2));
    lone.receive_votes(Prevote, next(), 0, block(2));
    lone.receive_votes(Precommit, next(), 0, block(2));
    assert_eq!(lone.decided, []);
    lone.start_height(next());
    assert_eq!(lone.decided, [(next(), block(2))]);
}

#[test]
fn early_messages_of_a_later_round_start_the_height_there() {
    let mut lone = SingleEngine::new();
    lone.start_height(HEIGHT);
    lone.receive_votes(Precommit, next(), 0, None);
    lone.receive_votes(Prevote, next(), 1, block(2));
    lone.receive_votes(Precommit, next(), 1, block(2));
    lone.start_height(next());
    assert!(lone.has_timer(next(), 1, Step::Proposal));
    assert!(lone.has_timer(next(), 1, Step::Precommit));
    assert_eq!(lone.decided, [], "it has no block");
    lone.receive_proposal(next(), 1, block(2));
    assert_eq!(lone.decided, [(next(), block(2))]);
}

#[test]
fn early_quorum_of_prevotes_leads_to_a_precommit_at_once() {
    let mut lone = SingleEngine::new();
    lone.start_height(HEIGHT);
    lone.receive_proposal(next(), 0, block(2));
    lone.receive_votes(Prevote, next(), 0, block(2));
    assert_eq!(lone.signed, []);
    lone.start_height(next());
    let expected = [(Round::FIRST, Some(block(2)))];
    assert_eq!(lone.votes(Prevote, next()), expected);
    assert_eq!(lone.votes(Precommit, next()), expected);
}

#[test]
fn early_messages_per_validator_are_limited() {
    let mut lone = SingleEngine::new();
    lone.start_height(HEIGHT);
    let before = lone.engine.message_count();
    for round in 0..20 {
        lone.receive_votes(Prevote, next(), round, None);
    }
    assert_eq!(
        lone.engine.message_count() - before,
        3 * EARLY_MESSAGE_COUNT_MAX
    );
}
