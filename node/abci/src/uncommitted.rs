//! Record of the last block that the node has passed to `FinalizeBlock`.
//!
//! ABCI cannot undo that call. If the node crashes before the block is durable, it must call again, and an application
//! that has kept running may execute the block on its own results.
//!
//! Invariant: the node uses the second response only if it equals the first, or the application has restarted.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use pyralog_io::file::{parent_dir, sync_dir};
use pyralog_primitives::Height;

type Digest = [u8; blake3::OUT_LEN];

const UNKNOWN: Digest = [0; blake3::OUT_LEN];

/// The record and its file. It fits a sector, so a write is atomic.
pub(crate) struct UncommittedBlock {
    file: File,
    height: Height,
    /// Hash of the [instance](crate::Client::instance) of the application.
    instance: Digest,
    /// Hash of its results.
    results: Digest,
}

impl UncommittedBlock {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        sync_dir(parent_dir(path))?;
        let (mut height, mut instance, mut results) = ([0; 8], UNKNOWN, UNKNOWN);
        if file.metadata()?.len() > 0 {
            for field in [&mut height[..], &mut instance, &mut results] {
                file.read_exact(field)?;
            }
        }
        Ok(Self {
            file,
            height: Height::new(u64::from_le_bytes(height)),
            instance,
            results,
        })
    }

    /// Reports whether this instance may have executed the block of a height, with results that the node has not seen.
    pub(crate) fn is_in_doubt(&self, height: Height, instance: Option<&str>) -> bool {
        self.may_have_executed(height, instance) && self.results == UNKNOWN
    }

    /// Reports whether both this instance and the recorded one are known.
    pub(crate) fn can_tell_instances(&self, instance: Option<&str>) -> bool {
        instance.is_some() && self.instance != UNKNOWN
    }

    fn may_have_executed(&self, height: Height, instance: Option<&str>) -> bool {
        self.height == height
            && (!self.can_tell_instances(instance) || self.instance == digest(instance))
    }

    /// Records durably that the node is about to call `FinalizeBlock`. Keeps the results of an earlier call.
    pub(crate) fn on_request(&mut self, height: Height, instance: Option<&str>) -> io::Result<()> {
        if !self.may_have_executed(height, instance) {
            self.results = UNKNOWN;
        }
        (self.height, self.instance) = (height, digest(instance));
        self.write()?;
        self.file.sync_data()
    }

    /// Records the hash of the results, and reports whether they are those of the first call.
    pub(crate) fn on_response(&mut self, results: Digest) -> io::Result<bool> {
        if self.results == UNKNOWN {
            self.results = results;
            // If a power failure loses this, the node waits for a restart of the application.
            self.write()?;
        }
        Ok(self.results == results)
    }

    /// Forgets the block, because the application has restarted.
    pub(crate) fn clear(&mut self) -> io::Result<()> {
        self.on_request(Height::new(0), None)
    }

    fn write(&self) -> io::Result<()> {
        self.file.write_all_at(
            &[
                &self.height.get().to_le_bytes()[..],
                &self.instance,
                &self.results,
            ]
            .concat(),
            0,
        )
    }
}

fn digest(instance: Option<&str>) -> Digest {
    instance.map_or(UNKNOWN, |text| blake3::hash(text.as_bytes()).into())
}

/// Identifies the listener of a Unix socket: each one creates the file anew.
pub(crate) fn unix_instance(path: &str) -> Option<String> {
    let file = fs::metadata(path).ok()?;
    Some(format!(
        "{} {} {}",
        file.ino(),
        file.mtime(),
        file.mtime_nsec()
    ))
}

/// Identifies a TCP listener on this machine by its inode, which Linux does not reuse until it boots again.
pub(crate) fn tcp_instance(local: SocketAddr, peer: SocketAddr) -> Option<String> {
    const LISTEN: &str = "0A";
    if !peer.ip().is_loopback() && peer.ip() != local.ip() {
        return None;
    }
    let octets = match peer {
        SocketAddr::V4(peer) => peer.ip().octets().to_vec(),
        SocketAddr::V6(peer) => peer.ip().octets().to_vec(),
    };
    let words: Vec<_> = octets
        .as_chunks()
        .0
        .iter()
        .map(|word| format!("{:08X}", u32::from_ne_bytes(*word)))
        .collect();
    let addresses = [words.concat(), "0".repeat(8), "0".repeat(32)]
        .map(|ip| format!("{ip}:{:04X}", peer.port()));
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|path| fs::read_to_string(path).unwrap_or_default())
        .concat();
    let inode =
        tables.lines().find_map(
            |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
                [_, address, _, LISTEN, _, _, _, _, _, inode, ..]
                    if addresses.iter().any(|one| one == address) =>
                {
                    Some(inode)
                }
                _ => None,
            },
        )?;
    Some(fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()? + inode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_response_counts_only_if_it_is_equal_or_from_a_new_instance() {
        let dir = tempfile::tempdir().unwrap();
        let open = || UncommittedBlock::open(&dir.path().join("record")).unwrap();
        open().on_request(Height::FIRST, Some("old")).unwrap();
        assert_eq!(
            [Some("old"), None, Some("new")]
                .map(|instance| open().is_in_doubt(Height::FIRST, instance)),
            [true, true, false]
        );
        for (instance, results, is_accepted) in [
            ("old", 1, true),
            ("old", 2, false),
            ("old", 2, false),
            ("old", 1, true),
            ("new", 2, true),
        ] {
            let mut record = open();
            record.on_request(Height::FIRST, Some(instance)).unwrap();
            assert_eq!(record.on_response([results; 32]).unwrap(), is_accepted);
        }
    }
}
