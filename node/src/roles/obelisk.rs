//! `pyralog-node obelisk`: worker of the ID service of a cluster.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use pyralog_obelisk::{BatchSize, Obelisk, SystemClock, WorkerId};
use pyralog_server::{JoinRole, MemberDir, create_empty_dir};
use tracing::info;

use super::args::ObeliskArgs;
use super::{RoleError, bind, read_token, run_role, stop_signal};
use crate::args::Args;
use crate::error::NodeError;

/// Default address for clients.
const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7070);

/// Runs the member until a signal stops it.
pub(crate) fn run_obelisk(args: &Args, role: &ObeliskArgs) -> Result<(), NodeError> {
    if args.dev || args.genesis.is_some() {
        return Err(RoleError::Usage(
            "--dev and --genesis do not apply to an Obelisk member; remove them",
        )
        .into());
    }
    let role = role.clone().with_config()?;
    let dir = role.data_dir.as_deref();
    let dir = dir.ok_or(RoleError::Usage(
        "no directory; set data_dir in the section [obelisk]",
    ))?;
    run_role(args, async {
        let address = role.listen.unwrap_or(LISTEN);
        // Bind first: joining consumes a worker id.
        let listener = bind(address).await?;
        let worker = match Obelisk::find_worker(dir).map_err(RoleError::Obelisk)? {
            Some(worker) => worker,
            None => join(dir, &role, address).await?,
        };
        let stop = stop_signal()?;
        let obelisk =
            Obelisk::open(dir, worker, Box::new(SystemClock)).map_err(RoleError::Obelisk)?;
        if role.accept_clock {
            obelisk.accept_clock();
        }
        // Fails if the clock is wrong. Otherwise, it makes an accepted clock durable.
        obelisk
            .issue_scarab_ids(BatchSize::ONE)
            .await
            .map_err(RoleError::Issue)?;
        info!(
            "started member {}; get ids with: pyralog cluster ids {address}",
            worker.get()
        );
        tokio::select! {
            never = pyralog_obelisk::serve(listener, Arc::new(obelisk)) => never,
            () = stop => Ok(()),
        }
    })
}

async fn join(dir: &Path, role: &ObeliskArgs, listen: SocketAddr) -> Result<WorkerId, NodeError> {
    if matches!(MemberDir::find(dir), Ok(Some(_))) {
        let (dir, role) = (dir.to_owned(), JoinRole::Pyramid);
        return Err(RoleError::OtherRole { dir, role }.into());
    }
    let (Some(address), Some(token)) = (&role.join, &role.token_file) else {
        let (dir, role) = (dir.to_owned(), JoinRole::Obelisk);
        return Err(RoleError::NotJoined { dir, role }.into());
    };
    if role.member.is_none() && (listen.ip().is_unspecified() || listen.port() == 0) {
        return Err(RoleError::Usage(
            "cannot advertise a wildcard listen address or port 0; add --member HOST:PORT",
        )
        .into());
    }
    let token = read_token(token)?;
    // A directory that cannot be used would cost a worker id at each attempt.
    create_empty_dir(dir).map_err(RoleError::Dir)?;
    info!(address, "joining the cluster");
    let own = role.member.clone().unwrap_or_else(|| listen.to_string());
    Ok(token
        .join_obelisk(address, own)
        .await
        .map_err(RoleError::Join)?)
}
