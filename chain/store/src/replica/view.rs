//! Consistent reads of the state during commits.

use crate::View;
use pyralog_chain::StateReader;
use pyralog_kv::ReadError;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::StateValue;

/// Reader of the state in a [`View`]: all reads return the state after the same block.
pub struct ViewReader(pub View);

impl StateReader for ViewReader {
    type Error = ReadError;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, ReadError> {
        self.0.get(key)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), ReadError> {
        self.0.scan_rows(range, visit)
    }
}
