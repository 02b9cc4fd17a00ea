mod forged;

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field, PrimeField};
use ark_relations::gr1cs::ConstraintSystem;
use pyralog_kit::scaled;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::circuit::{Rule, TransferCircuit, Wires};
use super::relation::check_at_depth;
use super::*;
use crate::gadget::test_circuit::TestCircuit;

/// Tree depth of random instances: it covers both sides and is fast enough for many
/// instances.
const DEPTH: usize = 2;

struct Samples(ChaCha8Rng, NoteHasher);

impl Samples {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed), NoteHasher::default())
    }

    fn random_below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    fn field_element(&mut self) -> Fr {
        let mut bytes = [0; 48];
        self.0.fill_bytes(&mut bytes);
        Fr::from_le_bytes_mod_order(&bytes)
    }

    fn spent(&mut self, amount: Units, depth: usize) -> NoteSpend {
        NoteSpend {
            amount,
            blinding: self.field_element(),
            sides: (0..depth).map(|_| self.random_below(2) == 1).collect(),
            siblings: (0..depth).map(|_| self.field_element()).collect(),
        }
    }

    /// Returns a valid transfer whose second note is next to the first on the last level
    /// below the root.
    fn transfer(&mut self, depth: usize) -> (Transfer, TransferSecret) {
        let amounts = [self.random_below(1 << 62), self.random_below(1 << 62)].map(Units::new);
        self.transfer_of(amounts, depth)
    }

    fn transfer_of(&mut self, amounts: [Units; 2], depth: usize) -> (Transfer, TransferSecret) {
        let spending = self.field_element();
        let mut spent = amounts.map(|amount| self.spent(amount, depth));
        let total = amounts
            .map(|units| u128::from(units.get()))
            .iter()
            .sum::<u128>();
        let fee = u64::try_from(total / 100).unwrap();
        let rest = total - u128::from(fee);
        let halves = [rest / 2, rest - rest / 2].map(|half| u64::try_from(half).unwrap());
        let made = halves.map(|amount| Note {
            owner: self.field_element(),
            amount: Units::new(amount),
            blinding: self.field_element(),
        });
        let (root, nullifiers) = self.tree(spending, &mut spent);
        let transfer = Transfer {
            root,
            nullifiers,
            commitments: made.map(|made| self.1.commitment(&made)),
            value_in: Units::new(0),
            value_out: Units::new(fee),
            external: self.field_element(),
        };
        (
            transfer,
            TransferSecret {
                spending_key: spending,
                spent,
                created: made,
            },
        )
    }

    /// Inserts both notes into one tree, and returns its root and their nullifiers.
    fn tree(&mut self, spending: Fr, spent: &mut [NoteSpend; 2]) -> (Fr, [Fr; 2]) {
        let owner = self.1.owner(spending);
        let commitments = spent.each_ref().map(|spent| {
            self.1.commitment(&Note {
                owner,
                amount: spent.amount,
                blinding: spent.blinding,
            })
        });
        let last = spent[0].sides.len() - 1;
        let below = |spent: &NoteSpend| NoteSpend {
            sides: spent.sides[..last].to_vec(),
            siblings: spent.siblings[..last].to_vec(),
            ..spent.clone()
        };
        let nodes = [0, 1].map(|index| self.1.root(commitments[index], &below(&spent[index])));
        spent[1].sides[last] = !spent[0].sides[last];
        (spent[0].siblings[last], spent[1].siblings[last]) = (nodes[1], nodes[0]);
        let root = self.1.root(commitments[0], &spent[0]);
        let nullifiers = commitments.map(|one| self.1.nullifier(spending, one));
        (root, nullifiers)
    }
}

fn test_circuit(wires: &Wires, depth: usize) -> TestCircuit<Rule> {
    let circuit = TransferCircuit::from_wires(wires.clone(), depth);
    TestCircuit::of(|system| circuit.constrain(system))
}

/// Returns the rules that the wires violate.
fn violated_rules(wires: &Wires, depth: usize) -> Vec<Rule> {
    test_circuit(wires, depth).violated_rules()
}

fn is_satisfied(wires: &Wires) -> bool {
    let system = ConstraintSystem::<Fr>::new_ref();
    let circuit = TransferCircuit::from_wires(wires.clone(), DEPTH);
    circuit.constrain(&system).unwrap();
    system.is_satisfied().unwrap()
}

fn honest(seed: u64) -> (Transfer, TransferSecret, Wires) {
    let (transfer, secret) = Samples::new(seed).transfer(DEPTH);
    let wires = Wires::new(&transfer, &secret);
    assert_eq!(check_at_depth(&transfer, &secret, DEPTH), Ok(()));
    assert_eq!(violated_rules(&wires, DEPTH), []);
    (transfer, secret, wires)
}

/// Returns the number of random instances.
fn instance_count() -> u64 {
    scaled(40, 40)
}

#[test]
fn native_relation_and_circuit_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let mut truths = 0;
    for instance in 0..instance_count() {
        let (mut transfer, mut secret) = samples.transfer(DEPTH);
        let index = usize::try_from(samples.random_below(2)).unwrap();
        let number = samples.field_element();
        match samples.random_below(18) {
            0 => transfer.root = number,
            1 => transfer.nullifiers[index] = number,
            2 => transfer.commitments[index] = number,
            3 => transfer.value_out = Units::new(transfer.value_out.get() + 1),
            4 => secret.spending_key = number,
            5 => secret.spent[index].blinding = number,
            6 => secret.spent[index].siblings[1] = number,
            7 => secret.spent[index].sides[0] ^= true,
            8 => secret.created[index].owner = number,
            9 => secret.created[index].amount = Units::new(5),
            10 => secret.spent[index].amount = Units::new(0),
            _ => {}
        }
        let program = check_at_depth(&transfer, &secret, DEPTH).is_ok();
        let constraints = is_satisfied(&Wires::new(&transfer, &secret));
        assert_eq!(program, constraints, "instance {instance}, {transfer:?}");
        truths += u64::from(program);
    }
    assert!(truths > instance_count() / 4, "{truths} true transfers");
    assert!(truths < instance_count(), "{truths} true transfers");
}

#[test]
fn transfer_at_full_depth_is_valid_and_has_the_recorded_size() {
    let (transfer, secret) = Samples::new(2).transfer(TREE_DEPTH);
    assert_eq!(check_relation(&transfer, &secret), Ok(()));
    let system = ConstraintSystem::<Fr>::new_ref();
    let circuit = TransferCircuit::new(&transfer, &secret);
    let rules = circuit.constrain(&system).unwrap();
    assert!(system.is_satisfied().unwrap());
    assert_eq!(system.num_instance_variables(), 8);
    // Change this only on purpose: another count is another circuit, and invalidates all
    // existing keys.
    assert_eq!(system.num_constraints(), 18_833, "{rules:?}");
}

#[test]
fn zero_value_note_need_not_be_in_the_tree() {
    let mut samples = Samples::new(3);
    let amounts = [1_000, 0].map(Units::new);
    let (mut transfer, mut secret) = samples.transfer_of(amounts, DEPTH);
    secret.spent[1].siblings[0] = samples.field_element();
    assert_eq!(check_at_depth(&transfer, &secret, DEPTH), Ok(()));
    assert_eq!(violated_rules(&Wires::new(&transfer, &secret), DEPTH), []);
    secret.spent[0].siblings[0] = samples.field_element();
    let error = Err(TransferError::NotInTree { index: 0 });
    assert_eq!(check_at_depth(&transfer, &secret, DEPTH), error);
    let wires = Wires::new(&transfer, &secret);
    assert_eq!(violated_rules(&wires, DEPTH), [Rule::InTree(0)]);
    transfer.root = samples.field_element();
    assert!(check_at_depth(&transfer, &secret, DEPTH).is_err());
}

#[test]
fn each_public_input_is_bound_by_its_own_rule() {
    let (_, _, wires) = honest(4);
    let expected = [
        vec![Rule::InTree(0), Rule::InTree(1)],
        vec![Rule::Nullifier(0)],
        vec![Rule::Nullifier(1)],
        vec![Rule::Commitment(0)],
        vec![Rule::Commitment(1)],
        vec![Rule::Balance],
        vec![Rule::External],
    ];
    for (index, expected) in expected.into_iter().enumerate() {
        let mut wires = wires.clone();
        wires.public[index] += Fr::ONE;
        assert_eq!(violated_rules(&wires, DEPTH), expected);
    }
}

#[test]
fn note_of_another_owner_or_outside_the_tree_violates_only_its_rule() {
    let (transfer, mut secret, wires) = honest(5);
    for index in [0, 1] {
        let mut wires = wires.clone();
        wires.spent[index].siblings[0] += Fr::ONE;
        assert_eq!(violated_rules(&wires, DEPTH), [Rule::InTree(index)]);
    }
    // Another secret, with its own nullifiers.
    secret.spending_key += Fr::ONE;
    let mut hashes = NoteHasher::default();
    let owner = hashes.owner(secret.spending_key);
    let nullifiers = secret.spent.each_ref().map(|spent| {
        let (amount, blinding) = (spent.amount, spent.blinding);
        let commitment = hashes.commitment(&Note {
            owner,
            amount,
            blinding,
        });
        hashes.nullifier(secret.spending_key, commitment)
    });
    let stolen = Transfer {
        nullifiers,
        ..transfer
    };
    let refused = check_at_depth(&stolen, &secret, DEPTH);
    assert_eq!(refused, Err(TransferError::NotInTree { index: 0 }));
    let wires = Wires::new(&stolen, &secret);
    assert_eq!(
        violated_rules(&wires, DEPTH),
        [Rule::InTree(0), Rule::InTree(1)]
    );
}

/// The test sets the first side of a Merkle path to 2 and uses the root that results.
#[test]
fn invalid_side_bit_violates_only_its_rule() {
    let mut samples = Samples::new(6);
    let amounts = [1_000, 0].map(Units::new);
    let (mut transfer, secret) = samples.transfer_of(amounts, DEPTH);
    let mut wires = Wires::new(&transfer, &secret);
    wires.spent[0].sides[0] = Fr::from(2);
    let mut hashes = NoteHasher::default();
    let (amount, blinding) = (secret.spent[0].amount, secret.spent[0].blinding);
    let owner = hashes.owner(secret.spending_key);
    let node = hashes.commitment(&Note {
        owner,
        amount,
        blinding,
    });
    let sibling = secret.spent[0].siblings[0];
    let change = (sibling - node).double();
    let mut node_hash = crate::poseidon::Poseidon::new(crate::poseidon::Purpose::TreeNode);
    let node = node_hash.hash(&[node + change, sibling - change]).unwrap();
    let above = NoteSpend {
        sides: secret.spent[0].sides[1..].to_vec(),
        siblings: secret.spent[0].siblings[1..].to_vec(),
        ..secret.spent[0].clone()
    };
    transfer.root = hashes.root(node, &above);
    wires.public[0] = transfer.root;
    assert_eq!(violated_rules(&wires, DEPTH), [Rule::Sides(0)]);
    // The other note, which need not be in the tree.
    let (transfer, secret) = samples.transfer_of(amounts, DEPTH);
    let mut wires = Wires::new(&transfer, &secret);
    wires.spent[1].sides[0] = Fr::from(2);
    assert_eq!(violated_rules(&wires, DEPTH), [Rule::Sides(1)]);
}

#[test]
fn amount_above_64_bits_violates_only_its_range_check() {
    // New notes: the highest bit is 2, and the other note has the remaining amount.
    let mut samples = Samples::new(7);
    let most = Units::new(u64::MAX);
    let spending = samples.field_element();
    let mut spent = [most; 2].map(|amount| samples.spent(amount, DEPTH));
    let (root, nullifiers) = samples.tree(spending, &mut spent);
    let notes = [0, u64::MAX - 1].map(|amount| Note {
        owner: samples.field_element(),
        amount: Units::new(amount),
        blinding: samples.field_element(),
    });
    let mut transfer = Transfer {
        root,
        nullifiers,
        commitments: notes.map(|made| samples.1.commitment(&made)),
        value_in: Units::new(0),
        value_out: Units::new(0),
        external: samples.field_element(),
    };
    let two_to_64 = Fr::from(u64::MAX) + Fr::ONE;
    for index in [0, 1] {
        let mut made = notes;
        made.swap(0, index);
        let secret = TransferSecret {
            spending_key: spending,
            spent: spent.clone(),
            created: made,
        };
        transfer.commitments = made.map(|made| samples.1.commitment(&made));
        let mut wires = Wires::new(&transfer, &secret);
        let large = &mut wires.created[index];
        large.bits = vec![Fr::ZERO; 64];
        large.bits[63] = Fr::from(2);
        let inputs = [large.owner, two_to_64, large.blinding];
        let mut hash = crate::poseidon::Poseidon::new(crate::poseidon::Purpose::Note);
        wires.public[3 + index] = hash.hash(&inputs).unwrap();
        assert_eq!(violated_rules(&wires, DEPTH), [Rule::CreatedBits(index)]);
    }
}

#[test]
fn invalid_bit_of_spent_amount_violates_only_its_rule() {
    // Set bit 0 to 2 instead of bit 1 to 1: the amount is the same.
    for index in [0, 1] {
        let mut amounts = [4, 4].map(Units::new);
        amounts[index] = Units::new(2);
        let (transfer, secret) = Samples::new(8).transfer_of(amounts, DEPTH);
        let mut wires = Wires::new(&transfer, &secret);
        wires.spent[index].bits[0] = Fr::from(2);
        wires.spent[index].bits[1] = Fr::ZERO;
        assert_eq!(violated_rules(&wires, DEPTH), [Rule::SpentBits(index)]);
    }
}

#[test]
fn unbalanced_amounts_are_rejected() {
    let (transfer, secret, _) = honest(9);
    for change in [1, u64::MAX] {
        let mut secret = secret.clone();
        let mut transfer = transfer;
        let made = &mut secret.created[1];
        made.amount = Units::new(made.amount.get().wrapping_add(change));
        transfer.commitments[1] = NoteHasher::default().commitment(made);
        let refused = check_at_depth(&transfer, &secret, DEPTH);
        assert_eq!(refused, Err(TransferError::Balance));
        let wires = Wires::new(&transfer, &secret);
        assert_eq!(violated_rules(&wires, DEPTH), [Rule::Balance]);
    }
}

#[test]
fn each_wire_is_constrained_and_each_constraint_is_necessary() {
    // A change of any single wire violates a constraint, and each constraint is violated
    // by a change of one of its wires.
    let (_, _, wires) = honest(10);
    let filled = test_circuit(&wires, DEPTH);
    assert_eq!(filled.free_wires(), Vec::<usize>::new());
    assert_eq!(filled.idle_constraints(), Vec::<usize>::new());
}

#[test]
fn debug_output_hides_the_transfer_secret() {
    let (_, secret, _) = honest(11);
    assert_eq!(format!("{secret:?}"), "TransferSecret { .. }");
}

#[test]
fn negative_value_balance_adds_value_to_the_notes() {
    // So the verifier must compute the value balance itself, from amounts that it has moved.
    let (transfer, mut secret, _) = honest(12);
    let made = &mut secret.created[0];
    made.amount = Units::new(made.amount.get() + transfer.value_out.get() + 1);
    let commitments = secret
        .created
        .map(|made| NoteHasher::default().commitment(&made));
    let mut wires = Wires::new(
        &Transfer {
            commitments,
            ..transfer
        },
        &secret,
    );
    assert_eq!(violated_rules(&wires, DEPTH), [Rule::Balance]);
    wires.public[5] = -Fr::ONE;
    assert_eq!(violated_rules(&wires, DEPTH), []);
}

#[test]
fn circuit_accepts_one_note_spent_twice_in_one_transfer() {
    let (mut transfer, mut secret, _) = honest(13);
    secret.spent[1] = secret.spent[0].clone();
    transfer.nullifiers[1] = transfer.nullifiers[0];
    let amount = secret.spent[0].amount.get() - transfer.value_out.get() / 2;
    transfer.value_out = Units::new(2 * (transfer.value_out.get() / 2));
    secret.created = secret.created.map(|made| Note {
        amount: Units::new(amount),
        ..made
    });
    transfer.commitments = secret
        .created
        .map(|made| NoteHasher::default().commitment(&made));
    assert_eq!(check_at_depth(&transfer, &secret, DEPTH), Ok(()));
    assert_eq!(violated_rules(&Wires::new(&transfer, &secret), DEPTH), []);
}
