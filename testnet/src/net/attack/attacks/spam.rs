//! Well-formed messages that are forged or repeated.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use libp2p::Stream;
use pyralog_api::PyralogClient;
use pyralog_driver::tx_gossip::{BatchId, TxMessage};
use pyralog_p2p::Channel;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, Nonce, Signature};
use tokio::time::{Instant, sleep};

use super::frames::attack_each_node;
use crate::Account;
use crate::net::attack::monitor::NodeMonitor;
use crate::net::attack::raw::{DisconnectReason, frame, receive, write};
use crate::net::attack::{Attack, AttackRun, Targets};

/// Interval between batches of transactions.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum duration of the batches, if no node closes the connection.
const BATCHES_MAX: Duration = Duration::from_secs(20);
/// Number of messages of a validator that are replayed.
const REPLAYED_MESSAGE_COUNT: usize = 8;
/// Number of replays before the attacker checks for newer messages.
const REPEATS: usize = 32;
/// Maximum duration of the replays, if no node closes the connection.
const REPEAT_MAX: Duration = Duration::from_mins(1);

/// Sends forged transactions among valid ones. The neighbours of a node that forwarded
/// them would ban it.
pub(super) async fn forged_transactions(targets: &Targets, watch: &NodeMonitor) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::ForgedTransactions, 0);
    let Ok(status) = watch.client().node_status().await else {
        return AttackRun::skipped("no node reports its status");
    };
    let poor = Account::of(targets.attacker(Attack::ForgedTransactions, 1).key);
    let pay = |nonce| {
        let amount = Amount::new(1);
        poor.sign_payment(&status, Nonce::new(nonce), poor.address(), amount)
    };
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        let end = Instant::now() + BATCHES_MAX;
        for number in 1.. {
            if peer.has_ended() {
                return Err(DisconnectReason::Closed);
            }
            if Instant::now() >= end {
                break;
            }
            let forged = Transaction {
                signature: Signature::new([7; 64]),
                ..pay(number)
            };
            let transactions = vec![pay(0), forged];
            let message = TxMessage::Transactions {
                batch: BatchId::new(number),
                transactions: List::new(transactions).expect("they are few"),
            };
            streams
                .send(Channel::Transactions, &message.encode())
                .await?;
            sleep(BATCH_INTERVAL).await;
        }
        Ok(())
    })
    .await;
    let what = "forged transactions among valid ones";
    done.record_sent(what, &attacker, &ended, Some("invalid transaction"));
    done
}

/// Replays the last messages of validators as fast as the nodes read them, while payments
/// are made.
pub(super) async fn replayed_votes(targets: &Targets, watch: &NodeMonitor) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::ReplayedVotes, 0);
    // Full nodes send no votes: they receive those of the validators.
    let received = RefCell::new(VecDeque::new());
    let channel = if watch.consensus().has_forks() {
        Channel::Blocks
    } else {
        Channel::Consensus
    };
    let deed = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        let to_node = streams.to_node.remove(&channel);
        let from_node = streams.from_node.remove(&channel);
        let (mut to_node, mut from_node) =
            to_node.zip(from_node).ok_or(DisconnectReason::Closed)?;
        tokio::select! {
            ended = record(&mut from_node, channel, &received) => ended,
            ended = repeat(&mut to_node, &received) => ended,
        }
    });
    let payments = async {
        for by in 0..3 {
            // The finality of payments is checked after the attack.
            let _ = watch.pay(by).await;
        }
    };
    let (ended, ()) = tokio::join!(deed, payments);
    let what = format!("replays of the last {REPLAYED_MESSAGE_COUNT} messages of each validator");
    done.record_sent(&what, &attacker, &ended, Some("message rate exceeded"));
    done
}

/// Records the last messages of a node.
async fn record(
    from_node: &mut Stream,
    channel: Channel,
    received: &RefCell<VecDeque<Vec<u8>>>,
) -> Result<(), DisconnectReason> {
    loop {
        let message = receive(from_node).await?;
        // The first frame is the hello message.
        if pyralog_driver::NetworkMessage::decode(channel, &message).is_ok() {
            let mut received = received.borrow_mut();
            received.push_back(frame(&message));
            if received.len() > REPLAYED_MESSAGE_COUNT {
                received.pop_front();
            }
        }
    }
}

async fn repeat(
    to_node: &mut Stream,
    received: &RefCell<VecDeque<Vec<u8>>>,
) -> Result<(), DisconnectReason> {
    let end = Instant::now() + REPEAT_MAX;
    while Instant::now() < end {
        let frames = received
            .borrow()
            .iter()
            .flatten()
            .copied()
            .collect::<Vec<u8>>();
        if frames.is_empty() {
            sleep(BATCH_INTERVAL).await;
        } else {
            write(to_node, &frames.repeat(REPEATS)).await?;
        }
    }
    Ok(())
}
