//! Benchmarks of the longest STARKs: proving and verifying time against the relation as a
//! program and against the limits, proof length, and peak memory of the prover.

use std::cell::OnceCell;
use std::time::Duration;

use pyralog_kit::measure::{
    Comparison, Limit, compare, compare_once, compare_to_limit, report_size, report_time,
};
use pyralog_primitives::{Height, TimestampMs};
use pyralog_zk::stark::TreeDigest;
use pyralog_zk::stark::append::{self, LogHead, RECORD_COUNT_MAX, Record, Sequence};
use pyralog_zk::stark::linkage::{self, ChainPoint, HEADER_COUNT_MAX, Header};

/// Number of records hashed. Hashing them takes about as long as one verification, which
/// keeps a round short.
const HASHED_RECORD_COUNT: usize = 1_024;

fn digest(number: u32) -> TreeDigest {
    let mut bytes = [0; 32];
    bytes[..4].copy_from_slice(&number.to_le_bytes());
    TreeDigest::from_bytes(bytes).expect("a small number is below the modulus")
}

/// Maximum proof length of a header linkage; the other statements have the same limit.
const PROOF_KILOBYTES_MAX: u32 = 250;
/// Maximum memory of the process during proving.
const MEMORY_KILOBYTES_MAX: u32 = 6_000_000;
const VERIFY_TIME_MAX: Duration = Duration::from_millis(10);

/// Returns the peak memory of the process since the last call, if Linux reports it.
fn take_peak_memory() -> Option<u32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmHWM:"));
    let kibibytes = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
    // Resets the peak. Where this is not permitted, the peak covers the whole run.
    drop(std::fs::write("/proc/self/clear_refs", "5"));
    kibibytes.and_then(|kibibytes| u32::try_from(kibibytes * 1024 / 1000).ok())
}

/// Compares the time, length and memory of one proof with their limits.
fn check_proof_limits(of: &str, time: Duration, time_max: Duration, proof: &[u8]) {
    let peak = take_peak_memory();
    let limit = Limit {
        name: &format!("STARK, {of}, proved"),
        units: 1,
        time: time_max,
        goal: None,
    };
    report_time(&limit, time);
    let length = u32::try_from(proof.len().div_ceil(1000)).expect("a proof is short");
    report_size(&format!("STARK, {of}, proof"), length, PROOF_KILOBYTES_MAX);
    if let Some(peak) = peak {
        report_size(&format!("STARK, {of}, memory"), peak, MEMORY_KILOBYTES_MAX);
    }
}

/// Compares the verification time with its limit.
fn check_verify_time(of: &str, verify: impl FnMut()) {
    let limit = Limit {
        name: &format!("STARK, {of}, verified"),
        units: 1,
        time: VERIFY_TIME_MAX,
        goal: None,
    };
    compare_to_limit(&limit, verify);
}

pub(crate) fn append() {
    let record = |number: usize| {
        let number = u32::try_from(number).expect("there are not so many records");
        Record {
            sequence: Sequence::new(u64::from(number) * 3 + 1),
            amounts: [number * 7, number],
            content: digest(number),
        }
    };
    let records: Vec<Record> = (0..RECORD_COUNT_MAX).map(record).collect();
    let program = || append::append(&LogHead::EMPTY, &records).expect("the records are good");
    let proved = OnceCell::new();
    take_peak_memory();
    let time = compare_once(
        &Comparison {
            name: "STARK, 131,072 records appended, proved",
            reference: "the records hashed",
            units: 1,
            floor: Some(0.01),
            goal: Some(0.02),
        },
        || proved.get_or_init(|| append::prove(&LogHead::EMPTY, &records).expect("they are good")),
        program,
    );
    let (claim, proof) = proved.get().expect("it was proved");
    let of = "131,072 records appended";
    check_proof_limits(of, time, Duration::from_secs(90), proof);
    check_verify_time(of, || assert_eq!(append::verify(claim, proof), Ok(())));
    compare(
        &Comparison {
            name: "STARK, 131,072 records appended, verified",
            reference: "1,024 records hashed",
            units: 1,
            floor: Some(0.7),
            goal: Some(2.0),
        },
        || assert_eq!(append::verify(claim, proof), Ok(())),
        || {
            append::append(&LogHead::EMPTY, &records[..HASHED_RECORD_COUNT])
                .expect("the records are good")
        },
    );
}

pub(crate) fn linkage() {
    let header = |number: usize| {
        let number = u32::try_from(number).expect("there are not so many headers");
        Header {
            state: digest(number),
            time: TimestampMs::new(u64::from(number) * 1_000 + 1),
            validator_set: digest(1),
        }
    };
    let headers: Vec<Header> = (0..HEADER_COUNT_MAX).map(header).collect();
    let from = ChainPoint::new(digest(0), Height::new(1), TimestampMs::new(0));
    let from = from.expect("both numbers are small");
    let program = || linkage::link(&from, &headers).expect("the headers are good");
    let proved = OnceCell::new();
    take_peak_memory();
    let time = compare_once(
        &Comparison {
            name: "STARK, 65,536 headers linked, proved",
            reference: "the headers hashed",
            units: 1,
            floor: Some(0.005),
            goal: Some(0.02),
        },
        || proved.get_or_init(|| linkage::prove(&from, &headers).expect("they are good")),
        program,
    );
    let (claim, proof) = proved.get().expect("it was proved");
    let of = "65,536 headers linked";
    check_proof_limits(of, time, Duration::from_mins(3), proof);
    check_verify_time(of, || assert_eq!(linkage::verify(claim, proof), Ok(())));
    compare(
        &Comparison {
            name: "STARK, 65,536 headers linked, verified",
            reference: "1,024 headers hashed",
            units: 1,
            floor: Some(1.4),
            goal: Some(4.0),
        },
        || assert_eq!(linkage::verify(claim, proof), Ok(())),
        || linkage::link(&from, &headers[..HASHED_RECORD_COUNT]).expect("the headers are good"),
    );
}
