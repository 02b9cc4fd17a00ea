//! `pyralog query events`, `pyralog node wait`

use clap::Args;
use pyralog_api::Cursor;
use pyralog_primitives::action::Name;

use crate::account_ref::AccountRef;

#[derive(Debug, Args)]
pub(crate) struct FollowEvents {
    /// Show only events of this name, such as transfer, put or append
    #[arg(long)]
    pub(crate) name: Option<Name>,
    /// Show only events that involve this account: an address, the name of a local key,
    /// or dev-0 … dev-9
    #[arg(long)]
    pub(crate) address: Option<AccountRef>,
    /// Resume after this cursor, such as 7.0.2 (height, transaction, event) [default: the
    /// last block]
    #[arg(long, value_name = "CURSOR")]
    pub(crate) after: Option<Cursor>,
    /// Stop after N events [default: no limit]
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<u64>,
}
