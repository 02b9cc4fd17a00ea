//! Commands of one authenticated client.
//!
//! A task reads a message, runs it to its end and reads the next, so clients can pipeline. After an error in the extended protocol, it ignores all messages until Sync.
//!
//! | message | function |
//! |---|---|
//! | Query | `simple::on_query` |
//! | Parse, Bind, Describe, Execute, Close | `extended::on_message` |
//! | Sync | `extended::on_sync` |
//! | `CopyData`, `CopyDone`, `CopyFail` | `copy::copy_in`, while a `COPY` runs |

mod copy;
mod extended;
mod rows;
mod simple;

use std::future::Future;
use std::io;
use std::time::Duration;

use pgwire::messages::response::{
    CommandComplete, NotificationResponse, ReadyForQuery, TransactionStatus as StatusMessage,
};
use pgwire::messages::startup::{BackendKeyData, ParameterStatus, SecretKey};
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use self::extended::{NamedStatement, Portal};
pub(crate) use self::rows::BATCH_ROWS_MAX;
use crate::error::{Severity, SqlError};
use crate::interrupt::{Cause, Interrupt};
use crate::objects::NamedObjects;
use crate::session::{
    CommandTag, Notification, REPORTED_SETTINGS, Session, SessionEvent, TransactionStatus,
};
use crate::settings::{Limits, Settings};
use crate::stream::{Failure, MessageStream, Received};

/// Session with its client.
pub(crate) struct Connection<'stream, S: Session> {
    stream: &'stream mut MessageStream,
    session: S,
    interrupt: Interrupt,
    is_draining: watch::Receiver<bool>,
    limits: Limits,
    idle_timeout: Option<Duration>,
    /// Statements; `None` for an empty query.
    statements: NamedObjects<NamedStatement<S>>,
    portals: NamedObjects<Portal<S>>,
    /// Values of [`REPORTED_SETTINGS`] that the client knows.
    reported: [Option<String>; REPORTED_SETTINGS.len()],
}

impl<'stream, S: Session> Connection<'stream, S> {
    pub(crate) fn new(
        stream: &'stream mut MessageStream,
        session: S,
        interrupt: Interrupt,
        is_draining: watch::Receiver<bool>,
        settings: &Settings,
    ) -> Self {
        let limits = settings.limits;
        let bytes_max = limits.prepared_bytes_max;
        Self {
            stream,
            session,
            interrupt,
            is_draining,
            limits,
            idle_timeout: settings.idle_timeout,
            statements: NamedObjects::new(
                "prepared statements",
                limits.statement_count_max,
                bytes_max,
            ),
            portals: NamedObjects::new("portals", limits.portal_count_max, bytes_max),
            reported: Default::default(),
        }
    }

    /// Runs commands until the client disconnects or an error ends the connection.
    pub(crate) async fn run(&mut self, process_id: i32, secret: i32) -> Result<(), Failure> {
        self.put_settings()?;
        let secret = SecretKey::I32(secret);
        self.stream
            .put(&PgWireBackendMessage::BackendKeyData(BackendKeyData::new(
                process_id, secret,
            )))?;
        self.send_ready().await?;
        let mut is_skipping = false;
        loop {
            // A client that sends without a pause must not keep other tasks from running.
            tokio::task::consume_budget().await;
            let message = match self.receive_command().await? {
                Received::Message(message) => message,
                Received::Closed => return Ok(()),
                Received::Invalid {
                    message_type,
                    error,
                } => match message_type {
                    // Nothing after these can be understood.
                    b'S' | b'H' | b'X' => return Err(error.into_fatal().into()),
                    // The rest of a `COPY` that failed.
                    b'd' | b'c' | b'f' => continue,
                    _ if is_skipping => continue,
                    b'Q' => {
                        self.report(error.into()).await?;
                        self.send_ready().await?;
                        continue;
                    }
                    _ => {
                        self.report(error.into()).await?;
                        is_skipping = true;
                        continue;
                    }
                },
            };
            self.session.on_message();
            match message {
                PgWireFrontendMessage::Terminate(_) => return Ok(()),
                PgWireFrontendMessage::Sync(_) => {
                    is_skipping = false;
                    self.on_sync().await?;
                }
                _ if is_skipping => {}
                PgWireFrontendMessage::Query(query) => self.on_query(&query.query).await?,
                message => {
                    if let Err(failure) = self.on_message(message).await {
                        self.report(failure).await?;
                        is_skipping = true;
                    }
                }
            }
        }
    }

    /// Waits for the next message while no statement runs.
    async fn receive_command(&mut self) -> Result<Received, Failure> {
        // Fast path: a pipelined message is already buffered.
        if let Some(received) = self.stream.decode()? {
            return Ok(received);
        }
        let timeouts = self.session.timeouts();
        let (timeout, error) = match self.session.transaction_status() {
            TransactionStatus::Idle => {
                let own = timeouts.idle_session.filter(|timeout| !timeout.is_zero());
                let timeout = own.into_iter().chain(self.idle_timeout).min();
                (timeout, ("57P05", "idle-session timeout"))
            }
            _ => (
                timeouts.idle_in_transaction,
                ("25P03", "idle-in-transaction timeout"),
            ),
        };
        let deadline = deadline_after(timeout);
        let is_idle = self.session.transaction_status() == TransactionStatus::Idle;
        let signal = self.session.notification_signal().filter(|_| is_idle);
        loop {
            tokio::select! {
                biased;
                received = self.stream.receive() => return received,
                error = self.interrupt.shutdown() => return Err(error.into()),
                _ = self.is_draining.wait_for(|is_draining| *is_draining), if is_idle => {
                    return Err(Cause::Shutdown.error().into());
                }
                () = reach(deadline) => {
                    let (code, name) = error;
                    let message = format!("terminating connection due to {name}");
                    return Err(SqlError::fatal(code, message).into());
                }
                () = notified(signal.as_deref()) => {}
            }
            self.put_notifications().await?;
            self.stream.flush().await?;
        }
    }

    /// Adds the notifications for the client.
    async fn put_notifications(&mut self) -> Result<(), Failure> {
        loop {
            let notifications = self.session.take_notifications();
            if notifications.is_empty() {
                return Ok(());
            }
            for Notification {
                process_id,
                channel,
                payload,
            } in notifications
            {
                let response = NotificationResponse::new(process_id, channel, payload);
                self.stream
                    .put(&PgWireBackendMessage::NotificationResponse(response))?;
            }
            self.stream.flush_if_large().await?;
        }
    }

    /// Begins a command: forgets interrupts of the one before and returns the deadline.
    fn begin(&mut self) -> Result<Option<Instant>, SqlError> {
        self.interrupt.clear();
        self.interrupt.check()?;
        Ok(deadline_after(self.session.timeouts().statement))
    }

    /// Reports an error of a command, and lets the session handle it.
    async fn report(&mut self, failure: Failure) -> Result<(), Failure> {
        let Failure::Sql(error) = failure else {
            return Err(failure);
        };
        self.session.abort().await;
        self.put_events()?;
        if error.severity() == Severity::Fatal {
            return Err(error.into());
        }
        self.stream.put(&PgWireBackendMessage::ErrorResponse(
            error.into_error_response(),
        ))?;
        // Clients may wait for the error before they send Sync.
        self.stream.flush().await
    }

    /// Sends the end of a command with the status of the transaction.
    async fn send_ready(&mut self) -> Result<(), Failure> {
        let status = self.session.transaction_status();
        if status == TransactionStatus::Idle {
            self.portals.clear();
            self.put_notifications().await?;
        }
        self.put_events()?;
        self.put_settings()?;
        self.stream
            .put(&PgWireBackendMessage::ReadyForQuery(ReadyForQuery::new(
                match status {
                    TransactionStatus::Idle => StatusMessage::Idle,
                    TransactionStatus::InBlock => StatusMessage::Transaction,
                    TransactionStatus::Failed => StatusMessage::Error,
                },
            )))?;
        self.stream.flush().await
    }

    /// Adds the settings that changed since the client was told.
    fn put_settings(&mut self) -> Result<(), Failure> {
        if !self.session.take_settings_changed() {
            return Ok(());
        }
        for (name, reported) in REPORTED_SETTINGS.iter().zip(&mut self.reported) {
            let value = self.session.setting(name);
            if value.as_deref() != reported.as_deref()
                && let Some(value) = value
            {
                let value = value.into_owned();
                *reported = Some(value.clone());
                self.stream.put(&PgWireBackendMessage::ParameterStatus(
                    ParameterStatus::new((*name).to_owned(), value),
                ))?;
            }
        }
        Ok(())
    }

    /// Handles the events of the session.
    fn put_events(&mut self) -> Result<(), Failure> {
        for event in self.session.take_events() {
            match event {
                SessionEvent::Notice(notice) => {
                    let notice = notice.into_notice_response();
                    self.stream
                        .put(&PgWireBackendMessage::NoticeResponse(notice))?;
                }
                SessionEvent::Deallocate(Some(name)) => {
                    self.statements.remove(&name);
                }
                SessionEvent::Deallocate(None) => self.statements.clear(),
                SessionEvent::ClosePortals(number) => self
                    .portals
                    .retain(|portal| portal.savepoint_number < number),
            }
        }
        Ok(())
    }

    fn put_complete(&mut self, tag: CommandTag) -> Result<(), Failure> {
        self.put_events()?;
        self.stream.put(&PgWireBackendMessage::CommandComplete(
            CommandComplete::new(tag.to_string()),
        ))
    }
}

/// Returns the time of a timeout; `None` if there is none.
pub(crate) fn deadline_after(timeout: Option<Duration>) -> Option<Instant> {
    let timeout = timeout.filter(|timeout| !timeout.is_zero())?;
    Instant::now().checked_add(timeout)
}

/// Waits for a deadline, forever if there is none.
async fn reach(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Waits for the signal of new notifications, forever if there is none.
async fn notified(signal: Option<&Notify>) {
    match signal {
        Some(signal) => signal.notified().await,
        None => std::future::pending().await,
    }
}

/// Runs a call of a session to its end. After the deadline, it raises the interrupt.
///
/// Pass a large future as a pinned reference, to avoid moving it.
pub(crate) async fn supervise<T>(
    interrupt: &Interrupt,
    deadline: Option<Instant>,
    call: impl Future<Output = T>,
) -> T {
    let Some(deadline) = deadline else {
        return call.await;
    };
    // The timer has its own task, because the call may block this one. Dropping the set aborts it.
    let mut timer = JoinSet::new();
    let interrupt = interrupt.clone();
    timer.spawn(async move {
        sleep_until(deadline).await;
        interrupt.raise(Cause::StatementTimeout);
    });
    call.await
}

fn unexpected_end() -> Failure {
    io::Error::from(io::ErrorKind::UnexpectedEof).into()
}
