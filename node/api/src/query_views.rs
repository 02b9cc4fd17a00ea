//! Response types about the SQL database.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Format of the rows of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum QueryFormat {
    /// Lists of JSON values.
    #[default]
    Json,
    /// Arrow IPC stream in base64.
    Arrow,
}

/// Result of an SQL statement.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueryResult {
    /// Columns; none if the statement returns no rows.
    pub columns: Vec<QueryColumn>,
    /// Rows, each a list with a value for each column; `None` with the format `arrow`.
    #[schemars(with = "Option<Vec<Vec<serde_json::Value>>>")]
    pub rows: Option<Box<RawValue>>,
    /// Rows as an Arrow IPC stream in base64; `None` with the format `json`.
    pub arrow: Option<String>,
    /// Name of the command, such as `SELECT` or `CREATE TABLE`.
    pub command: String,
    /// Number of rows that the statement returned or changed; `None` for commands without one.
    pub row_count: Option<u64>,
}

/// Column of a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueryColumn {
    /// Name.
    pub name: String,
    /// Name of the type, such as `timestamp with time zone`.
    pub r#type: String,
}
