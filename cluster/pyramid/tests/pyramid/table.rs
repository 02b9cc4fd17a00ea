//! A table in plain maps, and random commands for it.
//!
//! The table has a key, a number with an index, and a unique text. The model decides about a
//! command by applying it to copies of its maps.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_kv::ScanKind;
use pyralog_primitives::codec::{Bytes, Canonical, List, Version};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_pyramid::{
    Applied, ClusterId, CommitError, Erasure, PartitionId, PartitionSnapshot, Pyramid, Rejection,
    StoredRow, insert_schema,
};
use pyralog_records::{Column, Operation, Schema, SecretSeed, TransactionNumber, push_value};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, Condition, Conflict, ErasedContent, IndexWrite, Key, NewRow,
    ReadVersion, SessionId, Write,
};
use pyralog_types::storage::{Direction, History, KeyRange, StoredRow as SqlRow};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, Text, prefix_end};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

/// Number of the table, above those of the catalogue.
const TABLE: u32 = 2_000;
/// Number of possible rows. Few, so that commands often meet the same ones.
const KEY_COUNT: u64 = 60;
/// Number of earlier states that the model keeps.
const STATE_COUNT_MAX: usize = 30;

/// Row of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    version: u64,
    columns: Vec<u8>,
}

type Rows = BTreeMap<Vec<u8>, Row>;
type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// Expected content of a partition.
#[derive(Clone)]
pub(crate) struct Model {
    rng: ChaCha8Rng,
    pub(crate) rows: Arc<Rows>,
    entries: Entries,
    /// Key, operation and columns of each record.
    pub(crate) log: Vec<(Vec<u8>, Operation, Vec<u8>)>,
    /// Rows at some versions.
    states: Vec<(u64, Arc<Rows>)>,
    pub(crate) oldest: u64,
    numbers: BTreeMap<u64, u64>,
    time: u64,
    catalog: u64,
    cluster: ClusterId,
    /// Version that new commands name as read.
    pub(crate) read_version: ReadVersion,
}

fn key(index: u32, columns: &[Datum]) -> Key {
    let id = IndexId {
        table: TABLE,
        index,
    };
    let mut key = KeyBuilder::new(id);
    for column in columns {
        key.push(column, ColumnOrder::ASCENDING);
    }
    Key::new(key.into_bytes()).unwrap()
}

fn text(value: u64) -> Datum {
    Datum::Text(Text::new(format!("text {value}")).unwrap())
}

pub(crate) fn schema(cluster: ClusterId) -> Schema {
    let columns = [("id", "integer"), ("number", "integer"), ("text", "text")];
    let columns = columns.map(|(name, kind)| {
        let key_position = u16::from(name == "id");
        Column::new(name, kind, key_position).unwrap()
    });
    Schema::new(
        cluster.get(),
        "test",
        "public.rows",
        TABLE,
        1,
        columns.into(),
    )
    .unwrap()
}

fn columns(id: i32, values: Option<(i32, u64)>) -> Vec<u8> {
    let mut columns = Vec::new();
    push_value(Some(&id.to_le_bytes()), &mut columns);
    match values {
        None => columns.extend_from_slice(&[0, 0]),
        Some((number, text)) => {
            push_value(Some(&number.to_le_bytes()), &mut columns);
            push_value(Some(format!("text {text}").as_bytes()), &mut columns);
        }
    }
    columns
}

/// Reads the number and the text of a row.
fn values_of(columns: &[u8]) -> (i32, u64) {
    let values: Vec<_> = pyralog_records::ColumnValues::new(columns).collect();
    let number = i32::from_le_bytes(values[1].unwrap().unwrap().try_into().unwrap());
    let text = std::str::from_utf8(values[2].unwrap().unwrap()).unwrap();
    (number, text.strip_prefix("text ").unwrap().parse().unwrap())
}

impl Model {
    pub(crate) fn new(seed: u64, cluster: ClusterId) -> Self {
        Self {
            cluster,
            read_version: ReadVersion {
                version: LeafCount::new(0),
                last_leaf: Hash::ZERO,
            },
            rng: ChaCha8Rng::seed_from_u64(seed),
            rows: Arc::default(),
            entries: BTreeMap::new(),
            log: Vec::new(),
            states: vec![(0, Arc::default())],
            oldest: 0,
            numbers: BTreeMap::new(),
            time: 1_000_000,
            catalog: 0,
        }
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    pub(crate) fn command(&mut self, writes: Vec<Write>, entries: Vec<IndexWrite>) -> Command {
        let session = self.below(5);
        let number = self.numbers.entry(session).or_default();
        *number += 1;
        let id = CommandId {
            session: SessionId::new(session),
            number: CommandNumber::new(*number),
        };
        self.time += self.rng.next_u64() % 3;
        let mut random = [0; 32];
        self.rng.fill_bytes(&mut random);
        Command {
            format: Version::V1,
            id,
            transaction: TransactionNumber::new(self.time),
            read_version: self.read_version,
            catalog_version: LeafCount::new(self.catalog),
            time: TimestampMs::new(self.time),
            secret_seed: SecretSeed::new(random),
            writes: List::new(writes).unwrap(),
            index_writes: List::new(entries).unwrap(),
            conditions: List::default(),
        }
    }

    /// Returns the command that creates the table.
    pub(crate) fn create_table(&mut self) -> Command {
        self.command(vec![insert_schema(&schema(self.cluster))], Vec::new())
    }

    /// Returns a random command. Some of them conflict with the current rows.
    pub(crate) fn next_command(&mut self) -> Command {
        let mut ids: Vec<i32> = Vec::new();
        for _ in 0..=self.below(4) {
            ids.push(self.below(KEY_COUNT) as i32);
        }
        ids.sort_unstable();
        ids.dedup();
        let (mut writes, mut entries) = (Vec::new(), BTreeMap::new());
        for id in ids {
            let pk = Datum::Int4(id);
            let row_key = key(0, std::slice::from_ref(&pk));
            let found = self.rows.get(row_key.as_bytes()).cloned();
            let is_deleted = found.is_some() && self.below(3) == 0;
            let values = (self.below(8) as i32, self.below(4 * KEY_COUNT));
            let mut before = found.as_ref().map(|row| LeafIndex::new(row.version));
            if self.below(40) == 0 {
                // A version that the row no longer has.
                before = Some(LeafIndex::new(self.below(self.log.len() as u64 + 1)));
            }
            let entry = |(number, value)| {
                let by_number = key(1, &[Datum::Int4(number), pk.clone()]);
                [by_number, key(2, &[text(value)])]
            };
            let old = found.map(|row| entry(values_of(&row.columns)));
            let new = (!is_deleted).then(|| entry(values));
            for entry in old.iter().flatten() {
                let change = entries.entry(entry.clone()).or_insert((None, None));
                change.0 = Some(row_key.clone());
            }
            for entry in new.iter().flatten() {
                let change = entries.entry(entry.clone()).or_insert((None, None));
                change.1 = Some(row_key.clone());
            }
            writes.push(Write {
                key: row_key,
                expected_version: before,
                row: NewRow {
                    schema: schema(self.cluster).hash(),
                    values: Bytes::new(columns(id, new.map(|_| values))).unwrap(),
                },
                is_deletion: is_deleted && before.is_some(),
                erased: ErasedContent::Nothing,
            });
            let last = writes.last_mut().unwrap();
            if is_deleted && !last.is_deletion {
                last.row.values = Bytes::new(columns(id, Some(values))).unwrap();
            }
        }
        let entries = entries.into_iter();
        let entries = entries.map(|(key, (expected_row, row))| IndexWrite {
            key,
            expected_row,
            row,
        });
        let entries = entries.filter(|write| write.expected_row != write.row);
        let entries = entries.collect();
        let mut command = self.command(writes, entries);
        command.conditions = List::new(self.conditions()).unwrap();
        command
    }

    /// Returns a command that erases a row.
    pub(crate) fn erase(&mut self, row_key: &[u8], records: Vec<LeafIndex>) -> Command {
        let row = self.rows[row_key].clone();
        let id = pyralog_records::ColumnValues::new(&row.columns).next();
        let id = i32::from_le_bytes(id.unwrap().unwrap().unwrap().try_into().unwrap());
        let (number, value) = values_of(&row.columns);
        let row_key = Key::new(row_key.to_vec()).unwrap();
        let by_number = key(1, &[Datum::Int4(number), Datum::Int4(id)]);
        let entries = [by_number, key(2, &[text(value)])].map(|key| IndexWrite {
            key,
            expected_row: Some(row_key.clone()),
            row: None,
        });
        let write = Write {
            key: row_key.clone(),
            expected_version: Some(LeafIndex::new(row.version)),
            row: NewRow {
                schema: schema(self.cluster).hash(),
                values: Bytes::new(columns(id, None)).unwrap(),
            },
            is_deletion: true,
            erased: ErasedContent::All,
        };
        let erasure = Erasure {
            transaction: TransactionNumber::new(1_000_000 + row.version),
            role: "postgres".to_owned(),
            row_count: 1,
            records,
            deletions: vec![1],
        };
        let writes = vec![erasure.write(self.cluster), write];
        self.command(writes, entries.into())
    }

    fn conditions(&mut self) -> Vec<Condition> {
        let key_of = |id| key(0, &[Datum::Int4(id)]);
        let id = self.below(KEY_COUNT) as i32;
        let number = self.below(12) as i32;
        match self.below(12) {
            0 => vec![Condition::Exists(key_of(id))],
            1 => vec![Condition::NoneWithPrefix(key(1, &[Datum::Int4(number)]))],
            2 => vec![Condition::Exists(key(2, &[text(self.below(KEY_COUNT))]))],
            3 => vec![Condition::Unchanged {
                start: key_of(id),
                end: key_of(id + 1 + number),
            }],
            4 => vec![
                Condition::Unchanged {
                    start: key_of(id),
                    end: key_of(id + 1),
                },
                Condition::Unchanged {
                    start: key(1, &[Datum::Int4(number)]),
                    end: key(1, &[Datum::Int4(number + 2)]),
                },
            ],
            _ => Vec::new(),
        }
    }

    /// Applies a command, and returns the expected result.
    pub(crate) fn apply(&mut self, command: &Command) -> Result<Applied, Rejection> {
        let (mut rows, mut entries) = (Rows::clone(&self.rows), self.entries.clone());
        let mut log = Vec::new();
        for write in command.writes.iter() {
            let key = write.key.as_bytes().to_vec();
            let found = rows.get(&key).map(|row| row.version);
            if found != write.expected_version.map(LeafIndex::get) {
                return Err(changed(&write.key, found));
            }
            let operation = match (write.is_deletion, found) {
                (true, _) => Operation::Delete,
                (_, Some(_)) => Operation::Update,
                _ => Operation::Insert,
            };
            let version = (self.log.len() + log.len()) as u64;
            let columns = write.row.values.to_vec();
            log.push((key.clone(), operation, columns.clone()));
            if write.is_deletion {
                rows.remove(&key);
            } else {
                rows.insert(key, Row { version, columns });
            }
        }
        for write in command.index_writes.iter() {
            let entry = write.key.as_bytes().to_vec();
            let found = match &write.row {
                Some(row) => entries.insert(entry, row.as_bytes().to_vec()),
                None => entries.remove(&entry),
            };
            let found = found.map(|row| Key::new(row).unwrap());
            if found != write.expected_row {
                let key = write.key.clone();
                return Err(Conflict::IndexEntryChanged { key, found }.into());
            }
            if let Some(row) = write
                .row
                .clone()
                .filter(|row| !rows.contains_key(row.as_bytes()))
            {
                return Err(Conflict::Missing { key: row }.into());
            }
        }
        for condition in command.conditions.iter() {
            check_condition(condition, &rows, &entries)?;
        }
        self.check_reads(command)?;
        self.rows = Arc::new(rows);
        self.entries = entries;
        self.log.append(&mut log);
        let version = self.log.len() as u64;
        if command
            .writes
            .iter()
            .any(|write| write.key.table().is_catalog())
        {
            self.catalog = version;
        }
        if self.below(20) == 0 {
            self.states.push((version, Arc::clone(&self.rows)));
            if self.states.len() > STATE_COUNT_MAX {
                let removed = self.below(STATE_COUNT_MAX as u64) as usize;
                self.states.remove(removed);
            }
        }
        let version = LeafCount::new(version);
        Ok(Applied { version })
    }

    fn check_reads(&self, command: &Command) -> Result<(), Rejection> {
        let ranges = command
            .conditions
            .iter()
            .filter_map(|condition| match condition {
                Condition::Unchanged { start, end } => Some((start, end)),
                _ => None,
            });
        let since = command.read_version.version.get();
        if ranges.clone().count() > 0 && since < self.oldest {
            return Err(Conflict::ReadTooOld.into());
        }
        let changed = &self.log[since as usize..];
        let is_in = |(start, end): (&Key, &Key), key: &[u8]| {
            start.as_bytes() <= key && key < end.as_bytes()
        };
        for (key, ..) in changed {
            if ranges.clone().any(|range| is_in(range, key)) {
                let key = Key::new(key.clone()).unwrap();
                return Err(Conflict::ReadRowChanged { key }.into());
            }
        }
        for range in ranges {
            let mut rows = self.entries.iter().filter(|(entry, _)| is_in(range, entry));
            if rows.any(|(_, row)| changed.iter().any(|(key, ..)| key == row)) {
                let key = range.0.clone();
                return Err(Conflict::ReadRowChanged { key }.into());
            }
        }
        Ok(())
    }

    /// Applies a pruning, which appends a record too.
    pub(crate) fn prune(&mut self, keep_from: u64) {
        if keep_from > self.oldest {
            self.log.push((Vec::new(), Operation::Update, Vec::new()));
        }
        self.oldest = self.oldest.max(keep_from);
        let oldest = self.oldest;
        self.states.retain(|(version, _)| *version >= oldest);
    }

    /// Compares all current rows and index entries.
    pub(crate) fn compare_current(&self, view: &PartitionSnapshot) {
        assert_eq!(view.version().get(), self.log.len() as u64);
        let (start, end) = range(0);
        let mut rows = Rows::new();
        let add = |key: &[u8], row: StoredRow<'_>| {
            rows.insert(key.to_vec(), to_row(&row));
            ControlFlow::Continue(())
        };
        view.scan(&start, &end, ScanKind::Cached, add).unwrap();
        let expected = self.rows.iter().filter(|(key, _)| key.starts_with(&start));
        assert!(rows.iter().eq(expected));
        let mut entries = Entries::new();
        for index in [1, 2] {
            let (start, end) = range(index);
            let add = |entry: &[u8], row: &[u8]| {
                entries.insert(entry.to_vec(), row.to_vec());
                ControlFlow::Continue(())
            };
            view.scan_index(&start, &end, add).unwrap();
        }
        assert_eq!(entries, self.entries);
    }

    /// Compares earlier versions, the change stream and proofs as well.
    pub(crate) fn compare(&mut self, view: &PartitionSnapshot) {
        self.compare_current(view);
        let (start, end) = range(0);
        assert_eq!(view.oldest_version().get(), self.oldest);
        for (version, state) in &self.states {
            let version = LeafCount::new(*version);
            let mut rows = Rows::new();
            let add = |key: &[u8], row: StoredRow<'_>| {
                rows.insert(key.to_vec(), to_row(&row));
                ControlFlow::Continue(())
            };
            view.scan_at(&start, &end, version, add).unwrap();
            let expected = state.iter().filter(|(key, _)| key.starts_with(&start));
            assert!(rows.iter().eq(expected), "{version}");
            compare_backward(view, version, &rows);
            for id in 0..KEY_COUNT as i32 {
                let key = key(0, &[Datum::Int4(id)]);
                let row = view.get_at(key.as_bytes(), version).unwrap();
                let row = row.map(|row| to_row(&row.row()));
                assert_eq!(row.as_ref(), state.get(key.as_bytes()), "{version}");
            }
        }
        let count = self.log.len() as u64;
        let from = self.below(count);
        let changes = view.changes(LeafIndex::new(from), 50).unwrap();
        assert_eq!(changes.len() as u64, (count - from).min(50));
        for change in changes {
            let index = change.index.get();
            let expected = &self.log[index as usize];
            match change.row {
                // The model knows only the number of records about retention.
                Some(_) if expected.0.is_empty() => {}
                Some(row) => {
                    let found = (row.key(), row.row().operation, row.row().values);
                    assert_eq!(found, (&*expected.0, expected.1, &*expected.2));
                }
                None => assert!(index < self.oldest, "record {index}"),
            }
            let proof = view.prove_inclusion(change.index, view.version()).unwrap();
            if let Some(record) = view.disclose(change.index, |_| false).unwrap() {
                let record = record.to_record().encode();
                proof.verify(view.record_root(), &record).unwrap();
            }
        }
    }
}

fn check_condition(condition: &Condition, rows: &Rows, entries: &Entries) -> Result<(), Rejection> {
    let keys = || rows.keys().chain(entries.keys());
    match condition {
        Condition::Unchanged { .. } => {}
        Condition::Exists(key) => {
            if !keys().any(|found| found == key.as_bytes()) {
                return Err(Conflict::Missing { key: key.clone() }.into());
            }
        }
        Condition::NoneWithPrefix(prefix) => {
            if keys().any(|found| found.starts_with(prefix.as_bytes())) {
                let prefix = prefix.clone();
                return Err(Conflict::PrefixExists { prefix }.into());
            }
        }
    }
    Ok(())
}

/// Reads the rows of a version backward in pieces, as a scan that resumes.
fn compare_backward(view: &PartitionSnapshot, version: LeafCount, rows: &Rows) {
    let (start, end) = range(0);
    let mut range = KeyRange {
        start,
        end,
        direction: Direction::Backward,
    };
    let mut found = Vec::new();
    loop {
        let count = found.len();
        let mut visit = |key: &[u8], row: Option<SqlRow<'_>>| {
            found.extend(row.map(|row| (key.to_vec(), row.columns.to_vec())));
            if found.len() < count + 7 {
                return ControlFlow::Continue(());
            }
            ControlFlow::Break(())
        };
        view.scan_rows_at(&range, version, &mut visit).unwrap();
        if found.len() < count + 7 {
            break;
        }
        range.end.clone_from(&found[found.len() - 1].0);
    }
    let expected = rows.iter().rev();
    let expected = expected.map(|(key, row)| (key.clone(), row.columns.clone()));
    assert!(found.into_iter().eq(expected), "{version}");
}

fn changed(key: &Key, found: Option<u64>) -> Rejection {
    let found = found.map(LeafIndex::new);
    let key = key.clone();
    Conflict::RowChanged { key, found }.into()
}

/// Returns the key range of an index of the table.
pub(crate) fn range(index: u32) -> (Vec<u8>, Vec<u8>) {
    let start = key(index, &[]).as_bytes().to_vec();
    let end = prefix_end(&start).unwrap();
    (start, end)
}

fn to_row(row: &StoredRow<'_>) -> Row {
    Row {
        version: row.version.get(),
        columns: row.values.to_vec(),
    }
}

/// Commits a command, and compares the result with that of the model.
pub(crate) fn commit(pyramid: &Pyramid, id: PartitionId, model: &mut Model, command: Command) {
    let expected = model.apply(&command).map_err(CommitError::Rejected);
    assert_eq!(pyramid.commit_blocking(id, command), expected);
}
