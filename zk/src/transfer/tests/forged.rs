//! Soundness test of the hashes: a wrong hash with all dependent values adjusted violates
//! one constraint of its rule, and no other rule.

use super::{DEPTH, Samples};
use crate::gadget::test_circuit::TestCircuit;
use crate::transfer::circuit::{Rule, TransferCircuit, Wires};
use crate::transfer::*;

/// Returns an honest witness. The second note has no amount, so the first note determines
/// the root.
fn honest() -> TestCircuit<Rule> {
    let amounts = [1_000, 0].map(Units::new);
    let (transfer, secret) = Samples::new(20).transfer_of(amounts, DEPTH);
    let circuit = TransferCircuit::from_wires(Wires::new(&transfer, &secret), DEPTH);
    TestCircuit::of(|system| circuit.constrain(system))
}

#[test]
fn wrong_hash_violates_only_its_rule() {
    let honest = honest();
    assert_eq!(honest.violations(), []);
    for rule in [
        Rule::OwnerHash,
        Rule::SpentHashes(0),
        Rule::SpentHashes(1),
        Rule::CreatedHash(0),
        Rule::CreatedHash(1),
    ] {
        let rows = honest.determining_rows(rule);
        for row in [0, rows.len() / 2, rows.len() - 1].map(|index| rows[index]) {
            let mut filled = honest.clone();
            filled.forge(row);
            for (wire, rule) in [
                (1, Rule::InTree(0)),
                (2, Rule::Nullifier(0)),
                (3, Rule::Nullifier(1)),
                (4, Rule::Commitment(0)),
                (5, Rule::Commitment(1)),
            ] {
                filled.solve_wire(wire, filled.range(rule).start);
            }
            assert_eq!(filled.violations(), [(rule, 1)], "constraint {row}");
        }
    }
}
