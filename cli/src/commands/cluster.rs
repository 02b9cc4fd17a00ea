//! `pyralog cluster`: databases on several machines.

use std::fmt::Write as _;
use std::net::ToSocketAddrs as _;
use std::path::{Path, PathBuf};

use futures::future::join_all;
use pyralog_members::{ClusterClient, JoinRole, KnownMember, MemberDir, ObeliskMember};
use pyralog_obelisk::Client as IdClient;
use pyralog_terminal::{Console, Exit};
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use crate::args::{
    AddMember, ClusterCommand, ClusterDir, CreateCluster, CreateToken, DrainMember, IssueIds,
    RemoveMember, Role,
};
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
struct AddedView {
    member: u16,
    dir: PathBuf,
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
    obelisks: Vec<ObeliskView>,
}

#[derive(Serialize)]
struct ObeliskView {
    number: u16,
    address: String,
    responds: bool,
}

#[derive(Serialize)]
struct TokenView<'a> {
    token: &'a str,
}

#[derive(Serialize)]
struct IdsView {
    /// As text, because JavaScript would round the numbers.
    ids: Vec<String>,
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
    is_leader: bool,
    is_voter: bool,
    is_draining: bool,
    /// Number of log entries that the member lacks; `None` if it does not respond.
    replication_lag: Option<u64>,
}

pub(super) fn run(verb: &ClusterCommand, console: &Console) -> Result<Exit, CliError> {
    match verb {
        ClusterCommand::Create(args) => create(args, console)?,
        ClusterCommand::Status(args) => return status(args, console),
        ClusterCommand::Add(args) => add(args, console)?,
        ClusterCommand::Remove(args) => remove(args, console)?,
        ClusterCommand::Drain(args) => drain(args, console)?,
        ClusterCommand::Token(args) => create_token(args, console)?,
        ClusterCommand::RevokeTokens(args) => revoke_tokens(args, console)?,
        ClusterCommand::Ids(args) => issue_ids(args, console)?,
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
        "copy each directory to its machine, and start it with: pyralog-node --role pyramid --data-dir DIR (for a validator: \
         pyralog-node --failover DIR)",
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

fn status(args: &ClusterDir, console: &Console) -> Result<Exit, CliError> {
    let (client, runtime) = connect(&args.dir)?;
    let view = runtime.block_on(async {
        let members = client.members().await;
        let latest = members
            .iter()
            .filter_map(|known| known.status.as_ref())
            .max_by_key(|status| status.applied);
        let obelisks = join_all(
            latest
                .iter()
                .flat_map(|status| &status.obelisks)
                .map(probe_obelisk),
        )
        .await;
        StatusView::new(&members, obelisks)
    });
    console.print(&view.text(), &view)?;
    Ok(if view.has_leader {
        Exit::Ok
    } else {
        Exit::Runtime
    })
}

fn add(args: &AddMember, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(&args.dir)?;
    let existing = open_dir(&args.dir)?;
    let member = runtime.block_on(client.add(&existing, &args.new_dir, args.member.clone()))?;
    let dir = args.new_dir.clone();
    console.print(&format!("member {member}\n"), &AddedView { member, dir })?;
    console.info(format_args!(
        "move {} to its machine, and start it there like the others",
        args.new_dir.display()
    ));
    Ok(())
}

fn remove(args: &RemoveMember, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(&args.dir)?;
    runtime.block_on(client.remove(args.number))?;
    let next = match JoinRole::of_member(args.number) {
        JoinRole::Pyramid => "it stops if it runs, and its directory can be deleted",
        JoinRole::Obelisk => "stop its process, and delete its directory",
    };
    console.info(format_args!("removed member {}; {next}", args.number));
    Ok(())
}

fn drain(args: &DrainMember, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(&args.dir)?;
    runtime.block_on(client.drain(args.number))?;
    let member = args.number;
    Ok(console.print(
        &format!("member {member} has stopped\n"),
        &DrainedView { member },
    )?)
}

fn create_token(args: &CreateToken, console: &Console) -> Result<(), CliError> {
    let role = match args.role {
        Role::Pyramid => JoinRole::Pyramid,
        Role::Obelisk => JoinRole::Obelisk,
    };
    let (client, runtime) = connect(&args.dir)?;
    let token = runtime.block_on(client.create_token(role))?.to_text();
    Ok(console.print(&format!("{}\n", *token), &TokenView { token: &token })?)
}

fn revoke_tokens(args: &ClusterDir, console: &Console) -> Result<(), CliError> {
    let (client, runtime) = connect(&args.dir)?;
    runtime.block_on(client.revoke_tokens())?;
    console.info(format_args!(
        "revoked all join tokens; to see who has joined: pyralog cluster status {}",
        args.dir.display()
    ));
    Ok(())
}

fn issue_ids(args: &IssueIds, console: &Console) -> Result<(), CliError> {
    let mut addresses = Vec::new();
    for address in &args.addresses {
        let resolved = address.to_socket_addrs();
        addresses.extend(resolved.map_err(|_| CliError::UnknownHost(address.clone()))?);
    }
    let ids = start_runtime()?.block_on(async {
        let (client, mut ids) = (IdClient::new(&addresses), Vec::new());
        for _ in 0..args.count {
            ids.push(client.issue_scarab_id().await?.get().to_string());
        }
        Ok::<_, CliError>(ids)
    })?;
    Ok(console.print(&format!("{}\n", ids.join("\n")), &IdsView { ids })?)
}

/// Checks that an Obelisk member issues an id with its worker id.
async fn probe_obelisk(member: &ObeliskMember) -> ObeliskView {
    let addresses: Vec<_> = tokio::net::lookup_host(&member.address)
        .await
        .into_iter()
        .flatten()
        .collect();
    let id = IdClient::new(&addresses).issue_scarab_id().await;
    ObeliskView {
        number: member.number,
        address: member.address.clone(),
        responds: id.is_ok_and(|id| id.worker().get() == member.number),
    }
}

impl StatusView {
    fn new(members: &[KnownMember], obelisks: Vec<ObeliskView>) -> Self {
        let statuses = members.iter().filter_map(|known| known.status.as_ref());
        let last = statuses.map(|status| status.applied).max().unwrap_or(0);
        let members = members.iter().map(|known| MemberView {
            number: known.member.number,
            client_address: known.member.client_address.clone(),
            peer_address: known.member.peer_address.clone(),
            responds: known.status.is_some(),
            is_leader: (known.status.as_ref()).is_some_and(|status| status.is_leader),
            is_voter: known.is_voter,
            is_draining: (known.status.as_ref()).is_some_and(|status| status.is_draining),
            replication_lag: (known.status.as_ref()).map(|status| last - status.applied),
        });
        let members: Vec<MemberView> = members.collect();
        let voters = members.iter().filter(|member| member.is_voter);
        let quorum = voters.clone().count() / 2 + 1;
        let responding = voters
            .filter(|member| member.responds && !member.is_draining)
            .count();
        Self {
            has_leader: members.iter().any(|member| member.is_leader),
            tolerated_failures: responding.saturating_sub(quorum),
            members,
            obelisks,
        }
    }

    fn text(&self) -> String {
        let widths = self
            .members
            .iter()
            .map(|member| member.client_address.len());
        let widths = widths.chain(self.obelisks.iter().map(|member| member.address.len()));
        let width = widths.chain([7]).max().unwrap_or(0);
        let mut text = format!("member  {:width$}  state\n", "clients");
        for member in &self.members {
            let state = match (member.replication_lag, member.is_voter) {
                _ if member.is_draining => "draining".to_owned(),
                _ if member.is_leader => "leader".to_owned(),
                (None, true) => "unreachable".to_owned(),
                (None, false) => "learner, unreachable".to_owned(),
                (Some(_), false) => "learner, catching up".to_owned(),
                (Some(missing), true) if missing > LAG_MAX => {
                    format!("follower, {missing} log entries behind")
                }
                (Some(_), true) => "follower".to_owned(),
            };
            let (number, clients) = (member.number, &member.client_address);
            writeln!(text, "{number:<6}  {clients:width$}  {state}").expect(STRING);
        }
        for ObeliskView {
            number,
            address,
            responds,
        } in &self.obelisks
        {
            let state = if *responds {
                "obelisk"
            } else {
                "obelisk, unreachable"
            };
            writeln!(text, "{number:<6}  {address:width$}  {state}").expect(STRING);
        }
        text.push_str(match (self.has_leader, self.tolerated_failures) {
            (false, _) => "no leader: an election is in progress, or a majority of the members is unreachable\n",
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
