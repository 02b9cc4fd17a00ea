//! Rollups, as a node reports them, and the submission of their batches.
//!
//! Failure model: a node that lies can show wrong balances, but cannot redirect a payment.

use std::path::Path;

use pyralog_api::{PyralogClient, StatementView};
use pyralog_chain::rollup::RollupState;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::List;
use pyralog_primitives::rollup::RollupAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{BlockCount, Compute, GenesisHash, SecretKey, TransactionId};
use pyralog_prover::DevCircuit;
use pyralog_rollup::{Prover, RollupReplica, RollupReplicaUpdate, UnprovedBatch};
use pyralog_zk::rollup::{RollupCircuit, RollupSystem};
use serde::Serialize;

use crate::error::Error;
use crate::node::NodeClient;
use crate::proving_key::ProvingKey;
use crate::queries::{fetch_statement, fetch_value};
use crate::randomness::system_rng;
use crate::sending::{SendError, TransactionRequest, WaitOptions, check_outcome, submit, wait};

/// Method of a sequencer that submits a transaction.
pub const SUBMIT_METHOD: &str = "rollup_submitTransaction";
/// Error code for a transaction that this sequencer never accepts.
pub const CODE_INVALID: i32 = 1;
/// Error code for a transaction that it may accept after further batches.
pub const CODE_RETRY: i32 = 2;

/// Kind of the statements of rollups that prove by Groth16.
pub const SNARK_KIND: &str = "snark_rollup";
/// Lifetime of the transaction of a batch.
const VALID_FOR: BlockCount = BlockCount::new(100);

/// Returns an action on a rollup.
pub fn action(rollup: &Name, action: RollupAction) -> Action {
    Action::Rollup {
        rollup: rollup.clone(),
        action: Box::new(action),
    }
}

/// Rollup, as a node reports it.
pub struct Rollup {
    /// Node.
    pub node: NodeClient,
    /// Network of the node.
    pub genesis: GenesisHash,
    /// Name of the rollup.
    pub name: Name,
    /// State at the time of opening.
    pub state: RollupState,
    /// Statement that its batches prove.
    pub statement: StatementView,
    /// Proof system of the statement.
    pub system: RollupSystem,
}

impl Rollup {
    /// Reads the state of a rollup.
    pub fn open(node: NodeClient, name: &Name) -> Result<Self, Error> {
        let key = StateKey::Rollup {
            rollup: name.clone(),
        };
        let state: RollupState = fetch_value(&node, key, &format!("rollup '{name}'"))?;
        let statement = fetch_statement(&node, state.statement)?;
        let system = if statement.kind == SNARK_KIND {
            RollupSystem::Snark
        } else {
            RollupSystem::Stark
        };
        let genesis = node.request(PyralogClient::node_status)?.genesis;
        Ok(Self {
            node,
            genesis,
            name: name.clone(),
            state,
            statement,
            system,
        })
    }

    /// Rebuilds the accounts from all batches.
    pub fn replicate(&self) -> Result<RollupReplica, Error> {
        let mut replica =
            RollupReplica::new(self.genesis, self.name.clone(), self.system, self.state);
        replica.apply(&self.fetch_update(replica.state())?)?;
        Ok(replica)
    }

    /// Downloads everything that has happened since a known state.
    pub fn fetch_update(&self, known: &RollupState) -> Result<RollupReplicaUpdate, Error> {
        RollupReplicaUpdate::fetch(&self.name, known, |key| {
            Ok(self
                .node
                .request_with_backoff(|client| client.state(key.clone(), None))?
                .value)
        })
    }
}

/// Account that proves batches and pays for them.
pub struct BatchSubmitter<'a> {
    rollup: &'a Rollup,
    key: SecretKey,
    prover: Prover,
}

/// Batch that the chain has settled.
#[derive(Serialize)]
pub struct SettledBatch {
    batch: pyralog_primitives::LeafIndex,
    operations: usize,
    transaction: TransactionId,
}

impl std::fmt::Display for SettledBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let plural = if self.operations == 1 { "" } else { "s" };
        write!(
            f,
            "settled batch {} with {} operation{plural}",
            self.batch, self.operations
        )
    }
}

impl<'a> BatchSubmitter<'a> {
    /// Loads the proving key, which takes seconds. `zkey` is that of a ceremony; development networks need none.
    pub fn new(rollup: &'a Rollup, key: SecretKey, zkey: Option<&Path>) -> Result<Self, Error> {
        let prover = match rollup.system {
            RollupSystem::Snark => {
                let key =
                    ProvingKey::for_statement(DevCircuit::RollupBatch, zkey, &rollup.statement)?;
                Prover::Snark(Box::new(key.read(RollupCircuit::sample())?))
            }
            RollupSystem::Stark => Prover::Stark,
        };
        Ok(Self {
            rollup,
            key,
            prover,
        })
    }

    /// Proves a batch, submits it, and waits until it is final.
    pub fn submit(&self, batch: UnprovedBatch) -> Result<SettledBatch, Error> {
        let batch = batch.prove(&self.prover, &mut system_rng()?)?;
        let (node, index, operations) = (&self.rollup.node, batch.index, batch.operations.len());
        let actions = vec![action(&self.rollup.name, RollupAction::SubmitBatch(batch))];
        let request = TransactionRequest {
            sender: self.key.public_key(),
            variable_compute: Compute::new(0),
            actions: List::new(actions).expect("one action is not too many"),
            tip: None,
            effort: None,
            fee_max: None,
            nonce: None,
            valid_for: VALID_FOR,
        };
        let status = node.request(PyralogClient::node_status)?;
        let draft = request.prepare(node, &status, |consent| {
            Ok::<_, Error>(self.key.sign(consent))
        })?;
        let transaction =
            submit(node, draft.body.sign(&self.key).map_err(SendError::Sign)?)?.transaction;
        let wanted = WaitOptions {
            provable: false,
            timeout: "1m".parse().expect("it is a duration"),
        };
        check_outcome(
            transaction,
            &wait(node, transaction, wanted, |_| ())?,
            wanted,
        )?;
        Ok(SettledBatch {
            batch: index,
            operations,
            transaction,
        })
    }
}
