//! Choice of a function or operator by the types of its arguments.
//!
//! The rules are those of PostgreSQL, chapter "Type Conversion": exact matches first, then
//! candidates with the most exact matches, with preferred types, and for *unknown* arguments
//! with the category that they have in common, where strings win.

use pyralog_types::{SqlError, SqlState};

use super::coerce::{CastContext, can_convert, common_type};
use super::signature::{REGISTRY, Signature};
use crate::sql_type::{Category, Field, SqlType};

/// Signature with types for each argument of a call.
#[derive(Clone, Debug)]
pub(crate) struct Resolved {
    pub(crate) signature: &'static Signature,
    /// Types to which the arguments are converted; those of defaults follow.
    pub(crate) arguments: Vec<SqlType>,
    /// Type of the result, with its columns if there are several.
    pub(crate) result: SqlType,
}

/// Signature that takes the number of arguments of a call.
#[derive(Clone)]
struct Candidate {
    signature: &'static Signature,
    types: Vec<SqlType>,
}

/// Types that a call gives to the polymorphic ones of a signature.
#[derive(Default)]
struct Bindings {
    element: Option<SqlType>,
    compatible: Option<SqlType>,
}

impl Candidate {
    fn new(signature: &'static Signature, count: usize, is_spread: bool) -> Option<Self> {
        let declared = &signature.arguments;
        let mut types: Vec<_> = declared
            .iter()
            .map(|argument| argument.sql_type.clone())
            .collect();
        if signature.is_variadic && !is_spread && count >= declared.len() {
            let last = types.pop()?;
            let element = match last {
                SqlType::Any => SqlType::Any,
                SqlType::AnyArray => SqlType::AnyElement,
                last => last.element()?,
            };
            types.resize(count, element);
            return Some(Self { signature, types });
        }
        let needed = declared
            .iter()
            .filter(|argument| argument.default.is_none())
            .count();
        let fits = count <= declared.len() && count >= needed;
        fits.then(|| {
            types.truncate(count);
            Self { signature, types }
        })
    }

    fn accepts(&self, inputs: &[SqlType]) -> bool {
        let mut pairs = inputs.iter().zip(&self.types);
        pairs.all(|(input, declared)| {
            declared.is_polymorphic() || can_convert(input, declared, CastContext::Implicit)
        }) && Bindings::new(&self.types, inputs).is_some()
    }

    /// Replaces polymorphic types by those of the call.
    fn resolve(self, inputs: &[SqlType]) -> Result<Resolved, SqlError> {
        let bindings = Bindings::new(&self.types, inputs).unwrap_or_default();
        let missing = self.signature.arguments.iter().skip(self.types.len());
        let missing = missing.map(|argument| &argument.sql_type);
        let declared = self.types.iter().chain(missing);
        let arguments = declared.enumerate().map(|(index, declared)| {
            match (bindings.apply(declared), inputs.get(index)) {
                // Any type stays as it is.
                (Some(SqlType::Any), Some(input)) => Ok(match input {
                    SqlType::Unknown => SqlType::Text,
                    input => input.clone(),
                }),
                (Some(found), _) => Ok(found),
                (None, _) => Err(unknown_polymorphic()),
            }
        });
        let arguments = arguments.collect::<Result<_, _>>()?;
        let result = if self.signature.columns.is_empty() {
            bindings.apply(&self.signature.result)
        } else {
            let fields = self.signature.columns.iter().map(|(name, field_type)| {
                Some(Field {
                    name: (*name).into(),
                    field_type: bindings.apply(field_type)?,
                })
            });
            fields.collect::<Option<_>>().map(SqlType::Row)
        };
        if let Some(SqlType::Array(element)) = &result
            && matches!(**element, SqlType::Array(_))
        {
            let message = format!("could not find array type for data type {element}");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        Ok(Resolved {
            signature: self.signature,
            arguments,
            result: result.ok_or_else(unknown_polymorphic)?,
        })
    }
}

fn unknown_polymorphic() -> SqlError {
    let message = "could not determine polymorphic type because input has type unknown";
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

impl Bindings {
    /// Returns the types behind the polymorphic ones; `None` if the inputs contradict each other.
    fn new(declared: &[SqlType], inputs: &[SqlType]) -> Option<Self> {
        let mut bindings = Self::default();
        let mut compatible: Vec<SqlType> = Vec::new();
        let mut has_compatible = false;
        for (declared, input) in declared.iter().zip(inputs) {
            has_compatible |= matches!(
                declared,
                SqlType::AnyCompatible
                    | SqlType::AnyCompatibleArray
                    | SqlType::AnyCompatibleNonArray
            );
            if *input == SqlType::Unknown {
                continue;
            }
            let found = match declared {
                SqlType::AnyArray | SqlType::AnyCompatibleArray => input.element()?,
                SqlType::AnyNonArray | SqlType::AnyCompatibleNonArray
                    if input.element().is_some() =>
                {
                    return None;
                }
                SqlType::AnyEnum if input.category() != Category::Enum => return None,
                declared if declared.is_polymorphic() => input.clone(),
                _ => continue,
            };
            match declared {
                SqlType::AnyCompatible
                | SqlType::AnyCompatibleArray
                | SqlType::AnyCompatibleNonArray => compatible.push(found),
                _ if bindings.element.as_ref().is_some_and(|element| {
                    *element != found && !(element.is_row() && found.is_row())
                }) =>
                {
                    return None;
                }
                _ if found == SqlType::Record && bindings.element.is_some() => {}
                _ => bindings.element = Some(found),
            }
        }
        if has_compatible {
            let common = common_type(&compatible).ok()?;
            let converts = |input: &SqlType| {
                input.is_row() && common.is_row()
                    || can_convert(input, &common, CastContext::Implicit)
            };
            if !compatible.iter().all(converts) {
                return None;
            }
            bindings.compatible = Some(common);
        }
        Some(bindings)
    }

    fn apply(&self, declared: &SqlType) -> Option<SqlType> {
        match declared {
            SqlType::AnyArray => self.element.clone().map(SqlType::array_of),
            SqlType::AnyElement | SqlType::AnyNonArray | SqlType::AnyEnum => self.element.clone(),
            SqlType::AnyCompatibleArray => self.compatible.clone().map(SqlType::array_of),
            SqlType::AnyCompatible | SqlType::AnyCompatibleNonArray => self.compatible.clone(),
            other => Some(other.clone()),
        }
    }
}

/// Result of a choice between candidates.
enum Choice {
    Found(Candidate),
    None,
    Ambiguous,
}

/// Keeps the candidates with the highest score.
fn keep_best(candidates: &mut Vec<Candidate>, score: impl Fn(&Candidate) -> usize) {
    let best = candidates.iter().map(&score).max().unwrap_or(0);
    candidates.retain(|candidate| score(candidate) == best);
}

/// Chooses between candidates that all accept the inputs.
fn choose(mut candidates: Vec<Candidate>, inputs: &[SqlType]) -> Choice {
    let known = |candidate: &Candidate, matches: &dyn Fn(&SqlType, &SqlType) -> bool| {
        let pairs = inputs.iter().zip(&candidate.types);
        let known = pairs.filter(|(input, _)| **input != SqlType::Unknown);
        known
            .filter(|(input, declared)| matches(input, declared))
            .count()
    };
    keep_best(&mut candidates, |candidate| {
        known(candidate, &|input, declared| input == declared)
    });
    if candidates.len() > 1 {
        keep_best(&mut candidates, |candidate| {
            known(candidate, &|input, declared| {
                let is_preferred =
                    declared.is_preferred() && declared.category() == input.category();
                input == declared || is_preferred
            })
        });
    }
    if candidates.len() > 1 && inputs.contains(&SqlType::Unknown) {
        keep_categories(&mut candidates, inputs);
    }
    if candidates.len() > 1 && inputs.contains(&SqlType::Unknown) {
        // If all known types are the same, the unknown ones may be it too.
        let mut known = inputs.iter().filter(|input| **input != SqlType::Unknown);
        if let Some(first) = known.next()
            && known.all(|next| next == first)
        {
            let assumed = vec![first.clone(); inputs.len()];
            let accepting = candidates
                .iter()
                .filter(|candidate| candidate.accepts(&assumed));
            let accepting: Vec<_> = accepting.cloned().collect();
            if accepting.len() == 1 {
                candidates = accepting;
            }
        }
    }
    match (candidates.pop(), candidates.is_empty()) {
        (Some(found), true) => Choice::Found(found),
        (None, _) => Choice::None,
        _ => Choice::Ambiguous,
    }
}

/// Keeps the candidates whose types at *unknown* inputs are of the most likely category.
fn keep_categories(candidates: &mut Vec<Candidate>, inputs: &[SqlType]) {
    let mut slots = Vec::new();
    for index in (0..inputs.len()).filter(|index| inputs[*index] == SqlType::Unknown) {
        let categories = || candidates.iter().map(|found| found.types[index].category());
        let first = categories().next();
        let category = if categories().any(|category| category == Category::String) {
            Category::String
        } else if let Some(first) = first
            && categories().all(|category| category == first)
        {
            first
        } else {
            return;
        };
        let has_preferred = candidates.iter().any(|found| {
            let declared = &found.types[index];
            declared.category() == category && declared.is_preferred()
        });
        slots.push((index, category, has_preferred));
    }
    let fits = |candidate: &Candidate| {
        slots.iter().all(|(index, category, has_preferred)| {
            let declared = &candidate.types[*index];
            declared.category() == *category && (!has_preferred || declared.is_preferred())
        })
    };
    if candidates.iter().any(&fits) {
        candidates.retain(fits);
    }
}

/// Chooses an overload for the types of the arguments. `is_spread` is set for a call with
/// `VARIADIC array`.
pub(crate) fn resolve_function(
    name: &str,
    signatures: &'static [Signature],
    inputs: &[SqlType],
    is_spread: bool,
) -> Result<Resolved, SqlError> {
    let candidates = signatures.iter();
    let mut candidates: Vec<_> = candidates
        .filter_map(|signature| Candidate::new(signature, inputs.len(), is_spread))
        .collect();
    let exact = |candidate: &Candidate| candidate.types == inputs;
    if let Some(exact) = candidates.iter().position(exact) {
        return candidates.swap_remove(exact).resolve(inputs);
    }
    candidates.retain(|candidate| candidate.accepts(inputs));
    match choose(candidates, inputs) {
        Choice::Found(found) => found.resolve(inputs),
        Choice::None => Err(unknown_function(name, inputs)),
        Choice::Ambiguous => {
            let message = format!("function {} is not unique", call_text(name, inputs));
            let hint = "Could not choose a best candidate function. \
                        You might need to add explicit type casts.";
            Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message).with_hint(hint))
        }
    }
}

/// Chooses the overload for a call in which the last arguments have names. Returns it with the position of each
/// argument. No built-in function has two overloads with the same names.
pub(crate) fn resolve_named(
    name: &str,
    signatures: &'static [Signature],
    names: &[Option<&str>],
    inputs: &[SqlType],
    is_spread: bool,
) -> Result<(Resolved, Vec<usize>), SqlError> {
    let arrange = |signature: &'static Signature| {
        let declared = &signature.arguments;
        let mut ordered = vec![None; declared.len()];
        let mut positions = Vec::new();
        for (index, (name, input)) in names.iter().zip(inputs).enumerate() {
            let position = match name {
                Some(name) => declared
                    .iter()
                    .position(|argument| argument.name == *name)?,
                None => index,
            };
            if ordered.get_mut(position)?.replace(input.clone()).is_some() {
                return None;
            }
            positions.push(position);
        }
        let ordered = ordered
            .into_iter()
            .zip(declared)
            .map(|(input, argument)| input.or(argument.default.map(|_| SqlType::Unknown)));
        let ordered: Vec<_> = ordered.collect::<Option<_>>()?;
        let resolved =
            resolve_function(name, std::slice::from_ref(signature), &ordered, is_spread).ok()?;
        Some((resolved, positions))
    };
    signatures
        .iter()
        .filter(|signature| is_spread || !signature.is_variadic)
        .find_map(arrange)
        .ok_or_else(|| unknown_function(name, inputs))
}

fn call_text(name: &str, inputs: &[SqlType]) -> String {
    let inputs: Vec<_> = inputs.iter().map(ToString::to_string).collect();
    format!("{name}({})", inputs.join(", "))
}

/// Returns the error for a function that does not exist.
pub(crate) fn unknown_function(name: &str, inputs: &[SqlType]) -> SqlError {
    let message = format!("function {} does not exist", call_text(name, inputs));
    let hint = "No function matches the given name and argument types. \
                You might need to add explicit type casts.";
    SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_hint(hint)
}

/// Chooses an operator for the types of one or two operands.
pub(crate) fn resolve_operator(symbol: &str, inputs: &[SqlType]) -> Result<Resolved, SqlError> {
    let signatures = REGISTRY
        .operators
        .get(symbol)
        .map_or(&[][..], Vec::as_slice);
    let candidates = signatures.iter();
    let mut candidates: Vec<_> = candidates
        .filter(|signature| signature.arguments.len() == inputs.len())
        .filter_map(|signature| Candidate::new(signature, inputs.len(), true))
        .collect();
    // An operand without type is assumed to have that of the other.
    let mut assumed = inputs.to_vec();
    if let [left, right] = assumed.as_mut_slice() {
        if *left == SqlType::Unknown {
            left.clone_from(right);
        } else if *right == SqlType::Unknown {
            right.clone_from(left);
        }
    }
    let exact = |candidate: &Candidate| candidate.types == assumed;
    if let Some(exact) = candidates.iter().position(exact) {
        return candidates.swap_remove(exact).resolve(inputs);
    }
    candidates.retain(|candidate| candidate.accepts(inputs));
    let text = || match inputs {
        [left, right] => format!("{left} {symbol} {right}"),
        _ => format!("{symbol} {}", inputs[0]),
    };
    match choose(candidates, inputs) {
        Choice::Found(found) => found.resolve(inputs),
        Choice::None if signatures.is_empty() && crate::builtin::has_operator(symbol) => {
            Err(SqlError::unsupported(format!("operator {symbol}")))
        }
        Choice::None => {
            let message = format!("operator does not exist: {}", text());
            let hint = "No operator matches the given name and argument types. \
                        You might need to add explicit type casts.";
            Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_hint(hint))
        }
        Choice::Ambiguous => {
            let message = format!("operator is not unique: {}", text());
            let hint = "Could not choose a best candidate operator. \
                        You might need to add explicit type casts.";
            Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message).with_hint(hint))
        }
    }
}
