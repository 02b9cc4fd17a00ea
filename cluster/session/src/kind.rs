//! The kinds of database behind one interface, [`DatabaseKind`].
//!
//! | kind | orders the commits | keeps the locks | rows |
//! |---|---|---|---|
//! | [`Local`] | this process | this process | its partition |
//! | [`Replicated`] | Raft | the leader | the copy of this member |
//! | [`Shared`] | the chain | each node, for its own sessions | the state of the chain |

use std::sync::Arc;

use futures::future::BoxFuture;
use pyralog_sql::ddl::load_catalog;
use pyralog_types::SqlError;

use crate::changes::{Page, read_records};
use crate::commit::Committed;
use crate::database::{Database, Snapshot};
use crate::leader::{Gateway, LeaderService};
use crate::session::ClientSession;
use crate::shared::Shared;

/// Result of committing the changes of a transaction.
pub(crate) type CommitFuture<'a> = BoxFuture<'a, Result<Committed, pyralog_pgwire::SqlError>>;

/// Location of the locks and sequences that all sessions share.
pub(crate) enum Topology<'a> {
    /// This process has them.
    Single(&'a LeaderService),
    /// The leader of a cluster has them.
    Cluster(&'a Arc<dyn Gateway>),
}

/// Operations in which the kinds of database differ. The defaults work on the partition of this process.
pub(crate) trait DatabaseKind: Send + Sync {
    fn topology(&self) -> Topology<'_>;

    /// Returns the rows and the catalogue as they are now.
    fn snapshot(&self, database: &Database) -> Result<Snapshot, SqlError> {
        let rows = database.rows(None)?;
        let version = rows.catalog_version();
        let catalog = database.catalog(version, || load_catalog(&*rows, version))?;
        Ok(Snapshot { rows, catalog })
    }

    /// Commits the changes of the session's transaction, and sends its notifications.
    fn commit<'a>(&self, session: &'a mut ClientSession) -> CommitFuture<'a> {
        Box::pin(session.commit_command())
    }

    /// Fills a page with the changes from the cursor `first`. Returns the next cursor.
    fn read_changes(&self, first: u64, page: &mut Page<'_>) -> Result<u64, SqlError> {
        read_records(first, page)
    }

    /// Turns an id of this process into a number that no other row of the database has.
    fn row_number(&self, id: u64) -> i64 {
        id.cast_signed()
    }

    /// Returns the shared database, for the statements and functions that only this kind has.
    fn as_shared(&self) -> Option<&Shared> {
        None
    }
}

/// Database of which this process has the only copy.
pub(crate) struct Local(pub(crate) LeaderService);

impl DatabaseKind for Local {
    fn topology(&self) -> Topology<'_> {
        Topology::Single(&self.0)
    }
}

/// Database that the members of a cluster replicate.
pub(crate) struct Replicated(pub(crate) Arc<dyn Gateway>);

impl DatabaseKind for Replicated {
    fn topology(&self) -> Topology<'_> {
        Topology::Cluster(&self.0)
    }
}
