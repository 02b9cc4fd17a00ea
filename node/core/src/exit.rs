//! Exit codes of the node.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | clean shutdown |
//! | 1 | runtime error without a code of its own |
//! | 2 | invalid command line |
//! | 70 | inconsistent chain data: find the cause before you restart the node |
//! | 73 | data directory in use by another process |
//! | 74 | I/O error or corrupt files |
//! | 78 | invalid configuration or genesis document, system limit too low, upgrade needed, or validator key in use elsewhere |

use std::process::ExitCode;

/// Exit status of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Clean shutdown.
    Clean,
    /// Runtime error.
    Runtime,
    /// Invalid command line.
    Usage,
    /// Inconsistent chain data.
    Invariant,
    /// Data directory in use by another process.
    InUse,
    /// I/O error or corrupt files.
    Io,
    /// Invalid configuration or genesis document, system limit too low, upgrade needed, or validator key in use elsewhere.
    Config,
}

impl Exit {
    /// Returns the process exit code.
    pub const fn code(self) -> u8 {
        match self {
            Self::Clean => 0,
            Self::Runtime => 1,
            Self::Usage => 2,
            Self::Invariant => 70,
            Self::InUse => 73,
            Self::Io => 74,
            Self::Config => 78,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        exit.code().into()
    }
}
