//! Requests of sessions to anchor the record log, for the service that does it.
//!
//! The service runs in the database server, and connects to a node of the chain. It anchors the log
//! regularly, and at once after a request.

use std::sync::Arc;
use std::time::Duration;

use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::{Hash, LeafCount};
use pyralog_pyramid::{CommitError, PartitionSnapshot, SnapshotError};
use pyralog_types::{Datum, SqlError, SqlState};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::database::Database;

/// State that sessions share with the service.
#[derive(Clone, Debug, Default)]
struct State {
    has_service: bool,
    /// Number of requests so far.
    requested: u64,
    /// Number of requests that the last run has served.
    served: u64,
    /// Cause if the last run has failed.
    error: Option<Arc<str>>,
}

/// Requests of all sessions.
pub(crate) struct AnchorRequests(watch::Sender<State>);

impl Default for AnchorRequests {
    fn default() -> Self {
        Self(watch::Sender::new(State::default()))
    }
}

impl AnchorRequests {
    /// Requests an anchor for all committed records, and waits for it.
    pub(crate) async fn request(&self) -> Result<(), SqlError> {
        if !self.0.borrow().has_service {
            let message = "the database is not connected to a blockchain";
            let hint = "Restart the node with the same --data-dir, with --genesis, and with the role network \
                        or database.anchor_node. database.anchor_interval must be above 0.";
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message).with_hint(hint));
        }
        let mut request_number = 0;
        self.0.send_modify(|state| {
            state.requested += 1;
            request_number = state.requested;
        });
        let mut changes = self.0.subscribe();
        let served = changes.wait_for(|state| state.served >= request_number || !state.has_service);
        let served = served.await.map(|state| state.clone());
        match served {
            Ok(State {
                error: None,
                served,
                ..
            }) if served >= request_number => Ok(()),
            Ok(State {
                error: Some(error), ..
            }) => {
                let message = format!("cannot anchor the records: {error}");
                Err(SqlError::new(SqlState::IO_ERROR, message))
            }
            _ => {
                let message = "cannot anchor the records: the server is stopping";
                Err(SqlError::new(SqlState::IO_ERROR, message))
            }
        }
    }
}

/// Connection of an anchoring service to its database. Drop it when the service ends.
pub struct AnchorService {
    database: Database,
    changes: watch::Receiver<State>,
    run: u64,
}

impl Database {
    /// Registers the service that anchors the record log.
    pub fn start_anchoring(&self) -> AnchorService {
        let requests = &self.anchor_requests().0;
        requests.send_modify(|state| state.has_service = true);
        AnchorService {
            database: self.clone(),
            changes: requests.subscribe(),
            run: 0,
        }
    }

    /// Returns the record log with its anchors.
    pub fn record_log(&self) -> Result<PartitionSnapshot, SnapshotError> {
        self.partition_snapshot()
    }

    /// Returns the number of records that no anchor covers yet.
    pub(crate) fn unanchored_count(&self) -> Result<u64, SnapshotError> {
        let log = self.record_log()?;
        let anchored = log
            .latest_anchor()?
            .map_or(0, |(anchor, _)| anchor.count.get());
        Ok(log.version().get().saturating_sub(anchored))
    }
}

impl AnchorService {
    /// Waits for a request, at most for `interval`. Then a run begins.
    pub async fn next_run(&mut self, interval: Duration) {
        let run = self.run;
        let requested = self.changes.wait_for(|state| state.requested > run);
        // The sender lives as long as the database.
        let _ = timeout(interval, requested).await;
        self.run = self.changes.borrow().requested;
    }

    /// Ends a run, with its error if it failed.
    pub fn finish_run(&self, error: Option<&dyn std::fmt::Display>) {
        let error = error.map(|error| error.to_string().into());
        self.database.anchor_requests().0.send_modify(|state| {
            state.served = self.run;
            state.error = error;
        });
    }

    /// Returns the id of the cluster.
    pub fn cluster(&self) -> Hash {
        self.database.cluster().get()
    }

    /// Returns the record log with its anchors.
    pub fn record_log(&self) -> Result<PartitionSnapshot, SnapshotError> {
        self.database.record_log()
    }

    /// Stores a verified proof that the chain has committed to the first `count` records.
    pub async fn put_anchor(
        &self,
        count: LeafCount,
        proof: &ChainProof,
    ) -> Result<(), CommitError> {
        self.database.put_anchor(count, proof).await
    }
}

impl Drop for AnchorService {
    fn drop(&mut self) {
        let requests = &self.database.anchor_requests().0;
        requests.send_modify(|state| state.has_service = false);
    }
}

/// Returns the number of anchored records: the result of `anchor()`.
pub(crate) fn anchored_count(log: &PartitionSnapshot) -> Result<Datum, SqlError> {
    let latest = log.latest_anchor().map_err(crate::database::read_error)?;
    let count = latest.map_or(0, |(anchor, _)| anchor.count.get());
    Ok(Datum::Int8(count.cast_signed()))
}
