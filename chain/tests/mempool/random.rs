//! Random operations on the pool and a slow reference model, compared after each one.

use std::collections::BTreeMap;
use std::ops::Range;

use pyralog_chain::mempool::{
    AdmissionResult, Included, Limits, Mempool, PoolTransaction, RemovalReason, RemovedTransaction,
    Status,
};
use pyralog_primitives::state::AccountState;
use pyralog_primitives::{Address, Amount, ByteCount, Height, Nonce, TimestampMs, TransactionId};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::fixtures::{
    MemoryAccounts, ReadError, SMALL_POOL_BYTES, TransactionDraft, address, draft, dump, included,
    rules, tip, transfer,
};
use crate::model::{Model, ModelResult};

const SENDER_COUNT: u64 = 14;
const SEED_COUNT: u64 = 20;
const STEP_COUNT: usize = 5_100;

#[test]
fn pool_matches_model() {
    compare_with_model(0..SEED_COUNT / 2);
}

#[test]
fn pool_matches_model_with_more_seeds() {
    compare_with_model(SEED_COUNT / 2..SEED_COUNT);
}

fn compare_with_model(seeds: Range<u64>) {
    let mut seen = EventCounts::default();
    for seed in seeds {
        let mut run = Run::new(seed);
        for step in 0..STEP_COUNT {
            run.step(&mut seen);
            run.compare(&format!("seed {seed}, step {step}"));
        }
    }
    seen.check();
}

/// Counts of each event, to detect a test that exercises nothing.
#[derive(Debug, Default)]
struct EventCounts(BTreeMap<&'static str, usize>);

impl EventCounts {
    fn count(&mut self, what: &'static str) {
        *self.0.entry(what).or_default() += 1;
    }

    fn count_removed(&mut self, left: &[RemovedTransaction]) {
        for left in left {
            self.count(match &left.reason {
                RemovalReason::Evicted { reason } => reason.reason(),
                RemovalReason::Replaced { .. } => "replaced",
                RemovalReason::Expired { .. } => "gone: expired",
                RemovalReason::Included { .. } => "included",
            });
        }
    }

    fn check(&self) {
        for what in [
            "admitted",
            "known",
            "replaced",
            "included",
            "gone: expired",
            "pool_full",
            "gaps_full",
            "sender_limit",
            "balance_too_low",
            "nonce_too_low",
            "reorg",
            "unreadable",
            "given back: admitted",
            "given back: rejected",
            "rejected: pool_full",
            "rejected: balance_too_low",
            "rejected: nonce_too_low",
            "rejected: nonce_too_high",
            "rejected: expired",
            "rejected: valid_too_long",
            "rejected: replacement_underpriced",
            "rejected: sender_limit",
        ] {
            let times = self.0.get(what).copied().unwrap_or_default();
            let least = if what == "unreadable" { 5 } else { 20 };
            assert!(times >= least, "{what} happened {times} times: {self:?}");
        }
    }
}

struct Block {
    height: u64,
    /// Accounts before the block.
    accounts: BTreeMap<Address, AccountState>,
    transactions: Vec<PoolTransaction>,
}

struct Run {
    rng: ChaCha8Rng,
    pool: Mempool,
    model: Model,
    ledger: MemoryAccounts,
    now: u64,
    blocks: Vec<Block>,
    sent: Vec<PoolTransaction>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let limits = Limits {
            bytes_max: SMALL_POOL_BYTES,
            gapped_bytes_max: ByteCount::new(20_000 + rng.next_u64() % 200_000),
            sender_count_max: [4, 16, 65][usize::try_from(seed % 3).unwrap()],
        };
        let (height, base_fee) = (Height::new(10), Amount::new(100));
        let mut ledger = MemoryAccounts::default();
        for number in 0..SENDER_COUNT {
            ledger.set(number, random_balance(&mut rng), rng.next_u64() % 3);
        }
        Self {
            rng,
            pool: Mempool::new(rules(), limits, height, base_fee).unwrap(),
            model: Model::new(limits, height, base_fee),
            ledger,
            now: 1_000,
            blocks: Vec::new(),
            sent: Vec::new(),
        }
    }

    fn random_below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn one_in(&mut self, times: u64) -> bool {
        self.random_below(times) == 0
    }

    fn step(&mut self, seen: &mut EventCounts) {
        let slow = self.one_in(50);
        self.now += self.rng.next_u64() % if slow { 40 * 60_000 } else { 100 };
        match self.random_below(100) {
            0..85 => self.submit(seen),
            85..97 => self.apply_block(seen),
            97..99 => self.apply_reorg(seen),
            // Formatting the whole pool is slow.
            _ if self.one_in(10) => self.check_read_error(seen),
            _ => {}
        }
    }

    fn submit(&mut self, seen: &mut EventCounts) {
        let checked = if !self.sent.is_empty() && self.one_in(10) {
            let index = usize::try_from(self.rng.next_u64()).unwrap() % self.sent.len();
            self.sent[index].clone()
        } else {
            self.random_draft().pool_transaction()
        };
        self.sent.push(checked.clone());
        if self.sent.len() > 300 {
            self.sent.remove(0);
        }
        let now = TimestampMs::new(self.now);
        let account = self.account(checked.sender());
        let answer = self.model.admit(now, &checked, account);
        let fate = self.pool.admit(now, checked, &self.ledger).unwrap();
        match &answer {
            ModelResult::Admitted(left) => {
                seen.count("admitted");
                seen.count_removed(left);
            }
            ModelResult::Known => seen.count("known"),
            ModelResult::Rejected(rejection) => seen.count(rejection_label(rejection.reason())),
        }
        assert_eq!(to_model_result(fate), answer);
    }

    fn account(&self, sender: Address) -> AccountState {
        self.ledger
            .accounts
            .get(&sender)
            .copied()
            .unwrap_or_default()
    }

    fn random_draft(&mut self) -> TransactionDraft {
        let number = self.random_below(SENDER_COUNT);
        let account = self.account(address(number));
        let next = self.model.next_nonce(address(number), account).get();
        let nonce = match self.random_below(20) {
            0..9 => next,
            9 => next.saturating_sub(1),
            10..14 => next + 1 + self.random_below(4),
            14..16 => account.nonce.get() + self.random_below(68),
            16 => (account.nonce.get() + self.random_below(4)).saturating_sub(2),
            _ => account.nonce.get() + self.random_below(5),
        };
        // Few distinct values, so that ties occur.
        let tip = u128::from(self.random_below(12)) * 1_000;
        let mut one = draft(number, nonce).tip(tip);
        one = match self.random_below(30) {
            0 => {
                let bytes = 5_000 + usize::try_from(self.random_below(40_000)).unwrap();
                one.bytes(bytes)
            }
            1..4 => {
                let count = 1 + self.random_below(10);
                one.actions((0..count).map(|_| transfer(7)).collect())
            }
            4..6 => one.actions(vec![transfer(u128::from(self.rng.next_u64() >> 20))]),
            6 => one.actions(vec![transfer(u128::MAX), transfer(u128::MAX)]),
            _ => one,
        };
        one = one.compute(
            [2_000, 10_000, 10_000, 30_000][usize::try_from(self.random_below(4)).unwrap()],
        );
        one = one.base_fee_limit(60 + u128::from(self.random_below(120)));
        let height = self.model.height.get();
        let last = match self.random_below(30) {
            0 => height,
            1 => height + 1_001 + self.random_below(2),
            2..20 => height + 1 + self.random_below(40),
            _ => height + 900,
        };
        one.valid_until(last)
    }

    fn apply_block(&mut self, seen: &mut EventCounts) {
        let count = 2 + usize::try_from(self.random_below(12)).unwrap();
        let base_fee = self.model.base_fee;
        let chosen: Vec<PoolTransaction> = self
            .pool
            .candidates(base_fee)
            .take(count)
            .cloned()
            .collect();
        let height = self.model.height.get() + 1;
        let before = self.ledger.accounts.clone();
        let mut transactions = Vec::new();
        for checked in chosen {
            // Another proposer may have received a different transaction with this nonce.
            let checked = if self.one_in(12) {
                conflicting_transaction(&checked)
            } else {
                checked
            };
            if self.one_in(40) {
                break;
            }
            transactions.push(checked);
        }
        if self.one_in(3) {
            transactions.truncate(1);
        }
        self.execute(&transactions);
        let all = included_at(&transactions, height);
        let next = self.random_base_fee();
        self.blocks.push(Block {
            height,
            accounts: before.clone(),
            transactions,
        });
        let touched = self.changed_accounts(&before);
        let now = TimestampMs::new(self.now);
        let tip = tip(height, next, &all, &touched);
        let expected = self.model.on_block(now, &tip, &self.ledger.accounts);
        let left = self.pool.on_block(now, &tip, &self.ledger).unwrap();
        seen.count_removed(&left);
        assert_eq!(left, expected);
    }

    /// Applies the transactions of a block to the accounts. Sometimes another account
    /// changes too, and rarely an account's nonce advances past pending transactions
    /// without a transaction.
    fn execute(&mut self, transactions: &[PoolTransaction]) {
        for checked in transactions {
            let account = self.ledger.accounts.entry(checked.sender()).or_default();
            account.nonce = account.nonce.max(Nonce::new(checked.nonce().get() + 1));
            let paid = checked.spends().unwrap().get() / 2;
            account.balance = Amount::new(account.balance.get().saturating_sub(paid));
        }
        if self.one_in(3) {
            let (number, balance) = (
                self.random_below(SENDER_COUNT),
                random_balance(&mut self.rng),
            );
            let skipped = u64::from(self.one_in(5));
            let nonce = self.account(address(number)).nonce.get();
            self.ledger.set(number, balance, nonce + skipped);
        }
    }

    fn random_base_fee(&mut self) -> Amount {
        let now = u128::from(self.random_below(60));
        Amount::new(
            (self.model.base_fee.get() + now)
                .saturating_sub(30)
                .clamp(60, 180),
        )
    }

    fn changed_accounts(&self, before: &BTreeMap<Address, AccountState>) -> Vec<Address> {
        let accounts = &self.ledger.accounts;
        let changed = |address: &&Address| before.get(address) != accounts.get(address);
        accounts.keys().filter(changed).copied().collect()
    }

    fn apply_reorg(&mut self, seen: &mut EventCounts) {
        if self.blocks.len() < 4 {
            return;
        }
        seen.count("reorg");
        let before = self.ledger.accounts.clone();
        let depth = 1 + usize::try_from(self.random_below(3)).unwrap();
        let gone = self.blocks.split_off(self.blocks.len() - depth);
        self.ledger.accounts = gone[0].accounts.clone();
        let given_back: Vec<PoolTransaction> = gone
            .iter()
            .flat_map(|block| &block.transactions)
            .cloned()
            .collect();
        // The new branch has one block, with some of the same transactions.
        let height = gone[0].height;
        let kept = given_back.len() / (2 + usize::try_from(self.random_below(4)).unwrap());
        let kept: Vec<PoolTransaction> = given_back[..kept].to_vec();
        self.execute(&kept);
        let all = included_at(&kept, height);
        let next = self.random_base_fee();
        let touched = {
            let mut changed_accounts = self.changed_accounts(&before);
            changed_accounts.extend(given_back.iter().map(PoolTransaction::sender));
            changed_accounts
        };
        let now = TimestampMs::new(self.now);
        let tip = tip(height, next, &all, &touched);
        let accounts = &self.ledger.accounts;
        let (left, answers) = self.model.on_reorg(now, &tip, &given_back, accounts);
        let done = self
            .pool
            .on_reorg(now, &tip, given_back, &self.ledger)
            .unwrap();
        assert_eq!(done.removed, left);
        let fates = done
            .readmissions
            .into_iter()
            .map(|(_, fate)| to_model_result(fate));
        let fates: Vec<ModelResult> = fates.collect();
        for fate in &fates {
            match fate {
                ModelResult::Admitted(_) => seen.count("given back: admitted"),
                ModelResult::Rejected(_) => seen.count("given back: rejected"),
                ModelResult::Known => seen.count("given back: known"),
            }
        }
        assert_eq!(fates, answers);
        self.blocks.push(Block {
            height,
            accounts: gone[0].accounts.clone(),
            transactions: kept,
        });
    }

    /// Checks that a read error is returned and changes nothing.
    fn check_read_error(&mut self, seen: &mut EventCounts) {
        let before = format!("{:?}", self.pool);
        self.ledger.fail_reads.set(true);
        let now = TimestampMs::new(self.now);
        let touched: Vec<Address> = (0..SENDER_COUNT).map(address).collect();
        let tip = tip(
            self.model.height.get() + 1,
            self.model.base_fee,
            &[],
            &touched,
        );
        if !self.model.pending.is_empty() {
            seen.count("unreadable");
            assert_eq!(self.pool.on_block(now, &tip, &self.ledger), Err(ReadError));
            let stranger = draft(500, 0).pool_transaction();
            let given_back = vec![stranger.clone()];
            let reorg = self.pool.on_reorg(now, &tip, given_back, &self.ledger);
            assert_eq!(reorg, Err(ReadError));
            assert_eq!(self.pool.admit(now, stranger, &self.ledger), Err(ReadError));
        }
        self.ledger.fail_reads.set(false);
        assert_eq!(format!("{:?}", self.pool), before);
    }

    fn compare(&mut self, step: &str) {
        let (pool, model) = (&mut self.pool, &self.model);
        assert_eq!(pool.bytes().get(), model.bytes(), "{step}");
        assert!(pool.bytes() <= SMALL_POOL_BYTES, "{step}");
        assert_eq!(pool.gapped_bytes().get(), model.gapped_bytes(), "{step}");
        assert_eq!(pool.len(), model.pending.len(), "{step}");
        let ids = |checked: &PoolTransaction| checked.id();
        let standings = model.standings();
        let expected = standings.iter().map(|(one, _)| one.transaction.id());
        let pending: Vec<TransactionId> = pool.pending().map(ids).collect();
        assert_eq!(pending, expected.collect::<Vec<_>>(), "{step}");
        for (one, standing) in standings {
            let status = pool.status(&one.transaction.id());
            assert_eq!(status, Status::Pending { standing }, "{step}");
        }
        if let Some(sent) = self.sent.get(usize::try_from(self.now % 300).unwrap()) {
            assert_eq!(pool.status(&sent.id()), model.status(sent.id()), "{step}");
        }
        let sender = address(self.now % SENDER_COUNT);
        let account = self
            .ledger
            .accounts
            .get(&sender)
            .copied()
            .unwrap_or_default();
        let next = pool.next_nonce(&sender, &self.ledger).unwrap();
        assert_eq!(next, model.next_nonce(sender, account), "{step}");
        let chosen = pool.candidates(model.base_fee).map(ids);
        let chosen: Vec<TransactionId> = chosen.collect();
        assert_eq!(chosen, model.candidates(), "{step}");
    }
}

fn random_balance(rng: &mut ChaCha8Rng) -> u128 {
    // Some balances cover a few transactions only.
    u128::from(rng.next_u64() >> 20) >> (rng.next_u64() % 24)
}

fn rejection_label(reason: &'static str) -> &'static str {
    match reason {
        "pool_full" => "rejected: pool_full",
        "balance_too_low" => "rejected: balance_too_low",
        "nonce_too_low" => "rejected: nonce_too_low",
        "nonce_too_high" => "rejected: nonce_too_high",
        "expired" => "rejected: expired",
        "valid_too_long" => "rejected: valid_too_long",
        "replacement_underpriced" => "rejected: replacement_underpriced",
        "sender_limit" => "rejected: sender_limit",
        _ => "rejected: otherwise",
    }
}

fn to_model_result(fate: AdmissionResult) -> ModelResult {
    match fate {
        AdmissionResult::Admitted(admitted) => ModelResult::Admitted(admitted.removed),
        AdmissionResult::Known => ModelResult::Known,
        AdmissionResult::Rejected(rejection) => ModelResult::Rejected(rejection),
        AdmissionResult::Unverified => panic!("the pool takes only what is checked"),
    }
}

/// Returns another transaction with the same sender and nonce.
fn conflicting_transaction(checked: &PoolTransaction) -> PoolTransaction {
    let mut transaction = checked.transaction().clone();
    transaction.body.tip = Amount::new(transaction.body.tip.get() + 1);
    transaction.body.fee_max = Amount::new(transaction.body.fee_max.get() + 1);
    PoolTransaction::from_block(transaction)
}

fn included_at(transactions: &[PoolTransaction], height: u64) -> Vec<Included> {
    let height = Height::new(height);
    transactions
        .iter()
        .map(|checked| included(checked, height))
        .collect()
}

#[test]
fn equal_inputs_give_equal_pools_on_repeat() {
    let end = |seed| {
        let mut run = Run::new(seed);
        for _ in 0..500 {
            run.step(&mut EventCounts::default());
        }
        dump(&run.pool)
    };
    assert_eq!(end(7), end(7));
    assert_ne!(end(7), end(8));
}
