//! Arrays, rows and enums: constructors, subscripts and functions.

use std::cmp::Ordering;
use std::sync::Arc;

use pyralog_types::size::datum_bytes;
use pyralog_types::{Array, ArrayError, Datum, Dimension, SqlError, SqlState};

use super::{Functions, int4, integer, json, text, text_datum, to_usize, unexpected, variadic};
use crate::expression::convert::output_text;
use crate::expression::evaluate::Invocation;
use crate::expression::signature::{Function, internal};
use crate::query::sort_by;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("array_append", |_, arguments| {
        append(&arguments[0], &arguments[1])
    }),
    ("array_prepend", |_, arguments| {
        prepend(&arguments[0], &arguments[1])
    }),
    ("array_cat", |_, arguments| {
        concatenate(&arguments[0], &arguments[1])
    }),
    ("array_dims", |_, arguments| {
        let dimensions = array(&arguments[0])?.dimensions();
        if dimensions.is_empty() {
            return Ok(Datum::Null);
        }
        let bounds = dimensions.iter().map(|dimension| {
            let upper = i64::from(dimension.lower_bound) + i64::from(dimension.length) - 1;
            format!("[{}:{upper}]", dimension.lower_bound)
        });
        text_datum(bounds.collect::<String>())
    }),
    ("array_fill", fill),
    ("array_length", |_, arguments| {
        Ok(dimension(arguments)?.map_or(Datum::Null, |dimension| {
            Datum::Int4(dimension.length.cast_signed())
        }))
    }),
    ("array_lower", |_, arguments| {
        Ok(dimension(arguments)?
            .map_or(Datum::Null, |dimension| Datum::Int4(dimension.lower_bound)))
    }),
    ("array_upper", |_, arguments| {
        Ok(dimension(arguments)?.map_or(Datum::Null, |dimension| {
            Datum::Int4(dimension.lower_bound + dimension.length.cast_signed() - 1)
        }))
    }),
    ("array_ndims", |_, arguments| {
        match array(&arguments[0])?.dimensions().len() {
            0 => Ok(Datum::Null),
            count => int4(count),
        }
    }),
    ("array_position", |invocation, arguments| {
        check_search(invocation, arguments)?;
        let found = positions(arguments)?.into_iter().next();
        Ok(found.unwrap_or(Datum::Null))
    }),
    ("array_positions", |invocation, arguments| {
        check_search(invocation, arguments)?;
        if arguments[0].is_null() {
            return Ok(Datum::Null);
        }
        build(positions(arguments)?)
    }),
    ("array_remove", |invocation, arguments| {
        check_search(invocation, arguments)?;
        if arguments[0].is_null() {
            return Ok(Datum::Null);
        }
        let source = array(&arguments[0])?;
        check_flat(
            source,
            "removing elements from multidimensional arrays is not supported",
        )?;
        let kept = source
            .elements()
            .iter()
            .filter(|element| **element != arguments[1]);
        let kept: Vec<_> = kept.cloned().collect();
        let length = u32::try_from(kept.len()).unwrap_or(u32::MAX);
        let dimensions = source.dimensions().iter().filter(|_| length > 0);
        from_parts(
            dimensions
                .map(|&dimension| Dimension {
                    length,
                    ..dimension
                })
                .collect(),
            kept,
        )
    }),
    ("array_replace", |invocation, arguments| {
        check_search(invocation, arguments)?;
        if arguments[0].is_null() {
            return Ok(Datum::Null);
        }
        let replaced = array(&arguments[0])?.try_map(|element| {
            Ok::<_, SqlError>(if *element == arguments[1] {
                arguments[2].clone()
            } else {
                element.clone()
            })
        });
        Ok(Datum::Array(Arc::new(replaced?)))
    }),
    ("array_to_string", to_string),
    ("cardinality", |_, arguments| {
        int4(array(&arguments[0])?.elements().len())
    }),
    ("trim_array", |_, arguments| {
        let source = array(&arguments[0])?;
        let removed = integer(&arguments[1])?;
        let length = source
            .dimensions()
            .first()
            .map_or(0, |dimension| dimension.length);
        if removed < 0 || removed > length.into() {
            let message = format!("number of elements to trim must be between 0 and {length}");
            return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
        }
        let kept = length - u32::try_from(removed).unwrap_or(length);
        let size = source.elements().len() / to_usize(length.max(1).into());
        let mut dimensions = source.dimensions().to_vec();
        if kept == 0 {
            dimensions.clear();
        } else if let Some(first) = dimensions.first_mut() {
            first.length = kept;
        }
        for dimension in &mut dimensions {
            dimension.lower_bound = 1;
        }
        let elements = source.elements()[..size * to_usize(kept.into())].to_vec();
        from_parts(dimensions, elements)
    }),
    ("&&", |invocation, arguments| {
        check_search(invocation, arguments)?;
        let (one, two) = (array(&arguments[0])?, array(&arguments[1])?);
        has_element(invocation, two, one, true).map(Datum::Bool)
    }),
    ("@>", |invocation, arguments| {
        check_search(invocation, arguments)?;
        contains(invocation, &arguments[0], &arguments[1])
    }),
    ("<@", |invocation, arguments| {
        check_search(invocation, arguments)?;
        contains(invocation, &arguments[1], &arguments[0])
    }),
    ("enum_first", |invocation, _| {
        enum_label(invocation, |labels| labels.first().cloned())
    }),
    ("enum_last", |invocation, _| {
        enum_label(invocation, |labels| labels.last().cloned())
    }),
    ("enum_range", |invocation, arguments| {
        let SqlType::Enum(enum_type) = &invocation.types.arguments[0] else {
            return Err(unexpected(&arguments[0]));
        };
        let labels = enum_type.labels().iter().cloned().map(Datum::Enum);
        let [low, high] = match arguments {
            [low, high] => [low, high],
            _ => [&Datum::Null, &Datum::Null],
        };
        let is_inside = |label: &Datum| (low.is_null() || label >= low) && label <= high;
        build(labels.filter(is_inside).collect())
    }),
    ("num_nulls", |invocation, arguments| {
        let values = variadic(invocation, arguments, 0);
        int4(values.iter().filter(|(datum, _)| datum.is_null()).count())
    }),
    ("num_nonnulls", |invocation, arguments| {
        let values = variadic(invocation, arguments, 0);
        int4(values.iter().filter(|(datum, _)| !datum.is_null()).count())
    }),
    ("pg_typeof", |invocation, _| {
        let sql_type = &invocation.types.arguments[0];
        let environment = invocation.evaluator.environment;
        let id = environment.catalog.type_id(sql_type);
        Ok(Datum::Int8(id.map_or(0, |id| id.get().into())))
    }),
    ("pg_column_size", |_, arguments| {
        int4(datum_bytes(&arguments[0]))
    }),
    ("pg_size_pretty", size_text),
];

/// `ARRAY[…]`
pub(crate) const ARRAY: Function = internal("array", false, |invocation, arguments| {
    if matches!(invocation.types.arguments.first(), Some(SqlType::Array(_))) {
        return build_nested(arguments);
    }
    build(arguments.to_vec())
});

/// `ARRAY(query)` for a query of arrays, which are the elements of the argument.
pub(crate) const STACK: Function = internal("stack", true, |_, arguments| {
    stack(array(&arguments[0])?.elements())
});

/// Joins the arrays of several rows to one with a dimension more.
pub(super) fn stack(arrays: &[Datum]) -> Outcome {
    for next in arrays {
        let (state, problem) = if next.is_null() {
            (SqlState::NULL_NOT_ALLOWED, "null arrays")
        } else if array(next)?.dimensions() != array(&arrays[0])?.dimensions() {
            (
                SqlState::ARRAY_SUBSCRIPT,
                "arrays of different dimensionality",
            )
        } else if array(next)?.elements().is_empty() {
            (SqlState::ARRAY_SUBSCRIPT, "empty arrays")
        } else {
            continue;
        };
        return Err(SqlError::new(state, format!("cannot accumulate {problem}")));
    }
    build_nested(arrays)
}

/// Joins arrays to one with a dimension more. NULL counts as an empty array.
fn build_nested(arguments: &[Datum]) -> Outcome {
    let mut elements = Vec::new();
    let mut inner: Option<Vec<Dimension>> = None;
    for argument in arguments {
        let (dimensions, part) = match argument {
            Datum::Null => (&[][..], &[][..]),
            part => (array(part)?.dimensions(), array(part)?.elements()),
        };
        if inner.as_ref().is_some_and(|inner| inner != dimensions) {
            let message =
                "multidimensional arrays must have array expressions with matching dimensions";
            return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
        }
        inner = Some(dimensions.to_vec());
        elements.extend_from_slice(part);
    }
    if elements.is_empty() {
        return build(elements);
    }
    let mut dimensions = vec![Dimension {
        length: u32::try_from(arguments.len()).unwrap_or(u32::MAX),
        lower_bound: 1,
    }];
    dimensions.extend(inner.unwrap_or_default());
    from_parts(dimensions, elements)
}

/// `ROW(…)`
pub(crate) const ROW: Function = internal("row", false, |_, arguments| {
    Ok(Datum::Record(arguments.into()))
});

/// `(row).field`; the second argument is the position.
pub(crate) const FIELD: Function = internal("field", true, |_, arguments| {
    let Datum::Record(fields) = &arguments[0] else {
        return Err(unexpected(&arguments[0]));
    };
    let field = fields.get(to_usize(integer(&arguments[1])?));
    Ok(field.cloned().unwrap_or(Datum::Null))
});

/// `array[subscript]…`
pub(crate) const SUBSCRIPT: Function = internal("subscript", true, |_, arguments| {
    if let Datum::Jsonb(value) = &arguments[0] {
        return Ok(json::subscript(value, &arguments[1..]));
    }
    let source = array(&arguments[0])?;
    let subscripts = &arguments[1..];
    if subscripts.len() != source.dimensions().len() {
        return Ok(Datum::Null);
    }
    let mut position = 0;
    for (subscript, dimension) in subscripts.iter().zip(source.dimensions()) {
        let index = integer(subscript)? - i64::from(dimension.lower_bound);
        if index < 0 || index >= dimension.length.into() {
            return Ok(Datum::Null);
        }
        position = position * to_usize(dimension.length.into()) + to_usize(index);
    }
    Ok(source.elements()[position].clone())
});

/// `array[low:high]…`; a missing bound is that of the array.
pub(crate) const SLICE: Function = internal("slice", true, |_, arguments| {
    let source = array(&arguments[0])?;
    let dimensions = source.dimensions();
    let mut ranges = Vec::new();
    for (bounds, dimension) in arguments[1..].chunks(2).zip(dimensions) {
        let lower = i64::from(dimension.lower_bound);
        let upper = lower + i64::from(dimension.length) - 1;
        // A subscript that is not written is an empty record.
        let bound = |datum: &Datum, missing: i64| match datum {
            Datum::Record(_) => Ok(missing),
            bound => integer(bound),
        };
        let (low, high) = (bound(&bounds[0], lower)?, bound(&bounds[1], upper)?);
        ranges.push((low.max(lower) - lower, high.min(upper) - lower + 1));
    }
    let is_empty =
        arguments.len() / 2 > dimensions.len() || ranges.iter().any(|(low, high)| low >= high);
    if is_empty || dimensions.is_empty() {
        return build(Vec::new());
    }
    while let Some(dimension) = dimensions.get(ranges.len()) {
        ranges.push((0, dimension.length.into()));
    }
    let mut elements = Vec::new();
    collect_slice(source.elements(), dimensions, &ranges, &mut elements);
    let sliced = ranges.iter().map(|(low, high)| Dimension {
        length: u32::try_from(high - low).unwrap_or(0),
        lower_bound: 1,
    });
    from_parts(sliced.collect(), elements)
});

/// `GREATEST` and `LEAST`
pub(crate) const GREATEST: Function = internal("greatest", false, |_, arguments| {
    extremum(arguments, Ordering::Greater)
});
pub(crate) const LEAST: Function = internal("least", false, |_, arguments| {
    extremum(arguments, Ordering::Less)
});

/// Returns the first of the greatest or least values that are not NULL.
fn extremum(values: &[Datum], wanted: Ordering) -> Outcome {
    let mut found = &Datum::Null;
    for value in values.iter().filter(|value| !value.is_null()) {
        if found.is_null() || value.try_cmp(found)? == wanted {
            found = value;
        }
    }
    Ok(found.clone())
}

/// `IS DISTINCT FROM`
pub(crate) const DISTINCT: Function = internal("distinct", false, |invocation, arguments| {
    let ordering =
        super::compare::compare_operands(&arguments[0], &arguments[1], invocation.types)?;
    Ok(Datum::Bool(ordering.is_ne()))
});

fn collect_slice(
    elements: &[Datum],
    dimensions: &[Dimension],
    ranges: &[(i64, i64)],
    collected: &mut Vec<Datum>,
) {
    let (Some((dimension, inner)), Some(((low, high), rest))) =
        (dimensions.split_first(), ranges.split_first())
    else {
        collected.extend_from_slice(elements);
        return;
    };
    let size = elements.len() / to_usize(dimension.length.into()).max(1);
    let parts = elements.chunks(size.max(1));
    for part in parts.skip(to_usize(*low)).take(to_usize(high - low)) {
        collect_slice(part, inner, rest, collected);
    }
}

pub(super) fn array(datum: &Datum) -> Result<&Array, SqlError> {
    match datum {
        Datum::Array(array) => Ok(array),
        other => Err(unexpected(other)),
    }
}

/// Returns the elements of an array that must have at most one dimension.
pub(super) fn flat_elements(datum: &Datum) -> Result<&[Datum], SqlError> {
    let source = array(datum)?;
    if source.dimensions().len() > 1 {
        let message = "wrong number of array subscripts";
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
    }
    Ok(source.elements())
}

/// Checks that the elements of an array can be compared with a value, or with those of another array.
fn check_search(invocation: &Invocation<'_>, arguments: &[Datum]) -> Result<(), SqlError> {
    invocation.types.arguments[0].check_equality()?;
    match &arguments[..2] {
        [Datum::Array(array), value]
            if invocation.types.arguments[0] != invocation.types.arguments[1] =>
        {
            let first = array.elements().iter().find(|element| !element.is_null());
            first.map_or(Ok(()), |first| first.check_comparable(value))
        }
        _ => arguments[0].check_comparable(&arguments[1]),
    }
}

fn array_error(error: ArrayError) -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string())
}

fn from_parts(dimensions: Vec<Dimension>, elements: Vec<Datum>) -> Outcome {
    let array = Array::new(dimensions, elements).map_err(array_error)?;
    Ok(Datum::Array(Arc::new(array)))
}

/// Creates an array with one dimension.
pub(crate) fn build(elements: Vec<Datum>) -> Outcome {
    let array = Array::from_elements(elements).map_err(array_error)?;
    Ok(Datum::Array(Arc::new(array)))
}

/// Creates an `int2vector` or `oidvector`, whose indexes begin at 0.
pub(crate) fn build_vector(elements: Vec<Datum>) -> Outcome {
    if elements.is_empty() {
        return build(elements);
    }
    let length = u32::try_from(elements.len()).unwrap_or(u32::MAX);
    let dimension = Dimension {
        length,
        lower_bound: 0,
    };
    from_parts(vec![dimension], elements)
}

fn check_flat(array: &Array, message: &str) -> Result<(), SqlError> {
    if array.dimensions().len() > 1 {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

fn not_flat() -> SqlError {
    let message = "argument must be empty or one-dimensional array";
    SqlError::new(SqlState::DATA_EXCEPTION, message)
}

fn dimension(arguments: &[Datum]) -> Result<Option<Dimension>, SqlError> {
    let number = integer(&arguments[1])?;
    let index = usize::try_from(number - 1).ok();
    let dimensions = array(&arguments[0])?.dimensions();
    Ok(index.and_then(|index| dimensions.get(index)).copied())
}

/// Adds an element at the start or end.
fn extend(source: &Datum, change: impl FnOnce(&mut Vec<Datum>)) -> Outcome {
    let (mut elements, lower_bound) = match source {
        Datum::Null => (Vec::new(), 1),
        source => {
            let source = array(source)?;
            let lower_bound = match source.dimensions() {
                [] => 1,
                [dimension] => dimension.lower_bound,
                _ => return Err(not_flat()),
            };
            (source.elements().to_vec(), lower_bound)
        }
    };
    change(&mut elements);
    let length = u32::try_from(elements.len()).unwrap_or(u32::MAX);
    let dimension = Dimension {
        length,
        lower_bound,
    };
    from_parts(vec![dimension], elements)
}

pub(super) fn append(source: &Datum, element: &Datum) -> Outcome {
    extend(source, |elements| elements.push(element.clone()))
}

pub(super) fn prepend(element: &Datum, source: &Datum) -> Outcome {
    extend(source, |elements| elements.insert(0, element.clone()))
}

/// Joins two arrays. One with fewer dimensions becomes an element of the other.
pub(super) fn concatenate(one: &Datum, two: &Datum) -> Outcome {
    let (one, two) = match (one, two) {
        (Datum::Null, other) | (other, Datum::Null) => return Ok(other.clone()),
        (one, two) => (array(one)?, array(two)?),
    };
    if two.elements().is_empty() {
        return Ok(Datum::Array(Arc::new(one.clone())));
    }
    if one.elements().is_empty() {
        return Ok(Datum::Array(Arc::new(two.clone())));
    }
    let (first, second) = (one.dimensions(), two.dimensions());
    let mismatch = || {
        SqlError::new(
            SqlState::ARRAY_SUBSCRIPT,
            "cannot concatenate incompatible arrays",
        )
    };
    let (mut dimensions, added, inner, other) = if first.len() == second.len() {
        (first.to_vec(), second[0].length, &first[1..], &second[1..])
    } else if first.len() == second.len() + 1 {
        (first.to_vec(), 1, &first[1..], second)
    } else if first.len() + 1 == second.len() {
        (second.to_vec(), 1, first, &second[1..])
    } else {
        return Err(mismatch());
    };
    if inner != other {
        return Err(mismatch());
    }
    dimensions[0].length = dimensions[0].length.saturating_add(added);
    let elements = [one.elements(), two.elements()].concat();
    from_parts(dimensions, elements)
}

fn positions(arguments: &[Datum]) -> Result<Vec<Datum>, SqlError> {
    if arguments[0].is_null() {
        return Ok(Vec::new());
    }
    let source = array(&arguments[0])?;
    check_flat(
        source,
        "searching for elements in multidimensional arrays is not supported",
    )?;
    let lower = source
        .dimensions()
        .first()
        .map_or(1, |dimension| dimension.lower_bound);
    let start = match arguments.get(2) {
        Some(Datum::Null) => {
            let message = "initial position must not be null";
            return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
        }
        Some(start) => integer(start)?,
        None => i64::MIN,
    };
    let found = (i64::from(lower)..).zip(source.elements());
    let found = found.filter(|(position, element)| *position >= start && **element == arguments[1]);
    let to_datum = |(position, _)| crate::expression::convert::integer(position, &SqlType::Int4);
    found.map(to_datum).collect()
}

fn fill(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let null = |message: &str| SqlError::new(SqlState::NULL_NOT_ALLOWED, message);
    if arguments[1..].iter().any(Datum::is_null) {
        return Err(null("dimension array or low bound array cannot be null"));
    }
    let numbers = |datum: &Datum| -> Result<Vec<i64>, SqlError> {
        let elements = flat_elements(datum)?.iter();
        let numbers = elements.map(|element| match element {
            Datum::Null => Err(null("dimension values cannot be null")),
            element => integer(element),
        });
        numbers.collect()
    };
    let lengths = numbers(&arguments[1])?;
    let bounds = match arguments.get(2) {
        Some(bounds) => numbers(bounds)?,
        None => vec![1; lengths.len()],
    };
    if bounds.len() != lengths.len() {
        let message = "wrong number of array subscripts";
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
    }
    if lengths.contains(&0) || lengths.is_empty() {
        return build(Vec::new());
    }
    let mut count = 1_usize;
    let mut dimensions = Vec::new();
    for (length, bound) in lengths.iter().zip(&bounds) {
        let size = || {
            SqlError::new(
                SqlState::PROGRAM_LIMIT,
                "array size exceeds the maximum allowed",
            )
        };
        let length = u32::try_from(*length).map_err(|_| size())?;
        count = count.saturating_mul(to_usize(length.into()));
        dimensions.push(Dimension {
            length,
            lower_bound: i32::try_from(*bound).map_err(|_| size())?,
        });
    }
    invocation.charge_bytes(count.saturating_mul(size_of::<Datum>()))?;
    from_parts(dimensions, vec![arguments[0].clone(); count])
}

fn to_string(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if arguments[0].is_null() || arguments[1].is_null() {
        return Ok(Datum::Null);
    }
    let source = array(&arguments[0])?;
    let separator = text(&arguments[1])?;
    let null = match arguments.get(2) {
        Some(Datum::Null) | None => None,
        Some(null) => Some(text(null)?),
    };
    let element_type = invocation.types.arguments[0].element();
    let element_type = element_type.unwrap_or(SqlType::Text);
    let environment = invocation.evaluator.environment;
    let mut joined = String::new();
    let mut is_first = true;
    for element in source.elements() {
        let part = match (element, null) {
            (Datum::Null, None) => continue,
            (Datum::Null, Some(null)) => null.to_owned(),
            (element, _) => output_text(element, &element_type, environment)?,
        };
        invocation.check_bytes(joined.len() + part.len() + separator.len())?;
        if !is_first {
            joined.push_str(separator);
        }
        joined.push_str(&part);
        is_first = false;
    }
    text_datum(joined)
}

fn contains(invocation: &Invocation<'_>, one: &Datum, two: &Datum) -> Outcome {
    if let (Datum::Jsonb(one), Datum::Jsonb(two)) = (one, two) {
        return json::contains(one, two, invocation.evaluator).map(Datum::Bool);
    }
    let has_other = has_element(invocation, array(two)?, array(one)?, false)?;
    Ok(Datum::Bool(!has_other))
}

/// Reports whether an array has an element that is in another array, or one that is not. NULL is in none.
fn has_element(
    invocation: &Invocation<'_>,
    array: &Array,
    other: &Array,
    is_inside: bool,
) -> Result<bool, SqlError> {
    /// Number of elements up to which linear searches are faster than a sort.
    const LINEAR_COUNT_MAX: usize = 4;
    let evaluator = invocation.evaluator;
    let mut sorted = Vec::new();
    if array.elements().len() > LINEAR_COUNT_MAX {
        sorted.extend(other.elements().chunks(1));
        sort_by(&mut sorted, &|element| element, &Ord::cmp, evaluator)?;
    }
    for element in array.elements() {
        evaluator.count_read(datum_bytes(element))?;
        let is_found = if sorted.is_empty() {
            other.elements().contains(element)
        } else {
            sorted
                .binary_search_by(|known| known[0].cmp(element))
                .is_ok()
        };
        if (is_found && !element.is_null()) == is_inside {
            return Ok(true);
        }
    }
    Ok(false)
}

fn enum_label(
    invocation: &Invocation<'_>,
    choose: impl Fn(&[pyralog_types::EnumLabel]) -> Option<pyralog_types::EnumLabel>,
) -> Outcome {
    let SqlType::Enum(enum_type) = &invocation.types.arguments[0] else {
        return Err(unexpected(&Datum::Null));
    };
    Ok(choose(enum_type.labels()).map_or(Datum::Null, Datum::Enum))
}

/// Writes a number of bytes with a unit.
fn size_text(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let bytes = crate::expression::convert::to_numeric(&arguments[0])?;
    let overflow = || SqlError::out_of_range("numeric");
    let (mut rounded, mut unit, mut unit_bytes) = (bytes.clone(), "bytes", 1_i64);
    for next in ["kB", "MB", "GB", "TB", "PB"] {
        if rounded.abs() < 10_240_i64.into() {
            break;
        }
        invocation
            .evaluator
            .count_read(datum_bytes(&arguments[0]))?;
        (unit, unit_bytes) = (next, unit_bytes * 1_024);
        let half = if bytes.is_negative() {
            -unit_bytes / 2
        } else {
            unit_bytes / 2
        };
        let shifted = bytes.add(&half.into()).map_err(|_| overflow())?;
        rounded = shifted
            .divide_truncated(&unit_bytes.into())
            .map_err(|_| overflow())?;
    }
    text_datum(format!("{rounded} {unit}"))
}
