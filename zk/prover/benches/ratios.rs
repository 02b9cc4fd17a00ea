//! Benchmarks of Groth16 proving against the multi-scalar multiplications and FFTs that
//! every proof needs.

use std::cell::OnceCell;
use std::time::Duration;

use ark_bn254::{Bn254, Fr, G1Projective, G2Projective};
use ark_ec::VariableBaseMSM;
use ark_ff::{BigInt, FftField, PrimeField};
use ark_groth16::r1cs_to_qap::{LibsnarkReduction, R1CSToQAP};
use ark_groth16::{Groth16, ProvingKey};
use ark_poly::{EvaluationDomain, GeneralEvaluationDomain};
use ark_relations::gr1cs::{
    ConstraintSynthesizer, ConstraintSystem, OptimizationGoal, R1CS_PREDICATE_LABEL,
};
use ark_std::rand::rngs::StdRng;
use pyralog_kit::measure::{
    Comparison, Limit, compare, compare_once_to_limit, compare_smaller_reference, compare_to_limit,
};
use pyralog_primitives::zk::{CompactAction, Groth16Proof, ShieldedKind, StatementId};
use pyralog_primitives::{Amount, GenesisHash, Hash, Height, PublicKey, VotingPower};
use pyralog_prover::notes::{Payment, Wallet, WalletSeed};
use pyralog_prover::{CircuitKey, DevCircuit, unsafe_setup};
use pyralog_zk::eddsa::AttestationSecret;
use pyralog_zk::groth16::{BATCH_COUNT_MAX, Claim, KeyHash, Proof, VerifyingKey};
use pyralog_zk::quorum::{
    AttestationSet, Attester, Quorum, QuorumCircuit, SlotCount, attestation_message,
};
use pyralog_zk::transfer::{Transfer, TransferCircuit};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

type Domain = GeneralEvaluationDomain<Fr>;

fn rng() -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(1)
}

/// Returns a payment from one wallet to another.
fn transfer() -> (Transfer, TransferCircuit) {
    let [mut alice, bob] = [1, 2].map(|seed| Wallet::new(&WalletSeed::new([seed; 32])));
    let amount = Amount::new(1_000);
    let shield = Payment {
        network: GenesisHash::new(Hash::new([1; 32])),
        sender: PublicKey::new([2; 32]),
        kind: ShieldedKind::Shield { amount },
        fee: Amount::ZERO,
        deposit: Amount::ZERO,
        to: *alice.keys().viewing_key().address(),
        amount,
    };
    let shielded = alice
        .build_transfer(&shield, &mut rng())
        .expect("no note is needed");
    let action = shielded.to_action(StatementId::new(1), Groth16Proof::new([0; 128]));
    let scanned = alice.scan(&CompactAction {
        height: Height::FIRST,
        nullifiers: action.nullifiers,
        outputs: action.outputs,
    });
    scanned.expect("the action is valid");
    let payment = Payment {
        kind: ShieldedKind::Transfer,
        fee: Amount::new(10),
        to: *bob.keys().viewing_key().address(),
        amount: Amount::new(300),
        ..shield
    };
    let transfer = alice.build_transfer(&payment, &mut rng());
    let transfer = transfer.expect("the note covers it");
    (transfer.public, transfer.circuit())
}

/// Lower bound of the proving cost: only the multi-scalar multiplications and FFTs.
struct LowerBound {
    key: ProvingKey<Bn254>,
    domain: Domain,
    coset: Domain,
    values: [Vec<Fr>; 3],
    wires: Vec<BigInt<4>>,
    public: usize,
    quotient: Vec<BigInt<4>>,
}

impl LowerBound {
    /// Prepares the measurement. The key has other secrets than the proving key under
    /// test, but as many points; the witness and the quotient are those of the proof.
    fn of(circuit: TransferCircuit) -> Self {
        let mut rng: StdRng = ark_std::rand::SeedableRng::seed_from_u64(1);
        let key = Groth16::<Bn254>::generate_random_parameters_with_reduction(
            DevCircuit::Transfer,
            &mut rng,
        );
        let system = ConstraintSystem::<Fr>::new_ref();
        system.set_optimization_goal(OptimizationGoal::Constraints);
        let put = circuit.generate_constraints(system.clone());
        put.expect("the circuit can be put together");
        system.finalize();
        let matrices = system.to_matrices().expect("matrices were wanted");
        let mut wires = system.instance_assignment().expect("wires have values");
        let (public, rows) = (wires.len(), system.num_constraints());
        wires.extend(system.witness_assignment().expect("wires have values"));
        let quotient = LibsnarkReduction::witness_map_from_matrices::<Fr, Domain>(
            &matrices[R1CS_PREDICATE_LABEL],
            public,
            rows,
            &wires,
        );
        let quotient = quotient.expect("the domain is small");
        let domain = Domain::new(public + rows).expect("the domain is small");
        Self {
            key: key.expect("the circuit can be put together"),
            coset: domain.get_coset(Fr::GENERATOR).expect("it is not zero"),
            domain,
            values: [1, 2, 3]
                .map(|from| quotient.iter().map(|one| *one * Fr::from(from)).collect()),
            wires: wires[1..].iter().map(|wire| wire.into_bigint()).collect(),
            public,
            quotient: quotient.iter().map(|one| one.into_bigint()).collect(),
        }
    }

    /// Runs seven FFTs and five multi-scalar multiplications.
    fn run(&self) -> (Vec<Fr>, [G1Projective; 4], G2Projective) {
        let mut values = self.values.clone();
        for values in &mut values {
            self.domain.ifft_in_place(values);
            self.coset.fft_in_place(values);
        }
        let [mut quotient, ..] = values;
        self.coset.ifft_in_place(&mut quotient);
        let (key, wires) = (&self.key, &self.wires);
        let sums = [
            G1Projective::msm_bigint(&key.h_query, &self.quotient),
            G1Projective::msm_bigint(&key.l_query, &wires[self.public - 1..]),
            G1Projective::msm_bigint(&key.a_query[1..], wires),
            G1Projective::msm_bigint(&key.b_g1_query[1..], wires),
        ];
        let second = G2Projective::msm_bigint(&key.b_g2_query[1..], wires);
        (quotient, sums, second)
    }
}

/// Decodes the verifying key as the verifier does.
fn verifying_key(key: &CircuitKey) -> VerifyingKey {
    let bytes = key.verifying_bytes();
    let inputs = u16::try_from(key.input_count()).expect("there are few inputs");
    let verifying_key = VerifyingKey::decode(&bytes, KeyHash::of(&bytes), inputs, "dev-bench");
    verifying_key.expect("it is a good key")
}

fn shielded_transfer() {
    let key = unsafe_setup(DevCircuit::Transfer).expect("the circuit can be put together");
    let (public, circuit) = transfer();
    let prove = || key.prove(circuit.clone(), &mut rng()).expect("it is so");
    let floor = LowerBound::of(circuit.clone());
    compare_to_limit(
        &Limit {
            name: "Groth16, shielded transfer, proved",
            units: 1,
            time: Duration::from_secs(2),
            goal: Some(4.0),
        },
        prove,
    );
    compare(
        &Comparison {
            name: "Groth16, shielded transfer, proved",
            reference: "its sums and transforms",
            units: 1,
            floor: Some(0.8),
            goal: Some(0.95),
        },
        prove,
        || floor.run(),
    );
    let (verifying_key, proof) = (verifying_key(&key), prove());
    compare_batch(&verifying_key, &proof, &public, BATCH_COUNT_MAX, Some(4.0));
    // The batch size of the mempool.
    compare_batch(&verifying_key, &proof, &public, 32, None);
    compare_to_limit(
        &Limit {
            name: "Groth16, shielded transfer, verified",
            units: 1,
            time: Duration::from_micros(2_500),
            goal: None,
        },
        || {
            let proof = Proof::decode(&proof).expect("it is a good proof");
            assert_eq!(verifying_key.verify(&proof, &public.inputs()), Ok(()));
        },
    );
}

/// Compares a batch with proofs verified one by one, which are few enough to
/// keep a round short.
fn compare_batch(
    verifying_key: &VerifyingKey,
    proof: &[u8],
    public: &Transfer,
    size: usize,
    floor: Option<f64>,
) {
    let (proof, inputs) = (Proof::decode(proof), public.inputs());
    let proof = proof.expect("it is a good proof");
    let claim = Claim {
        proof: &proof,
        inputs: &inputs,
    };
    let claims = vec![claim; size];
    let alone = &claims[..size.min(128)];
    let count = |claims: &[Claim<'_>]| u32::try_from(claims.len()).expect("there are few");
    compare_smaller_reference(
        &Comparison {
            name: &format!("Groth16, {size} shielded transfers verified at once"),
            reference: "one after the other",
            units: count(&claims),
            floor,
            goal: None,
        },
        count(alone),
        || assert_eq!(verifying_key.verify_batch(&claims), Ok(())),
        || {
            for claim in alone {
                assert_eq!(verifying_key.verify(claim.proof, claim.inputs), Ok(()));
            }
        },
    );
}

/// Returns a quorum of a hundred validators, of whom 67 signed.
fn quorum() -> (Quorum, QuorumCircuit) {
    let [network, block] = [1, 2].map(|byte| Hash::new([byte; 32]));
    let message = attestation_message(
        GenesisHash::new(network),
        Height::new(7),
        pyralog_primitives::BlockId::new(block),
    );
    let secrets = (0..100).map(|seed| AttestationSecret::from_seed(&[seed; 32]));
    let secrets: Vec<AttestationSecret> = secrets.collect();
    let member = |secret: &AttestationSecret| Attester {
        key: secret.public(),
        power: VotingPower::new(10),
    };
    let slots = SlotCount::new(secrets.len()).expect("a hundred are allowed");
    let set = AttestationSet::new(secrets.iter().map(member).collect(), slots);
    let set = set.expect("all keys differ");
    let signs = secrets.iter().enumerate();
    let attestations: Vec<_> = signs
        .map(|(index, secret)| (index < 67).then(|| secret.sign(message)))
        .collect();
    let quorum = Quorum {
        set: set.commitment(),
        message,
    };
    (quorum, QuorumCircuit::new(&quorum, &set, &attestations))
}

fn quorum_of_hundred() {
    let made = OnceCell::new();
    compare_once_to_limit(
        &Limit {
            name: "Groth16, key for a quorum of 100, made",
            units: 1,
            time: Duration::from_mins(2),
            goal: None,
        },
        || drop(made.set(unsafe_setup(DevCircuit::QuorumOfHundred))),
    );
    let key = made.into_inner().expect("it was made");
    let key = key.expect("the circuit can be put together");
    let (public, circuit) = quorum();
    let proved = OnceCell::new();
    compare_once_to_limit(
        &Limit {
            name: "Groth16, quorum of 100, proved",
            units: 1,
            time: Duration::from_secs(20),
            goal: None,
        },
        || drop(proved.set(key.prove(circuit.clone(), &mut rng()))),
    );
    let proof = proved.into_inner().expect("it was proved");
    let proof = Proof::decode(&proof.expect("it is so")).expect("it is a good proof");
    assert_eq!(verifying_key(&key).verify(&proof, &public.inputs()), Ok(()));
}

fn main() {
    shielded_transfer();
    quorum_of_hundred();
}
