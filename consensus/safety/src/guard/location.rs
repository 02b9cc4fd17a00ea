//! Path of a guard file.
//!
//! Guards are in the home directory, next to the keys and outside the chain data, so that
//! deleting the chain data to sync again keeps them. A key that validates on two networks
//! has two guards.

use std::path::{Path, PathBuf};

use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{Address, GenesisHash};

/// Directory of the guard files, below the home directory.
pub const GUARD_DIRECTORY: &str = "guard";
/// File name extension of a guard.
pub const GUARD_FILE_EXTENSION: &str = "guard";
/// File name extension of a guard after a cluster has taken it over.
pub const RETIRED_FILE_EXTENSION: &str = "in-cluster";

/// Number of bytes of the genesis hash in the file name: enough to distinguish networks,
/// and readable.
const GENESIS_PREFIX_BYTES: usize = 8;

/// Returns the path of the guard for a key on a network.
pub fn guard_path(home: &Path, genesis: GenesisHash, address: Address) -> PathBuf {
    let network = encode_hex(&genesis.get().as_bytes()[..GENESIS_PREFIX_BYTES]);
    let name = format!("{address}-{network}.{GUARD_FILE_EXTENSION}");
    home.join(GUARD_DIRECTORY).join(name)
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{Hash, PublicKey};

    use super::*;

    #[test]
    fn guard_file_name_contains_address_and_network() {
        let address = PublicKey::new([7; 32]).address();
        let genesis = GenesisHash::new(Hash::new([0xab; 32]));
        let expected = format!("/home/a/guard/{address}-abababababababab.guard");
        let file = guard_path(Path::new("/home/a"), genesis, address);
        assert_eq!(file, PathBuf::from(expected));
    }
}
