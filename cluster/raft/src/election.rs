//! Early election: a follower campaigns as soon as the lease of its leader has expired.
//!
//! After a message of the leader, a follower refuses all votes for the maximum election timeout: this is the
//! leader lease of openraft. By itself, openraft campaigns a random election timeout after that. An early
//! election saves this second wait. The followers take turns in the order of their ids, so that they do not
//! split the vote.
//!
//! Invariant: the lease is unchanged. An early election begins with a pre-vote, and candidate and voters check
//! their leases as in any other.
//!
//! Failure model: if the early election fails, the usual timeouts start the next one.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant as _};

use crate::group::Group;

/// Time from the end of the lease to the campaign of the first follower. Too low: the leases of the others
/// have not expired yet. Too high: the group has no leader for longer.
const CAMPAIGN_DELAY: Duration = Duration::from_millis(50);
/// Time between the campaigns of two followers. Too low: they split the vote. Too high: the group waits longer
/// if the first follower is down or lacks entries.
const CAMPAIGN_INTERVAL: Duration = Duration::from_millis(200);

impl<Rt: AsyncRuntime> Group<Rt> {
    /// Starts an election whenever the lease of the leader expires. Returns when the group has stopped.
    pub async fn run_early_elections(&self) {
        let (member, lease) = (*self.raft.node_id(), self.election_timeout);
        loop {
            let deadline = self.raft.with_raft_state(move |state| {
                let vote = state.vote_ref();
                let leader = vote.leader_id.voted_for;
                if !vote.committed || leader == member {
                    return None;
                }
                let voters = state.membership_state.effective().voter_ids();
                let earlier = voters.filter(|id| *id != leader && *id < member);
                let delay: Duration = earlier.map(|_| CAMPAIGN_INTERVAL).sum();
                Some(state.vote_last_modified()? + lease + CAMPAIGN_DELAY + delay)
            });
            match deadline.await {
                Err(_) => return,
                Ok(None) => Rt::sleep(lease).await,
                Ok(Some(deadline)) if Rt::Instant::now() < deadline => {
                    Rt::sleep_until(deadline).await;
                }
                Ok(Some(_)) => {
                    // Fails only if the group has stopped.
                    let _ = self.raft.trigger().elect(true).await;
                    Rt::sleep(lease).await;
                }
            }
        }
    }
}
