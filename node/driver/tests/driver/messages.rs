//! Encoding of messages.

use pyralog_driver::block_sync::{RequestId, SyncMessage};
use pyralog_driver::{BlockMessage, CompactBlock, NetworkMessage};
use pyralog_genesis::ConsensusKind;
use pyralog_p2p::Channel;
use pyralog_primitives::ByteCount;
use pyralog_primitives::block::{BLOCK_TRANSACTION_COUNT_MAX, Block};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockCount, Height, LeafIndex, SignedTransactionId};

use crate::block_builder::{BlockBuilder, blocks_response};
use crate::setup::{genesis, height, transfer};

/// A pseudorandom number generator (`SplitMix64`).
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.next() % end as u64).unwrap()
    }
}

/// Returns a first block with three transactions, the second block, and the first one with
/// its certificate.
fn blocks() -> (
    BlockBuilder,
    [Block; 2],
    pyralog_driver::block_sync::FinalBlock,
) {
    let genesis = genesis(ConsensusKind::Pbft, 4);
    let mut builder = BlockBuilder::new(&genesis);
    let transactions: Vec<Transaction> = (0..3)
        .map(|number| transfer(genesis.hash(), number))
        .collect();
    let first = builder.build_block(0, 1_000, transactions, Vec::new());
    let last = builder.finalize(&first);
    let second = builder.build_block(1, 2_000, Vec::new(), Vec::new());
    (builder, [Block::clone(&first), Block::clone(&second)], last)
}

/// Returns one message of each variant, and the number of the variant.
fn messages() -> Vec<(u8, NetworkMessage)> {
    let (builder, [first, second], last) = blocks();
    let block = first.id();
    let given = (0..).map(LeafIndex::new).zip(first.transactions.to_vec());
    let request = RequestId::new(7);
    vec![
        (0, builder.proposal(0, height(1), block).into()),
        (
            3,
            pyralog_consensus::Message::Polka(builder.quorum_certificate(
                VoteKind::Prevote,
                height(1),
                block,
            ))
            .into(),
        ),
        (0, compact(&first).into()),
        (0, compact(&second).into()),
        (1, BlockMessage::GetBlock { block }.into()),
        (
            2,
            BlockMessage::GetTransactions {
                block,
                indexes: List::new(vec![LeafIndex::new(0), LeafIndex::new(2)]).unwrap(),
            }
            .into(),
        ),
        (
            3,
            BlockMessage::Transactions {
                block,
                transactions: List::new(given.collect()).unwrap(),
            }
            .into(),
        ),
        (
            0,
            SyncMessage::Status {
                height: Height::new(u64::MAX),
            }
            .into(),
        ),
        (
            1,
            SyncMessage::GetBlocks {
                request,
                from: height(7),
                count: BlockCount::new(9),
                bytes_max: ByteCount::new(1_000),
            }
            .into(),
        ),
        (2, blocks_response(request, vec![last]).into()),
        (3, SyncMessage::Busy { request }.into()),
    ]
}

fn compact(block: &Block) -> BlockMessage {
    BlockMessage::Compact(Box::new(CompactBlock::from_block(block)))
}

#[test]
fn message_round_trips_and_has_a_fixed_variant_number() {
    for (number, message) in messages() {
        let bytes = message.encode();
        assert_eq!(bytes[0], number, "{message:?}");
        let decoded = NetworkMessage::decode(message.channel(), &bytes);
        assert_eq!(decoded.as_ref(), Ok(&message));
    }
    let bytes = [0];
    assert!(NetworkMessage::decode(Channel::Transactions, &bytes).is_err());
}

/// A change breaks compatibility with other nodes.
#[test]
fn message_encoding_is_fixed() {
    let mut hasher = blake3::Hasher::new();
    for (_, message) in messages() {
        hasher.update(&message.encode());
    }
    let hash = hasher.finalize().to_hex();
    assert_eq!(
        hash.as_str(),
        "79d3124419df68ab69fb8673b679d24c6f8baa0fe04d18b82b34662c60138315"
    );
}

#[test]
fn compact_block_contains_all_but_the_transactions() {
    let (_, [first, second], _) = blocks();
    let compact = CompactBlock::from_block(&first);
    assert_eq!(compact.header, first.header);
    let ids = first.transactions.iter().map(Transaction::signed_id);
    let ids: Vec<SignedTransactionId> = ids.collect();
    assert_eq!(*compact.transactions, ids);
    assert_eq!(compact.evidence, first.evidence);
    assert_eq!(compact.parent_certificate, first.parent_certificate);
    assert!(
        CompactBlock::from_block(&second)
            .parent_certificate
            .is_some()
    );
}

/// Checks that a decoded message encodes to the same bytes.
fn check(channel: Channel, bytes: &[u8]) {
    if let Ok(message) = NetworkMessage::decode(channel, bytes) {
        assert_eq!(message.encode(), bytes);
    }
}

#[test]
fn decoding_accepts_only_the_canonical_encoding() {
    let mut random = Random(7);
    let messages = messages();
    for _ in 0..20_000 {
        let (_, message) = &messages[random.below(messages.len())];
        let mut bytes = message.encode();
        for _ in 0..=random.below(3) {
            match random.below(4) {
                0 => bytes.truncate(random.below(bytes.len() + 1)),
                1 => bytes.push(random.next().to_le_bytes()[0]),
                _ if bytes.is_empty() => {}
                _ => {
                    let index = random.below(bytes.len());
                    bytes[index] ^= 1 << random.below(8);
                }
            }
        }
        check(message.channel(), &bytes);
    }
    for _ in 0..20_000 {
        let length = random.below(300);
        let mut bytes: Vec<u8> = (0..length)
            .map(|_| random.next().to_le_bytes()[0])
            .collect();
        if let Some(first) = bytes.first_mut() {
            // Most numbers are no variant of a message.
            *first %= 5;
        }
        check(Channel::ALL[random.below(4)], &bytes);
    }
}

#[test]
fn too_long_list_is_rejected_before_memory_is_allocated() {
    for count in [BLOCK_TRANSACTION_COUNT_MAX + 1, u32::MAX as usize] {
        let mut bytes = vec![2];
        bytes.extend([0; 32]);
        bytes.extend(u32::try_from(count).unwrap().to_le_bytes());
        let error = BlockMessage::decode(&bytes).unwrap_err().to_string();
        let most = BLOCK_TRANSACTION_COUNT_MAX.to_string();
        assert!(error.contains(&most), "{error}");
    }
}
