//! Verifies the proofs of shielded transactions.
//!
//! A proof is bound to the network and to the sender's key. The sender's signature covers all other
//! fields, so nobody else can change the fee, the recipient or a ciphertext, or reuse the proof.

use ark_bn254::Fr;
use ark_ff::PrimeField;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::zk::ShieldedKind;
use pyralog_primitives::{Amount, Domain, GenesisHash, PublicKey};

use super::note::Units;
use super::relation::Transfer;
use crate::groth16::{Claim, Proof, PublicInput, VerifyingKey, decode_field};

/// Hashes the data to which the proof of a transfer is bound.
pub fn external_data_hash(network: GenesisHash, sender: &PublicKey) -> Fr {
    let part = |number: u8| Domain::TransferBound.hash_encoded(&(network, sender, number));
    // Twice the bits of the field order, so that the reduced value is uniform.
    Fr::from_le_bytes_mod_order([*part(0).as_bytes(), *part(1).as_bytes()].as_flattened())
}

/// Reports whether all transactions are shielded and have valid proofs. Verifies them as one batch.
pub fn are_proofs_valid(key: &VerifyingKey, bodies: &[&TransactionBody]) -> bool {
    let decoded: Option<Vec<_>> = bodies.iter().copied().map(decode).collect();
    decoded.is_some_and(|decoded| {
        let claims = decoded
            .iter()
            .map(|(proof, inputs)| Claim { proof, inputs });
        key.are_all_valid(&claims.collect::<Vec<_>>())
    })
}

/// Returns the proof and its public inputs; `None` if a point, field element or amount is invalid.
fn decode(body: &TransactionBody) -> Option<(Proof, [PublicInput; 7])> {
    let action = body.shielded_action()?;
    let value_in = match action.kind {
        ShieldedKind::Shield { amount } => amount,
        ShieldedKind::Transfer | ShieldedKind::Unshield { .. } => Amount::ZERO,
    };
    // Only canonical encodings: otherwise one note would have several nullifiers.
    let field = |element| decode_field(element).ok();
    let ([first, second], [one, other]) = (action.nullifiers, action.outputs);
    let transfer = Transfer {
        root: field(action.root)?,
        nullifiers: [field(first)?, field(second)?],
        commitments: [field(one.commitment)?, field(other.commitment)?],
        value_in: Units::from_amount(value_in)?,
        value_out: Units::from_amount(action.value_out(body.fee_max)?)?,
        external: external_data_hash(body.genesis, &body.sender),
    };
    let proof = Proof::decode(action.proof.as_bytes()).ok()?;
    Some((proof, transfer.inputs()))
}
