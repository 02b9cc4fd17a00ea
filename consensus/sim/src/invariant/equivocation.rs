//! Invariant: an honest validator never signs two different statements for one position, even
//! after a restart.

use std::collections::BTreeMap;

use pyralog_consensus::{Position, Statement};
use pyralog_primitives::{Height, Round};

use super::{BrokenInvariant, Invariant};

/// Statements of each honest validator by position.
#[derive(Debug)]
pub(crate) struct EquivocationMonitor {
    sent_statements: Vec<BTreeMap<Position, Statement>>,
}

impl EquivocationMonitor {
    pub(crate) fn new(validators: usize) -> Self {
        Self {
            sent_statements: vec![BTreeMap::new(); validators],
        }
    }

    /// Checks a statement that an honest validator sends.
    pub(crate) fn check(
        &mut self,
        who: usize,
        statement: Statement,
    ) -> Result<(), BrokenInvariant> {
        let position = statement.position();
        let earlier = self.sent_statements[who]
            .entry(position)
            .or_insert(statement);
        if *earlier == statement {
            return Ok(());
        }
        let Position {
            height,
            round,
            step,
        } = position;
        let what = format!(
            "validator {who} sent two statements at height {height}, round {round}, {step:?}: \
             {earlier:?}, then {statement:?}"
        );
        Err(BrokenInvariant::new(Invariant::Equivocation, what))
    }

    /// Removes the statements below a committed height, to which the validator never returns.
    pub(crate) fn remove_below(&mut self, who: usize, height: Height) {
        let first = Position {
            height,
            round: Round::FIRST,
            step: pyralog_consensus::Step::ViewChange,
        };
        let rest = self.sent_statements[who].split_off(&first);
        self.sent_statements[who] = rest;
    }
}
