//! Restarted validators repeat their earlier statements and never contradict them.

use pyralog_consensus::{Abstention, Message, Record, Statement};
use pyralog_primitives::Round;
use pyralog_primitives::vote::VoteKind;

use pyralog_pbft::Pbft;
use pyralog_sim::scripted::{Council, is_vote};

use crate::pbft;

fn assert_no_equivocation(council: &Council<Pbft>) {
    for seat in &council.seats {
        let intents = || {
            seat.records
                .iter()
                .filter(|record| matches!(record, Record::Intent(_)))
        };
        for intent in intents() {
            let count = intents().filter(|other| *other == intent).count();
            assert_eq!(count, 1, "{intent:?} was written down {count} times");
        }
        for one in &seat.signed {
            let same_position = |other: &&Statement| other.position() == one.position();
            assert!(
                seat.signed
                    .iter()
                    .filter(same_position)
                    .all(|other| other == one)
            );
        }
    }
}

#[test]
fn restarted_primary_repeats_its_proposal() {
    let mut council = Council::new(pbft, 4);
    council.deliver(|_, _, _| false);
    council.restart(0);
    council.deliver_all();
    assert_eq!(
        council.built_blocks.len(),
        1,
        "it did not build a second block"
    );
    assert_eq!(council.decisions().len(), 4);
    assert_no_equivocation(&council);
}

#[test]
fn validators_decide_one_block_after_a_common_crash_at_any_point() {
    for deliveries in 0..40usize {
        let mut council = Council::new(pbft, 4);
        let left = std::cell::Cell::new(deliveries);
        council.deliver(|_, _, _| left.replace(left.get().saturating_sub(1)) > 0);
        for at in 0..4 {
            if council.seats[at].decision.is_none() {
                council.restart(at);
            }
        }
        council.run_until_decided(3);
        assert_no_equivocation(&council);
    }
}

#[test]
fn validator_stops_voting_after_a_refused_signature_and_the_others_decide() {
    let mut council = Council::new(pbft, 4);
    council.refuse_signatures(3);
    council.run_until_decided(2);
    let refused = council.seats[3].refused_statement.map(Abstention::Refused);
    assert_eq!(council.seats[3].abstentions, Vec::from_iter(refused));
    assert!(refused_once(&council) && council.decisions().len() >= 3);
    assert_eq!(council.seats[3].signed, []);
}

fn refused_once(council: &Council<Pbft>) -> bool {
    council.seats[3].refused_statement.is_some() && council.seats[3].abstentions.len() == 1
}

#[test]
fn signatures_after_a_restart_are_requested_in_order_of_position() {
    let mut council = Council::new(pbft, 4);
    council.deliver(|_, _, _| false);
    let signed_count = council.seats[0].signed.len();
    council.restart(0);
    let again = &council.seats[0].signed[signed_count..];
    assert!(again.len() >= 2 && again.is_sorted_by_key(Statement::position));
}

#[test]
fn prepared_block_survives_a_crash_of_all_validators() {
    let mut council = Council::new(pbft, 4);
    council.deliver(|_, to, message| match message {
        Message::Proposal(_) => true,
        _ => to == 2 && is_vote(message, VoteKind::Prevote),
    });
    council.expire_all_timers();
    council.deliver(|_, _, _| false);
    for at in 0..4 {
        council.restart(at);
    }
    council.run_until_decided(2);
    let first = council.built_blocks[0].1;
    assert!(council.decisions().values().all(|value| *value == first));
}

#[test]
fn restarted_validator_stays_in_its_round() {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.stop(0);
    council.start();
    council.expire_timers([3]);
    council.deliver(|_, _, _| false);
    let signed = council.seats[3].signed.clone();
    assert_eq!(signed.last().map(Statement::round), Some(Round::new(1)));
    council.restart(3);
    assert_eq!(
        council.seats[3].signed[signed.len()..],
        signed[signed.len() - 1..]
    );
}

#[test]
fn restarted_primary_of_a_later_round_can_justify_its_proposal() {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.stop(0);
    council.start();
    council.expire_all_timers();
    // The proposal of round 1 is lost with its primary.
    council.deliver(|from, _, message| !(from == 1 && matches!(message, Message::Proposal(_))));
    let justified = |record: &Record| matches!(record, Record::Justified(_));
    assert!(council.seats[1].records.iter().any(justified));
    council.restart(1);
    council.deliver_all();
    assert_eq!(council.decisions().len(), 3);
    assert_eq!(council.built_blocks.len(), 1);
    assert_no_equivocation(&council);
}
