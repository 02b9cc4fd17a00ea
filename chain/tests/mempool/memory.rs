//! Compares the real memory of pending transactions with the counted memory.

#![allow(
    unsafe_code,
    reason = "an allocator is unsafe by its signature; this one only counts"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use pyralog_chain::mempool::EvictionReason;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::transaction::Transaction;

use crate::fixtures::{MemoryAccounts, NOW, TransactionDraft, draft, must_admit, pool, transfer};

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

thread_local! {
    static ALLOCATED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Returns the memory that the system allocator uses for an allocation: a header, and
/// rounding.
fn allocated_size(size: usize) -> usize {
    (size + 8).next_multiple_of(16).max(32)
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let _ = ALLOCATED_BYTES
            .try_with(|held| held.set(held.get().wrapping_add(allocated_size(layout.size()))));
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        let _ = ALLOCATED_BYTES
            .try_with(|held| held.set(held.get().wrapping_sub(allocated_size(layout.size()))));
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Returns the counted and the real memory of a pool with these transactions, decoded as
/// from the network.
fn measure_pool_memory(drafts: Vec<TransactionDraft>) -> (u64, u64) {
    let ledger = MemoryAccounts::funded(2_000, 0);
    let encoded: Vec<Vec<u8>> = drafts
        .into_iter()
        .map(|draft| draft.transaction().encode())
        .collect();
    let before = ALLOCATED_BYTES.get();
    let mut pool = pool();
    for bytes in &encoded {
        let transaction = Transaction::decode(bytes).unwrap();
        let body = transaction.body;
        drop(must_admit(
            &mut pool,
            &ledger,
            TransactionDraft { body, signature: 0 },
        ));
    }
    let held = ALLOCATED_BYTES.get().wrapping_sub(before);
    (pool.bytes().get(), held as u64)
}

fn assert_bounds(what: &str, drafts: Vec<TransactionDraft>) {
    let count = drafts.len() as u64;
    let (counted, held) = measure_pool_memory(drafts);
    assert!(
        held <= counted,
        "{what}: {} bytes held, {} counted for each",
        held / count,
        counted / count
    );
}

#[test]
fn counted_memory_is_upper_bound_of_real_memory() {
    let senders = || (0..2_000).map(|number| draft(number, 0).fee_max(1 << 50));
    assert_bounds("transfers of many", senders().collect());
    let one = |nonce: u64| draft(nonce / 65, nonce % 65);
    assert_bounds("transfers of few", (0..1_950).map(one).collect());
    let gapped = senders().map(|mut one| {
        one.body.nonce = pyralog_primitives::Nonce::new(1);
        one
    });
    assert_bounds("behind gaps", gapped.collect());
    let delete = || Action::Delete {
        namespace: Name::new("a").unwrap(),
        key: Bytes::default(),
    };
    let short = senders().map(|one| one.actions((0..64).map(|_| delete()).collect()));
    assert_bounds("many short actions", short.collect());
    let transfers = senders().map(|one| one.actions((0..33).map(|_| transfer(1)).collect()));
    assert_bounds("an action more than memory doubles by", transfers.collect());
    for bytes in [400, 600, 1_200, 2_200, 4_300, 33_000, 60_000] {
        let long = senders().take(100).map(|one| one.bytes(bytes));
        assert_bounds("values", long.collect());
    }
}

#[test]
fn shrunk_queue_releases_capacity() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(2_000, 0));
    let mut add_senders = |senders: std::ops::Range<u64>| {
        let (counted, held) = (pool.bytes().get(), ALLOCATED_BYTES.get());
        for sender in senders {
            let admit = |nonce| must_admit(&mut pool, &ledger, draft(sender, nonce)).id();
            let ids: Vec<_> = (0..65).map(admit).collect();
            for id in &ids[1..] {
                pool.evict(NOW, id, EvictionReason::NotProposed).unwrap();
            }
        }
        let held = ALLOCATED_BYTES.get().wrapping_sub(held);
        (pool.bytes().get() - counted, held as u64)
    };
    // Fills the records of removed transactions, which have a limit of their own.
    add_senders(0..1_500);
    let (counted, held) = add_senders(1_500..1_700);
    assert!(held <= counted, "{held} bytes held, {counted} counted");
}
