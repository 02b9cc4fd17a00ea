//! Errors of opening a file.

use std::io;
use std::path::{Path, PathBuf};

/// Reason why a file was not opened. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process uses the file.
    #[error("{} is in use {}; stop that process first", path.display(), process_text(process.as_ref()))]
    InUse {
        /// The file.
        path: PathBuf,
        /// The process id in the lock file.
        process: Option<u32>,
    },
    /// The file system returned an error.
    #[error("{doing} {} failed: {source}; check the disk and the permissions", path.display())]
    Io {
        /// The failed operation.
        doing: &'static str,
        /// The path.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl OpenError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io {
            doing,
            path,
            source,
        }
    }
}

fn process_text(process: Option<&u32>) -> String {
    process.map_or_else(
        || "by another process".to_owned(),
        |process| format!("by process {process}"),
    )
}
