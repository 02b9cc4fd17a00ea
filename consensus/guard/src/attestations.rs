//! Slashing protection for attestations: prevents double votes and surround votes.
//!
//! The guard stores the last signed link, and signs only links with a later target and no earlier source.
//! This is the minimal strategy of EIP-3076.
//!
//! Invariant: a link is durable before its signature is made. The file is replaced atomically, so a crash
//! leaves the old link or the new one, and any other content is damage.

use pyralog_disk::{Disk, DiskError};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::{Address, ByteCount, GenesisHash};

use crate::error::{Damage, OpenError};

/// File name extension of an attestation guard, which is next to the guard of the same key.
pub const ATTESTATIONS_FILE_EXTENSION: &str = "attestations";

const MAGIC: [u8; 8] = *b"PYRATT\x01\0";
/// Larger than the file of any version.
const FILE_BYTES_MAX: ByteCount = ByteCount::new(4096);

/// The last link that a key has signed. It admits only links that cannot be slashed together with an earlier one.
#[derive(Debug)]
pub struct AttestationGuard<D> {
    disk: D,
    genesis: GenesisHash,
    address: Address,
    last: Option<Link>,
}

impl<D: Disk> AttestationGuard<D> {
    /// Opens the guard of a key on a network.
    pub fn open(mut disk: D, genesis: GenesisHash, address: Address) -> Result<Self, OpenError> {
        let bytes = disk.read(FILE_BYTES_MAX)?;
        let last = bytes
            .map(|bytes| decode(&bytes, genesis, address))
            .transpose()?;
        Ok(Self {
            disk,
            genesis,
            address,
            last,
        })
    }

    /// Reports whether the key may sign a link. If so, the link is durable.
    pub fn approve(&mut self, link: &Link) -> Result<bool, DiskError> {
        let follows = |last: Link| {
            link.era > last.era
                || (link.era == last.era
                    && link.source.epoch >= last.source.epoch
                    && link.target.epoch > last.target.epoch)
        };
        if link.source.epoch >= link.target.epoch || !self.last.is_none_or(follows) {
            return Ok(false);
        }
        // After a failed write, either link may be on the disk.
        self.last = Some(*link);
        let mut bytes = borsh::to_vec(&(MAGIC, self.genesis, self.address, link))
            .expect("memory accepts every byte");
        bytes.extend(*blake3::hash(&bytes).as_bytes());
        self.disk.replace(&bytes).map(|()| true)
    }
}

fn decode(bytes: &[u8], genesis: GenesisHash, address: Address) -> Result<Link, OpenError> {
    let damaged = OpenError::Damaged {
        at: ByteCount::new(0),
        what: Damage::Attestation,
    };
    let Some((content, checksum)) = bytes.split_last_chunk() else {
        return Err(damaged);
    };
    if blake3::hash(content) != *checksum as [u8; blake3::OUT_LEN] {
        return Err(damaged);
    }
    match borsh::from_slice::<([u8; 8], GenesisHash, Address, Link)>(content) {
        Ok((MAGIC, found, ..)) if found != genesis => Err(OpenError::GenesisMismatch {
            found,
            expected: genesis,
        }),
        Ok((MAGIC, _, found, _)) if found != address => Err(OpenError::KeyMismatch {
            found,
            expected: address,
        }),
        Ok((MAGIC, .., link)) => Ok(link),
        _ => Err(OpenError::NotAGuard),
    }
}
