//! Errors and notices, with all fields that PostgreSQL's protocol has for them.
//!
//! Drivers branch on the SQLSTATE, and ORMs read the constraint, so both must be exact.

use std::fmt;

use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pyralog_types::{InputError, SqlState};

/// Weight of an error or notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Detail for developers, which clients get only if they ask for it.
    Debug,
    /// Message for the user; the statement continues.
    Notice,
    /// Message about a probable mistake; the statement continues.
    Warning,
    /// The statement failed.
    Error,
    /// The server closes the connection.
    Fatal,
}

impl Severity {
    fn name(self) -> &'static str {
        match self {
            Self::Debug => "DEBUG",
            Self::Notice => "NOTICE",
            Self::Warning => "WARNING",
            Self::Error => "ERROR",
            Self::Fatal => "FATAL",
        }
    }
}

/// Error or notice for a client.
///
/// ```
/// # use pyralog_pgwire::SqlError;
/// SqlError::new("23505", "duplicate key value violates unique constraint \"users_email_key\"")
///     .with_detail("Key (email)=(a) already exists.")
///     .with_table("public", "users")
///     .with_constraint("users_email_key");
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct SqlError(Box<Fields>);

#[derive(Clone, PartialEq, Eq)]
struct Fields {
    severity: Severity,
    code: &'static str,
    message: String,
    /// Further fields by the letter of the protocol.
    others: Vec<(u8, String)>,
}

impl SqlError {
    /// Creates an error from an SQLSTATE and a message.
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Error, code, message)
    }

    /// Creates an error after which the server closes the connection.
    pub fn fatal(code: &'static str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Fatal, code, message)
    }

    /// Creates a notice; its SQLSTATE is `00000`.
    pub fn notice(message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Notice, "00000", message)
    }

    /// Creates a debug message.
    pub fn debug(message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Debug, "00000", message)
    }

    /// Creates a warning.
    pub fn warning(code: &'static str, message: impl Into<String>) -> Self {
        Self::with_severity(Severity::Warning, code, message)
    }

    fn with_severity(severity: Severity, code: &'static str, message: impl Into<String>) -> Self {
        Self(Box::new(Fields {
            severity,
            code,
            message: message.into(),
            others: Vec::new(),
        }))
    }

    /// Adds details, such as the duplicate key.
    #[must_use]
    pub fn with_detail(self, detail: impl Into<String>) -> Self {
        self.with(b'D', detail)
    }

    /// Adds a suggestion for the user.
    #[must_use]
    pub fn with_hint(self, hint: impl Into<String>) -> Self {
        self.with(b'H', hint)
    }

    /// Adds the position in the statement: a count of characters that starts at 1.
    #[must_use]
    pub fn with_position(self, position: usize) -> Self {
        self.with(b'P', position.to_string())
    }

    /// Adds the activity during which the error occurred, such as the line of a `COPY`.
    #[must_use]
    pub fn with_context(self, context: impl Into<String>) -> Self {
        self.with(b'W', context)
    }

    /// Adds the schema and table that the error is about.
    #[must_use]
    pub fn with_table(self, schema: impl Into<String>, table: impl Into<String>) -> Self {
        self.with(b's', schema).with(b't', table)
    }

    /// Adds the column that the error is about.
    #[must_use]
    pub fn with_column(self, column: impl Into<String>) -> Self {
        self.with(b'c', column)
    }

    /// Adds the data type that the error is about.
    #[must_use]
    pub fn with_data_type(self, data_type: impl Into<String>) -> Self {
        self.with(b'd', data_type)
    }

    /// Adds the constraint that the error is about.
    #[must_use]
    pub fn with_constraint(self, constraint: impl Into<String>) -> Self {
        self.with(b'n', constraint)
    }

    /// Adds the function of PostgreSQL that reports the error. Drivers know a few by name.
    #[must_use]
    pub fn with_routine(self, routine: impl Into<String>) -> Self {
        self.with(b'R', routine)
    }

    fn with(mut self, field: u8, value: impl Into<String>) -> Self {
        self.0.others.push((field, value.into()));
        self
    }

    /// Returns the severity.
    pub fn severity(&self) -> Severity {
        self.0.severity
    }

    /// Returns the SQLSTATE.
    pub fn code(&self) -> &'static str {
        self.0.code
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Returns the other fields that the error has, with their names: `detail`, `hint`, `position`,
    /// `context`, `schema`, `table`, `column`, `data_type` and `constraint`.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let fields = self.0.others.iter();
        fields.filter_map(|(field, value)| Some((field_name(*field)?, value.as_str())))
    }

    /// Returns the error as one after which the server closes the connection.
    pub(crate) fn into_fatal(mut self) -> Self {
        self.0.severity = Severity::Fatal;
        self
    }

    fn into_fields(self) -> Vec<(u8, String)> {
        let Fields {
            severity,
            code,
            message,
            others,
        } = *self.0;
        let mut fields = vec![
            (b'S', severity.name().to_owned()),
            (b'V', severity.name().to_owned()),
            (b'C', code.to_owned()),
            (b'M', message),
        ];
        fields.extend(others);
        // NUL ends a string of the protocol.
        for (_, value) in &mut fields {
            if value.contains('\0') {
                *value = value.replace('\0', "\u{fffd}");
            }
        }
        fields
    }

    pub(crate) fn into_error_response(self) -> ErrorResponse {
        ErrorResponse::new(self.into_fields())
    }

    pub(crate) fn into_notice_response(self) -> NoticeResponse {
        NoticeResponse::new(self.into_fields())
    }
}

/// Returns the name of a field of the protocol.
fn field_name(field: u8) -> Option<&'static str> {
    Some(match field {
        b'D' => "detail",
        b'H' => "hint",
        b'P' => "position",
        b'W' => "context",
        b's' => "schema",
        b't' => "table",
        b'c' => "column",
        b'd' => "data_type",
        b'n' => "constraint",
        _ => return None,
    })
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fields {
            severity,
            code,
            message,
            ..
        } = &*self.0;
        write!(f, "{} {code}: {message}", severity.name())
    }
}

impl fmt::Debug for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")?;
        for (field, value) in &self.0.others {
            write!(f, ", {}: {value}", char::from(*field))?;
        }
        Ok(())
    }
}

impl std::error::Error for SqlError {}

impl From<pyralog_types::SqlError> for SqlError {
    fn from(error: pyralog_types::SqlError) -> Self {
        let severity = match error.state() {
            SqlState::SUCCESS => Severity::Notice,
            state if state.code().starts_with("01") => Severity::Warning,
            _ => Severity::Error,
        };
        let mut converted = Self::with_severity(severity, error.state().code(), error.message());
        let object = error.object();
        let fields = [
            (b'D', error.detail()),
            (b'H', error.hint()),
            (b's', object.schema.as_deref()),
            (b't', object.table.as_deref()),
            (b'c', object.column.as_deref()),
            (b'n', object.constraint.as_deref()),
        ];
        for (field, value) in fields {
            if let Some(value) = value {
                converted = converted.with(field, value);
            }
        }
        match error.position() {
            Some(position) => converted.with_position(position),
            None => converted,
        }
    }
}

impl From<InputError> for SqlError {
    fn from(error: InputError) -> Self {
        Self::new(error.sql_state().code(), error.to_string())
    }
}
