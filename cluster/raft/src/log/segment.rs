//! Segment files: a header block, followed by frames. Each frame is one synced write.
//!
//! ```text
//! header = "PYRRAFT" ‖ format u8 ‖ cluster ‖ member u64 ‖ number u64 ‖ end of the previous segment u64
//!          ‖ salt (16 bytes) ‖ hash
//! frame  = length of the body u32 ‖ header checksum (16 bytes) ‖ body checksum (16 bytes) ‖ body
//! ```
//!
//! Numbers are little-endian. The header and each frame are padded with zeros to whole blocks. So a write never
//! touches a block with acknowledged data, and can bypass the page cache. Checksums are keyed BLAKE3 hashes. That of
//! a frame header covers its offset and the hash of the segment header, so a frame is valid in one position only. The salt
//! is random, so a client cannot put a valid frame header into a command.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_io::file::{Access, write_atomically};
use pyralog_primitives::Hash;

use super::error::OpenError;
use crate::types::MemberId;

/// Alignment of all reads and writes, in the file and in memory.
pub(super) const BLOCK_BYTES: usize = 4096;
const MAGIC: [u8; 7] = *b"PYRRAFT";
/// Format that this program reads and writes. Format 1 was a `RocksDB` database.
pub(super) const FORMAT: u8 = 2;
const HEADER_BYTES: usize = 7 + 1 + Hash::BYTES + 3 * 8 + SALT_BYTES;
const SALT_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 16;
const FRAME_HEADER_BYTES: usize = 4 + 2 * CHECKSUM_BYTES;
const HASH_CONTEXT: &str = "pyralog 2026-12-26 raft log segment v2";

/// Member that the logs belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct Owner {
    pub(super) cluster: Hash,
    pub(super) member: MemberId,
}

/// Header of a segment, after its format.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Header {
    pub(super) owner: Owner,
    pub(super) number: u64,
    /// End of the last frame of the previous segment. Any bytes after it are a torn write.
    pub(super) previous_end: u64,
}

/// Reusable memory at a block boundary, as direct IO requires.
#[derive(Default)]
pub(super) struct AlignedBuffer(Vec<u8>);

impl AlignedBuffer {
    /// Returns whole blocks for at least this many bytes, with any content.
    fn blocks(&mut self, bytes: usize) -> &mut [u8] {
        let bytes = bytes.next_multiple_of(BLOCK_BYTES);
        if self.0.len() < bytes + BLOCK_BYTES {
            self.0 = vec![0; bytes + BLOCK_BYTES];
        }
        let address = self.0.as_ptr().addr();
        &mut self.0[address.next_multiple_of(BLOCK_BYTES) - address..][..bytes]
    }

    /// Frees the memory if it exceeds a size.
    pub(super) fn free_above(&mut self, bytes_max: usize) {
        if self.0.len() > bytes_max {
            self.0 = Vec::new();
        }
    }
}

/// Open segment file.
pub(super) struct Segment {
    pub(super) header: Header,
    pub(super) path: PathBuf,
    file: File,
    /// Hash of the header, and key of the checksums.
    key: [u8; blake3::KEY_LEN],
}

/// Returns the number of the segment with this file name.
pub(super) fn parse_name(name: &str) -> Option<u64> {
    let number = name.strip_suffix(".log")?.parse().ok()?;
    (name == file_name(number)).then_some(number)
}

pub(super) fn file_name(number: u64) -> String {
    format!("{number:010}.log")
}

/// Returns the length of a frame in its file.
pub(super) const fn frame_bytes(body_bytes: usize) -> u64 {
    (FRAME_HEADER_BYTES + body_bytes).next_multiple_of(BLOCK_BYTES) as u64
}

/// Opens a file for direct IO, if its file system supports that. Most entries are never read again, so the page cache
/// would only cost CPU time and evict rows.
fn open_file(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).write(true).open(path)?;
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT);
    Ok(file)
}

impl Segment {
    /// Offset of the first frame.
    pub(super) const START: u64 = BLOCK_BYTES as u64;

    /// Creates an empty segment, atomically and durably.
    pub(super) fn create(dir: &Path, header: Header) -> io::Result<Self> {
        let mut salt = [0; SALT_BYTES];
        getrandom::fill(&mut salt).map_err(io::Error::other)?;
        let encoded = borsh::to_vec(&(MAGIC, FORMAT, header, salt))?;
        let key = blake3::derive_key(HASH_CONTEXT, &encoded);
        let mut block = [&encoded[..], &key].concat();
        block.resize(BLOCK_BYTES, 0);
        let path = dir.join(file_name(header.number));
        // After a crash, the next segment has the same number, so no leftover remains.
        write_atomically(&path, &block, Access::Owner)?;
        let file = open_file(&path)?;
        Ok(Self {
            header,
            path,
            file,
            key,
        })
    }

    /// Opens a segment, and checks its header.
    pub(super) fn open(dir: &Path, number: u64, owner: Owner) -> Result<Self, OpenError> {
        let path = dir.join(file_name(number));
        let file = open_file(&path).map_err(OpenError::io(&path))?;
        if file.metadata().map_err(OpenError::io(&path))?.len() < Self::START {
            return Err(OpenError::corrupt(&path, "the header is incomplete"));
        }
        let mut buffer = AlignedBuffer::default();
        let block = buffer.blocks(BLOCK_BYTES);
        file.read_exact_at(block, 0).map_err(OpenError::io(&path))?;
        let (encoded, rest) = block.split_at(HEADER_BYTES);
        let key = blake3::derive_key(HASH_CONTEXT, encoded);
        let (magic, format, header, _): ([u8; 7], u8, Header, [u8; SALT_BYTES]) =
            borsh::from_slice(encoded).map_err(OpenError::io(&path))?;
        if magic == MAGIC && format != FORMAT {
            return Err(OpenError::UnsupportedFormat { path, format });
        }
        if !rest.starts_with(&key) || header.number != number {
            return Err(OpenError::corrupt(&path, "the header is invalid"));
        }
        if header.owner != owner {
            let Owner { cluster, member } = header.owner;
            return Err(OpenError::WrongOwner {
                path,
                cluster,
                member,
            });
        }
        Ok(Self {
            header,
            path,
            file,
            key,
        })
    }

    /// Returns the hash of a frame header. It begins with the header checksum, and is the key of the body checksum.
    fn frame_key(&self, offset: u64, length: u32) -> [u8; blake3::KEY_LEN] {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        hasher
            .update(&offset.to_le_bytes())
            .update(&length.to_le_bytes());
        hasher.finalize().into()
    }

    /// Writes a frame at an offset, and syncs it. `encode` fills its body.
    pub(super) fn write_frame(
        &self,
        offset: u64,
        buffer: &mut AlignedBuffer,
        body_bytes: usize,
        encode: impl FnOnce(&mut [u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let length = u32::try_from(body_bytes).map_err(io::Error::other)?;
        let blocks = buffer.blocks(FRAME_HEADER_BYTES + body_bytes);
        let (frame, padding) = blocks.split_at_mut(FRAME_HEADER_BYTES + body_bytes);
        // The buffer may contain commands that were erased.
        padding.fill(0);
        let (header, body) = frame.split_at_mut(FRAME_HEADER_BYTES);
        encode(body)?;
        let key = self.frame_key(offset, length);
        let checksums = [
            checksum(&key),
            checksum(blake3::keyed_hash(&key, body).as_bytes()),
        ];
        borsh::to_writer(header, &(length, checksums))?;
        self.file.write_all_at(blocks, offset)?;
        self.sync()
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Returns the body length of the frame at an offset; `None` if no valid frame header is there.
    pub(super) fn read_frame_header(
        &self,
        offset: u64,
        buffer: &mut AlignedBuffer,
    ) -> io::Result<Option<u32>> {
        if offset + frame_bytes(0) > self.file_bytes()? {
            return Ok(None);
        }
        let block = buffer.blocks(BLOCK_BYTES);
        self.file.read_exact_at(block, offset)?;
        let (length, found): (u32, Checksum) = BorshDeserialize::deserialize(&mut &*block)?;
        Ok((found == checksum(&self.frame_key(offset, length))).then_some(length))
    }

    /// Returns the body of the frame at an offset; `None` if no valid frame begins there.
    pub(super) fn read_frame<'a>(
        &self,
        offset: u64,
        buffer: &'a mut AlignedBuffer,
    ) -> io::Result<Option<&'a [u8]>> {
        let Some(length) = self.read_frame_header(offset, buffer)? else {
            return Ok(None);
        };
        if offset + frame_bytes(length as usize) > self.file_bytes()? {
            return Ok(None);
        }
        let bytes = FRAME_HEADER_BYTES + length as usize;
        let blocks = buffer.blocks(bytes);
        // The buffer still has the first block.
        if blocks.len() > BLOCK_BYTES {
            self.file.read_exact_at(blocks, offset)?;
        }
        let (header, body) = blocks[..bytes].split_at(FRAME_HEADER_BYTES);
        let hash = blake3::keyed_hash(&self.frame_key(offset, length), body);
        Ok(header.ends_with(&checksum(hash.as_bytes())).then_some(body))
    }

    pub(super) fn file_bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

type Checksum = [u8; CHECKSUM_BYTES];

fn checksum(hash: &[u8; blake3::OUT_LEN]) -> Checksum {
    *hash
        .first_chunk()
        .expect("a hash is longer than a checksum")
}
