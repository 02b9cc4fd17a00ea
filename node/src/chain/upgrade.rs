//! Stops a node whose release is older than governance requires.

use pyralog_chain::ChainConfig;
use pyralog_primitives::Height;

use super::halt::Halt;

/// Checks that this release may execute the next block. `skipped` is the height of an upgrade that
/// the operator ignores.
pub(super) fn check_upgrade(config: &ChainConfig, skipped: Option<Height>) -> Result<(), Halt> {
    let running = concat!(
        env!("CARGO_PKG_VERSION_MAJOR"),
        ".",
        env!("CARGO_PKG_VERSION_MINOR"),
        ".",
        env!("CARGO_PKG_VERSION_PATCH")
    );
    let running = running.parse().expect("cargo gives three numbers");
    match config.missing_upgrade(running) {
        Some(upgrade) if Some(upgrade.height) != skipped => Err(Halt::Upgrade { upgrade, running }),
        _ => Ok(()),
    }
}
