//! File format: fixed-size slots, each written twice.
//!
//! ```text
//! file   = header ‖ header ‖ { record ‖ record }
//! header = "PYRGRD" ‖ version u16 ‖ genesis hash ‖ address ‖ zeros ‖ check
//! record = kind u8 ‖ step u8 ‖ round u32 ‖ height u64 ‖ signing root ‖
//!          signature ‖ zeros ‖ check
//! kind   = 1 signed here, 2 signed elsewhere, 3 something signed elsewhere
//! ```
//!
//! A slot has 128 bytes. The last 16 are its check: a keyed BLAKE3 hash over the number
//! of the slot and the bytes before the check. The key is derived from the header, so a
//! record of another guard or of another slot is invalid. Numbers are little-endian;
//! fields that a kind does not use are zero.
//!
//! Both copies of a record are written at once, and one valid copy is enough. The last
//! [`UNSYNCED_COUNT_MAX`] pairs may not have been synced, so a power loss can leave each
//! of them incomplete. Any other record without a valid copy is damage.

use pyralog_consensus::Position;
use pyralog_primitives::{Address, ByteCount, GenesisHash, Hash, Height, Round, Signature};

use crate::guard::error::{Damage, OpenError};
use crate::guard::position::{step_from_number, step_number};
use crate::guard::signed::{SignatureRecord, SignedRound, SigningRoot};

/// Maximum size of the file; beyond it, the guard replaces the file with the last round
/// only. Too low: replacements are frequent, and each costs twice as much as an append.
/// Too high: every start reads useless records.
pub const FILE_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of records that are not durable yet: those of one round. Too low: the
/// guard syncs in the middle of a round. Too high: damage to more of the file passes for
/// an incomplete write.
pub(crate) const UNSYNCED_COUNT_MAX: usize = 4;

/// Format version that this program reads and writes.
const VERSION: u16 = 1;
const MAGIC: &[u8; 6] = b"PYRGRD";
const KEY_CONTEXT: &str = "pyralog 2026-11-21 signing guard v1";

const SLOT_BYTES: usize = 128;
const CHECKSUM_BYTES: usize = 16;
const CONTENT_BYTES: usize = SLOT_BYTES - CHECKSUM_BYTES;
/// Size of one write: a record and its copy.
pub(crate) const PAIR_BYTES: usize = 2 * SLOT_BYTES;

type Slot = [u8; SLOT_BYTES];
type Content = [u8; CONTENT_BYTES];

/// Encodes and verifies the slots of one guard.
#[derive(Clone, Debug)]
pub(crate) struct Format {
    genesis: GenesisHash,
    address: Address,
    header: Slot,
    key: [u8; blake3::KEY_LEN],
}

impl Format {
    pub(crate) fn new(genesis: GenesisHash, address: Address) -> Self {
        let mut content = [0; CONTENT_BYTES];
        let network = genesis.get();
        let parts: [&[u8]; 4] = [
            MAGIC,
            &VERSION.to_le_bytes(),
            network.as_bytes(),
            address.as_bytes(),
        ];
        fill(&mut content, &parts);
        let key = blake3::derive_key(KEY_CONTEXT, &content);
        Self {
            genesis,
            address,
            header: build_slot(content, checksum(&key, &[])),
            key,
        }
    }

    /// Returns the format of the guard with this header, if the header is valid.
    fn from_header(header: &[u8]) -> Option<Self> {
        let rest = header.strip_prefix(MAGIC)?;
        let (_version, rest) = rest.split_first_chunk::<2>()?;
        let (genesis, rest) = rest.split_first_chunk()?;
        let address = Address::new(*rest.first_chunk()?);
        let format = Self::new(GenesisHash::new(Hash::new(*genesis)), address);
        (format.header == *header).then_some(format)
    }

    /// Returns the format of the guard that wrote this file.
    pub(crate) fn from_file(file: &[u8]) -> Result<Self, OpenError> {
        let mut whole = header_copies(file)
            .into_iter()
            .flatten()
            .filter_map(Self::from_header);
        whole.next().ok_or_else(|| unreadable_header(file))
    }

    pub(crate) const fn genesis(&self) -> GenesisHash {
        self.genesis
    }

    pub(crate) const fn address(&self) -> Address {
        self.address
    }

    /// Encodes a complete file that contains this round.
    pub(crate) fn encode_file(&self, round: Option<&SignedRound>) -> Vec<u8> {
        let mut file = [self.header; 2].concat();
        for (position, known) in round.into_iter().flat_map(SignedRound::iter) {
            let pair = self.encode_pair(file.len(), position, known);
            file.extend(pair);
        }
        file
    }

    /// Encodes both copies of a record, for this offset of the file.
    pub(crate) fn encode_pair(
        &self,
        at: usize,
        position: Position,
        known: SignatureRecord,
    ) -> Vec<u8> {
        let content = encode_content(position, known);
        let first = at / SLOT_BYTES;
        let slots = [first, first + 1].map(|number| self.encode_slot(number, content));
        slots.concat()
    }

    fn encode_slot(&self, number: usize, content: Content) -> Slot {
        let number = as_u64(number).to_le_bytes();
        build_slot(content, checksum(&self.key, &[&number, &content]))
    }

    /// Parses a file of this guard.
    pub(crate) fn read(&self, file: &[u8]) -> Result<ParsedFile, OpenError> {
        let mut found = ParsedFile {
            round: None,
            torn_bytes: ByteCount::default(),
            corrupt_copies: self.corrupt_header_count(file)?,
            is_intact: true,
        };
        found.is_intact = found.corrupt_copies == 0;
        for at in (PAIR_BYTES..file.len()).step_by(PAIR_BYTES) {
            let copies = [at, at + SLOT_BYTES].map(|at| self.decode_slot(file, at));
            let is_last = file.len() <= at + PAIR_BYTES;
            let may_be_torn = file.len() <= at + UNSYNCED_COUNT_MAX * PAIR_BYTES;
            found.is_intact &= copies.iter().all(Option::is_some);
            match copies {
                [Some(one), Some(other)] if one != other => {
                    return Err(damage_error(at, Damage::CopyMismatch));
                }
                [Some(_), Some(_)] => {}
                [Some(_), None] if is_last => found.add_torn_bytes(file.len() - at - SLOT_BYTES),
                [Some(_), None] | [None, Some(_)] => found.corrupt_copies += 1,
                [None, None] if may_be_torn => {
                    found.add_torn_bytes(PAIR_BYTES.min(file.len() - at));
                }
                [None, None] => return Err(damage_error(at, Damage::CorruptRecord)),
            }
            let record = copies.into_iter().flatten().next();
            found
                .add_record(record)
                .map_err(|what| damage_error(at, what))?;
        }
        Ok(found)
    }

    /// Rejects files of other guards, and returns the number of corrupt header copies.
    fn corrupt_header_count(&self, file: &[u8]) -> Result<usize, OpenError> {
        let found = Self::from_file(file)?;
        if found.genesis != self.genesis {
            return Err(OpenError::GenesisMismatch {
                found: found.genesis,
                expected: self.genesis,
            });
        }
        if found.address != self.address {
            return Err(OpenError::KeyMismatch {
                found: found.address,
                expected: self.address,
            });
        }
        let copies = header_copies(file).into_iter();
        Ok(copies.filter(|copy| *copy != Some(&self.header)).count())
    }

    /// Returns the record in a slot, if its check is valid.
    fn decode_slot(&self, file: &[u8], at: usize) -> Option<(Position, SignatureRecord)> {
        let slot: &Slot = file.get(at..)?.first_chunk()?;
        let content: &Content = slot.first_chunk()?;
        if self.encode_slot(at / SLOT_BYTES, *content) != *slot {
            return None;
        }
        decode_content(content)
    }
}

/// Content of a guard file.
#[derive(Debug)]
pub(crate) struct ParsedFile {
    pub(crate) round: Option<SignedRound>,
    pub(crate) torn_bytes: ByteCount,
    pub(crate) corrupt_copies: usize,
    /// Set if both copies of every record are valid, so that records can be appended.
    pub(crate) is_intact: bool,
}

impl ParsedFile {
    fn add_torn_bytes(&mut self, bytes: usize) {
        self.torn_bytes = ByteCount::new(self.torn_bytes.get() + as_u64(bytes));
    }

    /// Adds the next record.
    fn add_record(&mut self, record: Option<(Position, SignatureRecord)>) -> Result<(), Damage> {
        let Some((position, known)) = record else {
            return Ok(());
        };
        match &mut self.round {
            None => self.round = Some(SignedRound::new(position, known)),
            Some(round) if position > round.watermark() => round.advance(position, known),
            Some(_) => return Err(Damage::OutOfOrder),
        }
        Ok(())
    }
}

/// Returns both copies of the header, as far as they exist.
fn header_copies(file: &[u8]) -> [Option<&[u8]>; 2] {
    [file.get(..SLOT_BYTES), file.get(SLOT_BYTES..PAIR_BYTES)]
}

/// Returns the error for a file without a valid header copy.
fn unreadable_header(file: &[u8]) -> OpenError {
    let version = |at: usize| {
        let rest = file.get(at..)?.strip_prefix(MAGIC)?;
        rest.first_chunk().copied().map(u16::from_le_bytes)
    };
    let versions = [version(0), version(SLOT_BYTES)];
    match versions.into_iter().flatten().max() {
        Some(found) if found > VERSION => {
            let ours = VERSION;
            OpenError::NewerVersion { found, ours }
        }
        Some(_) => damage_error(0, Damage::CorruptHeader),
        None if file.is_empty() => damage_error(0, Damage::EmptyFile),
        None => OpenError::NotAGuard,
    }
}

fn encode_content(position: Position, known: SignatureRecord) -> Content {
    let (kind, root, signature) = match known {
        SignatureRecord::Signed(root, signature) => (1, Some(root), Some(signature)),
        SignatureRecord::SignedElsewhere(root) => (2, Some(root), None),
        SignatureRecord::UnknownMessage => (3, None, None),
    };
    let root = root.map_or(Hash::ZERO, SigningRoot::get);
    let signature = signature.map_or([0; Signature::BYTES], |signature| *signature.as_bytes());
    let mut content = [0; CONTENT_BYTES];
    let parts: [&[u8]; 6] = [
        &[kind],
        &[step_number(position.step)],
        &position.round.get().to_le_bytes(),
        &position.height.get().to_le_bytes(),
        root.as_bytes(),
        &signature,
    ];
    fill(&mut content, &parts);
    content
}

fn decode_content(content: &Content) -> Option<(Position, SignatureRecord)> {
    let ([kind, step], rest) = content.split_first_chunk()?;
    let (round, rest) = rest.split_first_chunk()?;
    let (height, rest) = rest.split_first_chunk()?;
    let (root, rest) = rest.split_first_chunk()?;
    let signature = rest.first_chunk()?;
    let root = SigningRoot::new(Hash::new(*root));
    let known = match kind {
        1 => SignatureRecord::Signed(root, Signature::new(*signature)),
        2 => SignatureRecord::SignedElsewhere(root),
        3 => SignatureRecord::UnknownMessage,
        _ => return None,
    };
    let position = Position {
        height: Height::new(u64::from_le_bytes(*height)),
        round: Round::new(u32::from_le_bytes(*round)),
        step: step_from_number(*step)?,
    };
    Some((position, known))
}

fn fill(content: &mut Content, parts: &[&[u8]]) {
    let bytes = parts.concat();
    content[..bytes.len()].copy_from_slice(&bytes);
}

fn build_slot(content: Content, check: [u8; CHECKSUM_BYTES]) -> Slot {
    let mut slot = [0; SLOT_BYTES];
    slot[..CONTENT_BYTES].copy_from_slice(&content);
    slot[CONTENT_BYTES..].copy_from_slice(&check);
    slot
}

fn checksum(key: &[u8; blake3::KEY_LEN], parts: &[&[u8]]) -> [u8; CHECKSUM_BYTES] {
    let mut hasher = blake3::Hasher::new_keyed(key);
    for part in parts {
        hasher.update(part);
    }
    let hash = hasher.finalize();
    *hash
        .as_bytes()
        .first_chunk()
        .expect("a hash is longer than a check")
}

fn damage_error(at: usize, what: Damage) -> OpenError {
    let at = byte_count(at);
    OpenError::Damaged { at, what }
}

fn as_u64(length: usize) -> u64 {
    u64::try_from(length).expect("a length in memory fits 64 bits")
}

/// Converts a length for display.
pub(crate) fn byte_count(length: usize) -> ByteCount {
    ByteCount::new(as_u64(length))
}
