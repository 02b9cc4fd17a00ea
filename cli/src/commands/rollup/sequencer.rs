//! `pyralog rollup sequencer`
//!
//! The RPC thread fills the mempool. The main thread follows the chain and submits batches.
//! It releases the lock before proving and before RPC requests.

use std::net::SocketAddr;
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

use super::batches::BatchSubmitter;
use super::{Rollup, RollupError};
use crate::args::RunSequencer;
use crate::context::Context;
use crate::error::CliError;
use crate::sending::{Signer, fetch_genesis};

/// Method that submits a transaction.
pub(super) const SUBMIT_METHOD: &str = "rollup_submitTransaction";
/// Error code for a transaction that this sequencer never accepts.
pub(super) const CODE_INVALID: i32 = 1;
/// Error code for a transaction that it may accept after further batches.
const CODE_RETRY: i32 = 2;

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

pub(super) fn run(args: &RunSequencer, context: &Context<'_>) -> Result<(), CliError> {
    let rollup = Rollup::open(&args.submitting.rollup, context)?;
    let sender = Signer::find(&args.submitting.from, || context.keyring())?
        .public_key()
        .address();
    if sender != rollup.state.sequencer {
        return Err(RollupError::NotSequencer(rollup.state.sequencer).into());
    }
    let fee_min = match args.fee_min {
        Some(fee_min) => fee_min,
        None if fetch_genesis(&rollup.node)?.0.is_development() => Amount::ZERO,
        None => return Err(RollupError::NeedsFeeMin.into()),
    };
    let (replica, mempool) = (rollup.replicate()?, Mempool::new(fee_min));
    let shared = Arc::new(Mutex::new(Shared { replica, mempool }));
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(CliError::Runtime)?;
    let (address, _server) =
        serve(&runtime, args.listen, &shared).map_err(|source| CliError::Listen {
            address: args.listen,
            source,
        })?;
    context
        .console
        .info(format_args!("listening on http://{address}"));
    let submitter = BatchSubmitter::new(&rollup, &args.submitting, context)?;
    loop {
        let start = Instant::now();
        let known = *lock(&shared).replica.state();
        // An error of the node or of a transaction leaves the replica intact, and is worth a retry.
        let outcome = match rollup.fetch_update(&known) {
            Ok(update) => build_next_batch(&shared, &update)?.map(|batch| submitter.submit(batch)),
            Err(error) => Some(Err(error)),
        };
        std::thread::sleep(match outcome {
            None => POLL_INTERVAL,
            Some(Ok(())) => args.batch_interval.get().saturating_sub(start.elapsed()),
            Some(Err(error)) => {
                context.console.warn(format_args!("{error}; retrying"));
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
