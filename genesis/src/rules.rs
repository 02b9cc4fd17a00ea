//! Validation rules of a genesis, applied to its readable parts.
//!
//! They are the same for text, bytes and parts. A rule reports the field that it checks;
//! if it relates two fields, the one that its message asks to change.

use std::collections::BTreeMap;

use pyralog_primitives::staking::GentxFields;
use pyralog_primitives::validators::{TOTAL_POWER_MAX, VALIDATOR_COUNT_MAX};
use pyralog_primitives::{Amount, BasisPoints, SignBytes};

use crate::application::BLOCK_GAS_MAX;
use crate::collector::ErrorCollector;
use crate::consensus::ConsensusKind;
use crate::draft::{AccountDraft, GenesisDraft, MembershipDraft, ValidatorDraft};
use crate::errors::FieldPath;
use crate::genesis::{ACCOUNT_COUNT_MAX, BOOTSTRAP_COUNT_MAX, whole_tokens};
use crate::limits::{Limit, PARAMETER_LIMITS};
use crate::membership::{GENESIS_SUPPLY_MAX, MembershipKind};
use crate::names::ChainId;
use crate::parameters::BLOCK_OVERHEAD_BYTES;
use crate::peer::PeerAddress;
use crate::problem::Problem;
use crate::quantity::{Quantity, Unit};
use crate::time::check_time;

/// Reports every violated rule.
pub(crate) fn check(draft: &GenesisDraft, report: &mut ErrorCollector<'_>) {
    if let Some(time) = draft.time {
        report.check_result(&FieldPath::of("time"), check_time(time));
    }
    if let Some(consensus) = &draft.consensus {
        check_consensus(consensus.kind, &consensus.numbers, report);
    }
    check_parameters(&draft.parameters, report);
    check_accounts(&draft.accounts, report);
    check_validators(draft, report);
    let supply = check_supply(draft, report);
    check_operators(draft, report);
    if let Some(membership) = &draft.membership {
        check_membership(draft, membership, supply, report);
    }
    match draft.consensus.as_ref().map(|consensus| consensus.kind) {
        Some(ConsensusKind::Pow) => check_pow(draft, supply, report),
        Some(kind) if kind.has_attestations() && draft.membership.is_none() => {
            let problem = Problem::StakeWithoutMembership { kind };
            report.report(&FieldPath::of("consensus").key("kind"), problem);
        }
        _ => {}
    }
    if let Some(application) = &draft.application {
        check_limits(
            "application",
            &[BLOCK_GAS_MAX],
            &[Some(application.block_gas_max.into())],
            report,
        );
        if draft.membership.is_some()
            || draft
                .consensus
                .as_ref()
                .is_some_and(|consensus| consensus.kind.has_forks())
        {
            report.report(
                &FieldPath::of("application"),
                Problem::UnsupportedApplication,
            );
        }
    }
    check_bootstrap(&draft.bootstrap, report);
}

/// Checks the parameters of a consensus, individually and against each other.
pub(crate) fn check_consensus(
    kind: ConsensusKind,
    numbers: &[Option<u128>],
    report: &mut ErrorCollector<'_>,
) {
    check_limits("consensus", kind.limits(), numbers, report);
    let find = |key| find_number(kind.limits(), numbers, key);
    for key in ["recovery_delay", "fallback_delay"] {
        if let [Some(delay), Some(slot), Some(slots)] =
            [key, "slot_duration", "epoch_slots"].map(find)
            && delay < 8 * slot * slots
        {
            let min = Quantity::new(8 * slot * slots, Unit::Period);
            let problem = Problem::DelayWithinEpochs { min };
            report.report(&FieldPath::of("consensus").key(key), problem);
        }
    }
}

fn check_pow(draft: &GenesisDraft, supply: Option<Amount>, report: &mut ErrorCollector<'_>) {
    if !draft.validators.is_empty() {
        let path = FieldPath::of("validators").index(0);
        report.report(&path, Problem::WorkWithValidators);
    }
    if draft.membership.is_some() {
        report.report(&FieldPath::of("membership"), Problem::WorkWithValidators);
    } else if supply > Some(GENESIS_SUPPLY_MAX) {
        report.report(&FieldPath::of("accounts"), Problem::SupplyAboveMax);
    }
}

fn check_limits(
    section: &'static str,
    limits: &[Limit],
    numbers: &[Option<u128>],
    report: &mut ErrorCollector<'_>,
) {
    for (limit, number) in limits.iter().zip(numbers) {
        if let Some(number) = number {
            report.check_result(&FieldPath::of(section).key(limit.key), limit.check(*number));
        }
    }
}

/// Checks the parameters, individually and against each other.
pub(crate) fn check_parameters(
    numbers: &[Option<u128>; PARAMETER_LIMITS.len()],
    report: &mut ErrorCollector<'_>,
) {
    check_limits("parameters", &PARAMETER_LIMITS, numbers, report);
    // Numbers outside their limits are already reported and are not compared.
    let within =
        |index: usize| numbers[index].filter(|n| PARAMETER_LIMITS[index].check(*n).is_ok());
    let [
        block,
        transaction,
        _,
        initial,
        min,
        _,
        _,
        age,
        unbonding,
        _,
        _,
        _,
        _,
    ] = std::array::from_fn(within);
    let mut compare = |index: usize, broken: bool, problem: Problem| {
        if broken {
            report.report(
                &FieldPath::of("parameters").key(PARAMETER_LIMITS[index].key),
                problem,
            );
        }
    };
    if let (Some(block), Some(transaction)) = (block, transaction) {
        let room = block.saturating_sub(BLOCK_OVERHEAD_BYTES.get().into());
        let max = Quantity::new(room, Unit::Bytes);
        compare(
            1,
            transaction > room,
            Problem::TransactionAboveBlock { max },
        );
    }
    if let (Some(initial), Some(min)) = (initial, min) {
        let shown = Quantity::new(min, Unit::Plain);
        compare(3, initial < min, Problem::BaseFeeBelowMin { min: shown });
    }
    if let (Some(age), Some(unbonding)) = (age, unbonding) {
        let min = Quantity::new(age, Unit::Plain);
        compare(8, unbonding < age, Problem::UnbondingTooShort { min });
    }
}

/// Checks the parameters after governance has changed one. The initial base fee no longer matters.
pub(crate) fn check_changed_parameters(
    numbers: &[Option<u128>; PARAMETER_LIMITS.len()],
    report: &mut ErrorCollector<'_>,
) {
    let is_relevant = |index: &usize| PARAMETER_LIMITS[*index].key != "base_fee_initial";
    let numbers = std::array::from_fn(|index| numbers[index].filter(|_| is_relevant(&index)));
    check_parameters(&numbers, report);
}

/// Returns the value of a parameter, if it is within its limits.
fn find_number(limits: &[Limit], numbers: &[Option<u128>], key: &str) -> Option<u128> {
    let mut all = limits.iter().zip(numbers);
    let (limit, number) = all.find(|(limit, _)| limit.key == key)?;
    number.filter(|number| limit.check(*number).is_ok())
}

/// Returns the longest trusting period that leaves a third of the unbonding time to report an attack.
pub(crate) fn trusting_period_max(kind: MembershipKind, numbers: &[Option<u128>]) -> Option<u128> {
    find_number(kind.limits(), numbers, "unbonding_time").map(|time| time / 3 * 2)
}

/// Checks the parameters of a membership, individually and against each other.
pub(crate) fn check_membership_parameters(
    kind: MembershipKind,
    shared: &[Option<u128>],
    numbers: &[Option<u128>],
    report: &mut ErrorCollector<'_>,
) {
    check_limits("membership", kind.limits(), numbers, report);
    let path = |key: &'static str| FieldPath::of("membership").key(key);
    let find = |key| find_number(kind.limits(), numbers, key);
    if let [Some(voting), Some(timelock), Some(unbonding)] =
        ["voting_period", "timelock", "unbonding_time"].map(find)
        && unbonding <= voting + timelock
    {
        let min = Quantity::new(voting + timelock, Unit::Period);
        report.report(
            &path("unbonding_time"),
            Problem::UnbondingWithinVote { min },
        );
    }
    let find_shared = |key| find_number(&PARAMETER_LIMITS, shared, key);
    if let Some(max) = trusting_period_max(kind, numbers)
        && find_shared("trusting_period") > Some(max)
    {
        let max = Quantity::new(max, Unit::Period);
        report.report(
            &FieldPath::of("parameters").key("trusting_period"),
            Problem::TrustBeyondUnbonding { max },
        );
    }
    // Forgers choose the size of their certificate.
    for (key, min, unit) in [
        ("transaction_bytes_max", 80 * 1024, Unit::Bytes),
        ("block_compute_max", 40_000_000, Unit::Plain),
    ] {
        if kind == MembershipKind::Stake && find_shared(key).is_some_and(|limit| limit < min) {
            report.report(
                &FieldPath::of("parameters").key(key),
                Problem::EvidenceAboveLimit {
                    min: Quantity::new(min, unit),
                },
            );
        }
    }
    for key in ["state_deposit", "state_byte_deposit"] {
        if find("free_transactions_per_block") > Some(0) && find_shared(key) == Some(0) {
            report.report(
                &FieldPath::of("parameters").key(key),
                Problem::StateWithoutQuota,
            );
        }
    }
    if let [Some(min), Some(max)] = ["inflation_min", "inflation_max"].map(find)
        && min > max
    {
        let max = Quantity::new(max, Unit::Percent);
        report.report(&path("inflation_min"), Problem::InflationAboveMax { max });
    }
}

fn check_membership(
    draft: &GenesisDraft,
    membership: &MembershipDraft,
    supply: Option<Amount>,
    report: &mut ErrorCollector<'_>,
) {
    let MembershipDraft {
        kind,
        numbers,
        bounds,
    } = membership;
    check_membership_parameters(*kind, &draft.parameters, numbers, report);
    if *kind == MembershipKind::Stake
        && draft
            .consensus
            .as_ref()
            .is_some_and(|consensus| consensus.kind == ConsensusKind::Raft)
    {
        report.report(
            &FieldPath::of("membership").key("kind"),
            Problem::RaftWithStake,
        );
    }
    if draft
        .consensus
        .as_ref()
        .is_some_and(|consensus| consensus.kind == ConsensusKind::Solo)
    {
        report.report(&FieldPath::of("membership"), Problem::SoloWithMembership);
    }
    if supply > Some(GENESIS_SUPPLY_MAX) {
        report.report(&FieldPath::of("membership"), Problem::SupplyAboveMax);
    }
    if let Some(min) = find_number(kind.limits(), numbers, "self_stake_min") {
        for (index, validator) in draft.validators.iter().enumerate() {
            if validator.stake.is_some_and(|stake| stake.get() < min) {
                let min = Quantity::new(min, Unit::Tokens);
                let path = FieldPath::of("validators").index(index).key("stake");
                report.report(&path, Problem::StakeBelowMin { min });
            }
        }
    }
    let values = [draft.parameters.as_slice(), numbers].concat();
    for (index, bound) in bounds.iter().enumerate() {
        let is_ordered = index == 0 || bounds[index - 1].name < bound.name;
        let check = || {
            let found = kind
                .find_mutable(bound.name.as_str())
                .ok()
                .filter(|_| is_ordered);
            let (position, limit) = found.ok_or(Problem::InvalidBound)?;
            let (min, max) = (bound.min.get(), bound.max.get());
            limit.check(min).and(limit.check(max))?;
            match values[position] {
                Some(value) if !(min..=max).contains(&value) => Err(Problem::BoundExcludesValue {
                    value: Quantity::new(value, limit.unit),
                }),
                _ => Ok(()),
            }
        };
        report.check_result(
            &FieldPath::of("bounds").key(bound.name.to_string()),
            check(),
        );
    }
}

/// Checks the fields of validators that need a membership.
fn check_operators(draft: &GenesisDraft, report: &mut ErrorCollector<'_>) {
    let kind = draft.membership.as_ref().map(|membership| membership.kind);
    let mut seen = BTreeMap::new();
    for (index, validator) in draft
        .validators
        .iter()
        .enumerate()
        .take(VALIDATOR_COUNT_MAX)
    {
        let path = |key: &'static str| FieldPath::of("validators").index(index).key(key);
        if validator.commission > BasisPoints::ZERO && kind != Some(MembershipKind::Stake) {
            report.report(
                &path("commission"),
                Problem::NeedsMembership { needs_stake: true },
            );
        }
        if kind.is_none() {
            if validator.operator.is_some() {
                report.report(
                    &path("operator"),
                    Problem::NeedsMembership { needs_stake: false },
                );
            }
            continue;
        }
        let key_address = validator.public_key.map(|key| key.address());
        if let Some(operator) = validator.operator.or(key_address) {
            let first = *seen.entry(operator).or_insert(index);
            if first != index {
                report.report(&path("operator"), Problem::DuplicateOperator { first });
            }
        }
    }
}

fn check_accounts(accounts: &[AccountDraft], report: &mut ErrorCollector<'_>) {
    let path = |index: usize| FieldPath::of("accounts").index(index);
    check_count("accounts", accounts.len(), ACCOUNT_COUNT_MAX, report);
    let mut seen = BTreeMap::new();
    for (index, account) in accounts.iter().enumerate().take(ACCOUNT_COUNT_MAX) {
        if account.balance == Some(Amount::ZERO) {
            report.report(&path(index).key("balance"), Problem::ZeroBalance);
        }
        let Some(address) = account.address else {
            continue;
        };
        let first = *seen.entry(address).or_insert(index);
        if first != index {
            let problem = Problem::DuplicateAccount { first };
            report.report(&path(index).key("address"), problem);
        }
    }
}

fn check_validators(draft: &GenesisDraft, report: &mut ErrorCollector<'_>) {
    let validators = draft.validators.as_slice();
    check_count("validators", validators.len(), VALIDATOR_COUNT_MAX, report);
    let kind = draft.consensus.as_ref().map(|consensus| consensus.kind);
    if validators.is_empty() && kind != Some(ConsensusKind::Pow) {
        report.report(&FieldPath::of("validators"), Problem::NoValidator);
    }
    if validators.len() > 1 && kind == Some(ConsensusKind::Solo) {
        report.report(&FieldPath::of("validators").index(1), Problem::SoloWithMany);
    }
    // Signature verification is slow: verify at most the size of a validator set.
    let validators = &validators[..validators.len().min(VALIDATOR_COUNT_MAX)];
    check_distinct(validators, report);
    check_power(validators, report);
    for (index, validator) in validators.iter().enumerate() {
        let path = FieldPath::of("validators").index(index);
        check_key(validator, draft.chain_id.as_ref(), &path, report);
    }
}

fn check_distinct(validators: &[ValidatorDraft], report: &mut ErrorCollector<'_>) {
    let path = |index: usize| FieldPath::of("validators").index(index);
    let (mut names, mut keys) = (BTreeMap::new(), BTreeMap::new());
    for (index, validator) in validators.iter().enumerate() {
        if let Some(name) = &validator.name {
            let first = *names.entry(name).or_insert(index);
            if first != index {
                report.report(&path(index).key("name"), Problem::DuplicateName { first });
            }
        }
        if let Some(key) = &validator.public_key {
            // Compared by address, because validator sets, votes and stakes use the
            // address.
            let first = *keys.entry(key.address()).or_insert(index);
            if first != index {
                report.report(
                    &path(index).key("public_key"),
                    Problem::DuplicateKey { first },
                );
            }
        }
    }
}

fn check_power(validators: &[ValidatorDraft], report: &mut ErrorCollector<'_>) {
    let max = u128::from(TOTAL_POWER_MAX.get());
    let mut total: u128 = 0;
    for (index, validator) in validators.iter().enumerate() {
        let power = validator.stake.map_or(0, whole_tokens);
        let path = || FieldPath::of("validators").index(index).key("stake");
        if validator.stake.is_some() && power == 0 {
            report.report(&path(), Problem::StakeTooSmall);
        }
        let before = total;
        total = total.saturating_add(power);
        if before <= max && total > max {
            let max = Quantity::new(max, Unit::Plain);
            report.report(&path(), Problem::PowerTooLarge { max });
        }
    }
}

/// Checks a public key and its proof of possession. A weak key is rejected before its
/// signature is verified, because anyone can sign for it.
fn check_key(
    validator: &ValidatorDraft,
    chain_id: Option<&ChainId>,
    path: &FieldPath,
    report: &mut ErrorCollector<'_>,
) {
    let Some(key) = &validator.public_key else {
        return;
    };
    if let Err(weak) = key.check_strength() {
        report.report(&path.clone().key("public_key"), Problem::WeakKey(weak));
        return;
    }
    let (Some(possession), Some(chain_id)) = (&validator.possession, chain_id) else {
        return;
    };
    let (Some(name), Some(stake)) = (&validator.name, validator.stake) else {
        return;
    };
    let ValidatorDraft {
        operator,
        commission,
        ..
    } = *validator;
    let gentx = GentxFields {
        chain_id: chain_id.as_str(),
        key: *key,
        name: name.as_str(),
        stake,
        operator,
        commission,
    };
    let has_signed = |message| key.verify(&message, possession).is_ok();
    if has_signed(SignBytes::proof_of_possession(chain_id.as_str(), key)) {
        // Whoever assembles the document must not be able to redirect the stake.
        if operator.is_some() || commission > BasisPoints::ZERO {
            report.report(&path.clone().key("possession"), Problem::UnsignedOperator);
        }
    } else if !has_signed(gentx.sign_bytes()) {
        let chain_id = chain_id.clone();
        let problem = Problem::PossessionRefused { chain_id };
        report.report(&path.clone().key("possession"), problem);
    }
}

/// Returns the total of balances and stakes, or reports the first with which it overflows.
fn check_supply(draft: &GenesisDraft, report: &mut ErrorCollector<'_>) -> Option<Amount> {
    let balances = draft.accounts.iter().enumerate();
    let balances = balances.map(|(index, account)| ("accounts", index, "balance", account.balance));
    let stakes = draft.validators.iter().enumerate();
    let stakes = stakes.map(|(index, validator)| ("validators", index, "stake", validator.stake));
    let mut total = Amount::ZERO;
    for (list, index, key, amount) in balances.chain(stakes) {
        let Some(sum) = total.checked_add(amount.unwrap_or_default()) else {
            let path = FieldPath::of(list).index(index).key(key);
            report.report(&path, Problem::SupplyTooLarge);
            return None;
        };
        total = sum;
    }
    Some(total)
}

fn check_bootstrap(peers: &[Option<PeerAddress>], report: &mut ErrorCollector<'_>) {
    let path = || FieldPath::of("network").key("bootstrap");
    if peers.len() > BOOTSTRAP_COUNT_MAX {
        let max = BOOTSTRAP_COUNT_MAX;
        report.report(&path().index(max), Problem::TooMany { max });
    }
    let mut seen = BTreeMap::new();
    for (index, peer) in peers.iter().enumerate() {
        let Some(peer) = peer else { continue };
        let first = *seen.entry(peer).or_insert(index);
        if first != index {
            report.report(&path().index(index), Problem::DuplicatePeer { first });
        }
    }
}

/// Reports the first excess entry of a list.
fn check_count(list: &'static str, found: usize, max: usize, report: &mut ErrorCollector<'_>) {
    if found > max {
        report.report(&FieldPath::of(list).index(max), Problem::TooMany { max });
    }
}
