//! The scripted network.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use pyralog_consensus::{
    Abstention, Ed25519, Effect, Engine, FreshProposal, Input, Message, Record, Start, Statement,
    Tick, Timer, Turn, Verdict, proposer,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::{Evidence, VoteKind};
use pyralog_primitives::{
    Address, BlockId, DurationMs, GenesisHash, Hash, Height, Round, SecretKey, VotingPower,
};

/// Genesis hash of the network.
pub const GENESIS: GenesisHash = GenesisHash::new(Hash::new([9; 32]));
/// The only height that the network decides.
pub const HEIGHT: Height = Height::new(7);

/// A validator with its engine and everything that the engine has requested.
pub struct Seat<E> {
    /// The validator key.
    pub key: SecretKey,
    /// The engine.
    pub engine: E,
    /// All log records of the engine.
    pub records: Vec<Record>,
    /// All signed statements, in order.
    pub signed: Vec<Statement>,
    /// The finality certificate, once a block is final.
    pub decision: Option<Certificate>,
    /// The evidence that the engine has reported.
    pub evidence: Vec<Evidence>,
    /// The reasons why the engine has stopped voting.
    pub abstentions: Vec<Abstention>,
    /// The running timers.
    pub timers: BTreeMap<Timer, DurationMs>,
    /// The statement that the slashing protection refused to sign.
    pub refused_statement: Option<Statement>,
    is_signing_refused: bool,
    is_stopped: bool,
}

/// A network of validators in the order of their first proposer turns at [`HEIGHT`], if
/// they have equal power: index 0 proposes in round 0, index 1 in round 1.
pub struct Council<E> {
    /// The validators.
    pub seats: Vec<Seat<E>>,
    new_engine: fn(Option<Address>) -> E,
    /// The validator set.
    pub validators: Arc<ValidatorSet>,
    /// The rule that certificates must meet.
    pub rule: FinalityRule,
    /// The proposer of the previous block.
    pub parent_proposer: Option<Address>,
    in_flight: VecDeque<(usize, usize, Message)>,
    /// The blocks that were built, each with the index of its builder.
    pub built_blocks: Vec<(usize, BlockId)>,
    /// Blocks that break the rules of the chain.
    pub invalid_blocks: Vec<BlockId>,
    /// Unavailable blocks: their checks return no result.
    pub unavailable_blocks: Vec<BlockId>,
    /// Indexes of validators that return `InvalidProposal` for every fresh proposal.
    pub fresh_proposal_rejecters: Vec<usize>,
    /// The checks that engines have requested, each with the index of its validator.
    pub checks: Vec<(usize, BlockId, Option<FreshProposal>)>,
}

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed(&[seed; 32])
}

/// Sorts keys, which are in order of address, by their first proposer turn at [`HEIGHT`].
fn sort_by_turn(keys: Vec<SecretKey>) -> Vec<SecretKey> {
    let member = |key: &SecretKey| Validator {
        key: key.public_key(),
        power: VotingPower::new(1),
    };
    let validators = ValidatorSet::new(keys.iter().map(member).collect());
    let validators = validators.expect("different keys with some power");
    let turn = |key: &SecretKey| {
        let mut rounds = (0..).map(Round::new);
        rounds.position(|round| {
            let index = proposer(&validators, Turn::of(HEIGHT, round));
            validators.address(index) == Some(key.public_key().address())
        })
    };
    let mut keys = keys;
    keys.sort_by_cached_key(turn);
    keys
}

impl<E: Engine> Council<E> {
    /// Creates this many validators of equal power, and starts the height.
    pub fn new(make: fn(Option<Address>) -> E, count: u8) -> Self {
        let mut council = Self::with_powers(make, &vec![1; usize::from(count)]);
        council.start();
        council
    }

    /// Creates validators with these powers, without starting the height. Bare integer: a
    /// schedule is read more easily with plain powers.
    pub fn with_powers(make: fn(Option<Address>) -> E, powers: &[u64]) -> Self {
        let count = u8::try_from(powers.len()).expect("a test network is small");
        let mut keys: Vec<SecretKey> = (1..=count).map(key).collect();
        keys.sort_by_key(|key| key.public_key().address());
        let keys = sort_by_turn(keys);
        let member = |(key, power): (&SecretKey, &u64)| Validator {
            key: key.public_key(),
            power: VotingPower::new(*power),
        };
        let members = keys.iter().zip(powers).map(member).collect();
        let seat = |key: SecretKey| Seat {
            engine: make(Some(key.public_key().address())),
            key,
            records: Vec::new(),
            signed: Vec::new(),
            decision: None,
            evidence: Vec::new(),
            abstentions: Vec::new(),
            timers: BTreeMap::new(),
            refused_statement: None,
            is_signing_refused: false,
            is_stopped: false,
        };
        Self {
            validators: Arc::new(
                ValidatorSet::new(members).expect("different keys with some power"),
            ),
            seats: keys.into_iter().map(seat).collect(),
            new_engine: make,
            rule: FinalityRule::Supermajority,
            parent_proposer: None,
            in_flight: VecDeque::new(),
            built_blocks: Vec::new(),
            invalid_blocks: Vec::new(),
            unavailable_blocks: Vec::new(),
            fresh_proposal_rejecters: Vec::new(),
            checks: Vec::new(),
        }
    }

    /// Starts the height for all validators.
    pub fn start(&mut self) {
        for seat in 0..self.seats.len() {
            self.start_engine(seat);
        }
    }

    /// Returns the initial state of the height, with pending transactions and an empty
    /// log.
    pub fn initial_state(&self) -> Start {
        Start {
            height: HEIGHT,
            validators: Arc::clone(&self.validators),
            parent_proposer: self.parent_proposer,
            parent_has_transactions: false,
            has_pending_transactions: true,
            records: Vec::new(),
        }
    }

    fn start_engine(&mut self, seat: usize) {
        let start = Start {
            records: self.seats[seat].records.clone(),
            ..self.initial_state()
        };
        self.apply_input(seat, Input::Start(start));
    }

    /// Restarts the process of a validator. Its sent messages remain in flight.
    pub fn restart(&mut self, seat: usize) {
        let own = self.address(seat);
        self.seats[seat].engine = (self.new_engine)(Some(own));
        self.start_engine(seat);
    }

    /// Makes the slashing protection of a validator refuse every signature from now on.
    pub fn refuse_signatures(&mut self, seat: usize) {
        self.seats[seat].is_signing_refused = true;
    }

    /// Stops a validator: it receives and sends nothing from now on.
    pub fn stop(&mut self, seat: usize) {
        self.seats[seat].is_stopped = true;
    }

    /// Returns the index of the proposer of a round.
    pub fn proposer(&self, height: Height, round: Round) -> usize {
        let index = proposer(&self.validators, Turn::of(height, round));
        let address = self.validators.address(index);
        let mut seats = 0..self.seats.len();
        let seat = seats.find(|seat| Some(self.address(*seat)) == address);
        seat.expect("the proposer is one of the validators")
    }

    /// Returns the address of a validator.
    pub fn address(&self, seat: usize) -> Address {
        self.seats[seat].key.public_key().address()
    }

    /// Passes an input to an engine, and executes its effects.
    pub fn apply_input(&mut self, seat: usize, input: Input) {
        if self.seats[seat].is_stopped {
            return;
        }
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut effects = Vec::new();
            let engine = &mut self.seats[seat].engine;
            engine.step(Tick::default(), input, &mut effects);
            for effect in effects {
                inputs.extend(self.execute(seat, effect));
            }
        }
    }

    fn execute(&mut self, at: usize, effect: Effect) -> Option<Input> {
        let built = self.built_blocks.len();
        let seat = &mut self.seats[at];
        match effect {
            Effect::Persist(record) => seat.records.push(record),
            Effect::Sign(statement) => {
                let is_logged = seat.records.contains(&Record::Intent(statement));
                assert!(is_logged, "{statement:?} was not logged");
                if seat.is_signing_refused {
                    seat.refused_statement = Some(statement);
                    return Some(Input::Refused(statement));
                }
                seat.signed.push(statement);
                let signature = seat.key.sign(&statement.sign_bytes(GENESIS));
                return Some(Input::Signed {
                    statement,
                    signature,
                });
            }
            Effect::Broadcast(message) => {
                assert!(
                    seat.decision.is_none(),
                    "validator {at} sent a message after its decision"
                );
                let others = (0..self.seats.len()).filter(|to| *to != at);
                let letters = others.map(|to| (at, to, message.clone()));
                self.in_flight.extend(letters);
            }
            Effect::SetTimer { timer, after } => {
                seat.timers.insert(timer, after);
            }
            Effect::Build { height } => {
                let block = BlockId::new(Hash::new(
                    [u8::try_from(built + 1).expect("few blocks are built"); 32],
                ));
                self.built_blocks.push((at, block));
                return Some(Input::Built { height, block });
            }
            Effect::Check {
                height,
                block,
                fresh,
            } => {
                self.checks.push((at, block, fresh));
                if self.unavailable_blocks.contains(&block) {
                    return None;
                }
                let verdict = if self.invalid_blocks.contains(&block) {
                    Verdict::InvalidBlock
                } else if fresh.is_some() && self.fresh_proposal_rejecters.contains(&at) {
                    Verdict::InvalidProposal
                } else {
                    Verdict::Valid
                };
                return Some(Input::Checked {
                    height,
                    block,
                    verdict,
                });
            }
            Effect::Finalize { certificate } => {
                assert!(seat.decision.is_none(), "validator {at} decided twice");
                let verified = certificate.verify(GENESIS, self.rule, &self.validators);
                assert_eq!(
                    verified,
                    Ok(()),
                    "validator {at} has an invalid certificate"
                );
                seat.decision = Some(certificate);
            }
            Effect::Report(evidence) => seat.evidence.push(evidence),
            Effect::Abstain { reason, .. } => seat.abstentions.push(reason),
        }
        None
    }

    /// Delivers the messages that `passes` accepts, in order, and all messages that
    /// result from them. The others are lost.
    pub fn deliver(&mut self, passes: impl Fn(usize, usize, &Message) -> bool) {
        while let Some((from, to, message)) = self.in_flight.pop_front() {
            if passes(from, to, &message) && !self.seats[from].is_stopped {
                self.deliver_to(to, message);
            }
        }
    }

    /// Delivers all messages.
    pub fn deliver_all(&mut self) {
        self.deliver(|_, _, _| true);
    }

    /// Delivers a message to one validator, if its signatures are valid.
    pub fn deliver_to(&mut self, to: usize, message: Message) {
        let verified = message.verify(GENESIS, &self.validators, &Ed25519);
        let verified = verified.expect("a driver delivers only verified messages");
        self.apply_input(to, Input::Message(verified));
    }

    /// Returns the running round and step timers of a validator.
    pub fn round_timers(&self, seat: usize) -> Vec<Timer> {
        let is_clock = |timer: &&Timer| matches!(timer, Timer::Round { .. } | Timer::Step { .. });
        let timers = self.seats[seat].timers.keys();
        timers.filter(is_clock).copied().collect()
    }

    /// Expires all running round and step timers of these validators.
    pub fn expire_timers(&mut self, seats: impl IntoIterator<Item = usize>) {
        for seat in seats {
            for timer in self.round_timers(seat) {
                self.seats[seat].timers.remove(&timer);
                self.apply_input(seat, Input::Timer(timer));
            }
        }
    }

    /// Expires the round and step timers of all validators.
    pub fn expire_all_timers(&mut self) {
        self.expire_timers(0..self.seats.len());
    }

    /// Makes all validators resend their messages.
    pub fn resend(&mut self) {
        for seat in 0..self.seats.len() {
            self.apply_input(seat, Input::Timer(Timer::Resend { height: HEIGHT }));
        }
    }

    /// Returns the block that each validator has decided.
    pub fn decisions(&self) -> BTreeMap<usize, BlockId> {
        let seats = self.seats.iter().enumerate();
        let decided =
            |(at, seat): (usize, &Seat<E>)| Some((at, seat.decision.as_ref()?.block_id()));
        seats.filter_map(decided).collect()
    }

    /// Returns the validators that have a proof that a block was prepared in this round.
    pub fn prepared_in(&self, round: u32) -> Vec<usize> {
        let round = Round::new(round);
        let has = |records: &[Record]| {
            records
                .iter()
                .any(|record| matches!(record, Record::Prepared(proof) if proof.round == round))
        };
        let seats = self.seats.iter().enumerate();
        let has = seats.filter(|(_, seat)| has(&seat.records));
        has.map(|(at, _)| at).collect()
    }

    /// Runs rounds with perfect links until all running validators have decided. Panics
    /// if this takes more than `rounds_max` rounds.
    pub fn run_until_decided(&mut self, rounds_max: usize) {
        for _ in 0..=rounds_max {
            self.resend();
            self.deliver_all();
            let present = self.seats.iter().filter(|seat| !seat.is_stopped);
            // A real driver forwards certificates to nodes that lack them.
            let certificate = self.seats.iter().find_map(|seat| seat.decision.clone());
            if certificate.is_some() || present.clone().all(|seat| seat.decision.is_some()) {
                let mut values = self.decisions().into_values().collect::<Vec<_>>();
                values.dedup();
                assert_eq!(values.len(), 1, "validators decided different blocks");
                return;
            }
            self.expire_all_timers();
        }
        panic!("no decision within {rounds_max} rounds");
    }
}

/// Reports whether a message is a vote of this kind.
pub fn is_vote(message: &Message, kind: VoteKind) -> bool {
    matches!(message, Message::Vote(vote) if vote.kind == kind)
}

/// Reports whether a message belongs to this round.
pub fn is_in_round(message: &Message, round: u32) -> bool {
    message.round() == Round::new(round)
}
