//! Groups.
//!
//! Functions whose results the columnar engine does not know are composed: `avg` is the sum divided by
//! the count, by the code of the row engine.

use pyralog_types::{ColumnType, Datum, Numeric, SqlError};

use super::kind::{DECIMAL_DIGITS_MAX, Kind};
use super::lower::{Lowered, Lowering, has_outer, has_subquery, to_relation};
use super::row_expression::RowExpression;
use super::scalar::{Operation, Scalar, case};
use super::{AggregateFunction, PlanNode, Relation, SortColumn, Unsupported};
use crate::expression::{
    Aggregate, Call, CallTypes, Comparison, Expression, Function, internal, number,
};
use crate::query::plan::AggregateNode;
use crate::sql_type::{SqlType, TypeModifier};

/// Quotient of a sum and a count.
pub(super) const MEAN: Function = internal("mean", true, |_, arguments| {
    let quotient = number(&arguments[0])?.divide(&number(&arguments[1])?);
    let quotient = quotient.map_err(|_| SqlError::out_of_range("numeric"))?;
    Ok(Datum::Numeric(quotient))
});

/// Sum with a smaller scale, which is that of the values.
pub(super) const RESCALE: Function = internal("rescale", true, |_, arguments| {
    let overflow = || SqlError::out_of_range("numeric");
    let (Datum::Numeric(sum), Datum::Int4(wanted)) = (&arguments[0], &arguments[1]) else {
        return Err(overflow());
    };
    let (unscaled, scale) = sum.unscaled().ok_or_else(overflow)?;
    let wanted = u16::try_from(*wanted).map_err(|_| overflow())?;
    let excess = scale.checked_sub(wanted).ok_or_else(overflow)?;
    let unit = 10_i128.checked_pow(excess.into()).ok_or_else(overflow)?;
    let rescaled = Numeric::new(unscaled / unit, wanted);
    Ok(Datum::Numeric(rescaled.map_err(|_| overflow())?))
});

/// Columns and functions of the groups.
struct Groups {
    /// Columns that the groups need: keys first.
    arguments: Vec<Scalar>,
    functions: Vec<(AggregateFunction, Option<usize>)>,
    /// Count of the keys.
    key_count: usize,
}

impl Groups {
    /// Adds a function and returns the column of its result.
    fn add(
        &mut self,
        function: AggregateFunction,
        argument: Option<Scalar>,
    ) -> Result<Scalar, Unsupported> {
        let result = match (function, &argument) {
            (AggregateFunction::Count, _) => Kind::Int8,
            (AggregateFunction::Sum, Some(argument)) => Kind::Decimal {
                precision: DECIMAL_DIGITS_MAX,
                scale: match argument.kind {
                    Kind::Int2 | Kind::Int4 | Kind::Int8 => 0,
                    Kind::Decimal { scale, .. } => scale,
                    _ => return Err(Unsupported("sum of this type")),
                },
            },
            (_, Some(argument)) if argument.kind.is_comparable() => argument.kind.clone(),
            _ => return Err(Unsupported("aggregate of this type")),
        };
        let argument = argument.map(|argument| {
            self.arguments.push(argument);
            self.arguments.len() - 1
        });
        self.functions.push((function, argument));
        let column = self.key_count + self.functions.len() - 1;
        Ok(Scalar::column(column, result))
    }
}

/// Creates a call of a function that no statement names.
fn call(function: Function, arguments: &[&Scalar], result: Kind) -> Result<Scalar, Unsupported> {
    let call = Call {
        function,
        arguments: (0..arguments.len()).map(Expression::Column).collect(),
        types: CallTypes {
            arguments: vec![SqlType::Numeric; arguments.len()],
            result: SqlType::Numeric,
            modifier: TypeModifier::NONE,
            is_spread: false,
        },
    };
    let expression = RowExpression::new(Expression::Call(Box::new(call)))?;
    let arguments = arguments.iter().map(|argument| (*argument).clone());
    Ok(Scalar {
        kind: result,
        operation: Operation::Row(expression.into(), arguments.collect()),
    })
}

/// Numbers with different scales: as decimals of the largest one, and the scale of each.
struct Mixed {
    value: Scalar,
    scale: Scalar,
}

/// Translates a `CASE` whose results have different scales.
fn mixed(argument: &Expression, columns: &[Kind]) -> Result<Option<Mixed>, Unsupported> {
    let Expression::Case(branches, otherwise) = argument else {
        return Ok(None);
    };
    let conditions = branches.iter().map(|(condition, _)| condition);
    let conditions = conditions.map(|condition| Scalar::new(condition, columns));
    let conditions = conditions.collect::<Result<Vec<_>, _>>()?;
    let results = branches.iter().map(|(_, result)| result);
    let results = results.chain([&**otherwise]);
    let results = results.map(|result| Scalar::new(result, columns));
    let results = results.collect::<Result<Vec<_>, _>>()?;
    let mut common: Option<Kind> = None;
    for result in results.iter().filter(|result| !result.is_null_constant()) {
        if !matches!(result.kind, Kind::Decimal { .. }) {
            return Ok(None);
        }
        common = match common {
            None => Some(result.kind.clone()),
            Some(common) => Some(common.common_scale(&result.kind).unwrap_or(Kind::Decimal {
                precision: DECIMAL_DIGITS_MAX,
                scale: scale(&common).max(scale(&result.kind)),
            })),
        };
    }
    let Some(common) = common else {
        return Ok(None);
    };
    let scales = results.iter().map(|result| {
        let own = Datum::Int4(scale(&result.kind).into());
        let own = Scalar::constant(own, Kind::Int4);
        let null = Scalar::constant(Datum::Null, Kind::Int4);
        if result.is_null_constant() {
            return Some(null);
        }
        let is_null = Scalar::bool(Operation::IsNull(Box::new(result.clone())));
        case(vec![is_null], vec![null, own])
    });
    let scales = scales.collect::<Option<Vec<_>>>();
    let scales = scales.ok_or(Unsupported("scale"))?;
    let results = results.into_iter().map(|result| {
        if scale(&result.kind) == scale(&common) {
            result
        } else {
            result.convert(common.clone())
        }
    });
    let value = case(conditions.clone(), results.collect());
    let scale = case(conditions, scales);
    Ok(value
        .zip(scale)
        .map(|(value, scale)| Mixed { value, scale }))
}

fn scale(kind: &Kind) -> u8 {
    match kind {
        Kind::Decimal { scale, .. } => *scale,
        _ => 0,
    }
}

/// Adds an aggregate, and returns the expression of its result.
fn aggregate(
    aggregate: &Aggregate,
    arguments: &[Expression],
    columns: &[Kind],
    groups: &mut Groups,
) -> Result<Scalar, Unsupported> {
    use AggregateFunction::{And, Count, Max, Min, Or, Sum};
    let name = aggregate.function.name;
    let argument = || match arguments {
        [argument] => Scalar::new(argument, columns),
        _ => Err(Unsupported("aggregate with several arguments")),
    };
    match name {
        "count" if arguments.is_empty() => groups.add(Count, None),
        "count" => {
            let argument = argument()?;
            groups.add(Count, Some(argument))
        }
        "min" => groups.add(Min, Some(argument()?)),
        "max" => groups.add(Max, Some(argument()?)),
        "bool_and" | "every" => groups.add(And, Some(argument()?)),
        "bool_or" => groups.add(Or, Some(argument()?)),
        "sum" | "avg" => {
            let value = argument()?;
            let is_exact = matches!(
                value.kind,
                Kind::Int2 | Kind::Int4 | Kind::Int8 | Kind::Decimal { .. }
            );
            let numeric = || Kind::Cell(ColumnType::Numeric(None));
            let (value, sum) = if is_exact {
                let sum = groups.add(Sum, Some(value.clone()))?;
                (value, sum)
            } else {
                let mixed = mixed(&arguments[0], columns)?;
                let mixed = mixed.ok_or(Unsupported("sum of this type"))?;
                let sum = groups.add(Sum, Some(mixed.value.clone()))?;
                let scale = groups.add(Max, Some(mixed.scale))?;
                let sum = call(RESCALE, &[&sum, &scale], numeric())?;
                (mixed.value, sum)
            };
            if name == "avg" {
                let count = groups.add(Count, Some(value))?;
                return call(MEAN, &[&sum, &count], numeric());
            }
            Ok(match value.kind {
                Kind::Int2 | Kind::Int4 => sum.convert(Kind::Int8),
                _ => sum,
            })
        }
        _ => Err(Unsupported("aggregate function")),
    }
}

impl Lowering<'_> {
    pub(super) fn lower_aggregate(&mut self, node: &AggregateNode) -> Result<Lowered, Unsupported> {
        let is_plain = matches!(node.sets.as_slice(), [set] if set.len() == node.keys.len());
        if !is_plain {
            return Err(Unsupported("grouping sets"));
        }
        let mut input = self.lower(&node.input)?;
        if input.defaults.is_some() && !input.correlations.is_empty() {
            return Err(Unsupported("aggregate of a single row"));
        }
        let mut keys = Vec::new();
        for key in &node.keys {
            keys.push(self.value(&mut input, key)?);
        }
        let correlations = correlated_keys(&input)?;
        keys.extend(correlations.iter().map(|(key, _)| key.clone()));
        let mut arguments = Vec::new();
        for aggregate in &node.aggregates {
            let filter = match &aggregate.filter {
                Some(filter) => Some(self.value(&mut input, filter)?),
                None => None,
            };
            let own = aggregate.arguments.iter();
            let own = own.map(|argument| self.value(&mut input, argument));
            let mut own = own.collect::<Result<Vec<_>, _>>()?;
            if let Some(filter) = filter {
                let value = own.pop().unwrap_or(Expression::Constant(Datum::Bool(true)));
                own.push(Expression::Case(
                    vec![(filter, value)],
                    Box::new(Expression::NULL),
                ));
            }
            arguments.push(own);
        }
        let kinds = &input.relation.columns;
        let keys = keys.iter().map(|key| Scalar::new(key, kinds));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if !keys.iter().all(|key| key.kind.is_comparable()) {
            return Err(Unsupported("group of this type"));
        }
        let mut groups = Groups {
            key_count: keys.len(),
            arguments: keys,
            functions: Vec::new(),
        };
        let mut results = Vec::new();
        for (aggregate_call, arguments) in node.aggregates.iter().zip(&arguments) {
            results.push(aggregate(aggregate_call, arguments, kinds, &mut groups)?);
        }
        if node.aggregates.iter().any(is_distinct) {
            drop_duplicates(&mut input.relation, &mut groups, &node.aggregates)?;
        } else {
            input.relation.project(groups.arguments);
        }
        let key_count = groups.key_count;
        let mut columns: Vec<_> = input.relation.columns[..key_count].to_vec();
        columns.extend(groups.functions.iter().map(|(function, argument)| {
            result_kind(*function, argument.map(|own| &input.relation.columns[own]))
        }));
        let relation = Relation {
            columns,
            node: PlanNode::Aggregate {
                input: Box::new(input.relation),
                keys: (0..key_count).collect(),
                functions: groups.functions,
            },
        };
        let mut lowered = Lowered::new(relation, (0..node.keys.len()).map(Some).collect());
        // After the functions comes the number of the grouping set.
        results.push(Scalar::constant(Datum::Int4(0), Kind::Int4));
        let first = lowered.relation.add_columns(results);
        let width = first + node.aggregates.len() + 1;
        lowered.columns.extend((first..width).map(Some));
        for (index, (_, outer)) in correlations.into_iter().enumerate() {
            let operands = [Expression::Column(node.keys.len() + index), outer];
            let condition = Expression::Compare(Comparison::Equal, Box::new(operands));
            lowered.correlations.push(condition);
        }
        if node.keys.is_empty() {
            let defaults = node.aggregates.iter().map(|aggregate| {
                if aggregate.function.name == "count" {
                    Datum::Int8(0)
                } else {
                    Datum::Null
                }
            });
            lowered.defaults = Some(defaults.chain([Datum::Int4(0)]).collect());
        }
        let order = (0..node.keys.len()).map(|column| SortColumn {
            column,
            is_descending: false,
            has_nulls_first: false,
        });
        lowered.order = Some(order.collect());
        Ok(lowered)
    }

    /// Returns an expression of the plan over the columns of the relation.
    fn value(
        &mut self,
        input: &mut Lowered,
        expression: &Expression,
    ) -> Result<Expression, Unsupported> {
        let mut value = to_relation(expression, &input.columns);
        if has_subquery(&value) {
            self.replace_subqueries(input, &mut value)?;
        }
        if has_outer(&value) {
            return Err(Unsupported("outer value in an aggregate"));
        }
        Ok(value)
    }
}

/// Returns the expressions that must be equal to outer values, with these. The rows are grouped by
/// them, too.
fn correlated_keys(input: &Lowered) -> Result<Vec<(Expression, Expression)>, Unsupported> {
    let keys = input.correlations.iter().map(|condition| {
        let Expression::Compare(Comparison::Equal, operands) = condition else {
            return Err(Unsupported("correlation without equality"));
        };
        let has_column = |expression: &Expression| {
            expression.contains(&mut |part| matches!(part, Expression::Column(_)))
        };
        let [one, two] = &**operands;
        match (has_outer(one), has_outer(two)) {
            (false, true) if !has_column(two) => Ok((one.clone(), two.clone())),
            (true, false) if !has_column(one) => Ok((two.clone(), one.clone())),
            _ => Err(Unsupported("correlation of both sides")),
        }
    });
    keys.collect()
}

fn result_kind(function: AggregateFunction, argument: Option<&Kind>) -> Kind {
    match (function, argument) {
        (AggregateFunction::Count, _) | (_, None) => Kind::Int8,
        (AggregateFunction::Sum, Some(argument)) => Kind::Decimal {
            precision: DECIMAL_DIGITS_MAX,
            scale: scale(argument),
        },
        (_, Some(argument)) => argument.clone(),
    }
}

fn is_distinct(aggregate: &Aggregate) -> bool {
    let has_effect = matches!(aggregate.function.name, "count" | "sum" | "avg");
    aggregate.is_distinct && has_effect
}

/// Groups by the argument first, so that each value counts once. All aggregates must have the same
/// one.
fn drop_duplicates(
    relation: &mut Relation,
    groups: &mut Groups,
    aggregates: &[Aggregate],
) -> Result<(), Unsupported> {
    let first = &aggregates[0];
    let is_same = |aggregate: &Aggregate| {
        is_distinct(aggregate)
            && aggregate.arguments == first.arguments
            && aggregate.filter == first.filter
    };
    if !aggregates.iter().all(is_same) {
        return Err(Unsupported("DISTINCT in one of several aggregates"));
    }
    let mut columns = std::mem::take(&mut groups.arguments);
    columns.truncate(groups.key_count + 1);
    if !columns.iter().all(|column| column.kind.is_comparable()) {
        return Err(Unsupported("DISTINCT of this type"));
    }
    relation.project(columns);
    let input = relation.clone();
    *relation = Relation {
        columns: input.columns.clone(),
        node: PlanNode::Aggregate {
            keys: (0..input.columns.len()).collect(),
            input: Box::new(input),
            functions: Vec::new(),
        },
    };
    for (_, argument) in &mut groups.functions {
        *argument = Some(groups.key_count);
    }
    Ok(())
}
