//! Errors of all commands, each with a remedy.

use std::io;
use std::path::PathBuf;

use hyper::Uri;
use pyralog_api::Cursor;
use pyralog_genesis::{GenesisError, ParameterError, Problem};
use pyralog_keys::{KeystoreError, MnemonicError, OutOfMemory, PasswordError, UnlockError};
use pyralog_light::timestamp::CertificateFileError;
use pyralog_light::witness::{LogFull, Malformed, SubmissionError};
use pyralog_primitives::action::Name;
use pyralog_primitives::governance::Release;
use pyralog_primitives::{Address, Amount, BadSignature, GenesisHash, Hash, RulesVersion, WeakKey};
use pyralog_safety::guard::{ImportError, InterchangeError};
use pyralog_terminal::ConsoleError;

use crate::commands::auction::AuctionError;
use crate::commands::evidence::EvidenceFileError;
use crate::commands::monitor::MonitorError;
use crate::commands::range::RangeError;
use crate::commands::rollup::RollupError;
use crate::commands::shielded::ShieldedError;
use crate::commands::storage::StorageError;
use crate::commands::timelock::TimelockError;
use crate::proof_file_error::ProofFileError;
use pyralog_client::ServerUrlError;
use pyralog_sdk::RequestError;
use pyralog_sdk::proving_key::ProvingError;
use pyralog_sdk::sending::SendError;
use pyralog_sdk::verifying::LightClientError;

/// Error of a command. [`crate::exit`] maps each to an exit code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    // Command line and environment.
    #[error("no data directory: neither HOME nor XDG_DATA_HOME is set; pass --home DIR")]
    NoHome,
    #[error("no terminal to prompt for the password; pass --password-file FILE")]
    NoTerminal,
    #[error("this command prints the unencrypted secret key; add --yes to confirm")]
    NeedsConfirmation,
    #[error("--time: {0}")]
    InvalidTime(Problem),
    #[error("--membership: {}", Problem::WorkWithValidators)]
    MembershipWithWork,
    #[error(
        "a proof of a shared table shows the current row with all public columns; remove --columns, --version and --history"
    )]
    SharedProofOptions,
    #[error("only tables of shared databases have proofs of absence; remove --absent")]
    AbsenceInLocalTable,
    #[error("the node has built a command that cannot be shown as SQL: {0}; nothing was signed")]
    UnreadableCommand(String),
    #[error("the command of the node differs from --expect; nothing was signed")]
    UnexpectedCommand,
    #[error("{0} has no row with this key; prove that with --absent")]
    NoSharedRow(String),
    #[error("the primary key of {table} has {count} columns; pass a value for each")]
    KeyLength { table: String, count: usize },
    #[error("the name '{0}' is too long for the name of its account key; use a shorter one")]
    LongMemberName(String),
    #[error("{} is for the network '{found}', or has an invalid peer address; check the chain id, or run `pyralog network join` again", file.display())]
    MemberOfOtherNetwork { file: PathBuf, found: String },
    #[error("{} has no stake, unlike other files; all founders pass --stake to `network join`, or none", .0.display())]
    MemberWithoutStake(PathBuf),
    #[error("{} does not contain a cursor; delete it, and pass --from", .0.display())]
    InvalidCursorFile(PathBuf),
    #[error("unexpected response of the SQL server; use the same version of both programs")]
    UnexpectedSqlResponse,

    // Input and output.
    #[error(transparent)]
    Zk(#[from] crate::zk::ZkError),
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error("cannot print the mnemonic, so no key was created: {}", .0)]
    MnemonicNotShown(#[source] io::Error),
    #[error("cannot read random bytes from the system: {0}")]
    Randomness(getrandom::Error),

    // Keys.
    #[error(
        "key '{name}' already exists in {}; choose another name, keys are never overwritten",
        path.display()
    )]
    KeyExists { name: String, path: PathBuf },
    #[error(
        "key '{name}' not found in {}; `pyralog keys list` shows the available keys",
        directory.display()
    )]
    NoSuchKey { name: String, directory: PathBuf },
    #[error(
        "no local key has the address {0}; an address is only a hash, so pass the public key \
         (64 hex digits)"
    )]
    NoKeyForAddress(Address),
    #[error("{}: {problem}", path.display())]
    Keystore {
        path: PathBuf,
        problem: KeystoreError,
    },
    #[error("cannot read {count} key file(s); see the errors above")]
    SomeKeysUnreadable { count: usize },
    #[error(transparent)]
    WeakKey(#[from] WeakKey),
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error("the passwords do not match; try again")]
    PasswordsDiffer,
    #[error("invalid mnemonic: {0}")]
    Mnemonic(#[from] MnemonicError),
    #[error("key '{name}': {problem}")]
    Unlock { name: String, problem: UnlockError },
    #[error(transparent)]
    OutOfMemory(#[from] OutOfMemory),
    #[error("invalid signature: key {} did not sign this text", .0.signer)]
    InvalidSignature(BadSignature),

    // Databases.
    #[error(
        "cannot run pyralog-node, which reads the directory: {0}; install it beside this program, or on the PATH"
    )]
    NoNodeProgram(#[source] io::Error),
    #[error(transparent)]
    Mirror(#[from] pyralog_mirror::MirrorError),
    #[error(transparent)]
    Multisite(#[from] pyralog_multisite::MultisiteError),
    #[error("{site}: {problem}")]
    MultisiteSite {
        site: String,
        problem: pyralog_multisite::MultisiteError,
    },
    #[error(
        "the sites have not converged; if this persists, check the log of the node at each site, and its setting multisite.peers"
    )]
    NotConverged,
    #[error("invalid counter '{0}': expected TABLE.COLUMN, with TABLE spelled as in --table")]
    MultisiteCounter(String),
    #[error(transparent)]
    Fence(#[from] pyralog_members::FenceError),
    #[error(transparent)]
    MemberDir(#[from] pyralog_members::MemberDirError),
    #[error(transparent)]
    SqlVariables(#[from] ServerUrlError),
    #[error("{}: {problem}; delete the file, or use --url", path.display())]
    SqlEndpoint {
        path: PathBuf,
        problem: ServerUrlError,
    },

    // Signing guard (slashing protection).
    #[error(
        "{} is locked{}, which signs with this key or reads its signing guard. Stop it first: \
         signatures that it adds meanwhile would be missing",
        path.display(),
        process.map_or_else(
            || " by another process".to_owned(),
            |process| format!(" by process {process}")
        )
    )]
    GuardInUse { path: PathBuf, process: Option<u32> },
    #[error(transparent)]
    GuardFile(pyralog_signer::disk::OpenError),
    #[error("{}: {problem}", path.display())]
    Guard {
        path: PathBuf,
        problem: pyralog_safety::guard::OpenError,
    },
    #[error(
        "no signing guard of {address} in {}; `pyralog validator guard show` lists the existing \
         ones",
        directory.display()
    )]
    NoGuard {
        address: Address,
        directory: PathBuf,
    },
    #[error(
        "key {address} has signing guards for several networks; pass --genesis HASH. \
         `pyralog validator guard show` prints the hash of each:\n{}",
        format_paths(files)
    )]
    AmbiguousGuard {
        address: Address,
        files: Vec<PathBuf>,
    },
    #[error("{file}: {problem}")]
    Interchange {
        file: String,
        problem: InterchangeError,
    },
    #[error(transparent)]
    Import(#[from] ImportError),

    // The genesis document.
    #[error("nothing was added, because it would make the document invalid:\n{}", format_mistakes(.0))]
    NewMistakes(Vec<GenesisError>),
    #[error(
        "the document has no valid chain_id; `pyralog network genesis validate` shows the error"
    )]
    NoChainId,
    #[error(
        "release {release} lacks version {version} of the rules, so the chain would stop; name the release that has it"
    )]
    RulesBeyondRelease {
        release: Release,
        version: RulesVersion,
    },
    #[error("the [network] table has no list named 'bootstrap'; see `pyralog network genesis new`")]
    NoPeerList,
    #[error(
        "the node at {url} is on network {found}, but the genesis document defines network \
         {expected}; pass the address of the new peer: KEY@HOST:PORT"
    )]
    PeerOnOtherNetwork {
        url: String,
        found: GenesisHash,
        expected: GenesisHash,
    },
    #[error(
        "the node at {url} has no p2p address; pass the address of the new peer: KEY@HOST:PORT"
    )]
    NoPeerAddress { url: String },

    // The node.
    #[error(transparent)]
    Sdk(#[from] pyralog_sdk::Error),
    #[error(
        "no admin token: {0}. A node writes it to its home directory at each start; pass that \
         directory with --home DIR, or the file with --admin-token-file FILE"
    )]
    NoAdminToken(Box<CliError>),
    #[error("cannot start the async runtime: {}", .0)]
    Runtime(#[source] io::Error),
    #[error(
        "no node has started with this home directory: {} does not exist; start one, or pass \
         --node URL",
        path.display()
    )]
    NoEndpointFile { path: PathBuf },
    #[error("the validators of this network are fixed: its genesis has no [membership] section")]
    NoMembership,
    #[error(transparent)]
    Shielded(#[from] ShieldedError),
    #[error(transparent)]
    Rollup(#[from] RollupError),
    #[error(transparent)]
    Auction(#[from] AuctionError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the ABCI application has returned the error code {code}: {message}")]
    AbciQuery { code: u32, message: String },
    #[error(transparent)]
    Range(#[from] RangeError),
    #[error(transparent)]
    Timelock(#[from] TimelockError),
    #[error("{0}")]
    KeyArgument(&'static str),
    #[error("cannot spend {amount} tokens: the treasury has {treasury}")]
    TreasuryTooLow { amount: Amount, treasury: Amount },
    #[error("cannot add {file}: {field}: {problem}")]
    InvalidGentx {
        file: String,
        field: String,
        problem: Box<Problem>,
    },
    #[error("cannot set {name}: {problem}; `pyralog gov parameters` lists the parameters")]
    Parameter {
        name: Name,
        problem: Box<ParameterError>,
    },
    #[error(
        "cannot set {name}: {problem}; `pyralog network genesis new --chain-id any --consensus {kind}` lists the parameters"
    )]
    ConsensusParameter {
        kind: pyralog_genesis::ConsensusKind,
        name: Name,
        problem: Box<ParameterError>,
    },
    #[error("{file} is not a file from `{writer}`: {problem}")]
    InvalidJsonFile {
        file: String,
        writer: &'static str,
        problem: String,
    },
    #[error("invalid evidence in {file}: {problem}")]
    InvalidEvidence {
        file: String,
        problem: EvidenceFileError,
    },
    #[error(
        "the node is now on the network {found} instead of {followed}; cursors are not valid \
         across networks"
    )]
    NetworkChanged {
        followed: GenesisHash,
        found: GenesisHash,
    },
    #[error("{problem}\nTo resume: pyralog query events --after {after}")]
    SubscriptionLost {
        after: Cursor,
        problem: RequestError,
    },

    // Transactions and proofs.
    #[error(
        "the chain of this node accepts none of the evidence; it is reported already, has expired, or proves no offence"
    )]
    NothingToReport,
    #[error(
        "the proof is valid, but does not show that the document with the hash {digest} is \
         notarized"
    )]
    OtherDocument { digest: Hash },
    #[error(transparent)]
    Proof(#[from] ProofFileError),
    #[error("{} belongs to no cluster; pass the --data-dir of a member, or let its node grow with pyralog cluster token", .0.display())]
    NoMember(PathBuf),
    #[error("no node has started with this home directory: {} does not exist; start one, or pass --data-dir", .0.display())]
    NoDataDir(PathBuf),
    #[error(transparent)]
    ChangeCluster(#[from] pyralog_members::ChangeClusterError),
    #[error(transparent)]
    Monitor(#[from] MonitorError),
    #[error("cannot check the database: {0}")]
    NotMonitored(Box<Self>),
    #[error("cannot read certificates from {file}: {problem}")]
    Certificates {
        file: String,
        problem: CertificateFileError,
    },
    #[error("no timestamp from {url}: {problem}; try again, or use another authority")]
    Authority { url: Uri, problem: String },
    #[error("{} is in use by another process; wait until it ends", .0.display())]
    LogInUse(PathBuf),
    #[error("{}: {problem}; restore the file", path.display())]
    InvalidLog { path: PathBuf, problem: Malformed },
    #[error(transparent)]
    LogFull(#[from] LogFull),
    #[error("no cosignature from {url}: {problem}; try again, or use another witness")]
    WitnessUnreachable { url: Uri, problem: String },
    #[error("no cosignature from {url}: {problem}. Key of the log: {log_key}")]
    NotCosigned {
        url: Uri,
        problem: Box<SubmissionError>,
        log_key: String,
    },
}

impl CliError {
    /// Reports whether the same transaction may be admitted with another nonce.
    pub(crate) fn is_nonce_race(&self) -> bool {
        matches!(self, Self::Sdk(pyralog_sdk::Error::Send(error)) if error.is_nonce_race())
    }
}

/// Converts the parts of the library's error.
macro_rules! from_sdk {
    ($($part:ty),+) => {$(
        impl From<$part> for CliError {
            fn from(error: $part) -> Self {
                Self::Sdk(error.into())
            }
        }
    )+};
}
from_sdk!(
    pyralog_client::ClientError,
    LightClientError,
    ProvingError,
    RequestError,
    SendError
);

impl From<pyralog_signer::disk::OpenError> for CliError {
    fn from(error: pyralog_signer::disk::OpenError) -> Self {
        match error {
            pyralog_signer::disk::OpenError::InUse { path, process } => {
                Self::GuardInUse { path, process }
            }
            error @ pyralog_signer::disk::OpenError::Io { .. } => Self::GuardFile(error),
        }
    }
}

fn format_mistakes(mistakes: &[GenesisError]) -> String {
    let lines: Vec<String> = mistakes.iter().map(GenesisError::to_string).collect();
    lines.join("\n")
}

fn format_paths(files: &[PathBuf]) -> String {
    let lines: Vec<String> = files
        .iter()
        .map(|file| file.display().to_string())
        .collect();
    lines.join("\n")
}
