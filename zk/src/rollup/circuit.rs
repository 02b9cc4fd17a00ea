//! R1CS circuit of a batch of a SNARK rollup.
//!
//! Its public inputs are both roots and a hash chain over the transitions, which the verifier computes
//! from the posted operations. So the circuit need not check that the flags of a transition are
//! consistent.
//!
//! The hash covers only the y-coordinate of a key, because decompressing a point would cost the verifier
//! more than verifying the signature. So the prover may use the negated key, whose signatures are as
//! hard to forge (as with the x-only keys of BIP 340).

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field, PrimeField};
use ark_r1cs_std::eq::EqGadget;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};
use pyralog_primitives::rollup::{RollupOperation, RollupTransaction};
use pyralog_primitives::{Amount, Hash, Nonce, RollupAccountId, SecretKey, Signature};

use super::keys::{context_element, message};
use super::{
    AccountTree, BatchWitness, LeafWitness, NUMBER_BITS, RollupSigner, RollupSystem, SignerData,
    Transition,
};
use crate::baby_jubjub::Point;
use crate::eddsa::Attestation;
use crate::field::decode_field_element;
use crate::gadget::eddsa::{SignatureGadget, SignatureInputs, SignatureRule, SignatureWires};
use crate::gadget::edwards::PointGadget;
use crate::gadget::poseidon::PoseidonGadget;
use crate::gadget::{ConstraintRecorder, FrVar, RuleRanges, System, low_bits, pack_bits};
use crate::groth16::PublicInput;
use crate::poseidon::{Poseidon, Purpose};

/// Number of public inputs.
pub const INPUT_COUNT: usize = 3;

/// Factor of the nonce in a leaf. A balance, an amount and a fee add up to less, so a leaf has one
/// decomposition.
const NONCE_FACTOR: u128 = 1 << 64;

/// Returns the public inputs of a batch; `None` if a root is not a field element. `signers` has an entry
/// for each signed transition.
///
/// # Panics
///
/// Panics if the batch exceeds [`RollupSystem::batch_capacity`].
pub fn snark_inputs(
    roots: [Hash; 2],
    transitions: &[Transition],
    signers: &[SignerData],
) -> Option<[PublicInput; INPUT_COUNT]> {
    let [old_root, new_root] = roots.map(|root| decode_field_element(*root.as_bytes()));
    let mut hasher = Poseidon::new(Purpose::RollupData);
    let (mut data, mut signers) = (Fr::ZERO, signers.iter());
    for transition in RollupSystem::Snark.pad(transitions) {
        let (context, key_y) = if transition.is_signed {
            let signer = signers.next()?;
            let mut key = *signer.key.as_bytes();
            // The highest bit is the sign of x.
            key[31] &= 0x7f;
            (
                context_element(signer.context),
                Fr::from_le_bytes_mod_order(&key),
            )
        } else {
            (Fr::ZERO, Fr::ONE)
        };
        data = hasher
            .hash(&[data, transition.pack(), context, key_y])
            .expect("the purpose has four inputs");
    }
    Some([old_root?, new_root?, data].map(PublicInput::new))
}

/// Rule that a constraint enforces; each applies once for each transition, except the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// The bits of the transition are 0 or 1.
    TransitionBits,
    /// The key is on the curve.
    KeyOnCurve,
    /// The data hash and the message are correct.
    Hashes,
    /// The signature is valid if the transition is signed.
    Signature(SignatureRule),
    /// The sender's new balance and old nonce have 62 bits, so the debit does not exceed the balance.
    SenderBits,
    /// The transition has the sender's nonce if it is signed.
    Nonce,
    /// No balance remains after a forced withdrawal.
    Forced,
    /// The debit, the credit and the nodes on the paths are correct.
    Paths,
    /// The sender's old leaf is in the tree.
    SenderInclusion,
    /// The recipient's old leaf is in the tree after the debit.
    RecipientInclusion,
    /// The last root equals the public input.
    NewRoot,
    /// The data hash equals the public input.
    Data,
}

/// Values of the wires of one transition.
#[derive(Clone)]
struct SlotWires {
    /// Bits of each of [`Transition::fields`].
    fields: [Vec<Fr>; 8],
    context: Fr,
    key: [Fr; 2],
    signature: SignatureWires,
    new_balance: Vec<Fr>,
    old_nonce: Vec<Fr>,
    recipient_leaf: Fr,
    paths: [Vec<Fr>; 2],
}

impl SlotWires {
    fn new(
        transition: &Transition,
        leaves: &[LeafWitness; 2],
        signed: Option<&(SignerData, Signature)>,
    ) -> Option<Self> {
        let (key, context, signature) = match signed {
            Some((sender, signature)) => (
                Point::from_bytes(*sender.key.as_bytes()).ok()?,
                context_element(sender.context),
                Some(Attestation::decode(signature.as_bytes()).ok()?),
            ),
            None => (Point::IDENTITY, Fr::ZERO, None),
        };
        let [sender, recipient] = leaves.each_ref().map(|leaf| leaf.account);
        let path = |leaf: &LeafWitness| -> Option<Vec<Fr>> {
            leaf.path
                .iter()
                .map(|node| decode_field_element(*node.as_bytes()))
                .collect()
        };
        Some(Self {
            fields: transition
                .fields()
                .map(|(value, width)| low_bits(Fr::from(value), width)),
            context,
            key: [key.x(), key.y()],
            signature: SignatureWires::new(key, message(transition, context), signature.as_ref()),
            new_balance: low_bits(
                Fr::from(sender.balance) - Fr::from(transition.debit()),
                NUMBER_BITS,
            ),
            old_nonce: low_bits(Fr::from(sender.nonce), NUMBER_BITS),
            recipient_leaf: Fr::from(recipient.balance)
                + Fr::from(recipient.nonce) * Fr::from(NONCE_FACTOR),
            paths: [path(&leaves[0])?, path(&leaves[1])?],
        })
    }
}

/// Circuit of a batch with its witness.
#[derive(Clone)]
pub struct RollupCircuit {
    inputs: [Fr; INPUT_COUNT],
    slots: Vec<SlotWires>,
}

impl RollupCircuit {
    /// Creates the circuit from the witness of a SNARK rollup, and an entry for each signed transition.
    /// Returns `None` if a key or a signature is missing or malformed; does not verify signatures.
    pub fn new(witness: &BatchWitness, signed: &[(SignerData, Signature)]) -> Option<Self> {
        let transitions = witness.transitions();
        let signers: Vec<_> = signed.iter().map(|(signer, _)| *signer).collect();
        let inputs = snark_inputs([witness.old_root, witness.new_root], &transitions, &signers)?;
        let mut signed = signed.iter();
        let slots = witness.steps.iter().map(|(transition, leaves)| {
            SlotWires::new(
                transition,
                leaves,
                transition.is_signed.then(|| signed.next()).flatten(),
            )
        });
        Some(Self {
            inputs: inputs.map(PublicInput::get),
            slots: slots.collect::<Option<_>>()?,
        })
    }

    /// Creates a satisfied circuit, to generate or test a key.
    pub fn sample() -> Self {
        let build = || {
            let system = RollupSystem::Snark;
            let [from, to] = [5, 6].map(RollupAccountId::new);
            let amount = Amount::new(7);
            let transaction = RollupTransaction {
                from,
                to: Some(to),
                amount,
                fee: Amount::ZERO,
                nonce: Nonce::new(0),
            };
            let deposit = Transition::new(system, &RollupOperation::Deposit { to: from, amount })?;
            let transfer = Transition::new(system, &RollupOperation::Transaction(transaction))?;
            let witness = AccountTree::new(system)
                .witness(&[deposit, transfer])
                .ok()?;
            let (owner, context) = (SecretKey::from_seed(&[1; 32]), Hash::new([2; 32]));
            let signer = RollupSigner::new(system, &owner);
            let signature = signer.sign(&transaction, context)?;
            Self::new(
                &witness,
                &[(
                    SignerData {
                        key: signer.key(),
                        context,
                    },
                    signature,
                )],
            )
        };
        build().expect("the sample is valid")
    }

    /// Generates all constraints, and returns their rules.
    fn constrain(&self, system: &System) -> Result<RuleRanges<Rule>, SynthesisError> {
        let recorder = ConstraintRecorder::new(system);
        let old_root = recorder.alloc_input(self.inputs[0])?;
        let new_root = recorder.alloc_input(self.inputs[1])?;
        let data = recorder.alloc_input(self.inputs[2])?;
        let mut builder = Builder {
            recorder,
            node_hash: PoseidonGadget::new(Purpose::TreeNode),
            message_hash: PoseidonGadget::new(Purpose::RollupMessage),
            data_hash: PoseidonGadget::new(Purpose::RollupData),
            signatures: SignatureGadget::new(),
            root: old_root,
            data: FrVar::zero(),
        };
        for slot in &self.slots {
            builder.constrain_slot(slot)?;
        }
        builder.root.enforce_equal(&new_root)?;
        builder.recorder.end_rule(Rule::NewRoot);
        builder.data.enforce_equal(&data)?;
        builder.recorder.end_rule(Rule::Data);
        Ok(builder.recorder.finish())
    }
}

impl ConstraintSynthesizer<Fr> for RollupCircuit {
    fn generate_constraints(self, system: System) -> Result<(), SynthesisError> {
        self.constrain(&system).map(drop)
    }
}

struct Builder {
    recorder: ConstraintRecorder<Rule>,
    node_hash: PoseidonGadget,
    message_hash: PoseidonGadget,
    data_hash: PoseidonGadget,
    signatures: SignatureGadget,
    /// Root after the previous transitions.
    root: FrVar,
    /// Hash chain over the previous transitions.
    data: FrVar,
}

impl Builder {
    fn constrain_slot(&mut self, wires: &SlotWires) -> Result<(), SynthesisError> {
        let recorder = &mut self.recorder;
        let fields = wires.fields.iter().map(|bits| recorder.alloc_bits(bits));
        let fields = fields.collect::<Result<Vec<_>, _>>()?;
        recorder.end_rule(Rule::TransitionBits);
        let packed = pack_bits(&fields.concat());
        let [amount, fee, nonce, is_signed, is_forced, has_credit] =
            [2, 3, 4, 5, 6, 7].map(|index| pack_bits(&fields[index]));

        let x = recorder.alloc_witness(wires.key[0])?;
        let y = recorder.alloc_witness(wires.key[1])?;
        PointGadget::from_circomlib(&x, &y).enforce_on_curve()?;
        recorder.end_rule(Rule::KeyOnCurve);
        let context = recorder.alloc_witness(wires.context)?;
        self.data = self.data_hash.hash(&[&self.data, &packed, &context, &y])?;
        let message = self.message_hash.hash(&[&packed, &context])?;
        recorder.end_rule(Rule::Hashes);
        let inputs = SignatureInputs {
            key: [&x, &y],
            message: &message,
            is_signed: &is_signed,
        };
        self.signatures
            .enforce_valid(recorder, Rule::Signature, &wires.signature, &inputs)?;

        let new_balance = pack_bits(&recorder.alloc_bits(&wires.new_balance)?);
        let old_nonce = pack_bits(&recorder.alloc_bits(&wires.old_nonce)?);
        recorder.end_rule(Rule::SenderBits);
        (&old_nonce - nonce).mul_equals(&is_signed, &FrVar::zero())?;
        recorder.end_rule(Rule::Nonce);
        new_balance.mul_equals(&is_forced, &FrVar::zero())?;
        recorder.end_rule(Rule::Forced);

        let debit = (&is_signed + is_forced) * (&amount + fee);
        let factor = Fr::from(NONCE_FACTOR);
        let rest = new_balance + old_nonce * factor;
        let sender = [&rest + debit, rest + is_signed * factor];
        let old_recipient = recorder.alloc_witness(wires.recipient_leaf)?;
        let new_recipient = &old_recipient + has_credit * amount;
        self.update_leaf(&fields[0], &wires.paths[0], sender, Rule::SenderInclusion)?;
        self.update_leaf(
            &fields[1],
            &wires.paths[1],
            [old_recipient, new_recipient],
            Rule::RecipientInclusion,
        )
    }

    /// Enforces that the old leaf is in the tree, and computes the root with the new one.
    fn update_leaf(
        &mut self,
        sides: &[FrVar],
        path: &[Fr],
        mut nodes: [FrVar; 2],
        inclusion: Rule,
    ) -> Result<(), SynthesisError> {
        assert_eq!(
            sides.len(),
            path.len(),
            "the path has the depth of the tree"
        );
        for (is_right, sibling) in sides.iter().zip(path) {
            let sibling = self.recorder.alloc_witness(*sibling)?;
            for node in &mut nodes {
                let swap = is_right * (&sibling - &*node);
                *node = self
                    .node_hash
                    .hash(&[&(&*node + &swap), &(&sibling - &swap)])?;
            }
        }
        self.recorder.end_rule(Rule::Paths);
        let [old_root, new_root] = nodes;
        old_root.enforce_equal(&self.root)?;
        self.recorder.end_rule(inclusion);
        self.root = new_root;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
