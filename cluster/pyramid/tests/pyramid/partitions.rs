//! Many partitions, repeated and rejected commands, and copies.

use pyralog_kv::Options;
use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_pyramid::{CommitError, PartitionId, Pyramid, Rejection, SnapshotError};
use pyralog_types::command::{Command, CommandNumber, InvalidCommand, Write};

use crate::table::{Model, commit};

fn in_memory(seed: u64) -> (Pyramid, PartitionId, Model) {
    let pyramid = Pyramid::in_memory(Options::default()).unwrap();
    let id = pyramid.create_partition().unwrap();
    let mut model = Model::new(seed, pyramid.cluster());
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    (pyramid, id, model)
}

#[test]
fn partitions_are_independent() {
    let dir = tempfile::tempdir().unwrap();
    let pyramid = Pyramid::open(dir.path(), Options::default()).unwrap();
    let mut models = Vec::new();
    for seed in 0..30 {
        let (id, mut model) = (
            pyramid.create_partition().unwrap(),
            Model::new(seed, pyramid.cluster()),
        );
        let first = model.create_table();
        commit(&pyramid, id, &mut model, first);
        models.push((id, model));
    }
    for round in 0..600 {
        let (id, model) = &mut models[round * 7 % 30];
        let command = model.next_command();
        commit(&pyramid, *id, model, command);
    }
    let ids: Vec<PartitionId> = models.iter().map(|(id, _)| *id).collect();
    assert_eq!(pyramid.partition_ids(), ids);
    for (id, model) in &mut models {
        model.compare(&pyramid.snapshot(*id).unwrap());
    }
    assert_eq!(pyramid.verify().unwrap().len(), 30);
}

#[test]
fn repeated_command_is_applied_once() {
    let (pyramid, id, mut model) = in_memory(4);
    let (command, expected) = loop {
        let command = model.next_command();
        let expected = model.apply(&command);
        let committed = pyramid.commit_blocking(id, command.clone());
        assert_eq!(committed, expected.clone().map_err(CommitError::Rejected));
        if let Ok(applied) = expected {
            break (command, applied);
        }
    };
    for _ in 0..3 {
        let again = pyramid.commit_blocking(id, command.clone());
        assert_eq!(again, Ok(expected));
    }
    let mut other = command.clone();
    other.transaction = pyralog_records::TransactionNumber::new(0);
    let reused = pyramid.commit_blocking(id, other);
    assert_eq!(reused, Err(Rejection::NumberReused.into()));
    let mut earlier = command.clone();
    earlier.id.number = CommandNumber::new(0);
    let superseded = pyramid.commit_blocking(id, earlier);
    assert_eq!(superseded, Err(Rejection::Superseded.into()));
    model.compare_current(&pyramid.snapshot(id).unwrap());
}

#[test]
fn stale_or_invalid_command_is_rejected() {
    let (pyramid, id, mut model) = in_memory(5);
    let mut rejected = |change: &dyn Fn(&mut Command)| {
        let mut command = model.next_command();
        change(&mut command);
        match pyramid.commit_blocking(id, command) {
            Err(CommitError::Rejected(rejection)) => rejection,
            other => panic!("{other:?}"),
        }
    };
    let catalog = LeafCount::new(1);
    let rejection = rejected(&|command| command.catalog_version = LeafCount::new(0));
    assert_eq!(rejection, Rejection::CatalogChanged { catalog });
    let rejection = rejected(&|command| command.read_version.version = LeafCount::new(100));
    let (read, latest) = (LeafCount::new(100), LeafCount::new(1));
    assert_eq!(rejection, Rejection::ReadVersionAhead { read, latest });
    let rejection = rejected(&|command| {
        command.read_version.version = LeafCount::new(1);
        command.read_version.last_leaf = Hash::new([1; 32]);
    });
    assert_eq!(rejection, Rejection::OtherHistory);
    let unknown = pyralog_records::SchemaHash::new(Hash::ZERO);
    // The table is empty, so a single insertion meets no conflict.
    let keep_insertion = |command: &mut Command, change: &dyn Fn(&mut Write)| {
        let mut write = command.writes[0].clone();
        (write.expected_version, write.is_deletion) = (None, false);
        change(&mut write);
        command.writes = List::new(vec![write]).unwrap();
        command.index_writes = List::default();
        command.conditions = List::default();
    };
    let rejection = rejected(&|command| {
        keep_insertion(command, &|write| write.row.schema = unknown);
    });
    let schema = unknown;
    assert_eq!(rejection, Rejection::UnknownSchema { schema });
    let rejection = rejected(&|command| {
        let columns = Bytes::new(vec![0]).unwrap();
        keep_insertion(command, &|write| write.row.values = columns.clone());
    });
    assert!(matches!(rejection, Rejection::Values(_)), "{rejection}");
    // A command of yesterday, after one of today.
    let today = TimestampMs::new(2_000_000_000);
    let mut command = model.next_command();
    command.time = today;
    keep_insertion(&mut command, &|_| {});
    pyramid.commit_blocking(id, command).unwrap();
    let command = model.next_command();
    let expired = pyramid.commit_blocking(id, command);
    assert_eq!(expired, Err(Rejection::Expired.into()));
    let other = PartitionId::new(7);
    let command = model.next_command();
    let unknown = pyramid.commit_blocking(other, command);
    assert_eq!(unknown, Err(Rejection::UnknownPartition(other).into()));
}

#[test]
fn rejected_command_stays_rejected() {
    let (pyramid, id, mut model) = in_memory(10);
    let mut command = model.next_command();
    command.catalog_version = LeafCount::new(0);
    let first = pyramid.commit_blocking(id, command.clone());
    assert!(matches!(first, Err(CommitError::Rejected(_))), "{first:?}");
    let second = pyramid.commit_blocking(id, command);
    assert_eq!(second, Err(Rejection::RejectedBefore.into()));
}

#[test]
fn command_of_a_clock_that_is_ahead_is_rejected() {
    let (pyramid, id, mut model) = in_memory(11);
    let mut command = model.next_command();
    command.time = TimestampMs::new(u64::MAX);
    let error = pyramid.commit_blocking(id, command).unwrap_err();
    assert!(matches!(error, CommitError::ClockAhead { .. }), "{error}");
}

/// Compares a member that deletes content with one that keeps it: the same commands give the same
/// records.
#[test]
fn deleted_content_does_not_change_later_records() {
    let dir = tempfile::tempdir().unwrap();
    let original = Pyramid::open(&dir.path().join("original"), Options::default()).unwrap();
    let id = original.create_partition().unwrap();
    let mut model = Model::new(12, original.cluster());
    let first = model.create_table();
    commit(&original, id, &mut model, first);
    for _ in 0..100 {
        let command = model.next_command();
        commit(&original, id, &mut model, command);
    }
    let copy = dir.path().join("copy");
    original.prune(id, LeafCount::new(1)).unwrap();
    original.checkpoint(&copy).unwrap();
    let copy = Pyramid::open(&copy, Options::default()).unwrap();
    let retain = |pyramid: &Pyramid, oldest: u64| {
        let snapshot = pyramid.snapshot(id).unwrap();
        let key = &snapshot.changes(LeafIndex::new(0), 1_000).unwrap();
        let retention = key.iter().rev().filter_map(|change| change.row.as_ref());
        let mut retention = retention.filter(|row| row.key()[..4] == [0, 0, 0, 2]);
        let expected = retention.next().map(|row| row.row().version);
        let oldest = LeafCount::new(oldest);
        pyralog_pyramid::set_oldest_version(pyramid.cluster(), oldest, expected)
    };
    let mut command = model.next_command();
    command.writes = List::new(vec![retain(&original, 90)]).unwrap();
    command.index_writes = List::default();
    command.conditions = List::default();
    original.commit_blocking(id, command.clone()).unwrap();
    copy.commit_blocking(id, command).unwrap();
    copy.delete_unretained(id).unwrap();
    for _ in 0..300 {
        let command = model.next_command();
        let result = original.commit_blocking(id, command.clone());
        assert_eq!(copy.commit_blocking(id, command), result);
    }
    let root = |pyramid: &Pyramid| pyramid.snapshot(id).unwrap().record_root();
    assert_eq!(root(&copy), root(&original));
    copy.verify().unwrap();
    original.verify().unwrap();
}

#[test]
fn invalid_command_is_rejected_before_it_is_queued() {
    let (pyramid, id, mut model) = in_memory(6);
    let mut command = model.next_command();
    let write = command.writes[0].clone();
    let writes = vec![write.clone(), write];
    command.writes = List::new(writes).unwrap();
    let error = pyramid.commit_blocking(id, command).unwrap_err();
    assert!(matches!(
        error,
        CommitError::Invalid(InvalidCommand::Order { .. })
    ));
}

#[test]
fn checkpoint_is_an_independent_copy() {
    let (dir, copies) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let pyramid = Pyramid::open(dir.path(), Options::default()).unwrap();
    let (id, mut model) = (
        pyramid.create_partition().unwrap(),
        Model::new(7, pyramid.cluster()),
    );
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    for _ in 0..50 {
        let command = model.next_command();
        commit(&pyramid, id, &mut model, command);
    }
    let path = copies.path().join("copy");
    pyramid.checkpoint(&path).unwrap();
    let at_copy = model.clone();
    for _ in 0..50 {
        let command = model.next_command();
        commit(&pyramid, id, &mut model, command);
    }
    let copy = Pyramid::open_existing(&path, Options::default()).unwrap();
    assert_eq!(copy.cluster(), pyramid.cluster());
    at_copy.compare_current(&copy.snapshot(id).unwrap());
    copy.verify().unwrap();
    model.compare_current(&pyramid.snapshot(id).unwrap());
}

#[test]
fn versions_outside_the_retained_range_are_errors() {
    let (pyramid, id, mut model) = in_memory(8);
    for _ in 0..50 {
        let command = model.next_command();
        commit(&pyramid, id, &mut model, command);
    }
    let oldest = pyramid.prune(id, LeafCount::new(20)).unwrap();
    // A transaction is retained completely.
    assert!((2..=20).contains(&oldest.get()), "{oldest}");
    assert_eq!(pyramid.prune(id, LeafCount::new(3)), Ok(oldest));
    let view = pyramid.snapshot(id).unwrap();
    let (asked, latest) = (LeafCount::new(oldest.get() - 1), view.version());
    assert_eq!(
        view.get_at(b"", asked),
        Err(SnapshotError::Pruned { asked, oldest })
    );
    let asked = LeafCount::new(latest.get() + 1);
    assert_eq!(
        view.get_at(b"", asked),
        Err(SnapshotError::Future { asked, latest })
    );
    let beyond = LeafIndex::new(latest.get());
    assert_eq!(
        view.prove_inclusion(beyond, view.version()),
        Err(SnapshotError::NoRecord(beyond))
    );
    let row = view.changes(LeafIndex::new(latest.get() - 1), 1).unwrap();
    let row = row[0].row.as_ref().unwrap();
    assert!(view.schema(row).is_some());
}
