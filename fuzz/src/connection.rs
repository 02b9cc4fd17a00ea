//! Connections of hostile clients to a PostgreSQL server, from the first packet to the last.
//!
//! An input has a list of messages, so that a changed message leaves the others as they are. The
//! harness adds their lengths:
//!
//! | first byte | sent |
//! |---|---|
//! | 0 | the rest with its length: a packet before authentication |
//! | 1 | the rest as it is |
//! | others | a message of this type |

use std::cell::OnceCell;
use std::net::SocketAddr;
use std::time::Duration;

use pyralog_pgwire::{Authentication, Limits, Settings, serve};
use tokio::io::{AsyncWriteExt as _, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::echo::Echo;
use crate::values::TYPES;

/// Separates the messages of an input.
const SEPARATOR: [u8; 2] = [0xfe, 0xfd];
/// Time in which a server must end a connection after its client.
const TIME_MAX: Duration = Duration::from_secs(5);
/// Version 3.0 of the protocol.
const VERSION: [u8; 4] = [0, 3, 0, 0];

/// Two servers in this process: without authentication, and with passwords.
struct Servers {
    runtime: Runtime,
    addresses: [SocketAddr; 2],
}

thread_local! {
    static SERVERS: OnceCell<Servers> = const { OnceCell::new() };
}

fn start() -> Servers {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("the system allows a socket");
    let start = |authentication| {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a port is free");
        let address = listener.local_addr().expect("the socket is bound");
        let settings = Settings {
            limits: Limits {
                message_bytes_max: 16 << 10,
                row_bytes_max: 64 << 10,
                statement_count_max: 10,
                portal_count_max: 10,
                prepared_bytes_max: 32 << 10,
                ..Limits::default()
            },
            ..Settings::new(authentication)
        };
        runtime.spawn(serve(listener, Echo, settings, std::future::pending()));
        address
    };
    let scram = Authentication::Scram { secret: [1; 32] };
    let addresses = [start(Authentication::Trust), start(scram)];
    Servers { runtime, addresses }
}

/// Sends messages to a server, and reads its answers to the end. The first byte selects the server.
pub fn serve_client(bytes: &[u8]) {
    let Some((number, messages)) = bytes.split_first() else {
        return;
    };
    let packets = to_packets(messages);
    SERVERS.with(|servers| {
        let servers = servers.get_or_init(start);
        let address = servers.addresses[usize::from(*number) % 2];
        let talk = async { timeout(TIME_MAX, talk(address, &packets)).await };
        let ended = servers.runtime.block_on(talk);
        ended.expect("the server neither answers nor closes the connection");
    });
}

async fn talk(address: SocketAddr, packets: &[u8]) {
    let socket = TcpStream::connect(address).await;
    let mut socket = socket.expect("the server accepts connections");
    // Otherwise, the ports of closed connections run out.
    socket.set_zero_linger().expect("the socket is open");
    let (mut answers, mut messages) = socket.split();
    let mut ignored = sink();
    // The server may close the connection before it has read everything.
    let _ = tokio::join!(copy(&mut answers, &mut ignored), async {
        messages.write_all(packets).await?;
        messages.shutdown().await
    });
}

fn to_packets(mut messages: &[u8]) -> Vec<u8> {
    let mut packets = Vec::new();
    while !messages.is_empty() {
        let end = messages.windows(2).position(|next| next == SEPARATOR);
        let (message, rest) = messages.split_at(end.unwrap_or(messages.len()));
        messages = rest.get(SEPARATOR.len()..).unwrap_or_default();
        let Some((message_type, body)) = message.split_first() else {
            continue;
        };
        if *message_type > 1 {
            packets.push(*message_type);
        }
        if *message_type != 1 {
            let length = u32::try_from(body.len() + 4).expect("an input is short");
            packets.extend(length.to_be_bytes());
        }
        packets.extend_from_slice(body);
    }
    packets
}

/// Returns connections that use each kind of message, and each type of value.
pub fn seeds() -> Vec<Vec<u8>> {
    let startup = [&[0], &VERSION[..], b"user\0a\0options\0-c x=y\0\0"].concat();
    let tls_request = b"\0\x04\xd2\x16\x2f".to_vec();
    let cancel_request = b"\0\x04\xd2\x16\x2e\0\0\0\x01\0\0\0\x02".to_vec();
    let sync = b"S".to_vec();
    let query = |sql: &str| format!("Q{sql}\0").into_bytes();
    let scram = b"pSCRAM-SHA-256\0\0\0\0\x20n,,n=,r=rOprNGfwEbeRWgbNEkqO,,,".to_vec();
    let copied = |format: &str, data: &[u8]| {
        vec![
            startup.clone(),
            query(&format!("COPY {format} 25 23 1231; TABLE {format}")),
            [b"d", data].concat(),
            b"c".to_vec(),
            query("BEGIN; FAIL"),
            query("ROLLBACK"),
        ]
    };
    let binary = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\x01a\0\0\0\x04\0\0\0\x07\xff\xff\xff\xff\xff\xff";
    let mut connections = vec![
        vec![tls_request, startup.clone(), query("SELECT"), b"X".to_vec()],
        vec![cancel_request],
        copied("text", b"a\\tb\t7\t{1.5}\n\\N\t\\N\t\\N\n"),
        copied("csv", b"\"a\"\"b\",7,\"{1,2}\"\n,,\n"),
        copied("binary", binary),
    ];
    connections.extend(TYPES.map(|oid| {
        let parse = [b"Ps\0SELECT\0\0\x01", &oid.to_be_bytes()[..]].concat();
        let bind = |format: &[u8], value: &[u8]| {
            let length = u32::try_from(value.len()).expect("the value is short");
            let length = length.to_be_bytes();
            let formats = [b"\0\x01", format].concat();
            [
                b"Bp\0s\0",
                &formats[..],
                b"\0\x01",
                &length,
                value,
                &formats,
            ]
            .concat()
        };
        vec![
            startup.clone(),
            parse,
            b"DSs\0".to_vec(),
            bind(b"\0\0", b"1"),
            b"DPp\0".to_vec(),
            b"Ep\0\0\0\0\x02".to_vec(),
            b"Ep\0\0\0\0\0".to_vec(),
            b"CPp\0".to_vec(),
            bind(b"\0\x01", &[0; 8]),
            b"Ep\0\0\0\0\0".to_vec(),
            b"H".to_vec(),
            sync.clone(),
        ]
    }));
    let connections = connections.into_iter().map(|messages| (0, messages));
    let with_password = [(1, vec![startup, scram, b"pc=biws,r=x,p=eA==".to_vec()])];
    let all = connections.chain(with_password);
    all.map(|(server, messages)| [&[server], &messages.join(&SEPARATOR[..])[..]].concat())
        .collect()
}
