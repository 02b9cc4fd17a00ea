//! Sequences: `CREATE SEQUENCE`, `ALTER SEQUENCE`, and those of serial and identity columns.

use pyralog_parser::ast::{AlterSequence, Choice, SequenceOptions, TableLockMode};
use pyralog_types::{ColumnType, SqlError, SqlState};

use super::change::Change;
use crate::catalog::{ColumnPosition, Generation, Name, ObjectId, ObjectName, Relation, Sequence};

/// Returns the smallest and largest number of a type.
fn range(data_type: &ColumnType) -> (i64, i64) {
    match data_type {
        ColumnType::Int2 => (i16::MIN.into(), i16::MAX.into()),
        ColumnType::Int4 => (i32::MIN.into(), i32::MAX.into()),
        _ => (i64::MIN, i64::MAX),
    }
}

impl Sequence {
    /// Creates a sequence with the defaults of PostgreSQL.
    fn new(id: ObjectId, schema: ObjectId, name: Name, data_type: ColumnType) -> Self {
        let (_, max) = range(&data_type);
        Self {
            id,
            schema,
            name,
            data_type,
            start: 1,
            increment: 1,
            min: 1,
            max,
            cache: 1,
            is_cyclic: false,
            owner: None,
        }
    }

    /// Returns the number after `last`, or the first one.
    pub fn next_value(&self, last: Option<i64>) -> Result<i64, SqlError> {
        let Some(last) = last else {
            return Ok(self.start);
        };
        let next = last.checked_add(self.increment);
        let next = next.filter(|next| (self.min..=self.max).contains(next));
        let is_ascending = self.increment > 0;
        next.or_else(|| {
            self.is_cyclic
                .then_some(if is_ascending { self.min } else { self.max })
        })
        .ok_or_else(|| {
            let (limit, value) = if is_ascending {
                ("maximum", self.max)
            } else {
                ("minimum", self.min)
            };
            let message = format!(
                "nextval: reached {limit} value of sequence \"{}\" ({value})",
                self.name
            );
            SqlError::new(SqlState::SEQUENCE_LIMIT, message)
        })
    }

    /// Changes the type. Limits that are those of the old type follow it.
    pub(super) fn set_type(&mut self, data_type: ColumnType) {
        let ((old_min, old_max), (min, max)) = (range(&self.data_type), range(&data_type));
        if self.min == old_min {
            self.min = min;
        }
        if self.max == old_max {
            self.max = max;
        }
        self.data_type = data_type;
    }

    /// Checks the number from which the sequence continues.
    fn check_current(&self, value: i64) -> Result<(), SqlError> {
        if !(self.min..=self.max).contains(&value) {
            let (comparison, name, limit) = if value < self.min {
                ("less", "MINVALUE", self.min)
            } else {
                ("greater", "MAXVALUE", self.max)
            };
            let message =
                format!("RESTART value ({value}) cannot be {comparison} than {name} ({limit})");
            return Err(SqlError::parameter(message));
        }
        Ok(())
    }

    fn apply(&mut self, options: &SequenceOptions, is_new: bool) -> Result<(), SqlError> {
        if let Some(increment) = options.increment {
            self.increment = increment;
        }
        if self.increment == 0 {
            return Err(SqlError::parameter("INCREMENT must not be zero"));
        }
        let is_ascending = self.increment > 0;
        let (lowest, highest) = range(&self.data_type);
        if is_new || options.min == Some(Choice::Default) {
            self.min = if is_ascending { 1 } else { lowest };
        }
        if is_new || options.max == Some(Choice::Default) {
            self.max = if is_ascending { highest } else { -1 };
        }
        if let Some(Choice::Value(min)) = options.min {
            self.min = min;
        }
        if let Some(Choice::Value(max)) = options.max {
            self.max = max;
        }
        for (name, value) in [("MAXVALUE", self.max), ("MINVALUE", self.min)] {
            if !(lowest..=highest).contains(&value) {
                let message = format!(
                    "{name} ({value}) is out of range for sequence data type {}",
                    self.data_type
                );
                return Err(SqlError::parameter(message));
            }
        }
        if self.min >= self.max {
            let message = format!(
                "MINVALUE ({}) must be less than MAXVALUE ({})",
                self.min, self.max
            );
            return Err(SqlError::parameter(message));
        }
        if is_new {
            self.start = if is_ascending { self.min } else { self.max };
        }
        if let Some(start) = options.start {
            self.start = start;
        }
        if self.start < self.min {
            let message = format!(
                "START value ({}) cannot be less than MINVALUE ({})",
                self.start, self.min
            );
            return Err(SqlError::parameter(message));
        }
        if self.start > self.max {
            let message = format!(
                "START value ({}) cannot be greater than MAXVALUE ({})",
                self.start, self.max
            );
            return Err(SqlError::parameter(message));
        }
        if is_new && matches!(options.restart, Some(Choice::Value(_))) {
            return Err(SqlError::unsupported("RESTART WITH for a new sequence"));
        }
        if let Some(cache) = options.cache {
            if cache <= 0 {
                let message = format!("CACHE ({cache}) must be greater than zero");
                return Err(SqlError::parameter(message));
            }
            self.cache = cache;
        }
        if let Some(is_cyclic) = options.is_cyclic {
            self.is_cyclic = is_cyclic;
        }
        Ok(())
    }
}

impl Change<'_> {
    fn sequence_type(&self, options: &SequenceOptions) -> Result<ColumnType, SqlError> {
        let data_type = options.data_type.as_ref();
        let data_type = data_type.map(|data_type| self.column_type(data_type));
        match data_type.transpose()? {
            None => Ok(ColumnType::Int8),
            Some(known @ (ColumnType::Int2 | ColumnType::Int4 | ColumnType::Int8)) => Ok(known),
            Some(_) => {
                let message = "sequence type must be smallint, integer, or bigint";
                Err(SqlError::parameter(message))
            }
        }
    }

    pub(super) fn create_sequence(
        &mut self,
        name: &ObjectName,
        is_optional: bool,
        options: &SequenceOptions,
    ) -> Result<(), SqlError> {
        let schema = self.target_schema(name)?;
        if self.relation_exists(schema, &name.name, is_optional)? {
            return Ok(());
        }
        let id = self.allocate_id()?;
        let data_type = self.sequence_type(options)?;
        let mut sequence = Sequence::new(id, schema, name.name.clone(), data_type);
        sequence.apply(options, true)?;
        self.set_owner(options, &mut sequence)?;
        self.put_relation(sequence.into())
    }

    /// Creates the sequence of a serial or identity column.
    pub(super) fn create_owned_sequence(
        &mut self,
        schema: ObjectId,
        name: Name,
        data_type: ColumnType,
        options: &SequenceOptions,
        owner: (ObjectId, ColumnPosition),
    ) -> Result<ObjectId, SqlError> {
        let id = self.allocate_id()?;
        let mut sequence = Sequence::new(id, schema, name, data_type);
        sequence.apply(options, true)?;
        sequence.owner = Some(owner);
        self.put_relation(sequence.into())?;
        Ok(id)
    }

    /// Returns the sequences of a table, or of one of its columns.
    pub(super) fn owned_sequences(
        &self,
        table: ObjectId,
        column: Option<ColumnPosition>,
    ) -> Vec<Sequence> {
        let owned = self.catalog.relations().filter_map(|relation| {
            let Relation::Sequence(sequence) = relation else {
                return None;
            };
            let (owner, position) = sequence.owner?;
            (owner == table && column.is_none_or(|column| column == position))
                .then(|| (**sequence).clone())
        });
        owned.collect()
    }

    /// Applies `OWNED BY`.
    fn set_owner(
        &self,
        options: &SequenceOptions,
        sequence: &mut Sequence,
    ) -> Result<(), SqlError> {
        if options.owner.is_some()
            && let Some((table, column)) = sequence.owner
            && matches!(self.table(table)?.columns[column.to_index()].generation, Some(Generation::Identity { sequence: id, .. }) if id == sequence.id)
        {
            let message = "cannot change ownership of identity sequence";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let (name, column) = match &options.owner {
            None => return Ok(()),
            Some(Choice::Default) => {
                sequence.owner = None;
                return Ok(());
            }
            Some(Choice::Value(owner)) => owner,
        };
        let (id, _) = self.require(name)?;
        let Some(table) = self.catalog.table(id).filter(|table| table.id == id) else {
            let message = "sequence cannot be owned by relation";
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        if table.schema != sequence.schema {
            let message = "sequence must be in same schema as table it is linked to";
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
        }
        let position = table.find_column(column).map(|(position, _)| position);
        let position = position.ok_or_else(|| {
            let message = format!(
                "column \"{column}\" of relation \"{}\" does not exist",
                table.name
            );
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        sequence.owner = Some((table.id, position));
        Ok(())
    }

    pub(super) fn alter_sequence(&mut self, alter: &AlterSequence) -> Result<(), SqlError> {
        let Some((_, found)) = self.find(&alter.name) else {
            if alter.is_optional {
                self.notice(format!(
                    "relation \"{}\" does not exist, skipping",
                    alter.name
                ));
                return Ok(());
            }
            return Err(self.missing_relation(&alter.name));
        };
        let Relation::Sequence(sequence) = found else {
            let message = format!("\"{}\" is not a sequence", alter.name.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        self.check_owner(sequence.id)?;
        let mut sequence = (*sequence).clone();
        self.change_sequence(&mut sequence, &alter.options)
    }

    /// Applies the options of `ALTER`.
    pub(super) fn change_sequence(
        &mut self,
        sequence: &mut Sequence,
        options: &SequenceOptions,
    ) -> Result<(), SqlError> {
        if options.data_type.is_some() {
            sequence.set_type(self.sequence_type(options)?);
        }
        let first = sequence.start;
        sequence.apply(options, false)?;
        self.set_owner(options, sequence)?;
        if let Some(restart) = options.restart {
            let value = match restart {
                Choice::Value(value) => value,
                Choice::Default => sequence.start,
            };
            sequence.check_current(value)?;
            let environment = self.environment();
            environment.session.restart_sequence(sequence.id, value)?;
        } else {
            let session = self.environment().session;
            let state = session.sequence_state(sequence.id)?;
            sequence.check_current(state.map_or(first, |(value, _)| value))?;
            // `START` only sets the number for a later `RESTART`.
            if state.is_none() && sequence.start != first {
                session.restart_sequence(sequence.id, first)?;
                // The statement restarts if another session has taken the first number meanwhile.
                self.writes
                    .require_table_lock(sequence.id, TableLockMode::Share);
            }
        }
        self.put_relation(sequence.clone().into())
    }
}
