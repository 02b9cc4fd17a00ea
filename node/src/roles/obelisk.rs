//! Role `obelisk`: a worker of the ID service of a cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use pyralog_members::{ChangeClusterError, JoinError, JoinRole};
use pyralog_obelisk::{BatchSize, Obelisk, SystemClock, WorkerId};
use tracing::info;

use super::{RoleError, read_invitation};
use crate::error::NodeError;
use crate::home::OBELISK;
use crate::listener::{Purpose, bind};
use crate::node::{NodeSetup, Tasks};

/// Starts the service, and returns its address. The first start joins the cluster; later ones do not contact it.
pub(crate) async fn start(
    setup: &NodeSetup<'_>,
    tasks: &mut Tasks,
) -> Result<SocketAddr, NodeError> {
    let dir = setup.home.data.join(OBELISK);
    // Bind first: joining consumes a worker id.
    let (listener, address) = bind(setup.settings.obelisk.listen, Purpose::OBELISK, false)?;
    let worker = match Obelisk::find_worker(&dir).map_err(RoleError::Obelisk)? {
        Some(worker) => worker,
        None => join(setup).await?,
    };
    let obelisk = Obelisk::open(&dir, worker, Box::new(SystemClock)).map_err(RoleError::Obelisk)?;
    // Fails if the clock is wrong.
    obelisk
        .issue_scarab_ids(BatchSize::ONE)
        .await
        .map_err(RoleError::Issue)?;
    info!(
        "started member {}; get ids with: pyralog cluster ids {address}",
        worker.get()
    );
    tasks.spawn_until_stopped(async { pyralog_obelisk::serve(listener, Arc::new(obelisk)).await });
    Ok(address)
}

async fn join(setup: &NodeSetup<'_>) -> Result<WorkerId, NodeError> {
    let Some((address, token)) = read_invitation(setup.args)? else {
        let (dir, role) = (setup.home.data.clone(), JoinRole::Obelisk);
        return Err(RoleError::NotJoined { dir, role }.into());
    };
    let settings = &setup.settings.obelisk;
    let own = match &settings.external_address {
        Some(own) => own.clone(),
        None if settings.listen.ip().is_unspecified() || settings.listen.port() == 0 => {
            let message = "cannot advertise a wildcard listen address or port 0; set obelisk.external_address";
            return Err(NodeError::Usage(message.to_owned()));
        }
        None => settings.listen.to_string(),
    };
    info!(address, "joining the cluster");
    let number = token
        .join_obelisk(address, own)
        .await
        .map_err(RoleError::Join)?;
    let invalid = || {
        ChangeClusterError::Rejected(format!(
            "{number} is not a worker id; run the same version everywhere"
        ))
    };
    Ok(WorkerId::new(number).ok_or_else(|| RoleError::Join(JoinError::Change(invalid())))?)
}
