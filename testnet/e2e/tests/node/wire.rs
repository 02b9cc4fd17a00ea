//! Minimal HTTP and WebSocket client. It can send invalid requests, and leave responses
//! unread.

use std::time::Duration;

use jsonrpsee::core::ClientError;
use jsonrpsee::types::ErrorObjectOwned;
use pyralog_api::RpcError;
use pyralog_testnet::WAIT_TIMEOUT;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

/// Any valid key: no cache is involved.
const HANDSHAKE_KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
/// First byte of a text frame with a complete message.
const TEXT: u8 = 0x81;
const LENGTH_IN_2_BYTES: u8 = 126;
const LENGTH_IN_8_BYTES: u8 = 127;

/// Response of a server.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Sends raw bytes, and reads until the server closes the connection.
pub(crate) async fn exchange(endpoint: &str, request: &[u8]) -> HttpResponse {
    let talk = async {
        let mut stream = TcpStream::connect(endpoint).await.unwrap();
        // A server may reject a long body before it has read all of it.
        let _ = stream.write_all(request).await;
        let mut bytes = Vec::new();
        let mut chunk = vec![0; 16 * 1024];
        while let Ok(count @ 1..) = stream.read(&mut chunk).await {
            bytes.extend_from_slice(&chunk[..count]);
        }
        String::from_utf8(bytes).unwrap()
    };
    let text = timeout(WAIT_TIMEOUT, talk).await.unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let body = body.to_owned();
    HttpResponse { status, body }
}

/// Returns a POST request with an additional header line.
pub(crate) fn post(line: &str, body: &str) -> Vec<u8> {
    post_to("/", line, body)
}

/// Same as [`post`], with a path.
pub(crate) fn post_to(path: &str, line: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    let head = format!("POST {path} HTTP/1.1\r\nHost: node\r\nConnection: close");
    let content = format!("Content-Type: application/json\r\nContent-Length: {length}");
    format!("{head}\r\n{content}\r\n{line}\r\n{body}").into_bytes()
}

/// Sends a GET request.
pub(crate) async fn get(address: &str, path: &str) -> HttpResponse {
    let request = format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n");
    exchange(address, request.as_bytes()).await
}

/// Sends a POST request, and returns the JSON response.
pub(crate) async fn call(endpoint: &str, body: &str) -> Value {
    let answer = exchange(endpoint, &post("", body)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    serde_json::from_str(&answer.body).unwrap()
}

/// Returns the error in a response, parsed as by the client library.
pub(crate) fn parse_error(answer: &Value) -> RpcError {
    let object: ErrorObjectOwned = serde_json::from_value(answer["error"].clone())
        .unwrap_or_else(|error| panic!("{error}: {answer}"));
    RpcError::from_client_error(&ClientError::Call(object)).unwrap()
}

/// WebSocket that reads only on request.
pub(crate) struct WebSocket {
    stream: TcpStream,
}

impl WebSocket {
    /// Opens a connection. `window` limits its receive buffer, and so the data that an
    /// idle reader accepts.
    pub(crate) async fn open(endpoint: &str, window: Option<u32>) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        if let Some(window) = window {
            socket.set_recv_buffer_size(window).unwrap();
        }
        let connecting = socket.connect(endpoint.parse().unwrap());
        let mut stream = timeout(WAIT_TIMEOUT, connecting).await.unwrap().unwrap();
        let request = format!(
            "GET / HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {HANDSHAKE_KEY}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let read = timeout(WAIT_TIMEOUT, stream.read_u8()).await;
            head.push(read.unwrap().unwrap());
        }
        let head = String::from_utf8(head).unwrap();
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        Self { stream }
    }

    /// Sends a message; returns `false` if the server does not read it in time.
    pub(crate) async fn send_with_timeout(&mut self, text: &str, time: Duration) -> bool {
        self.send_repeatedly(text, 1, time).await
    }

    /// Sends this many copies of a message in one write; returns `false` if the server
    /// does not read them in time.
    pub(crate) async fn send_repeatedly(
        &mut self,
        text: &str,
        count: usize,
        time: Duration,
    ) -> bool {
        let frames = frame(text.as_bytes()).repeat(count);
        let sent = timeout(time, self.stream.write_all(&frames)).await;
        matches!(sent, Ok(Ok(())))
    }

    /// Sends a message.
    pub(crate) async fn send(&mut self, text: &str) {
        assert!(self.send_with_timeout(text, WAIT_TIMEOUT).await, "{text}");
    }

    /// Returns the next message, skipping pings; `None` if the connection is closed.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        loop {
            let frame = timeout(WAIT_TIMEOUT, self.read_frame()).await.unwrap();
            let (kind, payload) = frame.ok()?;
            if kind == TEXT {
                return Some(serde_json::from_slice(&payload).unwrap());
            }
        }
    }

    async fn read_frame(&mut self) -> std::io::Result<(u8, Vec<u8>)> {
        let kind = self.stream.read_u8().await?;
        let length = match self.stream.read_u8().await? {
            LENGTH_IN_2_BYTES => u64::from(self.stream.read_u16().await?),
            LENGTH_IN_8_BYTES => self.stream.read_u64().await?,
            short => u64::from(short),
        };
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        self.stream.read_exact(&mut payload).await?;
        Ok((kind, payload))
    }
}

/// Returns a client frame. The protocol requires a mask; a mask of zeros changes
/// nothing.
fn frame(payload: &[u8]) -> Vec<u8> {
    const MASKED: u8 = 0x80;
    let mut frame = vec![TEXT];
    match u16::try_from(payload.len()) {
        Ok(short @ ..126) => frame.push(MASKED | u8::try_from(short).unwrap()),
        Ok(length) => {
            frame.push(MASKED | LENGTH_IN_2_BYTES);
            frame.extend(length.to_be_bytes());
        }
        Err(_) => {
            frame.push(MASKED | LENGTH_IN_8_BYTES);
            frame.extend((payload.len() as u64).to_be_bytes());
        }
    }
    frame.extend([0; 4]);
    frame.extend(payload);
    frame
}
