//! The SQL function `archive_history`.

use std::sync::atomic::Ordering;

use pyralog_primitives::{LeafCount, TimestampMs};
use pyralog_pyramid::{ArchivingError, Location, SnapshotError};
use pyralog_sql::Session as _;
use pyralog_types::storage::History as _;
use pyralog_types::{Datum, SqlError, SqlState};
use tokio::task::block_in_place;
use tracing::warn;

use crate::context::{Client, Context};
use crate::database::{PARTITION, read_error};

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
        let mut cancellation = None;
        let mut is_canceled = || {
            cancellation = client.interrupt.check().err();
            cancellation.is_some()
        };
        client.has_archived.store(true, Ordering::Relaxed);
        let pyramid = client.database.pyramid();
        let archived = block_in_place(|| {
            pyramid.archive_history(PARTITION, &location, before, &mut is_canceled)
        });
        if let Some(error) = cancellation {
            return Err(SqlError::new(SqlState::QUERY_CANCELED, error.message()));
        }
        match archived {
            Ok(count) => Ok(Datum::Int8(count.cast_signed())),
            Err(ArchivingError::Replicated) => {
                Err(SqlError::unsupported("archiving in a replicated database"))
            }
            Err(error @ ArchivingError::Snapshot(SnapshotError::Future { .. })) => {
                Err(SqlError::parameter(error.to_string()))
            }
            Err(error) => Err(read_error(error)),
        }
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
