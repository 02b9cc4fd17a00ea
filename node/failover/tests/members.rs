//! Members of the cluster of a validator take over its files from each other.

#![cfg(test)]

use std::path::{Path, PathBuf};
use std::time::Duration;

use pyralog_failover::{ConsensusDisks, NetworkGroups};
use pyralog_members::{MemberAddresses, MemberDir};
use pyralog_members::{NetworkProfile, Profile};
use pyralog_primitives::ByteCount;
use pyralog_primitives::{GenesisHash, Hash};
use pyralog_safety::disk::{Disk, DiskError};
use pyralog_server::{MemberNode, RaftMember};
use tokio::task::coop::{consume_budget, has_budget_remaining};

const MAX: ByteCount = ByteCount::new(1_000);

/// Returns the directories of new members.
fn create(root: &tempfile::TempDir, count: usize) -> Vec<PathBuf> {
    let address = || format!("127.0.0.1:{}", pyralog_kit::reserve_port());
    let pairs: Vec<_> = (0..count)
        .map(|_| MemberAddresses {
            client: address(),
            peer: address(),
        })
        .collect();
    MemberDir::create_all(&root.path().join("all"), &pairs).unwrap()
}

/// Member without a database.
struct Member(RaftMember, NetworkGroups);

impl Member {
    async fn start(dir: &Path, can_sign: bool) -> Self {
        let raft = RaftMember::start(
            MemberDir::find(dir).unwrap().unwrap(),
            MemberNode {
                can_sign,
                profile: Profile {
                    network: Some(NetworkProfile {
                        chain_id: "test".to_owned(),
                        genesis: GenesisHash::new(Hash::new([0; 32])),
                        is_dev: false,
                        validator_key: None,
                    }),
                    ..Profile::default()
                },
                ..MemberNode::default()
            },
        )
        .await
        .unwrap();
        std::fs::create_dir_all(dir.join("store")).unwrap();
        let signing = NetworkGroups::start(&raft, &dir.join("store"))
            .await
            .unwrap();
        raft.complete_start().unwrap();
        Self(raft, signing)
    }

    async fn wait_until_leader(&self) {
        if self.1.tenure().wait_for(Option::is_some).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    fn take_over(&self) -> ConsensusDisks {
        let tenure = self.1.tenure().borrow().unwrap();
        self.1.take_over(tenure).unwrap().unwrap()
    }

    async fn stop(self) {
        self.0.stop().await;
    }
}

async fn leader(members: &[Option<Member>]) -> usize {
    let waits = members.iter().enumerate().filter_map(|(index, member)| {
        let member = member.as_ref()?;
        Some(Box::pin(async move {
            member.wait_until_leader().await;
            index
        }))
    });
    futures::future::select_all(waits).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_continues_the_files_and_the_last_one_cannot_write() {
    let root = tempfile::tempdir().unwrap();
    let dirs = create(&root, 3);
    let mut members = Vec::new();
    for dir in &dirs {
        members.push(Some(Member::start(dir, true).await));
    }
    let first = leader(&members).await;
    let mut old = members[first].as_ref().unwrap().take_over();
    assert_eq!(old.guard.read(MAX), Ok(None));
    old.guard.replace(b"signed 1").unwrap();
    let [even, odd] = &mut old.logs;
    even.replace(b"height 2").unwrap();
    even.append(b", vote").unwrap();
    even.sync().unwrap();
    // Not durable, so no signature depends on it.
    odd.replace(b"height 3").unwrap();
    odd.append(b", vote").unwrap();

    // A second process on the same member also ends the first one.
    let mut same = members[first].as_ref().unwrap().take_over();
    assert!(matches!(odd.sync(), Err(DiskError::TakenOver { .. })));
    assert!(matches!(odd.append(b""), Err(DiskError::Poisoned { .. })));

    members[first].take().unwrap().stop().await;
    let next = leader(&members).await;
    let mut new = members[next].as_ref().unwrap().take_over();
    assert!(matches!(
        same.guard.replace(b"signed 2"),
        Err(DiskError::TakenOver { .. })
    ));
    assert_eq!(new.guard.read(MAX), Ok(Some(b"signed 1".to_vec())));
    let [even, odd] = &mut new.logs;
    assert_eq!(even.read(MAX), Ok(Some(b"height 2, vote".to_vec())));
    assert_eq!(odd.read(MAX), Ok(Some(b"height 3".to_vec())));
    even.truncate(ByteCount::new(8)).unwrap();
    even.sync().unwrap();

    // The member that was away has everything again.
    members[first] = Some(Member::start(&dirs[first], true).await);
    members[next].take().unwrap().stop().await;
    let last = leader(&members).await;
    let mut disks = members[last].as_ref().unwrap().take_over();
    assert_eq!(disks.logs[0].read(MAX), Ok(Some(b"height 2".to_vec())));
    for member in members.into_iter().flatten() {
        member.stop().await;
    }
}

/// The driver runs in a Tokio task, and a flood of messages exhausts its cooperative budget.
#[tokio::test(flavor = "multi_thread")]
async fn write_completes_in_a_task_without_budget() {
    let root = tempfile::tempdir().unwrap();
    let member = Member::start(&create(&root, 1)[0], true).await;
    member.wait_until_leader().await;
    let mut disks = member.take_over();
    let (sender, written) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        runtime.block_on(async {
            while has_budget_remaining() {
                consume_budget().await;
            }
            sender.send(disks.guard.replace(b"signed")).unwrap();
        });
    });
    let written = tokio::time::timeout(Duration::from_mins(1), written).await;
    assert_eq!(written.expect("the write hangs"), Ok(Ok(())));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_key_hands_the_validator_to_one_with_a_key() {
    let root = tempfile::tempdir().unwrap();
    let mut members = Vec::new();
    // The first member creates the groups, and so leads them at first.
    for (index, dir) in create(&root, 3).iter().enumerate() {
        members.push(Some(Member::start(dir, index == 2).await));
    }
    members[2].as_ref().unwrap().wait_until_leader().await;
    for member in members.into_iter().flatten() {
        member.stop().await;
    }
}
