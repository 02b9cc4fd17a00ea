//! Checks of the home directory: configuration, genesis document, keys and signing guards.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use pyralog_config::{CONFIG_BYTES_MAX, DatabaseAuth, Layers, Settings};
use pyralog_genesis::PeerAddress;
use pyralog_genesis::{GENESIS_BYTES_MAX, Genesis};
use pyralog_primitives::Hash;
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{FILE_BYTES_MAX, Guard};
use pyralog_terminal::{ConsoleError, files};

use super::{Area, Report, Section};
use crate::context::Context;
use crate::error::CliError;

const GENESIS_FILE: &str = "genesis.toml";
const CONFIG_FILE: &str = "config.toml";
/// Maximum size of `node.key` and `keeper.key`.
const KEY_BYTES_MAX: usize = 128;

/// Directory of a chain, with those of its files that are valid.
pub(super) struct Chain {
    pub(super) dir: PathBuf,
    pub(super) genesis: Option<Genesis>,
    pub(super) settings: Option<Settings>,
}

impl Chain {
    /// Reports whether the node runs a chain. Its roles may be on its command line, so the files decide.
    pub(super) fn has_network(&self) -> bool {
        let has = |name| self.dir.join(name).exists();
        has("store") || has("abci-store") || !has("rows")
    }
}

/// Returns the directory with this name, or that of the node that started last.
pub(super) fn find_chain(home: &Path, name: Option<&str>) -> Result<Option<PathBuf>, CliError> {
    if let Some(name) = name {
        let dir = home.join(name);
        fs::read_dir(&dir).map_err(ConsoleError::io("read", &dir))?;
        return Ok(Some(dir));
    }
    let entries = fs::read_dir(home).into_iter().flatten().flatten();
    let chains = entries.filter_map(|entry| {
        // A node writes its genesis document at each start.
        let written = |name| fs::metadata(entry.path().join(name)).and_then(|file| file.modified());
        Some((
            written(GENESIS_FILE)
                .or_else(|_| written(CONFIG_FILE))
                .ok()?,
            entry.path(),
        ))
    });
    Ok(chains.max().map(|(_, dir)| dir))
}

/// Checks the genesis document and the settings.
pub(super) fn check_chain(dir: PathBuf, report: &mut Report) -> Chain {
    let mut config = report.section(Area::Config);
    let path = dir.join(GENESIS_FILE);
    let genesis = read_text(&path, GENESIS_BYTES_MAX, &mut config).and_then(|text| {
        let remedy = "start the node with --genesis and the document of the network, which replaces this copy";
        let invalid = |errors| config.fail("invalid_genesis", format!("{}:\n{errors}", path.display()), remedy);
        Genesis::parse(&text).map_err(invalid).ok()
    });
    let path = dir.join(CONFIG_FILE);
    let mut layers = Layers::new().environment(std::env::vars_os());
    if let Some(text) = read_text(&path, CONFIG_BYTES_MAX, &mut config) {
        layers = layers.file(path, text);
    }
    let loaded = layers.load().and_then(|mut loaded| {
        loaded.offset_ports(instance(&dir, genesis.as_ref()))?;
        Ok(loaded.into_settings())
    });
    let settings = loaded
        .map_err(|errors| config.fail("invalid_config", errors, "correct these settings"))
        .ok();
    let chain = Chain {
        dir,
        genesis,
        settings,
    };
    if let Some(settings) = &chain.settings {
        check_settings(settings, &chain, &mut config);
    }
    chain
}

/// Returns N for a directory `CHAIN-N`, otherwise 0.
fn instance(dir: &Path, genesis: Option<&Genesis>) -> u16 {
    let number = || {
        let suffix = dir
            .file_name()?
            .to_str()?
            .strip_prefix(genesis?.chain_id().as_str())?;
        suffix.strip_prefix('-')?.parse().ok()
    };
    number().unwrap_or(0)
}

/// Reads a file; `None` if it is missing or unreadable.
fn read_text(path: &Path, bytes_max: usize, section: &mut Section<'_>) -> Option<String> {
    read(path, bytes_max, section).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

fn read(
    path: &Path,
    bytes_max: usize,
    section: &mut Section<'_>,
) -> Option<zeroize::Zeroizing<Vec<u8>>> {
    if matches!(path.try_exists(), Ok(false)) {
        return None;
    }
    let unreadable = |error| {
        section.fail(
            "unreadable_file",
            error,
            "check the file, and run this command as the user of the node",
        );
    };
    files::read(path, bytes_max).map_err(unreadable).ok()
}

fn check_settings(settings: &Settings, chain: &Chain, config: &mut Section<'_>) {
    let (rpc, p2p, database) = (&settings.rpc, &settings.p2p, &settings.database);
    for peer in p2p.bootstrap_peers.0.iter().chain(&p2p.persistent_peers.0) {
        if PeerAddress::new(peer.as_str()).is_err() {
            let remedy = "use KEY@HOST:PORT from the peer's startup banner";
            config.fail(
                "invalid_peer",
                format!("{peer} is not the address of a peer"),
                remedy,
            );
        }
    }
    let console = settings.console.enabled.then_some(settings.console.listen);
    for address in [rpc.listen]
        .into_iter()
        .chain(console)
        .filter(|address| !address.ip().is_loopback())
    {
        if chain.genesis.as_ref().is_some_and(Genesis::is_development) {
            let problem = format!(
                "other machines can reach {address}, and the keys of a development network are public"
            );
            config.warn("public_development_network", problem, "listen on 127.0.0.1");
        } else if rpc.rate_limit == 0 && rpc.puzzle_bits == 0 {
            let problem =
                format!("other machines can send requests to {address} without any limit");
            config.warn(
                "unlimited_rpc",
                problem,
                "set rpc.rate_limit, or let only a proxy with limits reach the port",
            );
        }
    }
    if !settings.node.roles.pyramid {
        return;
    }
    let tls_files = [&database.tls_cert.0, &database.tls_key.0];
    let is_protected = database.auth == DatabaseAuth::ScramSha256
        && (database.allow_plaintext || tls_files.iter().all(|file| file.is_some()));
    if !database.listen.ip().is_loopback() && !is_protected {
        let problem = format!(
            "other machines can reach the database at {}, so it needs passwords and TLS",
            database.listen
        );
        let remedy =
            "set database.auth to \"scram-sha-256\", and database.tls_cert and database.tls_key";
        config.fail("unprotected_database", problem, remedy);
    }
    for file in tls_files
        .into_iter()
        .chain([&database.password_file.0])
        .flatten()
    {
        let path = chain.dir.join(file);
        if let Err(error) = fs::File::open(&path) {
            let remedy =
                "correct the path in the section [database]; it is relative to config.toml";
            config.fail(
                "missing_database_file",
                format!("cannot read {}: {error}", path.display()),
                remedy,
            );
        }
    }
}

/// Checks the keys and guards of the home directory, and those of a chain.
pub(super) fn check_keys(
    context: &Context<'_>,
    chain: Option<&Path>,
    report: &mut Report,
) -> Result<(), CliError> {
    let mut keys = report.section(Area::Keys);
    let keyring = context.keyring()?;
    let stored = keyring.list().unwrap_or_else(|error| vec![Err(error)]);
    for error in stored.into_iter().filter_map(Result::err) {
        keys.fail(
            "invalid_key_file",
            error,
            "restore the file from a backup, or the key from its mnemonic",
        );
    }
    let node_keys = chain
        .into_iter()
        .flat_map(|dir| [dir.join("node.key"), dir.join("keeper.key")]);
    for path in node_keys.clone() {
        let is_key = |bytes: &[u8]| {
            str::from_utf8(bytes).is_ok_and(|text| text.trim().parse::<Hash>().is_ok())
        };
        if read(&path, KEY_BYTES_MAX, &mut keys).is_some_and(|bytes| !is_key(&bytes)) {
            let problem = format!("{} is not a key of 64 hex digits", path.display());
            keys.fail(
                "invalid_node_key",
                problem,
                "restore the file from a backup",
            );
        }
    }
    let key_files = fs::read_dir(keyring.directory())
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    for path in key_files
        .chain(node_keys)
        .chain([context.home()?.join("admin-token")])
    {
        if fs::metadata(&path)
            .is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o077 != 0)
        {
            let path = path.display();
            keys.warn(
                "exposed_secret",
                format!("{path} has group or world access"),
                format!("chmod 600 {path}"),
            );
        }
    }
    match context.guards()?.files(None) {
        Ok(paths) => paths.iter().for_each(|path| check_guard(path, &mut keys)),
        Err(error) => keys.fail(
            "unreadable_file",
            error,
            "check the file, and run this command as the user of the node",
        ),
    }
    Ok(())
}

/// Opens a copy in memory, because opening a guard locks and repairs it.
fn check_guard(path: &Path, keys: &mut Section<'_>) {
    let Some(bytes) = read(path, FILE_BYTES_MAX, keys) else {
        return;
    };
    match Guard::open_any(MemoryDisk::with_content(bytes.to_vec())) {
        Ok((_, found)) if found.corrupt_copies > 0 => {
            let problem = format!(
                "{} has corrupt bytes, which the next start repairs",
                path.display()
            );
            keys.warn("repairable_guard", problem, "check the disk");
        }
        Ok(_) => {}
        Err(error) => keys.fail(
            "damaged_guard",
            format!("{}: {error}", path.display()),
            "follow \"The old machine is lost\" in the guide for validators",
        ),
    }
}
