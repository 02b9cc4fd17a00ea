//! Cost of statements relative to the storage below them.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use futures::future::join_all;
use pyralog_kit::measure::{Clock, Comparison, compare_by};
use pyralog_kv::Options;
use pyralog_pgwire::session::{Execution, Login};
use pyralog_pgwire::{Authentication, Backend, Interrupt, Session, Settings, serve};
use pyralog_primitives::codec::{Bytes, List, Version};
use pyralog_primitives::{Hash, LeafCount, TimestampMs};
use pyralog_pyramid::{PartitionId, PartitionSnapshot, Pyramid, insert_schema};
use pyralog_records::{Column, Schema, SchemaHash, SecretSeed, TransactionNumber, push_value};
use pyralog_session::{ClientSession, Database, ROWS, Services, Statement};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, ErasedContent, Key, NewRow, ReadVersion, SessionId, Write,
};
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, Text};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

/// Allocator of the command `pyralog`, which serves databases.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const ROW_COUNT: i32 = 100_000;
/// Rows that a call reads.
const READ_COUNT: u32 = 1_000;
/// Clients that insert at the same time.
const CLIENT_COUNT: u32 = 64;
/// Rows that each of them inserts in a call.
const INSERT_COUNT: u32 = 16;
const CONTENT_BYTES: usize = 100;

fn open(dir: &Path) -> Database {
    let database = Database::open(dir, Options::default(), Services::default());
    database.expect("the disk of a bench works")
}

async fn connect(database: &Database) -> ClientSession {
    let login = Login {
        user: "bench".to_owned(),
        database: "bench".to_owned(),
        settings: [].into(),
        address: ([127, 0, 0, 1], 1).into(),
        is_encrypted: false,
        is_password_checked: false,
        process_id: 1,
    };
    let session = database.connect(login, Interrupt::default()).await;
    session.expect("the database exists")
}

async fn prepare(session: &mut ClientSession, sql: &str) -> Statement {
    let syntax = session.parse(sql).expect("the statement is correct");
    let syntax = syntax.into_iter().next().expect("there is a statement");
    let prepared = session.prepare(syntax, &[]).await;
    prepared.expect("the table exists").statement
}

/// Executes a statement in a transaction of its own. Returns the number of its rows.
async fn execute(session: &mut ClientSession, statement: &Statement, values: Vec<Datum>) -> usize {
    let execution = session.execute(statement, values).await;
    let count = match execution.expect("the statement succeeds") {
        Execution::Rows { mut cursor, .. } => {
            let batch = session.fetch(&mut cursor, 1_000).await;
            batch.expect("the rows can be read").rows.len()
        }
        _ => 0,
    };
    let committed = session.commit_implicit().await;
    committed.expect("no other transaction is there");
    count
}

/// Compares a prepared query for one row with reading the row from a snapshot.
fn compare_reads(runtime: &Runtime) {
    let dir = tempfile::tempdir().expect("there is room for a bench");
    let (dir, copy) = (dir.path().join("database"), dir.path().join("copy"));
    runtime.block_on(async {
        let database = open(&dir);
        let mut session = connect(&database).await;
        let insert = format!(
            "INSERT INTO rows SELECT id, repeat('x', {CONTENT_BYTES}) \
             FROM generate_series(1, {ROW_COUNT}) id"
        );
        for sql in [
            "CREATE TABLE rows (id int PRIMARY KEY, content text)",
            &insert,
        ] {
            let statement = prepare(&mut session, sql).await;
            execute(&mut session, &statement, vec![]).await;
        }
    });
    // Only one process part can have a database open, so the reference reads a copy.
    let rows = Pyramid::open_existing(&dir.join(ROWS), Options::default());
    let rows = rows.expect("the database was closed");
    rows.checkpoint(&copy).expect("there is room for a copy");
    drop(rows);
    let copy = Pyramid::open_existing(&copy, Options::default()).expect("the copy is complete");
    let snapshot = copy.snapshot(PartitionId::new(0));
    let snapshot = snapshot.expect("a database has a partition");
    let table = find_table(&snapshot);
    let ids = (0..READ_COUNT.cast_signed()).map(|number| number * 97 % ROW_COUNT + 1);
    let ids: Vec<i32> = ids.collect();
    let keys: Vec<Key> = ids.iter().map(|id| key(table, *id)).collect();

    let database = open(&dir);
    let mut session = Some(runtime.block_on(async {
        let mut session = connect(&database).await;
        let select = prepare(&mut session, "SELECT * FROM rows WHERE id = $1").await;
        (session, select)
    }));
    let claim = Comparison {
        name: "session: prepared SELECT of a row by its key",
        reference: "read of the row from a snapshot",
        units: READ_COUNT,
        floor: Some(0.2),
        goal: Some(0.4),
    };
    compare_by(
        Clock::Wall,
        &claim,
        || {
            let (mut own, select) = session.take().expect("each call returns it");
            let ids = ids.clone();
            // In a task, like the sessions of a server.
            let run = runtime.spawn(async move {
                let mut count = 0;
                for id in ids {
                    count += execute(&mut own, &select, vec![Datum::Int4(id)]).await;
                }
                assert_eq!(count, READ_COUNT as usize);
                (own, select)
            });
            session = Some(runtime.block_on(run).expect("all rows exist"));
        },
        || {
            let read = |key: &Key| snapshot.get(key.as_bytes()).expect("the copy can be read");
            let found = keys.iter().filter_map(read);
            assert_eq!(found.count(), keys.len());
        },
    );
}

/// Returns the id of the only table.
fn find_table(snapshot: &PartitionSnapshot) -> u32 {
    let mut table = 0;
    let scanned = snapshot.scan(
        &1_024_u32.to_be_bytes(),
        &[0xff; 8],
        pyralog_kv::ScanKind::Cached,
        |key, _| {
            let first = key.first_chunk().expect("a key begins with its table");
            table = u32::from_be_bytes(*first);
            std::ops::ControlFlow::Break(())
        },
    );
    scanned.expect("the copy can be read");
    table
}

fn key(table: u32, id: i32) -> Key {
    let mut key = KeyBuilder::new(IndexId { table, index: 0 });
    key.push(&Datum::Int4(id), ColumnOrder::ASCENDING);
    Key::new(key.into_bytes()).expect("a number fits a key")
}

/// Client that sends one `INSERT` after the other.
struct Client {
    socket: TcpStream,
    received: Vec<u8>,
}

fn message(message_type: u8, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + 4).expect("a message is short");
    [&[message_type], &length.to_be_bytes()[..], body].concat()
}

impl Client {
    async fn connect(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).await;
        let socket = socket.expect("the server accepts connections");
        socket.set_nodelay(true).expect("the socket is open");
        let mut client = Self {
            socket,
            received: Vec::new(),
        };
        let startup = message(0, b"\0\x03\0\0user\0bench\0\0");
        client.request(&startup[1..]).await;
        let parse = message(b'P', b"insert\0INSERT INTO rows VALUES ($1, $2)\0\0\0");
        client.request(&[parse, message(b'S', b"")].concat()).await;
        client
    }

    async fn insert(&mut self, id: i32) {
        let length = u32::try_from(CONTENT_BYTES).expect("the row is short");
        let mut bind = b"\0insert\0\0\x01\0\x01\0\x02\0\0\0\x04".to_vec();
        bind.extend(id.to_be_bytes());
        bind.extend(length.to_be_bytes());
        bind.extend([b'x'; CONTENT_BYTES]);
        bind.extend([0; 2]);
        let messages = [
            message(b'B', &bind),
            message(b'E', &[0; 5]),
            message(b'S', b""),
        ];
        self.request(&messages.concat()).await;
    }

    /// Sends messages, and waits until the server is ready again.
    async fn request(&mut self, messages: &[u8]) {
        const READY: &[u8] = b"Z\0\0\0\x05I";
        let sent = self.socket.write_all(messages).await;
        sent.expect("the connection is open");
        self.received.clear();
        while !self.received.ends_with(READY) {
            let count = self.socket.read_buf(&mut self.received).await;
            assert!(count.expect("the connection is open") > 0, "it was closed");
            assert_ne!(self.received.first(), Some(&b'E'), "the statement failed");
        }
    }
}

fn schema(cluster: Hash) -> Schema {
    let columns = [("id", "integer", 1), ("content", "text", 0)];
    let columns = columns.map(|(name, kind, key)| Column::new(name, kind, key));
    let columns: Result<Vec<Column>, _> = columns.into_iter().collect();
    let columns = columns.expect("short names");
    Schema::new(cluster, "bench", "public.rows", 2_000, 1, columns).expect("few columns")
}

/// Returns the command that inserts a row, as a session commits it.
fn insertion(session: u32, id: i32, schema: SchemaHash) -> Command {
    let mut values = Vec::new();
    push_value(Some(&id.to_le_bytes()), &mut values);
    push_value(Some(&[b'x'; CONTENT_BYTES]), &mut values);
    command(
        session,
        id,
        1,
        Write {
            key: key(2_000, id),
            expected_version: None,
            row: NewRow {
                schema,
                values: Bytes::new(values).expect("the row is short"),
            },
            is_deletion: false,
            erased: ErasedContent::Nothing,
        },
    )
}

fn command(session: u32, number: i32, catalog: u64, write: Write) -> Command {
    let number = u64::try_from(number).expect("rows are counted");
    Command {
        format: Version::V1,
        id: CommandId {
            session: SessionId::new(session.into()),
            number: CommandNumber::new(number),
        },
        transaction: TransactionNumber::new(number),
        read_version: ReadVersion {
            version: LeafCount::new(0),
            last_leaf: Hash::ZERO,
        },
        catalog_version: LeafCount::new(catalog),
        time: TimestampMs::new(1),
        secret_seed: SecretSeed::new([9; 32]),
        writes: List::new(vec![write]).expect("few writes"),
        index_writes: List::default(),
        conditions: List::default(),
    }
}

/// Storage that commits the rows of `INSERT` statements without SQL.
struct RowCommits {
    pyramid: Pyramid,
    partition: PartitionId,
    schema: SchemaHash,
    next: AtomicI32,
}

impl RowCommits {
    fn open(dir: &Path) -> Self {
        let pyramid = Pyramid::open(dir, Options::default());
        let pyramid = pyramid.expect("a new directory takes a database");
        let partition = pyramid.create_partition();
        let partition = partition.expect("the disk of a bench works");
        let schema = schema(pyramid.cluster().get());
        let create = command(0, 1, 0, insert_schema(&schema));
        let created = pyramid.commit_blocking(partition, create);
        created.expect("the partition is empty");
        Self {
            pyramid,
            partition,
            schema: schema.hash(),
            next: AtomicI32::new(1),
        }
    }

    /// Commits as many rows as all clients insert in a call, as many at a time.
    async fn commit(&self) {
        let writers = (1..=CLIENT_COUNT).map(|session| async move {
            for _ in 0..INSERT_COUNT {
                let id = self.next.fetch_add(1, Ordering::Relaxed);
                let insertion = insertion(session, id, self.schema);
                let committed = self.pyramid.commit(self.partition, insertion).await;
                committed.expect("no other writer uses the key");
            }
        });
        join_all(writers).await;
    }
}

async fn create_rows(database: &Database) {
    let mut session = connect(database).await;
    let create = "CREATE TABLE rows (id int PRIMARY KEY, content text)";
    let create = prepare(&mut session, create).await;
    execute(&mut session, &create, vec![]).await;
}

/// Compares `INSERT` statements of many sessions with commits of the same rows.
fn compare_inserts(runtime: &Runtime) {
    let dir = tempfile::tempdir().expect("there is room for a bench");
    let commits = RowCommits::open(&dir.path().join("rows"));
    let database = open(&dir.path().join("database"));
    let mut sessions = runtime.block_on(async {
        create_rows(&database).await;
        let sessions = (0..CLIENT_COUNT).map(|_| async {
            let mut session = connect(&database).await;
            let insert = prepare(&mut session, "INSERT INTO rows VALUES ($1, $2)").await;
            (session, insert)
        });
        join_all(sessions).await
    });
    let next = Arc::new(AtomicI32::new(0));
    let claim = Comparison {
        name: "session: durable INSERT of a row, 64 sessions",
        reference: "commit of the row",
        units: CLIENT_COUNT * INSERT_COUNT,
        floor: Some(0.4),
        goal: Some(0.8),
    };
    compare_by(
        Clock::Wall,
        &claim,
        || {
            // In tasks, like the sessions of a server.
            let tasks = sessions.drain(..).map(|(mut session, insert)| {
                let next = Arc::clone(&next);
                runtime.spawn(async move {
                    for _ in 0..INSERT_COUNT {
                        let id = next.fetch_add(1, Ordering::Relaxed);
                        let content = Text::new("x".repeat(CONTENT_BYTES)).expect("no NUL");
                        let values = vec![Datum::Int4(id), Datum::Text(content)];
                        execute(&mut session, &insert, values).await;
                    }
                    (session, insert)
                })
            });
            let tasks: Vec<_> = tasks.collect();
            let done = runtime.block_on(join_all(tasks));
            sessions.extend(done.into_iter().map(|done| done.expect("all rows are new")));
        },
        || runtime.block_on(commits.commit()),
    );
}

/// Compares `INSERT` statements of many connected clients with commits of the same rows.
fn compare_remote_inserts(runtime: &Runtime) {
    let dir = tempfile::tempdir().expect("there is room for a bench");
    let commits = RowCommits::open(&dir.path().join("rows"));
    let database = open(&dir.path().join("database"));
    let mut clients = runtime.block_on(async {
        create_rows(&database).await;
        let listener = TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.expect("a port is free");
        let address = listener.local_addr().expect("the socket is bound");
        let settings = Settings::new(Authentication::Trust);
        tokio::spawn(serve(listener, database, settings, std::future::pending()));
        join_all((0..CLIENT_COUNT).map(|_| Client::connect(address))).await
    });
    let next = &AtomicI32::new(0);
    let claim = Comparison {
        name: "session: durable INSERT of a row, 64 clients over TCP",
        reference: "commit of the row",
        units: CLIENT_COUNT * INSERT_COUNT,
        floor: Some(0.25),
        goal: None,
    };
    compare_by(
        Clock::Wall,
        &claim,
        || {
            let clients = clients.iter_mut().map(|client| async move {
                for _ in 0..INSERT_COUNT {
                    let id = next.fetch_add(1, Ordering::Relaxed);
                    client.insert(id).await;
                }
            });
            runtime.block_on(join_all(clients))
        },
        || runtime.block_on(commits.commit()),
    );
}

fn main() {
    let runtime = Runtime::new().expect("the system allows a few threads");
    compare_reads(&runtime);
    compare_inserts(&runtime);
    compare_remote_inserts(&runtime);
}
