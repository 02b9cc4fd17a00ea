//! ABCI application of a network. It decides the state, so all nodes must run the same one.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Hash, Label};
use serde::Serialize;

use crate::limits::Limit;
use crate::quantity::Unit;

/// Too low: no useful transaction fits a block. Too high: executing a block takes longer than a voting round.
pub(crate) const BLOCK_GAS_MAX: Limit = Limit::new(
    "block_gas_max",
    Unit::Plain,
    [1, 100_000_000, 1_000_000_000_000],
    "Maximum gas of the application's transactions in a block",
);

/// Section `[application]`.
#[derive(Debug, Clone, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct AbciApplication {
    /// Name that the application returns from `Info`.
    pub name: Label<64>,
    /// SHA-256 of its genesis state; `None` if it has none.
    pub state_sha256: Option<Hash>,
    /// Maximum gas of its transactions in a block.
    pub block_gas_max: u64,
}

impl AbciApplication {
    /// Maximum length of the encoding.
    pub(crate) const BYTES_MAX: usize = (4 + 64) + (1 + Hash::BYTES) + 8;
}
