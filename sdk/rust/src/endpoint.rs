//! Selects the node that commands connect to.
//!
//! The URL comes from `--node`, else from `PYRALOG_NODE`, else from the file
//! `HOME/endpoint`, which a running node writes, else it is the default port on this
//! machine.
//!
//! A node serves RPC requests over HTTP and subscriptions over WebSocket on one port. So
//! `http://…` and `ws://…` select the same node, and either can be given.

use std::env;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use crate::error::Error;
use crate::error::read_file;

/// Environment variable with the URL of a node.
pub const NODE_VARIABLE: &str = "PYRALOG_NODE";

/// File to which a running node writes its URL.
pub const ENDPOINT_FILE: &str = "endpoint";

/// Maximum size of that file, which has one line. A larger file is not an endpoint file.
const FILE_BYTES_MAX: usize = 4096;

/// Default listen address of a node.
const DEFAULT_ADDRESS: &str = "127.0.0.1:26657";

/// The URL of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeUrl {
    secure: bool,
    /// Host, port and path.
    rest: String,
}

impl NodeUrl {
    /// Returns the URL for RPC requests.
    pub fn http(&self) -> String {
        self.with_scheme("http", &self.rest)
    }

    /// Returns the URL for subscriptions.
    pub fn web_socket(&self) -> String {
        self.with_scheme("ws", &self.rest)
    }

    fn with_scheme(&self, scheme: &str, rest: &str) -> String {
        let secure = if self.secure { "s" } else { "" };
        format!("{scheme}{secure}://{rest}")
    }

    fn default_node() -> Self {
        Self {
            secure: false,
            rest: DEFAULT_ADDRESS.to_owned(),
        }
    }
}

impl fmt::Display for NodeUrl {
    /// Omits the user name and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host_ends = self.rest.find('/').unwrap_or(self.rest.len());
        let host_begins = self.rest[..host_ends].rfind('@').map_or(0, |at| at + 1);
        f.write_str(&self.with_scheme("http", &self.rest[host_begins..]))
    }
}

/// Error of parsing a node URL. It does not repeat the text, which may contain a
/// password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum NodeUrlError {
    #[error("expected an http://, https://, ws:// or wss:// URL, such as http://127.0.0.1:26657")]
    Scheme,
    #[error("the URL has no host; expected a URL such as http://127.0.0.1:26657")]
    Host,
}

impl FromStr for NodeUrl {
    type Err = NodeUrlError;

    fn from_str(text: &str) -> Result<Self, NodeUrlError> {
        let (scheme, rest) = text.split_once("://").ok_or(NodeUrlError::Scheme)?;
        let secure = match scheme {
            "http" | "ws" => false,
            "https" | "wss" => true,
            _ => return Err(NodeUrlError::Scheme),
        };
        let host = rest.split('/').next().unwrap_or("");
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err(NodeUrlError::Host);
        }
        let rest = rest.to_owned();
        Ok(Self { secure, rest })
    }
}

/// Source of a node URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UrlSource {
    /// The `--node` flag of this command.
    Flag,
    /// The variable [`NODE_VARIABLE`].
    Variable,
    /// This file, which a node has written.
    File(PathBuf),
    /// The default address.
    Default,
}

impl fmt::Display for UrlSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag => f.write_str("--node"),
            Self::Variable => f.write_str(NODE_VARIABLE),
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Default => f.write_str("the default"),
        }
    }
}

/// The selected node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEndpoint {
    /// URL of the node.
    pub url: NodeUrl,
    /// Source of the URL, for error messages.
    pub origin: UrlSource,
}

impl NodeEndpoint {
    /// Selects the node. `home` is the user's directory, if it exists.
    pub fn select(flag: Option<&NodeUrl>, home: Option<&Path>) -> Result<Self, Error> {
        Self::select_from(flag, env::var_os(NODE_VARIABLE), home)
    }

    fn select_from(
        flag: Option<&NodeUrl>,
        variable: Option<OsString>,
        home: Option<&Path>,
    ) -> Result<Self, Error> {
        if let Some(url) = flag {
            return Ok(Self {
                url: url.clone(),
                origin: UrlSource::Flag,
            });
        }
        if let Some(value) = variable.filter(|value| !value.is_empty()) {
            return Self::parse(&value.to_string_lossy(), UrlSource::Variable);
        }
        match home
            .map(|home| home.join(ENDPOINT_FILE))
            .filter(|file| file.exists())
        {
            Some(file) => {
                let bytes = read_file(&file, FILE_BYTES_MAX)?;
                Self::parse(&String::from_utf8_lossy(&bytes), UrlSource::File(file))
            }
            None => Ok(Self {
                url: NodeUrl::default_node(),
                origin: UrlSource::Default,
            }),
        }
    }

    fn parse(text: &str, origin: UrlSource) -> Result<Self, Error> {
        match text.trim().parse() {
            Ok(url) => Ok(Self { url, origin }),
            Err(problem) => Err(Error::InvalidNodeUrl { origin, problem }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn url(text: &str) -> NodeUrl {
        text.parse().unwrap()
    }

    #[test]
    fn http_and_websocket_urls_are_equivalent() {
        for text in ["http://a:1/rpc", "ws://a:1/rpc"] {
            assert_eq!(url(text).http(), "http://a:1/rpc");
            assert_eq!(url(text).web_socket(), "ws://a:1/rpc");
        }
        for text in ["https://a", "wss://a"] {
            assert_eq!(url(text).http(), "https://a");
            assert_eq!(url(text).web_socket(), "wss://a");
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        for text in [
            "",
            "127.0.0.1:26657",
            "localhost",
            "ftp://a",
            "HTTP://a",
            "://a",
        ] {
            assert_eq!(text.parse::<NodeUrl>(), Err(NodeUrlError::Scheme), "{text}");
        }
        for text in ["http://", "ws:///path", "http://a b"] {
            assert_eq!(text.parse::<NodeUrl>(), Err(NodeUrlError::Host), "{text}");
        }
    }

    #[test]
    fn password_in_url_is_used_but_not_shown() {
        let url = url("https://me:secret@host:1/a@b");
        assert_eq!(url.to_string(), "https://host:1/a@b");
        assert_eq!(url.http(), "https://me:secret@host:1/a@b");
    }

    #[test]
    fn most_specific_source_wins() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(ENDPOINT_FILE);
        fs::write(&file, "http://file:1\n").unwrap();
        let flag = url("http://flag:1");
        let variable = || Some(OsString::from("ws://variable:1"));
        let chosen = |flag: Option<&NodeUrl>, variable, home| {
            let endpoint = NodeEndpoint::select_from(flag, variable, home).unwrap();
            (endpoint.url.to_string(), endpoint.origin)
        };
        let home = Some(home.path());
        let shown = |text: &str, origin| (text.to_owned(), origin);
        assert_eq!(
            chosen(Some(&flag), variable(), home),
            shown("http://flag:1", UrlSource::Flag)
        );
        assert_eq!(
            chosen(None, variable(), home),
            shown("http://variable:1", UrlSource::Variable)
        );
        assert_eq!(
            chosen(None, Some(OsString::new()), home),
            shown("http://file:1", UrlSource::File(file.clone()))
        );
        fs::remove_file(&file).unwrap();
        let default = shown("http://127.0.0.1:26657", UrlSource::Default);
        assert_eq!(chosen(None, None, home), default);
        assert_eq!(chosen(None, None, None), default);
    }

    #[test]
    fn invalid_url_is_reported_with_its_source() {
        let problem = NodeEndpoint::select_from(None, Some("localhost".into()), None).unwrap_err();
        let text = problem.to_string();
        assert!(
            text.starts_with("invalid node URL in PYRALOG_NODE: "),
            "{text}"
        );
    }
}
