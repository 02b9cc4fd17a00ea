//! RPC errors, readable by people and by programs.

use std::borrow::Cow;

use jsonrpsee::core::ClientError;
use jsonrpsee::types::error::{
    INVALID_REQUEST_CODE, OVERSIZED_REQUEST_CODE, OVERSIZED_RESPONSE_CODE, PARSE_ERROR_CODE,
    SERVER_IS_BUSY_CODE, TOO_BIG_BATCH_REQUEST_CODE, TOO_BIG_BATCH_RESPONSE_CODE,
    TOO_MANY_SUBSCRIPTIONS_CODE,
};
use jsonrpsee::types::{ErrorObject, ErrorObjectOwned};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Kind of an RPC error; each has its own error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RpcErrorKind {
    /// Invalid parameters.
    InvalidParams,
    /// Unknown method.
    MethodNotFound,
    /// The mempool rejected the transaction.
    Rejected,
    /// The node is overloaded and rejects the request.
    Busy,
    /// The requested object does not exist.
    NotFound,
    /// The requested object is pruned on this node.
    Pruned,
    /// The requested height is not committed yet.
    NotCommitted,
    /// The disk is nearly full; the node accepts no transactions.
    DiskLow,
    /// The request exceeds a limit.
    LimitExceeded,
    /// The request lacks the admin token.
    Unauthorized,
    /// The node is stopping, or an internal error occurred.
    Internal,
    /// The database rejected an SQL statement.
    Sql,
}

impl RpcErrorKind {
    /// All kinds.
    pub const ALL: [Self; 12] = [
        Self::InvalidParams,
        Self::MethodNotFound,
        Self::Rejected,
        Self::Busy,
        Self::NotFound,
        Self::Pruned,
        Self::NotCommitted,
        Self::DiskLow,
        Self::LimitExceeded,
        Self::Unauthorized,
        Self::Internal,
        Self::Sql,
    ];

    /// Returns the JSON-RPC error code. Codes from −32005 to −32011 come from the
    /// jsonrpsee server, which returns them before it processes a request: see
    /// [`RpcError::from_client_error`].
    pub const fn code(self) -> i32 {
        match self {
            Self::InvalidParams => -32602,
            Self::MethodNotFound => -32601,
            Self::Rejected => -32020,
            Self::Busy => -32021,
            Self::NotFound => -32022,
            Self::Pruned => -32023,
            Self::NotCommitted => -32024,
            Self::DiskLow => -32025,
            Self::LimitExceeded => -32026,
            Self::Unauthorized => -32027,
            Self::Internal => -32028,
            Self::Sql => -32029,
        }
    }

    pub(crate) fn from_code(code: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

/// An RPC error.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message}")]
pub struct RpcError {
    /// Kind of the error.
    pub kind: RpcErrorKind,
    /// Human-readable message: cause and correction.
    pub message: String,
    /// Machine-readable reason code with a stable meaning.
    pub reason: Cow<'static, str>,
    /// Set if the same request may succeed later.
    pub retryable: bool,
    /// Additional fields that depend on the reason.
    pub details: Map<String, Value>,
}

/// Content of `data` in the JSON-RPC error object.
#[derive(Serialize, Deserialize)]
struct Data {
    reason: Cow<'static, str>,
    retryable: bool,
    #[serde(flatten)]
    details: Map<String, Value>,
}

impl RpcError {
    /// Creates a permanent error: a retry fails again.
    pub fn new(kind: RpcErrorKind, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            reason: Cow::Borrowed(reason),
            retryable: false,
            details: Map::new(),
        }
    }

    /// Creates a transient error: a retry may succeed.
    pub fn transient(kind: RpcErrorKind, reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(kind, reason, message).retryable_if(true)
    }

    /// Sets whether a retry may succeed.
    #[must_use]
    pub fn retryable_if(mut self, retryable: bool) -> Self {
        self.retryable = retryable;
        self
    }

    /// Adds a field to the details.
    #[must_use]
    pub fn with_detail(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.details.insert(name.to_owned(), value.into());
        self
    }

    /// Returns the error that a node responded with, or `None` if the client failed
    /// otherwise.
    pub fn from_client_error(error: &ClientError) -> Option<Self> {
        match error {
            ClientError::Call(error) => Some(Self::from_object(error)),
            _ => None,
        }
    }

    fn from_object(error: &ErrorObject<'_>) -> Self {
        let data = error.data();
        let data = data.and_then(|data| serde_json::from_str::<Data>(data.get()).ok());
        let (kind, reason) = match RpcErrorKind::from_code(error.code()) {
            Some(kind) => (kind, "unknown"),
            None => from_server_code(error.code()),
        };
        let data = data.unwrap_or_else(|| Data {
            reason: Cow::Borrowed(reason),
            retryable: reason == "server_busy",
            details: Map::new(),
        });
        Self {
            kind,
            message: error.message().to_owned(),
            reason: data.reason,
            retryable: data.retryable,
            details: data.details,
        }
    }
}

/// Maps an error code of the jsonrpsee server, which rejects some requests before
/// processing.
fn from_server_code(code: i32) -> (RpcErrorKind, &'static str) {
    let reason = match code {
        PARSE_ERROR_CODE => return (RpcErrorKind::InvalidParams, "malformed_json"),
        INVALID_REQUEST_CODE => return (RpcErrorKind::InvalidParams, "no_request"),
        TOO_MANY_SUBSCRIPTIONS_CODE => "too_many_subscriptions",
        OVERSIZED_REQUEST_CODE => "request_too_large",
        OVERSIZED_RESPONSE_CODE => "response_too_large",
        SERVER_IS_BUSY_CODE => "server_busy",
        TOO_BIG_BATCH_REQUEST_CODE => "batch_too_large",
        TOO_BIG_BATCH_RESPONSE_CODE => "batch_response_too_large",
        _ => return (RpcErrorKind::Internal, "unknown"),
    };
    (RpcErrorKind::LimitExceeded, reason)
}

impl From<RpcError> for ErrorObjectOwned {
    fn from(failure: RpcError) -> Self {
        let data = Data {
            reason: failure.reason,
            retryable: failure.retryable,
            details: failure.details,
        };
        Self::owned(failure.kind.code(), failure.message, Some(data))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_round_trips_through_json_rpc() {
        for kind in RpcErrorKind::ALL {
            let failure =
                RpcError::transient(kind, "a_word", "a sentence").with_detail("height", "7");
            let object = ErrorObjectOwned::from(failure.clone());
            let error = ClientError::Call(object);
            assert_eq!(RpcError::from_client_error(&error), Some(failure));
        }
    }

    #[test]
    fn each_kind_has_a_distinct_code() {
        let codes = RpcErrorKind::ALL.map(RpcErrorKind::code);
        for (index, code) in codes.iter().enumerate() {
            assert!(!codes[..index].contains(code), "{code}");
        }
    }

    #[test]
    fn unknown_error_code_is_parsed_as_far_as_possible() {
        let object = ErrorObjectOwned::owned(-1, "what", None::<()>);
        let failure = RpcError::from_client_error(&ClientError::Call(object)).unwrap();
        assert_eq!(
            (failure.reason.as_ref(), failure.retryable),
            ("unknown", false)
        );
        assert_eq!(failure.message, "what");
    }
}
