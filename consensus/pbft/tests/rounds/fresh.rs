//! Proposals that some validators reject although their blocks are valid.

use pyralog_consensus::{FreshProposal, Message};
use pyralog_pbft::Pbft;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Round};
use pyralog_sim::scripted::{Council, is_vote};

use crate::pbft;

/// The validator whose clock differs from the others.
const STRICT: usize = 1;

fn council() -> (Council<Pbft>, BlockId) {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.fresh_proposal_rejecters.push(STRICT);
    council.start();
    let block = council.built_blocks[0].1;
    (council, block)
}

/// Returns the checks of a block that the strict validator has requested.
fn checks(council: &Council<Pbft>, block: BlockId) -> Vec<Option<FreshProposal>> {
    let checks = council.checks.iter();
    let own = checks.filter(|(seat, of, _)| (*seat, *of) == (STRICT, block));
    own.map(|(.., fresh)| *fresh).collect()
}

#[test]
fn validator_votes_for_an_untimely_block_only_after_a_quorum_did() {
    let (mut council, block) = council();
    let fresh = FreshProposal {
        round: Round::FIRST,
        proposer: council.address(0),
    };
    council.deliver(|_, to, message| to != STRICT || matches!(message, Message::Proposal(_)));
    assert_eq!(checks(&council, block), [Some(fresh)]);
    assert_eq!(council.seats[STRICT].signed, []);
    council.resend();
    for at in [0, 2, 3] {
        let vote = council.vote(at, VoteKind::Prevote, 0, block);
        council.deliver_to(STRICT, Message::Vote(vote));
    }
    assert_eq!(checks(&council, block), [Some(fresh), None]);
    assert_eq!(
        council.seats[STRICT].signed.len(),
        2,
        "prevote and precommit"
    );
}

#[test]
fn late_proposal_with_a_quorum_of_prevotes_needs_no_fresh_check() {
    let (mut council, block) = council();
    council.deliver(|_, to, message| to != STRICT || is_vote(message, VoteKind::Prevote));
    assert_eq!(checks(&council, block), []);
    council.deliver_to(STRICT, council.proposal(0, 0, block, None));
    assert_eq!(checks(&council, block), [None]);
}

#[test]
fn untimely_validator_accepts_a_prepared_block_in_the_next_round() {
    let (mut council, block) = council();
    // Only validator 2 sees the block prepared, with the vote of validator 3, which then
    // stops.
    council.deliver(|_, to, message| match message {
        Message::Proposal(_) => true,
        _ => to == 2 && is_vote(message, VoteKind::Prevote),
    });
    assert_eq!(council.prepared_in(0), [2]);
    council.stop(3);
    council.expire_all_timers();
    council.run_until_decided(2);
    let expected = [0, STRICT, 2].map(|at| (at, block));
    assert_eq!(council.decisions(), expected.into());
}
