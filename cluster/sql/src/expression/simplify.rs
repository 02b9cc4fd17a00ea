//! Evaluation of constant parts before a statement runs.
//!
//! As in PostgreSQL, `1 / 0` is an error even if no row needs it, except in branches that constant
//! conditions exclude.

use pyralog_types::size::datum_bytes;
use pyralog_types::storage::EmptyStorage;
use pyralog_types::{Datum, SqlError, SqlState};

use super::Expression;
use super::evaluate::Evaluator;
use crate::query::Run;
use crate::session::{Environment, NoSystemRelations, Session};

/// Work for folding an expression, and for each of its parts. Too low: constants are computed for each row. Too
/// high: a short text takes much time and memory before the limits of its statement apply.
const FOLDING_UNITS: usize = 64;
const PART_UNITS: usize = 16;
/// Maximum number of conditions that move out of an `OR`. Too low: joins lose keys. Too high: it takes quadratic time.
const COMMON_COUNT_MAX: usize = 64;

/// Session for functions that need none. It only passes on checks for cancellation.
struct FoldingSession<'a>(Option<&'a dyn Session>);

impl Session for FoldingSession<'_> {
    fn check_canceled(&self) -> Result<(), SqlError> {
        self.0.map_or(Ok(()), Session::check_canceled)
    }

    fn count_step(&self) -> Result<(), SqlError> {
        self.0.map_or(Ok(()), Session::count_step)
    }

    fn transaction_time(&self) -> pyralog_types::Timestamp {
        unreachable!("immutable functions do not use the clock")
    }
}

/// Replaces constant parts of an expression by their values.
pub(crate) fn simplify(expression: &mut Expression) -> Result<(), SqlError> {
    fold_all(expression, &FoldingSession(None))
}

/// Like [`simplify`], until the session cancels the statement.
pub(crate) fn simplify_in(
    expression: &mut Expression,
    session: &dyn Session,
) -> Result<(), SqlError> {
    fold_all(expression, &FoldingSession(Some(session)))
}

fn fold_all(expression: &mut Expression, session: &FoldingSession<'_>) -> Result<(), SqlError> {
    if expression.is_leaf() {
        return Ok(());
    }
    let catalog = crate::catalog::Catalog::new();
    let search_path = crate::catalog::SearchPath::default();
    let environment = Environment {
        catalog: &catalog,
        search_path: &search_path,
        storage: &EmptyStorage,
        session,
        system: &NoSystemRelations,
    };
    let mut units = FOLDING_UNITS;
    expression.contains(&mut |part| {
        units += PART_UNITS
            + if let Expression::Constant(datum) = part {
                datum_bytes(datum) / 16
            } else {
                0
            };
        false
    });
    let run = Run::for_folding(units);
    let evaluator = Evaluator {
        environment: &environment,
        run: &run,
        outer: &[],
        operand: &Datum::Null,
    };
    fold(expression, &evaluator)
}

fn fold(expression: &mut Expression, evaluator: &Evaluator<'_>) -> Result<(), SqlError> {
    match expression {
        Expression::Constant(_) => return Ok(()),
        Expression::And(operands) => {
            let operands = std::mem::take(operands);
            return fold_logic(operands, false, expression, evaluator);
        }
        Expression::Or(operands) => {
            let operands = std::mem::take(operands);
            return fold_logic(operands, true, expression, evaluator);
        }
        Expression::Case(branches, otherwise) => {
            let mut kept = Vec::new();
            for (mut condition, mut result) in std::mem::take(branches) {
                fold(&mut condition, evaluator)?;
                match condition {
                    Expression::Constant(Datum::Bool(true)) => {
                        fold(&mut result, evaluator)?;
                        **otherwise = result;
                        *branches = kept;
                        finish_case(expression);
                        return Ok(());
                    }
                    Expression::Constant(_) => {}
                    condition => {
                        fold(&mut result, evaluator)?;
                        kept.push((condition, result));
                    }
                }
            }
            fold(otherwise, evaluator)?;
            *branches = kept;
            finish_case(expression);
            return Ok(());
        }
        Expression::Coalesce(operands) => {
            let mut kept = Vec::new();
            for mut operand in std::mem::take(operands) {
                fold(&mut operand, evaluator)?;
                match operand {
                    Expression::Constant(Datum::Null) => {}
                    operand @ Expression::Constant(_) => {
                        kept.push(operand);
                        break;
                    }
                    operand => kept.push(operand),
                }
            }
            *expression = match kept.len() {
                0 => Expression::NULL,
                1 => kept.swap_remove(0),
                _ => Expression::Coalesce(kept),
            };
            return Ok(());
        }
        Expression::Let(parts) => {
            fold(&mut parts[0], evaluator)?;
            if let Expression::Constant(value) = &parts[0] {
                let value = value.clone();
                parts[1].substitute_operand(&value);
                *expression = std::mem::replace(&mut parts[1], Expression::NULL);
                return fold(expression, evaluator);
            }
            return fold(&mut parts[1], evaluator);
        }
        _ => expression.try_for_each_part_mut(&mut |part| fold(part, evaluator))?,
    }
    if has_null_operand(expression) {
        *expression = Expression::NULL;
        return Ok(());
    }
    if !expression.is_leaf() && expression.is_foldable() {
        evaluator.environment.session.count_step()?;
        match evaluator.evaluate(expression, &[]) {
            Ok(value) => *expression = Expression::Constant(value),
            Err(error)
                if [SqlState::LIMIT_EXCEEDED, SqlState::PROGRAM_LIMIT].contains(&error.state()) => {
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Reports whether an operation is NULL whatever its other operands are. They are not evaluated then.
fn has_null_operand(expression: &Expression) -> bool {
    let is_null = |operand: &Expression| matches!(operand, Expression::Constant(Datum::Null));
    match expression {
        Expression::Compare(_, operands) => operands.iter().any(is_null),
        Expression::Call(call) => call.function.is_strict && call.arguments.iter().any(is_null),
        _ => false,
    }
}

/// Replaces NULL by false in a condition for rows, where they mean the same.
pub(crate) fn replace_nulls(condition: &mut Expression) {
    const FALSE: Expression = Expression::Constant(Datum::Bool(false));
    match condition {
        Expression::Constant(Datum::Null) => *condition = FALSE,
        Expression::And(parts) => {
            parts.iter_mut().for_each(replace_nulls);
            if parts.contains(&FALSE) {
                *condition = FALSE;
            }
        }
        Expression::Or(parts) => {
            parts.iter_mut().for_each(replace_nulls);
            parts.retain(|part| *part != FALSE);
            if parts.is_empty() {
                *condition = FALSE;
            }
        }
        _ => {}
    }
}

/// Changes `a AND b OR a AND c` into `a AND (b OR c)`, so that `a` can serve a join or an index.
pub(crate) fn extract_common(
    condition: &mut Expression,
    session: &dyn Session,
) -> Result<(), SqlError> {
    if let Expression::And(parts) = condition {
        return parts
            .iter_mut()
            .try_for_each(|part| extract_common(part, session));
    }
    let Expression::Or(branches) = condition else {
        return Ok(());
    };
    let branches = branches.iter().map(|branch| {
        let mut conjuncts = Vec::new();
        branch.clone().into_conjuncts(&mut conjuncts);
        conjuncts
    });
    let mut branches: Vec<Vec<_>> = branches.collect();
    let Some((first, others)) = branches.split_first() else {
        return Ok(());
    };
    let mut common = Vec::new();
    for part in first {
        session.count_step()?;
        if common.len() < COMMON_COUNT_MAX
            && !part.is_volatile()
            && others.iter().all(|branch| branch.contains(part))
        {
            common.push(part.clone());
        }
    }
    if common.is_empty() {
        return Ok(());
    }
    for branch in &mut branches {
        branch.retain(|part| !common.contains(part));
    }
    // A branch without further conditions is true.
    if branches.iter().all(|branch| !branch.is_empty()) {
        let rest = branches.into_iter().filter_map(Expression::all);
        common.push(Expression::Or(rest.collect()));
    }
    if let Some(found) = Expression::all(common) {
        *condition = found;
    }
    Ok(())
}

fn finish_case(expression: &mut Expression) {
    if let Expression::Case(branches, otherwise) = expression
        && branches.is_empty()
    {
        *expression = std::mem::replace(otherwise, Expression::NULL);
    }
}

/// Simplifies `AND` or `OR`: a decisive constant ends it, others disappear.
fn fold_logic(
    operands: Vec<Expression>,
    decisive: bool,
    expression: &mut Expression,
    evaluator: &Evaluator<'_>,
) -> Result<(), SqlError> {
    let mut kept = Vec::new();
    let mut has_null = false;
    for mut operand in operands {
        fold(&mut operand, evaluator)?;
        match operand {
            Expression::Constant(Datum::Bool(value)) if value == decisive => {
                *expression = Expression::Constant(Datum::Bool(decisive));
                return Ok(());
            }
            Expression::Constant(Datum::Null) => has_null = true,
            Expression::Constant(_) => {}
            operand => kept.push(operand),
        }
    }
    if has_null {
        kept.push(Expression::NULL);
    }
    *expression = match kept.len() {
        0 => Expression::Constant(Datum::Bool(!decisive)),
        1 => kept.swap_remove(0),
        _ if decisive => Expression::Or(kept),
        _ => Expression::And(kept),
    };
    Ok(())
}
