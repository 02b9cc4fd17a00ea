//! Checker for double-signing.

use std::collections::BTreeMap;

use pyralog_consensus::{Position, Statement};

/// Signed statements of one key.
#[derive(Debug, Default)]
pub struct Signatures {
    /// First statement for each height, round and step.
    statements: BTreeMap<Position, Seen>,
    /// Pairs of different statements for the same height, round and step.
    pub conflicts: Vec<[Statement; 2]>,
}

#[derive(Debug)]
struct Seen {
    statement: Statement,
    /// Members that have sent it; none if it was only in the certificate of a block.
    senders: Vec<usize>,
}

impl Signatures {
    /// Records a statement, with the member that has sent it. Reports whether its position is new.
    pub(super) fn record(&mut self, statement: Statement, sender: Option<usize>) -> bool {
        let position = statement.position();
        let is_new = !self.statements.contains_key(&position);
        let senders = Vec::new();
        let seen = self.statements.entry(position);
        let seen = seen.or_insert(Seen { statement, senders });
        if seen.statement != statement {
            self.conflicts.push([seen.statement, statement]);
        }
        if let Some(sender) = sender.filter(|sender| !seen.senders.contains(sender)) {
            seen.senders.push(sender);
        }
        is_new
    }

    /// Returns the numbers of statements, which show how much the run has checked.
    pub fn summary(&self) -> String {
        let senders = || self.statements.values().map(|seen| seen.senders.len());
        format!(
            "{} signed statements, {} sent by several members, {} seen only in blocks, {} conflicts",
            self.statements.len(),
            senders().filter(|count| *count > 1).count(),
            senders().filter(|count| *count == 0).count(),
            self.conflicts.len()
        )
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::vote::VoteKind;
    use pyralog_primitives::{BlockId, Height, Round};

    use super::*;

    fn vote(kind: VoteKind, round: u32, value: Option<BlockId>) -> Statement {
        Statement::Vote {
            kind,
            height: Height::new(7),
            round: Round::new(round),
            value,
        }
    }

    #[test]
    fn checker_reports_different_statements_for_one_step() {
        let proposal = |valid_round| Statement::Proposal {
            height: Height::new(7),
            round: Round::new(1),
            value: BlockId::ZERO,
            valid_round,
        };
        let votes = [None, Some(BlockId::ZERO)].map(|value| vote(VoteKind::Prevote, 0, value));
        for [first, second] in [votes, [None, Some(Round::FIRST)].map(proposal)] {
            for sender in [Some(0), Some(1), None] {
                let mut signatures = Signatures::default();
                assert!(signatures.record(first, Some(0)));
                assert!(!signatures.record(second, sender));
                assert_eq!(signatures.conflicts, [[first, second]]);
            }
        }
    }

    #[test]
    fn checker_accepts_repeated_statements_and_other_steps() {
        let mut signatures = Signatures::default();
        let block = Some(BlockId::ZERO);
        assert!(signatures.record(vote(VoteKind::Prevote, 0, block), Some(0)));
        assert!(!signatures.record(vote(VoteKind::Prevote, 0, block), Some(1)));
        assert!(signatures.record(vote(VoteKind::Precommit, 0, None), Some(1)));
        assert!(signatures.record(vote(VoteKind::Prevote, 1, None), Some(1)));
        assert!(signatures.conflicts.is_empty());
    }
}
