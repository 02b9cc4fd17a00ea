//! Services for tests that run as parallel processes: their size, their addresses, and shared fixtures.
//! [`proxy`] breaks the links between processes, [`history`] finds anomalies of transactions, and [`measure`] runs
//! benchmarks.
//!
//! nextest starts a process for each test, in the folder of its package. So a `static` shares nothing between
//! tests, and excludes none of them. The functions here coordinate through the operating system instead.
//!
//! Invariant: a reservation ends with its process, so a killed test leaves nothing to clean up.
//!
//! Failure model: every error panics, and so fails the test.

mod addresses;
mod fixture;
pub mod history;
pub mod measure;
pub mod proxy;
mod scale;

pub use addresses::{Subnet, reserve_port, reserve_subnet};
pub use fixture::cached_fixture;
pub use scale::{scale, scaled};
