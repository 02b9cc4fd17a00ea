//! `pyralog cluster`: databases on several machines.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use pyralog_members::{
    ClusterClient, GroupState, JoinRole, KnownMember, MemberDir, MemberStatus, Recovery,
};
use pyralog_terminal::{Console, Exit};
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use super::genesis::now;
use crate::args::{
    ClusterCommand, ClusterDir, CreateCluster, CreateToken, DrainMember, FenceMembers, RemoveMember,
};
use crate::context::Context;
use crate::error::CliError;

/// Lag in log entries above which the status reports it. Too low: it reports followers under load. Too high:
/// nobody notices a slow member.
const LAG_MAX: u64 = 1_000;
/// Reason why writing text into memory succeeds.
const STRING: &str = "writing to a string cannot fail";

#[derive(Serialize)]
struct CreatedView {
    members: Vec<PathBuf>,
}

#[derive(Serialize)]
struct DrainedView {
    member: u16,
}

#[derive(Serialize)]
struct StatusView {
    has_leader: bool,
    /// Number of members that may fail before the cluster stops.
    tolerated_failures: usize,
    members: Vec<MemberView>,
}

#[derive(Serialize)]
struct TokenView<'a> {
    token: &'a str,
}

#[derive(Serialize)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are fields of the JSON output"
)]
struct MemberView {
    number: u16,
    client_address: String,
    peer_address: String,
    responds: bool,
    /// Whether the member leads the database; in a cluster without one, the chain.
    is_leader: bool,
    /// Whether the member signs for the validator.
    is_signer: bool,
    /// Whether the member executes the blocks of the cluster.
    is_active: bool,
    /// Whether the member has only the role `obelisk`.
    is_obelisk: bool,
    is_voter: bool,
    is_draining: bool,
    /// Number of log entries that the member lacks; `None` if it does not respond, or lacks a role.
    replication_lag: Option<u64>,
}

pub(super) fn run(verb: &ClusterCommand, context: &Context<'_>) -> Result<Exit, CliError> {
    let console = context.console;
    let dir = |dir: &ClusterDir| {
        dir.data_dir
            .clone()
            .map_or_else(|| context.last_data_dir(), Ok)
    };
    match verb {
        ClusterCommand::Create(args) => create(args, console)?,
        ClusterCommand::Status(args) => return status(&dir(args)?, console),

        ClusterCommand::Remove(args) => remove(args, &dir(&args.dir)?, console)?,
        ClusterCommand::Drain(args) => drain(args, &dir(&args.dir)?, console)?,
        ClusterCommand::Token(args) => create_token(args, &dir(&args.dir)?, console)?,
        ClusterCommand::RevokeTokens(args) => revoke_tokens(&dir(args)?, console)?,
        ClusterCommand::Fence(args) => fence(args, &dir(&args.dir)?, console)?,
    }
    Ok(Exit::Ok)
}

fn create(args: &CreateCluster, console: &Console) -> Result<(), CliError> {
    let members = MemberDir::create_all(&args.dir, &args.members)?;
    let lines = members.iter().map(|dir| format!("{}\n", dir.display()));
    let text: String = lines.collect();
    console.print(&text, &CreatedView { members })?;
    if args.members.len() == 2 {
        console.info("a cluster of two members tolerates no failure; use three");
    }
    console.info(
        "copy each directory to its machine, and start it with: pyralog-node --data-dir DIR and the same roles on all",
    );
    Ok(())
}

/// Returns a client that uses the key in the directory of a member, and a runtime for it.
fn connect(dir: &Path) -> Result<(ClusterClient, Runtime), CliError> {
    Ok((ClusterClient::new(&open_dir(dir)?), start_runtime()?))
}

fn open_dir(dir: &Path) -> Result<MemberDir, CliError> {
    MemberDir::find(dir)?.ok_or_else(|| CliError::NoMember(dir.to_owned()))
}

fn start_runtime() -> Result<Runtime, CliError> {
    let runtime = Builder::new_multi_thread().enable_all().build();
    runtime.map_err(CliError::Runtime)
}

fn status(dir: &Path, console: &Console) -> Result<Exit, CliError> {
    let (client, runtime) = connect(dir)?;
    let members = runtime.block_on(client.members());
    let services = members
        .iter()
        .filter_map(|known| Some((known.member.number, &known.status.as_ref()?.services)));
    for (number, own) in services.clone() {
        if let Some(warning) = own.check_failover(number, services.clone().map(|(_, other)| other))
        {
            console.warn(warning);
        }
    }
    let view = StatusView::new(&members);
    console.print(&view.text(), &view)?;
    Ok(if view.has_leader {
        Exit::Ok
    } else {
        Exit::Runtime
    })
}

fn remove(args: &RemoveMember, dir: &Path, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(dir)?;
    runtime.block_on(client.remove(args.number))?;
    console.info(format_args!(
        "removed member {}; it stops if it runs, and its directory can be deleted",
        args.number
    ));
    Ok(())
}

fn drain(args: &DrainMember, dir: &Path, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(dir)?;
    runtime.block_on(client.drain(args.number))?;
    let member = args.number;
    Ok(console.print(
        &format!("member {member} has stopped\n"),
        &DrainedView { member },
    )?)
}

fn create_token(args: &CreateToken, dir: &Path, console: &Console) -> Result<(), CliError> {
    let role = if args.obelisk {
        JoinRole::Obelisk
    } else {
        JoinRole::Replica
    };
    if MemberDir::find(dir)?.is_none() {
        let member = start_runtime()?.block_on(pyralog_members::request_growth(
            dir,
            args.address.as_deref(),
        ))?;
        console.info(format_args!(
            "the node is now the first member of a cluster; others connect to {}",
            member.member().peer_address
        ));
    } else if args.address.is_some() {
        let cause = "the node is a member already, and keeps its address; remove --address";
        return Err(pyralog_members::ChangeClusterError::Rejected(cause.to_owned()).into());
    }
    let (client, runtime) = connect(dir)?;
    let token = runtime.block_on(client.create_token(role))?.to_text();
    Ok(console.print(&format!("{}\n", *token), &TokenView { token: &token })?)
}

fn revoke_tokens(dir: &Path, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(dir)?;
    runtime.block_on(client.revoke_tokens())?;
    console.info("revoked all join tokens; to see who has joined: pyralog cluster status");
    Ok(())
}

fn fence(args: &FenceMembers, dir: &Path, console: &Console) -> Result<(), CliError> {
    Recovery::fence(
        dir,
        &args.numbers.iter().copied().collect(),
        now(),
        args.last_signed_height,
    )?;
    console.info("the old members are fenced; the log of the node says when it signs again");
    Ok(())
}

impl StatusView {
    fn new(members: &[KnownMember]) -> Self {
        let statuses = members.iter().filter_map(|known| known.status.as_ref());
        let is_leader = |group: Option<GroupState>| group.is_some_and(|group| group.is_leader);
        let leads = |status: &MemberStatus| is_leader(status.database.or(status.chain));
        let has_leader = statuses.clone().any(leads)
            && statuses
                .clone()
                .flat_map(|status| status.groups().into_iter().enumerate())
                .all(|(index, group)| {
                    group.is_none()
                        || statuses
                            .clone()
                            .any(|status| is_leader(status.groups()[index]))
                });
        let is_active =
            |status: &MemberStatus| is_leader(status.chain) && is_leader(status.signing);
        let members = members.iter().map(|known| {
            let status = known.status.as_ref();
            MemberView {
                number: known.member.number,
                client_address: status
                    .and_then(|status| status.services.database)
                    .map_or_else(
                        || known.member.client_address.clone(),
                        |address| address.to_string(),
                    ),
                peer_address: known.member.peer_address.clone(),
                responds: status.is_some(),
                is_leader: status.is_some_and(leads),
                is_signer: status
                    .is_some_and(|status| status.services.can_sign && is_active(status)),
                is_active: status.is_some_and(is_active),
                is_obelisk: known.role == JoinRole::Obelisk,
                is_voter: known.is_voter,
                is_draining: status.is_some_and(|status| status.is_draining),
                replication_lag: status.and_then(|own| {
                    statuses
                        .clone()
                        .try_fold(0, |lag, other| Some(own.lag_behind(other)?.max(lag)))
                }),
            }
        });
        let members: Vec<MemberView> = members.collect();
        let spare_count = |counts_obelisks: bool| {
            let voters = members
                .iter()
                .filter(|member| member.is_voter && (counts_obelisks || !member.is_obelisk));
            let responding = voters
                .clone()
                .filter(|member| member.replication_lag.is_some() && !member.is_draining);
            responding.count().saturating_sub(voters.count() / 2 + 1)
        };
        let spare_signer_count = statuses
            .filter(|status| status.services.can_sign)
            .count()
            .checked_sub(1);
        Self {
            has_leader,
            tolerated_failures: spare_count(true)
                .min(spare_count(false))
                .min(spare_signer_count.unwrap_or(usize::MAX)),
            members,
        }
    }

    fn text(&self) -> String {
        let width = |column: fn(&MemberView) -> &String| {
            self.members
                .iter()
                .map(|member| column(member).len())
                .chain([7])
                .max()
                .unwrap_or(0)
        };
        let (width, peer_width) = (
            width(|member| &member.client_address),
            width(|member| &member.peer_address),
        );
        let mut text = format!(
            "member  {:width$}  {:peer_width$}  state\n",
            "clients", "members"
        );
        for member in &self.members {
            let state = match (member.replication_lag, member.is_voter) {
                _ if member.is_draining => "draining".to_owned(),
                _ if member.is_leader => "leader".to_owned(),
                (None, _) if member.responds => "lacks a role of the others".to_owned(),
                (None, true) => "unreachable".to_owned(),
                (None, false) => "learner, unreachable".to_owned(),
                (Some(_), false) => "learner, catching up".to_owned(),
                (Some(missing), true) if missing > LAG_MAX => {
                    format!("follower, {missing} log entries behind")
                }
                (Some(_), true) if member.is_obelisk => "obelisk".to_owned(),
                (Some(_), true) => "follower".to_owned(),
            };
            let (number, clients) = (
                member.number,
                if member.is_obelisk {
                    ""
                } else {
                    &member.client_address
                },
            );
            let signs = match (member.is_signer, member.is_active) {
                (true, _) => ", signs",
                (_, true) => ", executes blocks",
                _ => "",
            };
            writeln!(
                text,
                "{number:<6}  {clients:width$}  {:peer_width$}  {state}{signs}",
                member.peer_address
            )
            .expect(STRING);
        }
        text.push_str(match (self.has_leader, self.tolerated_failures) {
            (false, _) => "no leader: an election is in progress, or a majority of the members is unreachable; if it is lost for good, see pyralog-node data recover --help\n",
            (true, 0) => "the next failure stops the cluster\n",
            (true, 1) => "one more member may fail\n",
            (true, _) => "",
        });
        if self.has_leader && self.tolerated_failures > 1 {
            let count = self.tolerated_failures;
            writeln!(text, "{count} more members may fail").expect(STRING);
        }
        text
    }
}
