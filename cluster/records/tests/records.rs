//! The record format: golden vectors, a second implementation, and changed proofs.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(
    clippy::cast_possible_truncation,
    reason = "the numbers in tests are small"
)]

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, Stdio};

use pyralog_kit::scaled;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::merkle::{InclusionProof, MerkleRoot, MountainRange};
use pyralog_primitives::{Domain, Hash, LeafIndex, TimestampMs};
use pyralog_records::{
    Column, DisclosedField, DisclosedRecord, DisclosedValue, DisclosedValues, Field, LatestRecords,
    LeafHasher, Operation, RecordContent, RecordHead, RecordSalts, RecordSecret, Schema,
    SchemaHash, SecretSeed, TransactionNumber, push_value, verify_latest,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

type Values = Vec<Option<Vec<u8>>>;

/// A record with everything it follows from.
struct Case {
    schema: Schema,
    random: [u8; 32],
    index: LeafIndex,
    head: RecordHead,
    /// Values of the columns of each field.
    fields: Vec<Values>,
}

fn schema(column_counts: &[usize]) -> Schema {
    let mut number = 0;
    let fields = column_counts.iter().map(|count| {
        let columns = (0..*count).map(|_| {
            number += 1;
            Column::new(&format!("column {number}"), "text", u16::from(number == 1)).unwrap()
        });
        Field {
            columns: List::new(columns.collect()).unwrap(),
        }
    });
    let fields = List::new(fields.collect()).unwrap();
    Schema {
        fields,
        ..Schema::new(
            Hash::new([5; 32]),
            "shop",
            "public.orders",
            2_000,
            3,
            Vec::new(),
        )
        .unwrap()
    }
}

fn encode(fields: &[Values]) -> Vec<u8> {
    let mut columns = Vec::new();
    for value in fields.iter().flatten() {
        push_value(value.as_deref(), &mut columns);
    }
    columns
}

impl Case {
    fn of(fields: Vec<Values>) -> Self {
        let counts: Vec<usize> = fields.iter().map(Vec::len).collect();
        let schema = schema(&counts);
        Self {
            head: head(schema.hash()),
            schema,
            random: std::array::from_fn(|index| index as u8),
            index: LeafIndex::new(2),
            fields,
        }
    }

    fn random(rng: &mut ChaCha8Rng) -> Self {
        let mut below = |bound: u64| rng.next_u64() % bound;
        let field_count = 1 + below(7);
        let fields = (0..field_count).map(|_| {
            let column_count = if below(8) == 0 { 3 } else { 1 };
            let values = (0..column_count).map(|_| {
                let length = match below(16) {
                    0 => return None,
                    1 => below(1_200),
                    _ => below(60),
                };
                Some((0..length).map(|_| below(256) as u8).collect())
            });
            values.collect()
        });
        let case = Self::of(fields.collect());
        let operation = [Operation::Insert, Operation::Update, Operation::Delete];
        let head = RecordHead::new(
            operation[below(3) as usize],
            below(2) == 0,
            case.schema.hash(),
            TransactionNumber::new(below(u64::MAX)),
            TimestampMs::new(below(u64::MAX)),
            Some(LeafIndex::new(below(1 << 40))).filter(|index| index.get() % 2 == 0),
        );
        let index = LeafIndex::new(below(1 << 40));
        let mut random = [0; 32];
        rng.fill_bytes(&mut random);
        Self {
            random,
            index,
            head,
            ..case
        }
    }

    fn secret(&self) -> RecordSecret {
        RecordSecret::derive(&SecretSeed::new(self.random), self.index)
    }

    fn disclose(&self, is_shown: impl Fn(usize) -> bool) -> DisclosedRecord {
        let columns = encode(&self.fields);
        let content = RecordContent {
            head: self.head,
            salts: RecordSalts::Secret(self.secret()),
            columns: &columns,
        };
        DisclosedRecord::new(&self.schema, &content, is_shown).unwrap()
    }

    fn record(&self) -> Vec<u8> {
        self.disclose(|_| true).to_record().encode()
    }

    fn leaf(&self) -> Hash {
        leaves(std::slice::from_ref(self))[0]
    }

    /// Returns the input of the second implementation.
    fn to_json(&self, proof: &InclusionProof) -> String {
        let column = |column: &Column| {
            let (name, type_name) = (column.name.as_str(), column.type_name.as_str());
            serde_json::json!([name, type_name, column.key_position])
        };
        let fields = self.schema.fields.iter();
        let fields: Vec<Vec<_>> = fields
            .map(|field| field.columns.iter().map(column).collect())
            .collect();
        let values = self.fields.iter().map(|values| {
            let hex = |value: &Option<Vec<u8>>| value.as_ref().map(|value| hex(value));
            values.iter().map(hex).collect::<Vec<_>>()
        });
        let head = borsh::to_vec(&self.head).unwrap();
        serde_json::json!({
            "random": hex(&self.random),
            "index": self.index.get(),
            "operation": head[0],
            "ends_transaction": head[1],
            "transaction": self.head.transaction.get(),
            "time": self.head.time.get(),
            "previous": self.head.previous().map_or(0, |index| index.get() + 1),
            "schema": {
                "cluster": self.schema.cluster,
                "table_id": self.schema.table_id,
                "database": self.schema.database.as_str(),
                "table": self.schema.table.as_str(),
                "version": self.schema.version,
                "fields": fields,
            },
            "fields": values.collect::<Vec<_>>(),
            "place": proof.index.get(),
            "count": proof.count.get(),
            "path": proof.path.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
        .to_string()
    }
}

fn head(schema: SchemaHash) -> RecordHead {
    RecordHead::new(
        Operation::Update,
        true,
        schema,
        TransactionNumber::new(7),
        TimestampMs::new(1_800_000_000_000),
        Some(LeafIndex::new(3)),
    )
}

/// Erases some fields of each record. The leaf stays the same, also after a second erasure, and the other
/// fields can still be shown.
#[test]
fn records_keep_their_leaves_without_erased_fields() {
    let mut random = ChaCha8Rng::seed_from_u64(11);
    let mut cases: Vec<Case> = (0..60).map(|_| Case::random(&mut random)).collect();
    cases.retain(|case| !case.fields.is_empty());
    let expected = leaves(&cases);
    let mut batch = LeafHasher::default();
    for (number, case) in cases.iter().enumerate() {
        let columns = encode(&case.fields);
        let complete = RecordContent {
            head: case.head,
            salts: RecordSalts::Secret(case.secret()),
            columns: &columns,
        };
        if number.is_multiple_of(3) {
            batch.push(&case.schema, &complete);
            continue;
        }
        let is_first = |field: usize| field.is_multiple_of(3);
        let once = complete.erase_fields(&case.schema, is_first).unwrap();
        let once = RecordContent {
            salts: RecordSalts::Remaining(&once.salts),
            columns: &once.columns,
            ..complete
        };
        let twice = once.erase_fields(&case.schema, |field| field == 1).unwrap();
        let twice = RecordContent {
            salts: RecordSalts::Remaining(&twice.salts),
            columns: &twice.columns,
            ..complete
        };
        batch.push(&case.schema, &twice);
        let is_erased = |field: usize| is_first(field) || field == 1;
        let shown = DisclosedRecord::new(&case.schema, &twice, |_| true).unwrap();
        assert_eq!(shown, case.disclose(|field| !is_erased(field)));
        let count = case.schema.fields.len();
        let erased: Vec<usize> = (0..count).filter(|field| is_erased(*field)).collect();
        assert_eq!(twice.salts.erased_fields(count).unwrap(), erased);
    }
    assert_eq!(batch.take_leaves(), expected);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

fn leaves(cases: &[Case]) -> Vec<Hash> {
    let mut batch = LeafHasher::default();
    for case in cases {
        let columns = encode(&case.fields);
        let content = RecordContent {
            head: case.head,
            salts: RecordSalts::Secret(case.secret()),
            columns: &columns,
        };
        batch.push(&case.schema, &content);
    }
    batch.take_leaves()
}

fn plain_leaf(record: &[u8]) -> Hash {
    let mut padded = record.to_vec();
    padded.push(0x80);
    padded.resize(padded.len().next_multiple_of(64), 0);
    Domain::MerkleLeaf.hash(&padded)
}

fn bytes(length: usize) -> Vec<u8> {
    (0..length).map(|index| (index % 251) as u8).collect()
}

/// The record that the specification shows.
fn example() -> Case {
    let case = Case::of(vec![
        vec![Some(4_u32.to_le_bytes().to_vec())],
        vec![Some(b"900.00".to_vec())],
        vec![None],
        vec![
            Some(b"Ada Lovelace".to_vec()),
            Some(b"ada@example.org".to_vec()),
        ],
    ]);
    let schema = SchemaHash::new(Domain::Schema.hash(b"example"));
    Case {
        head: head(schema),
        ..case
    }
}

#[test]
fn formats_match_the_golden_vectors() {
    let mut vectors: Vec<(String, String)> = Vec::new();
    let mut add = |name: &str, bytes: &[u8]| vectors.push((name.to_owned(), hex(bytes)));
    let case = example();
    add("example/schema", &case.schema.encode());
    add("example/schema_hash", case.schema.hash().get().as_bytes());
    add("example/record", &case.record());
    add("example/leaf", case.leaf().as_bytes());
    let partial = case.disclose(|field| field == 1);
    add("example/disclosed_field_1", &partial.encode());
    let values = [
        ("null", None),
        ("empty", Some(bytes(0))),
        ("42", Some(bytes(42))),
        ("43", Some(bytes(43))),
    ];
    for (name, value) in values
        .into_iter()
        .chain([("1024", Some(bytes(1_024))), ("1025", Some(bytes(1_025)))])
    {
        let leaf = Case::of(vec![vec![value]]).leaf();
        add(&format!("value/{name}"), leaf.as_bytes());
    }
    for count in [1, 2, 30, 31, 2_046] {
        let fields = (0..count).map(|field| vec![Some(bytes(field % 50))]);
        let leaf = Case::of(fields.collect()).leaf();
        add(&format!("fields/{count}"), leaf.as_bytes());
    }
    let mut latest = LatestRecords::default();
    for index in 0..2_049_u64 {
        latest.append((index % 3 == 2).then(|| LeafIndex::new(index - 1)));
    }
    add("latest/root_of_2049", latest.root().get().as_bytes());
    let lines = vectors
        .iter()
        .map(|(name, hex)| format!("  \"{name}\": \"{hex}\""));
    let text = format!("{{\n{}\n}}\n", lines.collect::<Vec<_>>().join(",\n"));
    let path = "testdata/golden.json";
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    assert_eq!(text, std::fs::read_to_string(path).unwrap());
}

/// Each line of a ```` ```records:NAME ```` block on the specification page begins with hex, and
/// together they are the vector.
#[test]
fn specification_shows_the_golden_vectors() {
    let page = include_str!("../../../docs/src/spec/records.md");
    let golden = include_str!("../testdata/golden.json");
    let mut blocks = page.split("```records:").skip(1).peekable();
    assert!(blocks.peek().is_some());
    for block in blocks {
        let (name, block) = block.split_once('\n').unwrap();
        let (lines, _) = block.split_once("```").unwrap();
        let hex = lines
            .lines()
            .filter_map(|line| line.split_whitespace().next());
        let expected = format!("\"{name}\": \"{}\"", hex.collect::<String>());
        assert!(golden.contains(&expected), "{name}");
    }
}

/// Returns the number of records to compare.
fn case_count() -> usize {
    scaled(60, 300)
}

#[test]
fn second_implementation_agrees_on_random_records_and_proofs() {
    const LOG_LENGTH: usize = 40;
    let script = "tests/reference.py";
    let mut python = Command::new("python3")
        .arg(script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 is installed");
    let mut input = python.stdin.take().unwrap();
    let mut output = BufReader::new(python.stdout.take().unwrap()).lines();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for round in 0..case_count().div_ceil(LOG_LENGTH) {
        let count = LOG_LENGTH - round % 7;
        let cases: Vec<Case> = (0..count).map(|_| Case::random(&mut rng)).collect();
        let mut log = MountainRange::new();
        let records: Vec<Vec<u8>> = cases.iter().map(Case::record).collect();
        log.extend(records.iter().map(Vec::as_slice));
        for (index, (case, leaf)) in cases.iter().zip(leaves(&cases)).enumerate() {
            let proof = log.prove(LeafIndex::new(index as u64)).unwrap();
            writeln!(input, "{}", case.to_json(&proof)).unwrap();
            input.flush().unwrap();
            let expected = format!("{leaf} {}", log.root());
            assert_eq!(output.next().unwrap().unwrap(), expected);
        }
    }
    drop(input);
    assert!(python.wait().unwrap().success());
}

#[test]
fn batch_gives_the_leaf_of_each_record() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let cases: Vec<Case> = (0..200).map(|_| Case::random(&mut rng)).collect();
    for (case, leaf) in cases.iter().zip(leaves(&cases)) {
        assert_eq!(leaf, plain_leaf(&case.record()));
    }
}

/// Decodes a changed proof as a reader would, and returns its leaf.
fn leaf_of(proof: &[u8]) -> Option<Hash> {
    let record = DisclosedRecord::decode(proof).ok()?;
    Some(plain_leaf(&record.to_record().encode()))
}

#[test]
fn each_changed_bit_of_a_disclosed_record_gives_another_leaf() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let cases: Vec<Case> = (0..20).map(|_| Case::random(&mut rng)).collect();
    for case in cases.into_iter().chain([example()]) {
        let mask = rng.next_u64();
        let proof = case.disclose(|field| mask >> field & 1 == 1).encode();
        assert_eq!(leaf_of(&proof), Some(case.leaf()));
        for bit in 0..8 * proof.len() {
            let mut changed = proof.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(leaf_of(&changed), Some(case.leaf()), "bit {bit}");
        }
    }
}

#[test]
fn hidden_and_erased_fields_keep_the_leaf() {
    let case = example();
    let erased = case.disclose(|field| field != 3);
    assert_eq!(plain_leaf(&erased.to_record().encode()), case.leaf());
    let hidden = erased.clone().redact_except(|field| field == 1);
    assert_eq!(hidden.to_record(), erased.to_record());
    let DisclosedField::Shown { columns, .. } = &hidden.fields[1] else {
        panic!("field 1 is shown");
    };
    let shown: Vec<_> = DisclosedValues::new(columns).collect();
    assert_eq!(shown, [Ok(DisclosedValue::Value(b"900.00"))]);
    let is_hidden = |field: &&DisclosedField| matches!(field, DisclosedField::Hidden(_));
    assert_eq!(hidden.fields.iter().filter(is_hidden).count(), 3);
    // Fields in another order, one fewer or one twice are another record.
    for order in [
        &[1, 0, 2, 3][..],
        &[0, 1, 2],
        &[0, 1, 2, 2],
        &[0, 1, 2, 3, 3],
    ] {
        let fields = order.iter().map(|index| erased.fields[*index].clone());
        let other = DisclosedRecord {
            head: erased.head,
            fields: List::new(fields.collect()).unwrap(),
        };
        assert_ne!(
            plain_leaf(&other.to_record().encode()),
            case.leaf(),
            "{order:?}"
        );
    }
}

/// All values of a PIN are tried against the remains of an erasure. The same search finds the
/// PIN if the salt is known, so this test can fail.
#[test]
fn short_values_cannot_be_guessed_after_an_erasure() {
    let case = Case::of(vec![vec![Some(bytes(4))], vec![Some(b"4711".to_vec())]]);
    let DisclosedField::Hidden(erased) = case.disclose(|field| field == 0).fields[1] else {
        panic!("the field is hidden");
    };
    let DisclosedField::Shown { salt, .. } = case.disclose(|_| true).fields[1].clone() else {
        panic!("the field is shown");
    };
    let zero = pyralog_records::FieldSalt::new([0; 16]);
    let find = |salt| {
        (0..10_000).find(|pin| {
            let mut columns = Vec::new();
            push_value(Some(format!("{pin:04}").as_bytes()), &mut columns);
            let columns = pyralog_primitives::codec::Bytes::new(columns).unwrap();
            DisclosedField::Shown { salt, columns }.hash() == erased
        })
    };
    assert_eq!((find(salt), find(zero)), (Some(4_711), None));
}

#[test]
fn values_that_do_not_match_the_schema_are_rejected() {
    let case = example();
    let columns = encode(&case.fields);
    let check = |columns: &[u8]| case.schema.check_values(columns);
    assert!(check(&columns[..columns.len() - 1]).is_err());
    assert!(check(&[&columns[..], &[0]].concat()).is_err());
    assert!(check(&[]).is_err());
    assert_eq!(check(&columns), Ok(()));
}

#[test]
fn bits_follow_the_latest_record_of_each_row() {
    let mut rng = ChaCha8Rng::seed_from_u64(4);
    let mut rows = [None; 50];
    let mut latest = LatestRecords::default();
    for index in 0..5_000 {
        let row = &mut rows[rng.next_u64() as usize % 50];
        assert!(latest.append(row.replace(LeafIndex::new(index))));
    }
    let root: MerkleRoot = latest.root();
    for index in (0..5_000).map(LeafIndex::new) {
        let is_latest = rows.contains(&Some(index));
        assert_eq!(latest.is_latest(index), is_latest);
        let (chunk, proof) = latest.prove(index).unwrap();
        assert_eq!(verify_latest(root, index, &chunk, &proof), is_latest);
    }
    assert_eq!(latest.prove(LeafIndex::new(6_144)), None);
    let replaced = (0..5_000)
        .map(LeafIndex::new)
        .find(|index| !latest.is_latest(*index));
    assert!(
        !latest.append(replaced),
        "two records cannot replace the same one"
    );
    assert!(!latest.append(Some(LeafIndex::new(5_000))));
    assert_eq!(latest.count().get(), 5_000);
}
