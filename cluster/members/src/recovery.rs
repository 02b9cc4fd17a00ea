//! State of a validator that was recovered from the last member of its cluster, until it may sign again.
//!
//! The other members may have signed votes that the survivor does not know, and could still do so. So the validator waits
//! until the operator has *fenced* them, and then for a final block that is younger than the fence.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use pyralog_primitives::{Height, TimestampMs};
use serde::{Deserialize, Serialize};

use crate::dir::{MemberDirError, io_error, write_file};

/// Progress of a recovery, in the data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recovery {
    /// Old members that may still run.
    pub unfenced: BTreeSet<u16>,
    /// Time at which the last of them was fenced.
    pub fenced_at: Option<TimestampMs>,
    /// Highest height that they can have signed without the survivor's knowledge, once it is known.
    pub last_signed_height: Option<Height>,
}

/// Error of fencing members.
#[derive(Debug, thiserror::Error)]
pub enum FenceError {
    /// The node waits for no fence.
    #[error("{} waits for no fence; fencing follows pyralog-node data recover", .0.display())]
    NoRecovery(std::path::PathBuf),
    /// The operator has not named all old members.
    #[error("name all old members: {}, and those that joined later", Recovery::list(.0))]
    OtherMembers(BTreeSet<u16>),
    /// The file cannot be used.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
}

impl Recovery {
    /// Name of the file.
    pub const FILE: &str = "recovery.toml";

    /// Reads the recovery in a data directory, if it has one.
    pub fn find(dir: &Path) -> Result<Option<Self>, MemberDirError> {
        let path = dir.join(Self::FILE);
        if !path.exists() {
            return Ok(None);
        }
        let text = fs::read_to_string(&path).map_err(io_error("read", &path))?;
        toml::from_str(&text)
            .map(Some)
            .map_err(|error| MemberDirError::Settings {
                path,
                cause: error.to_string(),
            })
    }

    /// Replaces the recovery in a data directory.
    pub fn write(&self, dir: &Path) -> Result<(), MemberDirError> {
        write_file(
            &dir.join(Self::FILE),
            &toml::to_string(self).expect("it has only numbers"),
        )
    }

    /// Records that the old members will never run again. A repetition may leave them out, and keeps the first time.
    pub fn fence(
        dir: &Path,
        members: &BTreeSet<u16>,
        now: TimestampMs,
        last_signed_height: Option<Height>,
    ) -> Result<(), FenceError> {
        let recovery = Self::find(dir)?.ok_or_else(|| FenceError::NoRecovery(dir.to_owned()))?;
        if recovery.fenced_at.is_none() && !recovery.unfenced.is_subset(members) {
            return Err(FenceError::OtherMembers(recovery.unfenced));
        }
        let fenced = Self {
            unfenced: BTreeSet::new(),
            fenced_at: recovery.fenced_at.or(Some(now)),
            last_signed_height: last_signed_height.or(recovery.last_signed_height),
        };
        Ok(fenced.write(dir)?)
    }

    /// Formats the numbers of members as arguments.
    pub fn list(members: &BTreeSet<u16>) -> String {
        members
            .iter()
            .map(u16::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    }
}
