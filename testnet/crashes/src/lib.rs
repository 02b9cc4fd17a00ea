//! Simulated power failures for unmodified file code, C and C++ in the same program
//! included.
//!
//! A test records the file operations of its code in a directory. The journal then
//! generates any number of images: possible contents of the disk after a power failure.
//! The test opens its store on each image, and checks that all acknowledged data is
//! there.
//!
//! ```
//! use pyralog_crashes::{Mark, Recording, Scratch, Seed};
//! use std::io::Write as _;
//!
//! let (live, after) = (Scratch::new()?, Scratch::new()?);
//! let mut log = std::fs::File::create_new(live.path().join("log"))?;
//! std::fs::File::open(live.path())?.sync_all()?;
//!
//! let recording = Recording::start(live.path())?;
//! for commit in 1..=3 {
//!     log.write_all(&[7; 100])?;
//!     log.sync_data()?; // Without this line the test fails.
//!     recording.mark(Mark::new(commit));
//! }
//! for image in recording.finish()?.crashes(100, Seed::new(1)) {
//!     after.clear()?;
//!     image.write_to(after.path())?;
//!     let promised = image.last_mark().map_or(0, Mark::get) * 100;
//!     let log = std::fs::read(after.path().join("log"))?;
//!     assert!(log.len() as u64 >= promised, "{image}");
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Recording
//!
//! The crate defines the functions of the C library that change files: the families of
//! `open`, `write`, `fsync`, `truncate`, `fallocate`, `rename`, `link`, `unlink`,
//! `mkdir`. Linked into a test, they take precedence over those of the shared library, so
//! `std` and C++ call them. Each makes the real system call and, for files of the watched
//! directory, appends an operation to the journal. One lock covers both, so the order of
//! the journal is the order of effect. Without an active recording, a call costs one
//! additional load.
//!
//! Calls that bypass these functions are not recorded: internal calls of the C library
//! (`fopen`, `fwrite`, `mkstemp`), direct system calls (the crate `rustix`, and so
//! `tempfile`; `io_uring`), and child processes (do not fork while recording).
//! [`Recording::finish`] compares the directory with the journal, so unrecorded changes
//! are an error and not a test that proves nothing. An unrecorded *sync* makes the images
//! harsher than reality.
//!
//! The watched directory behaves like a small file system of its own. These calls are
//! refused, so that callers fall back or fail visibly: writable shared mappings
//! (`ENODEV`), symbolic links (`EPERM`), moving or linking files in or out (`EXDEV`),
//! copying inside the kernel (`EXDEV`, `EINVAL`; `std::fs::copy` then uses `write`), and
//! ranges collapsed or inserted by `fallocate`. Only the final comparison detects a
//! mapping that `mprotect` makes writable later.
//!
//! # Failure model
//!
//! *Data.* A successful `fsync` or `fdatasync` makes all earlier changes of that file
//! durable: bytes, length, allocations. (So do `sync`, `syncfs`, and each write to a file
//! opened with `O_SYNC` or `O_DSYNC`; `sync_file_range` promises nothing and is not
//! recorded.) All later operations are pending, including the one at the crash point. For
//! each file, the seed draws one of these outcomes: all pending operations are retained;
//! all are lost; they are retained up to an operation, which is torn; or each operation
//! independently is retained, lost or torn, so that later writes may survive earlier
//! ones.
//!
//! A torn write is retained up to some byte, up to some sector of 512 bytes, or in some
//! of its sectors. A sector has the content of one moment: if a write to it is lost, so
//! are all later ones (files are cached in pages, which are written as they are). New
//! lengths and holes are atomic. If a write that extended the file is lost or torn, the
//! file may be longer anyway, with zeros or garbage at its end, because file systems
//! journal lengths separately from data. Garbage never replaces durable bytes. [`TailContent`]
//! limits this behaviour; a store relies on the limit that its test selects.
//!
//! *Names.* Creating, renaming, linking and removing files changes directories, and only
//! an `fsync` of the directory makes these changes durable. An `fsync` of the file does
//! not: a synced file in an unsynced directory may be missing. Of the pending changes of
//! a directory, a prefix is retained and the rest is lost: their order is preserved, as
//! on journaling file systems. A rename is atomic, also between two directories; a sync
//! of one of them also makes the earlier changes in the other one durable. A new name may
//! refer to a file whose bytes are lost.
//!
//! This model is harsher than ext4, whose `fsync` of a new file retains its name, and
//! milder than a disk that loses data after reporting it as flushed. Permissions and
//! times are not modelled.
//!
//! # Cost
//!
//! Images share bytes with the journal by reference, and start from copies of the state
//! at every 128th operation. So the cost of an image depends on the pending operations at
//! its crash point; writing it to a directory costs as much as its content.
#![cfg(target_os = "linux")]

mod calls;
mod content;
mod image;
mod journal;
mod operation;
mod power_failure;
pub mod process;
mod recorder;
mod recording;
mod scratch;
mod state;
#[allow(
    unsafe_code,
    reason = "functions of the C library are defined in its own terms"
)]
mod symbols;

pub use image::Image;
pub use journal::Journal;
pub use operation::Mark;
pub use power_failure::{OutcomeCounts, TailContent};
pub use pyralog_seeds::Seed;
pub use recording::{Recording, RecordingError};
pub use scratch::Scratch;
