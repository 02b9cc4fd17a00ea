//! Persistent consensus data: two write-ahead logs, and the signing guard of a validator
//! key.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use pyralog_driver::{ConsensusLogs, LocalSigner, Salt};
use pyralog_failover::{ConsensusDisks, ReplicatedDisk};
use pyralog_io::file::{parent_dir, rename_durably, sync_dir};
use pyralog_primitives::{ByteCount, GenesisHash, SecretKey};
use pyralog_safety::disk::{Disk, DiskError};
use pyralog_safety::guard::{
    ATTESTATIONS_FILE_EXTENSION, AttestationGuard, Guard, RETIRED_FILE_EXTENSION, guard_path,
};
use pyralog_signer::disk::FileDisk;

/// Files of the write-ahead logs, one for even and one for odd heights.
const LOG_FILES: [&str; 2] = ["even.log", "odd.log"];

/// File of the consensus, on this machine or on several.
pub enum ConsensusDisk {
    Local(FileDisk),
    Replicated(ReplicatedDisk),
}

impl ConsensusDisk {
    fn inner(&mut self) -> &mut dyn Disk {
        match self {
            Self::Local(disk) => disk,
            Self::Replicated(disk) => disk,
        }
    }
}

impl Disk for ConsensusDisk {
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError> {
        self.inner().read(bytes_max)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.inner().append(bytes)
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.inner().sync()
    }

    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError> {
        self.inner().truncate(length)
    }

    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.inner().replace(bytes)
    }
}

/// Persistent consensus data of a node.
pub struct ConsensusData {
    /// Write-ahead logs of the engine.
    pub logs: ConsensusLogs<ConsensusDisk>,
    /// `None` for full nodes.
    pub signer: Option<LocalSigner<ConsensusDisk>>,
    /// Set if the signing guard of the key did not exist.
    pub has_new_guard: bool,
}

/// Error when opening the consensus data. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum ConsensusDataError {
    /// A file is in use, or cannot be opened.
    #[error(transparent)]
    File(#[from] pyralog_signer::disk::OpenError),
    /// The system returned no random numbers.
    #[error("the system returns no random numbers for the write-ahead log: {0}")]
    Randomness(getrandom::Error),
    /// A write-ahead log cannot be read.
    #[error("{}: {problem}", dir.display())]
    Logs {
        /// Directory of the logs.
        dir: PathBuf,
        /// Cause.
        problem: pyralog_driver::ConsensusLogsError,
    },
    /// The key signs in a cluster.
    #[error(
        "this key signs in a cluster, which has its signing guard: start the node with --failover DIR \
         ({} marks that)",
        .0.display()
    )]
    SignsInCluster(PathBuf),
    /// The signing guard of this machine cannot be replaced by that of the cluster.
    #[error("cannot rename the signing guard {}: {source}", path.display())]
    Retire {
        /// Guard of this machine.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// The signing guard of this machine cannot be imported into the cluster.
    #[error(transparent)]
    Import(#[from] pyralog_safety::guard::ImportError),
    /// The signing guard cannot be read.
    #[error(transparent)]
    Guard(#[from] pyralog_safety::guard::OpenError),
}

/// Opens the write-ahead logs in one directory, and the signing guard of a key in
/// another; or those that several machines replicate.
pub fn open_consensus_data(
    logs: &Path,
    guards: &Path,
    genesis: GenesisHash,
    key: Option<SecretKey>,
    replicated: Option<ConsensusDisks>,
) -> Result<ConsensusData, ConsensusDataError> {
    let (files, guard) = if let Some(disks) = replicated {
        let logs = disks.logs.map(|disk| Ok(ConsensusDisk::Replicated(disk)));
        (logs, Some(disks.guard))
    } else {
        let open = |name| FileDisk::open(&logs.join(name)).map(ConsensusDisk::Local);
        (LOG_FILES.map(open), None)
    };
    let [even, odd] = files;
    let mut salt = Salt::default();
    getrandom::fill(&mut salt).map_err(ConsensusDataError::Randomness)?;
    let opened = ConsensusLogs::open([even?, odd?], salt);
    let logs = opened.map_err(|problem| ConsensusDataError::Logs {
        dir: logs.to_owned(),
        problem,
    })?;
    let signer = key.map(|key| open_signer(guards, genesis, key, guard));
    let (signer, has_new_guard) = signer.transpose()?.unzip();
    Ok(ConsensusData {
        logs,
        signer,
        has_new_guard: has_new_guard.unwrap_or(false),
    })
}

/// Opens the signing guard of a key; returns also whether it is new.
fn open_signer(
    guards: &Path,
    genesis: GenesisHash,
    key: SecretKey,
    replicated: Option<ReplicatedDisk>,
) -> Result<(LocalSigner<ConsensusDisk>, bool), ConsensusDataError> {
    let address = key.public_key().address();
    let path = guard_path(guards, genesis, address);
    // A cluster does not replicate this guard, so its members take no part in proof of stake.
    let attestation_guard = replicated
        .is_none()
        .then(|| path.with_extension(ATTESTATIONS_FILE_EXTENSION));
    let (guard, found) = if let Some(disk) = replicated {
        let (mut guard, mut found) =
            Guard::open(ConsensusDisk::Replicated(disk), genesis, address)?;
        let retired = retire_guard(&path)?;
        // Each take-over imports it again, because an earlier one may have been interrupted.
        if fs::metadata(&retired).is_ok_and(|file| file.len() > 0) {
            let (local, _) = Guard::open(FileDisk::open(&retired)?, genesis, address)?;
            guard.import(&local.export())?;
            found.is_new = false;
        }
        (guard, found)
    } else {
        let retired = path.with_extension(RETIRED_FILE_EXTENSION);
        if retired.exists() {
            return Err(ConsensusDataError::SignsInCluster(retired));
        }
        let disk = ConsensusDisk::Local(FileDisk::open(&path)?);
        Guard::open(disk, genesis, address)?
    };
    if found.corrupt_copies > 0 {
        let copies = found.corrupt_copies;
        tracing::error!(
            copies,
            "corrupt copies in the signing guard were repaired; check the disk"
        );
    }
    let mut signer = LocalSigner::new(genesis, key, guard);
    if let Some(path) = attestation_guard {
        let disk = ConsensusDisk::Local(FileDisk::open(&path)?);
        signer = signer.with_attestation_guard(AttestationGuard::open(disk, genesis, address)?);
    }
    Ok((signer, found.is_new))
}

/// Marks that a key signs in a cluster, so that nobody uses the guard of this machine, which is out of date from
/// now on. Returns its new path.
pub fn retire_guard(path: &Path) -> Result<PathBuf, ConsensusDataError> {
    let retired = path.with_extension(RETIRED_FILE_EXTENSION);
    let dir = parent_dir(path);
    let retire = || {
        if path.exists() {
            return rename_durably(path, &retired);
        }
        if !retired.exists() {
            fs::create_dir_all(dir)?;
            File::create(&retired)?;
        }
        sync_dir(dir)
    };
    match retire() {
        Ok(()) => Ok(retired),
        Err(source) => Err(ConsensusDataError::Retire {
            path: path.to_owned(),
            source,
        }),
    }
}
