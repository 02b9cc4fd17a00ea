//! Faults of each round, drawn from a seed.

use std::time::Duration;

use pyralog_kit::proxy::LinkConditions;

use super::participant::Duties;
use crate::TestRng;
use crate::net::Attack;
use crate::observer::MEMBER_COUNT;

/// Attacks that take seconds, and need no validator key.
const ATTACKS: [Attack; 5] = [
    Attack::Garbage,
    Attack::ForgedTransactions,
    Attack::ReplayedVotes,
    Attack::LyingSync,
    Attack::BusyLiar,
];
/// File sizes from which writes fail. With each, another file is the first to fail.
const FILE_SIZE_LIMITS: [u64; 4] = [0, 4 << 10, 64 << 10, 512 << 10];
/// Shortest round, in milliseconds.
const DURATION_MS_MIN: usize = 500;
/// Longest time for which the fault of a member outlasts its failover, in milliseconds. Too low: the member always
/// returns before it has noticed its fault. Too high: few faults per minute.
const AFTER_FAILOVER_MS_MAX: usize = 1_500;

/// Faults that a system must tolerate.
#[derive(Clone, Debug)]
pub(super) struct FaultModel {
    pub(super) node_count: usize,
    /// Nodes that may be killed, paused or run out of disk space.
    pub(super) restartable: Vec<usize>,
    /// Nodes that may lose their store, because they can sync it again.
    pub(super) resyncable: Vec<usize>,
    /// Node that can run with the key of a validator, and that validator.
    pub(super) twin: Option<(usize, usize)>,
    pub(super) can_tolerate_malicious_peers: bool,
    /// Longest partition under which finality is safe.
    pub(super) partition_max: Duration,
    pub(super) round_duration_max: Duration,
    /// Duration of every twentieth partition.
    pub(super) long_partition: Option<Duration>,
}

impl FaultModel {
    /// Returns the model of a system that tolerates crashes, full disks and all faults of links.
    pub(super) fn of_crashes(node_count: usize, round_duration_max: Duration) -> Self {
        Self {
            node_count,
            restartable: (0..node_count).collect(),
            resyncable: Vec::new(),
            twin: None,
            can_tolerate_malicious_peers: false,
            partition_max: Duration::MAX,
            round_duration_max,
            long_partition: None,
        }
    }
}

/// Fault of one round. Numbers are nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// No bytes pass between these nodes and the others.
    Partition(Vec<usize>),
    /// The node receives, but its bytes are held back.
    BlockOutbound(usize),
    /// The node sends, but receives nothing.
    BlockInbound(usize),
    SlowLinks(LinkConditions),
    ResetConnections,
    /// SIGKILL.
    Kill(Vec<usize>),
    /// SIGSTOP.
    Pause(usize),
    /// Writes beyond this file size fail.
    FullDisk {
        node: usize,
        file_bytes_max: u64,
    },
    LoseStore(usize),
    /// No bytes pass between this member and the other members. It keeps its other peers.
    PartitionMember(usize),
    /// The member loses all its files, is removed from its cluster, and joins as a new one.
    LoseDisk(usize),
    /// The node restarts with one changed byte in its store. The numbers select the file and the offset.
    CorruptStore {
        node: usize,
        file: usize,
        offset: usize,
    },
    /// The node runs with the key of the validator, so that this key signs conflicting messages.
    Twin {
        node: usize,
        validator: usize,
    },
    MaliciousPeer {
        attack: Attack,
        seed: u64,
    },
}

impl Fault {
    /// Describes the fault, given the names of the nodes.
    pub(super) fn describe(&self, names: &[&str]) -> String {
        let list = |nodes: &[usize]| match nodes.len() {
            count if count == names.len() => "all nodes".to_owned(),
            _ => nodes
                .iter()
                .map(|node| names[*node])
                .collect::<Vec<_>>()
                .join(", "),
        };
        match self {
            Self::Partition(nodes) => format!("partition {}", list(nodes)),
            Self::BlockOutbound(node) => format!("block traffic from {}", names[*node]),
            Self::BlockInbound(node) => format!("block traffic to {}", names[*node]),
            Self::SlowLinks(LinkConditions {
                delay,
                jitter,
                loss_percent,
            }) => format!(
                "delay links by {delay:?} to {:?}, lose {loss_percent} %",
                *delay + *jitter
            ),
            Self::ResetConnections => "reset all connections".to_owned(),
            Self::Kill(nodes) => format!("kill {}", list(nodes)),
            Self::Pause(node) => format!("pause {}", names[*node]),
            Self::FullDisk {
                node,
                file_bytes_max,
            } => format!(
                "fail writes of {} beyond {} KiB",
                names[*node],
                file_bytes_max >> 10
            ),
            Self::LoseStore(node) => format!("delete the store of {}", names[*node]),
            Self::PartitionMember(node) => {
                format!("partition {} from the other members", names[*node])
            }
            Self::LoseDisk(node) => format!("replace the disk of {}", names[*node]),
            Self::CorruptStore { node, .. } => format!("corrupt the store of {}", names[*node]),
            Self::Twin { node, validator } => {
                format!("run {} as a twin of {}", names[*node], names[*validator])
            }
            Self::MaliciousPeer { attack, .. } => format!("attack with {attack}"),
        }
    }
}

/// Faults that are injected together, and healed together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FaultRound {
    pub(super) faults: Vec<Fault>,
    pub(super) duration: Duration,
}

/// Endless sequence of rounds.
pub(super) struct Plan {
    rng: TestRng,
    model: FaultModel,
    /// Kinds of faults of a member that come before any kind repeats.
    due_kinds: Vec<fn(usize) -> Fault>,
}

impl Plan {
    pub(super) fn new(seed: u64, model: FaultModel) -> Self {
        let rng = TestRng::from_seed(seed);
        Self {
            rng,
            model,
            due_kinds: Vec::new(),
        }
    }

    /// Draws a member of a participant, most often one with a duty, and a round with its fault. Each four rounds have
    /// all four kinds. The duration counts from the end of the failover.
    pub(super) fn next_member_round(&mut self, duties: Duties) -> (usize, FaultRound) {
        let any = self.rng.below(MEMBER_COUNT);
        let member = [
            duties.signer,
            duties.signer,
            duties.leader,
            duties.leader,
            any,
        ][self.rng.below(5)];
        if self.due_kinds.is_empty() {
            self.due_kinds = vec![
                |member| Fault::Kill(vec![member]),
                Fault::Pause,
                Fault::PartitionMember,
                Fault::LoseDisk,
            ];
        }
        let kind = self.due_kinds.remove(self.rng.below(self.due_kinds.len()));
        let fault = match kind(member) {
            Fault::PartitionMember(_) if self.rng.one_in(3) => Fault::Partition(vec![member]),
            fault => fault,
        };
        let duration = self.rng.millis(0, AFTER_FAILOVER_MS_MAX);
        (
            member,
            FaultRound {
                faults: vec![fault],
                duration,
            },
        )
    }

    /// Draws at most one Byzantine fault, one of a process or its disk, and one of the links.
    pub(super) fn next_round(&mut self) -> FaultRound {
        let mut faults = Vec::new();
        while faults.is_empty() {
            let byzantine = self.draw_byzantine_fault();
            let twin = match byzantine {
                Some(Fault::Twin { node, .. }) => Some(node),
                _ => None,
            };
            faults.extend(
                [
                    byzantine,
                    self.draw_node_fault(twin),
                    self.draw_link_fault(),
                ]
                .into_iter()
                .flatten(),
            );
        }
        let millis_max = usize::try_from(self.model.round_duration_max.as_millis())
            .expect("a round takes seconds");
        let mut duration = self.rng.millis(DURATION_MS_MIN, millis_max);
        if faults.iter().any(|fault| {
            matches!(
                fault,
                Fault::Partition(_) | Fault::BlockOutbound(_) | Fault::BlockInbound(_)
            )
        }) {
            let long = self.model.long_partition.filter(|_| self.rng.one_in(20));
            duration = long.unwrap_or(duration).min(self.model.partition_max);
        }
        FaultRound { faults, duration }
    }

    fn draw_byzantine_fault(&mut self) -> Option<Fault> {
        match self.rng.below(4) {
            0 => self
                .model
                .twin
                .map(|(node, validator)| Fault::Twin { node, validator }),
            1 if self.model.can_tolerate_malicious_peers => Some(Fault::MaliciousPeer {
                attack: self.pick(&ATTACKS)?,
                seed: self.rng.below(usize::MAX) as u64,
            }),
            _ => None,
        }
    }

    fn draw_node_fault(&mut self, twin: Option<usize>) -> Option<Fault> {
        let mut nodes = self.model.restartable.clone();
        nodes.retain(|node| Some(*node) != twin);
        let node = self.pick(&nodes)?;
        let can_resync = self.model.resyncable.contains(&node);
        match self.rng.below(10) {
            0 => Some(Fault::Kill(nodes)),
            1 => Some(Fault::Kill(self.pick_some(nodes, 2))),
            2 => Some(Fault::Kill(vec![node])),
            3 => Some(Fault::Pause(node)),
            4 | 5 => Some(Fault::FullDisk {
                node,
                file_bytes_max: self.pick(&FILE_SIZE_LIMITS)?,
            }),
            6 if can_resync => Some(Fault::LoseStore(node)),
            7 if can_resync => Some(Fault::CorruptStore {
                node,
                file: self.rng.below(usize::MAX),
                offset: self.rng.below(usize::MAX),
            }),
            _ => None,
        }
    }

    fn draw_link_fault(&mut self) -> Option<Fault> {
        let count = self.model.node_count;
        match self.rng.below(9) {
            0 | 1 => {
                let minority = 1 + self.rng.below(count / 2);
                Some(Fault::Partition(
                    self.pick_some((0..count).collect(), minority),
                ))
            }
            2 => Some(Fault::BlockOutbound(self.rng.below(count))),
            3 => Some(Fault::BlockInbound(self.rng.below(count))),
            4 | 5 => Some(Fault::SlowLinks(LinkConditions {
                delay: self.rng.millis(5, 150),
                jitter: self.rng.millis(1, 100),
                loss_percent: self.pick(&[0, 1, 5, 15])?,
            })),
            6 => Some(Fault::ResetConnections),
            _ => None,
        }
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        (!items.is_empty()).then(|| items[self.rng.below(items.len())])
    }

    /// Returns at most `count` of the nodes, in their order.
    fn pick_some(&mut self, mut nodes: Vec<usize>, count: usize) -> Vec<usize> {
        while nodes.len() > count {
            nodes.remove(self.rng.below(nodes.len()));
        }
        nodes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::mem::discriminant;

    use super::*;

    fn rounds(seed: u64) -> Vec<FaultRound> {
        let model = FaultModel {
            restartable: vec![1, 2, 3, 4],
            resyncable: vec![2, 4],
            twin: Some((4, 3)),
            can_tolerate_malicious_peers: true,
            partition_max: Duration::from_secs(3),
            ..FaultModel::of_crashes(5, Duration::from_secs(12))
        };
        let mut plan = Plan::new(seed, model);
        (0..500).map(|_| plan.next_round()).collect()
    }

    #[test]
    fn seed_decides_the_rounds() {
        assert_eq!(rounds(1), rounds(1));
        assert_ne!(rounds(1), rounds(2));
    }

    #[test]
    fn plan_has_every_kind_of_fault_and_stays_within_the_model() {
        let mut kinds = HashSet::new();
        for FaultRound { faults, duration } in rounds(1) {
            let has_twin = faults.contains(&Fault::Twin {
                node: 4,
                validator: 3,
            });
            let is_restartable = |node: &usize| *node != 0 && (*node != 4 || !has_twin);
            for fault in &faults {
                kinds.insert(discriminant(fault));
                let is_allowed = match fault {
                    Fault::Partition(nodes) => {
                        (1..=2).contains(&nodes.len()) && duration <= Duration::from_secs(3)
                    }
                    Fault::Kill(nodes) => nodes.iter().all(is_restartable),
                    Fault::Pause(node) | Fault::FullDisk { node, .. } => is_restartable(node),
                    Fault::LoseStore(node) | Fault::CorruptStore { node, .. } => {
                        is_restartable(node) && [2, 4].contains(node)
                    }
                    _ => true,
                };
                assert!(is_allowed, "{faults:?}");
            }
        }
        assert_eq!(kinds.len(), 12);
    }
}
