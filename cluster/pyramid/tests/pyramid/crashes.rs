//! Simulated power losses: the pyramid always opens, all its parts agree, and it has all
//! acknowledged commands.

use pyralog_crashes::{Mark, Recording, Scratch, Seed};
use pyralog_kit::scaled;
use pyralog_kv::Options;
use pyralog_primitives::LeafCount;
use pyralog_pyramid::{PartitionId, Pyramid};

use crate::table::{Model, commit};

/// Returns the number of disk images to test.
fn image_count() -> usize {
    scaled(60, 300)
}

#[test]
fn power_loss_loses_no_acknowledged_command() {
    let (live, after) = (Scratch::new().unwrap(), Scratch::new().unwrap());
    let recording = Recording::start(live.path()).unwrap();
    let dir = live.path().join("pyramid");
    let mut pyramid = Pyramid::open(&dir, Options::default()).unwrap();
    let id = pyramid.create_partition().unwrap();
    let mut model = Model::new(3, pyramid.cluster());
    let mut states = vec![model.clone()];
    recording.mark(Mark::new(1));
    for number in 0..150 {
        let command = match number {
            0 => model.create_table(),
            _ => model.next_command(),
        };
        commit(&pyramid, id, &mut model, command);
        states.push(model.clone());
        recording.mark(Mark::new(states.len() as u64));
        if number % 50 == 30 {
            let keep_from = model.log.len() as u64 - 10;
            let oldest = pyramid.prune(id, LeafCount::new(keep_from)).unwrap();
            model.prune(oldest.get());
            states.push(model.clone());
            recording.mark(Mark::new(states.len() as u64));
        }
        if number % 50 == 40 {
            drop(pyramid);
            pyramid = Pyramid::open(&dir, Options::default()).unwrap();
        }
    }
    drop(pyramid);
    let journal = recording.finish().unwrap();
    for image in journal.crashes(image_count(), Seed::new(1)) {
        after.clear().unwrap();
        image.write_to(after.path()).unwrap();
        let promised = image.last_mark().map_or(0, |mark| mark.get() as usize);
        let dir = after.path().join("pyramid");
        let pyramid = Pyramid::open(&dir, Options::default());
        let pyramid = pyramid.unwrap_or_else(|error| panic!("{error}: {image}"));
        pyramid
            .verify()
            .unwrap_or_else(|error| panic!("{error}: {image}"));
        let Ok(view) = pyramid.snapshot(PartitionId::new(0)) else {
            assert_eq!(promised, 0, "{image}");
            continue;
        };
        let version = view.version().get();
        let state = states
            .iter()
            .rposition(|state| state.log.len() as u64 == version);
        let state = state.unwrap_or_else(|| panic!("version {version}: {image}"));
        assert!(state + 1 >= promised, "{} < {promised}: {image}", state + 1);
        states[state].compare_current(&view);
    }
}
