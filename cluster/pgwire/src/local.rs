//! Connections of tasks in the process of the server. They need neither a port nor a password.

use std::io;
use std::sync::Arc;

use tokio::net::UnixStream;
use tokio::sync::{Mutex, mpsc};

/// Maximum number of connections that wait for the server. Too low: tasks that start together must retry. Too
/// high: they use file descriptors while no server runs.
const BACKLOG_MAX: usize = 128;

/// Opens connections to the server that has the matching [`LocalListener`].
#[derive(Clone, Debug)]
pub struct LocalConnector(mpsc::Sender<UnixStream>);

/// Accepts the connections of a [`LocalConnector`]. Clones share them.
#[derive(Clone, Debug)]
pub struct LocalListener(Arc<Mutex<mpsc::Receiver<UnixStream>>>);

/// Returns a connector, and the listener for [`Settings::local`](crate::Settings::local).
pub fn local_channel() -> (LocalConnector, LocalListener) {
    let (sender, receiver) = mpsc::channel(BACKLOG_MAX);
    (
        LocalConnector(sender),
        LocalListener(Arc::new(Mutex::new(receiver))),
    )
}

impl LocalConnector {
    /// Returns the client's end of a new connection.
    pub fn connect(&self) -> io::Result<UnixStream> {
        let (client, server) = UnixStream::pair()?;
        self.0
            .try_send(server)
            .map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(client)
    }
}

impl LocalListener {
    /// Returns the next connection; `None` if no connector is left.
    pub(crate) async fn accept(&self) -> Option<UnixStream> {
        self.0.lock().await.recv().await
    }
}
