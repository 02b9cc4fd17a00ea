//! Genesis documents that are given as a URL.
//!
//! Invariant: the node downloads a URL once. So its server can neither stop a restart nor move the node to another network.

use std::path::{Path, PathBuf};

use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis};
use pyralog_primitives::GenesisHash;
use pyralog_primitives::text::encode_hex;
use pyralog_sdk::http;

use crate::args::Args;
use crate::error::NodeError;
use crate::home::{Home, write_text};

/// Returns the file with the genesis document. Downloads it first if the argument is a new URL.
pub(super) fn to_file(argument: &Path, args: &Args) -> Result<PathBuf, NodeError> {
    let Some(url) = argument
        .to_str()
        .filter(|text| text.starts_with("https://") || text.starts_with("http://"))
    else {
        return Ok(argument.to_owned());
    };
    let dir = Home::of(args, None)?.directory.join("downloads");
    let path = dir.join(format!(
        "{}.toml",
        encode_hex(&blake3::hash(url.as_bytes()).as_bytes()[..16])
    ));
    if !path.exists() {
        let document = download(url).map_err(|cause| NodeError::GenesisUrl {
            url: url.to_owned(),
            cause,
        })?;
        std::fs::create_dir_all(&dir).map_err(NodeError::io("create", &dir))?;
        write_text(&path, &document)?;
    }
    Ok(path)
}

fn download(url: &str) -> Result<String, String> {
    let (url, expected) = match url.split_once('#') {
        Some((url, hash)) => (
            url,
            Some(
                hash.parse::<GenesisHash>()
                    .map_err(|_| "the text after # is not a genesis hash")?,
            ),
        ),
        None if url.starts_with("http://") => return Err(
            "anyone on the path could replace it; use https, or append #HASH with its genesis hash"
                .to_owned(),
        ),
        None => (url, None),
    };
    let document =
        String::from_utf8(http::get(url, GENESIS_BYTES_MAX)?).map_err(|_| "it is not text")?;
    let found = Genesis::parse(&document)
        .map_err(|mistakes| format!("it is not a valid genesis document:\n{mistakes}"))?
        .hash();
    match expected {
        Some(expected) if expected != found => {
            Err(format!("its genesis hash is {found}; check the URL"))
        }
        _ => Ok(document),
    }
}
