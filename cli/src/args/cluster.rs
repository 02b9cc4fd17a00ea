//! `pyralog cluster …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_members::MemberAddresses;
use pyralog_primitives::Height;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create the directories for the members of a cluster
    #[command(after_help = "\
A cluster replicates a database, a chain and the state of its validator on several
machines. With three members, any one may fail. Copy each directory to its
machine, and start `pyralog-node --data-dir DIR` with it. Clients can connect to any
member.

Each directory contains the secret key of its member.

Examples:
  pyralog cluster create ./cluster \\
    --member 10.0.0.1:5432,10.0.0.1:26659 \\
    --member 10.0.0.2:5432,10.0.0.2:26659 \\
    --member 10.0.0.3:5432,10.0.0.3:26659
  pyralog-node --role pyramid --data-dir ./cluster/member-1")]
    Create(CreateCluster),
    /// Show the members of a running cluster
    #[command(after_help = "\
Uses the key in the directory of a member, which may be down. Exits with 1
if the cluster has no leader.

Examples:
  pyralog cluster status")]
    Status(ClusterDir),
    /// Remove a member from a running cluster
    #[command(after_help = "\
Removes the member permanently, even if it is down. Fails if the remaining members
would have no quorum.

Examples:
  pyralog cluster remove 3")]
    Remove(RemoveMember),
    /// Stop a member for maintenance, after its open transactions
    #[command(after_help = "\
The member refuses new clients, ends each session once it is idle or after five
seconds, transfers the leadership, and exits with 0. Fails if the cluster would
lose its quorum, so it is safe to drain and restart one member after the other.

Examples:
  pyralog cluster drain 3")]
    Drain(DrainMember),
    /// Create a token with which one machine joins; a single node becomes a cluster
    #[command(after_help = "\
Prints the token. It admits one machine, and expires after one hour or once eight
newer tokens exist. Keep it secret: a member gets all data, and can change the
cluster. A single node restarts once, as the first member.

Examples:
  pyralog cluster token
  pyralog-node --join pyralog-join-…        on the new machine")]
    Token(CreateToken),
    /// Revoke all join tokens
    #[command(after_help = "\
Members that have already joined remain; remove them with `pyralog cluster
remove`.

Examples:
  pyralog cluster revoke-tokens")]
    RevokeTokens(ClusterDir),
    /// Confirm after a recovery that the old members can never run again
    #[command(after_help = "\
Destroy or wipe their disks first: if two of them start, the validator double-signs.
The node that `pyralog-node data recover` has made signs again once a block is final
that is younger than this command.

A chain that cannot continue without this validator has no such block. Then compare
the heights of all its nodes, and pass the highest as --last-signed-height. If the old
members have voted above it, the validator can double-sign and be slashed.

Examples:
  pyralog cluster fence 2 3")]
    Fence(FenceMembers),
}

#[derive(Debug, Args)]
pub(crate) struct CreateToken {
    #[command(flatten)]
    pub(crate) dir: ClusterDir,
    /// Admit a member that only issues ids and votes on membership; it stores no data
    #[arg(long)]
    pub(crate) obelisk: bool,
    /// If the node is not a member yet: its address for other members [default: port 26659 of this machine]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterDir {
    /// Data directory of any member [default: that of the node that started last]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct FenceMembers {
    #[command(flatten)]
    pub(crate) dir: ClusterDir,
    /// Numbers of all old members
    #[arg(value_name = "NUMBER")]
    pub(crate) numbers: Vec<u16>,
    /// Vouch that they have signed nothing above this height that the survivor does not know
    #[arg(long, value_name = "HEIGHT")]
    pub(crate) last_signed_height: Option<Height>,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveMember {
    #[command(flatten)]
    pub(crate) dir: ClusterDir,
    /// Number of the member to remove, as `pyralog cluster status` shows it
    pub(crate) number: u16,
}

#[derive(Debug, Args)]
pub(crate) struct DrainMember {
    #[command(flatten)]
    pub(crate) dir: ClusterDir,
    /// Number of the member to stop, as `pyralog cluster status` shows it
    pub(crate) number: u16,
}

#[derive(Debug, Args)]
pub(crate) struct CreateCluster {
    /// New directory for the directories of the members
    pub(crate) dir: PathBuf,
    /// Address of a member for clients, and that for other members; repeat the option for each
    #[arg(long = "member", value_name = "HOST:PORT,HOST:PORT", required = true)]
    pub(crate) members: Vec<MemberAddresses>,
}
