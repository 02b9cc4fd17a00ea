//! ABCI client: one connection with one request in flight.

use std::io;
use std::time::Duration;

use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixStream};

use crate::codec::read_message;
use crate::proto::{self, Request, RequestFlush, Response, request, response};
use crate::text_fields;
use crate::uncommitted::{tcp_instance, unix_instance};

/// Interval between attempts to connect.
const CONNECT_INTERVAL: Duration = Duration::from_millis(200);

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Connection to an ABCI application. After an error, or a canceled request, it must be dropped.
pub struct Client {
    socket: BufReader<Box<dyn Socket>>,
    /// Text that changes when the application restarts; `None` if it runs on another machine.
    pub(crate) instance: Option<String>,
}

/// Error of a request to the application. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The address has no known scheme.
    #[error("invalid address of an ABCI application {0:?}; write tcp://HOST:PORT or unix://PATH")]
    Address(String),
    /// The application does not accept connections.
    #[error("cannot connect to the ABCI application at {address}: {source}; start it first")]
    Connect {
        /// Address of the application.
        address: String,
        /// Cause.
        source: io::Error,
    },
    /// The connection is lost.
    #[error(
        "the connection to the ABCI application has failed: {0}; restart the application, then the node"
    )]
    Io(#[from] io::Error),
    /// The application has reported a fatal error.
    #[error("the ABCI application has failed: {0}")]
    Exception(String),
    /// The response does not belong to the request.
    #[error(
        "the ABCI application has sent a response of another type than the request; it must speak ABCI 2.0"
    )]
    WrongResponse,
}

/// Declares a method for each type of request.
macro_rules! requests {
    ($($method:ident: $variant:ident($request:ident) -> $response:ident;)*) => {$(
        #[doc = concat!("Sends `", stringify!($variant), "`.")]
        pub async fn $method(&mut self, request: proto::$request) -> Result<proto::$response, ClientError> {
            match self.call(request::Value::$variant(request)).await? {
                response::Value::$variant(response) => Ok(response),
                _ => Err(ClientError::WrongResponse),
            }
        }
    )*};
}

impl Client {
    /// Connects to `tcp://HOST:PORT` or `unix://PATH`, and retries for `timeout`.
    pub async fn connect(address: &str, timeout: Duration) -> Result<Self, ClientError> {
        let deadline = tokio::time::Instant::now() + timeout;
        loop {
            let socket: io::Result<(Box<dyn Socket>, _)> = match address.split_once("://") {
                Some(("tcp", host)) => TcpStream::connect(host).await.and_then(|socket| {
                    socket.set_nodelay(true)?;
                    let instance = tcp_instance(socket.local_addr()?, socket.peer_addr()?);
                    Ok((Box::new(socket) as _, instance))
                }),
                Some(("unix", path)) => UnixStream::connect(path)
                    .await
                    .map(|socket| (Box::new(socket) as _, unix_instance(path))),
                _ => return Err(ClientError::Address(address.to_owned())),
            };
            match socket {
                Ok((socket, instance)) => {
                    return Ok(Self {
                        socket: BufReader::new(socket),
                        instance,
                    });
                }
                Err(_) if tokio::time::Instant::now() < deadline => {
                    tokio::time::sleep(CONNECT_INTERVAL).await;
                }
                Err(source) => {
                    let address = address.to_owned();
                    return Err(ClientError::Connect { address, source });
                }
            }
        }
    }

    requests! {
        info: Info(RequestInfo) -> ResponseInfo;
        init_chain: InitChain(RequestInitChain) -> ResponseInitChain;
        query: Query(RequestQuery) -> ResponseQuery;
        check_tx: CheckTx(RequestCheckTx) -> ResponseCheckTx;
        prepare_proposal: PrepareProposal(RequestPrepareProposal) -> ResponsePrepareProposal;
        process_proposal: ProcessProposal(RequestProcessProposal) -> ResponseProcessProposal;
        finalize_block: FinalizeBlock(RequestFinalizeBlock) -> ResponseFinalizeBlock;
        commit: Commit(RequestCommit) -> ResponseCommit;
    }

    /// Waits until the application closes the connection.
    pub(crate) async fn closed(mut self) {
        while self.receive().await.is_ok() {}
    }

    async fn call(&mut self, request: request::Value) -> Result<response::Value, ClientError> {
        // Servers buffer their responses until a flush.
        let requests = [request, request::Value::Flush(RequestFlush {})];
        let bytes =
            requests.map(|value| Request { value: Some(value) }.encode_length_delimited_to_vec());
        self.socket.write_all(&bytes.concat()).await?;
        let response = self.receive().await?;
        match self.receive().await? {
            response::Value::Flush(_) => Ok(response),
            _ => Err(ClientError::WrongResponse),
        }
    }

    async fn receive(&mut self) -> Result<response::Value, ClientError> {
        let response: Option<Response> =
            read_message(&mut self.socket, text_fields::RESPONSE).await?;
        match response
            .ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?
            .value
        {
            Some(response::Value::Exception(exception)) => {
                Err(ClientError::Exception(exception.error))
            }
            value => value.ok_or(ClientError::WrongResponse),
        }
    }
}
