//! Possible contents of the disk after a power failure.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use pyralog_seeds::{Rng, Seed};

use crate::content::Content;
use crate::operation::{Mark, NodeId, Operation};
use crate::power_failure::{OutcomeCounts, PowerFailure, RetainedNames, TailContent};
use crate::state::{DurableContent, Names, State};

/// File or directory of an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    File(Arc<Content>),
    Folder,
}

/// Possible state of a directory after a power failure. `Display` prints the crash point
/// and the outcome of unsynced operations, for the messages of failed tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    entries: BTreeMap<PathBuf, Entry>,
    outcome_counts: OutcomeCounts,
    crash_point: CrashPoint,
}

/// Crash point, and the parameters of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CrashPoint {
    pub(crate) at: usize,
    pub(crate) operation_count: usize,
    pub(crate) in_flight: String,
    pub(crate) seed: Seed,
    pub(crate) tails: TailContent,
    pub(crate) last_mark: Option<Mark>,
}

/// Returns the generator of a crash point. Neighbouring points of one seed differ in all choices.
pub(crate) fn crash_point_rng(seed: Seed, at: usize) -> Rng {
    let offset = (at as u64).wrapping_mul(0xd6e8_feb8_6659_fd93);
    Rng::new(Seed::new(Rng::new(seed).next_u64() ^ offset))
}

impl Image {
    /// Draws the outcomes of all operations that are pending in `state`.
    pub(crate) fn draw(state: &State, journal: &[Operation], cut: CrashPoint) -> Self {
        let rng = crash_point_rng(cut.seed, cut.at);
        let mut cutting = PowerFailure::new(journal, cut.tails, rng);
        let kept = RetainedNames::draw(state, &mut cutting);
        let mut entries = BTreeMap::new();
        walk(
            state,
            &mut |id, names| kept.names_after(state, id, names, journal),
            &mut |id, content| cutting.file_after(state.node(id), content),
            &mut entries,
        );
        Self {
            entries,
            outcome_counts: cutting.counts,
            crash_point: cut,
        }
    }

    /// Returns the last mark before the power failure: the test must find the data that
    /// it stands for.
    pub fn last_mark(&self) -> Option<Mark> {
        self.crash_point.last_mark
    }

    /// Returns the numbers of unsynced operations by outcome.
    pub fn outcome_counts(&self) -> OutcomeCounts {
        self.outcome_counts
    }

    /// Writes the image into `directory`, which is created if necessary and must not
    /// contain any file of the image.
    pub fn write_to(&self, directory: &Path) -> io::Result<()> {
        fs::create_dir_all(directory)?;
        // A directory sorts before its content.
        for (path, entry) in &self.entries {
            let path = directory.join(path);
            match entry {
                Entry::Folder => fs::create_dir(path)?,
                Entry::File(content) => write_file(&path, content)?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for Image {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cut = &self.crash_point;
        write!(
            to,
            "power failure at operation {} of {} ({}), seed {}, tails {:?}, ",
            cut.at,
            cut.operation_count,
            cut.in_flight,
            cut.seed.get(),
            cut.tails
        )?;
        match cut.last_mark {
            Some(mark) => write!(to, "last mark {}, ", mark.get())?,
            None => write!(to, "no mark, ")?,
        }
        let fates = &self.outcome_counts;
        write!(
            to,
            "unsynced: {} retained, {} lost, {} torn, {} padded, names {} retained, {} lost",
            fates.kept, fates.dropped, fates.torn, fates.padded, fates.names_kept, fates.names_lost
        )
    }
}

fn write_file(path: &Path, content: &Content) -> io::Result<()> {
    let file = File::create_new(path)?;
    file.set_len(content.length())?;
    for (offset, part) in content.parts() {
        file.write_all_at(part, offset)?;
    }
    Ok(())
}

/// Returns the tree of a state without pending operations.
pub(crate) fn durable_entries(state: &State) -> BTreeMap<PathBuf, Entry> {
    let mut entries = BTreeMap::new();
    walk(
        state,
        &mut |_, names| names.clone(),
        &mut |_, content| Arc::clone(content),
        &mut entries,
    );
    entries
}

/// Collects all entries that are reachable from the root, in the order of their names.
fn walk(
    state: &State,
    names_of: &mut dyn FnMut(NodeId, &Names) -> Names,
    content_of: &mut dyn FnMut(NodeId, &Arc<Content>) -> Arc<Content>,
    entries: &mut BTreeMap<PathBuf, Entry>,
) {
    let mut contents: BTreeMap<NodeId, Arc<Content>> = BTreeMap::new();
    // A directory has at most one name, because renames are atomic. So there are no
    // cycles.
    let mut folders = vec![(PathBuf::new(), NodeId::ROOT)];
    while let Some((path, folder)) = folders.pop() {
        let DurableContent::Folder(names) = &state.node(folder).durable else {
            continue;
        };
        for (name, id) in names_of(folder, names) {
            let path = path.join(name);
            let entry = match &state.node(id).durable {
                DurableContent::Folder(_) => {
                    folders.push((path.clone(), id));
                    Entry::Folder
                }
                // Two names of one file share its content.
                DurableContent::File(content) => Entry::File(Arc::clone(
                    contents
                        .entry(id)
                        .or_insert_with(|| content_of(id, content)),
                )),
            };
            entries.insert(path, entry);
        }
    }
}
