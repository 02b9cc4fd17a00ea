//! Entry point of `pyralog-signer`.

use std::convert::Infallible;
use std::io::{self, IsTerminal as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

use clap::Parser;
use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis, GenesisErrors};
use pyralog_primitives::PublicKey;
use pyralog_safety::guard::GuardError;
use pyralog_signer::{FileError, OpenError, Server, read_text, read_token, unlock_key};

/// Sign the votes of a validator, so that its node needs no key
#[derive(Parser)]
#[command(
    name = "pyralog-signer",
    version,
    arg_required_else_help = true,
    after_help = "\
Example:
  pyralog-signer --genesis net.toml --validator-key alice \\
    --password-file alice.password --token-file signer.token
  pyralog-node --genesis net.toml --signer 127.0.0.1:26659 \\
    --signer-token-file signer.token

Each signature is durable before it is sent, so any signal may stop the signer.

Exit codes: 1 runtime error, 2 invalid usage, 73 signing guard in use by another
process, 74 I/O error or corrupt files, 78 invalid genesis document."
)]
struct Args {
    /// Sign for the network of this genesis document
    #[arg(long, value_name = "FILE")]
    genesis: PathBuf,
    /// Sign with this key from HOME/keys
    #[arg(long, value_name = "NAME")]
    validator_key: String,
    /// Read the password of the key from the first line of FILE
    #[arg(long, value_name = "FILE")]
    password_file: PathBuf,
    /// Accept only nodes that have the token in the first line of FILE
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// Let only the node with this key identify as the validator to peers; the node prints it after `peer`
    #[arg(long, value_name = "KEY", value_parser = parse_node_key)]
    node_key: Option<PublicKey>,
    /// Listen for the node on this address
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:26659")]
    listen: SocketAddr,
    #[arg(
        long,
        value_name = "DIR",
        help = "Directory of keys and signing guards [default: $PYRALOG_HOME, else pyralog in $XDG_DATA_HOME or \
                ~/.local/share]"
    )]
    home: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum SignerError {
    #[error("no data directory: neither HOME nor XDG_DATA_HOME is set; use --home DIR")]
    NoHome,
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{} is not a valid genesis document:\n{}", .0.display(), .1)]
    Genesis(PathBuf, GenesisErrors),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("cannot listen on {0}: {1}; choose another address with --listen")]
    Listen(SocketAddr, io::Error),
    #[error("cannot write the signing guard: {0}")]
    Guard(GuardError),
}

impl SignerError {
    const fn exit_code(&self) -> u8 {
        match self {
            Self::File(error) if !error.is_io() => 1,
            Self::Listen(..) => 1,
            Self::NoHome => 2,
            Self::Open(OpenError::File(pyralog_signer::disk::OpenError::InUse { .. })) => 73,
            Self::File(_) | Self::Open(_) | Self::Guard(_) => 74,
            Self::Genesis(..) => 78,
        }
    }
}

/// Parses `KEY`, or the `KEY@HOST:PORT` that a node prints.
fn parse_node_key(text: &str) -> Result<PublicKey, <PublicKey as FromStr>::Err> {
    text.split_once('@').map_or(text, |(key, _)| key).parse()
}

fn main() -> ExitCode {
    let args = Args::parse();
    let has_colour = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let log = tracing_subscriber::fmt().with_writer(io::stderr);
    log.with_target(false).with_ansi(has_colour).init();
    let Err(error) = run(&args);
    // There is no other way to report a failed write.
    let _ = writeln!(io::stderr().lock(), "error: {error}");
    error.exit_code().into()
}

fn run(args: &Args) -> Result<Infallible, SignerError> {
    let home = pyralog_config::home_directory(args.home.as_ref(), std::env::var_os);
    let home = home.ok_or(SignerError::NoHome)?;
    let genesis = Genesis::parse(&read_text(&args.genesis, GENESIS_BYTES_MAX)?);
    let genesis = genesis.map_err(|errors| SignerError::Genesis(args.genesis.clone(), errors))?;
    for path in [&args.token_file, &args.password_file] {
        if path
            .metadata()
            .is_ok_and(|file| file.permissions().mode() & 0o077 != 0)
        {
            tracing::warn!(
                "{} has group or world access; restrict it with chmod 600",
                path.display()
            );
        }
    }
    let token = read_token(&args.token_file)?;
    let key = unlock_key(&home, &args.validator_key, &args.password_file)?;
    let validator = key.public_key().address();
    let mut server = Server::open(&home, genesis.hash(), key)?;
    if let Some(node) = args.node_key {
        server.restrict_node_key(node);
    }
    let failed = |error| SignerError::Listen(args.listen, error);
    let listener = TcpListener::bind(args.listen).map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    tracing::info!(chain = %genesis.chain_id(), %validator, %address, "listening");
    Err(SignerError::Guard(server.serve(listener, token)))
}
