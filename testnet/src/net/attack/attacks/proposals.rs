//! Validator that proposes blocks for many rounds at once.

use std::time::Duration;

use pyralog_api::PyralogClient;
use pyralog_consensus::{Message, Proposal, Turn, proposer};
use pyralog_driver::{BlockMessage, CompactBlock};
use pyralog_p2p::Channel;
use pyralog_primitives::block::{BLOCK_TRANSACTION_COUNT_MAX, tx_root};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::vote::SignedProposal;
use pyralog_primitives::{Hash, Round, SecretKey, SignBytes, SignedTransactionId, TimestampMs};
use tokio::time::sleep;

use super::frames::attack_each_node;
use crate::net::attack::monitor::NodeMonitor;
use crate::net::attack::{Attack, AttackRun, Targets};

/// Rounds of the forged proposals. The first rounds are left to the running validator,
/// which would otherwise sign two proposals for one round.
const ROUNDS: std::ops::RangeInclusive<u32> = 4..=24;
/// How long the attacker stays connected to see whether the nodes request the blocks.
const CONNECTION_TIME: Duration = Duration::from_secs(2);

/// Sends signed proposals for later rounds, with blocks of the maximum number of
/// transactions. A node that logged or executed them would have no capacity left to vote.
pub(super) async fn long_proposals(targets: &Targets, watch: &NodeMonitor) -> AttackRun {
    let mut done = AttackRun::default();
    let attacker = targets.attacker(Attack::LongProposals, 0);
    if watch.consensus().has_forks() {
        return AttackRun::skipped("this consensus has no rounds");
    }
    let Some(key) = watch.validator_key() else {
        return AttackRun::skipped("no validator runs");
    };
    let proposals = proposals(watch, &key).await;
    let count = proposals.len() / 2;
    let ended = attack_each_node(targets, &attacker, async |mut peer| {
        let mut streams = peer.connect().await?;
        for (channel, message) in &proposals {
            streams.send(*channel, message).await?;
        }
        sleep(CONNECTION_TIME).await;
        Ok(())
    })
    .await;
    let what = format!("{count} proposals for later rounds, with blocks of the maximum size");
    done.record_sent(&what, &attacker, &ended, None);
    done
}

/// Returns the proposals of a validator for its later turns, with their blocks.
async fn proposals(watch: &NodeMonitor, key: &SecretKey) -> Vec<(Channel, Vec<u8>)> {
    let Ok(view) = watch.client().block(None).await else {
        return Vec::new();
    };
    let (genesis, validators) = (watch.genesis(), watch.validators());
    let mut compact = CompactBlock::from_block(&view.block);
    let ids = (0..BLOCK_TRANSACTION_COUNT_MAX).map(|number| {
        let hash = blake3::hash(&number.to_le_bytes());
        SignedTransactionId::new(Hash::new(*hash.as_bytes()))
    });
    compact.transactions = List::new(ids.collect()).expect("as many as there may be");
    compact.header.tx_root = tx_root(compact.transactions.iter().copied());
    let validator = key.public_key().address();
    compact.header.proposer = validator;
    // The next height, on top of the last block.
    let Some(height) = compact.header.height.next() else {
        return Vec::new();
    };
    compact.header.height = height;
    compact.header.parent = view.id;
    compact.header.parent_certificate = view.certificate.hash();
    compact.parent_certificate = Some(view.certificate);
    let is_own = |round: &Round| {
        let index = proposer(&validators, Turn::of(height, *round));
        validators.address(index) == Some(validator)
    };
    let mut messages = Vec::new();
    for round in ROUNDS.map(Round::new).filter(is_own) {
        let time = compact.header.time.get() + 1;
        compact.header.time = TimestampMs::new(time);
        let value = compact.header.id();
        let bytes = SignBytes::proposal(genesis, height, round, value, None);
        let proposal = Message::Proposal(Proposal {
            signed_proposal: SignedProposal {
                height,
                round,
                value,
                valid_round: None,
                validator,
                signature: key.sign(&bytes),
            },
            justification: None,
        });
        let block = BlockMessage::Compact(Box::new(compact.clone()));
        messages.push((Channel::Consensus, proposal.encode()));
        messages.push((Channel::Blocks, block.encode()));
    }
    messages
}
