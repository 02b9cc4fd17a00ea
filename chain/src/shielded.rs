//! Shielded pool: notes whose owners and amounts are hidden.
//!
//! ```text
//! mempool: proof in a batch, check_state ─▶ block: check, apply ─▶ end of block: update_note_tree
//! ```
//!
//! Invariants:
//! - a nullifier is recorded at most once, so no note is spent twice;
//! - the balance of the pool is what was shielded, minus what was unshielded or paid as fees and deposits, and
//!   is never negative. Forged proofs can steal from the pool, but cannot raise the supply;
//! - a transaction that breaks a rule of this module is invalid, not failed: its sender may have
//!   no account to charge.
//!
//! Execution does not verify proofs, as it does not verify signatures. The mempool verifies them,
//! and the ledger verifies those of a block that the mempool has not seen.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::zk::{
    CompactAction, FieldElement, ShieldedAction, ShieldedKind, StatementId,
};
use pyralog_primitives::{Amount, Hash, Height, LeafCount, LeafIndex};
use pyralog_zk::groth16::{decode_field, encode_field};
use pyralog_zk::transfer::{self, Frontier, NOTE_COUNT_MAX, TREE_DEPTH, TreeHasher, empty_root};
use serde::{Deserialize, Serialize};

use crate::fees::expect_within_supply;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;
use crate::statements::StatementRegistry;

/// State of the shielded pool. It is not stored before the first action.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct ShieldedPool {
    /// Sum of all unspent notes.
    pub balance: Amount,
    /// Number of actions; each has added two notes.
    pub action_count: LeafCount,
    /// Head of the hash chain over all actions, with which a wallet checks what it has downloaded.
    pub actions_hash: Hash,
    /// Number of notes in the tree. Within a block, it lags behind the actions.
    pub note_count: LeafCount,
    /// Root of the note tree.
    pub root: FieldElement,
    /// Roots of the perfect subtrees that cover the notes, the largest first.
    pub frontier: List<FieldElement, TREE_DEPTH>,
}

impl Default for ShieldedPool {
    fn default() -> Self {
        Self {
            balance: Amount::ZERO,
            action_count: LeafCount::new(0),
            actions_hash: Hash::ZERO,
            note_count: LeafCount::new(0),
            root: encode_field(empty_root()),
            frontier: List::default(),
        }
    }
}

impl Canonical for ShieldedPool {
    const ENCODED_BYTES_MAX: usize =
        16 + 8 + Hash::BYTES + 8 + 4 + (1 + TREE_DEPTH) * FieldElement::BYTES;
}

/// Reason why a shielded transaction is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidShielded {
    /// No statement of the transfer circuit is registered.
    #[error("this network has no shielded pool; governance must register a key for it")]
    NoPool,
    /// The proof is for another statement than that of the pool.
    #[error("the proof is for statement {found}, but the shielded pool uses statement {expected}")]
    WrongStatement {
        /// Statement of the pool.
        expected: StatementId,
        /// Statement in the action.
        found: StatementId,
    },
    /// The deposit is not that of the network.
    #[error("wrong deposit: this network requires {expected} tokens")]
    WrongDeposit {
        /// Deposit of a shielded action.
        expected: Amount,
    },
    /// The note tree never had this root at the end of a block.
    #[error("unknown root: the note tree of this chain never had it")]
    UnknownRoot,
    /// Both nullifiers are equal.
    #[error("duplicate nullifier: the transaction spends one note twice")]
    DuplicateNullifier,
    /// A nullifier is already on the chain.
    #[error("a note of the transaction is already spent")]
    NoteSpent,
    /// More would leave the pool than it holds. With a valid proof, the key of the pool is compromised.
    #[error("the transaction takes more from the shielded pool than the pool holds")]
    PoolBalanceTooLow,
    /// The note tree has no room for two more notes.
    #[error("the note tree is full")]
    TreeFull,
    /// The proof or one of its public inputs is invalid.
    #[error("invalid proof for this transaction on this network")]
    InvalidProof,
}

impl InvalidShielded {
    /// Returns the machine-readable reason. It never changes its meaning.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::NoPool => "no_shielded_pool",
            Self::WrongStatement { .. } => "wrong_statement",
            Self::WrongDeposit { .. } => "wrong_deposit",
            Self::UnknownRoot => "unknown_root",
            Self::DuplicateNullifier => "duplicate_nullifier",
            Self::NoteSpent => "note_spent",
            Self::PoolBalanceTooLow => "shielded_pool_balance_too_low",
            Self::TreeFull => "note_tree_full",
            Self::InvalidProof => "invalid_proof",
        }
    }
}

/// Result of a check that reads the state.
pub(crate) type Checked<E> = Result<Result<(), InvalidShielded>, E>;

/// Reports whether the proofs of shielded transactions are valid. Verifies them in batches.
pub(crate) fn are_proofs_valid(
    statements: &StatementRegistry,
    bodies: &[&TransactionBody],
) -> bool {
    let statement = |body: &TransactionBody| body.shielded_action().map(|action| action.statement);
    let mut runs = bodies.chunk_by(|one, other| statement(one) == statement(other));
    runs.all(|run| {
        let key = statement(run[0]).and_then(|id| statements.key(id));
        key.is_some_and(|key| transfer::are_proofs_valid(key, run))
    })
}

/// Runs the checks that need neither the state nor the proof.
pub(crate) fn check_stateless(
    action: &ShieldedAction,
    statements: &StatementRegistry,
    deposit: Amount,
) -> Result<(), InvalidShielded> {
    let expected = statements.shielded_statement();
    let (expected, found) = (expected.ok_or(InvalidShielded::NoPool)?, action.statement);
    if found != expected {
        return Err(InvalidShielded::WrongStatement { expected, found });
    }
    if action.deposit != deposit {
        return Err(InvalidShielded::WrongDeposit { expected: deposit });
    }
    if action.nullifiers[0] == action.nullifiers[1] {
        return Err(InvalidShielded::DuplicateNullifier);
    }
    let commitments = action.outputs.map(|output| output.commitment);
    let mut elements = action.nullifiers.into_iter().chain(commitments);
    if elements.any(|element| decode_field(element).is_err()) {
        return Err(InvalidShielded::InvalidProof);
    }
    Ok(())
}

/// Checks the root, the nullifiers, and the capacity and balance of the pool.
pub(crate) fn check_state<E>(
    action: &ShieldedAction,
    fee_max: Amount,
    pool: &ShieldedPool,
    contains: impl Fn(&StateKey) -> Result<bool, E>,
) -> Checked<E> {
    let root = action.root;
    if root != encode_field(empty_root()) && !contains(&StateKey::NoteRoot { root })? {
        return Ok(Err(InvalidShielded::UnknownRoot));
    }
    for nullifier in action.nullifiers {
        if contains(&StateKey::Nullifier { nullifier })? {
            return Ok(Err(InvalidShielded::NoteSpent));
        }
    }
    Ok(if 2 * pool.action_count.get() >= NOTE_COUNT_MAX.get() {
        Err(InvalidShielded::TreeFull)
    } else if action
        .value_out(fee_max)
        .is_none_or(|amount| amount > pool.balance)
    {
        Err(InvalidShielded::PoolBalanceTooLow)
    } else {
        Ok(())
    })
}

/// Checks everything but the proof.
pub(crate) fn check<R: StateReader>(
    state: &Overlay<R>,
    rules: &Rules,
    action: &ShieldedAction,
    fee_max: Amount,
) -> Checked<StateError<R::Error>> {
    let deposit = rules.config.shielded_deposit();
    if let Err(invalid) = check_stateless(action, &rules.statements, deposit) {
        return Ok(Err(invalid));
    }
    check_state(action, fee_max, &read_pool(state)?, |key| {
        Ok(state.get(key)?.is_some())
    })
}

/// Records a checked action and changes the balance of the pool. The caller changes the accounts.
/// Returns the index of the action.
pub(crate) fn apply<R: StateReader>(
    state: &mut Overlay<R>,
    height: Height,
    action: &ShieldedAction,
    fee_max: Amount,
) -> Result<LeafIndex, StateError<R::Error>> {
    let mut pool = read_pool(state)?;
    if let ShieldedKind::Shield { amount } = action.kind {
        pool.balance = expect_within_supply(pool.balance.checked_add(amount));
    }
    let balance = action
        .value_out(fee_max)
        .and_then(|amount| pool.balance.checked_sub(amount));
    pool.balance = balance.expect("the check has compared it with the balance");
    let index = LeafIndex::new(pool.action_count.get());
    pool.action_count = LeafCount::new(index.get() + 1);
    for nullifier in action.nullifiers {
        state.put(StateKey::Nullifier { nullifier }, &height);
    }
    let compact = CompactAction {
        height,
        nullifiers: action.nullifiers,
        outputs: action.outputs,
    };
    state.put(StateKey::ShieldedAction { index }, &compact);
    pool.actions_hash = compact.chain_hash(pool.actions_hash);
    state.put(StateKey::ShieldedPool, &pool);
    Ok(index)
}

/// Appends the notes of a block to the tree, and records the new root.
pub(crate) fn update_note_tree<R: StateReader>(
    state: &mut Overlay<R>,
    height: Height,
) -> Result<(), StateError<R::Error>> {
    if !state.is_written(&StateKey::ShieldedPool) {
        return Ok(());
    }
    let mut pool = read_pool(state)?;
    let peaks = pool.frontier.iter().map(|peak| decode_field(*peak).ok());
    let peaks: Option<Vec<_>> = peaks.collect();
    let frontier = peaks.and_then(|peaks| Frontier::new(pool.note_count, peaks));
    let key = StateKey::ShieldedPool;
    let mut frontier = frontier.ok_or(StateError::Corrupt { key })?;
    let mut hasher = TreeHasher::default();
    for index in (pool.note_count.get() / 2..pool.action_count.get()).map(LeafIndex::new) {
        let action: CompactAction = state.require(StateKey::ShieldedAction { index })?;
        for output in action.outputs {
            let leaf = decode_field(output.commitment).expect("this block has checked it");
            frontier.append(leaf, &mut hasher, drop);
        }
    }
    let root = encode_field(frontier.root(&mut hasher, drop));
    let peaks = frontier.peaks().iter().copied().map(encode_field).collect();
    pool.frontier = List::new(peaks).expect("a level has at most one peak");
    (pool.note_count, pool.root) = (frontier.count(), root);
    state.put(StateKey::ShieldedPool, &pool);
    state.put(StateKey::NoteRoot { root }, &height);
    Ok(())
}

fn read_pool<R: StateReader>(state: &Overlay<R>) -> Result<ShieldedPool, StateError<R::Error>> {
    Ok(state.read(&StateKey::ShieldedPool)?.unwrap_or_default())
}
