//! `pyralog zk statements`: lists the statements and the security of their proofs.

use crate::zk::error::ZkError;
use pyralog_primitives::Compute;
use pyralog_zk::stark::{AirId, OptionsId};
use pyralog_zk::statement::System;
use serde::Serialize;

use crate::zk::args::ListStatements;
use crate::zk::catalog::KnownStatement;
use pyralog_terminal::Console;
use pyralog_terminal::{Row, format_rows};

#[derive(Serialize)]
struct StatementView {
    id: u32,
    name: KnownStatement,
    says: &'static str,
    system: SystemView,
    proof_bytes_max: u64,
    compute_max: Compute,
    hash: String,
    bits: String,
    hidden: &'static str,
    not_proved: &'static [&'static str],
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum SystemView {
    Groth16 {
        key: String,
        inputs: u16,
        /// Set if anyone can forge proofs for the key.
        r#unsafe: bool,
    },
    Stark {
        air: &'static str,
        options: &'static str,
        zero_knowledge: bool,
    },
}

pub(super) fn run(args: &ListStatements, console: &Console) -> Result<(), ZkError> {
    let views: Vec<StatementView> = match args.statement {
        Some(known) => vec![statement_view(known)],
        None => KnownStatement::ALL.map(statement_view).into(),
    };
    let blocks: Vec<String> = views.iter().map(statement_text).collect();
    Ok(console.print(&blocks.join("\n"), &views)?)
}

fn statement_view(known: KnownStatement) -> StatementView {
    let statement = known.statement();
    StatementView {
        id: statement.id.get(),
        name: known,
        says: known.description(),
        system: system_view(statement.system),
        proof_bytes_max: statement.proof_bytes_max.get(),
        compute_max: statement.compute_max,
        hash: statement.hash().to_string(),
        bits: known.security_level(),
        hidden: known.hidden_inputs(),
        not_proved: known.not_proved(),
    }
}

fn system_view(system: System) -> SystemView {
    match system {
        System::Groth16 { key, inputs } => SystemView::Groth16 {
            key: key.to_string(),
            inputs,
            // This program only knows development keys.
            r#unsafe: true,
        },
        System::Stark { air, options } => SystemView::Stark {
            air: match air {
                AirId::MerkleInclusion => "merkle inclusion",
                AirId::AppendBatch => "append batch",
                AirId::HeaderLinkage => "header linkage",
                AirId::RollupBatch => "rollup batch",
            },
            options: match options {
                OptionsId::Standard => "64 queries, blowup 8, 16 bits of grinding, cubic extension",
            },
            zero_knowledge: false,
        },
    }
}

fn statement_text(view: &StatementView) -> String {
    let name = format!("{} (statement {})", view.name, view.id);
    let mut rows: Vec<Row> = vec![("name", name), ("says", view.says.to_owned())];
    match &view.system {
        SystemView::Groth16 { key, inputs, .. } => rows.extend([
            (
                "system",
                format!("Groth16 over BN254, {inputs} public inputs"),
            ),
            ("key", key.clone()),
            (
                "",
                "UNSAFE: for networks whose chain id begins with dev-".to_owned(),
            ),
        ]),
        SystemView::Stark { air, options, .. } => rows.extend([
            ("system", "STARK by Winterfell".to_owned()),
            ("air", (*air).to_owned()),
            ("options", (*options).to_owned()),
        ]),
    }
    let limits = format!(
        "{} bytes; {} compute to verify, about as many ns",
        view.proof_bytes_max, view.compute_max
    );
    rows.extend([
        ("at most", limits),
        ("bits", view.bits.clone()),
        ("hidden", view.hidden.to_owned()),
    ]);
    rows.extend(not_proved_rows(view.not_proved));
    format_rows(&rows)
}

/// Returns the checks that remain for the verifier, as rows.
pub(super) fn not_proved_rows(lines: &[&'static str]) -> Vec<Row> {
    let names = std::iter::once("not proved").chain(std::iter::repeat(""));
    let rows = names.zip(lines);
    rows.map(|(name, line)| (name, (*line).to_owned()))
        .collect()
}
