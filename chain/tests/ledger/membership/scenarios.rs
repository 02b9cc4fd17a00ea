//! Short chains with each action of a membership. They are recorded for `replay.rs`.

use pyralog_chain::ActionError;
use pyralog_genesis::{
    AbciApplication, GenesisParts, MembersParameters, MembershipParameters, StakeParameters,
};
use pyralog_primitives::action::{Action, Name, SqlCommand, Writers};
use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::governance::{ProposalContent, Upgrade, VoteOption};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::staking::StakingAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{
    Address, Amount, BasisPoints, Compute, Hash, Height, ParameterValue, RulesVersion, VotingPower,
};
use pyralog_sql::shared::MemoryDatabase;
use pyralog_tables::SharedCommand;

use super::actions::{
    TOKEN, account, consensus_key, create, delegate, double_vote, propose, redelegate,
    registration, report, undelegate, unjail, validator, vote,
};
use super::network::{Network, genesis_parts, short_staking, staking_genesis};
use crate::fixtures::CHAIN_ID;

fn run(network: &mut Network, sender: usize, action: Action) {
    network.submit(sender, action);
    let body = &mut network.transactions[0].body;
    (body.compute_max, body.fee_max) = (Compute::new(10_000_000), Amount::from_tokens(10));
    network.run_block();
}

/// Passes proposals with the vote of account 0, and waits this many blocks after each.
fn pass(network: &mut Network, contents: Vec<ProposalContent>, blocks: u64) {
    for (number, content) in (1..).zip(contents) {
        network.submit_with_tip(0, vec![propose(content), vote(number, VoteOption::Yes)], 7);
        network.run_to(network.height() + blocks);
    }
}

fn upgrade(height: u64) -> ProposalContent {
    ProposalContent::Upgrade(Upgrade {
        release: "0.0.1".parse().unwrap(),
        height: Height::new(height),
        rules_version: RulesVersion::new(2),
    })
}

#[test]
fn staking_chain_changes_its_rules_at_the_upgrade() {
    let mut parts = staking_genesis(
        &StakeParameters {
            inflation_max: BasisPoints::MAX,
            ..short_staking()
        },
        3,
        &[10_000],
    );
    parts.parameters.rules_version = RulesVersion::new(1);
    let network = &mut Network::new(parts);
    let edit = StakingAction::EditValidator {
        validator: validator(1),
        name: "renamed".parse().ok(),
        commission: None,
    };
    for action in [
        create(network.hash(), 1, 100 * TOKEN),
        Action::Staking(edit),
        undelegate(1, None),
        delegate(1, 50 * TOKEN),
        unjail(1),
        redelegate(1, 0, Some(TOKEN)),
    ] {
        run(network, 1, action);
    }
    network.run_to(21);
    run(network, 1, Action::Staking(StakingAction::WithdrawRewards));
    run(network, 2, report(&double_vote(network.hash(), 1, 20)));
    pass(
        network,
        vec![
            ProposalContent::Text,
            ProposalContent::SetParameter {
                name: "base_fee_min".parse().unwrap(),
                value: ParameterValue::new(20),
            },
            ProposalContent::TreasurySpend {
                to: account(9),
                amount: Amount::new(1),
            },
            ProposalContent::ChangeConsensus {
                height: Height::new(900),
                kind: "pbft".parse().unwrap(),
                parameters: List::default(),
            },
            ProposalContent::CancelConsensusChange,
            upgrade(100),
            ProposalContent::CancelUpgrade,
            upgrade(115),
        ],
        8,
    );
    network.run_to(113);
    let burn = Action::Transfer {
        to: Address::new([0; Address::BYTES]),
        amount: Amount::new(1),
    };
    run(network, 2, burn.clone());
    network.submit(2, burn);
    let proposal = network.propose();
    assert_eq!(
        network.commit(&proposal).receipts[0].outcome,
        Outcome::Failed {
            action: 0,
            code: ActionError::ZeroAddress.code()
        }
    );
    assert_eq!(network.economy().queue_head, 2);
}

#[test]
fn consortium_changes_members_and_rows() {
    let members = MembersParameters {
        free_transactions_per_block: 5,
        ..MembersParameters::default()
    };
    let network = &mut Network::new(genesis_parts(
        MembershipParameters::Members(members),
        &[1000 * TOKEN],
        &[100 * TOKEN],
    ));
    let [first, second] = [1, 2].map(|number| registration(network.hash(), number, number));
    pass(
        network,
        vec![
            ProposalContent::AddMember {
                registration: first,
                power: VotingPower::new(1),
            },
            ProposalContent::ReplaceMember {
                validator: validator(1),
                registration: second,
            },
            ProposalContent::RemoveMember {
                validator: validator(2),
            },
        ],
        2,
    );
    let database = Name::from_static("freight");
    let sql = |command: SharedCommand| Action::Sql {
        database: database.clone(),
        command: SqlCommand::new(command.encode()).unwrap(),
    };
    let table = "CREATE TABLE t (id int PRIMARY KEY, name text UNIQUE CHECK (name <> ''))";
    run(
        network,
        0,
        sql(MemoryDatabase::build_create(account(0), &[], table).unwrap()),
    );
    for text in [
        "INSERT INTO t VALUES (1, 'a'), (2, 'b')",
        "UPDATE t SET name = 'long' WHERE id = 1; DELETE FROM t WHERE id = 2",
        "ALTER TABLE t ADD n int",
    ] {
        let state = network.store.0.borrow().clone();
        let rows = state.into_iter().filter_map(|(key, value)| match key {
            StateKey::Row { key, .. } => Some((key.into_vec(), value)),
            _ => None,
        });
        let command = MemoryDatabase::new(database.clone(), rows.collect())
            .unwrap()
            .run(account(0), text)
            .unwrap()
            .0;
        run(network, 0, sql(command));
    }
    assert_eq!(network.ledger.rules().era().get(), 3);
}

#[test]
fn fixed_validators_store_data_beside_an_application() {
    let application = AbciApplication {
        name: "bank".parse().unwrap(),
        state_sha256: None,
        block_gas_max: 1,
    };
    let mut parts = GenesisParts {
        membership: None,
        application: Some(application),
        ..staking_genesis(&short_staking(), 1, &[1])
    };
    parts.validators[0].operator = None;
    parts.validators[0] = parts.validators[0]
        .clone()
        .signed(CHAIN_ID, consensus_key(0));
    let network = &mut Network::new(parts);
    let (name, key, value) = (
        Name::from_static,
        || Bytes::new(vec![1]).unwrap(),
        || Bytes::new(vec![2; 9]).unwrap(),
    );
    for action in [
        Action::Abci {
            transaction: value(),
        },
        Action::Put {
            namespace: name("n"),
            key: key(),
            value: value(),
        },
        Action::Delete {
            namespace: name("n"),
            key: key(),
        },
        Action::Notarize { digest: Hash::ZERO },
        Action::OpenJournal {
            journal: name("j"),
            writers: Writers::Anyone,
        },
        Action::Append {
            journal: name("j"),
            entry: value(),
        },
        Action::OpenJournal {
            journal: name("k"),
            writers: Writers::Keeper(account(0)),
        },
        Action::SetKeeper {
            journal: name("k"),
            keeper: account(1),
        },
    ] {
        run(network, 0, action);
    }
}
