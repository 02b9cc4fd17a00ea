//! Column families of a chain.

use crate::family::AccessPattern::{LargeRows, PointReads, RangeScans};
use crate::family::Family;

/// Blocks by height.
pub const BLOCKS: Family = Family::new("blocks", LargeRows).write_optimized();
/// Certificates by block height.
pub const CERTIFICATES: Family = Family::new("certificates", LargeRows).write_optimized();
/// Receipts by block height.
pub const RECEIPTS: Family = Family::new("receipts", LargeRows).write_optimized();
/// Heights by block id.
pub const BLOCK_IDS: Family = Family::new("block_ids", PointReads).write_optimized();
/// Transaction locations by transaction id.
pub const TRANSACTIONS: Family = Family::new("transactions", PointReads).write_optimized();
/// Event index: positions of matching transactions by term and height.
pub const EVENTS: Family = Family::new("events", RangeScans).write_optimized();
/// Current state values by state key.
pub const STATE: Family = Family::new("state", PointReads).write_optimized();
/// State history: the value before a height, by state key and height.
pub const VERSIONS: Family = Family::new("versions", RangeScans).write_optimized();
/// Changed state keys by height.
pub const CHANGES: Family = Family::new("changes", LargeRows).write_optimized();
/// State roots by height.
pub const ROOTS: Family = Family::new("roots", LargeRows).write_optimized();

/// All families of a chain.
pub const ALL: [Family; 11] = [
    BLOCKS,
    CERTIFICATES,
    RECEIPTS,
    BLOCK_IDS,
    TRANSACTIONS,
    EVENTS,
    STATE,
    VERSIONS,
    CHANGES,
    ROOTS,
    Family::META,
];
