//! Command lines of the nodes.
//!
//! Validators know all validators. Each full node knows one other node: the first one
//! knows a validator, each further one the previous full node. So the peers in a network
//! with several full nodes were found by discovery.

use std::path::Path;

use pyralog_genesis::Consensus;

use super::addresses::{
    CONSOLE_PORT, METRICS_PORT, P2P_PORT, PROXIED_MEMBER_PORT, PROXIED_PORT, RPC_PORT, SQL_PORT,
    socket,
};
use super::directory::NetDirectory;
use super::error::NetError;
use super::names::{NodeName, Role};
use super::options::{HASH_RATE, Options};
use super::record::Node;
use super::secrets::{ACCOUNT_KEY, validator_key};

/// Default settings. All nodes are on one machine, so the limits per address would
/// prevent them from connecting. RPC clients are local too.
const DEFAULT_SETTINGS: [(&str, &str); 5] = [
    ("rpc.rate_limit", "0"),
    ("rpc.connections_per_address_max", "0"),
    ("p2p.allow_private_addresses", "true"),
    ("p2p.connections_per_address_max", "256"),
    ("p2p.connections_per_subnet_max", "256"),
];
/// Roles of a node that is no member of a cluster: few tests need a database on each one.
const SINGLE_ROLES: (&str, &str) = ("node.roles", "network");
/// Limit of inbound peers in large networks.
const INBOUND: (&str, &str) = ("p2p.inbound_max", "256");
/// Number of nodes from which a node may get more inbound peers than the default limit.
const MANY_NODES: usize = 40;

/// Returns the arguments of the node at this index. All nodes must have their addresses
/// and keys already. Settings of the caller override the defaults.
pub(crate) fn arguments(
    nodes: &[Node],
    at: usize,
    directory: &NetDirectory,
    options: &Options,
) -> Result<Vec<String>, NetError> {
    let (node, settings) = (&nodes[at], options.settings.as_slice());
    let mut args = vec![
        "--home".to_owned(),
        path_to_text(&directory.home(node.name))?,
    ];
    args.extend(["--genesis".to_owned(), path_to_text(&directory.genesis())?]);
    if let Some(signer) = node.signer(options.consensus) {
        args.extend(["--validator-key".to_owned(), signer.to_string()]);
    }
    if node.name.role() == Role::Validator {
        args.extend([
            "--password-file".to_owned(),
            path_to_text(&directory.password())?,
            format!("--account-key={ACCOUNT_KEY}"),
        ]);
    }
    if node.name.role() == Role::Validator
        && Consensus::with_defaults(options.consensus)
            .mining()
            .is_some()
    {
        let recipient = validator_key(&options.name, node.participant())
            .public_key()
            .address();
        args.extend([
            "--mine=1".to_owned(),
            format!("--mine-to={recipient}"),
            format!("--mine-rate-max={HASH_RATE}"),
        ]);
    }
    let many = (nodes.len() > MANY_NODES).then_some(INBOUND);
    let roles = node.cluster.is_none().then_some(SINGLE_ROLES);
    let password = path_to_text(&directory.password())?;
    // A database refuses other machines without these.
    let access = [
        ("database.auth", "scram-sha-256"),
        ("database.password_file", password.as_str()),
        ("database.allow_plaintext", "true"),
    ];
    let access = access.into_iter().filter(|_| !node.ip.is_loopback());
    let preferred = DEFAULT_SETTINGS
        .into_iter()
        .chain(many)
        .chain(roles)
        .chain(access);
    let preferred = preferred.filter(|(key, _)| !is_set(settings, key));
    let preferred = preferred.map(|(key, value)| format!("{key}={value}"));
    let own = own_settings(nodes, at, options).into_iter();
    for setting in own.chain(preferred).chain(settings.iter().cloned()) {
        args.extend(["--set".to_owned(), setting]);
    }
    Ok(args)
}

pub(crate) fn is_set(settings: &[String], key: &str) -> bool {
    let keys = settings
        .iter()
        .filter_map(|setting| setting.split_once('='));
    keys.into_iter().any(|(set, _)| set == key)
}

/// Returns the settings that depend on the index of a node.
fn own_settings(nodes: &[Node], at: usize, options: &Options) -> Vec<String> {
    let is_proxied = options.is_supervised;
    let p2p_port = if is_proxied { PROXIED_PORT } else { P2P_PORT };
    let ip = nodes[at].ip;
    let mut settings = vec![
        format!("rpc.listen={}", socket(ip, RPC_PORT)),
        format!("metrics.listen={}", socket(ip, METRICS_PORT)),
        format!("database.listen={}", socket(ip, SQL_PORT)),
        "p2p.enabled=true".to_owned(),
        format!("p2p.listen={}", socket(ip, p2p_port)),
        format!("console.listen={}", socket(ip, CONSOLE_PORT)),
    ];
    if is_proxied {
        settings.push(format!("p2p.external_address={}", socket(ip, P2P_PORT)));
    }
    if is_proxied && nodes[at].cluster.is_some() {
        settings.push(format!(
            "cluster.listen={}",
            socket(ip, PROXIED_MEMBER_PORT)
        ));
    }
    let name = nodes[at].name;
    let known = nodes
        .iter()
        .filter(|other| is_bootstrap_peer(name, other.name));
    let further = options
        .peers
        .iter()
        .filter(|_| name.role() == Role::Validator);
    let known: Vec<String> = known.map(Node::peer).chain(further.cloned()).collect();
    if !known.is_empty() {
        let setting = match name.role() {
            Role::Validator => "p2p.persistent_peers",
            Role::Full => "p2p.bootstrap_peers",
        };
        settings.push(format!("{setting}={}", known.join(",")));
    }
    settings
}

/// Reports whether a node gets the address of another one at its start.
fn is_bootstrap_peer(node: NodeName, other: NodeName) -> bool {
    match (node.role(), node.number().checked_sub(1)) {
        (Role::Validator, _) => other.role() == Role::Validator && other != node,
        (Role::Full, None) => other == NodeName::new(Role::Validator, 0),
        (Role::Full, Some(before)) => other == NodeName::new(Role::Full, before),
    }
}

/// Returns a path as text, which the record can store.
pub(crate) fn path_to_text(path: &Path) -> Result<String, NetError> {
    let text = path.to_str().map(str::to_owned);
    text.ok_or_else(|| NetError::PathNotText(path.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::addresses::Subnet;
    use crate::net::directory::BaseDirectory;
    use crate::net::names::NetName;
    use crate::net::secrets::peer_key;

    fn arguments_of(name: &str, settings: &[&str]) -> Vec<String> {
        let net: NetName = "net".parse().unwrap();
        let options = Options {
            full_nodes: 3,
            settings: settings.iter().map(|&text| text.to_owned()).collect(),
            ..Options::new(net.clone())
        };
        let subnet = Subnet::of([127, 0, 9, 0].into());
        let nodes = options.node_names().into_iter().zip(0..);
        let nodes: Vec<Node> = nodes
            .map(|(name, index)| Node {
                name,
                cluster: None,
                ip: subnet.address(index),
                key: peer_key(&net, name),
                args: Vec::new(),
                process: None,
            })
            .collect();
        let at = nodes.iter().position(|node| node.name.to_string() == name);
        let directory = BaseDirectory::resolve(Some(Path::new("/base")))
            .unwrap()
            .net_directory(&net);
        arguments(&nodes, at.unwrap(), &directory, &options).unwrap()
    }

    fn is_setting(arg: &str) -> bool {
        arg.contains('=') && !arg.starts_with("--")
    }

    fn value<'a>(args: &'a [String], key: &str) -> Option<&'a str> {
        let mut values = args.iter().filter_map(|arg| arg.split_once('='));
        values.find(|(set, _)| *set == key).map(|(_, value)| value)
    }

    #[test]
    fn validator_has_a_key_and_knows_all_other_validators() {
        let args = arguments_of("validator-1", &[]);
        assert_eq!(
            args[..8],
            [
                "--home",
                "/base/net/validator-1",
                "--genesis",
                "/base/net/genesis.toml",
                "--validator-key",
                "validator-1",
                "--password-file",
                "/base/net/password"
            ]
        );
        assert_eq!(value(&args, "rpc.listen"), Some("127.0.9.2:26657"));
        assert_eq!(value(&args, "metrics.listen"), Some("127.0.9.2:26660"));
        assert_eq!(value(&args, "p2p.listen"), Some("127.0.9.2:26656"));
        assert_eq!(value(&args, "p2p.bootstrap_peers"), None);
        let peers: Vec<&str> = value(&args, "p2p.persistent_peers")
            .unwrap()
            .split(',')
            .collect();
        assert_eq!(peers.len(), 3);
        let key = peer_key(&"net".parse().unwrap(), "validator-0".parse().unwrap());
        assert_eq!(peers[0], format!("{key}@127.0.9.1:26656"));
    }

    #[test]
    fn full_node_has_no_key_and_knows_one_node() {
        for (name, known) in [
            ("full-0", "127.0.9.1:26656"),
            ("full-1", "127.0.9.5:26656"),
            ("full-2", "127.0.9.6:26656"),
        ] {
            let args = arguments_of(name, &[]);
            assert!(!args.contains(&"--validator-key".to_owned()));
            assert_eq!(value(&args, "p2p.persistent_peers"), None);
            let peer = value(&args, "p2p.bootstrap_peers").unwrap();
            assert_eq!(peer.split_once('@').unwrap().1, known);
        }
    }

    #[test]
    fn settings_of_the_caller_override_the_defaults() {
        let args = arguments_of(
            "validator-0",
            &["p2p.connections_per_address_max=1", "log.filter=a=b"],
        );
        let given = args
            .iter()
            .filter(|arg| arg.starts_with("p2p.connections_per_address_max="));
        assert_eq!(
            given.collect::<Vec<_>>(),
            ["p2p.connections_per_address_max=1"]
        );
        assert_eq!(value(&args, "log.filter"), Some("a=b"));
        assert_eq!(value(&args, "p2p.allow_private_addresses"), Some("true"));
        let sets = args.iter().filter(|arg| *arg == "--set").count();
        let settings = args.iter().filter(|arg| is_setting(arg)).count();
        assert_eq!(sets, settings);
    }

    #[test]
    fn settings_assigned_by_the_network_are_not_given_twice() {
        // A node exits at its start if a setting is given twice.
        for name in ["validator-0", "full-1"] {
            for setting in own_settings_of(name) {
                let mut options = Options::new("net".parse().unwrap());
                options.settings = vec![setting.clone()];
                assert!(options.check().is_err(), "{setting}");
            }
        }
    }

    fn own_settings_of(name: &str) -> Vec<String> {
        let args = arguments_of(name, &[]);
        let preferred = |arg: &&String| {
            DEFAULT_SETTINGS
                .iter()
                .chain([&SINGLE_ROLES])
                .any(|(key, _)| arg.starts_with(key))
        };
        let own = args.iter().filter(|arg| is_setting(arg) && !preferred(arg));
        own.cloned().collect()
    }
}
