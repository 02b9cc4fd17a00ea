//! Rate of the ID service relative to the limit of its format.

use std::time::{Duration, Instant};

use pyralog_kit::measure::{Limit, compare_to_limit, report_time};
use pyralog_obelisk::{BatchSize, Obelisk, SystemClock, WorkerId};
use tokio::runtime::Runtime;

/// Time for one id at the full rate of the format.
const FORMAT_TIME_PER_ID: Duration = Duration::from_nanos(122);
/// Full rate of the format: 8,192 ids in a millisecond.
const IDS_PER_SECOND: u32 = 8_192_000;
const BATCH: u32 = 1_024;
fn main() {
    let dir = tempfile::tempdir().expect("there is a directory for temporary files");
    let runtime = Runtime::new().expect("threads can be started");
    let id = WorkerId::new(0).expect("0 is a valid id");
    let obelisk = Obelisk::open(&dir.path().join("ids"), id, Box::new(SystemClock));
    let obelisk = obelisk.expect("the directory is new");

    measure_in_process(&runtime, &obelisk);
}

fn measure_in_process(runtime: &Runtime, obelisk: &Obelisk) {
    let issue = |size, count| {
        runtime.block_on(async {
            for _ in 0..count {
                obelisk
                    .issue_scarab_ids(size)
                    .await
                    .expect("the disk works");
            }
        });
    };
    let batch = BatchSize::new(BATCH).expect("the batch is small");
    // After a start, ids have the maximum lead over the clock, so this is the durable rate.
    let start = Instant::now();
    let units = 5 * IDS_PER_SECOND;
    issue(batch, units / BATCH);
    let limit = Limit {
        name: "8.19 M durable ids in process: a second of the format, and 2 %",
        units: 5,
        time: Duration::from_millis(1_020),
        goal: Some(1.0),
    };
    report_time(&limit, start.elapsed());
    let limit = Limit {
        name: "CPU time of one id in process, one by one",
        units: BATCH,
        time: FORMAT_TIME_PER_ID,
        goal: Some(1.0),
    };
    compare_to_limit(&limit, || issue(BatchSize::ONE, BATCH));
}
