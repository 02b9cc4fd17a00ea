//! Cancellation of running statements.
//!
//! The server never drops a future of a session before it completes, because a commit may be
//! in progress. Instead it raises the [`Interrupt`] of the session, and the session fails with
//! the error that the interrupt returns, as soon as it can.

use std::sync::Arc;

use tokio::sync::watch;

use crate::error::SqlError;

/// Signal of a session that its running statement must stop. Clones share the signal.
#[derive(Clone, Debug)]
pub struct Interrupt(Arc<watch::Sender<Option<Cause>>>);

/// Reason to stop a statement. A larger one replaces a smaller one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// A client sent a cancel request.
    UserRequest,
    /// The statement ran longer than `statement_timeout`.
    StatementTimeout,
    /// The server stops. It is never cleared.
    Shutdown,
    /// A failover has ended the advisory locks or the subscriptions of the session. It is never cleared.
    Failover,
    /// The session has too many unread notifications from other members. It is never cleared.
    Overflow,
}

impl Cause {
    pub(crate) fn error(self) -> SqlError {
        match self {
            Self::UserRequest => SqlError::new("57014", "canceling statement due to user request"),
            Self::StatementTimeout => {
                SqlError::new("57014", "canceling statement due to statement timeout")
            }
            Self::Shutdown => SqlError::fatal(
                "57P01",
                "terminating connection due to administrator command",
            ),
            Self::Overflow => SqlError::fatal(
                "54000",
                "terminating connection due to too many unread notifications",
            )
            .with_hint("A client that listens must end its transaction."),
            Self::Failover => SqlError::fatal(
                "57P01",
                "terminating connection due to a lost connection to the leader",
            )
            .with_detail(
                "The session has lost its advisory locks, or may have missed notifications.",
            )
            .with_hint("Connect again."),
        }
    }
}

impl Default for Interrupt {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }
}

impl Interrupt {
    /// Stops the running statement, like a cancel request of the client.
    pub fn cancel(&self) {
        self.raise(Cause::UserRequest);
    }

    /// Ends the session, as when the server stops.
    pub fn terminate(&self) {
        self.raise(Cause::Shutdown);
    }

    /// Ends the session, because it has lost state that the leader of a cluster kept for it.
    pub fn terminate_after_failover(&self) {
        self.raise(Cause::Failover);
    }

    /// Ends the session, because its queue of notifications is full.
    pub fn terminate_after_overflow(&self) {
        self.raise(Cause::Overflow);
    }

    /// Fails if the running statement must stop. Call it between units of work of a few
    /// milliseconds.
    pub fn check(&self) -> Result<(), SqlError> {
        match *self.0.borrow() {
            None => Ok(()),
            Some(cause) => Err(cause.error()),
        }
    }

    /// Waits until the running statement must stop and returns its error. Use it in a `select`
    /// beside waits for locks.
    pub async fn requested(&self) -> SqlError {
        self.wait_for(Cause::UserRequest).await
    }

    /// Waits until the server stops.
    pub(crate) async fn shutdown(&self) -> SqlError {
        self.wait_for(Cause::Shutdown).await
    }

    async fn wait_for(&self, least: Cause) -> SqlError {
        let mut receiver = self.0.subscribe();
        let raised = receiver.wait_for(|cause| *cause >= Some(least)).await;
        let cause = raised.ok().and_then(|cause| *cause);
        // `self` holds the sender, so the channel is open and the cause is there.
        cause.unwrap_or(least).error()
    }

    pub(crate) fn raise(&self, cause: Cause) {
        self.0.send_if_modified(|current| {
            let is_larger = *current < Some(cause);
            if is_larger {
                *current = Some(cause);
            }
            is_larger
        });
    }

    /// Forgets a timeout that came too late to stop its statement.
    pub(crate) fn clear_timeout(&self) {
        self.0.send_if_modified(|current| {
            current
                .take_if(|cause| *cause == Cause::StatementTimeout)
                .is_some()
        });
    }

    /// Forgets causes of the statement before.
    pub(crate) fn clear(&self) {
        self.0.send_if_modified(|current| {
            let is_old = current.is_some_and(|cause| cause < Cause::Shutdown);
            if is_old {
                *current = None;
            }
            is_old
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shutdown_outlasts_the_statement() {
        let interrupt = Interrupt::default();
        interrupt.raise(Cause::StatementTimeout);
        interrupt.cancel();
        assert!(interrupt.check().unwrap_err().message().contains("timeout"));
        interrupt.clear();
        assert_eq!(interrupt.check(), Ok(()));
        interrupt.raise(Cause::Shutdown);
        interrupt.clear();
        assert_eq!(interrupt.check().unwrap_err().code(), "57P01");
    }
}
