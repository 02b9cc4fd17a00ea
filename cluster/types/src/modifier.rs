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
    pub(crate) fn round(self, micros: i64) -> Option<i64> {
        let unit = 10_i64.pow(6 - u32::from(self.0));
        Some(micros.checked_add(micros.signum() * (unit / 2))? / unit * unit)
    }
}

impl fmt::Display for SecondsPrecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Field of an interval, from the largest to the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IntervalField {
    Year,
    Month,
    Day,
    Hour,
    Minute,
    Second,
}

/// Fields with their names and their bits in PostgreSQL's type modifier.
const INTERVAL_FIELDS: [(IntervalField, &str, i32); 6] = [
    (IntervalField::Year, "year", 1 << 2),
    (IntervalField::Month, "month", 1 << 1),
    (IntervalField::Day, "day", 1 << 3),
    (IntervalField::Hour, "hour", 1 << 10),
    (IntervalField::Minute, "minute", 1 << 11),
    (IntervalField::Second, "second", 1 << 12),
];

/// Fields and precision of `interval day to second(3)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntervalModifier {
    mask: i32,
    precision: Option<SecondsPrecision>,
}

impl IntervalModifier {
    /// Mask of an interval that names no fields.
    pub const ALL_FIELDS: i32 = 0x7fff;
    const NO_PRECISION: i32 = 0xffff;

    /// Creates a modifier from PostgreSQL's mask of fields; `None` if SQL has no such range.
    pub fn new(mask: i32, precision: Option<SecondsPrecision>) -> Option<Self> {
        let (months, times) = INTERVAL_FIELDS.split_at(2);
        let mut ranges =
            (1..=times.len()).flat_map(|count| months.windows(count).chain(times.windows(count)));
        let is_valid = mask == Self::ALL_FIELDS
            || ranges.any(|range| range.iter().map(|(_, _, bit)| bit).sum::<i32>() == mask);
        is_valid.then_some(Self { mask, precision })
    }

    /// Decodes PostgreSQL's `atttypmod`.
    pub fn decode(encoded: i32) -> Option<Self> {
        let digits = u8::try_from(encoded & Self::NO_PRECISION).ok();
        Self::new(encoded >> 16, digits.and_then(SecondsPrecision::new))
    }

    /// Returns PostgreSQL's `atttypmod`.
    pub fn encode(self) -> i32 {
        self.mask << 16
            | self
                .precision
                .map_or(Self::NO_PRECISION, |precision| precision.0.into())
    }

    pub(crate) fn precision(self) -> Option<SecondsPrecision> {
        self.precision
    }

    fn fields(self) -> impl DoubleEndedIterator<Item = (IntervalField, &'static str)> {
        let fields = INTERVAL_FIELDS.into_iter();
        fields.filter_map(move |(field, name, bit)| (self.mask & bit != 0).then_some((field, name)))
    }

    /// Returns the largest and the smallest field.
    pub(crate) fn range(self) -> (IntervalField, IntervalField) {
        let ends = self.fields().next().zip(self.fields().next_back());
        let ((first, _), (last, _)) = ends.expect("a mask has a field");
        (first, last)
    }
}

/// Writes the text after the word `interval`.
impl fmt::Display for IntervalModifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = self.fields().filter(|_| self.mask != Self::ALL_FIELDS);
        if let Some((_, first)) = fields.next() {
            write!(f, " {first}")?;
        }
        if let Some((_, last)) = fields.next_back() {
            write!(f, " to {last}")?;
        }
        self.precision
            .map_or(Ok(()), |precision| write!(f, "({precision})"))
    }
}
