//! `pyralog gov …`

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::action::Name;
use pyralog_primitives::governance::{Release, Title, VoteOption};
use pyralog_primitives::{Amount, Height, ProposalId, RulesVersion, VotingPower};

use super::{SendOptions, enum_parser};
use crate::account_ref::AccountRef;

#[derive(Debug, Subcommand)]
pub(crate) enum GovCommand {
    /// Submit a proposal; with staking, this pays the proposal deposit
    #[command(subcommand)]
    Propose(ProposeCommand),
    /// Vote on a proposal, or change a vote
    #[command(after_help = "\
With staking, an account votes with its delegations, and an operator also with
the stake of those delegators who do not vote. In a consortium, the operator of
each member votes.

Examples:
  pyralog gov vote 1 yes --from alice --wait")]
    Vote {
        /// Number of the proposal
        proposal: ProposalId,
        /// Vote; veto also asks to burn the deposit
        #[arg(value_parser = enum_parser(VoteOption::ALL, VoteOption::as_str))]
        option: VoteOption,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Show a proposal and its last tally
    #[command(after_help = "\
Examples:
  pyralog gov show 1")]
    Show {
        /// Number of the proposal
        proposal: ProposalId,
    },
    /// List the proposals that wait for votes or for their execution
    #[command(after_help = "\
The table chain.proposals has all proposals.

Examples:
  pyralog gov list")]
    List,
    /// Show the parameters in force, their bounds, and upgrades
    #[command(after_help = "\
Examples:
  pyralog gov parameters")]
    Parameters,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProposeCommand {
    /// Propose a statement that changes nothing
    #[command(after_help = "\
Examples:
  pyralog gov propose text --title 'Adopt https://example.org/7' --from alice")]
    Text(ProposalOptions),
    /// Propose a new value for a parameter
    #[command(after_help = "\
`pyralog gov parameters` lists the parameters and their bounds.

Examples:
  pyralog gov propose set voting_period 3d --title 'Vote faster' --from alice")]
    Set {
        /// Name of the parameter
        name: Name,
        /// Value as in the genesis document, such as 1000, 4MiB, 3d or 5%
        value: String,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose a payment from the treasury; in a consortium without fees, more quota
    #[command(after_help = "\
Examples:
  pyralog gov propose spend pyr1… 5000 --title 'Pay the audit' --from alice")]
    Spend {
        /// Recipient
        to: AccountRef,
        /// Amount in tokens
        amount: Amount,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to require a release from a height on; older nodes stop there
    #[command(after_help = "\
Choose a height that the chain reaches after the voting period and the timelock.
Blocks are more frequent under load. On a chain that forks, add 128 blocks.

Examples:
  pyralog gov propose upgrade 1.4.0 900000 --title 'Release 1.4' --from alice")]
    Upgrade {
        /// Minimum version of pyralog-node, such as 1.4.0
        release: Release,
        /// First height that needs it
        height: Height,
        /// Switch to this version of the execution rules: the next one [default: keep the version]
        #[arg(long, value_name = "VERSION")]
        rules: Option<RulesVersion>,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to cancel the scheduled upgrade
    #[command(after_help = "\
Examples:
  pyralog gov propose cancel-upgrade --title 'Postpone 1.4' --from alice")]
    CancelUpgrade(ProposalOptions),
    /// Propose to change the consensus from a height on; nodes switch while they run
    #[command(after_help = "\
Choose a height that is more than 128 blocks after the voting period and the
timelock. Parameters that you do not set get their defaults. No network can
change to solo or pow, and only a Raft network to raft.

Examples:
  pyralog gov propose consensus pos 900000 --set slot_duration=1s \\
      --title 'Move to proof of stake' --from alice")]
    Consensus {
        /// New consensus
        #[arg(value_parser = enum_parser(ConsensusKind::ALL, ConsensusKind::as_str))]
        kind: ConsensusKind,
        /// Its first height
        height: Height,
        /// Set a parameter as in the genesis document; can be repeated
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_assignment)]
        set: Vec<(Name, String)>,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to cancel the scheduled change of the consensus
    #[command(after_help = "\
Examples:
  pyralog gov propose cancel-consensus --title 'Wrong height' --from alice")]
    CancelConsensus(ProposalOptions),
    /// Propose a new member of a consortium
    #[command(after_help = "\
Examples:
  pyralog gov propose add-member erin.json --power 100 --title 'Admit Erin' \\
      --from alice")]
    AddMember {
        /// File that the new member wrote with `pyralog validator sign-registration`
        registration: PathBuf,
        /// Voting power
        #[arg(long, value_name = "N")]
        power: VotingPower,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to remove a member of a consortium
    #[command(after_help = "\
Examples:
  pyralog gov propose remove-member pyr1… --title 'Dave has left' --from alice")]
    RemoveMember {
        /// Member: the address of its consensus key
        validator: AccountRef,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to replace a member or its key, keeping its voting power
    #[command(after_help = "\
Examples:
  pyralog gov propose replace-member pyr1… erin.json --title 'Erin for Dave' \\
      --from alice")]
    ReplaceMember {
        /// Member that leaves: the address of its consensus key
        validator: AccountRef,
        /// File that the new member wrote with `pyralog validator sign-registration`
        registration: PathBuf,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
    /// Propose to register a statement, so that the chain verifies its proofs
    #[command(after_help = "\
A shielded-transfer statement opens the shielded pool, or replaces its key.
Whoever can forge proofs for that key can empty the pool.

Examples:
  pyralog gov propose statement 10 append-batch --title 'Batches' --from alice
  pyralog gov propose statement 11 shielded-transfer --key transfer.vk.json \\
      --title 'Open the pool' --from alice")]
    #[command(
        override_usage = "pyralog gov propose statement --title <TEXT> --from <KEY> <ID> <KIND>"
    )]
    Statement {
        /// Unused statement id
        id: u32,
        /// Relation that it proves
        #[arg(value_enum)]
        kind: RelationKind,
        /// Verifying key of a circuit, from `pyralog zk ceremony import`
        #[arg(long, value_name = "FILE")]
        key: Option<PathBuf>,
        #[command(flatten)]
        proposal: ProposalOptions,
    },
}

/// Kind of a statement.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RelationKind {
    /// Circuit of the shielded pool
    ShieldedTransfer,
    /// Any other circuit
    Groth16,
    /// STARK of a Merkle path
    MerkleInclusion,
    /// STARK of a batch of records
    AppendBatch,
    /// STARK of a chain of headers
    HeaderLinkage,
    /// Circuit of SNARK rollups
    SnarkRollup,
    /// STARK of STARK rollups
    StarkRollup,
}

#[derive(Debug, Args)]
pub(crate) struct ProposalOptions {
    /// Title: up to 200 printable ASCII characters
    #[arg(long, value_name = "TEXT")]
    pub(crate) title: Title,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

fn parse_assignment(text: &str) -> Result<(Name, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let name = name.parse::<Name>().map_err(|error| error.to_string())?;
    Ok((name, value.to_owned()))
}
