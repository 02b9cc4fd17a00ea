//! References to accounts: an address, a local key, or a development key.
//!
//! `dev-0` to `dev-9` are the accounts that development networks fund. Their keys are
//! public, so anyone can spend tokens sent to them on another network. Code that uses one
//! must first check the network ([`crate::sending::Network`]).

use std::fmt;
use std::str::FromStr;

use pyralog_genesis::ChainId;
use pyralog_primitives::{Address, AddressError};
use pyralog_prover::notes::ShieldedAddress;

use crate::error::CliError;
use crate::key_name::{KeyName, KeyNameError};
use crate::keyring::Keyring;
use pyralog_sdk::DevelopmentKey;
use pyralog_sdk::sending::SendError;

/// Reference to an account, as typed by a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccountRef {
    Address(Address),
    Development(DevelopmentKey),
    Name(KeyName),
}

impl AccountRef {
    /// Returns the development key, if the account is one.
    pub(crate) fn development(&self) -> Option<DevelopmentKey> {
        match self {
            Self::Development(key) => Some(*key),
            Self::Address(_) | Self::Name(_) => None,
        }
    }

    /// Rejects a development key on a chain that is not for development.
    pub(crate) fn check_chain(&self, chain_id: &ChainId) -> Result<(), SendError> {
        match self.development().filter(|_| !chain_id.is_development()) {
            Some(key) => Err(SendError::DevelopmentKey {
                key: key.to_string(),
                chain_id: chain_id.to_string(),
            }),
            None => Ok(()),
        }
    }

    /// Returns the address of the account. Reads the keyring only for a name.
    pub(crate) fn address(
        &self,
        keyring: impl FnOnce() -> Result<Keyring, CliError>,
    ) -> Result<Address, CliError> {
        match self {
            Self::Address(address) => Ok(*address),
            Self::Development(key) => Ok(key.secret_key().public_key().address()),
            Self::Name(name) => Ok(keyring()?.load(name)?.keystore.address()),
        }
    }
}

impl fmt::Display for AccountRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Development(key) => key.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

/// Error of parsing a reference to an account.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AccountRefError {
    #[error(
        "invalid address: the checksum does not match, so a character is wrong, missing or extra; \
         compare the address with its source"
    )]
    Mistyped,
    #[error(transparent)]
    Address(AddressError),
    #[error(
        "this is a shielded address, where an account or a key is needed; `pyralog zk shielded shield` and `transfer` pay to it"
    )]
    Shielded,
    #[error("neither an address (pyr1…) nor the name of a key: {0}")]
    Name(#[from] KeyNameError),
}

impl FromStr for AccountRef {
    type Err = AccountRefError;

    fn from_str(text: &str) -> Result<Self, AccountRefError> {
        if let Some(key) = DevelopmentKey::from_name(text) {
            return Ok(Self::Development(key));
        }
        if text.parse::<ShieldedAddress>().is_ok() {
            return Err(AccountRefError::Shielded);
        }
        let begins = text.get(.."pyr1".len()).unwrap_or("");
        let meant_as_address = begins.eq_ignore_ascii_case("pyr1");
        match text.parse() {
            Ok(address) => Ok(Self::Address(address)),
            Err(AddressError::Mistyped { .. }) if meant_as_address => {
                Err(AccountRefError::Mistyped)
            }
            // A complete address of another network type or format.
            Err(error) if !matches!(error, AddressError::Mistyped { .. }) => {
                Err(AccountRefError::Address(error))
            }
            Err(_) => Ok(Self::Name(text.parse()?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use pyralog_keys::{AccountIndex, DEVELOPMENT_ACCOUNT_COUNT, development_key};
    use pyralog_primitives::PublicKey;

    use super::*;

    #[test]
    fn accounts_are_parsed_as_address_development_key_or_name() {
        let address = PublicKey::new([7; 32]).address();
        assert_eq!(
            address.to_string().parse(),
            Ok(AccountRef::Address(address))
        );
        for name in ["alice", "dev", "dev-10", "dev-00", "dev-a", "dev-01"] {
            let party = AccountRef::Name(name.parse().unwrap());
            assert_eq!(name.parse(), Ok(party), "{name}");
        }
        for number in 0..DEVELOPMENT_ACCOUNT_COUNT {
            let name = format!("dev-{number}");
            let party: AccountRef = name.parse().unwrap();
            assert_eq!(party.to_string(), name);
            let secret = party.development().unwrap().secret_key();
            let expected = development_key(AccountIndex::new(number).unwrap());
            assert_eq!(secret.public_key(), expected.public_key());
        }
    }

    #[test]
    fn each_invalid_reference_has_its_message() {
        let address = PublicKey::new([7; 32]).address().to_string();
        let last = address.chars().last().unwrap();
        let other = if last == 'q' { "p" } else { "q" };
        let mistyped = format!("{}{other}", &address[..address.len() - 1]);
        for (text, expected) in [
            (mistyped.as_str(), "compare the address with its source"),
            ("pyr1", "compare the address with its source"),
            (&address.to_uppercase(), "write it in lower case"),
            ("a/b", "neither an address (pyr1…) nor the name of a key"),
        ] {
            let problem = text.parse::<AccountRef>().unwrap_err().to_string();
            assert!(problem.contains(expected), "{text}: {problem}");
        }
    }
}
