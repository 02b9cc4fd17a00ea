//! Slashing protection for attestations.

use proptest::prelude::*;
use pyralog_primitives::attestation::{EpochCheckpoint, Link};
use pyralog_primitives::{Address, BlockId, ByteCount, Epoch, Era, GenesisHash, Hash, TimestampMs};
use pyralog_safety::disk::{Crash, Disk, MemoryDisk};
use pyralog_safety::guard::{AttestationGuard, OpenError, StakeWatermark};

const ADDRESS: Address = Address::new([1; Address::BYTES]);

fn link(era: u32, source: u64, target: u64, block: u8) -> Link {
    let checkpoint = |epoch, block| EpochCheckpoint {
        epoch: Epoch::new(epoch),
        block: BlockId::new(Hash::new([block; 32])),
        ..EpochCheckpoint::ERA_START
    };
    Link {
        era: Era::new(era),
        source: checkpoint(source, 0),
        target: checkpoint(target, block),
    }
}

fn open(disk: &MemoryDisk) -> Result<AttestationGuard<MemoryDisk>, OpenError> {
    AttestationGuard::open(disk.clone(), GenesisHash::ZERO, ADDRESS)
}

/// The cases of EIP-3076 with one key, one step and a history that can be signed in order: the signed
/// attestations, and then attempts with the verdict of the minimal strategy.
#[test]
fn verdicts_match_eip_3076() {
    type Case = (&'static [(u64, u64)], &'static [(u64, u64, bool)]);
    let cases: [Case; 4] = [
        (
            &[(10, 11), (12, 13), (20, 24)],
            &[
                (9, 10, false),
                (12, 13, false),
                (11, 14, false),
                (21, 22, false),
                (10, 24, false),
                (11, 12, false),
                (20, 25, true),
            ],
        ),
        (
            &[(3, 4), (4, 5)],
            &[(3, 4, false), (4, 5, false), (1, 10, false), (3, 3, false)],
        ),
        (
            &[(5, 15)],
            &[(5, 15, false), (6, 15, false), (5, 14, false)],
        ),
        (
            &[(15, 20)],
            &[
                (3, 4, false),
                (14, 19, false),
                (15, 20, false),
                (16, 20, false),
                (15, 21, true),
            ],
        ),
    ];
    for (history, attempts) in cases {
        let mut guard = open(&MemoryDisk::new()).unwrap();
        assert!(
            history
                .iter()
                .all(|(source, target)| guard.approve(&link(0, *source, *target, 0)).unwrap())
        );
        for (source, target, verdict) in attempts {
            assert_eq!(
                guard.approve(&link(0, *source, *target, 1)),
                Ok(*verdict),
                "{source} to {target}"
            );
        }
    }
}

#[test]
fn every_changed_byte_is_detected() {
    let mut disk = MemoryDisk::new();
    open(&disk).unwrap().approve(&link(0, 1, 2, 0)).unwrap();
    let bytes = disk.read(ByteCount::new(4096)).unwrap().unwrap();
    for index in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[index] ^= 1;
        for content in [&changed[..], &bytes[..index]] {
            disk.replace(content).unwrap();
            assert!(matches!(open(&disk), Err(OpenError::Damaged { .. })));
        }
    }
}

#[test]
fn import_raises_source_target_and_slot_separately() {
    let disks = [MemoryDisk::new(), MemoryDisk::new()];
    let [mut one, mut other] = disks.each_ref().map(|disk| open(disk).unwrap());
    assert!(one.approve(&link(0, 2, 9, 0)).unwrap() && other.approve(&link(0, 5, 6, 0)).unwrap());
    assert!(other.approve_slot(TimestampMs::new(7)).unwrap());
    one.import(other.watermark()).unwrap();
    one.import(StakeWatermark::default()).unwrap();
    disks[0].crash(Crash::Lost);
    let mut one = open(&disks[0]).unwrap();
    assert_eq!(
        [(4, 10), (5, 9), (5, 10)]
            .map(|(source, target)| one.approve(&link(0, source, target, 1)).unwrap()),
        [false, false, true]
    );
    assert_eq!(
        [6, 7, 8, 8].map(|time| one.approve_slot(TimestampMs::new(time)).unwrap()),
        [false, false, true, false]
    );
}

proptest! {
    #[test]
    fn approved_links_never_conflict_across_crashes(
        attempts in prop::collection::vec((0..2u32, 0..12u64, 0..12u64, 0..2u8, any::<bool>()), 0..40),
    ) {
        let (disk, mut approved) = (MemoryDisk::new(), Vec::<Link>::new());
        let mut guard = open(&disk).unwrap();
        for (era, source, target, block, crashes) in attempts {
            let link = link(era, source, target, block);
            if guard.approve(&link).unwrap() {
                prop_assert!(!approved.iter().any(|earlier| earlier.conflicts_with(&link)));
                approved.push(link);
            }
            if crashes {
                disk.crash(Crash::Lost);
                guard = open(&disk).unwrap();
            }
        }
    }
}
