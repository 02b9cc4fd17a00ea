//! Inputs of a node: network, configuration and validator key.

use std::path::{Path, PathBuf};

use pyralog_config::{CONFIG_BYTES_MAX, Layers, LoadedConfig, commented_defaults};
use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis};
use pyralog_keys::{Keystore, Password};
use pyralog_primitives::{Height, SecretKey};
use zeroize::Zeroizing;

use crate::args::Args;
use crate::development;
use crate::error::NodeError;
use crate::home::{Home, read_text, read_text_if_exists, write_text};

/// Defaults of development mode: a database, no limits per client address, and no peers.
const DEVELOPMENT_SETTINGS: [(&str, &str); 4] = [
    ("database.enabled", "true"),
    ("rpc.rate_limit", "0"),
    ("rpc.connections_per_address_max", "0"),
    ("p2p.enabled", "false"),
];
/// Maximum size of a password file.
const PASSWORD_BYTES_MAX: usize = 4096;

/// The network that the genesis document defines.
#[derive(Clone)]
pub(crate) struct ChainSpec {
    pub(crate) genesis_document: String,
    pub(crate) genesis: Genesis,
    /// Height of an upgrade that the operator ignores.
    pub(crate) skipped_upgrade: Option<Height>,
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
            }),
            Err(mistakes) => Err(NodeError::Genesis { path, mistakes }),
        }
    }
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
) -> Result<Option<SecretKey>, NodeError> {
    let key = match &args.validator_key {
        None if args.dev => development::validator_key(),
        None => return Ok(None),
        Some(name) => {
            let password = args.password_file.as_ref().ok_or(NodeError::NoPassword)?;
            unlock(&home.key(name), password)?
        }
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

fn unlock(path: &Path, password_file: &Path) -> Result<SecretKey, NodeError> {
    let text = Zeroizing::new(read_text(password_file, PASSWORD_BYTES_MAX)?);
    let password = Password::new(text.lines().next().unwrap_or_default());
    let password = password.map_err(|problem| NodeError::Password {
        path: password_file.to_owned(),
        problem,
    })?;
    let json = read_text(path, Keystore::FILE_BYTES_MAX)?;
    let keystore = Keystore::from_json(json.as_bytes());
    let keystore = keystore.map_err(|problem| NodeError::Keystore {
        path: path.to_owned(),
        problem,
    })?;
    let secret = keystore.decrypt(&password);
    secret.map_err(|problem| NodeError::Unlock {
        path: path.to_owned(),
        problem,
    })
}
