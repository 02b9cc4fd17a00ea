//! Registry of the statements that a network accepts proofs of, with their decoded keys.
//!
//! Invariants:
//! - a statement never changes and is never removed. So whether a proof is valid does not depend on
//!   the height, and a node can verify it before the block;
//! - every key has passed the checks of [`VerifyingKey::decode`] for this network.
//!
//! Development networks start with the statements 1 to 9, which are not in their state. Anybody can
//! forge proofs for those with a key. Other networks start with none.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::Genesis;
use pyralog_primitives::Hash;
use pyralog_primitives::codec::{Bytes, Canonical, List};
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::zk::{Groth16Proof, ProofWithInputs, Relation, StatementId};
use pyralog_zk::groth16::{
    Groth16Error, KeyError, KeyHash, Proof, PublicInput, UNSAFE_CHAIN_PREFIX, VerifyingKey,
    development_keys,
};
use pyralog_zk::rollup::{self, RollupSystem};
use pyralog_zk::stark::{AirId, OptionsId, StarkClaim};
use pyralog_zk::statement::{STATEMENT_COUNT_MAX, Statement, System};
use serde::Serialize;

use crate::action_error::{ActionError, ActionFailure};
use crate::overlay::{Overlay, StateError, StateReader};

/// Number of public inputs of the transfer circuit.
const TRANSFER_INPUT_COUNT: usize = 7;

static DEVELOPMENT: LazyLock<Arc<StatementRegistry>> = LazyLock::new(|| {
    let keys =
        development_keys().map(|key| Bytes::new(key).expect("development keys fit KEY_BYTES_MAX"));
    let [transfer, bid, quorum, rollup, range] = keys;
    let relations = [
        Relation::ShieldedTransfer { key: transfer },
        Relation::Groth16 { key: bid },
        Relation::Groth16 { key: quorum },
        Relation::MerkleInclusion,
        Relation::AppendBatch,
        Relation::HeaderLinkage,
        Relation::SnarkRollup { key: rollup },
        Relation::StarkRollup,
        Relation::Groth16 { key: range },
    ];
    let mut registry = StatementRegistry {
        is_development: true,
        ..StatementRegistry::default()
    };
    for (id, relation) in (1..).map(StatementId::new).zip(relations) {
        registry
            .insert(id, relation)
            .expect("development keys are valid");
    }
    Arc::new(registry)
});

/// Ids of the statements that governance has registered, in order of registration.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct StatementIds(pub List<StatementId, STATEMENT_COUNT_MAX>);

impl Canonical for StatementIds {
    const ENCODED_BYTES_MAX: usize = 4 + 4 * STATEMENT_COUNT_MAX;
}

/// Statement that is ready for verification.
#[derive(Debug)]
pub struct RegisteredStatement {
    /// Id, proof system and limits.
    pub statement: Statement,
    /// Relation, as registered.
    pub relation: Relation,
    verifier: Verifier,
}

#[derive(Debug)]
enum Verifier {
    Groth16(Box<VerifyingKey>),
    Stark(AirId),
}

impl RegisteredStatement {
    /// Returns the hash of the verifying key; `None` for a STARK.
    pub fn key_hash(&self) -> Option<Hash> {
        self.relation.key().map(|key| KeyHash::of(key).get())
    }

    /// Returns the proof system of the rollups that use the statement, if any can.
    pub const fn rollup_system(&self) -> Option<RollupSystem> {
        match self.relation {
            Relation::SnarkRollup { .. } => Some(RollupSystem::Snark),
            Relation::StarkRollup => Some(RollupSystem::Stark),
            _ => None,
        }
    }

    /// Verifies a Groth16 proof.
    pub(crate) fn verify_groth16(
        &self,
        proof: &Groth16Proof,
        inputs: &[PublicInput],
    ) -> Result<(), ActionError> {
        let Verifier::Groth16(key) = &self.verifier else {
            return Err(ActionError::InvalidPublicInputs);
        };
        let proof = Proof::decode(proof.as_bytes()).map_err(|_| ActionError::InvalidProof)?;
        key.verify(&proof, inputs).map_err(|error| match error {
            Groth16Error::InputCount { .. } => ActionError::InvalidPublicInputs,
            Groth16Error::InvalidProof => ActionError::InvalidProof,
        })
    }

    /// Verifies a proof.
    pub(crate) fn verify(&self, proof: &ProofWithInputs) -> Result<(), ActionError> {
        match (&self.verifier, proof) {
            (Verifier::Groth16(_), ProofWithInputs::Groth16 { inputs, proof }) => {
                let inputs = inputs.iter();
                let inputs = inputs.map(|input| PublicInput::from_bytes(*input.as_bytes()));
                let inputs: Result<Vec<_>, _> = inputs.collect();
                let inputs = inputs.map_err(|_| ActionError::InvalidPublicInputs)?;
                self.verify_groth16(proof, &inputs)
            }
            (Verifier::Stark(air), ProofWithInputs::Stark { inputs, proof }) => {
                let claim = StarkClaim::decode(*air, inputs);
                let claim = claim.ok_or(ActionError::InvalidPublicInputs)?;
                claim.verify(proof).map_err(|_| ActionError::InvalidProof)
            }
            _ => Err(ActionError::InvalidPublicInputs),
        }
    }
}

/// All statements of a network.
#[derive(Clone, Debug, Default)]
pub struct StatementRegistry {
    is_development: bool,
    by_id: BTreeMap<StatementId, Arc<RegisteredStatement>>,
    /// Latest statement of the transfer circuit.
    shielded: Option<StatementId>,
}

impl StatementRegistry {
    /// Returns the registry at genesis.
    pub fn from_genesis(genesis: &Genesis) -> Arc<Self> {
        if genesis.is_development() {
            Arc::clone(&DEVELOPMENT)
        } else {
            Arc::default()
        }
    }

    /// Returns a statement.
    pub fn get(&self, id: StatementId) -> Option<&RegisteredStatement> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// Reports whether the network is for development.
    pub(crate) const fn is_development(&self) -> bool {
        self.is_development
    }

    /// Returns a statement that an action names.
    pub(crate) fn require(&self, id: StatementId) -> Result<&RegisteredStatement, ActionError> {
        self.get(id).ok_or(ActionError::UnknownStatement)
    }

    /// Iterates over all statements in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &RegisteredStatement> {
        self.by_id.values().map(Arc::as_ref)
    }

    /// Returns the statement of the shielded pool; `None` if the network has no pool yet.
    pub const fn shielded_statement(&self) -> Option<StatementId> {
        self.shielded
    }

    /// Returns the verifying key of a Groth16 statement.
    pub(crate) fn key(&self, id: StatementId) -> Option<&VerifyingKey> {
        match &self.get(id)?.verifier {
            Verifier::Groth16(key) => Some(key),
            Verifier::Stark(_) => None,
        }
    }

    /// Returns the registry with the statements of a state added.
    pub(crate) fn load<R: StateReader>(
        self: &Arc<Self>,
        state: &Overlay<R>,
    ) -> Result<Arc<Self>, StateError<R::Error>> {
        let Some(StatementIds(ids)) = state.read(&StateKey::StatementIds)? else {
            return Ok(Arc::clone(self));
        };
        let mut registry = Self::clone(self);
        for &statement in ids.iter().filter(|id| self.get(**id).is_none()) {
            let key = StateKey::Statement { statement };
            let inserted = registry.insert(statement, state.require(key.clone())?);
            inserted.map_err(|_| StateError::Corrupt { key })?;
        }
        Ok(Arc::new(registry))
    }

    /// Returns the registry after a block that was executed with this one.
    pub(crate) fn after_block(self: &Arc<Self>, writes: &WriteSet) -> Arc<Self> {
        let loaded = self.load(&Overlay::new(WrittenValues(writes)));
        loaded.expect("execution has just checked and encoded the new statements")
    }

    /// Checks a new statement. Returns the ids of the state with the new one added.
    pub(crate) fn check_registration<R: StateReader>(
        &self,
        state: &Overlay<R>,
        id: StatementId,
        relation: &Relation,
    ) -> Result<StatementIds, ActionFailure<R::Error>> {
        // The state also has the statements that this block has registered.
        let StatementIds(mut ids) = state.read(&StateKey::StatementIds)?.unwrap_or_default();
        if self.get(id).is_some() || ids.contains(&id) {
            return Err(ActionError::StatementExists.into());
        }
        ids.push(id).map_err(|_| ActionError::TooManyStatements)?;
        self.decode(id, relation.clone())?;
        Ok(StatementIds(ids))
    }

    fn insert(&mut self, id: StatementId, relation: Relation) -> Result<(), ActionError> {
        let registered = self.decode(id, relation)?;
        if matches!(registered.relation, Relation::ShieldedTransfer { .. }) {
            self.shielded = Some(id);
        }
        self.by_id.insert(id, Arc::new(registered));
        Ok(())
    }

    fn decode(
        &self,
        id: StatementId,
        relation: Relation,
    ) -> Result<RegisteredStatement, ActionError> {
        let verifier = match &relation {
            Relation::ShieldedTransfer { key } => {
                self.decode_groth16_verifier(key, TRANSFER_INPUT_COUNT)?
            }
            Relation::SnarkRollup { key } => {
                self.decode_groth16_verifier(key, rollup::INPUT_COUNT)?
            }
            Relation::StarkRollup => Verifier::Stark(AirId::RollupBatch),
            Relation::Groth16 { key } => Verifier::Groth16(self.decode_key(key)?),
            Relation::MerkleInclusion => Verifier::Stark(AirId::MerkleInclusion),
            Relation::AppendBatch => Verifier::Stark(AirId::AppendBatch),
            Relation::HeaderLinkage => Verifier::Stark(AirId::HeaderLinkage),
        };
        let system = match verifier {
            Verifier::Groth16(ref key) => System::Groth16 {
                key: key.hash(),
                inputs: u16::try_from(key.input_count()).expect("there are at most 64"),
            },
            Verifier::Stark(air) => System::Stark {
                air,
                options: OptionsId::Standard,
            },
        };
        Ok(RegisteredStatement {
            statement: Statement::new(id, system),
            relation,
            verifier,
        })
    }

    /// Decodes the key of a circuit with this number of inputs.
    fn decode_groth16_verifier(
        &self,
        bytes: &[u8],
        input_count: usize,
    ) -> Result<Verifier, ActionError> {
        let key = self.decode_key(bytes)?;
        if key.input_count() != input_count {
            return Err(ActionError::InvalidVerifyingKey);
        }
        Ok(Verifier::Groth16(key))
    }

    fn decode_key(&self, bytes: &[u8]) -> Result<Box<VerifyingKey>, ActionError> {
        // Only the prefix of the chain id matters.
        let chain_id = if self.is_development {
            UNSAFE_CHAIN_PREFIX
        } else {
            ""
        };
        match VerifyingKey::decode_unregistered(bytes, chain_id) {
            Ok(key) => Ok(Box::new(key)),
            Err(KeyError::Unsafe { .. }) => Err(ActionError::DevelopmentKey),
            Err(_) => Err(ActionError::InvalidVerifyingKey),
        }
    }
}

/// State that consists of the values that a block has written.
struct WrittenValues<'a>(&'a WriteSet);

impl StateReader for WrittenValues<'_> {
    type Error = Infallible;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, Infallible> {
        Ok(self.0.get(key).flatten().cloned())
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), Infallible> {
        self.0.scan_rows_over(range, |_| Ok(()), visit)
    }
}
