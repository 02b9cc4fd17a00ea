//! Client that sends any bytes.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::server::within;

pub(crate) struct RawClient(pub(crate) TcpStream);

/// Message of the server: its type and its body.
pub(crate) type Reply = (char, Vec<u8>);

/// Returns a message with its length.
pub(crate) fn message(message_type: char, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
    [&[u8::try_from(message_type).unwrap()], &length[..], body].concat()
}

pub(crate) fn parse(name: &str, sql: &str) -> Vec<u8> {
    message('P', format!("{name}\0{sql}\0\0\0").as_bytes())
}

/// Binds a statement without parameters, with the given result formats.
pub(crate) fn bind(portal: &str, statement: &str, formats: &[i16]) -> Vec<u8> {
    let mut body = format!("{portal}\0{statement}\0\0\0\0\0").into_bytes();
    body.extend(i16::try_from(formats.len()).unwrap().to_be_bytes());
    body.extend(formats.iter().flat_map(|format| format.to_be_bytes()));
    message('B', &body)
}

pub(crate) fn execute(portal: &str, row_count_max: i32) -> Vec<u8> {
    let body = [portal.as_bytes(), b"\0", &row_count_max.to_be_bytes()].concat();
    message('E', &body)
}

pub(crate) fn sync() -> Vec<u8> {
    message('S', b"")
}

pub(crate) fn query(sql: &str) -> Vec<u8> {
    message('Q', format!("{sql}\0").as_bytes())
}

pub(crate) fn startup(parameters: &str) -> Vec<u8> {
    let body = [&196_608_u32.to_be_bytes()[..], parameters.as_bytes(), b"\0"].concat();
    let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
    [&length[..], &body].concat()
}

/// Returns the SQLSTATE of an error.
pub(crate) fn code(reply: &Reply) -> String {
    assert_eq!(reply.0, 'E', "{}", String::from_utf8_lossy(&reply.1));
    let fields = reply.1.split(|byte| *byte == 0);
    let mut codes = fields.filter_map(|field| field.strip_prefix(b"C"));
    String::from_utf8(codes.next().unwrap().to_vec()).unwrap()
}

impl RawClient {
    pub(crate) async fn open(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        Self(socket)
    }

    /// Connects and waits until the server is ready.
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        let mut client = Self::open(address).await;
        client.send(&startup("user\0alice\0")).await;
        client.until_ready().await;
        client
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        within(self.0.write_all(bytes)).await.unwrap();
    }

    /// Receives a message; `None` at the end of the connection.
    pub(crate) async fn receive(&mut self) -> Option<Reply> {
        let mut header = [0; 5];
        within(self.0.read_exact(&mut header)).await.ok()?;
        let length = u32::from_be_bytes(header[1..].try_into().unwrap());
        let mut body = vec![0; usize::try_from(length).unwrap() - 4];
        within(self.0.read_exact(&mut body)).await.ok()?;
        Some((header[0].into(), body))
    }

    /// Receives messages up to `ReadyForQuery`, and returns all.
    pub(crate) async fn until_ready(&mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        loop {
            let reply = self.receive().await.expect("the connection is open");
            let is_ready = reply.0 == 'Z';
            replies.push(reply);
            if is_ready {
                return replies;
            }
        }
    }

    /// Sends messages, and returns the types of the answers up to `ReadyForQuery` with its status.
    pub(crate) async fn types(&mut self, messages: &[Vec<u8>]) -> String {
        self.send(&messages.concat()).await;
        let replies = self.until_ready().await;
        let status = char::from(replies.last().unwrap().1[0]);
        let types: String = replies
            .iter()
            .map(|(message_type, _)| *message_type)
            .collect();
        format!("{types}{status}")
    }

    /// Sends a query, and returns the answers.
    pub(crate) async fn query(&mut self, sql: &str) -> Vec<Reply> {
        self.send(&query(sql)).await;
        self.until_ready().await
    }
}
