//! Cost of the leaves of records relative to hashing the same number of blocks.

use pyralog_kit::measure::{Comparison, compare};
use pyralog_primitives::kernel::{PaddedMessages, RawHash, hash_pairs};
use pyralog_primitives::{Domain, Hash, LeafIndex, TimestampMs};
use pyralog_records::{
    Column, LeafHasher, Operation, RecordContent, RecordHead, RecordSalts, RecordSecret, Schema,
    SecretSeed, TransactionNumber, push_value,
};

const RECORD_COUNT: u32 = 64;
const COLUMN_COUNT: usize = 10;

fn main() {
    let column = |index| Column::new(&format!("column_{index}"), "text", u16::from(index == 0));
    let columns: Result<Vec<Column>, _> = (0..COLUMN_COUNT).map(column).collect();
    let schema = Schema::new(
        Hash::ZERO,
        "bench",
        "public.rows",
        2_000,
        1,
        columns.expect("the names are short"),
    )
    .expect("the schema is small");
    let mut columns = Vec::new();
    for _ in 0..COLUMN_COUNT {
        push_value(Some(&[7; 25]), &mut columns);
    }
    let head = RecordHead::new(
        Operation::Update,
        true,
        schema.hash(),
        TransactionNumber::new(7),
        TimestampMs::new(1_800_000_000_000),
        Some(LeafIndex::new(3)),
    );
    let random = SecretSeed::new([9; 32]);
    let secrets = (0..u64::from(RECORD_COUNT))
        .map(|index| RecordSecret::derive(&random, LeafIndex::new(index)));
    let secrets: Vec<RecordSecret> = secrets.collect();
    let mut batch = LeafHasher::default();
    // Five blocks of salts, ten fields of one block, and a record of six blocks.
    let blocks = vec![[5; 64]; 15 * RECORD_COUNT as usize];
    let mut hashes = vec![RawHash::default(); blocks.len()];
    let mut records = PaddedMessages::default();
    for _ in 0..RECORD_COUNT {
        records.push(|bytes| bytes.resize(bytes.len() + 62 + 32 * COLUMN_COUNT, 3));
    }
    let claim = Comparison {
        name: "records: leaf of 250 bytes in ten columns",
        reference: "BLAKE3 of as many blocks",
        units: RECORD_COUNT,
        floor: Some(0.7),
        goal: Some(0.9),
    };
    compare(
        &claim,
        || {
            for secret in &secrets {
                let content = RecordContent {
                    head,
                    salts: RecordSalts::Secret(*secret),
                    columns: &columns,
                };
                batch.push(&schema, &content);
            }
            batch.take_leaves()
        },
        || {
            hash_pairs(Domain::RecordField, &blocks, &mut hashes);
            let mut leaves = Vec::new();
            records.hash(Domain::MerkleLeaf, &mut leaves);
            leaves
        },
    );
}
