//! Tests of the registration of statements by governance, and of the deposit of shielded actions.

use pyralog_chain::membership::{ProposalState, ProposalStatus};
use pyralog_chain::shielded::ShieldedPool;
use pyralog_chain::{ActionError, Rules, transaction_compute};
use pyralog_primitives::action::Action;
use pyralog_primitives::auction::AuctionAction;
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{FieldElement, Relation, ShieldedKind, StatementId};
use pyralog_primitives::{Amount, DurationMs, ProposalId};
use pyralog_zk::groth16::development_keys;

use super::actions::{TOKEN, consensus_key, propose, vote};
use super::network::{Network, short_staking, staking_genesis};
use crate::shielded::fixtures::SAMPLES;

fn network(chain_id: &str) -> Network {
    let mut parts = staking_genesis(&short_staking(), 1, &[100]);
    parts.chain_id = chain_id.parse().unwrap();
    parts.validators[0] = parts.validators[0]
        .clone()
        .signed(chain_id, consensus_key(0));
    Network::new(parts)
}

/// Returns a well-formed key that is not on the list of development keys.
fn unlisted(mut key: Vec<u8>) -> Vec<u8> {
    let last_two_points = key.len() - 64;
    key[last_two_points..].rotate_left(32);
    key
}

fn shielded(key: Vec<u8>) -> Relation {
    let key = Bytes::new(key).unwrap();
    Relation::ShieldedTransfer { key }
}

fn submit_proposal(network: &mut Network, id: u32, relation: Relation) {
    let statement = StatementId::new(id);
    network.submit(
        0,
        propose(ProposalContent::RegisterStatement {
            statement,
            relation,
        }),
    );
    let body = &mut network.transactions.last_mut().unwrap().body;
    body.compute_max = transaction_compute(body.actions.iter());
    body.fee_max = Amount::new(100 * TOKEN);
}

fn error_of(network: &mut Network, id: u32, relation: Relation) -> Option<ActionError> {
    submit_proposal(network, id, relation);
    let proposal = network.propose();
    match network.commit(&proposal).receipts[0].outcome {
        Outcome::Applied { .. } => None,
        Outcome::Failed { code, .. } => ActionError::from_code(code),
    }
}

#[test]
fn only_development_networks_have_and_accept_development_keys() {
    let [transfer, ..] = development_keys();
    let mut public = network("pyralog-1");
    assert_eq!(public.ledger.rules().statements.iter().count(), 0);
    let as_circuit = Relation::Groth16 {
        key: Bytes::new(transfer.clone()).unwrap(),
    };
    for relation in [shielded(transfer.clone()), as_circuit] {
        assert_eq!(
            error_of(&mut public, 7, relation),
            Some(ActionError::DevelopmentKey)
        );
    }
    let mut development = network("dev-1");
    assert_eq!(development.ledger.rules().statements.iter().count(), 9);
    assert_eq!(error_of(&mut development, 10, shielded(transfer)), None);
    let error = error_of(&mut development, 6, Relation::AppendBatch);
    assert_eq!(error, Some(ActionError::StatementExists));
}

#[test]
fn only_development_networks_accept_a_reveal_period_below_an_hour() {
    for (period, error) in [
        (3_599_999, ActionError::InvalidPeriod),
        (3_600_000, ActionError::UnknownStatement),
    ] {
        let (mut network, period) = (network("pyralog-1"), DurationMs::new(period));
        let open = AuctionAction::Open {
            statement: StatementId::new(2),
            reserve: Amount::ZERO,
            collateral: Amount::ZERO,
            bidding_period: period,
            reveal_period: period,
        };
        network.submit(
            0,
            Action::Auction {
                auction: "lot".parse().unwrap(),
                action: Box::new(open),
            },
        );
        let (code, proposal) = (error.code(), network.propose());
        assert_eq!(
            network.commit(&proposal).receipts[0].outcome,
            Outcome::Failed { action: 0, code }
        );
    }
}

#[test]
fn malformed_and_degenerate_keys_are_rejected() {
    let [transfer, bid, ..] = development_keys().map(unlisted);
    let mut delta_is_gamma = transfer.clone();
    delta_is_gamma.copy_within(96..160, 160);
    let mut network = network("pyralog-1");
    for key in [Vec::new(), transfer[1..].to_vec(), delta_is_gamma, bid] {
        let error = error_of(&mut network, 1, shielded(key));
        assert_eq!(error, Some(ActionError::InvalidVerifyingKey));
    }
}

#[test]
fn passed_proposals_register_each_id_once_and_the_latest_key_guards_the_pool() {
    let [transfer, ..] = development_keys().map(unlisted);
    let mut network = network("pyralog-1");
    // All four are executed in one block.
    let relations = [
        (9, shielded(transfer.clone())),
        (2, shielded(transfer)),
        (5, Relation::AppendBatch),
        (5, Relation::HeaderLinkage),
    ];
    for (proposal, (id, relation)) in (1..).zip(relations) {
        submit_proposal(&mut network, id, relation);
        network.submit(0, vote(proposal, VoteOption::Yes));
    }
    network.run_to(7);
    assert_eq!(network.ledger.rules().statements.shielded_statement(), None);
    network.run_to(9);
    let proposal = ProposalId::new(4);
    let last: ProposalState = network.read(&StateKey::Proposal { proposal }).unwrap();
    let code = ActionError::StatementExists.code();
    assert_eq!(last.status, ProposalStatus::Failed { code });
    let restarted = Rules::load(&network.genesis, &network.store).unwrap();
    for rules in [network.ledger.rules(), &restarted] {
        let all = rules.statements.iter();
        let all: Vec<_> = all
            .map(|one| (one.statement.id.get(), one.relation.kind()))
            .collect();
        assert_eq!(
            all,
            [
                (2, "shielded_transfer"),
                (5, "append_batch"),
                (9, "shielded_transfer")
            ]
        );
        assert_eq!(
            rules.statements.shielded_statement(),
            Some(StatementId::new(2))
        );
    }
}

#[test]
fn sender_pays_the_deposit_of_shielding_and_the_notes_that_of_a_transfer() {
    let mut network = network("dev-1");
    let deposit = 6 * TOKEN / 100;
    let shield = ShieldedKind::Shield {
        amount: Amount::from_tokens(10),
    };
    // Account 1 has no balance. Blocks built here are not verified, so any proof will do.
    for (sender, kind) in [(0, shield), (1, ShieldedKind::Transfer)] {
        let mut action = *SAMPLES.shield.body.shielded_action().unwrap();
        (action.kind, action.deposit) = (kind, Amount::new(deposit));
        action.nullifiers = [1, 2].map(|byte| FieldElement::new([10 * sender + byte; 32]));
        network.submit(sender.into(), Action::Shielded(Box::new(action)));
        let body = &mut network.transactions.last_mut().unwrap().body;
        (body.compute_max, body.fee_max) =
            (transaction_compute(body.actions.iter()), Amount::new(TOKEN));
    }
    let before = network.balance(0);
    let fee = network.run_block().receipts[0].fee_paid.get();
    assert_eq!(before - network.balance(0), 10 * TOKEN + deposit + fee);
    assert_eq!(network.balance(1), 0);
    let pool: ShieldedPool = network.read(&StateKey::ShieldedPool).unwrap();
    assert_eq!(pool.balance.get(), 9 * TOKEN - deposit);
    assert_eq!(network.economy().deposits.get(), 2 * deposit);
}
