//! Tables, views, system relations and functions in `FROM`.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName as AstName, TableAlias, TableVersion,
};

use super::from::{Factor, Source, output_columns, rename_columns};
use super::{BoundQuery, Context};
use crate::catalog::{
    Catalog, Name, ObjectId, ObjectName, Privileges, Relation, Sequence, SystemRows, Table, View,
};
use crate::expression::bind::{
    Binder, Clause, Collected, ExpressionBinder, Pending, identifier, unsupported_syntax,
};
use crate::expression::{Expression, TypedExpression, is_reserved};
use crate::position::Locate as _;
use crate::privilege::check_system_relation;
use crate::query::PointInTime;
use crate::query::plan::{FunctionScan, FunctionSource, Plan, Scan, VirtualScan};
use crate::query::scope::{ScopeColumn, ScopeRelation};
use crate::session::{Environment, SystemRelation, VirtualRelation};
use crate::sql_type::{SqlType, TypeModifier};

impl Context<'_> {
    /// Binds a table, view, system relation or `WITH` query.
    #[expect(clippy::too_many_lines, reason = "one part for each kind of relation")]
    pub(super) fn bind_relation(
        &self,
        name: &AstName,
        version: Option<&TableVersion>,
        alias: Option<&TableAlias>,
    ) -> Result<Factor, SqlError> {
        let point = version
            .map(|version| self.bind_point(version))
            .transpose()?;
        let parts: Vec<_> = name
            .0
            .iter()
            .filter_map(|part| part.as_ident())
            .map(identifier)
            .collect();
        let environment = self.binder.environment;
        let last = name.0.last().and_then(|part| part.as_ident());
        let (schema, name) = match parts.as_slice() {
            [name] => (None, name),
            [schema, name] => (Some(schema), name),
            [database, schema, name] if database == environment.session.database_name() => {
                (Some(schema), name)
            }
            _ => return Err(unsupported_syntax("references to other databases")),
        };
        let own_name = |columns, table, schema: Option<&str>| ScopeRelation {
            name: name.as_str().into(),
            schema: schema.map(Into::into),
            columns,
            table,
        };
        let cte = self
            .ctes
            .filter(|_| schema.is_none())
            .and_then(|ctes| ctes.find(name));
        let (mut plan, mut relation) = if let Some((plan, columns)) = cte {
            if version.is_some() {
                let message = format!("WITH query \"{name}\" has no earlier versions");
                let hint = "Put AS OF behind the tables in the query.";
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint));
            }
            let columns = columns
                .iter()
                .enumerate()
                .map(|(index, column)| ScopeColumn {
                    name: Arc::clone(&column.name),
                    value: TypedExpression {
                        expression: Expression::Column(index),
                        sql_type: column.sql_type.clone(),
                        modifier: column.modifier,
                    },
                    source: None,
                    is_system: false,
                });
            (plan, own_name(columns.collect(), None, None))
        } else {
            // The tables of a view are read at the same point, unless they have one of their own.
            let point = point.or_else(|| self.binder.as_of.clone());
            let system_schema = schema.map_or("pg_catalog", String::as_str);
            if let Some(relation) = environment.system.relation(system_schema, name) {
                if point.is_some() {
                    let message = format!("system relation \"{name}\" has no earlier versions");
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                check_system_relation(name, self.binder.role, environment.catalog)?;
                let (plan, columns) = match relation {
                    SystemRelation::Rows(relation) => {
                        let columns = virtual_columns(&relation);
                        let scan = VirtualScan::new(relation);
                        (Plan::VirtualScan(scan.into()), columns)
                    }
                    SystemRelation::View(view) => {
                        let bound = self.bind_view(&view, ObjectId::SUPERUSER, None)?;
                        let columns = output_columns(&bound);
                        (bound.plan, columns)
                    }
                };
                (plan, own_name(columns, None, Some(system_schema)))
            } else {
                if let Some(schema) = schema.filter(|_| !self.binder.is_view) {
                    environment.check_schema(schema)?;
                }
                let found = find_relation(environment, schema.map(String::as_str), name);
                let found = found.map_err(|error| last.and_then(reserved_word).unwrap_or(error))?;
                self.binder.require(found.id(), Privileges::SELECT);
                let schema = environment.catalog.schema(found.schema());
                let schema = schema.map(|schema| schema.name.to_string());
                match found {
                    Relation::Table(table) => {
                        let columns = table_columns(table);
                        (
                            scan_table(table, point, environment.catalog)?,
                            own_name(columns, Some(Arc::clone(table)), schema.as_deref()),
                        )
                    }
                    Relation::View(view) => {
                        let owner = environment.catalog.access(view.id).owner;
                        let bound = self.bind_view(view, owner, point)?;
                        let columns = output_columns(&bound);
                        (bound.plan, own_name(columns, None, schema.as_deref()))
                    }
                    Relation::Sequence(sequence) => {
                        let relation = Arc::new(sequence_rows(sequence));
                        let columns = virtual_columns(&relation);
                        let scan = VirtualScan::new(relation);
                        let relation = own_name(columns, None, schema.as_deref());
                        (Plan::VirtualScan(scan.into()), relation)
                    }
                }
            }
        };
        if let Some(alias) = alias {
            relation.name = identifier(&alias.name).into();
            relation.schema = None;
            rename_columns(&mut relation, alias)?;
            let alias = Some(Arc::clone(&relation.name));
            match &mut plan {
                Plan::Scan(scan) => Arc::make_mut(scan).alias = alias,
                Plan::CteScan(scan) => Arc::make_mut(scan).alias = alias,
                _ => {}
            }
        }
        Ok(Factor::of_relation(plan, relation))
    }

    /// Binds the query of a view in the schemas of its creation. The owner of the view needs the
    /// privileges.
    fn bind_view(
        &self,
        view: &View,
        owner: ObjectId,
        as_of: Option<PointInTime>,
    ) -> Result<BoundQuery, SqlError> {
        self.binder
            .environment
            .session
            .charge_binding(&view.query)?;
        let statements = crate::query::limits::parse(&view.query)?;
        let Some(sqlparser::ast::Statement::Query(query)) = statements.first() else {
            return Err(unsupported_syntax("this view"));
        };
        let environment = Environment {
            search_path: &view.search_path,
            ..*self.binder.environment
        };
        let mut binder = Binder::new(&environment, Vec::new());
        binder.as_of = as_of;
        binder.role = owner;
        binder.is_view = true;
        binder.is_shared_definition =
            environment.catalog.is_shared && view.id >= ObjectId::FIRST_USER;
        binder.next_cte.set(self.binder.next_cte.get());
        binder.depth.set(self.binder.depth.get());
        binder.size.set(self.binder.size.get());
        let context = Context {
            binder: &binder,
            outer: None,
            ctes: None,
        };
        let mut bound = context.bind_query(query)?;
        bound.finish_types(context)?;
        self.binder.next_cte.set(binder.next_cte.get());
        self.binder.size.set(binder.size.get());
        let accesses = binder.accesses.take();
        self.binder.accesses.borrow_mut().extend(accesses);
        if bound.columns.len() != view.columns.len() {
            let message = format!("the columns of view \"{}\" have changed", view.name);
            let hint = "Drop and create the view again.";
            return Err(SqlError::new(SqlState::TABLE_DEFINITION, message).with_hint(hint));
        }
        for (column, name) in bound.columns.iter_mut().zip(&view.columns) {
            column.name = (&**name).into();
        }
        Ok(bound)
    }

    /// Binds functions in `FROM`, whose rows stand side by side.
    pub(super) fn bind_table_functions(
        &self,
        source: &Source,
        calls: Vec<Function>,
        has_ordinality: bool,
        alias: Option<&TableAlias>,
    ) -> Result<Factor, SqlError> {
        if let [call] = calls.as_slice()
            && !has_ordinality
            && let Some(history) = self.bind_history(source, call, alias)?
        {
            return Ok(history);
        }
        let (functions, captures) = self.with_lateral(source, |context| {
            let calls = calls.into_iter();
            calls
                .map(|call| context.bind_table_function(call, alias))
                .collect::<Result<Vec<_>, _>>()
        })?;
        let mut columns = Vec::new();
        let mut sources = Vec::new();
        for (function, fields) in functions {
            sources.push((function, fields.len()));
            columns.extend(fields);
        }
        if has_ordinality {
            columns.push(("ordinality".to_owned(), SqlType::Int8));
        }
        let columns = columns
            .into_iter()
            .enumerate()
            .map(|(index, (name, sql_type))| ScopeColumn {
                name: name.into(),
                value: TypedExpression::new(Expression::Column(index), sql_type),
                source: None,
                is_system: false,
            });
        let columns: Vec<_> = columns.collect();
        let name = alias.map(|alias| identifier(&alias.name));
        let name = name.or_else(|| columns.first().map(|column| column.name.to_string()));
        let mut relation = ScopeRelation {
            name: name.unwrap_or_default().into(),
            schema: None,
            columns,
            table: None,
        };
        if let Some(alias) = alias {
            rename_columns(&mut relation, alias)?;
        }
        let columns = relation.columns.iter();
        let scan = FunctionScan {
            alias: Arc::clone(&relation.name),
            columns: columns.map(|column| Arc::clone(&column.name)).collect(),
            functions: sources,
            has_ordinality,
        };
        Ok(Factor {
            captures,
            ..Factor::of_relation(Plan::FunctionScan(scan.into()), relation)
        })
    }

    fn bind_table_function(
        &self,
        call: Function,
        alias: Option<&TableAlias>,
    ) -> Result<(FunctionSource, Vec<(String, SqlType)>), SqlError> {
        let name = call
            .name
            .0
            .last()
            .and_then(|part| part.as_ident())
            .map(identifier);
        // A single column has the name of the function, or of the alias.
        let name = alias
            .map(|alias| identifier(&alias.name))
            .or(name)
            .unwrap_or_default();
        let scope = self.empty_scope();
        let mut collected = Collected::default();
        let mut binder = ExpressionBinder {
            binder: self.binder,
            scope: &scope,
            clause: Clause::FromFunction,
            collected: &mut collected,
            windows: &[],
        };
        let value = binder.bind(&Expr::Function(call))?;
        let value = binder.known(value)?;
        let columns = match &value.sql_type {
            SqlType::Row(fields) => {
                let fields = fields.iter();
                fields
                    .map(|field| (field.name.to_string(), field.field_type.clone()))
                    .collect()
            }
            SqlType::Record => {
                return Err(unsupported_syntax(
                    "a function with a column definition list",
                ));
            }
            other => vec![(name, other.clone())],
        };
        let function = match (value.expression, collected.sets.len()) {
            (Expression::Pending(Pending::Set(0)), 1) => {
                FunctionSource::Set(collected.sets.remove(0))
            }
            (expression, 0) => FunctionSource::Scalar(expression),
            _ => {
                return Err(unsupported_syntax(
                    "nested functions with several rows in FROM",
                ));
            }
        };
        Ok((function, columns))
    }
}

/// Names of the system columns of a table, which `*` leaves out: the key of the row, its version,
/// the id of the table, and in a shared database the account that signed the row.
const SYSTEM_COLUMNS: [(&str, SqlType); 4] = [
    ("_key", SqlType::Bytea),
    ("_version", SqlType::Int8),
    ("tableoid", SqlType::Oid),
    ("_signer", SqlType::Text),
];

pub(super) fn function_call(name: &AstName, arguments: &[FunctionArg]) -> Function {
    Function {
        name: name.clone(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args: arguments.to_vec(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

/// Returns the error for a reserved word that the parser has taken for a name.
fn reserved_word(ident: &Ident) -> Option<SqlError> {
    let is_reserved = ident.quote_style.is_none() && is_reserved(&identifier(ident));
    let message = || format!("syntax error at or near \"{}\"", ident.value);
    is_reserved.then(|| SqlError::new(SqlState::SYNTAX_ERROR, message()).at(ident.span))
}

fn find_relation<'e>(
    environment: &Environment<'e>,
    schema: Option<&str>,
    name: &str,
) -> Result<&'e Relation, SqlError> {
    let unknown = || {
        let qualified = schema.map_or_else(|| name.to_owned(), |schema| format!("{schema}.{name}"));
        let message = format!("relation \"{qualified}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    };
    let object = ObjectName {
        schema: schema
            .map(Name::truncated)
            .transpose()
            .map_err(|_| unknown())?,
        name: Name::truncated(name).map_err(|_| unknown())?,
    };
    let found = environment
        .catalog
        .find_relation(&object, environment.search_path);
    let found = found.ok_or_else(unknown)?;
    if **found.name() != *object.name {
        let message = format!("\"{name}\" is an index");
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    Ok(found)
}

/// Returns the rows of a table, perhaps at a point in time.
fn scan_table(
    table: &Arc<Table>,
    point: Option<PointInTime>,
    catalog: &Catalog,
) -> Result<Plan, SqlError> {
    let scan = match point {
        None => Scan::new(Arc::clone(table)),
        Some(point) => Scan::with_history((**table).clone(), point.versions(table, catalog)?),
    };
    Ok(Plan::Scan(scan.into()))
}

/// Returns the columns of a table in scope, with those that `*` leaves out.
pub(crate) fn table_columns(table: &Table) -> Vec<ScopeColumn> {
    let columns = table
        .visible_columns()
        .map(|(position, column)| ScopeColumn {
            name: (&*column.name).into(),
            value: TypedExpression {
                expression: Expression::Column(position.to_index()),
                sql_type: SqlType::from(&column.column_type),
                modifier: TypeModifier::of(&column.column_type),
            },
            source: Some((table.id, position)),
            is_system: false,
        });
    let mut columns: Vec<_> = columns.collect();
    for (index, (name, sql_type)) in SYSTEM_COLUMNS.into_iter().enumerate() {
        if table.find_column(name).is_some() {
            continue;
        }
        let expression = Expression::Column(table.columns.len() + index);
        columns.push(ScopeColumn {
            name: name.into(),
            value: TypedExpression::new(expression, sql_type),
            source: None,
            is_system: true,
        });
    }
    columns
}

/// Returns a sequence as a relation with one row.
fn sequence_rows(sequence: &Arc<Sequence>) -> VirtualRelation {
    let columns = [
        ("last_value", SqlType::Int8),
        ("log_cnt", SqlType::Int8),
        ("is_called", SqlType::Bool),
    ];
    let name = |name| Name::new(name).expect("it is short");
    let columns = columns.map(|(column, sql_type)| (name(column), sql_type));
    let own = Arc::clone(sequence);
    VirtualRelation {
        id: sequence.id,
        name: sequence.name.clone(),
        columns: columns.into(),
        rows: Box::new(move |environment| {
            let state = environment.session.sequence_state(own.id)?;
            let (last, is_called) = state.unwrap_or((own.start, false));
            let row = vec![Datum::Int8(last), Datum::Int8(0), Datum::Bool(is_called)];
            Ok(vec![Arc::new(SystemRows::new(own.id, vec![row]))])
        }),
    }
}

fn virtual_columns(relation: &VirtualRelation) -> Vec<ScopeColumn> {
    let columns = relation.columns.iter().enumerate();
    let columns = columns.map(|(index, (name, sql_type))| ScopeColumn {
        name: (&**name).into(),
        value: TypedExpression::new(Expression::Column(index), sql_type.clone()),
        source: None,
        is_system: false,
    });
    let table_id = Expression::Column(relation.columns.len());
    let table_id = ScopeColumn {
        name: "tableoid".into(),
        value: TypedExpression::new(table_id, SqlType::Oid),
        source: None,
        is_system: true,
    };
    // The rows of the system catalogue belong to no transaction.
    let transaction = ScopeColumn {
        name: "xmin".into(),
        value: TypedExpression::new(Expression::Constant(Datum::Int8(0)), SqlType::Xid),
        ..table_id.clone()
    };
    columns.chain([table_id, transaction]).collect()
}
