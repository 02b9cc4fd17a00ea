//! Files of the consensus as the state of the group `signing`.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_server::SmallState;

/// Replicated file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum FileName {
    /// Write-ahead log of even heights.
    EvenLog,
    /// Write-ahead log of odd heights.
    OddLog,
    /// Signing guard.
    Guard,
    /// Guard of attestations and slots.
    Attestations,
}

/// Command of a validator process.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum FileCommand {
    /// The process with this random id takes over the files.
    Open(u64),
    /// Changes a file, unless another process has taken over.
    Write {
        owner: u64,
        file: FileName,
        changes: Vec<Change>,
    },
}

/// Change of a file, like those of a [`Disk`](pyralog_safety::disk::Disk).
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Change {
    Append(Vec<u8>),
    Truncate(u64),
    Replace(Vec<u8>),
}

/// Reply of the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Reply {
    /// The command is applied.
    Done,
    /// Another process has taken over the files.
    OtherOwner,
    /// The command is invalid. Its sender has a mistake.
    Invalid,
}

/// Content of all replicated files.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct SigningFiles {
    /// Process that may write.
    owner: Option<u64>,
    even_log: Option<Vec<u8>>,
    odd_log: Option<Vec<u8>>,
    guard: Option<Vec<u8>>,
    attestations: Option<Vec<u8>>,
}

impl SmallState for SigningFiles {
    type Reply = Reply;

    fn apply(&mut self, command: &[u8]) -> Reply {
        match borsh::from_slice(command) {
            Ok(FileCommand::Open(owner)) => {
                self.owner = Some(owner);
                Reply::Done
            }
            Ok(FileCommand::Write { owner, .. }) if self.owner != Some(owner) => Reply::OtherOwner,
            Ok(FileCommand::Write { file, changes, .. }) => self.write(file, changes),
            Err(_) => Reply::Invalid,
        }
    }
}

impl SigningFiles {
    /// Returns a file; `None` if it does not exist.
    pub fn read(&self, name: FileName) -> Option<&[u8]> {
        match name {
            FileName::EvenLog => self.even_log.as_deref(),
            FileName::OddLog => self.odd_log.as_deref(),
            FileName::Guard => self.guard.as_deref(),
            FileName::Attestations => self.attestations.as_deref(),
        }
    }

    fn file(&mut self, name: FileName) -> &mut Option<Vec<u8>> {
        match name {
            FileName::EvenLog => &mut self.even_log,
            FileName::OddLog => &mut self.odd_log,
            FileName::Guard => &mut self.guard,
            FileName::Attestations => &mut self.attestations,
        }
    }

    fn write(&mut self, name: FileName, changes: Vec<Change>) -> Reply {
        let file = self.file(name);
        for change in changes {
            match (change, &mut *file) {
                (Change::Replace(bytes), _) => *file = Some(bytes),
                (Change::Append(bytes), Some(content)) => content.extend_from_slice(&bytes),
                (Change::Truncate(length), Some(content)) => {
                    content.truncate(usize::try_from(length).unwrap_or(usize::MAX));
                }
                (Change::Append(_) | Change::Truncate(_), None) => return Reply::Invalid,
            }
        }
        Reply::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(owner: u64, changes: Vec<Change>) -> Vec<u8> {
        let file = FileName::Guard;
        let command = FileCommand::Write {
            owner,
            file,
            changes,
        };
        borsh::to_vec(&command).unwrap()
    }

    #[test]
    fn only_the_last_process_that_opened_the_files_writes() {
        let mut content = SigningFiles::default();
        let open = |owner| borsh::to_vec(&FileCommand::Open(owner)).unwrap();
        assert_eq!(content.apply(&write(1, Vec::new())), Reply::OtherOwner);
        assert_eq!(content.apply(&open(1)), Reply::Done);
        let first = write(1, vec![Change::Replace(vec![1, 2, 3])]);
        assert_eq!(content.apply(&first), Reply::Done);
        assert_eq!(content.apply(&open(2)), Reply::Done);
        let late = write(1, vec![Change::Append(vec![9])]);
        assert_eq!(content.apply(&late), Reply::OtherOwner);
        let changes = vec![Change::Truncate(2), Change::Append(vec![7])];
        assert_eq!(content.apply(&write(2, changes)), Reply::Done);
        assert_eq!(content.guard, Some(vec![1, 2, 7]));
        assert_eq!(content.apply(b"?"), Reply::Invalid);
    }
}
