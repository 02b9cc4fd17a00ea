//! Merge rules and replication protocol, without IO, clock or randomness.
//!
//! The functions here reach databases only through [`SiteReader`] and [`Store`]. They are `async` so
//! that the simulation can interleave them with writes and faults at each call; they need no runtime.

mod clock;
mod pull;
mod repair;
mod row;
#[cfg(test)]
mod simulation;
mod store;
mod table;
mod transaction;

pub(crate) use clock::{CLOCK_DRIFT_MAX, SiteId, Stamp, Time};
pub(crate) use pull::{Delta, pull};
pub(crate) use repair::Repair;
pub(crate) use row::{Digest, ROW_BYTES_MAX, Row, RowId, Values};
pub(crate) use store::{
    Change, Operation, Page, Record, RowUpdate, Site, SiteReader, Store, Summary, TransactionStart,
    Version, Write,
};
pub(crate) use table::{Key, MergeRule, Table, Tables};
pub(crate) use transaction::{Progress, capture, merge};
