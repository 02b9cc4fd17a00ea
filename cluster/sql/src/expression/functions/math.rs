//! Mathematical functions.

use std::f64::consts::PI;

use pyralog_types::{Datum, Numeric, SqlError, SqlState};

use super::operator::{checked_float, division_by_zero, modulo, numeric, quotient};
use super::{Functions, float, integer, unexpected};
use crate::expression::convert::{integer as to_integer, to_numeric};
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("abs", abs),
    ("@", abs),
    ("acos", |_, arguments| {
        bounded(arguments, -1.0..=1.0, libm::acos)
    }),
    ("acosd", |_, arguments| {
        bounded(arguments, -1.0..=1.0, inverse_cosine_in_degrees)
    }),
    ("acosh", |_, arguments| {
        bounded(arguments, 1.0..=f64::INFINITY, libm::acosh)
    }),
    ("asin", |_, arguments| {
        bounded(arguments, -1.0..=1.0, libm::asin)
    }),
    ("asind", |_, arguments| {
        bounded(arguments, -1.0..=1.0, inverse_sine_in_degrees)
    }),
    ("asinh", |_, arguments| unary(arguments, libm::asinh)),
    ("atan", |_, arguments| unary(arguments, libm::atan)),
    ("atan2", |_, arguments| binary(arguments, libm::atan2)),
    ("atan2d", |_, arguments| {
        binary(arguments, |y, x| libm::atan2(y, x) / libm::atan(1.0) * 45.0)
    }),
    ("atand", |_, arguments| {
        unary(arguments, |x| libm::atan(x) / libm::atan(1.0) * 45.0)
    }),
    ("atanh", |_, arguments| {
        bounded(arguments, -1.0..=1.0, libm::atanh)
    }),
    ("cbrt", |_, arguments| unary(arguments, libm::cbrt)),
    ("||/", |_, arguments| unary(arguments, libm::cbrt)),
    ("ceil", round),
    ("ceiling", round),
    ("floor", round),
    ("round", round),
    ("trunc", round),
    ("cos", |_, arguments| finite(arguments, libm::cos)),
    ("cosd", |_, arguments| {
        finite(arguments, |x| sine_cosine(x).1)
    }),
    ("cosh", |_, arguments| {
        Ok(Datum::Float8(libm::cosh(float(&arguments[0])?)))
    }),
    ("cot", |_, arguments| {
        finite(arguments, |x| 1.0 / libm::tan(x))
    }),
    ("cotd", |_, arguments| {
        finite(arguments, |x| tangent_of_degrees(x, true))
    }),
    ("degrees", |_, arguments| unary(arguments, degrees)),
    ("radians", |_, arguments| {
        unary(arguments, |x| x * (PI / 180.0))
    }),
    ("div", |_, arguments| match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => quotient(one.divide_truncated(two)),
        _ => Err(unexpected(&arguments[0])),
    }),
    ("exp", exp),
    ("factorial", factorial),
    ("gcd", divisor),
    ("lcm", divisor),
    ("ln", logarithm),
    ("log", logarithm),
    ("log10", logarithm),
    ("min_scale", |_, arguments| {
        scale(arguments, Numeric::min_scale)
    }),
    ("scale", |_, arguments| scale(arguments, Numeric::scale)),
    ("trim_scale", |_, arguments| {
        numeric(decimal(&arguments[0])?.trim_scale())
    }),
    ("mod", modulo),
    ("pi", |_, _| Ok(Datum::Float8(PI))),
    ("pow", power),
    ("power", power),
    ("^", power),
    ("random", |invocation, _| {
        let bytes = invocation.evaluator.environment.session.random_bytes()?;
        let (bits, _) = bytes.split_first_chunk().expect("there are 16 bytes");
        // The 52 bits of the mantissa of a number from 1 to 2.
        let mantissa = u64::from_le_bytes(*bits) >> 12;
        Ok(Datum::Float8(
            f64::from_bits(mantissa | 1.0_f64.to_bits()) - 1.0,
        ))
    }),
    ("sign", |_, arguments| match &arguments[0] {
        Datum::Numeric(number) => Ok(Datum::Numeric(number.sign())),
        other => {
            let number = float(other)?;
            let has_no_sign = number.is_nan() || number == 0.0;
            Ok(Datum::Float8(if has_no_sign {
                0.0
            } else {
                number.signum()
            }))
        }
    }),
    ("sin", |_, arguments| finite(arguments, libm::sin)),
    ("sind", |_, arguments| {
        finite(arguments, |x| sine_cosine(x).0)
    }),
    ("sinh", |_, arguments| {
        Ok(Datum::Float8(libm::sinh(float(&arguments[0])?)))
    }),
    ("sqrt", sqrt),
    ("|/", sqrt),
    ("tan", |_, arguments| finite(arguments, libm::tan)),
    ("tand", |_, arguments| {
        finite(arguments, |x| tangent_of_degrees(x, false))
    }),
    ("tanh", |_, arguments| unary(arguments, libm::tanh)),
    ("width_bucket", width_bucket),
];

fn degrees(radians: f64) -> f64 {
    radians / (PI / 180.0)
}

/// Sine and cosine of an angle from 0 to 90 degrees, exact for 0, 30, 60 and 90.
fn first_quadrant(angle: f64) -> (f64, f64) {
    let radians = |angle: f64| angle * (PI / 180.0);
    let small_sine = |angle: f64| libm::sin(radians(angle)) / libm::sin(radians(30.0)) / 2.0;
    let small_cosine = |angle: f64| {
        1.0 - (1.0 - libm::cos(radians(angle))) / (1.0 - libm::cos(radians(60.0))) / 2.0
    };
    let sine = if angle <= 30.0 {
        small_sine(angle)
    } else {
        small_cosine(90.0 - angle)
    };
    let cosine = if angle <= 60.0 {
        small_cosine(angle)
    } else {
        small_sine(90.0 - angle)
    };
    (sine, cosine)
}

/// Returns the exact values at 0, 30 and 90 degrees, as 0.5 is the sine of 30.
fn inverse_sine_in_degrees(sine: f64) -> f64 {
    let angle = sine.abs();
    let degrees = if angle <= 0.5 {
        libm::asin(angle) / libm::asin(0.5) * 30.0
    } else {
        90.0 - libm::acos(angle) / libm::acos(0.5) * 60.0
    };
    degrees.copysign(sine)
}

/// Returns the exact values at 0, 60, 90, 120 and 180 degrees.
fn inverse_cosine_in_degrees(cosine: f64) -> f64 {
    let angle = cosine.abs();
    let degrees = if angle <= 0.5 {
        90.0 - libm::asin(angle) / libm::asin(0.5) * 30.0
    } else {
        libm::acos(angle) / libm::acos(0.5) * 60.0
    };
    if cosine < 0.0 {
        90.0 + inverse_sine_in_degrees(angle)
    } else {
        degrees
    }
}

/// Returns the sine and cosine of an angle in degrees.
fn sine_cosine(angle: f64) -> (f64, f64) {
    let angle = angle % 360.0;
    let (mut sine_sign, mut cosine_sign) = (1.0, 1.0);
    let mut angle = if angle < 0.0 {
        sine_sign = -1.0;
        -angle
    } else {
        angle
    };
    if angle > 180.0 {
        angle = 360.0 - angle;
        sine_sign = -sine_sign;
    }
    if angle > 90.0 {
        angle = 180.0 - angle;
        cosine_sign = -1.0;
    }
    let (sine, cosine) = first_quadrant(angle);
    (sine_sign * sine, cosine_sign * cosine)
}

/// Returns the tangent, or its inverse, exact for 45 degrees.
fn tangent_of_degrees(angle: f64, is_inverse: bool) -> f64 {
    let (sine, cosine) = sine_cosine(angle);
    let (half_sine, half_cosine) = first_quadrant(45.0);
    let result = if is_inverse {
        cosine / sine / (half_cosine / half_sine)
    } else {
        sine / cosine / (half_sine / half_cosine)
    };
    // There is no negative zero.
    if result == 0.0 { 0.0 } else { result }
}

fn decimal(datum: &Datum) -> Result<&Numeric, SqlError> {
    match datum {
        Datum::Numeric(number) => Ok(number),
        other => Err(unexpected(other)),
    }
}

fn unary(arguments: &[Datum], function: impl Fn(f64) -> f64) -> Outcome {
    let argument = float(&arguments[0])?;
    let result = function(argument);
    checked_float(result, argument.is_infinite(), argument == 0.0).map(Datum::Float8)
}

fn binary(arguments: &[Datum], function: impl Fn(f64, f64) -> f64) -> Outcome {
    let result = function(float(&arguments[0])?, float(&arguments[1])?);
    Ok(Datum::Float8(result))
}

fn input_range() -> SqlError {
    SqlError::new(SqlState::NUMERIC_RANGE, "input is out of range")
}

/// Applies a function that has no value for infinite arguments.
fn finite(arguments: &[Datum], function: impl Fn(f64) -> f64) -> Outcome {
    let argument = float(&arguments[0])?;
    if argument.is_infinite() {
        return Err(input_range());
    }
    Ok(Datum::Float8(function(argument)))
}

fn bounded(
    arguments: &[Datum],
    domain: std::ops::RangeInclusive<f64>,
    function: impl Fn(f64) -> f64,
) -> Outcome {
    let argument = float(&arguments[0])?;
    if !argument.is_nan() && !domain.contains(&argument) {
        return Err(input_range());
    }
    Ok(Datum::Float8(function(argument)))
}

fn abs(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match &arguments[0] {
        Datum::Float4(number) => Ok(Datum::Float4(number.abs())),
        Datum::Float8(number) => Ok(Datum::Float8(number.abs())),
        other => pyralog_types::scalar::arithmetic::abs(other),
    }
}

fn round(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let digits = arguments.get(1).map_or(Ok(0), integer)?;
    if let Datum::Numeric(number) = &arguments[0] {
        return numeric(match invocation.name {
            "floor" => number.floor(),
            "round" => number.round(digits),
            "trunc" => number.truncate(digits),
            _ => number.ceil(),
        });
    }
    let number = float(&arguments[0])?;
    Ok(Datum::Float8(match invocation.name {
        "floor" => number.floor(),
        "round" => number.round_ties_even(),
        "trunc" => number.trunc(),
        _ => number.ceil(),
    }))
}

fn scale(arguments: &[Datum], scale: impl Fn(&Numeric) -> Option<u16>) -> Outcome {
    let scale = scale(decimal(&arguments[0])?);
    Ok(scale.map_or(Datum::Null, |scale| Datum::Int4(scale.into())))
}

fn exp(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if let Datum::Numeric(number) = &arguments[0] {
        return numeric(number.exp());
    }
    let number = float(&arguments[0])?;
    let result = checked_float(
        libm::exp(number),
        number.is_infinite(),
        number.is_infinite(),
    )?;
    Ok(Datum::Float8(result))
}

fn factorial(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let number = integer(&arguments[0])?;
    if number < 0 {
        let message = "factorial of a negative number is undefined";
        return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
    }
    if number > 32_177 {
        let message = "value overflows numeric format";
        return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
    }
    // The time grows with the square.
    let cost = usize::try_from(number * number / 64).unwrap_or(0);
    invocation.evaluator.charge(cost)?;
    numeric(Numeric::factorial(u32::try_from(number).unwrap_or(0)))
}

fn divisor(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let is_divisor = invocation.name == "gcd";
    if let [Datum::Numeric(one), Datum::Numeric(two)] = arguments {
        let charge = |bytes| {
            invocation
                .evaluator
                .charge(1 + bytes / crate::query::BYTES_PER_UNIT)
        };
        let common = one.greatest_common_divisor(two, charge)?;
        if is_divisor || common.is_zero() {
            return Ok(Datum::Numeric(common));
        }
        let reduced = one
            .divide_truncated(&common)
            .map_err(|_| division_by_zero())?;
        let scale = one.scale().max(two.scale()).unwrap_or(0);
        let product = reduced
            .multiply(two)
            .and_then(|product| product.abs().round(scale.into()));
        return numeric(product);
    }
    let (one, two) = (integer(&arguments[0])?, integer(&arguments[1])?);
    let (mut common, mut rest) = (i128::from(one).abs(), i128::from(two).abs());
    while rest != 0 {
        (common, rest) = (rest, common % rest);
    }
    let result = if is_divisor {
        common
    } else if common == 0 {
        0
    } else {
        (i128::from(one) / common * i128::from(two)).abs()
    };
    let result_type = &invocation.types.result;
    let range = || SqlError::out_of_range(&result_type.to_string());
    to_integer(i64::try_from(result).map_err(|_| range())?, result_type)
}

fn logarithm(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let check = |is_zero: bool, is_negative: bool| {
        let message = match (is_zero, is_negative) {
            (true, _) => "cannot take logarithm of zero",
            (_, true) => "cannot take logarithm of a negative number",
            _ => return Ok(()),
        };
        Err(SqlError::new(SqlState::LOGARITHM_ARGUMENT, message))
    };
    if let Datum::Numeric(first) = &arguments[0] {
        if arguments.contains(&Datum::Numeric(Numeric::NAN)) {
            return Ok(Datum::Numeric(Numeric::NAN));
        }
        check(first.is_zero(), first.is_negative())?;
        if invocation.name == "ln" {
            return numeric(first.ln());
        }
        let ten = Numeric::from(10);
        let (base, number) = match arguments {
            [_, Datum::Numeric(number)] => (first, number),
            _ => (&ten, first),
        };
        check(number.is_zero(), number.is_negative())?;
        if *base == Numeric::from(1) {
            return Err(division_by_zero());
        }
        check_base(base)?;
        return numeric(number.log(base));
    }
    let number = float(&arguments[0])?;
    check(number == 0.0, number < 0.0)?;
    Ok(Datum::Float8(if invocation.name == "ln" {
        libm::log(number)
    } else {
        libm::log10(number)
    }))
}

/// Refuses a base whose logarithm is too small to be calculated in bounded time.
fn check_base(base: &Numeric) -> Result<(), SqlError> {
    const SCALE_MAX: u16 = 1_000;
    let is_close = base.scale() > Some(SCALE_MAX)
        && base.min_scale() > Some(0)
        && base.abs().round(SCALE_MAX.into()) == Ok(Numeric::from(1));
    if is_close {
        return Err(SqlError::unsupported(format!(
            "a base within 1e-{SCALE_MAX} of 1"
        )));
    }
    Ok(())
}

fn sqrt(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let negative = || {
        let message = "cannot take square root of a negative number";
        SqlError::new(SqlState::POWER_ARGUMENT, message)
    };
    if let Datum::Numeric(number) = &arguments[0] {
        if number.is_negative() {
            return Err(negative());
        }
        return numeric(number.sqrt());
    }
    let number = float(&arguments[0])?;
    if number < 0.0 {
        return Err(negative());
    }
    Ok(Datum::Float8(number.sqrt()))
}

fn power(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let error = |message| Err(SqlError::new(SqlState::POWER_ARGUMENT, message));
    let zero = "zero raised to a negative power is undefined";
    let complex = "a negative number raised to a non-integer power yields a complex result";
    if let [Datum::Numeric(base), Datum::Numeric(exponent)] = arguments {
        if base.is_zero() && exponent.is_negative() {
            return error(zero);
        }
        if base.is_negative() && exponent.min_scale().is_some_and(|scale| scale > 0) {
            return error(complex);
        }
        if base.is_finite() && exponent.is_finite() {
            check_base(base)?;
            return numeric(base.power(exponent));
        }
        let result = libm::pow(representative(base), representative(exponent));
        return Ok(Datum::Numeric(Numeric::from_f64(result, 15)));
    }
    let (base, exponent) = (float(&arguments[0])?, float(&arguments[1])?);
    if base == 0.0 && exponent < 0.0 {
        return error(zero);
    }
    if base < 0.0 && exponent.is_finite() && exponent.fract() != 0.0 {
        return error(complex);
    }
    let is_infinite = base.is_infinite() || exponent.is_infinite();
    let result = checked_float(
        libm::pow(base, exponent),
        is_infinite,
        is_infinite || base == 0.0,
    )?;
    Ok(Datum::Float8(result))
}

/// Returns a float that behaves like a number in a power whose other operand is not finite: it has
/// the same sign, parity and order relative to 1.
fn representative(number: &Numeric) -> f64 {
    let (magnitude, one) = (number.abs(), Numeric::from(1));
    if !number.is_finite() || number.is_zero() || magnitude == one {
        return number.to_f64();
    }
    let is_odd = magnitude
        .remainder(&Numeric::from(2))
        .is_ok_and(|rest| rest == one);
    let float = if magnitude < one {
        0.5
    } else {
        2.0 + f64::from(is_odd)
    };
    if number.is_negative() { -float } else { float }
}

fn width_bucket(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if let [value, Datum::Array(bounds)] = arguments {
        if bounds.dimensions().len() > 1 {
            let message = "thresholds must be one-dimensional array";
            return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
        }
        let bounds = bounds.elements();
        if bounds.iter().any(Datum::is_null) {
            let message = "thresholds array must not contain NULLs";
            return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
        }
        return super::int4(bounds.partition_point(|bound| bound <= value));
    }
    let error = |message| Err(SqlError::new(SqlState::WIDTH_BUCKET_ARGUMENT, message));
    let count = integer(&arguments[3])?;
    if count <= 0 {
        return error("count must be greater than zero");
    }
    let (value, low, high) = (&arguments[0], &arguments[1], &arguments[2]);
    let numbers = [to_numeric(value)?, to_numeric(low)?, to_numeric(high)?];
    if numbers.contains(&Numeric::NAN) {
        return error("operand, lower bound, and upper bound cannot be NaN");
    }
    if !numbers[1..].iter().all(Numeric::is_finite) {
        return error("lower and upper bounds must be finite");
    }
    if low == high {
        return error("lower bound cannot equal upper bound");
    }
    let (is_before, is_after) = if low < high {
        (value < low, value >= high)
    } else {
        (value > low, value <= high)
    };
    let bucket = if is_before {
        0
    } else if is_after {
        count + 1
    } else if let [
        Datum::Numeric(value),
        Datum::Numeric(low),
        Datum::Numeric(high),
        _,
    ] = arguments
    {
        let part = value
            .subtract(low)
            .and_then(|part| part.multiply(&Numeric::from(count)));
        let whole = high.subtract(low);
        let bucket = part.ok().zip(whole.ok());
        let bucket = bucket.and_then(|(part, whole)| part.divide_truncated(&whole).ok());
        bucket
            .and_then(|bucket| bucket.to_i64())
            .map_or(count, |bucket| bucket + 1)
    } else {
        let (value, low, high) = (float(value)?, float(low)?, float(high)?);
        #[expect(
            clippy::cast_precision_loss,
            reason = "PostgreSQL calculates like this"
        )]
        let position = count as f64 * (value - low) / (high - low);
        checked_float(position.abs().max((high - low).abs()), false, true)?;
        #[expect(clippy::cast_possible_truncation, reason = "it is less than the count")]
        let bucket = position as i64;
        (bucket + 1).min(count)
    };
    to_integer(bucket, &SqlType::Int4)
}
