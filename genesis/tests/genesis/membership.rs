//! Tests of the sections `[membership]` and `[bounds]`.

use pyralog_genesis::document::operator_lines;
use pyralog_genesis::{Genesis, GenesisValidator, ParameterError, Problem};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{Amount, ParameterValue};

use crate::support::{CHAIN, address, full_document, parse, secret, validator, validator_toml};

const FIXED: &str = include_str!("../../testdata/four-validators.toml");
const STAKE: &str = "[membership]\nkind = \"stake\"\nself_stake_min = \"1\"\n";

/// Returns a document with these sections at its end.
fn document(sections: &str) -> String {
    format!("{FIXED}\n{sections}")
}

#[test]
fn every_setting_changes_the_hash_and_survives_the_encoding() {
    let with_entry = |operator, commission: &str| {
        let entry = GenesisValidator {
            operator,
            commission: commission.parse().unwrap(),
            ..validator("four-friends", "eve", 9, Amount::from_tokens(5))
        }
        .signed("four-friends", &secret(9));
        document(STAKE)
            + &validator_toml(&entry)
            + &operator_lines(entry.operator, entry.commission)
    };
    let documents = [
        document(""),
        document("[membership]\nkind = \"members\""),
        document(STAKE),
        document(&format!("{STAKE}jail_duration = \"1h\"")),
        document(&format!(
            "{STAKE}[bounds]\nquorum = [\"20%\", \"50%\"]\nblock_bytes_max = [\"1MiB\", 4_000_000]"
        )),
        with_entry(None, "0%"),
        with_entry(Some(address(11)), "0%"),
        with_entry(None, "0.01%"),
    ];
    let mut hashes = std::collections::BTreeSet::new();
    for genesis in documents.iter().map(|text| parse(text)) {
        assert!(hashes.insert(genesis.hash()));
        assert_eq!(Genesis::decode(&genesis.encode()).unwrap(), genesis);
    }
    let explicit = document(&format!("{STAKE}jail_duration = \"600s\"\n[bounds]"))
        .replace("name = \"bob\"", "name = \"bob\"\ncommission = \"0%\"");
    assert_eq!(parse(&explicit).hash(), parse(&documents[2]).hash());
}

#[test]
fn governance_stays_within_bounds_and_rules() {
    let genesis = parse(&document(&format!(
        "{STAKE}[bounds]\nquorum = [\"20%\", \"50%\"]"
    )));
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

fn problems(text: &str) -> Vec<Problem> {
    Genesis::parse(text)
        .err()
        .iter()
        .flat_map(|errors| errors.iter().map(|error| error.problem.clone()))
        .collect()
}

fn with_staking() -> String {
    full_document(CHAIN)
        + "[membership]\nkind = \"stake\"\nself_stake_min = \"1\"\nunbonding_time = \"9d\"\n"
}

#[test]
fn gentx_signs_all_its_fields() {
    let unsigned = GenesisValidator {
        operator: Some(address(30)),
        commission: "7%".parse().unwrap(),
        ..validator(CHAIN, "carol", 3, Amount::from_tokens(77))
    };
    let document = |entry: &GenesisValidator| {
        with_staking() + &validator_toml(entry) + &operator_lines(entry.operator, entry.commission)
    };
    assert_eq!(problems(&document(&unsigned)), [Problem::UnsignedOperator]);
    let text = document(&unsigned.signed(CHAIN, &secret(3)));
    assert_eq!(problems(&text), []);
    let [operator, thief] = [30, 31].map(|seed| address(seed).to_string());
    for (from, to) in [
        ("carol", "carl"),
        ("\"77\"", "\"76\""),
        ("7%", "8%"),
        (&operator, &thief),
        ("operator =", "#"),
        ("commission =", "#"),
    ] {
        assert!(
            matches!(
                problems(&text.replace(from, to))[..],
                [Problem::PossessionRefused { .. }]
            ),
            "{from}"
        );
    }
}

#[test]
fn unbonding_must_cover_the_trusting_period() {
    assert_eq!(
        parse(&with_staking()).parameters().trusting_period.get(),
        6 * 86_400_000
    );
    let text = with_staking().replace("[parameters]", "[parameters]\ntrusting_period = \"7d\"");
    assert!(matches!(
        problems(&text)[..],
        [Problem::TrustBeyondUnbonding { .. }]
    ));
}

#[test]
fn staking_excludes_raft_and_an_application() {
    assert_eq!(
        problems(
            &with_staking()
                .replace("tendermint", "raft")
                .replace("timeout_", "#")
        ),
        [Problem::RaftWithStake]
    );
    let section = "[application]\nname = \"bank\"\n";
    assert_eq!(
        problems(&(with_staking() + section)),
        [Problem::UnsupportedApplication]
    );
    assert_ne!(
        parse(&(full_document(CHAIN) + section)).hash(),
        parse(&full_document(CHAIN)).hash()
    );
}
