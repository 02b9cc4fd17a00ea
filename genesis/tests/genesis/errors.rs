//! Tests that each kind of error is reported with its field and line, and nothing else.

use std::collections::BTreeSet;

use pyralog_genesis::{ACCOUNT_COUNT_MAX, ERROR_COUNT_MAX, Genesis, GenesisError, GenesisErrors};
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::{Address, Amount};

use crate::cases::{Case, all_cases};
use crate::support::{CHAIN, edited, full_document, validator, validator_toml};

fn parse_errors(text: &str) -> GenesisErrors {
    Genesis::parse(text).expect_err("the document has mistakes")
}

fn fields(errors: &GenesisErrors) -> Vec<&str> {
    errors
        .iter()
        .map(|mistake| mistake.field.as_str())
        .collect()
}

/// Returns the variant name of the error kind.
fn variant(mistake: &GenesisError) -> String {
    let debug = format!("{:?}", mistake.problem);
    let is_name = |c: &char| c.is_ascii_alphanumeric();
    debug.chars().take_while(is_name).collect()
}

fn single_error(case: &Case) -> GenesisError {
    let mistakes = parse_errors(&case.text());
    let all: Vec<&GenesisError> = mistakes.iter().collect();
    assert_eq!(all.len(), 1, "{case:?} should be one mistake:\n{mistakes}");
    all[0].clone()
}

#[test]
fn each_error_is_reported_alone_with_its_position() {
    for case in all_cases() {
        let mistake = single_error(&case);
        assert_eq!(variant(&mistake), case.variant, "{case:?}");
        assert_eq!(mistake.field, case.field, "{case:?}");
        let line = mistake.line.map(|line| line.get() as usize);
        assert_eq!(line, case.line(), "{case:?}\n{mistake}");
    }
}

#[test]
fn every_error_kind_has_a_case() {
    let source = include_str!("../../src/problem.rs");
    let kinds = source.matches("#[error(").count();
    let covered: BTreeSet<&str> = all_cases().iter().map(|case| case.variant).collect();
    // `NumberForm` is only for values from outside a document; the tests of governance have it.
    assert_eq!(covered.len() + 1, kinds, "covered: {covered:?}");
    assert!(kinds >= 30);
}

#[test]
fn error_messages_are_distinct() {
    let mut messages = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for case in all_cases() {
        if seen.insert(case.variant) {
            let message = single_error(&case).problem.to_string();
            assert!(message.len() < 250, "too long to read: {message}");
            assert!(messages.insert(message), "{}", case.variant);
        }
    }
}

#[test]
fn all_errors_are_reported_in_line_order() {
    let text = edited("stake = \"50\"", "stake = \"0.5\"")
        .replace("format = 1\n", "")
        .replace("timeout_vote = \"900ms\"", "timeout_vote = \"1ms\"")
        .replace("balance = \"7\"", "balance = \"seven\"")
        .replace("block_compute_max", "block_computer_max");
    let mistakes = parse_errors(&text);
    let expected = [
        "format",
        "consensus.timeout_vote",
        "parameters.block_computer_max",
        "accounts[1].balance",
        "validators[1].stake",
    ];
    assert_eq!(fields(&mistakes), expected);
    assert!(mistakes.iter().is_sorted_by_key(|mistake| mistake.line));
    let shown = mistakes.to_string();
    assert_eq!(shown.lines().count(), expected.len());
    assert!(shown.contains("line 7: consensus.timeout_vote: too small; write 50ms or more"));
    assert!(shown.contains("did you mean 'block_compute_max'?"));
}

#[test]
fn several_syntax_errors_are_reported() {
    let text = edited("format = 1", "format = 1 1")
        .replace("base_fee_min = 20", "base_fee_min = 2_")
        .replace("\"alice\"", "\"alice");
    let mistakes = parse_errors(&text);
    let lines: BTreeSet<_> = mistakes.iter().map(|mistake| mistake.line).collect();
    assert!(lines.len() >= 3, "{mistakes}");
    assert!(mistakes.iter().all(|mistake| variant(mistake) == "Syntax"));
}

#[test]
fn empty_document_reports_all_missing_keys() {
    let expected = ["format", "chain_id", "time", "consensus", "validators"];
    assert_eq!(fields(&parse_errors("")), expected);
}

#[test]
fn unreadable_value_is_reported_once() {
    // The unreadable chain id causes no signature errors, the unreadable key no error
    // about its proof of possession, and the unreadable fee none in another fee.
    let text = edited("\"my-network\"", "\"my network\"")
        .replace("base_fee_initial = 200", "base_fee_initial = true")
        .replacen("public_key = \"", "public_key = \"x", 1);
    let expected = [
        "chain_id",
        "parameters.base_fee_initial",
        "validators[0].public_key",
    ];
    assert_eq!(fields(&parse_errors(&text)), expected);
}

fn document_with_accounts(count: usize) -> String {
    let mut text = full_document(CHAIN);
    for number in 2..count {
        let mut bytes = [0; Address::BYTES];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        let entry = pyralog_genesis::document::account_entry(
            &Address::new(bytes),
            Amount::from_tokens(number as u64),
        );
        text.push_str(&entry);
    }
    text
}

#[test]
fn number_of_accounts_is_limited() {
    let text = document_with_accounts(ACCOUNT_COUNT_MAX);
    let genesis = crate::support::parse(&text);
    assert_eq!(genesis.accounts().len(), ACCOUNT_COUNT_MAX);
    let text = document_with_accounts(ACCOUNT_COUNT_MAX + 1);
    assert_eq!(fields(&parse_errors(&text)), ["accounts[100000]"]);
}

#[test]
fn number_of_validators_is_limited() {
    let mut text = full_document(CHAIN);
    for number in 2..=VALIDATOR_COUNT_MAX {
        if number == VALIDATOR_COUNT_MAX {
            assert_eq!(crate::support::parse(&text).validator_set().count(), number);
        }
        // Seeds 1 and 2 belong to alice and bob.
        let seed = u8::try_from((number + 1) % 256).unwrap();
        let name = format!("validator {number}");
        text.push_str(&validator_toml(&validator(
            CHAIN,
            &name,
            seed,
            Amount::from_tokens(1),
        )));
    }
    assert_eq!(fields(&parse_errors(&text)), ["validators[256]"]);
}

#[test]
fn errors_above_limit_are_counted() {
    let mut text = full_document(CHAIN);
    let entry = "\n[[accounts]]\naddress = \"nobody\"\n";
    text.push_str(&entry.repeat(ERROR_COUNT_MAX));
    let mistakes = parse_errors(&text);
    assert_eq!(mistakes.iter().len(), ERROR_COUNT_MAX);
    assert_eq!(mistakes.omitted(), ERROR_COUNT_MAX);
    assert!(mistakes.to_string().ends_with("\nand 1000 more errors"));
}
