//! `pyralog network`: creates a consortium without fees or a network with staking, and checks its members.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::DirBuilder;
use std::net::IpAddr;
use std::net::ToSocketAddrs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use pyralog_api::PyralogClient;
use pyralog_genesis::MembershipParameters;
use pyralog_genesis::document::{
    NewDocument, account_entry, new_document, operator_lines, validator_entry,
};
use pyralog_genesis::{ConsensusKind, Genesis, MembershipKind, PeerAddress};
use pyralog_primitives::Height;
use pyralog_primitives::staking::{GentxFields, Moniker};
use pyralog_primitives::state::{MissedBlocksState, StateKey};
use pyralog_primitives::{Address, Amount, BasisPoints, Hash, PublicKey, Signature};
use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{ConsoleError, Exit, format_table, genesis};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use super::genesis_add::insert_bootstrap_peer;
use super::json_file;
use super::membership_state::MembershipState;
use super::secrets::{random_key, stage_random};
use crate::args::{JoinNetwork, NetworkCommand, NewNetwork};
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use crate::key_name::KeyName;
use crate::password::{self, Purpose};

/// Parameters that differ from the defaults: no fees, room for large SQL transactions, and short
/// waits for a proposer that is down.
const PARAMETERS: [(&str, &str); 5] = [
    ("empty_block_interval", "\"2s\""),
    ("timeout_propose", "\"1s\""),
    ("free_transactions_per_block", "1_000"),
    ("block_compute_max", "500_000_000"),
    ("transaction_bytes_max", "\"256KiB\""),
];
/// Balance of each member, in tokens. It is a quota: deposits for 100 GB, or for 100 million keys.
const BALANCE: &str = "1000000";
/// Weight of each member.
const STAKE: Amount = Amount::from_tokens(1);

/// Number of blocks in a row after which a connected member counts as not signing. Too low: a slow member is
/// reported, because a certificate needs only a quorum. Too high: a stuck one is found late.
pub(super) const MISSED_COUNT_MAX: u64 = 20;

/// Public data of a founding member.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberFile {
    network: String,
    name: Moniker,
    public_key: PublicKey,
    possession: Signature,
    account: Address,
    peer: String,
    /// `None` in a consortium.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    staking: Option<Staking>,
}

/// Tokens of a founder of a network with staking.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Staking {
    stake: Amount,
    commission: BasisPoints,
    balance: Amount,
}

pub(super) fn run(verb: &NetworkCommand, context: &Context<'_>) -> Result<Exit, CliError> {
    match verb {
        NetworkCommand::Join(args) => join(args, context)?,
        NetworkCommand::New(args) => new(args, context)?,
        NetworkCommand::Members => {
            let members = read_members(context)?;
            let accounts: Vec<_> = members
                .iter()
                .map(|member| member.account.to_string())
                .collect();
            let rows = members
                .iter()
                .zip(&accounts)
                .map(|(member, account)| (member.name.as_str(), account as _));
            context
                .console
                .print(&format_table(&rows.collect::<Vec<_>>()), &members)?;
        }
        NetworkCommand::Genesis(verb) => super::run_genesis(verb, context)?,
        NetworkCommand::Explain { genesis } => super::consensus::explain(genesis, context.console)?,
        NetworkCommand::Doctor => return doctor(context),
    }
    Ok(Exit::Ok)
}

fn join(args: &JoinNetwork, context: &Context<'_>) -> Result<(), CliError> {
    let (console, keyring) = (context.console, context.keyring()?);
    let (network, name) = (&args.network, &args.name);
    let key_name = |text: String| {
        text.parse::<KeyName>()
            .map_err(|_| CliError::LongMemberName(name.to_string()))
    };
    let (validator_name, account_name) = (
        key_name(name.to_string())?,
        key_name(format!("{name}-account"))?,
    );
    keyring.check_name_available(&validator_name)?;
    keyring.check_name_available(&account_name)?;
    let password = password::get(
        console,
        args.password.password_file.as_ref(),
        name.as_str(),
        Purpose::Encrypt,
    )?;
    let (staged_validator, validator) = stage_random(&validator_name, &password, &keyring)?;
    let (staged_account, account) = stage_random(&account_name, &password, &keyring)?;
    let (node, public_key) = (random_key()?, validator.public_key());
    let member = MemberFile {
        network: network.to_string(),
        name: name
            .as_str()
            .parse()
            .expect("both names have the same rule"),
        public_key,
        possession: validator.sign(
            &GentxFields {
                chain_id: network.as_str(),
                key: public_key,
                name: name.as_str(),
                stake: args.stake.unwrap_or(STAKE),
                operator: Some(account.public_key().address()),
                commission: args.commission,
            }
            .sign_bytes(),
        ),
        account: account.public_key().address(),
        peer: format!("{}@{}", node.public_key(), args.address),
        staking: args.stake.map(|stake| Staking {
            stake,
            commission: args.commission,
            balance: args.balance,
        }),
    };
    let dir = context.home()?.join(network.as_str());
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
    created.map_err(ConsoleError::io("create", &dir))?;
    let seed = Zeroizing::new(format!("{}\n", Hash::new(*node.to_seed())));
    let file = format!("{name}.json");
    json_file::write_quietly(Path::new(&file), &member)?;
    StagedFile::new(&dir.join("node.key"), seed.as_bytes(), Access::Owner)?.publish_new()?;
    StagedFile::new(
        &dir.join("config.toml"),
        config(&args.address, args.stake.is_some()).as_bytes(),
        Access::Default,
    )?
    .publish_new()?;
    staged_validator.publish()?;
    staged_account.publish()?;
    console.info(format_args!(
        "wrote {file}, which has no secrets; send it to whoever runs `network new`.\n\
         Back up the keys '{validator_name}' and '{account_name}'. Then start the node with:\n  \
         pyralog-node --genesis {network}.toml --validator-key {validator_name} \\\n    \
         --account-key {account_name} --password-file FILE"
    ));
    Ok(console.print("", &member)?)
}

/// Returns the configuration of a node that its peers reach at an address.
fn config(external: &str, is_public: bool) -> String {
    // A name that does not resolve yet counts as a public IPv4 address.
    let resolved = external
        .to_socket_addrs()
        .ok()
        .and_then(|addresses| addresses.min_by_key(SocketAddr::is_ipv6));
    let port = external
        .rsplit(':')
        .next()
        .and_then(|port| port.parse().ok())
        .expect("the argument is checked");
    let address = resolved.unwrap_or((Ipv4Addr::UNSPECIFIED, port).into());
    let ip = address.ip();
    let listen = match address {
        // Members on one machine each have their own loopback address.
        _ if ip.is_loopback() => address,
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, port).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, port).into(),
    };
    let local = if ip.is_loopback() {
        ip
    } else {
        Ipv4Addr::LOCALHOST.into()
    };
    let allows_private = !is_public
        || match ip {
            IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unique_local() || ip.is_loopback(),
        };
    let [rpc, metrics, sql] = [26657, 26660, 25432].map(|port| SocketAddr::new(local, port));
    format!(
        "# `pyralog-node config show` prints all settings.\n\n\
         [p2p]\nlisten = \"{listen}\"\nexternal_address = [\"{external}\"]\nallow_private_addresses = {allows_private}\n\n\
         [rpc]\nlisten = \"{rpc}\"\n\n\
         [metrics]\nlisten = \"{metrics}\"\n\n\
         [database]\nlisten = \"{sql}\"\nanchor_interval = \"0s\"\n"
    )
}

fn new(args: &NewNetwork, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let files = args.members.iter().map(|path| {
        Ok((
            path,
            json_file::read::<MemberFile>(path, "pyralog network join", console)?,
        ))
    });
    let files = files.collect::<Result<Vec<_>, CliError>>()?;
    let has_staking = files.iter().any(|(_, member)| member.staking.is_some());
    let template = new_document(&NewDocument {
        chain_id: args.network.clone(),
        time: super::genesis::now(),
        consensus: ConsensusKind::Tendermint,
        membership: Some(if has_staking {
            MembershipKind::Stake
        } else {
            MembershipKind::Members
        }),
    });
    let mut text = String::new();
    for line in template.lines() {
        match PARAMETERS
            .iter()
            .find(|(name, _)| !has_staking && line.starts_with(&format!("# {name} = ")))
        {
            Some((name, value)) => writeln!(text, "{name} = {value}"),
            None => writeln!(text, "{line}"),
        }
        .expect("writing to a string cannot fail");
    }
    let amount = |tokens: &str| tokens.parse::<Amount>().expect("it is a number");
    let (mut accounts, mut hosts) = (Vec::new(), BTreeSet::new());
    for (path, member) in files {
        let Staking {
            stake,
            commission,
            balance,
        } = match member.staking {
            Some(staking) => staking,
            None if has_staking => return Err(CliError::MemberWithoutStake(path.clone())),
            None => Staking {
                stake: STAKE,
                commission: BasisPoints::ZERO,
                balance: amount(BALANCE),
            },
        };
        let host = member.peer.split_once('@').unwrap_or_default().1.to_owned();
        if !hosts.insert(host.clone()) {
            console.warn(format_args!("two members have the address {host}; correct it in {}, and in the config.toml of that member", path.display()));
        }
        let peer = PeerAddress::new(member.peer)
            .ok()
            .filter(|_| member.network == args.network.as_str());
        let peer = peer.ok_or_else(|| CliError::MemberOfOtherNetwork {
            file: path.clone(),
            found: member.network,
        })?;
        let name = member
            .name
            .as_str()
            .parse()
            .expect("both names have the same rule");
        text.push_str(&validator_entry(
            &name,
            &member.public_key,
            stake,
            &member.possession,
        ));
        text.push_str(&operator_lines(Some(member.account), commission));
        text.push_str(&account_entry(&member.account, balance));
        text = insert_bootstrap_peer(&text, &peer)?;
        accounts.push((member.name, member.account));
    }
    let file = format!("{}.toml", args.network);
    let genesis = Genesis::parse(&text)
        .map_err(|mistakes| genesis::validation_error(Path::new(&file), mistakes))?;
    StagedFile::new(Path::new(&file), text.as_bytes(), Access::Default)?.publish_new()?;
    let tolerated = genesis.tolerated_count();
    console.info(format_args!(
        "wrote {file}; send it to all members. Each checks its account in it.\n\
         The network keeps running with {tolerated} of {} members down.",
        accounts.len()
    ));
    let rows = accounts
        .iter()
        .map(|(name, account)| (name.as_str(), account as _));
    Ok(console.print(
        &format_table(&rows.collect::<Vec<_>>()),
        &json!({ "file": file, "genesis": genesis.hash() }),
    )?)
}

/// Member as a node sees it.
#[derive(Serialize)]
struct Member {
    name: String,
    account: Address,
    validator: Address,
    power: u64,
    state: MemberState,
    /// Number of the latest blocks that it has not signed.
    missed_blocks: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum MemberState {
    Online,
    NotSigning,
    Missing,
}

fn read_members(context: &Context<'_>) -> Result<Vec<Member>, CliError> {
    let (node, state) = (context.node()?, MembershipState::open(context)?);
    let status = node.request(PyralogClient::node_status)?;
    let peers = node.request(PyralogClient::peers)?.connected;
    let mut members = Vec::new();
    for validator in node.request(PyralogClient::validators)?.validators {
        let address = validator.address;
        let missed = state.find::<MissedBlocksState>(
            StateKey::MissedBlocks { validator: address },
            "missed blocks",
        )?;
        let missed_blocks = missed.unwrap_or_default().missed_in_row.get();
        let is_connected = status.validator == Some(address)
            || peers
                .iter()
                .any(|peer| peer.validator == Some(validator.public_key));
        let registered = state.validator(address)?;
        members.push(Member {
            name: registered.name.to_string(),
            account: registered.operator,
            validator: address,
            power: validator.power.get(),
            state: match (
                is_connected,
                missed_blocks < MISSED_COUNT_MAX
                    && !status
                        .stall
                        .as_ref()
                        .is_some_and(|stall| stall.is_missing(&address)),
            ) {
                (true, true) => MemberState::Online,
                // Its votes are relayed.
                (false, true)
                    if missed_blocks == 0
                        && (status.stall.is_some() || status.height > Height::FIRST) =>
                {
                    MemberState::Online
                }
                (true, false) => MemberState::NotSigning,
                (false, _) => MemberState::Missing,
            },
            missed_blocks,
        });
    }
    members.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(members)
}

fn doctor(context: &Context<'_>) -> Result<Exit, CliError> {
    let members = read_members(context)?;
    let node = context.node()?.request(PyralogClient::node_status)?;
    let is_raft = node.consensus == ConsensusKind::Raft.to_string();
    let states = members
        .iter()
        .map(|member| match (member.state, member.missed_blocks) {
            (MemberState::Online, _) => "online".to_owned(),
            (MemberState::NotSigning, 0) => "connected, but does not vote".to_owned(),
            (MemberState::NotSigning, count) => {
                format!("connected, but has not signed the last {count} blocks")
            }
            (MemberState::Missing, _) => "missing: its votes do not reach this node".to_owned(),
        });
    let states: Vec<_> = states.collect();
    let rows = members
        .iter()
        .zip(&states)
        .map(|(member, state)| (member.name.as_str(), state as _));
    let has_staking = matches!(
        MembershipState::open(context)?.membership.parameters,
        MembershipParameters::Stake(_)
    );
    let diagnosis = diagnose(&members, is_raft, node.stall.is_some(), has_staking);
    let diagnosis = node
        .stall
        .iter()
        .map(|stall| format!("The chain has stalled: {}.\n", sanitize(&stall.to_string())))
        .chain([diagnosis])
        .collect::<String>();
    let text = format!("{}\n{diagnosis}", format_table(&rows.collect::<Vec<_>>()));
    context.console.print(
        &text,
        &json!({ "members": members, "diagnosis": diagnosis }),
    )?;
    let is_healthy = node.stall.is_none()
        && members
            .iter()
            .all(|member| member.state == MemberState::Online);
    Ok(if is_healthy { Exit::Ok } else { Exit::Runtime })
}

/// Returns what still works, and what to do.
fn diagnose(members: &[Member], is_raft: bool, is_stalled: bool, has_staking: bool) -> String {
    let (online, absent): (Vec<_>, Vec<_>) = members
        .iter()
        .partition(|member| member.state == MemberState::Online);
    let total: u128 = members.iter().map(|member| u128::from(member.power)).sum();
    let is_quorum = |power: u128| {
        if is_raft {
            2 * power > total
        } else {
            3 * power > 2 * total
        }
    };
    let mut powers: Vec<u128> = online.iter().map(|member| member.power.into()).collect();
    // In the worst case, the largest members fail first.
    powers.sort_unstable();
    let quorum_size = (1..=powers.len())
        .find(|count| is_quorum(powers[..*count].iter().sum()))
        .filter(|_| !is_stalled);
    let mut text = match quorum_size.map(|size| powers.len() - size) {
        None => "Writes have stopped, or this node is cut off from the others.\nReads still work, and proofs of rows from before the last block.\n".to_owned(),
        Some(0) => "Reads, writes and proofs work. If one more member fails, writes stop.\n".to_owned(),
        Some(count) => format!("Reads, writes and proofs work, even if {count} more of the members fail.\n"),
    };
    if !absent.is_empty() {
        let names: Vec<_> = absent.iter().map(|member| member.name.as_str()).collect();
        text.extend([
            "Ask ",
            &names.join(", "),
            " to start the node, and to check its log and firewall.\n",
        ]);
        text.push_str(match quorum_size {
            Some(_) if has_staking => {
                "A validator that stays away is jailed; see `pyralog validator status`.\n"
            }
            Some(_) => "To replace a member for good, run `pyralog gov propose replace-member`.\n",
            None => "The network resumes by itself when enough members are back.\n",
        });
    }
    text
}
