//! Rules of signing.

use pyralog_consensus::Step;
use pyralog_primitives::SignBytes;
use pyralog_safety::disk::{Crash, MemoryDisk};
use pyralog_safety::guard::{FILE_BYTES_MAX, GuardError, SigningRoot};

use crate::{open, open_enabled, position, secret, sign, signature};

#[test]
fn positions_above_the_watermark_are_signed() {
    let mut guard = open_enabled(&MemoryDisk::new());
    assert_eq!(guard.watermark(), None);
    for position in [
        position(1, 0, Step::Proposal),
        position(1, 0, Step::Prevote),
        position(1, 2, Step::ViewChange),
        position(1, 2, Step::Precommit),
        position(9, 0, Step::Prevote),
    ] {
        let text = format!("{position:?}");
        assert_eq!(sign(&mut guard, position, &text), Ok(signature(&text)));
        assert_eq!(guard.watermark(), Some(position));
    }
}

#[test]
fn conflicting_message_is_refused_without_using_the_key() {
    let mut guard = open_enabled(&MemoryDisk::new());
    let at = position(5, 1, Step::Prevote);
    sign(&mut guard, at, "a").unwrap();
    let other = SignBytes::text(b"b");
    let refused = guard.sign(at, &other, |_| panic!("the key was used"));
    let conflict = GuardError::Conflict {
        position: at,
        signed: Some(SigningRoot::of_message(&SignBytes::text(b"a"))),
        asked: SigningRoot::of_message(&other),
    };
    assert_eq!(refused, Err(conflict.clone()));
    let text = conflict.to_string();
    assert!(text.contains("at height 5, round 1, prevote: the key has already signed another"));
    assert_eq!(sign(&mut guard, at, "a"), Ok(signature("a")));
}

#[test]
fn positions_below_the_watermark_are_refused() {
    let mut guard = open_enabled(&MemoryDisk::new());
    sign(&mut guard, position(5, 1, Step::Prevote), "old").unwrap();
    let watermark = position(5, 2, Step::Prevote);
    sign(&mut guard, watermark, "new").unwrap();
    for below in [
        position(4, 9, Step::Precommit),
        position(5, 1, Step::Prevote),
        position(5, 1, Step::Precommit),
        position(5, 2, Step::ViewChange),
        position(5, 2, Step::Proposal),
    ] {
        let refused = sign(&mut guard, below, "old");
        let regression = GuardError::Regression {
            position: below,
            watermark,
        };
        assert_eq!(refused, Err(regression));
    }
    sign(&mut guard, position(5, 2, Step::Precommit), "later").unwrap();
}

#[test]
fn restarted_validator_gets_its_signatures_of_the_round_again() {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    let steps = [
        Step::ViewChange,
        Step::Proposal,
        Step::Prevote,
        Step::Precommit,
    ];
    sign(&mut guard, position(5, 0, Step::Precommit), "before").unwrap();
    for step in steps {
        sign(&mut guard, position(5, 1, step), &format!("{step:?}")).unwrap();
    }
    disk.crash(Crash::Lost);
    let mut guard = open_enabled(&disk);
    let signed: Vec<Step> = guard
        .signed_positions()
        .iter()
        .map(|signed| signed.step)
        .collect();
    assert_eq!(signed, steps);
    for step in steps {
        let text = format!("{step:?}");
        let bytes = SignBytes::text(text.as_bytes());
        let again = guard.sign(position(5, 1, step), &bytes, |_| panic!("signed anew"));
        assert_eq!(again, Ok(signature(&text)));
        let other = sign(&mut guard, position(5, 1, step), "other");
        assert!(matches!(other, Err(GuardError::Conflict { .. })));
    }
}

#[test]
fn signing_is_disabled_after_every_start() {
    let disk = MemoryDisk::new();
    for round in 0..2 {
        let (mut guard, found) = open(&disk).unwrap();
        assert_eq!(found.is_new, round == 0);
        let at = position(1, round, Step::Prevote);
        assert!(guard.is_signing_disabled());
        assert_eq!(sign(&mut guard, at, "a"), Err(GuardError::SigningDisabled));
        guard.enable_signing();
        sign(&mut guard, at, "a").unwrap();
        guard.disable_signing();
        assert_eq!(sign(&mut guard, at, "a"), Err(GuardError::SigningDisabled));
    }
}

#[test]
fn file_stays_within_its_limit_and_keeps_the_watermark() {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    let rounds = 1_000;
    let mut longest = 0;
    for round in 0..rounds {
        for step in [Step::Prevote, Step::Precommit] {
            sign(&mut guard, position(3, round, step), "a").unwrap();
            let length = disk.content().unwrap().len();
            longest = longest.max(length);
            disk.crash(Crash::Lost);
        }
        guard = open_enabled(&disk);
        assert_eq!(guard.watermark(), Some(position(3, round, Step::Precommit)));
        assert_eq!(
            guard.signed_positions().len(),
            2,
            "the other step of the round"
        );
    }
    assert_eq!(longest, FILE_BYTES_MAX);
}

#[test]
fn unsynced_records_are_restored_from_a_log() {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    let (first, second) = (
        position(3, 0, Step::Prevote),
        position(3, 0, Step::Precommit),
    );
    sign(&mut guard, first, "a").unwrap();
    let bytes = SignBytes::text(b"b");
    let signed = guard.sign_unsynced(second, &bytes, |bytes| secret().sign(bytes));
    assert_eq!(signed, Ok(signature("b")));
    disk.crash(Crash::Lost);
    let mut guard = open_enabled(&disk);
    assert_eq!(guard.watermark(), Some(first));
    for (position, text) in [(first, "a"), (second, "b"), (second, "c"), (first, "c")] {
        let root = SigningRoot::of_message(&SignBytes::text(text.as_bytes()));
        guard.restore(position, root).unwrap();
    }
    assert_eq!(sign(&mut guard, second, "b"), Ok(signature("b")));
    assert!(sign(&mut guard, second, "c").is_err());
    assert_eq!(sign(&mut guard, first, "a"), Ok(signature("a")));
}

#[test]
fn killed_process_loses_no_signature() {
    let disk = MemoryDisk::new();
    let mut guard = open_enabled(&disk);
    let bytes = SignBytes::text(b"a");
    let at = position(3, 0, Step::Prevote);
    let signed = guard.sign_unsynced(at, &bytes, |bytes| secret().sign(bytes));
    assert!(signed.is_ok() && disk.unsynced().get() > 0);
    disk.restart();
    assert_eq!(open_enabled(&disk).watermark(), Some(at));
}
