//! Type modifiers: the numbers in `numeric(10,2)`, `varchar(40)` and `timestamp(3)`.
//!
//! A modifier limits what may be written into a column. It does not change the cell or key
//! of a value, so a limit can be raised without touching stored rows.

use std::fmt;

/// Precision and scale of `numeric(precision, scale)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumericModifier {
    precision: u16,
    scale: i16,
}

impl NumericModifier {
    /// Creates a modifier. The precision is 1 to 1,000, the scale −1,000 to 1,000.
    pub fn new(precision: u16, scale: i16) -> Option<Self> {
        let is_valid = (1..=1_000).contains(&precision) && (-1_000..=1_000).contains(&scale);
        is_valid.then_some(Self { precision, scale })
    }

    /// Returns the maximum count of significant digits.
    pub fn precision(self) -> u16 {
        self.precision
    }

    /// Returns the count of digits after the decimal point. A negative scale rounds before
    /// the point.
    pub fn scale(self) -> i16 {
        self.scale
    }
}

/// Maximum number of characters of `varchar(n)`, exact number of `char(n)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CharacterLimit(u32);

impl CharacterLimit {
    /// Creates a limit of 1 to 10,485,760 characters.
    pub fn new(characters: u32) -> Option<Self> {
        (1..=10_485_760)
            .contains(&characters)
            .then_some(Self(characters))
    }

    /// Returns the number of characters.
    pub fn get(self) -> usize {
        usize::try_from(self.0).expect("u32 fits usize: pyralog runs on 32 bits and more")
    }
}

impl fmt::Display for CharacterLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Number of digits of a fraction of a second, as in `timestamp(3)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecondsPrecision(u8);

impl SecondsPrecision {
    /// Creates a precision of 0 to 6 digits.
    pub fn new(digits: u8) -> Option<Self> {
        (digits <= 6).then_some(Self(digits))
    }

    /// Returns the number of digits.
    pub fn digits(self) -> u8 {
        self.0
    }

    /// Rounds a number of microseconds; halves away from zero.
    pub(crate) fn round(self, micros: i64) -> i64 {
        let unit = 10_i64.pow(6 - u32::from(self.0));
        let rounded = (micros.abs() + unit / 2) / unit * unit;
        if micros < 0 { -rounded } else { rounded }
    }
}

impl fmt::Display for SecondsPrecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
