//! Persistent consensus data: two write-ahead logs, and the signing guard of a validator
//! key.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use pyralog_consensus::Step;
use pyralog_driver::{ConsensusLogs, LocalSigner, Salt};
use pyralog_failover::{ConsensusDisks, ReplicatedDisk};
use pyralog_failover::{FileName, SigningFiles};
use pyralog_io::file::{Access, write_atomically};
use pyralog_io::file::{parent_dir, rename_durably, sync_dir};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{Address, Round, TimestampMs};
use pyralog_primitives::{ByteCount, GenesisHash, SecretKey};
use pyralog_safety::disk::{Disk, DiskError};
use pyralog_safety::guard::{
    ATTESTATIONS_FILE_EXTENSION, AttestationGuard, Guard, RETIRED_FILE_EXTENSION, guard_path,
};
use pyralog_safety::guard::{Interchange, LinkEpochs, SignedPosition, StakeWatermark};
use pyralog_signer::disk::FileDisk;

/// Files of the write-ahead logs, one for even and one for odd heights.
const LOG_FILES: [&str; 2] = ["even.log", "odd.log"];

/// File of the consensus, on this machine or on several.
pub enum ConsensusDisk {
    /// File of this machine.
    Local(FileDisk),
    /// File of the group `signing`.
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
    /// A log cannot be copied into the cluster.
    #[error(transparent)]
    Disk(#[from] DiskError),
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
        "this key signs in a cluster, which has its signing guard: start the node with the --data-dir of its member \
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
    let (files, guard) = if let Some(mut disks) = replicated {
        import_logs(logs, &mut disks)?;
        let logs = disks.logs.map(|disk| Ok(ConsensusDisk::Replicated(disk)));
        (logs, Some([disks.guard, disks.attestations]))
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

/// Copies the logs of this machine into a cluster that has never signed. Without them, a validator that was alone would
/// abstain at the height at which it has stopped, and a chain that needs it would halt.
fn import_logs(dir: &Path, disks: &mut ConsensusDisks) -> Result<(), ConsensusDataError> {
    const ANY_SIZE: ByteCount = ByteCount::new(u64::MAX / 2);
    if disks.guard.read(ANY_SIZE)?.is_some() {
        return Ok(());
    }
    for (name, disk) in LOG_FILES.iter().zip(&mut disks.logs) {
        let path = dir.join(name);
        if path.exists()
            && let Some(content) = FileDisk::open(&path)?.read(ANY_SIZE)?
        {
            disk.replace(&content)?;
        }
    }
    Ok(())
}

/// Opens the signing guard of a key; returns also whether it is new.
fn open_signer(
    guards: &Path,
    genesis: GenesisHash,
    key: SecretKey,
    replicated: Option<[ReplicatedDisk; 2]>,
) -> Result<(LocalSigner<ConsensusDisk>, bool), ConsensusDataError> {
    let address = key.public_key().address();
    let path = guard_path(guards, genesis, address);
    let attestations_path = path.with_extension(ATTESTATIONS_FILE_EXTENSION);
    let local_attestations = || {
        Ok::<_, ConsensusDataError>(AttestationGuard::open(
            ConsensusDisk::Local(FileDisk::open(&attestations_path)?),
            genesis,
            address,
        )?)
    };
    let (guard, found, attestations) = if let Some([disk, attestations]) = replicated {
        let (mut guard, mut found) =
            Guard::open(ConsensusDisk::Replicated(disk), genesis, address)?;
        let retired = retire_guard(&path)?;
        // Each take-over imports it again, because an earlier one may have been interrupted.
        if fs::metadata(&retired).is_ok_and(|file| file.len() > 0) {
            let (local, _) = Guard::open(FileDisk::open(&retired)?, genesis, address)?;
            guard.import(&local.export())?;
            found.is_new = false;
        }
        let mut attestations =
            AttestationGuard::open(ConsensusDisk::Replicated(attestations), genesis, address)?;
        if attestations_path.exists() {
            attestations.import(local_attestations()?.watermark())?;
        }
        (guard, found, attestations)
    } else {
        let retired = path.with_extension(RETIRED_FILE_EXTENSION);
        if retired.exists() {
            return Err(ConsensusDataError::SignsInCluster(retired));
        }
        let disk = ConsensusDisk::Local(FileDisk::open(&path)?);
        let (guard, found) = Guard::open(disk, genesis, address)?;
        (guard, found, local_attestations()?)
    };
    if found.corrupt_copies > 0 {
        let copies = found.corrupt_copies;
        tracing::error!(
            copies,
            "corrupt copies in the signing guard were repaired; check the disk"
        );
    }
    let signer = LocalSigner::new(genesis, key, guard).with_attestation_guard(attestations);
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

/// Names of the guards among the recovered files.
const RECOVERED_GUARDS: [&str; 2] = ["guard", "attestations"];

/// Writes the replicated files of the last member of a cluster to a directory.
pub fn save_recovered_files(dir: &Path, files: &SigningFiles) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let names = LOG_FILES.into_iter().chain(RECOVERED_GUARDS);
    for (name, file) in names.zip([
        FileName::EvenLog,
        FileName::OddLog,
        FileName::Guard,
        FileName::Attestations,
    ]) {
        if let Some(content) = files.read(file) {
            write_atomically(&dir.join(name), content, Access::Owner)?;
        }
    }
    sync_dir(parent_dir(dir))
}

/// Reports whether the files of the last member of a cluster contain a signing guard.
pub fn has_recovered_guard(dir: &Path) -> bool {
    dir.join(RECOVERED_GUARDS[0]).exists()
}

/// Lets a recovered key sign again on this machine: above its recovered guards, and above the final block with this
/// certificate and time, up to which the lost members may have signed.
pub fn restore_guards(
    recovered: &Path,
    guard: &Path,
    genesis: GenesisHash,
    address: Address,
    last: Option<(&Certificate, TimestampMs)>,
) -> Result<(), ConsensusDataError> {
    let open = |path: &Path| {
        Ok::<_, ConsensusDataError>(Guard::open(FileDisk::open(path)?, genesis, address)?.0)
    };
    let open_attestations = |path: &Path| {
        Ok::<_, ConsensusDataError>(AttestationGuard::open(
            FileDisk::open(path)?,
            genesis,
            address,
        )?)
    };
    let (mut votes, mut attestations) = (
        open(guard)?,
        open_attestations(&guard.with_extension(ATTESTATIONS_FILE_EXTENSION))?,
    );
    votes.import(&open(&recovered.join(RECOVERED_GUARDS[0]))?.export())?;
    attestations.import(open_attestations(&recovered.join(RECOVERED_GUARDS[1]))?.watermark())?;
    if let Some((certificate, time)) = last {
        let unknown = SignedPosition {
            height: certificate.height(),
            round: Round::new(u32::MAX),
            step: Step::Precommit,
            signing_root: None,
        };
        votes.import(
            &Interchange::new(genesis, address, vec![unknown]).expect("one position is few"),
        )?;
        let attestation = match certificate {
            Certificate::Attested { quorum, .. } => Some(LinkEpochs::from(&quorum.link)),
            _ => None,
        };
        attestations.import(StakeWatermark {
            attestation,
            slot: Some(time),
        })?;
    }
    let retired = guard.with_extension(RETIRED_FILE_EXTENSION);
    let remove = || {
        if retired.exists() {
            fs::remove_file(&retired)?;
        }
        sync_dir(parent_dir(guard))
    };
    remove().map_err(|source| ConsensusDataError::Retire {
        path: retired.clone(),
        source,
    })
}

/// Moves the recovered write-ahead logs to those of this machine, which must be closed, and deletes the directory.
pub fn restore_logs(recovered: &Path, logs: &Path) -> io::Result<()> {
    fs::create_dir_all(logs)?;
    for name in LOG_FILES
        .into_iter()
        .filter(|name| recovered.join(name).exists())
    {
        rename_durably(&recovered.join(name), &logs.join(name))?;
    }
    fs::remove_dir_all(recovered)?;
    sync_dir(parent_dir(recovered))
}
