//! Accounts of a rollup and their sparse Merkle tree.
//!
//! A leaf is `balance u64 ‖ nonce u64 ‖ 16 zeros`, unhashed; the fixed depth separates leaves from inner
//! nodes. The tree hashes lazily, so a reader of balances never hashes.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_primitives::{Amount, Hash, Nonce, RollupAccountId};

use super::{NUMBER_LIMIT, RollupSystem, Transition};
use crate::field::{decode_field_element, encode_field_element};
use crate::poseidon::{Poseidon, Purpose};
use crate::stark::TreeDigest;

/// Leaf of the account tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Account {
    pub(crate) balance: u64,
    pub(crate) nonce: u64,
}

impl Account {
    /// Returns the balance.
    pub const fn balance(self) -> Amount {
        Amount::new(self.balance as u128)
    }

    /// Returns the nonce of the next transaction.
    pub const fn nonce(self) -> Nonce {
        Nonce::new(self.nonce)
    }

    /// Returns the sender's account after the debit of a transition.
    pub fn after_debit(self, transition: &Transition) -> Result<Self, TransitionError> {
        if transition.is_signed && transition.nonce != self.nonce {
            return Err(TransitionError::WrongNonce {
                expected: self.nonce(),
            });
        }
        let left = self.balance.checked_sub(transition.debit());
        let left = left.ok_or(TransitionError::BalanceTooLow {
            balance: self.balance(),
        })?;
        if transition.is_forced && left > 0 {
            return Err(TransitionError::PartialWithdrawal);
        }
        Ok(Self {
            balance: left,
            nonce: self.nonce + u64::from(transition.is_signed),
        })
    }

    fn leaf(self) -> Hash {
        let mut bytes = [0; Hash::BYTES];
        bytes[..8].copy_from_slice(&self.balance.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.nonce.to_le_bytes());
        Hash::new(bytes)
    }
}

/// Reason why a transition is invalid in a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransitionError {
    /// The nonce is not that of the sender.
    #[error("invalid nonce: expected {expected}")]
    WrongNonce {
        /// Nonce of the sender.
        expected: Nonce,
    },
    /// The debit exceeds the balance.
    #[error(
        "insufficient balance: the account has {balance} tokens, less than the amount plus the fee"
    )]
    BalanceTooLow {
        /// Balance of the sender.
        balance: Amount,
    },
    /// A forced withdrawal leaves a balance.
    #[error("a forced withdrawal must take the whole balance")]
    PartialWithdrawal,
    /// The recipient's balance would reach [`NUMBER_LIMIT`].
    #[error("the balance of the recipient would be too high")]
    BalanceTooHigh,
}

/// Account before an update, with its Merkle path.
#[derive(Clone, Debug)]
pub(crate) struct LeafWitness {
    pub(crate) account: Account,
    /// Siblings from the leaf up.
    pub(crate) path: Vec<Hash>,
}

/// Witness of a batch.
#[derive(Clone, Debug)]
pub struct BatchWitness {
    /// Root before the batch.
    pub old_root: Hash,
    /// Root after the batch.
    pub new_root: Hash,
    /// Transitions including the padding, each with the debited and the credited leaf.
    pub(crate) steps: Vec<(Transition, [LeafWitness; 2])>,
}

impl BatchWitness {
    /// Returns the transitions, including the padding.
    pub(crate) fn transitions(&self) -> Vec<Transition> {
        self.steps
            .iter()
            .map(|(transition, _)| *transition)
            .collect()
    }
}

/// Accounts of a rollup.
#[derive(Clone, Debug)]
pub struct AccountTree {
    system: RollupSystem,
    accounts: BTreeMap<u32, Account>,
    /// Accounts that have changed since the nodes were hashed.
    dirty: BTreeSet<u32>,
    /// Previous values of the changed accounts, during [`Self::speculate`].
    undo_log: Option<Vec<(u32, Account)>>,
    /// Levels from the leaves to the root.
    levels: Vec<Level>,
}

#[derive(Clone, Debug)]
struct Level {
    /// Root of an empty subtree.
    empty: Hash,
    nodes: BTreeMap<u32, Hash>,
}

impl Level {
    fn get(&self, index: u32) -> Hash {
        self.nodes.get(&index).copied().unwrap_or(self.empty)
    }
}

impl AccountTree {
    /// Creates a tree in which all accounts are empty.
    pub fn new(system: RollupSystem) -> Self {
        let mut hasher = NodeHasher::new(system);
        let empties =
            std::iter::successors(Some(Hash::ZERO), |below| Some(hasher.parent([*below; 2])));
        let levels = empties.take(system.tree_depth() + 1);
        Self {
            system,
            accounts: BTreeMap::new(),
            dirty: BTreeSet::new(),
            undo_log: None,
            levels: levels
                .map(|empty| Level {
                    empty,
                    nodes: BTreeMap::new(),
                })
                .collect(),
        }
    }

    /// Returns an account.
    pub fn get(&self, id: RollupAccountId) -> Account {
        self.account(id.get())
    }

    /// Applies a transition. Changes nothing if it is invalid.
    pub fn apply(&mut self, transition: &Transition) -> Result<(), TransitionError> {
        let [sender, recipient] = self.accounts_after(transition)?;
        self.set(transition.from, sender);
        self.set(transition.to, recipient);
        Ok(())
    }

    /// Returns the root.
    pub fn root(&mut self) -> Hash {
        if !self.dirty.is_empty() {
            self.rehash();
        }
        self.levels[self.system.tree_depth()].get(0)
    }

    /// Runs a function, and then reverts its changes.
    pub fn speculate<T>(&mut self, run: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.undo_log.replace(Vec::new());
        let result = run(self);
        for (index, account) in self.undo_log.take().into_iter().flatten().rev() {
            self.set(index, account);
        }
        self.undo_log = outer;
        result
    }

    /// Returns the witness of a batch, without applying it.
    ///
    /// # Panics
    ///
    /// Panics if the batch exceeds [`RollupSystem::batch_capacity`].
    pub fn witness(&mut self, transitions: &[Transition]) -> Result<BatchWitness, TransitionError> {
        let padded = self.system.pad(transitions);
        self.speculate(|tree| {
            let old_root = tree.root();
            let mut steps = Vec::with_capacity(padded.len());
            for transition in &padded {
                let [sender, recipient] = tree.accounts_after(transition)?;
                let leaves = [(transition.from, sender), (transition.to, recipient)];
                steps.push((
                    *transition,
                    leaves.map(|(index, after)| tree.replace(index, after)),
                ));
            }
            Ok(BatchWitness {
                old_root,
                new_root: tree.root(),
                steps,
            })
        })
    }

    fn account(&self, index: u32) -> Account {
        self.accounts.get(&index).copied().unwrap_or_default()
    }

    /// Returns the sender after the debit, and the recipient after the credit.
    fn accounts_after(&self, transition: &Transition) -> Result<[Account; 2], TransitionError> {
        let sender = self.account(transition.from).after_debit(transition)?;
        let mut recipient = if transition.to == transition.from {
            sender
        } else {
            self.account(transition.to)
        };
        recipient.balance += transition.credit();
        if recipient.balance >= NUMBER_LIMIT {
            return Err(TransitionError::BalanceTooHigh);
        }
        Ok([sender, recipient])
    }

    fn set(&mut self, index: u32, account: Account) {
        let before = self.account(index);
        if before != account {
            if let Some(log) = &mut self.undo_log {
                log.push((index, before));
            }
            self.accounts.insert(index, account);
            self.dirty.insert(index);
        }
    }

    /// Replaces an account. Returns the previous one with its path.
    pub(crate) fn replace(&mut self, index: u32, after: Account) -> LeafWitness {
        self.root();
        let levels = self.levels[..self.system.tree_depth()].iter().enumerate();
        let path = levels
            .map(|(height, level)| level.get((index >> height) ^ 1))
            .collect();
        let account = self.account(index);
        self.set(index, after);
        LeafWitness { account, path }
    }

    fn rehash(&mut self) {
        let mut hasher = NodeHasher::new(self.system);
        let mut changed = std::mem::take(&mut self.dirty);
        for &index in &changed {
            let leaf = self.account(index).leaf();
            self.levels[0].nodes.insert(index, leaf);
        }
        for height in 1..self.levels.len() {
            changed = changed.into_iter().map(|index| index / 2).collect();
            for &index in &changed {
                let children = [0, 1].map(|side| self.levels[height - 1].get(2 * index + side));
                self.levels[height]
                    .nodes
                    .insert(index, hasher.parent(children));
            }
        }
    }
}

enum NodeHasher {
    Poseidon(Box<Poseidon>),
    Rescue,
}

impl NodeHasher {
    fn new(system: RollupSystem) -> Self {
        match system {
            RollupSystem::Snark => Self::Poseidon(Box::new(Poseidon::new(Purpose::TreeNode))),
            RollupSystem::Stark => Self::Rescue,
        }
    }

    fn parent(&mut self, children: [Hash; 2]) -> Hash {
        const CANONICAL: &str = "leaves and hashes are field elements";
        let children = children.map(|child| *child.as_bytes());
        Hash::new(match self {
            Self::Poseidon(hasher) => {
                let children = children.map(|child| decode_field_element(child).expect(CANONICAL));
                encode_field_element(hasher.hash(&children).expect("a node has two children"))
            }
            Self::Rescue => {
                let children =
                    children.map(|child| TreeDigest::from_bytes(child).expect(CANONICAL));
                TreeDigest::parent(children).to_bytes()
            }
        })
    }
}
