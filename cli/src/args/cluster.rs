//! `pyralog cluster …`

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use pyralog_members::MemberAddresses;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create the directories for the members of a cluster
    #[command(after_help = "\
A cluster replicates a database, or the signing state of a validator, on several
machines. With three members, any one may fail. Copy each directory to its
machine, and start `pyralog-node --role pyramid` with it. Clients can connect to any
member.

Each directory contains the secret key of its member.

Examples:
  pyralog cluster create ./cluster \\
    --member 10.0.0.1:5432,10.0.0.1:9092 \\
    --member 10.0.0.2:5432,10.0.0.2:9092 \\
    --member 10.0.0.3:5432,10.0.0.3:9092
  pyralog-node --role pyramid --data-dir ./cluster/member-1")]
    Create(CreateCluster),
    /// Show the members of a running cluster
    #[command(after_help = "\
Needs the directory of a member, for its key; the member may be down. Exits with 1
if the cluster has no leader.

Examples:
  pyralog cluster status ./cluster/member-1")]
    Status(ClusterDir),
    /// Add a member to a running cluster
    #[command(after_help = "\
Creates the directory of the new member. Move it to its machine, and start it like
the others. The member copies all data, and then gets a vote. A member of a database
can also join by itself: see `pyralog cluster token`.

To replace a machine that is lost, remove its member first, then add a new one.

Examples:
  pyralog cluster add ./cluster/member-1 ./member-4 \\
    --member 10.0.0.4:5432,10.0.0.4:9092")]
    Add(AddMember),
    /// Remove a member from a running cluster
    #[command(after_help = "\
Removes the member permanently, even if it is down. Fails if the remaining members
would have no quorum.

Examples:
  pyralog cluster remove ./cluster/member-1 3")]
    Remove(RemoveMember),
    /// Stop a member for maintenance, after its open transactions
    #[command(after_help = "\
The member refuses new clients, ends each session once it is idle or after five
seconds, transfers the leadership, and exits with 0. Fails if the cluster would
lose its quorum, so it is safe to drain and restart one member after the other.

Examples:
  pyralog cluster drain ./cluster/member-1 3")]
    Drain(DrainMember),
    /// Create a join token for new members
    #[command(after_help = "\
Prints the token. It is reusable, and expires after one hour or once eight newer
tokens exist. Keep it secret: a Pyramid member gets all data, and can change the
cluster.

Examples:
  (umask 077; pyralog cluster token ./cluster/member-1 pyramid > pyramid.token)
  pyralog-node --role pyramid --data-dir ./data --join 10.0.0.1:9092 --token-file pyramid.token \\
    --member 10.0.0.2:5432,10.0.0.2:9092")]
    Token(CreateToken),
    /// Revoke all join tokens
    #[command(after_help = "\
Members that have already joined remain; remove them with `pyralog cluster
remove`.

Examples:
  pyralog cluster revoke-tokens ./cluster/member-1")]
    RevokeTokens(ClusterDir),
    /// Get unique 64-bit ids from Obelisk members
    #[command(after_help = "\
Prints one id on each line. If a member fails, another one issues the ids.

Examples:
  pyralog cluster ids 10.0.0.1:7070 10.0.0.2:7070 --count 3")]
    Ids(IssueIds),
}

#[derive(Debug, Args)]
pub(crate) struct CreateToken {
    /// Directory of any Pyramid member
    pub(crate) dir: PathBuf,
    /// Role of the machines that join
    #[arg(value_enum)]
    pub(crate) role: Role,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Role {
    /// Database replica that executes SQL
    Pyramid,
    /// Worker of the ID service
    Obelisk,
}

#[derive(Debug, Args)]
pub(crate) struct IssueIds {
    /// Addresses of Obelisk members
    #[arg(value_name = "HOST:PORT", required = true)]
    pub(crate) addresses: Vec<String>,
    /// Number of ids
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) count: u32,
}

#[derive(Debug, Args)]
pub(crate) struct ClusterDir {
    /// Directory of any member
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct AddMember {
    /// Directory of any member
    pub(crate) dir: PathBuf,
    /// New directory for the new member
    pub(crate) new_dir: PathBuf,
    /// Its address for clients, and that for other members
    #[arg(long, value_name = "HOST:PORT,HOST:PORT")]
    pub(crate) member: MemberAddresses,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveMember {
    /// Directory of any member
    pub(crate) dir: PathBuf,
    /// Number of the member to remove, as `pyralog cluster status` shows it
    pub(crate) number: u16,
}

#[derive(Debug, Args)]
pub(crate) struct DrainMember {
    /// Directory of any member
    pub(crate) dir: PathBuf,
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
