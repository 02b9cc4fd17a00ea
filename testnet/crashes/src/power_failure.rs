//! Effect of a power failure on operations that were not synced.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_seeds::Rng;

use crate::content::Content;
use crate::operation::{NodeId, Operation};
use crate::state::{DurableContent, Names, Node, State, apply_to_content};

/// Size of a disk sector. Writes tear between sectors, or inside one.
const SECTOR_BYTES: u64 = 512;

/// Possible content at the end of a file, if a write that extended it is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TailContent {
    /// Nothing: the new length becomes durable after the bytes, as on ext4 with ordered
    /// data, btrfs and ZFS. The file ends before the first lost byte.
    Truncated,
    /// Also zeros: the new length becomes durable first, and unwritten blocks read as
    /// zeros, as possible on XFS.
    Zeros,
    /// Also bytes of other, older files, as on ext4 with `data=writeback`.
    #[default]
    Garbage,
}

/// Numbers of unsynced operations in an image, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutcomeCounts {
    /// File operations that are retained completely.
    pub kept: usize,
    /// File operations that are lost.
    pub dropped: usize,
    /// Writes that are retained partially.
    pub torn: usize,
    /// Files that are longer than their retained writes.
    pub padded: usize,
    /// Name changes that are retained.
    pub names_kept: usize,
    /// Name changes that are lost: the file is missing, or has its old name.
    pub names_lost: usize,
}

/// Pattern of the outcomes of all pending operations on one file.
#[derive(Clone, Copy)]
enum OutcomePattern {
    AllKept,
    AllDropped,
    /// The operations before this index are retained, this one is torn, and the rest is
    /// lost.
    KeptUpTo(usize),
    /// Each operation has an independent outcome.
    Mixed,
}

impl OutcomePattern {
    fn draw(rng: &mut Rng, pending: usize) -> Self {
        match rng.index(6) {
            0 => Self::AllKept,
            1 => Self::AllDropped,
            2 | 3 => Self::KeptUpTo(rng.index(pending)),
            _ => Self::Mixed,
        }
    }
}

enum Outcome {
    Kept,
    Dropped,
    Torn,
}

/// Power failure: draws the outcomes of pending operations, and counts them.
pub(crate) struct PowerFailure<'a> {
    pub(crate) journal: &'a [Operation],
    pub(crate) tails: TailContent,
    pub(crate) rng: Rng,
    pub(crate) counts: OutcomeCounts,
    /// Sectors of the current file that lost a write, and with it all later ones.
    lost: BTreeSet<u64>,
}

impl<'a> PowerFailure<'a> {
    pub(crate) fn new(journal: &'a [Operation], tails: TailContent, rng: Rng) -> Self {
        Self {
            journal,
            tails,
            rng,
            counts: OutcomeCounts::default(),
            lost: BTreeSet::new(),
        }
    }

    /// Returns the content of a file after the power failure.
    pub(crate) fn file_after(&mut self, node: &Node, durable: &Arc<Content>) -> Arc<Content> {
        if node.pending.is_empty() {
            return Arc::clone(durable);
        }
        self.lost.clear();
        let mut content = Content::clone(durable);
        let mood = OutcomePattern::draw(&mut self.rng, node.pending.len());
        for (index, at) in node.pending.iter().enumerate() {
            let fate = match mood {
                OutcomePattern::AllKept => Outcome::Kept,
                OutcomePattern::KeptUpTo(last) if index < last => Outcome::Kept,
                OutcomePattern::KeptUpTo(last) if index == last => Outcome::Torn,
                OutcomePattern::AllDropped | OutcomePattern::KeptUpTo(_) => Outcome::Dropped,
                OutcomePattern::Mixed => match self.rng.index(4) {
                    0 => Outcome::Dropped,
                    1 => Outcome::Torn,
                    _ => Outcome::Kept,
                },
            };
            self.apply_outcome(fate, &mut content, &self.journal[*at]);
        }
        Arc::new(content)
    }

    fn apply_outcome(&mut self, fate: Outcome, content: &mut Content, operation: &Operation) {
        let fate = match (fate, operation) {
            (Outcome::Torn, Operation::Write { bytes, .. }) if bytes.len() > 1 => Outcome::Torn,
            // A single byte, a new length and a hole are atomic: they cannot be torn.
            (Outcome::Torn, _) if self.rng.one_in(2) => Outcome::Kept,
            (Outcome::Torn, _) => Outcome::Dropped,
            (fate, _) => fate,
        };
        match fate {
            Outcome::Kept => self.counts.kept += 1,
            Outcome::Dropped => self.counts.dropped += 1,
            Outcome::Torn => self.counts.torn += 1,
        }
        match (fate, operation) {
            (Outcome::Dropped, Operation::Write { offset, bytes, .. }) => {
                self.mark_lost(*offset, bytes);
            }
            (Outcome::Kept, Operation::Write { offset, bytes, .. }) => {
                self.write_retained(content, *offset, bytes);
            }
            (Outcome::Torn, Operation::Write { offset, bytes, .. }) => {
                self.tear(content, *offset, bytes);
            }
            (Outcome::Kept, _) => apply_to_content(content, operation),
            _ => {}
        }
        if let Operation::Write { offset, bytes, .. } = operation
            && self.pad(content, offset + bytes.len() as u64)
        {
            self.counts.padded += 1;
        }
    }

    /// Writes the bytes, except those in lost sectors and those after a forbidden tail.
    fn write_retained(&mut self, content: &mut Content, offset: u64, bytes: &[u8]) {
        if self.lost.is_empty() {
            return content.write(offset, bytes);
        }
        for (at, piece) in sectors(offset, bytes) {
            let first = match self.tails {
                TailContent::Truncated => at.min(content.length()),
                TailContent::Zeros | TailContent::Garbage => at,
            };
            let mut before = self.lost.range(first / SECTOR_BYTES..=at / SECTOR_BYTES);
            if before.next().is_some() {
                self.mark_lost(at, piece);
            } else {
                content.write(at, piece);
            }
        }
    }

    fn mark_lost(&mut self, offset: u64, bytes: &[u8]) {
        let sectors = sectors(offset, bytes).into_iter();
        self.lost.extend(sectors.map(|(at, _)| at / SECTOR_BYTES));
    }

    /// Writes a part: up to a byte, up to a sector, or some of the sectors.
    fn tear(&mut self, content: &mut Content, offset: u64, bytes: &[u8]) {
        let sectors = sectors(offset, bytes);
        let way = self.rng.index(3);
        if way == 0 || sectors.len() == 1 {
            let (kept, rest) = bytes.split_at(1 + self.rng.index(bytes.len() - 1));
            self.write_retained(content, offset, kept);
            return self.mark_lost(offset + kept.len() as u64, rest);
        }
        let kept = 1 + self.rng.index(sectors.len() - 1);
        for (index, (at, piece)) in sectors.into_iter().enumerate() {
            let is_there = if way == 1 {
                index < kept
            } else {
                self.rng.one_in(2)
            };
            if is_there {
                self.write_retained(content, at, piece);
            } else {
                self.mark_lost(at, piece);
            }
        }
    }

    /// Extends the file beyond its bytes, as on file systems that journal the length but
    /// not the data.
    fn pad(&mut self, content: &mut Content, end: u64) -> bool {
        let start = content.length();
        let Some(missing @ 1..) = end.checked_sub(start) else {
            return false;
        };
        let missing = usize::try_from(missing).unwrap_or(usize::MAX);
        let length = if self.rng.one_in(2) {
            missing
        } else {
            1 + self.rng.index(missing)
        };
        match (self.tails, self.rng.index(4)) {
            (TailContent::Garbage, 0) => content.write(start, &self.rng.bytes(length)),
            (TailContent::Garbage | TailContent::Zeros, 1) => content.extend(start + length as u64),
            _ => return false,
        }
        true
    }
}

/// Splits a write at the sector boundaries of the file.
fn sectors(offset: u64, bytes: &[u8]) -> Vec<(u64, &[u8])> {
    let mut pieces = Vec::new();
    let mut at = offset;
    let mut rest = bytes;
    while !rest.is_empty() {
        let room = usize::try_from(SECTOR_BYTES - at % SECTOR_BYTES).unwrap_or(usize::MAX);
        let (piece, later) = rest.split_at(room.min(rest.len()));
        pieces.push((at, piece));
        at += piece.len() as u64;
        rest = later;
    }
    pieces
}

/// Number of pending name changes that each directory retains: a prefix of them, such
/// that a change of two directories is retained in both or in neither.
pub(crate) struct RetainedNames(Vec<usize>);

impl RetainedNames {
    pub(crate) fn draw(state: &State, cutting: &mut PowerFailure<'_>) -> Self {
        let draws = state.ids().map(|id| {
            let node = state.node(id);
            let pending = node.pending.len();
            match (&node.durable, pending, cutting.rng.index(4)) {
                (DurableContent::File(_), ..) | (_, 0, _) | (.., 0) => 0,
                (.., 1) => pending,
                _ => cutting.rng.index(pending + 1),
            }
        });
        let mut kept = Self(draws.collect());
        while kept.shorten(state, cutting.journal) {}
        for id in state.ids() {
            if matches!(state.node(id).durable, DurableContent::Folder(_)) {
                cutting.counts.names_kept += kept.0[id.0];
                cutting.counts.names_lost += state.node(id).pending.len() - kept.0[id.0];
            }
        }
        kept
    }

    /// Shortens each prefix before a change that another directory lost. Reports whether
    /// a prefix was shortened.
    fn shorten(&mut self, state: &State, journal: &[Operation]) -> bool {
        let mut shorter = false;
        for id in state.ids() {
            let pending = &state.node(id).pending;
            let split = pending.iter().take(self.0[id.0]).position(|at| {
                let mut changes = journal[*at].changes().iter();
                changes.any(|change| !self.is_retained(state, change.folder, *at))
            });
            if let Some(split) = split {
                self.0[id.0] = split;
                shorter = true;
            }
        }
        shorter
    }

    fn is_retained(&self, state: &State, folder: NodeId, at: usize) -> bool {
        let kept = self.0[folder.0];
        let last = kept
            .checked_sub(1)
            .map(|last| state.node(folder).pending[last]);
        last.is_some_and(|last| at <= last)
    }

    /// Returns the names of `folder` after the power failure.
    pub(crate) fn names_after(
        &self,
        state: &State,
        folder: NodeId,
        durable: &Names,
        journal: &[Operation],
    ) -> Names {
        let mut names = durable.clone();
        for at in state.node(folder).pending.iter().take(self.0[folder.0]) {
            let changes = journal[*at].changes().iter();
            for change in changes.filter(|change| change.folder == folder) {
                match change.leads_to {
                    Some(node) => names.insert(change.name.clone(), node),
                    None => names.remove(&change.name),
                };
            }
        }
        names
    }
}
