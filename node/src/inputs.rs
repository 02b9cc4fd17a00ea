//! Inputs of a node: network, configuration and validator key.

use std::path::PathBuf;

use pyralog_chain::ConsensusSchedule;
use pyralog_config::{CONFIG_BYTES_MAX, Layers, LoadedConfig, commented_defaults};
use pyralog_core::chain::{MinerSettings, ValidatorKey};
use pyralog_core::development;
use pyralog_genesis::{ConsensusKind, GENESIS_BYTES_MAX, Genesis};
use pyralog_primitives::{BlockId, Height, SecretKey};
use pyralog_signer::{Endpoint, read_token, unlock_key};

use crate::args::{Args, Command};
use crate::error::NodeError;
use crate::home::{Home, read_text, read_text_if_exists, write_text};

/// Defaults of development mode: a console, a database, no limits per client address, and no peers.
const DEVELOPMENT_SETTINGS: [(&str, &str); 5] = [
    ("console.enabled", "true"),
    ("database.enabled", "true"),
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
        let (path, document) = match &args.genesis {
            Some(path) => (path.clone(), read_text(path, GENESIS_BYTES_MAX)?),
            None if args.dev => (PathBuf::from("--dev"), development::genesis_document()),
            None => return Err(NodeError::NoNetwork),
        };
        match Genesis::parse(&document) {
            Ok(genesis) => Ok(Self {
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
            }),
            Err(mistakes) => Err(NodeError::Genesis { path, mistakes }),
        }
    }
}

/// Checks that the command line suits the consensus of genesis.
pub(crate) fn check_role(args: &Args, genesis: &Genesis, has_app: bool) -> Result<(), NodeError> {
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
    } else if has_key && kind == ConsensusKind::Zoned && args.failover.is_none() && !is_external {
        "needs a cluster for each validator; create one with `pyralog cluster create`, and pass --failover DIR"
    } else if kind.has_forks() && args.failover.is_some() {
        "does not support failover; remove --failover"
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
        layers = layers.dev(&DEVELOPMENT_SETTINGS);
    }
    if let Some(text) = read_text_if_exists(&path, CONFIG_BYTES_MAX)? {
        layers = layers.file(path, text);
    }
    let environment = std::env::vars_os();
    let mut loaded = layers
        .environment(environment)
        .set(args.set.clone())
        .load()?;
    if args.with_unused_ports {
        loaded.use_unused_ports();
    } else {
        loaded.offset_ports(args.instance)?;
    }
    Ok(loaded)
}

/// Writes the files of a first start: the default configuration, and the genesis document
/// for verifying proofs.
pub(crate) fn write_files(home: &Home, network: &ChainSpec) -> Result<(), NodeError> {
    home.create()?;
    if !home.config().exists() {
        write_text(&home.config(), &commented_defaults())?;
    }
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
    (genesis, has_app): (&Genesis, bool),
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
