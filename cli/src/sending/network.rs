//! Identifies the network of a node.

use pyralog_api::NodeStatus;
use pyralog_primitives::GenesisHash;

use crate::account_ref::AccountRef;
use crate::describe::sanitize;
use crate::error::CliError;
use pyralog_sdk::NodeClient;
use pyralog_sdk::queries::fetch_genesis;
use pyralog_sdk::sending::SendError;

/// Network, as reported by a node.
pub(crate) struct Network {
    pub(crate) genesis: GenesisHash,
    pub(crate) chain_id: String,
}

impl Network {
    pub(crate) fn of(status: &NodeStatus) -> Self {
        Self {
            genesis: status.genesis,
            chain_id: sanitize(&status.chain_id),
        }
    }

    /// Rejects development keys on a network that is not for development. The chain id
    /// that the node reports is not sufficient: the genesis hash that is signed must
    /// belong to a document with a development chain id.
    pub(crate) fn check_development_keys<'a>(
        &self,
        node: &NodeClient,
        parties: impl IntoIterator<Item = &'a AccountRef>,
    ) -> Result<(), CliError> {
        let development = parties.into_iter().find_map(AccountRef::development);
        let Some(key) = development else {
            return Ok(());
        };
        let (genesis, _) = fetch_genesis(node)?;
        if genesis.hash() == self.genesis && genesis.is_development() {
            return Ok(());
        }
        Err(SendError::DevelopmentKey {
            key: key.to_string(),
            chain_id: self.chain_id.clone(),
        }
        .into())
    }
}
