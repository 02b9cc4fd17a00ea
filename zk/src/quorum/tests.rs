mod each_constraint;
mod forged;

use ark_bn254::Fr;
use ark_relations::gr1cs::ConstraintSystem;
use pyralog_kit::scaled;
use pyralog_primitives::validators::TOTAL_POWER_MAX;
use pyralog_primitives::{BlockId, GenesisHash, Hash, Height, VotingPower};

use super::circuit::{QuorumCircuit, Rule, Wires};
use super::samples::{Sample, Samples};
use super::*;
use crate::baby_jubjub::Point;
use crate::eddsa::Attestation;
use crate::gadget::eddsa::SignatureRule;
use crate::gadget::test_circuit::TestCircuit;

fn check_sample(sample: &Sample) -> Result<(), QuorumError> {
    check_relation(&sample.quorum, &sample.set, &sample.attestations)
}

fn is_satisfied(sample: &Sample) -> bool {
    let wires = Wires::new(&sample.quorum, &sample.set, &sample.attestations);
    let system = ConstraintSystem::<Fr>::new_ref();
    QuorumCircuit::from_wires(wires).constrain(&system).unwrap();
    system.is_satisfied().unwrap()
}

/// Returns the number of random instances.
fn instance_count() -> u64 {
    scaled(12, 12)
}

/// Returns a random quorum of two slots; sometimes one is empty, and sometimes one value
/// is tampered with.
fn instance(samples: &mut Samples) -> Sample {
    let member =
        |samples: &mut Samples| (1 + samples.random_below(6), samples.random_below(4) != 0);
    let members: Vec<_> = (0..=samples.random_below(2))
        .map(|_| member(samples))
        .collect();
    let mut sample = samples.quorum(2, &members);
    match samples.random_below(12) {
        0 => sample.quorum.set = samples.field_element(),
        1 => sample.quorum.message = samples.field_element(),
        2 => sample.attestations[0] = Some(samples.secret().sign(sample.quorum.message)),
        3 => sample.attestations[0] = Some(Attestation::new(Point::base(), 7.into())),
        4 => sample.attestations.reverse(),
        _ => {}
    }
    sample
}

#[test]
fn native_relation_and_circuit_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let mut truths = 0;
    for number in 0..instance_count() {
        let sample = instance(&mut samples);
        let program = check_sample(&sample);
        assert_eq!(
            program.is_ok(),
            is_satisfied(&sample),
            "{number}: {program:?}"
        );
        truths += u64::from(program.is_ok());
    }
    assert!(truths > instance_count() / 5, "{truths} true quorums");
    assert!(truths < instance_count(), "{truths} true quorums");
}

#[test]
fn quorum_needs_more_than_two_thirds() {
    let mut samples = Samples::new(2);
    let total = TOTAL_POWER_MAX.get();
    for (signed, silent, is_quorum) in [
        (2, 1, false),
        (3, 1, true),
        (1, 2, false),
        (total / 3 * 2, total / 3, false),
        (total / 3 * 2 + 1, total / 3, true),
    ] {
        let sample = samples.quorum(2, &[(signed, true), (silent, false)]);
        assert_eq!(
            check_sample(&sample).is_ok(),
            is_quorum,
            "{signed} of {silent}"
        );
        assert_eq!(is_satisfied(&sample), is_quorum, "{signed} of {silent}");
    }
}

#[test]
fn circuit_has_the_recorded_size() {
    let mut sizes = vec![];
    for slots in [1, 2, 3] {
        let sample = Samples::new(3).quorum(slots, &[(1, true)]);
        let wires = Wires::new(&sample.quorum, &sample.set, &sample.attestations);
        let system = ConstraintSystem::<Fr>::new_ref();
        QuorumCircuit::from_wires(wires).constrain(&system).unwrap();
        assert_eq!(system.num_instance_variables(), 3);
        sizes.push(system.num_constraints());
    }
    assert_eq!(sizes[1] - sizes[0], sizes[2] - sizes[1], "{sizes:?}");
    // Change this only on purpose: another count is another circuit, and invalidates all
    // existing keys.
    assert_eq!(sizes[..2], [5_152, 10_245]);
}

#[test]
fn attestation_message_depends_on_network_height_and_block() {
    let hash = |byte| Hash::new([byte; 32]);
    let message = |genesis, height, block| {
        let genesis = GenesisHash::new(hash(genesis));
        attestation_message(genesis, Height::new(height), BlockId::new(hash(block)))
    };
    let all = [
        message(1, 1, 1),
        message(2, 1, 1),
        message(1, 2, 1),
        message(1, 1, 2),
    ];
    for (index, one) in all.iter().enumerate() {
        assert!(!all[..index].contains(one));
    }
}

#[test]
fn commitment_depends_on_members_their_order_and_slot_count() {
    let mut samples = Samples::new(4);
    let [one, other] = [1, 2].map(|power| Attester {
        key: samples.secret().public(),
        power: VotingPower::new(power),
    });
    let heavier = Attester {
        power: VotingPower::new(3),
        ..other
    };
    let commitment = |slots, members: &[Attester]| {
        let slots = SlotCount::new(slots).unwrap();
        AttestationSet::new(members.to_vec(), slots)
            .unwrap()
            .commitment()
    };
    let all = [
        commitment(2, &[one, other]),
        commitment(2, &[other, one]),
        commitment(3, &[one, other]),
        commitment(2, &[one]),
        commitment(2, &[one, heavier]),
    ];
    for (index, one) in all.iter().enumerate() {
        assert!(!all[..index].contains(one));
    }
}

#[test]
fn invalid_sets_are_rejected() {
    let mut samples = Samples::new(5);
    let mut member = |power| Attester {
        key: samples.secret().public(),
        power: VotingPower::new(power),
    };
    let (one, other) = (member(1), member(TOTAL_POWER_MAX.get()));
    let slots = SlotCount::new(2).unwrap();
    let refused = |members: &[Attester]| AttestationSet::new(members.to_vec(), slots).unwrap_err();
    assert_eq!(refused(&[]), SetError::Empty);
    let too_many = SetError::TooMany {
        members: 3,
        slots: 2,
    };
    assert_eq!(refused(&[one; 3]), too_many);
    assert_eq!(refused(&[one; 2]), SetError::DuplicateKey { index: 1 });
    assert_eq!(refused(&[one, member(0)]), SetError::ZeroPower { index: 1 });
    assert_eq!(refused(&[one, other]), SetError::TotalPowerTooHigh);
    assert_eq!(SlotCount::new(0), None);
    assert_eq!(SlotCount::new(SLOT_COUNT_MAX + 1), None);
}

#[test]
fn each_reason_has_its_own_error() {
    let sample = Samples::new(6).quorum(2, &[(3, true), (1, false)]);
    assert_eq!(check_sample(&sample), Ok(()));
    let mut other = sample.clone();
    other.quorum.set += Fr::from(1);
    assert_eq!(check_sample(&other), Err(QuorumError::WrongSet));
    let mut other = sample.clone();
    other.attestations.pop();
    let count = QuorumError::AttestationCount {
        members: 2,
        found: 1,
    };
    assert_eq!(check_sample(&other), Err(count));
    let mut other = sample.clone();
    other.quorum.message += Fr::from(1);
    let index = 0;
    assert_eq!(
        check_sample(&other),
        Err(QuorumError::InvalidAttestation { index })
    );
    let mut other = sample;
    other.attestations[0] = None;
    let [signed, total] = [0, 4].map(VotingPower::new);
    assert_eq!(
        check_sample(&other),
        Err(QuorumError::InsufficientPower { signed, total })
    );
}

#[test]
fn each_wire_is_constrained_and_each_constraint_is_necessary() {
    let sample = Samples::new(7).quorum(1, &[(1, true)]);
    let wires = Wires::new(&sample.quorum, &sample.set, &sample.attestations);
    let circuit = QuorumCircuit::from_wires(wires);
    let filled = TestCircuit::of(|system| circuit.constrain(system));
    assert_eq!(filled.violations(), []);
    assert_eq!(filled.free_wires(), Vec::<usize>::new());
    // A constraint that two numbers are not both one is violated only if both change.
    let below = filled.range(Rule::Signature(0, SignatureRule::ChallengeBelow));
    let idle = filled.idle_constraints().into_iter();
    assert_eq!(idle.filter(|row| !below.contains(row)).count(), 0);
}
