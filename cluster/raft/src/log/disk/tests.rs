use std::os::unix::fs::FileExt as _;

use pyralog_primitives::{Hash, PublicKey};

use super::*;
use crate::log::segment::{BLOCK_BYTES, parse_name};
use crate::log::tests::{OWNER, entry, vote};
use crate::simulation::disk::StoredGroup;
use crate::simulation::random::Random;
use crate::types::{CommandBytes, Member, MemberId, Membership, Payload};

const GROUP: GroupId = GroupId::new(1);
const BLOCK: u64 = BLOCK_BYTES as u64;
/// Length of segments with three short frames.
const SHORT_SEGMENT_BYTES: u64 = 4 * BLOCK;

fn open(dir: &Path) -> Result<Disk, OpenError> {
    Disk::open(dir, OWNER, SHORT_SEGMENT_BYTES)
}

fn append(disk: &Disk, group: GroupId, entry: Entry) {
    disk.write(&[(group, Write::Append(vec![entry]))]).unwrap();
}

fn purge(disk: &Disk, group: GroupId, upto: u64) {
    let state = GroupState {
        vote: Some(vote(1)),
        purged: Some(entry(1, upto, 0).log_id),
    };
    disk.write(&[(group, Write::Purge(state, upto))]).unwrap();
}

fn read_all(disk: &Disk, group: GroupId) -> Vec<Entry> {
    disk.read(group, 0..u64::MAX, usize::MAX).unwrap()
}

/// Returns the content of the files in a directory, without the lock.
fn read_files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let files = files.filter(|file| file.file_name() != "LOCK");
    let read = |file: fs::DirEntry| {
        (
            file.file_name().into_string().unwrap(),
            fs::read(file.path()).unwrap(),
        )
    };
    files.map(read).collect()
}

fn count_segments(dir: &Path) -> usize {
    read_files(dir)
        .keys()
        .filter_map(|name| parse_name(name))
        .count()
}

fn oldest_segment(dir: &Path) -> u64 {
    read_files(dir)
        .keys()
        .find_map(|name| parse_name(name))
        .unwrap()
}

fn contains(dir: &Path, text: &[u8]) -> bool {
    let files = read_files(dir);
    files
        .values()
        .any(|file| file.windows(text.len()).any(|window| window == text))
}

/// Returns a write that openraft could make.
fn random_write(random: &Random, group: &StoredGroup, term: u64) -> Write {
    let first = group.state.purged.map_or(0, |id| id.index + 1);
    let end = first + group.entries.len() as u64;
    let index = first + random.below(group.entries.len() + 1) as u64;
    let mut state = group.state;
    match random.below(20) {
        0 | 1 => Write::Truncate(index),
        2..=4 => {
            state.purged = Some(entry(term, index, 0).log_id);
            Write::Purge(state, index)
        }
        5 => {
            state.vote = Some(vote(term));
            Write::SetState(state)
        }
        6 if random.percent(20) => Write::Delete,
        _ => {
            let indexes = end..end + random.below(4) as u64;
            Write::Append(
                indexes
                    .map(|index| entry(term, index, random.below(5_000)))
                    .collect(),
            )
        }
    }
}

/// Each crash tears the last frame: any of its sectors are missing or garbage.
#[test]
fn disk_matches_a_model_across_garbage_collection_restarts_and_torn_writes() {
    for seed in 0..8 {
        let (random, dir) = (Random::new(seed), tempfile::tempdir().unwrap());
        let mut disk = open(dir.path()).unwrap();
        let mut model = vec![StoredGroup::default(); 3];
        for term in 0..200 {
            let mut writes = Vec::new();
            for _ in 0..=random.below(3) {
                // The first group is mostly idle.
                let number = if random.percent(5) {
                    0
                } else {
                    1 + random.below(2)
                };
                let write = random_write(&random, &model[number], term);
                model[number].apply(&write);
                writes.push((GroupId::new(number as u64), write));
            }
            disk.write(&writes).unwrap();
            match random.below(30) {
                0..=3 => disk.collect_garbage(GcMode::Incremental).unwrap(),
                4 => disk.collect_garbage(GcMode::Full).unwrap(),
                5 | 6 => {
                    drop(disk);
                    disk = open(dir.path()).unwrap();
                }
                7 | 8 => {
                    tear_write(disk, &random);
                    disk = open(dir.path()).unwrap();
                }
                _ => continue,
            }
            for (id, group) in (0..).map(GroupId::new).zip(&model) {
                let entries: Vec<_> = group.entries.values().cloned().collect();
                let last = entries.last().map(|entry| entry.log_id);
                assert_eq!(disk.load(id).unwrap(), (group.state, last), "seed {seed}");
                assert_eq!(read_all(&disk, id), entries, "seed {seed}");
            }
        }
    }
}

/// Leaves the files as after a power loss during a write.
fn tear_write(disk: Disk, random: &Random) {
    const SECTOR_BYTES: usize = 512;
    let acknowledged = disk.dir.join("ACKNOWLEDGED");
    let before = fs::read(&acknowledged).unwrap();
    append(&disk, GROUP, entry(u64::MAX, 0, 5 * BLOCK_BYTES));
    let active = lock(&disk.active);
    let (path, start) = (active.segment.path.clone(), active.end - 6 * BLOCK);
    drop(active);
    drop(disk);
    let file = fs::File::options().write(true).open(path).unwrap();
    let sector = start + (random.below(5 * BLOCK_BYTES / SECTOR_BYTES) * SECTOR_BYTES) as u64;
    match random.below(3) {
        0 => file.set_len(sector).unwrap(),
        1 => file.write_all_at(&[0; SECTOR_BYTES], sector).unwrap(),
        _ => file.write_all_at(&[0xff; SECTOR_BYTES], sector).unwrap(),
    }
    fs::write(acknowledged, before).unwrap();
}

#[test]
fn lost_or_corrupt_acknowledged_data_is_refused_without_a_change() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    (0..8).for_each(|index| append(&disk, GROUP, entry(1, index, 100)));
    drop(disk);
    let files = read_files(dir.path());
    let assert_refused = |damage: &str| {
        let before = read_files(dir.path());
        let error = open(dir.path()).err();
        assert!(
            matches!(error, Some(OpenError::Corrupt { .. })),
            "{damage}: {error:?}"
        );
        assert!(
            read_files(dir.path()) == before,
            "{damage}: files have changed"
        );
    };
    assert_eq!(count_segments(dir.path()), 3);
    for (name, content) in files.iter().filter(|(name, _)| parse_name(name).is_some()) {
        let path = dir.path().join(name);
        for block in (0..content.len()).step_by(BLOCK_BYTES) {
            // In a frame: the length, both checksums, and the body.
            for offset in [0, 3, 4, 20, 36, 70, 100].map(|offset| block + offset) {
                let mut changed = content.clone();
                changed[offset] ^= 1;
                fs::write(&path, changed).unwrap();
                assert_refused(&format!("{name}, byte {offset}"));
            }
            fs::write(&path, &content[..block]).unwrap();
            assert_refused(&format!("{name}, cut at {block}"));
        }
        fs::remove_file(&path).unwrap();
        assert_refused(&format!("{name}, deleted"));
        fs::write(&path, content).unwrap();
    }
    assert_eq!(read_all(&open(dir.path()).unwrap(), GROUP).len(), 8);
}

#[test]
fn corruption_of_an_open_log_fails_the_read() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    append(&disk, GROUP, entry(1, 0, 100));
    let file = fs::File::options()
        .write(true)
        .open(dir.path().join(file_name(0)));
    file.unwrap().write_all_at(&[0], BLOCK + 100).unwrap();
    let error = disk.read(GROUP, 0..1, 1).unwrap_err();
    assert!(error.to_string().contains("is corrupt"), "{error}");
}

#[test]
fn idle_group_does_not_retain_the_segments_of_a_busy_one() {
    let (dir, idle) = (tempfile::tempdir().unwrap(), GroupId::new(2));
    let disk = open(dir.path()).unwrap();
    append(&disk, idle, entry(1, 0, 100));
    (0..60).for_each(|index| append(&disk, GROUP, entry(1, index, 4_000)));
    let count = count_segments(dir.path());
    disk.collect_garbage(GcMode::Incremental).unwrap();
    assert!(
        dir.path().join(file_name(3)).exists() && count > 20,
        "live entries were copied"
    );
    purge(&disk, GROUP, 58);
    disk.collect_garbage(GcMode::Incremental).unwrap();
    assert!(oldest_segment(dir.path()) >= count as u64 - 1);
    assert_eq!(read_all(&disk, idle), [entry(1, 0, 100)]);
}

#[test]
fn power_loss_may_undo_any_deletions_of_obsolete_segments() {
    for restored in 0..8 {
        let dir = tempfile::tempdir().unwrap();
        let disk = open(dir.path()).unwrap();
        (0..8).for_each(|index| append(&disk, GROUP, entry(1, index, 100)));
        purge(&disk, GROUP, 5);
        let files = read_files(dir.path());
        disk.collect_garbage(GcMode::Full).unwrap();
        drop(disk);
        for name in (0..3)
            .filter(|number| restored & (1 << number) != 0)
            .map(file_name)
        {
            fs::write(dir.path().join(&name), &files[&name]).unwrap();
        }
        let disk = open(dir.path()).unwrap();
        assert_eq!(read_all(&disk, GROUP), [entry(1, 6, 100), entry(1, 7, 100)]);
        disk.collect_garbage(GcMode::Full).unwrap();
        assert!(oldest_segment(dir.path()) > 2);
    }
}

#[test]
fn erased_commands_leave_all_files() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    // Longer than the later frames, whose padding would otherwise repeat it.
    let mut secret = entry(1, 0, 0);
    secret.payload = Payload::Normal(CommandBytes(b"secret".repeat(500).into()));
    let entries = vec![secret, entry(1, 1, 10)];
    disk.write(&[(GROUP, Write::Append(entries))]).unwrap();
    purge(&disk, GROUP, 0);
    assert!(contains(dir.path(), b"secret"));
    disk.collect_garbage(GcMode::Full).unwrap();
    assert!(!contains(dir.path(), b"secret"));
    assert_eq!(read_all(&disk, GROUP), [entry(1, 1, 10)]);
}

#[test]
fn garbage_collection_does_not_restore_entries_that_are_replaced_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    let entries = vec![entry(1, 0, 10), entry(1, 1, 10)];
    disk.write(&[(GROUP, Write::Append(entries))]).unwrap();
    let live: Vec<_> = lock(&disk.content).index.locations().collect();
    disk.write(&[(GROUP, Write::Truncate(0))]).unwrap();
    append(&disk, GROUP, entry(2, 0, 10));
    disk.rewrite(&live).unwrap();
    assert_eq!(read_all(&disk, GROUP), [entry(2, 0, 10)]);
}

#[test]
fn corrupt_frame_before_another_is_refused_without_the_acknowledged_file() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    (0..3).for_each(|index| append(&disk, GROUP, entry(1, index, 100)));
    drop(disk);
    fs::remove_file(dir.path().join("ACKNOWLEDGED")).unwrap();
    let file = fs::File::options()
        .write(true)
        .open(dir.path().join(file_name(0)));
    file.unwrap().write_all_at(&[0; 512], BLOCK).unwrap();
    assert!(matches!(open(dir.path()), Err(OpenError::Corrupt { .. })));
}

#[test]
fn long_write_is_split_into_frames() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::open(dir.path(), OWNER, SEGMENT_BYTES).unwrap();
    let lengths = [10, 2 * FRAME_BYTES, 10, FRAME_BYTES / 2, FRAME_BYTES / 2];
    let entries = (0..)
        .zip(lengths)
        .map(|(index, length)| entry(1, index, length));
    let entries: Vec<_> = entries.collect();
    disk.write(&[(GROUP, Write::Append(entries.clone()))])
        .unwrap();
    let content = lock(&disk.content);
    let starts_frame = content
        .index
        .locations()
        .map(|(.., location)| location.start == 0);
    assert_eq!(
        starts_frame.collect::<Vec<_>>(),
        [true, true, true, false, true]
    );
    drop(content);
    disk.collect_garbage(GcMode::Full).unwrap();
    assert!(read_all(&disk, GROUP) == entries);
}

#[test]
fn foreign_directories_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let disk = open(dir.path()).unwrap();
    assert!(matches!(open(dir.path()), Err(OpenError::InUse(_))));
    drop(disk);
    let cluster = Hash::new([6; Hash::BYTES]);
    let other = Disk::open(dir.path(), Owner { cluster, ..OWNER }, SEGMENT_BYTES);
    assert!(matches!(other, Err(OpenError::WrongOwner { .. })));
    fs::create_dir(dir.path().join("data")).unwrap();
    assert!(matches!(
        open(dir.path()),
        Err(OpenError::UnsupportedFormat { format: 1, .. })
    ));
}

#[test]
fn segments_have_a_stable_encoding() {
    let member = Member::new("a:1".to_owned(), "b".to_owned(), PublicKey::new([9; 32])).unwrap();
    let id = MemberId::new(4);
    let membership = Membership::new(vec![[id].into()], BTreeMap::from([(id, member)]));
    let mut change = entry(5, 4, 0);
    change.payload = Payload::Membership(membership.unwrap());
    let state = GroupState {
        vote: Some(vote(6)),
        purged: Some(entry(1, 2, 0).log_id),
    };
    let writes = [
        Write::Append(vec![entry(5, 3, 2), change]),
        Write::Truncate(8),
        Write::Purge(state, 2),
        Write::Delete,
    ];
    let dir = tempfile::tempdir().unwrap();
    open(dir.path())
        .unwrap()
        .write(&writes.map(|write| (GROUP, write)))
        .unwrap();

    let file = &read_files(dir.path())["0000000000.log"];
    let salt = &file[64..80];
    let (number, length) = (u64::to_le_bytes, u32::to_le_bytes);
    let header = [
        &b"PYRRAFT\x02"[..],
        &[5; 32],
        &number(1),
        &number(0),
        &number(0),
        salt,
    ]
    .concat();
    let key = blake3::derive_key("pyralog 2026-12-26 raft log segment v2", &header);
    let voters = [&length(1)[..], &length(1), &number(4)].concat();
    let members = [
        &length(1)[..],
        &number(4),
        &length(3),
        b"a:1",
        &length(1),
        b"b",
        &[9; 32],
    ]
    .concat();
    let vote = [&[1][..], &number(6), &number(3), &[1]].concat();
    let body = [
        [
            &[0][..],
            &number(1),
            &number(5),
            &number(3),
            &[1],
            &length(2),
            &[7, 7],
        ]
        .concat(),
        [
            &[0][..],
            &number(1),
            &number(5),
            &number(4),
            &[2],
            &voters,
            &members,
        ]
        .concat(),
        [&[1][..], &number(1), &number(8)].concat(),
        [&[3][..], &number(1), &vote, &[1], &number(1), &number(2)].concat(),
        [&[2][..], &number(1), &number(2)].concat(),
        [&[4][..], &number(1)].concat(),
    ];
    let body = body.concat();
    let body_length = length(body.len().try_into().unwrap());
    let frame_key = blake3::keyed_hash(&key, &[&number(BLOCK)[..], &body_length].concat());
    let body_hash = blake3::keyed_hash(frame_key.as_bytes(), &body);
    let mut expected = [&header[..], &key].concat();
    expected.resize(BLOCK_BYTES, 0);
    expected.extend(
        [
            &body_length,
            &frame_key.as_bytes()[..16],
            &body_hash.as_bytes()[..16],
            &body,
        ]
        .concat(),
    );
    expected.resize(2 * BLOCK_BYTES, 0);
    assert_eq!(*file, expected);
}
