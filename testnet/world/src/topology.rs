//! Links between the nodes of a simulation. The validators have the lowest numbers.

/// Shape of a network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Topology {
    /// Each validator is connected to all others.
    #[default]
    Mesh,
    /// Each validator is connected to the next.
    Line,
    /// A line whose ends are connected.
    Ring,
    /// The first validator is connected to all others.
    Star,
    /// Each validator is connected only to a full node of its own, and these to each other.
    Sentries,
    /// A ring in which each validator is also connected to those at the distances 7 and 31: at most six peers.
    Sparse,
    /// A line, and a full node that is connected to all validators by faster links. It relays in one second, and drops
    /// everything in the next.
    FaultyHub,
    /// A mesh whose last validator is 200 ms of round trip away.
    DistantValidator,
}

impl Topology {
    /// Returns the number of nodes in a network with these many validators.
    pub(crate) const fn node_count(self, validators: u8) -> u8 {
        match self {
            Self::Sentries => 2 * validators,
            Self::FaultyHub => validators + 1,
            _ => validators,
        }
    }

    pub(crate) fn has_link(self, validators: usize, one: usize, other: usize) -> bool {
        let (low, high) = (one.min(other), one.max(other));
        let is_at = |distance: usize| high - low == distance || high - low + distance == validators;
        low != high
            && match self {
                Self::Mesh | Self::DistantValidator => true,
                Self::Line => high - low == 1,
                Self::Ring => is_at(1),
                Self::Star => low == 0,
                Self::Sentries => low >= validators || high - low == validators,
                Self::Sparse => [1, 7, 31].into_iter().any(is_at),
                Self::FaultyHub => high - low == 1 || high == validators,
            }
    }

    /// Returns the delay of a link beyond the usual one, in microseconds.
    pub(crate) fn added_delay(self, validators: usize, one: usize, other: usize) -> u64 {
        match self {
            Self::DistantValidator if one.max(other) == validators - 1 => 100_000,
            Self::FaultyHub if one.max(other) < validators => 10_000,
            _ => 0,
        }
    }
}
