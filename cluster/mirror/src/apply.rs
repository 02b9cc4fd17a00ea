//! Applies the changes of the source to the target.
//!
//! Each transaction of the source is one transaction of the target. It moves the position first: if
//! the connection broke during a commit whose answer is unknown, and the old connection still
//! commits it, the repetition meets another position and fails before it changes anything.

use std::collections::HashMap;
use std::sync::Arc;

use pyralog_client::Endpoint;
use tokio::sync::watch;
use tokio_postgres::types::PgLsn;
use tokio_postgres::{Client, Statement};

use crate::error::Server;
use crate::pgoutput::{Message, Value};
use crate::pipeline::{Commit, Parameter, Pipeline, Purpose};
use crate::replication::{Event, ReplicationStream};
use crate::sql::{CopiedTable, Operation};
use crate::{MirrorError, Progress, TableName, definition};

/// Log of the source between two positions that the target stores although no table has changed.
/// Too low: needless versions of the position. Too high: the source keeps more log.
const IDLE_BYTES_MAX: u64 = 16 << 20;

const MOVE_POSITION: &str = "UPDATE pyralog_mirror.positions
    SET position = $1, source_xid = $2, committed_at = $3 WHERE mirror = $4 AND position = $5";

/// State of a mirror that follows its source.
pub(crate) struct Applier<'a> {
    pub(crate) source: &'a Endpoint,
    pub(crate) target: Arc<Client>,
    mirror: &'a str,
    pipeline: Pipeline,
    move_position: Statement,
    /// Position in the target after the statements in flight.
    position: u64,
    tables: HashMap<u32, CopiedTable>,
    transaction: Option<Transaction>,
    confirmed: Arc<watch::Sender<PgLsn>>,
    on_progress: &'a mut (dyn FnMut(Progress) + Send),
}

/// Transaction of the source that the target has not committed.
#[derive(Clone, Copy)]
struct Transaction {
    commit: Commit,
    /// Whether the target has begun it. It does so for the first change.
    is_open: bool,
}

impl<'a> Applier<'a> {
    /// Follows the source until an error.
    pub(crate) async fn follow(
        mut stream: ReplicationStream,
        source: &'a Endpoint,
        target: Arc<Client>,
        mirror: &'a str,
        position: PgLsn,
        on_progress: &'a mut (dyn FnMut(Progress) + Send),
    ) -> Result<std::convert::Infallible, MirrorError> {
        let move_position = prepare(&target, MOVE_POSITION).await?;
        let mut applier = Self {
            source,
            pipeline: Pipeline::new(Arc::clone(&target)),
            target,
            mirror,
            move_position,
            position: position.into(),
            tables: HashMap::new(),
            transaction: None,
            confirmed: stream.confirmed(),
            on_progress,
        };
        loop {
            let event = tokio::select! {
                biased;
                event = stream.next(), if !applier.pipeline.is_full() => event?,
                answer = applier.pipeline.next(), if !applier.pipeline.is_empty() => {
                    applier.on_answer(answer?);
                    continue;
                }
            };
            match event {
                Event::Change(message) => applier.apply(message).await?,
                Event::KeepAlive {
                    position,
                    is_reply_requested,
                } => {
                    applier
                        .on_keep_alive(position.into(), is_reply_requested)
                        .await?;
                }
            }
        }
    }

    fn on_answer(&mut self, committed: Option<Commit>) {
        if let Some(commit) = committed {
            let position = PgLsn::from(commit.position);
            self.confirmed.send_replace(position);
            (self.on_progress)(Progress::Committed {
                position,
                committed_at: commit.time(),
            });
        }
    }

    /// Waits for the answers to all statements in flight.
    pub(crate) async fn drain(&mut self) -> Result<(), MirrorError> {
        while !self.pipeline.is_empty() {
            let committed = self.pipeline.next().await?;
            self.on_answer(committed);
        }
        Ok(())
    }

    async fn on_keep_alive(&mut self, position: u64, is_urgent: bool) -> Result<(), MirrorError> {
        let is_due = is_urgent || position >= self.position + IDLE_BYTES_MAX;
        if self.transaction.is_some() || position <= self.position || !is_due {
            return Ok(());
        }
        let parameters = [Parameter::Null, Parameter::Null];
        self.move_position(position, parameters).await;
        self.drain().await?;
        self.confirmed.send_replace(position.into());
        Ok(())
    }

    async fn move_position(&mut self, position: u64, [xid, committed_at]: [Parameter; 2]) {
        let parameters = vec![
            Parameter::text(PgLsn::from(position).to_string()),
            xid,
            committed_at,
            Parameter::text(self.mirror),
            Parameter::text(PgLsn::from(self.position).to_string()),
        ];
        let statement = self.move_position.clone();
        self.pipeline
            .execute(statement, parameters, Purpose::Position)
            .await;
        self.position = position;
    }

    async fn apply(&mut self, message: Message) -> Result<(), MirrorError> {
        match message {
            Message::Begin {
                commit_lsn,
                committed_at,
                xid,
            } => {
                if commit_lsn < self.position {
                    let message = "a transaction that the target has already";
                    return Err(MirrorError::Protocol(message));
                }
                // The next commit record lies behind this byte.
                let position = commit_lsn + 1;
                self.transaction = Some(Transaction {
                    commit: Commit {
                        xid,
                        position,
                        committed_at,
                    },
                    is_open: false,
                });
            }
            Message::Commit => {
                let transaction = self.transaction.take();
                if let Some(Transaction { commit, .. }) = transaction.filter(|open| open.is_open) {
                    // An UPDATE that met no row must prevent the commit.
                    self.drain().await?;
                    let purpose = Purpose::Commit(commit);
                    self.pipeline.run("COMMIT".to_owned(), purpose).await;
                }
            }
            Message::Relation(relation) => {
                self.begin().await?;
                self.drain().await?;
                let table = definition::alter_copy(self, &relation).await?;
                self.tables.insert(relation.id, table);
            }
            Message::Insert { relation, new } => {
                let operation = Operation::insert(&new)?;
                self.change(relation, operation, None, &new).await?;
            }
            Message::Update { relation, old, new } => {
                let table = self.table(relation)?;
                let operation = table.update(old.as_deref(), &new)?;
                self.change(relation, operation, old.as_deref(), &new)
                    .await?;
            }
            Message::Delete { relation, old } => {
                self.change(relation, Operation::Delete, Some(&old), &[])
                    .await?;
            }
            Message::Truncate { relations } => {
                self.begin().await?;
                let tables = relations.iter().map(|relation| self.table(*relation));
                let tables: Vec<_> = tables
                    .map(|table| Ok(table?.name.quoted()))
                    .collect::<Result<_, MirrorError>>()?;
                self.run(format!("TRUNCATE {}", tables.join(", ")), "TRUNCATE", None)
                    .await;
            }
            Message::Other => {}
        }
        Ok(())
    }

    /// Sends a statement without parameters, in the open transaction.
    pub(crate) async fn run(
        &mut self,
        sql: String,
        operation: &'static str,
        table: Option<&Arc<TableName>>,
    ) {
        let purpose = Purpose::Any(operation, table.cloned());
        self.pipeline.run(sql, purpose).await;
    }

    /// Sends a prepared statement that may change any number of rows, in the open transaction.
    pub(crate) async fn execute(
        &mut self,
        statement: &Statement,
        parameters: Vec<Parameter>,
        table: &Arc<TableName>,
    ) -> Result<(), MirrorError> {
        while self.pipeline.is_full() {
            let committed = self.pipeline.next().await?;
            self.on_answer(committed);
        }
        let purpose = Purpose::Any("UPDATE of", Some(Arc::clone(table)));
        self.pipeline
            .execute(statement.clone(), parameters, purpose)
            .await;
        Ok(())
    }

    /// Begins the transaction in the target if it has not. Returns its number in the source.
    async fn begin(&mut self) -> Result<u32, MirrorError> {
        let transaction = self.transaction.as_mut();
        let transaction =
            transaction.ok_or(MirrorError::Protocol("a change outside of a transaction"))?;
        let commit = transaction.commit;
        if !std::mem::replace(&mut transaction.is_open, true) {
            self.run("BEGIN".to_owned(), "BEGIN", None).await;
            let details = [commit.xid.into(), commit.committed_at].map(Parameter::Int8);
            self.move_position(commit.position, details).await;
        }
        Ok(commit.xid)
    }

    fn table(&self, relation: u32) -> Result<&CopiedTable, MirrorError> {
        let table = self.tables.get(&relation);
        let table = table.ok_or(MirrorError::Protocol("a change of an undefined table"))?;
        if table.exists() {
            return Ok(table);
        }
        Err(MirrorError::NoCopy(TableName::clone(&table.name)))
    }

    async fn change(
        &mut self,
        relation: u32,
        operation: Operation,
        old: Option<&[Value]>,
        new: &[Value],
    ) -> Result<(), MirrorError> {
        let xid = self.begin().await?;
        let table = self.table(relation)?;
        let name = Arc::clone(&table.name);
        let statement = if let Some(statement) = table.statements.get(&operation) {
            statement.clone()
        } else {
            let sql = table.sql(&operation)?;
            // If an earlier statement failed, its error is the cause.
            self.drain().await?;
            let statement = prepare(&self.target, &sql).await?;
            if let Some(table) = self.tables.get_mut(&relation) {
                table.remember(operation.clone(), statement.clone());
            }
            statement
        };
        let parameters = self.table(relation)?.parameters(&operation, old, new)?;
        let purpose = match operation {
            Operation::Insert => Purpose::Any("INSERT into", Some(name)),
            Operation::Update { .. } => Purpose::OneRow {
                operation: "UPDATE of",
                table: name,
                xid,
            },
            Operation::Delete => Purpose::OneRow {
                operation: "DELETE from",
                table: name,
                xid,
            },
        };
        self.pipeline.execute(statement, parameters, purpose).await;
        Ok(())
    }
}

/// Prepares a statement in the target.
pub(crate) async fn prepare(target: &Client, sql: &str) -> Result<Statement, MirrorError> {
    let statement = target.prepare(sql).await;
    statement.map_err(|error| MirrorError::of(Server::Target, sql, &error))
}
