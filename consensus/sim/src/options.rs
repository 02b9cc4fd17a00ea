//! Options of a simulation.

use std::fmt;
use std::str::FromStr;

use pyralog_primitives::BlockCount;
use pyralog_seeds::Seed;

use crate::coverage::FaultKind;
use crate::fault::Fault;
use crate::keyring::Signatures;
use crate::time::Span;

/// Number of heights that a run must finalize after the faults have ended.
pub const HEIGHT_COUNT: BlockCount = BlockCount::new(20);

/// Options of a simulation, which determine it completely.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of validators.
    pub validators: usize,
    /// Seed of all random choices.
    pub seed: Seed,
    /// Kind of faults.
    pub scenario: Scenario,
    /// Selection among the faults generated from the seed.
    pub faults: FaultChoice,
    /// Kind of signatures.
    pub signatures: Signatures,
    /// Number of heights that every honest validator must finalize after the faults have ended.
    pub heights: BlockCount,
}

/// Kind of faults in a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// Random faults of all kinds. After they end, only Byzantine validators remain.
    Chaos,
    /// Some validators run in two processes, and the network is partitioned differently in each
    /// of the first rounds.
    Twins {
        /// Number of validators with twins.
        twins: usize,
    },
    /// More validators are Byzantine than the protocol tolerates. Honest validators disagree, and
    /// the simulator checks that the faulty ones can be identified.
    Fork {
        /// Number of Byzantine validators.
        byzantine: usize,
    },
    /// No faults except crashed validators. Links have a constant delay, and everything else
    /// takes no time.
    NoFaults {
        /// Delay of each message.
        delay: Span,
        /// Number of validators that never start.
        crashed: usize,
    },
}

/// Selection of faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultChoice {
    /// All faults of the seed.
    All,
    /// Faults with these indexes in the list of the seed.
    Indexes(Vec<usize>),
    /// Faults of these kinds.
    Kinds(Vec<FaultKind>),
}

impl Options {
    /// Returns the options of a [`Scenario::Chaos`] simulation.
    pub const fn chaos(validators: usize, seed: Seed) -> Self {
        Self {
            validators,
            seed,
            scenario: Scenario::Chaos,
            faults: FaultChoice::All,
            signatures: Signatures::Hashes,
            heights: HEIGHT_COUNT,
        }
    }

    /// Returns the options of a [`Scenario::Twins`] simulation.
    pub fn twins(validators: usize, twins: usize, seed: Seed) -> Self {
        Self {
            scenario: Scenario::Twins { twins },
            ..Self::chaos(validators, seed)
        }
    }

    /// Returns the options of a [`Scenario::Fork`] simulation.
    pub fn fork(validators: usize, byzantine: usize, seed: Seed) -> Self {
        Self {
            scenario: Scenario::Fork { byzantine },
            ..Self::chaos(validators, seed)
        }
    }

    /// Returns the options of a [`Scenario::NoFaults`] simulation.
    pub fn no_faults(validators: usize, crashed: usize, delay: Span, seed: Seed) -> Self {
        Self {
            scenario: Scenario::NoFaults { delay, crashed },
            ..Self::chaos(validators, seed)
        }
    }
}

impl FaultChoice {
    pub(crate) fn includes(&self, fault: &Fault) -> bool {
        match self {
            Self::All => true,
            Self::Indexes(indexes) => indexes.contains(&fault.index),
            Self::Kinds(kinds) => kinds.contains(&fault.kind()),
        }
    }
}

/// Error of parsing a selection of faults.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown fault {0}; use all, none, indexes in the list of the seed (3,7), or kinds ({1})")]
pub struct FaultChoiceError(String, String);

impl FromStr for FaultChoice {
    type Err = FaultChoiceError;

    fn from_str(text: &str) -> Result<Self, FaultChoiceError> {
        match text {
            "all" => return Ok(Self::All),
            "none" => return Ok(Self::Indexes(Vec::new())),
            _ => {}
        }
        let parts = || text.split(',').map(str::trim);
        if let Ok(indexes) = parts().map(str::parse).collect() {
            return Ok(Self::Indexes(indexes));
        }
        let kind = |name: &str| {
            let found = FaultKind::ALL.iter().find(|kind| kind.name() == name);
            found.copied().ok_or_else(|| {
                let names: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
                FaultChoiceError(name.to_owned(), names.join(", "))
            })
        };
        parts().map(kind).collect::<Result<_, _>>().map(Self::Kinds)
    }
}

impl fmt::Display for FaultChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = match self {
            Self::All => return f.write_str("all"),
            Self::Indexes(indexes) if indexes.is_empty() => return f.write_str("none"),
            Self::Indexes(indexes) => indexes.iter().map(ToString::to_string).collect(),
            Self::Kinds(kinds) => kinds.iter().map(ToString::to_string).collect::<Vec<_>>(),
        };
        f.write_str(&list.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_selection_round_trips_as_text() {
        for text in ["all", "none", "3,7", "loss,torn-write"] {
            let choice: FaultChoice = text.parse().unwrap();
            assert_eq!(choice.to_string(), text);
        }
        let error = "loss,rain".parse::<FaultChoice>().unwrap_err().to_string();
        assert!(error.starts_with("unknown fault rain") && error.contains("partition"));
    }
}
