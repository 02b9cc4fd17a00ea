//! `pyralog network explain`: describes the consensus of a genesis document.

use std::path::Path;

use pyralog_terminal::{Console, Row, format_rows, genesis};
use serde_json::json;

use crate::error::CliError;

/// Width of a value, so that a line fits 80 columns.
const VALUE_WIDTH_MAX: usize = 64;

pub(super) fn explain(file: &Path, console: &Console) -> Result<(), CliError> {
    let genesis = genesis::read(file, console)?;
    let (consensus, explanation) = (genesis.consensus(), genesis.explain_consensus());
    let parameters: Vec<String> = consensus
        .parameters()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let parts = [
        ("consensus", consensus.kind().as_str()),
        ("parameters", &parameters.join(" ")),
        ("final when", &explanation.finality),
        ("final after", &explanation.latency),
        ("safe while", &explanation.safety),
        ("live while", &explanation.liveness),
        ("partition", &explanation.partition),
        ("forger needs", &explanation.forgery),
        ("cost", &explanation.cost),
    ];
    let rows: Vec<Row> = parts
        .into_iter()
        .flat_map(|(name, text)| wrap(name, text))
        .collect();
    let view = json!({ "consensus": consensus, "explanation": explanation });
    Ok(console.print(&format_rows(&rows), &view)?)
}

/// Breaks a value into rows, of which the first has the name.
fn wrap(name: &'static str, text: &str) -> Vec<Row> {
    let names = std::iter::once(name).chain(std::iter::repeat(""));
    names
        .zip(pyralog_terminal::wrap(text, VALUE_WIDTH_MAX))
        .collect()
}
