//! `pyralog-node sequencer`
//!
//! The RPC thread fills the mempool. The main thread follows the chain and submits batches.
//! It releases the lock before proving and before RPC requests.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use jsonrpsee::RpcModule;
use jsonrpsee::server::{BatchRequestConfig, Server, ServerConfig, ServerHandle};
use jsonrpsee::types::ErrorObjectOwned;
use pyralog_primitives::Amount;
use pyralog_rollup::{
    InvalidState, Mempool, Rejection, RollupReplica, RollupReplicaUpdate, SignedTransaction,
    UnprovedBatch,
};
use tokio::runtime::{Builder, Runtime};

use pyralog_primitives::action::Name;
use pyralog_sdk::queries::fetch_genesis;
use pyralog_sdk::rollup::{BatchSubmitter, CODE_INVALID, CODE_RETRY, Rollup, SUBMIT_METHOD};
use pyralog_sdk::sending::SendError;
use pyralog_sdk::{DevelopmentKey, Error, Timeout};
use pyralog_terminal::{Console, Format};

use crate::args::Args;
use crate::error::NodeError;
use crate::home::Home;
use crate::inputs::RemoteNode;
use crate::run::start_runtime;

#[derive(Debug, clap::Args)]
pub(crate) struct SequencerArgs {
    /// Name of the rollup
    rollup: Name,
    /// Account that signs and pays: the name of a key in HOME/keys, or dev-0 … dev-9
    #[arg(long, value_name = "KEY")]
    from: String,
    /// Read the password of the key from the first line of FILE
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The .zkey file of the circuit's ceremony; development networks need none
    #[arg(long, value_name = "FILE")]
    proving_key: Option<PathBuf>,
    #[command(flatten)]
    node: RemoteNode,
    /// Address on which to accept transactions; port 0 selects a free one
    #[arg(long, default_value = "127.0.0.1:26670", value_name = "ADDRESS")]
    listen: SocketAddr,
    /// Reject transactions with a lower fee; it should pay for a batch [default on development networks: 0]
    #[arg(long, value_name = "TOKENS")]
    fee_min: Option<Amount>,
    /// Minimum time from one batch to the next
    #[arg(long, default_value = "1s", value_name = "TIME")]
    batch_interval: Timeout,
    /// Output format
    #[arg(long, value_enum, default_value_t, value_name = "FORM")]
    pub(crate) output: Format,
}

/// Maximum size of a request. Too low: a transaction, of about 400 bytes, does not fit. Too high: floods use
/// more memory.
const REQUEST_BYTES_MAX: u32 = 4096;
/// Maximum number of requests in progress. Too low: bursts are rejected. Too high: floods use more memory.
const CONNECTION_COUNT_MAX: u32 = 256;
/// Interval at which an idle sequencer reads the chain. Too low: it loads the node. Too high: requests wait.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Pause after a failure. Too low: a batch that the chain keeps rejecting wastes CPU time and fees.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

struct Shared {
    replica: RollupReplica,
    mempool: Mempool,
}

fn lock(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().expect("no thread panics with the lock")
}

pub(crate) fn run(
    node_args: &Args,
    args: &SequencerArgs,
    console: &Console,
) -> Result<(), NodeError> {
    let rollup = Rollup::open(args.node.connect(node_args)?, &args.rollup)?;
    let genesis = fetch_genesis(&rollup.node)?.0;
    let key = match DevelopmentKey::from_name(&args.from) {
        Some(key) if genesis.is_development() && genesis.hash() == rollup.genesis => {
            key.secret_key()
        }
        Some(key) => {
            let (key, chain_id) = (key.to_string(), genesis.chain_id().to_string());
            return Err(Error::from(SendError::DevelopmentKey { key, chain_id }).into());
        }
        None => {
            let password = args.password_file.as_ref().ok_or(NodeError::NoPassword)?;
            pyralog_signer::unlock_key(&Home::of(node_args, None)?.directory, &args.from, password)?
        }
    };
    if key.public_key().address() != rollup.state.sequencer {
        return Err(NodeError::Usage(format!(
            "the sequencer of this rollup is {}; pass its key with --from",
            rollup.state.sequencer
        )));
    }
    let fee_min = args.fee_min.or(genesis.is_development().then_some(Amount::ZERO)).ok_or_else(|| {
        let message = "pass --fee-min: the sequencer pays for each batch, so free transactions would drain its account";
        NodeError::Usage(message.to_owned())
    })?;
    let (replica, mempool) = (rollup.replicate()?, Mempool::new(fee_min));
    let shared = Arc::new(Mutex::new(Shared { replica, mempool }));
    let runtime = start_runtime(Builder::new_multi_thread().worker_threads(1))?;
    let (address, _server) =
        serve(&runtime, args.listen, &shared).map_err(|source| NodeError::ListenFlag {
            address: args.listen,
            flag: "--listen",
            source,
        })?;
    console.info(format_args!("listening on http://{address}"));
    let submitter = BatchSubmitter::new(&rollup, key, args.proving_key.as_deref())?;
    loop {
        let start = Instant::now();
        let known = *lock(&shared).replica.state();
        // An error of the node or of a transaction leaves the replica intact, and is worth a retry.
        let outcome = match rollup.fetch_update(&known) {
            Ok(update) => build_next_batch(&shared, &update)
                .map_err(Error::from)?
                .map(|batch| submitter.submit(batch)),
            Err(error) => Some(Err(error)),
        };
        std::thread::sleep(match outcome {
            None => POLL_INTERVAL,
            Some(Ok(settled)) => {
                console.print_line(&settled.to_string(), &settled)?;
                args.batch_interval.get().saturating_sub(start.elapsed())
            }
            Some(Err(error)) => {
                console.warn(format_args!("{error}; retrying"));
                RETRY_INTERVAL
            }
        });
    }
}

/// Applies an update, and builds the next batch if anything is pending.
fn build_next_batch(
    shared: &Mutex<Shared>,
    update: &RollupReplicaUpdate,
) -> Result<Option<UnprovedBatch>, InvalidState> {
    let Shared { replica, mempool } = &mut *lock(shared);
    replica.apply(update)?;
    mempool.prune(replica);
    UnprovedBatch::build(replica, mempool)
}

fn serve(
    runtime: &Runtime,
    listen: SocketAddr,
    shared: &Arc<Mutex<Shared>>,
) -> std::io::Result<(SocketAddr, ServerHandle)> {
    let mut methods = RpcModule::from_arc(Arc::clone(shared));
    let registered = methods.register_method(SUBMIT_METHOD, |params, shared, _| {
        let signed: SignedTransaction = params.one()?;
        let Shared { replica, mempool } = &mut *lock(shared);
        mempool.insert(replica, signed).map_err(|rejection| {
            let code = match rejection {
                Rejection::OutOfRange
                | Rejection::FeeTooLow { .. }
                | Rejection::InvalidSignature => CODE_INVALID,
                Rejection::UnknownAccount
                | Rejection::ReplacementUnderpriced
                | Rejection::Transition(_)
                | Rejection::Full => CODE_RETRY,
            };
            ErrorObjectOwned::owned(code, rejection.to_string(), None::<()>)
        })
    });
    registered.expect("it is the only method");
    let config = ServerConfig::builder()
        .http_only()
        .max_request_body_size(REQUEST_BYTES_MAX)
        .max_connections(CONNECTION_COUNT_MAX)
        .set_batch_request_config(BatchRequestConfig::Disabled)
        .build();
    runtime.block_on(async {
        let server = Server::builder().set_config(config).build(listen).await?;
        Ok((server.local_addr()?, server.start(methods)))
    })
}
