//! Forgeries against a circuit with one slot.

use super::*;
use crate::eddsa::AttestationSecret;
use crate::gadget::test_circuit::TestCircuit;
use crate::rollup::TransitionError;
use crate::rollup::samples::{FORCED, TRANSFER, VALID, tree, unchecked_witness};

const CONTEXT: u64 = 9;

fn secret(seed: u8) -> AttestationSecret {
    AttestationSecret::from_seed(&[seed; 32])
}

/// Returns a circuit of one transition. If it is signed, `author` has signed `signed`.
fn circuit_with(
    transition: Transition,
    author: &AttestationSecret,
    signed: Transition,
) -> RollupCircuit {
    let witness = unchecked_witness(RollupSystem::Snark, transition);
    let mut slot = SlotWires::new(&transition, &witness.steps[0].1, None).unwrap();
    if transition.is_signed {
        let key = secret(1).public().get();
        (slot.key, slot.context) = ([key.x(), key.y()], CONTEXT.into());
        let signature = author.sign(message(&signed, slot.context));
        slot.signature =
            SignatureWires::new(key, message(&transition, slot.context), Some(&signature));
    }
    let data = [Fr::ZERO, transition.pack(), slot.context, slot.key[1]];
    let data = Poseidon::new(Purpose::RollupData).hash(&data).unwrap();
    let [old, new] = [witness.old_root, witness.new_root]
        .map(|root| decode_field_element(*root.as_bytes()).unwrap());
    RollupCircuit {
        inputs: [old, new, data],
        slots: vec![slot],
    }
}

fn circuit(transition: Transition) -> RollupCircuit {
    circuit_with(transition, &secret(1), transition)
}

fn synthesize(circuit: &RollupCircuit) -> TestCircuit<Rule> {
    TestCircuit::of(|system| circuit.constrain(system))
}

fn violated(circuit: &RollupCircuit) -> Vec<Rule> {
    synthesize(circuit).violated_rules()
}

#[test]
fn valid_transitions_satisfy_the_circuit_and_the_native_relation() {
    for transition in VALID {
        assert_eq!(violated(&circuit(transition)), [], "{transition:?}");
        let mut tree = tree(RollupSystem::Snark);
        tree.apply(&transition).unwrap();
        assert_eq!(
            tree.root(),
            unchecked_witness(RollupSystem::Snark, transition).new_root
        );
    }
    assert_eq!(synthesize(&circuit(TRANSFER)).free_wires(), [0usize; 0]);
}

#[test]
fn replay_and_partial_withdrawal_each_violate_one_rule() {
    let expected = Nonce::new(7);
    for (transition, rule, error) in [
        (
            Transition {
                nonce: 6,
                ..TRANSFER
            },
            Rule::Nonce,
            TransitionError::WrongNonce { expected },
        ),
        (
            Transition {
                amount: 99,
                ..FORCED
            },
            Rule::Forced,
            TransitionError::PartialWithdrawal,
        ),
    ] {
        assert_eq!(violated(&circuit(transition)), [rule]);
        assert_eq!(tree(RollupSystem::Snark).apply(&transition), Err(error));
    }
}

#[test]
fn overdraft_needs_a_false_balance_or_a_false_bit() {
    let overdraft = Transition {
        amount: 99,
        ..TRANSFER
    };
    let error = TransitionError::BalanceTooLow {
        balance: Amount::new(100),
    };
    assert_eq!(tree(RollupSystem::Snark).apply(&overdraft), Err(error));
    let mut forged = circuit(overdraft);
    forged.slots[0].new_balance.fill(Fr::ZERO);
    assert_eq!(violated(&forged), [Rule::SenderInclusion]);
    // A balance of −1 fits the old tree. The second rule fails only because the fixture has a leaf of 0.
    forged.slots[0].new_balance[0] = -Fr::ONE;
    assert_eq!(
        violated(&forged),
        [Rule::SenderBits, Rule::RecipientInclusion]
    );
}

#[test]
fn signature_must_be_of_the_sender_and_cover_every_field() {
    let equation = [Rule::Signature(SignatureRule::Equation)];
    assert_eq!(
        violated(&circuit_with(TRANSFER, &secret(2), TRANSFER)),
        equation
    );
    for signed in [
        Transition { to: 1, ..TRANSFER },
        Transition {
            amount: 31,
            fee: 1,
            ..TRANSFER
        },
        Transition {
            has_credit: false,
            ..TRANSFER
        },
    ] {
        assert_eq!(
            violated(&circuit_with(TRANSFER, &secret(1), signed)),
            equation
        );
    }
    let mut forged = circuit(TRANSFER);
    forged.slots[0].key[0] += Fr::ONE;
    assert!(violated(&forged).contains(&Rule::KeyOnCurve));
}

#[test]
fn each_public_input_is_bound() {
    for (index, rule) in [Rule::SenderInclusion, Rule::NewRoot, Rule::Data]
        .into_iter()
        .enumerate()
    {
        let mut forged = circuit(TRANSFER);
        forged.inputs[index] += Fr::ONE;
        assert_eq!(violated(&forged), [rule]);
    }
}

#[test]
fn recipient_cannot_be_credited_from_a_false_balance() {
    let mut forged = circuit(TRANSFER);
    forged.slots[0].recipient_leaf += Fr::ONE;
    forged.inputs[1] = circuit(Transition {
        amount: 31,
        fee: 1,
        ..TRANSFER
    })
    .inputs[1];
    assert_eq!(violated(&forged), [Rule::RecipientInclusion]);
}
