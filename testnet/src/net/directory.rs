//! Directories of networks, and their locks.
//!
//! ```text
//! BASE/NAME/net.toml          record of the network
//! BASE/NAME/genesis.toml      genesis document
//! BASE/NAME/password          password of the validator keys
//! BASE/NAME/acknowledged      transactions that were reported as final
//! BASE/NAME/validator-0/      home directory of a node
//! BASE/NAME/validator-0.log   log of a node
//! BASE/NAME/lock              held by a command that changes the network
//! BASE/.lock                  held by a command that creates a network
//! ```

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::NetError;
use super::names::{NetName, NodeName};

/// Timeout for a lock. Too low: two commands that start together fail needlessly. Too
/// high: a command that hangs is reported late.
const LOCK_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Directory of networks.
#[derive(Clone, Debug)]
pub(crate) struct BaseDirectory(PathBuf);

/// Directory of one network.
#[derive(Clone, Debug)]
pub(crate) struct NetDirectory(PathBuf);

/// Exclusive file lock; dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl BaseDirectory {
    /// Returns the given directory or the default one, as an absolute path: node
    /// processes run longer than this program, whose working directory may change.
    pub(crate) fn resolve(given: Option<&Path>) -> Result<Self, NetError> {
        let directory = match given {
            Some(directory) => directory.to_owned(),
            None => default_base(std::env::var_os).ok_or(NetError::NoBase)?,
        };
        let absolute = std::path::absolute(&directory);
        absolute.map(Self).map_err(NetError::io("find", &directory))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn net_directory(&self, net: &NetName) -> NetDirectory {
        NetDirectory(self.0.join(net.as_str()))
    }

    /// Returns the staging directory in which a network is prepared. No network name
    /// starts with a dot.
    pub(crate) fn staging(&self, net: &NetName) -> NetDirectory {
        NetDirectory(self.0.join(format!(".{net}.new")))
    }

    /// Returns the names of all networks, sorted. Other files are ignored.
    pub(crate) fn nets(&self) -> Result<Vec<NetName>, NetError> {
        let failed = || NetError::io("read", &self.0);
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed())?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let name = entry.map_err(failed())?.file_name();
            let name = name.to_str().and_then(|name| name.parse().ok());
            names.extend(name.filter(|name| self.net_directory(name).record().is_file()));
        }
        names.sort();
        Ok(names)
    }

    /// Locks the creation of networks.
    pub(crate) async fn lock(&self) -> Result<Lock, NetError> {
        lock_directory(&self.0).await
    }
}

/// Returns the state directory of the user, as defined by the XDG specification.
fn default_base(variable: impl Fn(&'static str) -> Option<OsString>) -> Option<PathBuf> {
    // XDG: relative paths are invalid and must be ignored.
    let absolute = |name| {
        let path = variable(name).map(PathBuf::from);
        path.filter(|path| path.is_absolute())
    };
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")));
    Some(state?.join("pyralog/testnets"))
}

impl NetDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn record(&self) -> PathBuf {
        self.0.join("net.toml")
    }

    pub(crate) fn genesis(&self) -> PathBuf {
        self.0.join("genesis.toml")
    }

    pub(crate) fn password(&self) -> PathBuf {
        self.0.join("password")
    }

    pub(crate) fn acknowledged(&self) -> PathBuf {
        self.0.join("acknowledged")
    }

    pub(crate) fn home(&self, node: NodeName) -> PathBuf {
        self.0.join(node.to_string())
    }

    /// Returns the data directory of a node, which is inside its home directory.
    pub(crate) fn data(&self, net: &NetName, node: NodeName) -> PathBuf {
        self.home(node).join(net.chain_id().as_str())
    }

    pub(crate) fn log(&self, node: NodeName) -> PathBuf {
        self.0.join(format!("{node}.log"))
    }

    /// Locks the network for changes.
    pub(crate) async fn lock(&self) -> Result<Lock, NetError> {
        lock(&self.0.join("lock"), &self.0, LOCK_TIMEOUT).await
    }

    /// Removes the directory, if it exists.
    pub(crate) fn remove(&self) -> Result<(), NetError> {
        match fs::remove_dir_all(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(NetError::io("remove", &self.0)),
        }
    }
}

/// Creates a directory and its parents, accessible only by the owner.
pub(crate) fn make_directory(path: &Path) -> Result<(), NetError> {
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(0o700);
    builder.create(path).map_err(NetError::io("create", path))
}

/// Creates a directory if it is missing, and locks it.
pub(crate) async fn lock_directory(path: &Path) -> Result<Lock, NetError> {
    make_directory(path)?;
    lock(&path.join(".lock"), path, LOCK_TIMEOUT).await
}

async fn lock(path: &Path, directory: &Path, patience: Duration) -> Result<Lock, NetError> {
    let failed = || NetError::io("lock", path);
    let mut options = File::options();
    let file = options.read(true).append(true).create(true).open(path);
    let file = file.map_err(failed())?;
    let end = Instant::now() + patience;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(Lock(file)),
            Err(TryLockError::WouldBlock) if Instant::now() < end => sleep(POLL_INTERVAL).await,
            Err(TryLockError::WouldBlock) => return Err(NetError::Busy(directory.to_owned())),
            Err(TryLockError::Error(error)) => return Err(failed()(error)),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file releases the lock too.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_directory_follows_xdg() {
        for (variables, expected) in [
            (
                &[("XDG_STATE_HOME", "/xdg"), ("HOME", "/home/a")][..],
                Some("/xdg/pyralog/testnets"),
            ),
            (
                &[("XDG_STATE_HOME", "xdg"), ("HOME", "/home/a")],
                Some("/home/a/.local/state/pyralog/testnets"),
            ),
            (
                &[("HOME", "/home/a")],
                Some("/home/a/.local/state/pyralog/testnets"),
            ),
            (&[("HOME", "")], None),
            (&[], None),
        ] {
            let variable = |name| {
                let found = variables.iter().find(|(variable, _)| *variable == name);
                found.map(|(_, value)| OsString::from(value))
            };
            assert_eq!(default_base(variable), expected.map(PathBuf::from));
        }
    }

    #[test]
    fn only_directories_with_a_record_are_networks() {
        let directory = tempfile::tempdir().unwrap();
        let base = BaseDirectory::resolve(Some(directory.path())).unwrap();
        assert_eq!(base.nets().unwrap(), []);
        for name in ["b", "a", "empty", "Wrong"] {
            fs::create_dir(directory.path().join(name)).unwrap();
        }
        for name in ["a", "b", "Wrong"] {
            fs::write(directory.path().join(name).join("net.toml"), "").unwrap();
        }
        let names = base.nets().unwrap();
        let names: Vec<&str> = names.iter().map(NetName::as_str).collect();
        assert_eq!(names, ["a", "b"]);
        let nowhere = BaseDirectory::resolve(Some(&directory.path().join("none"))).unwrap();
        assert_eq!(nowhere.nets().unwrap(), []);
    }

    #[tokio::test]
    async fn lock_is_exclusive() {
        let directory = tempfile::tempdir().unwrap();
        let base = BaseDirectory::resolve(Some(directory.path())).unwrap();
        let network = base.net_directory(&"a".parse().unwrap());
        make_directory(network.path()).unwrap();
        let held = network.lock().await.unwrap();
        let error = lock(&network.path().join("lock"), network.path(), Duration::ZERO).await;
        let error = error.unwrap_err();
        assert!(matches!(error, NetError::Busy(_)), "{error}");
        drop(held);
        network.lock().await.unwrap();
        network.remove().unwrap();
        network.remove().unwrap();
        assert!(!network.path().exists());
    }
}
