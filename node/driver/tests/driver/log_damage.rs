//! Damaged logs: a validator continues, abstains, or reports why it does not start. It never
//! double-signs.

use std::cell::Cell;
use std::collections::BTreeMap;

use pyralog_consensus::{Engine, Message, Record, Statement};
use pyralog_driver::{NetworkMessage, Warning};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Height};
use pyralog_safety::disk::MemoryDisk;

use crate::durable::{Entry, durable_entries};
use crate::network::{ALL_MESSAGES, Network};
use crate::setup::{address, height, pbft, tendermint};
use crate::stopped_network::{StoppedNetwork, repair_log, start_and_run_to};

type NewEngine<E> = fn(Option<Address>) -> E;

/// Height at which the nodes stop. The block before it is final and not durable.
const STOP_HEIGHT: Height = Height::new(3);

fn consensus_message(message: &NetworkMessage) -> Option<&Message> {
    match message {
        NetworkMessage::Consensus(message) => Some(message),
        _ => None,
    }
}

/// Returns a network at height 3. The second block is not durable on any node.
fn network_at_stop_height<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) -> Network<E> {
    let mut network = Network::new(kind, make, 4);
    network.start_all();
    network.submit(0);
    assert!(network.run_until_height(height(1), 10_000, ALL_MESSAGES));
    for node in &mut network.nodes {
        node.paused.commits = true;
    }
    let is_there = |network: &Network<E>| {
        let mut nodes = network.nodes.iter();
        nodes.all(|node| node.driver().height() == STOP_HEIGHT)
    };
    let before = |_: u8, _: u8, message: &NetworkMessage| {
        consensus_message(message).is_none_or(|message| message.height() < STOP_HEIGHT)
    };
    assert!(network.run(10_000, &before, is_there).unwrap());
    network
}

/// A network that stopped after only one validator had prepared and precommitted a block.
/// No other node received the precommit.
struct StoppedAfterPrecommit<E> {
    stopped: StoppedNetwork<E>,
    subject: u8,
    /// Validator that never receives the proposal, so that the round fails.
    excluded: u8,
}

impl<E: Engine> StoppedAfterPrecommit<E> {
    fn new(kind: ConsensusKind, make: NewEngine<E>) -> Self {
        let mut network = network_at_stop_height(kind, make);
        network.submit(1);
        let proposer = proposer(kind, make);
        let mut others = (0..4).filter(|number| *number != proposer);
        let (subject, excluded) = (others.next().unwrap(), others.next().unwrap());
        let passes = |from: u8, to: u8, message: &NetworkMessage| {
            let is_proposal = matches!(consensus_message(message), Some(Message::Proposal(_)));
            from != subject && !(to == excluded && is_proposal)
        };
        let has_precommitted = |network: &Network<E>| {
            let entries = durable_entries(&network.nodes[usize::from(subject)].disks, STOP_HEIGHT);
            entries.iter().any(is_precommit)
        };
        assert!(network.run(2_000, &passes, has_precommitted).unwrap());
        Self {
            stopped: StoppedNetwork::from_network(&network, kind, make),
            subject,
            excluded,
        }
    }

    fn log(&self, of: Height) -> Vec<u8> {
        self.stopped.log(usize::from(self.subject), of)
    }

    /// Drops all messages from and to the subject in that round, so that all validators
    /// enter the next one.
    fn message_filter(&self) -> impl Fn(u8, u8, &NetworkMessage) -> bool + use<E> {
        let (subject, excluded) = (self.subject, self.excluded);
        move |from, to, message| {
            let is_old =
                |message: &&Message| message.height() == STOP_HEIGHT && message.round().get() == 0;
            let Some(message) = consensus_message(message).filter(is_old) else {
                return true;
            };
            let is_subjects = from == subject || to == subject;
            let is_hidden_proposal = to == excluded && matches!(message, Message::Proposal(_));
            !(is_subjects || is_hidden_proposal)
        }
    }

    /// Restarts the network with each of these logs in place of the original. Logs with
    /// the same content after repair are tried once. Returns the number of rejected logs,
    /// and the number of different accepted ones.
    fn check(&self, of: Height, logs: impl Iterator<Item = (usize, Vec<u8>)>) -> (usize, usize) {
        let (mut rejected, mut read_as) = (0, BTreeMap::new());
        for (offset, log) in logs {
            match repair_log(log.clone()) {
                Ok(content) => {
                    read_as.entry(content).or_insert((offset, log));
                }
                Err(reason) => {
                    assert!(reason.len() > 20, "offset {offset}: {reason}");
                    rejected += 1;
                }
            }
        }
        let different = read_as.len();
        for (offset, log) in read_as.into_values() {
            let network = self.stopped.with_log(usize::from(self.subject), of, log);
            let continued = start_and_run_to(network, height(5), &self.message_filter());
            assert!(
                continued.is_ok(),
                "offset {offset}: {}",
                continued.err().unwrap()
            );
        }
        (rejected, different)
    }
}

/// Returns the validator that proposes first at [`STOP`].
fn proposer<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) -> u8 {
    let mut network = network_at_stop_height(kind, make);
    network.submit(1);
    let proposer = Cell::new(None);
    let passes = |from: u8, _: u8, message: &NetworkMessage| {
        if matches!(consensus_message(message), Some(Message::Proposal(_))) {
            proposer.set(Some(from));
        }
        false
    };
    network
        .run(100, &passes, |_| proposer.get().is_some())
        .unwrap();
    proposer.get().expect("a transfer is pending")
}

fn is_precommit(entry: &Entry) -> bool {
    matches!(
        entry,
        Entry::Record(Record::Intent(Statement::Vote {
            kind: VoteKind::Precommit,
            value: Some(_),
            ..
        }))
    )
}

fn truncated_logs(log: &[u8]) -> impl Iterator<Item = (usize, Vec<u8>)> {
    (0..=log.len()).map(|length| (length, log[..length].to_vec()))
}

fn logs_with_flipped_bit(log: &[u8]) -> impl Iterator<Item = (usize, Vec<u8>)> {
    let bits = (0..log.len()).flat_map(|offset| (0..8).map(move |bit| (offset, bit)));
    bits.map(|(offset, bit)| {
        let mut log = log.to_vec();
        log[offset] ^= 1 << bit;
        (offset, log)
    })
}

fn check_truncated_logs<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) {
    let preparation = StoppedAfterPrecommit::new(kind, make);
    for of in [height(2), STOP_HEIGHT] {
        let (rejected, different) = preparation.check(of, truncated_logs(&preparation.log(of)));
        assert!(rejected >= 24, "a truncated header is rejected");
        assert!(different >= 3, "{different}");
    }
}

fn check_flipped_bits<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) {
    let preparation = StoppedAfterPrecommit::new(kind, make);
    for of in [height(2), STOP_HEIGHT] {
        let log = preparation.log(of);
        let (rejected, different) = preparation.check(of, logs_with_flipped_bit(&log));
        assert!(rejected > log.len(), "{rejected} of {} bits", log.len() * 8);
        assert!(different >= 1, "{different}");
    }
}

#[test]
fn pbft_survives_a_truncated_log() {
    check_truncated_logs(ConsensusKind::Pbft, pbft);
}

#[test]
fn tendermint_survives_a_truncated_log() {
    check_truncated_logs(ConsensusKind::Tendermint, tendermint);
}

#[test]
fn pbft_survives_a_flipped_bit_in_the_log() {
    check_flipped_bits(ConsensusKind::Pbft, pbft);
}

#[test]
fn tendermint_survives_a_flipped_bit_in_the_log() {
    check_flipped_bits(ConsensusKind::Tendermint, tendermint);
}

#[test]
fn validator_abstains_and_warns_after_log_loss() {
    fn check<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) {
        let preparation = StoppedAfterPrecommit::new(kind, make);
        let at = usize::from(preparation.subject);
        let mut network = preparation.stopped.restored();
        network.nodes[at].disks[0] = MemoryDisk::new();
        network.nodes[at].disks[1] = MemoryDisk::new();
        let own = address(preparation.subject);
        let (sent, passes) = (Cell::new(0), preparation.message_filter());
        let watch = |from: u8, to: u8, message: &NetworkMessage| {
            let spoken = consensus_message(message).and_then(Message::statement);
            let is_early = |(who, statement): &(Address, Statement)| {
                from == preparation.subject && *who == own && statement.height() <= STOP_HEIGHT
            };
            sent.set(sent.get() + usize::from(spoken.as_ref().is_some_and(is_early)));
            passes(from, to, message)
        };
        let network = start_and_run_to(network, height(5), &watch).unwrap();
        assert_eq!(sent.get(), 0);
        let lost = Warning::LogLost {
            height: STOP_HEIGHT,
        };
        assert!(network.nodes[at].activity.warnings.contains(&lost));
    }
    check(ConsensusKind::Pbft, pbft);
    check(ConsensusKind::Tendermint, tendermint);
}

/// Simulates a power loss of all nodes after each delivered message of a height. The block
/// that was decided before and is not durable on any node must be decided again.
fn check_power_losses<E: Engine>(kind: ConsensusKind, make: NewEngine<E>) {
    let mut moments = 0;
    for deliveries in 0usize.. {
        let mut network = network_at_stop_height(kind, make);
        network.submit(1);
        let left = Cell::new(deliveries);
        let passes = |_: u8, _: u8, _: &NetworkMessage| {
            let is_left = left.get() > 0;
            left.set(left.get().saturating_sub(1));
            is_left
        };
        network.deliver(&passes).unwrap();
        let stopped = StoppedNetwork::from_network(&network, kind, make);
        let is_over = left.get() > 0;
        start_and_run_to(stopped.restored(), height(5), ALL_MESSAGES).unwrap();
        moments += 1;
        if is_over {
            break;
        }
    }
    assert!(moments > 20, "{moments}");
}

#[test]
fn pbft_survives_a_power_loss_of_all_nodes() {
    check_power_losses(ConsensusKind::Pbft, pbft);
}

#[test]
fn tendermint_survives_a_power_loss_of_all_nodes() {
    check_power_losses(ConsensusKind::Tendermint, tendermint);
}
