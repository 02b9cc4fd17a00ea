//! Restarts from the log, and refused signatures.

use pyralog_consensus::Statement;

use crate::{
    assert_decided, first_block, is_leader_vote, is_proposal, lose_all, proposals, started, term,
};

#[test]
fn restarted_leader_proposes_the_same_block() {
    // The log ends after the proposal, or after the acknowledgement.
    for record_count in [1, 2] {
        let mut council = started(3);
        lose_all(&mut council);
        council.seats[0].records.truncate(record_count);
        council.restart(0);
        council.stop(2);
        council.deliver_all();
        assert_eq!(council.built_blocks.len(), 1);
        assert_decided(&council, &[0, 1], first_block(&council));
    }
}

#[test]
fn restarted_leader_signs_in_order_of_position() {
    let mut council = started(3);
    council.stop(0);
    council.expire_timers([1]);
    council.deliver(|_, _, message| is_leader_vote(message));
    let before = std::mem::take(&mut council.seats[1].signed);
    council.restart(1);
    assert_eq!(council.seats[1].signed, before);
    assert!(before.len() == 3 && before.is_sorted_by_key(Statement::position));
}

#[test]
fn restarted_voter_does_not_vote_again_in_its_term() {
    let mut council = started(5);
    lose_all(&mut council);
    council.deliver_to(3, council.vote_request(1, 1, None));
    council.restart(3);
    council.deliver_to(3, council.vote_request(2, 1, None));
    assert_eq!(council.seats[3].records.len(), 1);
}

#[test]
fn restarted_candidate_is_elected_by_resent_votes() {
    let mut council = started(3);
    council.stop(0);
    council.expire_timers([1]);
    council.deliver(|from, _, _| from == 1);
    council.restart(1);
    council.resend();
    council.deliver_all();
    assert_eq!(term(&council, 1), 1);
    assert_decided(&council, &[1, 2], council.built_blocks[1].1);
}

#[test]
fn entry_survives_restarts_in_later_terms() {
    let mut council = started(3);
    council.deliver(|_, to, message| to == 1 && is_proposal(message));
    council.stop(0);
    council.expire_timers([1]);
    lose_all(&mut council);
    council.restart(1);
    council.deliver_to(1, council.vote_request(0, 5, None));
    assert_eq!(term(&council, 1), 1);
    council.deliver_all();
    assert_eq!(proposals(&council, 1), [(1, first_block(&council))]);
    assert_decided(&council, &[1, 2], first_block(&council));
}

#[test]
fn validator_abstains_after_a_refused_signature() {
    let mut council = started(3);
    council.refuse_signatures(2);
    council.deliver(|_, to, message| to == 2 && is_proposal(message));
    council.expire_timers([2]);
    council.resend();
    council.deliver_all();
    let seat = &council.seats[2];
    assert_eq!((seat.abstentions.len(), seat.records.len()), (1, 1));
    assert_decided(&council, &[0, 1, 2], first_block(&council));
}
