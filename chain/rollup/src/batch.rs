//! Builds and proves the next batch: the pending requests first, then the oldest transactions.

use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::rollup::{RollupBatch, RollupOperation, RollupOperations, RollupProof};
use pyralog_primitives::zk::Groth16Proof;
use pyralog_primitives::{LeafIndex, Signature};
use pyralog_prover::{CircuitKey, ProveError};
use pyralog_zk::rollup::{BatchWitness, RollupCircuit, SignerData, Transition};
use pyralog_zk::stark;
use rand_core::CryptoRng;

use crate::mempool::Mempool;
use crate::replica::{InvalidState, RollupReplica};

/// Prover of a rollup's proof system.
#[derive(Debug)]
pub enum Prover {
    /// Groth16, with the proving key of the rollup's statement.
    Snark(Box<CircuitKey>),
    /// STARK.
    Stark,
}

/// Reason why a batch has no proof.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    /// The Groth16 prover failed.
    #[error("cannot prove the batch: {0}")]
    Snark(#[from] ProveError),
    /// The prover is of the other system, or the STARK library failed. This is a bug.
    #[error("cannot prove the batch: the prover rejects its witness")]
    Witness,
}

/// Batch with its witness. Proving it needs neither the replica nor the mempool.
#[derive(Clone, Debug)]
pub struct UnprovedBatch {
    index: LeafIndex,
    operations: RollupOperations,
    signed: Vec<(SignerData, Signature)>,
    witness: BatchWitness,
}

impl UnprovedBatch {
    /// Builds the next batch; `None` if nothing is pending. The accounts of the replica stay unchanged.
    pub fn build(
        replica: &mut RollupReplica,
        mempool: &Mempool,
    ) -> Result<Option<Self>, InvalidState> {
        if replica.tree.root() != replica.state().root {
            return Err(InvalidState);
        }
        let (system, capacity) = (replica.system(), replica.system().batch_capacity());
        let requests: Vec<_> = replica.pending().iter().take(capacity).copied().collect();
        let (mut operations, mut transitions, mut signed) = (Vec::new(), Vec::new(), Vec::new());
        replica.tree.speculate(|tree| {
            for request in requests {
                let account = request.account;
                let operation = match request.deposit {
                    Some(amount) => RollupOperation::Deposit {
                        to: account,
                        amount,
                    },
                    None => RollupOperation::ForcedWithdrawal {
                        from: account,
                        amount: tree.get(account).balance(),
                    },
                };
                let transition = Transition::new(system, &operation).ok_or(InvalidState)?;
                tree.apply(&transition).map_err(|_| InvalidState)?;
                operations.push(operation);
                transitions.push(transition);
            }
            for entry in &mempool.entries {
                // A forced withdrawal in this batch may have emptied the account.
                if operations.len() < capacity && tree.apply(&entry.transition).is_ok() {
                    operations.push(RollupOperation::Transaction(entry.signed.transaction));
                    transitions.push(entry.transition);
                    signed.push((entry.signer, entry.signed.signature));
                }
            }
            Ok(())
        })?;
        if operations.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self {
            index: LeafIndex::new(replica.state().batch_count.get()),
            operations: List::new(operations).expect("the capacity fits the list"),
            signed,
            witness: replica
                .tree
                .witness(&transitions)
                .expect("the tree has just accepted them"),
        }))
    }

    /// Proves the batch on the thread of the caller, which takes up to several seconds.
    pub fn prove(
        self,
        prover: &Prover,
        rng: &mut impl CryptoRng,
    ) -> Result<RollupBatch, BatchError> {
        let proof = match prover {
            Prover::Snark(key) => {
                let circuit =
                    RollupCircuit::new(&self.witness, &self.signed).ok_or(BatchError::Witness)?;
                RollupProof::Snark(Box::new(Groth16Proof::new(key.prove(circuit, rng)?)))
            }
            Prover::Stark => {
                let proof =
                    stark::rollup::prove(&self.witness).and_then(|proof| Bytes::new(proof).ok());
                let signatures = self
                    .signed
                    .iter()
                    .map(|(_, signature)| *signature)
                    .collect();
                RollupProof::Stark {
                    signatures: List::new(signatures).expect("each belongs to an operation"),
                    proof: proof.ok_or(BatchError::Witness)?,
                }
            }
        };
        Ok(RollupBatch {
            index: self.index,
            operations: self.operations,
            root: self.witness.new_root,
            proof,
        })
    }
}
