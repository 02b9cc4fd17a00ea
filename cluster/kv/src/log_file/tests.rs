use super::*;

/// Encodes records as the engine does. Returns the log and the end of each record.
fn encode_log(records: &[usize]) -> (Vec<u8>, Vec<u64>) {
    let (mut log, mut ends) = (Vec::new(), vec![0]);
    for length in records {
        let record = vec![0xa5; *length];
        let (mut rest, mut is_first) = (record.as_slice(), true);
        loop {
            let room = BLOCK_BYTES - log.len() % BLOCK_BYTES;
            if room < HEADER_BYTES {
                log.resize(log.len() + room, 0);
                continue;
            }
            let (now, later) = rest.split_at(rest.len().min(room - HEADER_BYTES));
            let kind = match (is_first, later.is_empty()) {
                (true, true) => 1,
                (true, false) => 2,
                (false, false) => 3,
                (false, true) => 4,
            };
            let checked = [&[kind], now].concat();
            log.extend_from_slice(&masked_crc32c(&checked).to_le_bytes());
            log.extend_from_slice(&u16::try_from(now.len()).unwrap().to_le_bytes());
            log.extend_from_slice(&checked);
            (rest, is_first) = (later, false);
            if rest.is_empty() {
                break;
            }
        }
        ends.push(log.len() as u64);
    }
    (log, ends)
}

fn check(log: &[u8]) -> LogCheck {
    super::check(log).unwrap()
}

const RECORDS: [usize; 8] = [0, 10, 40_000, BLOCK_BYTES - 500, 480, 5, 100_000, 300];

#[test]
fn written_log_is_valid() {
    let (log, ends) = encode_log(&RECORDS);
    let valid = *ends.last().unwrap();
    assert_eq!(
        check(&log),
        LogCheck {
            valid_end: valid,
            corruption: None
        }
    );
    assert_eq!(
        check(&[]),
        LogCheck {
            valid_end: 0,
            corruption: None
        }
    );
}

#[test]
fn truncated_log_is_valid_up_to_its_last_complete_record() {
    let (log, ends) = encode_log(&RECORDS);
    for cut in (0..log.len()).step_by(101) {
        let found = check(&log[..cut]);
        let whole = ends.iter().rev().find(|end| **end <= cut as u64);
        assert_eq!(Some(&found.valid_end), whole, "{cut}");
        assert!(
            found
                .corruption
                .is_none_or(|disorder| disorder.records_after == 0)
        );
    }
}

#[test]
fn changed_byte_is_located() {
    let (log, ends) = encode_log(&RECORDS);
    for place in (0..log.len()).step_by(97).chain(0..40) {
        let mut changed = log.clone();
        changed[place] ^= 0x04;
        let found = check(&changed);
        let whole = ends.iter().rev().find(|end| **end <= place as u64).unwrap();
        let is_filler =
            BLOCK_BYTES - place % BLOCK_BYTES < HEADER_BYTES && found.corruption.is_none();
        assert!(is_filler || found.valid_end == *whole, "{place}");
        assert!(is_filler || found.corruption.is_some(), "{place}");
    }
}

#[test]
fn complete_records_after_corruption_are_counted() {
    let (log, ends) = encode_log(&[100, 300, 100, 40_000, 100]);
    let last = *ends.iter().rev().nth(1).unwrap();
    for place in (0..600).chain((600..last).step_by(97)) {
        let mut changed = log.clone();
        changed[usize::try_from(place).unwrap()] ^= 1;
        let disorder = check(&changed).corruption.unwrap();
        assert!(disorder.records_after > 0, "{place}: {disorder:?}");
    }
    for cut in (0..600).chain((600..log.len()).step_by(97)) {
        let disorder = check(&log[..cut]).corruption;
        assert!(
            disorder.is_none_or(|disorder| disorder.records_after == 0),
            "{cut}"
        );
    }
}
