//! The configuration file layer. It walks the TOML tree itself, so that it reports all
//! errors at once, each with its line number.

use std::ops::Range;
use std::path::Path;

use pyralog_genesis::toml_text::{Line, LineIndex};
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use crate::error::ConfigError;
use crate::error_kind::ConfigErrorKind;
use crate::layers::ConfigMerger;
use crate::origin::Origin;
use crate::suggest::{suggest_section, suggest_setting};
use crate::table::{SECTIONS, Setting, find_setting};
use crate::value::ValueKind;

/// Maximum size of the configuration file: ten times the commented defaults. Too low: no
/// space for the operator's comments. Too high: the parser may allocate an error for
/// every byte of a malformed file.
pub const CONFIG_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of `{` in the file. Settings need no inline tables, but log filters and
/// comments may contain braces. Each brace may open a table in which a dotted key creates
/// 80 more, and dropping thousands of nested tables overflows the stack of a thread.
pub(crate) const BRACE_COUNT_MAX: usize = 8;

/// Parser message for a duplicate key.
const DUPLICATE_KEY: &str = "duplicate key";

/// Result of one line: a setting with its unquoted value, or an error.
struct ParsedLine {
    line: Line,
    outcome: Result<(&'static Setting, String), (String, ConfigErrorKind)>,
}

/// Applies the settings of a configuration file.
pub(crate) fn apply_file(layering: &mut ConfigMerger, path: &Path, text: &str) {
    let mut given = read(text);
    given.sort_by_key(|given| given.line);
    for ParsedLine { line, outcome } in given {
        let path = path.to_path_buf();
        let origin = Origin::File { path, line };
        match outcome {
            Ok((setting, text)) => layering.apply(setting, &text, origin),
            Err((key, problem)) => layering.report(ConfigError::new(origin, &key, problem)),
        }
    }
}

fn read(text: &str) -> Vec<ParsedLine> {
    let mut reader = Reader::new(text);
    let found = text.len();
    let mut braces = text.bytes().enumerate().filter(|(_, byte)| *byte == b'{');
    if found > CONFIG_BYTES_MAX {
        reader.report(0, "", ConfigErrorKind::FileTooLong { found });
    } else if let Some((at, _)) = braces.nth(BRACE_COUNT_MAX) {
        reader.report(at, "", ConfigErrorKind::TooManyBraces);
    } else {
        match DeTable::parse_recoverable(text) {
            (root, errors) if errors.is_empty() => reader.read_root(root.get_ref()),
            (_, errors) => reader.report_syntax(errors),
        }
    }
    reader.parsed_lines
}

struct Reader<'t> {
    text: &'t str,
    lines: LineIndex<'t>,
    parsed_lines: Vec<ParsedLine>,
}

impl<'t> Reader<'t> {
    fn new(text: &'t str) -> Self {
        Self {
            text,
            lines: LineIndex::of(text),
            parsed_lines: Vec::new(),
        }
    }

    fn report(&mut self, at: usize, key: &str, problem: ConfigErrorKind) {
        let line = self.lines.line_at(at);
        let outcome = Err((key.to_owned(), problem));
        self.parsed_lines.push(ParsedLine { line, outcome });
    }

    fn report_syntax(&mut self, errors: Vec<toml::de::Error>) {
        for error in errors {
            let Range { start, end } = error.span().unwrap_or_default();
            if error.message() == DUPLICATE_KEY {
                let key = self.text.get(start..end).unwrap_or_default();
                self.report(start, key, ConfigErrorKind::Duplicate);
            } else {
                let message = error.message().to_owned();
                self.report(start, "", ConfigErrorKind::Syntax { message });
            }
        }
        // The parser reports follow-up errors after the first error of a line.
        self.parsed_lines.sort_by_key(|given| given.line);
        self.parsed_lines.dedup_by_key(|given| given.line);
    }

    fn read_root(&mut self, root: &DeTable<'_>) {
        for (key, value) in root {
            let (name, at) = (key.get_ref().as_ref(), key.span().start);
            let known = SECTIONS.iter().find(|section| section.name == name);
            match (known, value.get_ref()) {
                (Some(_), DeValue::Table(table)) => self.read_section(name, table),
                (Some(_), other) => {
                    let (found, example) = (type_of(other), format!("[{name}]"));
                    self.report(at, name, ConfigErrorKind::WrongType { found, example });
                }
                (None, DeValue::Table(_)) => {
                    let suggestion = suggest_section(name).map(str::to_owned);
                    self.report(at, name, ConfigErrorKind::UnknownSection { suggestion });
                }
                (None, _) => self.report_unknown(at, name),
            }
        }
    }

    fn read_section(&mut self, section: &str, table: &DeTable<'_>) {
        for (name, value) in table {
            let key = format!("{section}.{}", name.get_ref());
            let at = name.span().start;
            let Some(setting) = find_setting(&key) else {
                self.report_unknown(at, &key);
                continue;
            };
            match unquoted_value(setting, value.get_ref()) {
                Ok(text) => {
                    let line = self.lines.line_at(at);
                    let outcome = Ok((setting, text));
                    self.parsed_lines.push(ParsedLine { line, outcome });
                }
                Err(problem) => self.report(at, &key, problem),
            }
        }
    }

    fn report_unknown(&mut self, at: usize, key: &str) {
        let suggestion = suggest_setting(key).map(|setting| setting.key.to_owned());
        self.report(at, key, ConfigErrorKind::UnknownSetting { suggestion });
    }
}

/// Returns the value in the syntax of `--set` if it has the type of the setting.
fn unquoted_value(setting: &Setting, value: &DeValue<'_>) -> Result<String, ConfigErrorKind> {
    match (setting.form, value) {
        (ValueKind::Text | ValueKind::Size | ValueKind::Duration, DeValue::String(text)) => {
            Ok(text.to_string())
        }
        (ValueKind::Boolean, DeValue::Boolean(value)) => Ok(value.to_string()),
        (ValueKind::Number, DeValue::Integer(integer)) => {
            let number = u128::from_str_radix(integer.as_str(), integer.radix());
            // An integer out of range stays as written; `read` rejects it.
            Ok(number.map_or_else(|_| integer.as_str().to_owned(), |number| number.to_string()))
        }
        // `read` reports the missing unit, which helps more than a type error.
        (ValueKind::Size, DeValue::Integer(integer)) => Ok(integer.to_string()),
        (ValueKind::List, DeValue::Array(list)) => join(setting, list),
        (_, other) => Err(wrong_type(setting, other)),
    }
}

/// Joins the entries with commas if splitting them again yields the same entries.
fn join(setting: &Setting, list: &DeArray<'_>) -> Result<String, ConfigErrorKind> {
    let mut entries = Vec::new();
    for (index, entry) in list.iter().map(Spanned::get_ref).enumerate() {
        let text = entry.as_str().ok_or_else(|| wrong_type(setting, entry))?;
        if text.contains(',') || text.trim() != text || text.is_empty() {
            return Err(ConfigErrorKind::InvalidWebOrigin { entry: index + 1 });
        }
        entries.push(text);
    }
    Ok(entries.join(","))
}

fn wrong_type(setting: &Setting, value: &DeValue<'_>) -> ConfigErrorKind {
    let example = match setting.form {
        // The default list is empty and would not show the syntax of an entry.
        ValueKind::List => format!("{} = [\"https://app.example.com\"]", setting.name()),
        _ => setting.to_toml(),
    };
    let found = type_of(value);
    ConfigErrorKind::WrongType { found, example }
}

fn type_of(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "a string",
        DeValue::Integer(_) => "a number",
        DeValue::Float(_) => "a floating-point number",
        DeValue::Boolean(_) => "a boolean",
        DeValue::Datetime(_) => "a date or time",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}
