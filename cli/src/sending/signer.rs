//! Signing keys: from the keyring, or for development.

use std::path::PathBuf;

use pyralog_primitives::{PublicKey, SecretKey};

use crate::account_ref::AccountRef;
use crate::error::CliError;
use crate::keyring::{Keyring, StoredKey};
use crate::password::{self, Purpose};
use pyralog_sdk::DevelopmentKey;
use pyralog_sdk::sending::SendError;
use pyralog_terminal::Console;

/// Key that can sign. A stored key is still encrypted.
pub(crate) enum Signer {
    Stored(Box<StoredKey>),
    Development(DevelopmentKey),
}

impl Signer {
    /// Returns the key of an account.
    pub(crate) fn find(
        from: &AccountRef,
        keyring: impl FnOnce() -> Result<Keyring, CliError>,
    ) -> Result<Self, CliError> {
        match from {
            AccountRef::Development(key) => Ok(Self::Development(*key)),
            AccountRef::Name(name) => Ok(Self::Stored(Box::new(keyring()?.load(name)?))),
            AccountRef::Address(address) => match keyring()?.find(address) {
                Err(CliError::NoKeyForAddress(address)) => Err(SendError::NoKey(address).into()),
                found => Ok(Self::Stored(Box::new(found?))),
            },
        }
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        match self {
            Self::Stored(key) => key.keystore.public_key(),
            Self::Development(key) => key.secret_key().public_key(),
        }
    }

    /// Decrypts the key; prompts for the password of a stored one.
    pub(crate) fn unlock(
        &self,
        password_file: Option<&PathBuf>,
        console: &Console,
    ) -> Result<SecretKey, CliError> {
        match self {
            Self::Development(key) => Ok(key.secret_key()),
            Self::Stored(key) => {
                let name = key.name.as_str();
                let password = password::get(console, password_file, name, Purpose::Decrypt)?;
                key.unlock(&password)
            }
        }
    }
}
