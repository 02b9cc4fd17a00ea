//! The SQL function `archive_history`.

use std::sync::atomic::Ordering;

use pyralog_primitives::{LeafCount, TimestampMs};
use pyralog_pyramid::ArchiveRun;
use pyralog_pyramid::{ArchivingError, Location, SnapshotError};

use pyralog_sql::Session as _;
use pyralog_types::storage::History as _;
use pyralog_types::{Datum, SqlError, SqlState};
use tokio::task::block_in_place;
use tracing::warn;

use crate::commands::commit_error;
use crate::context::{Client, Context};
use crate::database::read_error;
use crate::leader::{Operation, Output, unexpected_response};

impl Context<'_> {
    /// Moves the versions of rows that were replaced up to a version or time to an archive, and returns
    /// their number: `archive_history(location, version)`.
    pub(crate) fn archive_history(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let [Datum::Text(location), limit] = arguments else {
            return Ok(Datum::Null);
        };
        if !self.catalog.is_superuser(self.role()) {
            let message = "must be superuser to archive history";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        self.check_writable("archive_history()")?;
        let client = self.client;
        let parse = |text: &str| {
            let location = text.parse::<Location>();
            location.map_err(|error| SqlError::parameter(error.to_string()))
        };
        let mut location = parse(location)?;
        if let Some(folder) = location.folder() {
            location = parse(&client.database.resolve_outside(folder)?.to_string_lossy())?;
        }
        let before = match limit {
            Datum::Int8(version) => u64::try_from(*version)
                .map(LeafCount::new)
                .map_err(|_| SqlError::parameter(format!("version {version} does not exist")))?,
            Datum::Timestamptz(time) => {
                let millis = u64::try_from(time.get() / 1_000).unwrap_or_default();
                let rows = client.database.partition_snapshot().map_err(read_error)?;
                let version = block_in_place(|| rows.version_at(TimestampMs::new(millis)))?;
                version.unwrap_or_default()
            }
            _ => return Ok(Datum::Null),
        };
        client.has_archived.store(true, Ordering::Relaxed);
        let mut run = Box::new(ArchiveRun::new(location, before));
        while !run.is_complete() {
            self.check_canceled()?;
            let Output::Archive(next) = self.call_leader(Operation::Archive(run))? else {
                return Err(unexpected_response());
            };
            run = next;
        }
        Ok(Datum::Int8(run.count().cast_signed()))
    }
}

pub(crate) fn archiving_error(error: ArchivingError) -> SqlError {
    match error {
        ArchivingError::Snapshot(SnapshotError::Future { .. }) => {
            SqlError::parameter(error.to_string())
        }
        ArchivingError::Commit(error) => commit_error(&error),
        error => read_error(error),
    }
}

impl Client {
    /// Frees the disk space of the history that the session has archived. Call it after the transaction,
    /// whose snapshot keeps the space. If other snapshots do, a thread tries again.
    pub(crate) fn reclaim_archived_space(&self) {
        if self.has_archived.swap(false, Ordering::Relaxed)
            && let Err(error) = block_in_place(|| self.database.pyramid().purge_erased())
        {
            warn!(%error, "archived history still takes disk space");
        }
    }
}
