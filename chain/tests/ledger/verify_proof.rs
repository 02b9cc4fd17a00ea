//! Tests of the action that verifies a proof.

use pyralog_chain::{ActionError, Application, Ledger, transaction_compute};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{Bytes, Canonical, List};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{FieldElement, Groth16Proof, ProofWithInputs, StatementId};
use pyralog_primitives::{Amount, ByteCount, Height};
use pyralog_setup::{DevCircuit, unsafe_setup};
use pyralog_zk::groth16::encode_field;
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::stark::append::{self, LogHead, Record, Sequence};
use pyralog_zk::stark::{StarkClaim, TreeDigest};
use pyralog_zk::transfer::Units;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::fixtures::{MemoryStore, body, commit_next_block, genesis, new_ledger, unsigned};

const SEALED_BID: u32 = 2;
const APPEND_BATCH: u32 = 5;

struct Chain {
    genesis: Genesis,
    ledger: Ledger<MemoryStore>,
    store: MemoryStore,
}

impl Chain {
    fn new() -> Self {
        let genesis = genesis(1, Amount::from_tokens(1_000), Parameters::default());
        let (ledger, store) = new_ledger(&genesis, ByteCount::new(1 << 30));
        Self {
            genesis,
            ledger,
            store,
        }
    }

    /// Commits a block with the action. Checks that it is charged in full, and recorded if it succeeds.
    fn verify(&mut self, statement: u32, proof: &ProofWithInputs) -> Result<(), ActionError> {
        let (statement, proof) = (StatementId::new(statement), proof.clone());
        let digest = proof.claim_digest(statement);
        let recorded = |store: &MemoryStore| {
            let state = store.0.borrow();
            let value = state.get(&StateKey::VerifiedClaim { digest });
            value.map(|value| Height::decode(value).unwrap())
        };
        let (before, nonce) = (recorded(&self.store), self.ledger.info().height.get());
        let mut body = body(
            &self.genesis,
            1,
            nonce,
            vec![Action::VerifyProof { statement, proof }],
        );
        let compute = transaction_compute(body.actions.iter());
        (body.compute_max, body.fee_max) = (compute, Amount::from_tokens(10));
        let batch = commit_next_block(
            &self.genesis,
            &mut self.ledger,
            &self.store,
            vec![unsigned(body)],
        );
        assert_eq!(batch.receipts[0].compute_used, compute);
        match batch.receipts[0].outcome {
            Outcome::Applied { .. } => {
                assert_eq!(recorded(&self.store), Some(batch.block.header.height));
                Ok(())
            }
            Outcome::Failed { code, .. } => {
                assert_eq!(recorded(&self.store), before);
                Err(ActionError::from_code(code).unwrap())
            }
        }
    }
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
    let mut chain = Chain::new();
    for (statement, proof, error) in [
        (7, valid.clone(), ActionError::UnknownStatement),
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
        assert_eq!(chain.verify(statement, &proof), Err(error), "{proof:?}");
    }
    assert_eq!(chain.verify(SEALED_BID, &valid), Ok(()));
    assert_eq!(
        chain.verify(SEALED_BID, &valid),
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
    let mut chain = Chain::new();
    for (statement, proof, error) in [
        (
            SEALED_BID,
            with(claim, &proof),
            ActionError::InvalidPublicInputs,
        ),
        (6, with(claim, &proof), ActionError::InvalidPublicInputs),
        (APPEND_BATCH, with(other, &proof), ActionError::InvalidProof),
        (
            APPEND_BATCH,
            with(claim, &proof[..proof.len() - 1]),
            ActionError::InvalidProof,
        ),
        (APPEND_BATCH, with(claim, &[]), ActionError::InvalidProof),
    ] {
        assert_eq!(chain.verify(statement, &proof), Err(error));
    }
    assert_eq!(chain.verify(APPEND_BATCH, &with(claim, &proof)), Ok(()));
}
