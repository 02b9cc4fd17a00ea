//! Reacts to changes of validators and parameters: logs them, and stops a release that is too old.

use pyralog_chain::{ChainConfig, Rules};
use pyralog_genesis::RULES_VERSION_MAX;
use pyralog_primitives::governance::Release;
use pyralog_primitives::{Address, Height};

use super::halt::Halt;

fn running_release() -> Release {
    let text = concat!(
        env!("CARGO_PKG_VERSION_MAJOR"),
        ".",
        env!("CARGO_PKG_VERSION_MINOR"),
        ".",
        env!("CARGO_PKG_VERSION_PATCH")
    );
    text.parse().expect("cargo gives three numbers")
}

/// Checks that this release may execute the next block. `skipped` is the height of an upgrade that
/// the operator ignores.
pub(super) fn check_upgrade(config: &ChainConfig, skipped: Option<Height>) -> Result<(), Halt> {
    let running = running_release();
    if let Some(upgrade) = config
        .active_upgrade
        .filter(|upgrade| upgrade.rules_version > RULES_VERSION_MAX)
    {
        return Err(Halt::UnknownRules(upgrade));
    }
    match config.missing_upgrade(running) {
        Some(upgrade) if Some(upgrade.height) != skipped => Err(Halt::Upgrade { upgrade, running }),
        _ => Ok(()),
    }
}

/// Logs what the operator must know about new rules. `before` is `None` at the start of the node.
pub(super) fn log_rules(before: Option<&Rules>, rules: &Rules, validator: Option<Address>) {
    let set = &rules.validators.current;
    if before.is_some_and(|before| before.validators.current != *set) {
        tracing::info!(validators = set.count(), power = %set.total_power(), "validator set changed");
    }
    if let Some(validator) = validator {
        let is_member = |rules: &Rules| rules.validators.current.find(&validator).is_some();
        match (before.map(is_member), is_member(rules)) {
            (Some(false), true) => {
                tracing::info!(%validator, "this validator has joined the validator set");
            }
            (None | Some(true), false) => tracing::warn!(
                %validator,
                "this validator is not in the validator set, and signs nothing; see `pyralog validator status`"
            ),
            _ => {}
        }
    }
    let config = &rules.config;
    let version = config.parameters.rules_version;
    if before.is_some_and(|before| before.config.parameters.rules_version != version) {
        tracing::info!(%version, "the execution rules have changed");
    } else if before.is_some_and(|before| {
        (before.config.parameters, &before.config.membership)
            != (config.parameters, &config.membership)
    }) {
        tracing::info!("governance has changed a parameter; see `pyralog gov parameters`");
    }
    let schedule = &config.consensus;
    if before.is_some_and(|before| before.config.consensus.since != schedule.since) {
        tracing::info!(consensus = %schedule.current.kind(), height = %schedule.since, "the consensus has changed");
    }
    if let Some(change) = schedule.scheduled
        && before.is_none_or(|before| before.config.consensus.scheduled.is_none())
    {
        tracing::info!(consensus = %change.consensus.kind(), height = %change.height, "change of the consensus scheduled");
    }
    let running = running_release();
    if let Some(upgrade) = config
        .scheduled_upgrade
        .filter(|upgrade| running < upgrade.release || RULES_VERSION_MAX < upgrade.rules_version)
        && before.is_none_or(|before| before.config.scheduled_upgrade != Some(upgrade))
    {
        let (height, required) = (upgrade.height, upgrade.release);
        tracing::warn!(%height, %required, %running, rules = %upgrade.rules_version, "upgrade scheduled; install the required release before this height");
    }
    if let Some(upgrade) = config.missing_upgrade(running)
        && before.is_none_or(|before| before.config.active_upgrade != Some(upgrade))
    {
        tracing::warn!(height = %upgrade.height, required = %upgrade.release, %running, "this release is older than the network requires");
    }
}
