//! Reads several values of a network with a membership at one height.

use pyralog_api::PyralogClient;
use pyralog_chain::ChainConfig;
use pyralog_chain::membership::ValidatorState;
use pyralog_genesis::Membership;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Height};

use crate::context::Context;
use crate::error::CliError;
use pyralog_sdk::NodeClient;
use pyralog_sdk::queries::decode_value;

/// State of the chain after its last block, as a node reports it.
pub(super) struct MembershipState {
    node: NodeClient,
    pub(super) height: Height,
    pub(super) config: ChainConfig,
    pub(super) membership: Membership,
}

impl MembershipState {
    /// Fails if the validators of the network are fixed.
    pub(super) fn open(context: &Context<'_>) -> Result<Self, CliError> {
        let node = context.node()?;
        let view = node.request(|client| client.state(StateKey::Config, None))?;
        let value = view.value.ok_or(CliError::NoMembership)?;
        let config: ChainConfig = decode_value(&value, "the parameters")?;
        Ok(Self {
            node,
            height: view.height,
            membership: config.membership.clone().ok_or(CliError::NoMembership)?,
            config,
        })
    }

    pub(super) fn find<T: Canonical>(
        &self,
        key: StateKey,
        what: &str,
    ) -> Result<Option<T>, CliError> {
        let view = self
            .node
            .request(|client| client.state(key, Some(self.height)))?;
        Ok(view
            .value
            .map(|value| decode_value(&value, what))
            .transpose()?)
    }

    pub(super) fn require<T: Canonical>(&self, key: StateKey, what: &str) -> Result<T, CliError> {
        self.find(key, what)?.ok_or_else(|| {
            pyralog_sdk::Error::NotFound {
                what: what.to_owned(),
                height: self.height,
            }
            .into()
        })
    }

    pub(super) fn validator(&self, validator: Address) -> Result<ValidatorState, CliError> {
        self.require(
            StateKey::Validator { validator },
            &format!("validator with the consensus key of {validator}"),
        )
    }
}
