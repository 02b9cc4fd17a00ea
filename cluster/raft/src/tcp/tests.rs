use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use pyralog_primitives::Hash;
use pyralog_primitives::codec::Canonical as _;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::*;
use crate::error::MembershipError;
use crate::group::{ElectionTiming, Group, Role};
use crate::host::RaftHost;
use crate::log::LogStore;
use crate::message::Request;
use crate::simulation::machine::ListMachine;
use crate::types::{GroupId, LogId};
use pyralog_members::frame::{FrameReader, write_frame};

const GROUP: GroupId = GroupId::new(1);
const MEMBERS: [u8; 3] = [1, 2, 3];

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; SecretKey::SEED_BYTES])
}

/// Member that listens on loopback.
struct Node {
    host: RaftHost,
    network: TcpNetwork,
    machine: ListMachine,
    server: JoinHandle<()>,
}

async fn listen() -> (TcpListener, SocketAddr) {
    let address = SocketAddr::from(([127, 0, 0, 1], pyralog_kit::reserve_port()));
    (TcpListener::bind(address).await.unwrap(), address)
}

impl Node {
    fn start(number: u8, dir: &Path, listener: TcpListener) -> Self {
        let network = TcpNetwork::new(&key(number));
        let members = MEMBERS.map(|other| (MemberId::new(other.into()), key(other).public_key()));
        network.set_members(members);
        let id = MemberId::new(number.into());
        let dir = dir.join(number.to_string());
        let logs = LogStore::open(&dir, Hash::new([0; 32]), id).unwrap();
        let host = RaftHost::open(id, logs, network.clone());
        Self {
            server: tokio::spawn(network.clone().serve(listener, host.clone())),
            host,
            network,
            machine: ListMachine::default(),
        }
    }

    async fn start_group(&self, id: GroupId, timing: ElectionTiming) -> Group {
        let machine = if id == GROUP {
            self.machine.clone()
        } else {
            ListMachine::default()
        };
        let group = self.host.start_group(id, Arc::new(machine), timing);
        group.await.unwrap()
    }

    async fn stop(self) {
        self.server.abort();
        self.host.close().await;
    }
}

fn members(addresses: &[SocketAddr]) -> BTreeMap<MemberId, Member> {
    let members = MEMBERS.iter().zip(addresses).map(|(number, address)| {
        let member = Member::new(
            address.to_string(),
            String::new(),
            key(*number).public_key(),
        );
        (MemberId::new((*number).into()), member.unwrap())
    });
    members.collect()
}

/// Proposes a command to each member until one accepts it. Returns its position in the list.
async fn propose(nodes: &[Node], command: Bytes) -> usize {
    loop {
        for node in nodes {
            let group = node.host.group(GROUP).unwrap();
            if let Ok(reply) = group.propose(command.clone()).await {
                group.wait_for_read().await.unwrap();
                assert!(node.machine.commands().contains(&command));
                return usize::from_be_bytes(reply.try_into().unwrap());
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_survives_the_loss_of_its_leader() {
    let dir = tempfile::tempdir().unwrap();
    let (mut nodes, members) = start_nodes(dir.path()).await;
    for node in &nodes {
        node.start_group(GROUP, ElectionTiming::Fast).await;
    }
    let group = nodes[0].host.group(GROUP).unwrap();
    group.initialize(members.clone()).await.unwrap();

    let mut last = None;
    for number in 0..20 {
        let position = Some(propose(&nodes, format!("{number}").into()).await);
        assert!(position > last);
        last = position;
    }
    // Longer than the entries that are read at once.
    propose(&nodes, vec![1; 3 * 1024 * 1024].into()).await;

    let leader = nodes.iter().position(|node| {
        let status = node.host.group(GROUP).unwrap().status();
        status.leader == Some(node.host.member())
    });
    let number = leader.unwrap_or(0);
    let leader = nodes.remove(number);
    let address = members[&leader.host.member()].address().to_owned();
    leader.stop().await;
    propose(&nodes, "without the old leader".into()).await;

    let listener = TcpListener::bind(address).await.unwrap();
    let restarted = Node::start(MEMBERS[number], dir.path(), listener);
    restarted.start_group(GROUP, ElectionTiming::Fast).await;
    // The test ends only when the member has received all commands.
    while restarted.machine.commands() != nodes[0].machine.commands() {
        sleep(Duration::from_millis(20)).await;
    }
    nodes.push(restarted);
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_member_receives_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, members) = start_nodes(dir.path()).await;
    for node in &nodes {
        node.start_group(GROUP, ElectionTiming::Normal).await;
    }
    let group = nodes[0].host.group(GROUP).unwrap();
    let (first, second) = (nodes[0].host.member(), nodes[1].host.member());
    let voters = [(first, members[&first].clone())];
    group
        .initialize(voters.into_iter().collect())
        .await
        .unwrap();
    for number in 0..40 {
        propose(&nodes[..1], format!("{number}").into()).await;
    }
    group.raft.trigger().snapshot().await.unwrap();
    let last = group.status().applied.map(LogId::from);
    let wait = group.raft.wait(None);
    let synced = wait.metrics(|metrics| metrics.snapshot >= last, "sync");
    synced.await.unwrap();
    group.raft.trigger().purge_log(30).await.unwrap();

    let peer = Peer {
        id: second,
        member: members[&second].clone(),
    };
    group.add_learner_with_log(peer).await.unwrap();
    let voters = [first, second].into_iter().collect();
    group.set_voters(voters).await.unwrap();
    propose(&nodes[..1], "last".into()).await;
    while nodes[1].machine.commands() != nodes[0].machine.commands() {
        sleep(Duration::from_millis(20)).await;
    }
    assert!(nodes[1].machine.snapshot_count() > 0);
    assert_eq!(group.status().voters.len(), 2);
    for node in nodes {
        node.stop().await;
    }
}

/// Sends a heartbeat without groups.
async fn call(
    network: &TcpNetwork,
    address: SocketAddr,
    key: &SecretKey,
) -> Result<Response, CallError> {
    let peer = Peer {
        id: MemberId::new(1),
        member: Member::new(address.to_string(), String::new(), key.public_key()).unwrap(),
    };
    let message = Message::Heartbeats(codec::List::default());
    network.call(peer, Class::Control, message).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_talk_only_to_known_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (listener, address) = listen().await;
    let node = Node::start(1, dir.path(), listener);

    let response = call(&TcpNetwork::new(&key(2)), address, &key(1)).await;
    assert!(
        matches!(response, Ok(Response::Heartbeats(_))),
        "{response:?}"
    );
    let response = call(&TcpNetwork::new(&key(9)), address, &key(1)).await;
    assert!(
        matches!(response, Ok(Response::UnknownMember)),
        "{response:?}"
    );
    let response = call(&TcpNetwork::new(&key(2)), address, &key(3)).await;
    assert!(response.is_err(), "the client expects another server");
    node.stop().await;
}

/// Handler that returns each request.
struct Echo;

impl crate::RequestHandler for Echo {
    fn handle(&self, _: MemberId, request: Vec<u8>) -> BoxFuture<'static, Vec<u8>> {
        async { request }.boxed()
    }
}

/// Starts a member that echoes requests, and accepts key 9 as a guest.
async fn start_echo(dir: &Path) -> (Node, Peer) {
    let (listener, address) = listen().await;
    let node = Node::start(1, dir, listener);
    node.host.set_service(Arc::new(Echo));
    node.host.set_forwarded_handler(Arc::new(Echo));
    node.network
        .set_guests([(MemberId::new(99), key(9).public_key())]);
    let (id, member) = members(&[address]).pop_first().unwrap();
    (node, Peer { id, member })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guests_reach_only_the_service() {
    let dir = tempfile::tempdir().unwrap();
    let (node, peer) = start_echo(dir.path()).await;
    let guest = || TcpNetwork::new(&key(9));
    assert_eq!(
        guest().send_request(peer.clone(), vec![7]).await.unwrap(),
        [7]
    );
    let forward = async |length| {
        guest()
            .forward(peer.clone(), ConnectionClass::Requests, vec![7; length])
            .await
    };
    assert_eq!(
        forward(1).await.unwrap_err().kind(),
        io::ErrorKind::PermissionDenied
    );
    // The member closes the connection instead of reading a long frame.
    assert_eq!(
        forward(1 << 20).await.unwrap_err().kind(),
        io::ErrorKind::Other
    );
    let response = call(&guest(), peer.member.address().parse().unwrap(), &key(1)).await;
    assert!(
        matches!(response, Ok(Response::UnknownMember)),
        "{response:?}"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_requests_and_responses_do_not_block_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let (node, peer) = start_echo(dir.path()).await;
    let network = TcpNetwork::new(&key(2));
    let requests =
        (0..4).map(|_| network.forward(peer.clone(), ConnectionClass::Queries, vec![7; 12 << 20]));
    for response in join_all(requests).await {
        assert_eq!(response.unwrap().len(), 12 << 20);
    }
    node.stop().await;
}

#[tokio::test]
async fn frames_are_read_from_any_parts() {
    let mut bytes = Vec::new();
    write_frame(&mut bytes, 5, b"first").await.unwrap();
    write_frame(&mut bytes, 6, b"").await.unwrap();
    let stream = tokio_stream_of_single_bytes(bytes);
    let mut frames = FrameReader::new(stream);
    let (number, body) = frames.next(1 << 20).await.unwrap().unwrap();
    assert_eq!((number, body.as_ref()), (5, b"first".as_slice()));
    let (number, body) = frames.next(1 << 20).await.unwrap().unwrap();
    assert_eq!((number, body.as_ref()), (6, b"".as_slice()));
    assert!(frames.next(1 << 20).await.unwrap().is_none());

    let mut frames = FrameReader::new([0xff; 20].as_slice());
    assert!(frames.next(1 << 20).await.is_err(), "the frame is too long");
    let mut frames = FrameReader::new([0, 0, 0, 9, 1].as_slice());
    assert!(
        frames.next(1 << 20).await.is_err(),
        "the frame is truncated"
    );
}

fn tokio_stream_of_single_bytes(bytes: Vec<u8>) -> tokio::io::DuplexStream {
    let (mut writer, reader) = tokio::io::duplex(1);
    tokio::spawn(async move {
        use tokio::io::AsyncWriteExt as _;
        writer.write_all(&bytes).await.unwrap();
    });
    reader
}

#[test]
fn request_for_an_unknown_version_is_rejected() {
    let end = Request::EndSnapshot { chunk_count: 3 };
    let mut message = Message::Group(GROUP, end).encode();
    assert!(Message::decode(&message).is_ok());
    message[9] = 200;
    assert!(Message::decode(&message).is_err());
}

/// Returns the CPU time of this process.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split(' ').collect();
    let ticks: u64 = fields[12].parse::<u64>().unwrap() + fields[13].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

/// Starts three members.
async fn start_nodes(dir: &Path) -> (Vec<Node>, BTreeMap<MemberId, Member>) {
    let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
    for number in MEMBERS {
        let (listener, address) = listen().await;
        addresses.push(address);
        nodes.push(Node::start(number, dir, listener));
    }
    (nodes, members(&addresses))
}

/// Starts groups whose leaders are spread over the members, and commits a command in each.
async fn start_groups(
    nodes: &[Node],
    members: &BTreeMap<MemberId, Member>,
    count: usize,
) -> Vec<GroupId> {
    let ids: Vec<GroupId> = (2..).map(GroupId::new).take(count).collect();
    for (id, initializer) in ids.iter().zip(nodes.iter().cycle()) {
        for node in nodes {
            node.start_group(*id, ElectionTiming::Normal).await;
        }
        let group = initializer.host.group(*id).unwrap();
        group.initialize(members.clone()).await.unwrap();
    }
    commit_in_all(nodes, &ids).await;
    ids
}

/// Commits a command in each group, on the member that leads it.
async fn commit_in_all(nodes: &[Node], ids: &[GroupId]) {
    let commits = ids.iter().map(async |id| {
        loop {
            for node in nodes {
                let group = node.host.group(*id).unwrap();
                if group.status().role == Role::Leader && group.propose("command").await.is_ok() {
                    return;
                }
            }
            sleep(Duration::from_millis(100)).await;
        }
    });
    let commits = timeout(Duration::from_mins(1), join_all(commits));
    commits.await.expect("each group commits");
}

/// Returns the terms of all groups on all members.
fn terms(nodes: &[Node]) -> Vec<u64> {
    let groups = nodes.iter().flat_map(|node| node.host.groups());
    groups.map(|group| group.status().term).collect()
}

/// Stops the member that leads the most groups, without a transfer, and commits in each group again.
async fn lose_a_member(mut nodes: Vec<Node>, ids: &[GroupId]) {
    let led_count = |node: &Node| {
        let groups = node.host.groups().into_iter();
        let led = groups.filter(|group| group.status().role == Role::Leader);
        led.count()
    };
    nodes.sort_by_cached_key(led_count);
    let lost = nodes.pop().unwrap();
    let (lost_count, start) = (led_count(&lost), Instant::now());
    lost.stop().await;
    commit_in_all(&nodes, ids).await;
    println!(
        "all {} groups commit {:.1?} after the loss of the leader of {lost_count}",
        ids.len(),
        start.elapsed()
    );
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_groups_commit_after_the_loss_of_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, members) = start_nodes(dir.path()).await;
    let ids = start_groups(&nodes, &members, 6).await;
    while !nodes.iter().all(|node| node.host.0.ticker.is_idle()) {
        sleep(Duration::from_millis(20)).await;
    }
    lose_a_member(nodes, &ids).await;
}

/// Measures what idle groups cost, and how long they take to replace a member: run it with `--release`,
/// `--ignored` and `--nocapture`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "measures for half a minute"]
async fn idle_groups() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, members) = start_nodes(dir.path()).await;
    let start = Instant::now();
    let ids = start_groups(&nodes, &members, 300).await;
    println!("300 groups with 3 members started in {:?}", start.elapsed());
    sleep(Duration::from_secs(5)).await;
    let first_terms = terms(&nodes);
    let (time, start) = (cpu_time(), Instant::now());
    sleep(Duration::from_secs(20)).await;
    let time = cpu_time().saturating_sub(time);
    let share = time.as_secs_f64() / start.elapsed().as_secs_f64();
    println!(
        "idle: {:.1} % of a core for each member",
        100.0 * share / 3.0
    );
    assert_eq!(terms(&nodes), first_terms, "idle groups keep their leaders");
    lose_a_member(nodes, &ids).await;
}

/// Measures commands of 100 bytes from 256 clients, on three members that share the disk and the CPU:
/// run it like `idle_groups`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "measures for some seconds"]
async fn throughput() {
    let dir = tempfile::tempdir().unwrap();
    let (nodes, members) = start_nodes(dir.path()).await;
    for node in &nodes {
        node.start_group(GROUP, ElectionTiming::Normal).await;
    }
    let group = nodes[0].host.group(GROUP).unwrap();
    group.initialize(members).await.unwrap();
    propose(&nodes[..1], "first".into()).await;

    let start = Instant::now();
    let clients = (0..256).map(|_| {
        let group = group.clone();
        tokio::spawn(async move {
            let mut count = 0;
            while start.elapsed() < Duration::from_secs(5) {
                group.propose(vec![1; 100]).await.unwrap();
                count += 1;
            }
            count
        })
    });
    let clients: Vec<_> = clients.collect();
    let mut count = 0;
    for client in clients {
        count += client.await.unwrap();
    }
    let rate = f64::from(count) / start.elapsed().as_secs_f64();
    println!("{rate:.0} commands per second");
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_leads_again_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let machine = ListMachine::default();
    for number in 0..2 {
        let (listener, address) = listen().await;
        let mut node = Node::start(1, dir.path(), listener);
        node.machine = machine.clone();
        let group = node.start_group(GROUP, ElectionTiming::Normal).await;
        if number == 0 {
            let voters = members(&[address]);
            group.initialize(voters.clone()).await.unwrap();
            let again = group.initialize(voters).await;
            assert!(matches!(again, Err(MembershipError::Rejected(_))));
        }
        let nodes = [node];
        assert_eq!(propose(&nodes, format!("{number}").into()).await, number);
        let [node] = nodes;
        node.stop().await;
    }
}

#[test]
fn flood_evicts_its_own_oldest_connection() {
    let evicted =
        |hosts: &[u8]| server::select_victim(hosts.iter().map(|host| [10, 0, 0, *host].into()));
    assert_eq!(evicted(&[1, 9, 2, 9, 9, 2]), Some(1));
    assert_eq!(evicted(&[2, 1, 3]), Some(0));
    let ips = ["fd00:1::1", "fd00:2::1", "fd00:2::2"].map(|ip| ip.parse().unwrap());
    assert_eq!(server::select_victim(ips.into_iter()), Some(1));
}
