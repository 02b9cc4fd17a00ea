//! CPU time of blocks with proofs, to compare with the compute that they are charged.

use pyralog_primitives::Amount;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::zk::{
    FieldElement, Groth16Proof, ProofWithInputs, ShieldedKind, StatementId,
};
use pyralog_prover::notes::{Payment, Wallet, WalletSeed};
use pyralog_prover::{DevCircuit, unsafe_setup};
use pyralog_zk::stark::append::{self, LogHead, Record, Sequence};
use pyralog_zk::stark::{StarkClaim, TreeDigest};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::action_chain::ActionChain;
use crate::fixtures::key;
use crate::storage;

#[test]
#[ignore = "measurement; run it with --release -- --ignored --nocapture"]
fn time_of_blocks_with_proofs_is_reported() {
    let (mut chain, mut rng) = (ActionChain::new(), ChaCha8Rng::seed_from_u64(1));
    let proving_key = unsafe_setup(DevCircuit::Transfer).unwrap();
    let (mut wallet, amount) = (Wallet::new(&WalletSeed::new([1; 32])), Amount::new(1));
    let payment = Payment {
        network: chain.genesis.hash(),
        sender: key(1).public_key(),
        kind: ShieldedKind::Shield { amount },
        fee: Amount::ZERO,
        deposit: Amount::ZERO,
        to: *wallet.keys().viewing_key().address(),
        amount,
    };
    let mut proof = Groth16Proof::new([0; 128]);
    let shielded = (0..42).map(|_| {
        let transfer = wallet.build_transfer(&payment, &mut rng).unwrap();
        proof = Groth16Proof::new(proving_key.prove(transfer.circuit(), &mut rng).unwrap());
        Action::Shielded(Box::new(transfer.to_action(StatementId::new(1), proof)))
    });
    chain.measure_block("shielded action", 1, shielded.collect());

    // An invalid proof with valid points and full-size inputs costs as much as a valid one.
    let inputs = List::new(vec![FieldElement::new([0x2d; 32]); 7]).unwrap();
    let proof = ProofWithInputs::Groth16 {
        inputs,
        proof: Box::new(proof),
    };
    chain.measure_block(
        "Groth16 proof",
        1,
        vec![
            Action::VerifyProof {
                statement: StatementId::new(1),
                proof
            };
            32
        ],
    );

    let starks = (0..8).map(|amount| {
        let content = TreeDigest::from_bytes([1; 32]).unwrap();
        let records = (1..=2048).map(|number| Record {
            sequence: Sequence::new(number),
            amounts: [amount, 1],
            content,
        });
        let (claim, proof) = append::prove(&LogHead::EMPTY, &records.collect::<Vec<_>>()).unwrap();
        let inputs = Bytes::new(StarkClaim::Append(claim).encode()).unwrap();
        Action::VerifyProof {
            statement: StatementId::new(5),
            proof: ProofWithInputs::Stark {
                inputs,
                proof: Bytes::new(proof).unwrap(),
            },
        }
    });
    chain.measure_block("STARK of 2,048 records", 1, starks.collect());

    let mut chain = storage::chain_with_file();
    let mut openings = storage::challenge(&mut chain);
    openings[31].entry = Bytes::new(vec![0]).unwrap();
    chain.measure_block(
        "storage response",
        storage::KEEPER,
        vec![storage::respond(openings); 64],
    );
}
