//! Calls of functions, with their order and window.

use std::fmt::{self, Display, Formatter};

use super::expression::{Precedence, above};
use super::{clause, list, parenthesized_if, qualified, quoted, when};
use crate::ast::{
    Expr, ExprKind, FrameBound, FrameExclusion, FrameUnits, FunctionCall, Literal, Over, SortBy,
    ValueFunction, Window, WindowFrame,
};
use crate::keywords::is_function_keyword;

impl Display for FunctionCall {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.has_sql_syntax
            && let Some(result) = write_sql_syntax(f, self)
        {
            return result;
        }
        match (&self.name.schema, &*self.name.name) {
            // These words are not reserved, but begin other syntax before a parenthesis.
            (None, name @ ("cube" | "rollup" | "operator")) => write!(f, "\"{name}\"(")?,
            (None, name) if is_function_keyword(name) => write!(f, "{name}(")?,
            _ => write!(f, "{}(", qualified(&self.name))?,
        }
        f.write_str(when(self.is_star, "*"))?;
        f.write_str(when(self.is_distinct, "DISTINCT "))?;
        for (index, argument) in self.arguments.iter().enumerate() {
            f.write_str(when(index > 0, ", "))?;
            f.write_str(when(
                self.is_variadic && index + 1 == self.arguments.len(),
                "VARIADIC ",
            ))?;
            clause("", argument.name.iter().map(quoted), " => ").fmt(f)?;
            argument.value.fmt(f)?;
        }
        let order = if self.is_within_group {
            ") WITHIN GROUP (ORDER BY "
        } else {
            " ORDER BY "
        };
        write!(f, "{})", clause(order, &self.order, ""))?;
        clause(" FILTER (WHERE ", &self.filter, ")").fmt(f)?;
        match &self.over {
            None => Ok(()),
            Some(Over::Named(name)) => write!(f, " OVER {}", quoted(name)),
            Some(Over::Window(window)) => write!(f, " OVER ({window})"),
        }
    }
}

/// Writes a call with keywords. Returns `None` if the function has no such form.
fn write_sql_syntax(f: &mut Formatter<'_>, call: &FunctionCall) -> Option<fmt::Result> {
    let arguments: Vec<_> = call
        .arguments
        .iter()
        .map(|argument| &argument.value)
        .collect();
    let tight = |expr| above(Precedence::Collate, expr);
    Some(match (&*call.name.name, arguments.as_slice()) {
        ("extract", [field, value]) => write!(f, "EXTRACT({field} FROM {value})"),
        ("timezone", [zone, value]) => write!(f, "{} AT TIME ZONE {}", tight(value), tight(zone)),
        ("overlaps", [start, end, other @ ..]) => {
            write!(f, "({start}, {end}) OVERLAPS ({})", list(other))
        }
        ("position", [text, part]) => write!(f, "POSITION({} IN {})", tight(part), tight(text)),
        ("substring", [text, start, count @ ..]) => write!(
            f,
            "SUBSTRING({text} FROM {start}{})",
            clause(" FOR ", count, "")
        ),
        ("overlay", [text, part, start, count @ ..]) => write!(
            f,
            "OVERLAY({text} PLACING {part} FROM {start}{})",
            clause(" FOR ", count, "")
        ),
        ("btrim", all) => write!(f, "TRIM(BOTH FROM {})", list(all)),
        ("ltrim", all) => write!(f, "TRIM(LEADING FROM {})", list(all)),
        ("rtrim", all) => write!(f, "TRIM(TRAILING FROM {})", list(all)),
        ("normalize", [text, form @ ..]) => write!(
            f,
            "NORMALIZE({text}{})",
            clause(", ", normal_form(form), "")
        ),
        ("is_normalized", [text, form @ ..]) => write!(
            f,
            "{} IS {}NORMALIZED",
            tight(text),
            clause("", normal_form(form), " ")
        ),
        ("pg_collation_for", [value]) => write!(f, "COLLATION FOR ({value})"),
        _ => return None,
    })
}

/// Returns the keyword of a Unicode normal form, which the grammar has made a string.
fn normal_form<'a>(arguments: &[&'a Expr]) -> Option<&'a str> {
    match &arguments.first()?.kind {
        ExprKind::Literal(Literal::String(form)) => Some(form),
        _ => None,
    }
}

impl Display for ValueFunction {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CurrentDate => "CURRENT_DATE",
            Self::CurrentTime => "CURRENT_TIME",
            Self::CurrentTimestamp => "CURRENT_TIMESTAMP",
            Self::LocalTime => "LOCALTIME",
            Self::LocalTimestamp => "LOCALTIMESTAMP",
            Self::CurrentRole => "CURRENT_ROLE",
            Self::CurrentUser => "CURRENT_USER",
            Self::User => "USER",
            Self::SessionUser => "SESSION_USER",
            Self::CurrentCatalog => "CURRENT_CATALOG",
            Self::CurrentSchema => "CURRENT_SCHEMA",
        })
    }
}

impl Display for SortBy {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let nulls = match self.nulls_first {
            None => "",
            Some(true) => " NULLS FIRST",
            Some(false) => " NULLS LAST",
        };
        write!(
            f,
            "{}{}{nulls}",
            self.expr,
            when(self.is_descending, " DESC")
        )
    }
}

impl Display for Window {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        let mut write_part = |part: fmt::Arguments<'_>| {
            write!(f, "{}{part}", std::mem::replace(&mut separator, " "))
        };
        if let Some(base) = &self.base {
            // Without quotes, a name such as `rows` would begin a clause.
            write_part(format_args!("\"{}\"", base.replace('"', "\"\"")))?;
        }
        if !self.partition.is_empty() {
            write_part(format_args!("PARTITION BY {}", list(&self.partition)))?;
        }
        if !self.order.is_empty() {
            write_part(format_args!("ORDER BY {}", list(&self.order)))?;
        }
        if let Some(frame) = &self.frame {
            write_part(format_args!("{frame}"))?;
        }
        Ok(())
    }
}

impl Display for WindowFrame {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let units = match self.units {
            FrameUnits::Rows => "ROWS",
            FrameUnits::Range => "RANGE",
            FrameUnits::Groups => "GROUPS",
        };
        match &self.end {
            Some(end) => write!(f, "{units} BETWEEN {} AND {end}", self.start)?,
            None => write!(f, "{units} {}", self.start)?,
        }
        f.write_str(match self.exclusion {
            FrameExclusion::NoOthers => "",
            FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
            FrameExclusion::Group => " EXCLUDE GROUP",
            FrameExclusion::Ties => " EXCLUDE TIES",
        })
    }
}

impl Display for FrameBound {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (offset, direction) = match self {
            Self::CurrentRow => return f.write_str("CURRENT ROW"),
            Self::Preceding(offset) => (offset, "PRECEDING"),
            Self::Following(offset) => (offset, "FOLLOWING"),
        };
        let Some(offset) = offset else {
            return write!(f, "UNBOUNDED {direction}");
        };
        // A column can have the name `unbounded`.
        let is_column = matches!(offset.kind, ExprKind::Column(_));
        write!(f, "{} {direction}", parenthesized_if(is_column, offset))
    }
}
