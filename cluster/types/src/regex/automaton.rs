//! Translation of a syntax tree to a nondeterministic finite automaton.
//!
//! Each node becomes a [`Fragment`]. No edge of a fragment leads to its entry or from its exit, so
//! a matcher can run it alone, in either direction.

use std::sync::Arc;

use crate::SqlError;

use super::tree::{Anchor, Bounds, CharacterSet, Kind, Node};
use super::{Flags, too_complex};

/// Compiled regular expression.
#[derive(Debug)]
pub struct Regex {
    pub(super) automaton: Automaton,
    pub(super) whole: Part,
    /// Number of capturing groups.
    pub group_count: usize,
    /// ASCII characters with which a match can begin after the start of the text.
    pub(super) first_characters: u128,
}

#[derive(Debug, Default)]
pub(super) struct Automaton {
    pub(super) states: Vec<State>,
    edge_count: usize,
    edge_count_max: usize,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) outgoing: Vec<Edge>,
    pub(super) incoming: Vec<Edge>,
}

#[derive(Debug)]
pub(super) struct Edge {
    pub(super) label: Label,
    /// State at the other end.
    pub(super) target: usize,
}

#[derive(Clone, Debug)]
pub(super) enum Label {
    Empty,
    Anchor(Anchor),
    Set(Arc<CharacterSet>),
}

/// States between which a part of the expression matches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fragment {
    pub(super) entry: usize,
    pub(super) exit: usize,
}

/// Part of the expression whose match must be known to find the groups.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) fragment: Fragment,
    pub(super) is_lazy: bool,
    pub(super) structure: Structure,
}

#[derive(Debug)]
pub(super) enum Structure {
    /// Part without groups.
    Plain,
    Group(usize, Box<Part>),
    Sequence(Vec<Part>),
    Alternatives(Vec<Part>),
    /// Repetition that may be empty. If it is bounded, it has the state after each round.
    Repetition(Box<Part>, Vec<usize>),
}

impl Regex {
    /// Returns the size of the automaton.
    pub fn edge_count(&self) -> usize {
        self.automaton.edge_count
    }

    /// Returns the number of edges and character ranges, which bounds the work for each character of a text.
    pub fn step_count(&self) -> usize {
        let edges = self
            .automaton
            .states
            .iter()
            .flat_map(|state| &state.outgoing);
        edges
            .map(|edge| match &edge.label {
                Label::Set(set) => 1 + set.ranges.len(),
                _ => 1,
            })
            .sum()
    }

    /// Compiles a pattern with at most `size_max` bytes and edges.
    pub fn compile(pattern: &str, flags: Flags, size_max: usize) -> Result<Self, SqlError> {
        if pattern.len() > size_max {
            return Err(too_complex());
        }
        let (tree, group_count) = super::parse::parse(pattern, flags)?;
        let mut automaton = Automaton {
            edge_count_max: size_max,
            ..Automaton::default()
        };
        let fragment = automaton.add_fragment();
        let whole = automaton.add_part(&tree, fragment)?;
        Ok(Self {
            first_characters: automaton.first_characters(fragment),
            automaton,
            whole,
            group_count,
        })
    }
}

impl Automaton {
    fn add_state(&mut self) -> usize {
        self.states.push(State::default());
        self.states.len() - 1
    }

    fn add_fragment(&mut self) -> Fragment {
        Fragment {
            entry: self.add_state(),
            exit: self.add_state(),
        }
    }

    /// Adds a fragment that is one of several paths through another.
    fn add_inner(&mut self, outer: Fragment) -> Result<Fragment, SqlError> {
        let inner = self.add_fragment();
        self.add_edge(outer.entry, Label::Empty, inner.entry)?;
        self.add_edge(inner.exit, Label::Empty, outer.exit)?;
        Ok(inner)
    }

    /// Divides a fragment into `count` consecutive ones.
    fn add_chain(&mut self, whole: Fragment, count: usize) -> Result<Vec<Fragment>, SqlError> {
        if count == 0 {
            self.add_edge(whole.entry, Label::Empty, whole.exit)?;
        }
        let mut chain = vec![whole; count];
        for index in 1..count {
            let state = self.add_state();
            chain[index - 1].exit = state;
            chain[index].entry = state;
        }
        Ok(chain)
    }

    fn add_edge(&mut self, from: usize, label: Label, to: usize) -> Result<(), SqlError> {
        self.edge_count += 1;
        if self.edge_count > self.edge_count_max {
            return Err(too_complex());
        }
        self.states[to].incoming.push(Edge {
            label: label.clone(),
            target: from,
        });
        self.states[from].outgoing.push(Edge { label, target: to });
        Ok(())
    }

    /// Adds a node and ignores its groups.
    fn add_node(&mut self, node: &Node, fragment: Fragment) -> Result<(), SqlError> {
        let Fragment { entry, exit } = fragment;
        match &node.kind {
            Kind::Set(set) => self.add_edge(entry, Label::Set(Arc::clone(set)), exit),
            Kind::Anchor(anchor) => self.add_edge(entry, Label::Anchor(*anchor), exit),
            Kind::Group(_, inner) => self.add_node(inner, fragment),
            Kind::Alternatives(nodes) => nodes
                .iter()
                .try_for_each(|node| self.add_node(node, fragment)),
            Kind::Sequence(nodes) => {
                let chain = self.add_chain(fragment, nodes.len())?;
                nodes
                    .iter()
                    .zip(chain)
                    .try_for_each(|(node, link)| self.add_node(node, link))
            }
            Kind::Repetition(body, bounds) => {
                self.add_repetition(body, *bounds, fragment).map(drop)
            }
        }
    }

    /// Adds a repetition. Returns the state after each round, if it is bounded.
    fn add_repetition(
        &mut self,
        body: &Node,
        bounds: Bounds,
        fragment: Fragment,
    ) -> Result<Vec<usize>, SqlError> {
        let count = usize::from(bounds.max.unwrap_or(bounds.min.max(1)));
        let mut rounds = Vec::new();
        for (index, mut link) in self.add_chain(fragment, count)?.into_iter().enumerate() {
            if index >= bounds.min.into() {
                self.add_edge(link.entry, Label::Empty, fragment.exit)?;
            }
            if bounds.max.is_some() {
                rounds.push(link.exit);
            } else if index + 1 == count {
                link = self.add_inner(link)?;
                self.add_edge(link.exit, Label::Empty, link.entry)?;
            }
            self.add_node(body, link)?;
        }
        Ok(rounds)
    }

    /// Adds a node so that its groups can be found.
    fn add_part(&mut self, node: &Node, fragment: Fragment) -> Result<Part, SqlError> {
        let is_lazy = node.traits.is_lazy();
        let structure = match node.traits.has_groups.then_some(&node.kind) {
            None | Some(Kind::Set(_) | Kind::Anchor(_)) => {
                self.add_node(node, fragment)?;
                Structure::Plain
            }
            Some(Kind::Group(number, inner)) => {
                Structure::Group(*number, Box::new(self.add_part(inner, fragment)?))
            }
            Some(Kind::Sequence(nodes)) => {
                let chain = self.add_chain(fragment, nodes.len())?;
                let parts = nodes
                    .iter()
                    .zip(chain)
                    .map(|(node, link)| self.add_part(node, link));
                Structure::Sequence(parts.collect::<Result<_, _>>()?)
            }
            Some(Kind::Alternatives(nodes)) => {
                let parts = nodes.iter().map(|node| {
                    let inner = self.add_inner(fragment)?;
                    self.add_part(node, inner)
                });
                Structure::Alternatives(parts.collect::<Result<_, _>>()?)
            }
            Some(Kind::Repetition(body, bounds)) if bounds.min == 0 => {
                let rounds = self.add_repetition(body, *bounds, fragment)?;
                let detached = self.add_fragment();
                Structure::Repetition(Box::new(self.add_part(body, detached)?), rounds)
            }
            // Only the last round captures.
            Some(Kind::Repetition(body, bounds)) => {
                let chain = self.add_chain(fragment, 2)?;
                let fewer = Bounds {
                    min: bounds.min - 1,
                    max: bounds.max.map(|max| max - 1),
                };
                self.add_repetition(body, fewer, chain[0])?;
                let earlier = Part {
                    fragment: chain[0],
                    is_lazy,
                    structure: Structure::Plain,
                };
                Structure::Sequence(vec![earlier, self.add_part(body, chain[1])?])
            }
        };
        Ok(Part {
            fragment,
            is_lazy,
            structure,
        })
    }

    fn first_characters(&self, whole: Fragment) -> u128 {
        let mut characters = 0;
        let mut is_seen = vec![false; self.states.len()];
        let mut pending = vec![whole.entry];
        while let Some(state) = pending.pop() {
            if state == whole.exit {
                return u128::MAX;
            }
            if std::mem::replace(&mut is_seen[state], true) {
                continue;
            }
            for edge in &self.states[state].outgoing {
                match &edge.label {
                    Label::Set(set) => characters |= set.ascii,
                    Label::Anchor(Anchor::TextStart) => {}
                    Label::Anchor(_) | Label::Empty => pending.push(edge.target),
                }
            }
        }
        characters
    }
}
