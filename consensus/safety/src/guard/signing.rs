//! The signing guard.

use crate::disk::{Disk, DiskError};
use pyralog_consensus::Position;
use pyralog_primitives::{Address, ByteCount, GenesisHash, SignBytes, Signature};

use crate::guard::error::{GuardError, ImportError, OpenError};
use crate::guard::interchange::{ImportReport, Interchange};
use crate::guard::record::{FILE_BYTES_MAX, Format, PAIR_BYTES, UNSYNCED_COUNT_MAX, byte_count};
use crate::guard::signed::{SignatureRecord, SignedPosition, SignedRound, SigningRoot};

/// Slashing protection for one key on one network. See the [module](super).
#[derive(Debug)]
pub struct Guard<D> {
    disk: D,
    format: Format,
    /// Signed positions in the round of the watermark; `None` if the key has signed
    /// nothing.
    round: Option<SignedRound>,
    /// Length of the file.
    file_bytes: usize,
    /// Number of records at the end of the file that are not durable yet.
    unsynced_count: usize,
    is_signing_disabled: bool,
    is_poisoned: bool,
}

/// Result of opening a guard file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenReport {
    /// Set if there was no file, so the guard knows of no signature. This is dangerous if
    /// the key has been used before.
    pub is_new: bool,
    /// Number of bytes removed from an incomplete write at the end, left by a power loss.
    pub torn_bytes: ByteCount,
    /// Number of corrupt copies that were repaired from the other copy. Replace a disk on
    /// which this happens often.
    pub corrupt_copies: usize,
}

impl<D: Disk> Guard<D> {
    /// Opens the guard of this key on this network, with signing disabled. Creates the
    /// file if it does not exist. On return, everything that was read is durable.
    pub fn open(
        mut disk: D,
        genesis: GenesisHash,
        address: Address,
    ) -> Result<(Self, OpenReport), OpenError> {
        let file = disk.read(byte_count(FILE_BYTES_MAX))?;
        let mut guard = Self {
            disk,
            format: Format::new(genesis, address),
            round: None,
            file_bytes: 0,
            unsynced_count: 0,
            is_signing_disabled: true,
            is_poisoned: false,
        };
        let Some(file) = file else {
            guard.rewrite()?;
            let found = OpenReport {
                is_new: true,
                torn_bytes: ByteCount::default(),
                corrupt_copies: 0,
            };
            return Ok((guard, found));
        };
        let read = guard.format.read(&file)?;
        let found = OpenReport {
            is_new: false,
            torn_bytes: read.torn_bytes,
            corrupt_copies: read.corrupt_copies,
        };
        guard.round = read.round;
        guard.file_bytes = file.len();
        if read.is_intact {
            // A killed process may have left bytes in the page cache that are not on
            // disk.
            guard.disk.sync()?;
        } else {
            guard.rewrite()?;
        }
        Ok((guard, found))
    }

    /// Opens a guard file for whatever network and key it names.
    pub fn open_any(mut disk: D) -> Result<(Self, OpenReport), OpenError> {
        let file = disk.read(byte_count(FILE_BYTES_MAX))?;
        let format = Format::from_file(&file.unwrap_or_default())?;
        Self::open(disk, format.genesis(), format.address())
    }

    /// Returns the network that the guard belongs to.
    pub const fn genesis(&self) -> GenesisHash {
        self.format.genesis()
    }

    /// Returns the address of the key.
    pub const fn address(&self) -> Address {
        self.format.address()
    }

    /// Returns the highest signed position.
    pub fn watermark(&self) -> Option<Position> {
        self.round.as_ref().map(SignedRound::watermark)
    }

    /// Returns the signed positions in the round of the watermark, in order.
    pub fn signed_positions(&self) -> Vec<SignedPosition> {
        let known = self.round.iter().flat_map(SignedRound::iter);
        known
            .map(|(position, known)| SignedPosition {
                height: position.height,
                round: position.round,
                step: position.step,
                signing_root: known.root(),
            })
            .collect()
    }

    /// Disables signing until [`Self::enable_signing`].
    pub const fn disable_signing(&mut self) {
        self.is_signing_disabled = true;
    }

    /// Enables signing. Call this once the node has caught up with the chain.
    pub const fn enable_signing(&mut self) {
        self.is_signing_disabled = false;
    }

    /// Reports whether signing is disabled.
    pub const fn is_signing_disabled(&self) -> bool {
        self.is_signing_disabled
    }

    /// Returns a durable signature over `bytes`: the stored one if there is one, else a
    /// new one made by `sign`. Refuses if the key has signed other bytes at this
    /// position, or anything at a later position.
    pub fn sign(
        &mut self,
        position: Position,
        bytes: &SignBytes,
        sign: impl FnOnce(&SignBytes) -> Signature,
    ) -> Result<Signature, GuardError> {
        let signature = self.sign_unsynced(position, bytes, sign)?;
        self.sync()?;
        Ok(signature)
    }

    /// Like [`Self::sign`], but without a sync, for a caller that records each intent to
    /// sign in a durable log of its own. After a restart, that caller must
    /// [restore](Self::restore) the entries of its log before it signs anything. The
    /// record is written before this returns, so it survives the end of the process; it
    /// becomes durable with [`Self::sync`], or once some more records have been written.
    pub fn sign_unsynced(
        &mut self,
        position: Position,
        bytes: &SignBytes,
        sign: impl FnOnce(&SignBytes) -> Signature,
    ) -> Result<Signature, GuardError> {
        if self.is_poisoned {
            return Err(GuardError::Poisoned);
        }
        if self.is_signing_disabled {
            return Err(GuardError::SigningDisabled);
        }
        let asked = SigningRoot::of_message(bytes);
        match self.round.as_ref().and_then(|round| round.get(position)) {
            Some(SignatureRecord::Signed(root, signature)) if root == asked => {
                return Ok(signature);
            }
            // Signed elsewhere: signing the same bytes again is no equivocation.
            Some(SignatureRecord::SignedElsewhere(root)) if root == asked => {
                return Ok(sign(bytes));
            }
            Some(known) => {
                let signed = known.root();
                return Err(GuardError::Conflict {
                    position,
                    signed,
                    asked,
                });
            }
            None => {}
        }
        if let Some(watermark) = self.watermark().filter(|watermark| position < *watermark) {
            return Err(GuardError::Regression {
                position,
                watermark,
            });
        }
        let signature = sign(bytes);
        self.record(position, SignatureRecord::Signed(asked, signature))?;
        Ok(signature)
    }

    /// Makes all records durable.
    pub fn sync(&mut self) -> Result<(), GuardError> {
        if self.is_poisoned {
            return Err(GuardError::Poisoned);
        }
        Ok(self.sync_disk()?)
    }

    /// Restores a record from the caller's log that a power loss may have removed from
    /// the guard. Never lowers the watermark or changes an existing record.
    pub fn restore(&mut self, position: Position, root: SigningRoot) -> Result<(), GuardError> {
        if self.is_poisoned {
            return Err(GuardError::Poisoned);
        }
        if self
            .watermark()
            .is_none_or(|watermark| position > watermark)
        {
            self.record(position, SignatureRecord::SignedElsewhere(root))?;
        }
        Ok(())
    }

    /// Exports the records that another guard needs to take over the key. Afterwards this
    /// guard must not sign any more.
    pub fn export(&self) -> Interchange {
        Interchange::new(self.genesis(), self.address(), self.signed_positions())
            .expect("a round has fewer steps than the limit of an interchange")
    }

    /// Imports records of signatures made elsewhere with this key. Never lowers the
    /// watermark.
    pub fn import(&mut self, interchange: &Interchange) -> Result<ImportReport, ImportError> {
        if self.is_poisoned {
            return Err(ImportError::Poisoned);
        }
        let (found, expected) = (interchange.genesis_hash(), self.genesis());
        if found != expected {
            return Err(ImportError::GenesisMismatch { found, expected });
        }
        let (found, expected) = (interchange.address(), self.address());
        if found != expected {
            return Err(ImportError::KeyMismatch { found, expected });
        }
        let before = self.watermark();
        let mut conflicts = Vec::new();
        let mut merged = self.round.clone();
        for signed in interchange.signed_positions() {
            let round = merged.get_or_insert_with(|| SignedRound::from_imported(signed));
            if round.merge(signed) {
                conflicts.push(signed.position());
            }
        }
        if merged != self.round {
            self.round = merged;
            self.rewrite()?;
        }
        conflicts.sort_unstable();
        conflicts.dedup();
        Ok(ImportReport {
            before,
            after: self.watermark(),
            conflicts,
        })
    }

    /// Records a signature at this position, which is above the watermark.
    fn record(&mut self, position: Position, known: SignatureRecord) -> Result<(), DiskError> {
        let at = self.file_bytes;
        match &mut self.round {
            Some(round) => round.advance(position, known),
            None => self.round = Some(SignedRound::new(position, known)),
        }
        if at + PAIR_BYTES > FILE_BYTES_MAX {
            return self.rewrite();
        }
        if self.unsynced_count == UNSYNCED_COUNT_MAX {
            self.sync_disk()?;
        }
        let pair = self.format.encode_pair(at, position, known);
        self.file_bytes += pair.len();
        self.unsynced_count += 1;
        let written = self.disk.append(&pair);
        self.is_poisoned |= written.is_err();
        written
    }

    fn sync_disk(&mut self) -> Result<(), DiskError> {
        if self.unsynced_count == 0 {
            return Ok(());
        }
        self.unsynced_count = 0;
        let synced = self.disk.sync();
        self.is_poisoned |= synced.is_err();
        synced
    }

    /// Replaces the file with the current records, durably.
    fn rewrite(&mut self) -> Result<(), DiskError> {
        let file = self.format.encode_file(self.round.as_ref());
        self.file_bytes = file.len();
        self.unsynced_count = 0;
        let written = self.disk.replace(&file);
        self.is_poisoned |= written.is_err();
        written
    }
}
