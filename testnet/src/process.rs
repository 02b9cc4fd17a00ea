//! Node processes under test.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use jsonrpsee::http_client::{HeaderMap, HttpClient, HttpClientBuilder};
use jsonrpsee::ws_client::{WsClient, WsClientBuilder};
use pyralog_api::{NodeStatus, PyralogClient};
use pyralog_primitives::ByteCount;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use crate::program_path;
use crate::{Sandbox, WAIT_TIMEOUT};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Command line of a node.
#[derive(Clone, Debug)]
pub struct NodeCommand {
    home: PathBuf,
    stdout: PathBuf,
    stderr: PathBuf,
    args: Vec<OsString>,
    files_max: Option<usize>,
}

impl NodeCommand {
    /// Creates the command of a node in the home of a sandbox, on free ports. The
    /// environment of the test is not inherited.
    pub fn new(sandbox: &Sandbox) -> Self {
        Self {
            home: sandbox.home(),
            stdout: sandbox.path("stdout"),
            stderr: sandbox.path("stderr"),
            args: Vec::new(),
            files_max: None,
        }
    }

    /// Creates the command of a node of a development network.
    pub fn development(sandbox: &Sandbox) -> Self {
        Self::new(sandbox).arg("--dev").arg("--with-unused-ports")
    }

    /// Adds an argument.
    #[must_use]
    pub fn arg(mut self, arg: impl Into<OsString>) -> Self {
        self.args.push(arg.into());
        self
    }

    /// Adds a setting.
    #[must_use]
    pub fn set(self, setting: &str) -> Self {
        self.arg("--set").arg(setting)
    }

    /// Writes the output to files with another name, so that several processes can run in
    /// one sandbox.
    #[must_use]
    pub fn with_output_name(mut self, name: &str) -> Self {
        self.stdout.set_extension(name);
        self.stderr.set_extension(name);
        self
    }

    /// Limits the number of open files, sockets included.
    #[must_use]
    pub fn with_files_max(mut self, files_max: usize) -> Self {
        self.files_max = Some(files_max);
        self
    }

    /// Starts the process without waiting for it.
    pub fn spawn(&self) -> NodeProcess {
        let writable = "the sandbox can be written to";
        let program = program_path("pyralog-node");
        let mut command = match self.files_max {
            None => Command::new(program),
            Some(files_max) => {
                // The limit must apply before the program starts. The shell sets it, and
                // `exec` replaces the shell with the program: it remains one process.
                let mut shell = Command::new("sh");
                let script = format!("ulimit -n {files_max} && exec \"$0\" \"$@\"");
                shell.arg("-c").arg(script).arg(program);
                shell
            }
        };
        let child = command
            .arg("--home")
            .arg(&self.home)
            .args(&self.args)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            // Only a development node has a database, unless the test sets the roles.
            .envs(
                (!self.args.iter().any(|arg| arg == "--dev"))
                    .then_some(("PYRALOG_NODE__ROLES", "network")),
            )
            .stdin(Stdio::null())
            .stdout(File::create(&self.stdout).expect(writable))
            .stderr(File::create(&self.stderr).expect(writable))
            .spawn();
        let child = child.expect("the system starts a program that is there");
        NodeProcess {
            child,
            home: self.home.clone(),
            stdout: self.stdout.clone(),
            stderr: self.stderr.clone(),
            endpoint: String::new(),
            metrics: String::new(),
        }
    }

    /// Starts the process, and waits until it responds.
    pub async fn start(&self) -> Result<NodeProcess, StartError> {
        let mut process = self.spawn();
        process.wait_until_ready().await?;
        Ok(process)
    }

    /// Starts a process that is expected to exit on its own, and waits for it.
    pub async fn run(&self) -> ProcessOutput {
        self.spawn().wait_for_exit().await
    }
}

/// Error of a node that does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The process exited.
    #[error("the node exited: {0:?}")]
    Exited(ProcessOutput),
    /// The process runs, but does not respond.
    #[error("the node did not respond within {} s; its output:\n{stderr}", WAIT_TIMEOUT.as_secs())]
    NoResponse {
        /// Standard error of the process.
        stderr: String,
    },
}

/// Exit code and output of a process.
#[derive(Clone, Debug)]
pub struct ProcessOutput {
    /// Exit code; `None` if a signal ended the process.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

/// Running node process. Dropping it kills the process.
#[derive(Debug)]
pub struct NodeProcess {
    child: Child,
    home: PathBuf,
    stdout: PathBuf,
    stderr: PathBuf,
    endpoint: String,
    metrics: String,
}

impl NodeProcess {
    /// Waits until the node responds to RPC requests.
    pub async fn wait_until_ready(&mut self) -> Result<(), StartError> {
        let end = Instant::now() + WAIT_TIMEOUT;
        while Instant::now() < end {
            if let Some(status) = self.exit_status() {
                return Err(StartError::Exited(self.process_output(status)));
            }
            if self.read_banner() && self.client().node_status().await.is_ok() {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        let stderr = self.stderr();
        Err(StartError::NoResponse { stderr })
    }

    /// Parses the listen addresses from the start-up banner. The banner is complete when
    /// it contains the last address.
    fn read_banner(&mut self) -> bool {
        let text = self.stdout();
        let addresses = address_after(&text, "RPC").zip(address_after(&text, "metrics"));
        let is_complete = text.contains("  health ") && text.ends_with('\n');
        match addresses.filter(|_| is_complete) {
            None => false,
            Some((endpoint, metrics)) => {
                endpoint.clone_into(&mut self.endpoint);
                metrics.clone_into(&mut self.metrics);
                true
            }
        }
    }

    /// Returns the RPC address: host and port.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the address of metrics and health: host and port.
    pub fn metrics(&self) -> &str {
        &self.metrics
    }

    /// Returns an HTTP client for this node.
    pub fn client(&self) -> HttpClient {
        client(&self.endpoint)
    }

    /// Returns the headers that authorize administration of this node.
    pub fn admin_headers(&self) -> HeaderMap {
        admin_headers(&self.home).expect("a node that runs has written its admin token")
    }

    /// Returns a `WebSocket` client for this node, which can subscribe.
    pub async fn subscriber(&self) -> WsClient {
        let url = format!("ws://{}", self.endpoint);
        let client = WsClientBuilder::default().build(url).await;
        client.expect("a node that answers takes connections")
    }

    /// Returns the status of the node.
    pub async fn status(&self) -> NodeStatus {
        let status = self.client().node_status().await;
        status.expect("a node that runs says how it stands")
    }

    /// Returns the memory that the system cannot reclaim from the process.
    pub fn memory(&self) -> ByteCount {
        let path = format!("/proc/{}/status", self.child.id());
        let text = fs::read_to_string(path).expect("the process runs");
        let line = text.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
        let kib: Option<u64> = kib.and_then(|kib| kib.trim().parse().ok());
        ByteCount::new(1024 * kib.expect("the system says so of each process"))
    }

    /// Returns the number of open files, sockets included.
    pub fn open_files(&self) -> usize {
        let path = format!("/proc/{}/fd", self.child.id());
        let files = fs::read_dir(path).expect("the process runs");
        files.count()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.send_signal(Signal::TERM);
    }

    /// Pauses the process with SIGSTOP.
    pub fn pause(&self) {
        self.send_signal(Signal::STOP);
    }

    /// Resumes a paused process.
    pub fn resume(&self) {
        self.send_signal(Signal::CONT);
    }

    fn send_signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).expect("a child that is not waited for has its number");
    }

    /// Sends SIGTERM, and waits for the exit.
    pub async fn stop(self) -> ProcessOutput {
        self.terminate();
        self.wait_for_exit().await
    }

    /// Waits for the exit. After a timeout the process is killed, and has no exit code.
    pub async fn wait_for_exit(mut self) -> ProcessOutput {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            if let Some(status) = self.exit_status() {
                return self.process_output(status);
            }
            if Instant::now() >= end {
                self.kill();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the exit status, if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Returns the standard output so far.
    pub fn stdout(&self) -> String {
        read(&self.stdout)
    }

    /// Returns the standard error so far.
    pub fn stderr(&self) -> String {
        read(&self.stderr)
    }

    fn process_output(&self, status: ExitStatus) -> ProcessOutput {
        ProcessOutput {
            code: status.code(),
            stdout: self.stdout(),
            stderr: self.stderr(),
        }
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("output of the node:\n{}", self.stderr());
        }
    }
}

/// Returns the headers that authorize administration of the node with this home
/// directory.
pub(crate) fn admin_headers(home: &Path) -> io::Result<HeaderMap> {
    let token = fs::read_to_string(home.join("admin-token"))?;
    let value = format!("Bearer {}", token.trim_end()).parse();
    let value = value.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let mut headers = HeaderMap::new();
    headers.insert("authorization", value);
    Ok(headers)
}

/// Returns an HTTP client for the node at a host and port.
fn client(endpoint: &str) -> HttpClient {
    let client = HttpClientBuilder::default().build(format!("http://{endpoint}"));
    client.expect("a host and a port make a URL")
}

/// Returns the host and port in the banner line with this name.
fn address_after<'text>(banner: &'text str, name: &str) -> Option<&'text str> {
    let line = banner
        .lines()
        .find_map(|line| line.trim_start().strip_prefix(name))?;
    let (_, rest) = line.split_once("http://")?;
    let end = rest.find(['/', ' ']).unwrap_or(rest.len());
    Some(&rest[..end])
}

fn read(path: &Path) -> String {
    let bytes = fs::read(path).expect("the sandbox can be read");
    String::from_utf8_lossy(&bytes).into_owned()
}
