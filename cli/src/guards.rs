//! Signing guards of a user: the slashing protection, one file per key and network, in
//! `HOME/guard/`.
//!
//! Each command locks the file, so none runs while a node signs with it.

use std::fs;
use std::path::{Path, PathBuf};

use pyralog_primitives::{Address, ByteCount, GenesisHash};
use pyralog_safety::guard::{
    ATTESTATIONS_FILE_EXTENSION, AttestationGuard, GUARD_DIRECTORY, GUARD_FILE_EXTENSION, Guard,
    guard_path,
};
use pyralog_signer::disk::FileDisk;

use crate::error::CliError;
use pyralog_terminal::Console;
use pyralog_terminal::ConsoleError;

/// Maximum number of files that are listed. A directory with more is not a guard
/// directory.
const FILE_COUNT_MAX: usize = 10_000;

/// Guard files below a home directory, which need not exist yet.
pub(crate) struct Guards {
    home: PathBuf,
}

/// A locked, open guard and its path.
pub(crate) struct OpenGuard {
    pub(crate) guard: Guard<FileDisk>,
    pub(crate) attestations: AttestationGuard<FileDisk>,
    pub(crate) file: PathBuf,
}

impl Guards {
    pub(crate) const fn new(home: PathBuf) -> Self {
        Self { home }
    }

    pub(crate) fn directory(&self) -> PathBuf {
        self.home.join(GUARD_DIRECTORY)
    }

    /// Returns the paths of all guards, or of those of one key, sorted by name.
    pub(crate) fn files(&self, address: Option<Address>) -> Result<Vec<PathBuf>, CliError> {
        let directory = self.directory();
        if !directory.exists() {
            return Ok(Vec::new());
        }
        let failed = || ConsoleError::io("read", &directory);
        let beginning = address.map_or(String::new(), |address| format!("{address}-"));
        let mut files = Vec::new();
        for entry in fs::read_dir(&directory)
            .map_err(failed())?
            .take(FILE_COUNT_MAX)
        {
            let path = entry.map_err(failed())?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let is_guard = path
                .extension()
                .is_some_and(|end| end == GUARD_FILE_EXTENSION);
            if is_guard && name.is_some_and(|name| name.starts_with(&beginning)) {
                files.push(path);
            }
        }
        files.sort();
        Ok(files)
    }

    /// Opens the only guard of a key, or the one of the given network.
    pub(crate) fn open_for_key(
        &self,
        address: Address,
        genesis: Option<GenesisHash>,
        console: &Console,
    ) -> Result<OpenGuard, CliError> {
        let mut files = self.files(Some(address))?;
        if let Some(genesis) = genesis {
            let wanted = guard_path(&self.home, genesis, address);
            files.retain(|file| *file == wanted);
        }
        match files.as_slice() {
            [file] => open(file, genesis.map(|genesis| (genesis, address)), console),
            [] => Err(CliError::NoGuard {
                address,
                directory: self.directory(),
            }),
            _ => Err(CliError::AmbiguousGuard { address, files }),
        }
    }

    /// Opens the guard of a key on a network, or creates it.
    pub(crate) fn open_or_create(
        &self,
        genesis: GenesisHash,
        address: Address,
        console: &Console,
    ) -> Result<OpenGuard, CliError> {
        let file = guard_path(&self.home, genesis, address);
        open(&file, Some((genesis, address)), console)
    }
}

/// Opens a guard and checks its network and key, if they are given.
pub(crate) fn open(
    file: &Path,
    whose: Option<(GenesisHash, Address)>,
    console: &Console,
) -> Result<OpenGuard, CliError> {
    let disk = FileDisk::open(file)?;
    let opened = match whose {
        Some((genesis, address)) => Guard::open(disk, genesis, address),
        None => Guard::open_any(disk),
    };
    let (guard, found) = opened.map_err(|problem| CliError::Guard {
        path: file.to_owned(),
        problem,
    })?;
    if found.corrupt_copies > 0 {
        console.warn(format_args!(
            "repaired {}, which had {} corrupt header copies; check the disk",
            file.display(),
            found.corrupt_copies
        ));
    }
    if found.torn_bytes > ByteCount::default() {
        console.info(format_args!(
            "truncated {}: the last {} bytes were an incomplete write from a crash; no signature \
             is lost",
            file.display(),
            found.torn_bytes
        ));
    }
    let path = file.with_extension(ATTESTATIONS_FILE_EXTENSION);
    let attestations =
        AttestationGuard::open(FileDisk::open(&path)?, guard.genesis(), guard.address())
            .map_err(|problem| CliError::Guard { path, problem })?;
    Ok(OpenGuard {
        guard,
        attestations,
        file: file.to_owned(),
    })
}
