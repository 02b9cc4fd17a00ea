//! Messages of the relay, on the consensus channel.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_consensus::Message;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::vote::Vote;
use pyralog_primitives::{Address, Height, Round};

/// Maximum number of votes in one message. Too low: more frames. Too high: a flood takes longer to decode.
pub(super) const BATCH_COUNT_MAX: usize = 64;

/// Message of the relay. Its numbers leave the lower half to the [messages](Message) of the engines.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum RelayMessage {
    /// Forwards messages that the sender has verified.
    Messages(List<Message, BATCH_COUNT_MAX>) = 128,
    /// Subscribes to messages, and requests those that the sender lacks.
    Inventory(Inventory) = 129,
    /// Asks the receiver not to forward the messages of these validators.
    Mute(List<Address, VALIDATOR_COUNT_MAX>) = 130,
    /// Asks the receiver to forward them again.
    Unmute(List<Address, VALIDATOR_COUNT_MAX>) = 131,
}

impl RelayMessage {
    /// Lowest first byte.
    pub(crate) const NUMBER_MIN: u8 = 128;
}

impl Canonical for RelayMessage {
    const ENCODED_BYTES_MAX: usize = 1 + 4 + Message::ENCODED_BYTES_MAX;
}

const _: () = {
    assert!(BATCH_COUNT_MAX * (1 + Vote::ENCODED_BYTES_MAX) <= Message::ENCODED_BYTES_MAX);
    assert!(
        2 * (24 + VALIDATOR_COUNT_MAX * (10 + VALIDATOR_COUNT_MAX / 8))
            <= Message::ENCODED_BYTES_MAX
    );
};

/// Summary of the messages that a node has.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Inventory {
    /// Height that the node decides.
    pub height: Height,
    pub(super) current: HeightSummary,
    /// `None` if the node takes no messages about the previous height.
    pub(super) parent: Option<HeightSummary>,
}

/// Summary of the messages about one height.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct HeightSummary {
    pub(super) polkas: Slots,
    pub(super) round_ends: Slots,
    /// Validators of which the node has messages, grouped by their slots.
    pub(super) validators: List<(Slots, Signers), VALIDATOR_COUNT_MAX>,
}

/// Slots with a message of one validator, in its four latest rounds.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub(super) struct Slots {
    pub(super) last_round: Round,
    /// Four bits for each round, the last round first.
    pub(super) bits: u16,
}
