//! Exit codes of the programs.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | the command failed: a wrong password, a signature that does not verify |
//! | 2 | invalid command line |
//! | 69 | the node is unreachable: start one, or use another |
//! | 70 | inconsistent chain data: find the cause before you restart the node |
//! | 73 | another process has locked the file: stop it first |
//! | 74 | I/O error, or a stored file is corrupt |
//! | 78 | invalid genesis document or configuration; for a node also a system limit too low, an upgrade needed, or its validator key in use elsewhere |
//! | 128 + n | interrupted by signal n before the work was done |

use std::process::ExitCode;

/// Outcome of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Ok,
    /// The command failed.
    Runtime,
    /// Invalid command line.
    Usage,
    /// The node is unreachable.
    Unavailable,
    /// Inconsistent chain data.
    Invariant,
    /// Another process has locked the file.
    InUse,
    /// I/O error, or a stored file is corrupt.
    Io,
    /// Invalid genesis document or configuration.
    Config,
    /// The signal with this number interrupted the command.
    Interrupted(u8),
}

impl Exit {
    /// Returns the exit code.
    pub const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Runtime => 1,
            Self::Usage => 2,
            Self::Unavailable => 69,
            Self::Invariant => 70,
            Self::InUse => 73,
            Self::Io => 74,
            Self::Config => 78,
            // The convention of shells for a program that a signal ended.
            Self::Interrupted(signal) => 128 + signal,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_follow_the_convention() {
        let all = [
            Exit::Ok,
            Exit::Runtime,
            Exit::Usage,
            Exit::Unavailable,
            Exit::Invariant,
            Exit::InUse,
            Exit::Io,
            Exit::Config,
            Exit::Interrupted(2),
        ];
        assert_eq!(all.map(Exit::code), [0, 1, 2, 69, 70, 73, 74, 78, 130]);
    }
}
