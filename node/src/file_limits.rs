//! Distribution of the limit of open files (`ulimit -n`).
//!
//! Each connection and each file of the store needs a file descriptor. A store that
//! cannot open a file stops the node, so it gets its share first; connections get the
//! rest, and further ones wait. The SQL database has its own files and connections.
//!
//! ```text
//! limit of the system = node itself + store + RPC connections + database + SQL connections
//! ```

use pyralog_telemetry::health::CONNECTION_COUNT_MAX as HEALTH_CONNECTION_COUNT_MAX;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::error::NodeError;

/// File descriptors for everything else: health connections, listeners, runtimes,
/// standard streams, temporary files. Too low: one of these fails at run time. Too high:
/// the node rejects clients for no reason.
const RESERVED_FILES: u64 = HEALTH_CONNECTION_COUNT_MAX as u64 + 32;
/// Minimum for the store. Too low: it opens and closes files all the time. Too high: the
/// node serves fewer clients where the limit is low.
const STORE_MIN: u64 = 96;
/// Minimum for connections; with fewer, the node would be useless.
const CONNECTIONS_MIN: u64 = 16;

/// File descriptors by purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileLimits {
    pub(crate) store: usize,
    pub(crate) connection_count_max: usize,
    pub(crate) database: usize,
    pub(crate) database_connection_count_max: usize,
}

impl FileLimits {
    /// Raises the limit as far as the system allows, and distributes it. RPC gets at most
    /// `connection_count_max` connections; the SQL database as many as it needs, or none.
    pub(crate) fn allocate(
        connection_count_max: usize,
        database_connections: Option<usize>,
    ) -> Result<Self, NodeError> {
        Self::distribute(raise_limit(), connection_count_max, database_connections)
    }

    fn distribute(limit: u64, wanted: usize, sql: Option<usize>) -> Result<Self, NodeError> {
        let count = if sql.is_some() { 2 } else { 1 };
        let least = RESERVED_FILES + count * (STORE_MIN + CONNECTIONS_MIN);
        if limit < least {
            return Err(NodeError::FileLimitTooLow { limit, least });
        }
        let connections = limit - RESERVED_FILES - count * STORE_MIN;
        let connections = usize::try_from(connections).unwrap_or(usize::MAX);
        let sql_connections = sql.map_or(0, |sql| sql.min(connections / 2));
        let rpc_connections = wanted.min(connections - sql_connections);
        let stores = limit - RESERVED_FILES - (rpc_connections + sql_connections) as u64;
        let store = usize::try_from(stores / count).unwrap_or(usize::MAX);
        Ok(Self {
            store,
            connection_count_max: rpc_connections,
            database: if sql.is_some() { store } else { 0 },
            database_connection_count_max: sql_connections,
        })
    }
}

/// Raises the soft limit to the hard limit, and returns the result.
fn raise_limit() -> u64 {
    const NO_LIMIT: u64 = u64::MAX;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => maximum.unwrap_or(NO_LIMIT),
        // Some systems allow less than the hard limit; then the limit is unchanged.
        Err(_) => current.unwrap_or(NO_LIMIT),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pyralog_terminal::CommandError as _;

    /// Minimum that a node without a database needs to start.
    const FILE_LIMIT_MIN: u64 = RESERVED_FILES + STORE_MIN + CONNECTIONS_MIN;

    fn total(files: FileLimits) -> u64 {
        let connections = files.connection_count_max + files.database_connection_count_max;
        RESERVED_FILES + (files.store + files.database + connections) as u64
    }

    #[test]
    fn connections_get_their_maximum_if_there_are_enough_files() {
        let files = FileLimits::distribute(524_288, 900, None).unwrap();
        assert_eq!(files.connection_count_max, 900);
        assert_eq!(total(files), 524_288);
    }

    #[test]
    fn store_gets_its_share_before_connections() {
        for limit in FILE_LIMIT_MIN..2_000 {
            let files = FileLimits::distribute(limit, 900, None).unwrap();
            assert!(files.store as u64 >= STORE_MIN, "{files:?}");
            assert!(files.connection_count_max >= 16, "{files:?}");
            assert_eq!(total(files), limit);
        }
    }

    #[test]
    fn database_gets_as_many_files_as_the_store() {
        let least = FILE_LIMIT_MIN + STORE_MIN + CONNECTIONS_MIN;
        for limit in least..5_000 {
            let files = FileLimits::distribute(limit, 900, Some(1_000)).unwrap();
            assert_eq!(files.database, files.store);
            assert!(files.store as u64 >= STORE_MIN, "{files:?}");
            assert!(files.connection_count_max >= 16, "{files:?}");
            assert!(files.database_connection_count_max >= 16, "{files:?}");
            assert!(
                total(files) <= limit && total(files) + 2 > limit,
                "{files:?}"
            );
        }
        assert!(FileLimits::distribute(least - 1, 900, Some(1_000)).is_err());
    }

    #[test]
    fn without_a_limit_store_and_connections_get_their_maximum() {
        let files = FileLimits::distribute(u64::MAX, 60_000, None).unwrap();
        assert_eq!(files.connection_count_max, 60_000);
        assert_eq!(total(files), u64::MAX);
    }

    #[test]
    fn too_low_limit_is_an_error_with_a_remedy() {
        let error = FileLimits::distribute(FILE_LIMIT_MIN - 1, 1, None).unwrap_err();
        let text = error.to_string();
        assert!(text.contains("ulimit -n"), "{text}");
        assert_eq!(error.exit_code(), pyralog_io::exit::Exit::Config);
    }
}
