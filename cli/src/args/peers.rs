//! `pyralog node peers …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_primitives::PublicKey;

#[derive(Debug, Subcommand)]
pub(crate) enum PeersCommand {
    /// Show connected and banned peers
    List,
    /// Ban a peer for some hours
    #[command(after_help = "\
Needs the admin token, which the node writes to its home directory at each
start.

Examples:
  pyralog node peers ban 5f0c… --hours 48 --reason \"sends invalid blocks\"")]
    Ban(BanPeer),
    /// Lift a ban
    Unban(UnbanPeer),
    /// Add a peer to dial
    #[command(after_help = "\
Needs the admin token, which the node writes to its home directory at each
start. A node prints its address at startup, after `peer`.

Examples:
  pyralog node peers add 5f0c…@203.0.113.7:26656")]
    Add(AddPeer),
}

/// Source of the admin token.
#[derive(Debug, Args)]
pub(crate) struct AdminTokenSource {
    /// Read the admin token of the node from FILE [default: admin-token in the
    /// home directory]
    #[arg(long, value_name = "FILE")]
    pub(crate) admin_token_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct BanPeer {
    /// Public key of the peer, as shown by `pyralog node peers list`
    pub(crate) peer: PublicKey,
    /// Duration of the ban in hours
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u64).range(1..=8_760))]
    pub(crate) hours: u64,
    /// Reason, shown by `pyralog node peers list`
    #[arg(long, default_value = "banned by the operator")]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) token: AdminTokenSource,
}

#[derive(Debug, Args)]
pub(crate) struct UnbanPeer {
    /// Public key of the peer
    pub(crate) peer: PublicKey,
    #[command(flatten)]
    pub(crate) token: AdminTokenSource,
}

#[derive(Debug, Args)]
pub(crate) struct AddPeer {
    /// Address of the peer: KEY@HOST:PORT
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) token: AdminTokenSource,
}
