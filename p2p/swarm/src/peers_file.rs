//! The file `peers` in the directory of the network: known peers and bans.
//!
//! ```text
//! 1 byte     version
//! 32 bytes   genesis hash
//! list       peers that were connected before
//! list       active bans
//! 32 bytes   BLAKE3 of all preceding bytes, keyed by its purpose
//! ```
//!
//! The file is replaced atomically: written under another name, synced, renamed, and the
//! directory synced. So a crash leaves the old file or the new one. A corrupt file is an
//! error, so that the operator learns of a failing disk.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_io::file::{Access, write_atomically};
use pyralog_primitives::GenesisHash;
use pyralog_primitives::codec::{Canonical, DecodeError, List, Version};

use crate::peer_store::{BANS_MAX, KNOWN_PEERS_MAX, REASON_BYTES_MAX, StoredBan, StoredPeer};

const FILE_NAME: &str = "peers";
const CHECKSUM_CONTEXT: &str = "pyralog 2026-11-30 peers file v1";
const CHECKSUM_BYTES: usize = 32;

/// Content of the file.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct PeersFile {
    pub(crate) version: Version,
    pub(crate) genesis: GenesisHash,
    pub(crate) known_peers: List<StoredPeer, KNOWN_PEERS_MAX>,
    pub(crate) bans: List<StoredBan, BANS_MAX>,
}

/// Maximum length of a peer: key, four addresses, and three options.
const PEER_BYTES_MAX: usize = 32 + 4 + 4 * 19 + 9 + 1 + 33;
/// Maximum length of a ban: key, time, host, reason.
const BAN_BYTES_MAX: usize = 32 + 8 + 1 + 17 + 4 + REASON_BYTES_MAX;

impl Canonical for PeersFile {
    const ENCODED_BYTES_MAX: usize =
        1 + 32 + 4 + KNOWN_PEERS_MAX * PEER_BYTES_MAX + 4 + BANS_MAX * BAN_BYTES_MAX;
}

/// Reason why the peers file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PeersFileError {
    /// Reading or writing failed.
    #[error("cannot read or write {path}: {source}", path = path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// The IO error.
        source: io::Error,
    },
    /// The file is corrupt.
    #[error(
        "{path} is corrupt ({reason}); check the disk, then remove the file: only bans and known peers are lost with it",
        path = path.display()
    )]
    Corrupt {
        /// Path of the file.
        path: PathBuf,
        /// Description of the corruption.
        reason: String,
    },
    /// The file belongs to another network.
    #[error(
        "{path} belongs to the network with genesis hash {genesis}; choose another directory",
        path = path.display()
    )]
    OtherNetwork {
        /// Path of the file.
        path: PathBuf,
        /// Genesis hash in the file.
        genesis: GenesisHash,
    },
}

/// Reads the file. Creates the directory if it is missing. Returns `None` if there is no
/// file yet.
pub(crate) fn load(
    directory: &Path,
    genesis: GenesisHash,
) -> Result<Option<PeersFile>, PeersFileError> {
    fs::create_dir_all(directory).map_err(io_error(directory))?;
    let path = directory.join(FILE_NAME);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error(&path)(error)),
    };
    let mut bytes = Vec::new();
    let bytes_max = PeersFile::ENCODED_BYTES_MAX + CHECKSUM_BYTES;
    let limit = u64::try_from(bytes_max + 1).expect("a few megabytes");
    file.take(limit)
        .read_to_end(&mut bytes)
        .map_err(io_error(&path))?;
    let stored = parse(&bytes).map_err(|reason| PeersFileError::Corrupt {
        path: path.clone(),
        reason,
    })?;
    if stored.genesis != genesis {
        let genesis = stored.genesis;
        return Err(PeersFileError::OtherNetwork { path, genesis });
    }
    Ok(Some(stored))
}

fn parse(bytes: &[u8]) -> Result<PeersFile, String> {
    let Some(end) = bytes.len().checked_sub(CHECKSUM_BYTES) else {
        return Err("it is truncated".to_owned());
    };
    let (body, sum) = bytes.split_at(end);
    if sum != checksum(body) {
        return Err("its checksum is wrong".to_owned());
    }
    PeersFile::decode(body).map_err(|error: DecodeError| error.to_string())
}

/// Replaces the file atomically.
pub(crate) fn save(directory: &Path, stored: &PeersFile) -> Result<(), PeersFileError> {
    let path = directory.join(FILE_NAME);
    let mut bytes = stored.encode();
    bytes.extend(checksum(&bytes));
    write_atomically(&path, &bytes, Access::Default).map_err(io_error(&path))
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    blake3::derive_key(CHECKSUM_CONTEXT, bytes)
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> PeersFileError {
    let path = path.to_owned();
    move |source| PeersFileError::Io {
        path: path.clone(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use pyralog_p2p::PeerId;
    use pyralog_primitives::{DurationMs, Hash, PublicKey, TimestampMs};

    use super::*;
    use crate::address::{Host, PeerAddress};
    use crate::peer_store::{AddressSource, PeerStore};

    fn genesis() -> GenesisHash {
        GenesisHash::new(Hash::new([7; 32]))
    }

    fn stored() -> PeersFile {
        let mut peer_store = PeerStore::default();
        let now = TimestampMs::new(5);
        for number in 1..=3 {
            let peer = PeerId::new(PublicKey::new([number; 32]));
            let at = ([10, 0, 0, number], 1).into();
            peer_store.known_peers.add(
                PeerAddress {
                    peer,
                    socket_address: at,
                },
                AddressSource::Discovered,
                now,
            );
            peer_store
                .known_peers
                .on_connected(peer, Some(peer.get()), now);
            let host = Some(Host::of(at.ip()));
            let duration = DurationMs::new(100);
            peer_store.bans.ban(peer, host, duration, "a reason", now);
        }
        PeersFile {
            version: Version::V1,
            genesis: genesis(),
            known_peers: List::new(peer_store.known_peers.to_stored(|_| true)).unwrap(),
            bans: List::new(peer_store.bans.to_stored(now)).unwrap(),
        }
    }

    #[test]
    fn saved_file_is_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let inside = directory.path().join("new");
        assert_eq!(load(&inside, genesis()).unwrap(), None);
        for _ in 0..2 {
            save(&inside, &stored()).unwrap();
            assert_eq!(load(&inside, genesis()).unwrap(), Some(stored()));
        }
        let other = load(&inside, GenesisHash::ZERO).unwrap_err();
        assert!(
            matches!(other, PeersFileError::OtherNetwork { .. }),
            "{other}"
        );
    }

    /// Even with a valid checksum, as an attacker could write it.
    #[test]
    fn decoding_accepts_only_the_canonical_encoding() {
        let body = stored().encode();
        let mut decoded = 0;
        for index in 0..body.len() {
            for byte in [0, 1, 2, 0x7f, 0x80, 0xff] {
                let mut bytes = body.clone();
                bytes[index] = byte;
                bytes.extend(checksum(&bytes));
                if let Ok(stored) = parse(&bytes) {
                    decoded += 1;
                    assert_eq!(stored.encode(), bytes[..body.len()]);
                }
            }
        }
        assert!(decoded > body.len(), "most bytes are keys and times");
    }

    #[test]
    fn file_with_any_changed_or_missing_byte_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        save(directory.path(), &stored()).unwrap();
        let path = directory.path().join(FILE_NAME);
        let whole = fs::read(&path).unwrap();
        let mut broken: Vec<Vec<u8>> = (0..whole.len()).map(|end| whole[..end].into()).collect();
        broken.extend((0..whole.len()).map(|index| {
            let mut bytes = whole.clone();
            bytes[index] ^= 1;
            bytes
        }));
        broken.push([&whole[..], &[0]].concat());
        for bytes in &broken {
            assert!(parse(bytes).is_err());
        }
        fs::write(&path, &broken[40]).unwrap();
        let error = load(directory.path(), genesis()).unwrap_err();
        assert!(matches!(error, PeersFileError::Corrupt { .. }), "{error}");
    }
}
