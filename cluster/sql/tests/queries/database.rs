//! Database in memory that runs the schema of a test file.

use std::sync::Arc;

use pyralog_sql::catalog::{
    Catalog, Column, ColumnPosition, Constraint, ConstraintKind, Deferral, Index, IndexColumn,
    IndexTerm, Name, ObjectId, RowKey, SearchPath, Table, UserType, View,
};
use pyralog_sql::query::{
    self, AssignmentTarget, Limits, MemoryStorage, Prepared, ResultColumn, parse,
    prepare_assignment,
};
use pyralog_sql::{Environment, NoSystemRelations, Session};
use pyralog_types::{
    ColumnOrder, ColumnType, Datum, EnumType, SqlError, Text, TimeZone, Timestamp,
};
use sqlparser::ast::{
    ColumnOption, CreateIndex, CreateTable, DataType, Expr, Insert, Statement, TableConstraint,
    TableObject, UserDefinedTypeRepresentation,
};

/// Session with a fixed clock: 2024-05-17 10:20:30.123456 UTC.
pub(crate) struct FixedSession {
    pub(crate) zone: TimeZone,
}

impl Session for FixedSession {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(1_715_941_230_123_456).unwrap()
    }

    fn time_zone(&self) -> &TimeZone {
        &self.zone
    }

    fn setting(&self, name: &str) -> Option<String> {
        match name {
            "server_version_num" => Some("150000".to_owned()),
            "TimeZone" => Some(self.zone.to_string()),
            _ => None,
        }
    }
}

pub(crate) struct Database {
    pub(crate) catalog: Catalog,
    pub(crate) storage: MemoryStorage,
    pub(crate) session: FixedSession,
    search_path: SearchPath,
}

/// Types and rows as PostgreSQL writes them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) types: Vec<String>,
    pub(crate) rows: Vec<Vec<Option<String>>>,
}

fn name(text: &str) -> Name {
    Name::new(&text.to_lowercase()).unwrap()
}

impl Database {
    pub(crate) fn new() -> Self {
        Self {
            catalog: Catalog::new(),
            storage: MemoryStorage::default(),
            session: FixedSession {
                zone: TimeZone::UTC,
            },
            search_path: SearchPath::default(),
        }
    }

    pub(crate) fn environment(&self) -> Environment<'_> {
        Environment {
            catalog: &self.catalog,
            search_path: &self.search_path,
            storage: &self.storage,
            session: &self.session,
            system: &NoSystemRelations,
        }
    }

    /// Runs the statements of a schema.
    pub(crate) fn execute(&mut self, text: &str) {
        for statement in parse(text).unwrap() {
            match statement {
                Statement::CreateTable(table) => self.create_table(&table),
                Statement::CreateIndex(index) => self.create_index(&index),
                Statement::CreateType {
                    name: type_name,
                    representation: Some(UserDefinedTypeRepresentation::Enum { labels }),
                } => {
                    let labels = labels
                        .iter()
                        .map(|label| Text::new(label.value.as_str()).unwrap());
                    let own = name(&type_name.to_string());
                    let definition = EnumType::new(own.as_text().clone(), labels).unwrap();
                    let id = self.catalog.allocate_id();
                    let array_id = self.catalog.allocate_id();
                    let user_type = UserType {
                        id,
                        array_id,
                        schema: ObjectId::PUBLIC_SCHEMA,
                        name: own,
                        definition: Arc::new(definition),
                    };
                    self.catalog.put_type(user_type).unwrap();
                }
                Statement::CreateView(view) => {
                    let prepared = query::prepare_query(&view.query, &[], &self.environment());
                    let columns = prepared.unwrap();
                    let columns = columns.columns().iter().map(|column| name(&column.name));
                    let view = View {
                        id: self.catalog.next_id(),
                        schema: ObjectId::PUBLIC_SCHEMA,
                        name: name(&view.name.to_string()),
                        columns: columns.collect(),
                        query: view.query.to_string(),
                        search_path: SearchPath::default(),
                    };
                    self.catalog.put_relation(view.into()).unwrap();
                }
                Statement::Insert(insert) => self.insert(&insert),
                other => panic!("unexpected statement {other}"),
            }
        }
    }

    fn column_type(&self, data_type: &DataType) -> ColumnType {
        let query = format!("select null::{data_type}");
        let prepared = query::prepare(&query, &[], &self.environment()).unwrap();
        let column = &prepared.columns()[0];
        column.modifier.to_column_type(&column.sql_type).unwrap()
    }

    fn create_table(&mut self, definition: &CreateTable) {
        let id = self.catalog.allocate_id();
        let own = name(&definition.name.to_string());
        let mut table = Table::new(id, ObjectId::PUBLIC_SCHEMA, own);
        let mut key = Vec::new();
        for (position, column) in (0..).zip(&definition.columns) {
            let column_type = self.column_type(&column.data_type);
            table
                .columns
                .push(Column::new(name(&column.name.value), column_type));
            let is_key = |option: &ColumnOption| matches!(option, ColumnOption::PrimaryKey(_));
            if column.options.iter().any(|option| is_key(&option.option)) {
                key.push(ColumnPosition::new(position));
            }
        }
        for constraint in &definition.constraints {
            if let TableConstraint::PrimaryKey(constraint) = constraint {
                let columns = constraint.columns.iter();
                key.extend(columns.map(|column| {
                    let column = name(&column.column.expr.to_string());
                    table.find_column(&column).unwrap().0
                }));
            }
        }
        if !key.is_empty() {
            table.key = RowKey::Columns(key.clone());
            table.constraints.push(Constraint {
                id: self.catalog.allocate_id(),
                name: name(&format!("{}_pkey", table.name)),
                kind: ConstraintKind::PrimaryKey {
                    columns: key,
                    index: None,
                },
                deferral: Deferral::NotDeferrable,
                is_validated: true,
            });
        }
        self.catalog.put_relation(table.into()).unwrap();
    }

    fn create_index(&mut self, definition: &CreateIndex) {
        let own = name(&definition.table_name.to_string());
        let relation = self
            .catalog
            .relation_id_in(ObjectId::PUBLIC_SCHEMA, &own)
            .unwrap();
        let mut table = (**self.catalog.table(relation).unwrap()).clone();
        let columns = definition.columns.iter().map(|column| {
            let options = &column.column.options;
            let is_descending = options.asc == Some(false);
            let Expr::Identifier(ident) = &column.column.expr else {
                panic!("an index on an expression");
            };
            IndexColumn {
                term: IndexTerm::Column(table.find_column(&ident.value).unwrap().0),
                order: ColumnOrder {
                    is_descending,
                    has_nulls_first: options.nulls_first.unwrap_or(is_descending),
                },
            }
        });
        let index = Index {
            id: self.catalog.allocate_id(),
            name: name(&definition.name.as_ref().unwrap().to_string()),
            number: u32::try_from(table.indexes.len()).unwrap() + 1,
            columns: columns.collect(),
            is_unique: definition.unique,
            has_distinct_nulls: true,
            predicate: None,
        };
        table.indexes.push(index);
        self.catalog.put_relation(table.into()).unwrap();
    }

    fn insert(&mut self, insert: &Insert) {
        let TableObject::TableName(target) = &insert.table else {
            panic!("an INSERT into something else");
        };
        let own = name(&target.to_string());
        let id = self
            .catalog
            .relation_id_in(ObjectId::PUBLIC_SCHEMA, &own)
            .unwrap();
        let table = Arc::clone(self.catalog.table(id).unwrap());
        let targets = table
            .columns
            .iter()
            .map(|column| Some(AssignmentTarget::from(column)));
        let targets: Vec<_> = targets.collect();
        let query = insert.source.as_ref().unwrap();
        let prepared = prepare_assignment(query, &targets, &[], &self.environment()).unwrap();
        for row in prepared
            .run(vec![], Limits::default(), &self.environment())
            .unwrap()
        {
            self.storage.insert(&table, &row);
        }
    }

    /// Prepares and runs a query.
    pub(crate) fn query(&self, text: &str) -> Result<Answer, SqlError> {
        let environment = self.environment();
        let prepared = query::prepare(text, &[], &environment)?;
        self.run(&prepared, vec![])
    }

    pub(crate) fn run(
        &self,
        prepared: &Prepared,
        parameters: Vec<Datum>,
    ) -> Result<Answer, SqlError> {
        let environment = self.environment();
        let limits = Limits {
            work_units: 20_000_000,
            ..Limits::default()
        };
        let columns = prepared.columns();
        let mut rows = Vec::new();
        for row in prepared.run(parameters, limits, &environment)? {
            assert_eq!(row.len(), columns.len(), "the plan has other columns");
            let texts = row.iter().zip(columns).map(|(datum, column)| {
                if datum.is_null() {
                    return Ok(None);
                }
                column.text(datum, &environment).map(Some)
            });
            rows.push(texts.collect::<Result<_, _>>()?);
        }
        let types = columns.iter().map(ResultColumn::type_name).collect();
        Ok(Answer { types, rows })
    }
}
