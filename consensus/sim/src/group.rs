//! Process ids, and sets of processes.

use std::fmt;

/// Maximum number of processes in a simulation: a `Group` has one bit for each.
pub const PROCESS_COUNT_MAX: usize = 256;

/// Id of a process. The first processes run the validator with the same number; twins have
/// higher ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProcessId(usize);

impl ProcessId {
    /// Creates an id from a number.
    pub(crate) const fn new(raw: usize) -> Self {
        Self(raw)
    }

    /// Returns the number.
    pub(crate) const fn get(self) -> usize {
        self.0
    }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{}", self.0)
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_most = self.0[0].count_ones() + self.0[1].count_ones() > u128::BITS;
        let names = (0..PROCESS_COUNT_MAX).map(ProcessId);
        let names = names.filter(|who| self.contains(*who) != is_most);
        let names: Vec<String> = names.map(|who| who.to_string()).collect();
        match (is_most, names.is_empty()) {
            (true, true) => f.write_str("all"),
            (true, false) => write!(f, "all but {}", names.join(", ")),
            (false, true) => f.write_str("nobody"),
            (false, false) => f.write_str(&names.join(", ")),
        }
    }
}

/// Set of processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group([u128; 2]);

impl Group {
    pub(crate) const ALL: Self = Self([u128::MAX; 2]);

    pub(crate) const fn of(who: ProcessId) -> Self {
        Self([0; 2]).with(who)
    }

    /// Creates a group from a bit mask of the first 128 processes.
    pub(crate) const fn from_bits(bits: u128) -> Self {
        Self([bits, 0])
    }

    pub(crate) const fn with(mut self, who: ProcessId) -> Self {
        self.0[who.0 / 128] |= 1 << (who.0 % 128);
        self
    }

    pub(crate) const fn contains(self, who: ProcessId) -> bool {
        self.0[who.0 / 128] >> (who.0 % 128) & 1 == 1
    }

    pub(crate) const fn difference(self, other: Self) -> Self {
        self.intersection(Self([!other.0[0], !other.0[1]]))
    }

    pub(crate) const fn intersection(self, other: Self) -> Self {
        Self([self.0[0] & other.0[0], self.0[1] & other.0[1]])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_text_lists_members_or_excluded_processes() {
        let one = Group::of(ProcessId(2));
        let shown = |group: Group| group.to_string();
        assert_eq!(shown(one), "v2");
        assert_eq!(shown(Group::from_bits(0b101)), "v0, v2");
        assert_eq!(shown(Group::ALL.difference(one)), "all but v2");
        assert_eq!(shown(one.with(ProcessId(255))), "v2, v255");
        assert_eq!(shown(Group::ALL), "all");
        assert_eq!(shown(one.difference(one)), "nobody");
        assert!(Group::ALL.intersection(one).contains(ProcessId(2)));
    }
}
