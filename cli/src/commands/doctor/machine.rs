//! Checks of the machine: disk, memory, open files, ports and clock.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;

use pyralog_chain::memory_min;
use pyralog_config::Settings;
use pyralog_genesis::{ConsensusKind, Parameters, format_time};
use pyralog_io::memory::memory_limit;
use rustix::fs::{Access, access, statvfs};
use rustix::process::{Resource, getrlimit};

use super::files::Chain;
use super::{Area, Report, Section, now};

/// Minimum recommended limit of open files (`RLIMIT_NOFILE`).
const FILE_COUNT_MIN: u64 = 4_096;
const MIB: u64 = 1 << 20;

/// Runs the checks. Checks the ports and the file limit only if the node is stopped.
pub(super) fn check(chain: &Chain, is_stopped: bool, report: &mut Report) {
    if let Some(genesis) = &chain.genesis {
        let mut clock = report.section(Area::Clock);
        if genesis.time() > now() {
            let problem = format!(
                "by this clock, the network has not started: genesis is at {}",
                format_time(genesis.time())
            );
            clock.warn(
                "before_genesis",
                problem,
                "wait until then, or synchronize the clock by NTP",
            );
        }
    }
    let Some(settings) = &chain.settings else {
        return;
    };
    check_disk(&chain.dir, settings, &mut report.section(Area::Disk));
    let mut limits = report.section(Area::Limits);
    check_memory(settings, &mut limits);
    if !is_stopped {
        return;
    }
    if let Some(limit) = getrlimit(Resource::Nofile)
        .maximum
        .filter(|limit| *limit < FILE_COUNT_MIN)
    {
        let problem = format!("a node that starts from this shell may open only {limit} files");
        limits.warn(
            "low_nofile_limit",
            problem,
            "raise nofile in /etc/security/limits.conf, or set LimitNOFILE=65536 under systemd",
        );
    }
    check_ports(
        settings,
        chain.has_network(),
        &mut report.section(Area::Ports),
    );
}

fn check_disk(dir: &Path, settings: &Settings, disk: &mut Section<'_>) {
    if let Err(error) = access(dir, Access::WRITE_OK) {
        let remedy =
            "run this command as the user of the node; check the owner and the mount options";
        disk.fail(
            "read_only",
            format!("cannot write to {}: {error}", dir.display()),
            remedy,
        );
    }
    if is_in_memory(dir) {
        let problem = format!(
            "{} is on a tmpfs, so a reboot loses its data",
            dir.display()
        );
        disk.warn(
            "volatile_disk",
            problem,
            "move the home directory to a disk",
        );
    }
    let space = match statvfs(dir) {
        Ok(space) => space,
        Err(error) => {
            return disk.fail(
                "unreadable_file",
                format!("cannot read the free disk space: {error}"),
                "check the disk",
            );
        }
    };
    let (free, reserve) = (
        space.f_bavail.saturating_mul(space.f_frsize),
        settings.store.free_bytes_min.get(),
    );
    let problem = format!(
        "{} MiB free; below store.free_bytes_min ({} MiB), the node rejects transactions",
        free / MIB,
        reserve / MIB
    );
    let remedy = "enlarge the disk, or prune old blocks with store.keep_blocks";
    if free < reserve {
        disk.fail("disk_full", problem, remedy);
    } else if free / 2 < reserve {
        disk.warn("disk_low", problem, remedy);
    }
}

#[cfg(target_os = "linux")]
fn is_in_memory(dir: &Path) -> bool {
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    rustix::fs::statfs(dir).is_ok_and(|system| system.f_type == TMPFS_MAGIC)
}

#[cfg(not(target_os = "linux"))]
fn is_in_memory(_: &Path) -> bool {
    false
}

fn check_memory(settings: &Settings, limits: &mut Section<'_>) {
    let budgets = [
        settings.store.cache,
        settings.ledger.memory_max.max(memory_min(
            &Parameters::default(),
            ConsensusKind::Tendermint,
        )),
        settings.mempool.bytes_max,
        settings.rpc.unsent_bytes_max,
    ];
    let database = settings
        .node
        .roles
        .pyramid
        .then_some(settings.database.cache);
    let needed: u64 = budgets
        .into_iter()
        .chain(database)
        .map(|budget| budget.get() / MIB)
        .sum();
    let memory = memory_limit() as u64 / MIB;
    if memory < needed {
        let problem =
            format!("the memory budgets add up to {needed} MiB, but the machine has {memory} MiB");
        let remedy = "lower store.cache, database.cache, ledger.memory_max, mempool.bytes_max or rpc.unsent_bytes_max";
        limits.warn("low_memory", problem, remedy);
    }
}

fn check_ports(settings: &Settings, has_network: bool, ports: &mut Section<'_>) {
    for (setting, address, is_enabled) in [
        ("rpc.listen", settings.rpc.listen, has_network),
        ("metrics.listen", settings.metrics.listen, true),
        (
            "p2p.listen",
            settings.p2p.listen,
            has_network && settings.p2p.enabled,
        ),
        (
            "database.listen",
            settings.database.listen,
            settings.node.roles.pyramid || !has_network,
        ),
        (
            "console.listen",
            settings.console.listen,
            has_network && settings.console.enabled,
        ),
    ] {
        match is_enabled.then(|| TcpListener::bind(address)) {
            None | Some(Ok(_)) => {}
            Some(Err(error)) if error.kind() == ErrorKind::AddrInUse => ports.fail(
                "port_in_use",
                format!("{setting}: another process listens on {address}"),
                format!("find it with `ss -ltnp sport = :{}`; if it is not this node, change the setting", address.port()),
            ),
            Some(Err(error)) => ports.fail(
                "cannot_listen",
                format!("{setting}: cannot listen on {address}: {error}"),
                "use an address of this machine and a port above 1023; behind NAT, set p2p.external_address",
            ),
        }
    }
}
