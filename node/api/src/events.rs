//! Subscription messages.

use pyralog_primitives::action::Name;
use pyralog_primitives::block::Header;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::{Address, BlockId, Height, TransactionId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cursor::Cursor;

/// Filter for events. A missing field matches every event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EventFilter {
    /// Name of the event, such as `transfer`.
    #[schemars(skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// Address that the event involves.
    #[schemars(skip_serializing_if = "Option::is_none")]
    pub address: Option<Address>,
}

/// An event and its position in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EventRecord {
    /// Position of the event; a client that reconnects resumes after it.
    pub cursor: Cursor,
    /// Transaction that emitted the event.
    pub transaction: TransactionId,
    /// The event.
    pub event: Event,
}

/// Message to a subscriber of events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventItem {
    /// An event occurred.
    Event(EventRecord),
    /// The subscriber missed these heights, because this node has pruned them. The
    /// subscription continues after them.
    Lagged {
        /// First missing height.
        from: Height,
        /// Last missing height.
        to: Height,
    },
    /// The subscription has ended. The client may subscribe again with its cursor.
    Ended {
        /// Machine-readable reason.
        reason: String,
    },
}

/// Message to a subscriber of blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BlockItem {
    /// A block is final and durable.
    Block {
        /// Block id.
        id: BlockId,
        /// Block header.
        header: Box<Header>,
        /// Number of transactions in the block.
        transactions: u32,
    },
    /// The subscriber missed these heights, because this node has pruned them. The
    /// subscription continues after them.
    Lagged {
        /// First missing height.
        from: Height,
        /// Last missing height.
        to: Height,
    },
    /// The subscription has ended.
    Ended {
        /// Machine-readable reason.
        reason: String,
    },
}
