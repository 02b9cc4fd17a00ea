//! Shielded transactions in blocks.

use pyralog_chain::{ActionError, Application, CheckError, FullBlock, InvalidBlock};
use pyralog_genesis::Parameters;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::zk::{
    FieldElement, Groth16Proof, NoteCiphertext, ShieldedAction, ShieldedKind, StatementId,
};
use pyralog_primitives::{Amount, Compute, Hash, Height};

use super::fixtures::{
    ALICE, BOB, Chain, FEE, RIVAL_KEY, SAMPLES, SHIELDER, Samples, TRANSFER_KEY, UNSHIELD_KEY,
    changed,
};
use crate::fixtures::address;

/// Order of the scalar field of BN254, in decimal.
const FIELD_ORDER: &str =
    "21888242871839275222246405745257275088548364400416034343698204186575808495617";

/// Lets a proposer build a block after `history`, and another node validate it.
fn validate(history: &[&Transaction], block: &[&Transaction]) -> Result<(), InvalidBlock> {
    let proposal = Chain::after(history).propose(block);
    assert_eq!(proposal.skipped, []);
    // As after block sync.
    let body = FullBlock::with_verified_signatures(proposal.block);
    let is_checked = |id: &_| !body.unverified.contains(id);
    let mut validator = Chain::after(history);
    match validator
        .ledger
        .process_proposal(body.block.clone(), &is_checked)
    {
        Ok(_) => Ok(()),
        Err(CheckError::Invalid(invalid)) => Err(invalid),
        Err(other) => panic!("{other}"),
    }
}

/// Returns why the proposer skips the last transaction of a block.
fn skip_reason(chain: &mut Chain, block: &[&Transaction]) -> &'static str {
    let proposal = chain.propose(block);
    assert_eq!(proposal.block.transactions.len(), block.len() - 1);
    proposal.skipped[0].1.reason()
}

#[test]
fn tokens_enter_move_within_and_leave_the_pool() {
    let Samples {
        shield,
        transfer,
        unshield,
        ..
    } = &*SAMPLES;
    let mut history = Vec::new();
    for (transaction, name, tokens) in [
        (shield, "shield", [100, 100, 0]),
        (transfer, "shielded_transfer", [99, 69, 30]),
        (unshield, "unshield", [88, 69, 19]),
    ] {
        assert_eq!(validate(&history, &[transaction]), Ok(()));
        let mut chain = Chain::after(&history);
        let receipt = chain.commit(&[transaction]).receipts.remove(0);
        let Outcome::Applied { events } = receipt.outcome else {
            panic!("{receipt:?}");
        };
        assert_eq!(events[0].name.as_str(), name);
        assert_eq!(receipt.fee_paid == FEE, name != "shield");
        let [alice, bob] = [ALICE, BOB].map(|seed| chain.wallet(seed).balance());
        assert_eq!(
            [chain.pool().balance, alice, bob],
            tokens.map(Amount::from_tokens)
        );
        history.push(transaction);
    }
    let address = address(2);
    let account: AccountState = Chain::after(&history)
        .read(&StateKey::Account { address })
        .unwrap();
    assert_eq!(account.balance, Amount::from_tokens(10));
}

#[test]
fn note_is_spent_once_within_a_block_and_across_blocks() {
    let Samples {
        shield,
        transfer,
        rival,
        ..
    } = &*SAMPLES;
    assert_eq!(validate(&[shield], &[rival]), Ok(()));
    assert_eq!(
        skip_reason(&mut Chain::after(&[shield]), &[transfer, rival]),
        "note_spent"
    );
    assert_eq!(
        skip_reason(&mut Chain::after(&[shield, transfer]), &[rival]),
        "note_spent"
    );
    // The same nullifier in the other position, and as another number of the same residue class.
    let swapped = changed(rival, RIVAL_KEY, |_, action| action.nullifiers.reverse());
    let aliased = changed(rival, RIVAL_KEY, |_, action| {
        let number = num_bigint::BigUint::from_bytes_le(action.nullifiers[0].as_bytes());
        let alias = number + FIELD_ORDER.parse::<num_bigint::BigUint>().unwrap();
        action.nullifiers[0] = FieldElement::new(alias.to_bytes_le().try_into().unwrap());
    });
    let twice = changed(rival, RIVAL_KEY, |_, action| {
        action.nullifiers[0] = action.nullifiers[1];
    });
    let mut chain = Chain::after(&[shield, transfer]);
    assert_eq!(skip_reason(&mut chain, &[&swapped]), "note_spent");
    assert_eq!(skip_reason(&mut chain, &[&aliased]), "invalid_proof");
    assert_eq!(skip_reason(&mut chain, &[&twice]), "duplicate_nullifier");
}

#[test]
fn root_is_known_from_the_next_block_on_and_never_expires() {
    let Samples {
        shield, transfer, ..
    } = &*SAMPLES;
    assert_eq!(
        skip_reason(&mut Chain::new(), &[shield, transfer]),
        "unknown_root"
    );
    let mut chain = Chain::after(&[shield]);
    let other = changed(transfer, RIVAL_KEY, |_, action| {
        action.nullifiers = [1, 2].map(|byte| FieldElement::new([byte; 32]));
    });
    chain.commit(&[&other]);
    assert_ne!(
        chain.pool().root,
        transfer.body.shielded_action().unwrap().root
    );
    chain.commit(&[transfer]);
}

#[test]
fn transaction_that_breaks_a_rule_is_invalid_and_changes_nothing() {
    let Samples {
        shield, transfer, ..
    } = &*SAMPLES;
    let with = |change: fn(&mut TransactionBody, &mut ShieldedAction)| {
        changed(transfer, TRANSFER_KEY, change)
    };
    for (transaction, reason) in [
        (
            with(|_, action| action.statement = StatementId::new(2)),
            "wrong_statement",
        ),
        (with(|_, action| action.deposit = FEE), "wrong_deposit"),
        (with(|body, _| body.valid_until = Height::FIRST), "expired"),
        (
            with(|body, _| body.compute_max = Compute::new(body.compute_max.get() - 1)),
            "too_little_compute",
        ),
        (
            with(|body, _| body.fee_max = Amount::new(1_000)),
            "fee_too_low",
        ),
        (
            with(|body, _| body.fee_max = Amount::from_tokens(101)),
            "shielded_pool_balance_too_low",
        ),
        (
            with(|_, action| {
                action.kind = ShieldedKind::Unshield {
                    to: address(2),
                    amount: Amount::MAX,
                }
            }),
            "shielded_pool_balance_too_low",
        ),
        (
            with(|_, action| action.outputs[1].commitment = FieldElement::new([255; 32])),
            "invalid_proof",
        ),
        (
            with(|body, _| {
                body.actions
                    .push(Action::Notarize { digest: Hash::ZERO })
                    .unwrap();
            }),
            "proof_not_alone",
        ),
    ] {
        let mut chain = Chain::after(&[shield]);
        let empty = chain.propose(&[]).id;
        assert_eq!(skip_reason(&mut chain, &[&transaction]), reason);
        assert_eq!(chain.propose(&[&transaction]).id, empty);
    }
}

#[test]
fn block_with_a_proof_for_other_public_inputs_is_invalid() {
    let Samples {
        shield,
        transfer,
        unshield,
        ..
    } = &*SAMPLES;
    let with = |change: fn(&mut TransactionBody, &mut ShieldedAction)| {
        changed(unshield, UNSHIELD_KEY, change)
    };
    for forged in [
        // A thief replaces the recipient, and must sign with another key.
        changed(unshield, RIVAL_KEY, |_, action| {
            action.kind = ShieldedKind::Unshield {
                to: address(3),
                amount: Amount::from_tokens(10),
            };
        }),
        with(|_, action| {
            action.kind = ShieldedKind::Unshield {
                to: address(2),
                amount: Amount::from_tokens(11),
            };
        }),
        with(|body, _| body.fee_max = Amount::from_tokens(2)),
        with(|_, action| action.kind = ShieldedKind::Transfer),
        with(|_, action| action.nullifiers[1] = FieldElement::new([1; 32])),
        with(|_, action| action.outputs[0].commitment = FieldElement::new([1; 32])),
        with(|_, action| action.root = SAMPLES.transfer.body.shielded_action().unwrap().root),
        with(|_, action| action.proof = Groth16Proof::new([0; 128])),
    ] {
        assert_eq!(
            validate(&[shield, transfer], &[&forged]),
            Err(InvalidBlock::ShieldedProof)
        );
    }
    let cheap = changed(shield, SHIELDER, |_, action| {
        action.kind = ShieldedKind::Shield {
            amount: Amount::from_tokens(99),
        };
    });
    assert_eq!(validate(&[], &[&cheap]), Err(InvalidBlock::ShieldedProof));
    // A single forged proof invalidates the batch.
    let copy = changed(transfer, RIVAL_KEY, |_, action| {
        action.nullifiers = [1, 2].map(|byte| FieldElement::new([byte; 32]));
    });
    assert_eq!(
        validate(&[shield], &[transfer, &copy]),
        Err(InvalidBlock::ShieldedProof)
    );
    // The signer may change what only its signature covers.
    let garbled = with(|_, action| action.outputs[0].ciphertext = NoteCiphertext::new([0; 88]));
    assert_eq!(validate(&[shield, transfer], &[&garbled]), Ok(()));
}

#[test]
fn proof_is_invalid_on_another_network() {
    let parameters = Parameters {
        block_compute_max: Compute::new(60_000_000),
        ..Parameters::default()
    };
    let [mut proposer, mut validator] = [parameters; 2].map(Chain::with_parameters);
    let replayed = changed(&SAMPLES.shield, SHIELDER, |body, _| {
        body.genesis = proposer.genesis.hash();
    });
    let block = proposer.propose(&[&replayed]).block;
    let checked = validator.ledger.process_proposal(block, &|_| false);
    assert_eq!(checked, Err(InvalidBlock::ShieldedProof.into()));
}

#[test]
fn shielding_beyond_the_balance_fails_and_records_nothing() {
    let excessive = changed(&SAMPLES.shield, SHIELDER, |_, action| {
        action.kind = ShieldedKind::Shield {
            amount: Amount::from_tokens(1_000),
        };
    });
    let mut chain = Chain::new();
    let code = ActionError::BalanceTooLow.code();
    assert_eq!(
        chain.commit(&[&excessive]).receipts[0].outcome,
        Outcome::Failed { action: 0, code }
    );
    assert_eq!(chain.pool().action_count.get(), 0);
}

#[test]
fn different_transfers_differ_only_in_random_fields() {
    let Samples {
        transfer, rival, ..
    } = &*SAMPLES;
    let other = *rival.body.shielded_action().unwrap();
    let disguised = changed(transfer, RIVAL_KEY, |_, action| {
        (action.nullifiers, action.outputs, action.proof) =
            (other.nullifiers, other.outputs, other.proof);
    });
    assert_eq!(disguised.encode(), rival.encode());
    let receipt = |transaction| {
        let receipt = Chain::after(&[&SAMPLES.shield])
            .commit(&[transaction])
            .receipts
            .remove(0);
        (receipt.fee_paid, receipt.compute_used, receipt.outcome)
    };
    assert_eq!(receipt(transfer), receipt(rival));
}
