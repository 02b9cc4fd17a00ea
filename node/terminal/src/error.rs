//! Errors of reading input and writing output, each with a remedy.

use std::io;
use std::path::{Path, PathBuf};

use pyralog_genesis::GenesisErrors;

use crate::Exit;

/// Error of reading input or writing output.
#[derive(Debug, thiserror::Error)]
pub enum ConsoleError {
    /// Two inputs are to come from standard input.
    #[error("cannot read two inputs from standard input; put one of them in a file")]
    StdinTwice,
    /// A file operation failed.
    #[error("cannot {action} {}: {}", path.display(), describe_io_error(source))]
    Io {
        /// The operation, such as `read`.
        action: &'static str,
        /// File or directory.
        path: PathBuf,
        /// Cause of the failure.
        source: io::Error,
    },
    /// Reading standard input failed.
    #[error("cannot read standard input: {}", describe_io_error(.0))]
    Stdin(#[source] io::Error),
    /// Writing to standard output failed.
    #[error("cannot write to standard output: {}", describe_io_error(.0))]
    Stdout(#[source] io::Error),
    /// The input is not text.
    #[error("{} is not UTF-8 text", path.display())]
    NotText {
        /// Input file.
        path: PathBuf,
    },
    /// The input exceeds its size limit.
    #[error("{} is larger than the limit of {bytes_max} bytes", path.display())]
    TooLarge {
        /// Input file.
        path: PathBuf,
        /// Size limit.
        bytes_max: usize,
    },
    /// The output file exists.
    #[error("{} exists; choose another name, or remove it", path.display())]
    FileExists {
        /// Output file.
        path: PathBuf,
    },
    /// The genesis document has errors.
    #[error(
        "{file} is not a valid genesis document, {}:\n{mistakes}",
        error_count(mistakes)
    )]
    InvalidGenesis {
        /// Name of the document.
        file: String,
        /// Its errors.
        mistakes: GenesisErrors,
    },
}

impl ConsoleError {
    /// Returns a conversion of an I/O error that adds the operation and the path.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }

    /// Returns the exit code of the error.
    pub const fn exit_code(&self) -> Exit {
        match self {
            Self::StdinTwice => Exit::Usage,
            Self::FileExists { .. } => Exit::Runtime,
            Self::InvalidGenesis { .. } => Exit::Config,
            Self::Io { .. }
            | Self::Stdin(_)
            | Self::Stdout(_)
            | Self::NotText { .. }
            | Self::TooLarge { .. } => Exit::Io,
        }
    }

    /// Reports whether the reader of standard output closed the pipe.
    pub fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Stdout(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}

/// Describes a system error, with a remedy for the common cases.
pub(crate) fn describe_io_error(error: &io::Error) -> String {
    let remedy = match error.kind() {
        io::ErrorKind::NotFound => "; check the path",
        io::ErrorKind::PermissionDenied => "; check its owner and permissions",
        io::ErrorKind::StorageFull => "; free some space",
        _ => "",
    };
    format!("{error}{remedy}")
}

fn error_count(mistakes: &GenesisErrors) -> String {
    match mistakes.iter().len() + mistakes.omitted() {
        1 => "1 error".to_owned(),
        count => format!("{count} errors"),
    }
}
