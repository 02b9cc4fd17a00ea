//! Tables, views and system relations in `FROM`.

use std::sync::Arc;

use pyralog_parser::ast::AsOf;
use pyralog_parser::parse_query;
use pyralog_tables::unsupported;
use pyralog_types::{Datum, SqlError, SqlState};

use super::from::{Factor, output_columns};
use super::{BoundQuery, Context};
use crate::catalog::{
    Catalog, Name, ObjectId, ObjectName, Privileges, Relation, Sequence, SystemRows, Table, View,
};
use crate::expression::bind::Binder;
use crate::expression::{Expression, TypedExpression};
use crate::privilege::check_system_relation;
use crate::query::PointInTime;
use crate::query::plan::{Plan, Scan, VirtualScan};
use crate::query::scope::{ScopeColumn, ScopeRelation};
use crate::session::{Environment, SystemRelation, VirtualRelation};
use crate::sql_type::{SqlType, TypeModifier};

impl Context<'_> {
    /// Binds a table, view, system relation or `WITH` query.
    pub(super) fn bind_relation(
        &self,
        object: &ObjectName,
        as_of: Option<&AsOf>,
    ) -> Result<Factor, SqlError> {
        let point = as_of.map(|as_of| self.bind_point(as_of)).transpose()?;
        let environment = self.binder.environment;
        let (schema, name) = (object.schema.as_deref(), &*object.name);
        let own_name = |columns, table, schema: Option<&str>| ScopeRelation {
            schema: schema.map(Into::into),
            table,
            ..ScopeRelation::new(name, columns)
        };
        let cte = self
            .ctes
            .filter(|_| schema.is_none())
            .and_then(|ctes| ctes.find(name));
        let (mut plan, relation) = if let Some(bound) = cte.transpose()? {
            if point.is_some() {
                let message = format!("WITH query \"{name}\" has no earlier versions");
                let hint = "Put AS OF behind the tables in the query.";
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint));
            }
            let relation = own_name(output_columns(&bound), None, None);
            (bound.plan, relation)
        } else {
            // The tables of a view are read at the same point, unless they have one of their own.
            let point = point.or_else(|| self.binder.as_of.clone());
            if let Some((system_schema, relation)) = environment.find_system_relation(schema, name)
            {
                if point.is_some() {
                    let message = format!("system relation \"{name}\" has no earlier versions");
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                if self.binder.is_shared_view && name != "pyralog_members" {
                    return Err(unsupported(format!("a view of {name}")));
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
                let found = find_relation(environment, object)?;
                if self.binder.is_shared_view && found.id().is_temporary() {
                    return Err(unsupported("a view of a temporary relation"));
                }
                self.binder.require(found.id(), Privileges::SELECT);
                self.check_lockable(found)?;
                let schema = environment.catalog.schema(found.schema());
                if let (Some(resolved), Some(schema)) = (self.binder.resolved, schema) {
                    resolved.add_schema(object, &schema.name);
                }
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
                        let owner = environment.view_role(view);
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
        self.mark_scan(&mut plan)?;
        Ok(Factor::of_relation(plan, relation))
    }

    /// Binds the query of a view in the schemas of its creation. `owner` needs the privileges.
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
        let query = parse_query(&view.query)?;
        let environment = Environment {
            search_path: &view.search_path,
            ..*self.binder.environment
        };
        let mut binder = Binder::new(&environment, Vec::new());
        binder.as_of = as_of;
        binder.role = owner;
        binder.is_view = true;
        binder.is_shared_view = crate::shared::is_shared_view(view, environment.catalog);
        binder.next_cte.set(self.binder.next_cte.get());
        binder.depth.set(self.binder.depth.get());
        binder.size.set(self.binder.size.get());
        binder.reserved_bytes.set(self.binder.reserved_bytes.get());
        let context = Context {
            binder: &binder,
            outer: None,
            ctes: None,
            locking: self.locking,
        };
        let mut bound = context.bind_query(&query)?;
        bound.finish_types(context)?;
        self.binder.next_cte.set(binder.next_cte.get());
        self.binder.size.set(binder.size.get());
        self.binder.reserved_bytes.set(binder.reserved_bytes.get());
        let accesses = binder.accesses.take();
        if binder.is_shared_view {
            accesses.iter().try_for_each(|access| {
                crate::shared::check_view_source(view, access.relation, environment.catalog)
            })?;
        }
        if binder.as_of.is_some() {
            // Earlier rows may pass conditions that hide them now, so the view lends no privileges.
            for access in &accesses {
                self.binder.require(access.relation, access.privileges);
            }
        }
        if view.options.is_barrier() {
            bound.plan = Plan::Barrier(Arc::new(bound.plan));
        }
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
}

/// Names of the system columns of a table, which `*` leaves out: the key of the row, its version,
/// the id of the table, and in a shared database the account that signed the row.
const SYSTEM_COLUMNS: [(&str, SqlType); 4] = [
    ("_key", SqlType::Bytea),
    ("_version", SqlType::Int8),
    ("tableoid", SqlType::Oid),
    ("_signer", SqlType::Text),
];

fn find_relation<'e>(
    environment: &Environment<'e>,
    object: &ObjectName,
) -> Result<&'e Relation, SqlError> {
    let found = environment
        .catalog
        .find_relation(object, environment.search_path);
    let found = found.ok_or_else(|| {
        let message = format!("relation \"{object}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    })?;
    if **found.name() != *object.name {
        let message = format!("\"{}\" is an index", object.name);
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
    let mut columns: Vec<_> = columns.chain([table_id]).collect();
    if columns.iter().all(|column| column.name != transaction.name) {
        columns.push(transaction);
    }
    columns
}
