//! Processes killed at random moments under load lose no acknowledged command.

use std::path::Path;
use std::time::Duration;

use pyralog_crashes::process::{role, send_message, start};
use pyralog_kit::scaled;
use pyralog_kv::Options;
use pyralog_pyramid::{PartitionId, Pyramid};

use crate::table::{Model, commit};

const TEST: &str = "kill::killed_process_loses_no_acknowledged_command";

/// Returns the number of kills.
fn kill_count() -> u64 {
    scaled(3, 10)
}

#[test]
fn killed_process_loses_no_acknowledged_command() {
    if let Some((seed, dir)) = role() {
        return commit_until_killed(seed.parse().unwrap(), &dir);
    }
    for round in 0..kill_count() {
        let dir = tempfile::tempdir().unwrap();
        let mut process = start(TEST, &round.to_string(), dir.path());
        assert_eq!(process.next_message().as_deref(), Some("ready"));
        std::thread::sleep(Duration::from_micros(round * 7_919 % 160 * 1_000));
        process.child.kill().unwrap();
        let mut acknowledged = 0;
        while let Some(message) = process.next_message() {
            acknowledged = message.parse().unwrap();
        }
        drop(process);
        let pyramid = Pyramid::open_existing(dir.path(), Options::default()).unwrap();
        pyramid.verify().unwrap();
        let view = pyramid.snapshot(PartitionId::new(0)).unwrap();
        let version = view.version().get();
        assert!(
            version >= acknowledged,
            "round {round}: {version} < {acknowledged}"
        );
        let mut model = Model::new(round, pyramid.cluster());
        let first = model.create_table();
        let _ = model.apply(&first);
        while (model.log.len() as u64) < version {
            let command = model.next_command();
            let _ = model.apply(&command);
        }
        model.compare_current(&view);
    }
}

fn commit_until_killed(seed: u64, dir: &Path) {
    let pyramid = Pyramid::open(dir, Options::default()).unwrap();
    let id = pyramid.create_partition().unwrap();
    let mut model = Model::new(seed, pyramid.cluster());
    let first = model.create_table();
    commit(&pyramid, id, &mut model, first);
    send_message("ready");
    for _ in 0..1_000_000 {
        let command = model.next_command();
        commit(&pyramid, id, &mut model, command);
        send_message(&model.log.len().to_string());
    }
}
