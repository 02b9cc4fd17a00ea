//! Options of a new network.

use std::path::PathBuf;

use pyralog_genesis::ConsensusKind;
use pyralog_primitives::DurationMs;

use super::names::{NetName, NodeName, Role};

/// Maximum number of validator nodes: each gets a list of all others, and the list is limited
/// to 64.
pub const VALIDATOR_COUNT_MAX: u8 = 64;
/// Maximum number of nodes: each has its own address in a /24, as has the host. The memory of a
/// machine suffices for far fewer.
pub const NODE_COUNT_MAX: u8 = 253;

/// Default number of members under `zoned`: the smallest cluster that survives the loss of one.
const ZONE_SIZE: u8 = 3;
/// Hashes per second of a miner. Too high: miners take the processor from the other work of the nodes.
pub(crate) const HASH_RATE: u64 = 20_000;

/// Settings that the network assigns to each node.
const ASSIGNED_SETTINGS: [&str; 9] = [
    "cluster.listen",
    "console.listen",
    "rpc.listen",
    "database.listen",
    "metrics.listen",
    "p2p.enabled",
    "p2p.listen",
    "p2p.bootstrap_peers",
    "p2p.persistent_peers",
];

/// Separation of the network stacks of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// All nodes have loopback addresses of the host.
    Loopback,
    /// Each node runs in a network namespace of its own.
    Namespaces,
    /// Namespaces if this process may create them, else loopback addresses.
    NamespacesIfPermitted,
}

/// Options of a new network.
#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the network.
    pub name: NetName,
    /// Directory of networks; `None` for the default one.
    pub base: Option<PathBuf>,
    /// Number of validators; of miners under `pow`, and of zones under `zoned`.
    pub validators: u8,
    /// Number of members of each validator; the last number holds for all further ones. If it is empty, they have one,
    /// and three under `zoned`.
    pub members: Vec<u8>,
    /// Number of full nodes.
    pub full_nodes: u8,
    /// Consensus engine.
    pub consensus: ConsensusKind,
    /// Time after which a block without transactions is proposed; `None` for the default of genesis.
    pub empty_block_interval: Option<DurationMs>,
    /// Further persistent peers of the validators, each `KEY@HOST:PORT`.
    pub peers: Vec<String>,
    /// Separation of the nodes. A supervised network needs loopback addresses.
    pub isolation: Isolation,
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
    /// A validator has no member.
    #[error("a validator needs at least one member")]
    NoMember,
    /// There are too many validator nodes.
    #[error(
        "too many validators: {0} with all their members, the maximum is {VALIDATOR_COUNT_MAX}"
    )]
    TooManyValidators(u16),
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
            members: Vec::new(),
            full_nodes: 0,
            consensus: ConsensusKind::Tendermint,
            empty_block_interval: None,
            peers: Vec::new(),
            isolation: Isolation::Loopback,
            settings: Vec::new(),
            program: None,
            is_supervised: false,
        }
    }

    /// Validates the options.
    pub(crate) fn check(&self) -> Result<(), OptionsError> {
        let validators: u16 = self.member_counts().map(u16::from).sum();
        let nodes = validators + u16::from(self.full_nodes);
        if self.members.contains(&0) {
            return Err(OptionsError::NoMember);
        }
        if validators == 0 {
            return Err(OptionsError::NoValidator);
        }
        if validators > u16::from(VALIDATOR_COUNT_MAX) {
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

    fn member_counts(&self) -> impl Iterator<Item = u8> {
        let last = match (self.members.last(), self.consensus) {
            (Some(count), _) => *count,
            (None, ConsensusKind::Zoned) => ZONE_SIZE,
            (None, _) => 1,
        };
        let counts = self.members.iter().copied().chain(std::iter::repeat(last));
        counts.take(self.validators.into())
    }

    /// Returns the names of the members of each validator.
    pub(crate) fn validator_members(&self) -> Vec<Vec<NodeName>> {
        let mut names = (0..).map(|number| NodeName::new(Role::Validator, number));
        self.member_counts()
            .map(|count| names.by_ref().take(count.into()).collect())
            .collect()
    }

    /// Returns the names of all nodes, validators first.
    pub(crate) fn node_names(&self) -> Vec<NodeName> {
        let mut names = self.validator_members().concat();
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
        assert_eq!(with(&|o| o.full_nodes = 249), Ok(()));
        assert_eq!(
            with(&|o| o.full_nodes = 250),
            Err(OptionsError::TooManyNodes(254))
        );
        assert_eq!(
            with(&|o| o.members = vec![3, 0]),
            Err(OptionsError::NoMember)
        );
        assert_eq!(
            with(&|o| o.members = vec![1, 255]),
            Err(OptionsError::TooManyValidators(766))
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
