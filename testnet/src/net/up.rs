//! Creation and start of a network.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pyralog_api::PyralogClient;
use pyralog_io::file::{Access, rename_durably};
use pyralog_primitives::{Address, TimestampMs};
use tokio::time::{Instant, sleep};

use super::Net;
use super::addresses::{MEMBER_PORT, SQL_PORT, Subnet, SubnetClaims, socket};
use super::directory::{BaseDirectory, Lock, NetDirectory, make_directory};
use super::error::NetError;
use super::genesis::document;
use super::names::{NetName, Role};
use super::namespaces;
use super::node_arguments::{arguments, path_to_text};
use super::options::{Isolation, Options};
use super::process::{ProcessId, ProcessState};
use super::record::{Node, Record, write_file_atomically};
use super::rpc_client::client;
use super::secrets::{ACCOUNT_KEY, PASSWORD, keystore, node_key_text, peer_key};

/// Name of the node program.
const PROGRAM: &str = "pyralog-node";
/// Timeout for a node to respond after its start. Too low: fails on a busy machine. Too
/// high: a node that hangs at its start is reported late.
pub(crate) const START_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Net {
    /// Creates and starts a network, and returns when all its nodes respond. The nodes
    /// keep running after the caller exits. If it fails or its future is dropped, all
    /// processes are killed and the directory is removed.
    pub async fn up(options: &Options) -> Result<Self, NetError> {
        Self::up_with(options, |_| Ok(())).await
    }

    /// Like [`Self::up`], but calls `on_spawn` as soon as all processes exist.
    pub(crate) async fn up_with(
        options: &Options,
        on_spawn: impl FnOnce(&Self) -> Result<(), NetError>,
    ) -> Result<Self, NetError> {
        options.check()?;
        let program = select_program(options)?;
        let base = BaseDirectory::resolve(options.base.as_deref())?;
        let lock = base.lock().await?;
        let claims = SubnetClaims::lock().await?;
        let mut beginning = PendingNet::new(prepare(options, &base, &claims, &program)?);
        // From here on, the directory of the network exists and other commands see it.
        drop(claims);
        drop(lock);
        beginning.start_all(on_spawn).await?;
        Ok(beginning.finish())
    }

    /// Starts the process of a node that is not running, and records it.
    pub(crate) fn start(&mut self, index: usize) -> Result<(), NetError> {
        self.start_with(index, &[])
    }

    /// Like [`Self::start`], with further arguments for this process only.
    pub(crate) fn start_with(&mut self, index: usize, args: &[String]) -> Result<(), NetError> {
        let node = &self.record.nodes[index];
        let log = self.directory.log(node.name);
        let spawn = if self.has_piped_logs {
            ProcessId::spawn_piped
        } else {
            ProcessId::spawn
        };
        let (mut program, mut prefix) = (self.record.program.as_path(), Vec::new());
        if self.has_namespaces() {
            namespaces::create(node.ip)?;
            // The node replaces `ip`, and keeps its process id.
            prefix = vec![
                "netns".to_owned(),
                "exec".to_owned(),
                namespaces::name(node.ip),
                path_to_text(program)?,
            ];
            program = Path::new(namespaces::IP);
        }
        let started = spawn(program, prefix.iter().chain(&node.args).chain(args), &log);
        let started = started.map_err(NetError::io("start", program))?;
        self.record.nodes[index].process = Some(started.clone());
        self.save().inspect_err(|_| {
            // The process is not recorded, so nothing could stop it later.
            let _ = started.kill();
        })
    }

    /// Waits until these nodes respond, and checks that they belong to this network.
    pub(crate) async fn wait_until_ready(&self, indexes: &[usize]) -> Result<(), NetError> {
        let end = Instant::now() + START_TIMEOUT;
        let mut silent: Vec<&Node> = indexes.iter().map(|at| &self.record.nodes[*at]).collect();
        while !silent.is_empty() {
            let mut still = Vec::new();
            for node in silent {
                if !self.is_ready(node).await? {
                    still.push(node);
                }
            }
            silent = still;
            if let Some(node) = silent.first().filter(|_| Instant::now() >= end) {
                return Err(NetError::NoResponse {
                    node: node.name,
                    waited: START_TIMEOUT,
                    log: self.tail(node.name),
                });
            }
            if !silent.is_empty() {
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn is_ready(&self, node: &Node) -> Result<bool, NetError> {
        if self.state_of(node)? == ProcessState::Exited {
            return Err(NetError::NodeExited {
                node: node.name,
                log: self.tail(node.name),
            });
        }
        match client(node)?.node_status().await {
            Err(_) => Ok(false),
            Ok(status) if status.genesis == self.record.genesis => Ok(true),
            Ok(status) => Err(NetError::OtherNetwork {
                node: node.name,
                found: status.genesis,
            }),
        }
    }
}

/// Network that is being started. Dropping it before [`Self::finish`] kills its processes
/// and removes its directory.
struct PendingNet {
    net: Option<Net>,
    /// Lock of the network, held until the start has completed or has been rolled back.
    lock: Option<Lock>,
}

impl PendingNet {
    fn new(net: Net) -> Self {
        let net = Some(net);
        Self { net, lock: None }
    }

    async fn start_all(
        &mut self,
        on_spawn: impl FnOnce(&Net) -> Result<(), NetError>,
    ) -> Result<(), NetError> {
        let net = self.net.as_mut();
        let net = net.expect("it is taken out only when it is finished");
        self.lock = Some(net.directory.lock().await?);
        for index in 0..net.record.nodes.len() {
            net.start(index)?;
        }
        on_spawn(net)?;
        let all: Vec<usize> = (0..net.record.nodes.len()).collect();
        net.wait_until_ready(&all).await
    }

    fn finish(mut self) -> Net {
        self.net
            .take()
            .expect("it is finished once, and dropped after that")
    }
}

impl Drop for PendingNet {
    fn drop(&mut self) {
        if let Some(net) = self.net.take() {
            net.kill_all(false);
        }
    }
}

/// Prepares the directory in a staging location, and renames it when it is complete.
fn prepare(
    options: &Options,
    base: &BaseDirectory,
    claims: &SubnetClaims,
    program: &Path,
) -> Result<Net, NetError> {
    let directory = base.net_directory(&options.name);
    if directory.path().exists() {
        return Err(NetError::Exists {
            net: options.name.clone(),
            directory: directory.path().to_owned(),
        });
    }
    // Validate the arguments before anything is written.
    let program = PathBuf::from(path_to_text(program)?);
    let subnet = claim_subnet(options, base, claims)?;
    let has_namespaces = match options.isolation {
        Isolation::Loopback => false,
        Isolation::Namespaces => namespaces::probe().map(|()| true)?,
        Isolation::NamespacesIfPermitted => namespaces::probe().is_ok(),
    };
    let address = if has_namespaces {
        Subnet::private_address
    } else {
        Subnet::address
    };
    let nodes = nodes(options, |index| address(subnet, index), &directory)?;
    let staging = base.staging(&options.name);
    staging.remove()?;
    let written = write(options, program, nodes, &staging).and_then(|record| {
        let failed = NetError::io("create", directory.path());
        rename_durably(staging.path(), directory.path()).map_err(failed)?;
        Ok(record)
    });
    let record = written.inspect_err(|_| {
        // Leftovers are also removed when a network of this name is created again.
        let _ = staging.remove();
    })?;
    Ok(Net {
        directory,
        record,
        has_piped_logs: options.is_supervised,
    })
}

fn nodes(
    options: &Options,
    address: impl Fn(u8) -> Ipv4Addr,
    directory: &NetDirectory,
) -> Result<Vec<Node>, NetError> {
    let validators = options.validator_members();
    let names = options.node_names().into_iter().zip(0..);
    let mut nodes: Vec<Node> = names
        .map(|(name, at)| Node {
            name,
            cluster: validators
                .iter()
                .find(|members| members.len() > 1 && members.contains(&name))
                .map(|members| members[0]),
            ip: address(at),
            key: peer_key(&options.name, name),
            args: Vec::new(),
            process: None,
        })
        .collect();
    for at in 0..nodes.len() {
        nodes[at].args = arguments(&nodes, at, directory, options)?;
    }
    Ok(nodes)
}

/// Writes all files of a network that has no process yet.
fn write(
    options: &Options,
    program: PathBuf,
    nodes: Vec<Node>,
    directory: &NetDirectory,
) -> Result<Record, NetError> {
    let (net, consensus) = (&options.name, options.consensus);
    make_directory(directory.path())?;
    write_file_atomically(
        &directory.password(),
        &format!("{PASSWORD}\n"),
        Access::Owner,
    )?;
    for node in &nodes {
        write_home(net, node, directory)?;
        if let Some(signer) = node.signer(consensus) {
            let path = directory
                .home(node.name)
                .join(format!("keys/{signer}.json"));
            write_file_atomically(&path, &keystore(net, signer)?, Access::Owner)?;
        }
    }
    let keepers = nodes
        .chunk_by(|one, next| one.cluster == next.cluster)
        .filter(|members| members[0].cluster.is_some())
        .map(|members| write_cluster(net, &program, members, directory))
        .collect::<Result<Vec<_>, _>>()?;
    let (document, genesis) =
        document(options, &keepers, now()).map_err(|mistakes| NetError::Genesis {
            consensus,
            mistakes,
        })?;
    write_file_atomically(&directory.genesis(), &document, Access::Default)?;
    let record = Record {
        name: net.clone(),
        consensus,
        genesis: genesis.hash(),
        program,
        nodes,
    };
    record.write(&directory.record())?;
    Ok(record)
}

/// Writes the keys of a node that no other member would give it.
pub(super) fn write_home(
    net: &NetName,
    node: &Node,
    directory: &NetDirectory,
) -> Result<(), NetError> {
    let data = directory.data(net, node.name);
    make_directory(&data)?;
    let key = node_key_text(net, node.name);
    write_file_atomically(&data.join("node.key"), &key, Access::Owner)?;
    if node.name.role() == Role::Validator {
        let keys = directory.home(node.name).join("keys");
        make_directory(&keys)?;
        write_file_atomically(
            &keys.join(format!("{ACCOUNT_KEY}.json")),
            &keystore(net, node.participant())?,
            Access::Owner,
        )?;
    }
    Ok(())
}

/// Makes nodes the members of a cluster. Returns the account that pays for its anchors.
fn write_cluster(
    net: &NetName,
    program: &Path,
    members: &[Node],
    directory: &NetDirectory,
) -> Result<Address, NetError> {
    let created = directory.home(members[0].name).join("cluster");
    create_cluster(program, &created, members.iter().map(|node| node.ip))?;
    for (node, number) in members.iter().zip(1..) {
        let (member, data) = (
            created.join(format!("member-{number}")),
            directory.data(net, node.name),
        );
        let moved = std::fs::read_dir(&member).and_then(|mut files| {
            files.try_for_each(|file| {
                let name = file?.file_name();
                std::fs::rename(member.join(&name), data.join(name))
            })
        });
        moved.map_err(NetError::io("move the files of", &member))?;
    }
    std::fs::remove_dir_all(&created).map_err(NetError::io("delete", &created))?;
    let data = directory.data(net, members[0].name);
    let keeper = pyralog_members::load_keeper_key(&data)
        .map_err(std::io::Error::other)
        .map_err(NetError::io("read the keeper key in", &data))?;
    Ok(keeper.public_key().address())
}

/// Creates the directories of a cluster, with the command line that is beside the node program.
pub(crate) fn create_cluster(
    node_program: &Path,
    directory: &Path,
    members: impl Iterator<Item = Ipv4Addr>,
) -> Result<(), NetError> {
    let program = node_program.with_file_name("pyralog");
    let mut command = std::process::Command::new(&program);
    command.args(["cluster", "create"]).arg(directory);
    for ip in members {
        command.arg(format!(
            "--member={},{}",
            socket(ip, SQL_PORT),
            socket(ip, MEMBER_PORT)
        ));
    }
    let created = command.output().and_then(|output| {
        let error =
            || std::io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned());
        output.status.success().then_some(()).ok_or_else(error)
    });
    created.map_err(NetError::io("create a cluster with", &program))
}

/// Claims a subnet that neither another program nor another network uses. Stopped
/// networks keep theirs, because they may be restarted.
fn claim_subnet(
    options: &Options,
    base: &BaseDirectory,
    claims: &SubnetClaims,
) -> Result<Subnet, NetError> {
    let mut taken = BTreeSet::new();
    for net in base.nets()? {
        let record = Record::read(&base.net_directory(&net).record(), &net)?;
        taken.extend(record.nodes.iter().map(|node| Subnet::of(node.ip)));
    }
    let node_count = options.node_names().len();
    let count = u8::try_from(node_count).expect("the options were checked");
    let owner = base.net_directory(&options.name);
    claims.claim(&options.name, count, taken, owner.path())
}

/// Returns the node program of the options, or the default one.
pub(crate) fn select_program(options: &Options) -> Result<PathBuf, NetError> {
    options
        .program
        .as_deref()
        .map_or_else(find_program, absolute)
}

/// Returns the node program beside this program, or else the one in `PATH`.
fn find_program() -> Result<PathBuf, NetError> {
    let own = std::env::current_exe().ok();
    let beside = own.iter().filter_map(|own| own.parent());
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = beside
        .map(Path::to_owned)
        .chain(std::env::split_paths(&path));
    let programs = directories.map(|directory| directory.join(PROGRAM));
    let found = programs.filter(|program| program.is_absolute());
    let mut found = found.filter(|program| program.is_file());
    found.next().ok_or(NetError::NoProgram)
}

fn absolute(path: &Path) -> Result<PathBuf, NetError> {
    std::path::absolute(path).map_err(NetError::io("find", path))
}

/// Returns the current time, rounded down to a second.
fn now() -> TimestampMs {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    // A clock before 1970 gives a time that genesis validation refuses.
    let seconds = since_epoch.map_or(0, |duration| duration.as_secs());
    TimestampMs::new(seconds.saturating_mul(1000))
}
