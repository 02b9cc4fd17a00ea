//! Test fixtures: transactions, accounts and pools.

use std::cell::Cell;
use std::collections::BTreeMap;

use pyralog_chain::mempool::{
    Accounts, AdmissionResult, AdmissionRules, Included, Limits, Mempool, NewTip, PoolTransaction,
    Rejection, Standing, Status,
};
use pyralog_chain::shielded::ShieldedPool;
use pyralog_genesis::Parameters;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::{Bytes, List, Version};
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Address, Amount, ByteCount, Compute, Domain, GenesisHash, Height, Nonce, PublicKey, Signature,
    TimestampMs,
};

pub(crate) const NOW: TimestampMs = TimestampMs::new(1_000_000);
pub(crate) const BASE_FEE: Amount = Amount::new(100);
pub(crate) const HEIGHT: Height = Height::new(10);
/// Slightly more than the largest transaction, or some hundred small ones.
pub(crate) const SMALL_POOL_BYTES: ByteCount = ByteCount::new(300_000);

pub(crate) fn genesis() -> GenesisHash {
    GenesisHash::new(Domain::Genesis.hash(b"test"))
}

pub(crate) fn rules() -> AdmissionRules {
    AdmissionRules {
        genesis: genesis(),
        parameters: Parameters::default(),
    }
}

pub(crate) fn pool() -> Mempool {
    Mempool::new(rules(), Limits::default(), HEIGHT, BASE_FEE).unwrap()
}

pub(crate) fn small_limits() -> Limits {
    Limits {
        bytes_max: SMALL_POOL_BYTES,
        gapped_bytes_max: ByteCount::new(60_000),
        sender_count_max: 65,
    }
}

pub(crate) fn small_pool() -> Mempool {
    Mempool::new(rules(), small_limits(), HEIGHT, BASE_FEE).unwrap()
}

/// Returns the public key of a sender; these tests do not sign with it.
pub(crate) fn public_key(number: u64) -> PublicKey {
    let mut bytes = *Domain::Address.hash(&number.to_le_bytes()).as_bytes();
    bytes[31] &= 0x7f;
    PublicKey::new(bytes)
}

pub(crate) fn address(number: u64) -> Address {
    public_key(number).address()
}

/// Builder of a valid transaction.
#[derive(Clone, Debug)]
pub(crate) struct TransactionDraft {
    pub(crate) body: TransactionBody,
    pub(crate) signature: u8,
}

pub(crate) fn transfer(amount: u128) -> Action {
    Action::Transfer {
        to: address(999),
        amount: Amount::new(amount),
    }
}

/// Returns a draft of this sender with this nonce.
pub(crate) fn draft(number: u64, nonce: u64) -> TransactionDraft {
    TransactionDraft {
        body: TransactionBody {
            version: Version::V1,
            genesis: genesis(),
            sender: public_key(number),
            nonce: Nonce::new(nonce),
            valid_until: Height::new(500),
            fee_max: Amount::new(10_000_000),
            tip: Amount::new(1_000),
            compute_max: Compute::new(10_000),
            actions: List::new(vec![transfer(5)]).unwrap(),
            work: None,
        },
        signature: 0,
    }
}

impl TransactionDraft {
    pub(crate) fn tip(mut self, tip: u128) -> Self {
        self.body.tip = Amount::new(tip);
        self
    }

    pub(crate) fn fee_max(mut self, fee_max: u128) -> Self {
        self.body.fee_max = Amount::new(fee_max);
        self
    }

    pub(crate) fn compute(mut self, compute: u64) -> Self {
        self.body.compute_max = Compute::new(compute);
        self
    }

    pub(crate) fn valid_until(mut self, height: u64) -> Self {
        self.body.valid_until = Height::new(height);
        self
    }

    pub(crate) fn actions(mut self, actions: Vec<Action>) -> Self {
        self.body.actions = List::new(actions).unwrap();
        self
    }

    /// Sets the total size by adding a value.
    pub(crate) fn bytes(self, bytes: usize) -> Self {
        let put = |length: usize| {
            vec![Action::Put {
                namespace: Name::from_static("n"),
                key: Bytes::default(),
                value: Bytes::new(vec![0; length]).unwrap(),
            }]
        };
        let around = self
            .clone()
            .actions(put(0))
            .pool_transaction()
            .bytes()
            .get();
        self.actions(put(bytes - usize::try_from(around).unwrap()))
    }

    /// Sets `fee_max` so that this is the highest base fee covered.
    pub(crate) fn base_fee_limit(self, base_fee: u128) -> Self {
        let units = self.units();
        let fee_max = base_fee * units + self.body.tip.get();
        self.fee_max(fee_max)
    }

    pub(crate) fn units(&self) -> u128 {
        let checked = self.clone().pool_transaction();
        u128::from(checked.bytes().get() + self.body.compute_max.get())
    }

    pub(crate) fn signature(mut self, signature: u8) -> Self {
        self.signature = signature;
        self
    }

    pub(crate) fn transaction(self) -> Transaction {
        Transaction {
            body: self.body,
            signature: Signature::new([self.signature; Signature::BYTES]),
        }
    }

    pub(crate) fn pool_transaction(self) -> PoolTransaction {
        PoolTransaction::from_block(self.transaction())
    }
}

/// In-memory accounts with optional read errors.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryAccounts {
    pub(crate) accounts: BTreeMap<Address, AccountState>,
    pub(crate) fail_reads: Cell<bool>,
    pub(crate) reads: Cell<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadError;

impl MemoryAccounts {
    /// Returns accounts with this nonce and a high balance.
    pub(crate) fn funded(people: u64, nonce: u64) -> Self {
        let mut ledger = Self::default();
        for number in 0..people {
            ledger.set(number, 1 << 100, nonce);
        }
        ledger
    }

    pub(crate) fn set(&mut self, number: u64, balance: u128, nonce: u64) {
        let account = AccountState {
            balance: Amount::new(balance),
            nonce: Nonce::new(nonce),
        };
        self.accounts.insert(address(number), account);
    }
}

impl Accounts for MemoryAccounts {
    type Error = ReadError;

    fn account(&self, address: &Address) -> Result<AccountState, ReadError> {
        self.reads.set(self.reads.get() + 1);
        if self.fail_reads.get() {
            return Err(ReadError);
        }
        Ok(self.accounts.get(address).copied().unwrap_or_default())
    }

    fn contains(&self, _: &StateKey) -> Result<bool, ReadError> {
        Ok(false)
    }

    fn shielded_pool(&self) -> Result<ShieldedPool, ReadError> {
        Ok(ShieldedPool::default())
    }
}

/// Formats a pool without the parts that a rejection may change: the records of past transactions,
/// the handles of queues, and the lower bound of the base fee limits.
pub(crate) fn dump(pool: &Mempool) -> String {
    let all = format!("{pool:?}");
    let (before, rest) = all.split_once("past: Past {").unwrap();
    let (_, after) = rest.split_once("next_arrival:").unwrap();
    // Removing and restoring an entry may change the order of a hash table.
    let (start, rest) = before.split_once("short_ids: Lookup({").unwrap();
    let (table, middle) = rest.split_once("}), expiry:").unwrap();
    let mut entries: Vec<_> = table
        .split("ShortId(")
        .map(|entry| entry.trim_end_matches(", "))
        .collect();
    entries.sort_unstable();
    let text = format!("{start}{}{middle}{after}", entries.concat());
    let text = remove_values(&text, "QueueId(", ")");
    remove_values(&text, "covering_limit_min:", ",")
}

/// Removes each occurrence of `start`, and the text up to the next `end`.
fn remove_values(text: &str, start: &str, end: &str) -> String {
    let mut parts = text.split(start);
    let first = parts.next();
    let rest = parts.map(|part| part.split_once(end).unwrap().1);
    first.into_iter().chain(rest).collect()
}

/// Submits a transaction that must be admitted.
pub(crate) fn must_admit(
    pool: &mut Mempool,
    ledger: &MemoryAccounts,
    draft: TransactionDraft,
) -> PoolTransaction {
    let pool_transaction = draft.pool_transaction();
    let fate = pool.admit(NOW, pool_transaction.clone(), ledger).unwrap();
    assert!(matches!(fate, AdmissionResult::Admitted(_)), "{fate:?}");
    pool_transaction
}

/// Submits a transaction that must be rejected, and checks that nothing changes.
pub(crate) fn must_reject(
    pool: &mut Mempool,
    ledger: &MemoryAccounts,
    draft: TransactionDraft,
) -> Rejection {
    let before = dump(pool);
    let checked = draft.pool_transaction();
    let fate = pool.admit(NOW, checked.clone(), ledger).unwrap();
    let AdmissionResult::Rejected(rejection) = fate else {
        panic!("it was not refused: {fate:?}");
    };
    assert_eq!(dump(pool), before, "a refusal changed the pool");
    let reason = rejection.clone();
    assert_eq!(pool.status(&checked.id()), Status::Rejected { reason });
    rejection
}

pub(crate) fn standing(pool: &Mempool, checked: &PoolTransaction) -> Option<Standing> {
    match pool.status(&checked.id()) {
        Status::Pending { standing } => Some(standing),
        _ => None,
    }
}

/// Returns the transactions selected for a block, by sender and nonce.
pub(crate) fn candidates(pool: &mut Mempool, base_fee: Amount) -> Vec<PoolTransaction> {
    pool.candidates(base_fee).cloned().collect()
}

pub(crate) fn included(checked: &PoolTransaction, height: Height) -> Included {
    Included {
        id: checked.id(),
        sender: checked.sender(),
        nonce: checked.nonce(),
        height,
    }
}

pub(crate) fn tip<'a>(
    height: u64,
    base_fee: Amount,
    included: &'a [Included],
    touched: &'a [Address],
) -> NewTip<'a> {
    NewTip {
        height: Height::new(height),
        base_fee,
        included,
        touched,
    }
}
