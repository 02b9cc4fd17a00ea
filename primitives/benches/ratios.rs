//! Cost of the public interfaces relative to the underlying cryptographic functions.

use std::hint::black_box;

use ed25519_zebra::{VerificationKeyBytes, batch};
use pyralog_kit::measure::{Comparison, compare, report_cost};
use pyralog_primitives::batch::{BATCH_COUNT_MAX, BatchItem, verify_sources};
use pyralog_primitives::kernel::hash_pairs;
use pyralog_primitives::merkle::MountainRange;
use pyralog_primitives::mining::{MiningJob, Target};
use pyralog_primitives::{
    Domain, Hash, HashCount, LeafIndex, PublicKey, SecretKey, SignBytes, Signature,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

const MESSAGE_BYTES: usize = 250;
const SOURCE_COUNT: usize = 100;
const SIGNATURES_PER_SOURCE: usize = 100;
const RECORD_COUNT: usize = 16_384;
const RECORD_BYTES: usize = 250;

struct SignedMessage {
    signer: PublicKey,
    signature: Signature,
    message: SignBytes,
}

/// Returns messages signed with a different key each, as for transfers from many senders.
fn signed_messages(count: usize) -> Vec<SignedMessage> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut one = || {
        let (mut seed, mut text) = ([0; 32], [0; MESSAGE_BYTES - 16]);
        rng.fill_bytes(&mut seed);
        rng.fill_bytes(&mut text);
        let (key, message) = (SecretKey::from_seed(&seed), SignBytes::text(&text));
        SignedMessage {
            signer: key.public_key(),
            signature: key.sign(&message),
            message,
        }
    };
    (0..count).map(|_| one()).collect()
}

fn forge(signed: &mut SignedMessage) {
    signed.message = SignBytes::text(b"what was never signed");
}

/// Only verifies signatures: no per-item results, no search for invalid signatures, and
/// its own cheap randomness.
fn verify_with_library(signed: &[SignedMessage]) -> bool {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    signed.chunks(BATCH_COUNT_MAX).all(|chunk| {
        let mut verifier = batch::Verifier::new();
        for one in chunk {
            let key = VerificationKeyBytes::from(*one.signer.as_bytes());
            let signature = ed25519_zebra::Signature::from_bytes(one.signature.as_bytes());
            verifier.queue((key, signature, one.message.as_bytes()));
        }
        verifier.verify(&mut rng).is_ok()
    })
}

fn verify_with_sources(signed: &[SignedMessage], per_source: usize) -> usize {
    let item = |one: &SignedMessage| BatchItem::new(one.signer, one.signature, &one.message);
    let items: Vec<BatchItem> = signed.iter().map(item).collect();
    let sources: Vec<&[BatchItem]> = items.chunks(per_source).collect();
    verify_sources(&sources).len()
}

fn bench_signatures() {
    let count = SOURCE_COUNT * SIGNATURES_PER_SOURCE;
    let units = u32::try_from(count).expect("a small constant");
    let good = signed_messages(count);
    let claim = |what, floor, goal| Comparison {
        name: what,
        reference: "bare ZIP-215 batches",
        units,
        floor,
        goal,
    };
    let reference = || assert!(verify_with_library(&good));

    let whole = claim("signatures, all good", Some(0.9), None);
    compare(
        &whole,
        || verify_with_sources(&good, SIGNATURES_PER_SOURCE),
        reference,
    );

    let mut one_forger = signed_messages(count);
    one_forger[41 * SIGNATURES_PER_SOURCE..42 * SIGNATURES_PER_SOURCE]
        .iter_mut()
        .for_each(forge);
    let blamed = claim("signatures, 1 of 100 sources forges", Some(0.7), Some(0.9));
    compare(
        &blamed,
        || verify_with_sources(&one_forger, SIGNATURES_PER_SOURCE),
        reference,
    );

    let mut scattered = signed_messages(count);
    scattered.iter_mut().step_by(100).for_each(forge);
    let unknown = claim("signatures, 1 % forged, sources unknown", None, None);
    compare(&unknown, || verify_with_sources(&scattered, 1), reference);
}

fn bench_merkle_trees() {
    let mut bytes = vec![0; RECORD_COUNT * RECORD_BYTES];
    ChaCha8Rng::seed_from_u64(3).fill_bytes(&mut bytes);
    let records = || bytes.chunks_exact(RECORD_BYTES);
    let build = || {
        let mut range = MountainRange::new();
        range.extend(records());
        range
    };
    let claim = Comparison {
        name: "Merkle build, 250-byte records",
        reference: "raw BLAKE3 of the same bytes",
        units: u32::try_from(RECORD_COUNT).expect("a small constant"),
        floor: Some(0.7),
        goal: Some(0.9),
    };
    compare(&claim, || build().root(), || blake3::hash(&bytes));

    let mut grown = build();
    let mut next = records().cycle();
    report_cost("mountain range: append one", 1, || {
        grown.append(next.next().expect("a cycle of many has no end"));
    });
    let range = build();
    let mut index = 0;
    report_cost("mountain range: prove one of 16,384", 1, || {
        index = (index + 7919) % RECORD_COUNT as u64;
        range.prove(LeafIndex::new(index))
    });
    let (proof, root) = (
        range.prove(LeafIndex::new(5000)).expect("it is there"),
        range.root(),
    );
    let record = records().nth(5000).expect("it is there");
    report_cost("mountain range: verify one of 16,384", 1, || {
        proof.verify(root, record)
    });
}

fn bench_mining() {
    const NONCE_COUNT: u32 = 1 << 16;
    let job = MiningJob {
        seed: Hash::new([1; 32]),
        target: Target::from_difficulty(HashCount::new(1 << 60)),
    };
    let (inputs, mut hashes) = ([[1; 64]; 64], [[0; 32]; 64]);
    let claim = Comparison {
        name: "mining, search for a nonce",
        reference: "BLAKE3 lanes on fixed inputs",
        units: NONCE_COUNT,
        floor: Some(0.8),
        goal: Some(0.9),
    };
    let lanes = || {
        for _ in 0..NONCE_COUNT / 64 {
            hash_pairs(
                Domain::BlockWork,
                black_box(&inputs),
                black_box(&mut hashes),
            );
        }
    };
    compare(&claim, || job.search(0..NONCE_COUNT.into()), lanes);
}

fn main() {
    bench_signatures();
    bench_merkle_trees();
    bench_mining();
}
