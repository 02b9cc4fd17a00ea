//! Random commands, compared with a model of plain maps.

use futures::executor::block_on;
use futures::future::join_all;
use pyralog_kit::scaled;
use pyralog_kv::Options;
use pyralog_primitives::LeafCount;
use pyralog_primitives::codec::Canonical as _;
use pyralog_pyramid::{CommitError, Pyramid};
use pyralog_types::command::ErasedContent;

use crate::table::{Model, commit};

/// Returns the number of commands.
fn command_count() -> u64 {
    scaled(4_000, 20_000)
}

/// Commits many commands at once, as concurrent sessions do, so that they share groups.
pub(crate) fn run(
    pyramid: &Pyramid,
    id: pyralog_pyramid::PartitionId,
    model: &mut Model,
    count: u64,
) {
    model.read_version = pyramid.snapshot(id).unwrap().read_version();
    let mut expected = Vec::new();
    let commits = (0..count).map(|_| {
        let command = model.next_command();
        expected.push(model.apply(&command).map_err(CommitError::Rejected));
        pyramid.commit(id, command)
    });
    let results = block_on(join_all(commits.collect::<Vec<_>>()));
    assert_eq!(results, expected);
}

#[test]
fn partition_matches_the_model_after_random_commands() {
    let dir = tempfile::tempdir().unwrap();
    let mut pyramid = Pyramid::open(dir.path(), Options::default()).unwrap();
    let id = pyramid.create_partition().unwrap();
    let mut model = Model::new(1, pyramid.cluster());
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    let rounds = command_count() / 100;
    for round in 0..rounds {
        let count = 1 + model.below(199);
        run(&pyramid, id, &mut model, count);
        if model.below(20) == 0 {
            let kept = model.log.len() as u64 - model.oldest;
            let keep_from = model.oldest + model.below(kept + 1);
            let oldest = pyramid.prune(id, LeafCount::new(keep_from)).unwrap();
            assert!(oldest.get() <= keep_from);
            model.prune(oldest.get());
        }
        if model.below(20) == 0 {
            drop(pyramid);
            pyramid = Pyramid::open_existing(dir.path(), Options::default()).unwrap();
        }
        if round % 10 == 0 {
            model.compare(&pyramid.snapshot(id).unwrap());
        }
    }
    model.compare(&pyramid.snapshot(id).unwrap());
    let summary = pyramid.verify().unwrap()[&id];
    assert_eq!(summary.version.get(), model.log.len() as u64);
    let retention = u64::from(model.oldest > 0);
    assert_eq!(summary.rows, model.rows.len() as u64 + retention);
}

#[test]
fn partition_in_memory_matches_the_model() {
    let pyramid = Pyramid::in_memory(Options::default()).unwrap();
    let id = pyramid.create_partition().unwrap();
    let mut model = Model::new(2, pyramid.cluster());
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    for _ in 0..20 {
        run(&pyramid, id, &mut model, 100);
    }
    let view = pyramid.snapshot(id).unwrap();
    run(&pyramid, id, &mut model.clone(), 50);
    // Later commands do not change a view.
    model.compare(&view);
    pyramid.verify().unwrap();
}

/// Applies the commands one by one on the leader, and in groups on another member.
#[test]
fn members_agree_however_commands_are_grouped() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let cluster = Pyramid::in_memory(Options::default()).unwrap().cluster();
    let open = |dir: &tempfile::TempDir| {
        let member = Pyramid::open_member(dir.path(), cluster, Options::default()).unwrap();
        member.create_partition().unwrap();
        member
    };
    let [leader, follower] = dirs.each_ref().map(open);
    let id = leader.partition_ids()[0];
    let mut model = Model::new(5, cluster);
    let create = model.create_table();
    model.apply(&create).unwrap();
    let mut commands = vec![create.encode()];
    let mut replies = leader.apply(id, &commands, b"1").unwrap();
    for number in 0..2_000 {
        let log = leader.snapshot(id).unwrap();
        model.read_version = log.read_version();
        let erased = model.rows.keys().next_back().cloned();
        let command = match erased.filter(|_| number % 50 == 49) {
            Some(key) => {
                let records = log.erased_records(&key, &ErasedContent::All).unwrap();
                model.erase(&key, records.whole)
            }
            None => model.next_command(),
        };
        drop(log);
        let _ = model.apply(&command);
        commands.push(command.encode());
        let last = &commands[commands.len() - 1..];
        replies.extend(leader.apply(id, last, b"1").unwrap());
    }
    let mut rest = &commands[..];
    let mut found = Vec::new();
    while !rest.is_empty() {
        let count = 1 + model.below(100) as usize;
        let (group, after) = rest.split_at(count.min(rest.len()));
        found.extend(follower.apply(id, group, b"2").unwrap());
        rest = after;
    }
    assert_eq!(found, replies);
    let [expected, log] = [&leader, &follower].map(|member| member.snapshot(id).unwrap());
    assert_eq!(log.record_root(), expected.record_root());
    assert_eq!(follower.position(id), b"2");
    drop((expected, log));
    follower.verify().unwrap();
}
