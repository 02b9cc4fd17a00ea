//! Visits of the parts of an expression.

use pyralog_types::{Datum, SqlError};

use super::{Expression, SubqueryKind, Volatility};

fn has_fixed_text(sql_type: &crate::SqlType) -> bool {
    use crate::SqlType::{Bool, Int2, Int4, Int8, Numeric, Text, Uuid};
    matches!(sql_type, Bool | Int2 | Int4 | Int8 | Numeric | Text | Uuid)
}

impl Expression {
    /// Passes each direct part to `visit`. The plan of a subquery is not a part: it sees the row
    /// only through its captures.
    pub(crate) fn for_each_part<'e>(&'e self, visit: &mut dyn FnMut(&'e Self)) {
        match self {
            Self::Constant(_)
            | Self::Parameter(_)
            | Self::Column(_)
            | Self::Outer(_)
            | Self::Operand
            | Self::Pending(_) => {}
            Self::Not(part) | Self::IsNull(part) | Self::IsBool(part, _) => visit(part),
            Self::And(parts) | Self::Or(parts) | Self::Coalesce(parts) => {
                parts.iter().for_each(visit);
            }
            Self::Compare(_, parts) | Self::Let(parts) => parts.iter().for_each(visit),
            Self::Call(call) => call.arguments.iter().for_each(visit),
            Self::Case(branches, otherwise) => {
                for (condition, result) in branches {
                    visit(condition);
                    visit(result);
                }
                visit(otherwise);
            }
            Self::Quantified(quantified) => {
                visit(&quantified.left);
                visit(&quantified.array);
            }
            Self::Subquery(subquery) => {
                if let SubqueryKind::Quantified { left, .. } = &subquery.kind {
                    left.iter().for_each(&mut *visit);
                }
                subquery.captures.iter().for_each(visit);
            }
        }
    }

    /// Like [`Self::for_each_part`], with changes.
    pub(crate) fn try_for_each_part_mut(
        &mut self,
        visit: &mut dyn FnMut(&mut Self) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        match self {
            Self::Constant(_)
            | Self::Parameter(_)
            | Self::Column(_)
            | Self::Outer(_)
            | Self::Operand
            | Self::Pending(_) => Ok(()),
            Self::Not(part) | Self::IsNull(part) | Self::IsBool(part, _) => visit(part),
            Self::And(parts) | Self::Or(parts) | Self::Coalesce(parts) => {
                parts.iter_mut().try_for_each(visit)
            }
            Self::Compare(_, parts) | Self::Let(parts) => parts.iter_mut().try_for_each(visit),
            Self::Call(call) => call.arguments.iter_mut().try_for_each(visit),
            Self::Case(branches, otherwise) => {
                for (condition, result) in branches {
                    visit(condition)?;
                    visit(result)?;
                }
                visit(otherwise)
            }
            Self::Quantified(quantified) => {
                visit(&mut quantified.left)?;
                visit(&mut quantified.array)
            }
            Self::Subquery(subquery) => {
                if let SubqueryKind::Quantified { left, .. } = &mut subquery.kind {
                    left.iter_mut().try_for_each(&mut *visit)?;
                }
                subquery.captures.iter_mut().try_for_each(visit)
            }
        }
    }

    /// Reports whether `found` is true for the expression or one of its parts.
    pub(crate) fn contains(&self, found: &mut dyn FnMut(&Self) -> bool) -> bool {
        if found(self) {
            return true;
        }
        let mut is_found = false;
        self.for_each_part(&mut |part| is_found = is_found || part.contains(found));
        is_found
    }

    /// Passes the index of each column to `visit`.
    pub(crate) fn for_each_column(&self, visit: &mut dyn FnMut(usize)) {
        if let Self::Column(index) = self {
            visit(*index);
        }
        self.for_each_part(&mut |part| part.for_each_column(visit));
    }

    /// Replaces the index of each column.
    pub(crate) fn map_columns(&mut self, map: &dyn Fn(usize) -> usize) {
        if let Self::Column(index) = self {
            *index = map(*index);
        }
        let mapped = self.try_for_each_part_mut(&mut |part| {
            part.map_columns(map);
            Ok(())
        });
        mapped.expect("the visit returns no errors");
    }

    /// Replaces each column by an expression.
    pub(crate) fn substitute_columns(&mut self, replacement: &dyn Fn(usize) -> Self) {
        if let Self::Column(index) = self {
            *self = replacement(*index);
            return;
        }
        let replaced = self.try_for_each_part_mut(&mut |part| {
            part.substitute_columns(replacement);
            Ok(())
        });
        replaced.expect("the visit returns no errors");
    }

    /// Reports whether a copy costs no more than the original.
    pub(crate) fn is_leaf(&self) -> bool {
        matches!(
            self,
            Self::Constant(_)
                | Self::Parameter(_)
                | Self::Column(_)
                | Self::Outer(_)
                | Self::Operand
                | Self::Pending(_)
        )
    }

    /// Replaces the operand of the enclosing `Let` by a constant.
    pub(super) fn substitute_operand(&mut self, value: &Datum) {
        match self {
            Self::Operand => *self = Self::Constant(value.clone()),
            // The second part has an operand of its own.
            Self::Let(parts) => parts[0].substitute_operand(value),
            _ => {
                let replaced = self.try_for_each_part_mut(&mut |part| {
                    part.substitute_operand(value);
                    Ok(())
                });
                replaced.expect("the visit returns no errors");
            }
        }
    }

    /// Reports whether the value uses a column of the row, or the result of a later plan node.
    pub(crate) fn has_columns(&self) -> bool {
        self.contains(&mut |part| matches!(part, Self::Column(_) | Self::Pending(_)))
    }

    /// Reports whether the value does not depend on the row, so it can limit a scan.
    pub(crate) fn is_row_independent(&self) -> bool {
        !self.contains(&mut |part| {
            matches!(
                part,
                Self::Column(_) | Self::Operand | Self::Pending(_) | Self::Subquery(_)
            ) || part.own_volatility() == Volatility::Volatile
        })
    }

    /// Reports whether the value can differ between two evaluations for the same row.
    pub(crate) fn is_volatile(&self) -> bool {
        self.contains(&mut |part| part.own_volatility() == Volatility::Volatile)
    }

    /// Reports whether the value depends only on the row, and not on the session or the catalogue.
    pub(crate) fn is_immutable(&self) -> bool {
        !self.contains(&mut |part| part.own_volatility() != Volatility::Immutable)
    }

    pub(crate) fn own_volatility(&self) -> Volatility {
        match self {
            // `||` is stable only because the text of some types depends on settings.
            Self::Call(call)
                if call.function.name == "||"
                    && call.types.arguments.iter().all(has_fixed_text) =>
            {
                Volatility::Immutable
            }
            Self::Call(call) => call.function.volatility,
            Self::Subquery(subquery) if subquery.is_volatile => Volatility::Volatile,
            Self::Quantified(quantified) => match &quantified.operator {
                super::Operator::Function(function, _) => function.volatility,
                super::Operator::Compare(_) => Volatility::Immutable,
            },
            _ => Volatility::Immutable,
        }
    }

    /// Reports whether an immutable expression has only constants as parts.
    pub(super) fn is_foldable(&self) -> bool {
        if matches!(self, Self::Subquery(_)) || self.own_volatility() != Volatility::Immutable {
            return false;
        }
        let mut is_constant = true;
        self.for_each_part(&mut |part| is_constant &= matches!(part, Self::Constant(_)));
        is_constant
    }
}
