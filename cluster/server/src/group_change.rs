//! Steps by which the members of a group follow those of the group `global`.

use std::collections::BTreeSet;

use pyralog_raft::{GroupStatus, MemberId};

/// Number of log entries that a new member may lack when it gets a vote. Too low: it never gets one under
/// load. Too high: commits may wait for it.
pub(crate) const MISSING_ENTRIES_MAX: u64 = 1_000;

/// Change that the leader of a group makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupChange {
    /// The leader itself is being removed, so another member must lead.
    HandOver,
    Remove(MemberId),
    AddLearner(MemberId),
    Promote(MemberId),
}

impl GroupChange {
    /// Returns the next change of a group that `own` leads. A member leaves it, or gets a vote in it, only after it has
    /// in the groups `earlier`.
    pub(crate) fn next(
        own: MemberId,
        group: &GroupStatus,
        global: &GroupStatus,
        earlier: &[GroupStatus],
        removed: &BTreeSet<MemberId>,
    ) -> Option<Self> {
        if removed.contains(&own) {
            return Some(Self::HandOver);
        }
        let has_left = |id: &MemberId| earlier.iter().all(|other| !other.members.contains_key(id));
        if let Some(id) = removed
            .iter()
            .find(|id| group.members.contains_key(id) && has_left(id))
        {
            return Some(Self::Remove(*id));
        }
        let mut wanted = global
            .members
            .keys()
            .filter(|id| !removed.contains(id) && !group.voters.contains(id));
        wanted.find_map(|id| {
            if !group.members.contains_key(id) {
                return Some(Self::AddLearner(*id));
            }
            let has = group.replicated.get(id).copied().flatten()?;
            let has_data = has.index + MISSING_ENTRIES_MAX >= group.last_index.unwrap_or(0);
            (has_data && earlier.iter().all(|other| other.voters.contains(id)))
                .then_some(Self::Promote(*id))
        })
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::PublicKey;
    use pyralog_raft::{LogPosition, Member, Role};

    use super::*;

    /// Returns a group in which all members have the log.
    fn group(voters: &[u64], learners: &[u64]) -> GroupStatus {
        let all = || voters.iter().chain(learners).copied().map(MemberId::new);
        let member =
            Member::new("a:1".to_owned(), "a:2".to_owned(), PublicKey::new([1; 32])).unwrap();
        GroupStatus {
            role: Role::Leader,
            term: 1,
            leader: None,
            last_index: Some(5),
            applied: None,
            purged: None,
            voters: voters.iter().copied().map(MemberId::new).collect(),
            members: all().map(|id| (id, member.clone())).collect(),
            replicated: all()
                .map(|id| (id, Some(LogPosition { term: 1, index: 5 })))
                .collect(),
            failure: None,
        }
    }

    #[test]
    fn member_votes_last_in_global_and_leaves_it_last() {
        let [one, two] = [1, 2].map(MemberId::new);
        let (alone, learning, both) = (group(&[1], &[]), group(&[1], &[2]), group(&[1, 2], &[]));
        // Returns the next changes of another group and of `global`.
        let next = |other: &GroupStatus, global: &GroupStatus, removed: &[MemberId]| {
            let removed = removed.iter().copied().collect();
            [(other, &[][..]), (global, std::slice::from_ref(other))]
                .map(|(group, earlier)| GroupChange::next(one, group, global, earlier, &removed))
        };
        assert_eq!(
            next(&alone, &learning, &[]),
            [Some(GroupChange::AddLearner(two)), None]
        );
        assert_eq!(
            next(&learning, &learning, &[]),
            [Some(GroupChange::Promote(two)), None]
        );
        assert_eq!(
            next(&both, &learning, &[]),
            [None, Some(GroupChange::Promote(two))]
        );
        assert_eq!(next(&both, &both, &[]), [None; 2]);
        assert_eq!(
            next(&both, &both, &[two]),
            [Some(GroupChange::Remove(two)), None]
        );
        assert_eq!(
            next(&alone, &both, &[two]),
            [None, Some(GroupChange::Remove(two))]
        );
        assert_eq!(next(&both, &both, &[one]), [Some(GroupChange::HandOver); 2]);
        let behind = GroupStatus {
            last_index: Some(2_000),
            ..learning.clone()
        };
        assert_eq!(next(&behind, &learning, &[]), [None; 2]);
    }
}
