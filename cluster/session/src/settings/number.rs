//! Numeric values of settings, with their units.

use pyralog_types::SqlError;

use super::definition::invalid_value;

/// Units with their sizes in the last one.
type Units = &'static [(&'static str, f64)];

const TIME_UNITS: Units = &[
    ("d", 864e8),
    ("h", 36e8),
    ("min", 6e7),
    ("s", 1e6),
    ("ms", 1e3),
    ("us", 1.0),
];
const MEMORY_UNITS: Units = &[
    ("TB", 1_099_511_627_776.0),
    ("GB", 1_073_741_824.0),
    ("MB", 1_048_576.0),
    ("kB", 1_024.0),
    ("B", 1.0),
];

/// Type of a numeric setting. Integers have 32 bits, so an `f64` holds them exactly.
#[derive(Clone, Copy, Debug)]
pub(super) struct NumberType {
    pub(super) is_integer: bool,
    pub(super) min: f64,
    pub(super) max: f64,
    /// Unit of a value that names none.
    pub(super) unit: Option<&'static str>,
}

impl NumberType {
    /// Type of timeouts.
    pub(super) const MILLISECONDS: Self = Self {
        is_integer: true,
        min: 0.0,
        max: 2_147_483_647.0,
        unit: Some("ms"),
    };

    /// Returns the units that a value may have, and the size of the unit of the setting.
    fn units(self) -> (Units, f64) {
        match self.unit {
            Some("ms") => (TIME_UNITS, 1e3),
            Some("kB") => (MEMORY_UNITS, 1_024.0),
            Some("8kB") => (MEMORY_UNITS, 8_192.0),
            _ => (&[], 1.0),
        }
    }

    /// Converts a value to the unit of the setting, without a check of the range.
    pub(super) fn parse(self, value: &str) -> Option<f64> {
        let value = value.trim_ascii();
        if let Some(number) = self.parse_plain(value) {
            return self.round(number);
        }
        let digits = value.trim_end_matches(|next: char| next.is_ascii_alphabetic());
        let (units, base) = self.units();
        let index = units
            .iter()
            .position(|(unit, _)| *unit == &value[digits.len()..])?;
        let mut number = self.parse_plain(digits.trim_ascii_end())? * units[index].1;
        // A fraction counts only in whole multiples of the next smaller unit.
        if let Some((_, smaller)) = units.get(index + 1) {
            number = (number / smaller).round_ties_even() * smaller;
        }
        self.round(number / base)
    }

    /// Parses a number without a unit. Integers may be hexadecimal or octal, as in C.
    fn parse_plain(self, digits: &str) -> Option<f64> {
        let in_radix = |digits, radix| u32::from_str_radix(digits, radix).ok().map(f64::from);
        match digits.as_bytes() {
            [b'0', b'x' | b'X', ..] => in_radix(&digits[2..], 16),
            [b'0', rest @ ..] if self.is_integer && rest.iter().all(u8::is_ascii_digit) => {
                in_radix(digits, 8)
            }
            _ => digits
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite()),
        }
    }

    fn round(self, number: f64) -> Option<f64> {
        if !self.is_integer {
            return Some(number);
        }
        // The addition turns a negative zero into zero.
        let rounded = number.round_ties_even() + 0.0;
        (f64::from(i32::MIN)..=f64::from(i32::MAX))
            .contains(&rounded)
            .then_some(rounded)
    }

    /// Validates a value, and returns it in the largest unit that leaves no fraction.
    pub(super) fn accept(self, name: &str, value: &str) -> Result<String, SqlError> {
        let (units, base) = self.units();
        let Some(number) = self.parse(value) else {
            let error = invalid_value(name, value);
            let units: Vec<_> = units.iter().rev().map(|(unit, _)| *unit).collect();
            return Err(if units.is_empty() {
                error
            } else {
                error.with_hint(format!("Valid units: {}.", units.join(", ")))
            });
        };
        if !(self.min..=self.max).contains(&number) {
            let [number, min, max] = [number, self.min, self.max].map(|number| self.format(number));
            let unit = self.unit.map(|unit| format!(" {unit}")).unwrap_or_default();
            return Err(SqlError::parameter(format!(
                "{number}{unit} is outside the valid range for parameter \"{name}\" ({min} .. {max})"
            )));
        }
        let is_whole = |count: f64| count >= 0.5 && (count - count.round()).abs() < 1e-9;
        let unit = units
            .iter()
            .find(|(_, size)| is_whole(number * base / size));
        Ok(match unit.or(units.last()) {
            Some((unit, size)) if number > 0.0 => self.format(number * base / size) + unit,
            _ => self.format(number),
        })
    }

    /// Prints a number without a unit. A real one has six significant digits.
    pub(super) fn format(self, number: f64) -> String {
        if self.is_integer {
            return number.to_string();
        }
        let rounded = format!("{number:.5e}");
        let (digits, exponent) = rounded.split_once('e').unwrap_or((&rounded, "0"));
        let shorten = |digits: &str| digits.parse().unwrap_or(number).to_string();
        match exponent.parse::<i32>().unwrap_or_default() {
            -4..6 => shorten(&rounded),
            exponent => format!("{}e{exponent:+03}", shorten(digits)),
        }
    }
}
