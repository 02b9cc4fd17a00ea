//! Public keys of development networks: `dev-0` to `dev-9`.

use std::fmt;

use pyralog_keys::{AccountIndex, DEVELOPMENT_ACCOUNT_COUNT, development_key};
use pyralog_primitives::SecretKey;

/// Public key pair of a development network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DevelopmentKey(AccountIndex);

impl DevelopmentKey {
    /// Prefix of the names of these keys.
    const PREFIX: &str = "dev-";

    /// Returns the key with that name, or `None` if the text is no such name.
    pub fn from_name(text: &str) -> Option<Self> {
        let number: u32 = text.strip_prefix(Self::PREFIX)?.parse().ok()?;
        let key = Self(AccountIndex::new(number).ok()?);
        // Each key has one spelling: not dev-00 or dev-+1.
        (number < DEVELOPMENT_ACCOUNT_COUNT && key.to_string() == text).then_some(key)
    }

    /// Returns the secret key, which everybody knows.
    pub fn secret_key(self) -> SecretKey {
        development_key(self.0)
    }
}

impl fmt::Display for DevelopmentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Self::PREFIX, self.0.get())
    }
}
