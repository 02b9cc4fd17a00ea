//! Limits of a GraphQL request: on its text before it runs, and on its work while it runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_graphql::extensions::{
    Extension, ExtensionContext, ExtensionFactory, NextResolve, ResolveInfo,
};
use async_graphql::parser::types::{
    ExecutableDocument, Field, OperationType, Selection, SelectionSet,
};
use async_graphql::{Error, Pos, Request, Response, ServerError, ServerResult, Value};
use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_primitives::ByteCount;
use tokio::sync::{Mutex, MutexGuard};

use super::Scope;
use crate::rate_limit::price_of;

/// Maximum size of a document. Too low: generated queries do not fit. Too high: validation takes long.
const QUERY_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of the variables, which each use copies.
const VARIABLES_BYTES_MAX: usize = 16 * 1024;
/// Maximum nesting of brackets in the text. The parser is recursive.
const NESTING_MAX: usize = 32;
/// Maximum nesting of fields. The usual introspection query has 15.
pub(super) const DEPTH_MAX: usize = 20;
/// Maximum number of directives on a field.
pub(super) const DIRECTIVE_COUNT_MAX: usize = 4;
/// Maximum number of selections of a document, with its fragments expanded. The usual introspection query has 230.
const SELECTION_COUNT_MAX: usize = 1_000;
/// Maximum nesting of fragments. Validation compares the fields of a fragment again for each that encloses it.
const FRAGMENT_DEPTH_MAX: usize = 8;
/// Maximum number of arguments of a field. Validation compares them in pairs.
const ARGUMENT_COUNT_MAX: usize = 8;
/// Maximum size of the name or alias of a field, and of the name of an argument. Errors and results repeat them.
const NAME_BYTES_MAX: usize = 64;
/// Maximum number of `__typename` fields of an object. The library resolves them without [`CountFields`].
const TYPENAME_COUNT_MAX: usize = 8;
/// Maximum number of errors in a response; further ones are omitted.
const ERROR_COUNT_MAX: usize = 16;
/// Maximum sum of the prices of all reads: 100 blocks. Too low: a page of blocks with receipts does not fit.
const PRICE_MAX: u64 = 2_000;
/// Size that each resolved field counts for, besides its name and value. Too low: small fields take much time.
const FIELD_BYTES: u64 = 128;
/// Number of resolved fields that cost the client as much as the cheapest request.
const FIELDS_PER_CHARGE: u64 = 32;
/// Maximum size of one result of a subscription. Such results are outside of `rpc.unsent_bytes_max`.
const NOTIFICATION_BYTES_MAX: u64 = 64 * 1024;

/// Remaining allowance of a request, or of one result of a subscription.
pub(super) struct Budget {
    price: AtomicU64,
    bytes: AtomicU64,
    field_count: AtomicU64,
    is_exceeded: AtomicBool,
    /// Held during a read, so that a request has one thread and one block in progress.
    reading: Mutex<()>,
}

impl Budget {
    pub(super) fn new(response_bytes_max: ByteCount) -> Self {
        Self {
            price: PRICE_MAX.into(),
            bytes: response_bytes_max.get().into(),
            field_count: 0.into(),
            is_exceeded: false.into(),
            reading: Mutex::default(),
        }
    }

    pub(super) fn reset_for_notification(&self) {
        self.price.store(PRICE_MAX, Ordering::Relaxed);
        self.bytes.store(NOTIFICATION_BYTES_MAX, Ordering::Relaxed);
        self.is_exceeded.store(false, Ordering::Relaxed);
    }

    pub(super) async fn lock_reads(&self) -> MutexGuard<'_, ()> {
        self.reading.lock().await
    }

    pub(super) fn spend_price(&self, method: &str) -> Result<(), Error> {
        self.spend(&self.price, price_of(method).into())
    }

    /// Counts data that the request keeps in memory or returns.
    pub(super) fn spend_bytes(&self, bytes: usize) -> Result<(), Error> {
        self.spend(&self.bytes, bytes as u64)
    }

    fn spend(&self, left: &AtomicU64, amount: u64) -> Result<(), Error> {
        let spent = left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
            left.checked_sub(amount)
        });
        let was_exceeded = self.is_exceeded.fetch_or(spent.is_err(), Ordering::Relaxed);
        if was_exceeded || spent.is_err() {
            Err(too_expensive())
        } else {
            Ok(())
        }
    }

    /// Replaces a response that has exceeded the budget by a single error, and limits the errors of any other.
    pub(super) fn check_response(&self, mut response: Response) -> Response {
        response.errors.truncate(ERROR_COUNT_MAX);
        if self.is_exceeded.load(Ordering::Relaxed) {
            return Response::from_errors(vec![without_location(too_expensive())]);
        }
        response
    }
}

fn limit_error(reason: &'static str, message: String) -> Error {
    super::to_graphql_error(RpcError::new(RpcErrorKind::InvalidParams, reason, message))
}

fn too_expensive() -> Error {
    let message = format!(
        "the query exceeds the cost limit of {PRICE_MAX} units, or the size limit of a response; request fewer items or fields"
    );
    limit_error("query_too_expensive", message)
}

fn without_location(error: Error) -> ServerError {
    ServerError {
        locations: Vec::new(),
        ..error.into_server_error(Pos::default())
    }
}

/// Checks the limits that must hold before the library parses and validates a request.
pub(super) fn check_request(
    request: &mut Request,
    variables: &serde_json::Value,
) -> ServerResult<()> {
    let too_large = |what: String| {
        without_location(limit_error(
            "query_too_large",
            format!("the request has {what}; send a smaller one"),
        ))
    };
    if request.query.len() > QUERY_BYTES_MAX || variables.to_string().len() > VARIABLES_BYTES_MAX {
        return Err(too_large(format!(
            "a query or variables of more than {QUERY_BYTES_MAX} bytes"
        )));
    }
    let nesting = nesting(&request.query)
        .ok_or_else(|| ServerError::new("the query has an unterminated string", None))?;
    if nesting > NESTING_MAX {
        return Err(too_large(format!(
            "more than {NESTING_MAX} nested brackets"
        )));
    }
    check_document(request.parsed_query()?).map_err(too_large)
}

/// Expands the fragments of a document. Returns the first limit that it exceeds.
fn check_document(document: &ExecutableDocument) -> Result<(), String> {
    let operations = document
        .operations
        .iter()
        .map(|(_, operation)| &operation.node.selection_set.node);
    let fragments = document
        .fragments
        .values()
        .map(|fragment| &fragment.node.selection_set.node);
    // Each set with the index of its object, and the number of fragments between the two.
    let mut pending: Vec<(&SelectionSet, usize, usize)> = operations
        .chain(fragments)
        .enumerate()
        .map(|(object, set)| (set, object, 0))
        .collect();
    let (mut selection_count, mut typename_counts) = (0, vec![0; pending.len()]);
    while let Some((set, object, fragment_depth)) = pending.pop() {
        selection_count += set.items.len();
        if selection_count > SELECTION_COUNT_MAX {
            return Err(format!(
                "more than {SELECTION_COUNT_MAX} fields with its fragments expanded"
            ));
        }
        if fragment_depth > FRAGMENT_DEPTH_MAX {
            return Err(format!("more than {FRAGMENT_DEPTH_MAX} nested fragments"));
        }
        for item in &set.items {
            let inner = subselection(document, &item.node);
            let Selection::Field(field) = &item.node else {
                pending.extend(inner.map(|inner| (inner, object, fragment_depth + 1)));
                continue;
            };
            check_field(&field.node)?;
            typename_counts[object] += usize::from(field.node.name.node == "__typename");
            if typename_counts[object] > TYPENAME_COUNT_MAX {
                return Err(format!(
                    "more than {TYPENAME_COUNT_MAX} __typename fields in an object"
                ));
            }
            pending.extend(inner.map(|inner| (inner, typename_counts.len(), 0)));
            typename_counts.push(0);
        }
    }
    Ok(())
}

fn check_field(field: &Field) -> Result<(), String> {
    if field.arguments.len() > ARGUMENT_COUNT_MAX {
        return Err(format!(
            "a field with more than {ARGUMENT_COUNT_MAX} arguments"
        ));
    }
    let arguments = field.arguments.iter().map(|(name, _)| name);
    let mut names = arguments.chain(&field.alias).chain([&field.name]);
    if names.any(|name| name.node.len() > NAME_BYTES_MAX) {
        return Err(format!("a name of more than {NAME_BYTES_MAX} bytes"));
    }
    Ok(())
}

/// Checks that a document has only subscriptions, each with one field.
pub(super) fn check_subscription(request: &mut Request) -> ServerResult<()> {
    let mut operations = request.parsed_query()?.operations.iter();
    let is_valid = operations.all(|(_, operation)| {
        let items = &operation.node.selection_set.node.items;
        operation.node.ty == OperationType::Subscription
            && matches!(&items[..], [only] if matches!(only.node, Selection::Field(_)))
    });
    let message = "an event stream needs a subscription with one field; send queries with Accept: application/json";
    is_valid
        .then_some(())
        .ok_or_else(|| ServerError::new(message, None))
}

fn subselection<'a>(
    document: &'a ExecutableDocument,
    selection: &'a Selection,
) -> Option<&'a SelectionSet> {
    Some(match selection {
        Selection::Field(field) => &field.node.selection_set.node,
        Selection::InlineFragment(fragment) => &fragment.node.selection_set.node,
        Selection::FragmentSpread(spread) => {
            &document
                .fragments
                .get(&spread.node.fragment_name.node)?
                .node
                .selection_set
                .node
        }
    })
}

/// Returns the deepest nesting of brackets outside of strings and comments; `None` if a string does not end.
fn nesting(text: &str) -> Option<usize> {
    let (mut depth, mut deepest, mut rest) = (0_usize, 0, text.as_bytes());
    while let Some((byte, after)) = rest.split_first() {
        rest = match byte {
            b'"' if after.starts_with(b"\"\"") => {
                skip_past(&after[2..], b"\"\"\"", Some(b"\\\"\"\""))?
            }
            b'"' => skip_past(after, b"\"", None)?,
            b'#' => {
                &after[after
                    .iter()
                    .position(|byte| b"\r\n".contains(byte))
                    .unwrap_or(after.len())..]
            }
            _ => after,
        };
        match byte {
            b'{' | b'[' | b'(' => depth += 1,
            b'}' | b']' | b')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    Some(deepest)
}

/// Returns the text after the end of a string. Without an `escape`, a backslash escapes any character.
fn skip_past<'a>(mut text: &'a [u8], end: &[u8], escape: Option<&[u8]>) -> Option<&'a [u8]> {
    while !text.starts_with(end) {
        let step = match escape {
            Some(escape) if text.starts_with(escape) => escape.len(),
            None if text.starts_with(b"\\") => 2,
            _ => 1,
        };
        text = text.get(step..)?;
    }
    text.get(end.len()..)
}

/// Estimates the memory usage of a value.
fn size(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::List(items) => items.iter().map(size).sum(),
            Value::Object(fields) => fields
                .iter()
                .map(|(name, value)| name.len() + size(value))
                .sum(),
            _ => 0,
        }
}

/// Extension that counts each resolved field with its value, also those of introspection.
pub(super) struct CountFields;

impl ExtensionFactory for CountFields {
    fn create(&self) -> Arc<dyn Extension> {
        Arc::new(Self)
    }
}

#[async_trait::async_trait]
impl Extension for CountFields {
    async fn resolve(
        &self,
        context: &ExtensionContext<'_>,
        info: ResolveInfo<'_>,
        next: NextResolve<'_>,
    ) -> ServerResult<Option<Value>> {
        let scope: &Arc<Scope> = context.data_unchecked();
        let budget = &scope.budget;
        let name_bytes = info.alias.unwrap_or(info.name).len() as u64;
        budget
            .spend(&budget.bytes, FIELD_BYTES + name_bytes)
            .map_err(without_location)?;
        if budget.field_count.fetch_add(1, Ordering::Relaxed) % FIELDS_PER_CHARGE
            == FIELDS_PER_CHARGE - 1
        {
            let charged = super::charge_client(&scope.caller, "pyralog_status");
            charged.map_err(|error| without_location(super::to_graphql_error(error)))?;
            // Fields that need no read never wait.
            tokio::task::yield_now().await;
        }
        let is_leaf = info.field.selection_set.node.items.is_empty();
        let value = next.run(context, info).await?;
        if let Some(value) = value.as_ref().filter(|_| is_leaf) {
            budget.spend_bytes(size(value)).map_err(without_location)?;
        }
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_and_comments_do_not_hide_nesting() {
        assert_eq!(nesting("{ a(b: [[1]]) { c } }"), Some(4));
        // The parser would read an empty string and another one, and then the brackets.
        assert_eq!(nesting(r#"[""" " [[["#), None);
        for hidden in [
            r#""]""#,
            r#""\"]""#,
            r#""""]\"""]""""#,
            "#]\n",
            "#]\r",
            r#""\\" "]""#,
        ] {
            assert_eq!(
                nesting(&format!("[{hidden}").repeat(5)),
                Some(5),
                "{hidden}"
            );
        }
    }
}
