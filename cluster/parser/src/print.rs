//! Text of trees, as the catalogue stores it.
//!
//! Invariant: the text of a parsed tree parses to an equal tree.

mod call;
mod expression;
mod query;

use std::fmt::{self, Display, Formatter, from_fn};

use pyralog_types::{Name, ObjectName};

use crate::ast::TypeName;
use crate::quote_identifier;

impl Display for TypeName {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let modifiers = clause("(", &self.modifiers, ")");
        match standard_name(self) {
            Some((name, suffix)) => write!(f, "{name}{modifiers}{suffix}")?,
            None => write!(f, "{}{modifiers}", qualified(&self.name))?,
        }
        f.write_str(when(self.is_array, "[]"))
    }
}

/// Returns the keywords before and behind the modifiers, if the grammar translates them into this type.
fn standard_name(type_name: &TypeName) -> Option<(&str, &str)> {
    if type_name.name.schema.as_deref() != Some("pg_catalog") {
        return None;
    }
    let name = &*type_name.name.name;
    let keywords = match (name, type_name.modifiers.as_slice()) {
        ("bool", []) => "boolean",
        ("int2", []) => "smallint",
        ("int4", []) => "integer",
        ("int8", []) => "bigint",
        ("float4", []) => "real",
        ("float8", []) => "double precision",
        ("bpchar", [0..=i32::MAX]) => "character",
        ("numeric", _)
        | ("interval", [])
        | ("varchar" | "time" | "timestamp", [] | [0..=i32::MAX]) => name,
        ("timetz" | "timestamptz", [] | [0..=i32::MAX]) => {
            return Some((name.strip_suffix("tz")?, " with time zone"));
        }
        _ => return None,
    };
    Some((keywords, ""))
}

fn quoted(name: &Name) -> String {
    quote_identifier(name)
}

fn qualified(name: &ObjectName) -> impl Display {
    joined(name.schema.iter().chain([&name.name]).map(quoted), ".")
}

fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

fn joined(items: impl IntoIterator<Item: Display> + Clone, separator: &str) -> impl Display {
    from_fn(move |f| {
        let mut items = items.clone().into_iter().enumerate();
        items.try_for_each(|(index, item)| write!(f, "{}{item}", when(index > 0, separator)))
    })
}

fn list(items: impl IntoIterator<Item: Display> + Clone) -> impl Display {
    joined(items, ", ")
}

/// Shows a list between two texts, or nothing if it is empty.
fn clause(
    prefix: &str,
    items: impl IntoIterator<Item: Display> + Clone,
    suffix: &str,
) -> impl Display {
    from_fn(move |f| match items.clone().into_iter().next() {
        Some(_) => write!(f, "{prefix}{}{suffix}", list(items.clone())),
        None => Ok(()),
    })
}

fn parenthesized_if(condition: bool, item: impl Display) -> impl Display {
    from_fn(move |f| write!(f, "{}{item}{}", when(condition, "("), when(condition, ")")))
}
