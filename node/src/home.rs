//! Files of a node.
//!
//! ```text
//! HOME/keys/NAME.json      keys of accounts and validators, managed by the CLI
//! HOME/endpoint            RPC address of the node that started last
//! HOME/sql-endpoint        address of the SQL database of the node that started last
//! HOME/data-dir            data directory of the node that started last
//! HOME/admin-token         authorizes administration; new at each start
//! HOME/guard/              signing guard of the validator key; never delete or copy it
//! DATA/config.toml         configuration
//! DATA/genesis.toml        genesis document, to verify proofs against
//! DATA/store/              storage of the chain; never edit it
//! DATA/consensus/          write-ahead logs of consensus
//! DATA/node.key            key that identifies the node to peers; created at the first start
//! DATA/peers/              known peers and banned peers
//! DATA/rows/, DATA/ids/    SQL database, and its ID service
//! DATA/login-secret        keeps failed logins from revealing which roles exist
//! DATA/keeper.key          key that pays for the anchors of the database; created when it is needed
//! DATA/cluster.toml, DATA/member.key, DATA/raft*/   member of a cluster
//! DATA/recovery.toml, DATA/recovered/               validator of a lost cluster, until it may sign again
//! ```
//!
//! `DATA` is `--data-dir`, else `HOME/CHAIN`, or `HOME/standalone` without a network. Further instances append `-N`.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use pyralog_config::home_directory;
use pyralog_genesis::ChainId;
use pyralog_io::file::{Access, write_atomically};
use pyralog_io::lock::{LockError, LockFile};
use pyralog_signer::{FileError, read_text};
use pyralog_store::replica::snapshot::SnapshotDir;

use crate::args::{Args, Command};
use crate::error::NodeError;

/// Name of the data directory of a node without a network.
pub(crate) const STANDALONE: &str = "standalone";
/// Files of which a data directory has at least one, unless it is empty.
const MARKS: [&str; 4] = ["config.toml", "cluster.toml", "rows", "store"];

/// Directories of a node.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    pub(crate) directory: PathBuf,
    pub(crate) data: PathBuf,
    /// Set under `CometBFT`, whose blocks have no certificates and must not mix with others.
    is_abci: bool,
}

impl Home {
    pub(crate) fn of(args: &Args, chain_id: Option<&ChainId>) -> Result<Self, NodeError> {
        // A service may have no home directory.
        let directory =
            home_directory(args.home.as_ref(), std::env::var_os).or_else(|| args.data_dir.clone());
        let directory = directory.ok_or(NodeError::NoHome)?;
        let name = chain_id.map_or(STANDALONE, ChainId::as_str);
        let data = args
            .data_dir
            .clone()
            .unwrap_or_else(|| match args.instance {
                0 => directory.join(name),
                instance => directory.join(format!("{name}-{instance}")),
            });
        let is_abci = matches!(args.command, Some(Command::Abci(_)));
        Ok(Self {
            directory,
            data,
            is_abci,
        })
    }

    /// Returns the directories of a command that names only the data directory.
    pub(crate) fn of_data(dir: &Path) -> Self {
        Self {
            directory: dir.to_owned(),
            data: dir.to_owned(),
            is_abci: false,
        }
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.data.join("config.toml")
    }

    pub(crate) fn genesis(&self) -> PathBuf {
        self.data.join("genesis.toml")
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.data
            .join(if self.is_abci { "abci-store" } else { "store" })
    }

    pub(crate) fn snapshots(&self) -> SnapshotDir {
        SnapshotDir(self.data.join(if self.is_abci {
            "abci-snapshots"
        } else {
            "snapshots"
        }))
    }

    pub(crate) fn consensus(&self) -> PathBuf {
        self.data.join("consensus")
    }

    pub(crate) fn recovered(&self) -> PathBuf {
        self.data.join("recovered")
    }

    pub(crate) fn node_key(&self) -> PathBuf {
        self.data.join("node.key")
    }

    pub(crate) fn keeper_key(&self) -> PathBuf {
        self.data.join("keeper.key")
    }

    pub(crate) fn peers(&self) -> PathBuf {
        self.data.join("peers")
    }

    pub(crate) fn endpoint(&self) -> PathBuf {
        self.directory.join("endpoint")
    }

    pub(crate) fn sql_endpoint(&self) -> PathBuf {
        self.directory.join("sql-endpoint")
    }

    /// Returns the file that names the data directory of the node that started last.
    pub(crate) fn last_data_dir(&self) -> PathBuf {
        self.directory.join("data-dir")
    }

    pub(crate) fn key_file(&self, name: &str) -> PathBuf {
        self.directory.join("keys").join(format!("{name}.json"))
    }

    pub(crate) fn admin_token(&self) -> PathBuf {
        self.directory.join("admin-token")
    }

    /// Refuses a directory that holds something else than the data of a node.
    pub(crate) fn check_layout(&self, args: &Args) -> Result<(), NodeError> {
        if self
            .data
            .join("database")
            .join(pyralog_session::ROWS)
            .exists()
        {
            return Err(NodeError::OldLayout(self.data.clone()));
        }
        let mut entries = fs::read_dir(&self.data).into_iter().flatten().flatten();
        let is_foreign = entries.any(|entry| entry.file_name() != "lost+found")
            && !MARKS.iter().any(|mark| self.data.join(mark).exists());
        if is_foreign && args.data_dir.is_some() {
            return Err(NodeError::ForeignDirectory(self.data.clone()));
        }
        Ok(())
    }

    /// Keeps other nodes out of the data directory, whatever their roles.
    pub(crate) fn lock(&self) -> Result<LockFile, NodeError> {
        let path = self.data.join("lock");
        LockFile::acquire(&path).map_err(|error| match error {
            LockError::InUse(process) => NodeError::DirectoryInUse {
                dir: self.data.clone(),
                process: process.map_or_else(|| "?".to_owned(), |id| id.to_string()),
            },
            LockError::Io { source, .. } => NodeError::io("lock", &path)(source),
        })
    }

    /// Creates the directories with access for the owner only.
    pub(crate) fn create(&self) -> Result<(), NodeError> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700);
        [&self.directory, &self.data]
            .into_iter()
            .try_for_each(|dir| builder.create(dir).map_err(NodeError::io("create", dir)))
    }
}

/// Like [`read_text`], but returns `None` if the file does not exist.
pub(crate) fn read_text_if_exists(
    path: &Path,
    bytes_max: usize,
) -> Result<Option<String>, NodeError> {
    match read_text(path, bytes_max) {
        Err(FileError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(None),
        read => Ok(Some(read?)),
    }
}

/// Writes a file atomically, replacing an existing one.
pub(crate) fn write_text(path: &Path, text: &str) -> Result<(), NodeError> {
    write_atomically(path, text.as_bytes(), Access::Default).map_err(NodeError::io("write", path))
}

/// Like [`write_text`], with access for the owner only.
pub(crate) fn write_secret(path: &Path, text: &str) -> Result<(), NodeError> {
    write_atomically(path, text.as_bytes(), Access::Owner).map_err(NodeError::io("write", path))
}
