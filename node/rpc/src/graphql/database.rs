//! Types and resolvers for the tables of the SQL database. They need the admin token, as `pyralog_executeSql` does.
//!
//! Invariant: text from the client enters a statement only as a quoted identifier or as a parameter.

use std::fmt::Write as _;

use async_graphql::{Context, Enum, InputObject, Json, Object, Result, SimpleObject};
use pyralog_api::{QueryColumn, QueryFormat};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value};

use super::{Scope, to_graphql_error};
use crate::query::{self, Query};

/// Comparison of a column with a value.
#[derive(Enum, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    Like,
    IsNull,
    IsNotNull,
}

/// Condition on a column.
#[derive(InputObject)]
struct Condition {
    column: String,
    #[graphql(default_with = "Operator::Eq")]
    operator: Operator,
    /// Value in the text form of SQL, such as 42 or 2026-01-02.
    value: Option<String>,
}

/// Sort key.
#[derive(InputObject)]
struct Order {
    column: String,
    #[graphql(default)]
    descending: bool,
}

/// Column of a table.
#[derive(SimpleObject)]
struct Column {
    name: String,
    #[graphql(name = "type")]
    type_name: String,
}

struct Table {
    schema: String,
    name: String,
}

#[derive(Default)]
pub(super) struct DatabaseQuery;

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Runs a statement. Integers of 64 bits and decimals become strings, because clients would round them.
async fn select(
    scope: &Scope,
    sql: String,
    parameters: &[Option<String>],
) -> Result<(Vec<QueryColumn>, Vec<Vec<Value>>)> {
    scope.charge("pyralog_executeSql")?;
    let _guard = scope.budget.lock_reads().await;
    let parameters = parameters
        .iter()
        .map(to_raw_value)
        .collect::<Result<_, _>>()?;
    let query = Query {
        database: None,
        sql,
        parameters,
        format: QueryFormat::Json,
    };
    let result = query::run(&scope.context, &scope.caller, query)
        .await
        .map_err(to_graphql_error)?;
    let text = result.rows.as_deref().map_or("[]", RawValue::get);
    scope.budget.spend_bytes(text.len())?;
    let convert = |(value, column): (&RawValue, &QueryColumn)| {
        let is_long = column.r#type == "bigint" || column.r#type.starts_with("numeric");
        if is_long
            && value
                .get()
                .starts_with(|first: char| first == '-' || first.is_ascii_digit())
        {
            return Ok(value.get().into());
        }
        serde_json::from_str(value.get())
    };
    let rows = serde_json::from_str::<Vec<Vec<&RawValue>>>(text)?.into_iter();
    let rows = rows.map(|row| row.into_iter().zip(&result.columns).map(convert).collect());
    let rows = rows.collect::<Result<_, _>>()?;
    Ok((result.columns, rows))
}

#[Object]
impl DatabaseQuery {
    /// Tables and views of a schema of the SQL database. Needs the admin token.
    async fn tables(
        &self,
        context: &Context<'_>,
        #[graphql(default = "public")] schema: String,
    ) -> Result<Vec<Table>> {
        let sql = "SELECT table_name::text FROM information_schema.tables WHERE table_schema::text = $1 ORDER BY 1";
        let (_, rows) = select(Scope::of(context), sql.to_owned(), &[Some(schema.clone())]).await?;
        let names = rows.iter().filter_map(|row| row.first()?.as_str());
        Ok(names
            .map(|name| Table {
                schema: schema.clone(),
                name: name.to_owned(),
            })
            .collect())
    }

    /// Table or view of the SQL database. Its columns and rows need the admin token.
    async fn table(&self, name: String, #[graphql(default = "public")] schema: String) -> Table {
        Table { schema, name }
    }
}

impl Table {
    fn sql_name(&self) -> String {
        format!("{}.{}", identifier(&self.schema), identifier(&self.name))
    }
}

/// Table or view of the SQL database.
#[Object]
impl Table {
    async fn name(&self) -> &str {
        &self.name
    }

    async fn columns(&self, context: &Context<'_>) -> Result<Vec<Column>> {
        let (columns, _) = select(
            Scope::of(context),
            format!("SELECT * FROM {} LIMIT 0", self.sql_name()),
            &[],
        )
        .await?;
        Ok(columns
            .into_iter()
            .map(|column| Column {
                name: column.name,
                type_name: column.r#type,
            })
            .collect())
    }

    /// Rows that meet all conditions, as objects. Values of the types bigint and numeric are strings.
    async fn rows(
        &self,
        context: &Context<'_>,
        #[graphql(default, desc = "Names of the columns; without any, all.")] columns: Vec<String>,
        #[graphql(default, name = "where")] conditions: Vec<Condition>,
        #[graphql(default)] order_by: Vec<Order>,
        #[graphql(default = 0)] offset: u32,
        #[graphql(default = 100, validator(maximum = 1000))] limit: u32,
    ) -> Result<Vec<Json<Map<String, Value>>>> {
        let columns: Vec<String> = columns.iter().map(|name| identifier(name)).collect();
        let columns = if columns.is_empty() {
            "*".to_owned()
        } else {
            columns.join(", ")
        };
        let (mut sql, mut parameters) = (
            format!("SELECT {columns} FROM {} WHERE true", self.sql_name()),
            Vec::new(),
        );
        for Condition {
            column,
            operator,
            value,
        } in conditions
        {
            write!(sql, " AND {} {}", identifier(&column), operator.sql())?;
            if !matches!(operator, Operator::IsNull | Operator::IsNotNull) {
                parameters.push(value);
                write!(sql, " ${}", parameters.len())?;
            }
        }
        for (index, Order { column, descending }) in order_by.iter().enumerate() {
            let (before, direction) = (
                if index == 0 { " ORDER BY" } else { "," },
                if *descending { "DESC" } else { "ASC" },
            );
            write!(sql, "{before} {} {direction}", identifier(column))?;
        }
        write!(sql, " LIMIT {limit} OFFSET {offset}")?;
        let (columns, rows) = select(Scope::of(context), sql, &parameters).await?;
        let names = || columns.iter().map(|column| column.name.clone());
        Ok(rows
            .into_iter()
            .map(|row| Json(names().zip(row).collect()))
            .collect())
    }
}

impl Operator {
    const fn sql(self) -> &'static str {
        match self {
            Self::Eq => "=",
            Self::Ne => "<>",
            Self::Lt => "<",
            Self::Le => "<=",
            Self::Gt => ">",
            Self::Ge => ">=",
            Self::Like => "LIKE",
            Self::IsNull => "IS NULL",
            Self::IsNotNull => "IS NOT NULL",
        }
    }
}
