//! Soundness tests: for each rule, a forged witness that violates only this rule. Where
//! possible, the forgery is a false quorum.

use ark_bn254::Fr;
use ark_ed_on_bn254::Fr as Scalar;
use ark_ff::{BigInteger, Field, PrimeField};
use pyralog_primitives::VotingPower;

use crate::baby_jubjub::Point;
use crate::eddsa::{AttestationKey, challenge_hash};
use crate::field::encode_field_element;
use crate::gadget::eddsa::SignatureRule;
use crate::gadget::test_circuit::TestCircuit;
use crate::gadget::{low_bits, to_bits};
use crate::poseidon::Poseidon;
use crate::quorum::circuit::{QuorumCircuit, Rule, SlotWires, Wires};
use crate::quorum::samples::{Sample, Samples};
use crate::quorum::*;

/// Returns a quorum in which the first slot signed and the second did not, which is
/// sufficient.
fn honest() -> Wires {
    wires(&Samples::new(20).quorum(2, &[(3, true), (1, false)]))
}

fn wires(sample: &Sample) -> Wires {
    Wires::new(&sample.quorum, &sample.set, &sample.attestations)
}

fn test_circuit(wires: &Wires) -> TestCircuit<Rule> {
    let circuit = QuorumCircuit::from_wires(wires.clone());
    TestCircuit::of(|system| circuit.constrain(system))
}

fn violated_rules(wires: &Wires) -> Vec<Rule> {
    test_circuit(wires).violated_rules()
}

/// Computes the challenge over R, key and message; R need not be on the curve.
fn challenge(slot: &SlotWires, message: Fr) -> Fr {
    let inputs = [
        slot.signature.r[0],
        slot.signature.r[1],
        slot.key[0],
        slot.key[1],
        message,
    ];
    Poseidon::circomlib(5).unwrap().hash(&inputs).unwrap()
}

/// Chooses R and S so that the equation holds if the challenge is `hash`. This needs no
/// secret key.
fn forge_signature(slot: &mut SlotWires, hash: Fr) {
    let key = Point::new(slot.key[0], slot.key[1]).unwrap();
    let s = Scalar::from(77);
    let eight = Scalar::from_le_bytes_mod_order(&encode_field_element(hash)) * Scalar::from(8);
    let r = Point::base().times(s).plus(key.times(-eight));
    slot.flag = Fr::ONE;
    slot.signature.r = [r.x(), r.y()];
    slot.signature.response = low_bits(s, slot.signature.response.len());
}

/// Returns a quorum of one member that did not sign but has its flag set.
fn unsigned() -> Wires {
    let mut wires = wires(&Samples::new(21).quorum(1, &[(1, false)]));
    wires.slots[0].flag = Fr::ONE;
    wires.margin = low_bits(Fr::from(0), wires.margin.len());
    wires
}

#[test]
fn honest_witness_violates_no_rule() {
    assert_eq!(violated_rules(&honest()), []);
}

#[test]
fn member_that_did_not_sign_is_not_counted() {
    assert_eq!(
        violated_rules(&unsigned()),
        [Rule::Signature(0, SignatureRule::Equation)]
    );
}

#[test]
fn signature_for_another_challenge_violates_only_its_rule() {
    let mut wires = unsigned();
    let forged = Fr::from(1_000_003);
    forge_signature(&mut wires.slots[0], forged);
    wires.slots[0].signature.challenge = to_bits(forged);
    assert_eq!(
        violated_rules(&wires),
        [Rule::Signature(0, SignatureRule::ChallengeSum)]
    );
    // Forge the challenge itself to match.
    let mut filled = test_circuit(&wires);
    let last = *filled
        .determining_rows(Rule::Signature(0, SignatureRule::ChallengeHash))
        .last()
        .unwrap();
    let sum = filled
        .range(Rule::Signature(0, SignatureRule::ChallengeSum))
        .start;
    filled.solve_wire(filled.determined_wire(last), sum);
    assert_eq!(
        filled.violations(),
        [(Rule::Signature(0, SignatureRule::ChallengeHash), 1)]
    );
}

#[test]
fn wrong_point_addition_violates_only_its_rule() {
    let mut filled = test_circuit(&unsigned());
    let rows = filled.determining_rows(Rule::Signature(0, SignatureRule::Points));
    let equation = filled
        .range(Rule::Signature(0, SignatureRule::Equation))
        .start;
    for (row, index) in rows.iter().rev().zip([1, 0]) {
        filled.solve_wire(filled.determined_wire(*row), equation + index);
    }
    assert_eq!(
        filled.violations(),
        [(Rule::Signature(0, SignatureRule::Points), 2)]
    );
}

#[test]
fn challenge_has_one_bit_decomposition() {
    // The owner of the secret signs the sum of the challenge and the field order.
    let secret = Scalar::from(1_234_567);
    let key = AttestationKey::new(Point::base().times(secret)).unwrap();
    let member = Attester {
        key,
        power: VotingPower::new(1),
    };
    let set = AttestationSet::new(vec![member], SlotCount::new(1).unwrap()).unwrap();
    let message = Fr::from(5);
    let spelt = (1u64..).find_map(|nonce| {
        let r = Point::base().times(nonce.into());
        let mut spelling = challenge_hash(r, key.get(), message).into_bigint();
        spelling.add_with_carry(&Fr::MODULUS);
        (spelling.num_bits() <= 254).then_some((nonce, r, spelling))
    });
    let (nonce, r, spelling) = spelt.unwrap();
    let quorum = Quorum {
        set: set.commitment(),
        message,
    };
    let mut wires = Wires::new(&quorum, &set, &[None]);
    let longer = Scalar::from_le_bytes_mod_order(&spelling.to_bytes_le());
    let s = Scalar::from(nonce) + longer * Scalar::from(8) * secret;
    let slot = &mut wires.slots[0];
    slot.flag = Fr::ONE;
    slot.signature.r = [r.x(), r.y()];
    let bits = (0..254).map(|index| Fr::from(u64::from(spelling.get_bit(index))));
    slot.signature.challenge = bits.collect();
    slot.signature.response = low_bits(s, slot.signature.response.len());
    wires.margin = low_bits(Fr::from(0), wires.margin.len());
    assert_eq!(
        violated_rules(&wires),
        [Rule::Signature(0, SignatureRule::ChallengeBelow)]
    );
}

#[test]
fn power_of_each_signer_counts_once() {
    let mut samples = Samples::new(22);
    // Half of the power is not sufficient; a flag of 2 would double it.
    let half = samples.quorum(2, &[(1, true), (1, false)]);
    let mut twice = wires(&half);
    twice.slots[0].flag = Fr::from(2);
    twice.margin = low_bits(Fr::from(1), twice.margin.len());
    assert_eq!(violated_rules(&twice), [Rule::Flag(0)]);
    // Count the power of the other member without its flag.
    let mut counted = wires(&half);
    counted.margin = low_bits(Fr::from(1), counted.margin.len());
    let mut counted = test_circuit(&counted);
    let row = counted.range(Rule::Counted(1)).start;
    counted.forge(row);
    assert_eq!(counted.violations(), [(Rule::Counted(1), 1)]);
}

#[test]
fn insufficient_power_violates_only_the_margin() {
    // Two of three: the margin is −1.
    let sample = Samples::new(23).quorum(2, &[(2, true), (1, false)]);
    let mut wires = wires(&sample);
    wires.margin = low_bits(Fr::from(0), wires.margin.len());
    assert_eq!(violated_rules(&wires), [Rule::Margin]);
    wires.margin[0] = -Fr::ONE;
    assert_eq!(violated_rules(&wires), [Rule::MarginBits]);
}

#[test]
fn wrong_set_or_message_violates_its_rule() {
    let mut other = honest();
    other.set += Fr::ONE;
    assert_eq!(violated_rules(&other), [Rule::Set]);
    let mut other = honest();
    other.message += Fr::ONE;
    let expected = [0, 1].map(|slot| Rule::Signature(slot, SignatureRule::ChallengeSum));
    assert_eq!(violated_rules(&other), expected);
    // If the bits match the new challenge, the signature equation fails.
    for slot in &mut other.slots {
        slot.signature.challenge = to_bits(challenge(slot, other.message));
    }
    assert_eq!(
        violated_rules(&other),
        [Rule::Signature(0, SignatureRule::Equation)]
    );
}

#[test]
fn slot_without_signature_has_constrained_points_and_bits() {
    let mut wires = honest();
    let message = wires.message;
    wires.slots[1].signature.r = [2, 3].map(Fr::from);
    wires.slots[1].signature.challenge = to_bits(challenge(&wires.slots[1], message));
    assert_eq!(
        violated_rules(&wires),
        [Rule::Signature(1, SignatureRule::OnCurve)]
    );
    let mut wires = honest();
    wires.slots[1].signature.challenge[0] += Fr::from(2);
    wires.slots[1].signature.challenge[1] -= Fr::ONE;
    assert_eq!(
        violated_rules(&wires),
        [Rule::Signature(1, SignatureRule::ChallengeBits)]
    );
    let mut wires = honest();
    wires.slots[1].signature.response[0] = Fr::from(2);
    assert_eq!(
        violated_rules(&wires),
        [Rule::Signature(1, SignatureRule::ResponseBits)]
    );
}
