//! Encoding of positions: bytes, JSON and display text.

use std::fmt;

use pyralog_consensus::{Position, Step};
use serde::{Deserialize, Deserializer, Serializer};

const STEPS: [(Step, &str); 4] = [
    (Step::ViewChange, "view_change"),
    (Step::Proposal, "proposal"),
    (Step::Prevote, "prevote"),
    (Step::Precommit, "precommit"),
];

/// Returns the number of a step in the file format.
pub(crate) const fn step_number(step: Step) -> u8 {
    match step {
        Step::ViewChange => 0,
        Step::Proposal => 1,
        Step::Prevote => 2,
        Step::Precommit => 3,
    }
}

pub(crate) fn step_from_number(number: u8) -> Option<Step> {
    let mut steps = STEPS.iter().map(|(step, _)| *step);
    steps.find(|step| step_number(*step) == number)
}

/// Returns the name of a step.
pub(crate) fn step_name(step: Step) -> &'static str {
    let (_, word) = STEPS
        .iter()
        .find(|(known, _)| *known == step)
        .expect("the table has all steps: a test compares");
    word
}

/// Serializes a step as its name; for `serde(with)`.
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde gives a reference to the field"
)]
pub(crate) fn serialize<S: Serializer>(step: &Step, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(step_name(*step))
}

/// Deserializes a step from its name.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Step, D::Error> {
    let text = String::deserialize(deserializer)?;
    let found = STEPS.iter().find(|(_, word)| *word == text);
    found.map(|(step, _)| *step).ok_or_else(|| {
        let words = STEPS.map(|(_, word)| word).join(", ");
        serde::de::Error::custom(format_args!("a step is one of {words}"))
    })
}

/// Displays a position as `height 7, round 0, prevote`.
#[derive(Clone, Copy, Debug)]
pub struct PositionText<'a>(pub &'a Position);

impl fmt::Display for PositionText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Position {
            height,
            round,
            step,
        } = self.0;
        let step = step_name(*step).replace('_', " ");
        write!(f, "height {height}, round {round}, {step}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_have_distinct_ordered_numbers_and_names() {
        for (number, (step, word)) in (0..).zip(STEPS) {
            assert_eq!(
                (step_number(step), step_from_number(number)),
                (number, Some(step))
            );
            assert_eq!(step_name(step), word);
        }
        assert!(STEPS.is_sorted());
        assert_eq!(step_from_number(4), None);
    }
}
