//! A lock that one validator has not seen.

use pyralog_consensus::{Message, Step};
use pyralog_primitives::Round;
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_primitives::vote::{Evidence, Offence};
use pyralog_sim::scripted::Council;

use crate::{
    block, deliver_proposal, deliver_votes, drop_messages, has_timer, proposal_of, proposer_of,
    tendermint, vote_of,
};

/// The proposer of the first round is faulty: it proposes one block to two validators,
/// which lock it with its help, and another one to the last.
#[test]
fn validator_accepts_a_hidden_lock_by_its_certificate() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [faulty, second, third, own] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    council.stop(faulty);
    council.start();
    let (others, honest) = ([second, third], [second, third, own]);
    let (value, other) = (block(101), block(102));
    deliver_proposal(&mut council, &others, 0, value, None);
    deliver_proposal(&mut council, &[own], 0, other, None);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(Some(other)));
    deliver_votes(&mut council, &[faulty], &[own], Prevote, 0, None);
    deliver_votes(&mut council, &[faulty], &others, Prevote, 0, value);
    deliver_votes(&mut council, &others, &honest, Prevote, 0, value);
    for at in others {
        assert_eq!(vote_of(&council, at, Precommit, 0), Some(Some(value)));
    }
    assert!(has_timer(&council, own, 0, Step::Prevote));
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(None));
    deliver_votes(&mut council, &others, &honest, Precommit, 0, value);
    deliver_votes(&mut council, &[own], &others, Precommit, 0, None);
    drop_messages(&mut council);
    council.expire_timers(honest);

    // An honest proposer proposes the block again, and one honest validator has no quorum
    // that lets it prevote for the block: the vote of the faulty validator arrives twice
    // and counts once.
    let again = (value, Some(Round::FIRST));
    assert_eq!(proposal_of(&council, second, 1), Some(again));
    drop_messages(&mut council);
    deliver_proposal(&mut council, &honest, 1, value, Some(0));
    deliver_votes(&mut council, &[faulty], &[own], Prevote, 0, value);
    assert_eq!(
        vote_of(&council, own, Prevote, 1),
        None,
        "it waits for a quorum"
    );
    assert!(has_timer(&council, own, 1, Step::Proposal));
    council.expire_timers([own]);
    for at in others {
        assert_eq!(vote_of(&council, at, Prevote, 1), Some(Some(value)));
    }
    assert_eq!(vote_of(&council, own, Prevote, 1), Some(None));

    // The certificate arrives too late for this round.
    let polka = council.prevote_certificate(0, value, &[faulty, second, third]);
    council.deliver_to(own, Message::Polka(polka));
    deliver_votes(&mut council, &others, &honest, Prevote, 1, value);
    deliver_votes(&mut council, &[own], &others, Prevote, 1, None);
    council.expire_timers(honest);
    deliver_votes(&mut council, &honest, &honest, Precommit, 1, None);
    council.expire_timers(honest);

    // In the next round all honest validators vote for the block.
    assert_eq!(proposal_of(&council, third, 2), Some(again));
    drop_messages(&mut council);
    deliver_proposal(&mut council, &honest, 2, value, Some(0));
    for at in honest {
        assert_eq!(vote_of(&council, at, Prevote, 2), Some(Some(value)));
    }
    deliver_votes(&mut council, &honest, &honest, Prevote, 2, value);
    deliver_votes(&mut council, &honest, &honest, Precommit, 2, value);
    assert_eq!(council.decisions(), honest.map(|at| (at, value)).into());
    let offences = council.seats[own].evidence.iter().map(Evidence::offence);
    let expected = Offence {
        validator: council.address(faulty),
        height: pyralog_sim::scripted::HEIGHT,
        round: Round::FIRST,
        kind: Prevote,
    };
    assert_eq!(offences.collect::<Vec<_>>(), [expected]);
}
