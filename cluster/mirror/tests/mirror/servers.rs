//! Servers in temporary directories. A drop kills them.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio_postgres::{Config, NoTls};

/// Password of the user `postgres` of the source.
pub(crate) const PASSWORD: &str = "correct horse";

/// PostgreSQL server with `wal_level=logical`, SCRAM and TLS.
pub(crate) struct Postgres {
    dir: TempDir,
    port: u16,
    process: Child,
}

/// Server of a Pyralog database.
pub(crate) struct Pyralog {
    dir: TempDir,
    port: u16,
    process: Child,
}

fn config(port: u16, database: &str) -> Config {
    let mut config = Config::new();
    config.host("127.0.0.1").port(port);
    config.user("postgres").dbname(database);
    config
}

async fn wait_until_ready(config: &Config) {
    let deadline = Instant::now() + Duration::from_mins(1);
    while config.connect(NoTls).await.is_err() {
        assert!(Instant::now() < deadline, "the server does not start");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the command for a program of PostgreSQL, which refuses to run as root.
pub(crate) fn postgres_program(name: &str) -> Command {
    let folder = std::env::var_os("PG_BIN").unwrap_or("/usr/lib/postgresql/15/bin".into());
    let mut command = Command::new(Path::new(&folder).join(name));
    if let Some(user) = unprivileged_user() {
        command.uid(user).gid(user);
    }
    command.current_dir("/").stdout(Stdio::null());
    command
}

/// Returns the ID of the user `postgres` if the test runs as root.
fn unprivileged_user() -> Option<u32> {
    let id = |arguments: &[&str]| {
        let output = Command::new("id").args(arguments).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        text.trim().parse::<u32>().unwrap()
    };
    (id(&["-u"]) == 0).then(|| id(&["-u", "postgres"]))
}

impl Postgres {
    pub(crate) async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        if let Some(user) = unprivileged_user() {
            chown(dir.path(), Some(user), None).unwrap();
        }
        let (password, data) = (dir.path().join("password"), dir.path().join("data"));
        fs::write(&password, PASSWORD).unwrap();
        let mut initdb = postgres_program("initdb");
        initdb.args(["--auth=scram-sha-256", "--username=postgres"]);
        initdb.args(["--encoding=UTF8", "--locale=C", "--no-sync"]);
        initdb.arg("--pwfile").arg(password);
        let status = initdb.arg("--pgdata").arg(&data).status();
        assert!(status.unwrap().success());
        let certificate = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        fs::write(data.join("server.crt"), certificate.cert.pem()).unwrap();
        let key = data.join("server.key");
        fs::write(&key, certificate.key_pair.serialize_pem()).unwrap();
        fs::set_permissions(&key, Permissions::from_mode(0o600)).unwrap();
        chown(&key, unprivileged_user(), None).unwrap();
        let port = pyralog_kit::reserve_port();
        let process = Self::run(dir.path(), port);
        let server = Self { dir, port, process };
        wait_until_ready(&server.config()).await;
        server
    }

    fn run(dir: &Path, port: u16) -> Child {
        let mut command = postgres_program("postgres");
        command.arg("-D").arg(dir.join("data"));
        command.args(["-p", &port.to_string()]);
        for setting in [
            "wal_level=logical",
            "ssl=on",
            "listen_addresses=127.0.0.1",
            "unix_socket_directories=",
        ] {
            command.args(["-c", setting]);
        }
        command.stderr(Stdio::null()).spawn().unwrap()
    }

    pub(crate) fn config(&self) -> Config {
        let mut config = config(self.port, "postgres");
        config.password(PASSWORD);
        config
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Stops the server, which waits until each mirror has confirmed its whole log.
    pub(crate) async fn stop(&mut self) {
        let mut stop = postgres_program("pg_ctl");
        stop.args(["stop", "--mode=fast", "--timeout=50", "--pgdata"]);
        let mut stop = stop.arg(self.dir.path().join("data")).spawn().unwrap();
        while stop.try_wait().unwrap().is_none() {
            // Otherwise it stays a zombie, which pg_ctl takes for a running server.
            let _ = self.process.try_wait().unwrap();
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        assert!(stop.wait().unwrap().success(), "the source does not stop");
    }

    /// Kills the server with SIGKILL, and starts it again.
    pub(crate) async fn crash(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.restart().await;
    }

    /// Starts the server after its end.
    pub(crate) async fn restart(&mut self) {
        let deadline = Instant::now() + Duration::from_mins(1);
        // It does not start before the last process of the old one has noticed.
        while self.config().connect(NoTls).await.is_err() {
            assert!(Instant::now() < deadline, "the server does not start again");
            if self.process.try_wait().unwrap().is_some() {
                self.process = Self::run(self.dir.path(), self.port);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

impl Pyralog {
    pub(crate) async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let port = pyralog_kit::reserve_port();
        let process = Self::run(dir.path(), port);
        let server = Self { dir, port, process };
        wait_until_ready(&server.config()).await;
        server
    }

    fn run(dir: &Path, port: u16) -> Child {
        let mut command = Command::new(program());
        command.args([
            "--role=pyramid",
            "--with-unused-ports",
            &format!("--set=database.listen=127.0.0.1:{port}"),
        ]);
        command
            .arg("--home")
            .arg(dir)
            .arg("--data-dir")
            .arg(dir.join("data"));
        let log = File::options()
            .create(true)
            .append(true)
            .open(dir.join("log"));
        command.stderr(log.unwrap()).spawn().unwrap()
    }

    pub(crate) fn config(&self) -> Config {
        config(self.port, "pyralog")
    }

    /// Stops the server, and verifies that each row matches its record.
    pub(crate) fn verify(mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        let mut command = Command::new(program());
        command
            .args(["data", "verify"])
            .arg(self.dir.path().join("data"));
        assert!(command.status().unwrap().success());
    }

    /// Kills the server with SIGKILL, and starts it again.
    pub(crate) async fn crash(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        self.process = Self::run(self.dir.path(), self.port);
        wait_until_ready(&self.config()).await;
    }
}

/// Returns the path of `pyralog-node`.
fn program() -> PathBuf {
    let program = std::env::var_os("PYRALOG_BIN").map(PathBuf::from);
    let program = program.unwrap_or_else(|| {
        // Tests lie in `deps` below the programs.
        let test = std::env::current_exe().unwrap();
        test.ancestors().nth(2).unwrap().join("pyralog-node")
    });
    assert!(
        fs::exists(&program).unwrap(),
        "{} does not exist; build it or set PYRALOG_BIN",
        program.display()
    );
    program
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Drop for Pyralog {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
