//! Simulates a process that is killed at a given point: between two writes, or between a
//! write and the message that depends on it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use pyralog_consensus::{Message, Position, Statement};
use pyralog_driver::NetworkMessage;
use pyralog_p2p::{BroadcastOutcome, Channel, Endpoint, Event, Network, PeerId, SendError};
use pyralog_primitives::{Address, ByteCount};
use pyralog_safety::disk::{Disk, DiskError, DiskOperation};

/// Counter of writes and messages. At zero, all further ones fail, as if the process had
/// been killed.
#[derive(Clone, Debug)]
pub(super) struct Fuse(Arc<AtomicI64>);

impl Fuse {
    /// Creates a fuse that burns after this number of steps.
    pub(super) fn after(steps: u32) -> Self {
        Self(Arc::new(AtomicI64::new(steps.into())))
    }

    /// Creates a fuse that never burns.
    pub(super) fn never() -> Self {
        Self(Arc::new(AtomicI64::new(i64::MAX)))
    }

    /// Counts a step; returns `false` once the fuse has burnt.
    fn step(&self) -> bool {
        self.0.fetch_sub(1, Ordering::SeqCst) > 0
    }

    pub(super) fn is_burnt(&self) -> bool {
        self.0.load(Ordering::SeqCst) <= 0
    }
}

/// Disk of a process that may be killed.
#[derive(Debug)]
pub(super) struct FusedDisk<D> {
    pub(super) disk: D,
    pub(super) fuse: Fuse,
}

impl<D> FusedDisk<D> {
    fn step(&mut self, doing: DiskOperation) -> Result<&mut D, DiskError> {
        if self.fuse.step() {
            return Ok(&mut self.disk);
        }
        Err(DiskError::Failed {
            doing,
            file: "the file".to_owned(),
            cause: "the process was killed".to_owned(),
        })
    }
}

impl<D: Disk> Disk for FusedDisk<D> {
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError> {
        self.step(DiskOperation::Reading)?.read(bytes_max)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.step(DiskOperation::Appending)?.append(bytes)
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.step(DiskOperation::Syncing)?.sync()
    }

    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError> {
        self.step(DiskOperation::Truncating)?.truncate(length)
    }

    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.step(DiskOperation::Replacing)?.replace(bytes)
    }
}

/// All signed statements that were ever sent, by validator, height, round and step.
/// Detects double-signing.
#[derive(Clone, Debug, Default)]
pub(super) struct SignedStatements(Arc<Mutex<BTreeMap<(Address, Position), Statement>>>);

impl SignedStatements {
    fn record(&self, message: &Message) {
        let Some((validator, statement)) = message.statement() else {
            return;
        };
        let mut statements = self.0.lock().unwrap();
        let first = statements.entry((validator, statement.position()));
        let first = first.or_insert(statement);
        assert_eq!(*first, statement, "{validator} double-signs");
    }

    pub(super) fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

/// Channel of a process that may be killed. Records all sent messages.
#[derive(Debug)]
pub(super) struct FusedChannel {
    pub(super) channel: Channel,
    pub(super) endpoint: Endpoint,
    pub(super) fuse: Fuse,
    pub(super) statements: SignedStatements,
}

impl FusedChannel {
    fn record(&self, bytes: &[u8]) {
        let message = NetworkMessage::decode(self.channel, bytes);
        if let Ok(NetworkMessage::Consensus(message)) = message {
            self.statements.record(&message);
        }
    }
}

impl Network for FusedChannel {
    fn local_peer(&self) -> PeerId {
        self.endpoint.local_peer()
    }

    fn send(&self, to: PeerId, bytes: Arc<[u8]>) -> Result<(), SendError> {
        if !self.fuse.step() {
            return Ok(());
        }
        self.record(&bytes);
        self.endpoint.send(to, bytes)
    }

    fn broadcast(&self, bytes: Arc<[u8]>) -> BroadcastOutcome {
        if !self.fuse.step() {
            return BroadcastOutcome::default();
        }
        self.record(&bytes);
        self.endpoint.broadcast(bytes)
    }

    fn report(&self, peer: PeerId, reason: &str) {
        self.endpoint.report(peer, reason);
    }

    fn next(&mut self) -> impl Future<Output = Option<Event>> + Send {
        self.endpoint.next()
    }
}
