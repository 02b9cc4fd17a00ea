//! A validator that was recovered from the last member of its cluster runs as a full node, until it cannot double-sign.
//!
//! A block that is younger than the fence was proposed after it. So the old members have signed at no later height, and
//! in no later epoch.

use std::path::Path;
use std::time::Duration;

use pyralog_core::chain::has_recovered_guard;
use pyralog_core::chain::{Feed, Halt, restore_guards, restore_logs};
use pyralog_members::Recovery;
use pyralog_primitives::Address;
use pyralog_store::Store;
use pyralog_telemetry::health::{Check, CheckState};
use tracing::{info, warn};

use crate::error::NodeError;
use crate::home::Home;
use crate::roles::RoleError;

/// Interval at which the node looks at the fence and the chain. Too low: CPU time. Too high: it signs later.
const INTERVAL: Duration = Duration::from_millis(250);

/// Reports whether the validator must wait. Otherwise completes its recovery, if it had one.
pub(crate) fn is_pending(home: &Home) -> Result<bool, NodeError> {
    let (is_pending, recovered) = (
        Recovery::find(&home.data)
            .map_err(RoleError::Dir)?
            .is_some(),
        home.recovered(),
    );
    if !is_pending && recovered.exists() {
        restore_logs(&recovered, &home.consensus())
            .map_err(NodeError::io("move the logs from", &recovered))?;
    }
    Ok(is_pending)
}

/// Returns a warning while the validator waits.
pub(crate) fn check(data: &Path) -> Option<Check> {
    Some(Check {
        name: "recovery",
        state: CheckState::Warn(describe(&Recovery::find(data).ok()??)),
    })
}

fn describe(recovery: &Recovery) -> String {
    let condition = match recovery.last_signed_height {
        _ if recovery.fenced_at.is_none() => format!("the old members can never run again; then confirm that: pyralog cluster fence {}", Recovery::list(&recovery.unfenced)),
        Some(height) => format!("the chain has reached height {height}"),
        None => "a block is final that is younger than the fence; if the chain needs this validator for that, see pyralog cluster fence --help".to_owned(),
    };
    format!("the recovered node neither signs nor grows until {condition}")
}

/// Waits until the recovery may end, and restores the guard of the validator, given with its path. The node must then restart.
///
/// Never returns if there is no recovery, or if the node lacks the key of a recovered guard.
pub(crate) async fn wait_until_cleared(
    home: &Home,
    validator: Option<(Address, &Path)>,
    store: &Store,
    feed: &Feed,
) -> Result<(), NodeError> {
    if validator.is_none()
        && (has_recovered_guard(&home.recovered()) || !home.data.join(Recovery::FILE).exists())
    {
        return std::future::pending().await;
    }
    let mut logged = String::new();
    while let Some(recovery) = Recovery::find(&home.data).map_err(RoleError::Dir)? {
        let head = feed.head();
        // The clocks of the proposer and of this machine may both be wrong.
        let margin = 2 * head.rules.config.parameters.time_drift_max.get();
        let has_passed = |fenced_at: pyralog_primitives::TimestampMs| {
            head.time.get() > fenced_at.get().saturating_add(margin)
                || recovery
                    .last_signed_height
                    .is_some_and(|height| head.height >= height)
        };
        if recovery.fenced_at.is_some_and(has_passed) {
            let certificate = store
                .certificate(head.height)
                .map_err(|error| Halt::Read(error.to_string()))?;
            if let Some((address, guard)) = validator {
                restore_guards(
                    &home.recovered(),
                    guard,
                    head.rules.genesis,
                    address,
                    certificate
                        .as_ref()
                        .map(|certificate| (certificate, head.time)),
                )?;
            }
            let file = home.data.join(Recovery::FILE);
            std::fs::remove_file(&file).map_err(NodeError::io("delete", &file))?;
            info!(height = %head.height, "restarting after the recovery: the old members have signed nothing above this height");
            return Ok(());
        }
        if logged != describe(&recovery) {
            logged = describe(&recovery);
            warn!("{logged}");
        }
        tokio::time::sleep(INTERVAL).await;
    }
    Err(NodeError::Usage(format!(
        "{} was deleted, so the validator could double-sign; restore it",
        Recovery::FILE
    )))
}
