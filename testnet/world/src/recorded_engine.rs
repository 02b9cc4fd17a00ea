//! Consensus engine wrapper that records effects, to check that a node logs them before
//! it sends the messages that depend on them.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use pyralog_consensus::{Effect, Engine, Input, Message, Record, Statement, Tick};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Height};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::wal::{Salt, Wal};

/// Type bytes of log entries: a record, a block, a certificate.
const RECORD: u8 = 0;
const BLOCK: u8 = 1;
const CERTIFICATE: u8 = 2;

/// Consensus engine whose effects are recorded.
#[derive(Debug)]
pub(crate) struct RecordedEngine<E> {
    engine: E,
    journal: Journal,
}

/// Records that an engine had requested to log before each broadcast.
#[derive(Clone, Debug, Default)]
pub(crate) struct Journal(Rc<RefCell<JournalState>>);

#[derive(Debug, Default)]
struct JournalState {
    height: Height,
    /// Number of records at this height so far, including those before restarts.
    count: usize,
    broadcasts: VecDeque<(Message, Height, usize)>,
}

impl<E: Engine> RecordedEngine<E> {
    pub(crate) fn new(engine: E, journal: Journal) -> Self {
        Self { engine, journal }
    }
}

impl<E: Engine> Engine for RecordedEngine<E> {
    fn step(&mut self, now: Tick, input: Input, effects: &mut Vec<Effect>) {
        let mut lines = self.journal.0.borrow_mut();
        if let Input::Start(start) = &input {
            lines.height = start.height;
            lines.count = start.records.len();
        }
        let before = effects.len();
        self.engine.step(now, input, effects);
        for effect in &effects[before..] {
            match effect {
                Effect::Persist(_) => lines.count += 1,
                Effect::Broadcast(message) => {
                    let line = (message.clone(), lines.height, lines.count);
                    lines.broadcasts.push_back(line);
                }
                _ => {}
            }
        }
    }

    fn message_count(&self) -> usize {
        self.engine.message_count()
    }

    fn message_count_max(validator_count: usize) -> usize {
        E::message_count_max(validator_count)
    }
}

/// Durable content of a log.
#[derive(Debug, Default)]
pub(crate) struct DurableLog {
    length: usize,
    height: Option<Height>,
    records: usize,
    intents: BTreeSet<Vec<u8>>,
    blocks: BTreeSet<BlockId>,
    /// Heights whose certificates are in the log.
    certificates: BTreeSet<Height>,
}

impl DurableLog {
    pub(crate) const fn height(&self) -> Option<Height> {
        self.height
    }

    /// Clears the content after the loss of the log.
    pub(crate) fn forget(&mut self) {
        *self = Self::default();
    }

    /// Parses the log again, if it has changed.
    pub(crate) fn reload(&mut self, disk: &MemoryDisk) {
        let mut bytes = disk.content().unwrap_or_default();
        let unsynced = usize::try_from(disk.unsynced().get()).unwrap_or(usize::MAX);
        bytes.truncate(bytes.len().saturating_sub(unsynced));
        let is_known = bytes.len() == self.length && !self.is_restarted(&bytes);
        if bytes.is_empty() || is_known {
            return;
        }
        *self = Self {
            length: bytes.len(),
            ..Self::default()
        };
        let Ok((_, found)) = Wal::open(MemoryDisk::with_content(bytes), Salt::default()) else {
            return;
        };
        self.height = found.height;
        for record in found.records {
            match record.split_first() {
                Some((&RECORD, rest)) => {
                    self.records += 1;
                    self.intents.insert(rest.to_vec());
                }
                Some((&BLOCK, rest)) => {
                    let block = Block::decode(rest);
                    self.blocks.extend(block.map(|block| block.id()));
                }
                Some((&CERTIFICATE, rest)) => {
                    let certificate = Certificate::decode(rest);
                    let height = certificate.map(|certificate| certificate.height());
                    self.certificates.extend(height);
                }
                _ => {}
            }
        }
    }

    /// Reports whether the log was restarted for another height. The length alone is not
    /// sufficient, but the header contains the height.
    fn is_restarted(&self, bytes: &[u8]) -> bool {
        let height = bytes.get(8..16).and_then(|bytes| bytes.try_into().ok());
        let height = height.map(|bytes| Height::new(u64::from_le_bytes(bytes)));
        height != self.height
    }
}

impl Journal {
    /// Checks that everything a broadcast message depends on is in these logs, if blocks
    /// are durable up to a height. A node that has lost a log writes nothing more at that
    /// height, and only forwards messages that others signed.
    pub(crate) fn check(
        &self,
        sent: &Message,
        own: Option<Statement>,
        logs: &[DurableLog],
        durable: Height,
        is_sealed: bool,
    ) -> Result<(), String> {
        let told = self.0.borrow_mut().broadcasts.pop_front();
        let Some((message, height, count)) = told.filter(|(message, ..)| message == sent) else {
            return Err("it says what its engine did not want told".to_owned());
        };
        let log = logs.iter().find(|log| log.height == Some(height));
        let Some(log) = log else {
            return Err(format!("it sends {message:?} without a log of that height"));
        };
        if own.is_none() && is_sealed {
            return Ok(());
        }
        if log.records < count {
            let there = log.records;
            return Err(format!(
                "it sends {message:?}, but only {there} of {count} earlier records are durable"
            ));
        }
        let Some(statement) = own else {
            return Ok(());
        };
        let parent = height.previous().unwrap_or_default();
        if parent > durable && !log.certificates.contains(&parent) {
            return Err(format!(
                "it signs {statement:?}, but the certificate of the previous block is not durable"
            ));
        }
        if !log.intents.contains(&Record::Intent(statement).encode()) {
            return Err(format!("it signs {statement:?}, which is not durable"));
        }
        let value = match statement {
            Statement::Vote {
                kind: VoteKind::Precommit | VoteKind::Solo,
                value,
                ..
            } => value,
            Statement::Proposal {
                value,
                valid_round: None,
                ..
            } => Some(value),
            Statement::Proposal { .. }
            | Statement::Vote { .. }
            | Statement::ViewChange { .. }
            | Statement::LeaderVote { .. } => None,
        };
        let value = value.filter(|_| !is_prepared(sent));
        if value.is_some_and(|value| !log.blocks.contains(&value)) {
            return Err(format!(
                "it signs {statement:?}, whose block is not durable"
            ));
        }
        Ok(())
    }
}

/// Reports whether this is a proposal for a block that a quorum has prevoted in an
/// earlier round. The quorum has the block; the proposer may not.
fn is_prepared(message: &Message) -> bool {
    let Message::Proposal(proposal) = message else {
        return false;
    };
    let justification = proposal.justification.as_ref();
    justification.is_some_and(|justification| justification.prepared_proof.is_some())
}
