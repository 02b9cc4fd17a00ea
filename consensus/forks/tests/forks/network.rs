//! Simulated network of engines, with virtual time, partitions, loss, crashes and clock skew.
//!
//! A malicious validator is a pair of *twins*: two processes with one key, each with its own slashing
//! protection. On different sides of a partition they sign double votes, and afterwards surround votes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use pyralog_consensus::{Now, verify_certificate};
use pyralog_forks::{
    Draft, Effect, ForkEngine, HEADER_COUNT_MAX, Input, LastFinal, Message, Record, Settings,
};
use pyralog_genesis::Consensus;
use pyralog_primitives::attestation::{Attestation, Link, QuorumLink};
use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Address, BlockId, Height, PublicKey, TimestampMs};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::AttestationGuard;

use crate::fixtures::{
    GENESIS, HashVerifier, Random, START, at, block, key, settings, sign, solve, validators,
};

/// Interval at which a process fetches final blocks from a peer.
const SYNC_INTERVAL: u64 = 400;

#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// The processes whose bit is set have no link to the others.
    Partition(u64),
    /// This percentage of messages is lost.
    Loss(u64),
    /// The processes whose bit is set are down, and lose the unsynced end of their logs.
    Down(u64),
    /// The clock of a process is ahead by this much.
    Skew(usize, i64),
}

struct Process {
    key: PublicKey,
    engine: Option<ForkEngine<usize, HashVerifier>>,
    guard: AttestationGuard<MemoryDisk>,
    log: Vec<Record>,
    synced_count: usize,
    chain: Vec<(Arc<Block>, Certificate)>,
    /// Block that is being mined, and the time at which its nonce is found.
    mining: Option<(Block, u64)>,
    wake_at: u64,
}

enum Event {
    Input(Box<Input<usize>>),
    Wake,
    Mined,
    Sync,
}

pub(crate) struct Network {
    consensus: Consensus,
    pub(crate) validators: Arc<ValidatorSet>,
    processes: Vec<Process>,
    /// Hashes per second of each process.
    pub(crate) hash_rates: Vec<u64>,
    pub(crate) faults: Vec<(Range<u64>, Fault)>,
    queue: BTreeMap<(u64, u64), (usize, Event)>,
    event_count: u64,
    now: u64,
    random: Random,
    /// Links that have justified a checkpoint at any process.
    pub(crate) links: Vec<QuorumLink>,
    attestations: BTreeMap<Address, Vec<Link>>,
    pub(crate) evidence: Vec<Evidence>,
    /// Setting of the processes that start from now on.
    pub(crate) fallback_checkpoint: Option<BlockId>,
    /// Number of times that a head was replaced by a block of another branch.
    pub(crate) reorganization_count: usize,
}

impl Network {
    /// Creates a process for each validator, and then a second one for each of the first `twin_count`.
    pub(crate) fn new(consensus: Consensus, powers: &[u64], twin_count: usize, seed: u64) -> Self {
        let process = |index| Process {
            key: key(index),
            engine: None,
            guard: AttestationGuard::open(MemoryDisk::new(), GENESIS, key(index).address())
                .unwrap(),
            log: Vec::new(),
            synced_count: 0,
            chain: Vec::new(),
            mining: None,
            wake_at: 0,
        };
        let processes: Vec<Process> = (0..powers.len())
            .chain(0..twin_count)
            .map(process)
            .collect();
        let total_rate = consensus.mining().map_or(0, |mining| {
            mining.difficulty_min.get() as u64 * 1_000 / mining.mining_interval.get()
        });
        Self {
            consensus,
            validators: validators(powers),
            hash_rates: vec![total_rate / processes.len() as u64; processes.len()],
            queue: (0..processes.len())
                .map(|index| ((0, index as u64), (index, Event::Sync)))
                .collect(),
            event_count: processes.len() as u64,
            processes,
            faults: Vec::new(),
            now: 0,
            random: Random::new(seed),
            links: Vec::new(),
            attestations: BTreeMap::new(),
            evidence: Vec::new(),
            fallback_checkpoint: None,
            reorganization_count: 0,
        }
    }

    pub(crate) fn chain(&self, process: usize) -> &[(Arc<Block>, Certificate)] {
        &self.processes[process].chain
    }

    /// Reports whether two processes have finalized different blocks.
    pub(crate) fn has_conflict(&self) -> bool {
        let longest = self
            .processes
            .iter()
            .map(|process| &process.chain)
            .max_by_key(|chain| chain.len())
            .unwrap();
        self.processes.iter().any(|process| {
            let mut pairs = process.chain.iter().zip(longest);
            pairs.any(|(one, other)| one.1.block_id() != other.1.block_id())
        })
    }

    /// Returns the validators that can be slashed with the links that the processes have seen.
    pub(crate) fn culprits(&self) -> BTreeSet<Address> {
        let signers = |quorum: &QuorumLink| -> BTreeSet<Address> {
            quorum
                .signatures(FinalityRule::Majority, &self.validators)
                .unwrap()
                .map(|(key, _)| key.address())
                .collect()
        };
        let pairs = self
            .links
            .iter()
            .flat_map(|one| self.links.iter().map(move |other| (one, other)));
        let conflicts = pairs.filter(|(one, other)| one.link.conflicts_with(&other.link));
        conflicts
            .flat_map(|(one, other)| &signers(one) & &signers(other))
            .collect()
    }

    /// Reports whether one of the links that the processes have seen surrounds another.
    pub(crate) fn has_surround_vote(&self) -> bool {
        let links = || self.links.iter().map(|quorum| quorum.link);
        links().any(|one| {
            links().any(|other| {
                one.source.epoch < other.source.epoch && other.target.epoch < one.target.epoch
            })
        })
    }

    /// Returns the validators that have signed any conflicting attestations.
    pub(crate) fn slashable(&self) -> BTreeSet<Address> {
        let conflicts = |links: &[Link]| {
            links
                .iter()
                .any(|one| links.iter().any(|other| one.conflicts_with(other)))
        };
        self.attestations
            .iter()
            .filter(|(_, links)| conflicts(links))
            .map(|(address, _)| *address)
            .collect()
    }

    /// Runs until this many milliseconds after the start.
    pub(crate) fn run_until(&mut self, end: u64) {
        while let Some(next) = self.queue.first_entry().filter(|entry| entry.key().0 < end) {
            self.now = next.key().0;
            let (index, event) = next.remove();
            let is_down = self
                .active()
                .any(|fault| matches!(fault, Fault::Down(mask) if mask >> index & 1 == 1));
            let process = &mut self.processes[index];
            if is_down {
                (process.engine, process.mining) = (None, None);
                process.log.truncate(process.synced_count);
            }
            match event {
                Event::Input(input) => self.step(index, *input),
                Event::Wake if process.wake_at == self.now => self.step(index, Input::Timer),
                Event::Wake => {}
                Event::Mined => {
                    if let Some((block, _)) = process
                        .mining
                        .take_if(|(_, found_at)| *found_at == self.now)
                    {
                        self.step(index, Input::Sealed(solve(block)));
                    }
                }
                Event::Sync => {
                    if process.engine.is_none() && !is_down {
                        self.start(index);
                    }
                    self.sync(index);
                    self.schedule(index, SYNC_INTERVAL, Event::Sync);
                }
            }
        }
    }

    fn active(&self) -> impl Iterator<Item = &Fault> {
        self.faults
            .iter()
            .filter(|(span, _)| span.contains(&self.now))
            .map(|(_, fault)| fault)
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.active().any(
            |fault| matches!(fault, Fault::Partition(mask) if (mask >> from ^ mask >> to) & 1 == 1),
        )
    }

    fn clock(&self, index: usize) -> Now {
        let skew = self.active().find_map(|fault| match fault {
            Fault::Skew(process, skew) if *process == index => Some(*skew),
            _ => None,
        });
        let now = at(self.now);
        Now {
            time: TimestampMs::new(now.time.get().saturating_add_signed(skew.unwrap_or(0))),
            ..now
        }
    }

    fn schedule(&mut self, index: usize, delay: u64, event: Event) {
        self.event_count += 1;
        self.queue
            .insert((self.now + delay, self.event_count), (index, event));
    }

    fn send(&mut self, from: usize, to: usize, input: Input<usize>) {
        let loss = self
            .active()
            .filter_map(|fault| {
                if let Fault::Loss(percent) = fault {
                    Some(*percent)
                } else {
                    None
                }
            })
            .max();
        if !self.is_cut(from, to) && self.random.below(100) >= loss.unwrap_or(0) {
            let delay = 1 + self.random.below(20);
            self.schedule(to, delay, Event::Input(Box::new(input)));
        }
    }

    fn start(&mut self, index: usize) {
        let (now, count) = (self.clock(index), self.processes.len());
        let process = &mut self.processes[index];
        let settings = Settings {
            validator: Some(process.key.address()),
            is_miner: self.hash_rates[index] > 0,
            fallback_checkpoint: self.fallback_checkpoint,
            ..settings(self.consensus, Arc::clone(&self.validators))
        };
        let last_final = process.chain.last().map_or(
            LastFinal::Genesis { time: START },
            |(block, certificate)| LastFinal::Block {
                header: Box::new(block.header.clone()),
                certificate: certificate.clone(),
            },
        );
        let mut engine = ForkEngine::new(settings, HashVerifier, last_final, now);
        for record in process.log.clone() {
            engine.step(now, Input::Restored(record), &mut Vec::new());
        }
        process.engine = Some(engine);
        for other in (0..count).filter(|other| *other != index) {
            self.step(index, Input::Connected(other));
            self.step(other, Input::Connected(index));
        }
        self.step(index, Input::Synced);
    }

    /// Finalizes the next blocks of a random peer, under the conditions of the driver.
    fn sync(&mut self, index: usize) {
        let peer = self.random.below(self.processes.len() as u64) as usize;
        while let (Some(engine), Some(_)) =
            (&self.processes[index].engine, &self.processes[peer].engine)
            && let Some((block, certificate)) =
                self.chain(peer).get(self.chain(index).len()).cloned()
            && self
                .chain(index)
                .last()
                .is_none_or(|(_, last)| last.block_id() == block.header.parent)
            && !self.is_cut(index, peer)
            && (!matches!(certificate, Certificate::Work { .. })
                || engine.confirmed_block(self.clock(index)) == Some(block.id()))
        {
            self.finalize(index, block, certificate);
        }
    }

    fn finalize(&mut self, index: usize, block: Arc<Block>, certificate: Certificate) {
        let rule = self
            .consensus
            .full_node_rule(&certificate, block.header.time);
        verify_certificate(
            certificate.clone(),
            GENESIS,
            rule,
            &self.validators,
            &HashVerifier,
        )
        .unwrap();
        let (now, mut effects) = (self.clock(index), Vec::new());
        let process = &mut self.processes[index];
        assert_eq!(
            (certificate.block_id(), certificate.height().get()),
            (block.id(), process.chain.len() as u64 + 1)
        );
        process
            .engine
            .as_mut()
            .unwrap()
            .on_final(now, &block.header, &certificate, &mut effects);
        process.chain.push((block, certificate));
        self.apply_all(index, effects);
    }

    pub(crate) fn step(&mut self, index: usize, input: Input<usize>) {
        let (now, mut effects) = (self.clock(index), Vec::new());
        let Some(engine) = &mut self.processes[index].engine else {
            return;
        };
        let head = engine.head();
        engine.step(now, input, &mut effects);
        let is_extension = || {
            engine
                .branch()
                .iter()
                .any(|block| block.header.parent == head)
        };
        self.reorganization_count += usize::from(engine.head() != head && !is_extension());
        self.apply_all(index, effects);
        while let Some((block, certificate)) = self.processes[index]
            .engine
            .as_ref()
            .unwrap()
            .next_final(now)
        {
            self.finalize(index, block, certificate);
        }
    }

    /// Returns the effects of an input, and does not apply them.
    pub(crate) fn effects_of(&mut self, index: usize, input: Input<usize>) -> Vec<Effect<usize>> {
        let (now, mut effects) = (self.clock(index), Vec::new());
        let engine = self.processes[index].engine.as_mut().unwrap();
        engine.step(now, input, &mut effects);
        effects
    }

    fn apply_all(&mut self, index: usize, effects: Vec<Effect<usize>>) {
        for effect in effects {
            self.apply(index, effect);
        }
        let wake_at = self.processes[index]
            .engine
            .as_ref()
            .unwrap()
            .next_wake(self.clock(index))
            .get()
            .div_ceil(1_000);
        if std::mem::replace(&mut self.processes[index].wake_at, wake_at) != wake_at {
            self.schedule(index, wake_at - self.now, Event::Wake);
        }
    }

    fn apply(&mut self, index: usize, effect: Effect<usize>) {
        let process = &mut self.processes[index];
        match effect {
            Effect::Send(to, message) => self.send(index, to, Input::Message(index, message)),
            Effect::Broadcast(message) => {
                for to in (0..self.processes.len()).filter(|to| *to != index) {
                    self.send(index, to, Input::Message(index, message.clone()));
                }
            }
            Effect::SendBlock(to, block) => self.send(index, to, Input::Block(index, block)),
            Effect::ServeHeaders(to, from) => {
                let headers = process.chain.iter().map(|(block, _)| &block.header);
                let headers = headers
                    .skip_while(|header| header.height < from)
                    .take(HEADER_COUNT_MAX);
                let message = Message::Headers(List::new(headers.cloned().collect()).unwrap());
                self.send(index, to, Input::Message(index, message));
            }
            Effect::Check { block, .. } => {
                let checked = Input::Checked {
                    block: block.id(),
                    is_valid: Some(true),
                };
                self.schedule(index, 1, Event::Input(Box::new(checked)));
            }
            Effect::Build(draft) => self.build(index, &draft),
            Effect::StopMining => process.mining = None,
            Effect::Persist(record) => {
                if let Record::Link(quorum) = &record
                    && !self.links.iter().any(|known| known == quorum)
                {
                    self.links.push(quorum.clone());
                }
                process.log.push(record);
            }
            Effect::Attest(link) => {
                process.synced_count = process.log.len();
                if process.guard.approve(&link).unwrap() {
                    let (validator, signature) = (
                        process.key.address(),
                        sign(process.key, &link.sign_bytes(GENESIS)),
                    );
                    self.attestations.entry(validator).or_default().push(link);
                    self.schedule(
                        index,
                        0,
                        Event::Input(Box::new(Input::Attested(Attestation {
                            link,
                            validator,
                            signature,
                        }))),
                    );
                }
            }
            Effect::Report(evidence) => self.evidence.push(*evidence),
            Effect::Penalize(peer, violation) => {
                panic!("process {index} has penalized {peer}: {violation}")
            }
        }
    }

    fn build(&mut self, index: usize, draft: &Draft) {
        let process = &mut self.processes[index];
        let height = Height::new((process.chain.len() + draft.branch.len() + 1) as u64);
        let mut block = block(
            height,
            draft.parent,
            draft.time,
            process.key.address(),
            draft.seal,
            index as u8,
        );
        if let Some(quorum) = &draft.attestations {
            (block.header.attestations, block.attestations) = (quorum.hash(), Some(quorum.clone()));
        }
        if let Seal::Work(seal) = draft.seal {
            let mean =
                seal.target.difficulty().get() as f64 * 1_000.0 / self.hash_rates[index] as f64;
            let delay = self.random.waiting_time(mean);
            process.mining = Some((block, self.now + delay));
            self.schedule(index, delay, Event::Mined);
        } else {
            block.header.seal = Seal::Slot(sign(process.key, &block.header.slot_sign_bytes()));
            self.schedule(
                index,
                1,
                Event::Input(Box::new(Input::Sealed(Arc::new(block)))),
            );
        }
    }
}
