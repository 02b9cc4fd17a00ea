//! Monitor of a running database: checks that its record log is append-only, and that the chain commits to it
//! in time.
//!
//! The monitor does no IO. The caller requests a [`TreeHeadUpdate`] from the database and the journal from the
//! chain, and stores the state until the next check.
//!
//! Invariants:
//! - a log that passes begins with all records that it had at any earlier check, and with those in the journal;
//! - its tree head is signed by the keeper of the journal, and the journal is that of a recent block;
//! - a failed check changes no state, so the next one finds the problem again.
//!
//! Not found: changes of content on the disk, which do not change the log. The audit finds them.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_primitives::{Address, DurationMs, Hash, LeafCount, TimestampMs};

use crate::anchor::Anchor;
use crate::tree_head_update::TreeHeadUpdate;

/// Time by which the clock of the database may be ahead of that of the monitor.
const CLOCK_TOLERANCE: DurationMs = DurationMs::new(10 * 60 * 1_000);
/// Maximum number of remembered sizes that are not anchored.
const UNANCHORED_COUNT_MAX: usize = 32;
/// Number of sizes that are remembered within the maximum anchor delay. Too low: late anchors are found later
/// than necessary.
const UNANCHORED_PER_DELAY: u64 = 16;

/// Last verified state of a record log, which a monitor stores between checks.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct MonitorState {
    format: Version,
    /// Last tree head.
    pub signed: SignedTreeHead,
    /// Peaks of the record log.
    pub peaks: Peaks,
    /// Owner of the journal.
    pub owner: Address,
    /// Sizes of the log that were not anchored when the monitor first saw them, in ascending order.
    pub unanchored: List<Unanchored, UNANCHORED_COUNT_MAX>,
}

/// Size of a log that was not anchored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Unanchored {
    /// Number of records.
    pub count: LeafCount,
    /// Time at which the monitor first saw them.
    pub since: TimestampMs,
}

/// Verified state of the journal on the chain.
#[derive(Clone, Debug)]
pub struct AnchoredLog {
    /// Anchor with the latest records.
    pub anchor: Anchor,
    /// Peaks of the anchored records.
    pub peaks: Peaks,
}

/// Reason for an alarm.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MonitorProblem {
    /// The signature does not match the tree head.
    #[error("the signature of the tree head is invalid")]
    InvalidSignature,
    /// Another database has responded.
    #[error("this is another database: its id is {found}, not {expected}")]
    OtherDatabase {
        /// Id of the monitored one.
        expected: Hash,
        /// Id of the one that has responded.
        found: Hash,
    },
    /// The key is not that of the journal's keeper.
    #[error("{signer} has signed the tree head, not {keeper}, the keeper of the journal")]
    OtherSigner {
        /// Account of the key.
        signer: Address,
        /// Keeper of the journal.
        keeper: Address,
    },
    /// The journal has another owner than at the first check.
    #[error(
        "{found} owns the journal, and {expected} did at the first check: the chain was rewritten"
    )]
    OtherOwner {
        /// Owner at the first check.
        expected: Address,
        /// Owner now.
        found: Address,
    },
    /// Records are missing.
    #[error(
        "the log has {found} records, but had {expected} before: records were removed, or an old backup was \
         restored"
    )]
    Removed {
        /// Number of records that the log had.
        expected: LeafCount,
        /// Number of records now.
        found: LeafCount,
    },
    /// The log contradicts an earlier tree head.
    #[error("the log does not begin with the {0} records of an earlier tree head")]
    InconsistentWithTreeHead(LeafCount),
    /// The log contradicts the journal.
    #[error("the log does not begin with the {0} records that are anchored on the chain")]
    InconsistentWithChain(LeafCount),
    /// Records are not anchored in time.
    #[error(
        "some of the first {count} records are still not anchored, {minutes} minutes after the monitor first \
         saw them"
    )]
    LateAnchor {
        /// Number of records.
        count: LeafCount,
        /// Minutes since then.
        minutes: u64,
    },
    /// The journal is from an old block.
    #[error(
        "the latest block of the node is {minutes} minutes old: the node is behind, or the chain has halted"
    )]
    OldBlock {
        /// Age of the block.
        minutes: u64,
    },
    /// The database has a wrong clock, or writes records in advance.
    #[error("the last record is from the future, {minutes} minutes ahead of this clock")]
    ClockAhead {
        /// Difference between the clocks.
        minutes: u64,
    },
}

impl Canonical for MonitorState {
    const ENCODED_BYTES_MAX: usize = 16 * 1024;
}

const MINUTE_MS: u64 = 60 * 1_000;

fn minutes_between(from: TimestampMs, to: TimestampMs) -> u64 {
    to.get().saturating_sub(from.get()) / MINUTE_MS
}

impl MonitorState {
    /// Checks a tree head, and the journal of the database. Returns the new state, or all problems.
    pub fn check(
        earlier: Option<&Self>,
        update: &TreeHeadUpdate,
        anchored: &AnchoredLog,
        now: TimestampMs,
        anchor_delay_max: DurationMs,
    ) -> Result<Self, Vec<MonitorProblem>> {
        let (signed, head, anchor) = (&update.signed, &update.signed.head, &anchored.anchor);
        if let Some(expected) = earlier.map(|earlier| earlier.signed.head.cluster)
            && expected != head.cluster
        {
            let found = head.cluster;
            return Err(vec![MonitorProblem::OtherDatabase { expected, found }]);
        }
        let mut problems = Vec::new();
        if signed.verify().is_err() {
            problems.push(MonitorProblem::InvalidSignature);
        }
        let keeper = anchor.keeper;
        if signed.signer.address() != keeper {
            problems.push(MonitorProblem::OtherSigner {
                signer: signed.signer.address(),
                keeper,
            });
        }
        let owner = earlier.map_or(anchor.owner, |earlier| earlier.owner);
        if owner != anchor.owner {
            problems.push(MonitorProblem::OtherOwner {
                expected: owner,
                found: anchor.owner,
            });
        }
        let tolerated = now.get().saturating_add(CLOCK_TOLERANCE.get());
        if head.time.get() > tolerated {
            let minutes = minutes_between(now, head.time);
            problems.push(MonitorProblem::ClockAhead { minutes });
        }
        let is_late =
            |since: TimestampMs| now.get().saturating_sub(since.get()) > anchor_delay_max.get();
        if is_late(anchor.time) {
            let minutes = minutes_between(anchor.time, now);
            problems.push(MonitorProblem::OldBlock { minutes });
        }
        let known = earlier.map_or_else(Peaks::default, |earlier| earlier.peaks.clone());
        let peaks = update.verify_consistency(&known);
        let expected = known.count().max(anchor.count);
        if head.count < expected {
            let found = head.count;
            problems.push(MonitorProblem::Removed { expected, found });
        } else {
            if peaks.is_none() {
                problems.push(MonitorProblem::InconsistentWithTreeHead(known.count()));
            }
            if update.verify_consistency(&anchored.peaks).is_none() {
                problems.push(MonitorProblem::InconsistentWithChain(anchor.count));
            }
        }
        let unanchored = unanchored_sizes(earlier, head.count, anchor.count, now, anchor_delay_max);
        if let Some(oldest) = unanchored.first().filter(|oldest| is_late(oldest.since)) {
            let (count, minutes) = (oldest.count, minutes_between(oldest.since, now));
            problems.push(MonitorProblem::LateAnchor { count, minutes });
        }
        match peaks {
            Some(peaks) if problems.is_empty() => Ok(Self {
                format: Version::V1,
                signed: signed.clone(),
                peaks,
                owner,
                unanchored: List::new(unanchored).expect("it was limited"),
            }),
            _ => Err(problems),
        }
    }
}

/// Returns the sizes that are not anchored yet, with the current one.
fn unanchored_sizes(
    earlier: Option<&MonitorState>,
    count: LeafCount,
    anchored: LeafCount,
    now: TimestampMs,
    anchor_delay_max: DurationMs,
) -> Vec<Unanchored> {
    let known = earlier
        .into_iter()
        .flat_map(|earlier| earlier.unanchored.iter());
    let mut sizes: Vec<Unanchored> = known
        .filter(|size| size.count > anchored)
        .copied()
        .collect();
    let interval = anchor_delay_max.get() / UNANCHORED_PER_DELAY;
    let is_due = sizes.last().is_none_or(|last| {
        last.count < count && now.get().saturating_sub(last.since.get()) >= interval
    });
    if count > anchored && is_due && sizes.len() < UNANCHORED_COUNT_MAX {
        sizes.push(Unanchored { count, since: now });
    }
    sizes
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use pyralog_primitives::action::Name;
    use pyralog_primitives::merkle::{Extension, NodePosition};
    use pyralog_primitives::tree_head::TreeHead;
    use pyralog_primitives::{Height, SecretKey};

    use super::*;

    const HOUR: DurationMs = DurationMs::new(60 * MINUTE_MS);
    const START: u64 = 1_000_000_000;

    /// Record log in memory.
    #[derive(Clone, Default)]
    struct Log {
        peaks: Peaks,
        nodes: BTreeMap<(u32, u64), Hash>,
    }

    impl Log {
        fn new(records: &[&str]) -> Self {
            let mut log = Self::default();
            log.append(records);
            log
        }

        fn append(&mut self, records: &[&str]) {
            for record in records {
                for (position, hash) in self.peaks.append(record.as_bytes()).unwrap() {
                    self.nodes.insert(position.to_parts(), hash);
                }
            }
        }

        fn update(&self, key: &SecretKey, earlier: [LeafCount; 2]) -> TreeHeadUpdate {
            let read = |position: NodePosition| Ok::<_, ()>(self.nodes[&position.to_parts()]);
            let to = self.peaks.count();
            let head = TreeHead {
                format: Version::V1,
                cluster: Hash::new([1; 32]),
                count: to,
                root: self.peaks.root(),
                time: TimestampMs::new(START),
            };
            TreeHeadUpdate {
                signed: head.sign(key),
                extensions: earlier.map(|from| Extension::new(from, to, read).unwrap()),
            }
        }
    }

    fn key(seed: u8) -> SecretKey {
        SecretKey::from_seed(&[seed; 32])
    }

    fn anchored(log: &Log) -> AnchoredLog {
        let anchor = Anchor {
            journal: Name::new("database.1".to_owned()).unwrap(),
            owner: key(9).public_key().address(),
            keeper: key(7).public_key().address(),
            count: log.peaks.count(),
            root: log.peaks.root(),
            height: Height::new(5),
            time: TimestampMs::new(START),
        };
        let peaks = log.peaks.clone();
        AnchoredLog { anchor, peaks }
    }

    /// Checks a log some time after the start, with a recent block.
    fn check(
        earlier: Option<&MonitorState>,
        log: &Log,
        anchored: &AnchoredLog,
        after: u64,
    ) -> Result<MonitorState, Vec<MonitorProblem>> {
        let known = earlier.map_or(LeafCount::new(0), |earlier| earlier.peaks.count());
        let update = log.update(&key(7), [known, anchored.anchor.count]);
        let now = TimestampMs::new(START + after);
        let mut anchored = anchored.clone();
        anchored.anchor.time = now;
        MonitorState::check(earlier, &update, &anchored, now, HOUR)
    }

    #[test]
    fn growing_log_passes() {
        let mut log = Log::new(&["first"]);
        let mut chain = anchored(&log);
        let mut state = None;
        for round in 0..40 {
            log.append(&["a", "b", "c"][round % 3..]);
            state = Some(check(state.as_ref(), &log, &chain, 0).unwrap());
            if round % 3 == 0 {
                chain = anchored(&log);
            }
        }
        let state = state.unwrap();
        assert_eq!(state.peaks, log.peaks);
        assert_eq!(MonitorState::decode(&state.encode()), Ok(state));
    }

    #[test]
    fn changed_and_removed_records_raise_an_alarm() {
        let mut log = Log::new(&["a", "b", "c"]);
        let chain = anchored(&log);
        log.append(&["d", "e"]);
        let state = check(None, &log, &chain, 0).unwrap();
        let (three, five) = (LeafCount::new(3), LeafCount::new(5));

        let after_anchor = Log::new(&["a", "b", "c", "X", "e", "f"]);
        let problems = check(Some(&state), &after_anchor, &chain, 0).unwrap_err();
        assert_eq!(problems, [MonitorProblem::InconsistentWithTreeHead(five)]);

        let rewritten = Log::new(&["a", "X", "c", "d", "e", "f"]);
        let problems = check(Some(&state), &rewritten, &chain, 0).unwrap_err();
        assert_eq!(
            problems,
            [
                MonitorProblem::InconsistentWithTreeHead(five),
                MonitorProblem::InconsistentWithChain(three)
            ]
        );

        let old = Log::new(&["a", "b", "c", "d"]);
        let problems = check(Some(&state), &old, &chain, 0).unwrap_err();
        let (expected, found) = (five, LeafCount::new(4));
        assert_eq!(problems, [MonitorProblem::Removed { expected, found }]);
    }

    #[test]
    fn each_late_anchor_raises_an_alarm() {
        let minutes = |count: u64| count * MINUTE_MS;
        let mut log = Log::new(&["a"]);
        let first = anchored(&log);
        log.append(&["b"]);
        let state = check(None, &log, &first, 0).unwrap();
        let second = anchored(&log);
        log.append(&["c"]);
        let state = check(Some(&state), &log, &first, minutes(30)).unwrap();
        let late = check(Some(&state), &log, &first, minutes(61)).unwrap_err();
        let count = LeafCount::new(2);
        assert_eq!(late, [MonitorProblem::LateAnchor { count, minutes: 61 }]);
        // The third record has waited since the second check.
        let state = check(Some(&state), &log, &second, minutes(89)).unwrap();
        let late = check(Some(&state), &log, &second, minutes(91)).unwrap_err();
        let count = LeafCount::new(3);
        assert_eq!(late, [MonitorProblem::LateAnchor { count, minutes: 61 }]);
        check(Some(&state), &log, &anchored(&log), minutes(91)).unwrap();
    }

    #[test]
    fn old_block_raises_an_alarm() {
        let log = Log::new(&["a"]);
        let update = log.update(&key(7), [LeafCount::new(0); 2]);
        let now = TimestampMs::new(START + HOUR.get() + 1);
        let problems = MonitorState::check(None, &update, &anchored(&log), now, HOUR);
        let minutes = 60;
        assert_eq!(problems, Err(vec![MonitorProblem::OldBlock { minutes }]));
    }

    #[test]
    fn other_signer_owner_or_database_raises_an_alarm() {
        let log = Log::new(&["a"]);
        let chain = anchored(&log);
        let state = check(None, &log, &chain, 0).unwrap();
        let none = [LeafCount::new(1); 2];
        let now = TimestampMs::new(START);
        let check = |update: &TreeHeadUpdate, chain: &AnchoredLog| {
            MonitorState::check(Some(&state), update, chain, now, HOUR).unwrap_err()
        };
        let problems = check(&log.update(&key(8), none), &chain);
        assert!(matches!(problems[..], [MonitorProblem::OtherSigner { .. }]));

        let mut other_owner = chain.clone();
        other_owner.anchor.owner = key(8).public_key().address();
        let problems = check(&log.update(&key(7), none), &other_owner);
        assert!(matches!(problems[..], [MonitorProblem::OtherOwner { .. }]));

        let mut other = log.update(&key(7), none);
        other.signed.head.cluster = Hash::new([2; 32]);
        other.signed = other.signed.head.sign(&key(7));
        let problems = check(&other, &chain);
        assert!(matches!(
            problems[..],
            [MonitorProblem::OtherDatabase { .. }]
        ));
    }

    #[test]
    fn changed_time_or_future_record_raises_an_alarm() {
        let log = Log::new(&["a"]);
        let mut update = log.update(&key(7), [LeafCount::new(0); 2]);
        update.signed.head.time = TimestampMs::new(START + HOUR.get());
        let now = TimestampMs::new(START);
        let problems = MonitorState::check(None, &update, &anchored(&log), now, HOUR);
        let ahead = MonitorProblem::ClockAhead { minutes: 60 };
        assert_eq!(problems, Err(vec![MonitorProblem::InvalidSignature, ahead]));
    }
}
