//! Files of a node.
//!
//! ```text
//! HOME/keys/NAME.json      keys of accounts and validators, managed by the CLI
//! HOME/endpoint            RPC address of the node that started last
//! HOME/sql-endpoint        address of the SQL database of the node that started last
//! HOME/admin-token         authorizes administration; new at each start
//! HOME/CHAIN/config.toml   configuration
//! HOME/CHAIN/genesis.toml  genesis document, to verify proofs against
//! HOME/CHAIN/store/        storage of the chain; never edit it
//! HOME/CHAIN/database/     SQL database
//! HOME/CHAIN/consensus/    write-ahead logs of consensus
//! HOME/CHAIN/node.key      key that identifies the node to peers; created at the first start
//! HOME/CHAIN/keeper.key    key that pays for the anchors of the database; created at the first start
//! HOME/CHAIN/peers/        known peers and banned peers
//! HOME/guard/              signing guard of the validator key; never delete or copy it
//! ```
//!
//! Further instances of a chain use `CHAIN-N` in place of `CHAIN`.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use pyralog_config::home_directory;
use pyralog_genesis::ChainId;
use pyralog_signer::FileError;
use pyralog_store::replica::snapshot::SnapshotDir;

use crate::args::{Args, Command};
use crate::error::NodeError;

/// Directories of a node.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    pub(crate) directory: PathBuf,
    pub(crate) chain: PathBuf,
    /// Set under `CometBFT`, whose blocks have no certificates and must not mix with others.
    is_abci: bool,
}

impl Home {
    pub(crate) fn of(args: &Args, chain_id: &ChainId) -> Result<Self, NodeError> {
        let directory = home_directory(args.home.as_ref(), std::env::var_os);
        let directory = directory.ok_or(NodeError::NoHome)?;
        let name = match args.instance {
            0 => chain_id.to_string(),
            instance => format!("{chain_id}-{instance}"),
        };
        let chain = directory.join(name);
        let is_abci = matches!(args.command, Some(Command::Abci(_)));
        Ok(Self {
            directory,
            chain,
            is_abci,
        })
    }

    pub(crate) fn config(&self) -> PathBuf {
        self.chain.join("config.toml")
    }

    pub(crate) fn genesis(&self) -> PathBuf {
        self.chain.join("genesis.toml")
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.chain
            .join(if self.is_abci { "abci-store" } else { "store" })
    }

    pub(crate) fn snapshots(&self) -> SnapshotDir {
        SnapshotDir(self.chain.join(if self.is_abci {
            "abci-snapshots"
        } else {
            "snapshots"
        }))
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.chain.join("database")
    }

    pub(crate) fn consensus(&self) -> PathBuf {
        self.chain.join("consensus")
    }

    pub(crate) fn node_key(&self) -> PathBuf {
        self.chain.join("node.key")
    }

    pub(crate) fn keeper_key(&self) -> PathBuf {
        self.chain.join("keeper.key")
    }

    pub(crate) fn peers(&self) -> PathBuf {
        self.chain.join("peers")
    }

    pub(crate) fn endpoint(&self) -> PathBuf {
        self.directory.join("endpoint")
    }

    pub(crate) fn sql_endpoint(&self) -> PathBuf {
        self.directory.join("sql-endpoint")
    }

    pub(crate) fn admin_token(&self) -> PathBuf {
        self.directory.join("admin-token")
    }

    /// Creates the directories with access for the owner only.
    pub(crate) fn create(&self) -> Result<(), NodeError> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700);
        builder
            .create(&self.chain)
            .map_err(NodeError::io("create", &self.chain))
    }
}

/// Reads a text file of limited size.
pub(crate) fn read_text(path: &Path, bytes_max: usize) -> Result<String, NodeError> {
    Ok(pyralog_signer::read_text(path, bytes_max)?)
}

/// Like [`read_text`], but returns `None` if the file does not exist.
pub(crate) fn read_text_if_exists(
    path: &Path,
    bytes_max: usize,
) -> Result<Option<String>, NodeError> {
    match read_text(path, bytes_max) {
        Err(NodeError::File(FileError::Io { source, .. }))
            if source.kind() == ErrorKind::NotFound =>
        {
            Ok(None)
        }
        read => read.map(Some),
    }
}

/// Writes a file atomically, replacing an existing one.
pub(crate) fn write_text(path: &Path, text: &str) -> Result<(), NodeError> {
    write_with_mode(path, text, 0o666)
}

/// Like [`write_text`], with access for the owner only.
pub(crate) fn write_secret(path: &Path, text: &str) -> Result<(), NodeError> {
    write_with_mode(path, text, 0o600)
}

fn write_with_mode(path: &Path, text: &str, mode: u32) -> Result<(), NodeError> {
    let failed = || NodeError::io("write", path);
    let staged = path.with_extension("new");
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode);
    let mut file = options.open(&staged).map_err(failed())?;
    file.write_all(text.as_bytes()).map_err(failed())?;
    file.sync_all().map_err(failed())?;
    fs::rename(&staged, path).map_err(failed())?;
    // Otherwise a power failure can undo the rename.
    let parent = path.parent().unwrap_or(Path::new("."));
    let synced = File::open(parent).and_then(|parent| parent.sync_all());
    synced.map_err(failed())
}
