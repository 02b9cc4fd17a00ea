//! Member of the cluster of a validator.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pyralog_members::{MemberDir, MemberDirError};
use pyralog_raft::{Group, Role};
use pyralog_server::{MemberError, RaftMember};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::disk::{ReplicatedDisk, Session};
use crate::files::{FileCommand, FileName, ReplicatedFiles};

/// File with the replicated files, in the directory of the member.
const FILES: &str = "consensus";
/// Interval at which the member polls its Raft role. Too low: CPU time. Too high: a new leader signs later.
const ROLE_INTERVAL: Duration = Duration::from_millis(50);
/// Time without a majority after which a member gives up the validator. Too low: it does so when the machines
/// are busy. Too high: it stops late, which only delays its restart.
const LOSS_TIMEOUT: Duration = Duration::from_secs(3);

/// Error of starting a member, or of taking over the validator. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum FailoverError {
    /// The directory is invalid.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
    /// The directory is not that of a member.
    #[error("{} is not a member directory; create one with pyralog cluster create", .0.display())]
    NoMember(std::path::PathBuf),
    /// The replicated files cannot be read.
    #[error("cannot read the replicated files of the consensus: {0}")]
    Files(io::Error),
    /// The Raft group cannot be started.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// Another process has taken over meanwhile.
    #[error("cannot take over the validator: {0}")]
    Rejected(String),
    /// The system returned no random numbers.
    #[error("the system returned no random numbers: {0}")]
    Randomness(getrandom::Error),
}

/// Replicated files of the consensus, for one validator process.
pub struct ConsensusDisks {
    /// Write-ahead logs of even and odd heights.
    pub logs: [ReplicatedDisk; 2],
    /// Signing guard.
    pub guard: ReplicatedDisk,
}

/// Running member of the cluster of a validator.
pub struct ValidatorMember {
    dir: MemberDir,
    member: RaftMember,
    files: ReplicatedFiles,
    leads: watch::Receiver<bool>,
}

impl ValidatorMember {
    /// Starts the member with this directory.
    pub async fn start(path: &Path) -> Result<Self, FailoverError> {
        let dir = MemberDir::find(path)?;
        let dir = dir.ok_or_else(|| FailoverError::NoMember(path.to_owned()))?;
        RaftMember::use_for_validator(&dir)?;
        // Without it, the member could forget what the validator has signed.
        RaftMember::check_data(&dir, &[FILES])?;
        let files = ReplicatedFiles::open(&path.join(FILES)).map_err(FailoverError::Files)?;
        let member = RaftMember::start(&dir, Arc::new(files.clone())).await?;
        let (sender, leads) = watch::channel(false);
        let group = member.group.clone();
        tokio::spawn(async move {
            // Both end when the group stops.
            tokio::select! {
                () = watch_role(&group, &sender) => {}
                () = group.run_early_elections() => {}
            }
            sender.send_replace(false);
        });
        Ok(Self {
            dir,
            member,
            files,
            leads,
        })
    }

    /// Reports whether this member leads the cluster.
    pub fn leads(&self) -> bool {
        *self.leads.borrow()
    }

    /// Reports whether the cluster has a signing guard.
    pub fn has_guard(&self) -> bool {
        self.files.has_guard()
    }

    /// Fails if this member cannot continue: because it was removed, or its disk has failed.
    pub fn check(&self) -> Result<(), FailoverError> {
        Ok(self.member.check(&self.dir)?)
    }

    /// Waits until this member leads the cluster.
    pub async fn wait_until_leader(&self) {
        let mut leads = self.leads.clone();
        if leads.wait_for(|leads| *leads).await.is_err() {
            // The member has stopped.
            std::future::pending::<()>().await;
        }
    }

    /// Takes over the files of the consensus. Earlier processes cannot write any more.
    pub async fn take_over(&self) -> Result<ConsensusDisks, FailoverError> {
        let mut owner = [0; 8];
        getrandom::fill(&mut owner).map_err(FailoverError::Randomness)?;
        let session = Arc::new(Session {
            group: self.member.group.clone(),
            files: self.files.clone(),
            owner: u64::from_le_bytes(owner),
            leads: self.leads.clone(),
        });
        // Its reply means that this member has applied everything before.
        let opened = session.propose(&FileCommand::Open(session.owner)).await;
        opened.map_err(FailoverError::Rejected)?;
        let disk = |file| ReplicatedDisk::new(&session, file);
        Ok(ConsensusDisks {
            logs: [disk(FileName::EvenLog), disk(FileName::OddLog)],
            guard: disk(FileName::Guard),
        })
    }

    /// Stops the member. Another one takes over soon.
    pub async fn stop(self) {
        self.member.stop().await;
    }
}

/// Keeps `leads` up to date until the group stops.
async fn watch_role(group: &Group, leads: &watch::Sender<bool>) {
    let mut last_contact = Instant::now();
    loop {
        let role = group.status().role;
        if role == Role::Stopped {
            return;
        }
        let has_majority = role == Role::Leader
            && timeout(LOSS_TIMEOUT, group.confirm_leadership()).await == Ok(true);
        if has_majority {
            last_contact = Instant::now();
        }
        let is_lost = role != Role::Leader || last_contact.elapsed() > LOSS_TIMEOUT;
        leads.send_if_modified(|leads| {
            let now = has_majority || *leads && !is_lost;
            std::mem::replace(leads, now) != now
        });
        sleep(ROLE_INTERVAL).await;
    }
}
