//! Member of a cluster whose blocks come from another member. It decides nothing, but keeps its peers and serves them
//! final blocks.

use pyralog_consensus::Tick;
use pyralog_primitives::Height;

use crate::block_sync::SyncMessage;
use crate::events::{DriverCommand, Event, Recipients};
use crate::message::NetworkMessage;
use crate::peers::PeerBudgets;

/// Replacement of the [`Driver`](crate::Driver) on a member that stands by.
#[derive(Debug, Default)]
pub struct Standby {
    peers: PeerBudgets,
}

impl Standby {
    /// Handles an event while the chain is durable up to `height`.
    pub fn handle(&mut self, now: Tick, height: Height, event: Event) -> Option<DriverCommand> {
        match event {
            Event::Connected(peer) => {
                self.peers.add(peer);
                return Some(DriverCommand::Send {
                    to: Recipients::Peer(peer),
                    message: SyncMessage::Status { height }.into(),
                });
            }
            Event::Disconnected(peer) => self.peers.remove(peer),
            Event::Served { to, bytes } => self.peers.on_served(to, bytes, now),
            Event::Received {
                from: peer,
                message,
            } => {
                if let NetworkMessage::Sync(SyncMessage::GetBlocks {
                    request,
                    from,
                    count,
                    bytes_max,
                }) = *message
                {
                    return Some(if self.peers.try_charge_blocks(peer, now) {
                        DriverCommand::Serve {
                            to: peer,
                            request,
                            from,
                            count,
                            bytes_max,
                        }
                    } else {
                        DriverCommand::Send {
                            to: Recipients::Peer(peer),
                            message: SyncMessage::Busy { request }.into(),
                        }
                    });
                }
            }
            _ => {}
        }
        None
    }
}
