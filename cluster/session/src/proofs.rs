//! The SQL functions `prove`, `anchor`, `tree_head` and `backup`.

use std::path::Path;

use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_pyramid::{LatestBits, ProofScope, ProveError};
use pyralog_records::{Schema, TreeHeadUpdate};
use pyralog_sql::catalog::{ObjectId, Privileges, Relation};
use pyralog_sql::{Required, Route, Session as _};
use pyralog_types::{Datum, SqlError, SqlState};
use tokio::task::block_in_place;

use crate::anchoring::anchored_count;
use crate::context::Context;
use crate::database::read_error;
use crate::leader::{Operation, Output, unexpected_response, wait_blocking};

impl Context<'_> {
    /// Checks that the current role may spend the fee of an anchor.
    fn check_anchor_privilege(&self) -> Result<(), SqlError> {
        if self
            .catalog
            .has_privileges_of(self.role(), ObjectId::CHECKPOINT)
        {
            return Ok(());
        }
        let message = "must be superuser or have privileges of pg_checkpoint to anchor records";
        let hint = "Each anchor costs a fee. The server also anchors new records regularly.";
        Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).with_hint(hint))
    }

    /// Anchors all committed records, and returns the number of anchored ones.
    pub(crate) fn anchor(&self) -> Result<Datum, SqlError> {
        self.check_anchor_privilege()?;
        self.call_leader(Operation::Anchor)?;
        wait_blocking(self.client.leader.wait_for_read())?;
        anchored_count(&self.client.database.record_log().map_err(read_error)?)
    }

    /// Commits to the latest records of all rows, and proves that `record` is one of them; `None` if it
    /// is not.
    fn prove_latest(&self, record: LeafIndex) -> Result<Option<LatestBits>, SqlError> {
        while let Output::IsComplete(false) = self.call_leader(Operation::ScanLatestRecords)? {
            self.check_canceled()?;
        }
        match self.call_leader(Operation::ProveLatestRecord(record))? {
            Output::Latest(bits) => Ok(bits.map(|bits| *bits)),
            _ => Err(unexpected_response()),
        }
    }

    /// Copies the rows to a new directory of the server, and returns the number of records:
    /// `backup(directory)`.
    pub(crate) fn back_up(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let Some(Datum::Text(dir)) = arguments.first() else {
            return Ok(Datum::Null);
        };
        if !self.catalog.is_superuser(self.role()) {
            let message = "must be superuser to copy the database";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        let dir = Path::new(&**dir);
        if !dir.is_absolute() {
            let message = "the directory must be an absolute path on the server";
            return Err(SqlError::parameter(message));
        }
        let count = block_in_place(|| self.client.database.back_up(dir))?;
        Ok(Datum::Int8(count.get().cast_signed()))
    }

    /// Returns the signed tree head of the record log, with consistency proofs from two earlier sizes:
    /// `tree_head(size, size)`.
    pub(crate) fn tree_head(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let [Datum::Int8(first), Datum::Int8(second)] = arguments else {
            return Ok(Datum::Null);
        };
        let log = self.client.database.record_log().map_err(read_error)?;
        let signed = self.client.database.sign(&log)?.ok_or_else(|| {
            let message = "the database is not anchored yet";
            let hint = "SELECT anchor() anchors all records now.";
            SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message).with_hint(hint)
        })?;
        let read = |count: i64| {
            let count = u64::try_from(count).unwrap_or_default();
            log.extension(LeafCount::new(count)).map_err(read_error)
        };
        let update = TreeHeadUpdate {
            signed,
            extensions: [read(*first)?, read(*second)?],
        };
        Ok(Datum::Bytea(update.encode().into()))
    }

    /// Creates a proof file: `prove(record, columns, with_history, is_current)`.
    pub(crate) fn prove(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let Some(Datum::Int8(record)) = arguments.first() else {
            return Ok(Datum::Null);
        };
        let log = self.client.database.record_log().map_err(read_error)?;
        let index = u64::try_from(*record).ok().map(LeafIndex::new);
        let index = index.filter(|index| index.get() < log.version().get());
        let index = index.ok_or_else(|| {
            let message = format!("record {record} does not exist");
            SqlError::parameter(message).with_hint(RECORD_HINT)
        })?;
        let schema = log.record_schema(index).map_err(prove_error)?;
        let table = ObjectId::new(schema.table_id);
        self.catalog.authorize(
            self.role(),
            table,
            Required::All(Privileges::SELECT),
            Route::Direct,
        )?;
        let shown = match arguments.get(1) {
            Some(Datum::Array(names)) => {
                let names = names.elements().iter().map(ToString::to_string);
                let positions = names.map(|name| self.column_position(schema, &name));
                Some(positions.collect::<Result<Vec<usize>, _>>()?)
            }
            _ => None,
        };
        let is_shown = |column| shown.as_ref().is_none_or(|shown| shown.contains(&column));
        let scope = match arguments.get(2) {
            Some(Datum::Bool(true)) => ProofScope::History,
            _ => ProofScope::Version,
        };
        let proof = if arguments.get(3) == Some(&Datum::Bool(true)) {
            self.check_anchor_privilege()?;
            let bits = self.prove_latest(index)?;
            let bits = bits.ok_or_else(|| prove_error(ProveError::NotLatest(index)))?;
            self.anchor()?;
            let log = self.client.database.record_log().map_err(read_error)?;
            block_in_place(|| log.prove_current_row(index, scope, is_shown, bits))
        } else {
            block_in_place(|| log.prove_row(index, scope, is_shown))
        };
        Ok(Datum::Bytea(proof.map_err(prove_error)?.encode().into()))
    }
}

impl Context<'_> {
    /// Finds a column by its current name, or by that in the schema of the record. Columns keep their
    /// positions.
    fn column_position(&self, schema: &Schema, name: &str) -> Result<usize, SqlError> {
        let table = match self.catalog.relation(ObjectId::new(schema.table_id)) {
            Some(Relation::Table(table)) => table.find_column(name),
            _ => None,
        };
        if let Some((position, _)) = table {
            return Ok(position.to_index());
        }
        let columns = schema.fields.iter().flat_map(|field| field.columns.iter());
        let mut names = columns.map(|column| column.name.as_str());
        names.position(|own| own == name).ok_or_else(|| {
            let table = schema.table.as_str();
            let message = format!("column \"{name}\" of table \"{table}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })
    }
}

const RECORD_HINT: &str = "The column _record of history('…') has the records of a table.";

fn prove_error(error: ProveError) -> SqlError {
    match error {
        ProveError::NotAnchored { .. } => {
            let hint = "SELECT anchor() anchors all records now.";
            SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, error.to_string()).with_hint(hint)
        }
        ProveError::Changed(_) => {
            let hint = "Stop the server, and run `pyralog audit`.";
            SqlError::new(SqlState::DATA_CORRUPTED, error.to_string()).with_hint(hint)
        }
        ProveError::NotRetained(_) => SqlError::new(SqlState::SNAPSHOT_TOO_OLD, error.to_string()),
        ProveError::NotLatest(_) => SqlError::parameter(error.to_string())
            .with_hint("Its row was changed or deleted. Prove the latest record of the row."),
        ProveError::TooLong => {
            let hint = "Prove single versions, or fewer columns.";
            SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string()).with_hint(hint)
        }
        ProveError::Snapshot(error) => read_error(error),
    }
}
