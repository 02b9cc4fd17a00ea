//! Records in the frames of segments, and the index that replaying them builds.

use std::collections::BTreeMap;
use std::io;

use borsh::{BorshDeserialize, BorshSerialize};

use super::{GroupState, Write};
use crate::format::{EntryFormat, LogPosition, VoteFormat};
use crate::types::{GroupId, LogId, Vote};

/// Item in the body of a frame.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) enum Record {
    /// Stores an entry under its index.
    Entry(GroupId, EntryFormat),
    /// Deletes the entries from this index on.
    Truncate(GroupId, u64),
    /// Deletes the entries up to this index, inclusive.
    Purge(GroupId, u64),
    /// Replaces the vote of a group, and its last purged entry.
    State(GroupId, Option<VoteFormat>, Option<LogPosition>),
    /// Deletes a group.
    Delete(GroupId),
    /// Declares the segments before this number obsolete.
    FirstSegment(u64),
}

impl Record {
    pub(super) fn state(group: GroupId, state: GroupState) -> Self {
        let vote = state.vote.map(VoteFormat::from);
        Self::State(group, vote, state.purged.map(LogPosition::from))
    }

    /// Converts writes to records, in their order.
    pub(super) fn from_writes(writes: &[(GroupId, Write)]) -> Vec<Self> {
        let mut records = Vec::new();
        for &(group, ref write) in writes {
            match write {
                Write::Append(entries) => {
                    let entries = entries.iter().cloned();
                    records.extend(entries.map(|entry| Self::Entry(group, entry.into())));
                }
                Write::Truncate(from) => records.push(Self::Truncate(group, *from)),
                Write::SetState(state) => records.push(Self::state(group, *state)),
                Write::Purge(state, upto) => {
                    records.extend([Self::state(group, *state), Self::Purge(group, *upto)]);
                }
                Write::Delete => records.push(Self::Delete(group)),
            }
        }
        records
    }
}

/// Position of a frame, or of the end of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(super) struct FramePosition {
    pub(super) segment: u64,
    pub(super) offset: u64,
}

/// Location of the record of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) frame: FramePosition,
    /// Offset in the body of the frame.
    pub(super) start: usize,
    pub(super) bytes: usize,
    pub(super) term: u64,
}

/// Durable state of a group.
#[derive(Default)]
pub(super) struct GroupIndex {
    pub(super) state: GroupState,
    pub(super) entries: BTreeMap<u64, Location>,
}

/// Durable state of all groups, without the content of their entries.
#[derive(Default)]
pub(super) struct Index {
    pub(super) groups: BTreeMap<GroupId, GroupIndex>,
    /// Oldest segment that is not obsolete.
    pub(super) first_segment: u64,
}

impl Index {
    /// Applies the records of a durable frame, each with its encoded length.
    pub(super) fn apply<'a>(
        &mut self,
        frame: FramePosition,
        records: impl IntoIterator<Item = (&'a Record, usize)>,
    ) {
        let mut start = 0;
        for (record, bytes) in records {
            match *record {
                Record::Entry(group, ref entry) => {
                    let LogPosition { term, index } = entry.position;
                    let location = Location {
                        frame,
                        start,
                        bytes,
                        term,
                    };
                    self.group(group).entries.insert(index, location);
                }
                Record::Truncate(group, from) => drop(self.group(group).entries.split_off(&from)),
                Record::Purge(group, upto) => {
                    let entries = &mut self.group(group).entries;
                    *entries = entries.split_off(&upto);
                    entries.remove(&upto);
                }
                Record::State(group, vote, purged) => {
                    self.group(group).state = GroupState {
                        vote: vote.map(Vote::from),
                        purged: purged.map(LogId::from),
                    };
                }
                Record::Delete(group) => drop(self.groups.remove(&group)),
                Record::FirstSegment(number) => self.first_segment = number,
            }
            start += bytes;
        }
    }

    /// Decodes the body of a frame, and applies its records.
    pub(super) fn replay(&mut self, frame: FramePosition, mut body: &[u8]) -> io::Result<()> {
        let mut records = Vec::new();
        while !body.is_empty() {
            let before = body.len();
            records.push((Record::deserialize(&mut body)?, before - body.len()));
        }
        self.apply(
            frame,
            records.iter().map(|(record, bytes)| (record, *bytes)),
        );
        Ok(())
    }

    fn group(&mut self, group: GroupId) -> &mut GroupIndex {
        self.groups.entry(group).or_default()
    }

    /// Returns the group, index and location of each entry.
    pub(super) fn locations(&self) -> impl Iterator<Item = (GroupId, u64, Location)> {
        self.groups.iter().flat_map(|(id, group)| {
            let entries = group.entries.iter();
            entries.map(|(index, location)| (*id, *index, *location))
        })
    }
}
