//! Enum types: a list of labels with an order.
//!
//! Each label has a *position*, a number that sorts it. The positions of a new type are
//! [`POSITION_STEP`] apart, so `ALTER TYPE … ADD VALUE … BEFORE` finds a free number in between
//! and no key changes. A cell contains the text of the label, so a proof shows it.
//!
//! A renamed label keeps its position. Cells from before have the old text: decode them with the
//! type as it was then, and find the new label by its position.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use crate::character::Text;

/// Distance between the positions of the labels of a new type.
const POSITION_STEP: u32 = 1 << 16;
/// Maximum length of a label, as in PostgreSQL.
const LABEL_BYTES_MAX: usize = 63;

/// Enum type: its name and its labels in order.
#[derive(Clone, Debug)]
pub struct EnumType {
    /// Distinguishes types with the same name and labels in different schemas.
    id: u32,
    name: Text,
    labels: Vec<EnumLabel>,
}

/// Label of an enum type: the value of a column. The order is that of the positions; only
/// labels of one type may be compared.
#[derive(Clone, Debug)]
pub struct EnumLabel(Arc<Label>);

#[derive(Debug)]
struct Label {
    text: Text,
    position: u32,
}

/// Error for a list of labels that is not an enum type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EnumError {
    /// A label is longer than 63 bytes.
    #[error("enum label \"{0}\" is longer than {LABEL_BYTES_MAX} bytes")]
    TooLong(Text),
    /// A label occurs twice.
    #[error("enum label \"{0}\" occurs twice")]
    Duplicate(Text),
    /// The positions do not ascend, or there are more than 65,535 labels.
    #[error("enum label \"{0}\" has no position after that of the label before")]
    Order(Text),
}

impl EnumType {
    /// Creates the type of `CREATE TYPE name AS ENUM (labels)`.
    pub fn new(name: Text, labels: impl IntoIterator<Item = Text>) -> Result<Self, EnumError> {
        let mut position = 0_u32;
        let labels = labels.into_iter().map(|text| {
            position = position.saturating_add(POSITION_STEP);
            EnumLabel::new(text, position)
        });
        Self::from_labels(name, labels)
    }

    /// Creates a type from labels with positions, which must ascend.
    pub fn from_labels(
        name: Text,
        labels: impl IntoIterator<Item = EnumLabel>,
    ) -> Result<Self, EnumError> {
        let mut texts = BTreeSet::new();
        let mut checked: Vec<EnumLabel> = Vec::new();
        for label in labels {
            let text = &label.0.text;
            if text.len() > LABEL_BYTES_MAX {
                return Err(EnumError::TooLong(text.clone()));
            }
            if !texts.insert(text.clone()) {
                return Err(EnumError::Duplicate(text.clone()));
            }
            if checked.last().is_some_and(|last| *last >= label) {
                return Err(EnumError::Order(text.clone()));
            }
            checked.push(label);
        }
        Ok(Self {
            id: 0,
            name,
            labels: checked,
        })
    }

    /// Returns the type with its id in a catalogue.
    #[must_use]
    pub fn with_id(self, id: u32) -> Self {
        Self { id, ..self }
    }

    /// Returns the name of the type.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the labels in order.
    pub fn labels(&self) -> &[EnumLabel] {
        &self.labels
    }

    /// Returns the label with this text.
    pub fn find(&self, text: &str) -> Option<&EnumLabel> {
        self.labels.iter().find(|label| label.text() == text)
    }
}

impl PartialEq for EnumType {
    fn eq(&self, other: &Self) -> bool {
        let same = |(one, two): (&EnumLabel, &EnumLabel)| one == two && one.text() == two.text();
        self.id == other.id
            && self.name == other.name
            && self.labels.len() == other.labels.len()
            && self.labels.iter().zip(&other.labels).all(same)
    }
}

impl Eq for EnumType {}

impl EnumLabel {
    /// Creates a label.
    pub fn new(text: Text, position: u32) -> Self {
        Self(Arc::new(Label { text, position }))
    }

    /// Returns the text.
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// Returns the number that sorts the label.
    pub fn position(&self) -> u32 {
        self.0.position
    }
}

impl PartialEq for EnumLabel {
    fn eq(&self, other: &Self) -> bool {
        self.0.position == other.0.position
    }
}

impl Eq for EnumLabel {}

impl PartialOrd for EnumLabel {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for EnumLabel {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.position.cmp(&other.0.position)
    }
}

impl fmt::Display for EnumLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}
