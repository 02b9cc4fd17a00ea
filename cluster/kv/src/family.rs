//! Column families.

use std::fmt;

/// Column family: one sorted map on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Family {
    name: &'static str,
    access: AccessPattern,
    pub(crate) has_small_memtables: bool,
}

/// Access pattern of a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessPattern {
    /// Random reads of single rows.
    PointReads,
    /// Range scans over small rows.
    RangeScans,
    /// Large rows, one per height.
    LargeRows,
}

impl Family {
    /// Family of the [metadata](crate::DatabaseMetadata) of each database.
    pub const META: Self = Self::new("meta", AccessPattern::RangeScans);

    /// Declares a family.
    pub const fn new(name: &'static str, access: AccessPattern) -> Self {
        Self {
            name,
            access,
            has_small_memtables: false,
        }
    }

    /// Selects small memtables: inserts are cheaper and flushes shorter, but reads search more files.
    #[must_use]
    pub const fn with_small_memtables(self) -> Self {
        Self {
            has_small_memtables: true,
            ..self
        }
    }

    /// Returns the name on disk.
    pub const fn name(self) -> &'static str {
        self.name
    }

    pub(crate) const fn access(self) -> AccessPattern {
        self.access
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
