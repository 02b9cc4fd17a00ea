//! Options of a new network.

use std::path::PathBuf;

use pyralog_genesis::ConsensusKind;

use super::names::{NetName, NodeName, Role};

/// Maximum number of validators: each gets a list of all others, and the list is limited
/// to 64.
pub const VALIDATOR_COUNT_MAX: u8 = 64;
/// Maximum number of nodes: each has its own address in 127.0.X.0/24. The memory of a
/// machine suffices for far fewer.
pub const NODE_COUNT_MAX: u8 = 254;

/// Number of machines in a zone: the smallest cluster that survives the loss of one.
pub(crate) const ZONE_SIZE: u8 = 3;
/// Hashes per second of a miner. Too high: miners take the processor from the other work of the nodes.
pub(crate) const HASH_RATE: u64 = 20_000;

/// Returns the node whose consensus key a node has; `None` if it has none.
pub(crate) fn signer_of(consensus: ConsensusKind, node: NodeName) -> Option<NodeName> {
    match (node.role(), consensus) {
        (Role::Full, _) | (_, ConsensusKind::Pow) => None,
        (_, ConsensusKind::Zoned) => Some(NodeName::new(
            Role::Validator,
            node.number() - node.number() % ZONE_SIZE,
        )),
        _ => Some(node),
    }
}

/// Settings that the network assigns to each node.
const ASSIGNED_SETTINGS: [&str; 8] = [
    "console.listen",
    "rpc.listen",
    "database.listen",
    "metrics.listen",
    "p2p.enabled",
    "p2p.listen",
    "p2p.bootstrap_peers",
    "p2p.persistent_peers",
];

/// Options of a new network.
#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the network.
    pub name: NetName,
    /// Directory of networks; `None` for the default one.
    pub base: Option<PathBuf>,
    /// Number of validators; of miners under `pow`, and of zones under `zoned`.
    pub validators: u8,
    /// Number of full nodes.
    pub full_nodes: u8,
    /// Consensus engine.
    pub consensus: ConsensusKind,
    /// Settings of every node, each `section.key=value`.
    pub settings: Vec<String>,
    /// Path of the node program; `None` for the one beside this program.
    pub program: Option<PathBuf>,
    /// Set if the caller outlives the nodes: they connect through its proxies, and log through its pipes.
    pub is_supervised: bool,
}

/// Error of invalid options.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    /// There is no validator.
    #[error("a network needs at least one validator")]
    NoValidator,
    /// There are too many validators.
    #[error("too many validators: {0}, the maximum is {VALIDATOR_COUNT_MAX}")]
    TooManyValidators(u8),
    /// There are more nodes than addresses.
    #[error("too many nodes: {0}, the maximum is {NODE_COUNT_MAX}")]
    TooManyNodes(u16),
    /// The solo engine supports only one validator.
    #[error("the solo engine supports only one validator; give -n 1, or another --engine")]
    SoloWithSeveralValidators,
    /// A setting is malformed.
    #[error("invalid setting {0:?}; expected SECTION.KEY=VALUE")]
    MalformedSetting(String),
    /// The network assigns this setting to each node.
    #[error("cannot set {0}: the network assigns it to each node")]
    AssignedSetting(String),
    /// A setting is given twice.
    #[error("{0} is set twice; remove one of the settings")]
    SettingTwice(String),
}

impl Options {
    /// Returns the default options: four validators with Tendermint.
    pub fn new(name: NetName) -> Self {
        Self {
            name,
            base: None,
            validators: 4,
            full_nodes: 0,
            consensus: ConsensusKind::Tendermint,
            settings: Vec::new(),
            program: None,
            is_supervised: false,
        }
    }

    /// Validates the options.
    pub(crate) fn check(&self) -> Result<(), OptionsError> {
        let validators = self.validator_node_count();
        let nodes = u16::from(validators) + u16::from(self.full_nodes);
        if validators == 0 {
            return Err(OptionsError::NoValidator);
        }
        if validators > VALIDATOR_COUNT_MAX {
            return Err(OptionsError::TooManyValidators(validators));
        }
        if nodes > u16::from(NODE_COUNT_MAX) {
            return Err(OptionsError::TooManyNodes(nodes));
        }
        if self.consensus == ConsensusKind::Solo && self.validators > 1 {
            return Err(OptionsError::SoloWithSeveralValidators);
        }
        let mut seen = Vec::new();
        for setting in &self.settings {
            let form = || OptionsError::MalformedSetting(setting.clone());
            let (key, _) = setting.split_once('=').ok_or_else(form)?;
            if !key.contains('.') {
                return Err(form());
            }
            if ASSIGNED_SETTINGS.contains(&key) {
                return Err(OptionsError::AssignedSetting(key.to_owned()));
            }
            if seen.contains(&key) {
                return Err(OptionsError::SettingTwice(key.to_owned()));
            }
            seen.push(key);
        }
        Ok(())
    }

    fn validator_node_count(&self) -> u8 {
        match self.consensus {
            ConsensusKind::Zoned => self.validators.saturating_mul(ZONE_SIZE),
            _ => self.validators,
        }
    }

    /// Returns the names of the validators.
    pub(crate) fn validator_names(&self) -> Vec<NodeName> {
        let name = |number| NodeName::new(Role::Validator, number);
        (0..self.validator_node_count()).map(name).collect()
    }

    /// Returns the names of all nodes, validators first.
    pub(crate) fn node_names(&self) -> Vec<NodeName> {
        let mut names = self.validator_names();
        let full = |number| NodeName::new(Role::Full, number);
        names.extend((0..self.full_nodes).map(full));
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> Options {
        Options::new("net".parse().unwrap())
    }

    #[test]
    fn invalid_options_are_rejected_with_specific_errors() {
        assert_eq!(options().check(), Ok(()));
        let with = |change: &dyn Fn(&mut Options)| {
            let mut options = options();
            change(&mut options);
            options.check()
        };
        assert_eq!(with(&|o| o.validators = 0), Err(OptionsError::NoValidator));
        assert_eq!(
            with(&|o| o.validators = 65),
            Err(OptionsError::TooManyValidators(65))
        );
        assert_eq!(with(&|o| o.full_nodes = 250), Ok(()));
        assert_eq!(
            with(&|o| o.full_nodes = 251),
            Err(OptionsError::TooManyNodes(255))
        );
        assert_eq!(
            with(&|o| o.consensus = ConsensusKind::Solo),
            Err(OptionsError::SoloWithSeveralValidators)
        );
    }

    #[test]
    fn settings_are_validated() {
        let set = |settings: &[&str]| {
            let mut options = options();
            options.settings = settings.iter().map(|&text| text.to_owned()).collect();
            options.check()
        };
        assert_eq!(set(&["rpc.batch_count_max=3", "log.filter=a=b"]), Ok(()));
        for bad in ["", "rpc.listen", "listen=1", "="] {
            let form = OptionsError::MalformedSetting(bad.to_owned());
            assert_eq!(set(&[bad]), Err(form));
        }
        for ours in ASSIGNED_SETTINGS {
            let expected = OptionsError::AssignedSetting(ours.to_owned());
            assert_eq!(set(&[&format!("{ours}=1")]), Err(expected));
        }
        let twice = OptionsError::SettingTwice("a.b".to_owned());
        assert_eq!(set(&["a.b=1", "c.d=1", "a.b=2"]), Err(twice));
    }
}
