//! `pyralog query events`: subscribes to the events of the chain.
//!
//! Invariant: each event is printed once and in order, or a warning names the missing
//! blocks, even if connections are lost, as long as the node returns within [`RECONNECT_TIMEOUT`].

use std::time::{Duration, Instant};

use pyralog_api::{Cursor, EventFilter, EventItem, EventRecord, PyralogClient};
use pyralog_primitives::{GenesisHash, Height, TransactionId};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::args::FollowEvents;
use crate::context::Context;
use crate::describe::{EventText, attributes_json, sanitize};
use crate::error::CliError;
use pyralog_sdk::{EventSubscription, NodeClient, RequestError};

/// Maximum time to reconnect to a lost node. Too low: an upgrade of the node ends all
/// subscribers. Too high: a dead subscription goes unnoticed.
const RECONNECT_TIMEOUT: Duration = Duration::from_mins(10);

/// Minimum and maximum pause between attempts to reconnect.
const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(250);
const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(10);

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum OutputLine {
    Event {
        cursor: Cursor,
        transaction: TransactionId,
        name: String,
        attributes: Map<String, Value>,
    },
    Lagged {
        from: Height,
        to: Height,
    },
}

pub(super) fn subscribe(args: &FollowEvents, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let address = args.address.as_ref();
    let filter = EventFilter {
        name: args.name.clone(),
        address: address
            .map(|party| party.address(|| context.keyring()))
            .transpose()?,
    };
    let status = node.request(PyralogClient::node_status)?;
    let mut reader = Subscriber {
        node: &node,
        network: status.genesis,
        filter,
        // Always set explicitly, so that events during a lost connection are not missed.
        after: args.after.unwrap_or(Cursor::end_of(status.height)),
        remaining: args.limit,
        context,
    };
    reader.run()
}

/// Event subscriber with its current position.
struct Subscriber<'a> {
    node: &'a NodeClient,
    network: GenesisHash,
    filter: EventFilter,
    after: Cursor,
    /// Number of events left to print; `None` for no limit.
    remaining: Option<u64>,
    context: &'a Context<'a>,
}

/// Reason why a connection ended.
enum StreamEnd {
    /// All requested events are printed.
    Done,
    /// The connection was lost; reconnect.
    Lost(RequestError),
    /// The node closed it, for this reason.
    ClosedByNode(String),
}

impl<'a> Subscriber<'a> {
    fn run(&mut self) -> Result<(), CliError> {
        let mut following = self.node.subscribe(self.filter.clone(), self.after)?;
        loop {
            match self.print_events(&mut following)? {
                StreamEnd::Done => return Ok(()),
                StreamEnd::Lost(problem) => self.context.console.info(format_args!("{problem}")),
                StreamEnd::ClosedByNode(reason) => {
                    let reason = sanitize(&reason);
                    let note = format_args!("the node closed the subscription: {reason}");
                    self.context.console.info(note);
                }
            }
            following = self.reconnect()?;
        }
    }

    /// Prints events until the connection ends.
    fn print_events(
        &mut self,
        following: &mut EventSubscription<'_>,
    ) -> Result<StreamEnd, CliError> {
        while self.remaining != Some(0) {
            match following.next_event() {
                Ok(EventItem::Event(happened)) => self.print_event(&happened)?,
                Ok(EventItem::Lagged { from, to }) => self.skip_pruned(from, to)?,
                Ok(EventItem::Ended { reason }) => return Ok(StreamEnd::ClosedByNode(reason)),
                Err(problem) => return Ok(StreamEnd::Lost(problem)),
            }
        }
        Ok(StreamEnd::Done)
    }

    fn print_event(&mut self, happened: &EventRecord) -> Result<(), CliError> {
        let EventRecord {
            cursor,
            transaction,
            event,
        } = happened;
        let text = format!("{cursor}  {}  in {transaction}", EventText(event));
        let line = OutputLine::Event {
            cursor: *cursor,
            transaction: *transaction,
            name: event.name.to_string(),
            attributes: attributes_json(event),
        };
        self.context.console.print_line(&text, &line)?;
        self.after = *cursor;
        self.remaining = self.remaining.map(|left| left.saturating_sub(1));
        Ok(())
    }

    /// Warns of missing blocks and continues after them.
    fn skip_pruned(&mut self, from: Height, to: Height) -> Result<(), CliError> {
        self.context.console.warn(format_args!(
            "the node has pruned blocks {from} to {to}; their events are missing"
        ));
        let line = OutputLine::Lagged { from, to };
        self.context.console.print_json_line(&line)?;
        self.after = Cursor::end_of(to);
        Ok(())
    }

    /// Reconnects and resumes after the last printed event.
    fn reconnect(&self) -> Result<EventSubscription<'a>, CliError> {
        let begun = Instant::now();
        let mut pause = RECONNECT_DELAY_MIN;
        loop {
            std::thread::sleep(pause);
            let problem = match self.connect()? {
                Ok(following) => {
                    let after = self.after;
                    let note = format_args!("reconnected; resuming after {after}");
                    self.context.console.info(note);
                    return Ok(following);
                }
                Err(problem) => problem,
            };
            if begun.elapsed() > RECONNECT_TIMEOUT || !problem.is_retryable() {
                let after = self.after;
                return Err(CliError::SubscriptionLost { after, problem });
            }
            pause = (pause * 2).min(RECONNECT_DELAY_MAX);
        }
    }

    /// Tries to connect once. Fails if the URL now serves another network.
    fn connect(&self) -> Result<Result<EventSubscription<'a>, RequestError>, CliError> {
        let status = match self.node.request(PyralogClient::node_status) {
            Ok(status) => status,
            Err(problem) => return Ok(Err(problem)),
        };
        if status.genesis != self.network {
            return Err(CliError::NetworkChanged {
                followed: self.network,
                found: status.genesis,
            });
        }
        Ok(self.node.subscribe(self.filter.clone(), self.after))
    }
}
