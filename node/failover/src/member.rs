//! The groups `signing` and `chain` on one member.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pyralog_raft::{Group, ProposeError, Role};
use pyralog_server::{CHAIN, MemberError, RaftMember, SIGNING, SmallMachine};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::chain::{APPLIED, ChainMachine};
use crate::disk::{ReplicatedDisk, Session};
use crate::files::{FileCommand, FileName, SigningFiles};

/// Interval at which the member polls its Raft roles. Too low: CPU time. Too high: a new leader signs later.
const ROLE_INTERVAL: Duration = Duration::from_millis(50);

/// Time without a majority after which a member stands by. Too low: it does so when the machines are busy. Too high: it
/// is active beside its successor for longer.
const LOSS_TIMEOUT: Duration = Duration::from_secs(3);

/// Replicated files of the consensus, for one takeover.
pub struct ConsensusDisks {
    /// Write-ahead logs of even and odd heights.
    pub logs: [ReplicatedDisk; 2],
    /// Signing guard.
    pub guard: ReplicatedDisk,
    /// Guard of attestations and slots.
    pub attestations: ReplicatedDisk,
}

/// Period in which this member is active. A failed write ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenure {
    /// Tells apart the periods within the same terms.
    serial: u64,
    pub(crate) signing_term: u64,
    /// Raft term in which the member leads the group `chain`.
    pub term: u64,
}

/// Copies of the chain and of the validator's files on one member. Clones share them.
#[derive(Clone)]
pub struct NetworkGroups {
    pub(crate) signing: Group,
    pub(crate) files: SmallMachine<SigningFiles>,
    chain: Group,
    machine: ChainMachine,
    tenure: watch::Sender<Option<Tenure>>,
}

impl NetworkGroups {
    /// Starts both groups. `store` is the directory of the chain's store.
    pub async fn start(member: &RaftMember, store: &Path) -> Result<Self, MemberError> {
        let (files, machine) = (
            SmallMachine::of_signing(member.dir())?,
            ChainMachine::open(member.dir(), store)?,
        );
        let groups = Self {
            signing: member.start_group(SIGNING, Arc::new(files.clone())).await?,
            chain: member.start_group(CHAIN, Arc::new(machine.clone())).await?,
            files,
            machine,
            tenure: watch::Sender::new(None),
        };
        tokio::spawn(groups.clone().watch_roles());
        Ok(groups)
    }

    /// Returns the state machine of the group `chain`.
    pub const fn machine(&self) -> &ChainMachine {
        &self.machine
    }

    /// Returns the tenure of this member; `None` while it stands by.
    pub fn tenure(&self) -> watch::Receiver<Option<Tenure>> {
        self.tenure.subscribe()
    }

    /// Reports whether the cluster has a signing guard.
    pub fn has_guard(&self) -> bool {
        self.files
            .read(|content| content.read(FileName::Guard).is_some())
    }

    /// Takes over the files, so that earlier owners cannot write any more. Blocks for a Raft round. Returns `None` if
    /// the tenure has ended.
    pub fn take_over(&self, tenure: Tenure) -> Result<Option<ConsensusDisks>, getrandom::Error> {
        let session = Arc::new(Session {
            groups: self.clone(),
            owner: getrandom::u64()?,
            tenure,
        });
        // Its reply means that this member has applied everything before.
        let opened = session.propose(&FileCommand::Open(session.owner));
        let disk = |file| ReplicatedDisk::new(&session, file);
        Ok(opened.ok().map(|()| ConsensusDisks {
            logs: [disk(FileName::EvenLog), disk(FileName::OddLog)],
            guard: disk(FileName::Guard),
            attestations: disk(FileName::Attestations),
        }))
    }

    /// Replicates a command of the group `chain`, and reports whether this member has applied it. If not, the tenure has
    /// ended, so no later command of it follows.
    pub async fn replicate(&self, tenure: Tenure, command: Bytes) -> bool {
        let reply = self
            .during(tenure, self.chain.propose_in_term(tenure.term, command))
            .await;
        let is_applied = reply.is_some_and(|reply| reply == APPLIED);
        if !is_applied {
            self.resign(tenure);
        }
        is_applied
    }

    /// Reports whether a tenure is over.
    pub fn has_ended(&self, tenure: Tenure) -> bool {
        *self.tenure.borrow() != Some(tenure)
    }

    /// Ends a tenure. Another one follows if the member still leads both groups.
    pub(crate) fn resign(&self, tenure: Tenure) {
        self.tenure
            .send_if_modified(|current| current.take_if(|current| *current == tenure).is_some());
    }

    /// Waits for the reply to a proposal, at most until the tenure ends.
    pub(crate) async fn during(
        &self,
        tenure: Tenure,
        proposal: impl Future<Output = Result<Vec<u8>, ProposeError>>,
    ) -> Option<Vec<u8>> {
        let mut current = self.tenure();
        tokio::select! {
            biased;
            _ = current.wait_for(|current| *current != Some(tenure)) => None,
            reply = proposal => reply.ok(),
        }
    }

    /// Keeps the tenure up to date until a group stops.
    async fn watch_roles(self) {
        let (mut last_contact, mut serial) = (Instant::now(), 0);
        loop {
            let roles = [self.signing.status().role, self.chain.status().role];
            let is_leader = roles == [Role::Leader; 2];
            let confirm = async {
                Some((
                    self.signing.confirm_term().await?,
                    self.chain.confirm_term().await?,
                ))
            };
            let confirmed = if is_leader {
                timeout(LOSS_TIMEOUT, confirm).await.ok().flatten()
            } else {
                None
            };
            if confirmed.is_some() {
                last_contact = Instant::now();
            }
            self.tenure.send_if_modified(|tenure| {
                let before = *tenure;
                match confirmed {
                    Some(terms)
                        if before.map(|own| (own.signing_term, own.term)) != Some(terms) =>
                    {
                        serial += 1;
                        *tenure = Some(Tenure {
                            serial,
                            signing_term: terms.0,
                            term: terms.1,
                        });
                    }
                    None if !is_leader || last_contact.elapsed() > LOSS_TIMEOUT => *tenure = None,
                    _ => {}
                }
                *tenure != before
            });
            if roles.contains(&Role::Stopped) {
                return;
            }
            sleep(ROLE_INTERVAL).await;
        }
    }
}
