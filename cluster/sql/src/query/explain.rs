//! `EXPLAIN`: the plan nodes of a statement as text or JSON.
//!
//! ```text
//! Plan ─ Explainer ─▶ Node ─ render ─▶ lines
//! ```
//!
//! Plan nodes have the names of their equivalents in PostgreSQL. There are no costs, because
//! the optimizer has no statistics. `ANALYZE` puts a counter above each plan node that is shown, and runs
//! the query before its plan nodes are shown.

mod expression;
mod plan;

use std::fmt::Write as _;

use pyralog_types::{Datum, Jsonb, SqlError, SqlState, Text};

pub(crate) use self::plan::Explainer;
use super::plan::{Analyze, Plan, Values};
use super::run::NodeCounts;
use crate::expression::{Expression, quote_identifier};
use crate::stack::with_step;

/// Maximum length of the output. Too low: large statements cannot be explained. Too high: the
/// indentation of deep plans takes much memory.
const OUTPUT_BYTES_MAX: usize = 16 << 20;

/// Properties with several values.
const LISTS: [&str; 3] = ["Output", "Group Key", "Sort Key"];

/// Options of `EXPLAIN`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExplainOptions {
    pub(crate) is_analyzed: bool,
    pub(crate) is_verbose: bool,
    pub(crate) is_json: bool,
}

impl ExplainOptions {
    /// Reads options with their values.
    pub(crate) fn parse(options: &[(String, Vec<String>)]) -> Result<Self, SqlError> {
        let mut parsed = Self::default();
        for (name, values) in options {
            let value = values.first().map(|value| value.to_lowercase());
            if name == "format" {
                parsed.is_json = match value.as_deref() {
                    Some("text") => false,
                    Some("json") => true,
                    Some("xml" | "yaml") => return Err(SqlError::unsupported("this FORMAT")),
                    value => {
                        let value = value.unwrap_or_default();
                        let message = format!(
                            "unrecognized value for EXPLAIN option \"format\": \"{value}\""
                        );
                        return Err(SqlError::parameter(message));
                    }
                };
                continue;
            }
            let is_on = match value.as_deref() {
                None | Some("true" | "on" | "1") => true,
                Some("false" | "off" | "0") => false,
                Some(_) => {
                    let message = format!("{name} requires a Boolean value");
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
            };
            match name.as_str() {
                "analyze" => parsed.is_analyzed = is_on,
                "verbose" => parsed.is_verbose = is_on,
                // There are no costs, and no times of single plan nodes.
                "costs" | "timing" | "summary" => {}
                "buffers" | "settings" | "wal" if !is_on => {}
                "buffers" | "settings" | "wal" => {
                    let option = format!("the EXPLAIN option {}", name.to_uppercase());
                    return Err(SqlError::unsupported(option));
                }
                _ => {
                    let message = format!("unrecognized EXPLAIN option \"{name}\"");
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
            }
        }
        Ok(parsed)
    }
}

/// Plan node as `EXPLAIN` shows it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    /// First line, such as `Index Scan using orders_pkey on orders`.
    title: String,
    /// Heading of a plan node that is no plain input, such as `InitPlan 1 (returns $0)`.
    label: Option<String>,
    /// Properties that the title contains, for JSON.
    names: Vec<(&'static str, String)>,
    /// Other properties.
    details: Vec<(&'static str, Vec<String>)>,
    counts: Option<NodeCounts>,
    inputs: Vec<Node>,
}

impl Node {
    /// Creates a plan node whose title is its type.
    pub(crate) fn new(node_type: &str, inputs: Vec<Self>) -> Self {
        Self {
            title: node_type.to_owned(),
            names: vec![("Node Type", node_type.to_owned())],
            inputs,
            ..Self::default()
        }
    }

    /// Creates a plan node that changes a table.
    pub(crate) fn change(operation: &str, table: &str, input: Self) -> Self {
        let mut node = Self::new("ModifyTable", vec![input]);
        node.title = format!("{operation} on {}", quote_identifier(table));
        node.names.push(("Operation", operation.to_owned()));
        node.names.push(("Relation Name", table.to_owned()));
        node
    }

    pub(crate) fn with_label(mut self, label: String) -> Self {
        self.label = Some(label);
        self
    }

    /// Adds plan nodes before the others.
    pub(crate) fn insert_inputs(&mut self, inputs: Vec<Self>) {
        self.inputs.splice(0..0, inputs);
    }

    /// Adds a property.
    pub(crate) fn add(&mut self, name: &'static str, value: String) {
        self.details.push((name, vec![value]));
    }

    fn is(&self, node_type: &str) -> bool {
        self.names[0].1 == node_type
    }

    /// Writes the plan node and those below it. Its title begins at a column.
    fn write_text(&self, column: usize, lines: &mut Lines) -> Result<(), SqlError> {
        let counts = match self.counts {
            None => String::new(),
            Some(NodeCounts { loops: 0, .. }) => " (never executed)".to_owned(),
            Some(counts) => format!(
                " (actual rows={} loops={})",
                counts.rows_per_loop(),
                counts.loops
            ),
        };
        let arrow = if column == 0 { "" } else { "->  " };
        lines.push(
            column - arrow.len(),
            &format!("{arrow}{}{counts}", self.title),
        )?;
        for (name, values) in &self.details {
            lines.push(column + 2, &format!("{name}: {}", values.join(", ")))?;
        }
        for input in &self.inputs {
            let column = match &input.label {
                Some(label) => {
                    lines.push(column + 2, label)?;
                    column + 8
                }
                None => column + 6,
            };
            with_step(|| input.write_text(column, lines))?;
        }
        Ok(())
    }

    /// Writes the plan node as an object whose brace begins at a column.
    fn write_json(&self, column: usize, lines: &mut Lines) -> Result<(), SqlError> {
        let names = self.names.iter().map(|(name, value)| (*name, quote(value)));
        let label = self
            .label
            .iter()
            .map(|label| ("Subplan Name", quote(label)));
        let counts = self.counts.into_iter().flat_map(|counts| {
            [
                ("Actual Rows", counts.rows_per_loop().to_string()),
                ("Actual Loops", counts.loops.to_string()),
            ]
        });
        let details = self.details.iter().map(|(name, values)| {
            let quoted: Vec<_> = values.iter().map(|value| quote(value)).collect();
            let value = quoted.join(", ");
            (
                *name,
                if LISTS.contains(name) {
                    format!("[{value}]")
                } else {
                    value
                },
            )
        });
        let members: Vec<_> = names.chain(label).chain(counts).chain(details).collect();
        for (index, (name, value)) in members.iter().enumerate() {
            let is_last = index + 1 == members.len() && self.inputs.is_empty();
            let comma = if is_last { "" } else { "," };
            lines.push(column + 2, &format!("\"{name}\": {value}{comma}"))?;
        }
        if !self.inputs.is_empty() {
            lines.push(column + 2, "\"Plans\": [")?;
            for (index, input) in self.inputs.iter().enumerate() {
                lines.push(column + 4, "{")?;
                with_step(|| input.write_json(column + 4, lines))?;
                let comma = if index + 1 == self.inputs.len() {
                    ""
                } else {
                    ","
                };
                lines.push(column + 4, &format!("}}{comma}"))?;
            }
            lines.push(column + 2, "]")?;
        }
        Ok(())
    }

    /// Returns the lines for a client, with the time that the statement took in microseconds. JSON is
    /// a single value.
    pub(crate) fn render(
        &self,
        options: ExplainOptions,
        micros: Option<i64>,
    ) -> Result<Vec<String>, SqlError> {
        let mut lines = Lines::default();
        #[expect(clippy::cast_precision_loss, reason = "the time is short")]
        let time = micros.map(|micros| format!("{:.3}", micros as f64 / 1_000.0));
        if !options.is_json {
            self.write_text(0, &mut lines)?;
            if let Some(time) = time {
                lines.push(0, &format!("Execution Time: {time} ms"))?;
            }
            return Ok(lines.lines);
        }
        for (column, line) in [(0, "["), (2, "{"), (4, "\"Plan\": {")] {
            lines.push(column, line)?;
        }
        self.write_json(4, &mut lines)?;
        match time {
            None => lines.push(4, "}")?,
            Some(time) => {
                lines.push(4, "},")?;
                lines.push(4, &format!("\"Execution Time\": {time}"))?;
            }
        }
        lines.push(2, "}")?;
        lines.push(0, "]")?;
        Ok(vec![lines.lines.join("\n")])
    }
}

fn quote(text: &str) -> String {
    Jsonb::String(to_text(text)).to_string()
}

fn to_text(text: &str) -> Text {
    Text::new(text).expect("names and literals contain no NUL")
}

/// Output so far.
#[derive(Default)]
struct Lines {
    lines: Vec<String>,
    bytes: usize,
}

impl Lines {
    fn push(&mut self, column: usize, text: &str) -> Result<(), SqlError> {
        self.bytes += column + text.len();
        if self.bytes > OUTPUT_BYTES_MAX {
            let message = "the plan is too large for EXPLAIN";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        let mut line = String::with_capacity(column + text.len());
        write!(line, "{:column$}{text}", "").expect("writing to a string cannot fail");
        self.lines.push(line);
        Ok(())
    }
}

/// Returns a row with a line.
pub(super) fn text_row(line: &str) -> Vec<Datum> {
    vec![Datum::Text(to_text(line))]
}

/// Returns the plan of a query whose rows are lines.
pub(super) fn lines_plan(lines: &[String]) -> Plan {
    let to_row = |line: &String| {
        text_row(line)
            .into_iter()
            .map(Expression::Constant)
            .collect()
    };
    let values = Values {
        rows: lines.iter().map(to_row).collect(),
        width: 1,
    };
    Plan::Values(values.into())
}

/// Returns a plan whose rows are the explanation of another one.
pub(super) fn explain(mut plan: Plan, options: ExplainOptions) -> Result<Plan, SqlError> {
    if options.is_analyzed {
        plan::count_nodes(&mut plan);
        let input = plan;
        return Ok(Plan::Analyze(Analyze { input, options }.into()));
    }
    let node = Explainer::new(options, &[]).explain(&mut plan)?;
    Ok(lines_plan(&node.render(options, None)?))
}
