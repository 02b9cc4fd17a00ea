//! Peers that send false chain data, or do not read responses.

use std::time::Duration;

use pyralog_api::PyralogClient;
use pyralog_driver::block_sync::RESPONSE_BYTES_MAX;
use pyralog_driver::block_sync::{
    FinalBlock, FinalBlocks, RESPONSE_BLOCK_COUNT_MAX, RequestId, SyncMessage,
};
use pyralog_p2p::Channel;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::{BlockCount, Height};
use tokio::time::{Instant, timeout};

use super::frames::attack_each_node;
use crate::net::attack::monitor::NodeMonitor;
use crate::net::attack::raw::{DisconnectReason, RawPeer, Streams};
use crate::net::attack::{Attack, AttackRun, Targets};

/// Number of requests of a peer that reads no responses.
const REQUEST_COUNT: usize = 2_000;
/// Maximum duration of the slow-reading attack, if no ban is expected.
const SLOW_READING_DURATION_MAX: Duration = Duration::from_mins(1);
/// How long the lying peer waits for requests: a node retries a peer that failed after
/// some seconds.
const LYING_SYNC_DURATION_MAX: Duration = Duration::from_mins(1);
/// Number of blocks that the lying peer claims to be ahead.
const CLAIMED_BLOCKS_AHEAD: BlockCount = BlockCount::new(1_000);
/// How long the peer that reports itself busy keeps its connections.
const BUSY_MAX: Duration = Duration::from_secs(5);

/// Requests all blocks from every node repeatedly, and reads no response.
pub(super) async fn slow_reading(targets: &Targets) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::SlowReading, 0);
    let is_long = targets.strength.is_full();
    let time = targets.strength.time;
    let end = Instant::now()
        + if is_long {
            time
        } else {
            time.min(SLOW_READING_DURATION_MAX)
        };
    let nodes = targets.nodes.iter().map(|node| {
        let attacker = attacker.clone();
        async move {
            let mut closed = 0;
            loop {
                let mut peer = RawPeer::dial(attacker.clone(), *node);
                let Ok(streams) = request_blocks_repeatedly(&mut peer).await else {
                    return (closed, None);
                };
                let rest = end.saturating_duration_since(Instant::now());
                match timeout(rest, wait_without_timeout(&mut peer)).await {
                    Ok(()) => closed += 1,
                    // The connection stays open while the nodes are checked.
                    Err(_) => return (closed, Some((peer, streams))),
                }
            }
        }
    });
    let mut closed = 0;
    for (count, held) in futures::future::join_all(nodes).await {
        closed += count;
        done.open_connections.extend(held);
    }
    let held = done.open_connections.len();
    done.sent.push(format!(
        "{REQUEST_COUNT} block requests to each node, and no response read: the nodes \
         closed {closed} connections, {held} are still open"
    ));
    done.attackers.insert(attacker.peer());
    if is_long {
        done.to_be_banned.push((attacker.peer(), "reads nothing"));
    }
    done
}

async fn request_blocks_repeatedly(peer: &mut RawPeer) -> Result<Streams, DisconnectReason> {
    let mut streams = peer.connect().await?;
    let request = get_blocks(BlockCount::new(RESPONSE_BLOCK_COUNT_MAX as u64));
    for _ in 0..REQUEST_COUNT {
        streams.send(Channel::Queries, &request).await?;
    }
    Ok(streams)
}

fn get_blocks(count: BlockCount) -> Vec<u8> {
    let get = SyncMessage::GetBlocks {
        bytes_max: RESPONSE_BYTES_MAX,
        request: RequestId::new(1),
        from: Height::FIRST,
        count,
    };
    get.encode()
}

/// Waits until the connection is closed, without a timeout.
async fn wait_without_timeout(peer: &mut RawPeer) {
    while matches!(peer.wait_until_closed().await, DisconnectReason::TimedOut) {}
}

/// Claims to be far ahead, and responds with blocks that no validator has signed.
pub(super) async fn lying_sync(targets: &Targets, watch: &NodeMonitor) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::LyingSync, 0);
    let Ok(status) = watch.client().node_status().await else {
        return AttackRun::skipped("no node reports its status");
    };
    let ahead = status
        .height
        .after(CLAIMED_BLOCKS_AHEAD)
        .unwrap_or(status.height);
    let lie = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        let truth = first_block(&mut streams).await?;
        claim_height(&mut streams, ahead).await?;
        loop {
            let message = streams.receive(Channel::Queries).await?;
            if let Ok(SyncMessage::GetBlocks { request, from, .. }) = SyncMessage::decode(&message)
            {
                let forged = List::new(vec![forge_block(&truth, from)]).expect("one is few");
                let response = FinalBlocks(forged).respond(request).encode();
                streams.send(Channel::Queries, &response).await?;
            }
        }
    });
    let ended = timeout(LYING_SYNC_DURATION_MAX, lie)
        .await
        .unwrap_or_default();
    let what = "unsigned blocks, in response to requests";
    done.record_sent(what, &attacker, &ended, Some("invalid certificate"));
    done
}

/// Claims the maximum height, and rejects all requests as a busy node does. This proves
/// no violation, so the nodes must not ban the peer; nor may they believe the height.
pub(super) async fn busy_liar(targets: &Targets) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::BusyLiar, 0);
    let nodes = targets.nodes.iter().map(|node| {
        let attacker = attacker.clone();
        async move {
            let mut peer = RawPeer::dial(attacker, *node);
            let mut streams = peer.connect().await.ok()?;
            claim_height(&mut streams, Height::new(u64::MAX))
                .await
                .ok()?;
            let refuse = refuse_all(&mut streams);
            let _ = timeout(BUSY_MAX, refuse).await;
            Some((peer, streams))
        }
    });
    let held = futures::future::join_all(nodes).await;
    done.open_connections.extend(held.into_iter().flatten());
    let held = done.open_connections.len();
    done.sent.push(format!(
        "a false maximum height, and no blocks: {held} connections are open"
    ));
    done.attackers.insert(attacker.peer());
    done
}

async fn refuse_all(streams: &mut Streams) -> Result<(), DisconnectReason> {
    loop {
        let message = streams.receive(Channel::Queries).await?;
        if let Ok(SyncMessage::GetBlocks { request, .. }) = SyncMessage::decode(&message) {
            let busy = SyncMessage::Busy { request }.encode();
            streams.send(Channel::Queries, &busy).await?;
        }
    }
}

async fn claim_height(streams: &mut Streams, height: Height) -> Result<(), DisconnectReason> {
    let status = SyncMessage::Status { height }.encode();
    streams.send(Channel::Queries, &status).await
}

/// Requests a valid block, as a template for forged ones.
async fn first_block(streams: &mut Streams) -> Result<FinalBlock, DisconnectReason> {
    let request = get_blocks(BlockCount::new(1));
    streams.send(Channel::Queries, &request).await?;
    loop {
        let message = streams.receive(Channel::Queries).await?;
        if let Ok(SyncMessage::Blocks { blocks, .. }) = SyncMessage::decode(&message)
            && let Ok(FinalBlocks(blocks)) = FinalBlocks::decode(&blocks)
            && let Some(first) = blocks.into_vec().into_iter().next()
        {
            return Ok(first);
        }
    }
}

/// Returns the block with another height, and with the original signatures.
fn forge_block(truth: &FinalBlock, height: Height) -> FinalBlock {
    let mut forged = truth.clone();
    forged.block.header.height = height;
    let value = forged.block.id();
    match &mut forged.certificate {
        Certificate::Solo {
            height: at,
            value: block,
            ..
        }
        | Certificate::Quorum {
            height: at,
            value: block,
            ..
        }
        | Certificate::Attested {
            height: at,
            value: block,
            ..
        }
        | Certificate::Work {
            height: at,
            value: block,
            ..
        } => (*at, *block) = (height, value),
    }
    forged
}
