//! Plain descriptions of a consensus: its finality, the faults that it tolerates, and its cost.

use pyralog_primitives::DurationMs;
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use serde::Serialize;

use crate::consensus::Consensus;
use crate::genesis::Genesis;
use crate::quantity::format_period;

/// Consequences of the consensus of a genesis, for its validators.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// Meaning of "final".
    pub finality: String,
    /// Usual time until a block is final.
    pub latency: String,
    /// Condition under which no two nodes finalize different blocks.
    pub safety: String,
    /// Condition under which blocks become final.
    pub liveness: String,
    /// Behaviour during a network partition.
    pub partition: String,
    /// Means that a forger of proofs needs.
    pub forgery: String,
    /// Resources that the consensus uses.
    pub cost: String,
}

impl Consensus {
    /// Returns the meaning of "final", in a few words.
    pub fn finality_text(&self) -> String {
        const ATTESTED: &str = "over 2/3 of the stake has attested in two consecutive epochs";
        match self {
            Self::Solo(_) => "the only validator has signed".to_owned(),
            Self::Pbft(_) | Self::Tendermint(_) => {
                "over 2/3 of the voting power has signed".to_owned()
            }
            Self::Zoned(_) => "zones with over 2/3 of the voting power have signed".to_owned(),
            Self::Raft(_) => "over 1/2 of the voting power has stored the block".to_owned(),
            Self::Pow { confirmations, .. } => {
                format!("{confirmations} mined blocks follow; probabilistic finality")
            }
            Self::Pos { .. } | Self::PowPos { .. } => ATTESTED.to_owned(),
            Self::PosPowFallback { confirmations, .. } => {
                format!(
                    "over 2/3 has attested in two epochs, or {confirmations} mined blocks follow"
                )
            }
        }
    }

    /// Returns the usual age of the last final block just before the next one becomes final.
    pub fn finality_delay(&self) -> DurationMs {
        let interval = self.block_interval().get();
        DurationMs::new(match (self, self.slots()) {
            (Self::Pow { confirmations, .. }, _) => (confirmations.get() + 1) * interval,
            (_, Some(slots)) => 2 * slots.epoch_duration().get() + interval,
            _ => interval,
        })
    }
}

impl Genesis {
    /// Explains the consensus.
    pub fn explain_consensus(&self) -> Explanation {
        let consensus = self.consensus();
        let (count, tolerated) = (self.validators().len(), self.tolerated_count());
        let (noun, share) = match consensus {
            Consensus::Zoned(_) => ("zones", "1/3"),
            Consensus::Raft(_) => ("validators", "1/2"),
            _ => ("validators", "1/3"),
        };
        let any = format!("any {tolerated} of these {count} {noun}");
        let mut explanation = Explanation {
            finality: consensus.finality_text(),
            latency: "three message delays".to_owned(),
            safety: format!("less than 1/3 of the voting power is malicious: {any}"),
            liveness: format!("less than {share} of the voting power is down: {any}"),
            partition: "a side with a quorum continues, and the others wait".to_owned(),
            forgery: "the keys of over 2/3 of the voting power".to_owned(),
            cost: format!(
                "{} signatures for each block, each sent to all validators",
                2 * count + 1
            ),
        };
        explain_kind(consensus, count, &mut explanation);
        explanation
    }

    /// Returns the number of validators that may fail, even if they have the most power.
    pub fn tolerated_count(&self) -> usize {
        let (set, rule) = (self.validator_set(), self.consensus().finality_rule());
        let mut powers: Vec<u64> = set.iter().map(|member| member.power.get()).collect();
        powers.sort_unstable();
        let has_quorum = |kept: &usize| {
            let power = pyralog_primitives::VotingPower::new(powers[..*kept].iter().sum());
            rule.is_quorum(&set, power)
        };
        (1..=powers.len())
            .find(has_quorum)
            .map_or(0, |kept| powers.len() - kept)
    }
}

/// Replaces the parts of the explanation of a BFT consensus that differ for this kind.
fn explain_kind(consensus: &Consensus, count: usize, text: &mut Explanation) {
    let mining_cost = consensus.mining().map_or_else(String::new, |mining| {
        let rate =
            (mining.difficulty_min.get() * 1_000).div_ceil(mining.mining_interval.get().into());
        format!(
            "at least {rate} hashes per second, and {} new tokens for a block",
            mining.block_reward
        )
    });
    if let Some(slots) = consensus.slots() {
        let epoch = format_period(slots.epoch_duration());
        text.latency = format!("up to {}", format_period(consensus.finality_delay()));
        text.cost = format!(
            "{count} attestations every {epoch}; a pause of two epochs when the validators change"
        );
        text.partition = format!(
            "each side adds up to {UNFINALIZED_COUNT_MAX} blocks, but only one with a quorum finalizes them"
        );
    }
    match consensus {
        Consensus::Pbft(_) | Consensus::Tendermint(_) => {}
        Consensus::Solo(_) => {
            "one write to the disk".clone_into(&mut text.latency);
            "the only validator is honest".clone_into(&mut text.safety);
            "the only validator runs".clone_into(&mut text.liveness);
            "the key of the validator".clone_into(&mut text.forgery);
            "one signature for each block".clone_into(&mut text.cost);
        }
        Consensus::Zoned(_) => {
            text.latency
                .push_str(" between zones, and a Raft commit before each signature");
            text.liveness
                .push_str("; a zone is up while a majority of its machines is");
        }
        Consensus::Raft(_) => {
            "two message delays".clone_into(&mut text.latency);
            "no validator is malicious; a single one can cause a fork".clone_into(&mut text.safety);
            "the keys of over 1/2 of the voting power".clone_into(&mut text.forgery);
            text.cost = format!(
                "{} signatures for each block, each sent to all validators",
                count + 1
            );
        }
        Consensus::Pow {
            mining,
            confirmations,
        } => {
            let hashes = mining.difficulty_min.get() * u128::from(confirmations.get());
            text.latency = format!("about {}", format_period(consensus.finality_delay()));
            text.safety =
                format!("no attacker or partition builds a fork of over {confirmations} blocks");
            "any miner runs".clone_into(&mut text.liveness);
            text.partition =
                format!("permanent once two sides have each mined over {confirmations} blocks");
            text.forgery = format!(
                "about {hashes} hashes, and no key: a verifier cannot know the true difficulty"
            );
            text.cost = mining_cost;
        }
        Consensus::Pos { recovery_delay, .. } | Consensus::PowPos { recovery_delay, .. } => {
            let delay = format_period(*recovery_delay);
            text.safety = format!(
                "{}; after a stall of {delay}, over 1/2 can finalize, which weakens safety",
                text.safety
            );
            text.liveness = format!(
                "{}; after a stall of {delay}, it recovers if less than 1/2 is down",
                text.liveness
            );
            if consensus.mining().is_some() {
                text.liveness.push_str("; and any miner runs");
                text.cost = format!("{mining_cost}; {}", text.cost);
            }
        }
        Consensus::PosPowFallback { fallback_delay, .. } => {
            let delay = format_period(*fallback_delay);
            text.safety = format!(
                "{}; after a stall of {delay}, as under proof of work",
                text.safety
            );
            text.liveness = format!(
                "{}; after a stall of {delay}, any miner is enough",
                text.liveness
            );
            text.partition = format!(
                "a side without a quorum starts mining after {delay}, and can fork permanently"
            );
            text.forgery
                .push_str("; blocks that only miners have finalized have no proofs");
            text.cost = format!("{}; during a fallback, {mining_cost}", text.cost);
        }
    }
}
