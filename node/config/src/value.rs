//! Value types of settings, with their parsing and formatting.

use std::net::SocketAddr;

use pyralog_primitives::{BlockCount, ByteCount, DurationMs};

use crate::bounds::{ANY, Bounds};
use crate::error_kind::ConfigErrorKind;
use crate::settings::{DatabaseAuth, FilePath, LogFormat, LogThreshold, Names, Roles};

/// Maximum length of a string. Strings are filters or names; a longer one is probably the
/// content of a file.
pub(crate) const TEXT_BYTES_MAX: usize = 1024;
/// Maximum number of entries in a list. The server compares each request with all of
/// them.
pub(crate) const LIST_COUNT_MAX: usize = 64;

/// Sorted by length, because all suffixes end with `B`.
const SIZE_UNITS: [(&str, u64); 5] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("B", 1),
];
/// Threshold above all durations.
const LOG_NOTHING: &str = "-1";

const ROLE_NAMES: [&str; 3] = ["network", "pyramid", "obelisk"];

const DURATION_UNITS: [(&str, u64); 2] = [("ms", 1), ("s", 1_000)];

/// Syntax of a value in the configuration file and in messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// A quoted string.
    Text,
    /// A quoted size with a unit of bytes.
    Size,
    /// A quoted duration with a unit of time.
    Duration,
    /// An integer.
    Number,
    /// `true` or `false`.
    Boolean,
    /// Strings in brackets; outside of files, separated by commas.
    List,
}

impl ValueKind {
    /// Formats a number.
    pub(crate) fn show(self, number: u64) -> String {
        match self {
            Self::Size => show_with_unit(number, &SIZE_UNITS),
            Self::Duration => show_with_unit(number, &[DURATION_UNITS[1], DURATION_UNITS[0]]),
            Self::Text | Self::Number | Self::Boolean | Self::List => number.to_string(),
        }
    }

    /// Converts a value from the syntax of `--set` to TOML.
    pub(crate) fn to_toml(self, text: &str) -> String {
        match self {
            Self::Text | Self::Size | Self::Duration => toml::Value::from(text).to_string(),
            Self::Number | Self::Boolean => text.to_owned(),
            Self::List => toml::Value::from(split_list(text).collect::<Vec<_>>()).to_string(),
        }
    }
}

/// Type of a setting. Values are parsed from the unquoted syntax of `--set`.
pub(crate) trait Value: Sized {
    const FORM: ValueKind;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind>;

    /// Formats the value so that `read` parses it.
    fn show(&self) -> String;

    /// Returns the address if this is a listen address, whose port can be moved.
    fn as_listener(&mut self) -> Option<&mut SocketAddr> {
        None
    }
}

/// Parses the default of a setting.
pub(crate) fn read_default<V: Value>(text: &str, bounds: &Bounds) -> V {
    V::read(text, bounds).expect("a test reads every default of the table")
}

impl Value for SocketAddr {
    const FORM: ValueKind = ValueKind::Text;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        text.parse().map_err(|_| ConfigErrorKind::InvalidAddress)
    }

    fn show(&self) -> String {
        self.to_string()
    }

    fn as_listener(&mut self) -> Option<&mut SocketAddr> {
        Some(self)
    }
}

impl Value for ByteCount {
    const FORM: ValueKind = ValueKind::Size;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        if is_digits(text) {
            let digits = text.to_owned();
            return Err(ConfigErrorKind::SizeWithoutUnit { digits });
        }
        let number = read_with_unit(text, &SIZE_UNITS).ok_or(ConfigErrorKind::InvalidSize)?;
        bounds.check(number, Self::FORM).map(Self::new)
    }

    fn show(&self) -> String {
        Self::FORM.show(self.get())
    }
}

impl Value for DurationMs {
    const FORM: ValueKind = ValueKind::Duration;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        let number =
            read_with_unit(text, &DURATION_UNITS).ok_or(ConfigErrorKind::InvalidDuration)?;
        bounds.check(number, Self::FORM).map(Self::new)
    }

    fn show(&self) -> String {
        Self::FORM.show(self.get())
    }
}

impl Value for LogThreshold {
    const FORM: ValueKind = ValueKind::Text;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        if text == LOG_NOTHING {
            return Ok(Self(None));
        }
        if let Ok(milliseconds) = text.parse() {
            // As in PostgreSQL.
            return Ok(Self(Some(DurationMs::new(milliseconds))));
        }
        DurationMs::read(text, bounds).map(|min| Self(Some(min)))
    }

    fn show(&self) -> String {
        self.0.map_or(LOG_NOTHING.to_owned(), |min| min.show())
    }
}

impl Value for BlockCount {
    const FORM: ValueKind = ValueKind::Number;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        read_number(text, bounds).map(Self::new)
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

macro_rules! number {
    ($type:ty) => {
        impl Value for $type {
            const FORM: ValueKind = ValueKind::Number;

            fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
                let number = Self::try_from(read_number(text, bounds)?);
                Ok(number.expect("a test reads the largest number within each bound"))
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    };
}
number!(usize);
number!(u32);

impl Value for bool {
    const FORM: ValueKind = ValueKind::Boolean;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        text.parse().map_err(|_| ConfigErrorKind::InvalidBoolean)
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

macro_rules! choice {
    ($type:ty) => {
        impl Value for $type {
            const FORM: ValueKind = ValueKind::Text;

            fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
                let chosen = Self::ALL.into_iter().find(|choice| choice.as_str() == text);
                chosen.ok_or_else(|| {
                    let [others @ .., last] = Self::ALL.map(Self::as_str);
                    let choices = format!("{} or {last}", others.join(", "));
                    ConfigErrorKind::UnknownChoice { choices }
                })
            }

            fn show(&self) -> String {
                self.as_str().to_owned()
            }
        }
    };
}
choice!(LogFormat);
choice!(DatabaseAuth);

impl Value for FilePath {
    const FORM: ValueKind = ValueKind::Text;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        if text.is_empty() {
            return Ok(Self(None));
        }
        String::read(text, bounds).map(|path| Self(Some(path.into())))
    }

    fn show(&self) -> String {
        let path = self.0.as_ref();
        path.map_or_else(String::new, |path| path.display().to_string())
    }
}

impl Value for String {
    const FORM: ValueKind = ValueKind::Text;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        let fits = (1..=TEXT_BYTES_MAX).contains(&text.len());
        if fits && !text.chars().any(char::is_control) {
            Ok(text.to_owned())
        } else {
            Err(ConfigErrorKind::InvalidString)
        }
    }

    fn show(&self) -> String {
        self.clone()
    }
}

/// An empty string is no value.
impl<T: Value> Value for Option<T> {
    const FORM: ValueKind = ValueKind::Text;

    fn read(text: &str, bounds: &Bounds) -> Result<Self, ConfigErrorKind> {
        (!text.is_empty())
            .then(|| T::read(text, bounds))
            .transpose()
    }

    fn show(&self) -> String {
        self.as_ref().map_or_else(String::new, T::show)
    }

    fn as_listener(&mut self) -> Option<&mut SocketAddr> {
        self.as_mut()?.as_listener()
    }
}

impl Value for Roles {
    const FORM: ValueKind = ValueKind::List;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        let names = read_list(text)?;
        let has = ROLE_NAMES.map(|role| names.iter().any(|name| name == role));
        if names.is_empty() || names.len() != has.iter().filter(|has| **has).count() {
            let choices = "one or more of network, pyramid and obelisk".to_owned();
            return Err(ConfigErrorKind::UnknownChoice { choices });
        }
        let [network, pyramid, obelisk] = has;
        Ok(Self {
            network,
            pyramid,
            obelisk,
        })
    }

    fn show(&self) -> String {
        let roles = ROLE_NAMES
            .into_iter()
            .zip([self.network, self.pyramid, self.obelisk]);
        roles
            .filter_map(|(name, has)| has.then_some(name))
            .collect::<Vec<_>>()
            .join(",")
    }
}

/// Web origins.
impl Value for Vec<String> {
    const FORM: ValueKind = ValueKind::List;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        let mut first = split_list(text).take(LIST_COUNT_MAX);
        match first.position(|entry| !is_web_origin(entry)) {
            Some(index) => Err(ConfigErrorKind::InvalidWebOrigin { entry: index + 1 }),
            None => read_list(text),
        }
    }

    fn show(&self) -> String {
        self.join(",")
    }
}

impl Value for Names {
    const FORM: ValueKind = ValueKind::List;

    fn read(text: &str, _: &Bounds) -> Result<Self, ConfigErrorKind> {
        read_list(text).map(Self)
    }

    fn show(&self) -> String {
        self.0.join(",")
    }
}

/// Parses a list; rejects duplicate or too many entries.
fn read_list(text: &str) -> Result<Vec<String>, ConfigErrorKind> {
    let found = split_list(text).count();
    if found > LIST_COUNT_MAX {
        return Err(ConfigErrorKind::ListTooLong { found });
    }
    let mut list = Vec::new();
    for entry in split_list(text) {
        let entry = String::read(entry, &ANY)?;
        if list.contains(&entry) {
            return Err(ConfigErrorKind::Duplicate);
        }
        list.push(entry);
    }
    Ok(list)
}

/// Splits a list at its commas; an empty string is an empty list.
fn split_list(text: &str) -> impl Iterator<Item = &str> {
    let is_empty = text.trim().is_empty();
    let all = text.split(',').map(str::trim);
    all.filter(move |_| !is_empty)
}

/// Reports whether the text is an origin as browsers send it. Browsers compare it byte by
/// byte, so an upper-case letter or a trailing slash would never match.
fn is_web_origin(text: &str) -> bool {
    let Some((scheme, host)) = text.split_once("://") else {
        return text == "*";
    };
    let is_quiet = |c: char| c.is_ascii_graphic() && !c.is_ascii_uppercase();
    let starts_with_letter = scheme.starts_with(|c: char| c.is_ascii_lowercase());
    let is_whole = starts_with_letter && !host.is_empty() && text.len() <= TEXT_BYTES_MAX;
    is_whole && text.chars().all(is_quiet) && !host.contains(['/', '?', '#', '@', '*', '"', '\''])
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses digits. A number that overflows becomes `u64::MAX`, which exceeds every bound.
fn read_digits(text: &str) -> Option<u64> {
    is_digits(text).then(|| text.parse().unwrap_or(u64::MAX))
}

fn read_number(text: &str, bounds: &Bounds) -> Result<u64, ConfigErrorKind> {
    let number = read_digits(text).ok_or(ConfigErrorKind::InvalidNumber)?;
    bounds.check(number, ValueKind::Number)
}

/// Parses digits followed by the first matching unit.
fn read_with_unit(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let mut fitting = units
        .iter()
        .filter_map(|(ending, unit)| Some((text.strip_suffix(ending)?, unit)));
    let (digits, unit) = fitting.next()?;
    Some(read_digits(digits)?.saturating_mul(*unit))
}

/// Formats a number in the largest unit that divides it.
fn show_with_unit(number: u64, units: &[(&str, u64)]) -> String {
    let divides = |(_, unit): &&(&str, u64)| number >= *unit && number.is_multiple_of(*unit);
    let smallest = units.last();
    match units.iter().find(divides).or(smallest) {
        Some((ending, unit)) => format!("{}{ending}", number / unit),
        None => number.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::at_least;

    fn read_error<V: Value>(text: &str) -> ConfigErrorKind {
        V::read(text, &ANY)
            .err()
            .unwrap_or_else(|| panic!("{text:?} was read"))
    }

    #[test]
    fn sizes_round_trip() {
        for (text, bytes) in [
            ("0B", 0),
            ("10B", 10),
            ("1025B", 1025),
            ("64KiB", 64 << 10),
            ("1MiB", 1 << 20),
            ("1025KiB", 1025 << 10),
            ("3GiB", 3 << 30),
            ("2TiB", 2 << 40),
        ] {
            let size = ByteCount::new(bytes);
            assert_eq!(ByteCount::read(text, &ANY), Ok(size));
            assert_eq!(size.show(), text);
        }
    }

    #[test]
    fn durations_round_trip() {
        for (text, milliseconds) in [("0ms", 0), ("500ms", 500), ("5s", 5_000), ("1001ms", 1_001)] {
            let duration = DurationMs::new(milliseconds);
            assert_eq!(DurationMs::read(text, &ANY), Ok(duration));
            assert_eq!(duration.show(), text);
        }
        for text in ["", "5", "s", "-1s", "1.5s", "5 s", "5m", "٥s"] {
            assert_eq!(
                read_error::<DurationMs>(text),
                ConfigErrorKind::InvalidDuration,
                "{text}"
            );
        }
    }

    #[test]
    fn log_threshold_is_a_duration_or_minus_one() {
        let quarter = LogThreshold(Some(DurationMs::new(250)));
        assert_eq!(LogThreshold::read("250", &ANY), Ok(quarter));
        for (text, min) in [("-1", None), ("0ms", Some(0)), ("2s", Some(2_000))] {
            let threshold = LogThreshold(min.map(DurationMs::new));
            assert_eq!(LogThreshold::read(text, &ANY), Ok(threshold));
            assert_eq!(threshold.show(), text);
        }
        assert_eq!(
            read_error::<LogThreshold>("-2"),
            ConfigErrorKind::InvalidDuration
        );
    }

    #[test]
    fn size_without_unit_gets_a_suggested_unit() {
        let problem = read_error::<ByteCount>("1024");
        assert!(problem.to_string().contains("\"1024B\""), "{problem}");
        for text in [
            "", "B", "MiB", "1MB", "1kib", "1 KiB", "1.5MiB", "-1B", "+1B", "1k",
        ] {
            assert_eq!(
                read_error::<ByteCount>(text),
                ConfigErrorKind::InvalidSize,
                "{text}"
            );
        }
    }

    #[test]
    fn overflowing_numbers_are_too_large() {
        let bounds = at_least(1, "a").at_most(9 << 40, "b");
        let too_large = |max: &str| ConfigErrorKind::TooLarge {
            max: max.to_owned(),
            reason: "b",
        };
        for text in ["18446744073709551616B", "16777216TiB", "10TiB"] {
            let read = ByteCount::read(text, &bounds);
            assert_eq!(read, Err(too_large("9TiB")), "{text}");
        }
        let bounds = at_least(1, "a").at_most(9, "b");
        assert_eq!(
            u32::read("99999999999999999999", &bounds),
            Err(too_large("9"))
        );
        for text in ["", "-1", "+1", "1.0", "0x10", "1_000", " 1"] {
            assert_eq!(
                read_error::<usize>(text),
                ConfigErrorKind::InvalidNumber,
                "{text}"
            );
        }
    }

    #[test]
    fn zero_is_valid_below_the_minimum_only_if_allowed() {
        let bounds = at_least(10, "a").at_most(20, "b");
        assert!(u32::read("0", &bounds).is_err());
        assert_eq!(u32::read("0", &bounds.or_zero()), Ok(0));
        assert!(u32::read("9", &bounds.or_zero()).is_err());
    }

    #[test]
    fn addresses_need_an_ip_and_a_port() {
        for text in ["0.0.0.0:26657", "[::1]:0"] {
            let address = SocketAddr::read(text, &ANY).unwrap();
            assert_eq!(address.show(), text);
        }
        for text in ["", "127.0.0.1", "localhost:1", "::1:1", "127.0.0.1:65536"] {
            assert_eq!(
                read_error::<SocketAddr>(text),
                ConfigErrorKind::InvalidAddress,
                "{text}"
            );
        }
    }

    #[test]
    fn web_origins_must_match_what_browsers_send() {
        let text = "https://app.example.com, http://localhost:3000,moz-extension://0a-1b,*";
        let list = Vec::read(text, &ANY).unwrap();
        assert_eq!(list.len(), 4);
        assert_eq!(list.show(), text.replace(", ", ","));
        assert_eq!(Vec::<String>::read(" ", &ANY), Ok(Vec::new()));
        for text in [
            "app.example.com",
            "https://",
            "https://a/",
            "https://A.example",
            "https://a b",
            "://a",
            "https://*.a",
            "null",
            ",",
        ] {
            let problem = read_error::<Vec<String>>(text);
            assert_eq!(
                problem,
                ConfigErrorKind::InvalidWebOrigin { entry: 1 },
                "{text}"
            );
        }
        assert_eq!(
            read_error::<Vec<String>>("*, *"),
            ConfigErrorKind::Duplicate
        );
        let many = vec!["*"; LIST_COUNT_MAX + 1].join(",");
        let found = LIST_COUNT_MAX + 1;
        assert_eq!(
            read_error::<Vec<String>>(&many),
            ConfigErrorKind::ListTooLong { found }
        );
    }
}
