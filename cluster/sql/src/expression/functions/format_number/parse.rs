//! Numbers from text: `to_number`.

use pyralog_types::{Datum, Numeric, SqlError, SqlState};

use super::{Element, LocaleSign, Template};
use crate::expression::functions::operator::numeric;

/// Reads a number that a template describes. Each element consumes about one character.
pub(in crate::expression::functions) fn parse_number(
    text: &str,
    template: &str,
) -> Result<Datum, SqlError> {
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    let template = Template::parse(template)?;
    if template.has(Element::Exponent) || template.is_roman() {
        return Err(SqlError::unsupported("input with \"EEEE\" or \"RN\""));
    }
    let mut reader = Reader {
        template: &template,
        rest: text.as_bytes(),
        sign: None,
        integer: String::new(),
        fraction: None,
    };
    for element in &template.elements {
        reader.read(*element);
    }
    let mut digits = format!("{}{}", reader.sign.map_or(' ', char::from), reader.integer);
    if let Some(fraction) = reader.fraction.filter(|fraction| !fraction.is_empty()) {
        digits.extend([".", &fraction]);
    }
    let number: Numeric = digits.parse()?;
    if reader.integer.trim_start_matches('0').len() > template.before + template.scaled {
        return Err(SqlError::new(
            SqlState::NUMERIC_RANGE,
            "numeric field overflow",
        ));
    }
    if !template.has(Element::Scale) {
        return Ok(Datum::Numeric(number));
    }
    let factor: Numeric = format!("1e-{}", template.scaled).parse()?;
    // The scale is that of a power.
    numeric(factor.round(16).and_then(|factor| number.multiply(&factor)))
}

struct Reader<'text> {
    template: &'text Template,
    rest: &'text [u8],
    sign: Option<u8>,
    integer: String,
    /// Digits after the decimal point, once it is read.
    fraction: Option<String>,
}

impl Reader<'_> {
    fn read(&mut self, element: Element) {
        match element {
            Element::Nine | Element::Zero | Element::Point => self.read_digit(element),
            Element::Group if !self.template.is_filled => {
                self.accept(b",");
            }
            Element::Currency => self.skip_decoration(),
            Element::Ordinal(_) if !self.template.has_point => {
                self.skip_decoration();
                self.skip_decoration();
            }
            Element::Minus => self.read_fixed_sign(b"-"),
            Element::Plus => self.read_fixed_sign(b"+"),
            Element::PlusOrMinus => self.read_fixed_sign(b"+-"),
            Element::Literal(_) => self.skip_character(),
            _ => {}
        }
    }

    /// Consumes the next byte if it is one of several.
    fn accept(&mut self, bytes: &[u8]) -> Option<u8> {
        let (next, rest) = self
            .rest
            .split_first()
            .filter(|(next, _)| bytes.contains(next))?;
        self.rest = rest;
        Some(*next)
    }

    fn skip_character(&mut self) {
        let length = match self.rest.first() {
            None => 0,
            Some(0xf0..) => 4,
            Some(0xe0..) => 3,
            Some(0xc0..) => 2,
            Some(_) => 1,
        };
        self.rest = &self.rest[length..];
    }

    /// Skips a character that cannot belong to a number.
    fn skip_decoration(&mut self) {
        if !matches!(
            self.rest.first(),
            Some(b'0'..=b'9' | b'.' | b',' | b'+' | b'-')
        ) {
            self.skip_character();
        }
    }

    fn read_fixed_sign(&mut self, signs: &[u8]) {
        match self.accept(signs) {
            None => self.skip_decoration(),
            sign => self.sign = sign,
        }
    }

    fn has_digits(&self) -> bool {
        !self.integer.is_empty()
            || self
                .fraction
                .as_ref()
                .is_some_and(|digits| !digits.is_empty())
    }

    /// Reads a digit or the decimal point, and a sign next to it.
    fn read_digit(&mut self, element: Element) {
        let template = self.template;
        self.accept(b" ");
        if self.sign.is_none() && element != Element::Point && !self.has_digits() {
            let is_bracket = template.has(Element::Bracket) && self.accept(b"<").is_some();
            self.sign = if is_bracket {
                Some(b'-')
            } else {
                self.accept(b"+-")
            };
        }
        let Some((&next, rest)) = self.rest.split_first() else {
            return;
        };
        self.rest = rest;
        let can_end = self.sign.is_none() && self.has_digits() && template.has_fixed_sign();
        match (next, &mut self.fraction) {
            (b'0'..=b'9', None) => self.integer.push(next.into()),
            (b'0'..=b'9', Some(digits)) if digits.len() < template.after => {
                digits.push(next.into());
            }
            (b'.', None) if template.has_point => self.fraction = Some(String::new()),
            (b'+' | b'-', _) if can_end => self.sign = Some(next),
            _ => return,
        }
        if self.sign.is_none() && self.has_digits() && template.sign != LocaleSign::None {
            self.sign = self.accept(b"+-");
        }
    }
}
