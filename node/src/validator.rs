//! Means of the node to sign: with its own files, or in turn with the other members of its cluster.

use std::path::{Path, PathBuf};

use pyralog_core::chain::{
    ConsensusData, ConsensusDataError, ConsensusDisk, Duties, Duty, GuardedKey, Halt, NodeSigner,
    ValidatorKey, open_consensus_data,
};
use pyralog_driver::AnyEngine;
use pyralog_failover::{ConsensusDisks, NetworkGroups, Tenure};
use pyralog_genesis::Consensus;
use pyralog_primitives::{GenesisHash, SecretKey};
use tracing::warn;

use crate::cluster::Member;
use crate::error::NodeError;
use crate::home::Home;
use crate::inputs::ChainSpec;

type NewSigner = Box<dyn Fn(GuardedKey, &ValidatorKey) -> NodeSigner + Send>;
type NodeDuty = Duty<AnyEngine, NodeSigner, ConsensusDisk>;

/// Everything that opens the consensus data of a node.
pub(crate) struct Validator {
    /// `None` for a full node.
    pub(crate) key: Option<ValidatorKey>,
    pub(crate) genesis: GenesisHash,
    pub(crate) is_development: bool,
    /// Directories of the write-ahead logs and of the signing guards.
    pub(crate) logs: PathBuf,
    pub(crate) guards: PathBuf,
    /// Adds the checks of the node to a key.
    pub(crate) signer: NewSigner,
}

impl Validator {
    /// Returns the duty of a node that is alone.
    pub(crate) fn open_local(&self, consensus: &Consensus) -> Result<NodeDuty, NodeError> {
        let data = self.open_data(None)?;
        if data.has_new_guard && !self.is_development {
            warn!(
                "new signing guard created; if this key has validated before, on another machine or \
                 with another home directory, stop the node at once and import its signing history"
            );
        }
        let remote = self
            .key
            .as_ref()
            .map(ValidatorKey::connect)
            .transpose()?
            .flatten();
        Ok(self.duty(
            data,
            remote.map(|client| GuardedKey::Remote(Box::new(client))),
            consensus,
        ))
    }

    /// Returns the source of the duties of a member.
    pub(crate) fn in_turn(
        self,
        member: Member,
        groups: NetworkGroups,
    ) -> Duties<AnyEngine, NodeSigner, ConsensusDisk> {
        let own = groups.clone();
        let open = move |consensus: &Consensus, tenure| {
            let duty = self
                .take_over(&own, tenure, consensus)
                .map_err(|error| Halt::Takeover(Box::new(error)))?;
            if duty.is_some() {
                member.raft.on_signing_history_imported();
            }
            Ok(duty)
        };
        Duties::Member(groups, Box::new(open))
    }

    /// Opens the replicated files; `None` if the tenure has ended.
    fn take_over(
        &self,
        groups: &NetworkGroups,
        tenure: Tenure,
        consensus: &Consensus,
    ) -> Result<Option<NodeDuty>, ConsensusDataError> {
        let Some(disks) = groups
            .take_over(tenure)
            .map_err(ConsensusDataError::Randomness)?
        else {
            return Ok(None);
        };
        // A member without the key only fences the last one, and leaves the files to the next one that has it.
        let data = match self.open_data(Some(disks).filter(|_| self.key.is_some())) {
            Err(_) if groups.has_ended(tenure) => return Ok(None),
            data => data?,
        };
        if data.has_new_guard && !self.is_development {
            warn!(
                "new signing guard created for the cluster; if this key has validated before, stop all members at \
     once, import its signing history on each machine, and create a new cluster"
            );
        }
        Ok(Some(self.duty(data, None, consensus)))
    }

    fn open_data(
        &self,
        disks: Option<ConsensusDisks>,
    ) -> Result<ConsensusData, ConsensusDataError> {
        let key = self
            .key
            .as_ref()
            .and_then(ValidatorKey::local)
            .map(|key| SecretKey::from_seed(&key.to_seed()));
        open_consensus_data(&self.logs, &self.guards, self.genesis, key, disks)
    }

    fn duty(
        &self,
        data: ConsensusData,
        remote: Option<GuardedKey>,
        consensus: &Consensus,
    ) -> NodeDuty {
        let guarded = data
            .signer
            .map(|signer| GuardedKey::Local(Box::new(signer)))
            .or(remote);
        let key = self.key.as_ref().filter(|_| guarded.is_some());
        Duty {
            engine: AnyEngine::of(consensus, key.map(|key| key.public_key().address())),
            signer: guarded
                .zip(key)
                .map(|(guarded, key)| (self.signer)(guarded, key)),
            logs: data.logs,
        }
    }
}

/// Returns the directory that contains the signing guards. In development it is the data directory: deleting that
/// resets both, and the key is public anyway.
pub(crate) fn guard_home<'h>(network: &ChainSpec, home: &'h Home) -> &'h Path {
    if network.genesis.is_development() {
        &home.data
    } else {
        &home.directory
    }
}
