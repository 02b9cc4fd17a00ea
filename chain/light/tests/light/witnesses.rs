//! Proofs and submissions, with witnesses that sign everything.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::num::NonZeroUsize;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ed25519_dalek::{Signer, SigningKey};
use pyralog_light::timestamp::TimestampedHeaders;
use pyralog_light::witness::{
    Cosigned, Log, LogKey, LogSigningKey, Policy, SignatureLine, Submission, SubmissionError,
    TlogProof, TlogProofError, WitnessKey,
};
use pyralog_primitives::block::Header;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use sha2::{Digest, Sha256};

/// Time of the blocks, in seconds.
const TIME: u64 = 1_800_000_000;

fn headers(number: u64) -> TimestampedHeaders {
    let header = include_bytes!("../../testdata/block.header");
    let mut header = Header::decode(header).unwrap();
    header.time = TimestampMs::new(TIME * 1000 + number);
    TimestampedHeaders::new([&header])
}

fn log(size: u64) -> Log {
    let mut log = Log::default();
    for number in 0..size {
        assert_eq!(log.append(&headers(number)), Ok(LeafIndex::new(number)));
    }
    log
}

fn key() -> LogSigningKey {
    LogSigningKey::from_seed(&[1; 32])
}

/// Witness that cosigns without checks.
struct Witness {
    name: &'static str,
    key: SigningKey,
}

impl Witness {
    fn new(name: &'static str, seed: u8) -> Self {
        let key = SigningKey::from_bytes(&[seed; 32]);
        Self { name, key }
    }

    fn id(&self) -> [u8; 4] {
        let key = self.key.verifying_key();
        let hash = Sha256::digest([self.name.as_bytes(), b"\n\x04", key.as_bytes()].concat());
        hash[..4].try_into().unwrap()
    }

    fn verifier_key(&self) -> WitnessKey {
        let id = u32::from_be_bytes(self.id());
        let key = [&[4], &self.key.verifying_key().as_bytes()[..]].concat();
        let text = format!("{}+{id:08x}+{}", self.name, BASE64_STANDARD.encode(key));
        text.parse().unwrap()
    }

    /// Returns the response to a request.
    fn cosign(&self, request: &str, time: u64) -> String {
        let checkpoint = request.split("\n\n").nth(1).unwrap();
        let message = format!("cosignature/v1\ntime {time}\n{checkpoint}\n");
        let signature = self.key.sign(message.as_bytes()).to_bytes();
        let line = [&self.id()[..], &time.to_be_bytes(), &signature].concat();
        format!("— {} {}\n", self.name, BASE64_STANDARD.encode(line))
    }
}

fn submit(log: &Log, witness: &Witness, time: u64) -> Vec<SignatureLine> {
    let checkpoint = log.checkpoint(&key());
    let mut submission = Submission::new(log, &checkpoint);
    let response = witness.cosign(&submission.request(), time);
    let lines = submission.on_response(200, response.as_bytes());
    lines.unwrap().unwrap()
}

/// Returns the proof of an entry, cosigned one second after the other.
fn prove(log: &Log, index: u64, witnesses: &[Witness]) -> String {
    let mut checkpoint = log.checkpoint(&key());
    for (time, witness) in (TIME..).zip(witnesses) {
        checkpoint.add_cosignatures(submit(log, witness, time));
    }
    log.prove(LeafIndex::new(index), checkpoint).to_string()
}

fn policy(witnesses: &[Witness], quorum: usize) -> Policy {
    Policy {
        log: key().verifier_key(),
        witnesses: witnesses.iter().map(Witness::verifier_key).collect(),
        quorum: NonZeroUsize::new(quorum).unwrap(),
    }
}

fn verify(file: &[u8], number: u64, policy: &Policy) -> Result<Cosigned, TlogProofError> {
    TlogProof::decode(file)?.verify(&headers(number), policy)
}

fn two_witnesses() -> [Witness; 2] {
    [Witness::new("example.com/a", 2), Witness::new("b", 3)]
}

#[test]
fn every_entry_of_a_cosigned_log_is_proved() {
    let witnesses = two_witnesses();
    let log = log(11);
    for index in 0..11 {
        let file = prove(&log, index, &witnesses);
        let cosigned = verify(file.as_bytes(), index, &policy(&witnesses, 2)).unwrap();
        assert_eq!(cosigned.witnesses, ["example.com/a", "b"]);
        let place = (LeafIndex::new(index), LeafCount::new(11));
        assert_eq!((cosigned.index, cosigned.log_size), place);
        // Both had seen it one second after the first.
        assert_eq!(cosigned.time, TimestampMs::new((TIME + 1) * 1000));
        let first = verify(file.as_bytes(), index, &policy(&witnesses, 1)).unwrap();
        assert_eq!(first.time, TimestampMs::new(TIME * 1000));
        let other = verify(file.as_bytes(), index + 1, &policy(&witnesses, 2));
        assert_eq!(other, Err(TlogProofError::NotIncluded));
    }
}

#[test]
fn every_changed_byte_is_rejected() {
    let witnesses = two_witnesses();
    let policy = policy(&witnesses, 2);
    let file = prove(&log(6), 3, &witnesses).into_bytes();
    assert!(verify(&file, 3, &policy).is_ok());
    for index in 0..file.len() {
        for bit in [1, 32] {
            let mut changed = file.clone();
            changed[index] ^= bit;
            assert!(verify(&changed, 3, &policy).is_err(), "byte {index}");
        }
        assert!(verify(&file[..index], 3, &policy).is_err(), "{index} bytes");
    }
    let longer = [&file[..], b"\n"].concat();
    assert!(verify(&longer, 3, &policy).is_err());
}

#[test]
fn signatures_by_others_do_not_count() {
    let file = prove(&log(3), 1, &two_witnesses());
    let verify = |policy: &Policy| verify(file.as_bytes(), 1, policy);
    let too_few = |quorum, found: &[&str]| {
        Err(TlogProofError::TooFewWitnesses {
            quorum: NonZeroUsize::new(quorum).unwrap(),
            found: found.iter().map(|name| (*name).to_owned()).collect(),
        })
    };
    let stranger = Witness::new("b", 4);
    assert_eq!(verify(&policy(&[stranger], 1)), too_few(1, &[]));
    // The same key twice is not two witnesses.
    let [a, _] = two_witnesses();
    let [again, _] = two_witnesses();
    assert_eq!(
        verify(&policy(&[a, again], 2)),
        too_few(2, &["example.com/a"])
    );

    let mut other = policy(&two_witnesses(), 2);
    other.log = LogSigningKey::from_seed(&[9; 32]).verifier_key();
    let error = verify(&other).unwrap_err();
    assert!(matches!(error, TlogProofError::OtherLog { .. }), "{error}");
}

#[test]
fn cosignature_long_before_the_block_is_rejected() {
    let [a, _] = two_witnesses();
    let log = log(1);
    for (difference, is_valid) in [(300, true), (301, false)] {
        let mut checkpoint = log.checkpoint(&key());
        checkpoint.add_cosignatures(submit(&log, &a, TIME - difference));
        let file = log.prove(LeafIndex::new(0), checkpoint).to_string();
        let result = verify(file.as_bytes(), 0, &policy(&[Witness::new(a.name, 2)], 1));
        assert_eq!(result.is_ok(), is_valid, "{result:?}");
    }
}

#[test]
fn log_file_round_trips_and_is_strict() {
    let mut log = log(5);
    let file = log.encode();
    assert_eq!(file.len(), 5 * 65);
    assert_eq!(Log::decode(&file), Ok(log.clone()));
    assert_eq!(log.append(&headers(2)), Ok(LeafIndex::new(2)));
    assert_eq!(log.size(), LeafCount::new(5));
    assert!(file.starts_with(&headers(0).sha256().to_string()));
    for changed in [
        &file[1..],
        &file[..file.len() - 1],
        &file.to_uppercase(),
        &format!("{file}\n"),
    ] {
        assert!(Log::decode(changed).is_err());
    }
}

#[test]
fn submission_adapts_to_the_size_that_the_witness_knows() {
    let log = log(5);
    let checkpoint = log.checkpoint(&key());
    let mut submission = Submission::new(&log, &checkpoint);
    assert!(submission.request().starts_with("old 4\n"));
    assert_eq!(submission.on_response(409, b"2\n"), Ok(None));
    let request = submission.request();
    assert!(request.starts_with("old 2\n"));
    assert!(request.ends_with(&format!("\n\n{checkpoint}")));
    assert_eq!(
        submission.on_response(409, b"3\n"),
        Err(SubmissionError::Conflict)
    );
}

#[test]
fn refusals_of_a_witness_are_typed() {
    let log = log(2);
    let checkpoint = log.checkpoint(&key());
    let respond =
        |status, body: &[u8]| Submission::new(&log, &checkpoint).on_response(status, body);
    let longer = SubmissionError::MissingEntries {
        known: LeafCount::new(3),
        size: LeafCount::new(2),
    };
    assert_eq!(respond(409, b"3\n"), Err(longer));
    assert_eq!(respond(403, b""), Err(SubmissionError::UnknownLog));
    assert_eq!(respond(404, b""), Err(SubmissionError::UnknownLog));
    assert_eq!(respond(422, b""), Err(SubmissionError::Inconsistent));
    assert_eq!(respond(500, b""), Err(SubmissionError::Status(500)));
    for (status, body) in [
        (200, &b""[..]),
        (200, b"\xff"),
        (200, b"\xe2\x80\x94 a b\n"),
        (409, b"03\n"),
        (409, b"3"),
    ] {
        let result = respond(status, body);
        assert!(
            matches!(result, Err(SubmissionError::Malformed(_))),
            "{result:?}"
        );
    }
}

#[test]
fn keys_have_one_spelling() {
    let key = key();
    let text = key.verifier_key().to_string();
    assert_eq!(text.parse::<LogKey>(), Ok(key.verifier_key()));
    assert!(text.parse::<WitnessKey>().is_err());
    let stored = key.encode();
    let decoded = LogSigningKey::decode(&stored).unwrap();
    assert_eq!(*decoded.encode(), *stored);
    assert!(!format!("{key:?}").contains("PRIVATE"));
    for index in 0..text.len() {
        let mut changed = text.clone().into_bytes();
        changed[index] ^= 1;
        let changed = String::from_utf8(changed).unwrap();
        assert!(changed.parse::<LogKey>().is_err(), "{changed}");
    }
}
