//! Checker of histories of transactions: finds anomalies that isolation levels forbid.
//!
//! Each value is written once, so a read shows which transactions it depends on. Transactions append
//! values to lists, so the longest read of a list has the order of all writes. They also insert rows
//! and search for them by a range of keys, which finds phantoms.
//!
//! The checker builds the graph of dependencies of Adya, "Weak Consistency" (1999), with the lists of
//! Kingsbury and Alvaro, "Elle" (2020):
//!
//! | edge from A to B | meaning |
//! |---|---|
//! | ww | B appends directly after A |
//! | wr | B reads what A has written |
//! | rw | A does not read what B has written |
//!
//! A cycle is an anomaly; its edges determine which one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

/// Transaction with the results of its operations.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Operations in the order of their execution.
    pub operations: Vec<Operation>,
    /// Set unless the transaction was rolled back.
    pub is_committed: bool,
}

/// Operation of a transaction. Each value is written once in a history.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Appends a value to a list.
    Append {
        /// Id of the list.
        list: u32,
        /// New value.
        value: u32,
    },
    /// Reads a list.
    Read {
        /// Id of the list.
        list: u32,
        /// Returned values.
        values: Vec<u32>,
    },
    /// Inserts a row with a key.
    Insert {
        /// Key by which searches find the row.
        key: u32,
        /// New value.
        value: u32,
    },
    /// Reads all rows with keys in a range.
    Search {
        /// Range of keys.
        keys: RangeInclusive<u32>,
        /// Returned values.
        values: BTreeSet<u32>,
    },
}

impl Operation {
    /// Returns the statement for the tables `list` and `entry`.
    pub fn to_sql(&self) -> String {
        match self {
            Self::Append { list, value } => {
                format!("update list set items = items || {value} where id = {list}")
            }
            Self::Read { list, .. } => format!("select items from list where id = {list}"),
            Self::Insert { key, value } => format!("insert into entry values ({value}, {key})"),
            Self::Search { keys, .. } => {
                let (first, last) = (keys.start(), keys.end());
                format!("select id from entry where k between {first} and {last}")
            }
        }
    }

    /// Adds the values that the server has returned.
    pub fn complete(&mut self, answer: &str) {
        let found = answer.split(|next: char| !next.is_ascii_digit());
        let found = found.filter_map(|number| number.parse::<u32>().ok());
        match self {
            Self::Read { values, .. } => values.extend(found),
            Self::Search { values, .. } => values.extend(found),
            Self::Append { .. } | Self::Insert { .. } => {}
        }
    }
}

/// Anomaly, as in Adya's thesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// Reads of a list contradict each other, or miss a write of the same transaction.
    Contradiction,
    /// Transactions overwrite each other.
    G0,
    /// A transaction reads what was rolled back.
    G1a,
    /// A transaction reads an intermediate state of another one.
    G1b,
    /// Transactions read from each other.
    G1c,
    /// Cycle with a single rw edge: read skew and lost updates.
    GSingle,
    /// Cycle with several rw edges, by lists: write skew.
    G2Item,
    /// Cycle with several rw edges, also by searches: phantoms.
    G2,
}

/// Kind of an edge. Each includes the cycles of those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Ww,
    Wr,
    Rw,
    /// Missed by a search.
    RwOfSearch,
}

/// Finds anomalies in a history. Returns an example of each.
///
/// The history must end with a transaction that reads all lists.
pub fn find_anomalies(history: &[Transaction]) -> BTreeMap<Anomaly, String> {
    let mut checker = Checker::new(history);
    checker.read_lists();
    checker.read_searches();
    checker.find_cycles();
    checker.anomalies
}

struct Checker<'a> {
    history: &'a [Transaction],
    /// Transaction that wrote each value.
    writers: BTreeMap<u32, usize>,
    edges: BTreeSet<(usize, usize, Edge)>,
    anomalies: BTreeMap<Anomaly, String>,
}

impl<'a> Checker<'a> {
    fn new(history: &'a [Transaction]) -> Self {
        let mut writers = BTreeMap::new();
        for (number, transaction) in history.iter().enumerate() {
            for operation in &transaction.operations {
                if let Operation::Append { value, .. } | Operation::Insert { value, .. } = operation
                {
                    assert_eq!(writers.insert(*value, number), None, "{value} occurs twice");
                }
            }
        }
        Self {
            history,
            writers,
            edges: BTreeSet::new(),
            anomalies: BTreeMap::new(),
        }
    }

    fn report(&mut self, anomaly: Anomaly, transactions: &[usize]) {
        let lines = transactions.iter();
        let lines = lines.map(|number| format!("  {number}: {:?}", self.history[*number]));
        let lines: Vec<_> = lines.collect();
        let text = format!("{anomaly:?}\n{}", lines.join("\n"));
        self.anomalies.entry(anomaly).or_insert(text);
    }

    fn add_edge(&mut self, from: usize, to: usize, edge: Edge) {
        if from != to {
            self.edges.insert((from, to, edge));
        }
    }

    /// Returns the committed transactions with their operations.
    fn committed(&self) -> impl Iterator<Item = (usize, &'a Operation)> + use<'a> {
        let history = self.history.iter().enumerate();
        let committed = history.filter(|(_, transaction)| transaction.is_committed);
        committed.flat_map(|(number, transaction)| {
            let operations = transaction.operations.iter();
            operations.map(move |operation| (number, operation))
        })
    }

    /// Adds the dependencies by lists.
    fn read_lists(&mut self) {
        let mut orders: BTreeMap<u32, &[u32]> = BTreeMap::new();
        for (_, operation) in self.committed() {
            if let Operation::Read { list, values } = operation {
                let order = orders.entry(*list).or_default();
                if values.len() > order.len() {
                    *order = values;
                }
            }
        }
        for order in orders.values() {
            for pair in order.windows(2) {
                self.add_edge(self.writers[&pair[0]], self.writers[&pair[1]], Edge::Ww);
            }
        }
        for (reader, operation) in self.committed() {
            match operation {
                Operation::Read { list, values } => self.read_list(reader, values, orders[list]),
                Operation::Append { list, value } => {
                    let order = orders.get(list).copied().unwrap_or_default();
                    if !order.contains(value) {
                        self.report(Anomaly::Contradiction, &[reader]);
                    }
                }
                _ => {}
            }
        }
    }

    fn read_list(&mut self, reader: usize, values: &[u32], order: &[u32]) {
        if !order.starts_with(values) {
            return self.report(Anomaly::Contradiction, &[reader]);
        }
        for value in values {
            let writer = self.writers[value];
            if !self.history[writer].is_committed {
                self.report(Anomaly::G1a, &[writer, reader]);
            }
        }
        let next = order.get(values.len()).map(|next| self.writers[next]);
        if let Some(last) = values.last() {
            let writer = self.writers[last];
            self.add_edge(writer, reader, Edge::Wr);
            if next == Some(writer) && writer != reader {
                self.report(Anomaly::G1b, &[writer, reader]);
            }
        }
        if let Some(next) = next {
            self.add_edge(reader, next, Edge::Rw);
        }
    }

    /// Adds the dependencies by searches.
    fn read_searches(&mut self) {
        for (reader, operation) in self.committed() {
            let Operation::Search { keys, values } = operation else {
                continue;
            };
            for value in values {
                let writer = self.writers[value];
                if !self.history[writer].is_committed {
                    self.report(Anomaly::G1a, &[writer, reader]);
                }
                self.add_edge(writer, reader, Edge::Wr);
            }
            for (writer, operation) in self.committed() {
                if let Operation::Insert { key, value } = operation
                    && keys.contains(key)
                    && !values.contains(value)
                {
                    self.add_edge(reader, writer, Edge::RwOfSearch);
                }
            }
        }
    }

    fn find_cycles(&mut self) {
        let kinds = [Edge::Ww, Edge::Wr, Edge::Rw, Edge::RwOfSearch];
        let reachable = kinds.map(|last| self.reachable(last));
        for (from, to, edge) in self.edges.clone() {
            // The first graph in which a path leads back, with all edges up to a kind.
            let way_back = reachable
                .iter()
                .position(|reachable| reachable.has(to, from));
            let Some(way_back) = way_back.map(|position| kinds[position].max(edge)) else {
                continue;
            };
            let is_single = reachable[1].has(to, from);
            let anomaly = match (edge, way_back) {
                (Edge::Ww, Edge::Ww) => Anomaly::G0,
                (Edge::Wr, Edge::Wr) => Anomaly::G1c,
                // The search for one of its other edges finds this cycle.
                (Edge::Ww | Edge::Wr, _) => continue,
                (Edge::Rw | Edge::RwOfSearch, _) if is_single => Anomaly::GSingle,
                (Edge::Rw, Edge::Rw) => Anomaly::G2Item,
                _ => Anomaly::G2,
            };
            if !self.anomalies.contains_key(&anomaly) {
                let last = if is_single { Edge::Wr } else { way_back };
                let cycle = self.find_path(to, from, last);
                self.report(anomaly, &cycle);
            }
        }
    }

    /// Finds all paths by Warshall's algorithm.
    fn reachable(&self, last: Edge) -> Matrix {
        let count = self.history.len();
        let mut matrix = Matrix(vec![vec![0; count.div_ceil(64)]; count]);
        for (from, to, _) in self.edges.iter().filter(|(_, _, edge)| *edge <= last) {
            matrix.0[*from][to / 64] |= 1 << (to % 64);
        }
        for middle in 0..count {
            let next = matrix.0[middle].clone();
            for from in 0..count {
                if matrix.has(from, middle) {
                    let row = matrix.0[from].iter_mut().zip(&next);
                    row.for_each(|(word, next)| *word |= next);
                }
            }
        }
        matrix
    }

    /// Returns a shortest path, which exists.
    fn find_path(&self, from: usize, to: usize, last: Edge) -> Vec<usize> {
        let (mut previous, mut queue) = (BTreeMap::new(), VecDeque::from([from]));
        while let Some(next) = queue.pop_front().filter(|next| *next != to) {
            let edges = self
                .edges
                .range((next, 0, Edge::Ww)..(next + 1, 0, Edge::Ww));
            for (_, end, _) in edges.filter(|(_, _, edge)| *edge <= last) {
                if *end != from && !previous.contains_key(end) {
                    previous.insert(*end, next);
                    queue.push_back(*end);
                }
            }
        }
        let mut path = vec![to];
        while let Some(before) = previous.get(&path[path.len() - 1]) {
            path.push(*before);
        }
        path.reverse();
        path
    }
}

/// Square matrix of bits.
struct Matrix(Vec<Vec<u64>>);

impl Matrix {
    fn has(&self, row: usize, column: usize) -> bool {
        self.0[row][column / 64] >> (column % 64) & 1 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::Anomaly::{Contradiction, G0, G1a, G1b, G1c, G2, G2Item, GSingle};
    use super::*;

    fn append(list: u32, value: u32) -> Operation {
        Operation::Append { list, value }
    }

    fn read(list: u32, values: &[u32]) -> Operation {
        let values = values.to_vec();
        Operation::Read { list, values }
    }

    fn insert(key: u32, value: u32) -> Operation {
        Operation::Insert { key, value }
    }

    fn search(keys: RangeInclusive<u32>, values: &[u32]) -> Operation {
        let values = values.iter().copied().collect();
        Operation::Search { keys, values }
    }

    #[track_caller]
    fn check(history: &[&[Operation]], expected: &[Anomaly]) {
        check_with_aborted(history, usize::MAX, expected);
    }

    #[track_caller]
    fn check_with_aborted(history: &[&[Operation]], aborted: usize, expected: &[Anomaly]) {
        let history = history.iter().enumerate();
        let history = history.map(|(number, operations)| Transaction {
            operations: operations.to_vec(),
            is_committed: number != aborted,
        });
        let found = find_anomalies(&history.collect::<Vec<_>>());
        let kinds: Vec<_> = found.keys().copied().collect();
        assert_eq!(kinds, expected, "{found:?}");
    }

    #[test]
    fn serial_history_has_no_anomaly() {
        check(
            &[
                &[read(1, &[]), append(1, 1), read(1, &[1]), insert(5, 2)],
                &[read(1, &[1]), append(1, 3), search(4..=6, &[2])],
                &[search(1..=4, &[]), insert(5, 4), append(1, 5), append(1, 6)],
                &[read(1, &[1, 3, 5, 6]), search(5..=5, &[2, 4])],
            ],
            &[],
        );
    }

    #[test]
    fn dirty_writes_and_reads_are_found() {
        let write_cycle: &[&[Operation]] = &[
            &[append(1, 1), append(2, 4)],
            &[append(1, 2), append(2, 3)],
            &[read(1, &[1, 2]), read(2, &[3, 4])],
        ];
        check(write_cycle, &[G0]);
        let aborted: &[&[Operation]] = &[&[append(1, 1)], &[read(1, &[1])]];
        check_with_aborted(aborted, 0, &[G1a]);
        let aborted: &[&[Operation]] = &[&[insert(1, 1)], &[search(1..=2, &[1])]];
        check_with_aborted(aborted, 0, &[G1a]);
        let information_cycle: &[&[Operation]] = &[
            &[append(1, 1), read(2, &[2])],
            &[append(2, 2), read(1, &[1])],
            &[read(1, &[1]), read(2, &[2])],
        ];
        check(information_cycle, &[G1c]);
    }

    /// The reader also misses the second write of the transaction from which it reads.
    #[test]
    fn intermediate_read_is_found() {
        let history: &[&[Operation]] = &[
            &[append(1, 1), append(1, 2)],
            &[read(1, &[1])],
            &[read(1, &[1, 2])],
        ];
        check(history, &[G1b, GSingle]);
    }

    #[test]
    fn read_skew_and_lost_updates_are_found() {
        let read_skew: &[&[Operation]] = &[
            &[append(1, 1), append(2, 2)],
            &[read(1, &[]), read(2, &[2])],
            &[read(1, &[1]), read(2, &[2])],
        ];
        check(read_skew, &[GSingle]);
        let lost_update: &[&[Operation]] = &[
            &[read(1, &[]), append(1, 1)],
            &[read(1, &[]), append(1, 2)],
            &[read(1, &[1, 2])],
        ];
        check(lost_update, &[GSingle]);
    }

    #[test]
    fn write_skew_and_phantoms_are_found() {
        let write_skew: &[&[Operation]] = &[
            &[read(1, &[]), append(2, 1)],
            &[read(2, &[]), append(1, 2)],
            &[read(1, &[2]), read(2, &[1])],
        ];
        check(write_skew, &[G2Item]);
        let phantoms: &[&[Operation]] = &[
            &[search(1..=5, &[]), insert(7, 1)],
            &[search(6..=9, &[]), insert(2, 2)],
        ];
        check(phantoms, &[G2]);
    }

    #[test]
    fn contradictions_are_found() {
        let orders: &[&[Operation]] = &[
            &[append(1, 1)],
            &[append(1, 2)],
            &[read(1, &[2])],
            &[read(1, &[1, 2])],
        ];
        check(orders, &[Contradiction]);
        check(&[&[append(1, 1)], &[read(1, &[])]], &[Contradiction]);
    }
}
