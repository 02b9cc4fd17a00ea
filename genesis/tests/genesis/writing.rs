//! Tests that the crate reads the documents that it writes.

use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_genesis::{
    Consensus, ConsensusKind, Genesis, GenesisValidator, MembershipKind, Parameters, ValidatorName,
};
use pyralog_primitives::{Amount, TimestampMs};

use crate::support::{address, chain_id, parse, possession, secret, validator, validator_toml};

fn new_text(consensus: ConsensusKind) -> String {
    new_document(&NewDocument {
        chain_id: chain_id("dev-local"),
        time: TimestampMs::new(1_795_219_200_123),
        consensus,
        membership: consensus
            .has_attestations()
            .then_some(MembershipKind::Members),
    })
}

/// Returns one validator, or none for proof of work.
fn validators_for(kind: ConsensusKind) -> Vec<GenesisValidator> {
    let alice = validator("dev-local", "alice", 1, Amount::from_tokens(3));
    Vec::from_iter((kind != ConsensusKind::Pow).then_some(alice))
}

#[test]
fn new_document_with_validator_is_genesis_with_defaults() {
    for kind in ConsensusKind::ALL {
        let balance: Amount = "12.000000001".parse().unwrap();
        let validators = validators_for(kind);
        let text = [
            new_text(kind),
            account_entry(&address(9), balance),
            validators.iter().map(validator_toml).collect(),
        ]
        .concat();
        let genesis = parse(&text);
        assert_eq!(genesis.chain_id().as_str(), "dev-local");
        assert_eq!(genesis.time(), TimestampMs::new(1_795_219_200_123));
        assert_eq!(*genesis.consensus(), Consensus::with_defaults(kind));
        assert_eq!(*genesis.parameters(), Parameters::default());
        assert_eq!(genesis.accounts()[&address(9)], balance);
        assert_eq!(genesis.validators(), validators);
    }
}

#[test]
fn new_document_lacks_only_a_validator() {
    let mistakes = Genesis::parse(&new_text(ConsensusKind::Tendermint)).unwrap_err();
    let fields: Vec<&str> = mistakes
        .iter()
        .map(|mistake| mistake.field.as_str())
        .collect();
    assert_eq!(fields, ["validators"]);
}

#[test]
fn defaults_in_comments_match_defaults() {
    for kind in ConsensusKind::ALL {
        let mut text = new_text(kind);
        text.extend(validators_for(kind).iter().map(validator_toml));
        // Uncomments every `# key = value`.
        let uncomment = |line: &str| match line.strip_prefix("# ") {
            Some(rest) if rest.contains(" = ") && !rest.contains(" = [") => rest.to_owned(),
            _ => line.to_owned(),
        };
        let lines: Vec<String> = text.lines().map(uncomment).collect();
        let written_out = lines.join("\n");
        assert!(
            written_out
                .lines()
                .any(|line| line.starts_with("unbonding_blocks = "))
        );
        assert_eq!(parse(&written_out), parse(&text));
    }
}

#[test]
fn names_with_toml_special_characters_round_trip() {
    for name in ["a\\b", "\"", "'''", "a # b", "\\u0041", "]]", "\\"] {
        let key = secret(5);
        let proof = possession("dev-local", 5);
        let name = ValidatorName::new(name).unwrap();
        let entry = validator_entry(&name, &key.public_key(), Amount::from_tokens(1), &proof);
        let genesis = parse(&(new_text(ConsensusKind::Solo) + &entry));
        assert_eq!(genesis.validators()[0].name, name);
    }
}

#[test]
fn example_of_specification_is_valid() {
    let page = include_str!("../../../docs/src/spec/genesis.md");
    let example = page
        .split("```toml\n")
        .nth(1)
        .expect("the page has an example");
    let genesis = parse(example.split("```").next().unwrap());
    assert!(genesis.is_development());
    assert_eq!(*genesis.parameters(), Parameters::default());
}
