//! Member of a replicated key-value store, with which `scripts/bench-cluster.sh` compares Raft groups with etcd.
//!
//! Usage: `key_value DIR NUMBER HOST`. Member N of 3 listens on `HOST:700N` for the others, and on `HOST:710N` for
//! clients. A request is the length `u32`, then the length of the key `u16`, the key and the value. The response is
//! the byte 1 after the write is committed and applied, or 0 if this member does not lead.

#![allow(clippy::unwrap_used, reason = "a bench that cannot go on fails")]

use std::io;
use std::path::Path;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use pyralog_kv::{
    AccessPattern, DatabaseKind, DatabaseMetadata, Durability, Family, KvDatabase, Options,
    RowError, RowKey, RowValue, Rows,
};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{Hash, SecretKey};
use pyralog_raft::{
    Applied, ElectionTiming, Group, GroupId, LogStore, Member, MemberId, RaftHost, Snapshot,
    SnapshotInstaller, StateMachine, TcpNetwork,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// Allocator of the servers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PAIRS: Family = Family::new("pairs", AccessPattern::PointReads);
const ID: Hash = Hash::new([0; Hash::BYTES]);
/// Key of the position in the log. Those of clients are not empty.
const POSITION: Raw<'static> = Raw(&[]);

#[derive(Clone, Copy, BorshSerialize, BorshDeserialize)]
struct WriteCount(u64);

impl Canonical for WriteCount {
    const ENCODED_BYTES_MAX: usize = 8;
}

impl DatabaseMetadata for WriteCount {
    const KIND: DatabaseKind = DatabaseKind {
        magic: "pyralog bench",
        format: 1,
        older_format_remedy: "Delete it",
        id_name: "bench",
        families: &[PAIRS, Family::META],
    };

    fn id(&self) -> Hash {
        ID
    }

    fn write_count(&self) -> u64 {
        self.0
    }

    fn with_write_count(self, count: u64) -> Self {
        Self(count)
    }
}

struct Raw<'a>(&'a [u8]);

impl<'a> RowKey<'a> for Raw<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

impl<'a> RowValue<'a> for Raw<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

enum Pairs {}

impl Rows for Pairs {
    const FAMILY: Family = PAIRS;
    type Key<'a> = Raw<'a>;
    type Value<'a> = Raw<'a>;
}

/// State machine in `RocksDB`, like a partition. The bench is too short to need snapshots.
struct Store(KvDatabase<WriteCount>);

impl Store {
    fn write<'a>(
        &self,
        pairs: impl Iterator<Item = (Raw<'a>, Raw<'a>)>,
        durability: Durability,
    ) -> io::Result<()> {
        let mut batch = self.0.batch();
        for (key, value) in pairs {
            batch.put::<Pairs>(&key, &value);
        }
        let mut writer = self.0.writer().map_err(io::Error::other)?;
        let written = (self.0).write(&mut writer, batch, self.0.metadata(), durability, || {
            "writing".to_owned()
        });
        written.map_err(io::Error::other)
    }
}

impl StateMachine for Store {
    fn applied(&self) -> io::Result<Option<Applied>> {
        let applied = self
            .0
            .reader()
            .get::<Pairs, _>(&POSITION, |value| Ok(Applied::decode(value.0)?));
        applied.map_err(io::Error::other)
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        let position = applied.encode();
        let pairs = commands.iter().map(|command| {
            let (length, pair) = command.split_first_chunk().unwrap();
            let (key, value) = pair.split_at(u16::from_be_bytes(*length).into());
            (Raw(key), Raw(value))
        });
        // Like a partition, it writes each batch in the order of its keys.
        let mut pairs: Vec<_> = pairs.chain([(POSITION, Raw(&position))]).collect();
        pairs.sort_by_key(|(key, _)| key.0);
        self.write(pairs.into_iter(), Durability::WithNextSync)?;
        Ok(vec![Vec::new(); commands.len()])
    }

    fn sync(&self) -> io::Result<()> {
        self.write(std::iter::empty(), Durability::Synced)
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

async fn serve_client(stream: TcpStream, group: Group) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let mut command = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut command).await?;
        let is_committed = group.propose(command).await.is_ok();
        stream.write_u8(is_committed.into()).await?;
    }
}

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [dir, number, host] = args.as_slice() else {
        // `cargo bench` passes other arguments.
        return;
    };
    let (dir, number): (_, u8) = (Path::new(dir), number.parse().unwrap());
    let key = |number: u8| SecretKey::from_seed(&[number; SecretKey::SEED_BYTES]);
    let members = [1, 2, 3].map(|other| {
        let member = Member::new(
            format!("{host}:700{other}"),
            String::new(),
            key(other).public_key(),
        );
        (MemberId::new(other.into()), member.unwrap())
    });
    let (id, network) = (MemberId::new(number.into()), TcpNetwork::new(&key(number)));
    network.set_members(members.iter().map(|(id, member)| (*id, member.key())));
    let logs = LogStore::open(&dir.join("raft"), ID, id).unwrap();
    let raft = RaftHost::open(id, logs, network.clone());
    let peers = TcpListener::bind(format!("{host}:700{number}"))
        .await
        .unwrap();
    tokio::spawn(network.serve(peers, raft.clone()));
    let store =
        KvDatabase::open(&dir.join("pairs"), WriteCount(0), true, Options::default()).unwrap();
    let group = raft.start_group(
        GroupId::new(1),
        Arc::new(Store(store)),
        ElectionTiming::Fast,
    );
    let group = group.await.unwrap();
    if number == 1 {
        group.initialize(members.into()).await.unwrap();
    }
    let clients = TcpListener::bind(format!("{host}:710{number}"))
        .await
        .unwrap();
    loop {
        tokio::spawn(serve_client(
            clients.accept().await.unwrap().0,
            group.clone(),
        ));
    }
}
