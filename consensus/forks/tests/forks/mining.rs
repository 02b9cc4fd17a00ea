//! Proof of work against scripted peers: fork choice, finality by confirmations, and attacks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use pyralog_forks::retarget::{MinedParent, next_seal};
use pyralog_forks::{
    Effect, ForkEngine, HEADER_COUNT_MAX, HeaderError, Input, LastFinal, Message, Violation,
};
use pyralog_genesis::{Consensus, ConsensusKind};
use pyralog_primitives::block::{Block, Header, Seal};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::mining::Target;
use pyralog_primitives::{BlockId, HashCount, Height, TimestampMs};

use crate::fixtures::{
    GENESIS, HashVerifier, Random, START, at, block, consensus, key, settings, solve, validators,
};

type Chain = Vec<Arc<Block>>;
type Sealer<'a> = &'a dyn Fn(Block) -> Arc<Block>;

/// A full node whose peers serve fixed chains.
struct Node {
    engine: ForkEngine<u8, HashVerifier>,
    consensus: Consensus,
    millis: u64,
    chains: BTreeMap<u8, Chain>,
    invalid: Vec<BlockId>,
    finalized: Vec<(Arc<Block>, Certificate)>,
    violations: Vec<(u8, Violation)>,
}

impl Node {
    fn new(values: &[(&str, u64)]) -> Self {
        let consensus = consensus(
            ConsensusKind::Pow,
            &[&[("difficulty_min", 16), ("confirmations", 6)], values].concat(),
        );
        let last_final = LastFinal::Genesis { time: START };
        let engine = ForkEngine::new(
            settings(consensus, validators(&[1])),
            HashVerifier,
            last_final,
            at(0),
        );
        Self {
            engine,
            consensus,
            millis: 1 << 40,
            chains: BTreeMap::new(),
            invalid: Vec::new(),
            finalized: Vec::new(),
            violations: Vec::new(),
        }
    }

    /// Returns the unsealed child of a chain.
    fn child(&self, chain: &[Arc<Block>], miner: u8, delay: u64) -> Block {
        let parent = chain.last().map(|block| &block.header);
        let previous = parent.map(|header| {
            let Seal::Work(seal) = header.seal else {
                unreachable!()
            };
            MinedParent {
                height: header.height,
                time: header.time,
                seal,
            }
        });
        let height = Height::new(parent.map_or(1, |header| header.height.get() + 1));
        let time = TimestampMs::new(parent.map_or(START, |header| header.time).get() + delay);
        let seal = next_seal(self.consensus.mining().unwrap(), previous, height, time);
        let parent = parent.map_or(BlockId::ZERO, Header::id);
        block(
            height,
            parent,
            time,
            pyralog_primitives::Address::new([miner; 20]),
            Seal::Work(seal),
            0,
        )
    }

    /// Returns a chain with further blocks, each `delay` milliseconds after its parent.
    fn extended(&self, chain: &[Arc<Block>], miner: u8, count: usize, delay: u64) -> Chain {
        let mut chain = chain.to_vec();
        (0..count).for_each(|_| chain.push(solve(self.child(&chain, miner, delay))));
        chain
    }

    /// Lets a peer announce a chain, and finalizes what the engine allows.
    fn offer(&mut self, peer: u8, chain: &[Arc<Block>]) {
        if self.chains.insert(peer, chain.to_vec()).is_none() {
            self.run(Input::Connected(peer));
        }
        self.millis += 100;
        let head = Box::new(chain.last().unwrap().header.clone());
        self.run(Input::Message(
            peer,
            Message::Status {
                final_height: Height::new(0),
                head,
                justified: None,
            },
        ));
    }

    fn run(&mut self, input: Input<u8>) {
        let (mut inputs, now) = (VecDeque::from([input]), at(self.millis));
        while let Some(input) = inputs.pop_front() {
            let mut effects = Vec::new();
            self.engine.step(now, input, &mut effects);
            while let Some((block, certificate)) = self.engine.next_final(now) {
                self.engine
                    .on_final(now, &block.header, &certificate, &mut effects);
                self.finalized.push((block, certificate));
            }
            inputs.extend(
                effects
                    .into_iter()
                    .filter_map(|effect| self.respond(effect)),
            );
        }
    }

    fn respond(&mut self, effect: Effect<u8>) -> Option<Input<u8>> {
        match effect {
            Effect::Send(peer, Message::GetHeaders { from }) => {
                let headers = self.chains[&peer].iter().map(|block| &block.header);
                let headers = headers
                    .skip_while(|header| header.height < from)
                    .take(HEADER_COUNT_MAX);
                Some(Input::Message(
                    peer,
                    Message::Headers(List::new(headers.cloned().collect()).unwrap()),
                ))
            }
            Effect::Send(peer, Message::GetBlock(id)) => {
                let block = self.chains[&peer].iter().rfind(|block| block.id() == id)?;
                Some(Input::Block(peer, Arc::clone(block)))
            }
            Effect::Check { block, .. } => Some(Input::Checked {
                block: block.id(),
                is_valid: Some(!self.invalid.contains(&block.id())),
            }),
            Effect::Penalize(peer, violation) => {
                self.violations.push((peer, violation));
                None
            }
            _ => None,
        }
    }

    fn is_on(&self, chain: &[Arc<Block>]) -> bool {
        self.engine.head() == chain.last().unwrap().id()
    }
}

#[test]
fn heaviest_chain_wins_and_the_first_of_equal_ones() {
    let mut node = Node::new(&[("retarget_blocks", 8), ("confirmations", 32)]);
    let long = node.extended(&[], 1, 12, 20_000);
    let equal = node.extended(&[], 2, 12, 20_000);
    // Fast blocks raise the difficulty.
    let heavy = node.extended(&[], 3, 10, 1);
    node.offer(1, &long);
    node.offer(2, &equal);
    assert!(node.is_on(&long));
    node.offer(3, &heavy);
    assert!(node.is_on(&heavy));
    assert!(node.violations.is_empty());
}

#[test]
fn reorganization_stops_at_the_confirmations() {
    let mut node = Node::new(&[]);
    let first = node.extended(&[], 1, 6, 10_000);
    node.offer(1, &first);
    assert!(node.finalized.is_empty());
    let second = node.extended(&[], 2, 7, 10_000);
    node.offer(2, &second);
    assert!(node.is_on(&second) && node.finalized.len() == 1);
    node.offer(1, &node.extended(&first, 1, 100, 10_000));
    assert!(node.is_on(&second), "a final block was replaced");
    assert!(
        node.violations.is_empty(),
        "another history is no fault of a peer"
    );
}

#[test]
fn certificate_shows_the_work_and_nothing_less_passes() {
    let mut node = Node::new(&[("difficulty_min", 1_000)]);
    node.offer(1, &node.extended(&[], 1, 7, 10_000));
    let (set, rule) = (validators(&[1]), node.consensus.finality_rule());
    let certificate = node.finalized[0].1.clone();
    assert_eq!(certificate.verify(GENESIS, rule, &set), Ok(()));
    assert_eq!(certificate.work(), HashCount::new(6_000));
    let refused = certificate.verify(GENESIS, FinalityRule::Supermajority, &set);
    assert_eq!(refused, Err(CertificateError::SignaturesNeeded));
    let with = |change: &dyn Fn(&mut Vec<_>)| {
        let mut headers = certificate.descendants().to_vec();
        change(&mut headers);
        let (height, value) = (certificate.height(), certificate.block_id());
        Certificate::Work {
            height,
            value,
            descendants: List::new(headers).unwrap(),
        }
        .verify(GENESIS, rule, &set)
    };
    let too_few = |result| matches!(result, Err(CertificateError::TooFewConfirmations { .. }));
    assert!(too_few(with(&|headers| _ = headers.pop())));
    assert!(
        too_few(with(&|headers| headers[5].time = START)),
        "the work does not cover the header"
    );
    assert_eq!(
        with(&|headers| headers.swap(1, 2)),
        Err(CertificateError::BrokenChain)
    );
    assert!(too_few(with(&|headers| {
        if let Seal::Work(seal) = &mut headers[5].seal {
            seal.target = Target::from_difficulty(HashCount::new(1));
        }
    })));
}

#[test]
fn invalid_headers_are_refused_and_their_sender_is_penalized() {
    let change_seal = |block: &mut Block, change: &dyn Fn(&mut _)| {
        if let Seal::Work(seal) = &mut block.header.seal {
            change(seal);
        }
    };
    let cases: [(HeaderError, Sealer<'_>); 5] = [
        // The step back in time that a time warp needs.
        (HeaderError::TooEarly, &|mut block| {
            block.header.time = TimestampMs::new(block.header.time.get() - 10_000);
            solve(block)
        }),
        (HeaderError::WrongTarget, &|mut block| {
            change_seal(&mut block, &|seal| {
                seal.target = Target::from_difficulty(HashCount::new(1));
            });
            solve(block)
        }),
        (HeaderError::WrongTarget, &|mut block| {
            change_seal(&mut block, &|seal| seal.base.time = START);
            solve(block)
        }),
        (HeaderError::InsufficientWork, &Arc::new),
        (HeaderError::WrongSeal, &|mut block| {
            block.header.seal = Seal::Slot(crate::fixtures::sign(
                key(0),
                &block.header.slot_sign_bytes(),
            ));
            Arc::new(block)
        }),
    ];
    for (error, spoil) in cases {
        let mut node = Node::new(&[
            ("difficulty_min", 1_000),
            ("retarget", 1),
            ("retarget_blocks", 8),
            ("confirmations", 32),
        ]);
        // The spoiled block is not the first of a period, unless it is the one that goes back in time.
        let mut chain = node.extended(
            &[],
            1,
            if error == HeaderError::TooEarly { 8 } else { 3 },
            10_000,
        );
        node.offer(1, &chain);
        let height = Height::new(chain.len() as u64 + 1);
        chain.push(spoil(node.child(&chain, 1, 10_000)));
        node.offer(1, &chain);
        assert_eq!(node.violations, [(1, Violation::Header(height, error))]);
        assert!(node.is_on(&chain[..chain.len() - 1]));
    }
}

#[test]
fn block_from_the_future_waits_without_a_penalty() {
    let mut node = Node::new(&[]);
    node.millis = 60_000;
    let chain = node.extended(&[], 1, 2, 40_000);
    node.offer(1, &chain);
    assert!(node.is_on(&chain[..1]));
    node.millis = 80_000;
    node.offer(1, &chain);
    assert!(node.is_on(&chain) && node.violations.is_empty());
}

#[test]
fn invalid_block_does_not_stop_the_lighter_chain() {
    let mut node = Node::new(&[]);
    let (invalid, valid) = (
        node.extended(&[], 1, 30, 10_000),
        node.extended(&[], 2, 10, 10_000),
    );
    node.invalid.push(invalid[0].id());
    for _ in 0..3 {
        node.offer(1, &invalid);
    }
    node.offer(2, &valid);
    assert_eq!(
        node.violations,
        [(1, Violation::InvalidBlock(invalid[0].id()))]
    );
    assert!(node.is_on(&valid) && node.finalized.len() == 4);
}

#[test]
fn new_node_finalizes_the_heaviest_chain_although_a_light_one_comes_first() {
    let mut node = Node::new(&[]);
    let (light, heavy) = (node.extended(&[], 1, 20, 1), node.extended(&[], 2, 600, 1));
    node.millis = 700;
    node.offer(1, &light);
    node.offer(2, &heavy);
    assert!(node.finalized.is_empty());
    node.millis = 3_000;
    node.run(Input::Timer);
    assert!(node.is_on(&heavy) && node.finalized.len() == 594);
}

/// The strategy of Eyal and Sirer, "Majority is not enough". The honest node keeps the first of two equal
/// blocks, so γ = 0.
#[test]
fn selfish_miner_gains_what_theory_says() {
    const SELFISH: u8 = 1;
    for share in [0.25, 1.0 / 3.0, 0.4] {
        let mut node = Node::new(&[
            ("difficulty_min", 1),
            ("retarget", 1),
            ("retarget_blocks", 100_000),
            ("confirmations", 32),
        ]);
        let mut random = Random::new(7);
        // Both start at the last common block.
        let mut public = node.extended(&[], 0, 1, 10_000);
        let mut private = public.clone();
        node.offer(0, &public);
        let finders: Vec<bool> = (0..12_000).map(|_| random.fraction() < share).collect();
        // The revenue amplifies the sampling error of the share, so the theory gets the share that was drawn.
        let share =
            finders.iter().filter(|is_selfish| **is_selfish).count() as f64 / finders.len() as f64;
        for is_selfish in finders {
            let is_race = public.len() > 1 && private.len() == public.len();
            if is_selfish {
                private.push(solve(node.child(&private, SELFISH, 10_000)));
            } else {
                public.push(solve(node.child(&public, 0, 10_000)));
                node.offer(0, &public);
            }
            // The miner also publishes before the honest blocks become final.
            let is_threatened =
                !is_selfish && (private.len() == public.len() + 1 || public.len() == 32);
            if private.len() >= public.len()
                && private.len() > 1
                && (is_race || is_threatened || private.len() == public.len())
            {
                let known = node
                    .finalized
                    .last()
                    .map(|(block, _)| Arc::clone(block))
                    .into_iter();
                let common = node
                    .engine
                    .branch()
                    .into_iter()
                    .take_while(|block| block.header.height < private[0].header.height);
                let chain: Chain = known.chain(common).chain(private.iter().cloned()).collect();
                node.offer(SELFISH, &chain);
                // The node waits a moment before it reads a peer's branch from the start again.
                node.millis += 100;
                node.run(Input::Timer);
            }
            let winner = [&public, &private]
                .into_iter()
                .find(|chain| node.is_on(chain))
                .unwrap();
            if winner.len() > public.len() || public.len() > private.len() {
                public = winner[winner.len() - 1..].to_vec();
                private = public.clone();
            }
        }
        let own = node
            .finalized
            .iter()
            .filter(|(block, _)| block.header.proposer.as_bytes()[0] == SELFISH);
        let revenue = own.count() as f64 / node.finalized.len() as f64;
        let theory = (4.0 * (share * (1.0 - share)).powi(2) - share.powi(3))
            / (1.0 - share * (1.0 + (2.0 - share) * share));
        println!("share {share:.3}: revenue {revenue:.3}, theory {theory:.3}");
        assert!((revenue - theory).abs() < 0.01);
    }
}
