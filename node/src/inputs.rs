//! Inputs of a node: network, configuration and validator key.

mod genesis_url;

use std::path::PathBuf;

use pyralog_chain::ConsensusSchedule;
use pyralog_config::home_directory;
use pyralog_config::{CONFIG_BYTES_MAX, Layers, LoadedConfig, Roles, Settings, commented_defaults};
use pyralog_core::chain::{MinerSettings, ValidatorKey};
use pyralog_core::development;
use pyralog_genesis::{ConsensusKind, GENESIS_BYTES_MAX, Genesis};
use pyralog_members::Recovery;
use pyralog_primitives::{BlockId, Height, SecretKey};
use pyralog_sdk::UrlSource;
use pyralog_sdk::{NodeClient, NodeEndpoint, NodeUrl};
use pyralog_signer::{Endpoint, read_token, unlock_key};

use crate::args::{Args, Command};
use crate::error::NodeError;
use crate::home::{Home, read_text_if_exists, write_secret, write_text};
use pyralog_members::MemberDir;
use pyralog_signer::read_text;

/// Defaults of development mode: a console, no limits per client address, and, as the last, no peers.
const DEVELOPMENT_SETTINGS: [(&str, &str); 4] = [
    ("console.enabled", "true"),
    ("rpc.rate_limit", "0"),
    ("rpc.connections_per_address_max", "0"),
    ("p2p.enabled", "false"),
];

/// The network that the genesis document defines.
#[derive(Clone)]
pub(crate) struct ChainSpec {
    pub(crate) genesis_document: String,
    pub(crate) genesis: Genesis,
    /// Height of an upgrade that the operator ignores.
    pub(crate) skipped_upgrade: Option<Height>,
    pub(crate) discarded_rounds: Option<pyralog_driver::DiscardedRounds>,
    pub(crate) fallback_checkpoint: Option<BlockId>,
    /// `None` if the node does not mine.
    pub(crate) mining: Option<MinerSettings>,
    /// Key that signs the commits of shared databases.
    pub(crate) account_key: Option<SecretKey>,
}

impl ChainSpec {
    /// Reads the genesis document that the command line selects.
    pub(crate) fn of(args: &Args) -> Result<Self, NodeError> {
        Self::find(args)?.ok_or(NodeError::NoNetwork)
    }

    /// Like [`Self::of`]; `None` if it selects none.
    pub(crate) fn find(args: &Args) -> Result<Option<Self>, NodeError> {
        let (path, document) = match &args.genesis {
            Some(path) => (
                path.clone(),
                read_text(&genesis_url::to_file(path, args)?, GENESIS_BYTES_MAX)?,
            ),
            None if args.dev => (PathBuf::from("--dev"), development::genesis_document()),
            None => return Ok(None),
        };
        match Genesis::parse(&document) {
            Ok(genesis) => Ok(Some(Self {
                genesis_document: document,
                genesis,
                skipped_upgrade: args.skip_upgrade,
                discarded_rounds: args.discard_rounds,
                fallback_checkpoint: args.fallback_checkpoint,
                account_key: None,
                mining: args
                    .mine
                    .zip(args.mine_to)
                    .map(|(thread_count, recipient)| MinerSettings {
                        thread_count,
                        recipient,
                        rate_max: args.mine_rate_max,
                    }),
            })),
            Err(mistakes) => Err(NodeError::Genesis { path, mistakes }),
        }
    }
}

/// Checks that the command line suits the consensus of genesis.
pub(crate) fn check_consensus(
    args: &Args,
    genesis: &Genesis,
    has_app: bool,
    is_member: bool,
) -> Result<(), NodeError> {
    let (consensus, has_key) = (genesis.consensus(), args.is_validator());
    let kind = consensus.kind();
    let is_external = has_app || matches!(args.command, Some(Command::Abci(_)));
    // With a membership, governance may introduce mining later.
    let problem = if args.mine.is_some()
        && consensus.mining().is_none()
        && genesis.membership().is_none()
    {
        "has no mining; remove --mine"
    } else if has_key && kind == ConsensusKind::Pow {
        "has no validators; remove --validator-key or --signer, and mine with --mine N --mine-to ADDRESS"
    } else if has_key && kind == ConsensusKind::Zoned && !is_member && !is_external {
        "needs a cluster for each validator; create one with `pyralog cluster create`, and pass --data-dir DIR"
    } else if is_member && is_external {
        "cannot use ABCI in a cluster, which does not replicate the state of another program; run a node of its own"
    } else if is_member && args.signer.is_some() {
        "cannot use pyralog-signer in a cluster, whose members take turns to sign; use --validator-key"
    } else if kind.has_forks() && is_external {
        "does not support ABCI, which cannot undo a block"
    } else if args.discard_rounds.is_some() && matches!(args.command, Some(Command::Abci(_))) {
        "is replaced by CometBFT here; remove --discard-rounds"
    } else {
        return Ok(());
    };
    Err(NodeError::WrongConsensus { kind, problem })
}

/// Checks that the flags suit the consensus that the stored chain has reached, or has scheduled.
pub(crate) fn check_schedule(
    network: &ChainSpec,
    schedule: &ConsensusSchedule,
) -> Result<(), NodeError> {
    let kind = schedule.current.kind();
    let next = schedule
        .scheduled
        .map_or(kind, |change| change.consensus.kind());
    if network.fallback_checkpoint.is_some()
        && ![kind, next].contains(&ConsensusKind::PosPowFallback)
    {
        let problem = "has no fallback; remove --fallback-checkpoint";
        return Err(NodeError::WrongConsensus { kind, problem });
    }
    Ok(())
}

/// Loads the configuration from all layers.
pub(crate) fn load_settings(args: &Args, home: &Home) -> Result<LoadedConfig, NodeError> {
    let path = home.config();
    let mut layers = Layers::new();
    if args.dev {
        // The members of a cluster are peers of each other, and a recovered one has no key yet.
        let is_member = args.join.is_some()
            || matches!(MemberDir::find(&home.data), Ok(Some(_)))
            || home.data.join(Recovery::FILE).exists();
        layers = layers
            .dev(&DEVELOPMENT_SETTINGS[..DEVELOPMENT_SETTINGS.len() - usize::from(is_member)]);
    }
    if let Some(text) = read_text_if_exists(&path, CONFIG_BYTES_MAX)? {
        layers = layers.file(path, text);
    }
    let environment = std::env::vars_os();
    let roles = (!args.role.is_empty()).then(|| format!("node.roles={}", args.role.join(",")));
    let mut loaded = layers
        .environment(environment)
        .set(args.set.iter().cloned().chain(roles).collect::<Vec<_>>())
        .load()?;
    loaded.resolve_paths(&home.data);
    if args.with_unused_ports {
        loaded.use_unused_ports();
    } else {
        loaded.offset_ports(args.instance)?;
    }
    Ok(loaded)
}

/// Checks that each flag and setting has the role that uses it.
pub(crate) fn check_roles(
    args: &Args,
    settings: &Settings,
    has_genesis: bool,
) -> Result<(), NodeError> {
    let Roles {
        network, pyramid, ..
    } = settings.node.roles;
    let is_abci = matches!(args.command, Some(Command::Abci(_)));
    let (mirror, multisite, anchor_node) = (
        &settings.mirror,
        &settings.multisite,
        &settings.database.anchor_node,
    );
    if !has_genesis && (network || anchor_node.is_some()) {
        return Err(NodeError::NoNetwork);
    }
    let uses_genesis =
        anchor_node.is_some() || pyramid && settings.database.anchor_interval.get() == 0;
    let needs = [
        (
            has_genesis.then_some(if args.dev { "--dev" } else { "--genesis" }),
            network || uses_genesis || args.network_flag().is_some(),
            "the role network, or the role pyramid with database.anchor_node",
        ),
        (
            args.network_flag().or(is_abci.then_some("abci")),
            network,
            "the role network",
        ),
        (
            anchor_node.as_ref().map(|_| "database.anchor_node"),
            pyramid && !network,
            "the role pyramid without the role network",
        ),
        (
            mirror.source.as_ref().map(|_| "mirror.source"),
            pyramid,
            "the role pyramid",
        ),
        (
            mirror.tables.0.first().map(|_| "mirror.tables"),
            mirror.source.is_some(),
            "mirror.source",
        ),
        (
            multisite.enabled.then_some("multisite.enabled"),
            pyramid,
            "the role pyramid",
        ),
        (
            multisite.peers.0.first().map(|_| "multisite.peers"),
            multisite.enabled,
            "multisite.enabled",
        ),
    ];
    for (given, is_met, need) in needs {
        if let Some(given) = given.filter(|_| !is_met) {
            return Err(NodeError::Usage(format!(
                "{given} needs {need}; change one of them"
            )));
        }
    }
    Ok(())
}

/// Writes the files of a first start: the default configuration, and the genesis document
/// for verifying proofs.
pub(crate) fn write_files(home: &Home, network: Option<&ChainSpec>) -> Result<(), NodeError> {
    home.create()?;
    if !home.config().exists() {
        write_secret(&home.config(), &commented_defaults())?;
    }
    let Some(network) = network else {
        return Ok(());
    };
    let kept = read_text_if_exists(&home.genesis(), GENESIS_BYTES_MAX)?;
    let kept = kept.and_then(|text| Genesis::parse(&text).ok());
    match kept.map(|genesis| genesis.hash()) {
        // The given document may have newer comments and bootstrap peers.
        Some(hash) if hash != network.genesis.hash() => Ok(()),
        _ => write_text(&home.genesis(), &network.genesis_document),
    }
}

/// Returns the validator key, if the node has one.
pub(crate) fn validator_key(
    args: &Args,
    home: &Home,
    genesis: &Genesis,
    has_app: bool,
) -> Result<Option<ValidatorKey>, NodeError> {
    let key = if let Some(name) = &args.validator_key {
        let password = args.password_file.as_ref().ok_or(NodeError::NoPassword)?;
        ValidatorKey::Local(unlock_key(&home.directory, name, password)?)
    } else if let (Some(address), Some(token_file)) = (args.signer, &args.signer_token_file) {
        ValidatorKey::remote(Endpoint {
            address,
            token: read_token(token_file)?,
            genesis: genesis.hash(),
        })?
    } else if args.dev {
        ValidatorKey::Local(development::validator_key())
    } else {
        return Ok(None);
    };
    let given = key.public_key().address();
    let is_validator = genesis.validator_set().find(&given).is_some();
    // With a membership or an ABCI application, any key may be elected later.
    if is_validator || has_app || genesis.membership().is_some() {
        return Ok(Some(key));
    }
    let validators = genesis.validators().iter();
    let lines = validators.map(|validator| format!("  {} {}", validator.address(), validator.name));
    Err(NodeError::NotAValidator {
        given,
        validators: lines.collect::<Vec<_>>().join("\n"),
    })
}

/// Returns the key for shared databases, if the node has one.
pub(crate) fn account_key(args: &Args, home: &Home) -> Result<Option<SecretKey>, NodeError> {
    let Some(name) = &args.account_key else {
        return Ok(args.dev.then(development::account_key));
    };
    let password = args.password_file.as_ref().ok_or(NodeError::NoPassword)?;
    Ok(Some(unlock_key(&home.directory, name, password)?))
}

/// Another node, for the subcommands that are its client.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoteNode {
    #[arg(
        long,
        value_name = "URL",
        help = "URL of a node [default: $PYRALOG_NODE, else the URL in HOME/endpoint, else http://127.0.0.1:26657]"
    )]
    node: Option<NodeUrl>,
}

impl RemoteNode {
    /// Reports whether the flag, the environment or a local node gives a URL.
    pub(crate) fn is_given(&self, args: &Args) -> Result<bool, NodeError> {
        let home = home_directory(args.home.as_ref(), std::env::var_os);
        let endpoint = NodeEndpoint::select(self.node.as_ref(), home.as_deref())?;
        Ok(!matches!(endpoint.origin, UrlSource::Default))
    }

    /// Returns a client. Sends no request yet.
    pub(crate) fn connect(&self, args: &Args) -> Result<NodeClient, NodeError> {
        let home = home_directory(args.home.as_ref(), std::env::var_os);
        Ok(NodeClient::new(
            NodeEndpoint::select(self.node.as_ref(), home.as_deref())?,
            None,
        )?)
    }
}
