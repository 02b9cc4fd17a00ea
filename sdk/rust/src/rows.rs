//! Proofs of rows, and signed tree heads, from an SQL server.

use std::path::Path;

use pyralog_client::{Client, ClientError};
use pyralog_primitives::LeafCount;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::tree_head::SignedTreeHead;

use crate::error::{Error, read_file};

/// SQLSTATE of `prove` if no anchor covers the record yet.
const NOT_ANCHORED: &str = "55000";
/// Maximum size of a file with a tree head. Too low: valid ones are rejected. Too high: a wrong file takes
/// more memory.
const TREE_HEAD_BYTES_MAX: usize = 4096;

/// Row to prove.
pub struct RowRequest<'a> {
    /// Table, such as `orders` or `sales.orders`.
    pub table: &'a String,
    /// Values of the primary key, as text.
    pub key: &'a [String],
    /// Columns to show; all if there are none.
    pub columns: &'a [String],
    /// Version of the database at which to prove the row; `None` for now.
    pub version: Option<LeafCount>,
    /// Whether to prove all versions of the row.
    pub history: bool,
    /// Whether to include the claim of the database that there is no later version.
    pub current: bool,
}

/// Returns the number of a row's record and its proof. Calls `on_wait` if the record must be anchored first.
pub async fn query_proof(
    client: &mut Client,
    args: &RowRequest<'_>,
    on_wait: impl FnOnce(),
) -> Result<(u64, Vec<u8>), Error> {
    let arguments = [args.table].into_iter().chain(args.key);
    let arguments: Vec<String> = arguments.map(|text| literal(text)).collect();
    let until = args
        .version
        .map(|version| format!(" WHERE _version <= {version}"));
    let find = format!(
        "SELECT max(_record) FROM history({}){}",
        arguments.join(", "),
        until.unwrap_or_default()
    );
    let record = single(client.query(&find).await?);
    let record: Option<u64> = record.and_then(|record| record.parse().ok());
    let record = record.ok_or_else(|| Error::NoSuchRow {
        table: args.table.clone(),
    })?;
    let columns: Vec<String> = args.columns.iter().map(|name| literal(name)).collect();
    let columns = if columns.is_empty() {
        "NULL".to_owned()
    } else {
        format!("ARRAY[{}]", columns.join(", "))
    };
    let prove = format!(
        "SELECT prove({record}, {columns}, {}, {})",
        args.history, args.current
    );
    let proof = match client.query(&prove).await {
        Err(ClientError::Statement { code, .. }) if code == NOT_ANCHORED => {
            on_wait();
            client.query("SELECT anchor()").await?;
            client.query(&prove).await?
        }
        proof => proof?,
    };
    let proof = single(proof).and_then(|hex| decode_hex(hex.strip_prefix("\\x")?).ok());
    Ok((record, proof.ok_or(Error::ProofMismatch)?))
}

/// Returns the value of a result with one row and one column.
pub fn single(rows: Vec<Vec<Option<String>>>) -> Option<String> {
    rows.into_iter().next()?.into_iter().next()?
}

/// Quotes text as an SQL literal.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Reads a tree head from a file with the digits that clients get, and verifies its signature.
pub fn read_tree_head(path: &Path) -> Result<SignedTreeHead, Error> {
    let bytes = read_file(path, TREE_HEAD_BYTES_MAX)?;
    decode_hex(String::from_utf8_lossy(&bytes).trim())
        .ok()
        .and_then(|digits| SignedTreeHead::decode(&digits).ok())
        .filter(|signed| signed.verify().is_ok())
        .ok_or_else(|| Error::InvalidTreeHead(path.to_owned()))
}
