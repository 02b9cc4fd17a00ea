//! `to_char` and `to_number` of numbers.
//!
//! The template is read twice: first for its number of digits, then it is filled. The rules about
//! blanks, signs and zeros are those of PostgreSQL, which follow Oracle.

mod parse;

use pyralog_types::{Datum, Numeric, SqlError, SqlState};

pub(super) use self::parse::parse_number;
use super::template::{check_length, strip_keyword, strip_literal};
use crate::expression::convert::{integer, to_f64, to_i64, to_numeric};
use crate::sql_type::SqlType;

/// Length of the longest Roman numeral.
const ROMAN_WIDTH: usize = 15;

/// Part of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Element {
    Nine,
    Zero,
    Point,
    Group,
    Sign,
    Minus,
    Plus,
    PlusOrMinus,
    Bracket,
    Currency,
    Ordinal(bool),
    Roman(bool),
    Scale,
    Exponent,
    Fill,
    Blank,
    /// Keyword without an effect.
    Ignored,
    Literal(char),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LocaleSign {
    None,
    Before,
    After,
}

/// Template with the counts of its digits.
struct Template {
    elements: Vec<Element>,
    /// Distinct elements other than literals.
    keywords: Vec<Element>,
    before: usize,
    after: usize,
    scaled: usize,

    has_point: bool,
    /// Position of the first `0`, and the count of digits up to the last one.
    first_zero: Option<usize>,
    last_zero: usize,
    is_filled: bool,
    sign: LocaleSign,
    digits_before_sign: usize,
}

impl Template {
    fn has(&self, element: Element) -> bool {
        self.keywords.contains(&element)
    }

    /// Reports whether `MI`, `PL` or `SG` gives the sign a fixed position.
    fn has_fixed_sign(&self) -> bool {
        self.has(Element::Minus) || self.has(Element::Plus) || self.has(Element::PlusOrMinus)
    }

    fn is_roman(&self) -> bool {
        self.has(Element::Roman(false)) || self.has(Element::Roman(true))
    }

    fn parse(text: &str) -> Result<Self, SqlError> {
        check_length(text)?;
        let mut template = Self {
            elements: Vec::new(),
            keywords: Vec::new(),
            before: 0,
            after: 0,
            scaled: 0,

            has_point: false,
            first_zero: None,
            last_zero: 0,
            is_filled: false,
            sign: LocaleSign::None,
            digits_before_sign: 0,
        };
        let mut rest = text;
        while !rest.is_empty() {
            if let Some((element, after)) = strip_element(rest) {
                if let Some(message) = template.conflict(element) {
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
                template.add(element);
                rest = after;
            } else {
                rest = strip_literal(rest, |next| template.elements.push(Element::Literal(next)));
            }
        }
        Ok(template)
    }

    /// Returns the reason why an element cannot follow those so far.
    fn conflict(&self, element: Element) -> Option<&'static str> {
        let (has_sign, has_bracket) = (self.has(Element::Sign), self.has(Element::Bracket));
        let has_scale = self.has(Element::Scale);
        let is_signed = has_sign || has_bracket || self.has_fixed_sign();
        let has_mode = has_scale || self.is_filled || self.is_roman() || self.has(Element::Blank);
        Some(match element {
            _ if self.has(Element::Exponent) => "\"EEEE\" must be the last pattern used",
            Element::Nine | Element::Zero if has_bracket => "digits must be ahead of \"PR\"",
            Element::Point if self.has_point => "multiple decimal points",
            Element::Point if has_scale => "cannot use a decimal point after \"V\"",
            Element::Scale if self.has_point => "cannot use \"V\" after a decimal point",
            Element::Sign if is_signed => "cannot use \"S\" after another sign",
            Element::Minus | Element::Plus | Element::PlusOrMinus if has_sign => {
                "cannot use another sign after \"S\""
            }
            Element::Bracket if has_sign || self.has_fixed_sign() => {
                "cannot use \"PR\" after another sign"
            }
            Element::Exponent if is_signed || has_mode => {
                "\"EEEE\" is incompatible with other formats"
            }
            _ => return None,
        })
    }

    fn add(&mut self, element: Element) {
        match element {
            Element::Nine if self.has(Element::Scale) => self.scaled += 1,
            Element::Nine | Element::Zero => {
                if element == Element::Zero {
                    if self.first_zero.is_none() && !self.has_point {
                        self.first_zero = Some(self.before);
                    }
                    self.last_zero = self.before + self.after + 1;
                }
                if self.has_point {
                    self.after += 1;
                } else {
                    self.before += 1;
                }
            }
            Element::Point => self.has_point = true,
            Element::Fill => self.is_filled = true,
            Element::Blank if self.before + self.after > 0 => return,
            Element::Sign if self.has_point => self.sign = LocaleSign::After,
            Element::Sign => {
                self.sign = LocaleSign::Before;
                self.digits_before_sign = self.before;
            }
            _ => {}
        }
        if !self.has(element) {
            self.keywords.push(element);
        }
        self.elements.push(element);
    }
}

/// Returns the keyword at the start of a template, and the rest.
fn strip_element(text: &str) -> Option<(Element, &str)> {
    const ELEMENTS: &[(&str, Element)] = &[
        ("B", Element::Blank),
        ("C", Element::Ignored),
        ("SP", Element::Ignored),
        ("rn", Element::Roman(true)),
        ("th", Element::Ordinal(true)),
        ("EEEE", Element::Exponent),
        ("FM", Element::Fill),
        ("MI", Element::Minus),
        ("PL", Element::Plus),
        ("PR", Element::Bracket),
        ("RN", Element::Roman(false)),
        ("SG", Element::PlusOrMinus),
        ("TH", Element::Ordinal(false)),
        ("D", Element::Point),
        (".", Element::Point),
        ("G", Element::Group),
        (",", Element::Group),
        ("L", Element::Currency),
        ("S", Element::Sign),
        ("V", Element::Scale),
        ("9", Element::Nine),
        ("0", Element::Zero),
    ];
    ELEMENTS
        .iter()
        .find_map(|(name, element)| Some((*element, strip_keyword(text, name)?)))
}

/// Number while it is being written into a template.
struct Writer<'template> {
    template: &'template Template,
    /// Digits with a decimal point.
    digits: Vec<char>,
    position: usize,
    /// Count of blanks before the digits.
    blanks: usize,
    index: usize,
    is_negative: bool,
    is_sign_written: bool,
    is_started: bool,
    /// Last digit that counts, if trailing zeros are removed.
    last_relevant: Option<usize>,
    count: usize,
    text: String,
    /// Length of the text when the digits ran out. PostgreSQL ends the result there.
    end: Option<usize>,
}

impl Writer<'_> {
    /// Reports whether the next digit is the 0 before a decimal point, which is a blank.
    fn is_blank_zero(&self) -> bool {
        self.template.first_zero.is_none()
            && self.position == 0
            && self.digits.first() == Some(&'0')
            && self.template.after != 0
    }

    fn ends_with_point(&self) -> bool {
        self.last_relevant
            .is_some_and(|last| self.digits.get(last) == Some(&'.'))
    }

    fn write_sign(&mut self) {
        let starts = self.index >= self.blanks || self.template.first_zero == Some(self.index);
        if self.is_sign_written || !starts || self.is_blank_zero() && !self.ends_with_point() {
            return;
        }
        if self.template.sign != LocaleSign::None {
            if self.template.sign == LocaleSign::Before {
                self.text.push(if self.is_negative { '-' } else { '+' });
                self.is_sign_written = true;
            }
            return;
        }
        self.is_sign_written = true;
        if self.template.has(Element::Bracket) {
            self.text.push(if self.is_negative { '<' } else { ' ' });
        } else if self.is_negative {
            self.text.push('-');
        } else if !self.template.is_filled {
            self.text.push(' ');
        }
    }

    fn write_digit(&mut self, element: Element) {
        self.is_started = false;
        self.write_sign();
        let has_zeros = self
            .template
            .first_zero
            .is_some_and(|first| first <= self.index);
        if self.index < self.blanks && !has_zeros {
            if !self.template.is_filled {
                self.text.push(' ');
            }
        } else if self.index < self.blanks {
            self.text.push('0');
            self.is_started = true;
        } else {
            match self.digits.get(self.position).copied() {
                Some('.') if self.ends_with_point() && !self.template.is_filled => {}
                Some('.') => self.text.push('.'),
                digit => {
                    let is_irrelevant = self.last_relevant.is_some_and(|last| self.position > last);
                    if is_irrelevant && element != Element::Zero {
                    } else if self.is_blank_zero() {
                        if !self.template.is_filled {
                            self.text.push(' ');
                        } else if self.ends_with_point() {
                            self.text.push('0');
                        }
                    } else if let Some(digit) = digit {
                        self.text.push(digit);
                        self.is_started = true;
                    } else {
                        self.end.get_or_insert(self.text.len());
                    }
                }
            }
            self.position = self.digits.len().min(self.position + 1);
        }
        let end = self.count + usize::from(self.blanks > 0) + usize::from(self.template.has_point);
        if self.index + 2 == end && self.last_relevant != Some(self.position) {
            if self.is_sign_written && self.template.has(Element::Bracket) {
                self.text.push(if self.is_negative { '>' } else { ' ' });
            } else if self.template.sign == LocaleSign::After {
                self.text.push(if self.is_negative { '-' } else { '+' });
            }
        }
        self.index += 1;
    }

    fn write(mut self) -> Result<String, SqlError> {
        let is_roman = self.template.is_roman();
        let digits: String = self.digits.iter().collect();
        let sign = if self.is_negative { '-' } else { '+' };
        let is_filled = self.template.is_filled;
        for element in &self.template.elements {
            match element {
                Element::Nine | Element::Zero | Element::Point if !is_roman => {
                    self.write_digit(*element);
                }
                Element::Roman(is_lower) => {
                    let width: usize = if is_filled { 0 } else { ROMAN_WIDTH };
                    self.text += &" ".repeat(width.saturating_sub(digits.len()));
                    self.text += &if *is_lower {
                        digits.to_lowercase()
                    } else {
                        digits.clone()
                    };
                }
                Element::Group if self.is_started => self.text.push(','),
                Element::Minus if self.is_negative => self.text.push('-'),
                Element::Plus if !self.is_negative => self.text.push('+'),
                Element::Currency => self.text.push(' '),
                Element::Group | Element::Minus | Element::Plus if !is_filled => {
                    self.text.push(' ');
                }
                Element::PlusOrMinus => self.text.push(sign),
                Element::Literal(literal) => self.text.push(*literal),
                Element::Ordinal(is_lower) => {
                    let has_ordinal = !is_roman
                        && !self.is_negative
                        && !self.template.has_point
                        && self.digits.first() != Some(&'#');
                    if has_ordinal {
                        if !digits.ends_with(|last: char| last.is_ascii_digit()) {
                            let message = format!("\"{digits}\" is not a number");
                            return Err(SqlError::new(SqlState::INVALID_TEXT, message));
                        }
                        self.text.push_str(&ordinal_suffix(&digits, *is_lower));
                    }
                }
                _ => {}
            }
        }
        self.text.truncate(self.end.unwrap_or(usize::MAX));
        Ok(self.text)
    }
}

/// Returns `st`, `nd`, `rd` or `th`.
pub(super) fn ordinal_suffix(digits: &str, is_lower: bool) -> String {
    let is_teen = digits.len() > 1 && digits.as_bytes()[digits.len() - 2] == b'1';
    let suffix = match digits.as_bytes().last() {
        Some(b'1') if !is_teen => "st",
        Some(b'2') if !is_teen => "nd",
        Some(b'3') if !is_teen => "rd",
        _ => "th",
    };
    if is_lower {
        suffix.to_owned()
    } else {
        suffix.to_uppercase()
    }
}

/// Writes a number into a template.
pub(super) fn format_number(number: &Datum, template: &str) -> Result<String, SqlError> {
    let mut template = Template::parse(template)?;
    if template.has(Element::Exponent) {
        return scientific(number, &template);
    }
    template.before += template.scaled;
    let text = if template.is_roman() {
        if template.has_fixed_sign() {
            return Err(SqlError::unsupported("a sign together with \"RN\""));
        }
        let rounded = to_i64(number, &SqlType::Int4);
        if matches!(number, Datum::Numeric(_) | Datum::Int8(_)) {
            integer(rounded.clone()?, &SqlType::Int4)?;
        }
        roman_numeral(rounded.ok()).unwrap_or_else(|| "#".repeat(ROMAN_WIDTH))
    } else {
        decimal(number, &mut template)?
    };
    let is_negative = text.starts_with('-');
    let mut digits = text.trim_start_matches('-').to_owned();
    let before = digits.find('.').unwrap_or(digits.len());
    if before > template.before && !template.is_roman() {
        digits = format!(
            "{}.{}",
            "#".repeat(template.before),
            "#".repeat(template.after)
        );
    }
    let blanks = template.before.saturating_sub(before);
    let is_sign_written = if template.has_fixed_sign() {
        template.has(Element::Minus) || template.has(Element::PlusOrMinus)
    } else if !is_negative && template.is_filled {
        template
            .keywords
            .retain(|element| *element != Element::Bracket);
        template.sign == LocaleSign::None
    } else {
        false
    };
    if template.sign == LocaleSign::Before && template.before == template.digits_before_sign {
        template.sign = LocaleSign::After;
    }
    let last_relevant =
        (template.is_filled && template.has_point && digits.contains('.')).then(|| {
            let last_zero = template
                .last_zero
                .saturating_sub(blanks)
                .min(digits.len() - 1);
            last_zero.max(digits.trim_end_matches('0').len() - 1)
        });
    let writer = Writer {
        template: &template,
        position: 0,
        blanks,
        index: 0,
        is_negative,
        is_sign_written,
        is_started: false,
        last_relevant,
        count: template.after + template.before + usize::from(!is_sign_written && blanks == 0),
        digits: digits.chars().collect(),
        text: String::new(),
        end: None,
    };
    writer.write()
}

/// Returns a number with the decimals of a template. A floating-point number reduces them to those
/// that are significant.
fn decimal(number: &Datum, template: &mut Template) -> Result<String, SqlError> {
    let factor: Numeric = format!("1e{}", template.scaled).parse()?;
    let (float, significant) = match number {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "PostgreSQL calculates like this"
        )]
        Datum::Float4(number) => (f64::from(number * factor.to_f64() as f32), 6_usize),
        Datum::Float8(number) => (number * factor.to_f64(), 15),
        _ => {
            let after = i64::try_from(template.after).unwrap_or(i64::MAX);
            let scaled = to_numeric(number)?
                .multiply(&factor)
                .and_then(|scaled| scaled.round(after));
            let scaled = super::operator::numeric(scaled)?;
            // An integer is scaled within its type.
            let own = match number {
                Datum::Int4(_) => SqlType::Int4,
                Datum::Int8(_) => SqlType::Int8,
                _ => return Ok(scaled.to_string()),
            };
            integer(to_i64(&Datum::Numeric(factor), &own)?, &own)?;
            integer(to_i64(&scaled, &own)?, &own)?;
            return Ok(scaled.to_string());
        }
    };
    let fixed = |number: f64, decimals: usize| {
        if number.is_finite() {
            format!("{number:.decimals$}")
        } else {
            Datum::Float8(number).to_string()
        }
    };
    template.after = template
        .after
        .min(significant.saturating_sub(fixed(float.abs(), 0).len()));
    Ok(fixed(float, template.after))
}

fn scientific(number: &Datum, template: &Template) -> Result<String, SqlError> {
    let exact = to_numeric(number)?;
    let decimals = template.after;
    if !exact.is_finite() {
        return Ok(format!(
            " {}.{}",
            "#".repeat(template.before),
            "#".repeat(decimals + 4)
        ));
    }
    let (mantissa, exponent) = if matches!(number, Datum::Numeric(_) | Datum::Int8(_)) {
        let scientific = exact.to_scientific(i64::try_from(decimals).unwrap_or(i64::MAX));
        let (mantissa, exponent) = scientific.map_err(|_| SqlError::out_of_range("numeric"))?;
        (mantissa.to_string(), exponent)
    } else {
        let text = format!("{:.decimals$e}", to_f64(number, &SqlType::Float8)?);
        let (mantissa, exponent) = text.split_once('e').expect("it is the scientific notation");
        (
            mantissa.to_owned(),
            exponent.parse().expect("an exponent is an integer"),
        )
    };
    let blank = if mantissa.starts_with('-') { "" } else { " " };
    Ok(format!("{blank}{mantissa}e{exponent:+03}"))
}

fn roman_numeral(number: Option<i64>) -> Option<String> {
    const NUMERALS: &[(i64, &str)] = &[
        (1_000, "M"),
        (900, "CM"),
        (500, "D"),
        (400, "CD"),
        (100, "C"),
        (90, "XC"),
        (50, "L"),
        (40, "XL"),
        (10, "X"),
        (9, "IX"),
        (5, "V"),
        (4, "IV"),
        (1, "I"),
    ];
    let mut rest = number.filter(|number| (1..4_000).contains(number))?;
    let mut roman = String::new();
    for (value, numeral) in NUMERALS {
        while rest >= *value {
            roman.push_str(numeral);
            rest -= value;
        }
    }
    Some(roman)
}
