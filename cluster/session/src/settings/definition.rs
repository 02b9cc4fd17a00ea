//! Names, types and defaults of the settings, and the validation of their values.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_pgwire::session::SIGNED_TREE_HEAD;
use pyralog_sql::SettingInfo;
use pyralog_sql::expression::split_identifiers;
use pyralog_types::{ColumnType, Datum, SqlError, SqlState, TimeZone};

use super::number::NumberType;
use super::{RESTRICTED, SIGN_TREE_HEAD};
use crate::distributed::{DISTRIBUTE, DISTRIBUTE_MODES};
use crate::large_read::{ENGINES, SETTING};

/// Definition of a setting.
#[derive(Debug)]
pub(super) struct Definition {
    /// Name in the spelling of `SHOW`.
    pub(super) name: &'static str,
    pub(super) permission: Permission,
    pub(super) kind: Kind,
    pub(super) default: String,
    /// Whether the database supports only the default.
    is_fixed: bool,
}

/// Roles that may change a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    Everybody,
    Superuser,
    Nobody,
}

/// Type of a setting.
#[derive(Debug)]
pub(super) enum Kind {
    Bool,
    Choice(Vec<&'static str>),
    Number(NumberType),
    Text,
    /// Printable ASCII with the length of a name.
    Label,
    DateStyle,
    Encoding,
    SearchPath,
    TimeZone,
}

/// Settings by their names in lower case.
static DEFINITIONS: LazyLock<BTreeMap<String, Definition>> = LazyLock::new(|| {
    let parse = |name, is_fixed| {
        section(name)
            .map(move |line| Definition::parse(line, is_fixed).expect("the definitions are valid"))
    };
    let own = [
        (DISTRIBUTE, Kind::Choice(DISTRIBUTE_MODES.to_vec()), "auto"),
        (SETTING, Kind::Choice(ENGINES.to_vec()), "auto"),
        (RESTRICTED, Kind::Bool, "off"),
        (SIGN_TREE_HEAD, Kind::Bool, "off"),
        (SIGNED_TREE_HEAD, Kind::Text, ""),
    ]
    .map(|(name, kind, default)| Definition {
        name,
        permission: if name == SIGNED_TREE_HEAD {
            Permission::Nobody
        } else {
            Permission::Everybody
        },
        kind,
        default: default.to_owned(),
        is_fixed: false,
    });
    parse("[effective]", false)
        .chain(parse("[ignored]", false))
        .chain(parse("[fixed]", true))
        .chain(own)
        .map(|definition| (definition.name.to_ascii_lowercase(), definition))
        .collect()
});

fn section(heading: &'static str) -> impl Iterator<Item = &'static str> {
    include_str!("definitions.txt")
        .lines()
        .skip_while(move |line| *line != heading)
        .skip(1)
        .take_while(|line| !line.is_empty())
}

impl Definition {
    /// Finds a setting by its name in lower case.
    pub(super) fn find(name: &str) -> Option<&'static Self> {
        DEFINITIONS.get(name)
    }

    /// Returns the settings that `SHOW ALL` lists, in its order.
    pub(super) fn listed() -> impl Iterator<Item = &'static Self> {
        let hidden = [
            "default_with_oids",
            "is_superuser",
            "role",
            "session_authorization",
        ];
        DEFINITIONS
            .values()
            .filter(move |definition| !hidden.contains(&definition.name))
    }

    fn parse(line: &'static str, is_fixed: bool) -> Option<Self> {
        let mut fields = line.split('|').map(str::trim);
        let name = fields.next()?;
        let permission = match fields.next()? {
            "user" => Permission::Everybody,
            "superuser" => Permission::Superuser,
            _ => Permission::Nobody,
        };
        let kind = Kind::parse(fields.next()?)?;
        let default = kind.accept(name, fields.next()?).ok()?;
        Some(Self {
            name,
            permission,
            kind,
            default,
            is_fixed,
        })
    }

    /// Returns the canonical form of a value, if it is valid and the database supports it.
    pub(super) fn accept(&self, value: &str) -> Result<String, SqlError> {
        let (name, default) = (self.name, &self.default);
        let accepted = self.kind.accept(name, value)?;
        let is_supported = match name {
            // All positive values select the shortest exact form.
            "extra_float_digits" => !accepted.starts_with(['-', '0']),
            _ => !self.is_fixed || accepted == *default,
        };
        if is_supported {
            return Ok(accepted);
        }
        Err(unsupported_value(name, value).with_hint(format!("Use \"{default}\".")))
    }

    /// Returns the row of `pg_settings`.
    pub(super) fn describe(
        &self,
        value: &str,
        reset_value: &str,
        source: &'static str,
    ) -> SettingInfo {
        let (type_name, number, choices) = match &self.kind {
            Kind::Bool => ("bool", None, None),
            Kind::Choice(choices) => ("enum", None, Some(choices.clone())),
            Kind::Number(number) if number.is_integer => ("integer", Some(*number), None),
            Kind::Number(number) => ("real", Some(*number), None),
            _ => ("string", None, None),
        };
        let without_unit = |value: &str| {
            number
                .and_then(|number| Some(number.format(number.parse(value)?)))
                .unwrap_or_else(|| value.to_owned())
        };
        SettingInfo {
            name: self.name,
            value: without_unit(value),
            default: without_unit(&self.default),
            reset_value: without_unit(reset_value),
            source,
            context: match self.permission {
                Permission::Everybody => "user",
                Permission::Superuser => "superuser",
                Permission::Nobody => "internal",
            },
            type_name,
            unit: number.and_then(|number| number.unit),
            min: number.map(|number| number.format(number.min)),
            max: number.map(|number| number.format(number.max)),
            choices,
        }
    }
}

impl Kind {
    fn parse(text: &'static str) -> Option<Self> {
        let (kind, rest) = text.split_once(' ').unwrap_or((text, ""));
        let mut words = rest.split(' ');
        Some(match kind {
            "bool" => Self::Bool,
            "enum" => Self::Choice(rest.split(',').collect()),
            "integer" | "real" => Self::Number(NumberType {
                is_integer: kind == "integer",
                min: words.next()?.parse().ok()?,
                max: words.next()?.parse().ok()?,
                unit: words.next(),
            }),
            "string" => Self::Text,
            "label" => Self::Label,
            "datestyle" => Self::DateStyle,
            "encoding" => Self::Encoding,
            "path" => Self::SearchPath,
            "zone" => Self::TimeZone,
            _ => return None,
        })
    }

    fn accept(&self, name: &str, value: &str) -> Result<String, SqlError> {
        let invalid = || invalid_value(name, value);
        let list = || {
            split_identifiers(value, ',')
                .ok_or_else(|| invalid().with_detail("List syntax is invalid."))
        };
        match self {
            Self::Text => Ok(value.to_owned()),
            Self::Label => {
                let printable = |byte| match byte {
                    b' '..=b'~' => char::from(byte),
                    _ => '?',
                };
                Ok(value.bytes().take(63).map(printable).collect())
            }
            Self::SearchPath => list().map(|_| value.to_owned()),
            Self::Bool => parse_switch(value).map(str::to_owned).ok_or_else(|| {
                SqlError::parameter(format!("parameter \"{name}\" requires a Boolean value"))
            }),
            Self::Choice(choices) => {
                let lower = value.to_ascii_lowercase();
                let wanted = match lower.as_str() {
                    "true" | "yes" | "1" => "on",
                    "false" | "no" | "0" => "off",
                    "debug" => "debug2",
                    "info" if name == "client_min_messages" => return Ok(lower),
                    other => other,
                };
                if choices.contains(&wanted) {
                    return Ok(wanted.to_owned());
                }
                Err(invalid().with_hint(format!("Available values: {}.", choices.join(", "))))
            }
            Self::Number(number) => number.accept(name, value),
            Self::DateStyle => {
                for word in list()? {
                    match word.to_ascii_lowercase().as_str() {
                        "iso" | "mdy" | "us" | "noneuro" | "noneuropean" | "default" => {}
                        "sql" | "postgres" | "german" | "ymd" | "dmy" | "euro" | "european" => {
                            return Err(unsupported_value(name, value));
                        }
                        _ => {
                            return Err(invalid()
                                .with_detail(format!("Unrecognized key word: \"{word}\".")));
                        }
                    }
                }
                Ok("ISO, MDY".to_owned())
            }
            Self::Encoding => {
                let letters: String = value.chars().filter(char::is_ascii_alphanumeric).collect();
                match letters.to_ascii_lowercase().as_str() {
                    // Text for a client with SQL_ASCII is not converted.
                    "utf8" | "unicode" | "sqlascii" => Ok("UTF8".to_owned()),
                    _ => Err(unsupported_value(name, value).with_hint("Use \"UTF8\".")),
                }
            }
            Self::TimeZone => TimeZone::from_setting(value)
                .map(|zone| zone.to_string())
                .ok_or_else(invalid),
        }
    }
}

fn parse_switch(value: &str) -> Option<&'static str> {
    let parsed = ColumnType::Bool
        .parse(value)
        .ok()
        .filter(|_| value == value.trim())?;
    Some(if matches!(parsed, Datum::Bool(true)) {
        "on"
    } else {
        "off"
    })
}

pub(super) fn invalid_value(name: &str, value: &str) -> SqlError {
    SqlError::parameter(format!(
        "invalid value for parameter \"{name}\": \"{value}\""
    ))
}

fn unsupported_value(name: &str, value: &str) -> SqlError {
    SqlError::unsupported(format!("value \"{value}\" for parameter \"{name}\""))
}

/// Returns the error for a name without a definition.
pub(super) fn unknown_setting(name: &str) -> SqlError {
    let mut unsupported = section("[unsupported]").flat_map(str::split_whitespace);
    if unsupported.any(|known| known.eq_ignore_ascii_case(name)) {
        return SqlError::unsupported(format!("configuration parameter \"{name}\""));
    }
    let message = format!("unrecognized configuration parameter \"{name}\"");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

/// Checks the name of a setting of an application: identifiers, separated by dots.
pub(super) fn check_custom_name(name: &str) -> Result<(), SqlError> {
    if !name.contains('.') {
        return Err(unknown_setting(name));
    }
    let is_letter = |next: char| next.is_ascii_alphabetic() || next == '_' || !next.is_ascii();
    let is_part = |next: char| is_letter(next) || next.is_ascii_digit() || next == '$';
    if name
        .split('.')
        .all(|part| part.starts_with(is_letter) && part.chars().all(is_part))
    {
        return Ok(());
    }
    let message = format!("invalid configuration parameter name \"{name}\"");
    Err(SqlError::new(SqlState::INVALID_NAME, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn book_lists_each_setting_under_its_effect() {
        let page = std::fs::read_to_string("../../docs/src/spec/settings.md").unwrap();
        let parts: Vec<_> = page.split("\n## ").collect();
        for (heading, part) in [
            ("[effective]", &*page),
            ("[ignored]", parts[2]),
            ("[fixed]", parts[3]),
        ] {
            for line in section(heading) {
                let name = Definition::parse(line, false).unwrap().name;
                assert!(part.contains(&format!("`{name}`")), "{name}");
            }
        }
    }
}
