//! `pyralog db …`

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use pyralog_primitives::Address;

#[derive(Debug, Subcommand)]
#[allow(clippy::doc_markdown, reason = "clap prints the comments as they are")]
pub(crate) enum DbCommand {
    /// Serve a database to clients of PostgreSQL
    #[command(after_help = "\
Creates the database if the directory does not exist. Stops on Ctrl-C;
committed transactions are durable.

By default, the server trusts its clients, and only this machine can reach it.
For other machines it needs passwords and a certificate.

Examples:
  pyralog db serve ./data
  psql -h 127.0.0.1 -p 25432 -U postgres pyralog

  pyralog db serve ./data --listen 0.0.0.0:25432 --auth scram-sha-256 \
    --password-file postgres.password --tls-cert server.crt --tls-key server.key
  psql 'host=db.example.org port=25432 user=postgres dbname=pyralog sslmode=require'

With a directory from `pyralog cluster create` or `add`, the server is a member
of that cluster.

With --genesis, rows can be proved: the server anchors the database on that
network, through the node that --node selects.

  pyralog --node https://rpc.example.org db serve ./data --genesis net.toml")]
    Serve(ServeDatabase),
    /// Show the partitions of a database
    Status(DatabaseDir),
    /// Check files and rows for corruption; `audit` also compares them with the chain
    #[command(after_help = "\
Reads all data, recomputes the record of each row, and compares it with the
record log. Reports the first row that does not match.")]
    Verify(DatabaseDir),
    /// Copy a database to a new directory, and verify the copy
    #[command(after_help = "\
On the same file system the copy shares its files with the original, and takes
little time and space. Such a copy does not survive a disk failure: copy it to
another disk.

Examples:
  pyralog db backup /var/lib/pyralog/db /var/lib/pyralog/backup-1")]
    Backup(CopyDatabase),
    /// Restore a backup to a new directory, and verify it
    #[command(after_help = "\
Transactions that were committed after the backup are lost.

Examples:
  pyralog db restore /var/lib/pyralog/backup-1 /var/lib/pyralog/db")]
    Restore(CopyDatabase),
    /// Accept the clock after a long pause
    #[command(after_help = "\
If the last transaction was more than 30 days ago, the clock may be wrong, and
the database refuses to write. Check the clock, then run this command while no
server has the database open.")]
    AcceptClock(DatabaseDir),
}

#[derive(Debug, Args)]
pub(crate) struct ServeDatabase {
    /// Directory of the database, or of a member of a cluster
    pub(crate) dir: PathBuf,
    /// Address for clients [default: 127.0.0.1:25432; for the member of a cluster, its own]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// Listen address for other members of the cluster [default: the address in its settings]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) peer_listen: Option<SocketAddr>,
    /// Authentication of clients
    #[arg(long, value_enum, value_name = "METHOD", default_value_t)]
    pub(crate) auth: AuthMethod,
    /// Set the password of the user postgres to the first line of a file
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Certificate chain for TLS, as PEM
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Key of the certificate, as PEM
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Accept other machines without encryption
    #[arg(long, conflicts_with = "tls_cert")]
    pub(crate) no_tls: bool,
    /// Anchor the database on the network with this genesis document
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: Option<PathBuf>,
    /// Address that owns the journal of the database [default: that of DIR/keeper.key]
    #[arg(long, value_name = "ADDRESS", requires = "genesis")]
    pub(crate) journal_owner: Option<Address>,
}

/// Authentication of clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum AuthMethod {
    /// Clients need no password
    #[default]
    Trust,
    /// Clients need the password of their role
    #[value(name = "scram-sha-256")]
    ScramSha256,
}

#[derive(Debug, Args)]
pub(crate) struct DatabaseDir {
    /// Directory of the database
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CopyDatabase {
    /// Directory to copy
    pub(crate) from: PathBuf,
    /// New directory
    pub(crate) to: PathBuf,
}
