//! Joining a cluster with a token, which also tells the node what to run.

use std::net::ToSocketAddrs as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use clap::Parser as _;
use pyralog_genesis::{ChainId, GENESIS_BYTES_MAX, Genesis};
use pyralog_keys::Keystore;
use pyralog_members::{
    InvalidToken, JoinRole, JoinToken, MemberAddresses, MemberDir, NetworkProfile, SharedFile,
    TOKEN_PREFIX,
};
use pyralog_session::ROWS;
use pyralog_signer::read_first_line;
use tracing::info;

use super::default_peer_address;
use crate::args::Args;
use crate::error::NodeError;
use crate::home::{Home, read_text_if_exists, write_secret, write_text};
use crate::inputs::ChainSpec;
use crate::listener::{Purpose, bind};
use crate::node::NodeSetup;
use crate::roles::{RoleError, pyramid};
use crate::run::start_runtime;

/// Reads the token of `--join`, and returns it with the command line that it implies. Before the first start, checks it
/// with the cluster, and downloads the genesis document and the encrypted key of the validator.
pub(crate) fn accept_invitation(text: &str) -> Result<(Args, JoinToken), NodeError> {
    let token: JoinToken = if text.starts_with(TOKEN_PREFIX) {
        text.parse()
    } else {
        read_first_line(Path::new(text))?.parse()
    }
    .map_err(RoleError::Token)?;
    let (mut args, profile) = (Args::parse(), &token.invitation.profile);
    let is_replica = token.invitation.role == JoinRole::Replica;
    let roles = [
        ("network", is_replica && profile.network.is_some()),
        ("pyramid", is_replica && profile.has_database),
        ("obelisk", !is_replica || profile.has_obelisk),
    ];
    let names: Vec<_> = roles
        .iter()
        .filter(|(_, has)| *has)
        .map(|(name, _)| (*name).to_owned())
        .collect();
    if args.role.is_empty() {
        args.role = names;
    } else if roles[..2]
        .iter()
        .any(|(name, has)| args.role.iter().any(|role| role == name) != *has)
    {
        return Err(NodeError::Usage(format!(
            "the token admits a member with --role {}, and only the role obelisk is optional; remove --role",
            names.join(",")
        )));
    }
    if is_replica && profile.needs_passwords {
        args.set.insert(0, "database.auth=scram-sha-256".to_owned());
    }
    let given = ChainSpec::find(&args)?.map(|spec| spec.genesis);
    let network = profile
        .network
        .as_ref()
        .filter(|_| args.role.iter().any(|role| role == "network"));
    let mut chain_id = given.as_ref().map(|genesis| genesis.chain_id().clone());
    if let Some(network) = network {
        let id: ChainId = network
            .chain_id
            .parse()
            .map_err(|_| RoleError::Token(InvalidToken))?;
        if given
            .as_ref()
            .is_some_and(|genesis| genesis.hash() != network.genesis)
        {
            return Err(RoleError::OtherNetwork(id.to_string()).into());
        }
        chain_id = Some(id);
    }
    let home = Home::of(&args, chain_id.as_ref())?;
    let mut key_name = None;
    if let Some(NetworkProfile {
        is_dev,
        validator_key,
        ..
    }) = network
    {
        if given.is_none() {
            args.dev = *is_dev;
            args.genesis = (!is_dev).then(|| home.genesis());
        }
        key_name = validator_key
            .clone()
            .filter(|_| args.validator_key.is_none());
        if key_name.as_ref().is_some_and(|name| name.contains('/')) {
            return Err(RoleError::Token(InvalidToken).into());
        }
        args.validator_key = args.validator_key.or(key_name.clone());
    }
    if args.validator_key.is_some() && args.password_file.is_none() {
        return Err(NodeError::NoPassword);
    }
    if MemberDir::find(&home.data)
        .map_err(RoleError::Dir)?
        .is_none()
        && !MemberDir::is_joining(&home.data)
    {
        if home.data.join(ROWS).exists() || home.store().exists() {
            return Err(RoleError::HasDatabase(home.data).into());
        }
        home.check_layout(&args)?;
        let runtime = start_runtime(&mut tokio::runtime::Builder::new_current_thread())?;
        runtime.block_on(download(
            &token,
            &home,
            network.filter(|network| given.is_none() && !network.is_dev),
            key_name.as_deref(),
        ))?;
    }
    Ok((args, token))
}

/// Writes the files that a new member lacks, but only after it has got all of them.
async fn download(
    token: &JoinToken,
    home: &Home,
    network: Option<&NetworkProfile>,
    key_name: Option<&str>,
) -> Result<(), NodeError> {
    token.check().await.map_err(RoleError::Join)?;
    let mut genesis = None;
    if let Some(network) = network {
        let document = token
            .download(SharedFile::Genesis, GENESIS_BYTES_MAX)
            .await
            .map_err(RoleError::Join)?;
        let kept = read_text_if_exists(&home.genesis(), GENESIS_BYTES_MAX)?;
        if !kept
            .iter()
            .chain([&document])
            .all(|text| Genesis::parse(text).is_ok_and(|genesis| genesis.hash() == network.genesis))
        {
            return Err(RoleError::OtherNetwork(network.chain_id.clone()).into());
        }
        genesis = Some(document);
    }
    if let Some(path) = key_name.map(|name| home.key_file(name)) {
        let key = token
            .download(SharedFile::ValidatorKey, Keystore::FILE_BYTES_MAX)
            .await
            .map_err(RoleError::Join)?;
        if read_text_if_exists(&path, Keystore::FILE_BYTES_MAX)?.is_some_and(|kept| kept != key) {
            return Err(RoleError::OtherKey(path).into());
        }
        let dir = home.directory.join("keys");
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&dir)
            .map_err(NodeError::io("create", &dir))?;
        write_secret(&path, &key)?;
    }
    if let Some(document) = genesis {
        crate::inputs::write_files(home, None)?;
        write_text(&home.genesis(), &document)?;
    }
    Ok(())
}

/// Joins the cluster of the token, unless the node is a member already.
pub(super) async fn join(setup: &NodeSetup<'_>) -> Result<(), NodeError> {
    let (dir, advertised, settings) = (
        &setup.home.data,
        setup.args.member.as_ref(),
        &setup.settings,
    );
    if let Some(found) = MemberDir::find(dir).map_err(RoleError::Dir)? {
        let joined = found.member();
        if advertised.is_some_and(|own| {
            own.client != joined.client_address || own.peer != joined.peer_address
        }) {
            return Err(RoleError::OtherAddresses(Box::new(joined.clone())).into());
        }
        return Ok(());
    }
    let roles = settings.node.roles;
    let Some(token) = setup.token else {
        // A single node whose growth was interrupted stays alone.
        if MemberDir::is_joining(dir) && !dir.join(ROWS).exists() && !setup.home.store().exists() {
            return Err(RoleError::NotJoined {
                dir: dir.clone(),
                role: JoinRole::Replica,
            }
            .into());
        }
        return Ok(());
    };
    let resolve = |address: &str| {
        let resolved = address
            .to_socket_addrs()
            .ok()
            .and_then(|mut all| all.next());
        resolved.ok_or_else(|| NodeError::Usage(format!("cannot find the address {address}; pass --member with two addresses of this machine")))
    };
    let (key, listen, purpose) = if roles.pyramid {
        (
            "database.listen",
            settings.database.listen,
            Purpose::DATABASE,
        )
    } else if roles.network {
        ("rpc.listen", settings.rpc.listen, Purpose::RPC)
    } else {
        ("metrics.listen", settings.metrics.listen, Purpose::METRICS)
    };
    let client = match advertised.filter(|_| roles.pyramid && !setup.is_explicit(key)) {
        Some(own) => resolve(&own.client)?,
        None => listen,
    };
    let peer = match (settings.cluster.listen, advertised) {
        (Some(listen), _) => listen,
        (None, Some(own)) => resolve(&own.peer)?,
        (None, None) => default_peer_address(
            setup,
            token
                .invitation
                .members
                .first()
                .map(|(address, _)| address.as_str()),
        ),
    };
    // A member that cannot start would stay in the cluster as a learner.
    if roles.pyramid {
        pyramid::access(setup, client)?;
    }
    let listeners = [
        bind(client, purpose, false)?,
        bind(peer, Purpose::MEMBERS, false)?,
    ];
    if roles.pyramid || roles.network {
        bind(settings.metrics.listen, Purpose::METRICS, false)?;
    }
    let [client, peer] = listeners.map(|(_, address)| address);
    if advertised.is_none() && peer.ip().is_unspecified() {
        return Err(NodeError::Usage(format!(
            "other members cannot connect to {peer}; pass --member with two addresses of this machine"
        )));
    }
    let addresses = advertised.cloned().unwrap_or_else(|| MemberAddresses {
        client: client.to_string(),
        peer: peer.to_string(),
    });
    info!(address = addresses.peer, "joining the cluster");
    Ok(token.join(dir, addresses).await.map_err(RoleError::Join)?)
}
