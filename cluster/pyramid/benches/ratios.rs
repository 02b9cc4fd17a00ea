//! Cost of durable commits, point reads, proofs and audits relative to their simplest forms.

use std::collections::BTreeMap;
use std::fs::File;
use std::hint::black_box;
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use futures::executor::block_on;
use futures::future::join_all;
use pyralog_fixtures::journal_chain::Chain;
use pyralog_kit::measure::{Clock, Comparison, compare, compare_by};
use pyralog_kv::{
    AccessPattern, Batch, DatabaseKind, DatabaseMetadata, Durability, Family, KvDatabase, Options,
    RowError, RowKey, RowValue, Rows,
};
use pyralog_primitives::codec::{Bytes, Canonical, List, Version};
use pyralog_primitives::finality::TrustRoot;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{
    Hash, Height, LeafCount, LeafIndex, Round, SecretKey, SignBytes, TimestampMs,
};
use pyralog_pyramid::{ClusterId, PartitionId, ProofScope, Pyramid, insert_schema};
use pyralog_records::{
    Column, RowProof, Schema, SchemaHash, SecretSeed, TransactionNumber, push_value,
};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, ErasedContent, Key, NewRow, ReadVersion, SessionId, Write,
};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder};
use tokio::sync::oneshot;

/// Number of concurrent writers.
const WRITER_COUNT: u32 = 64;
/// Commits per writer and call.
const COMMITS: u32 = 16;
const ROW_BYTES: usize = 250;
/// Time for which the writer without records waits for a further row of a group.
const NEXT_REQUEST_WAIT: Duration = Duration::from_micros(20);
const ROW_COUNT: i32 = 100_000;

fn schema(cluster: ClusterId) -> Schema {
    let columns = [("id", "integer", 1), ("content", "bytea", 0)];
    let columns = columns.map(|(name, kind, key)| Column::new(name, kind, key));
    let columns: Result<Vec<Column>, _> = columns.into_iter().collect();
    let columns = columns.expect("short names");
    Schema::new(cluster.get(), "bench", "public.rows", 2_000, 1, columns).expect("few columns")
}

fn key(id: i32) -> Key {
    let index = IndexId {
        table: 2_000,
        index: 0,
    };
    let mut key = KeyBuilder::new(index);
    key.push(&Datum::Int4(id), ColumnOrder::ASCENDING);
    Key::new(key.into_bytes()).expect("a number fits a key")
}

fn columns(id: i32) -> Vec<u8> {
    let mut columns = Vec::new();
    push_value(Some(&id.to_le_bytes()), &mut columns);
    push_value(Some(&[7; ROW_BYTES]), &mut columns);
    columns
}

fn insertion(id: i32, schema: SchemaHash) -> Write {
    Write {
        key: key(id),
        expected_version: None,
        row: NewRow {
            schema,
            values: Bytes::new(columns(id)).expect("the row is short"),
        },
        is_deletion: false,
        erased: ErasedContent::Nothing,
    }
}

fn command(session: u64, number: u64, catalog: u64, writes: Vec<Write>) -> Command {
    Command {
        format: Version::V1,
        id: CommandId {
            session: SessionId::new(session),
            number: CommandNumber::new(number),
        },
        transaction: TransactionNumber::new(number),
        read_version: ReadVersion {
            version: LeafCount::new(0),
            last_leaf: Hash::ZERO,
        },
        catalog_version: LeafCount::new(catalog),
        time: TimestampMs::new(1),
        secret_seed: SecretSeed::new([9; 32]),
        writes: List::new(writes).expect("few writes"),
        index_writes: List::default(),
        conditions: List::default(),
    }
}

fn create_table(pyramid: &Pyramid) -> PartitionId {
    let id = pyramid
        .create_partition()
        .expect("the disk of a bench works");
    let create = command(0, 1, 0, vec![insert_schema(&schema(pyramid.cluster()))]);
    pyramid
        .commit_blocking(id, create)
        .expect("the partition is empty");
    id
}

/// Inserts rows, 1,000 in each transaction.
fn insert_rows(pyramid: &Pyramid, partition: PartitionId, rows: Range<i32>) {
    let schema = schema(pyramid.cluster()).hash();
    for first in rows.step_by(1_000) {
        let writes = (first..first + 1_000).map(|id| insertion(id, schema));
        let number = u64::from(first.unsigned_abs()) + 2;
        let command = command(0, number, 1, writes.collect());
        let committed = pyramid.commit_blocking(partition, command);
        committed.expect("the rows are new");
    }
}

/// Compares concurrent insertions with writing the same rows without records: once to a file, and once
/// to the storage engine. Both sync once for each group of writers.
fn compare_commits() {
    let dir = tempfile::tempdir().expect("there is room for a bench");
    let pyramid = Pyramid::open(&dir.path().join("pyramid"), Options::default());
    let pyramid = pyramid.expect("a new directory takes a database");
    let id = create_table(&pyramid);
    let schema = schema(pyramid.cluster()).hash();
    let runtime = tokio::runtime::Runtime::new().expect("the system allows a few threads");
    let mut file = File::create(dir.path().join("appended")).expect("there is room for a file");
    let rows = vec![0xa5; ROW_BYTES * WRITER_COUNT as usize];
    let next = AtomicU64::new(0);
    let pyramid = &pyramid;
    let next = &next;
    let commit = || {
        let writers = (1..=u64::from(WRITER_COUNT)).map(|session| async move {
            for _ in 0..COMMITS {
                let number = next.fetch_add(1, Ordering::Relaxed) + 1;
                let id_of_row = i32::try_from(number).expect("a bench is short");
                let insert = command(session, number, 1, vec![insertion(id_of_row, schema)]);
                let committed = pyramid.commit(id, insert).await;
                committed.expect("no other writer uses the key");
            }
        });
        runtime.block_on(join_all(writers))
    };
    let claim = Comparison {
        name: "pyramid: durable commit of 250 bytes, 64 writers",
        reference: "append, sync",
        units: WRITER_COUNT * COMMITS,
        floor: Some(0.25),
        goal: Some(0.5),
    };
    compare_by(Clock::Wall, &claim, commit, || {
        for _ in 0..COMMITS {
            file.write_all(&rows).expect("there is room for the rows");
            file.sync_data().expect("the disk of a bench works");
        }
    });
    let plain = KvDatabase::open(
        &dir.path().join("plain"),
        Plain(0),
        false,
        Options::default(),
    );
    let plain = plain.expect("a new directory takes a database");
    let claim = Comparison {
        reference: "same rows and queue, without records",
        floor: None,
        goal: Some(0.9),
        ..claim
    };
    // Each writer waits for its answer, so there is room for all.
    let (requests, queue) = mpsc::sync_channel(WRITER_COUNT as usize);
    std::thread::scope(|scope| {
        let plain = &plain;
        scope.spawn(move || commit_plain(plain, &queue));
        let requests = requests;
        let requests = &requests;
        compare_by(Clock::Wall, &claim, commit, || {
            let writers = (0..WRITER_COUNT).map(|_| async move {
                for _ in 0..COMMITS {
                    let number = next.fetch_add(1, Ordering::Relaxed) + 1;
                    let row = i32::try_from(number).expect("a bench is short");
                    let (reply, committed) = oneshot::channel();
                    let sent = requests.send((row, reply));
                    sent.expect("the thread waits for requests");
                    committed.await.expect("the disk of a bench works");
                }
            });
            runtime.block_on(join_all(writers));
        });
    });
}

/// Writes rows like the committer of a pyramid, but without records: all that wait share a sync.
fn commit_plain(plain: &KvDatabase<Plain>, queue: &mpsc::Receiver<(i32, oneshot::Sender<()>)>) {
    while let Ok(first) = queue.recv() {
        let mut group = vec![first];
        while let Ok(next) = queue.recv_timeout(NEXT_REQUEST_WAIT) {
            group.push(next);
        }
        let mut batch = plain.batch();
        for (id, _) in &group {
            let (key, columns) = (key(*id), columns(*id));
            batch.put::<PlainRows>(&PlainBytes(key.as_bytes()), &PlainBytes(&columns));
        }
        write_plain(plain, batch);
        for (_, reply) in group {
            let _ = reply.send(());
        }
    }
}

fn write_plain(plain: &KvDatabase<Plain>, batch: Batch<'_>) {
    let mut writer = plain.writer().expect("nothing has failed");
    let metadata = plain.metadata();
    let written = plain.write(
        &mut writer,
        batch,
        metadata,
        Durability::Synced,
        String::new,
    );
    written.expect("there is room for the rows");
}

/// Database with one family, as the reference for reads.
#[derive(Clone, Copy, borsh::BorshSerialize, borsh::BorshDeserialize)]
struct Plain(u64);

const PLAIN: Family = Family::new("plain", AccessPattern::PointReads);

impl Canonical for Plain {
    const ENCODED_BYTES_MAX: usize = 8;
}

impl DatabaseMetadata for Plain {
    const KIND: DatabaseKind = DatabaseKind {
        magic: "bench",
        format: 1,
        older_format_remedy: "",
        id_name: "bench",
        families: &[PLAIN, Family::META],
    };

    fn id(&self) -> Hash {
        Hash::ZERO
    }

    fn write_count(&self) -> u64 {
        self.0
    }

    fn with_write_count(self, count: u64) -> Self {
        Self(count)
    }
}

struct PlainBytes<'a>(&'a [u8]);

impl<'a> RowKey<'a> for PlainBytes<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

impl<'a> RowValue<'a> for PlainBytes<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

enum PlainRows {}

impl Rows for PlainRows {
    const FAMILY: Family = PLAIN;
    type Key<'a> = PlainBytes<'a>;
    type Value<'a> = PlainBytes<'a>;
}

/// Compares reading a row with reading the same bytes from the storage engine.
fn compare_reads() {
    let pyramid = Pyramid::in_memory(Options::default()).expect("memory takes a database");
    let id = create_table(&pyramid);
    let plain = KvDatabase::in_memory(Plain(0), Options::default());
    let plain = plain.expect("memory takes a database");
    let mut batch = plain.batch();
    insert_rows(&pyramid, id, 0..ROW_COUNT);
    for id in 0..ROW_COUNT {
        let (key, columns) = (key(id), columns(id));
        batch.put::<PlainRows>(&PlainBytes(key.as_bytes()), &PlainBytes(&columns));
    }
    write_plain(&plain, batch);
    let keys: Vec<Key> = (0..1_000)
        .map(|number| key(number * 97 % ROW_COUNT))
        .collect();
    let claim = Comparison {
        name: "pyramid: read a row by its key",
        reference: "get of the storage engine",
        units: 1_000,
        floor: Some(0.5),
        goal: Some(0.9),
    };
    compare(
        &claim,
        || {
            let read = |key: &Key| pyramid.get(id, key.as_bytes(), |row| row.values.len());
            keys.iter()
                .map(|key| read(key).expect("memory works").expect("the row exists"))
                .sum::<usize>()
        },
        || {
            let read = |key: &Key| {
                let key = PlainBytes(key.as_bytes());
                plain
                    .reader()
                    .get::<PlainRows, _>(&key, |row| Ok(row.0.len()))
            };
            keys.iter()
                .map(|key| read(key).expect("memory works").expect("the row exists"))
                .sum::<usize>()
        },
    );
}

/// Returns the total length of the files in a directory, after reading them.
fn read_files(dir: &Path) -> u64 {
    let entries = dir.read_dir().expect("the database is there");
    let lengths = entries.map(|entry| {
        let path = entry.expect("the disk of a bench works").path();
        if path.is_dir() {
            return read_files(&path);
        }
        black_box(std::fs::read(path).expect("the disk of a bench works")).len() as u64
    });
    lengths.sum()
}

/// Compares an audit with reading the files of the database.
fn compare_audits() {
    let dir = tempfile::tempdir().expect("there is room for a bench");
    let open = || Pyramid::open(dir.path(), Options::default()).expect("nobody else uses it");
    let pyramid = open();
    let id = create_table(&pyramid);
    insert_rows(&pyramid, id, 0..ROW_COUNT);
    drop(pyramid);
    // Moves the rows from the write-ahead log into tables.
    let pyramid = open();
    let claim = Comparison {
        name: "pyramid: audit of a row of 250 bytes",
        reference: "read its part of the files, from memory",
        units: ROW_COUNT.unsigned_abs(),
        floor: None,
        goal: Some(0.5),
    };
    compare_by(
        Clock::Wall,
        &claim,
        || {
            let reports = pyramid.audit(&BTreeMap::new());
            assert!(reports.expect("it can be read")[&id].problems.is_empty());
        },
        || read_files(dir.path()),
    );
}

/// Compares the verification of a proof file with that of its signature, and prints lengths of files.
fn compare_proofs() {
    let pyramid = Pyramid::in_memory(Options::default()).expect("memory takes a database");
    let id = create_table(&pyramid);
    let mut chain = Chain::new(pyramid.cluster().get(), 1);
    let mut lengths = Vec::new();
    let mut anchored = LeafCount::new(0);
    let mut proof = None;
    for rows in [0..1_000, 1_000..1_000_000] {
        insert_rows(&pyramid, id, rows.clone());
        let log = pyramid.snapshot(id).expect("it exists");
        let records = log.extension(anchored).expect("memory works");
        let anchor = chain.extend(&records.expect("there are new records"), log.time());
        anchored = log.version();
        block_on(pyramid.put_anchor(id, anchored, &anchor)).expect("memory takes an anchor");
        let log = pyramid.snapshot(id).expect("it exists");
        let record = LeafIndex::new(u64::from(rows.start.unsigned_abs()) + 500);
        let created = log.prove_row(record, ProofScope::Version, |_| true);
        let created = created.expect("it is anchored");
        lengths.push((rows.end, created.encode().len()));
        proof = Some(created);
    }
    let proof = proof.expect("it was created").encode();
    let validators = chain.validators();
    let key = SecretKey::from_seed(&[1; 32]);
    let message = SignBytes::vote(
        Chain::genesis(),
        VoteKind::Solo,
        Height::new(1),
        Round::FIRST,
        None,
    );
    let signature = key.sign(&message);
    let claim = Comparison {
        name: "pyramid: verify the proof file of a row",
        reference: "verify a signature",
        units: 1,
        floor: Some(0.2),
        goal: Some(0.5),
    };
    compare(
        &claim,
        || {
            let proof = RowProof::decode(&proof).expect("it was encoded above");
            let row = proof.verify(&TrustRoot::byzantine(Chain::genesis(), &validators));
            row.expect("it is valid").versions.len()
        },
        || key.public_key().verify(&message, &signature),
    );
    let [(_, short), (_, long)] = lengths[..] else {
        return;
    };
    println!(
        "proof file of a row of 250 bytes: {short} bytes with 1,000 records, {long} with 1,000,000"
    );
}

fn main() {
    compare_commits();
    compare_reads();
    compare_audits();
    compare_proofs();
}
