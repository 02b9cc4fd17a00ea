//! Block sync across changes of the validator set.

use std::rc::Rc;

use pyralog_driver::Violation;
use pyralog_driver::block_sync::{FinalBlock, Violation as SyncViolation};
use pyralog_genesis::{
    Account, ConsensusKind, Genesis, GenesisParts, MembersParameters, Membership,
    MembershipParameters,
};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::List;
use pyralog_primitives::governance::{GovernanceAction, ProposalContent, VoteOption};
use pyralog_primitives::staking::Registration;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{Amount, Compute, ProposalId};

use crate::block_builder::BlockBuilder;
use crate::setup::{address, genesis, height, key, pbft, peer, transfer};
use crate::subject::Subject;
use crate::syncing::{PbftSubject, TIP, run_sync};

/// Returns a consortium of the validators 0 to 3.
fn consortium() -> Rc<Genesis> {
    let fixed = genesis(ConsensusKind::Pbft, 4);
    let account = |number| Account {
        address: address(number),
        balance: Amount::from_tokens(100),
    };
    let parts = GenesisParts {
        chain_id: fixed.chain_id().clone(),
        time: fixed.time(),
        consensus: *fixed.consensus(),
        parameters: *fixed.parameters(),
        membership: Some(Membership::new(MembershipParameters::Members(
            MembersParameters::default(),
        ))),
        accounts: (0..4).map(account).collect(),
        validators: fixed.validators().to_vec(),
        bootstrap: Vec::new(),
        application: None,
    };
    Rc::new(Genesis::new(parts).unwrap())
}

/// Returns the transactions with which proposal number `change + 1` gives member 3 its next key.
fn replace_key(genesis: &Genesis, change: u8) -> Vec<Transaction> {
    let content = Box::new(ProposalContent::ReplaceMember {
        validator: address(3 + change),
        registration: Registration::sign(
            genesis.hash(),
            "v3".parse().unwrap(),
            &key(4 + change),
            address(3),
        ),
    });
    let propose = GovernanceAction::SubmitProposal {
        title: "new key".parse().unwrap(),
        content,
    };
    let vote = GovernanceAction::Vote {
        proposal: ProposalId::new(u64::from(change) + 1),
        option: VoteOption::Yes,
    };
    let actions = [vec![propose, vote.clone()], vec![vote.clone()], vec![vote]];
    let sign = |(sender, actions): (u8, Vec<GovernanceAction>)| {
        let body = TransactionBody {
            sender: key(sender).public_key(),
            compute_max: Compute::new(1_000_000),
            actions: List::new(actions.into_iter().map(Action::Governance).collect()).unwrap(),
            ..transfer(genesis.hash(), change.into()).body
        };
        body.sign(&key(sender)).unwrap()
    };
    (0..).zip(actions).map(sign).collect()
}

/// Returns a subject that lacks a chain whose set changes at the heights 7, 8 and 9.
fn lagging_subject(genesis: &Rc<Genesis>) -> PbftSubject {
    let mut subject = Subject::with_genesis(genesis, |own| pbft(Some(own)));
    subject.connect_peers();
    let builder = &mut subject.builder;
    builder.add_empty_blocks(4);
    for change in 0..3 {
        let block = builder.build_block(
            0,
            50 + u64::from(change),
            replace_key(genesis, change),
            Vec::new(),
        );
        builder.finalize(&block);
    }
    builder.add_empty_blocks(usize::try_from(TIP.get()).unwrap() - 7);
    let blocks = builder.blocks_from(height(6), 4);
    let roots: Vec<_> = blocks
        .iter()
        .map(|one| one.block.header.validators_root)
        .collect();
    assert!(roots.len() > 1 && roots.is_sorted_by(|one, next| one != next));
    subject
}

#[test]
fn node_syncs_across_changes_without_blaming_a_peer() {
    let mut subject = lagging_subject(&consortium());
    run_sync(&mut subject, None, &|blocks| blocks);
    assert_eq!(subject.node.activity.reports, []);
}

#[test]
fn blocks_of_a_replaced_set_are_rejected_even_if_verified_in_advance() {
    let genesis = consortium();
    let mut first_set = BlockBuilder::new(&genesis);
    let false_chain = first_set.add_empty_blocks(usize::try_from(TIP.get()).unwrap());
    // The first set signs blocks for the heights after its own.
    let forge = |blocks: Vec<FinalBlock>| {
        let replace =
            |one: FinalBlock| match usize::try_from(one.block.header.height.get()).unwrap() {
                height @ 7.. => false_chain[height - 1].clone(),
                _ => one,
            };
        blocks.into_iter().map(replace).collect()
    };
    let mut reports = Vec::new();
    for index in 0..3 {
        let mut subject = lagging_subject(&genesis);
        let liar = subject.peers[index];
        run_sync(&mut subject, Some(liar), &forge);
        let own = std::mem::take(&mut subject.node.activity.reports);
        assert!(own.iter().all(|(reported, _)| *reported == peer(liar)));
        reports.extend(own);
    }
    let is_late = |(_, violation): &(_, _)| {
        matches!(
            violation,
            Violation::Sync(SyncViolation::WrongValidators(_))
        )
    };
    assert!(reports.iter().any(is_late), "{reports:?}");
}
