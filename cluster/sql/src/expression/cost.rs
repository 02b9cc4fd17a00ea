//! Work, memory and cancellation of functions.
//!
//! Every function, operator, cast, aggregate and set-returning function runs inside [`Invocation::run`]:
//!
//! 1. Before the call, it estimates the size of what the function builds, from the types and values of the arguments.
//!    It charges work for that size, reserves scratch space, and checks for cancellation.
//! 2. After the call, it checks the size and depth of the result, charges for it, and reserves its memory.
//!
//! So a function needs no accounting of its own if its time and memory are linear in that size. Others declare their
//! result with [`Invocation::charge_bytes`], or call [`Evaluator::charge`] in their loop.

use pyralog_types::size::{
    ITEM_BYTES, datum_bytes, json_bytes, jsonb_text_bytes, parsed_bytes, row_bytes, text_bytes,
};
use pyralog_types::{Datum, SqlError, SqlState};

use super::evaluate::{Evaluator, Invocation};
use crate::query::BYTES_PER_UNIT;
use crate::sql_type::{Category, SqlType};

/// Size up to which arguments or a result cost nothing but the call. Too low: ordinary calls are slower. Too high:
/// nested rows have a text that nobody has reserved.
const FREE_BYTES_MAX: usize = 256;
/// Size that a byte of a template or name counts as, because it may become a token that is looked up.
const TOKEN_BYTES: usize = 128;
/// Size that a byte counts as in a list of names, a date or an interval, which are split into words.
const WORD_BYTES: usize = 48;
/// Maximum depth of rows and arrays in each other. Too low: generated queries fail. Too high: comparing or dropping a
/// value overflows the stack.
const DEPTH_MAX: usize = 100;
/// Digits beyond which a logarithm or exponential takes no further terms.
const SERIES_DIGITS_MAX: usize = 4_096;

impl Evaluator<'_> {
    /// Charges work, and checks for cancellation from time to time.
    #[inline]
    pub(crate) fn charge(&self, units: usize) -> Result<(), SqlError> {
        self.run.budget.charge(units)?;
        self.advance(units)
    }

    /// Counts an operation that reads at most this many bytes and usually far fewer, such as a comparison. It is
    /// work only where someone pays for the worst case.
    #[inline]
    pub(crate) fn count_read(&self, bytes: usize) -> Result<(), SqlError> {
        let units = bytes / BYTES_PER_UNIT;
        self.advance(1 + units)?;
        if bytes > FREE_BYTES_MAX && self.run.budget.is_metered() {
            self.run.budget.charge(units)?;
        }
        Ok(())
    }

    #[inline]
    fn advance(&self, steps: usize) -> Result<(), SqlError> {
        if self.run.budget.advance(steps) {
            self.environment.session.check_canceled()?;
        }
        Ok(())
    }

    /// Reserves the memory of a value for as long as the statement has it.
    pub(crate) fn track(&self, datum: &Datum) -> Result<(), SqlError> {
        let bytes = datum_bytes(datum);
        if bytes > FREE_BYTES_MAX {
            self.advance(bytes / BYTES_PER_UNIT)?;
            self.run.budget.track(datum, bytes)?;
        }
        Ok(())
    }
}

impl Invocation<'_> {
    /// Runs the code of a function within the limits of the statement. `values` returns the values in its result.
    #[inline]
    pub(crate) fn run<T>(
        &self,
        arguments: &[Datum],
        code: impl FnOnce() -> Result<T, SqlError>,
        values: impl FnOnce(&T) -> &[Datum],
    ) -> Result<T, SqlError> {
        self.evaluator.charge(1)?;
        let argument_bytes = row_bytes(arguments);
        if argument_bytes > FREE_BYTES_MAX && !self.is_lookup(arguments) {
            let bytes = self.estimate(arguments).max(argument_bytes);
            self.evaluator.charge(bytes / BYTES_PER_UNIT)?;
            self.evaluator.run.budget.reserve_scratch(bytes)?;
        }
        let result = code();
        self.evaluator.run.budget.release_scratch();
        let result = result?;
        for value in values(&result) {
            if matches!(value, Datum::Numeric(_)) && self.is_series() {
                self.count_series(value)?;
            }
            let bytes = datum_bytes(value);
            if bytes > FREE_BYTES_MAX {
                self.admit(value, bytes, arguments)?;
            }
        }
        Ok(result)
    }

    /// Returns an error if a growing result is too long, and reserves its memory.
    pub(crate) fn check_bytes(&self, bytes: usize) -> Result<(), SqlError> {
        self.evaluator.charge(1)?;
        self.evaluator.run.budget.check_value(bytes)?;
        self.evaluator.run.budget.reserve_scratch(bytes)
    }

    /// Charges for bytes that the result will have, before they are allocated.
    pub(crate) fn charge_bytes(&self, bytes: usize) -> Result<(), SqlError> {
        self.evaluator.run.budget.check_value(bytes)?;
        self.evaluator.charge(bytes / BYTES_PER_UNIT)?;
        self.evaluator.run.budget.reserve_scratch(bytes)
    }

    /// Charges for arguments that the system catalogue splits into names, before it does.
    pub(crate) fn charge_names(&self, arguments: &[Datum]) -> Result<(), SqlError> {
        let length = sum_texts(arguments, &str::len);
        if length <= FREE_BYTES_MAX {
            return Ok(());
        }
        let bytes = length.saturating_mul(WORD_BYTES);
        self.evaluator.charge(bytes / BYTES_PER_UNIT)?;
        self.evaluator.run.budget.reserve_scratch(bytes)
    }

    /// Checks a large result, charges for it, and reserves its memory.
    fn admit(&self, value: &Datum, bytes: usize, arguments: &[Datum]) -> Result<(), SqlError> {
        let budget = &self.evaluator.run.budget;
        budget.track(value, bytes)?;
        if self.is_lookup(arguments) {
            return Ok(());
        }
        self.evaluator.charge(bytes / BYTES_PER_UNIT)?;
        match value {
            // A stored value or parameter may be longer than those that functions create.
            _ if arguments
                .iter()
                .any(|argument| datum_bytes(argument) >= bytes) =>
            {
                Ok(())
            }
            Datum::Text(text) | Datum::Char(text) => budget.check_value(text.len()),
            Datum::Bytea(content) => budget.check_value(content.len()),
            _ if depth(value) > DEPTH_MAX => {
                let message = format!("value is nested more than {DEPTH_MAX} levels deep");
                Err(SqlError::new(SqlState::TOO_COMPLEX, message))
            }
            _ => Ok(()),
        }
    }

    /// Reports whether the function only looks up a part or property of its first argument.
    fn is_lookup(&self, arguments: &[Datum]) -> bool {
        let Some((first, keys)) = arguments.split_first() else {
            return false;
        };
        let is_lookup = match self.name {
            "array_dims" | "array_length" | "array_lower" | "array_ndims" | "array_upper"
            | "cardinality" | "get_bit" | "get_byte" | "jsonb_array_length" | "jsonb_typeof"
            | "octet_length" | "subscript" => true,
            "->" | "->>" | "#>" | "#>>" => matches!(first, Datum::Jsonb(_)),
            _ => false,
        };
        is_lookup && row_bytes(keys) <= FREE_BYTES_MAX
    }

    fn is_series(&self) -> bool {
        matches!(
            self.name,
            "^" | "exp" | "ln" | "log" | "log10" | "pow" | "power"
        )
    }

    /// Counts the terms of a series, whose number and length both grow with the digits of the result.
    fn count_series(&self, result: &Datum) -> Result<(), SqlError> {
        let digits = (datum_bytes(result) + 16).min(SERIES_DIGITS_MAX);
        self.evaluator.count_read(digits * digits)
    }

    /// Estimates the size of what the function builds.
    fn estimate(&self, arguments: &[Datum]) -> usize {
        match (self.name, arguments) {
            ("string_to_array" | "string_to_table", [Datum::Text(subject), separator, ..]) => {
                let count = match separator {
                    Datum::Text(separator) if separator.is_empty() => 0,
                    Datum::Text(separator) => subject.matches(&**separator).count(),
                    _ => subject.chars().count(),
                };
                subject.len() + count * ITEM_BYTES
            }
            ("jsonb_pretty", [Datum::Jsonb(value)]) => jsonb_text_bytes(value, 4),
            (
                "quote_ident" | "quote_literal" | "quote_nullable" | "like_escape"
                | "similar_to_escape",
                [subject, ..],
            ) => text_bytes(subject).saturating_mul(2),
            ("translate", [_, Datum::Text(set), ..]) => set.len() * 16,
            ("parse_ident" | "to_char" | "to_date" | "to_number" | "to_timestamp", _) => {
                sum_texts(arguments, &|text| text.len() * TOKEN_BYTES)
            }
            _ => {
                let arguments = arguments.iter().zip(&self.types.arguments);
                let sizes =
                    arguments.map(|(argument, from)| self.estimate_conversion(argument, from));
                sizes.fold(0, usize::saturating_add)
            }
        }
    }

    /// Estimates the size of an argument as a part of the result.
    fn estimate_conversion(&self, argument: &Datum, from: &SqlType) -> usize {
        let texts = |size: &dyn Fn(&str) -> usize| sum_texts(std::slice::from_ref(argument), size);
        let parsed = || texts(&|text| parsed_bytes(text.as_bytes()));
        let is_cast = self.name == "cast";
        let (to, is_array) = match &self.types.result {
            SqlType::Array(element) => (&**element, true),
            other => (other, false),
        };
        let is_text = matches!(argument, Datum::Text(_) | Datum::Char(_));
        let added = match to {
            _ if to.is_object_reference() => texts(&|text| text.len() * TOKEN_BYTES),
            SqlType::Int2Vector | SqlType::OidVector => texts(&|text| text.len() * ITEM_BYTES),
            SqlType::Date
            | SqlType::Time
            | SqlType::Timestamp
            | SqlType::Timestamptz
            | SqlType::Interval => texts(&|text| text.len() * WORD_BYTES),
            _ if is_array && is_cast && is_text => parsed(),
            _ if is_array && !is_cast => 0,
            _ if *from == SqlType::Json => parsed(),
            SqlType::Jsonb if *from == SqlType::Jsonb => 0,
            SqlType::Jsonb => parsed().max(json_bytes(argument)),
            SqlType::Json if is_cast => parsed().max(json_bytes(argument)),
            SqlType::Json => json_bytes(argument),
            SqlType::Record | SqlType::Row(_) if *from == SqlType::Jsonb => text_bytes(argument),
            _ if to.category() == Category::String && !is_text => text_bytes(argument),
            _ => 0,
        };
        datum_bytes(argument).saturating_add(added)
    }
}

/// Adds the sizes of all texts in some values.
fn sum_texts(values: &[Datum], size: &dyn Fn(&str) -> usize) -> usize {
    let sizes = values.iter().map(|value| match value {
        Datum::Text(text) | Datum::Char(text) => size(text),
        other => sum_texts(parts(other), size),
    });
    sizes.fold(0, usize::saturating_add)
}

fn depth(value: &Datum) -> usize {
    parts(value)
        .iter()
        .map(|part| depth(part) + 1)
        .max()
        .unwrap_or(0)
}

fn parts(value: &Datum) -> &[Datum] {
    match value {
        Datum::Array(array) => array.elements(),
        Datum::Record(fields) => fields,
        _ => &[],
    }
}
