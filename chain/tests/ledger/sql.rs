//! Shared databases in the ledger, and their compiled form. The tests of the SQL engine cover the commands of sessions.

mod attacks;
mod costs;
mod database;
mod expressions;
mod fuzz;
mod generate;
mod golden;

use pyralog_chain::{ActionError, Application};
use pyralog_genesis::{
    Account, Consensus, ConsensusKind, Genesis, GenesisParts, GenesisValidator, MembersParameters,
    Membership, MembershipKind, MembershipParameters, Parameters,
};
use pyralog_primitives::action::{Action, Name, SqlCommand};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Amount, ByteCount, Compute, TimestampMs};
use pyralog_sql::shared::build_create;
use pyralog_tables::SchemaChanges;

use crate::fixtures::{address, body, certify, draft, key, new_ledger, validator};

const OPERATOR: u8 = 1;
const STRANGER: u8 = 2;

/// Creates a database in the first block of a network. Returns the number of its keys.
fn create(
    chain_id: &str,
    membership: Option<MembershipKind>,
    sender: u8,
) -> Result<usize, ActionError> {
    let account = |number| Account {
        address: address(number),
        balance: Amount::from_tokens(1_000),
    };
    let genesis = Genesis::new(GenesisParts {
        chain_id: chain_id.parse().unwrap(),
        time: TimestampMs::new(1_700_000_000_000),
        consensus: Consensus::with_defaults(ConsensusKind::Tendermint),
        parameters: Parameters::default(),
        membership: membership.map(|kind| {
            Membership::new(match kind {
                MembershipKind::Members => {
                    MembershipParameters::Members(MembersParameters::default())
                }
                MembershipKind::Stake => MembershipParameters::Stake(Box::default()),
            })
        }),
        accounts: vec![account(OPERATOR), account(STRANGER)],
        validators: vec![
            GenesisValidator {
                operator: membership.map(|_| address(OPERATOR)),
                ..validator(200, 1_000)
            }
            .signed(chain_id, &key(200)),
        ],
        bootstrap: Vec::new(),
        application: None,
    })
    .unwrap();
    let command = build_create(SchemaChanges::ByVote, address(sender), &[]).encode();
    let action = Action::Sql {
        database: Name::from_static("freight"),
        command: SqlCommand::new(command).unwrap(),
    };
    let mut body = body(&genesis, sender, 0, vec![action]);
    (body.compute_max, body.fee_max) = (Compute::new(1_000_000), Amount::from_tokens(100));
    let (mut ledger, _) = new_ledger(&genesis, ByteCount::new(1 << 30));
    let tip = ledger.info().clone();
    let mut transactions = [body.sign(&key(sender)).unwrap()].into_iter();
    let proposal = ledger
        .prepare_proposal(
            &tip.block,
            draft(&genesis, tip.block, tip.height),
            &mut transactions,
        )
        .unwrap();
    let certificate = certify(&genesis, proposal.block.header.height, proposal.id);
    let batch = ledger.finalize_block(&proposal.id, certificate).unwrap();
    match batch.receipts[0].outcome {
        Outcome::Failed { code, .. } => Err(ActionError::from_code(code).unwrap()),
        Outcome::Applied { .. } => Ok(batch
            .write_set
            .iter()
            .filter(|(key, _)| matches!(key, StateKey::Row { .. }))
            .count()),
    }
}

#[test]
fn only_members_of_a_consortium_create_databases() {
    use MembershipKind::{Members, Stake};
    assert!(create("freight", Some(Members), OPERATOR).unwrap() > 0);
    assert!(create("dev-freight", None, STRANGER).unwrap() > 0);
    for (membership, sender) in [
        (Some(Members), STRANGER),
        (Some(Stake), OPERATOR),
        (None, OPERATOR),
    ] {
        assert_eq!(
            create("freight", membership, sender),
            Err(ActionError::NotMember)
        );
    }
}
