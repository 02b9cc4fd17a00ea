//! Startup sync: a starting node catches up with the chain before its first vote.

use pyralog_consensus::{Engine, Tick};
use pyralog_primitives::{DurationMs, TimestampMs};
use pyralog_safety::disk::Disk;

use super::{Driver, STATUS_TIMEOUT, TimerKind};
use crate::error::Halt;
use crate::signer::Signer;

/// Time without a new block after which a node that is still behind ends the startup
/// sync. Too low: over a slow link, a validator votes at heights that are already
/// decided. Too high: peers that only claim to be ahead keep it from voting.
const STALL_TIMEOUT: DurationMs = DurationMs::new(10_000);

/// Deadlines of the startup sync.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartupSync {
    /// Deadline for peers to announce their heights.
    announce_deadline: Tick,
    /// Deadline for the next synced block.
    stall_deadline: Tick,
    /// Set if the height of a single peer is enough.
    is_takeover: bool,
}

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    pub(super) fn start_startup_sync(&mut self) {
        self.set_timer(TimerKind::StartupSync, STATUS_TIMEOUT);
        self.startup_sync = Some(StartupSync {
            announce_deadline: self.deadline_after(STATUS_TIMEOUT),
            stall_deadline: self.deadline_after(STALL_TIMEOUT),
            is_takeover: false,
        });
    }

    /// Shortens the startup sync of a node that takes over a validator from another
    /// machine: it waits for the height of one peer, not of all. The node has followed the
    /// chain until now, and the other machine may be a peer that no longer responds.
    pub fn on_takeover(&mut self) {
        if let Some(startup_sync) = &mut self.startup_sync {
            startup_sync.is_takeover = true;
        }
    }

    /// Extends the deadline after an old synced block, because more may follow. A recent
    /// block does not extend it; otherwise peers with false claims could keep a validator
    /// from voting for ever.
    pub(super) fn on_block_synced(&mut self, made_at: TimestampMs) {
        let age = self.now.time.get().saturating_sub(made_at.get());
        if age < STALL_TIMEOUT.get() {
            return;
        }
        let stall_deadline = self.deadline_after(STALL_TIMEOUT);
        if let Some(startup_sync) = &mut self.startup_sync {
            startup_sync.stall_deadline = stall_deadline;
        }
    }

    /// Ends the startup sync once the node has all blocks of its peers, or a deadline has
    /// passed.
    pub(super) fn check_startup_sync(&mut self) -> Result<(), Halt> {
        let Some(startup_sync) = self.startup_sync else {
            return Ok(());
        };
        let now = self.now.tick;
        let has_peer_heights = if startup_sync.is_takeover {
            self.sync.has_any_peer_height()
        } else {
            self.sync.has_all_peer_heights()
        };
        let deadline = if self.is_behind() {
            startup_sync.stall_deadline
        } else if has_peer_heights {
            now
        } else {
            startup_sync.announce_deadline
        };
        if now < deadline {
            self.timers.insert(TimerKind::StartupSync, deadline);
            return Ok(());
        }
        self.end_startup_sync()
    }

    pub(super) fn end_startup_sync(&mut self) -> Result<(), Halt> {
        self.startup_sync = None;
        self.timers.remove(&TimerKind::StartupSync);
        if let Some(signer) = &mut self.signer {
            signer.enable_signing();
        }
        self.step_forks(pyralog_forks::Input::Synced)?;
        self.start_height_if_ready()
    }
}
