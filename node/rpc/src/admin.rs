//! Admin token, which authorizes administrative methods.
//!
//! The node writes a new token into its home directory at each start, readable by its
//! owner only. Administrative methods require it as `Authorization: Bearer TOKEN`. The
//! client address authorizes nothing: behind a proxy on the same host, every request
//! comes from loopback.
//!
//! Nodes that share a home directory share the file. Therefore the node compares with the
//! file, not with the token that it wrote itself.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use hyper::header::{AUTHORIZATION, HeaderMap};
use jsonrpsee::Extensions;
use pyralog_api::{RpcError, RpcErrorKind, simulation_consent};
use pyralog_io::file::{Access, write_atomically};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Hash, Signature};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::middleware::Caller;

/// Number of hex digits of a token: 32 random bytes.
const TOKEN_DIGITS: usize = 64;
/// Maximum size of the file: the token and a line break.
const FILE_BYTES_MAX: usize = TOKEN_DIGITS + 2;

/// The file that holds the admin token.
pub struct AdminToken {
    path: PathBuf,
}

impl AdminToken {
    /// Writes a new random token to the file.
    pub fn create(path: PathBuf) -> io::Result<Self> {
        let mut bytes = Zeroizing::new([0; 32]);
        getrandom::fill(bytes.as_mut()).map_err(io::Error::other)?;
        let text = Zeroizing::new(format!("{}\n", Hash::new(*bytes)));
        write_atomically(&path, text.as_bytes(), Access::Owner)?;
        Ok(Self { path })
    }

    /// Reports whether the headers of a request contain the token.
    pub(crate) fn authorizes(&self, headers: &HeaderMap) -> bool {
        let Some(given) = headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok()) else {
            return false;
        };
        let Some(("Bearer", given)) = given.split_once(' ') else {
            return false;
        };
        // A reallocation would leave a copy in memory.
        let mut text = Zeroizing::new(String::with_capacity(2 * FILE_BYTES_MAX));
        let read = File::open(&self.path).and_then(|file| {
            file.take(FILE_BYTES_MAX as u64 + 1)
                .read_to_string(&mut text)
        });
        if !read.is_ok_and(|count| count <= FILE_BYTES_MAX) {
            return false;
        }
        let token = text.trim_end();
        // An empty or truncated file authorizes nobody.
        token.len() == TOKEN_DIGITS && bool::from(token.as_bytes().ct_eq(given.as_bytes()))
    }
}

/// Fails if the client has not sent the admin token.
pub(crate) fn require_admin(caller: &Extensions) -> Result<(), RpcError> {
    if caller.get::<Caller>().is_some_and(|caller| caller.is_admin) {
        return Ok(());
    }
    let message = "this method requires the admin token: send the header `Authorization: Bearer \
                   TOKEN` with the content of the file admin-token in the home directory of the \
                   node";
    Err(RpcError::new(
        RpcErrorKind::Unauthorized,
        "admin_token_required",
        message,
    ))
}

/// Fails if a simulation needs the consent of its sender, and the client has neither that nor the admin token.
pub(crate) fn authorize_simulation(
    caller: &Extensions,
    body: &TransactionBody,
    signature: Option<Signature>,
) -> Result<(), RpcError> {
    let Some(consent) = simulation_consent(body) else {
        return Ok(());
    };
    if require_admin(caller).is_ok()
        || signature.is_some_and(|signature| body.sender.verify(&consent, &signature).is_ok())
    {
        return Ok(());
    }
    let message = format!(
        "simulating SQL requires the consent of the sender: pass its signature of the text `simulate {}` as \
         `signature`, or send the admin token",
        body.id()
    );
    Err(RpcError::new(
        RpcErrorKind::Unauthorized,
        "signature_required",
        message,
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use hyper::header::HeaderValue;

    use super::*;

    fn authorizes(token: &AdminToken, header: &str) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_str(header).unwrap());
        token.authorizes(&headers)
    }

    #[test]
    fn admin_token_is_required_exactly() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin-token");
        let token = AdminToken::create(path.clone()).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let text = fs::read_to_string(&path).unwrap();
        let text = text.trim_end();
        assert!(authorizes(&token, &format!("Bearer {text}")));
        assert!(!token.authorizes(&HeaderMap::new()));
        let other = "0".repeat(TOKEN_DIGITS);
        for wrong in [
            text.to_owned(),
            format!("Basic {text}"),
            format!("Bearer {other}"),
            format!("Bearer {}", &text[1..]),
            format!("Bearer {text}0"),
            "Bearer ".to_owned(),
        ] {
            assert!(!authorizes(&token, &wrong), "{wrong}");
        }
    }

    #[test]
    fn empty_or_missing_admin_token_file_authorizes_nobody() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin-token");
        let token = AdminToken::create(path.clone()).unwrap();
        fs::write(&path, "\n").unwrap();
        assert!(!authorizes(&token, "Bearer "));
        fs::remove_file(&path).unwrap();
        assert!(!authorizes(&token, "Bearer "));
    }

    #[test]
    fn nodes_with_one_home_directory_accept_the_same_token() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admin-token");
        let first = AdminToken::create(path.clone()).unwrap();
        let old = fs::read_to_string(&path).unwrap();
        let second = AdminToken::create(path.clone()).unwrap();
        let new = fs::read_to_string(&path).unwrap();
        for token in [first, second] {
            assert!(authorizes(&token, &format!("Bearer {}", new.trim_end())));
            assert!(!authorizes(&token, &format!("Bearer {}", old.trim_end())));
        }
    }
}
