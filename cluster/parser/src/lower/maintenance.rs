//! `VACUUM`, `ANALYZE`, `REINDEX`, `CLUSTER` and `CHECKPOINT`. Their options are checked, and not kept.

use std::collections::BTreeMap;

use pg_raw_parse::Node as Raw;
use pg_raw_parse::nodes::{self, ReindexObjectType};
use pyralog_types::{SqlError, SqlState};

use super::option::{option_name, refuse};
use super::{Lowerer, name, names};
use crate::ast::{Maintenance, ReindexTarget, VacuumTarget};

/// Largest value of `PARALLEL`, as in PostgreSQL.
const WORKER_COUNT_MAX: u16 = 1_024;

impl Lowerer<'_> {
    /// Lowers a maintenance statement; `None` for others.
    pub(super) fn maintenance(&self, raw: Raw<'_>) -> Result<Option<Maintenance>, SqlError> {
        Ok(Some(match raw {
            Raw::VacuumStmt(vacuum) => self.vacuum(vacuum)?,
            Raw::ReindexStmt(reindex) => self.reindex(reindex)?,
            Raw::ClusterStmt(cluster) => {
                for option in cluster.params() {
                    self.known_switch("CLUSTER", option, &["verbose"])?;
                }
                match (cluster.relation(), cluster.indexname()) {
                    (None, _) => Maintenance::ClusterAll,
                    (_, None) => {
                        return Err(SqlError::unsupported("CLUSTER of a table without USING"));
                    }
                    (table, index) => Maintenance::Cluster(self.relation(table)?, name(index)?),
                }
            }
            Raw::CheckPointStmt(_) => Maintenance::Checkpoint,
            _ => return Ok(None),
        }))
    }

    /// Returns the value of a Boolean option, which must have one of the known names.
    fn known_switch(
        &self,
        command: &str,
        option: &nodes::DefElem,
        known: &[&str],
    ) -> Result<bool, SqlError> {
        if known.contains(&option_name(option)) {
            return self.is_on(option);
        }
        let message = format!("unrecognized {command} option \"{}\"", option_name(option));
        Err(self.error(SqlState::SYNTAX_ERROR, message, option.location))
    }

    fn vacuum(&self, vacuum: &nodes::VacuumStmt) -> Result<Maintenance, SqlError> {
        const SWITCHES: [&str; 9] = [
            "analyze",
            "disable_page_skipping",
            "freeze",
            "full",
            "index_cleanup",
            "process_toast",
            "skip_locked",
            "truncate",
            "verbose",
        ];
        let targets = vacuum.rels().iter().map(|target| {
            Ok(VacuumTarget {
                table: self.relation(target.relation())?,
                columns: names(target.va_cols())?,
            })
        });
        let targets = targets.collect::<Result<Vec<_>, SqlError>>()?;
        if !vacuum.is_vacuumcmd {
            for option in vacuum.options() {
                self.known_switch("ANALYZE", option, &["skip_locked", "verbose"])?;
            }
            return Ok(Maintenance::Analyze(targets));
        }
        let mut switches = BTreeMap::from([("process_toast", true)]);
        for option in vacuum.options() {
            let value = self.optional_text(option.arg())?.unwrap_or_default();
            let is_on = match (option_name(option), value.parse()) {
                ("index_cleanup", _) if value.eq_ignore_ascii_case("auto") => true,
                ("parallel", Ok(count @ 0..=WORKER_COUNT_MAX)) => count > 0,
                ("parallel", _) => {
                    let message = format!(
                        "parallel option requires a value between 0 and {WORKER_COUNT_MAX}"
                    );
                    return Err(self.error(SqlState::SYNTAX_ERROR, message, option.location));
                }
                _ => self.known_switch("VACUUM", option, &SWITCHES)?,
            };
            switches.insert(option_name(option), is_on);
        }
        let has = |name: &str| switches.get(name) == Some(&true);
        let has_columns = targets.iter().any(|target| !target.columns.is_empty());
        refuse(&[
            (has("full") && has("parallel"), "VACUUM FULL with PARALLEL"),
            (
                has("full") && has("disable_page_skipping"),
                "VACUUM FULL with DISABLE_PAGE_SKIPPING",
            ),
            (
                has("full") && !has("process_toast"),
                "VACUUM FULL without PROCESS_TOAST",
            ),
            (
                has_columns && !has("analyze"),
                "a column list without ANALYZE",
            ),
        ])?;
        Ok(Maintenance::Vacuum(targets))
    }

    fn reindex(&self, reindex: &nodes::ReindexStmt) -> Result<Maintenance, SqlError> {
        let mut is_concurrent = false;
        for option in reindex.params() {
            refuse(&[(
                option_name(option) == "tablespace",
                "REINDEX with TABLESPACE",
            )])?;
            let is_on = self.known_switch("REINDEX", option, &["concurrently", "verbose"])?;
            if option_name(option) == "concurrently" {
                is_concurrent = is_on;
            }
        }
        let target = match reindex.kind {
            ReindexObjectType::REINDEX_OBJECT_INDEX => {
                ReindexTarget::Index(self.relation(reindex.relation())?)
            }
            ReindexObjectType::REINDEX_OBJECT_TABLE => {
                ReindexTarget::Table(self.relation(reindex.relation())?)
            }
            _ if reindex.name().is_none() => {
                return Err(SqlError::new(
                    SqlState::SYNTAX_ERROR,
                    "REINDEX requires the name of the database",
                ));
            }
            ReindexObjectType::REINDEX_OBJECT_SCHEMA => {
                ReindexTarget::Schema(name(reindex.name())?)
            }
            ReindexObjectType::REINDEX_OBJECT_DATABASE => {
                ReindexTarget::Database(name(reindex.name())?)
            }
            _ if is_concurrent => return Err(SqlError::unsupported("REINDEX SYSTEM CONCURRENTLY")),
            _ => ReindexTarget::System(name(reindex.name())?),
        };
        Ok(Maintenance::Reindex {
            target,
            is_concurrent,
        })
    }
}
