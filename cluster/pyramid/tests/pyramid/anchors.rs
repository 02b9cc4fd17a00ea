//! Proofs of rows through anchors, and what an audit finds.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};

use futures::executor::block_on;
use pyralog_fixtures::journal_chain::Chain;
use pyralog_kv::Options;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::finality::TrustRoot;
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_pyramid::{
    AuditProblem, CommitError, LatestBits, PartitionId, PartitionSnapshot, ProofScope, ProveError,
    Pyramid, Rejection, commit_to_latest,
};
use pyralog_records::{
    Anchor, LatestRecords, Operation, ProvedRow, ProvedValue, RowProof, RowProofError,
};
use pyralog_types::cell_text;
use pyralog_types::command::ErasedContent;

use crate::table::{Model, commit};

/// An hour in milliseconds.
const HOUR: u64 = 60 * 60 * 1_000;

/// Database with anchored random changes.
struct Anchored {
    pyramid: Pyramid,
    id: PartitionId,
    chain: Chain,
    model: Model,
}

impl Anchored {
    fn new(seed: u64, command_count: u32) -> Self {
        let pyramid = Pyramid::in_memory(Options::default()).unwrap();
        let id = pyramid.create_partition().unwrap();
        let mut model = Model::new(seed, pyramid.cluster());
        let first = model.create_table();
        commit(&pyramid, id, &mut model, first);
        let validator_count = if seed.is_multiple_of(2) { 4 } else { 1 };
        let chain = Chain::new(pyramid.cluster().get(), validator_count);
        let mut anchored = Self {
            pyramid,
            id,
            chain,
            model,
        };
        for number in 0..command_count {
            let command = anchored.model.next_command();
            commit(&anchored.pyramid, id, &mut anchored.model, command);
            if number % 9 == 8 {
                anchored.anchor();
            }
        }
        anchored
    }

    fn log(&self) -> PartitionSnapshot {
        self.pyramid.snapshot(self.id).unwrap()
    }

    /// Anchors all records at the time of the last one.
    fn anchor(&mut self) {
        let log = self.log();
        let latest = log.latest_anchor().unwrap();
        let from = latest.map(|(anchor, _)| anchor.count).unwrap_or_default();
        if let Some(records) = log.extension(from).unwrap() {
            let proof = self.chain.extend(&records, log.time());
            let put = self.pyramid.put_anchor(self.id, log.version(), &proof);
            block_on(put).unwrap();
        }
    }

    /// Commits to the latest records, and returns their bits.
    fn commit_to_latest(&mut self) -> LatestRecords {
        let mut latest = LatestRecords::default();
        assert!(self.log().extend_latest(&mut latest, u64::MAX).unwrap());
        self.write_latest(&mut latest);
        latest
    }

    fn write_latest(&mut self, latest: &mut LatestRecords) {
        let write = commit_to_latest(self.pyramid.cluster(), latest);
        let command = self.model.command(vec![write], Vec::new());
        commit(&self.pyramid, self.id, &mut self.model, command);
    }

    fn anchors(&self) -> Vec<Anchor> {
        let anchors = self.log().scan_anchors(LeafCount::new(0), usize::MAX);
        anchors
            .unwrap()
            .into_iter()
            .map(|(anchor, _)| anchor)
            .collect()
    }

    /// Returns the problems that an audit with these anchors finds.
    fn problems(&self, anchors: Vec<Anchor>) -> Vec<AuditProblem> {
        let reports = self.pyramid.audit(&BTreeMap::from([(self.id, anchors)]));
        reports.unwrap().remove(&self.id).unwrap().problems
    }
}

#[test]
fn anchored_records_are_proved_with_any_selection_of_columns() {
    let mut anchored = Anchored::new(31, 14_000);
    let unanchored = anchored.log().version();
    let command = anchored.model.next_command();
    commit(&anchored.pyramid, anchored.id, &mut anchored.model, command);
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    let anchors = anchored.anchors();
    let anchored_count = anchors.last().unwrap().count;
    assert!(anchored_count.get() > 10_000, "{anchored_count}");
    for index in 0..log.version().get() {
        let record = LeafIndex::new(index);
        let selected = index as usize % 3;
        let proof = log.prove_row(record, ProofScope::Version, |column| column == selected);
        if index >= anchored_count.get() {
            let refused = matches!(proof, Err(ProveError::NotAnchored { .. }));
            assert!(refused && index >= unanchored.get() - 9);
            continue;
        }
        let encoded = proof.unwrap().encode();
        let proof = RowProof::decode(&encoded).unwrap();
        let row = proof
            .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
            .unwrap();
        let version = &row.versions[0];
        assert_eq!(version.index, record);
        // The first anchor that covers the record is the oldest evidence.
        let first = anchors.iter().find(|anchor| anchor.count.get() > index);
        assert_eq!(Some(&version.anchor), first);
        let (_, operation, columns) = &anchored.model.log[index as usize];
        assert_eq!(version.head.operation, *operation);
        let mut shown = pyralog_records::ColumnValues::new(columns).flatten();
        for (position, (column, value)) in version.columns.iter().enumerate() {
            let expected = match (position == selected, shown.next().unwrap()) {
                (false, _) => ProvedValue::Hidden,
                (true, None) => ProvedValue::Null,
                (true, Some(cell)) => ProvedValue::Cell(cell),
            };
            assert_eq!(*value, expected, "{index} {}", column.name.as_str());
        }
    }
}

#[test]
fn history_proves_all_versions_of_a_row() {
    let mut anchored = Anchored::new(32, 300);
    anchored.anchor();
    let (log, model) = (anchored.log(), &anchored.model);
    let validators = anchored.chain.validators();
    let mut longest = 0;
    for key in model.rows.keys() {
        let latest = log.get(key).unwrap().unwrap().row().version;
        let proof = log
            .prove_row(latest, ProofScope::History, |_| true)
            .unwrap();
        let proved = proof
            .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
            .unwrap();
        assert!(proved.is_complete());
        let all = model.log.iter().zip(0..);
        let all = all.filter(|((own, ..), _)| own == key);
        let mut expected: Vec<u64> = all.map(|(_, index)| index).collect();
        expected.reverse();
        let found = proved.versions.iter().map(|version| version.index.get());
        assert_eq!(found.collect::<Vec<_>>(), expected);
        assert!(proved.versions.last().unwrap().head.operation == Operation::Insert);
        longest = longest.max(expected.len());
    }
    assert!(longest > 5, "{longest}");
}

#[test]
fn current_versions_are_proved() {
    let mut anchored = Anchored::new(40, 200);
    let mut bits = anchored.commit_to_latest();
    let count = bits.count();
    // Later changes do not matter.
    for _ in 0..20 {
        let command = anchored.model.next_command();
        commit(&anchored.pyramid, anchored.id, &mut anchored.model, command);
    }
    anchored.anchor();
    assert_eq!(anchored.problems(anchored.anchors()), []);
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    let mut last_records = BTreeMap::new();
    for ((key, operation, _), index) in anchored.model.log.iter().zip(0..count.get()) {
        last_records.insert(key, (index, *operation));
    }
    let mut current_count = 0;
    for index in 0..count.get() {
        let (key, operation, _) = &anchored.model.log[index as usize];
        let is_current = last_records[key].0 == index && *operation != Operation::Delete;
        let record = LeafIndex::new(index);
        let proof = LatestBits::new(&mut bits, record)
            .map(|bits| log.prove_current_row(record, ProofScope::Version, |_| true, bits));
        let Some(Ok(proof)) = proof else {
            assert!(!is_current, "{index}");
            continue;
        };
        assert!(is_current, "{index}");
        let row = proof
            .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
            .unwrap();
        assert_eq!(row.latest.unwrap().record_count, count);
        current_count += 1;
    }
    assert!(current_count > 10);
    assert_eq!(
        LatestBits::new(&mut bits, LeafIndex::new(count.get())),
        None
    );
}

#[test]
fn partition_commits_to_its_latest_records() {
    let mut anchored = Anchored::new(43, 40);
    let (pyramid, id) = (&anchored.pyramid, anchored.id);
    let key = anchored.model.rows.keys().last().unwrap();
    let current = anchored.log().get(key).unwrap().unwrap().row().version;
    let bits = pyramid.prove_latest(id, current).unwrap().unwrap();
    assert_eq!(bits.commitment.get() + 1, anchored.log().version().get());
    // There is nothing new to commit to.
    let again = pyramid.prove_latest(id, current);
    assert_eq!(again, Ok(Some(bits.clone())));
    let log = &anchored.model.log;
    let has_later = |index: &usize| {
        log[index + 1..]
            .iter()
            .any(|(key, ..)| *key == log[*index].0)
    };
    let replaced = (0..log.len()).find(has_later).unwrap();
    let replaced = LeafIndex::new(replaced as u64);
    assert_eq!(pyramid.prove_latest(id, replaced), Ok(None));
    anchored.anchor();
    let proof = anchored
        .log()
        .prove_current_row(current, ProofScope::Version, |_| true, bits);
    let (proof, validators) = (proof.unwrap(), anchored.chain.validators());
    let row = proof
        .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
        .unwrap();
    assert!(row.latest.is_some());
    assert_eq!(anchored.problems(anchored.anchors()), []);
}

#[test]
fn proof_of_another_row_does_not_show_a_current_version() {
    let mut anchored = Anchored::new(41, 0);
    // All records have the same anchor.
    for _ in 0..100 {
        let command = anchored.model.next_command();
        commit(&anchored.pyramid, anchored.id, &mut anchored.model, command);
    }
    let mut bits = anchored.commit_to_latest();
    anchored.anchor();
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    let replaced = (0..bits.count().get()).map(LeafIndex::new);
    let replaced = replaced.filter(|record| !bits.is_latest(*record));
    let replaced: Vec<LeafIndex> = replaced.collect();
    let current = anchored.model.rows.keys().last().unwrap();
    let current = log.get(current).unwrap().unwrap().row().version;
    let proof = LatestBits::new(&mut bits, current).unwrap();
    let proof = log.prove_current_row(current, ProofScope::Version, |_| true, proof);
    let mut proof = proof.unwrap();
    let mut replaced_count = 0;
    for record in replaced {
        let old = log.prove_row(record, ProofScope::Version, |_| true);
        proof.records = old.unwrap().records;
        let verified = proof.verify(&TrustRoot::byzantine(Chain::genesis(), &validators));
        assert_eq!(verified, Err(RowProofError::NotLatest(record)));
        replaced_count += 1;
    }
    assert!(replaced_count > 50);
}

#[test]
fn audit_finds_a_false_statement_about_latest_records() {
    let mut anchored = Anchored::new(42, 50);
    let mut latest = LatestRecords::default();
    for _ in 0..anchored.log().version().get() {
        assert!(latest.append(None));
    }
    anchored.write_latest(&mut latest);
    let problems = anchored.problems(anchored.anchors());
    assert_eq!(problems, [AuditProblem::Latest(latest.count())]);
    // It is about records that do not exist yet.
    for _ in 0..100 {
        assert!(latest.append(None));
    }
    let write = commit_to_latest(anchored.pyramid.cluster(), &mut latest);
    let command = anchored.model.command(vec![write], Vec::new());
    let rejected = block_on(anchored.pyramid.commit(anchored.id, command));
    let mismatch = CommitError::Rejected(Rejection::CommitmentMismatch);
    assert_eq!(rejected, Err(mismatch));
}

#[test]
fn every_flipped_bit_of_a_proof_file_is_refused() {
    let mut anchored = Anchored::new(33, 60);
    let mut bits = anchored.commit_to_latest();
    anchored.anchor();
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    let changed = log.changes(LeafIndex::new(0), usize::MAX).unwrap();
    let updated = changed.iter().rev().find(|change| {
        let row = change.row.as_ref().map(|row| row.row());
        let is_current = bits.is_latest(change.index);
        is_current && row.is_some_and(|row| row.operation == Operation::Update)
    });
    let record = updated.unwrap().index;
    let bits = LatestBits::new(&mut bits, record).unwrap();
    let proof = log.prove_current_row(record, ProofScope::History, |column| column != 2, bits);
    let proof = proof.unwrap();
    let bytes = proof.encode();
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        let Ok(proof) = RowProof::decode(&flipped) else {
            continue;
        };
        let verified = proof.verify(&TrustRoot::byzantine(Chain::genesis(), &validators));
        assert!(verified.is_err(), "bit {bit}: {verified:?}");
    }
}

/// Runs the verifier of the book on many files. Prints the accepted ones with their columns.
const VERIFY_ALL: &str = "
import sys
sys.path.insert(0, sys.argv[1])
from verify_row import InvalidProof, show, verify
genesis = open(sys.argv[2]).read()
for path in sys.stdin.read().split():
    try:
        versions = verify(open(path, 'rb').read(), genesis)
        shown = [show(*column) for version in versions for column in version['columns'].values()]
        current = versions[0].get('current_at', '')
        print('|'.join([str(current), *shown]))
    except InvalidProof:
        print('refused')
";

#[test]
fn verifier_in_python_agrees() {
    // With a single validator, and with four.
    compare_with_python(37);
    compare_with_python(38);
}

fn compare_with_python(seed: u64) {
    let mut anchored = Anchored::new(seed, 60);
    let mut bits = anchored.commit_to_latest();
    anchored.anchor();
    let dir = tempfile::tempdir().unwrap();
    let genesis = dir.path().join("genesis.toml");
    std::fs::write(&genesis, anchored.chain.genesis_document()).unwrap();
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    let (mut paths, mut expected) = (Vec::new(), Vec::new());
    let is_shown = |column| column != 1;
    for (number, key) in anchored.model.rows.keys().enumerate() {
        let latest = log.get(key).unwrap().unwrap().row().version;
        // The last record contains the bits, and has none itself.
        let bits = LatestBits::new(&mut bits, latest).filter(|_| number % 2 == 0);
        let proof = match bits {
            Some(bits) => log.prove_current_row(latest, ProofScope::History, is_shown, bits),
            None => log.prove_row(latest, ProofScope::History, is_shown),
        };
        let bytes = proof.unwrap().encode();
        // Changed bytes all over the file.
        for step in [None, Some(number * 37), Some(bytes.len() - 1 - number * 29)] {
            let mut bytes = bytes.clone();
            if let Some(step) = step {
                let position = step % bytes.len();
                bytes[position] ^= 1 << (number % 8);
            }
            let path = dir.path().join(format!("{}.proof", paths.len()));
            std::fs::write(&path, &bytes).unwrap();
            paths.push(path.to_str().unwrap().to_owned());
            let proof = RowProof::decode(&bytes).ok();
            let row = proof.as_ref();
            let row = row.and_then(|proof| {
                proof
                    .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
                    .ok()
            });
            assert_eq!(row.is_some(), step.is_none());
            expected.push(row.map_or("refused".to_owned(), |row| shown_values(&row)));
        }
    }
    let verifier = "../../docs/src/verify";
    let mut python = Command::new("python3")
        .args(["-c", VERIFY_ALL, verifier])
        .arg(&genesis)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 is installed");
    let mut input = python.stdin.take().unwrap();
    input.write_all(paths.join("\n").as_bytes()).unwrap();
    drop(input);
    let output = python.wait_with_output().unwrap();
    assert!(output.status.success());
    let output = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.lines().collect::<Vec<_>>(), expected);
}

/// Returns the values of all versions, as the verifier prints them.
fn shown_values(row: &ProvedRow<'_>) -> String {
    let columns = row.versions.iter().flat_map(|version| &version.columns);
    let values = columns.map(|(column, value)| match value {
        ProvedValue::Hidden => "(hidden)".to_owned(),
        ProvedValue::Null => "NULL".to_owned(),
        ProvedValue::Cell(cell) => cell_text(column.type_name.as_str(), cell).unwrap(),
        ProvedValue::Hashed { .. } => panic!("the values are short"),
    });
    let current = row.latest.as_ref().map(|latest| latest.time.to_string());
    let current = std::iter::once(current.unwrap_or_default());
    current.chain(values).collect::<Vec<_>>().join("|")
}

#[test]
fn erased_rows_leave_only_their_leaves() {
    let mut anchored = Anchored::new(39, 150);
    anchored.anchor();
    let (root, version) = (anchored.log().record_root(), anchored.log().version());
    let rows = anchored.model.rows.keys();
    // The first row is the schema.
    let erased: Vec<Vec<u8>> = rows.skip(1).step_by(2).cloned().collect();
    for key in &erased {
        let records = anchored.log().erased_records(key, &ErasedContent::All);
        let command = anchored.model.erase(key, records.unwrap().whole);
        let committed = anchored.pyramid.commit_blocking(anchored.id, command);
        committed.unwrap();
    }
    assert!(anchored.pyramid.purge_erased().unwrap());
    assert_eq!(anchored.problems(anchored.anchors()), []);
    let (log, validators) = (anchored.log(), anchored.chain.validators());
    assert_eq!(log.record_root_at(version).unwrap(), root);
    for (index, (key, ..)) in anchored.model.log.iter().enumerate() {
        let record = LeafIndex::new(index as u64);
        let proof = log.prove_row(record, ProofScope::Version, |_| true);
        if erased.contains(key) {
            assert_eq!(proof, Err(ProveError::NotRetained(record)));
        } else {
            let proof = proof.unwrap();
            assert!(
                proof
                    .verify(&TrustRoot::byzantine(Chain::genesis(), &validators))
                    .is_ok()
            );
        }
    }
    for key in &erased {
        assert_eq!(log.get_at(key, version).unwrap(), None);
    }
    anchored.pyramid.prune(anchored.id, log.version()).unwrap();
    assert_eq!(anchored.problems(anchored.anchors()), []);
}

#[test]
fn audit_names_a_row_that_was_changed_on_the_disk() {
    let anchored = Anchored::new(35, 100);
    assert_eq!(anchored.problems(anchored.anchors()), []);
    let mut name = String::new();
    let changed = anchored.pyramid.tamper(anchored.id, |schema, key, values| {
        if schema.table.as_str() != "public.rows" {
            return None;
        }
        key.clone_into(&mut name);
        let mut changed = values.to_vec();
        *changed.last_mut().unwrap() ^= 1;
        Some(changed)
    });
    assert!(changed.unwrap());
    let problems = anchored.problems(anchored.anchors());
    let [AuditProblem::ChangedRow { row, .. }] = &problems[..] else {
        panic!("{problems:?}");
    };
    assert_eq!(*row, format!("row {name} of table public.rows"));
    assert!(anchored.pyramid.verify().is_err());
}

#[test]
fn audit_finds_another_history_and_wrong_times() {
    let anchored = Anchored::new(36, 100);
    let anchors = anchored.anchors();
    // A second set of books has other records than the chain.
    let mut other = anchors.clone();
    other[3].root = Anchored::new(37, 40).anchors()[0].root;
    let (count, height) = (other[3].count, other[3].height);
    let expected = [AuditProblem::Anchor { count, height }];
    assert_eq!(anchored.problems(other), expected);
    // The chain knows more records than the database has.
    let mut longer = anchors.clone();
    longer.last_mut().unwrap().count = LeafCount::new(u64::MAX);
    assert!(matches!(
        anchored.problems(longer)[..],
        [AuditProblem::Anchor { .. }]
    ));
    // Records that were added after an anchor say that they are older.
    let mut later = anchors.clone();
    for anchor in &mut later {
        anchor.time = TimestampMs::new(anchor.time.get() + 2 * HOUR);
    }
    let problems = anchored.problems(later.clone());
    let is_backdated = |problem: &AuditProblem| matches!(problem, AuditProblem::Backdated { .. });
    let after_first = anchored.log().version().get() - anchors[0].count.get();
    assert_eq!(problems.len() as u64, after_first);
    assert!(problems.iter().all(is_backdated));
    let reports = anchored
        .pyramid
        .audit(&BTreeMap::from([(anchored.id, later)]));
    let late = &reports.unwrap()[&anchored.id].late_anchors;
    assert_eq!(late.len(), anchors.len());
    assert_eq!(late[0].record_count, anchors[0].count.get());
}
