//! Options and statements that tune PostgreSQL's storage or planner, and change no result.

use pyralog_types::{Name, ObjectName};

/// Tuning option of a table or index.
#[derive(Clone, Debug)]
pub enum Tuning {
    /// `WITH (…)` or `SET (…)`. Those of a view are not tuning options.
    Parameters(Vec<StorageParameter>),
    /// `RESET (…)`
    ResetParameters(Vec<StorageParameter>),
    Tablespace(Name),
    /// Access method of a table.
    AccessMethod(Name),
    Unlogged,
    /// `CLUSTER ON`, or `SET WITHOUT CLUSTER` without an index.
    ClusterOn(Option<Name>),
    /// `REPLICA IDENTITY FULL`
    FullReplicaIdentity,
}

/// Tuning option of a column.
#[derive(Clone, Debug)]
pub enum ColumnTuning {
    /// `SET (…)`
    Parameters(Vec<StorageParameter>),
    /// `RESET (…)`
    ResetParameters(Vec<StorageParameter>),
    Statistics(i64),
    Storage(Name),
    Compression(Name),
}

/// `namespace.name = value`
#[derive(Clone, Debug)]
pub struct StorageParameter {
    pub namespace: Option<Name>,
    pub name: Name,
    pub value: Option<String>,
}

/// Statement that maintains storage or statistics.
#[derive(Clone, Debug)]
pub enum Maintenance {
    Vacuum(Vec<VacuumTarget>),
    Analyze(Vec<VacuumTarget>),
    Reindex {
        target: ReindexTarget,
        is_concurrent: bool,
    },
    /// `CLUSTER table USING index`
    Cluster(ObjectName, Name),
    /// `CLUSTER` without a table.
    ClusterAll,
    Checkpoint,
}

/// Table of `VACUUM` or `ANALYZE`.
#[derive(Clone, Debug)]
pub struct VacuumTarget {
    pub table: ObjectName,
    pub columns: Vec<Name>,
}

/// Object of `REINDEX`.
#[derive(Clone, Debug)]
pub enum ReindexTarget {
    Index(ObjectName),
    Table(ObjectName),
    Schema(Name),
    Database(Name),
    System(Name),
}

impl Maintenance {
    /// Returns the tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Vacuum(_) => "VACUUM",
            Self::Analyze(_) => "ANALYZE",
            Self::Reindex { .. } => "REINDEX",
            Self::Cluster(..) | Self::ClusterAll => "CLUSTER",
            Self::Checkpoint => "CHECKPOINT",
        }
    }
}
