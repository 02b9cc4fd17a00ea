//! Tests of the wallet.

use std::collections::BTreeSet;

use pyralog_primitives::Amount;
use pyralog_primitives::zk::{ShieldedAction, ShieldedKind};
use pyralog_zk::transfer::{Note, Units};

use crate::notes::samples::{Wallets, to_action};
use crate::notes::*;

#[test]
fn each_wallet_finds_only_its_own_notes() {
    let mut wallets = Wallets::new(3);
    wallets.shield(0, 50);
    let transfer = wallets.build(0, &wallets.payment(1, 20, 1)).unwrap();
    wallets.scan(&transfer);
    assert_eq!(wallets.balances(), [29, 20, 0]);
    let mut payment = wallets.payment(1, 0, 2);
    payment.kind = ShieldedKind::Unshield {
        to: payment.sender.address(),
        amount: Amount::new(15),
    };
    let transfer = wallets.build(1, &payment).unwrap();
    assert_eq!(transfer.public.value_out, Units::new(17));
    wallets.scan(&transfer);
    assert_eq!(wallets.balances(), [29, 3, 0]);
}

#[test]
fn viewing_key_sees_incoming_notes() {
    let mut wallets = Wallets::new(2);
    wallets.shield(0, 50);
    let transfer = wallets.build(0, &wallets.payment(1, 20, 0)).unwrap();
    let key: IncomingViewingKey = wallets.all[1]
        .keys()
        .viewing_key()
        .to_text()
        .parse()
        .unwrap();
    let outputs = to_action(&transfer).outputs;
    let seen = outputs
        .iter()
        .filter_map(|output| decrypt_note(&key, output));
    assert_eq!(
        seen.map(|note| note.amount).collect::<Vec<_>>(),
        [Units::new(20)]
    );
}

#[test]
fn wallet_spends_at_most_its_balance_from_at_most_two_notes() {
    let mut wallets = Wallets::new(2);
    for amount in [10, 20, 30] {
        wallets.shield(0, amount);
    }
    let mut payment = wallets.payment(1, 0, 1);
    let mut error = |amount| {
        payment.amount = Amount::new(amount);
        wallets.build(0, &payment).unwrap_err()
    };
    assert_eq!(error(1 << 64), SpendError::AmountOverflow);
    let [needed, found] = [61, 60].map(Amount::new);
    assert_eq!(error(60), SpendError::InsufficientBalance { needed, found });
    let [needed, found, mergeable] = [51, 50, 49].map(Amount::new);
    assert_eq!(
        error(50),
        SpendError::FragmentedBalance {
            needed,
            found,
            mergeable
        }
    );
    // The remedy of the last error.
    let merge = wallets.build(0, &wallets.payment(0, 49, 1)).unwrap();
    wallets.scan(&merge);
    assert!(wallets.build(0, &wallets.payment(1, 50, 1)).is_ok());
}

#[test]
fn duplicated_note_counts_once() {
    let mut wallets = Wallets::new(2);
    let shield = wallets.shield(0, 5);
    wallets.scan(&shield);
    assert_eq!(wallets.balances(), [5, 0]);
    // The same holds after it is spent: the duplicate cannot be spent.
    let transfer = wallets.build(0, &wallets.payment(1, 5, 0)).unwrap();
    wallets.scan(&transfer);
    wallets.scan(&shield);
    assert_eq!(wallets.balances(), [0, 5]);
}

#[test]
fn transfers_are_indistinguishable_by_amount_sender_and_receiver() {
    let mut wallets = Wallets::new(3);
    for (to, amount) in [(0, u64::MAX), (1, 3), (0, 1 << 40)] {
        wallets.shield(to, amount);
    }
    // Two large notes to another wallet, and a small part of a small note to its sender.
    let payments = [
        (0, wallets.payment(2, u64::MAX, 1)),
        (1, wallets.payment(1, 1, 1)),
    ];
    let published = payments.map(|(from, payment)| {
        let transfers = (0..24).map(|_| to_action(&wallets.build(from, &payment).unwrap()));
        transfers.collect::<Vec<ShieldedAction>>()
    });
    let (first, mut seen) = (published[0][0], BTreeSet::new());
    for action in published.iter().flatten() {
        assert_eq!((action.root, action.kind), (first.root, first.kind));
        // No commitment, ephemeral key or ciphertext appears twice, although the payments repeat.
        for output in &action.outputs {
            let (key, ciphertext) = output.ciphertext.as_bytes().split_at(32);
            for part in [output.commitment.as_bytes(), key, ciphertext] {
                assert!(seen.insert(part));
            }
        }
    }
    // No byte of the outputs is constant in the transfers of one kind.
    for actions in &published {
        let bytes = |action: &ShieldedAction| {
            let parts = action.outputs.iter().map(|output| {
                [
                    &output.commitment.as_bytes()[..],
                    output.ciphertext.as_bytes(),
                ]
                .concat()
            });
            parts.flatten().collect::<Vec<u8>>()
        };
        let bytes: Vec<_> = actions.iter().map(bytes).collect();
        let is_constant = |index: usize| bytes.iter().all(|one| one[index] == bytes[0][index]);
        assert!(!(0..bytes[0].len()).any(is_constant));
    }
    // The nullifier of a dummy note is new each time, like that of any other note.
    let dummies: BTreeSet<_> = published[1]
        .iter()
        .map(|action| action.nullifiers[1])
        .collect();
    assert_eq!(dummies.len(), 24);
}

#[test]
fn change_appears_at_either_position() {
    let mut wallets = Wallets::new(2);
    wallets.shield(0, 10);
    let payment = wallets.payment(1, 3, 0);
    let positions: BTreeSet<usize> = (0..32)
        .map(|_| {
            let created = wallets.build(0, &payment).unwrap().secret.created;
            let is_change = |note: &Note| note.amount == Units::new(7);
            created.iter().position(is_change).unwrap()
        })
        .collect();
    assert_eq!(positions.len(), 2);
}
