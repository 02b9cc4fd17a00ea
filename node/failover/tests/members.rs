//! Members of the cluster of a validator take over its files from each other.

#![cfg(test)]

use std::path::PathBuf;
use std::time::Duration;

use pyralog_failover::ValidatorMember;
use pyralog_members::{MemberAddresses, MemberDir};
use pyralog_primitives::ByteCount;
use pyralog_safety::disk::{Disk, DiskError};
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

async fn leader(members: &[Option<ValidatorMember>]) -> usize {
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
        members.push(Some(ValidatorMember::start(dir).await.unwrap()));
    }
    let first = leader(&members).await;
    let mut old = members[first].as_ref().unwrap().take_over().await.unwrap();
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
    let mut same = members[first].as_ref().unwrap().take_over().await.unwrap();
    assert!(matches!(odd.sync(), Err(DiskError::TakenOver { .. })));
    assert!(matches!(odd.append(b""), Err(DiskError::Poisoned { .. })));

    members[first].take().unwrap().stop().await;
    let next = leader(&members).await;
    let mut new = members[next].as_ref().unwrap().take_over().await.unwrap();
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
    members[first] = Some(ValidatorMember::start(&dirs[first]).await.unwrap());
    members[next].take().unwrap().stop().await;
    let last = leader(&members).await;
    let mut disks = members[last].as_ref().unwrap().take_over().await.unwrap();
    assert_eq!(disks.logs[0].read(MAX), Ok(Some(b"height 2".to_vec())));
    for member in members.into_iter().flatten() {
        member.stop().await;
    }
}

/// The driver runs in a Tokio task, and a flood of messages exhausts its cooperative budget.
#[tokio::test(flavor = "multi_thread")]
async fn write_completes_in_a_task_without_budget() {
    let root = tempfile::tempdir().unwrap();
    let member = ValidatorMember::start(&create(&root, 1)[0]).await.unwrap();
    member.wait_until_leader().await;
    let mut disks = member.take_over().await.unwrap();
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
