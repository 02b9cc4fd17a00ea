//! Network namespaces: each node has its own network stack, as on a machine of its own.
//!
//! ```text
//! host ─ bridge pyralog-X (10.201.X.254) ─ veth pyralog-X-Y ─ eth0 (10.201.X.Y) in the namespace pyralog-X-Y
//! ```
//!
//! All names follow from the address of a node, so the record of a network suffices to remove them.
//!
//! Failure model: a reboot removes them, and a killed command leaves some behind. So each start of a node creates what
//! is missing, and reuses the rest.

use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use super::addresses::Subnet;
use super::error::NetError;

/// Program of iproute2.
pub(super) const IP: &str = "ip";
/// Last byte of the address of the host.
const HOST: u8 = 254;

/// Checks that this process may create namespaces. The caller must hold the lock of the subnets.
pub(super) fn probe() -> Result<(), NetError> {
    let ip = Subnet::RESERVED.private_address(0);
    create(ip).and(remove(&[ip]))
}

/// Returns the name of the namespace of a node, and of the host's end of its link.
pub(super) fn name(ip: Ipv4Addr) -> String {
    format!("{}-{}", bridge(ip), ip.octets()[3])
}

fn bridge(ip: Ipv4Addr) -> String {
    format!("pyralog-{}", ip.octets()[2])
}

/// Creates the namespace of a node, and connects it to the bridge of its network.
pub(super) fn create(ip: Ipv4Addr) -> Result<(), NetError> {
    let (name, bridge, [a, b, subnet, _]) = (name(ip), bridge(ip), ip.octets());
    let mut commands = Vec::new();
    if !has_link(&bridge) {
        // Without an address of its own, a bridge changes it when ports come and go.
        commands.push(format!(
            "link add {bridge} address 02:00:{a:02x}:{b:02x}:{subnet:02x}:{HOST:02x} type bridge"
        ));
    }
    if !has_namespace(&name) {
        commands.push(format!("netns add {name}"));
    }
    if !has_link(&name) {
        commands.push(format!(
            "link add {name} type veth peer name eth0 netns {name}"
        ));
    }
    commands.extend([
        format!("address replace {a}.{b}.{subnet}.{HOST}/24 dev {bridge}"),
        format!("link set {bridge} up"),
        format!("link set {name} master {bridge} up"),
    ]);
    run(&[], &commands)?;
    run(
        &["-netns", &name],
        &[
            format!("address replace {ip}/24 dev eth0"),
            "link set eth0 up".to_owned(),
            "link set lo up".to_owned(),
        ],
    )
}

/// Removes the namespaces of all nodes of a network, and its bridge. Ignores loopback addresses.
pub(super) fn remove(nodes: &[Ipv4Addr]) -> Result<(), NetError> {
    let Some(first) = nodes.first().filter(|ip| !ip.is_loopback()) else {
        return Ok(());
    };
    let names = || nodes.iter().copied().map(name);
    // A namespace deletes its links only later.
    let links = names()
        .chain([bridge(*first)])
        .filter(|link| has_link(link))
        .map(|link| format!("link delete {link}"));
    let namespaces = names()
        .filter(|name| has_namespace(name))
        .map(|name| format!("netns delete {name}"));
    let commands: Vec<_> = links.chain(namespaces).collect();
    run(&[], &commands)
}

fn has_link(name: &str) -> bool {
    run(&[], &[format!("link show dev {name}")]).is_ok()
}

fn has_namespace(name: &str) -> bool {
    run(&["-netns", name], &[]).is_ok()
}

/// Runs commands of `ip`, up to the first that fails.
fn run(options: &[&str], commands: &[String]) -> Result<(), NetError> {
    let run = || {
        let mut child = Command::new(IP)
            .args(options)
            .args(["-batch", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut input = child.stdin.take().expect("it is piped");
        let written = commands
            .iter()
            .try_for_each(|command| writeln!(input, "{command}"));
        drop(input);
        let output = child.wait_with_output()?;
        if output.status.success() {
            return written;
        }
        let error = String::from_utf8_lossy(&output.stderr);
        Err(io::Error::other(error.lines().next().unwrap_or_default()))
    };
    run().map_err(NetError::Namespaces)
}
