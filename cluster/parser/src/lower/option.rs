//! Lists of options, which the grammar passes on without checking their names.

use pg_raw_parse::{Node as Raw, nodes};
use pyralog_types::{SqlError, SqlState};

use super::{Lowerer, cast, name, optional_name, unexpected};
use crate::ast::{StorageParameter, Tuning};

/// Returns the options of a list.
pub(super) fn options<'a>(
    list: impl IntoIterator<Item: Into<Raw<'a>>>,
) -> Result<Vec<&'a nodes::DefElem>, SqlError> {
    list.into_iter()
        .map(|item| cast::<nodes::DefElem>(item.into()))
        .collect()
}

pub(super) fn option_name(option: &nodes::DefElem) -> &str {
    option.defname().unwrap_or_default()
}

/// Refuses the first feature that is present.
pub(super) fn refuse(features: &[(bool, &str)]) -> Result<(), SqlError> {
    match features.iter().find(|(is_present, _)| *is_present) {
        Some((_, feature)) => Err(SqlError::unsupported(feature)),
        None => Ok(()),
    }
}

/// Returns the letter by which a node encodes a choice.
pub(super) fn letter(code: std::ffi::c_char) -> char {
    code.to_ne_bytes()[0].into()
}

pub(super) fn is_cascade(behavior: nodes::DropBehavior::Type) -> bool {
    behavior == nodes::DropBehavior::DROP_CASCADE
}

impl Lowerer<'_> {
    /// Returns the options of a list in which none may occur twice.
    pub(super) fn distinct_options<'a>(
        &self,
        list: impl IntoIterator<Item: Into<Raw<'a>>>,
    ) -> Result<Vec<&'a nodes::DefElem>, SqlError> {
        let (options, mut names) = (options(list)?, std::collections::BTreeSet::new());
        for option in options.iter().copied() {
            if !names.insert(option_name(option)) {
                return Err(self.error(
                    SqlState::SYNTAX_ERROR,
                    "conflicting or redundant options",
                    option.location,
                ));
            }
        }
        Ok(options)
    }

    /// Returns the value of an option as text.
    pub(super) fn option_text(&self, value: Raw<'_>) -> Result<String, SqlError> {
        Ok(match value {
            Raw::String(text) => text.sval().unwrap_or_default().to_owned(),
            Raw::Integer(number) => number.ival.to_string(),
            Raw::Float(number) => number.fval().unwrap_or_default().to_owned(),
            Raw::Boolean(value) => value.boolval.to_string(),
            Raw::A_Const(constant) => constant.val().ok_or_else(unexpected)?.to_string(),
            Raw::A_Star(_) => "*".to_owned(),
            // The grammar takes a word for the name of a type.
            Raw::TypeName(word) => {
                let parts: Vec<_> = word
                    .names()
                    .iter()
                    .filter_map(nodes::String::sval)
                    .collect();
                parts.join(".")
            }
            Raw::ParamRef(parameter) => return Err(self.syntax_error_at(parameter.location)),
            _ => {
                return Err(SqlError::parameter(
                    "the value of an option must be a word, a number or a string",
                ));
            }
        })
    }

    /// Returns the value of an option as text, if it has one.
    pub(super) fn optional_text(&self, value: Raw<'_>) -> Result<Option<String>, SqlError> {
        match value {
            Raw::None => Ok(None),
            value => self.option_text(value).map(Some),
        }
    }

    pub(super) fn option_integer(&self, value: Raw<'_>) -> Result<i64, SqlError> {
        let text = self.option_text(value)?;
        text.parse()
            .map_err(|error: std::num::ParseIntError| match error.kind() {
                std::num::IntErrorKind::PosOverflow | std::num::IntErrorKind::NegOverflow => {
                    let message = format!("value \"{text}\" is out of range for type bigint");
                    SqlError::new(SqlState::NUMERIC_RANGE, message)
                }
                _ => {
                    let message = format!("invalid input syntax for type bigint: \"{text}\"");
                    SqlError::new(SqlState::INVALID_TEXT, message)
                }
            })
    }

    /// Reports whether an option is on. Its value may be missing.
    pub(super) fn is_on(&self, option: &nodes::DefElem) -> Result<bool, SqlError> {
        let value = self.optional_text(option.arg())?;
        match value.map(|value| value.to_lowercase()).as_deref() {
            None | Some("true" | "on" | "1") => Ok(true),
            Some("false" | "off" | "0") => Ok(false),
            Some(_) => {
                let message = format!("{} requires a Boolean value", option_name(option));
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
        }
    }

    pub(super) fn storage_parameters<'a>(
        &self,
        list: impl IntoIterator<Item: Into<Raw<'a>>>,
    ) -> Result<Vec<StorageParameter>, SqlError> {
        let parameters = options(list)?.into_iter().map(|option| {
            Ok(StorageParameter {
                namespace: optional_name(option.defnamespace())?,
                name: name(option.defname())?,
                value: self.optional_text(option.arg())?,
            })
        });
        parameters.collect()
    }

    /// Lowers `WITH (…)` and `TABLESPACE`.
    pub(super) fn tuning<'a>(
        &self,
        parameters: impl IntoIterator<Item: Into<Raw<'a>>>,
        tablespace: Option<&str>,
    ) -> Result<Vec<Tuning>, SqlError> {
        let mut tuning = vec![Tuning::Parameters(self.storage_parameters(parameters)?)];
        tuning.extend(optional_name(tablespace)?.map(Tuning::Tablespace));
        Ok(tuning)
    }
}
