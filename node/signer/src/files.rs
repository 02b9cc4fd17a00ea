//! Reads keys, passwords and tokens, for the signer and the node.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use pyralog_keys::{Keystore, KeystoreError, Password, PasswordError, UnlockError};
use pyralog_primitives::SecretKey;
use zeroize::Zeroizing;

use crate::Token;

/// Maximum size of a file with a password or a token.
const SECRET_BYTES_MAX: usize = 4096;

/// Reason why a file was not used. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// The file exceeds its size limit.
    #[error("{} exceeds the size limit of {bytes_max} bytes; check the path", path.display())]
    TooLarge {
        /// Path of the file.
        path: PathBuf,
        /// Size limit.
        bytes_max: usize,
    },
    /// The file is not valid UTF-8.
    #[error("{} is not valid UTF-8 text; check the path", .0.display())]
    InvalidUtf8(PathBuf),
    /// The password file is invalid.
    #[error("{}: {}", .0.display(), .1)]
    Password(PathBuf, PasswordError),
    /// The key file is invalid.
    #[error("{}: {}", .0.display(), .1)]
    Keystore(PathBuf, KeystoreError),
    /// The key cannot be decrypted.
    #[error("{}: {}", .0.display(), .1)]
    Unlock(PathBuf, UnlockError),
    /// The token could be guessed.
    #[error(
        "the first line of {} has fewer than {} characters; create a token with \
         `head -c 32 /dev/urandom | base64`",
        .0.display(), Token::BYTES_MIN
    )]
    ShortToken(PathBuf),
}

impl FileError {
    /// Reports whether a file is unreadable or corrupt, as opposed to a wrong password or token.
    pub const fn is_io(&self) -> bool {
        !matches!(
            self,
            Self::Password(..) | Self::Unlock(..) | Self::ShortToken(_)
        )
    }
}

/// Reads a text file of limited size.
pub fn read_text(path: &Path, bytes_max: usize) -> Result<String, FileError> {
    // A secret fits without a reallocation, which would leave a copy in memory.
    let mut bytes = Vec::with_capacity(SECRET_BYTES_MAX + 1);
    let read =
        File::open(path).and_then(|file| file.take(bytes_max as u64 + 1).read_to_end(&mut bytes));
    let path = path.to_owned();
    match read {
        Err(source) => Err(FileError::Io { path, source }),
        Ok(count) if count > bytes_max => Err(FileError::TooLarge { path, bytes_max }),
        Ok(_) => String::from_utf8(bytes).map_err(|_| FileError::InvalidUtf8(path)),
    }
}

/// Decrypts a key of a home directory with the first line of a password file.
pub fn unlock_key(home: &Path, name: &str, password_file: &Path) -> Result<SecretKey, FileError> {
    let password = Password::new(read_first_line(password_file)?.as_str());
    let password =
        password.map_err(|error| FileError::Password(password_file.to_owned(), error))?;
    let path = home.join("keys").join(format!("{name}.json"));
    let keystore = Keystore::from_json(read_text(&path, Keystore::FILE_BYTES_MAX)?.as_bytes());
    let keystore = keystore.map_err(|error| FileError::Keystore(path.clone(), error))?;
    keystore
        .decrypt(&password)
        .map_err(|error| FileError::Unlock(path, error))
}

/// Reads a token from the first line of a file.
pub fn read_token(path: &Path) -> Result<Token, FileError> {
    Token::new(read_first_line(path)?.trim()).ok_or_else(|| FileError::ShortToken(path.to_owned()))
}

/// Reads the first line of a file with a secret.
pub fn read_first_line(path: &Path) -> Result<Zeroizing<String>, FileError> {
    let text = Zeroizing::new(read_text(path, SECRET_BYTES_MAX)?);
    Ok(Zeroizing::new(
        text.lines().next().unwrap_or_default().to_owned(),
    ))
}
