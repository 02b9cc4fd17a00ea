//! Server of the tests on a free port, which stops when it is dropped.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use pyralog_pgwire::{Authentication, Settings, serve};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_postgres::{Client, Config, NoTls};

use crate::session::{Database, Handle};

pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) database: Arc<Database>,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

impl TestServer {
    pub(crate) async fn start() -> Self {
        Self::with(Settings::new(Authentication::Trust), Database::default()).await
    }

    pub(crate) async fn with(settings: Settings, database: Database) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let database = Arc::new(database);
        let (stop, stopped) = oneshot::channel();
        let backend = Handle(Arc::clone(&database));
        let task = tokio::spawn(serve(listener, backend, settings, async {
            let _ = stopped.await;
        }));
        Self {
            address,
            database,
            stop: Some(stop),
            task,
        }
    }

    /// Connects with a real driver.
    pub(crate) async fn connect(&self) -> Client {
        self.connect_as(&self.config()).await.unwrap()
    }

    pub(crate) fn config(&self) -> Config {
        let mut config = Config::new();
        config
            .host("127.0.0.1")
            .port(self.address.port())
            .user("alice");
        config
    }

    pub(crate) async fn connect_as(
        &self,
        config: &Config,
    ) -> Result<Client, tokio_postgres::Error> {
        let (client, connection) = config.connect(NoTls).await?;
        // The client reports errors of the connection.
        tokio::spawn(async { drop(connection.await) });
        Ok(client)
    }

    /// Stops the server and waits for the end of all connections.
    pub(crate) async fn stop(mut self) {
        drop(self.stop.take());
        within(&mut self.task).await.unwrap();
    }
}

/// Waits for something that must not hang.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_mins(1), future)
        .await
        .expect("the server hangs")
}
