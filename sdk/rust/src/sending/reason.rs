//! Explains why a transaction failed or was rejected, and what to do.

use pyralog_chain::ActionError;

use pyralog_api::PendingStatus;
use pyralog_io::text::sanitize;
use pyralog_primitives::Height;

/// Describes the failure of an action, with a remedy.
pub fn failure_sentence(reason: &str) -> String {
    let mut all = ActionError::ALL.into_iter();
    let Some(error) = all.find(|error| error.reason() == reason) else {
        let reason = sanitize(reason);
        return format!("{reason}: a reason that this version of the program does not know");
    };
    format!("{error}{}", hint(reason))
}

/// Returns the remedy in parentheses, to append to a message.
pub fn hint(reason: &str) -> String {
    remedy(reason).map_or_else(String::new, |remedy| format!(" ({remedy})"))
}

/// Returns what the sender can do, if the message does not already say it. The reasons
/// are the codes of the chain and of the mempool.
#[expect(clippy::too_many_lines, reason = "a table of all reasons")]
fn remedy(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "compute_exceeded" => "the network counts more compute than this program: update it",
        "balance_too_low" | "cannot_pay" => {
            "send less, or fund the account (`pyralog query account` shows its balance)"
        }
        "foreign_namespace" => "choose another namespace, or sign with the key of its owner",
        "unknown_key" => "`pyralog query entries NAMESPACE` lists the existing keys",
        "unknown_journal" => "`pyralog tx open-journal NAME`",
        "foreign_journal" => "`pyralog query journal NAME` shows the owner",
        "journal_exists" => "append to it, or choose another name",
        "journal_full" => "create another journal",
        "entry_count_mismatch" => "`pyralog query journal NAME` shows the number of entries",
        "wrong_journal_type" => "`pyralog query journal NAME` shows who may write",
        "already_notarized" => "`pyralog query notarization DIGEST` shows when and by whom",
        "balance_below_deposit"
        | "below_delegation_min"
        | "commission_too_low"
        | "commission_raised_too_fast"
        | "self_stake_too_low"
        | "expired_evidence"
        | "unknown_parameter"
        | "immutable_parameter"
        | "parameter_out_of_bounds"
        | "parameter_inconsistent"
        | "no_upgrade" => "`pyralog gov parameters` shows the rules",
        "unknown_validator" | "last_member" | "too_many_members" => {
            "`pyralog query validators` lists the set"
        }
        "not_operator"
        | "validator_tombstoned"
        | "not_jailed"
        | "still_jailed"
        | "validator_exists"
        | "validator_diluted"
        | "duplicate_evidence"
        | "accused_not_validator"
        | "not_member"
        | "operator_exists" => "`pyralog validator status VALIDATOR` shows its status and operator",
        "too_many_delegations"
        | "too_many_unbondings"
        | "no_delegation"
        | "amount_exceeds_delegation"
        | "redelegation_pending"
        | "no_stake" => "`pyralog validator stake show ACCOUNT` lists its stake",
        "unsupported_action" => {
            "staking needs the kind `stake`; a consortium admits members by `pyralog gov propose`; `tx abci` needs nodes with `consensus.app`"
        }
        "remainder_too_small" => "pass --all",
        "redelegation_to_source" => "choose another destination",
        "invalid_registration" => {
            "write it again with `pyralog validator sign-registration` and the genesis document of this network"
        }
        "too_many_candidates" => "each election makes room",
        "invalid_evidence_signature" | "evidence_without_conflict" => {
            "`pyralog validator evidence verify` checks it"
        }
        "too_many_proposals" | "unknown_proposal" | "voting_closed" => {
            "`pyralog gov list` lists the open proposals"
        }
        "treasury_too_low" => "propose a smaller amount",
        "upgrade_height_passed" => "`pyralog node status` shows the current height",
        "invalid_power" => "pass another --power",
        "too_large" => "store the data elsewhere and notarize its hash",
        "fee_too_low" => "pass a higher --fee-max, or omit it; repeat a shielded command",
        "tip_above_fee" => "raise --fee-max, which includes the tip",
        "expired" => "pass a longer --valid-for; repeat a shielded command",
        "valid_too_long" => "pass a shorter --valid-for",
        "nonce_too_low" | "nonce_ahead" | "nonce_too_high" => {
            "omit --nonce to use the next free one"
        }
        "replacement_underpriced" => "pass at least that much with --tip and --fee-max",
        "pool_full" => "pass a higher --tip, or try again later",
        "sender_limit" => "wait until some of its transactions are final",
        "wrong_network" => "the node switched to another network: try again",
        "unknown_statement" | "invalid_public_inputs" | "statement_exists" => {
            "`pyralog query statements` lists the statements"
        }
        "invalid_proof" => "compare the network and the key with `pyralog query statements`",
        "too_many_statements" => "use an existing statement",
        "invalid_verifying_key" | "development_key" => {
            "use the key of a ceremony: `pyralog zk ceremony --help`"
        }
        "wrong_statement_kind" => "`pyralog query statements` shows the kinds",
        "unsupported_consensus" => "propose another kind",
        "consensus_change_scheduled" => "`pyralog gov propose cancel-consensus` withdraws it",
        "consensus_change_too_soon" | "upgrade_too_soon" => "propose a later height",
        "consensus_change_too_late" => "propose an earlier height",
        "invalid_rules_version" | "no_consensus_change" => {
            "`pyralog gov parameters` shows what is in force"
        }
        "too_few_attackers" => "there is nothing to report",
        "zero_address" => "no tokens were sent",
        "unknown_database" => "check the name, or run CREATE DATABASE … WITH (shared)",
        "sql_conflict" => "another member has committed first",
        "sql_permission_denied" => "ask the owners for CREATE USER or GRANT",
        "invalid_sql_command"
        | "not_null_violation"
        | "check_violation"
        | "unique_violation"
        | "foreign_key_violation"
        | "sql_limit_exceeded" => "run the statements again to see the SQL error",
        "invalid_period" => "pass another time, such as 1d",
        "limits_too_low" => "`pyralog gov parameters` shows the limits",
        "unknown_rollup" | "unknown_auction" => "check the name and the network",
        "rollup_exists" | "auction_exists" | "foreign_log" | "database_exists" => {
            "choose another name"
        }
        "no_rollup_account" => "its owner must run `pyralog zk rollup register`",
        "already_verified" | "rollup_account_exists" | "bid_exists" => {
            "there is no need to send it again"
        }
        "invalid_rollup_key" => "`pyralog zk rollup register` derives a valid key",
        "rollup_full" | "not_sequencer" => "`pyralog zk rollup show NAME` shows its state",
        "wrong_batch_index"
        | "request_mismatch"
        | "request_overdue"
        | "invalid_batch"
        | "invalid_rollup_signature" => "build the batch again from the current state",
        "invalid_collateral" => "pass another --collateral",
        "wrong_auction_phase" | "no_bid" => "`pyralog zk auction show NAME` shows its state",
        "bid_not_highest" | "bound_above_price" => "run `pyralog zk auction reveal` again",
        "empty_journal" => "`pyralog zk storage commit` commits to a file",
        "no_challenge" | "invalid_opening" => "`pyralog zk storage show` shows the challenge",
        "log_head_mismatch" => "`pyralog query verified-log NAME` shows the head",
        "header_not_canonical" => {
            "the evidence is meant for the other chain; report it to the other node"
        }
        "application_error" => "the log of the node has the message of the application",
        "note_spent" | "wrong_statement" | "unknown_root" => "run the command again",
        _ => return None,
    })
}

/// Explains why a pending transaction is not in a block yet.
pub const fn pending_reason(standing: PendingStatus) -> &'static str {
    match standing {
        PendingStatus::Gapped => "an earlier nonce of the sender is missing",
        PendingStatus::Underpriced => {
            "its fee limit, or an earlier one, is below the current base fee"
        }
        PendingStatus::Ready => "ready for the next block",
    }
}

/// Explains why the node does not know a transaction.
pub fn unknown_reason(oldest: Height) -> String {
    let heard = "the node has never received it";
    if oldest <= Height::FIRST {
        heard.to_owned()
    } else {
        format!("{heard}, or it is in a pruned block below height {oldest}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_has_a_message_and_a_remedy() {
        for error in ActionError::ALL {
            let sentence = failure_sentence(error.reason());
            assert!(sentence.starts_with(&format!("{error} (")), "{sentence}");
        }
        let unknown = failure_sentence("code_999");
        assert!(unknown.starts_with("code_999: "), "{unknown}");
    }
}
