//! Proof of stake: proposers, accountability, recovery and the fallback to work.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_consensus::verify_certificate;
use pyralog_forks::{Effect, Input, Message, Violation, slot_proposer};
use pyralog_genesis::{ConsensusKind, Slots};
use pyralog_primitives::attestation::{Attestation, EpochCheckpoint, Link};
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::{Certificate, UNFINALIZED_COUNT_MAX};
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{BlockId, DurationMs, Epoch, Era, Hash, Height, TimestampMs};

use crate::fixtures::{GENESIS, HashVerifier, Random, START, block, key, sign, validators};
use crate::network::{Fault, Network};
use crate::seeds::{draw_faults, fast};

#[test]
fn proposer_frequency_follows_stake_in_every_slot_of_an_epoch() {
    const EPOCH_COUNT: u64 = 4_000;
    let set = validators(&[1, 7, 50, 142, 300, 500]);
    for epoch_slots in 2..=8 {
        let slots = Slots {
            slot_duration: DurationMs::new(1_000),
            epoch_slots,
        };
        for offset in 0..epoch_slots {
            let mut counts = BTreeMap::new();
            for epoch in 0..EPOCH_COUNT {
                let time = TimestampMs::new(START.get() + (epoch * epoch_slots + offset) * 1_000);
                *counts
                    .entry(slot_proposer(&slots, &set, time).key)
                    .or_insert(0u64) += 1;
            }
            for member in set.iter() {
                let (count, fair) = (
                    counts[&member.key],
                    member.power.get() * EPOCH_COUNT / 1_000,
                );
                assert!(
                    count.abs_diff(fair) <= 4,
                    "slot {offset} of {epoch_slots}: {count} instead of {fair}"
                );
            }
        }
    }
}

/// Twins with a third of the stake or more, on both sides of partitions.
#[test]
fn conflicting_finality_names_a_third_of_the_stake_and_nobody_honest() {
    let (mut conflict_count, mut surround_count) = (0, 0);
    for seed in 0..150 {
        let mut random = Random::new(seed);
        let kind = [ConsensusKind::Pos, ConsensusKind::PowPos][seed as usize % 2];
        let powers = [2 + random.below(3), 2 + random.below(3), 2, 2];
        let mut network = Network::new(fast(kind, &[("mining_interval", 300)]), &powers, 2, seed);
        network.faults = draw_faults(&mut random, 6);
        let start = random.below(4_000);
        network
            .faults
            .push((start..20_000, Fault::Partition(0b00_0111)));
        if seed % 3 == 0 {
            // The offline partition misses finalized epochs, so its next link is a surround vote.
            network
                .faults
                .push((start..start + 4_000, Fault::Down(0b00_0111)));
            network
                .faults
                .push((start + 4_000..20_000, Fault::Down(0b11_1000)));
        }
        network.run_until(14_000);
        let twins = BTreeSet::from([key(0).address(), key(1).address()]);
        assert!(network.slashable().is_subset(&twins), "seed {seed}");
        if network.has_conflict() {
            let culprits = network.culprits().into_iter();
            let power: u64 = culprits
                .map(|address| network.validators.member(&address).unwrap().power.get())
                .sum();
            assert!(
                3 * power >= network.validators.total_power().get(),
                "seed {seed}: only {power} is slashable"
            );
            conflict_count += 1;
            surround_count += usize::from(network.has_surround_vote());
        }
    }
    println!("{conflict_count} conflicts, {surround_count} of them with a surround vote");
    assert!(conflict_count > 50 && surround_count > 10);
}

#[test]
fn nodes_report_a_validator_that_votes_twice() {
    let mut network = Network::new(fast(ConsensusKind::Pos, &[]), &[1; 4], 1, 0);
    network
        .faults
        .push((2_000..5_000, Fault::Partition(0b1_1000)));
    network.run_until(8_000);
    assert!(!network.evidence.is_empty() && !network.has_conflict());
    assert!(
        network
            .evidence
            .iter()
            .all(|evidence| evidence.accused() == key(0).address())
    );
}

fn verifies_offline(network: &Network, certificate: &Certificate) -> bool {
    verify_certificate(
        certificate.clone(),
        GENESIS,
        FinalityRule::Supermajority,
        &network.validators,
        &HashVerifier,
    )
    .is_ok()
}

#[test]
fn majority_finalizes_after_the_recovery_delay_and_a_half_never_does() {
    for (powers, recovers) in [([2, 1, 1, 1], true), ([3, 1, 1, 1], false)] {
        let mut network = Network::new(
            fast(ConsensusKind::Pos, &[("recovery_delay", 30_000)]),
            &powers,
            0,
            0,
        );
        network.faults.push((3_000..u64::MAX, Fault::Down(1)));
        network.run_until(5_000);
        let before = network.chain(1).len();
        // The branch is full after 32 to 39 s.
        network.run_until(60_000);
        assert_eq!(network.chain(1).len(), before, "finality before the delay");
        network.run_until(80_000);
        let chain = network.chain(1);
        assert_eq!(
            chain.len(),
            before + if recovers { UNFINALIZED_COUNT_MAX } else { 0 }
        );
        assert!(verifies_offline(&network, &chain[before - 1].1));
        assert!(
            chain[before..]
                .iter()
                .all(|(_, certificate)| !verifies_offline(&network, certificate))
        );
    }
}

#[test]
fn minority_joins_the_recovered_chain_after_a_partition() {
    let mut network = Network::new(
        fast(ConsensusKind::Pos, &[("recovery_delay", 5_000)]),
        &[1; 5],
        0,
        0,
    );
    network
        .faults
        .push((3_000..70_000, Fault::Partition(0b00011)));
    network.run_until(70_000);
    let (minority, majority) = (network.chain(0).len(), network.chain(4).len());
    assert!(minority < 10 && majority > UNFINALIZED_COUNT_MAX);
    network.run_until(80_000);
    assert!(!network.has_conflict() && network.slashable().is_empty());
    assert!(
        network.chain(0).len() > majority
            && verifies_offline(&network, &network.chain(0).last().unwrap().1)
    );
}

#[test]
fn miners_continue_without_validators_and_hand_back() {
    let consensus = fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]);
    let mut network = Network::new(consensus, &[1, 1, 1, 1], 0, 0);
    let count_mined = |network: &Network| {
        network
            .chain(0)
            .iter()
            .filter(|(block, _)| block.header.seal.is_work())
            .count()
    };
    network.faults.push((10_000..70_000, Fault::Down(0b1100)));
    network.run_until(30_000);
    assert_eq!(count_mined(&network), 0);
    network.run_until(70_000);
    assert!(count_mined(&network) > 5);
    assert!(matches!(
        network.chain(0).last().unwrap().1,
        Certificate::Work { .. }
    ));
    network.run_until(80_000);
    let mined = count_mined(&network);
    network.run_until(95_000);
    assert_eq!(count_mined(&network), mined);
    assert!(!network.has_conflict() && network.slashable().is_empty());
    assert!(
        (0..4).all(|index| verifies_offline(&network, &network.chain(index).last().unwrap().1))
    );
}

#[test]
fn stake_alone_makes_no_blocks_under_pow_pos() {
    let mut network = Network::new(fast(ConsensusKind::PowPos, &[]), &[1; 4], 0, 0);
    network.hash_rates.fill(0);
    network.run_until(10_000);
    assert!(network.chain(0).is_empty());
}

/// Returns a signed header for the next slot of validator 0.
fn slot_header(network: &Network, slots: &Slots, parent: &Header) -> Header {
    let mut times = (parent.time.get() / 300 + 1..).map(|slot| TimestampMs::new(slot * 300));
    let time = times
        .find(|time| slot_proposer(slots, &network.validators, *time).key == key(0))
        .unwrap();
    let mut header = block(
        parent.height.next().unwrap(),
        parent.id(),
        time,
        key(0).address(),
        Seal::Empty,
        9,
    )
    .header;
    header.seal = Seal::Slot(sign(key(0), &header.slot_sign_bytes()));
    header
}

#[test]
fn headers_of_one_validator_do_not_stop_a_fallback() {
    let consensus = fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]);
    let mut network = Network::new(consensus, &[1, 1, 1, 1], 0, 0);
    network.faults.push((3_000..u64::MAX, Fault::Down(0b1101)));
    network.hash_rates[1] *= 4;
    for now in (30_000..60_000).step_by(100) {
        network.run_until(now);
        // Validator 0 announces a branch of its own on the last final block, and withholds the bodies.
        let mut head = network.chain(1).last().unwrap().0.header.clone();
        for _ in 0..8 {
            head = slot_header(&network, consensus.slots().unwrap(), &head);
            let status = Message::Status {
                final_height: Height::new(0),
                head: Box::new(head.clone()),
                justified: None,
            };
            network.step(1, Input::Message(0, status));
        }
    }
    let mined = network
        .chain(1)
        .iter()
        .filter(|(block, _)| block.header.seal.is_work());
    assert!(mined.count() > 10);
}

#[test]
fn link_with_the_signatures_of_another_one_is_a_violation() {
    let mut network = Network::new(fast(ConsensusKind::Pos, &[]), &[1; 4], 0, 0);
    network.run_until(20_000);
    let mut forged = network.links.last().unwrap().clone();
    forged.link.target.epoch = Epoch::new(forged.link.target.epoch.get() + 1);
    let status = Message::Status {
        final_height: Height::new(0),
        head: Box::new(network.chain(1).last().unwrap().0.header.clone()),
        justified: Some(Box::new(forged)),
    };
    let effects = network.effects_of(1, Input::Message(0, status));
    assert!(
        effects
            .iter()
            .any(|effect| matches!(effect, Effect::Penalize(0, Violation::Link(_)))),
        "{effects:?}"
    );
}

#[test]
fn blocks_have_the_attestations_that_came_after_the_quorum() {
    let mut network = Network::new(fast(ConsensusKind::Pos, &[]), &[70, 10, 10, 10], 0, 0);
    network.faults.push((0..u64::MAX, Fault::Down(0b1000)));
    network.run_until(10_000);
    for (block, _) in &network.chain(0)[10..] {
        assert_eq!(
            block
                .attestations
                .as_ref()
                .unwrap()
                .signers
                .power(&network.validators)
                .get(),
            90
        );
    }
}

#[test]
fn nodes_report_two_blocks_for_one_slot() {
    let mut network = Network::new(fast(ConsensusKind::Pos, &[]), &[1; 4], 1, 0);
    network.run_until(5_000);
    assert!(
        network
            .evidence
            .iter()
            .any(|evidence| matches!(evidence, Evidence::DoubleSlot { .. }))
    );
    assert!(
        network
            .evidence
            .iter()
            .all(|evidence| evidence.accused() == key(0).address())
    );
}

/// Process 0 finalizes all along. Process 1 mines on an old block, and is the only peer of process 2 at its start.
#[test]
fn joining_or_returning_node_finalizes_no_fallback_that_it_has_not_witnessed() {
    for absent_from in [0, 5_000] {
        let mut network = Network::new(
            fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]),
            &[100_000, 1, 1],
            0,
            0,
        );
        network.hash_rates = vec![0, 3 * network.hash_rates[1], 0];
        network.faults = vec![
            (absent_from..80_000, Fault::Partition(0b001)),
            (absent_from..60_000, Fault::Down(0b100)),
        ];
        network.run_until(80_000);
        let has_mined = |network: &Network, index| {
            network
                .chain(index)
                .iter()
                .any(|(block, _)| block.header.seal.is_work())
        };
        assert!(has_mined(&network, 1) && !has_mined(&network, 2));
        network.run_until(90_000);
        assert_eq!(network.chain(2)[100].0, network.chain(0)[100].0);
    }
}

#[test]
fn node_joins_a_real_fallback_with_a_checkpoint() {
    let mut network = Network::new(
        fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]),
        &[100_000, 1, 1],
        0,
        0,
    );
    network.hash_rates = vec![0, 3 * network.hash_rates[1], 0];
    network.faults = vec![
        (5_000..u64::MAX, Fault::Down(0b001)),
        (0..60_000, Fault::Down(0b100)),
    ];
    network.run_until(59_000);
    network.fallback_checkpoint = network.chain(1).last().map(|(block, _)| block.id());
    network.run_until(90_000);
    assert!(network.chain(2).len() + 2 >= network.chain(1).len() && !network.has_conflict());
}

#[test]
fn validators_return_to_a_long_fallback_without_a_checkpoint() {
    let mut network = Network::new(
        fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]),
        &[1; 4],
        0,
        0,
    );
    network.faults.push((10_000..400_000, Fault::Down(0b1100)));
    network.run_until(400_000);
    assert!(network.chain(0).len() > 3 * UNFINALIZED_COUNT_MAX);
    network.run_until(450_000);
    assert!(!network.has_conflict() && network.slashable().is_empty());
    assert!(
        (0..4).all(|index| verifies_offline(&network, &network.chain(index).last().unwrap().1))
    );
}

#[test]
fn node_that_restarts_during_a_fallback_waits_the_whole_delay_for_honest_peers() {
    let consensus = fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]);
    let mut network = Network::new(consensus, &[100_000, 1, 1], 0, 0);
    network.hash_rates = vec![0, 3 * network.hash_rates[1], 0];
    network.faults = vec![
        (5_000..u64::MAX, Fault::Down(0b001)),
        (50_000..52_000, Fault::Down(0b100)),
    ];
    network.run_until(51_000);
    let length = network.chain(2).len();
    assert!(network.chain(2)[length - 1].0.header.seal.is_work());
    network.run_until(56_900);
    assert_eq!(network.chain(2).len(), length);
    network.run_until(90_000);
    assert!(network.chain(2).len() + 2 >= network.chain(1).len());
}

/// The ledger would refuse the evidence of the first two conflicts: their heights are distant, or not in this era.
#[test]
fn decoy_attestations_make_no_validator_immune() {
    for decoy in [0, 60, 1_000_000] {
        let consensus = fast(ConsensusKind::PosPowFallback, &[("confirmations", 6)]);
        let mut network = Network::new(consensus, &[1; 4], 0, 0);
        network.faults.push((0..u64::MAX, Fault::Down(0b1101)));
        network.run_until(30_000);
        let epoch = consensus
            .slots()
            .unwrap()
            .epoch_at(TimestampMs::new(START.get() + 30_000));
        let real = network.chain(1).len() as u64 + 1;
        let mut number = 0;
        let reported = [decoy, decoy, real, real].map(|height| {
            number += 1;
            let block = BlockId::new(Hash::new([number; Hash::BYTES]));
            let link = Link {
                era: Era::new(0),
                source: EpochCheckpoint::ERA_START,
                target: EpochCheckpoint {
                    epoch,
                    height: Height::new(height),
                    block,
                },
            };
            let attestation = Attestation {
                link,
                validator: key(0).address(),
                signature: sign(key(0), &link.sign_bytes(GENESIS)),
            };
            reported_height(
                &mut network,
                Message::Attestations(List::new(vec![attestation]).unwrap()),
            )
        });
        assert!(
            reported.into_iter().flatten().eq([real]),
            "{decoy}: {reported:?}"
        );
    }
}

#[test]
fn decoy_headers_make_no_proposer_immune() {
    let consensus = fast(ConsensusKind::Pos, &[]);
    let mut network = Network::new(consensus, &[1; 4], 0, 0);
    network.run_until(5_000);
    network.faults.push((5_000..u64::MAX, Fault::Down(0b1101)));
    network.run_until(20_000);
    let mut parent = network.chain(1).last().unwrap().0.header.clone();
    parent.time = TimestampMs::new(START.get() + 6_000);
    let real = slot_header(&network, consensus.slots().unwrap(), &parent);
    let reported = [60, 61, 0].map(|ahead| {
        let mut head = Box::new(real.clone());
        head.height = Height::new(real.height.get() + ahead);
        head.seal = Seal::Slot(sign(key(0), &head.slot_sign_bytes()));
        reported_height(
            &mut network,
            Message::Status {
                final_height: Height::new(0),
                head,
                justified: None,
            },
        )
    });
    assert_eq!(reported, [None, None, Some(real.height.get())]);
}

/// Returns the height of the offence that process 1 reports after a message.
fn reported_height(network: &mut Network, message: Message) -> Option<u64> {
    network
        .effects_of(1, Input::Message(0, message))
        .into_iter()
        .find_map(|effect| match effect {
            Effect::Report(evidence) => Some(evidence.offence().height.get()),
            _ => None,
        })
}
