//! Temporary directories for nodes under test.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use pyralog_keys::{EncryptOptions, EncryptRandomness, KdfCost, Keystore, Password};
use pyralog_primitives::SecretKey;
use tempfile::TempDir;

/// Temporary directory with the home of a node, and the output of its processes. Dropping
/// it removes the directory.
#[derive(Debug)]
pub struct Sandbox {
    directory: TempDir,
}

impl Sandbox {
    /// Creates an empty sandbox.
    pub fn new() -> Self {
        let directory = tempfile::tempdir().expect("there is a directory for temporary files");
        Self { directory }
    }

    /// Stores a key in the home, with the cheapest encryption. Returns the path of its password file.
    pub fn write_key(&self, name: &str, key: &SecretKey) -> PathBuf {
        const PASSWORD: &str = "password";
        let options = EncryptOptions {
            path: None,
            description: name.parse().expect("tests give short names"),
            cost: KdfCost::MIN,
            randomness: EncryptRandomness::from_bytes(&[0; EncryptRandomness::BYTES]),
        };
        let password = Password::new(PASSWORD).expect("it is a valid password");
        let keystore = Keystore::encrypt(key, &password, options).expect("the cost is minimal");
        self.write(&format!("home/keys/{name}.json"), &keystore.to_json());
        self.write("password", PASSWORD)
    }

    /// Returns the home directory of the node.
    pub fn home(&self) -> PathBuf {
        self.path("home")
    }

    /// Returns a path beside the home directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes a file beside or below the home directory, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        let parent = path.parent().expect("it lies below the sandbox");
        fs::create_dir_all(parent).expect("the sandbox can be written to");
        fs::write(&path, text).expect("the sandbox can be written to");
        path
    }

    /// Returns the contents of all files below the home directory, except those with this
    /// name.
    pub fn files_except(&self, name: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        collect(&self.home(), name, &mut files);
        files
    }
}

impl Default for Sandbox {
    fn default() -> Self {
        Self::new()
    }
}

fn collect(directory: &Path, but: &str, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
    for entry in fs::read_dir(directory).expect("the home can be read") {
        let path = entry.expect("the home can be read").path();
        if path.is_dir() {
            collect(&path, but, files);
        } else if path.file_name().is_none_or(|name| name != but) {
            let bytes = fs::read(&path).expect("the home can be read");
            files.insert(path, bytes);
        }
    }
}
