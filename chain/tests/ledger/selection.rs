//! Selection of pending transactions: no candidate keeps a valid one out of a block that has room for it.

use pyralog_chain::fees::Usage;
use pyralog_chain::mempool::PoolTransaction;
use pyralog_chain::{Application, PendingTransactions};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_kit::scaled;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{Amount, BlockId, ByteCount, Compute, Height, Nonce};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::fixtures::{body, certify, draft, genesis, key, new_ledger, unsigned};

const SENDER_COUNT: u8 = 60;

fn network() -> Genesis {
    genesis(
        SENDER_COUNT,
        Amount::from_tokens(1_000_000),
        Parameters::default(),
    )
}

fn transfer(genesis: &Genesis, sender: u8) -> TransactionBody {
    let (to, amount) = (key(1).public_key().address(), Amount::new(1));
    let mut body = body(genesis, sender, 0, vec![Action::Transfer { to, amount }]);
    body.fee_max = Amount::from_tokens(100);
    body
}

/// Makes a transaction invalid in the first block, in one of five ways.
fn spoil(mut body: TransactionBody, way: u32) -> TransactionBody {
    match way % 5 {
        0 => body.valid_until = Height::new(0),
        1 => body.nonce = Nonce::new(9),
        2 => body.fee_max = Amount::MAX,
        3 => body.fee_max = body.tip,
        _ => body.compute_max = Compute::new(u64::MAX),
    }
    body
}

fn first_block(genesis: &Genesis, bodies: impl Iterator<Item = TransactionBody>) -> CommitBatch {
    let pool: Vec<_> = bodies
        .map(unsigned)
        .map(PoolTransaction::from_block)
        .collect();
    let mut pending: PendingTransactions = pool.iter().collect();
    let (mut ledger, _) = new_ledger(genesis, ByteCount::new(1 << 30));
    let draft = draft(genesis, BlockId::ZERO, Height::new(0));
    let id = ledger
        .prepare_proposal(&BlockId::ZERO, draft, &mut pending)
        .unwrap()
        .id;
    ledger
        .finalize_block(&id, certify(genesis, Height::FIRST, id))
        .unwrap()
}

#[test]
fn valid_transaction_is_found_behind_any_number_of_invalid_ones() {
    let genesis = network();
    let (filler, valid) = (transfer(&genesis, 1), transfer(&genesis, 2));
    let fillers = (0..25_000).map(|way| spoil(filler.clone(), way));
    let batch = first_block(&genesis, fillers.chain([valid.clone()]));
    assert_eq!(*batch.block.transactions, [unsigned(valid)]);
}

#[test]
fn block_has_each_valid_transaction_that_fits_into_its_rest() {
    let genesis = network();
    let capacity = Usage::block_capacity(genesis.parameters());
    let mut waiting_count = 0;
    for seed in 0..scaled(10, 200) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut draw = |sender| {
            let mut body = transfer(&genesis, sender);
            // All senders but the first fail in their first put, because the namespace has an owner then.
            for _ in 0..rng.next_u32() % 4 {
                let (key, value) = (
                    Bytes::new(vec![1]).unwrap(),
                    Bytes::new(vec![0; 40_000]).unwrap(),
                );
                body.actions
                    .push(Action::Put {
                        namespace: "one".parse().unwrap(),
                        key,
                        value,
                    })
                    .unwrap();
            }
            body.compute_max = Compute::new(capacity.compute.get() >> (rng.next_u32() % 12));
            let is_valid = rng.next_u32() % 3 > 0;
            (
                if is_valid {
                    body
                } else {
                    spoil(body, rng.next_u32())
                },
                is_valid,
            )
        };
        let pending: Vec<_> = (1..=SENDER_COUNT).map(&mut draw).collect();
        let batch = first_block(&genesis, pending.iter().map(|(body, _)| body.clone()));

        let mut included = batch
            .block
            .transactions
            .iter()
            .zip(&batch.receipts)
            .peekable();
        let mut used = Usage::default();
        for (body, is_valid) in pending {
            let (transaction, left) = (unsigned(body), capacity.minus(used));
            let bytes = transaction.encoded_bytes();
            let fits = bytes <= left.bytes && transaction.body.compute_max <= left.compute;
            let found = included.next_if(|(one, _)| **one == transaction);
            assert_eq!(found.is_some(), is_valid && fits, "seed {seed}");
            waiting_count += usize::from(is_valid && !fits);
            if let Some((_, receipt)) = found {
                used = used.plus(bytes, receipt.compute_used);
            }
        }
    }
    assert!(waiting_count > 0, "no block was full");
}
