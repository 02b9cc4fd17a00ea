//! Locations of archives.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};

/// Maximum length of a location. Too low: deep folders cannot be used. Too high: the keys of objects
/// exceed the 1,024 bytes of S3.
const LOCATION_BYTES_MAX: usize = 512;
const S3_SCHEME: &str = "s3://";

/// Absolute path of a folder, or `s3://bucket/prefix`. It contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Location(String);

/// Error of parsing a [`Location`]. It omits the text, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the location of an archive must be an absolute path on the server or s3://bucket/prefix, \
     with at most {LOCATION_BYTES_MAX} bytes and without credentials"
)]
pub struct InvalidLocation;

/// Storage that a location names.
pub(crate) enum Target<'a> {
    Folder(&'a Path),
    Bucket { bucket: &'a str, prefix: &'a str },
}

impl Location {
    /// Returns the path if the location is a folder.
    pub fn folder(&self) -> Option<&Path> {
        match self.target() {
            Target::Folder(root) => Some(root),
            Target::Bucket { .. } => None,
        }
    }

    pub(crate) fn target(&self) -> Target<'_> {
        match self.0.strip_prefix(S3_SCHEME) {
            Some(rest) => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                Target::Bucket { bucket, prefix }
            }
            None => Target::Folder(Path::new(&self.0)),
        }
    }
}

impl FromStr for Location {
    type Err = InvalidLocation;

    fn from_str(text: &str) -> Result<Self, InvalidLocation> {
        let text = text.trim_end_matches('/');
        let is_segment = |segment: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.=".contains(c);
            !matches!(segment, "" | "." | "..") && segment.chars().all(is_allowed)
        };
        let is_valid = match text.strip_prefix(S3_SCHEME) {
            Some(rest) => rest.split('/').all(is_segment),
            None => Path::new(text).is_absolute(),
        };
        let is_valid = is_valid && text.len() <= LOCATION_BYTES_MAX;
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or(InvalidLocation)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
