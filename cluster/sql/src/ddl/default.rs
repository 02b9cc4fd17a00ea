//! Defaults that take the next number of a sequence.
//!
//! They are stored as text, with the schema of the sequence unless it is that of the table.

use pyralog_types::{SqlError, SqlState};

use super::change::Change;
use crate::catalog::{Catalog, Column, Name, ObjectId, Relation, SearchPath, Sequence, Table};
use crate::expression::{parse_object_name, quote_identifier};

/// Finds the sequence of a default such as `nextval('orders_id_seq'::regclass)`.
fn find_sequence(default: &str, path: &SearchPath, catalog: &Catalog) -> Option<ObjectId> {
    let literal = default.strip_prefix("nextval('")?;
    let literal = literal.strip_suffix("'::regclass)")?;
    let name = parse_object_name(&literal.replace("''", "'"))?;
    catalog.find_relation_id(&name, path)
}

fn path_of(schema: ObjectId, catalog: &Catalog) -> SearchPath {
    let schema = catalog.schema(schema);
    SearchPath::new(schema.iter().map(|schema| schema.name.clone()).collect())
}

/// Reports whether the default of a column takes its numbers from a sequence.
pub(super) fn uses_sequence(
    column: &Column,
    table: &Table,
    sequence: ObjectId,
    catalog: &Catalog,
) -> bool {
    let Some(default) = &column.default else {
        return false;
    };
    find_sequence(default, &path_of(table.schema, catalog), catalog) == Some(sequence)
}

impl Change<'_> {
    /// Returns the default with the next number of a sequence, for a table in a schema.
    pub(super) fn sequence_default(&self, sequence: &Sequence, schema: ObjectId) -> String {
        let mut name = quote_identifier(&sequence.name);
        if sequence.schema != schema {
            let own = self.catalog.schema(sequence.schema);
            let own = own.map_or_else(Name::public, |own| own.name.clone());
            name = format!("{}.{name}", quote_identifier(&own));
        }
        format!("nextval('{}'::regclass)", name.replace('\'', "''"))
    }

    /// Returns a default of the statement in the form in which a table of a schema has it.
    pub(super) fn place_default(
        &self,
        default: Option<String>,
        schema: ObjectId,
    ) -> Result<Option<String>, SqlError> {
        let path = self.environment().search_path;
        let placed = default.map(|default| self.move_default(default, path, schema));
        placed.transpose()
    }

    /// Returns a default so that it names the same sequence in a table of another schema.
    fn move_default(
        &self,
        default: String,
        path: &SearchPath,
        schema: ObjectId,
    ) -> Result<String, SqlError> {
        let found = find_sequence(&default, path, &self.catalog);
        let found = found.and_then(|id| self.catalog.relation(id));
        let Some(Relation::Sequence(sequence)) = found else {
            return Ok(default);
        };
        if sequence.id.is_temporary() && !schema.is_temporary() {
            let message = format!(
                "cannot use the temporary sequence \"{}\" in a permanent table",
                sequence.name
            );
            return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
        }
        Ok(self.sequence_default(sequence, schema))
    }

    /// Returns the default of a column of another table, for a table in a schema.
    pub(super) fn copy_default(
        &self,
        column: &Column,
        source: &Table,
        schema: ObjectId,
    ) -> Result<Option<String>, SqlError> {
        let path = path_of(source.schema, &self.catalog);
        let default = column.default.clone();
        let moved = default.map(|default| self.move_default(default, &path, schema));
        moved.transpose()
    }
}
