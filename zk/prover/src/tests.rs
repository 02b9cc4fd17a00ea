mod import;

use std::sync::LazyLock;

use ark_bn254::Fr;
use pyralog_kit::scale;
use pyralog_zk::groth16::{Groth16Error, KeyError, Proof, PublicInput, UNSAFE_KEYS, VerifyingKey};
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::transfer::{TransferCircuit, Units};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use super::*;

/// Key that all tests here share.
static BID_KEY: LazyLock<CircuitKey> =
    LazyLock::new(|| unsafe_setup(DevCircuit::SealedBid).unwrap());

fn rng() -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(1)
}

/// Decodes the verifying key as the verifier of a network with this chain id does.
fn verifying_key(key: &CircuitKey, chain_id: &str) -> Result<VerifyingKey, KeyError> {
    let inputs = u16::try_from(key.input_count()).unwrap();
    VerifyingKey::decode(&key.verifying_bytes(), key.hash(), inputs, chain_id)
}

fn bid(from: u64, amount: u64, to: u64) -> (BidRange, Bid) {
    let bid = Bid {
        secret: Fr::from(11),
        amount: Units::new(amount),
        blinding: Fr::from(12),
    };
    let range = BidRange {
        commitment: bid.commitment(),
        from: Units::new(from),
        to: Units::new(to),
        external: Fr::from(13),
    };
    (range, bid)
}

#[test]
fn each_circuit_matches_the_hash_recorded_for_its_key() {
    // Each circuit is the one for which its key was recorded. If a circuit changed, its
    // hash differs here: generate its key again, and update both records.
    let made = DevCircuit::ALL.map(|circuit| circuit.constraints().unwrap().hash());
    assert_eq!(
        made,
        DevCircuit::ALL.map(|circuit| circuit.expected_hashes().circuit)
    );
}

/// Generates the keys of the circuits. Most take long, so they are included
/// only above scale 1.
fn generate_keys() -> Vec<(DevCircuit, CircuitKey)> {
    let is_all = scale() > 1;
    let [transfer, _, others @ ..] = DevCircuit::ALL;
    let mut made = vec![(DevCircuit::SealedBid, BID_KEY.clone())];
    let others = others.into_iter().filter(|_| is_all);
    for circuit in std::iter::once(transfer).chain(others) {
        made.push((circuit, unsafe_setup(circuit).unwrap()));
    }
    made
}

#[test]
fn unsafe_keys_are_reproducible_and_known_to_the_verifier() {
    assert_eq!(
        DevCircuit::ALL.map(|circuit| circuit.expected_hashes().key),
        UNSAFE_KEYS
    );
    let made = generate_keys();
    for (circuit, key) in &made {
        assert_eq!(key.hash(), circuit.expected_hashes().key);
        assert_eq!(key.circuit(), circuit.expected_hashes().circuit);
        assert!(key.is_unsafe());
        for chain_id in ["dev-1", "dev-"] {
            assert!(verifying_key(key, chain_id).is_ok());
        }
        for chain_id in ["pyralog-1", "dev", "", "my-dev-1", "DEV-1"] {
            let refused = verifying_key(key, chain_id).unwrap_err();
            assert_eq!(refused, KeyError::Unsafe { key: key.hash() });
        }
    }
}

#[test]
fn sealed_bid_proof_holds_for_its_own_inputs_only() {
    let key = &*BID_KEY;
    let (range, bid) = bid(10, 15, 20);
    let circuit = SealedBidCircuit::new(&range, &bid);
    let bytes = key.prove(circuit.clone(), &mut rng()).unwrap();
    let verifying_key = verifying_key(key, "dev-1").unwrap();
    let proof = Proof::decode(&bytes).unwrap();
    assert_eq!(verifying_key.verify(&proof, &range.inputs()), Ok(()));
    for index in 0..4 {
        let mut inputs = range.inputs();
        inputs[index] = PublicInput::new(inputs[index].get() + Fr::from(1));
        assert_eq!(
            verifying_key.verify(&proof, &inputs),
            Err(Groth16Error::InvalidProof)
        );
    }
    // Other randomness gives other bytes for the same statement.
    let mut other = ChaCha8Rng::seed_from_u64(2);
    assert_ne!(key.prove(circuit, &mut other).unwrap(), bytes);
}

#[test]
fn false_statement_cannot_be_proved() {
    let (range, bid) = bid(10, 21, 20);
    let refused = BID_KEY.prove(SealedBidCircuit::new(&range, &bid), &mut rng());
    assert!(matches!(refused, Err(ProveError::Unsatisfied)));
    let refused = BID_KEY.prove(TransferCircuit::blank(), &mut rng());
    assert!(matches!(refused, Err(ProveError::WrongCircuit)));
}

#[test]
fn extra_constraint_changes_the_circuit_hash() {
    let constraints = DevCircuit::SealedBid.constraints().unwrap();
    let mut changed = constraints.clone();
    changed.rows.pop();
    assert_ne!(changed.hash(), constraints.hash());
    let mut changed = constraints.clone();
    changed.rows[0][0][0].1 += Fr::from(1);
    assert_ne!(changed.hash(), constraints.hash());
    assert_eq!(constraints.public_count(), 4);
}
