//! Compares mempool admission with bare signature verification.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use ed25519_zebra::{VerificationKeyBytes, batch};
use pyralog_chain::mempool::{
    Accounts, AdmissionOutcome, AdmissionQueue, AdmissionResult, AdmissionRules, Batch, Limits,
    Mempool, PoolTransaction, Source, Submission, VerifiedBatch,
};
use pyralog_chain::shielded::ShieldedPool;
use pyralog_genesis::Parameters;
use pyralog_kit::measure::{Comparison, compare, report_cost};
use pyralog_primitives::action::Action;
use pyralog_primitives::batch::{BATCH_COUNT_MAX, KeyCache};
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Address, Amount, Compute, GenesisHash, Height, Nonce, SecretKey, Signature, TimestampMs,
};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

const SENDER_COUNT: usize = 10_000;
const SOURCE_COUNT: usize = 100;
const NOW: TimestampMs = TimestampMs::new(1_000);
const BASE_FEE: Amount = Amount::new(100);

/// Runs all benchmark rows.
pub(crate) fn measure() {
    let honest = transactions();
    let units = u32::try_from(SENDER_COUNT).expect("a small constant");
    let claim = |what, floor, goal| Comparison {
        name: what,
        reference: "bare ZIP-215 batches",
        units,
        floor,
        goal,
    };
    let accounts = FundedAccounts::of(&honest);
    let reference = || assert!(verify_signatures_only(&honest));
    let good = claim("admission, all good", Some(0.6), Some(0.9));
    compare(
        &good,
        || assert_eq!(admit(&honest, &accounts), SENDER_COUNT),
        reference,
    );

    let per_source = SENDER_COUNT / SOURCE_COUNT;
    let mut one_forger = honest.clone();
    one_forger
        .iter_mut()
        .skip(41)
        .step_by(SOURCE_COUNT)
        .for_each(forge_signature);
    let forged = claim("admission, 1 of 100 sources forges", Some(0.6), Some(0.9));
    let rest = SENDER_COUNT - per_source;
    compare(
        &forged,
        || assert_eq!(admit(&one_forger, &accounts), rest),
        reference,
    );

    let mut spread = honest.clone();
    spread
        .iter_mut()
        .step_by(per_source + 1)
        .for_each(forge_signature);
    let admitted = admit(&spread, &accounts);
    let what = format!("admission, 1 % forged, in all sources ({admitted} admitted)");
    let forged = claim(&what, None, None);
    compare(&forged, || admit(&spread, &accounts), reference);

    measure_parts(&honest, &accounts);
    measure_two_threads(&honest, &accounts);
}

/// Measures the parts of admission other than signature verification.
fn measure_parts(honest: &[Transaction], accounts: &FundedAccounts) {
    let units = u32::try_from(SENDER_COUNT).expect("a small constant");
    let pieces = || honest.chunks(BATCH_COUNT_MAX);
    report_cost("admission: offer and take batches", units, || {
        let (mut admission, pool) = new_mempool();
        for piece in pieces() {
            submit_all(&mut admission, &pool, piece);
            drop(next_batch(&mut admission, &pool));
        }
    });
    let checked = |transaction: &Transaction| PoolTransaction::from_block(transaction.clone());
    let checked: Vec<PoolTransaction> = honest.iter().map(checked).collect();
    report_cost("admission: into the pool, and freed", units, || {
        let (_, mut pool) = new_mempool();
        for one in &checked {
            let fate = pool.admit(NOW, one.clone(), accounts);
            assert!(matches!(fate, Ok(AdmissionResult::Admitted(_))));
        }
        assert_eq!(pool.len(), SENDER_COUNT);
    });
    let (_, mut pool) = new_mempool();
    for one in &checked {
        let fate = pool.admit(NOW, one.clone(), accounts);
        assert!(matches!(fate, Ok(AdmissionResult::Admitted(_))));
    }
    let chosen = u32::try_from(pool.candidates(BASE_FEE).count()).expect("it is small");
    let what = format!("mempool: order {chosen} candidates for a block");
    report_cost(&what, chosen, || pool.candidates(BASE_FEE).count());
}

fn transactions() -> Vec<Transaction> {
    let one = |index: usize| {
        let mut seed = [7; SecretKey::SEED_BYTES];
        seed[..8].copy_from_slice(&index.to_le_bytes());
        let key = SecretKey::from_seed(&seed);
        let transfer = Action::Transfer {
            to: Address::new([index.to_le_bytes()[0]; Address::BYTES]),
            amount: Amount::new(5),
        };
        let body = TransactionBody {
            version: Version::V1,
            genesis: GenesisHash::ZERO,
            sender: key.public_key(),
            nonce: Nonce::new(0),
            valid_until: Height::new(500),
            fee_max: Amount::new(10_000_000),
            // The last two digits encode the source.
            tip: Amount::new((index * 7919 % 101 * SOURCE_COUNT + index % SOURCE_COUNT) as u128),
            compute_max: Compute::new(20_000),
            actions: List::new(vec![transfer]).expect("one action"),
            work: None,
        };
        body.sign(&key).expect("its own key")
    };
    (0..SENDER_COUNT).map(one).collect()
}

fn forge_signature(transaction: &mut Transaction) {
    let mut bytes = *transaction.signature.as_bytes();
    bytes[40] ^= 1;
    transaction.signature = Signature::new(bytes);
}

/// In-memory accounts, all with sufficient balance.
struct FundedAccounts(BTreeMap<Address, AccountState>);

impl FundedAccounts {
    fn of(transactions: &[Transaction]) -> Self {
        let account = AccountState {
            balance: Amount::from_tokens(1),
            nonce: Nonce::new(0),
        };
        let address = |transaction: &Transaction| transaction.body.sender.address();
        Self(
            transactions
                .iter()
                .map(|one| (address(one), account))
                .collect(),
        )
    }
}

impl Accounts for FundedAccounts {
    type Error = Infallible;

    fn account(&self, address: &Address) -> Result<AccountState, Infallible> {
        Ok(self.0.get(address).copied().unwrap_or_default())
    }

    fn contains(&self, _: &StateKey) -> Result<bool, Infallible> {
        Ok(false)
    }

    fn shielded_pool(&self) -> Result<ShieldedPool, Infallible> {
        Ok(ShieldedPool::default())
    }
}

fn new_mempool() -> (AdmissionQueue, Mempool) {
    let rules = AdmissionRules {
        genesis: GenesisHash::ZERO,
        parameters: Parameters::default(),
    };
    let pool = Mempool::new(rules, Limits::default(), Height::new(9), BASE_FEE);
    (AdmissionQueue::new(rules), pool.expect("the defaults work"))
}

/// Only verifies signatures: no per-signature verdicts, no search for the forged
/// signature, its own cheap randomness.
fn verify_signatures_only(transactions: &[Transaction]) -> bool {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    transactions.chunks(BATCH_COUNT_MAX).all(|chunk| {
        let mut verifier = batch::Verifier::new();
        for one in chunk {
            let key = VerificationKeyBytes::from(*one.body.sender.as_bytes());
            let signature = ed25519_zebra::Signature::from_bytes(one.signature.as_bytes());
            verifier.queue((key, signature, one.body.sign_bytes().as_bytes()));
        }
        verifier.verify(&mut rng).is_ok()
    })
}

fn submit_all(admission: &mut AdmissionQueue, pool: &Mempool, transactions: &[Transaction]) {
    for transaction in transactions {
        let source = source_of(transaction);
        let offered = admission.submit(NOW, source, transaction.clone(), pool);
        assert!(matches!(offered, Submission::Queued { .. }), "{offered:?}");
    }
}

fn source_of(transaction: &Transaction) -> Source {
    let tip = transaction.body.tip.get() % SOURCE_COUNT as u128;
    Source::new(u64::try_from(tip).expect("a remainder of a hundred"))
}

fn next_batch(admission: &mut AdmissionQueue, pool: &Mempool) -> Option<Batch> {
    let batch = admission.take_batch(BATCH_COUNT_MAX, pool);
    (!batch.is_empty()).then_some(batch)
}

/// Runs transactions from submission to admission. Returns the number admitted.
fn admit(transactions: &[Transaction], accounts: &FundedAccounts) -> usize {
    let (mut admission, mut pool) = new_mempool();
    let mut admitted = 0;
    for piece in transactions.chunks(BATCH_COUNT_MAX) {
        submit_all(&mut admission, &pool, piece);
        while let Some(batch) = next_batch(&mut admission, &pool) {
            admitted += complete_batch(
                &mut admission,
                batch.verify(&mut KeyCache::default()),
                &mut pool,
                accounts,
            );
        }
    }
    admitted
}

fn complete_batch(
    admission: &mut AdmissionQueue,
    verified: VerifiedBatch,
    pool: &mut Mempool,
    accounts: &FundedAccounts,
) -> usize {
    let outcomes = admission.complete(NOW, verified, pool, accounts);
    let outcomes = outcomes.expect("memory is always read");
    let is_in =
        |outcome: &&AdmissionOutcome| matches!(outcome.result, AdmissionResult::Admitted(_));
    outcomes.iter().filter(is_in).count()
}

/// Measures wall-clock time of two verification workers while this thread submits and
/// completes batches, relative to two threads that only verify signatures. The ratio
/// is printed only, not checked: other load on the machine affects it.
fn measure_two_threads(transactions: &[Transaction], accounts: &FundedAccounts) {
    let mut ratios: Vec<f64> = (0..5)
        .map(|_| {
            let reference = wall_time(|| verify_on_two_threads(transactions));
            let own = wall_time(|| {
                assert_eq!(
                    admit_on_two_threads(transactions, accounts),
                    transactions.len()
                );
            });
            reference.as_secs_f64() / own.as_secs_f64()
        })
        .collect();
    ratios.sort_by(f64::total_cmp);
    eprintln!(
        "admission ÷ signature verification alone, two threads each, wall clock: {:.2} \
         ({:.2}–{:.2})",
        ratios[2], ratios[0], ratios[4]
    );
}

#[allow(
    clippy::disallowed_methods,
    reason = "a bench of threads goes by the wall clock"
)]
fn wall_time(work: impl FnOnce()) -> Duration {
    let start = Instant::now();
    work();
    start.elapsed()
}

fn verify_on_two_threads(transactions: &[Transaction]) {
    let (one, other) = transactions.split_at(transactions.len() / 2);
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(verify_signatures_only(one)));
        scope.spawn(|| assert!(verify_signatures_only(other)));
    });
}

fn admit_on_two_threads(transactions: &[Transaction], accounts: &FundedAccounts) -> usize {
    let (mut admission, mut pool) = new_mempool();
    let mut admitted = 0;
    std::thread::scope(|scope| {
        let (done, verified) = sync_channel::<VerifiedBatch>(16);
        let workers: Vec<_> = (0..2)
            .map(|_| {
                let (give, take) = sync_channel::<Batch>(2);
                let done = done.clone();
                scope.spawn(move || {
                    for batch in take {
                        done.send(batch.verify(&mut KeyCache::default()))
                            .expect("the main thread waits for all");
                    }
                });
                give
            })
            .collect();
        drop(done);
        let mut turn = workers.iter().cycle();
        for piece in transactions.chunks(SOURCE_COUNT * 10) {
            submit_all(&mut admission, &pool, piece);
            while let Some(batch) = next_batch(&mut admission, &pool) {
                let worker = turn.next().expect("a cycle of two has no end");
                worker.send(batch).expect("the worker waits");
            }
            for verified in verified.try_iter() {
                admitted += complete_batch(&mut admission, verified, &mut pool, accounts);
            }
        }
        drop(workers);
        for verified in verified {
            admitted += complete_batch(&mut admission, verified, &mut pool, accounts);
        }
    });
    admitted
}
