use openraft::StorageError;
use openraft::impls::leader_id_std::LeaderId;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft_rt_tokio::TokioRuntime;
use pyralog_primitives::PublicKey;
use tempfile::TempDir;

use super::*;
use crate::applier::Applier;
use crate::format::LogPosition;
use crate::simulation::machine::ListMachine;
use crate::types::{CommandBytes, Member, Types};

type NodeTypes = Types<TokioRuntime>;

// The suite needs these; other code names what it means.

impl From<u64> for MemberId {
    fn from(id: u64) -> Self {
        Self::new(id)
    }
}

impl Default for Member {
    fn default() -> Self {
        Self::new(String::new(), String::new(), PublicKey::new([0; 32])).unwrap()
    }
}

pub(super) fn entry(term: u64, index: u64, length: usize) -> Entry {
    let command = CommandBytes(vec![7; length].into());
    Entry {
        log_id: LogPosition { term, index }.into(),
        payload: openraft::EntryPayload::Normal(command),
    }
}

pub(super) const OWNER: Owner = Owner {
    cluster: Hash::new([5; Hash::BYTES]),
    member: MemberId::new(1),
};

fn create_disk() -> (TempDir, Disk) {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::open(dir.path(), OWNER, SEGMENT_BYTES).unwrap();
    (dir, disk)
}

/// Starts the writer on a thread, which ends with the last group.
fn open(disk: Disk) -> LogStore {
    let (logs, writer) = LogStore::new(Arc::new(disk));
    std::thread::spawn(move || writer.run());
    logs
}

/// Builder of an empty log, beside other groups with entries.
struct Neighbours {
    group_count: u64,
}

impl StoreBuilder<NodeTypes, GroupLog, Applier, TempDir> for Neighbours {
    async fn build(&self) -> Result<(TempDir, GroupLog, Applier), StorageError<NodeTypes>> {
        let (dir, disk) = create_disk();
        let logs = open(disk);
        let tested = GroupId::new(25);
        let others = (0..self.group_count).map(GroupId::new);
        for group in others.filter(|group| *group != tested) {
            let log = logs.group(group).unwrap();
            let entries = (0..20).map(|index| entry(9, index, 10)).collect();
            log.append(entries, |written| written.unwrap())
                .await
                .unwrap();
            log.save_vote(vote(9)).await.unwrap();
        }
        let machine = Applier::new(Arc::new(ListMachine::default())).unwrap();
        Ok((dir, logs.group(tested).unwrap(), machine))
    }
}

pub(super) fn vote(term: u64) -> Vote {
    let leader_id = LeaderId {
        term,
        voted_for: MemberId::new(3),
    };
    Vote {
        leader_id,
        committed: true,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_passes_the_suite_of_openraft() {
    Suite::test_all(Neighbours { group_count: 0 })
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_passes_the_suite_of_openraft_beside_fifty_groups() {
    Suite::test_all(Neighbours { group_count: 51 })
        .await
        .unwrap();
}

/// Appends entries and waits until they are durable.
async fn append(log: &GroupLog, entries: Vec<Entry>) -> io::Result<()> {
    let (finish, finished) = oneshot::channel();
    let on_finish = |written| finish.send(written).unwrap();
    log.append(entries, on_finish).await?;
    finished.await.unwrap()
}

fn indexes(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.log_id.index).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reopened_log_is_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let open = |member| {
        let cluster = Hash::new([5; Hash::BYTES]);
        LogStore::open(dir.path(), cluster, MemberId::new(member))
    };
    let logs = open(1).unwrap();
    let log = logs.group(GroupId::new(1)).unwrap();
    append(&log, (0..10).map(|index| entry(1, index, 5)).collect())
        .await
        .unwrap();
    log.truncate(Some(LogPosition { term: 1, index: 7 }.into()))
        .await
        .unwrap();
    append(&log, vec![entry(2, 8, 5)]).await.unwrap();
    log.purge(LogPosition { term: 1, index: 3 }.into())
        .await
        .unwrap();
    log.save_vote(vote(2)).await.unwrap();
    let before = log.read(&(0..100), usize::MAX).unwrap();
    drop(log);
    logs.close().await;

    assert!(open(2).is_err(), "the logs belong to another member");
    let logs = open(1).unwrap();
    let log = logs.group(GroupId::new(1)).unwrap();
    assert_eq!(log.read(&(0..100), usize::MAX).unwrap(), before);
    assert_eq!(indexes(&before), [4, 5, 6, 7, 8]);
    assert_eq!(log.vote(), Some(vote(2)));
    assert_eq!(log.purged(), Some(LogPosition { term: 1, index: 3 }.into()));
    assert_eq!(log.last(), Some(LogPosition { term: 2, index: 8 }.into()));
    logs.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_log_is_read_from_disk_and_memory_in_steps() {
    let (_dir, disk) = create_disk();
    let logs = open(disk);
    let log = logs.group(GroupId::new(1)).unwrap();
    for start in [0, 10, 20] {
        let entries = (start..start + 10).map(|index| entry(1, index, 20_000));
        append(&log, entries.collect()).await.unwrap();
    }
    log.shrink_tail();
    let all = log.read(&(0..30), usize::MAX).unwrap();
    assert_eq!(indexes(&all), (0..30).collect::<Vec<_>>());
    assert_eq!(indexes(&log.read(&(5..30), 50_000).unwrap()), [5, 6, 7]);
    assert_eq!(indexes(&log.read(&(28..40), 1).unwrap()), [28]);
    assert_eq!(log.size().count, 30);
}

/// Disk whose writes fail from a number on.
struct FailingDisk {
    disk: Disk,
    good_count: Mutex<u32>,
}

impl LogDisk for FailingDisk {
    fn load(&self, group: GroupId) -> io::Result<(GroupState, Option<LogId>)> {
        self.disk.load(group)
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.disk.read(group, range, bytes_max)
    }

    fn write(&self, writes: &[(GroupId, Write)]) -> io::Result<()> {
        let mut good_count = self.good_count.lock().unwrap();
        // A second failure would underflow: nothing is written after the first.
        *good_count = good_count.checked_sub(1).expect("a write after a failure");
        if *good_count == 0 {
            return Err(io::Error::other("the disk is broken"));
        }
        self.disk.write(writes)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_write_stops_all_groups() {
    let (_dir, disk) = create_disk();
    let disk = FailingDisk {
        disk,
        good_count: Mutex::new(2),
    };
    let (logs, writer) = LogStore::new(Arc::new(disk));
    std::thread::spawn(move || writer.run());
    let groups = [1, 2].map(|group| logs.group(GroupId::new(group)).unwrap());
    append(&groups[0], vec![entry(1, 0, 5)]).await.unwrap();
    assert_eq!(logs.failure(), None);
    assert!(append(&groups[0], vec![entry(1, 1, 5)]).await.is_err());
    assert!(append(&groups[1], vec![entry(1, 0, 5)]).await.is_err());
    assert!(groups[1].save_vote(vote(1)).await.is_err());
    assert_eq!(logs.failure(), Some("the disk is broken"));
}
