//! `to_char` and `to_number` of numbers.
//!
//! The template is read twice: first for its number of digits, then it is filled. The rules about
//! blanks, signs and zeros are those of PostgreSQL, which follow Oracle.

use pyralog_types::{Numeric, SqlError, SqlState};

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
    before: usize,
    after: usize,
    scaled: usize,
    has_scale: bool,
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
        self.elements.contains(&element)
    }

    fn parse(text: &str) -> Result<Self, SqlError> {
        let mut template = Self {
            elements: Vec::new(),
            before: 0,
            after: 0,
            scaled: 0,
            has_scale: false,
            has_point: false,
            first_zero: None,
            last_zero: 0,
            is_filled: false,
            sign: LocaleSign::None,
            digits_before_sign: 0,
        };
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            if let Some(after) = rest.strip_prefix('"') {
                let end = after.find('"').unwrap_or(after.len());
                template
                    .elements
                    .extend(after[..end].chars().map(Element::Literal));
                rest = after.get(end + 1..).unwrap_or_default();
                continue;
            }
            let (element, length) = find_element(rest);
            rest = &rest[length.max(next.len_utf8())..];
            match element {
                None => template.is_filled = true,
                Some(element) => template.add(element)?,
            }
        }
        Ok(template)
    }

    fn add(&mut self, element: Element) -> Result<(), SqlError> {
        match element {
            Element::Nine | Element::Zero => {
                if element == Element::Zero {
                    if self.first_zero.is_none() && !self.has_point {
                        self.first_zero = Some(self.before);
                    }
                    self.last_zero = self.before + self.after + 1;
                }
                if self.has_scale {
                    self.scaled += 1;
                } else if self.has_point {
                    self.after += 1;
                } else {
                    self.before += 1;
                }
            }
            Element::Point => {
                if self.has_point {
                    return Err(syntax("multiple decimal points"));
                }
                self.has_point = true;
            }
            Element::Scale => self.has_scale = true,
            Element::Sign if self.has_point => self.sign = LocaleSign::After,
            Element::Sign => {
                self.sign = LocaleSign::Before;
                self.digits_before_sign = self.before;
            }
            _ => {}
        }
        self.elements.push(element);
        Ok(())
    }
}

fn syntax(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

/// Returns the element at the start of a template and its length; `None` for `FM`.
fn find_element(text: &str) -> (Option<Element>, usize) {
    const ELEMENTS: &[(&str, Option<Element>)] = &[
        ("EEEE", Some(Element::Exponent)),
        ("FM", None),
        ("MI", Some(Element::Minus)),
        ("PL", Some(Element::Plus)),
        ("PR", Some(Element::Bracket)),
        ("RN", Some(Element::Roman(false))),
        ("SG", Some(Element::PlusOrMinus)),
        ("TH", Some(Element::Ordinal(false))),
        ("D", Some(Element::Point)),
        (".", Some(Element::Point)),
        ("G", Some(Element::Group)),
        (",", Some(Element::Group)),
        ("L", Some(Element::Currency)),
        ("S", Some(Element::Sign)),
        ("V", Some(Element::Scale)),
        ("9", Some(Element::Nine)),
        ("0", Some(Element::Zero)),
    ];
    let upper = text
        .chars()
        .take(4)
        .collect::<String>()
        .to_ascii_uppercase();
    for (name, element) in ELEMENTS {
        if upper.starts_with(name) {
            let is_lower = text.starts_with(|first: char| first.is_ascii_lowercase());
            let element = match element {
                Some(Element::Ordinal(_)) => Some(Element::Ordinal(is_lower)),
                Some(Element::Roman(_)) => Some(Element::Roman(is_lower)),
                element => *element,
            };
            return (element, name.len());
        }
    }
    let literal = text.chars().next().unwrap_or(' ');
    (Some(Element::Literal(literal)), literal.len_utf8())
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
    sign: LocaleSign,
    count: usize,
    text: String,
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
        if self.sign != LocaleSign::None {
            if self.sign == LocaleSign::Before {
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
                Some(digit) => {
                    let is_irrelevant = self.last_relevant.is_some_and(|last| self.position > last);
                    if is_irrelevant && element != Element::Zero {
                    } else if self.is_blank_zero() {
                        if !self.template.is_filled {
                            self.text.push(' ');
                        } else if self.ends_with_point() {
                            self.text.push('0');
                        }
                    } else {
                        self.text.push(digit);
                        self.is_started = true;
                    }
                }
                None => {}
            }
            self.position += 1;
        }
        let mut end =
            self.count + usize::from(self.blanks > 0) + usize::from(self.template.has_point);
        if self.last_relevant.is_some_and(|last| last == self.position) {
            end = self.index;
        }
        if self.index + 1 == end {
            if self.is_sign_written && self.template.has(Element::Bracket) {
                self.text.push(if self.is_negative { '>' } else { ' ' });
            } else if self.sign == LocaleSign::After {
                self.text.push(if self.is_negative { '-' } else { '+' });
            }
        }
        self.index += 1;
    }

    fn write(&mut self) {
        let sign = if self.is_negative { '-' } else { '+' };
        let is_filled = self.template.is_filled;
        for element in &self.template.elements {
            match element {
                Element::Nine | Element::Zero | Element::Point => self.write_digit(*element),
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
                    let has_ordinal = !self.is_negative
                        && !self.template.has_point
                        && self.digits.first() != Some(&'#');
                    if has_ordinal {
                        let digits: String = self.digits.iter().collect();
                        self.text.push_str(&ordinal_suffix(&digits, *is_lower));
                    }
                }
                _ => {}
            }
        }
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
pub(super) fn format_number(number: &Numeric, template: &str) -> Result<String, SqlError> {
    let mut template = Template::parse(template)?;
    let overflow = |_| SqlError::out_of_range("numeric");
    let roman = template.elements.iter().find_map(|element| match element {
        Element::Roman(is_lower) => Some(*is_lower),
        _ => None,
    });
    if let Some(is_lower) = roman {
        let roman = roman_numeral(number.to_i64()).unwrap_or_else(|| "#".repeat(15));
        let roman = if is_lower {
            roman.to_lowercase()
        } else {
            roman
        };
        return Ok(if template.is_filled {
            roman
        } else {
            format!("{roman:>15}")
        });
    }
    if template.has(Element::Exponent) {
        return Ok(scientific(number, template.after));
    }
    let mut number = number.clone();
    if template.scaled > 0 {
        let factor =
            Numeric::from(10).power(&Numeric::from(i64::try_from(template.scaled).unwrap_or(0)));
        number = factor
            .and_then(|factor| number.multiply(&factor))
            .map_err(overflow)?;
        template.before += template.scaled;
    }
    let after = i64::try_from(template.after).unwrap_or(i64::MAX);
    let text = number.round(after).map_err(overflow)?.to_string();
    let is_negative = text.starts_with('-');
    let mut digits: Vec<char> = text.trim_start_matches('-').chars().collect();
    let before = digits
        .iter()
        .position(|digit| *digit == '.')
        .unwrap_or(digits.len());
    if before > template.before || !number.is_finite() {
        digits = vec!['#'; template.before + template.after + 1];
        digits[template.before] = '.';
        if !template.has_point {
            digits.truncate(template.before);
        }
    }
    let blanks = template.before.saturating_sub(before);
    let (has_plus, has_minus) = (
        template.has(Element::Plus) || template.has(Element::PlusOrMinus),
        template.has(Element::Minus) || template.has(Element::PlusOrMinus),
    );
    let is_sign_written = if has_plus || has_minus {
        has_minus
    } else {
        !is_negative && template.is_filled && template.sign == LocaleSign::None
    };
    let is_at_end =
        template.sign == LocaleSign::Before && template.before == template.digits_before_sign;
    let sign = if is_at_end {
        LocaleSign::After
    } else {
        template.sign
    };
    let last_relevant = (template.is_filled && template.has_point).then(|| {
        let point = digits
            .iter()
            .position(|digit| *digit == '.')
            .unwrap_or(digits.len());
        let last = digits
            .iter()
            .rposition(|digit| *digit != '0')
            .unwrap_or(0)
            .max(point);
        if template.last_zero > blanks {
            last.max(template.last_zero - blanks)
        } else {
            last
        }
    });
    let mut writer = Writer {
        template: &template,
        position: 0,
        blanks,
        index: 0,
        is_negative,
        is_sign_written,
        is_started: false,
        last_relevant,
        sign,
        count: (template.after + template.before).saturating_sub(1)
            + usize::from(!is_sign_written && blanks == 0),
        digits,
        text: String::new(),
    };
    writer.write();
    Ok(writer.text)
}

fn scientific(number: &Numeric, digits: usize) -> String {
    if !number.is_finite() {
        return format!(" #.{}", "#".repeat(digits + 4));
    }
    let is_negative = number.is_negative();
    // All digits in the notation of the standard library, which rounds exact decimals.
    let text = number.abs().to_string().replace('.', "");
    let significant = text.trim_start_matches('0');
    let point = number.to_string().trim_start_matches('-').find('.');
    let integer_digits = point.unwrap_or(text.len());
    let zeros = text.len() - significant.len();
    let exponent =
        i64::try_from(integer_digits).unwrap_or(0) - i64::try_from(zeros).unwrap_or(0) - 1;
    let (mantissa, exponent) = if significant.is_empty() {
        (Numeric::from(0), 0)
    } else {
        let mantissa: Numeric = format!("0.{significant}e1").parse().unwrap_or(Numeric::NAN);
        (mantissa, exponent)
    };
    let rounded = mantissa
        .round(i64::try_from(digits).unwrap_or(0))
        .unwrap_or(mantissa);
    let (rounded, exponent) = if rounded >= Numeric::from(10) {
        let tenth = rounded.divide(&Numeric::from(10)).unwrap_or(rounded);
        (
            tenth
                .round(i64::try_from(digits).unwrap_or(0))
                .unwrap_or(tenth),
            exponent + 1,
        )
    } else {
        (rounded, exponent)
    };
    let sign = if is_negative { '-' } else { ' ' };
    let exponent_sign = if exponent < 0 { '-' } else { '+' };
    format!("{sign}{rounded}e{exponent_sign}{:02}", exponent.abs())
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

/// Reads a number that a template describes. Only digits, the decimal point and signs count.
pub(super) fn parse_number(text: &str, template: &str) -> Result<Numeric, SqlError> {
    let template = Template::parse(template)?;
    let mut digits = String::new();
    let mut is_negative = false;
    let mut has_point = false;
    for next in text.chars() {
        match next {
            '-' | '<' => is_negative = true,
            '0'..='9' => digits.push(next),
            '.' if template.has_point && !has_point => {
                has_point = true;
                digits.push('.');
            }
            '.' => break,
            _ => {}
        }
    }
    if !digits.contains(|next: char| next.is_ascii_digit()) {
        return Err(pyralog_types::InputError::syntax("numeric", text.trim()).into());
    }
    let sign = if is_negative { "-" } else { "" };
    let number: Numeric = format!("{sign}{digits}").parse()?;
    let scale = i64::try_from(template.after).unwrap_or(i64::MAX);
    let scaled = if template.scaled > 0 {
        let exponent = i64::try_from(template.scaled).unwrap_or(0);
        let factor = Numeric::from(10).power(&Numeric::from(exponent));
        factor.ok().and_then(|factor| number.divide(&factor).ok())
    } else {
        let own = i64::from(number.scale().unwrap_or(0));
        number.truncate(scale.min(own)).ok()
    };
    scaled.ok_or_else(|| SqlError::out_of_range("numeric"))
}
