//! Results and costs of all operations, as version 1 of the compiled form has fixed them.
//!
//! A difference changes how old blocks replay. Keep the old behavior for this version, and add a new rules version.

use std::fmt::Write as _;

use pyralog_primitives::text::{decode_hex, encode_hex};
use pyralog_sql::shared::print_expression;
use pyralog_tables::FORM_VERSION;
use pyralog_tables::form::{Expression, Node};

use super::database::{COMPUTE_MAX, Database};
use super::generate::{ALL_TYPES, Generator, Signature};

/// Returns the compute, and the value or SQLSTATE.
fn outcome(database: &Database, expression: &Expression) -> String {
    let (compute, result) =
        database
            .catalog()
            .evaluate(database.id("t"), expression, &[], COMPUTE_MAX);
    let result = result.map_or_else(
        |error| format!("error {}", error.state().code()),
        |value| value.to_string().escape_default().to_string(),
    );
    format!("{}\t{result}", compute.get())
}

fn has_signature(expression: &Expression, signature: &Signature) -> bool {
    let mut operands = expression.0.iter().zip(&signature.operands);
    expression.0.last() == Some(&signature.node)
        && operands
            .all(|(node, expected)| matches!(node, Node::Constant(own, _) if own == expected))
}

#[test]
fn each_operation_has_its_golden_results_and_costs() {
    let (database, mut expressions) = (Database::new(ALL_TYPES), Vec::new());
    for line in std::fs::read_to_string(format!("tables/testdata/operations-v{FORM_VERSION}.tsv"))
        .unwrap()
        .lines()
    {
        let (text, (expected, hex)) = line
            .split_once('\t')
            .and_then(|(text, rest)| Some((text, rest.rsplit_once('\t')?)))
            .unwrap();
        let expression = borsh::from_slice(&decode_hex(hex).unwrap()).unwrap();
        assert_eq!(
            outcome(&database, &expression),
            expected,
            "{text} needs a new rules version"
        );
        expressions.push(expression);
    }
    for signature in Generator::new(&database).signatures {
        assert!(
            expressions
                .iter()
                .any(|expression| has_signature(expression, signature)),
            "{:?} of {:?} needs a new rules version",
            signature.node,
            signature.operands
        );
    }
}

#[test]
#[ignore = "writes the vectors of a new version to the folder PYRALOG_RECORD_VECTORS"]
#[expect(clippy::disallowed_methods, reason = "only a test reads it")]
fn record_golden_operations() {
    let database = Database::new(ALL_TYPES);
    let (mut random, catalog, mut lines) =
        (Generator::new(&database), database.catalog(), String::new());
    for signature in random.signatures {
        let is_generic = random
            .signatures
            .iter()
            .filter(|other| other.node == signature.node)
            .count()
            == random.types.len();
        let mut outcomes = Vec::new();
        for _ in 0..if is_generic { 3 } else { 16 } {
            let operands = signature
                .operands
                .iter()
                .map(|operand| random.constant(catalog, *operand));
            let expression = Expression(operands.chain([signature.node.clone()]).collect());
            let outcome = outcome(&database, &expression);
            if !outcomes.contains(&outcome) {
                let text = print_expression(&expression, database.id("t"), catalog).unwrap();
                writeln!(
                    lines,
                    "{text}\t{outcome}\t{}",
                    encode_hex(&borsh::to_vec(&expression).unwrap())
                )
                .unwrap();
                outcomes.push(outcome);
            }
        }
    }
    let path = format!(
        "{}/operations-v{FORM_VERSION}.tsv",
        std::env::var("PYRALOG_RECORD_VECTORS").unwrap()
    );
    assert!(
        !std::fs::exists(&path).unwrap(),
        "the vectors of a version never change"
    );
    std::fs::write(path, lines).unwrap();
}
