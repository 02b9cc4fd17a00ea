//! R1CS circuit of the shielded transfer.
//!
//! An amount is represented by its 64 bits, so the constraints that each bit is 0 or 1
//! are its range check.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};
use ark_r1cs_std::eq::EqGadget;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};

use super::note::{TREE_DEPTH, Units};
use super::relation::{Transfer, TransferSecret};
use crate::gadget::poseidon::PoseidonGadget;
use crate::gadget::{ConstraintRecorder, FrVar, RuleRanges, System, low_bits, pack_bits};
use crate::groth16::PublicInput;
use crate::poseidon::Purpose;

const AMOUNT_BITS: usize = 64;
const PUBLIC_COUNT: usize = 7;

/// Rule that a constraint enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    /// The bits of a spent amount are 0 or 1.
    SpentBits(usize),
    /// The sides of a Merkle path are 0 or 1.
    Sides(usize),
    /// The hashes of a spent note are correct: its commitment, nullifier and Merkle path.
    SpentHashes(usize),
    /// A spent note with a non-zero amount is in the tree.
    InTree(usize),
    /// The public nullifier is that of the spent note.
    Nullifier(usize),
    /// The bits of a new amount are 0 or 1.
    CreatedBits(usize),
    /// The hash of a new note is correct.
    CreatedHash(usize),
    /// The public commitment is that of the new note.
    Commitment(usize),
    /// The spent amounts equal the new amounts and the value balance.
    Balance,
    /// The proof binds the external data.
    External,
    /// The hash of the owner is correct.
    OwnerHash,
}

/// Values of the wires: public inputs and witness. [`TransferCircuit::new`] creates only
/// honest ones; tests create others. They contain spending keys, so there is no `Debug`
/// output.
#[derive(Clone)]
pub(super) struct Wires {
    pub(super) public: [Fr; PUBLIC_COUNT],
    pub(super) spending_key: Fr,
    pub(super) spent: [SpentWires; 2],
    pub(super) created: [CreatedWires; 2],
    pub(super) external_square: Fr,
}

#[derive(Clone)]
pub(super) struct SpentWires {
    pub(super) bits: Vec<Fr>,
    pub(super) blinding: Fr,
    pub(super) sides: Vec<Fr>,
    pub(super) siblings: Vec<Fr>,
}

#[derive(Clone)]
pub(super) struct CreatedWires {
    pub(super) owner: Fr,
    pub(super) bits: Vec<Fr>,
    pub(super) blinding: Fr,
}

impl Wires {
    pub(super) fn new(transfer: &Transfer, secret: &TransferSecret) -> Self {
        let number = |bit: bool| if bit { Fr::ONE } else { Fr::ZERO };
        let bits = |amount: Units| low_bits(Fr::from(amount.get()), AMOUNT_BITS);
        Self {
            public: transfer.inputs().map(PublicInput::get),
            spending_key: secret.spending_key,
            spent: secret.spent.each_ref().map(|spent| SpentWires {
                bits: bits(spent.amount),
                blinding: spent.blinding,
                sides: spent.sides.iter().copied().map(number).collect(),
                siblings: spent.siblings.clone(),
            }),
            created: secret.created.map(|made| CreatedWires {
                owner: made.owner,
                bits: bits(made.amount),
                blinding: made.blinding,
            }),
            external_square: transfer.external.square(),
        }
    }
}

/// Circuit of a shielded transfer with its witness.
#[derive(Clone)]
pub struct TransferCircuit {
    wires: Wires,
    depth: usize,
}

impl TransferCircuit {
    /// Creates the circuit with a witness. This does not check that the witness satisfies
    /// the constraints: see [`check_relation`](super::check_relation).
    pub fn new(transfer: &Transfer, secret: &TransferSecret) -> Self {
        Self {
            wires: Wires::new(transfer, secret),
            depth: TREE_DEPTH,
        }
    }

    /// Creates the circuit for key generation, with placeholder values that do not
    /// satisfy it.
    pub fn blank() -> Self {
        let bits = || vec![Fr::ZERO; AMOUNT_BITS];
        let spent = || SpentWires {
            bits: bits(),
            blinding: Fr::ZERO,
            sides: vec![Fr::ZERO; TREE_DEPTH],
            siblings: vec![Fr::ZERO; TREE_DEPTH],
        };
        let made = || CreatedWires {
            owner: Fr::ZERO,
            bits: bits(),
            blinding: Fr::ZERO,
        };
        Self {
            wires: Wires {
                public: [Fr::ZERO; PUBLIC_COUNT],
                spending_key: Fr::ZERO,
                spent: [spent(), spent()],
                created: [made(), made()],
                external_square: Fr::ZERO,
            },
            depth: TREE_DEPTH,
        }
    }

    /// Creates a circuit with arbitrary wire values and tree depth.
    #[cfg(test)]
    pub(super) const fn from_wires(wires: Wires, depth: usize) -> Self {
        Self { wires, depth }
    }

    /// Generates all constraints, and returns their rules.
    pub(super) fn constrain(&self, system: &System) -> Result<RuleRanges<Rule>, SynthesisError> {
        let mut builder = Builder::new(system, self);
        let public = builder.alloc_public_inputs()?;
        let [root, first, second, one, other, value_balance, external] = &public;
        let spending = builder.recorder.alloc_witness(self.wires.spending_key)?;
        let owner = builder.hashes.owner.hash(&[&spending])?;
        builder.recorder.end_rule(Rule::OwnerHash);
        let mut balance = value_balance.negate()?;
        for (index, nullifier) in [first, second].into_iter().enumerate() {
            balance += builder.constrain_spent(index, &spending, &owner, root, nullifier)?;
        }
        for (index, commitment) in [one, other].into_iter().enumerate() {
            balance -= builder.constrain_created(index, commitment)?;
        }
        balance.enforce_equal(&FrVar::constant(Fr::ZERO))?;
        builder.recorder.end_rule(Rule::Balance);
        let square = builder.recorder.alloc_witness(self.wires.external_square)?;
        external.square_equals(&square)?;
        builder.recorder.end_rule(Rule::External);
        Ok(builder.recorder.finish())
    }
}

impl ConstraintSynthesizer<Fr> for TransferCircuit {
    fn generate_constraints(self, system: System) -> Result<(), SynthesisError> {
        self.constrain(&system).map(drop)
    }
}

struct Hashes {
    owner: PoseidonGadget,
    note: PoseidonGadget,
    nullifier: PoseidonGadget,
    node: PoseidonGadget,
}

struct Builder<'a> {
    recorder: ConstraintRecorder<Rule>,
    wires: &'a Wires,
    depth: usize,
    hashes: Hashes,
}

impl<'a> Builder<'a> {
    fn new(system: &System, circuit: &'a TransferCircuit) -> Self {
        Self {
            recorder: ConstraintRecorder::new(system),
            wires: &circuit.wires,
            depth: circuit.depth,
            hashes: Hashes {
                owner: PoseidonGadget::new(Purpose::Owner),
                note: PoseidonGadget::new(Purpose::Note),
                nullifier: PoseidonGadget::new(Purpose::Nullifier),
                node: PoseidonGadget::new(Purpose::TreeNode),
            },
        }
    }

    fn alloc_public_inputs(&self) -> Result<[FrVar; PUBLIC_COUNT], SynthesisError> {
        let mut public = [const { None }; PUBLIC_COUNT];
        for (number, value) in public.iter_mut().zip(self.wires.public) {
            *number = Some(self.recorder.alloc_input(value)?);
        }
        Ok(public.map(|number| number.expect("each was put just now")))
    }

    /// Allocates the bits of an amount and returns the amount.
    fn alloc_amount(&self, bits: &[Fr]) -> Result<FrVar, SynthesisError> {
        assert_eq!(bits.len(), AMOUNT_BITS, "an amount has its bits");
        Ok(pack_bits(&self.recorder.alloc_bits(bits)?))
    }

    /// Adds the constraints of a spent note and returns its amount.
    fn constrain_spent(
        &mut self,
        index: usize,
        spending: &FrVar,
        owner: &FrVar,
        root: &FrVar,
        nullifier: &FrVar,
    ) -> Result<FrVar, SynthesisError> {
        let wires = &self.wires.spent[index];
        let amount = self.alloc_amount(&wires.bits)?;
        self.recorder.end_rule(Rule::SpentBits(index));
        let sides = self.recorder.alloc_bits(&wires.sides[..self.depth])?;
        self.recorder.end_rule(Rule::Sides(index));
        let blinding = self.recorder.alloc_witness(wires.blinding)?;
        let commitment = self.hashes.note.hash(&[owner, &amount, &blinding])?;
        let own = self.hashes.nullifier.hash(&[spending, &commitment])?;
        let reached = self.compute_root(index, commitment, &sides)?;
        self.recorder.end_rule(Rule::SpentHashes(index));
        // The computed root of a zero-value note is not checked.
        (reached - root).mul_equals(&amount, &FrVar::constant(Fr::ZERO))?;
        self.recorder.end_rule(Rule::InTree(index));
        own.enforce_equal(nullifier)?;
        self.recorder.end_rule(Rule::Nullifier(index));
        Ok(amount)
    }

    /// Computes the root to which the Merkle path leads.
    fn compute_root(
        &self,
        index: usize,
        commitment: FrVar,
        sides: &[FrVar],
    ) -> Result<FrVar, SynthesisError> {
        let mut node = commitment;
        for (level, side) in sides.iter().enumerate() {
            let sibling = self
                .recorder
                .alloc_witness(self.wires.spent[index].siblings[level])?;
            // Swaps both nodes if the side is 1.
            let change = (&sibling - &node) * side;
            let (left, right) = (&node + &change, sibling - &change);
            node = self.hashes.node.hash(&[&left, &right])?;
        }
        Ok(node)
    }

    /// Adds the constraints of a new note and returns its amount.
    fn constrain_created(
        &mut self,
        index: usize,
        commitment: &FrVar,
    ) -> Result<FrVar, SynthesisError> {
        let wires = &self.wires.created[index];
        let amount = self.alloc_amount(&wires.bits)?;
        self.recorder.end_rule(Rule::CreatedBits(index));
        let owner = self.recorder.alloc_witness(wires.owner)?;
        let blinding = self.recorder.alloc_witness(wires.blinding)?;
        let own = self.hashes.note.hash(&[&owner, &amount, &blinding])?;
        self.recorder.end_rule(Rule::CreatedHash(index));
        own.enforce_equal(commitment)?;
        self.recorder.end_rule(Rule::Commitment(index));
        Ok(amount)
    }
}
