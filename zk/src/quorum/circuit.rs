//! R1CS circuit of the quorum.
//!
//! Each slot costs about 5,100 constraints. More than half of them multiply the key of
//! the member by the challenge of its signature. Members that did not sign have values in
//! their wires like the others, but their signature equation is disabled.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};
use ark_r1cs_std::eq::EqGadget;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};

use super::relation::Quorum;
use super::set::{AttestationSet, SlotCount, first_link};
use crate::baby_jubjub::Point;
use crate::eddsa::Attestation;
use crate::gadget::eddsa::{SignatureGadget, SignatureInputs, SignatureRule, SignatureWires};
use crate::gadget::poseidon::PoseidonGadget;
use crate::gadget::{ConstraintRecorder, FrVar, RuleRanges, System, low_bits, pack_bits};
use crate::poseidon::Purpose;

/// Number of bits of the margin: three times the power of signers minus two times the
/// total power minus one. It is at most the maximum total, 2⁶⁰.
const MARGIN_BITS: usize = 60;

/// Rule that a constraint enforces; most rules apply to one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// The hash chain of the set includes this slot.
    MemberHash(usize),
    /// The signer flag is 0 or 1.
    Flag(usize),
    /// The power of a signer is counted.
    Counted(usize),
    /// The signature is valid if the member signed.
    Signature(usize, SignatureRule),
    /// The hash of the set equals the public input.
    Set,
    /// The bits of the margin are 0 or 1.
    MarginBits,
    /// The bits add up to the margin, so it is not negative.
    Margin,
}

/// Values of the wires. [`QuorumCircuit::new`] creates only honest ones; tests create
/// others.
#[derive(Clone)]
pub(super) struct Wires {
    pub(super) set: Fr,
    pub(super) message: Fr,
    pub(super) slots: Vec<SlotWires>,
    pub(super) margin: Vec<Fr>,
}

#[derive(Clone)]
pub(super) struct SlotWires {
    pub(super) key: [Fr; 2],
    pub(super) power: Fr,
    pub(super) flag: Fr,
    pub(super) signature: SignatureWires,
}

impl Wires {
    pub(super) fn new(
        quorum: &Quorum,
        set: &AttestationSet,
        attestations: &[Option<Attestation>],
    ) -> Self {
        let attestations = attestations.iter().copied().chain(std::iter::repeat(None));
        let slot_values = set.slot_values().zip(attestations);
        let slots: Vec<SlotWires> = slot_values
            .map(|((key, power), attestation)| {
                SlotWires::new(key, power, attestation, quorum.message)
            })
            .collect();
        let power = |slot: &SlotWires| slot.power;
        let signed: Fr = slots.iter().map(|slot| slot.flag * slot.power).sum();
        let total: Fr = slots.iter().map(power).sum();
        let margin = signed * Fr::from(3) - total.double() - Fr::ONE;
        Self {
            set: quorum.set,
            message: quorum.message,
            slots,
            margin: low_bits(margin, MARGIN_BITS),
        }
    }
}

impl SlotWires {
    fn new(key: Point, power: Fr, attestation: Option<Attestation>, message: Fr) -> Self {
        Self {
            key: [key.x(), key.y()],
            power,
            flag: Fr::from(attestation.is_some()),
            signature: SignatureWires::new(key, message, attestation.as_ref()),
        }
    }

    fn blank() -> Self {
        Self {
            key: [Fr::ZERO; 2],
            power: Fr::ZERO,
            flag: Fr::ZERO,
            signature: SignatureWires::blank(),
        }
    }
}

/// Circuit of a quorum with its witness.
#[derive(Clone)]
pub struct QuorumCircuit(Wires);

impl QuorumCircuit {
    /// Creates the circuit with a witness. This does not check that the witness satisfies
    /// the constraints: see [`check_relation`](super::check_relation).
    pub fn new(
        quorum: &Quorum,
        set: &AttestationSet,
        attestations: &[Option<Attestation>],
    ) -> Self {
        Self(Wires::new(quorum, set, attestations))
    }

    /// Creates the circuit for key generation, with placeholder values that do not
    /// satisfy it.
    pub fn blank(slots: SlotCount) -> Self {
        Self(Wires {
            set: Fr::ZERO,
            message: Fr::ZERO,
            slots: vec![SlotWires::blank(); slots.get()],
            margin: vec![Fr::ZERO; MARGIN_BITS],
        })
    }

    /// Creates a circuit with arbitrary wire values.
    #[cfg(test)]
    pub(super) const fn from_wires(wires: Wires) -> Self {
        Self(wires)
    }

    /// Generates all constraints, and returns their rules.
    pub(super) fn constrain(&self, system: &System) -> Result<RuleRanges<Rule>, SynthesisError> {
        let wires = &self.0;
        let mut builder = Builder::new(system);
        let signatures = SignatureGadget::new();
        let set = builder.recorder.alloc_input(wires.set)?;
        let message = builder.recorder.alloc_input(wires.message)?;
        let slots = SlotCount::new(wires.slots.len()).expect("a set has a valid number of slots");
        let mut link = FrVar::constant(first_link(slots));
        // Three times the signed power minus two times the total power.
        let mut margin = FrVar::constant(-Fr::ONE);
        for (index, slot) in wires.slots.iter().enumerate() {
            let member = builder.constrain_member(index, slot, &link)?;
            let flag = builder.recorder.alloc_bit(slot.flag)?;
            builder.recorder.end_rule(Rule::Flag(index));
            let counted = &flag * &member.power;
            builder.recorder.end_rule(Rule::Counted(index));
            let inputs = SignatureInputs {
                key: [&member.x, &member.y],
                message: &message,
                is_signed: &flag,
            };
            let rule = |rule| Rule::Signature(index, rule);
            signatures.enforce_valid(&mut builder.recorder, rule, &slot.signature, &inputs)?;
            margin += counted * Fr::from(3) - member.power * Fr::from(2);
            link = member.link;
        }
        link.enforce_equal(&set)?;
        builder.recorder.end_rule(Rule::Set);
        let bits = builder.recorder.alloc_bits(&wires.margin)?;
        builder.recorder.end_rule(Rule::MarginBits);
        pack_bits(&bits).enforce_equal(&margin)?;
        builder.recorder.end_rule(Rule::Margin);
        Ok(builder.recorder.finish())
    }
}

impl ConstraintSynthesizer<Fr> for QuorumCircuit {
    fn generate_constraints(self, system: System) -> Result<(), SynthesisError> {
        self.constrain(&system).map(drop)
    }
}

struct MemberGadget {
    x: FrVar,
    y: FrVar,
    power: FrVar,
    link: FrVar,
}

struct Builder {
    recorder: ConstraintRecorder<Rule>,
    member_hash: PoseidonGadget,
}

impl Builder {
    fn new(system: &System) -> Self {
        Self {
            recorder: ConstraintRecorder::new(system),
            member_hash: PoseidonGadget::new(Purpose::Member),
        }
    }

    fn constrain_member(
        &mut self,
        index: usize,
        wires: &SlotWires,
        link: &FrVar,
    ) -> Result<MemberGadget, SynthesisError> {
        let [x, y] = wires.key;
        let (x, y) = (
            self.recorder.alloc_witness(x)?,
            self.recorder.alloc_witness(y)?,
        );
        let power = self.recorder.alloc_witness(wires.power)?;
        let link = self.member_hash.hash(&[link, &x, &y, &power])?;
        self.recorder.end_rule(Rule::MemberHash(index));
        Ok(MemberGadget { x, y, power, link })
    }
}
