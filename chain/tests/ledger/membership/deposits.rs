//! Deposits for state, with numbers computed by hand: 0.01 tokens for a key, and 0.00001 for a byte.

use pyralog_genesis::{Genesis, GenesisParts, MembersParameters, MembershipParameters};
use pyralog_primitives::action::{Action, Writers};
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::{Amount, Compute};

use super::actions::{TOKEN, account, consensus_key, propose, vote};
use super::network::{Network, genesis_parts, short_staking, staking_genesis};
use crate::fixtures::CHAIN_ID;

const fn price(key_count: u128, bytes: u128) -> u128 {
    key_count * TOKEN / 100 + bytes * TOKEN / 100_000
}

fn put(key: u8, bytes: usize) -> Action {
    Action::Put {
        namespace: "n".parse().unwrap(),
        key: Bytes::new(vec![key]).unwrap(),
        value: Bytes::new(vec![0; bytes]).unwrap(),
    }
}

/// Runs an action, which may fail, and returns all deposits afterwards.
fn deposits_after(network: &mut Network, action: Action) -> u128 {
    let before = network.balance(0) + network.economy().deposits.get();
    network.submit(0, action);
    let body = &mut network.transactions[0].body;
    (body.compute_max, body.fee_max) = (Compute::new(2_000_000), Amount::new(TOKEN / 4));
    let proposal = network.propose();
    let fee = network.commit(&proposal).receipts[0].fee_paid.get();
    let deposits = network.economy().deposits.get();
    assert_eq!(network.balance(0) + deposits + fee, before);
    deposits
}

fn without_fees(balance: u128) -> GenesisParts {
    let members = MembersParameters {
        free_transactions_per_block: 10,
        ..MembersParameters::default()
    };
    genesis_parts(MembershipParameters::Members(members), &[balance], &[TOKEN])
}

#[test]
fn state_is_priced_by_key_and_byte_on_every_network() {
    let staking = staking_genesis(&short_staking(), 1, &[100]);
    let mut fixed = GenesisParts {
        membership: None,
        ..staking.clone()
    };
    fixed.validators[0].operator = None;
    fixed.validators[0] = fixed.validators[0]
        .clone()
        .signed(CHAIN_ID, consensus_key(0));
    for parts in [staking, fixed, without_fees(100 * TOKEN)] {
        let network = &mut Network::new(parts);
        let namespace = price(1, 21);
        for bytes in [1, 65_536, 100] {
            assert_eq!(
                deposits_after(network, put(0, bytes)),
                namespace + price(1, 2 + bytes as u128)
            );
        }
        let delete = Action::Delete {
            namespace: "n".parse().unwrap(),
            key: Bytes::new(vec![0]).unwrap(),
        };
        assert_eq!(deposits_after(network, delete), namespace);
        let opened = deposits_after(
            network,
            Action::OpenJournal {
                journal: "j".parse().unwrap(),
                writers: Writers::Owner,
            },
        );
        let append = Action::Append {
            journal: "j".parse().unwrap(),
            entry: Bytes::new(vec![0; 65_536]).unwrap(),
        };
        assert!(deposits_after(network, append) > opened + price(1, 65_536));
    }
}

#[test]
fn balance_is_a_quota_that_the_members_can_raise() {
    let network = &mut Network::new(without_fees(TOKEN));
    let full = deposits_after(network, put(0, 60_000));
    assert_eq!(deposits_after(network, put(1, 60_000)), full);
    network.submit(
        0,
        propose(ProposalContent::TreasurySpend {
            to: account(0),
            amount: Amount::new(TOKEN),
        }),
    );
    network.submit(0, vote(1, VoteOption::Yes));
    network.run_block();
    assert!(deposits_after(network, put(1, 60_000)) > full + price(1, 60_000));

    let mut unlimited = without_fees(TOKEN);
    unlimited.parameters.state_byte_deposit = Amount::ZERO;
    assert!(Genesis::new(unlimited).is_err());
}
