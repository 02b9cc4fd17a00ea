//! Names of local keys, and other ways to select a key.

use std::fmt;
use std::str::FromStr;

use pyralog_primitives::text::HexError;
use pyralog_primitives::{Address, AddressError, PublicKey};

use pyralog_sdk::DevelopmentKey;

/// Name of a key: 1 to 64 of `a-z 0-9 . _ -`, starting with a letter or digit. It is also
/// the name of its file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyName(String);

impl KeyName {
    /// Maximum length. Longer names do not fit in tables, nor, with the extension, in
    /// file systems.
    const BYTES_MAX: usize = 64;

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for KeyName {
    type Err = KeyNameError;

    fn from_str(text: &str) -> Result<Self, KeyNameError> {
        let allowed = |c: &char| matches!(c, 'a'..='z' | '0'..='9' | '.' | '_' | '-');
        if text.is_empty() || text.len() > Self::BYTES_MAX {
            return Err(KeyNameError::Length { bytes: text.len() });
        }
        if let Some(found) = text.chars().find(|c| !allowed(c)) {
            return Err(KeyNameError::Character { found });
        }
        if text.starts_with(['.', '_', '-']) {
            return Err(KeyNameError::Start);
        }
        // Otherwise the argument of a command would be ambiguous.
        if text.parse::<PublicKey>().is_ok() || text.parse::<Address>().is_ok() {
            return Err(KeyNameError::LooksLikeAKey);
        }
        if DevelopmentKey::from_name(text).is_some() {
            return Err(KeyNameError::Reserved);
        }
        Ok(Self(text.to_owned()))
    }
}

/// Error of parsing a key name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyNameError {
    #[error("a key name has 1 to {} characters, found {bytes}", KeyName::BYTES_MAX)]
    Length { bytes: usize },
    #[error("character {found:?} is not allowed in a key name; use a-z, 0-9, '.', '_' and '-'")]
    Character { found: char },
    #[error("a key name starts with a letter or digit")]
    Start,
    #[error("a key name cannot be a public key or an address; choose a descriptive name")]
    LooksLikeAKey,
    #[error("the name is reserved for a public development key; choose another one")]
    Reserved,
}

/// Signer of a signature to verify.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyRef {
    Key(PublicKey),
    Address(Address),
    Name(KeyName),
}

impl FromStr for KeyRef {
    type Err = KeyRefError;

    fn from_str(text: &str) -> Result<Self, KeyRefError> {
        if text.starts_with("pyr1") {
            return Ok(Self::Address(text.parse()?));
        }
        if text.len() == 2 * PublicKey::BYTES {
            return Ok(Self::Key(text.parse()?));
        }
        Ok(Self::Name(text.parse()?))
    }
}

/// Error of parsing a signer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyRefError {
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error("not a public key: {0}")]
    Key(#[from] HexError),
    #[error("neither a public key (64 hex digits) nor the name of a key: {0}")]
    Name(#[from] KeyNameError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_names_are_validated() {
        for good in [
            "a",
            "0",
            "alice",
            "val-1.main_net",
            "dev-10",
            &"x".repeat(64),
        ] {
            assert!(good.parse::<KeyName>().is_ok(), "{good}");
        }
        let address = PublicKey::new([7; 32]).address().to_string();
        for (bad, problem) in [
            ("", KeyNameError::Length { bytes: 0 }),
            (&"x".repeat(65), KeyNameError::Length { bytes: 65 }),
            ("Alice", KeyNameError::Character { found: 'A' }),
            ("a/b", KeyNameError::Character { found: '/' }),
            ("..", KeyNameError::Start),
            ("-a", KeyNameError::Start),
            (&"ab".repeat(32), KeyNameError::LooksLikeAKey),
            (&address, KeyNameError::LooksLikeAKey),
            ("dev-0", KeyNameError::Reserved),
            ("dev-9", KeyNameError::Reserved),
        ] {
            assert_eq!(bad.parse::<KeyName>(), Err(problem), "{bad}");
        }
    }

    #[test]
    fn signer_is_a_key_address_or_name() {
        let key = PublicKey::new([7; 32]);
        assert_eq!(key.to_string().parse(), Ok(KeyRef::Key(key)));
        let address = key.address();
        assert_eq!(address.to_string().parse(), Ok(KeyRef::Address(address)));
        assert_eq!("alice".parse(), Ok(KeyRef::Name("alice".parse().unwrap())));
        assert!(matches!(
            "pyr1x".parse::<KeyRef>(),
            Err(KeyRefError::Address(_))
        ));
        let upper = key.to_string().replace('7', "A");
        assert!(matches!(upper.parse::<KeyRef>(), Err(KeyRefError::Key(_))));
        assert!(matches!(
            "no name".parse::<KeyRef>(),
            Err(KeyRefError::Name(_))
        ));
    }
}
