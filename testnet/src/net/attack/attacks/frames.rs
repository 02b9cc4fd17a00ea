//! Attacks with garbage, and with frames that are too long.

use std::time::Duration;

use pyralog_p2p::{Channel, MESSAGE_BYTES_MAX};
use tokio::task::JoinSet;

use crate::net::attack::raw::{Attacker, DisconnectReason, RawPeer, frame, write};
use crate::net::attack::sockets::{
    ConnectionBehavior, ConnectionOutcome, INVALID_PAYLOADS, run_connection,
};
use crate::net::attack::{Attack, AttackRun, Targets};

/// Number of invalid messages until a ban: each costs 20 of 50 points, and the attacker
/// reconnects if its connection closes earlier.
pub(super) const MESSAGE_COUNT: usize = 8;
/// Maximum time for a node to close an invalid connection: longer than its timeout for
/// the hello message.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum length of a hello message.
const HELLO_BYTES: usize = 100;
/// Length of long messages in a short attack.
const SHORTER_BYTES: usize = 1024 * 1024;
/// Garbage: neither a hello message nor a valid message on any channel.
pub(super) const GARBAGE: [u8; 600] = [0xa7; 600];

/// Sends garbage on raw TCP connections, as the hello message, and on each channel.
pub(super) async fn garbage(targets: &Targets) -> AttackRun {
    let mut done = AttackRun::default();
    let on_streams = async {
        garbage_as_hello(targets, &mut done).await;
        for (number, channel) in (1..).zip(Channel::ALL) {
            garbage_on_channel(targets, number, channel, &mut done).await;
        }
    };
    let (bare, ()) = tokio::join!(garbage_on_raw_connections(targets), on_streams);
    done.sent.push(bare);
    done
}

async fn garbage_as_hello(targets: &Targets, done: &mut AttackRun) {
    let attacker = targets.attacker(Attack::Garbage, 0);
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        let mut stream = peer.first_stream().await?;
        write(&mut stream, &frame(&GARBAGE[..HELLO_BYTES])).await?;
        Err(peer.wait_until_closed().await)
    })
    .await;
    done.record_sent(
        "garbage as the hello message",
        &attacker,
        &ended,
        Some("invalid handshake"),
    );
}

async fn garbage_on_channel(
    targets: &Targets,
    number: u32,
    channel: Channel,
    done: &mut AttackRun,
) {
    let mut attacker = targets.attacker(Attack::Garbage, number);
    // After five bans, a node refuses the address before it sees any garbage.
    if number >= 5 {
        attacker.from = targets.source_address(Attack::Garbage, 3);
    }
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        for _ in 0..MESSAGE_COUNT {
            streams.send(channel, &GARBAGE).await?;
        }
        Err(peer.wait_until_closed().await)
    })
    .await;
    let what = format!("{MESSAGE_COUNT} garbage messages on the {channel} channel");
    done.record_sent(&what, &attacker, &ended, Some("undecodable"));
}

/// Sends each of the prepared payloads on a raw TCP connection to each node.
async fn garbage_on_raw_connections(targets: &Targets) -> String {
    let mut tries = JoinSet::new();
    for node in targets.nodes.clone() {
        for bytes in INVALID_PAYLOADS {
            let from = targets.source_address(Attack::Garbage, 2);
            tries.spawn(run_connection(
                from,
                node,
                ConnectionBehavior::Bytes(bytes, CLOSE_TIMEOUT),
            ));
        }
    }
    let ends = tries.join_all().await;
    let held = ends
        .iter()
        .filter(|end| **end == ConnectionOutcome::StayedOpen)
        .count();
    let count = ends.len();
    format!("{count} raw connections that start with garbage: {held} were not closed")
}

/// Sends frames with an excessive length prefix, messages of the maximum length, and a
/// second stream for a channel.
pub(super) async fn oversize(targets: &Targets) -> AttackRun {
    let mut done = AttackRun::default();
    let by = |number| targets.attacker(Attack::Oversize, number);
    let longest = u32::try_from(MESSAGE_BYTES_MAX).expect("a message is shorter than 4 GiB");
    for (number, announced) in [(0, u32::MAX), (1, longest + 1)] {
        let attacker = by(number);
        let ended = attack_each_node(targets, &attacker, async |mut peer| {
            let mut streams = peer.connect().await?;
            let length = announced.to_le_bytes();
            streams.write(Channel::Queries, &length).await?;
            Err(peer.wait_until_closed().await)
        })
        .await;
        let what = format!("a frame with a length prefix of {announced} bytes");
        done.record_sent(&what, &attacker, &ended, Some("announced a frame"));
    }
    let attacker = by(2);
    let bytes = if targets.strength.is_full() {
        MESSAGE_BYTES_MAX
    } else {
        SHORTER_BYTES
    };
    let garbage = vec![0xa7; bytes];
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        for _ in 0..MESSAGE_COUNT {
            streams.send(Channel::Queries, &garbage).await?;
        }
        Err(peer.wait_until_closed().await)
    })
    .await;
    let what = format!("{MESSAGE_COUNT} garbage messages of {bytes} bytes");
    done.record_sent(&what, &attacker, &ended, Some("undecodable"));
    let mut attacker = by(3);
    attacker.channels.push(Channel::Consensus);
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        Err(peer.wait_until_closed().await)
    })
    .await;
    let what = "two streams for one channel";
    done.record_sent(what, &attacker, &ended, Some("second stream"));
    done
}

/// Runs the same attack on every node concurrently, as one attacker. Returns how each
/// connection ended.
pub(super) async fn attack_each_node(
    targets: &Targets,
    attacker: &Attacker,
    deed: impl AsyncFn(RawPeer) -> Result<(), DisconnectReason>,
) -> Vec<Result<(), DisconnectReason>> {
    let nodes = targets.nodes.iter();
    let deeds = nodes.map(|node| deed(RawPeer::dial(attacker.clone(), *node)));
    futures::future::join_all(deeds).await
}
