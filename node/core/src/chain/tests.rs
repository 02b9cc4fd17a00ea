//! Tests with networks of several nodes in one process, with real threads, disks and
//! stores.

mod forged;
mod fuse;
mod kills;
mod limits;
mod measure;
mod nodes;
mod payments;
mod proposals;
mod syncing;
