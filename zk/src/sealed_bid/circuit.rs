//! R1CS circuit of the sealed bid.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};
use ark_r1cs_std::eq::EqGadget;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};

use super::INPUT_COUNT;
use super::relation::{Bid, BidRange};
use crate::gadget::poseidon::PoseidonGadget;
use crate::gadget::{ConstraintRecorder, RuleRanges, System, low_bits, pack_bits};
use crate::groth16::PublicInput;
use crate::poseidon::Purpose;

const AMOUNT_BITS: usize = 64;

/// Rule that a constraint enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// The bits of the amount are 0 or 1.
    AmountBits,
    /// The hashes of the bidder and of the bid are correct.
    Hashes,
    /// The hash of the bid equals the public commitment.
    Commitment,
    /// The bits of `amount − from` are 0 or 1.
    AboveBits,
    /// The bits add up to `amount − from`, so the amount is not below `from`.
    Above,
    /// The bits of `to − amount` are 0 or 1.
    BelowBits,
    /// The bits add up to `to − amount`, so the amount is not above `to`.
    Below,
    /// The proof binds the external data.
    External,
}

/// Values of the wires. [`SealedBidCircuit::new`] creates only honest ones; tests create
/// others. They contain secrets, so there is no `Debug` output.
#[derive(Clone)]
pub(super) struct Wires {
    pub(super) public: [Fr; INPUT_COUNT],
    pub(super) secret: Fr,
    pub(super) amount: Vec<Fr>,
    pub(super) blinding: Fr,
    pub(super) above: Vec<Fr>,
    pub(super) below: Vec<Fr>,
    pub(super) external_square: Fr,
}

impl Wires {
    pub(super) fn new(range: &BidRange, bid: &Bid) -> Self {
        let number = |units: crate::transfer::Units| Fr::from(units.get());
        let bits = |number: Fr| low_bits(number, AMOUNT_BITS);
        let amount = number(bid.amount);
        Self {
            public: range.inputs().map(PublicInput::get),
            secret: bid.secret,
            amount: bits(amount),
            blinding: bid.blinding,
            above: bits(amount - number(range.from)),
            below: bits(number(range.to) - amount),
            external_square: range.external.square(),
        }
    }
}

/// Circuit of a sealed bid between two bounds, with its witness.
#[derive(Clone)]
pub struct SealedBidCircuit(Wires);

impl SealedBidCircuit {
    /// Creates the circuit with a witness. This does not check that the witness satisfies
    /// the constraints: see [`check_relation`](super::check_relation).
    pub fn new(range: &BidRange, bid: &Bid) -> Self {
        Self(Wires::new(range, bid))
    }

    /// Creates the circuit for key generation, with placeholder values that do not
    /// satisfy it.
    pub fn blank() -> Self {
        let bits = vec![Fr::ZERO; AMOUNT_BITS];
        Self(Wires {
            public: [Fr::ZERO; INPUT_COUNT],
            secret: Fr::ZERO,
            amount: bits.clone(),
            blinding: Fr::ZERO,
            above: bits.clone(),
            below: bits,
            external_square: Fr::ZERO,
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
        let mut plan = ConstraintRecorder::new(system);
        let [commitment, from, to, external] = wires.public;
        let (commitment, from) = (plan.alloc_input(commitment)?, plan.alloc_input(from)?);
        let (to, external) = (plan.alloc_input(to)?, plan.alloc_input(external)?);
        let amount = pack_bits(&plan.alloc_bits(&wires.amount)?);
        plan.end_rule(Rule::AmountBits);
        let (secret, blinding) = (
            plan.alloc_witness(wires.secret)?,
            plan.alloc_witness(wires.blinding)?,
        );
        let owner = PoseidonGadget::new(Purpose::Owner).hash(&[&secret])?;
        let hash = PoseidonGadget::new(Purpose::Bid);
        let sealed = hash.hash(&[&owner, &amount, &blinding])?;
        plan.end_rule(Rule::Hashes);
        sealed.enforce_equal(&commitment)?;
        plan.end_rule(Rule::Commitment);
        let above = plan.alloc_bits(&wires.above)?;
        plan.end_rule(Rule::AboveBits);
        pack_bits(&above).enforce_equal(&(&amount - &from))?;
        plan.end_rule(Rule::Above);
        let below = plan.alloc_bits(&wires.below)?;
        plan.end_rule(Rule::BelowBits);
        pack_bits(&below).enforce_equal(&(to - amount))?;
        plan.end_rule(Rule::Below);
        let square = plan.alloc_witness(wires.external_square)?;
        external.square_equals(&square)?;
        plan.end_rule(Rule::External);
        Ok(plan.finish())
    }
}

impl ConstraintSynthesizer<Fr> for SealedBidCircuit {
    fn generate_constraints(self, system: System) -> Result<(), SynthesisError> {
        self.constrain(&system).map(drop)
    }
}
