//! The signer's side of the protocol: one thread for each connection, and one request at a time.

use std::collections::BTreeMap;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::disk::FileDisk;
use pyralog_consensus::Statement;
use pyralog_primitives::attestation::Link;
use pyralog_primitives::{BlockId, GenesisHash, PublicKey, SecretKey, SignBytes};
use pyralog_safety::guard::{
    ATTESTATIONS_FILE_EXTENSION, AttestationGuard, Guard, GuardError, RETIRED_FILE_EXTENSION,
    SigningRoot, guard_path,
};

use crate::channel::{Channel, ChannelError, Side, TIMEOUT, Token};
use crate::message::{GuardRecord, Outcome, Request, Response};

/// Maximum number of connections before their first request, and of those after it. A further one replaces the oldest
/// of its kind. Too low: a flood closes the connection of the node during its handshake. Too high: too many threads.
const CONNECTION_COUNT_MAX: usize = 256;
/// Time after which the signer closes an idle connection. Too low: each vote needs a handshake. Too high: dead
/// connections stay.
const IDLE_TIMEOUT: Duration = Duration::from_mins(5);
/// Pause after a failed accept, which usually means too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Minimum interval between warnings about failed connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// Reason why the guards of a key were not opened. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file is in use, or cannot be opened.
    #[error(transparent)]
    File(#[from] crate::disk::OpenError),
    /// A guard cannot be read.
    #[error(transparent)]
    Guard(#[from] pyralog_safety::guard::OpenError),
    /// The guard of this machine is out of date.
    #[error("the signing guard of this key has moved to a failover cluster (see {}); use another key", .0.display())]
    SignsInCluster(PathBuf),
}

/// Validator key with its guards.
pub struct Server {
    genesis: GenesisHash,
    key: SecretKey,
    guard: Guard<FileDisk>,
    attestation_guard: AttestationGuard<FileDisk>,
    /// Last approved link. The node repeats its request if the response was lost.
    last_link: Option<Link>,
    /// Last approved block, for the same reason.
    last_block: Option<BlockId>,
    /// The only node key that may identify as this validator; `None` admits any.
    node_key: Option<PublicKey>,
}

impl Server {
    /// Locks and opens the guards of a key below a home directory: the same files that a node uses.
    pub fn open(home: &Path, genesis: GenesisHash, key: SecretKey) -> Result<Self, OpenError> {
        let address = key.public_key().address();
        let path = guard_path(home, genesis, address);
        let retired = path.with_extension(RETIRED_FILE_EXTENSION);
        if retired.exists() {
            return Err(OpenError::SignsInCluster(retired));
        }
        let (mut guard, report) = Guard::open(FileDisk::open(&path)?, genesis, address)?;
        if report.is_new {
            tracing::warn!(
                "new signing guard created, as expected for a new key; if this key has validated before, stop the \
                 signer at once, and run `pyralog validator guard import`"
            );
        }
        if report.corrupt_copies > 0 {
            tracing::error!("corrupt copies in the signing guard were repaired; check the disk");
        }
        // The node decides when it has caught up.
        guard.enable_signing();
        let attestations = FileDisk::open(&path.with_extension(ATTESTATIONS_FILE_EXTENSION))?;
        Ok(Self {
            genesis,
            key,
            guard,
            attestation_guard: AttestationGuard::open(attestations, genesis, address)?,
            last_link: None,
            last_block: None,
            node_key: None,
        })
    }

    /// Lets only this node key identify as the validator to peers.
    pub const fn restrict_node_key(&mut self, node: PublicKey) {
        self.node_key = Some(node);
    }

    /// Serves nodes until a guard cannot be written, and returns that error.
    pub fn serve(mut self, listener: TcpListener, token: Token) -> GuardError {
        let (requests, queue) = mpsc::sync_channel(0);
        let connections = Arc::new(Connections {
            token,
            genesis: self.genesis,
            requests,
            table: Mutex::default(),
        });
        thread::spawn(move || connections.accept(&listener));
        loop {
            let (request, reply): Job = queue.recv().expect("the listener never ends");
            match self.on_request(&request) {
                // The connection may have ended.
                Ok(outcome) => drop(reply.send(Response {
                    validator: self.key.public_key(),
                    records: self.records(),
                    stake_watermark: self.attestation_guard.watermark(),
                    outcome,
                })),
                Err(error) => return error,
            }
        }
    }

    fn records(&self) -> Vec<GuardRecord> {
        self.guard
            .signed_positions()
            .into_iter()
            .map(GuardRecord::from)
            .collect()
    }

    fn on_request(&mut self, request: &Request) -> Result<Outcome, GuardError> {
        let bytes = match request {
            Request::Status => None,
            Request::SignStatement {
                statement,
                watermark,
            } => return self.sign_statement(statement, *watermark),
            Request::SignAttestation(link) => {
                if self.attestation_guard.approve(link)? {
                    self.last_link = Some(*link);
                }
                (self.last_link == Some(*link)).then(|| link.sign_bytes(self.genesis))
            }
            Request::SignBlock(header) => {
                let is_own =
                    header.genesis == self.genesis && header.proposer == self.guard.address();
                if is_own && self.attestation_guard.approve_slot(header.time)? {
                    self.last_block = Some(header.id());
                }
                (self.last_block == Some(header.id())).then(|| header.slot_sign_bytes())
            }
            Request::SignNodeKey(node) => {
                let is_allowed = self.node_key.is_none_or(|allowed| allowed == *node);
                tracing::info!(node_key = %node, is_allowed, "a node key requests to identify as this validator");
                is_allowed.then(|| SignBytes::node_of_validator(self.genesis, node))
            }
        };
        Ok(bytes.map_or(Outcome::NotSigned, |bytes| {
            Outcome::Signed(self.key.sign(&bytes))
        }))
    }

    fn sign_statement(
        &mut self,
        statement: &Statement,
        expected: Option<GuardRecord>,
    ) -> Result<Outcome, GuardError> {
        let (position, bytes) = (statement.position(), statement.sign_bytes(self.genesis));
        let last = self.records().pop();
        let is_repeated = last.is_some_and(|last| {
            last.position() == position && last.root() == Some(SigningRoot::of_message(&bytes))
        });
        if last != expected && !is_repeated {
            tracing::error!(
                "request refused: two nodes use this signer, or its signing guard was replaced"
            );
            return Ok(Outcome::GuardChanged);
        }
        let key = &self.key;
        match self.guard.sign(position, &bytes, |bytes| key.sign(bytes)) {
            Ok(signature) => Ok(Outcome::Signed(signature)),
            Err(refusal @ (GuardError::Conflict { .. } | GuardError::Regression { .. })) => {
                tracing::error!("{refusal}");
                Ok(Outcome::NotSigned)
            }
            Err(error) => Err(error),
        }
    }
}

/// Request, and the queue for its response.
type Job = (Request, mpsc::SyncSender<Response>);

/// State that the threads of the connections share.
struct Connections {
    token: Token,
    genesis: GenesisHash,
    requests: mpsc::SyncSender<Job>,
    table: Mutex<ConnectionTable>,
}

/// Sockets by the order of their arrival. Clients without the token cannot displace a node that has authenticated.
#[derive(Default)]
struct ConnectionTable {
    pending: BTreeMap<u64, Arc<TcpStream>>,
    authenticated: BTreeMap<u64, Arc<TcpStream>>,
    warned_at: Option<Instant>,
}

/// Adds a socket, and closes the oldest if there are too many.
fn admit(sockets: &mut BTreeMap<u64, Arc<TcpStream>>, id: u64, stream: Arc<TcpStream>) {
    sockets.insert(id, stream);
    if sockets.len() > CONNECTION_COUNT_MAX
        && let Some((_, oldest)) = sockets.pop_first()
    {
        // The other side may have closed it already.
        let _ = oldest.shutdown(Shutdown::Both);
    }
}

impl Connections {
    fn table(&self) -> MutexGuard<'_, ConnectionTable> {
        self.table.lock().expect("no thread panics with the lock")
    }

    fn accept(self: Arc<Self>, listener: &TcpListener) {
        for id in 0.. {
            let Ok((stream, node)) = listener.accept() else {
                thread::sleep(ACCEPT_PAUSE);
                continue;
            };
            let (stream, connections) = (Arc::new(stream), Arc::clone(&self));
            admit(&mut self.table().pending, id, Arc::clone(&stream));
            let serve = move || connections.on_closed(id, node, connections.serve(id, &stream));
            if let Err(error) = thread::Builder::new().spawn(serve) {
                self.on_closed(id, node, Err(error.into()));
            }
        }
    }

    fn serve(&self, id: u64, stream: &Arc<TcpStream>) -> Result<(), ChannelError> {
        let mut channel =
            Channel::open(Arc::clone(stream), Side::Signer, &self.token, self.genesis)?;
        let mut request = channel.receive(TIMEOUT)?;
        self.table().pending.remove(&id);
        admit(&mut self.table().authenticated, id, Arc::clone(stream));
        tracing::info!(node = %stream.peer_addr()?, "connection authenticated");
        loop {
            let (reply, response) = mpsc::sync_channel(1);
            // Both fail only if the signer is stopping.
            let _ = self.requests.send((request, reply));
            channel.send(&response.recv().map_err(|_| ChannelError::Closed)?)?;
            request = match channel.receive(IDLE_TIMEOUT) {
                Err(ChannelError::Closed | ChannelError::Timeout) => return Ok(()),
                received => received?,
            };
        }
    }

    fn on_closed(&self, id: u64, node: SocketAddr, result: Result<(), ChannelError>) {
        let mut table = self.table();
        table.pending.remove(&id);
        table.authenticated.remove(&id);
        if let Err(error) = result
            && table
                .warned_at
                .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            table.warned_at = Some(Instant::now());
            tracing::warn!(%node, "connection failed: {error}");
        }
    }
}
