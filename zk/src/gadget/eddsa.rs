//! Verification of an EdDSA-Poseidon signature as constraints, about 4,700 of them.

use ark_bn254::Fr;
use ark_ff::AdditiveGroup;
use ark_r1cs_std::eq::EqGadget;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::SynthesisError;

use super::edwards::{FixedBase, PointGadget, SCALAR_BITS};
use super::poseidon::PoseidonGadget;
use super::{
    ConstraintRecorder, FIELD_BITS, FrVar, enforce_below_order, low_bits, pack_bits, to_bits,
};
use crate::baby_jubjub::Point;
use crate::eddsa::{Attestation, challenge_hash};

/// Rule of the verification that a constraint enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignatureRule {
    /// R is on the curve.
    OnCurve,
    /// The challenge is the hash of R, key and message.
    ChallengeHash,
    /// The bits of the challenge are 0 or 1.
    ChallengeBits,
    /// The bits add up to the challenge.
    ChallengeSum,
    /// The bits are canonical: they represent a number below the field order.
    ChallengeBelow,
    /// The bits of S are 0 or 1.
    ResponseBits,
    /// The additions of curve points are correct.
    Points,
    /// The signature equation holds if it is enabled.
    Equation,
}

/// Values of the wires of a signature.
#[derive(Clone)]
pub(crate) struct SignatureWires {
    pub(crate) r: [Fr; 2],
    pub(crate) challenge: Vec<Fr>,
    pub(crate) response: Vec<Fr>,
}

impl SignatureWires {
    /// Returns the wires of a signature. Without one, they satisfy all rules but the equation.
    pub(crate) fn new(key: Point, message: Fr, signature: Option<&Attestation>) -> Self {
        let (r, s) = signature.map_or((Point::base(), 0.into()), Attestation::parts);
        Self {
            r: [r.x(), r.y()],
            challenge: to_bits(challenge_hash(r, key, message)),
            response: low_bits(s, SCALAR_BITS),
        }
    }

    pub(crate) fn blank() -> Self {
        Self {
            r: [Fr::ZERO; 2],
            challenge: vec![Fr::ZERO; FIELD_BITS],
            response: vec![Fr::ZERO; SCALAR_BITS],
        }
    }
}

/// Variables that a signature is verified against.
pub(crate) struct SignatureInputs<'a> {
    /// Key in the coordinates of circomlib. The caller must ensure that it is a valid key.
    pub(crate) key: [&'a FrVar; 2],
    pub(crate) message: &'a FrVar,
    /// 1 enables the signature equation, 0 disables it.
    pub(crate) is_signed: &'a FrVar,
}

pub(crate) struct SignatureGadget {
    challenge_hash: PoseidonGadget,
    base: FixedBase,
}

impl SignatureGadget {
    pub(crate) fn new() -> Self {
        Self {
            challenge_hash: PoseidonGadget::circomlib(5),
            base: FixedBase::new(),
        }
    }

    /// Enforces `S·B = R + 8·h·A`. `rule` converts its rules to those of the circuit.
    pub(crate) fn enforce_valid<R>(
        &self,
        recorder: &mut ConstraintRecorder<R>,
        rule: impl Fn(SignatureRule) -> R,
        wires: &SignatureWires,
        inputs: &SignatureInputs<'_>,
    ) -> Result<(), SynthesisError> {
        let [key_x, key_y] = inputs.key;
        let x = recorder.alloc_witness(wires.r[0])?;
        let y = recorder.alloc_witness(wires.r[1])?;
        let r = PointGadget::from_circomlib(&x, &y);
        r.enforce_on_curve()?;
        recorder.end_rule(rule(SignatureRule::OnCurve));
        let hash = self
            .challenge_hash
            .hash(&[&x, &y, key_x, key_y, inputs.message])?;
        recorder.end_rule(rule(SignatureRule::ChallengeHash));
        let challenge = recorder.alloc_bits(&wires.challenge)?;
        recorder.end_rule(rule(SignatureRule::ChallengeBits));
        pack_bits(&challenge).enforce_equal(&hash)?;
        recorder.end_rule(rule(SignatureRule::ChallengeSum));
        enforce_below_order(&challenge)?;
        recorder.end_rule(rule(SignatureRule::ChallengeBelow));
        let response = recorder.alloc_bits(&wires.response)?;
        recorder.end_rule(rule(SignatureRule::ResponseBits));

        let system = recorder.system();
        let mut product = PointGadget::from_circomlib(key_x, key_y).times(&challenge, system)?;
        for _ in 0..3 {
            product = product.double(system)?;
        }
        let left = self.base.times(&response, system)?;
        let right = r.add(&product, system)?;
        recorder.end_rule(rule(SignatureRule::Points));
        let zero = FrVar::constant(Fr::ZERO);
        (left.x - right.x).mul_equals(inputs.is_signed, &zero)?;
        (left.y - right.y).mul_equals(inputs.is_signed, &zero)?;
        recorder.end_rule(rule(SignatureRule::Equation));
        Ok(())
    }
}
