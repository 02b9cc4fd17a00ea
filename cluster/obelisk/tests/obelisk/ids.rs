//! Layout and order of ids.

use std::time::Duration;

use pyralog_obelisk::{
    BatchSize, Clock, ClockReading, ScarabTime, ScarabWindow, SyncAction, SystemClock, WorkerId,
};

use crate::{size, worker};

#[test]
fn id_has_the_specified_bits() {
    let now = ClockReading {
        time: ScarabTime::new(1_000_000),
        uptime: Duration::ZERO,
    };
    let mut window = ScarabWindow::new(worker(5), ScarabTime::ZERO, now);
    assert!(matches!(
        window.next_sync_action(now),
        Ok(SyncAction::Wait(_))
    ));
    window.on_durable(ScarabTime::new(1_020_000));
    let later = ScarabTime::new(1_010_000);
    let mut ids = window.issue(later, size(8_193)).unwrap();
    let first = ids.next().unwrap();
    assert_eq!(first.get(), 1_010_000 << 23 | 5 << 13);
    assert_eq!(first.time(), later);
    assert_eq!(first.worker(), worker(5));
    // After 8,192 ids the time advances.
    let last = ids.last().unwrap();
    assert_eq!(last.get(), 1_010_001 << 23 | 5 << 13);
}

#[test]
fn values_out_of_bounds_are_rejected() {
    assert!(WorkerId::new(1_023).is_some() && WorkerId::new(1_024).is_none());
    assert!(
        [0, 65_537]
            .into_iter()
            .all(|count| BatchSize::new(count).is_none())
    );
}

#[test]
fn system_clock_is_in_the_range_of_the_format() {
    let time = SystemClock.reading().time;
    assert!(time > ScarabTime::ZERO && time < ScarabTime::END);
}
