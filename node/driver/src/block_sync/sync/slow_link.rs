//! Block sync over one slow link that all peers share, in simulated time.

use std::collections::VecDeque;
use std::ops::Range;

use pyralog_primitives::PublicKey;

use super::*;

const STEP_MICROS: u64 = 10_000;

/// Time from a request to the start of its response.
const ROUND_TRIP_MICROS: u64 = 200_000;

/// Interval at which the host reports received bytes.
const PROGRESS_MICROS: u64 = 250_000;

/// Bytes per step of a peer that sends just enough to make progress.
const TRICKLE_BYTES: u64 = 100;

const MEGABIT: u64 = 125_000;

#[derive(Default)]
struct Sender {
    /// Set if it sends slowly, and never completes a response.
    is_trickling: bool,
    /// Requests with their arrival, and the bytes that their responses lack.
    responses: VecDeque<(GetBlocks, u64, u64)>,
    unreported_bytes: u64,
}

/// Cost of a sync.
#[derive(Debug)]
struct Transfer {
    chain_bytes: u64,
    received_bytes: u64,
    micros: u64,
}

fn peer_id(peer: usize) -> PeerId {
    PeerId::new(PublicKey::new([u8::try_from(peer).unwrap(); 32]))
}

/// Returns the blocks of a response, with their lengths.
fn respond(sizes: &[u64], get: &GetBlocks) -> Vec<(Height, ByteCount, ())> {
    let (mut blocks, mut bytes) = (Vec::new(), 0);
    for height in heights(get.from, get.count.get()) {
        let size = sizes[usize::try_from(height.get() - 1).unwrap()];
        bytes += size;
        if bytes > get.bytes_max.get() && !blocks.is_empty() {
            break;
        }
        blocks.push((height, ByteCount::new(size), ()));
    }
    blocks
}

/// Syncs blocks of these lengths. Peers are asked in their order at first; those in the range trickle.
fn sync(
    sizes: &[u64],
    bytes_per_second: u64,
    peer_count: usize,
    trickling: Range<usize>,
) -> Transfer {
    let length = |get: &GetBlocks| {
        respond(sizes, get)
            .iter()
            .map(|(_, bytes, ())| bytes.get())
            .sum::<u64>()
    };
    let mut sync = BlockSync::new(RequestId::new(0));
    let mut senders = Vec::new();
    for peer in 0..peer_count {
        senders.push(Sender {
            is_trickling: trickling.contains(&peer),
            ..Sender::default()
        });
        sync.on_connected(peer_id(peer));
        sync.on_status(peer_id(peer), Height::new(sizes.len() as u64));
    }
    let (mut next, mut received_bytes, mut micros) = (1, 0, 0);
    while next <= sizes.len() as u64 {
        assert!(micros < 1_000_000_000, "stuck at height {next}");
        let now = Tick::new(micros);
        sync.expire(now);
        for get in sync.poll_requests(now) {
            let sender = &mut senders[usize::from(get.to.get().as_bytes()[0])];
            let bytes = if sender.is_trickling {
                u64::MAX
            } else {
                length(&get)
            };
            sender
                .responses
                .push_back((get, micros + ROUND_TRIP_MICROS, bytes));
        }
        let is_sending = |sender: &Sender| {
            sender
                .responses
                .front()
                .is_some_and(|(_, at, _)| *at <= micros)
        };
        let sharing_count = senders
            .iter()
            .filter(|sender| is_sending(sender) && !sender.is_trickling)
            .count()
            .max(1);
        let share = bytes_per_second * STEP_MICROS / 1_000_000 / sharing_count as u64;
        for (peer, sender) in senders.iter_mut().enumerate() {
            let mut budget = if sender.is_trickling {
                TRICKLE_BYTES
            } else {
                share
            };
            while budget > 0 && is_sending(sender) {
                let (get, _, left) = sender.responses.front_mut().unwrap();
                let bytes = budget.min(*left);
                (budget, *left) = (budget - bytes, *left - bytes);
                sender.unreported_bytes += bytes;
                received_bytes += bytes;
                if *left == 0 {
                    if sync
                        .on_blocks(get.to, get.request, ByteCount::new(length(get)), now)
                        .is_some()
                    {
                        sync.on_verified(get.request, respond(sizes, get), false, now);
                    }
                    sender.responses.pop_front();
                }
            }
            if micros.is_multiple_of(PROGRESS_MICROS) && sender.unreported_bytes > 0 {
                sync.on_receiving(
                    peer_id(peer),
                    ByteCount::new(std::mem::take(&mut sender.unreported_bytes)),
                    now,
                );
            }
        }
        while sync.take_block(Height::new(next)).is_some() {
            next += 1;
        }
        micros += STEP_MICROS;
    }
    Transfer {
        chain_bytes: sizes.iter().sum(),
        received_bytes,
        micros,
    }
}

/// Returns the lengths of empty blocks, followed by long ones with about 20 MB in all.
fn chain(block_bytes: u64) -> Vec<u64> {
    let long = (0..20_000_000 / block_bytes).map(|_| block_bytes);
    std::iter::repeat_n(600, 650)
        .chain(long)
        .chain([600; 10])
        .collect()
}

#[test]
fn slow_link_carries_the_chain_once_and_stays_busy() {
    for bytes_per_second in [MEGABIT, 8 * MEGABIT] {
        for peer_count in [1, 4, 16] {
            for block_bytes in [20_000, 120_000, 1_000_000, 10_000_000] {
                let transfer = sync(&chain(block_bytes), bytes_per_second, peer_count, 0..0);
                let case = format!(
                    "{peer_count} peers, {bytes_per_second} B/s, blocks of {block_bytes}: {transfer:?}"
                );
                assert!(
                    10 * transfer.received_bytes <= 12 * transfer.chain_bytes,
                    "{case}"
                );
                assert!(
                    10 * transfer.chain_bytes >= 7 * bytes_per_second * transfer.micros / 1_000_000,
                    "{case}"
                );
            }
        }
    }
}

#[test]
fn one_honest_peer_is_found_among_twenty_that_trickle() {
    for trickling in [0..19, 1..20] {
        let transfer = sync(&chain(120_000), 8 * MEGABIT, 20, trickling);
        assert!(transfer.micros < 240_000_000, "{transfer:?}");
    }
}

#[test]
fn peer_that_trickles_beside_honest_ones_delays_the_sync_briefly() {
    let transfer = sync(&chain(120_000), 8 * MEGABIT, 3, 2..3);
    assert!(transfer.micros < 60_000_000, "{transfer:?}");
}
