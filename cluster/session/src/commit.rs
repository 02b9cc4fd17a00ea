//! Commits: deferred checks, the command of the transaction, and the work that follows it.

use std::sync::Arc;

use pyralog_pgwire::SqlError;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::encode_hex;
use pyralog_sql::IsolationLevel;
use pyralog_sql::ddl::drop_on_commit;
use pyralog_sql::write::{WriteSet, check_deferred};
use pyralog_types::SqlState;
use pyralog_types::command::{Command, ErasedContent, TableId, Write};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::leader::{Operation, Output, unexpected_response};
use crate::notifications::collect_notifications;
use crate::session::ClientSession;
use crate::settings::SIGN_TREE_HEAD;

/// Repetitions of a DDL statement that conflicts with those of other sessions. Too low: migrations that
/// run at the same time fail. Too high: a session that always loses is busy for long.
const DDL_RETRY_COUNT_MAX: usize = 100;

/// Size of a transaction from which its commit in a cluster hands the other tasks of its thread over. Too low: more
/// hand-overs. Too high: heartbeats wait while it is encoded.
const LARGE_COMMIT_BYTES: usize = 1 << 20;

/// Effects of a commit that need more work.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Committed {
    pub(crate) has_erased: bool,
}

impl ClientSession {
    /// Commits the transaction of a statement that is not in a block.
    pub(crate) async fn auto_commit(&mut self) -> Result<(), SqlError> {
        let Some(transaction) = self.transaction.as_mut().filter(|own| !own.is_block) else {
            return Ok(());
        };
        let definition = transaction.only_definition.take();
        let mut committed = self.commit().await;
        let mut retry_count = 0;
        // Concurrent DDL has changed the catalogue meanwhile.
        while let (Err(error), Some(definition)) = (&committed, &definition)
            && error.code() == SqlState::SERIALIZATION_FAILURE.code()
            && retry_count < DDL_RETRY_COUNT_MAX
        {
            retry_count += 1;
            self.client.interrupt.check()?;
            self.catch_up().await?;
            let event_count = self.events.len();
            Box::pin(self.dispatch(definition, Vec::new())).await?;
            // The client has the notices already.
            self.events.truncate(event_count);
            committed = self.commit().await;
        }
        committed
    }

    /// Commits the transaction. If that fails, it is rolled back.
    pub(crate) async fn commit(&mut self) -> Result<(), SqlError> {
        self.cursors.clear();
        if self.transaction.is_none() {
            return Ok(());
        }
        let has_changes = !self.begin().writes.is_empty();
        let is_large = self.begin().writes.bytes() >= LARGE_COMMIT_BYTES;
        let committed = if is_large {
            block_in_place(|| Handle::current().block_on(self.commit_changes()))
        } else {
            self.commit_changes().await
        };
        let has_erased = committed
            .as_ref()
            .is_ok_and(|committed| committed.has_erased);
        let committed = committed.map(drop);
        let commands = std::mem::take(&mut self.channel_commands);
        if committed.is_ok() && !commands.is_empty() {
            let notifications = self.client.database.notifications();
            let is_listening = notifications.run(commands, self.client.process_id, &self.inbox);
            self.client.leader.set_listening(is_listening).await;
        }
        let Some(transaction) = self.take_transaction(committed.is_ok()) else {
            return committed;
        };
        if committed.is_ok() {
            self.settings.end_transaction();
            self.client.database.monitor().on_commit();
        } else {
            self.settings.roll_back_to(transaction.settings.clone());
        }
        if committed.is_ok() && has_changes && self.settings.current.is_on(SIGN_TREE_HEAD) {
            Box::pin(self.sign_tree_head()).await;
        }
        // Its snapshot keeps erased rows on the disk.
        drop(transaction);
        // A member that is behind purges the rows when it applies the erasure.
        if has_erased && self.catch_up().await.is_ok() {
            self.client.database.purge_erased();
        }
        self.client.reclaim_archived_space();
        committed
    }

    /// Drops temporary tables with `ON COMMIT DROP`.
    fn drop_on_commit(&mut self) -> Result<(), SqlError> {
        let transaction = self.begin();
        if !transaction.writes.has_temporary() {
            return Ok(());
        }
        let snapshot = transaction.snapshot()?;
        let catalog = self.catalog(&snapshot);
        let limits = self.client.limits();
        self.with_environment(&catalog, &snapshot.rows, |environment, writes| {
            let writes = Arc::make_mut(writes.expect("the transaction has begun"));
            drop_on_commit(limits, environment, writes)
        })
    }

    /// Signs the record log. The transaction has committed, so a failure is a warning.
    async fn sign_tree_head(&mut self) {
        let caught_up = self.client.leader.wait_for_read().await;
        let message = match caught_up.and_then(|()| self.client.database.sign_log()) {
            Ok(Some(signed)) => {
                let signed = encode_hex(&signed.encode());
                self.settings.set_signed_tree_head(signed);
                return;
            }
            Ok(None) => "cannot sign the record log: it is not anchored yet".to_owned(),
            Err(error) => format!("cannot sign the record log: {}", error.message()),
        };
        self.settings.set_signed_tree_head(String::new());
        self.warn("01000", &message);
    }

    async fn commit_changes(&mut self) -> Result<Committed, SqlError> {
        if self.check_changes().await? {
            return self.client.database.clone().kind().commit(self).await;
        }
        self.send_commit(None).await?;
        Ok(Committed::default())
    }

    /// Commits the changes as a command of the partition.
    pub(crate) async fn commit_command(&mut self) -> Result<Committed, SqlError> {
        let command = self.build_command().await?;
        let has_erased = command.has_erasure();
        self.is_caught_up = false;
        self.send_commit(Some(command)).await?;
        Ok(Committed { has_erased })
    }

    /// Sends the command and the notifications of the transaction to the leader.
    async fn send_commit(&mut self, command: Option<Command>) -> Result<(), SqlError> {
        let (client, commands) = (&self.client, &self.channel_commands);
        let notifications = || collect_notifications(commands);
        let committed = client.leader.commit(command, notifications).await;
        committed.map_err(|error| client.convert_error(error))
    }

    /// Checks deferred constraints. Returns whether the transaction has changes that others can see.
    async fn check_changes(&mut self) -> Result<bool, SqlError> {
        self.drop_on_commit()?;
        let has_restarts = !self.numbers.uncommitted().is_empty() || !self.numbers.drawn.is_empty();
        let writes = &self.begin().writes;
        if writes.is_empty() && !writes.has_deferred_checks() {
            return Ok(has_restarts);
        }
        Box::pin(self.repeat_until_locked(|session, snapshot| {
            let catalog = session.catalog(snapshot);
            let limits = session.client.limits();
            session.with_environment(&catalog, &snapshot.rows, |environment, writes| {
                let writes = Arc::make_mut(writes.expect("the transaction has begun"));
                check_deferred(limits, environment, writes)
            })
        }))
        .await?;
        Ok(has_restarts || !self.begin().writes.is_empty())
    }

    /// Returns the rows of the sequences that the transaction has restarted.
    async fn sequence_writes(&mut self) -> Result<Vec<Write>, SqlError> {
        let (client, mut writes) = (&self.client, Vec::new());
        for (id, state) in self.numbers.uncommitted() {
            let released = Box::pin(client.leader.call(Operation::ReleaseSequence(id))).await;
            let Output::RowVersion(version) =
                released.map_err(|error| client.convert_error(error))?
            else {
                return Err(unexpected_response().into());
            };
            writes.push(state.write(client.database.cluster(), id.get(), version));
        }
        Ok(writes)
    }

    /// Returns the changes of the transaction.
    async fn build_command(&mut self) -> Result<Command, SqlError> {
        let sequences = self.sequence_writes().await?;
        let database = self.client.database.clone();
        let latest = Arc::new(database.snapshot()?);
        let transaction = self.begin();
        let mut parts = transaction.writes.to_parts()?;
        parts.writes.extend(sequences);
        let mut written = parts.writes.iter().map(|write| write.key.table());
        let is_definition = written.any(TableId::is_catalog);
        if !transaction.writes.has_temporary() {
            // The command has copies of the changes.
            transaction.writes = Arc::new(WriteSet::new(database.origin().clone(), 0));
        }
        parts.require_unchanged(std::mem::take(&mut transaction.reads));
        // Definitions of other tables do not concern the changes.
        let catalog = transaction.catalog.as_ref().filter(|catalog| {
            is_definition || !catalog.has_same_rules(&latest.catalog, &parts.tables())
        });
        let catalog_version = catalog.map_or(latest.catalog.version, |catalog| catalog.version);
        // A serializable transaction commits only if its own snapshot still holds.
        let base = match transaction.isolation {
            IsolationLevel::Serializable => transaction.snapshot()?,
            _ => latest,
        };
        let mut writes = parts.writes.iter();
        let has_erasure = writes.any(|write| write.erased != ErasedContent::Nothing);
        let role = self.settings.current.login_role().id;
        let eraser = has_erasure.then(|| base.catalog.role_name(role));
        let command = database
            .build_command(
                &mut self.source,
                parts,
                &base,
                catalog_version,
                eraser.as_deref(),
            )
            .await?;
        Ok(command)
    }
}
