//! Options of the roles: flags, and the sections `[pyramid]` and `[obelisk]` of a configuration file.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use pyralog_config::CONFIG_BYTES_MAX;
use pyralog_primitives::Address;
use serde::Deserialize;

use super::RoleError;
use crate::error::NodeError;
use crate::home::read_text;

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PyramidArgs {
    /// Directory of the member
    #[arg(value_name = "DIR", required_unless_present = "config")]
    pub(super) data_dir: Option<PathBuf>,
    /// Read options from the section `[pyramid]` of a TOML file; flags take precedence
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    config: Option<PathBuf>,
    /// At the first start, join the cluster of the member with this peer address
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) join: Option<String>,
    /// File with a token from `pyralog cluster token`
    #[arg(long, value_name = "FILE")]
    pub(super) token_file: Option<PathBuf>,
    /// Advertise this client address and peer address when joining
    #[arg(long, value_name = "HOST:PORT,HOST:PORT")]
    pub(super) member: Option<String>,
    /// Listen address for clients [default: the client address of the member]
    #[arg(long, value_name = "IP:PORT")]
    pub(super) listen: Option<SocketAddr>,
    /// Listen address for other members [default: the peer address of the member]
    #[arg(long, value_name = "IP:PORT")]
    pub(super) peer_listen: Option<SocketAddr>,
    /// Authentication of clients [default: trust]
    #[arg(long, value_enum, value_name = "METHOD")]
    pub(super) auth: Option<AuthMethod>,
    /// Set the password of the user postgres to the first line of a file
    #[arg(long, value_name = "FILE")]
    pub(super) password_file: Option<PathBuf>,
    /// Certificate chain for TLS, as PEM
    #[arg(long, value_name = "FILE")]
    pub(super) tls_cert: Option<PathBuf>,
    /// Key of the certificate, as PEM
    #[arg(long, value_name = "FILE")]
    pub(super) tls_key: Option<PathBuf>,
    /// Accept clients on other machines without encryption
    #[arg(long)]
    pub(super) no_tls: bool,
    /// RPC URL of a node of the network that --genesis or --dev selects
    #[arg(long, value_name = "URL")]
    pub(super) node: Option<String>,
    /// Address that owns the journal of the database [default: that of DIR/keeper.key]
    #[arg(long, value_name = "ADDRESS")]
    pub(super) journal_owner: Option<Address>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
pub(super) enum AuthMethod {
    /// Clients need no password
    #[serde(rename = "trust")]
    Trust,
    /// Clients need the password of their role
    #[value(name = "scram-sha-256")]
    #[serde(rename = "scram-sha-256")]
    ScramSha256,
}

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ObeliskArgs {
    /// Directory of the member
    #[arg(value_name = "DIR", required_unless_present = "config")]
    pub(super) data_dir: Option<PathBuf>,
    /// Read options from the section `[obelisk]` of a TOML file; flags take precedence
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    config: Option<PathBuf>,
    /// At the first start, join the cluster of the Pyramid member with this peer address
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) join: Option<String>,
    /// File with a token from `pyralog cluster token`
    #[arg(long, value_name = "FILE")]
    pub(super) token_file: Option<PathBuf>,
    /// Advertise this client address when joining [default: the listen address]
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) member: Option<String>,
    /// Listen address for clients [default: 127.0.0.1:7070]
    #[arg(long, value_name = "IP:PORT")]
    pub(super) listen: Option<SocketAddr>,
    /// Trust the system clock even if it is more than 30 days ahead of the last issued id
    #[arg(long)]
    #[serde(skip)]
    pub(super) accept_clock: bool,
}

/// Configuration file. Both roles of a machine can share one.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ConfigFile {
    pyramid: PyramidArgs,
    obelisk: ObeliskArgs,
}

impl ConfigFile {
    /// Reads a file. Paths in it are relative to its directory.
    fn read(path: Option<&Path>) -> Result<Self, NodeError> {
        let Some(path) = path else {
            return Ok(Self::default());
        };
        let parsed = toml::from_str(&read_text(path, CONFIG_BYTES_MAX)?);
        let mut file: Self = parsed.map_err(|source| RoleError::Config {
            path: path.to_owned(),
            source: Box::new(source),
        })?;
        let Self { pyramid, obelisk } = &mut file;
        let paths = [
            &mut pyramid.data_dir,
            &mut pyramid.token_file,
            &mut pyramid.password_file,
            &mut pyramid.tls_cert,
            &mut pyramid.tls_key,
            &mut obelisk.data_dir,
            &mut obelisk.token_file,
        ];
        for own in paths.into_iter().flatten() {
            *own = path.parent().unwrap_or(path).join(&*own);
        }
        Ok(file)
    }
}

impl PyramidArgs {
    /// Adds the options of the configuration file.
    pub(super) fn with_config(self) -> Result<Self, NodeError> {
        let file = ConfigFile::read(self.config.as_deref())?.pyramid;
        Ok(Self {
            data_dir: self.data_dir.or(file.data_dir),
            config: None,
            join: self.join.or(file.join),
            token_file: self.token_file.or(file.token_file),
            member: self.member.or(file.member),
            listen: self.listen.or(file.listen),
            peer_listen: self.peer_listen.or(file.peer_listen),
            auth: self.auth.or(file.auth),
            password_file: self.password_file.or(file.password_file),
            tls_cert: self.tls_cert.or(file.tls_cert),
            tls_key: self.tls_key.or(file.tls_key),
            no_tls: self.no_tls || file.no_tls,
            node: self.node.or(file.node),
            journal_owner: self.journal_owner.or(file.journal_owner),
        })
    }
}

impl ObeliskArgs {
    /// Adds the options of the configuration file.
    pub(super) fn with_config(self) -> Result<Self, NodeError> {
        let file = ConfigFile::read(self.config.as_deref())?.obelisk;
        Ok(Self {
            data_dir: self.data_dir.or(file.data_dir),
            config: None,
            join: self.join.or(file.join),
            token_file: self.token_file.or(file.token_file),
            member: self.member.or(file.member),
            listen: self.listen.or(file.listen),
            accept_clock: self.accept_clock,
        })
    }
}
