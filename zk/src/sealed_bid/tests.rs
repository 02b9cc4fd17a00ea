use ark_bn254::Fr;
use ark_ff::{Field, PrimeField};
use ark_relations::gr1cs::ConstraintSystem;
use pyralog_kit::scaled;
use pyralog_primitives::{GenesisHash, Hash};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::circuit::{Rule, SealedBidCircuit, Wires};
use super::*;
use crate::gadget::test_circuit::TestCircuit;
use crate::transfer::Units;

struct Samples(ChaCha8Rng);

impl Samples {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    fn field_element(&mut self) -> Fr {
        let mut bytes = [0; 48];
        self.0.fill_bytes(&mut bytes);
        Fr::from_le_bytes_mod_order(&bytes)
    }

    fn bid(&mut self, [from, amount, to]: [u64; 3]) -> (BidRange, Bid) {
        let bid = Bid {
            secret: self.field_element(),
            amount: Units::new(amount),
            blinding: self.field_element(),
        };
        let range = BidRange {
            commitment: bid.commitment(),
            from: Units::new(from),
            to: Units::new(to),
            external: self.field_element(),
        };
        (range, bid)
    }
}

fn test_circuit(wires: &Wires) -> TestCircuit<Rule> {
    let circuit = SealedBidCircuit::from_wires(wires.clone());
    TestCircuit::of(|system| circuit.constrain(system))
}

fn violated_rules(wires: &Wires) -> Vec<Rule> {
    test_circuit(wires).violated_rules()
}

fn is_satisfied(range: &BidRange, bid: &Bid) -> bool {
    let system = ConstraintSystem::<Fr>::new_ref();
    let circuit = SealedBidCircuit::new(range, bid);
    circuit.constrain(&system).unwrap();
    system.is_satisfied().unwrap()
}

/// Returns the number of random instances.
fn instance_count() -> u64 {
    scaled(200, 200)
}

#[test]
fn native_relation_and_circuit_agree_on_random_instances() {
    let mut samples = Samples::new(1);
    let mut truths = 0;
    for number in 0..instance_count() {
        // Small numbers, which are often equal, and large ones.
        let shift = [0, 61][usize::from(samples.0.next_u32() & 1 == 1)];
        let mut bounds = [0; 3].map(|_: u64| (samples.0.next_u64() % 8) << shift);
        if samples.0.next_u32() & 1 == 1 {
            bounds.sort_unstable();
        }
        let (mut range, mut bid) = samples.bid(bounds);
        match samples.0.next_u32() % 12 {
            0 => range.commitment = samples.field_element(),
            1 => bid.secret = samples.field_element(),
            2 => bid.blinding = samples.field_element(),
            3 => bid.amount = Units::new(bid.amount.get() ^ 1),
            4 => range.external = samples.field_element(),
            _ => {}
        }
        let program = check_relation(&range, &bid);
        let constraints = is_satisfied(&range, &bid);
        assert_eq!(program.is_ok(), constraints, "{number}: {range:?}");
        truths += u64::from(program.is_ok());
    }
    assert!(truths > instance_count() / 5, "{truths} true bids");
    assert!(truths < instance_count(), "{truths} true bids");
}

#[test]
fn valid_bid_satisfies_circuit_of_the_recorded_size() {
    for bounds in [[0, 0, 0], [3, 7, 9], [7, 7, 7], [0, u64::MAX, u64::MAX]] {
        let (range, bid) = Samples::new(2).bid(bounds);
        assert_eq!(check_relation(&range, &bid), Ok(()));
        let filled = test_circuit(&Wires::new(&range, &bid));
        assert_eq!(filled.violations(), []);
    }
    let system = ConstraintSystem::<Fr>::new_ref();
    SealedBidCircuit::blank().constrain(&system).unwrap();
    assert_eq!(system.num_instance_variables(), 5);
    // Change this only on purpose: another count is another circuit, and invalidates all
    // existing keys.
    assert_eq!(system.num_constraints(), 727);
}

#[test]
fn amount_beyond_a_bound_violates_only_that_bound() {
    for (bounds, error, bits, sum) in [
        ([8, 7, 9], BidError::TooLow, Rule::AboveBits, Rule::Above),
        ([3, 10, 9], BidError::TooHigh, Rule::BelowBits, Rule::Below),
    ] {
        let (range, bid) = Samples::new(3).bid(bounds);
        assert_eq!(check_relation(&range, &bid), Err(error));
        let mut wires = Wires::new(&range, &bid);
        assert_eq!(violated_rules(&wires), [sum]);
        // Represent −1 with values that are not bits.
        let difference = match bits {
            Rule::AboveBits => &mut wires.above,
            _ => &mut wires.below,
        };
        difference.fill(Fr::from(0));
        difference[0] = -Fr::ONE;
        assert_eq!(violated_rules(&wires), [bits]);
    }
}

#[test]
fn amount_above_64_bits_violates_only_its_range_check() {
    // Set bit 0 to 2 instead of bit 1 to 1: the amount is the same.
    let (range, bid) = Samples::new(4).bid([0, 2, 9]);
    let mut wires = Wires::new(&range, &bid);
    wires.amount[0] = Fr::from(2);
    wires.amount[1] = Fr::from(0);
    assert_eq!(violated_rules(&wires), [Rule::AmountBits]);
}

#[test]
fn wrong_commitment_or_external_hash_violates_only_its_rule() {
    let (range, bid) = Samples::new(5).bid([3, 7, 9]);
    let wires = Wires::new(&range, &bid);
    for (index, rule) in [
        (0, Rule::Commitment),
        (1, Rule::Above),
        (2, Rule::Below),
        (3, Rule::External),
    ] {
        let mut wires = wires.clone();
        wires.public[index] += Fr::ONE;
        assert_eq!(violated_rules(&wires), [rule]);
    }
    // An attacker who copies the commitment and knows the amount lacks the secret.
    let thief = Bid {
        secret: bid.secret + Fr::ONE,
        ..bid
    };
    assert_eq!(check_relation(&range, &thief), Err(BidError::Commitment));
    assert_eq!(
        violated_rules(&Wires::new(&range, &thief)),
        [Rule::Commitment]
    );
}

#[test]
fn wrong_hash_violates_only_its_rule() {
    let (range, bid) = Samples::new(6).bid([3, 7, 9]);
    let honest = test_circuit(&Wires::new(&range, &bid));
    let rows = honest.determining_rows(Rule::Hashes);
    for row in rows.iter().step_by(rows.len() / 8) {
        let mut filled = honest.clone();
        filled.forge(*row);
        filled.solve_wire(1, filled.range(Rule::Commitment).start);
        assert_eq!(filled.violations(), [(Rule::Hashes, 1)], "constraint {row}");
    }
}

#[test]
fn each_wire_is_constrained_and_each_constraint_is_necessary() {
    let (range, bid) = Samples::new(7).bid([3, 7, 9]);
    let filled = test_circuit(&Wires::new(&range, &bid));
    assert_eq!(filled.free_wires(), Vec::<usize>::new());
    assert_eq!(filled.idle_constraints(), Vec::<usize>::new());
}

#[test]
fn proof_is_bound_to_network_and_context() {
    let bound = |network, shown| {
        let [network, shown] = [network, shown].map(|byte| Hash::new([byte; 32]));
        external_data_hash(GenesisHash::new(network), shown)
    };
    assert_ne!(bound(1, 1), bound(2, 1));
    assert_ne!(bound(1, 1), bound(1, 2));
}

#[test]
fn debug_output_hides_the_bid() {
    let (_, bid) = Samples::new(8).bid([3, 7, 9]);
    assert_eq!(format!("{bid:?}"), "Bid { .. }");
}
