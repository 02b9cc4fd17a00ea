//! Request to a single node that it become the first member of a cluster.
//!
//! Such a node has no port for members yet, so the request and its refusal are files in its data directory. Whoever
//! can write them has all data and keys of the node anyway.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use pyralog_io::file::{Access, write_atomically};
use tokio::time::{Instant, sleep};

use crate::client::{ChangeClusterError, RETRY_INTERVAL};
use crate::dir::MemberDir;

/// Request: the peer address that the operator has chosen, or nothing.
const REQUEST: &str = "grow";
/// Reason why the node stays alone.
const REFUSAL: &str = "grow.refused";
/// Time that a request waits for the node. Too low: a busy node misses it. Too high: the user learns late that none runs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for the node to restart as a member. Too low: a large state does not load. Too high: a failure is reported late.
const RESTART_TIMEOUT: Duration = Duration::from_mins(5);

/// Asks the node with this data directory to found a cluster, and waits until it leads it.
pub async fn request_growth(
    path: &Path,
    address: Option<&str>,
) -> Result<MemberDir, ChangeClusterError> {
    let rejected = |cause: String| {
        ChangeClusterError::Rejected(format!(
            "the node in {} cannot become a cluster: {cause}",
            path.display()
        ))
    };
    // Belongs to an earlier request.
    let _ = fs::remove_file(path.join(REFUSAL));
    write_atomically(
        &path.join(REQUEST),
        address.unwrap_or_default().as_bytes(),
        Access::Owner,
    )
    .map_err(|error| rejected(error.to_string()))?;
    let start = Instant::now();
    let dir = loop {
        sleep(RETRY_INTERVAL).await;
        if let Some(dir) = MemberDir::find(path)? {
            break dir;
        }
        if let Ok(cause) = fs::read_to_string(path.join(REFUSAL)) {
            let _ = fs::remove_file(path.join(REFUSAL));
            return Err(rejected(cause));
        }
        if start.elapsed() > REQUEST_TIMEOUT {
            let _ = fs::remove_file(path.join(REQUEST));
            return Err(rejected("it does not respond; start it first".to_owned()));
        }
    };
    while dir.is_unused() {
        if start.elapsed() > RESTART_TIMEOUT {
            return Err(rejected(
                "it has not restarted as a member; read its log".to_owned(),
            ));
        }
        sleep(RETRY_INTERVAL).await;
    }
    Ok(dir)
}

/// Removes the request from a data directory, if it has one. Returns its address, which is empty for the default.
pub fn take_growth_request(path: &Path) -> Option<String> {
    let address = fs::read_to_string(path.join(REQUEST)).ok()?;
    fs::remove_file(path.join(REQUEST)).ok().map(|()| address)
}

/// Tells the sender of a request why the node stays alone.
pub fn refuse_growth(path: &Path, cause: &str) -> io::Result<()> {
    write_atomically(&path.join(REFUSAL), cause.as_bytes(), Access::Owner)
}
