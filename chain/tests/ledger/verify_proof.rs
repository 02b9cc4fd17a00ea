//! Tests of the action that verifies a proof.

use pyralog_chain::ActionError;
use pyralog_chain::verified_log::VerifiedLog;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{FieldElement, Groth16Proof, ProofWithInputs, StatementId};
use pyralog_primitives::{Amount, Height};
use pyralog_prover::{DevCircuit, unsafe_setup};
use pyralog_zk::groth16::encode_field;
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::stark::append::{self, LogHead, Record, Sequence};
use pyralog_zk::stark::{StarkClaim, TreeDigest};
use pyralog_zk::transfer::Units;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::action_chain::ActionChain;

const SEALED_BID: u32 = 2;
const APPEND_BATCH: u32 = 5;

/// Verifies a proof on the chain, and checks that its claim is recorded if that succeeds.
fn verify(
    chain: &mut ActionChain,
    statement: u32,
    proof: &ProofWithInputs,
) -> Result<(), ActionError> {
    let (statement, proof) = (StatementId::new(statement), proof.clone());
    let digest = proof.claim_digest(statement);
    chain.run(1, Action::VerifyProof { statement, proof })?;
    assert!(
        chain
            .read::<Height>(&StateKey::VerifiedClaim { digest })
            .is_some()
    );
    Ok(())
}

#[test]
fn groth16_proof_is_recorded_once_and_only_for_its_claim() {
    let bid = Bid {
        secret: 1.into(),
        amount: Units::new(15),
        blinding: 2.into(),
    };
    let range = BidRange {
        commitment: bid.commitment(),
        from: Units::new(10),
        to: Units::new(20),
        external: 3.into(),
    };
    let key = unsafe_setup(DevCircuit::SealedBid).unwrap();
    let proof = key.prove(
        SealedBidCircuit::new(&range, &bid),
        &mut ChaCha8Rng::seed_from_u64(1),
    );
    let (proof, inputs) = (
        proof.unwrap(),
        range.inputs().map(|input| encode_field(input.get())),
    );
    let with = |inputs: &[FieldElement], proof| ProofWithInputs::Groth16 {
        inputs: List::new(inputs.to_vec()).unwrap(),
        proof: Box::new(Groth16Proof::new(proof)),
    };
    let [commitment, from, to, external] = inputs;
    let (zero, too_large) = (FieldElement::new([0; 32]), FieldElement::new([255; 32]));
    let valid = with(&inputs, proof);
    let mut chain = ActionChain::new();
    for (statement, proof, error) in [
        (10, valid.clone(), ActionError::UnknownStatement),
        (3, valid.clone(), ActionError::InvalidPublicInputs),
        (
            APPEND_BATCH,
            valid.clone(),
            ActionError::InvalidPublicInputs,
        ),
        (
            SEALED_BID,
            with(&inputs[..3], proof),
            ActionError::InvalidPublicInputs,
        ),
        (
            SEALED_BID,
            with(&[commitment, from, to, external, zero], proof),
            ActionError::InvalidPublicInputs,
        ),
        (
            SEALED_BID,
            with(&[commitment, from, to, too_large], proof),
            ActionError::InvalidPublicInputs,
        ),
        (
            SEALED_BID,
            with(&[commitment, to, to, external], proof),
            ActionError::InvalidProof,
        ),
        (
            SEALED_BID,
            with(&inputs, [0; 128]),
            ActionError::InvalidProof,
        ),
    ] {
        assert_eq!(
            verify(&mut chain, statement, &proof),
            Err(error),
            "{proof:?}"
        );
    }
    assert_eq!(verify(&mut chain, SEALED_BID, &valid), Ok(()));
    assert_eq!(
        verify(&mut chain, SEALED_BID, &valid),
        Err(ActionError::AlreadyVerified)
    );
}

#[test]
fn stark_proof_is_recorded_only_for_its_claim() {
    let record = |amount| Record {
        sequence: Sequence::new(1),
        amounts: [amount, 0],
        content: TreeDigest::from_bytes([1; 32]).unwrap(),
    };
    let (claim, proof) = append::prove(&LogHead::EMPTY, &[record(5)]).unwrap();
    let other = append::append(&LogHead::EMPTY, &[record(6)]).unwrap();
    let with = |claim, proof: &[u8]| ProofWithInputs::Stark {
        inputs: Bytes::new(StarkClaim::Append(claim).encode()).unwrap(),
        proof: Bytes::new(proof.to_vec()).unwrap(),
    };
    let mut chain = ActionChain::new();
    for (statement, proof, error) in [
        (
            SEALED_BID,
            with(claim, &proof),
            ActionError::InvalidPublicInputs,
        ),
        (6, with(claim, &proof), ActionError::InvalidPublicInputs),
        (8, with(claim, &proof), ActionError::InvalidPublicInputs),
        (APPEND_BATCH, with(other, &proof), ActionError::InvalidProof),
        (
            APPEND_BATCH,
            with(claim, &proof[..proof.len() - 1]),
            ActionError::InvalidProof,
        ),
        (APPEND_BATCH, with(claim, &[]), ActionError::InvalidProof),
    ] {
        assert_eq!(verify(&mut chain, statement, &proof), Err(error));
    }
    assert_eq!(
        verify(&mut chain, APPEND_BATCH, &with(claim, &proof)),
        Ok(())
    );
}

#[test]
fn verified_log_advances_only_from_its_head_and_by_its_owner() {
    let log = || "sales".parse().unwrap();
    let prove = |from: &LogHead, sequence| {
        let content = TreeDigest::from_bytes([1; 32]).unwrap();
        append::prove(
            from,
            &[Record {
                sequence: Sequence::new(sequence),
                amounts: [5, 1],
                content,
            }],
        )
        .unwrap()
    };
    let action = |statement, claim, proof: &[u8]| Action::AppendBatch {
        log: log(),
        statement: StatementId::new(statement),
        proof: ProofWithInputs::Stark {
            inputs: Bytes::new(StarkClaim::Append(claim).encode()).unwrap(),
            proof: Bytes::new(proof.to_vec()).unwrap(),
        },
    };
    let (first, first_proof) = prove(&LogHead::EMPTY, 1);
    let (second, second_proof) = prove(first.to(), 4);
    let mut chain = ActionChain::new();
    for (sender, statement, claim, proof, result) in [
        (
            1,
            APPEND_BATCH,
            second,
            &second_proof,
            Err(ActionError::LogHeadMismatch),
        ),
        (
            1,
            6,
            first,
            &first_proof,
            Err(ActionError::WrongStatementKind),
        ),
        (
            1,
            APPEND_BATCH,
            first,
            &second_proof,
            Err(ActionError::InvalidProof),
        ),
        (1, APPEND_BATCH, first, &first_proof, Ok(())),
        (
            1,
            APPEND_BATCH,
            first,
            &first_proof,
            Err(ActionError::LogHeadMismatch),
        ),
        (
            2,
            APPEND_BATCH,
            second,
            &second_proof,
            Err(ActionError::ForeignLog),
        ),
        (1, APPEND_BATCH, second, &second_proof, Ok(())),
    ] {
        assert_eq!(chain.run(sender, action(statement, claim, proof)), result);
    }
    let head: VerifiedLog = chain.read(&StateKey::VerifiedLog { log: log() }).unwrap();
    assert_eq!(
        (
            head.count.get(),
            head.last_sequence.get(),
            head.totals.map(Amount::get)
        ),
        (2, 4, [10, 2])
    );
}
