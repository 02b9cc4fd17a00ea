//! Defective engines: the simulator reports the invariant that each defect violates.

use std::collections::BTreeMap;

use pyralog_consensus::{Effect, Engine, Input, Message, Record, Statement, Tick, Timer, Verdict};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, BlockId, DurationMs, Height, Round};

use super::protocols::{PBFT, RAFT, TENDERMINT};
use crate::{FaultChoice, FaultKind, Invariant, Options, Protocol, Seed, Simulation};

/// Defect of an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// Accepts every block as valid.
    AcceptsAllBlocks,
    /// Reports an unbounded number of stored messages.
    StoresTooMuch,
    /// Does nothing.
    Idle,
    /// Panics after 100 steps.
    Panics,
    /// Persists nothing.
    PersistsNothing,
    /// Sets a timer without delay at every step.
    LoopsWithoutTime,
    /// Reports no evidence.
    ReportsNothing,
    /// Prevotes each proposed block, ignoring its lock (Tendermint).
    IgnoresLock,
    /// Omits its prepared block in view changes (PBFT).
    HidesPreparation,
}

/// Engine with a defect.
struct DefectiveEngine<E> {
    engine: E,
    defect: Defect,
    steps: u32,
    proposed: BTreeMap<(Height, Round), BlockId>,
    /// Original statements of the inner engine by the statements that replace them.
    replaced: BTreeMap<Statement, Statement>,
}

struct DefectiveProtocol<'a, P>(&'a P, Defect);

impl<P: Protocol> Protocol for DefectiveProtocol<'_, P> {
    type Engine = DefectiveEngine<P::Engine>;

    fn name(&self) -> &'static str {
        "defective"
    }

    fn finality_rule(&self) -> FinalityRule {
        self.0.finality_rule()
    }

    fn new_engine(&self, own: Option<Address>) -> Self::Engine {
        DefectiveEngine {
            engine: self.0.new_engine(own),
            defect: self.1,
            steps: 0,
            proposed: BTreeMap::new(),
            replaced: BTreeMap::new(),
        }
    }
}

impl<E: Engine> Engine for DefectiveEngine<E> {
    fn step(&mut self, now: Tick, mut input: Input, effects: &mut Vec<Effect>) {
        self.steps += 1;
        match self.defect {
            Defect::Idle => return,
            Defect::Panics => assert!(self.steps < 100, "intentional panic"),
            Defect::LoopsWithoutTime => effects.push(Effect::SetTimer {
                timer: Timer::EmptyBlock {
                    height: Height::FIRST,
                },
                after: DurationMs::new(0),
            }),
            _ => self.on_input(&mut input),
        }
        let before = effects.len();
        self.engine.step(now, input, effects);
        for effect in &mut effects[before..] {
            self.replace_effect(effect);
        }
        effects.retain(|effect| match effect {
            Effect::Persist(_) => self.defect != Defect::PersistsNothing,
            Effect::Report(_) => self.defect != Defect::ReportsNothing,
            _ => true,
        });
    }

    fn message_count(&self) -> usize {
        match self.defect {
            Defect::StoresTooMuch => usize::MAX,
            _ => self.engine.message_count(),
        }
    }

    fn message_count_max(validator_count: usize) -> usize {
        E::message_count_max(validator_count)
    }
}

impl<E> DefectiveEngine<E> {
    fn on_input(&mut self, input: &mut Input) {
        match input {
            Input::Checked { verdict, .. } if self.defect == Defect::AcceptsAllBlocks => {
                *verdict = Verdict::Valid;
            }
            Input::Signed { statement, .. } => {
                if let Some(original) = self.replaced.get(statement) {
                    *statement = *original;
                }
            }
            Input::Message(message) => {
                if let Message::Proposal(proposal) = &**message {
                    let signed = &proposal.signed_proposal;
                    let position = (signed.height, signed.round);
                    self.proposed.entry(position).or_insert(signed.value);
                }
            }
            _ => {}
        }
    }

    /// Returns the statement to sign instead of this one.
    fn replace_statement(&mut self, mut statement: Statement) -> Statement {
        let original = statement;
        match &mut statement {
            Statement::Vote {
                kind: VoteKind::Prevote,
                height,
                round,
                value,
            } if self.defect == Defect::IgnoresLock => {
                *value = value.or(self.proposed.get(&(*height, *round)).copied());
            }
            Statement::ViewChange { prepared, .. } if self.defect == Defect::HidesPreparation => {
                *prepared = None;
            }
            _ => {}
        }
        // Replace the same statement always in the same way.
        let known = self.replaced.iter().find(|(_, known)| **known == original);
        let statement = known.map_or(statement, |(statement, _)| *statement);
        self.replaced.insert(statement, original);
        statement
    }

    fn replace_effect(&mut self, effect: &mut Effect) {
        match effect {
            Effect::Persist(Record::Intent(statement)) | Effect::Sign(statement) => {
                *statement = self.replace_statement(*statement);
            }
            Effect::Broadcast(Message::Vote(vote)) => {
                let original = Statement::Vote {
                    kind: vote.kind,
                    height: vote.height,
                    round: vote.round,
                    value: vote.value,
                };
                if let Statement::Vote { value, .. } = self.replace_statement(original) {
                    vote.value = value;
                }
            }
            Effect::Broadcast(Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            }) if self.defect == Defect::HidesPreparation => {
                wish.prepared = None;
                *proof = None;
            }
            _ => {}
        }
    }
}

/// Returns the first invariant that a defect violates.
fn violated_invariant<P: Protocol>(
    protocol: &P,
    defect: Defect,
    faults: &FaultChoice,
) -> Invariant {
    let mut found = (0..300).filter_map(|seed| {
        let options = Options {
            faults: faults.clone(),
            ..Options::chaos(4, Seed::new(seed))
        };
        let protocol = DefectiveProtocol(protocol, defect);
        Simulation::new(&protocol, options).run().err()
    });
    found
        .next()
        .expect("the simulator finds the defect")
        .invariant
}

/// Checks the defects that show without any fault.
fn check_defects_without_faults<P: Protocol>(protocol: &P) {
    let none = FaultChoice::Indexes(Vec::new());
    let violated_invariant = |defect, faults| violated_invariant(protocol, defect, faults);
    assert_eq!(
        violated_invariant(Defect::StoresTooMuch, &none),
        Invariant::Memory
    );
    assert_eq!(violated_invariant(Defect::Idle, &none), Invariant::Liveness);
    assert_eq!(
        violated_invariant(Defect::LoopsWithoutTime, &none),
        Invariant::Liveness
    );
    assert_eq!(violated_invariant(Defect::Panics, &none), Invariant::Panic);
    assert_eq!(
        violated_invariant(Defect::PersistsNothing, &none),
        Invariant::Durability
    );
}

fn check_defects<P: Protocol>(protocol: &P) {
    check_defects_without_faults(protocol);
    let violated_invariant = |defect, faults| violated_invariant(protocol, defect, faults);
    let all = FaultChoice::All;
    assert_eq!(
        violated_invariant(Defect::AcceptsAllBlocks, &all),
        Invariant::Validity
    );
    assert_eq!(
        violated_invariant(Defect::ReportsNothing, &all),
        Invariant::Evidence
    );
}

/// Selects link faults only. With restarts, these defects would violate another invariant first,
/// because the statements differ from the log.
fn link_faults() -> FaultChoice {
    FaultChoice::Kinds(vec![
        FaultKind::PersistentLoss,
        FaultKind::LoneDecision,
        FaultKind::Partition,
        FaultKind::Loss,
    ])
}

#[test]
fn pbft_defects_violate_the_expected_invariants() {
    check_defects(&PBFT);
}

#[test]
fn tendermint_defects_violate_the_expected_invariants() {
    check_defects(&TENDERMINT);
}

#[test]
fn raft_defects_violate_the_expected_invariants() {
    check_defects_without_faults(&RAFT);
}

#[test]
fn engine_that_ignores_its_lock_is_accused() {
    let broken = violated_invariant(&TENDERMINT, Defect::IgnoresLock, &link_faults());
    assert_eq!(broken, Invariant::FalseAccusation);
}

#[test]
fn engine_that_hides_a_prepared_block_is_accused() {
    let broken = violated_invariant(&PBFT, Defect::HidesPreparation, &link_faults());
    assert_eq!(broken, Invariant::FalseAccusation);
}
