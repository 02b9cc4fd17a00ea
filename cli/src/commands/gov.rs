//! `pyralog gov …`: submits proposals, votes, and shows the results.

use std::fmt::Write;
use std::path::Path;

use pyralog_chain::membership::{Economy, OpenProposals, ProposalState, ProposalStatus};
use pyralog_chain::{ActionError, ConsensusChange};
use pyralog_genesis::{Consensus, ConsensusKind, MembershipKind, RULES_VERSION_MAX, format_time};
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::List;
use pyralog_primitives::governance::{
    ConsensusParameter, GovernanceAction, ProposalContent, Release, Upgrade,
};
use pyralog_primitives::staking::Registration;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{Relation, StatementId};
use pyralog_primitives::{Amount, Height, ParameterValue, ProposalId, RulesVersion};
use pyralog_terminal::{Console, Row, format_rows};
use pyralog_zk::groth16::KeyHash;
use serde_json::json;

use super::json_file;
use super::membership_state::MembershipState;
use super::transactions::send;
use crate::account_ref::AccountRef;
use crate::args::{GovCommand, ProposeCommand, RelationKind};
use crate::context::Context;
use crate::error::CliError;

pub(super) fn run(verb: &GovCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        GovCommand::Propose(verb) => propose(verb, context),
        GovCommand::Vote {
            proposal,
            option,
            sending,
        } => {
            let (proposal, option) = (*proposal, *option);
            send(
                Action::Governance(GovernanceAction::Vote { proposal, option }),
                None,
                sending,
                context,
            )
        }
        GovCommand::Show { proposal } => show(*proposal, context),
        GovCommand::List => list(context),
        GovCommand::Parameters => show_parameters(context),
    }
}

#[expect(clippy::too_many_lines, reason = "one arm for each kind of proposal")]
fn propose(verb: &ProposeCommand, context: &Context<'_>) -> Result<(), CliError> {
    let address = |account: &AccountRef| account.address(|| context.keyring());
    let read =
        |path: &Path| json_file::read(path, "pyralog validator sign-registration", context.console);
    let mut recipient = None;
    let (change, options) = match verb {
        ProposeCommand::Text(proposal) => (ProposalContent::Text, proposal),
        ProposeCommand::CancelUpgrade(proposal) => (ProposalContent::CancelUpgrade, proposal),
        ProposeCommand::CancelConsensus(proposal) => {
            (ProposalContent::CancelConsensusChange, proposal)
        }
        ProposeCommand::Set {
            name,
            value,
            proposal,
        } => {
            let (value, name) = (check_parameter(name, value, context)?, name.clone());
            (ProposalContent::SetParameter { name, value }, proposal)
        }
        ProposeCommand::Spend {
            to,
            amount,
            proposal,
        } => {
            check_treasury(*amount, context)?;
            recipient = Some(to);
            (
                ProposalContent::TreasurySpend {
                    to: address(to)?,
                    amount: *amount,
                },
                proposal,
            )
        }
        ProposeCommand::Upgrade {
            release,
            height,
            rules,
            proposal,
        } => (upgrade(*release, *height, *rules, context)?, proposal),
        ProposeCommand::Consensus {
            kind,
            height,
            set,
            proposal,
        } => (consensus_change(*kind, *height, set)?, proposal),
        ProposeCommand::AddMember {
            registration,
            power,
            proposal,
        } => {
            let (registration, power) = (read(registration)?, *power);
            (
                ProposalContent::AddMember {
                    registration,
                    power,
                },
                proposal,
            )
        }
        ProposeCommand::RemoveMember {
            validator,
            proposal,
        } => {
            let validator = address(validator)?;
            (ProposalContent::RemoveMember { validator }, proposal)
        }
        ProposeCommand::ReplaceMember {
            validator,
            registration,
            proposal,
        } => {
            let (validator, registration) = (address(validator)?, read(registration)?);
            (
                ProposalContent::ReplaceMember {
                    validator,
                    registration,
                },
                proposal,
            )
        }
        ProposeCommand::Statement {
            id,
            kind,
            key,
            proposal,
        } => {
            let statement = StatementId::new(*id);
            let relation = read_relation(*kind, key.as_deref(), context.console)?;
            (
                ProposalContent::RegisterStatement {
                    statement,
                    relation,
                },
                proposal,
            )
        }
    };
    let action = GovernanceAction::SubmitProposal {
        title: options.title.clone(),
        content: Box::new(change),
    };
    send(
        Action::Governance(action),
        recipient,
        &options.sending,
        context,
    )
}

fn read_relation(
    kind: RelationKind,
    key: Option<&Path>,
    console: &Console,
) -> Result<Relation, CliError> {
    let key = key
        .map(|path| json_file::read_verifying_key(path, console))
        .transpose()?;
    match (kind, key) {
        (RelationKind::ShieldedTransfer, Some(key)) => Ok(Relation::ShieldedTransfer { key }),
        (RelationKind::Groth16, Some(key)) => Ok(Relation::Groth16 { key }),
        (RelationKind::MerkleInclusion, None) => Ok(Relation::MerkleInclusion),
        (RelationKind::AppendBatch, None) => Ok(Relation::AppendBatch),
        (RelationKind::HeaderLinkage, None) => Ok(Relation::HeaderLinkage),
        (RelationKind::SnarkRollup, Some(key)) => Ok(Relation::SnarkRollup { key }),
        (RelationKind::StarkRollup, None) => Ok(Relation::StarkRollup),
        (_, None) => Err(CliError::KeyArgument(
            "a circuit needs its verifying key; pass --key FILE",
        )),
        (_, Some(_)) => Err(CliError::KeyArgument("a STARK has no key; omit --key")),
    }
}

/// Parses and checks the value of a parameter. The chain checks it too, but its failure code does not name the bounds.
fn check_parameter(
    name: &Name,
    text: &str,
    context: &Context<'_>,
) -> Result<ParameterValue, CliError> {
    let MembershipState {
        config, membership, ..
    } = MembershipState::open(context)?;
    let checked = membership
        .kind()
        .parse_value(name.as_str(), text)
        .and_then(|value| {
            membership.with_parameter(&config.parameters, name.as_str(), value)?;
            Ok(value)
        });
    checked.map_err(|problem| CliError::Parameter {
        name: name.clone(),
        problem: Box::new(problem),
    })
}

fn upgrade(
    release: Release,
    height: Height,
    rules: Option<RulesVersion>,
    context: &Context<'_>,
) -> Result<ProposalContent, CliError> {
    // No node could continue, and nothing waives the rules.
    let is_known_release = env!("CARGO_PKG_VERSION")
        .parse()
        .is_ok_and(|own: Release| release <= own);
    let rules_version = match rules {
        Some(version) if version > RULES_VERSION_MAX && is_known_release => {
            return Err(CliError::RulesBeyondRelease { release, version });
        }
        Some(version) => version,
        None => {
            MembershipState::open(context)?
                .config
                .parameters
                .rules_version
        }
    };
    Ok(ProposalContent::Upgrade(Upgrade {
        release,
        height,
        rules_version,
    }))
}

/// Parses and checks the parameters of a consensus.
fn consensus_change(
    kind: ConsensusKind,
    height: Height,
    set: &[(Name, String)],
) -> Result<ProposalContent, CliError> {
    let error = |name: &Name, problem| CliError::ConsensusParameter {
        kind,
        name: name.clone(),
        problem: Box::new(problem),
    };
    let mut parameters: List<ConsensusParameter, _> = List::default();
    for (name, text) in set {
        let value = kind
            .parse_parameter(name.as_str(), text)
            .map_err(|problem| error(name, problem))?;
        parameters.retain(|earlier| earlier.name != *name);
        let added = parameters.push(ConsensusParameter {
            name: name.clone(),
            value,
        });
        added.expect("the list has room for each parameter of a kind");
    }
    if let (Err(problem), Some((name, _))) =
        (Consensus::with_parameters(kind, &parameters), set.last())
    {
        return Err(error(name, problem));
    }
    let kind = kind
        .as_str()
        .parse()
        .expect("the name of a kind is a valid name");
    Ok(ProposalContent::ChangeConsensus {
        height,
        kind,
        parameters,
    })
}

fn consensus_rows(name: &'static str, change: &ConsensusChange) -> Vec<Row> {
    let kind = change.consensus.kind();
    let parameters = change
        .consensus
        .parameters()
        .map(|(key, value)| ("", format!("  {key}={value}")));
    [(name, format!("{kind} from height {}", change.height))]
        .into_iter()
        .chain(parameters)
        .collect()
}

fn check_treasury(amount: Amount, context: &Context<'_>) -> Result<(), CliError> {
    let Economy { treasury, .. } =
        MembershipState::open(context)?.require(StateKey::Economy, "the treasury")?;
    if amount > treasury {
        return Err(CliError::TreasuryTooLow { amount, treasury });
    }
    Ok(())
}

fn read_proposal(state: &MembershipState, proposal: ProposalId) -> Result<ProposalState, CliError> {
    state.require(
        StateKey::Proposal { proposal },
        &format!("proposal {proposal}"),
    )
}

fn show(proposal: ProposalId, context: &Context<'_>) -> Result<(), CliError> {
    let state = MembershipState::open(context)?;
    let (record, kind) = (read_proposal(&state, proposal)?, state.membership.kind());
    let mut rows: Vec<Row> = vec![
        ("proposal", proposal.to_string()),
        ("title", record.title.to_string()),
        ("proposer", record.proposer.to_string()),
    ];
    rows.extend(content_rows(&record.content, kind));
    rows.push(("status", status_text(&record)));
    let totals = record.totals;
    // With staking, the votes are counted only at the end.
    if totals.eligible.get() > 0 {
        rows.extend([
            ("yes", format!("{} of {}", totals.yes, totals.eligible)),
            ("no", totals.no.to_string()),
            ("abstain", totals.abstain.to_string()),
            ("veto", totals.veto.to_string()),
        ]);
    } else if record.status == ProposalStatus::Voting && kind == MembershipKind::Stake {
        rows.push(("votes", "counted when voting ends".to_owned()));
    }
    let view = json!({ "id": proposal, "proposal": record, "height": state.height });
    Ok(context.console.print(&format_rows(&rows), &view)?)
}

/// Describes all that a proposal changes, because its title may say anything.
fn content_rows(content: &ProposalContent, kind: MembershipKind) -> Vec<Row> {
    let joining = |registration: &Registration| {
        [
            ("adds", registration.key.address().to_string()),
            ("  name", registration.name.to_string()),
            ("  operator", registration.operator.to_string()),
        ]
    };
    match content {
        ProposalContent::Text => vec![("changes", "nothing".to_owned())],
        ProposalContent::SetParameter { name, value } => {
            let quantity = kind.quantity(name.as_str(), *value);
            let value = quantity.map_or_else(|| value.to_string(), |quantity| quantity.to_string());
            vec![("sets", format!("{name} to {value}"))]
        }
        ProposalContent::TreasurySpend { to, amount } => {
            vec![("pays", format!("{amount} tokens to {to}"))]
        }
        ProposalContent::Upgrade(upgrade) => vec![("requires", upgrade_text(*upgrade))],
        ProposalContent::ChangeConsensus {
            height,
            kind,
            parameters,
        } => {
            let known = ConsensusKind::from_name(kind.as_str());
            match known.and_then(|kind| Consensus::with_parameters(kind, parameters).ok()) {
                Some(consensus) => consensus_rows(
                    "changes to",
                    &ConsensusChange {
                        height: *height,
                        consensus,
                    },
                ),
                None => vec![(
                    "changes to",
                    format!("{kind} from height {height}, which this release does not know"),
                )],
            }
        }
        ProposalContent::CancelConsensusChange => vec![(
            "cancels",
            "the scheduled change of the consensus".to_owned(),
        )],
        ProposalContent::CancelUpgrade => vec![("cancels", "the scheduled upgrade".to_owned())],
        ProposalContent::AddMember {
            registration,
            power,
        } => [
            &joining(registration)[..],
            &[("  power", power.to_string())],
        ]
        .concat(),
        ProposalContent::RemoveMember { validator } => vec![("removes", validator.to_string())],
        ProposalContent::ReplaceMember {
            validator,
            registration,
        } => [
            &[("removes", validator.to_string())],
            &joining(registration)[..],
        ]
        .concat(),
        ProposalContent::RegisterStatement {
            statement,
            relation,
        } => {
            let mut rows = vec![(
                "registers",
                format!("statement {statement}, {}", relation.kind()),
            )];
            rows.extend(
                relation
                    .key()
                    .map(|key| ("  key", KeyHash::of(key).to_string())),
            );
            if matches!(relation, Relation::ShieldedTransfer { .. }) {
                rows.push((
                    "  effect",
                    "this key will guard all shielded tokens".to_owned(),
                ));
            }
            rows
        }
    }
}

fn upgrade_text(upgrade: Upgrade) -> String {
    let warning = if upgrade.rules_version > RULES_VERSION_MAX {
        ", which this release lacks; the chain stops there until its validators have it"
    } else {
        ""
    };
    format!(
        "release {} from height {}, with rules version {}{warning}",
        upgrade.release, upgrade.height, upgrade.rules_version
    )
}

fn status_text(record: &ProposalState) -> String {
    match record.status {
        ProposalStatus::Voting => format!("voting until {}", format_time(record.voting_end)),
        ProposalStatus::Queued { until } => format!("passed; queued until {}", format_time(until)),
        ProposalStatus::Executed { height } => format!("executed in block {height}"),
        ProposalStatus::Failed { code } => match ActionError::from_code(code) {
            Some(error) => format!("passed, but failed: {error}"),
            None => format!("passed, but failed with code {code}"),
        },
        ProposalStatus::Rejected => "rejected".to_owned(),
        ProposalStatus::NoQuorum => "no quorum; the deposit is burned".to_owned(),
        ProposalStatus::Vetoed => "vetoed; the deposit is burned".to_owned(),
    }
}

fn list(context: &Context<'_>) -> Result<(), CliError> {
    let state = MembershipState::open(context)?;
    let proposals: OpenProposals = state.require(StateKey::OpenProposals, "the open proposals")?;
    let (mut text, mut views) = (String::new(), Vec::new());
    for open in proposals.open.iter() {
        let (id, record) = (open.proposal, read_proposal(&state, open.proposal)?);
        let _ = writeln!(text, "{id}  {}  {}", record.status.as_str(), record.title);
        views.push(json!({ "id": id, "proposal": record }));
    }
    if views.is_empty() {
        context.console.info("no proposal is open");
    }
    Ok(context.console.print(
        &text,
        &json!({ "proposals": views, "height": state.height }),
    )?)
}

fn show_parameters(context: &Context<'_>) -> Result<(), CliError> {
    let MembershipState {
        config, membership, ..
    } = MembershipState::open(context)?;
    let mut rows: Vec<Row> = vec![("membership", membership.kind().as_str().to_owned())];
    for entry in membership.entries(&config.parameters) {
        let bounds = match entry.bounds {
            Some([min, max]) => format!("{min} to {max}"),
            None => "fixed".to_owned(),
        };
        rows.push((
            entry.name,
            format!("{:10}  {bounds}", entry.value.to_string()),
        ));
    }
    let upgrades = [
        ("active upgrade", config.active_upgrade),
        ("scheduled upgrade", config.scheduled_upgrade),
    ];
    rows.extend(
        upgrades
            .into_iter()
            .filter_map(|(name, upgrade)| Some((name, upgrade_text(upgrade?)))),
    );
    let schedule = &config.consensus;
    rows.extend(consensus_rows(
        "consensus",
        &ConsensusChange {
            height: schedule.since,
            consensus: schedule.current,
        },
    ));
    rows.extend(
        schedule
            .scheduled
            .iter()
            .flat_map(|change| consensus_rows("scheduled consensus", change)),
    );
    Ok(context.console.print(&format_rows(&rows), &config)?)
}
