//! Stored form of definitions.
//!
//! The first byte says what a definition is, and in which version of the format. A new version of a
//! format is a new variant, so old rows stay readable.

mod past;
mod role;

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::{
    ColumnOrder, ColumnType, Datum, ElementType, EnumLabel, EnumType, SqlError, SqlState, Text,
    decode_cell, encode_cell,
};

pub(crate) use self::past::{PastColumn, PastTable};
use self::role::{StoredAccess, StoredRole};
use crate::catalog::{
    Catalog, Column, ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, Generation,
    Index, IndexColumn, IndexTerm, Name, ObjectId, ReferentialAction, Relation, RowKey, SearchPath,
    Sequence, SqlSchema, Table, UserType, View, ViewOptions,
};
use crate::sql_type::{NamedType, SqlType, parse_type_name};

/// Definition of an object.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) enum StoredDefinition {
    /// The schema `public`, which a new database has, was dropped.
    Dropped,
    /// Id of the next object.
    NextId(u32),
    Schema(String),
    Enum(StoredEnum),
    Table(StoredTable),
    View(StoredView),
    Sequence(StoredSequence),
    Comment(String),
    Role(StoredRole),
    Access(StoredAccess),
    /// Role whose members can read a private column.
    Readers(u32),
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct StoredEnum {
    array_id: u32,
    schema: u32,
    name: String,
    /// Texts with their positions.
    labels: Vec<(String, u32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct StoredTable {
    schema: u32,
    name: String,
    version: u32,
    columns: Vec<StoredColumn>,
    /// Columns of the keys of the rows; `None` if the keys are hidden.
    key: Option<Vec<u16>>,
    indexes: Vec<StoredIndex>,
    constraints: Vec<StoredConstraint>,
}

/// Type of a column: the SQL name of a built-in one, or the id of an enum type.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
enum StoredType {
    BuiltIn(String),
    Enum { id: u32, is_array: bool },
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredColumn {
    name: String,
    column_type: StoredType,
    is_nullable: bool,
    default: Option<String>,
    generation: Option<StoredGeneration>,
    /// Cell of the value in older rows.
    missing: Option<Vec<u8>>,
    is_dropped: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
enum StoredGeneration {
    Stored(String),
    Identity { sequence: u32, is_always: bool },
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredIndex {
    id: u32,
    name: String,
    columns: Vec<StoredIndexColumn>,
    is_unique: bool,
    has_distinct_nulls: bool,
    predicate: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredIndexColumn {
    term: StoredTerm,
    is_descending: bool,
    has_nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
enum StoredTerm {
    Column(u16),
    Expression(String, StoredType),
    /// Column of `INCLUDE`.
    Included(u16),
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredConstraint {
    id: u32,
    name: String,
    rule: StoredRule,
    /// 0 not deferrable, 1 initially immediate, 2 initially deferred.
    deferral: u8,
    is_validated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
enum StoredRule {
    PrimaryKey {
        columns: Vec<u16>,
        index: Option<u32>,
    },
    Unique {
        columns: Vec<u16>,
        index: u32,
    },
    Check(String),
    ForeignKey {
        columns: Vec<u16>,
        referenced_table: u32,
        referenced_columns: Vec<u16>,
        on_delete: u8,
        on_update: u8,
        is_full_match: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct StoredView {
    schema: u32,
    name: String,
    columns: Vec<String>,
    query: String,
    search_path: Vec<String>,
    options: ViewOptions,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct StoredSequence {
    schema: u32,
    name: String,
    data_type: StoredType,
    start: i64,
    increment: i64,
    min: i64,
    max: i64,
    cache: i64,
    is_cyclic: bool,
    owner: Option<(u32, u16)>,
}

/// Numbers of the referential actions.
const ACTIONS: [ReferentialAction; 5] = [
    ReferentialAction::NoAction,
    ReferentialAction::Restrict,
    ReferentialAction::Cascade,
    ReferentialAction::SetNull,
    ReferentialAction::SetDefault,
];
const DEFERRALS: [Deferral; 3] = [
    Deferral::NotDeferrable,
    Deferral::InitiallyImmediate,
    Deferral::InitiallyDeferred,
];

fn number_of<T: PartialEq>(items: &[T], item: &T) -> u8 {
    let found = items.iter().position(|other| other == item);
    u8::try_from(found.unwrap_or_default()).unwrap_or_default()
}

fn item_at<T: Copy>(items: &[T], number: u8) -> Result<T, SqlError> {
    items.get(usize::from(number)).copied().ok_or_else(corrupt)
}

pub(super) fn corrupt() -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, "a stored definition is invalid")
}

fn to_numbers(columns: &[ColumnPosition]) -> Vec<u16> {
    columns.iter().map(|column| column.get()).collect()
}

fn to_positions(numbers: &[u16]) -> Vec<ColumnPosition> {
    numbers.iter().copied().map(ColumnPosition::new).collect()
}

fn name(text: &str) -> Result<Name, SqlError> {
    Name::new(text).map_err(|_| corrupt())
}

fn store_type(column_type: &ColumnType, catalog: &Catalog) -> StoredType {
    let (element, is_array) = match column_type {
        ColumnType::Array(element) => (&**element, true),
        other => (other, false),
    };
    let id = match element {
        ColumnType::Enum(_) => catalog.type_id(&SqlType::from(element)),
        _ => None,
    };
    match id {
        Some(id) => StoredType::Enum {
            id: id.get(),
            is_array,
        },
        None => StoredType::BuiltIn(column_type.to_string()),
    }
}

fn load_type(stored: &StoredType, catalog: &Catalog) -> Result<ColumnType, SqlError> {
    match stored {
        StoredType::BuiltIn(name) => match parse_type_name(name)? {
            NamedType::Known(known, modifier) => modifier.to_column_type(&known),
            NamedType::User(..) => None,
        }
        .ok_or_else(corrupt),
        StoredType::Enum { id, is_array } => {
            let found = catalog.user_type(ObjectId::new(*id)).ok_or_else(corrupt)?;
            let found = ColumnType::Enum(Arc::clone(&found.definition));
            match is_array {
                false => Ok(found),
                true => ElementType::new(found)
                    .map(ColumnType::Array)
                    .ok_or_else(corrupt),
            }
        }
    }
}

impl StoredDefinition {
    pub(super) fn of_type(user_type: &UserType) -> Self {
        let labels = user_type.definition.labels().iter();
        let labels = labels.map(|label| (label.text().to_owned(), label.position()));
        Self::Enum(StoredEnum {
            array_id: user_type.array_id.get(),
            schema: user_type.schema.get(),
            name: user_type.name.to_string(),
            labels: labels.collect(),
        })
    }

    pub(super) fn of_relation(relation: &Relation, catalog: &Catalog) -> Self {
        match relation {
            Relation::Table(table) => Self::Table(StoredTable::of(table, catalog)),
            Relation::View(view) => Self::View(StoredView {
                schema: view.schema.get(),
                name: view.name.to_string(),
                columns: view.columns.iter().map(ToString::to_string).collect(),
                query: view.query.clone(),
                options: view.options.clone(),
                search_path: {
                    let schemas = view.search_path.schemas().iter();
                    schemas.map(ToString::to_string).collect()
                },
            }),
            Relation::Sequence(sequence) => Self::Sequence(StoredSequence {
                schema: sequence.schema.get(),
                name: sequence.name.to_string(),
                data_type: store_type(&sequence.data_type, catalog),
                start: sequence.start,
                increment: sequence.increment,
                min: sequence.min,
                max: sequence.max,
                cache: sequence.cache,
                is_cyclic: sequence.is_cyclic,
                owner: sequence
                    .owner
                    .map(|(table, column)| (table.get(), column.get())),
            }),
        }
    }

    /// Adds an object to a catalogue, which has all objects that it needs.
    pub(super) fn load(self, id: ObjectId, catalog: &mut Catalog) -> Result<(), SqlError> {
        let added = match self {
            Self::Dropped => {
                catalog.remove_schema(id);
                Ok(())
            }
            Self::NextId(next) => {
                catalog.set_next_id(ObjectId::new(next));
                Ok(())
            }
            Self::Schema(text) => catalog.put_schema(SqlSchema {
                id,
                name: name(&text)?,
            }),
            Self::Enum(stored) => catalog.put_type(stored.load(id)?),
            Self::Table(stored) => {
                let table = stored.load(id, catalog)?;
                catalog.put_relation(table.into())
            }
            Self::View(stored) => {
                let columns = stored.columns.iter().map(|column| name(column));
                let schemas = stored.search_path.iter().map(|schema| name(schema));
                let view = View {
                    id,
                    schema: ObjectId::new(stored.schema),
                    name: name(&stored.name)?,
                    columns: columns.collect::<Result<_, _>>()?,
                    query: stored.query,
                    options: stored.options,
                    search_path: SearchPath::new(schemas.collect::<Result<_, _>>()?),
                };
                catalog.put_relation(view.into())
            }
            Self::Sequence(stored) => {
                let sequence = Sequence {
                    id,
                    schema: ObjectId::new(stored.schema),
                    name: name(&stored.name)?,
                    data_type: load_type(&stored.data_type, catalog)?,
                    start: stored.start,
                    increment: stored.increment,
                    min: stored.min,
                    max: stored.max,
                    cache: stored.cache,
                    is_cyclic: stored.is_cyclic,
                    owner: stored
                        .owner
                        .map(|(table, column)| (ObjectId::new(table), ColumnPosition::new(column))),
                };
                catalog.put_relation(sequence.into())
            }
            Self::Role(stored) => {
                catalog.put_role(stored.load(id)?);
                Ok(())
            }
            Self::Access(stored) => {
                catalog.set_access(id, Some(stored.load()));
                Ok(())
            }
            Self::Comment(_) | Self::Readers(_) => return Err(corrupt()),
        };
        added.map_err(|_| corrupt())
    }
}

impl StoredEnum {
    fn load(self, id: ObjectId) -> Result<UserType, SqlError> {
        let text = |text: String| Text::new(text).map_err(|_| corrupt());
        let labels = self.labels.into_iter();
        let labels = labels.map(|(label, position)| Ok(EnumLabel::new(text(label)?, position)));
        let labels = labels.collect::<Result<Vec<_>, SqlError>>()?;
        let name = name(&self.name)?;
        let definition = EnumType::from_labels(name.as_text().clone(), labels);
        Ok(UserType {
            id,
            array_id: ObjectId::new(self.array_id),
            schema: ObjectId::new(self.schema),
            name,
            definition: Arc::new(definition.map_err(|_| corrupt())?.with_id(id.get())),
        })
    }
}

impl StoredTable {
    fn of(table: &Table, catalog: &Catalog) -> Self {
        let columns = table.columns.iter().map(|column| StoredColumn {
            name: column.name.to_string(),
            column_type: store_type(&column.column_type, catalog),
            is_nullable: column.is_nullable,
            default: column.default.clone(),
            generation: column
                .generation
                .as_ref()
                .map(|generation| match generation {
                    Generation::Stored(text) => StoredGeneration::Stored(text.clone()),
                    Generation::Identity {
                        sequence,
                        is_always,
                    } => StoredGeneration::Identity {
                        sequence: sequence.get(),
                        is_always: *is_always,
                    },
                }),
            missing: (!column.missing.is_null()).then(|| {
                let mut cell = Vec::new();
                encode_cell(&column.missing, &mut cell);
                cell
            }),
            is_dropped: column.is_dropped,
        });
        let indexes = table.indexes.iter().map(|index| StoredIndex {
            id: index.id.get(),
            name: index.name.to_string(),
            columns: {
                let columns = index.columns.iter().map(|column| StoredIndexColumn {
                    term: match &column.term {
                        IndexTerm::Column(position) => StoredTerm::Column(position.get()),
                        IndexTerm::Expression(text, column_type) => {
                            let column_type = store_type(column_type, catalog);
                            StoredTerm::Expression(text.clone(), column_type)
                        }
                    },
                    is_descending: column.order.is_descending,
                    has_nulls_first: column.order.has_nulls_first,
                });
                let included = index.included.iter().map(|position| StoredIndexColumn {
                    term: StoredTerm::Included(position.get()),
                    is_descending: false,
                    has_nulls_first: false,
                });
                columns.chain(included).collect()
            },
            is_unique: index.is_unique,
            has_distinct_nulls: index.has_distinct_nulls,
            predicate: index.predicate.clone(),
        });
        let constraints = table.constraints.iter().map(|constraint| StoredConstraint {
            id: constraint.id.get(),
            name: constraint.name.to_string(),
            rule: StoredRule::of(&constraint.kind),
            deferral: number_of(&DEFERRALS, &constraint.deferral),
            is_validated: constraint.is_validated,
        });
        Self {
            schema: table.schema.get(),
            name: table.name.to_string(),
            version: table.version,
            columns: columns.collect(),
            key: match &table.key {
                RowKey::Columns(columns) => Some(to_numbers(columns)),
                RowKey::Hidden => None,
            },
            indexes: indexes.collect(),
            constraints: constraints.collect(),
        }
    }

    fn load(self, id: ObjectId, catalog: &Catalog) -> Result<Table, SqlError> {
        let mut table = Table::new(id, ObjectId::new(self.schema), name(&self.name)?);
        table.version = self.version;
        table.key = match &self.key {
            Some(columns) => RowKey::Columns(to_positions(columns)),
            None => RowKey::Hidden,
        };
        for stored in self.columns {
            let column_type = load_type(&stored.column_type, catalog)?;
            let missing = stored.missing.map(|cell| decode_cell(&column_type, &cell));
            let missing = missing.transpose().map_err(|_| corrupt())?;
            table.columns.push(Column {
                name: name(&stored.name)?,
                column_type,
                is_nullable: stored.is_nullable,
                default: stored.default,
                generation: stored.generation.map(|generation| match generation {
                    StoredGeneration::Stored(text) => Generation::Stored(text),
                    StoredGeneration::Identity {
                        sequence,
                        is_always,
                    } => Generation::Identity {
                        sequence: ObjectId::new(sequence),
                        is_always,
                    },
                }),
                missing: missing.unwrap_or(Datum::Null),
                is_dropped: stored.is_dropped,
            });
        }
        for stored in self.indexes {
            let (mut columns, mut included) = (Vec::new(), Vec::new());
            for column in stored.columns {
                let term = match column.term {
                    StoredTerm::Column(position) => {
                        IndexTerm::Column(ColumnPosition::new(position))
                    }
                    StoredTerm::Expression(text, column_type) => {
                        IndexTerm::Expression(text, load_type(&column_type, catalog)?)
                    }
                    StoredTerm::Included(position) => {
                        included.push(ColumnPosition::new(position));
                        continue;
                    }
                };
                let order = ColumnOrder {
                    is_descending: column.is_descending,
                    has_nulls_first: column.has_nulls_first,
                };
                columns.push(IndexColumn { term, order });
            }
            table.indexes.push(Index {
                id: ObjectId::new(stored.id),
                name: name(&stored.name)?,
                number: stored.id,
                columns,
                included,
                is_unique: stored.is_unique,
                has_distinct_nulls: stored.has_distinct_nulls,
                predicate: stored.predicate,
            });
        }
        for stored in self.constraints {
            table.constraints.push(Constraint {
                id: ObjectId::new(stored.id),
                name: name(&stored.name)?,
                kind: stored.rule.load()?,
                deferral: item_at(&DEFERRALS, stored.deferral)?,
                is_validated: stored.is_validated,
            });
        }
        Ok(table)
    }
}

impl StoredRule {
    fn of(kind: &ConstraintKind) -> Self {
        match kind {
            ConstraintKind::PrimaryKey { columns, index } => Self::PrimaryKey {
                columns: to_numbers(columns),
                index: index.map(ObjectId::get),
            },
            ConstraintKind::Unique { columns, index } => Self::Unique {
                columns: to_numbers(columns),
                index: index.get(),
            },
            ConstraintKind::Check(text) => Self::Check(text.clone()),
            ConstraintKind::ForeignKey(key) => Self::ForeignKey {
                columns: to_numbers(&key.columns),
                referenced_table: key.referenced_table.get(),
                referenced_columns: to_numbers(&key.referenced_columns),
                on_delete: number_of(&ACTIONS, &key.on_delete),
                on_update: number_of(&ACTIONS, &key.on_update),
                is_full_match: key.is_full_match,
            },
        }
    }

    fn load(self) -> Result<ConstraintKind, SqlError> {
        Ok(match self {
            Self::PrimaryKey { columns, index } => ConstraintKind::PrimaryKey {
                columns: to_positions(&columns),
                index: index.map(ObjectId::new),
            },
            Self::Unique { columns, index } => ConstraintKind::Unique {
                columns: to_positions(&columns),
                index: ObjectId::new(index),
            },
            Self::Check(text) => ConstraintKind::Check(text),
            Self::ForeignKey {
                columns,
                referenced_table,
                referenced_columns,
                on_delete,
                on_update,
                is_full_match,
            } => ConstraintKind::ForeignKey(ForeignKey {
                columns: to_positions(&columns),
                referenced_table: ObjectId::new(referenced_table),
                referenced_columns: to_positions(&referenced_columns),
                on_delete: item_at(&ACTIONS, on_delete)?,
                on_update: item_at(&ACTIONS, on_update)?,
                is_full_match,
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Access, Grant, Membership, PasswordVerifier, Privileges, Rights, Role};
    use pyralog_types::Timestamp;

    /// Databases contain these bytes, so they must never change.
    #[test]
    fn stored_definitions_keep_their_bytes() {
        let table = StoredTable {
            schema: 2_200,
            name: "t".into(),
            version: 1,
            columns: vec![StoredColumn {
                name: "a".into(),
                column_type: StoredType::BuiltIn("integer".into()),
                is_nullable: false,
                default: Some("1".into()),
                generation: Some(StoredGeneration::Identity {
                    sequence: 5,
                    is_always: true,
                }),
                missing: Some(vec![1, 0, 0, 0]),
                is_dropped: false,
            }],
            key: Some(vec![0]),
            indexes: vec![StoredIndex {
                id: 6,
                name: "i".into(),
                columns: vec![StoredIndexColumn {
                    term: StoredTerm::Column(0),
                    is_descending: true,
                    has_nulls_first: true,
                }],
                is_unique: true,
                has_distinct_nulls: true,
                predicate: Some("a > 1".into()),
            }],
            constraints: vec![StoredConstraint {
                id: 7,
                name: "c".into(),
                rule: StoredRule::Check("a > 0".into()),
                deferral: 0,
                is_validated: true,
            }],
        };
        let encode =
            |definition: &StoredDefinition| hex::encode(borsh::to_vec(definition).unwrap());
        assert_eq!(encode(&StoredDefinition::Table(table)), TABLE);
        assert_eq!(encode(&StoredDefinition::NextId(1)), "0101000000");
        let comment = StoredDefinition::Comment("x".into());
        assert_eq!(encode(&comment), "070100000078");
        let mut role = Role::new(ObjectId::new(9), Name::new("r").unwrap());
        role.password = Some(PasswordVerifier::new("p"));
        role.valid_until = Timestamp::new(1);
        role.settings.insert("a".into(), "b".into());
        let membership = Membership {
            grantor: ObjectId::SUPERUSER,
            is_admin: true,
        };
        role.memberships.insert(ObjectId::new(8), membership);
        assert_eq!(encode(&StoredDefinition::of_role(&role)), ROLE);
        let mut access = Access::of(ObjectId::SUPERUSER);
        access.grants = Some(vec![Grant {
            grantee: None,
            grantor: ObjectId::SUPERUSER,
            rights: Rights {
                privileges: Privileges::SELECT,
                grantable: Privileges::NONE,
            },
        }]);
        assert_eq!(encode(&StoredDefinition::of_access(&access)), ACCESS);
    }

    const ROLE: &str = concat!(
        "0801000000720200ffffffff01010000007001010000000000000001000000010000006101000000",
        "6201000000080000000a00000001",
    );
    const ACCESS: &str = "090a0000000101000000000a00000002000000";

    const TABLE: &str = concat!(
        "04980800000100000074010000000100000001000000610007000000696e74656765720001010000",
        "00310101050000000101040000000100000000010100000000000100000006000000010000006901",
        "00000000000001010101010500000061203e20310100000007000000010000006302050000006120",
        "3e20300001",
    );
}
