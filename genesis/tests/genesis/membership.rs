//! Tests of the sections `[membership]` and `[bounds]`.

use pyralog_genesis::{Genesis, ParameterError, Problem};
use pyralog_primitives::ParameterValue;
use pyralog_primitives::codec::Canonical;

use crate::support::{address, parse};

const FIXED: &str = include_str!("../../testdata/four-validators.toml");
const STAKE: &str = "[membership]\nkind = \"stake\"\nself_stake_min = \"1\"\n";

/// Returns a document with these lines in the entry of a validator, and these sections at its end.
fn document(validator: &str, sections: &str) -> String {
    let text = FIXED.replace("name = \"bob\"", &format!("name = \"bob\"\n{validator}"));
    format!("{text}\n{sections}")
}

#[test]
fn every_setting_changes_the_hash_and_survives_the_encoding() {
    let operator = format!("operator = \"{}\"", address(11));
    let documents = [
        document("", ""),
        document("", "[membership]\nkind = \"members\""),
        document("", STAKE),
        document("", &format!("{STAKE}jail_duration = \"1h\"")),
        document(
            "",
            &format!(
                "{STAKE}[bounds]\nquorum = [\"20%\", \"50%\"]\nblock_bytes_max = [\"1MiB\", 4_000_000]"
            ),
        ),
        document(&operator, STAKE),
        document("commission = \"0.01%\"", STAKE),
    ];
    let mut hashes = std::collections::BTreeSet::new();
    for genesis in documents.iter().map(|text| parse(text)) {
        assert!(hashes.insert(genesis.hash()));
        assert_eq!(Genesis::decode(&genesis.encode()).unwrap(), genesis);
    }
    let explicit = document(
        "commission = \"0%\"",
        &format!("{STAKE}jail_duration = \"600s\"\n[bounds]"),
    );
    assert_eq!(parse(&explicit).hash(), parse(&documents[2]).hash());
}

#[test]
fn governance_stays_within_bounds_and_rules() {
    let genesis = parse(&document(
        "",
        &format!("{STAKE}[bounds]\nquorum = [\"20%\", \"50%\"]"),
    ));
    let membership = genesis.membership().unwrap();
    let set = |name: &str, text: &str| {
        let value = membership.kind().parse_value(name, text)?;
        membership.with_parameter(genesis.parameters(), name, value)
    };
    for (name, text) in [
        ("quorum", "20%"),
        ("quorum", "50%"),
        ("base_fee_min", "1000"),
        ("block_bytes_max", "1MiB"),
    ] {
        let (parameters, changed) = set(name, text).unwrap();
        let mut entries = changed.entries(&parameters).into_iter();
        assert_eq!(
            entries
                .find(|entry| entry.name == name)
                .unwrap()
                .value
                .to_string(),
            text
        );
    }
    assert!(matches!(
        set("quorum", "50.01%"),
        Err(ParameterError::OutOfBounds { .. })
    ));
    assert!(matches!(
        set("voting_period", "19d"),
        Err(ParameterError::Inconsistent(_))
    ));
    assert!(matches!(
        set("block_bytes_max", "128KiB"),
        Err(ParameterError::Inconsistent(_))
    ));
    assert_eq!(set("unbonding_time", "30d"), Err(ParameterError::Immutable));
    assert_eq!(set("colour", "1"), Err(ParameterError::Unknown));
    assert_eq!(
        set("base_fee_min", "ten"),
        Err(ParameterError::Malformed(Problem::NumberForm))
    );
    let huge = membership.with_parameter(
        genesis.parameters(),
        "timelock",
        ParameterValue::new(u128::MAX),
    );
    assert!(matches!(huge, Err(ParameterError::OutOfBounds { .. })));
}
