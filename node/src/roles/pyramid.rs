//! `pyralog-node pyramid`: replica of the database of a cluster.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt as _;
use pyralog_anchor::AnchorSettings;
use pyralog_genesis::Genesis;
use pyralog_obelisk::Obelisk;
use pyralog_server::{
    Access, AccessError, AccessOptions, ClusterMember, JoinRole, LeaderTask, Member, MemberDir,
    load_keeper_key, parse_member_addresses,
};
use pyralog_session::Database;
use tracing::info;
use zeroize::Zeroizing;

use super::args::{AuthMethod, PyramidArgs};
use super::{RoleError, SECRET_BYTES_MAX, bind, read_token, run_role, stop_signal};
use crate::args::Args;
use crate::database::psql;
use crate::error::NodeError;
use crate::home::read_text;
use crate::inputs::ChainSpec;

/// Runs the member until a signal stops it, or an operator drains it.
pub(crate) fn run_pyramid(args: &Args, role: &PyramidArgs) -> Result<(), NodeError> {
    let role = role.clone().with_config()?;
    let dir = role.data_dir.as_deref();
    let dir = dir.ok_or(RoleError::Usage(
        "no directory; set data_dir in the section [pyramid]",
    ))?;
    let chain = select_chain(args, &role)?;
    let password = role
        .password_file
        .as_deref()
        .map(read_password)
        .transpose()?;
    run_role(args, async {
        let access_to = |address| {
            Access::new(AccessOptions {
                address,
                needs_passwords: role.auth == Some(AuthMethod::ScramSha256),
                password: password.clone(),
                tls_cert: role.tls_cert.clone(),
                tls_key: role.tls_key.clone(),
                allows_plaintext: role.no_tls,
            })
        };
        let member = open_or_join(dir, &role, access_to).await?;
        let stop = stop_signal()?;
        let address = role.listen.map_or_else(|| member.client_address(), Ok);
        let address = address.map_err(RoleError::Dir)?;
        let access = access_to(address).map_err(RoleError::Access)?;
        Ok(serve((member, dir), &role, (address, access), chain, stop).await?)
    })
}

/// Returns the genesis of the network on which the database is anchored, and the URL of a node.
fn select_chain(args: &Args, role: &PyramidArgs) -> Result<Option<(Genesis, String)>, NodeError> {
    let has_network = args.dev || args.genesis.is_some();
    match &role.node {
        None if !has_network && role.journal_owner.is_none() => Ok(None),
        Some(url) if url.starts_with("http://") || url.starts_with("https://") => {
            Ok(Some((ChainSpec::of(args)?.genesis, url.clone())))
        }
        _ => Err(RoleError::Usage(
            "anchoring needs --node with an http or https URL, such as http://127.0.0.1:26657",
        )
        .into()),
    }
}

fn read_password(path: &Path) -> Result<Zeroizing<String>, NodeError> {
    let text = Zeroizing::new(read_text(path, SECRET_BYTES_MAX)?);
    Ok(Zeroizing::new(
        text.lines().next().unwrap_or_default().to_owned(),
    ))
}

/// Opens the directory of the member, or joins the cluster and creates it.
async fn open_or_join(
    dir: &Path,
    role: &PyramidArgs,
    access_to: impl Fn(SocketAddr) -> Result<Access, AccessError>,
) -> Result<MemberDir, NodeError> {
    const MEMBER_USAGE: RoleError = RoleError::Usage(
        "joining needs --member with two addresses of this machine, one for clients and one for peers, such as \
         10.0.0.2:5432,10.0.0.2:9092",
    );
    let advertised = role.member.as_deref().map(parse_member_addresses);
    let advertised = advertised.transpose().map_err(|_| MEMBER_USAGE)?;
    loop {
        if let Some(found) = MemberDir::find(dir).map_err(RoleError::Dir)? {
            let member = found.member();
            let joined = (member.client_address.clone(), member.peer_address.clone());
            if advertised.is_some_and(|advertised| advertised != joined) {
                return Err(RoleError::OtherAddresses(Box::new(member.clone())).into());
            }
            return Ok(found);
        }
        if matches!(Obelisk::find_worker(dir), Ok(Some(_))) {
            let (dir, role) = (dir.to_owned(), JoinRole::Obelisk);
            return Err(RoleError::OtherRole { dir, role }.into());
        }
        let (Some(address), Some(token)) = (&role.join, &role.token_file) else {
            let (dir, role) = (dir.to_owned(), JoinRole::Pyramid);
            return Err(RoleError::NotJoined { dir, role }.into());
        };
        let token = read_token(token)?;
        let advertised = advertised.clone().ok_or(MEMBER_USAGE)?;
        // A member that cannot start would stay in the cluster as a learner.
        let client_address = role.listen.or_else(|| resolve(&advertised.0));
        let client_address = client_address.ok_or(MEMBER_USAGE)?;
        let peer_address = role.peer_listen.or_else(|| resolve(&advertised.1));
        access_to(client_address).map_err(RoleError::Access)?;
        drop((
            bind(client_address).await?,
            bind(peer_address.ok_or(MEMBER_USAGE)?).await?,
        ));
        info!(address, "joining the cluster");
        let joined = token.join_pyramid(address, dir, advertised).await;
        joined.map_err(RoleError::Join)?;
    }
}

fn resolve(address: &str) -> Option<SocketAddr> {
    address.to_socket_addrs().ok()?.next()
}

async fn serve(
    (mut member, dir): (MemberDir, &Path),
    role: &PyramidArgs,
    (address, access): (SocketAddr, Access),
    chain: Option<(Genesis, String)>,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<(), RoleError> {
    let listener = bind(address).await?.into_std();
    let listener = listener.map_err(|source| RoleError::Listen { address, source })?;
    let keeper = load_keeper_key(dir)?;
    let anchoring = chain.map(|(genesis, node)| AnchorSettings {
        interval: AnchorSettings::INTERVAL,
        keeper,
        owner: role.journal_owner,
        genesis,
        node,
    });
    let prepare = async |database: &Database| {
        let settings = access.prepare(database, dir).await?;
        if let Some(anchoring) = &anchoring {
            // Anchors name its public key.
            database.set_signing_key(anchoring.keeper.clone());
        }
        Ok::<_, RoleError>(settings)
    };
    let task = anchoring.clone().map(|settings| -> LeaderTask {
        Arc::new(move |database| {
            pyralog_anchor::run(database.start_anchoring(), settings.clone()).boxed()
        })
    });
    member.peer_listen = role.peer_listen;
    let ClusterMember {
        number,
        peer_address,
        ..
    } = member.member().clone();
    let member = Member::start(member).await?;
    info!(
        "started member {number} with peer address {peer_address}; once the cluster has a leader, connect with: {}",
        psql(address)
    );
    Box::pin(member.serve(listener, prepare, task, stop)).await
}
