//! Soundness tests: for each constraint, a forged witness that violates only this
//! constraint. Without the constraint, the circuit would accept the forgery.
//!
//! The tests cover the constraints of the second of two slots, and those of the set and
//! the margin; all slots have the same constraints. The range check of the challenge bits
//! is tested separately, in `gadget`: nobody can find a hash so small that it has two bit
//! decompositions.

use std::collections::BTreeMap;

use ark_bn254::Fr;
use ark_ed_on_bn254::Fr as Scalar;
use ark_ff::{AdditiveGroup, Field, PrimeField};
use pyralog_kit::scaled;
use pyralog_primitives::VotingPower;

use crate::baby_jubjub::Point;
use crate::eddsa::AttestationKey;
use crate::field::encode_field_element;
use crate::gadget::eddsa::SignatureRule;
use crate::gadget::test_circuit::TestCircuit;
use crate::gadget::{low_bits, to_bits};
use crate::quorum::circuit::{QuorumCircuit, Rule, Wires};
use crate::quorum::samples::Samples;
use crate::quorum::*;

/// Returns the sampling step for rules with many constraints. From scale 41 on, it is 1.
fn step() -> usize {
    41_usize.div_ceil(scaled(1, 1))
}

fn test_circuit(wires: &Wires) -> TestCircuit<Rule> {
    let circuit = QuorumCircuit::from_wires(wires.clone());
    TestCircuit::of(|system| circuit.constrain(system))
}

/// Returns a quorum in which the signature of the first slot is sufficient and the second
/// slot optionally signs.
fn wires(signs: bool) -> Wires {
    wires_of(30, signs)
}

fn wires_of(seed: u64, signs: bool) -> Wires {
    let sample = Samples::new(seed).quorum(2, &[(3, true), (1, signs)]);
    Wires::new(&sample.quorum, &sample.set, &sample.attestations)
}

/// Returns the number that the bit wires of a rule represent.
fn number(filled: &TestCircuit<Rule>, bits: Rule) -> Fr {
    let bits = filled.bits(bits).into_iter().rev();
    bits.fold(Fr::ZERO, |sum, bit| sum.double() + filled.values[bit])
}

/// Sets the bits so that their sum constraint holds.
fn set_bits(filled: &mut TestCircuit<Rule>, bits: Rule, sum: Rule) {
    let excess = filled.residual(filled.range(sum).start);
    let wires = filled.bits(bits);
    let number = number(filled, bits) - excess;
    for (wire, bit) in wires.iter().zip(low_bits(number, wires.len())) {
        filled.values[*wire] = bit;
    }
}

/// Violates a constraint that determines a wire, and adjusts all dependent wires as far
/// as possible.
fn forge(filled: &mut TestCircuit<Rule>, row: usize) {
    filled.forge(row);
    let behind = filled
        .range(Rule::Signature(1, SignatureRule::ChallengeSum))
        .start;
    if row < behind {
        set_bits(
            filled,
            Rule::Signature(1, SignatureRule::ChallengeBits),
            Rule::Signature(1, SignatureRule::ChallengeSum),
        );
        filled.solve(behind..filled.range(Rule::Margin).end);
    }
    set_bits(filled, Rule::MarginBits, Rule::Margin);
    filled.solve_wire(1, filled.range(Rule::Set).start);
}

/// Constraints with a forgery that violates them alone.
struct ForgedConstraints(BTreeMap<usize, Rule>);

impl ForgedConstraints {
    fn add(&mut self, filled: &TestCircuit<Rule>, rule: Rule, row: usize) {
        assert_eq!(filled.violated_rows(), [row], "{rule:?}");
        assert!(filled.range(rule).contains(&row));
        self.0.insert(row, rule);
    }

    /// Returns the number of tested constraints of a rule.
    fn count(&self, rule: Rule) -> usize {
        self.0.values().filter(|other| **other == rule).count()
    }
}

/// Forges all constraints that determine a wire.
fn forge_determined_wires(forged: &mut ForgedConstraints) {
    let honest = test_circuit(&wires(false));
    for rule in [
        Rule::MemberHash(1),
        Rule::Signature(1, SignatureRule::ChallengeHash),
        Rule::Signature(1, SignatureRule::Points),
    ] {
        let rows = honest.determining_rows(rule);
        assert_eq!(rows.len(), honest.range(rule).len(), "{rule:?}");
        for row in rows.into_iter().step_by(step()) {
            let mut other = honest.clone();
            forge(&mut other, row);
            forged.add(&other, rule, row);
        }
    }
    // Power of a member that did not sign.
    let row = honest.range(Rule::Counted(1)).start;
    let mut other = honest.clone();
    forge(&mut other, row);
    forged.add(&other, Rule::Counted(1), row);
}

/// Sets a bit to a value that is neither 0 nor 1, and compensates with the next higher
/// bit.
fn with_invalid_bit(honest: &TestCircuit<Rule>, rule: Rule, index: usize) -> TestCircuit<Rule> {
    let bits = honest.bits(rule);
    let (neighbour, factor) = if index + 1 == bits.len() {
        (bits[index - 1], Fr::from(2).inverse().unwrap())
    } else {
        (bits[index + 1], Fr::from(2))
    };
    let mut other = honest.clone();
    let before = other.values[neighbour];
    other.values[neighbour] = Fr::ONE - before;
    other.values[bits[index]] += (before.double() - Fr::ONE) * factor;
    other.solve(honest.range(rule).end..honest.range(Rule::Set).start);
    other
}

fn forge_bits(forged: &mut ForgedConstraints) {
    let honest = test_circuit(&wires(false));
    for rule in [
        Rule::Signature(1, SignatureRule::ChallengeBits),
        Rule::Signature(1, SignatureRule::ResponseBits),
        Rule::MarginBits,
    ] {
        for (index, row) in honest.range(rule).enumerate().step_by(step()) {
            let mut other = with_invalid_bit(&honest, rule, index);
            // If a high bit is invalid, most hashes also exceed the field order, so try
            // several seeds.
            for seed in 31..60 {
                if other.violated_rows() != [row] {
                    other = with_invalid_bit(&test_circuit(&wires_of(seed, false)), rule, index);
                }
            }
            forged.add(&other, rule, row);
        }
    }
    // Double the power of a signer.
    let mut twice = test_circuit(&wires(true));
    let row = twice.range(Rule::Flag(1)).start;
    let flag = twice.bits(Rule::Flag(1))[0];
    twice.values[flag] = Fr::from(2);
    twice.solve(row + 1..twice.range(Rule::Set).start);
    set_bits(&mut twice, Rule::MarginBits, Rule::Margin);
    forged.add(&twice, Rule::Flag(1), row);
}

/// Forges an R that is not on the curve, while one of the two values that reveal this is
/// that of a curve point.
fn forge_curve(forged: &mut ForgedConstraints) {
    let honest = test_circuit(&wires(false));
    let rows: Vec<usize> = honest
        .range(Rule::Signature(1, SignatureRule::OnCurve))
        .collect();
    let [x_square, y_square, product, equal] = rows[..].try_into().unwrap();
    for (changed, row) in [(0, x_square), (1, y_square), (0, product), (0, equal)] {
        let mut wires = wires(false);
        wires.slots[1].signature.r[changed] += Fr::ONE;
        wires.slots[1].signature.challenge = to_bits(challenge(&wires));
        let mut other = test_circuit(&wires);
        if row == product {
            other.solve_wire(other.determined_wire(row), equal);
        } else if row != equal {
            let wire = other.determined_wire(row);
            other.values[wire] = honest.values[wire];
            other.solve(product..equal);
        }
        forged.add(&other, Rule::Signature(1, SignatureRule::OnCurve), row);
    }
}

/// Computes the challenge over R, key and message; R need not be on the curve.
fn challenge(wires: &Wires) -> Fr {
    let slot = &wires.slots[1];
    let inputs = [
        slot.signature.r[0],
        slot.signature.r[1],
        slot.key[0],
        slot.key[1],
        wires.message,
    ];
    crate::poseidon::Poseidon::circomlib(5)
        .unwrap()
        .hash(&inputs)
        .unwrap()
}

/// Forges a signature whose sides share only the y-coordinate, or only the x-coordinate:
/// −S replaces S, and for the second the point of order two is added to R, which flips
/// both signs.
fn forge_equation(forged: &mut ForgedConstraints) {
    let secrets = [3, 5].map(Scalar::from);
    let member = |(secret, power): (Scalar, u64)| Attester {
        key: AttestationKey::new(Point::base().times(secret)).unwrap(),
        power: VotingPower::new(power),
    };
    let members = secrets.into_iter().zip([1, 3]).map(member).collect();
    let set = AttestationSet::new(members, SlotCount::new(2).unwrap()).unwrap();
    let quorum = Quorum {
        set: set.commitment(),
        message: Fr::from(9),
    };
    let nonce = Scalar::from(77);
    let r = Point::base().times(nonce);
    for (index, sign) in [Fr::ONE, -Fr::ONE].into_iter().enumerate() {
        let mut wires = Wires::new(&quorum, &set, &[None, None]);
        wires.slots[1].flag = Fr::ONE;
        wires.slots[1].signature.r = [r.x(), r.y()].map(|part| part * sign);
        let hash = challenge(&wires);
        wires.slots[1].signature.challenge = to_bits(hash);
        let hash = Scalar::from_le_bytes_mod_order(&encode_field_element(hash));
        let s = -(nonce + hash * Scalar::from(8) * secrets[1]);
        wires.slots[1].signature.response = low_bits(s, wires.slots[1].signature.response.len());
        let mut other = test_circuit(&wires);
        set_bits(&mut other, Rule::MarginBits, Rule::Margin);
        let row = other
            .range(Rule::Signature(1, SignatureRule::Equation))
            .start
            + index;
        forged.add(&other, Rule::Signature(1, SignatureRule::Equation), row);
    }
}

/// Forges the bits of another challenge, another set and another margin.
fn forge_sums(forged: &mut ForgedConstraints) {
    let mut other = wires(false);
    other.slots[1].signature.challenge = to_bits(challenge(&other) + Fr::ONE);
    let other = test_circuit(&other);
    let row = other
        .range(Rule::Signature(1, SignatureRule::ChallengeSum))
        .start;
    forged.add(&other, Rule::Signature(1, SignatureRule::ChallengeSum), row);
    let mut other = wires(false);
    other.set += Fr::ONE;
    let other = test_circuit(&other);
    let row = other.range(Rule::Set).start;
    forged.add(&other, Rule::Set, row);
    let mut other = wires(false);
    other.margin = low_bits(Fr::from(1_000), other.margin.len());
    let other = test_circuit(&other);
    let row = other.range(Rule::Margin).start;
    forged.add(&other, Rule::Margin, row);
}

#[test]
fn each_constraint_alone_rejects_a_forgery() {
    let mut forged = ForgedConstraints(BTreeMap::new());
    forge_determined_wires(&mut forged);
    forge_bits(&mut forged);
    forge_curve(&mut forged);
    forge_equation(&mut forged);
    forge_sums(&mut forged);
    let honest = test_circuit(&wires(false));
    let below = honest.range(Rule::Signature(1, SignatureRule::ChallengeBelow));
    let of_place = honest.range(Rule::MemberHash(1)).start..honest.range(Rule::Margin).end;
    let all = of_place.filter(|row| !below.contains(row));
    let missing = all.filter(|row| !forged.0.contains_key(row)).count();
    let tried = [
        Rule::MemberHash(1),
        Rule::Signature(1, SignatureRule::ChallengeHash),
        Rule::Signature(1, SignatureRule::Points),
    ]
    .into_iter()
    .chain([
        Rule::Signature(1, SignatureRule::ChallengeBits),
        Rule::Signature(1, SignatureRule::ResponseBits),
        Rule::MarginBits,
    ]);
    // These rules are sampled; all others are tested completely.
    let left_out: usize = tried
        .map(|rule| honest.range(rule).len() - forged.count(rule))
        .sum();
    assert_eq!(missing, left_out);
    assert!(step() > 1 || missing == 0);
    println!("{} constraints tested, {missing} skipped", forged.0.len());
}
