//! Streams of random numbers from one seed.
//!
//! Each consumer has its own stream, so the numbers of one do not depend on those of another.
//! A run without a certain fault is therefore equal to the run with it until the fault has an
//! effect.

use pyralog_seeds::{Rng, Seed};

use crate::network::MessageInfo;

/// Consumer of random numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stream {
    Plan,
    ValidatorSet {
        epoch: u64,
    },
    Epochs,
    Clocks,
    Link {
        from: usize,
        to: usize,
    },
    Process(usize),
    Fault(usize),
    Script {
        height: u64,
        round: u64,
    },
    LoneDecision {
        fault: usize,
        height: u64,
    },
    PersistentLoss {
        fault: usize,
        link: usize,
        info: MessageInfo,
    },
}

impl Stream {
    /// Returns the generator of this stream.
    pub(crate) const fn rng(self, seed: Seed) -> Rng {
        Rng::new(Seed::new(mix(seed.get()) ^ self.number()))
    }

    const fn number(self) -> u64 {
        let (kind, one, other) = match self {
            Self::Plan => (1, 0, 0),
            Self::ValidatorSet { epoch } => (2, epoch, 0),
            Self::Link { from, to } => (3, from as u64, to as u64),
            Self::Epochs => (9, 0, 0),
            Self::Clocks => (10, 0, 0),
            Self::Process(who) => (4, who as u64, 0),
            Self::Fault(index) => (5, index as u64, 0),
            Self::Script { height, round } => (6, height, round),
            Self::LoneDecision { fault, height } => (8, fault as u64, height),
            Self::PersistentLoss { fault, link, info } => {
                let info = mix(mix(info.height) ^ info.round) ^ info.kind as u64;
                (7, (fault as u64) << 32 | link as u64, info)
            }
        };
        mix(mix(mix(kind) ^ one) ^ other)
    }
}

const fn mix(word: u64) -> u64 {
    Rng::new(Seed::new(word)).next_u64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_seeds_and_streams_give_different_numbers() {
        let first = |seed, stream: Stream| stream.rng(Seed::new(seed)).next_u64();
        let link = |from, to| Stream::Link { from, to };
        let drawn = [
            first(1, Stream::Plan),
            first(2, Stream::Plan),
            first(1, link(0, 1)),
            first(1, link(1, 0)),
            first(1, Stream::Process(0)),
        ];
        for (index, one) in drawn.iter().enumerate() {
            assert!(!drawn[index + 1..].contains(one));
        }
        assert_eq!(first(1, Stream::Plan), drawn[0]);
    }
}
