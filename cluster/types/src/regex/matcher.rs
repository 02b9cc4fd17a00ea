//! Search for matches and their groups.
//!
//! A search follows all paths through the automaton at once. Groups are found afterwards, from the
//! outside in: each part of a sequence takes the longest text (the shortest if it is lazy) after
//! which the other parts still match the rest.

use std::ops::Range;

use crate::SqlError;

use super::WorkMeter;
use super::automaton::{Fragment, Label, Part, Regex, Structure};
use super::tree::{Anchor, is_word};

/// Edges that a matcher follows for one unit of work.
const STEPS_PER_UNIT: usize = 8;

/// Bytes of the whole match, and then of each group that takes part in it.
type Groups = Vec<Option<Range<usize>>>;

/// Search for one expression in one text.
pub struct Matcher<'a> {
    regex: &'a Regex,
    subject: &'a str,
    meter: &'a dyn WorkMeter,
    /// Byte from which the next match is searched; `None` after the end of the text.
    pub position: Option<usize>,
    /// Paths at the current position, those that began first in front.
    threads: Vec<Thread>,
    following: Vec<Thread>,
    pending: Vec<usize>,
    /// Generation in which each state was last reached. Each step begins a new one.
    visited: Vec<usize>,
    generation: usize,
    uncharged_steps: usize,
}

#[derive(Clone, Copy)]
struct Thread {
    state: usize,
    start: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

/// Positions from which a fragment matches up to a given end.
struct Starts {
    end: usize,
    by_distance: Vec<bool>,
}

impl Starts {
    fn contains(&self, position: usize) -> bool {
        self.by_distance.get(self.end - position) == Some(&true)
    }
}

impl<'a> Matcher<'a> {
    /// Begins a search at the start of the text.
    pub fn new(regex: &'a Regex, subject: &'a str, meter: &'a dyn WorkMeter) -> Self {
        let state_count = regex.automaton.states.len();
        Self {
            regex,
            subject,
            meter,
            position: Some(0),
            threads: Vec::new(),
            following: Vec::new(),
            pending: Vec::new(),
            visited: vec![0; state_count],
            generation: 0,
            uncharged_steps: state_count / 8,
        }
    }

    /// Reports whether the text has a match.
    pub fn is_match(&mut self) -> Result<bool, SqlError> {
        Ok(self.search(0, true)?.is_some())
    }

    /// Returns the next match. After an empty one, the search skips a character.
    pub fn next_match(&mut self) -> Result<Option<Range<usize>>, SqlError> {
        let Some(start) = self.position else {
            return Ok(None);
        };
        let found = self.search(start, self.regex.whole.is_lazy)?;
        self.position = match &found {
            Some(found) if found.is_empty() => {
                let next = self.subject[found.end..].chars().next();
                next.map(|next| found.end + next.len_utf8())
            }
            found => found.as_ref().map(|found| found.end),
        };
        Ok(found)
    }

    /// Returns the groups of a match.
    pub fn groups(&mut self, found: Range<usize>) -> Result<Groups, SqlError> {
        let mut groups = vec![None; self.regex.group_count + 1];
        self.uncharged_steps += groups.len();
        groups[0] = Some(found.clone());
        self.divide(&self.regex.whole, found, &mut groups)?;
        Ok(groups)
    }

    /// Returns the shortest or longest of the matches that begin first.
    fn search(
        &mut self,
        mut position: usize,
        is_lazy: bool,
    ) -> Result<Option<Range<usize>>, SqlError> {
        let Fragment { entry, exit } = self.regex.whole.fragment;
        let first = self.regex.first_characters;
        let mut best = None;
        self.threads.clear();
        loop {
            if best.is_none() {
                if self.threads.is_empty() && position > 0 {
                    let rest = self.subject[position..].bytes();
                    let skipped = rest
                        .take_while(|byte| byte.is_ascii() && first >> byte & 1 == 0)
                        .count();
                    position += skipped;
                    self.uncharged_steps += skipped / 8;
                }
                self.threads.push(Thread {
                    state: entry,
                    start: position,
                });
            }
            let next = self.subject[position..].chars().next();
            if let Some(start) = self.step(position, next, exit, Direction::Forward)? {
                best = Some(start..position);
                // Only these can still find a better match.
                self.threads
                    .retain(|thread| thread.start < start || thread.start == start && !is_lazy);
            }
            match next {
                Some(next) if best.is_none() || !self.threads.is_empty() => {
                    position += next.len_utf8();
                }
                _ => return Ok(best),
            }
        }
    }

    /// Moves all threads over a character. Returns the start of the first thread that reaches
    /// `goal` before that character.
    fn step(
        &mut self,
        position: usize,
        next: Option<char>,
        goal: usize,
        direction: Direction,
    ) -> Result<Option<usize>, SqlError> {
        let mut reached = None;
        self.generation += 1;
        for Thread { state, start } in self.threads.drain(..) {
            self.pending.push(state);
            while let Some(state) = self.pending.pop() {
                self.uncharged_steps += 1;
                if std::mem::replace(&mut self.visited[state], self.generation) == self.generation {
                    continue;
                }
                if state == goal {
                    reached = Some(start);
                    continue;
                }
                let state = &self.regex.automaton.states[state];
                let edges = match direction {
                    Direction::Forward => &state.outgoing,
                    Direction::Backward => &state.incoming,
                };
                self.uncharged_steps += edges.len();
                for edge in edges {
                    match &edge.label {
                        Label::Set(set) => {
                            self.uncharged_steps += set.ranges.len() / 4;
                            if next.is_some_and(|next| set.contains(next)) {
                                self.following.push(Thread {
                                    state: edge.target,
                                    start,
                                });
                            }
                        }
                        Label::Anchor(anchor) if !holds(*anchor, self.subject, position) => {}
                        Label::Anchor(_) | Label::Empty => self.pending.push(edge.target),
                    }
                }
            }
        }
        std::mem::swap(&mut self.threads, &mut self.following);
        if self.uncharged_steps >= STEPS_PER_UNIT {
            self.meter.charge(self.uncharged_steps / STEPS_PER_UNIT)?;
            self.uncharged_steps %= STEPS_PER_UNIT;
        }
        Ok(reached)
    }

    /// Returns the preferred end of a part that begins with a range, among the allowed ones.
    fn find_end(
        &mut self,
        part: &Part,
        range: Range<usize>,
        is_allowed: impl Fn(usize) -> bool,
    ) -> Result<Option<usize>, SqlError> {
        let (mut position, mut best) = (range.start, None);
        let mut characters = self.subject[range].chars();
        self.threads.clear();
        self.threads.push(Thread {
            state: part.fragment.entry,
            start: position,
        });
        while !self.threads.is_empty() {
            let next = characters.next();
            let reached = self.step(position, next, part.fragment.exit, Direction::Forward)?;
            if reached.is_some() && is_allowed(position) {
                best = Some(position);
                if part.is_lazy {
                    break;
                }
            }
            position += next.map_or(0, char::len_utf8);
        }
        Ok(best)
    }

    fn matches_exactly(&mut self, part: &Part, range: Range<usize>) -> Result<bool, SqlError> {
        let end = range.end;
        Ok(self
            .find_end(part, range, |position| position == end)?
            .is_some())
    }

    fn find_starts(&mut self, fragment: Fragment, range: Range<usize>) -> Result<Starts, SqlError> {
        let (end, mut position) = (range.end, range.end);
        let mut by_distance = Vec::new();
        let mut characters = self.subject[range].chars();
        self.threads.clear();
        self.threads.push(Thread {
            state: fragment.exit,
            start: end,
        });
        while !self.threads.is_empty() {
            let next = characters.next_back();
            if self
                .step(position, next, fragment.entry, Direction::Backward)?
                .is_some()
            {
                by_distance.resize(end - position, false);
                by_distance.push(true);
            }
            position -= next.map_or(0, char::len_utf8);
        }
        Ok(Starts { end, by_distance })
    }

    /// Finds the groups of a part that matches a range.
    fn divide(
        &mut self,
        part: &Part,
        range: Range<usize>,
        groups: &mut Groups,
    ) -> Result<(), SqlError> {
        let Range { mut start, end } = range;
        match &part.structure {
            Structure::Plain => {}
            Structure::Group(number, inner) => {
                groups[*number] = Some(start..end);
                self.divide(inner, range, groups)?;
            }
            Structure::Alternatives(branches) => {
                for branch in branches {
                    if self.matches_exactly(branch, start..end)? {
                        return self.divide(branch, range, groups);
                    }
                }
            }
            Structure::Sequence(parts) => {
                for inner in parts {
                    let rest = Fragment {
                        entry: inner.fragment.exit,
                        ..part.fragment
                    };
                    let middle = if rest.entry == rest.exit {
                        end
                    } else {
                        let starts = self.find_starts(rest, start..end)?;
                        self.find_end(inner, start..end, |at| starts.contains(at))?
                            .expect("the sequence matches")
                    };
                    self.divide(inner, start..middle, groups)?;
                    start = middle;
                }
            }
            Structure::Repetition(body, _) if range.is_empty() => {
                if !body.is_lazy && self.matches_exactly(body, start..end)? {
                    self.divide(body, range, groups)?;
                }
            }
            Structure::Repetition(body, rounds) => {
                let mut rounds = rounds.iter();
                let mut starts = self.find_starts(part.fragment, range)?;
                loop {
                    if let Some(&entry) = rounds.next() {
                        starts = self.find_starts(
                            Fragment {
                                entry,
                                ..part.fragment
                            },
                            start..end,
                        )?;
                    }
                    let middle =
                        self.find_end(body, start..end, |at| at > start && starts.contains(at))?;
                    let middle = middle.expect("the repetition matches");
                    if middle == end {
                        return self.divide(body, start..end, groups);
                    }
                    start = middle;
                }
            }
        }
        Ok(())
    }
}

/// Reports whether an anchor matches at a position.
fn holds(anchor: Anchor, subject: &str, position: usize) -> bool {
    let (before, after) = subject.as_bytes().split_at(position);
    let (before, after) = (before.last().copied(), after.first().copied());
    let (is_after_word, is_before_word) = (before.is_some_and(is_word), after.is_some_and(is_word));
    match anchor {
        Anchor::TextStart => before.is_none(),
        Anchor::TextEnd => after.is_none(),
        Anchor::LineStart => matches!(before, None | Some(b'\n')),
        Anchor::LineEnd => matches!(after, None | Some(b'\n')),
        Anchor::WordStart => !is_after_word && is_before_word,
        Anchor::WordEnd => is_after_word && !is_before_word,
        Anchor::WordBoundary => is_after_word != is_before_word,
        Anchor::NoWordBoundary => is_after_word == is_before_word,
    }
}
