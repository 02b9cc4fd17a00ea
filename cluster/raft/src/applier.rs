//! Adapter from the state machine of openraft to [`StateMachine`].
//!
//! openraft purges entries only if a snapshot contains them. Here, a snapshot is the state machine
//! itself: building one means to sync it, and its content is read only to send it to a member that
//! lacks purged entries.

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt as _};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{AsyncRuntime, EntryPayload, OptionalSend, RaftSnapshotBuilder, SnapshotMeta};
use openraft_rt_tokio::TokioRuntime;

use crate::blocking::run_blocking;
use crate::format::entry_bytes;
use crate::log::GroupLog;
use crate::progress::Progress;
use crate::state_machine::{Applied, SnapshotInstaller, StateMachine};
use crate::types::{Entry, LogId, Member, MemberId, StoredMembership, Types};
use openraft::vote::leader_id_std::CommittedLeaderId;

/// Maximum number of entries that are applied at once. Too low: many small writes. Too high: the first
/// client waits for all others.
const RUN_COUNT_MAX: usize = 1024;
/// Maximum length of these entries, except for a single longer one. Like above.
const RUN_BYTES_MAX: usize = 4 * 1024 * 1024;

pub(crate) type Meta = SnapshotMeta<CommittedLeaderId<u64>, MemberId, Member>;
pub(crate) type SnapshotOf =
    openraft::Snapshot<CommittedLeaderId<u64>, MemberId, Member, SnapshotData>;

/// Snapshot as it passes through openraft.
pub(crate) enum SnapshotData {
    /// Data of this member. It is read when the snapshot is sent, and may then be newer than when
    /// openraft asked for it.
    Local(Arc<dyn StateMachine>),
    /// Snapshot that a leader has sent, with its state.
    Received(Box<dyn SnapshotInstaller>, Applied),
}

/// State machine of a group, and what is applied to it.
pub(crate) struct Applier {
    machine: Arc<dyn StateMachine>,
    applied: Option<Applied>,
    pub(crate) progress: Arc<Progress>,
}

impl Applier {
    pub(crate) fn new(machine: Arc<dyn StateMachine>) -> io::Result<Self> {
        // A crash may have left commands that are applied, but not durable.
        run_blocking(|| machine.sync())?;
        let applied = run_blocking(|| machine.applied())?;
        let progress = Arc::new(Progress::default());
        progress.on_applied(applied.as_ref().map_or(0, |applied| applied.last.index));
        Ok(Self {
            machine,
            applied,
            progress,
        })
    }

    fn apply_run<Rt: AsyncRuntime>(&mut self, run: Run<Rt>) -> io::Result<()> {
        let Some(last) = run.last else {
            return Ok(());
        };
        let mut applied = Applied::after(self.applied.as_ref(), last, run.membership);
        applied.member_id_max = applied.member_id_max.max(run.member_id_max);
        self.progress.on_committed(last.index);
        let replies = run_blocking(|| self.machine.apply(&run.commands, &applied))?;
        if replies.len() != run.commands.len() {
            let (found, expected) = (replies.len(), run.commands.len());
            let cause =
                format!("the state machine returned {found} replies to {expected} commands");
            return Err(io::Error::other(cause));
        }
        self.applied = Some(applied);
        self.progress.on_applied(last.index);
        let mut replies = replies.into_iter();
        for (kind, responder) in run.responders {
            let reply = match kind {
                Kind::Command => replies.next().unwrap_or_default(),
                Kind::Other => Vec::new(),
            };
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    /// Applies all entries of a log that the state machine lacks, and syncs it.
    pub(crate) fn replay(mut self, log: &GroupLog) -> io::Result<()> {
        loop {
            let next = self
                .applied
                .as_ref()
                .map_or(0, |applied| applied.last.index + 1);
            let entries = log.read(&(next..u64::MAX), RUN_BYTES_MAX)?;
            match entries.first() {
                None => return self.machine.sync(),
                Some(first) if first.log_id.index > next => {
                    return Err(io::Error::other(format!("the log lacks entry {next}")));
                }
                Some(_) => {}
            }
            let mut run = Run::<TokioRuntime>::default();
            for entry in entries {
                run.push(entry, None);
            }
            self.apply_run(run)?;
        }
    }

    fn meta(&self) -> Meta {
        let applied = self.applied.as_ref();
        Meta {
            last_log_id: applied.map(|applied| applied.last),
            last_membership: applied
                .map(|applied| applied.membership.clone())
                .unwrap_or_default(),
        }
    }
}

/// Kind of an applied entry.
enum Kind {
    Command,
    Other,
}

/// Entries that are applied at once.
struct Run<Rt: AsyncRuntime> {
    commands: Vec<bytes::Bytes>,
    bytes: usize,
    last: Option<LogId>,
    /// Last membership that an entry has set.
    membership: Option<StoredMembership>,
    /// Highest id in all of these memberships.
    member_id_max: MemberId,
    responders: Vec<(Kind, Option<ApplyResponder<Types<Rt>>>)>,
}

impl<Rt: AsyncRuntime> Default for Run<Rt> {
    fn default() -> Self {
        Self {
            commands: Vec::new(),
            bytes: 0,
            last: None,
            membership: None,
            member_id_max: MemberId::new(0),
            responders: Vec::new(),
        }
    }
}

impl<Rt: AsyncRuntime> Run<Rt> {
    fn push(&mut self, entry: Entry, responder: Option<ApplyResponder<Types<Rt>>>) {
        self.bytes += entry_bytes(&entry);
        self.last = Some(entry.log_id);
        let kind = match entry.payload {
            EntryPayload::Blank => Kind::Other,
            EntryPayload::Normal(command) => {
                self.commands.push(command.0);
                Kind::Command
            }
            EntryPayload::Membership(membership) => {
                let ids = membership.nodes().map(|(id, _)| *id);
                self.member_id_max = ids.fold(self.member_id_max, MemberId::max);
                self.membership = Some(StoredMembership::new(Some(entry.log_id), membership));
                Kind::Other
            }
        };
        self.responders.push((kind, responder));
    }

    fn is_full(&self) -> bool {
        self.responders.len() >= RUN_COUNT_MAX || self.bytes >= RUN_BYTES_MAX
    }
}

impl<Rt: AsyncRuntime> RaftStateMachine<Types<Rt>> for Applier {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Checkpoint;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let meta = self.meta();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Types<Rt>>>> + Unpin + OptionalSend,
    {
        let mut run = Run::default();
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            run.push(entry, responder);
            if run.is_full() {
                self.apply_run(std::mem::take(&mut run))?;
            }
        }
        self.apply_run(run)
    }

    async fn try_create_snapshot_builder(&mut self, _: bool) -> Option<Checkpoint> {
        Some(Checkpoint {
            machine: Arc::clone(&self.machine),
            meta: self.meta(),
        })
    }

    async fn get_snapshot_builder(&mut self) -> Checkpoint {
        Checkpoint {
            machine: Arc::clone(&self.machine),
            meta: self.meta(),
        }
    }

    async fn install_snapshot(&mut self, meta: &Meta, data: SnapshotData) -> io::Result<()> {
        let last = meta.last_log_id.ok_or(io::ErrorKind::InvalidData)?;
        let applied = run_blocking(|| {
            let (installer, sent) = match data {
                SnapshotData::Received(installer, applied) => (installer, Some(applied)),
                SnapshotData::Local(from) => {
                    (copy_snapshot(&*from, &*self.machine)?, from.applied()?)
                }
            };
            let membership = Some(meta.last_membership.clone());
            let applied = Applied::after(sent.as_ref(), last, membership);
            installer.install(&applied).map(|()| applied)
        })?;
        self.applied = Some(applied);
        self.progress.on_applied(last.index);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf>> {
        let snapshot = self.applied.is_some().then(|| SnapshotOf {
            meta: self.meta(),
            snapshot: SnapshotData::Local(Arc::clone(&self.machine)),
        });
        Ok(snapshot)
    }
}

fn copy_snapshot(
    from: &dyn StateMachine,
    to: &dyn StateMachine,
) -> io::Result<Box<dyn SnapshotInstaller>> {
    let mut installer = to.receive_snapshot()?;
    for chunk in from.snapshot()?.chunks {
        installer.write(chunk?)?;
    }
    Ok(installer)
}

/// Makes durable what is applied, so that the log may be purged up to there.
pub(crate) struct Checkpoint {
    machine: Arc<dyn StateMachine>,
    meta: Meta,
}

impl<Rt: AsyncRuntime> RaftSnapshotBuilder<Types<Rt>> for Checkpoint {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf> {
        run_blocking(|| self.machine.sync())?;
        Ok(SnapshotOf {
            meta: self.meta.clone(),
            snapshot: SnapshotData::Local(Arc::clone(&self.machine)),
        })
    }
}
