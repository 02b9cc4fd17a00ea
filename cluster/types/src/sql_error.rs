//! Errors of statements, as a client receives them.

use std::fmt;
use std::sync::Arc;

use crate::character::Text;
use crate::error::{InputError, SqlState};

/// Error of a statement: an SQLSTATE and PostgreSQL's message.
#[derive(Clone, PartialEq, Eq)]
pub struct SqlError(Box<Fields>);

/// Fields of the message `ErrorResponse`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Fields {
    state: SqlState,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
    object: ErrorObject,
    place: ErrorPlace,
}

/// Object that an error is about, for programs that evaluate errors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErrorObject {
    /// Schema of the table.
    pub schema: Option<String>,
    /// Table.
    pub table: Option<String>,
    /// Column.
    pub column: Option<String>,
    /// Constraint.
    pub constraint: Option<String>,
}

/// Place of an error in the text of the client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ErrorPlace {
    /// No position is known.
    #[default]
    Unknown,
    /// Position.
    At(usize),
    /// Part of the statement whose position is to be found.
    Part(StatementPart),
}

/// Part of a statement that an error is about, where the binder does not know its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementPart {
    /// Literal with this text.
    Literal(Text),
    /// Column of a relation, outside of aggregate functions.
    Column(Arc<str>, Arc<str>),
    /// Item of the outermost `SELECT`, from 0.
    Item(usize),
}

macro_rules! sql_states {
    ($($(#[$doc:meta])* $name:ident = $code:literal;)*) => {
        impl SqlState {
            $($(#[$doc])* pub const $name: Self = Self($code);)*

            /// Returns the state with this code, if one of these constants has it.
            pub fn from_code(code: &str) -> Option<Self> {
                [$(Self::$name),*].into_iter().find(|state| state.0 == code)
            }
        }
    };
}

sql_states! {
    /// `successful_completion`: the state of a notice.
    SUCCESS = "00000";
    /// `warning`: this and other states that begin with `01` are those of warnings.
    WARNING = "01000";
    /// `privilege_not_revoked`
    PRIVILEGE_NOT_REVOKED = "01006";
    /// `privilege_not_granted`
    PRIVILEGE_NOT_GRANTED = "01007";
    /// `invalid_grant_operation`
    INVALID_GRANT = "0LP01";
    /// `invalid_catalog_name`
    UNDEFINED_DATABASE = "3D000";
    /// `invalid_savepoint_specification`
    INVALID_SAVEPOINT = "3B001";
    /// `feature_not_supported`
    FEATURE_NOT_SUPPORTED = "0A000";
    /// `cardinality_violation`
    CARDINALITY_VIOLATION = "21000";
    /// `data_exception`
    DATA_EXCEPTION = "22000";
    /// `string_data_right_truncation`
    STRING_TRUNCATION = "22001";
    /// `numeric_value_out_of_range`
    NUMERIC_RANGE = "22003";
    /// `null_value_not_allowed`
    NULL_NOT_ALLOWED = "22004";
    /// `invalid_datetime_format`
    DATETIME_FORMAT = "22007";
    /// `datetime_field_overflow`
    DATETIME_OVERFLOW = "22008";
    /// `substring_error`
    SUBSTRING = "22011";
    /// `division_by_zero`
    DIVISION_BY_ZERO = "22012";
    /// `invalid_preceding_or_following_size`
    FRAME_OFFSET = "22013";
    /// `invalid_argument_for_ntile_function`
    NTILE_ARGUMENT = "22014";
    /// `invalid_argument_for_nth_value_function`
    NTH_VALUE_ARGUMENT = "22016";
    /// `invalid_regular_expression`
    REGULAR_EXPRESSION = "2201B";
    /// `invalid_argument_for_logarithm`
    LOGARITHM_ARGUMENT = "2201E";
    /// `invalid_argument_for_power_function`
    POWER_ARGUMENT = "2201F";
    /// `invalid_argument_for_width_bucket_function`
    WIDTH_BUCKET_ARGUMENT = "2201G";
    /// `invalid_row_count_in_limit_clause`
    LIMIT = "2201W";
    /// `invalid_row_count_in_result_offset_clause`
    OFFSET = "2201X";
    /// `character_not_in_repertoire`
    ENCODING = "22021";
    /// `invalid_parameter_value`
    INVALID_PARAMETER = "22023";
    /// `invalid_use_of_escape_character`
    ESCAPE_USE = "2200C";
    /// `invalid_escape_sequence`
    ESCAPE_SEQUENCE = "22025";
    /// `array_subscript_error`
    ARRAY_SUBSCRIPT = "2202E";
    /// `invalid_text_representation`
    INVALID_TEXT = "22P02";
    /// `sequence_generator_limit_exceeded`
    SEQUENCE_LIMIT = "2200H";
    /// `not_null_violation`
    NOT_NULL_VIOLATION = "23502";
    /// `foreign_key_violation`
    FOREIGN_KEY_VIOLATION = "23503";
    /// `unique_violation`
    UNIQUE_VIOLATION = "23505";
    /// `check_violation`
    CHECK_VIOLATION = "23514";
    /// `dependent_objects_still_exist`
    DEPENDENT_OBJECTS = "2BP01";
    /// `active_sql_transaction`
    ACTIVE_TRANSACTION = "25001";
    /// `read_only_sql_transaction`
    READ_ONLY_TRANSACTION = "25006";
    /// `lock_not_available`
    LOCK_NOT_AVAILABLE = "55P03";
    /// `deadlock_detected`
    DEADLOCK_DETECTED = "40P01";
    /// `cant_change_runtime_param`
    RUNTIME_PARAMETER = "55P02";
    /// `serialization_failure`
    SERIALIZATION_FAILURE = "40001";
    /// `duplicate_database`
    DUPLICATE_DATABASE = "42P04";
    /// `duplicate_schema`
    DUPLICATE_SCHEMA = "42P06";
    /// `duplicate_table`
    DUPLICATE_TABLE = "42P07";
    /// `duplicate_object`
    DUPLICATE_OBJECT = "42710";
    /// `invalid_object_definition`
    OBJECT_DEFINITION = "42P17";
    /// `too_many_columns`
    TOO_MANY_COLUMNS = "54011";
    /// `too_many_arguments`
    TOO_MANY_ARGUMENTS = "54023";
    /// `invalid_name`
    INVALID_NAME = "42602";
    /// `reserved_name`
    RESERVED_NAME = "42939";
    /// `invalid_column_definition`
    COLUMN_DEFINITION = "42611";
    /// `invalid_cursor_definition`
    CURSOR_DEFINITION = "42P11";
    /// `invalid_table_definition`
    TABLE_DEFINITION = "42P16";
    /// `invalid_foreign_key`
    INVALID_FOREIGN_KEY = "42830";
    /// `generated_always`
    GENERATED_ALWAYS = "428C9";
    /// `object_in_use`
    OBJECT_IN_USE = "55006";
    /// `insufficient_privilege`
    INSUFFICIENT_PRIVILEGE = "42501";
    /// `undefined_object`
    UNDEFINED_OBJECT = "42704";
    /// `syntax_error`
    SYNTAX_ERROR = "42601";
    /// `undefined_column`
    UNDEFINED_COLUMN = "42703";
    /// `undefined_function`
    UNDEFINED_FUNCTION = "42883";
    /// `undefined_table`
    UNDEFINED_TABLE = "42P01";
    /// `undefined_parameter`
    UNDEFINED_PARAMETER = "42P02";
    /// `undefined_schema`
    UNDEFINED_SCHEMA = "3F000";
    /// `duplicate_column`
    DUPLICATE_COLUMN = "42701";
    /// `ambiguous_column`
    AMBIGUOUS_COLUMN = "42702";
    /// `duplicate_alias`
    DUPLICATE_ALIAS = "42712";
    /// Name that several relations of a query have.
    AMBIGUOUS_ALIAS = "42P09";
    /// `ambiguous_function`
    AMBIGUOUS_FUNCTION = "42725";
    /// `grouping_error`
    GROUPING = "42803";
    /// `datatype_mismatch`
    DATATYPE_MISMATCH = "42804";
    /// `wrong_object_type`
    WRONG_OBJECT_TYPE = "42809";
    /// `cannot_coerce`
    CANNOT_COERCE = "42846";
    /// `ambiguous_parameter`
    AMBIGUOUS_PARAMETER = "42P08";
    /// `invalid_column_reference`
    INVALID_COLUMN_REFERENCE = "42P10";
    /// `indeterminate_datatype`
    INDETERMINATE_DATATYPE = "42P18";
    /// `invalid_recursion`
    INVALID_RECURSION = "42P19";
    /// `windowing_error`
    WINDOWING = "42P20";
    /// `indeterminate_collation`
    COLLATION = "42P21";
    /// `disk_full`
    DISK_FULL = "53100";
    /// `out_of_memory`
    OUT_OF_MEMORY = "53200";
    /// `configuration_limit_exceeded`
    LIMIT_EXCEEDED = "53400";
    /// `program_limit_exceeded`
    PROGRAM_LIMIT = "54000";
    /// `statement_too_complex`
    TOO_COMPLEX = "54001";
    /// `object_not_in_prerequisite_state`
    NOT_IN_PREREQUISITE_STATE = "55000";
    /// `query_canceled`
    QUERY_CANCELED = "57014";
    /// `admin_shutdown`
    ADMIN_SHUTDOWN = "57P01";
    /// `cannot_connect_now`
    CANNOT_CONNECT_NOW = "57P03";
    /// `io_error`
    IO_ERROR = "58030";
    /// `transaction_resolution_unknown`
    TRANSACTION_RESOLUTION_UNKNOWN = "08007";
    /// `snapshot_too_old`
    SNAPSHOT_TOO_OLD = "72000";
    /// `internal_error`
    INTERNAL = "XX000";
    /// `data_corrupted`
    DATA_CORRUPTED = "XX001";
}

/// Maximum length of a message or detail, which may quote a value. Too low: lists of objects are cut. Too high:
/// errors that clients do not read fill the memory.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

fn shorten(message: String) -> String {
    if message.len() <= MESSAGE_BYTES_MAX {
        return message;
    }
    format!(
        "{}...",
        &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]
    )
}

impl SqlError {
    /// Creates an error.
    pub fn new(state: SqlState, message: impl Into<String>) -> Self {
        Self(Box::new(Fields {
            state,
            message: shorten(message.into()),
            detail: None,
            hint: None,
            object: ErrorObject::default(),
            place: ErrorPlace::default(),
        }))
    }

    /// Adds a line with more facts.
    #[must_use]
    pub fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(shorten(detail.into()));
        self
    }

    /// Adds advice.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Names the object that the error is about.
    #[must_use]
    pub fn with_object(mut self, object: ErrorObject) -> Self {
        self.0.object = object;
        self
    }

    /// Creates the error for a feature of PostgreSQL that does not exist here.
    pub fn unsupported(feature: impl fmt::Display) -> Self {
        let message = format!("{feature} is not supported");
        Self::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    }

    /// Creates the error for a result that its type cannot hold.
    pub fn out_of_range(type_name: &str) -> Self {
        Self::new(SqlState::NUMERIC_RANGE, format!("{type_name} out of range"))
    }

    /// Creates the error for an invalid argument.
    pub fn parameter(message: impl Into<String>) -> Self {
        Self::new(SqlState::INVALID_PARAMETER, message)
    }

    /// Returns the SQLSTATE.
    pub fn state(&self) -> SqlState {
        self.0.state
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Returns further facts.
    pub fn detail(&self) -> Option<&str> {
        self.0.detail.as_deref()
    }

    /// Returns the object that the error is about.
    pub fn object(&self) -> &ErrorObject {
        &self.0.object
    }

    /// Returns advice.
    pub fn hint(&self) -> Option<&str> {
        self.0.hint.as_deref()
    }

    /// Returns the position in the text of the client: a count of characters that starts at 1.
    pub fn position(&self) -> Option<usize> {
        match self.0.place {
            ErrorPlace::At(position) => Some(position),
            _ => None,
        }
    }

    /// Sets the position, unless there is one.
    ///
    /// Bare integer: a count of characters, as the spans of the parser hold it; 0 is no position.
    #[must_use]
    pub fn at_position(mut self, position: u64) -> Self {
        if *self.place() == ErrorPlace::Unknown
            && let Ok(position) = usize::try_from(position)
            && position > 0
        {
            *self.place_mut() = ErrorPlace::At(position);
        }
        self
    }

    /// Names the part of the statement that the error is about, so that the binder can find its position.
    #[must_use]
    pub fn about(mut self, part: StatementPart) -> Self {
        if *self.place() == ErrorPlace::Unknown {
            *self.place_mut() = ErrorPlace::Part(part);
        }
        self
    }

    /// Returns the place in the text of the client.
    pub fn place(&self) -> &ErrorPlace {
        &self.0.place
    }

    /// Returns the place, to change it.
    pub fn place_mut(&mut self) -> &mut ErrorPlace {
        &mut self.0.place
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl fmt::Debug for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for SqlError {}

impl From<InputError> for SqlError {
    fn from(error: InputError) -> Self {
        let InputError::NumericField(modifier) = error else {
            return Self::new(error.sql_state(), error.to_string());
        };
        let (precision, scale) = (modifier.precision(), modifier.scale());
        let limit = match i32::from(precision) - i32::from(scale) {
            0 => "1".to_owned(),
            digits => format!("10^{digits}"),
        };
        let detail = format!(
            "A field with precision {precision}, scale {scale} must round to an absolute value less than {limit}."
        );
        Self::new(error.sql_state(), "numeric field overflow").with_detail(detail)
    }
}
