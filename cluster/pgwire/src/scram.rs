//! SCRAM-SHA-256 verifiers: what the server stores instead of passwords.
//!
//! The text form is that of PostgreSQL's `pg_authid.rolpassword`, so roles can be moved with
//! `pg_dumpall`: `SCRAM-SHA-256$4096:SALT$STORED_KEY:SERVER_KEY`.
//!
//! A client must not find out which users exist. Unknown users therefore get a verifier that no
//! password matches. Its salt is derived from the name and a secret, so it is
//! the same at each attempt, also after a restart.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use pgwire::api::auth::sasl::scram::{SCRAM_ITERATIONS, ScramSecret, gen_salted_password};
use sha2::Sha256;

const MECHANISM: &str = "SCRAM-SHA-256";
/// Length of the salts that PostgreSQL generates.
const SALT_BYTES: usize = 16;
/// Length of both keys.
const KEY_BYTES: usize = 32;
/// Maximum of PostgreSQL's setting `scram_iterations`.
const ITERATIONS_MAX: usize = 2_147_483_647;

/// Stored verifier of a password. It does not reveal the password, and does not allow to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramVerifier {
    iterations: usize,
    salt: Vec<u8>,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

/// Error for text that is not a SCRAM-SHA-256 verifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a verifier like SCRAM-SHA-256$4096:SALT$STORED_KEY:SERVER_KEY")]
pub struct InvalidVerifier;

impl ScramVerifier {
    /// Derives the verifier of a password with a random salt. This takes some milliseconds.
    pub fn from_password(password: &str) -> Result<Self, getrandom::Error> {
        let mut salt = [0; SALT_BYTES];
        getrandom::fill(&mut salt)?;
        let salted_password = gen_salted_password(password, &salt, SCRAM_ITERATIONS);
        let secret = ScramSecret::verifier_from_salted_password(
            salt.to_vec(),
            salted_password,
            SCRAM_ITERATIONS,
        );
        let ScramSecret::Verifier {
            salt,
            iterations,
            stored_key,
            server_key,
        } = secret
        else {
            unreachable!("the function returns a verifier");
        };
        Ok(Self {
            iterations,
            salt,
            stored_key,
            server_key,
        })
    }

    /// Reports whether the verifier is that of a password. This takes as long as to derive one.
    pub fn matches(&self, password: &str) -> bool {
        let salted_password = gen_salted_password(password, &self.salt, self.iterations);
        let secret = ScramSecret::verifier_from_salted_password(
            self.salt.clone(),
            salted_password,
            self.iterations,
        );
        matches!(secret, ScramSecret::Verifier { stored_key, .. } if stored_key == self.stored_key)
    }

    /// Reports whether the password is empty. A client chooses the number of iterations, so a verifier
    /// with more than the default is not tested.
    pub fn is_of_empty_password(&self) -> bool {
        self.iterations <= SCRAM_ITERATIONS && self.matches("")
    }

    /// Returns the verifier of a user who does not exist. No password matches it.
    pub(crate) fn of_unknown_user(user: &str, secret: &[u8; 32]) -> Self {
        let derive = |purpose: &str| {
            let mut hmac =
                Hmac::<Sha256>::new_from_slice(secret).expect("HMAC accepts keys of any length");
            hmac.update(purpose.as_bytes());
            hmac.update(user.as_bytes());
            hmac.finalize().into_bytes().to_vec()
        };
        let mut salt = derive("salt:");
        salt.truncate(SALT_BYTES);
        Self {
            iterations: SCRAM_ITERATIONS,
            salt,
            stored_key: derive("stored key:"),
            server_key: derive("server key:"),
        }
    }

    pub(crate) fn into_secret(self) -> ScramSecret {
        ScramSecret::Verifier {
            salt: self.salt,
            iterations: self.iterations,
            stored_key: self.stored_key,
            server_key: self.server_key,
        }
    }
}

impl FromStr for ScramVerifier {
    type Err = InvalidVerifier;

    fn from_str(text: &str) -> Result<Self, InvalidVerifier> {
        let parts = || {
            let (mechanism, rest) = text.split_once('$')?;
            let (parameters, keys) = rest.split_once('$')?;
            let (iterations, salt) = parameters.split_once(':')?;
            let (stored_key, server_key) = keys.split_once(':')?;
            let key = |text: &str| {
                let key = BASE64.decode(text).ok()?;
                (key.len() == KEY_BYTES).then_some(key)
            };
            let iterations = iterations.parse().ok()?;
            let is_valid = mechanism == MECHANISM && (1..=ITERATIONS_MAX).contains(&iterations);
            is_valid.then_some(Self {
                iterations,
                salt: BASE64.decode(salt).ok()?,
                stored_key: key(stored_key)?,
                server_key: key(server_key)?,
            })
        };
        parts().ok_or(InvalidVerifier)
    }
}

impl fmt::Display for ScramVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{MECHANISM}${}:{}${}:{}",
            self.iterations,
            BASE64.encode(&self.salt),
            BASE64.encode(&self.stored_key),
            BASE64.encode(&self.server_key),
        )
    }
}

impl fmt::Debug for ScramVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramVerifier(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `create role a password 'secret'` in PostgreSQL 15.
    const RECORDED: &str = "SCRAM-SHA-256$4096:gIHC7Ryn4J401VaPgxmCxQ==$Y1v3go+/fGAINsD/Dtc8k7BZEb25v2srUyL67OFQpLg=:/tY1VIK+mfFOvkTWg3LhCuVyYcvZmQ3EfsK5hl6/J1Y=";

    #[test]
    fn verifier_of_postgresql_matches_its_password() {
        let recorded: ScramVerifier = RECORDED.parse().unwrap();
        assert_eq!(recorded.to_string(), RECORDED);
        assert!(recorded.matches("secret"));
        assert!(!recorded.matches("Secret"));
    }

    #[test]
    fn malformed_verifiers_are_refused() {
        for text in [
            "",
            "md5c20ad4d76fe97759aa27a0c99bff6710",
            "SCRAM-SHA-256$0:c2FsdA==$a:b",
            "SCRAM-SHA-256$4096:c2FsdA==$c2hvcnQ=:c2hvcnQ=",
        ] {
            assert_eq!(text.parse::<ScramVerifier>(), Err(InvalidVerifier));
        }
    }

    #[test]
    fn unknown_user_has_the_same_salt_each_time() {
        let verifier = |user| ScramVerifier::of_unknown_user(user, &[7; 32]);
        assert_eq!(verifier("a"), verifier("a"));
        assert_ne!(verifier("a").salt, verifier("b").salt);
    }
}
