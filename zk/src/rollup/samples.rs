//! Test fixtures: transitions, and witnesses of invalid ones.

use super::{Account, AccountTree, BatchWitness, NUMBER_LIMIT, RollupSystem, Transition};

/// Account with a balance of 100 and the nonce 7.
pub(crate) const SENDER: u32 = 0b1_0110;
/// Account with a balance of 50.
pub(crate) const RECIPIENT: u32 = 0b1000_0000_0000_0001_1001;

/// Valid transfer of 30 with a fee of 2.
pub(crate) const TRANSFER: Transition = Transition {
    from: SENDER,
    to: RECIPIENT,
    amount: 30,
    fee: 2,
    nonce: 7,
    is_signed: true,
    is_forced: false,
    has_credit: true,
};

/// Valid forced withdrawal.
pub(crate) const FORCED: Transition = Transition {
    from: SENDER,
    amount: 100,
    is_forced: true,
    ..Transition::PADDING
};

/// Valid transitions, each for the initial [`tree`].
pub(crate) const VALID: [Transition; 7] = [
    TRANSFER,
    FORCED,
    Transition::PADDING,
    Transition {
        amount: 98,
        ..TRANSFER
    },
    Transition {
        to: SENDER,
        ..TRANSFER
    },
    Transition {
        to: 0,
        has_credit: false,
        ..TRANSFER
    },
    Transition {
        to: 3,
        amount: NUMBER_LIMIT - 1,
        has_credit: true,
        ..Transition::PADDING
    },
];

pub(crate) fn tree(system: RollupSystem) -> AccountTree {
    let mut tree = AccountTree::new(system);
    tree.replace(
        SENDER,
        Account {
            balance: 100,
            nonce: 7,
        },
    );
    tree.replace(
        RECIPIENT,
        Account {
            balance: 50,
            nonce: 0,
        },
    );
    tree
}

/// Returns the witness of one transition without padding, and without checking it. An overdraft leaves a
/// balance of zero.
pub(crate) fn unchecked_witness(system: RollupSystem, transition: Transition) -> BatchWitness {
    let mut tree = tree(system);
    let old_root = tree.root();
    let get = |tree: &AccountTree, index| tree.get(pyralog_primitives::RollupAccountId::new(index));
    let mut sender = get(&tree, transition.from);
    sender.balance = sender.balance.saturating_sub(transition.debit());
    sender.nonce += u64::from(transition.is_signed);
    let debited = tree.replace(transition.from, sender);
    let mut recipient = get(&tree, transition.to);
    recipient.balance += transition.credit();
    let credited = tree.replace(transition.to, recipient);
    BatchWitness {
        old_root,
        new_root: tree.root(),
        steps: vec![(transition, [debited, credited])],
    }
}
