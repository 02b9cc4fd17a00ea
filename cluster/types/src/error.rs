//! Errors of text input, with the SQLSTATE that clients branch on.

use std::fmt;

use crate::modifier::{CharacterLimit, NumericModifier};

/// Five-character error code of SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlState(pub(crate) &'static str);

impl SqlState {
    /// Returns the code.
    pub fn code(self) -> &'static str {
        self.0
    }
}

/// Error for text that is not a value of a type. The messages follow
/// PostgreSQL 15.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InputError {
    /// The text is not a value of the type.
    #[error("invalid input syntax for type {type_name}: \"{input}\"")]
    Syntax {
        /// Name of the type.
        type_name: &'static str,
        /// Start of the text.
        input: Excerpt,
    },
    /// The text is not a date or time.
    #[error("invalid input syntax for type {type_name}: \"{input}\"")]
    DatetimeSyntax {
        /// Name of the type.
        type_name: &'static str,
        /// Start of the text.
        input: Excerpt,
    },
    /// The number does not fit the type.
    #[error("value \"{input}\" is out of range for type {type_name}")]
    NumberRange {
        /// Name of the type.
        type_name: &'static str,
        /// Start of the text.
        input: Excerpt,
    },
    /// The number has too many digits for any `numeric`.
    #[error("value overflows numeric format")]
    NumericOverflow,
    /// The number does not fit the precision of the column.
    #[error(
        "numeric field overflow: a field with precision {}, scale {} cannot hold the value",
        .0.precision(), .0.scale()
    )]
    NumericField(NumericModifier),
    /// A part of a date or time is out of range, such as the month 13.
    #[error("date/time field value out of range: \"{0}\"")]
    DatetimeField(Excerpt),
    /// The date or time is before the first or after the last of its type.
    #[error("{type_name} out of range: \"{input}\"")]
    DatetimeRange {
        /// Name of the type.
        type_name: &'static str,
        /// Start of the text.
        input: Excerpt,
    },
    /// A part of an interval is out of range.
    #[error("interval field value out of range: \"{0}\"")]
    IntervalField(Excerpt),
    /// The offset from UTC is too large.
    #[error("time zone displacement out of range: \"{0}\"")]
    ZoneOffset(Excerpt),
    /// The name of the time zone is unknown.
    #[error("time zone \"{0}\" not recognized")]
    UnknownZone(Excerpt),
    /// The text is too long for the column.
    #[error("value too long for type {type_name}({limit})")]
    TooManyCharacters {
        /// Name of the type.
        type_name: &'static str,
        /// Maximum of the column.
        limit: CharacterLimit,
    },
    /// The text contains the character NUL.
    #[error("invalid byte sequence for encoding \"UTF8\": 0x00")]
    Nul,
    /// A JSON string contains `\u0000`, which text cannot represent.
    #[error("unsupported Unicode escape sequence: \\u0000 cannot be converted to text")]
    NulEscape,
    /// The text after `\x` is not hexadecimal.
    #[error("invalid hexadecimal data: {0}")]
    Hexadecimal(&'static str),
    /// The text is not a label of the enum type.
    #[error("invalid input value for enum {type_name}: \"{input}\"")]
    EnumLabel {
        /// Name of the type.
        type_name: String,
        /// Start of the text.
        input: Excerpt,
    },
    /// The text is not an array.
    #[error("malformed array literal: \"{0}\"")]
    ArraySyntax(Excerpt),
    /// A dimension ends before it begins.
    #[error("upper bound cannot be less than lower bound")]
    ArrayBounds,
    /// The value exceeds a limit of the type.
    #[error("{0}")]
    Limit(&'static str),
    /// The value is nested too deeply.
    #[error(
        "jsonb value is nested more than {} levels deep",
        crate::JSONB_DEPTH_MAX
    )]
    Depth,
}

impl InputError {
    /// Returns the SQLSTATE that PostgreSQL 15 reports for the error.
    pub fn sql_state(&self) -> SqlState {
        SqlState(match self {
            Self::Syntax { .. } | Self::EnumLabel { .. } | Self::ArraySyntax(_) => "22P02",
            Self::DatetimeSyntax { .. } => "22007",
            Self::NumberRange { .. } | Self::NumericOverflow | Self::NumericField(_) => "22003",
            Self::DatetimeField(_) | Self::DatetimeRange { .. } => "22008",
            Self::IntervalField(_) => "22015",
            Self::ZoneOffset(_) => "22009",
            Self::UnknownZone(_) | Self::Hexadecimal(_) => "22023",
            Self::TooManyCharacters { .. } => "22001",
            Self::Nul => "22021",
            Self::NulEscape => "22P05",
            Self::ArrayBounds => "2202E",
            Self::Limit(_) => "54000",
            Self::Depth => "54001",
        })
    }

    /// Creates the error for a text that is no value of a type.
    pub fn syntax(type_name: &'static str, input: &str) -> Self {
        Self::Syntax {
            type_name,
            input: Excerpt::new(input),
        }
    }

    pub(crate) fn number_range(type_name: &'static str, input: &str) -> Self {
        Self::NumberRange {
            type_name,
            input: Excerpt::new(input),
        }
    }
}

/// Start of the text that an error is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt(Box<str>);

impl Excerpt {
    /// Keeps the first 200 characters, so that an error does not copy a large value.
    pub fn new(text: &str) -> Self {
        let end = text
            .char_indices()
            .nth(200)
            .map_or(text.len(), |(end, _)| end);
        Self(text[..end].into())
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
