//! Development network of `--dev`: one validator, funded accounts, and no secrets. It is
//! the same on every machine, so its genesis hash is fixed.

use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_genesis::{ConsensusKind, parse_time};
use pyralog_keys::{AccountIndex, DEVELOPMENT_ACCOUNT_COUNT, development_key};
use pyralog_primitives::{Address, Amount, SecretKey, SignBytes};

const CHAIN_ID: &str = "dev-local";
/// Genesis time, in the past for every machine.
const TIME: &str = "2026-01-01T00:00:00Z";
/// Initial balance of each account.
const BALANCE: Amount = Amount::from_tokens(1_000_000);
const STAKE: Amount = Amount::from_tokens(1_000);
/// Index of the validator key, after those of the accounts.
const VALIDATOR_KEY_INDEX: u32 = 100;

/// Returns the key of the validator.
pub fn validator_key() -> SecretKey {
    key(VALIDATOR_KEY_INDEX)
}

/// Returns the key that anchors the database: that of the last funded account.
pub fn keeper_key() -> SecretKey {
    key(DEVELOPMENT_ACCOUNT_COUNT - 1)
}

/// Returns the key that signs the commits of shared databases.
pub fn account_key() -> SecretKey {
    key(DEVELOPMENT_ACCOUNT_COUNT - 2)
}

/// Returns the funded accounts with their initial balances, `dev-0` first.
pub fn accounts() -> impl Iterator<Item = (String, Address, Amount)> {
    let account = |index| {
        let address = key(index).public_key().address();
        (format!("dev-{index}"), address, BALANCE)
    };
    (0..DEVELOPMENT_ACCOUNT_COUNT).map(account)
}

/// Returns the genesis document.
pub fn genesis_document() -> String {
    let mut text = new_document(&NewDocument {
        chain_id: CHAIN_ID
            .parse()
            .expect("it follows the rule of names of chains; a test parses it"),
        time: parse_time(TIME).expect("it is written as times are; a test parses it"),
        consensus: ConsensusKind::Solo,
        membership: None,
    });
    for (_, address, balance) in accounts() {
        text.push_str(&account_entry(&address, balance));
    }
    let validator = validator_key();
    let public_key = validator.public_key();
    let possession = validator.sign(&SignBytes::proof_of_possession(CHAIN_ID, &public_key));
    let name = "development".parse();
    let name = name.expect("it follows the rule of names; a test parses it");
    text.push_str(&validator_entry(&name, &public_key, STAKE, &possession));
    text
}

fn key(index: u32) -> SecretKey {
    development_key(AccountIndex::new(index).expect("the indexes here are far below 2³¹"))
}

#[cfg(test)]
mod tests {
    use pyralog_genesis::Genesis;

    use super::*;

    #[test]
    fn development_genesis_is_valid_and_never_changes() {
        let genesis = Genesis::parse(&genesis_document()).unwrap();
        assert!(genesis.is_development());
        // Users and tools rely on this hash.
        let expected = "0186fdb204f5c6825a5514d41994916c4b3f56e4ff5b56c30ba3062a658cd188";
        assert_eq!(genesis.hash().to_string(), expected);
        for (name, address, balance) in accounts() {
            assert_eq!(genesis.accounts().get(&address), Some(&balance), "{name}");
        }
    }
}
