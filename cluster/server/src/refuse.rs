//! Refuses clients while a member that has just started finds no leader.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Maximum number of connections that are refused at once. Too low: clients wait for their error. Too high:
/// they use up the open files.
const CONNECTION_COUNT_MAX: usize = 100;
/// Time for a client to send its startup message. Too low: it gets no error message. Too high: others wait.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after `accept` failed, usually because too many files are open.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Requests of a client to encrypt the connection by TLS or GSSAPI.
const ENCRYPTION_REQUESTS: [u32; 2] = [80_877_103, 80_877_104];
/// Fields of an `ErrorResponse` of the `PostgreSQL` protocol.
const NO_LEADER: &[u8] = b"SFATAL\0VFATAL\0C57P03\0\
    Mthe member is starting: the cluster has no quorum, or this member is still copying the database\0\0";

/// Refuses all clients, until the future is dropped.
pub(crate) async fn refuse_clients(listener: &TcpListener) -> Infallible {
    let mut clients = JoinSet::new();
    loop {
        while clients.len() >= CONNECTION_COUNT_MAX {
            clients.join_next().await;
        }
        match listener.accept().await {
            Ok((mut client, _)) => {
                clients.spawn(async move { timeout(STARTUP_TIMEOUT, refuse(&mut client)).await });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Sends the error `57P03` to a client. Clients read an error only after their requests to encrypt the
/// connection are answered.
async fn refuse(client: &mut TcpStream) -> io::Result<()> {
    loop {
        let _length = client.read_u32().await?;
        if !ENCRYPTION_REQUESTS.contains(&client.read_u32().await?) {
            break;
        }
        client.write_all(b"N").await?;
    }
    let length = u32::try_from(4 + NO_LEADER.len()).expect("the text is short");
    let response = [b"E", &length.to_be_bytes()[..], NO_LEADER].concat();
    client.write_all(&response).await?;
    client.shutdown().await
}
