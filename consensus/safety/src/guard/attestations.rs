//! Slashing protection for proof of stake: prevents double votes, surround votes, and two blocks for a slot.
//!
//! The guard stores the last signed link, and signs only links with a later target and no earlier source.
//! It signs only blocks of later slots. This is the minimal strategy of EIP-3076.
//!
//! Invariant: a link is durable before its signature is made. The file is replaced atomically, so a crash
//! leaves the old link or the new one, and any other content is damage.

use crate::disk::{Disk, DiskError};
use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::{Address, ByteCount, Epoch, Era, GenesisHash, TimestampMs};
use serde::{Deserialize, Serialize};

use crate::guard::error::{Damage, OpenError};

/// File name extension of an attestation guard, which is next to the guard of the same key.
pub const ATTESTATIONS_FILE_EXTENSION: &str = "attestations";

const MAGIC: [u8; 8] = *b"PYRATT\x02\0";
/// Larger than the file of any version.
const FILE_BYTES_MAX: ByteCount = ByteCount::new(4096);

/// Epochs of a link, in the order in which a key signs.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(deny_unknown_fields)]
pub struct LinkEpochs {
    /// Era of the link.
    pub era: Era,
    /// Epoch of its target.
    pub target: Epoch,
    /// Epoch of its source.
    pub source: Epoch,
}

impl From<&Link> for LinkEpochs {
    fn from(link: &Link) -> Self {
        Self {
            era: link.era,
            target: link.target.epoch,
            source: link.source.epoch,
        }
    }
}

/// Latest signatures of a key under proof of stake.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(deny_unknown_fields)]
pub struct StakeWatermark {
    /// Latest attestation.
    pub attestation: Option<LinkEpochs>,
    /// Start of the latest slot with a signed block.
    pub slot: Option<TimestampMs>,
}

impl StakeWatermark {
    /// Reports whether the key has signed nothing.
    pub const fn is_empty(&self) -> bool {
        self.attestation.is_none() && self.slot.is_none()
    }
}

/// The last link and slot that a key has signed. It admits only links that cannot be slashed together with an earlier one.
#[derive(Debug)]
pub struct AttestationGuard<D> {
    disk: D,
    genesis: GenesisHash,
    address: Address,
    last: StakeWatermark,
}

impl<D: Disk> AttestationGuard<D> {
    /// Opens the guard of a key on a network.
    pub fn open(mut disk: D, genesis: GenesisHash, address: Address) -> Result<Self, OpenError> {
        let bytes = disk.read(FILE_BYTES_MAX)?;
        let last = bytes
            .map(|bytes| decode(&bytes, genesis, address))
            .transpose()?
            .unwrap_or_default();
        Ok(Self {
            disk,
            genesis,
            address,
            last,
        })
    }

    /// Reports whether the key may sign a link. If so, the link is durable.
    pub fn approve(&mut self, link: &Link) -> Result<bool, DiskError> {
        let link = LinkEpochs::from(link);
        let follows = |last: LinkEpochs| {
            link.era > last.era
                || (link.era == last.era && link.source >= last.source && link.target > last.target)
        };
        if link.source >= link.target || !self.last.attestation.is_none_or(follows) {
            return Ok(false);
        }
        self.write(StakeWatermark {
            attestation: Some(link),
            ..self.last
        })
        .map(|()| true)
    }

    /// Reports whether the key may sign a block for the slot that starts at this time. If so, the slot is durable.
    pub fn approve_slot(&mut self, start: TimestampMs) -> Result<bool, DiskError> {
        if Some(start) <= self.last.slot {
            return Ok(false);
        }
        self.write(StakeWatermark {
            slot: Some(start),
            ..self.last
        })
        .map(|()| true)
    }

    /// Returns the latest signatures.
    pub const fn watermark(&self) -> StakeWatermark {
        self.last
    }

    /// Raises the watermark to that of another guard of the key. Never lowers it.
    pub fn import(&mut self, other: StakeWatermark) -> Result<(), DiskError> {
        let attestation = match (self.last.attestation, other.attestation) {
            (Some(own), Some(other)) if own.era == other.era => Some(LinkEpochs {
                source: own.source.max(other.source),
                ..own.max(other)
            }),
            (own, other) => own.max(other),
        };
        let merged = StakeWatermark {
            attestation,
            slot: self.last.slot.max(other.slot),
        };
        if merged == self.last {
            Ok(())
        } else {
            self.write(merged)
        }
    }

    fn write(&mut self, watermark: StakeWatermark) -> Result<(), DiskError> {
        // After a failed write, either watermark may be on the disk.
        self.last = watermark;
        let mut bytes = borsh::to_vec(&(MAGIC, self.genesis, self.address, watermark))
            .expect("memory accepts every byte");
        bytes.extend(*blake3::hash(&bytes).as_bytes());
        self.disk.replace(&bytes)
    }
}

fn decode(
    bytes: &[u8],
    genesis: GenesisHash,
    address: Address,
) -> Result<StakeWatermark, OpenError> {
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
    match borsh::from_slice::<([u8; 8], GenesisHash, Address, StakeWatermark)>(content) {
        Ok((MAGIC, found, ..)) if found != genesis => Err(OpenError::GenesisMismatch {
            found,
            expected: genesis,
        }),
        Ok((MAGIC, _, found, _)) if found != address => Err(OpenError::KeyMismatch {
            found,
            expected: address,
        }),
        Ok((MAGIC, .., watermark)) => Ok(watermark),
        _ => Err(OpenError::NotAGuard),
    }
}
