//! Decoders of proofs and related data.

use ark_bn254::Fr;
use ark_relations::gr1cs::{
    ConstraintSynthesizer, ConstraintSystemRef, LinearCombination, SynthesisError, Variable,
};
use pyralog_primitives::zk::{FieldElement, NoteCiphertext, ShieldedOutput};
use pyralog_primitives::{Height, LeafIndex, TimestampMs};
use pyralog_prover::notes::{Keys, ShieldedAddress, WalletSeed, decrypt_note};
use pyralog_work::timelock::TimeLock;
use pyralog_zk::eddsa::{Attestation, AttestationKey};
use pyralog_zk::groth16::{KeyHash, Proof, PublicInput, VerifyingKey};
use pyralog_zk::stark::append::{self, LogHead, Record, Sequence};
use pyralog_zk::stark::linkage::{self, ChainPoint, Header};
use pyralog_zk::stark::{self, Inclusion, StarkError, TreeDigest};
use pyralog_zk::stark::{AirId, StarkClaim};
use pyralog_zk::transfer::NoteHasher;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

/// Decodes 32 bytes as a key, 64 bytes as a signature.
pub(crate) fn attestation(bytes: &[u8]) {
    if let Ok(key) = bytes.try_into().map(AttestationKey::from_bytes) {
        if let Ok(key) = key {
            assert_eq!(key.to_bytes(), bytes);
        }
    } else if let Ok(Ok(attestation)) = bytes.try_into().map(Attestation::decode) {
        assert_eq!(attestation.encode(), bytes);
    }
}

/// Decodes a verifying key under its own hash, as if it were registered, with the number
/// of inputs that it declares: the lowest byte of the point count is at offset 224.
pub(crate) fn groth16_key(bytes: &[u8]) {
    let name = KeyHash::of(bytes);
    let points = bytes.get(224).map_or(0, |count| u16::from(*count));
    if let Ok(key) = VerifyingKey::decode(bytes, name, points.saturating_sub(1), "fuzz") {
        assert_eq!(key.hash(), name);
    }
}

pub(crate) fn groth16_proof(bytes: &[u8]) {
    if let Ok(proof) = Proof::decode(bytes) {
        assert_eq!(proof.encode(), bytes);
    }
}

/// Verifies a claim of 73 bytes followed by its proof. The fuzzer cannot create proofs,
/// so only the seed is accepted. A panic in the library ends the fuzzing, although the
/// verifier would catch it.
pub(crate) fn stark_proof(bytes: &[u8]) {
    let Some((claim, proof)) = bytes.split_at_checked(73) else {
        return;
    };
    let (digests, rest) = claim.as_chunks::<32>();
    let [root, leaf] = [digests[0], digests[1]].map(TreeDigest::from_bytes);
    let (Ok(root), Ok(leaf)) = (root, leaf) else {
        return;
    };
    let index = u64::from_le_bytes(rest[..8].try_into().expect("nine bytes are left"));
    if let Ok(claim) = Inclusion::new(root, leaf, LeafIndex::new(index), rest[8]) {
        let verdict = stark::verify(&claim, proof);
        assert_ne!(verdict, Err(StarkError::Panicked));
    }
}

pub(crate) fn time_lock(bytes: &[u8]) {
    if let Ok(lock) = TimeLock::decode(bytes) {
        assert_eq!(lock.encode(), bytes);
    }
}

/// Returns a digest derived from a number.
pub fn digest(number: u8) -> TreeDigest {
    let mut bytes = [0; 32];
    bytes[0] = number;
    TreeDigest::from_bytes(bytes).expect("a small number is below the modulus")
}

/// Returns the records that append-batch proofs are verified for.
pub fn records() -> Vec<Record> {
    let record = |number: u8| Record {
        sequence: Sequence::new(u64::from(number) * 3 + 1),
        amounts: [u32::from(number); 2],
        content: digest(number),
    };
    (0..40).map(record).collect()
}

/// Decodes the proof alone; claims are not decoded from bytes.
pub(crate) fn append_proof(bytes: &[u8]) {
    let claim = append::append(&LogHead::EMPTY, &records()).expect("the records are good");
    let verdict = append::verify(&claim, bytes);
    assert_ne!(verdict, Err(StarkError::Panicked));
}

/// Returns the headers that linkage proofs are verified for, and the point before them.
pub fn headers() -> (ChainPoint, Vec<Header>) {
    let from = ChainPoint::new(digest(0), Height::new(1), TimestampMs::new(0));
    let header = |number: u8| Header {
        state: digest(number),
        time: TimestampMs::new(u64::from(number) * 1_000 + 1),
        validator_set: digest(1),
    };
    let from = from.expect("both numbers are small");
    (from, (0..20).map(header).collect())
}

pub(crate) fn linkage_proof(bytes: &[u8]) {
    let (from, headers) = headers();
    let claim = linkage::link(&from, &headers).expect("the headers are good");
    let verdict = linkage::verify(&claim, bytes);
    assert_ne!(verdict, Err(StarkError::Panicked));
}

/// Returns the keys that decrypt the notes.
pub fn keys() -> Keys {
    Keys::new(&WalletSeed::new([1; 32]))
}

/// Decodes a commitment followed by its encrypted note, as a wallet scans them.
pub(crate) fn encrypted_note(bytes: &[u8]) {
    let Some((commitment, note)) = bytes.split_first_chunk() else {
        return;
    };
    let (Ok(commitment), Ok(note)) = (PublicInput::from_bytes(*commitment), note.try_into()) else {
        return;
    };
    let output = ShieldedOutput {
        commitment: FieldElement::new(commitment.to_bytes()),
        ciphertext: NoteCiphertext::new(note),
    };
    if let Some(note) = decrypt_note(keys().viewing_key(), &output) {
        let own = NoteHasher::default().commitment(&note);
        assert_eq!(own, commitment.get());
    }
}

pub(crate) fn note_address(bytes: &[u8]) {
    if let Ok(Ok(address)) = bytes.try_into().map(ShieldedAddress::decode) {
        assert_eq!(address.encode(), bytes);
    }
}

pub(crate) fn stark_claim(bytes: &[u8]) {
    for air in [
        AirId::MerkleInclusion,
        AirId::AppendBatch,
        AirId::HeaderLinkage,
    ] {
        if let Some(claim) = StarkClaim::decode(air, bytes) {
            assert_eq!(claim.encode(), bytes);
        }
    }
}

/// Circuit of the ceremony in `zk/prover`: `x³ + x + 5 = y` with a public y.
#[derive(Clone)]
struct CubeCircuit(u64);

impl ConstraintSynthesizer<Fr> for CubeCircuit {
    fn generate_constraints(self, system: ConstraintSystemRef<Fr>) -> Result<(), SynthesisError> {
        let (one, x) = (Fr::from(1), Fr::from(self.0));
        let y = system.new_input_variable(|| Ok(x * x * x + x + Fr::from(5)))?;
        let given = system.new_witness_variable(|| Ok(x))?;
        let square = system.new_witness_variable(|| Ok(x * x))?;
        let sum = |terms: &[(Fr, Variable)]| LinearCombination(terms.to_vec());
        system.enforce_r1cs_constraint(
            || sum(&[(one, given)]),
            || sum(&[(one, given)]),
            || sum(&[(one, square)]),
        )?;
        system.enforce_r1cs_constraint(
            || sum(&[(one, square), (one, Variable::One)]),
            || sum(&[(one, given)]),
            || sum(&[(one, y), (-Fr::from(5), Variable::One)]),
        )
    }
}

/// Decodes the result of a setup ceremony, and checks that an accepted key makes proofs
/// that the verifier accepts.
pub(crate) fn zkey(bytes: &[u8]) {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    if let Ok(key) = pyralog_prover::import_zkey(bytes, CubeCircuit(3), &mut rng) {
        assert!(!key.is_unsafe());
        let proof = key
            .prove(CubeCircuit(4), &mut rng)
            .expect("it proves for one x");
        let read = VerifyingKey::decode(&key.verifying_bytes(), key.hash(), 1, "fuzz");
        let gate = read.expect("the import asked the gate");
        let proof = Proof::decode(&proof).expect("it was made by us");
        let y = PublicInput::new(Fr::from(4 * 4 * 4 + 4 + 5));
        assert_eq!(gate.verify(&proof, &[y]), Ok(()));
    }
}
