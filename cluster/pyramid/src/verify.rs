//! Verification and audit of all data: every row is read from the disk, its record hashed again, and
//! compared with the record log; the log is compared with its anchors.
//!
//! The log is sorted by record, and the rows by key. So they are compared by the [sum](record_sum::RecordSum) of their
//! hashes. Only if it differs, a second pass looks up each record in the log, to name the rows.

mod found_records;
mod log_check;
mod record_check;
mod record_sum;
mod report;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use pyralog_kv::{KeyBounds, Reader, ScanKind};
use pyralog_records::Anchor;
use pyralog_types::command::TableId;

use self::log_check::CheckedLog;
use self::record_check::{CheckedRows, Comparison};
use self::record_sum::RecordHasher;
pub use self::report::{
    AuditProblem, AuditReport, ErasedRows, LateAnchor, PartitionSummary, VerifyError,
};
use crate::archive::ArchiveState;
use crate::header::{PartitionHeader, PartitionId};
use crate::pyramid::{Pyramid, load_schemas};
use crate::rows::Partitions;
use crate::schemas::Schemas;

/// Maximum number of problems in a report. Too low: a second run is needed after a repair. Too high:
/// the report of a destroyed database is very long.
const PROBLEM_COUNT_MAX: usize = 1_000;

/// Receiver of problems. It can end the verification.
type OnProblem<'p> = dyn FnMut(AuditProblem) -> Result<(), VerifyError> + 'p;

impl Pyramid {
    /// Verifies the checksums of all files, the record of each row, and the record logs. Fails at the
    /// first problem. Commits wait only briefly at the start.
    pub fn verify(&self) -> Result<BTreeMap<PartitionId, PartitionSummary>, VerifyError> {
        let reports = self.check_partitions(&BTreeMap::new(), |partition, problem| {
            let problem = Box::new(problem);
            Err(VerifyError::Problem { partition, problem })
        })?;
        let summaries = reports.into_iter().map(|(id, report)| (id, report.summary));
        Ok(summaries.collect())
    }

    /// Like [`Self::verify`], but finds all problems, and compares the record logs with their verified
    /// anchors, which are sorted by their numbers of records.
    pub fn audit(
        &self,
        anchors: &BTreeMap<PartitionId, Vec<Anchor>>,
    ) -> Result<BTreeMap<PartitionId, AuditReport>, VerifyError> {
        let mut problems: BTreeMap<PartitionId, Vec<AuditProblem>> = BTreeMap::new();
        let mut reports = self.check_partitions(anchors, |partition, problem| {
            let problems = problems.entry(partition).or_default();
            if problems.len() < PROBLEM_COUNT_MAX {
                problems.push(problem);
            }
            Ok(())
        })?;
        for (id, problems) in problems {
            reports.entry(id).or_default().problems = problems;
        }
        Ok(reports)
    }

    fn check_partitions(
        &self,
        anchors: &BTreeMap<PartitionId, Vec<Anchor>>,
        mut on_problem: impl FnMut(PartitionId, AuditProblem) -> Result<(), VerifyError>,
    ) -> Result<BTreeMap<PartitionId, AuditReport>, VerifyError> {
        let database = &self.shared.database;
        let cluster = database.metadata().cluster;
        let hasher = RecordHasher::default();
        let mut check = |reader: &Reader<'_>| {
            let mut reports = BTreeMap::new();
            let mut cursor = reader.scan::<Partitions>(KeyBounds::whole_family(), ScanKind::Cached);
            while let Some((id, header)) =
                cursor.row::<Partitions, _>(|id, header| Ok((id, header)))?
            {
                let partition = PartitionData {
                    reader,
                    id,
                    header: &header,
                    schemas: &load_schemas(reader, cluster, id)?,
                    anchors: anchors.get(&id).map_or(&[], Vec::as_slice),
                    hasher: &hasher,
                    archive: &self.shared.archive,
                };
                let report = partition.check(&mut |problem| on_problem(id, problem))?;
                reports.insert(id, report);
                cursor.next();
            }
            Ok(reports)
        };
        if database.dir().is_none() {
            let (snapshot, _) = database.snapshot()?;
            return check(&snapshot.reader());
        }
        // The error of a comparison is not one of reading, so it is returned inside.
        database.verify_files(|reader| Ok(check(reader)))?
    }
}

/// Everything that the check of a partition reads.
#[derive(Clone, Copy)]
struct PartitionData<'a> {
    reader: &'a Reader<'a>,
    id: PartitionId,
    header: &'a PartitionHeader,
    schemas: &'a Schemas,
    anchors: &'a [Anchor],
    hasher: &'a RecordHasher,
    archive: &'a ArchiveState,
}

impl<'a> PartitionData<'a> {
    fn check(self, on_problem: &mut OnProblem<'_>) -> Result<AuditReport, VerifyError> {
        let log = self.check_log(on_problem)?;
        let (mut rows, mut problems) = self.collect_problems(&log, Comparison::Sum)?;
        if rows.sum != log.sum {
            (rows, problems) = self.collect_problems(&log, Comparison::EachRecord)?;
        }
        for problem in problems {
            on_problem(problem)?;
        }
        Ok(AuditReport {
            summary: rows.summary,
            problems: Vec::new(),
            late_anchors: rows.late_anchors,
            erasures: rows.erasures,
            anchor_count: self.anchors.len() as u64,
            latest_anchor: self.anchors.last().cloned(),
        })
    }

    fn collect_problems(
        self,
        log: &CheckedLog<'_>,
        comparison: Comparison,
    ) -> Result<(CheckedRows<'a>, Vec<AuditProblem>), VerifyError> {
        let mut problems = Vec::new();
        let rows = self.check_rows(log, comparison, &mut |problem| {
            if problems.len() < PROBLEM_COUNT_MAX {
                problems.push(problem);
            }
            Ok(())
        })?;
        Ok((rows, problems))
    }

    /// Names a row by its table and primary key.
    fn row_name(&self, key: &[u8]) -> String {
        let table = key.first_chunk().map(|id| u32::from_be_bytes(*id));
        let schema = table.and_then(|table| self.schemas.latest(TableId::new(table)));
        schema.map_or_else(
            || "a row of an unknown table".to_owned(),
            |schema| {
                let (key, table) = (schema.key.describe(key), schema.schema.table.as_str());
                format!("row {key} of table {table}")
            },
        )
    }
}
