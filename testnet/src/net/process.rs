//! Background processes that outlive the program that started them.
//!
//! Invariants:
//! - No signal reaches a process of another program. Process ids are reused, so a process
//!   is identified by its id, its start time and the boot id of the machine. A process
//!   whose id was not recorded is found by a unique environment variable.
//! - Each process has its own process group: signals of the terminal do not reach it.
//!
//! Failure model: any process may exit at any time, and the machine may reboot.
//! Unreadable data in `/proc` is an error, never a guess.

use std::ffi::OsStr;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, WaitOptions, getrlimit, pidfd_open,
    pidfd_send_signal, prlimit, waitpid,
};
use serde::{Deserialize, Serialize};

/// File with the boot id of the machine.
const BOOT: &str = "/proc/sys/kernel/random/boot_id";
/// Index of the start time in `/proc/PID/stat`, counted after the process name.
const START_FIELD: usize = 19;
/// Index of the number of threads, counted the same way.
const THREADS_FIELD: usize = 17;
/// Environment variable that marks the process of a node: the path of its log.
const MARKER_VARIABLE: &str = "PYRALOG_TESTNET_NODE";
/// Maximum number of bytes of the environment that are read. A node has two variables.
const VARIABLES_BYTES_MAX: u64 = 64 * 1024;
/// Interval at which the exit of a process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout for the exit after SIGKILL. Too low: fails on a busy machine. Too high: the
/// command appears to hang.
const KILL_TIMEOUT: Duration = Duration::from_secs(30);

/// State of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// Running, or waiting for something to do.
    Running,
    /// Stopped by a signal; can be resumed.
    Paused,
    /// Exited.
    Exited,
}

impl fmt::Display for ProcessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Exited => "exited",
        })
    }
}

/// Unique identity of a process, which stays valid when its process id is reused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProcessId {
    pid: u32,
    /// Start time, in ticks since boot.
    started: u64,
    /// Boot id of the machine.
    boot: String,
}

/// Relevant fields of `/proc/PID/stat`.
#[derive(Debug, PartialEq, Eq)]
struct ProcessStat {
    state: char,
    thread_count: u64,
    started: u64,
}

impl ProcessId {
    /// Starts a background program, and appends its output to a file. It inherits only
    /// `PATH` from the environment, and is marked with the path of that file.
    pub(crate) fn spawn<A: AsRef<OsStr>>(
        program: &Path,
        args: impl IntoIterator<Item = A>,
        output: &Path,
    ) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(output)?;
        Self::spawn_with_output(program, args, output, file.into())
    }

    /// Like [`Self::spawn`], but a thread copies the output to the file, so that a limit of the process's file size
    /// does not affect it. The process must not outlive this one.
    pub(crate) fn spawn_piped<A: AsRef<OsStr>>(
        program: &Path,
        args: impl IntoIterator<Item = A>,
        output: &Path,
    ) -> io::Result<Self> {
        let mut file = File::options().create(true).append(true).open(output)?;
        let (mut reader, writer) = io::pipe()?;
        std::thread::spawn(move || io::copy(&mut reader, &mut file));
        Self::spawn_with_output(program, args, output, writer.into())
    }

    fn spawn_with_output<A: AsRef<OsStr>>(
        program: &Path,
        args: impl IntoIterator<Item = A>,
        mark: &Path,
        output: OwnedFd,
    ) -> io::Result<Self> {
        let child = Command::new(program)
            .args(args)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env(MARKER_VARIABLE, mark)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .process_group(0)
            .spawn();
        let mut child = child?;
        Self::from_pid(Pid::from_child(&child)).inspect_err(|_| {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        })
    }

    /// Returns all processes that were started with this output file, including those
    /// that were not recorded because the command that started them was killed.
    pub(crate) fn find_marked(output: &Path) -> io::Result<Vec<Self>> {
        let mut wanted = format!("{MARKER_VARIABLE}=").into_bytes();
        wanted.extend(output.as_os_str().as_bytes());
        let mut found = Vec::new();
        for entry in fs::read_dir("/proc")? {
            let name = entry?.file_name();
            let pid = name.to_str().and_then(|name| name.parse::<i32>().ok());
            let Some(pid) = pid.and_then(Pid::from_raw) else {
                continue;
            };
            let process = match Self::from_pid(pid) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                process => process?,
            };
            // The environment of other users' processes is unreadable; those are not
            // nodes.
            let variables = variables(process.pid).unwrap_or_default();
            let is_marked = variables.split(|byte| *byte == 0).any(|one| one == wanted);
            // The environment belongs to this process only if the process still exists.
            if is_marked && process.state()? != ProcessState::Exited {
                found.push(process);
            }
        }
        Ok(found)
    }

    /// Returns the identity of the process that has this id now.
    fn from_pid(pid: Pid) -> io::Result<Self> {
        let pid = pid.as_raw_nonzero().get().unsigned_abs();
        let seen = read_stat(pid)?.ok_or(ErrorKind::NotFound)?;
        Ok(Self {
            pid,
            started: seen.started,
            boot: boot()?,
        })
    }

    /// Returns the process id.
    pub(crate) const fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the process id, if it is valid.
    fn number(&self) -> Option<Pid> {
        i32::try_from(self.pid).ok().and_then(Pid::from_raw)
    }

    /// Returns the state of the process.
    pub(crate) fn state(&self) -> io::Result<ProcessState> {
        if boot()? != self.boot {
            return Ok(ProcessState::Exited);
        }
        let seen = read_stat(self.pid)?.filter(|seen| seen.started == self.started);
        let Some(seen) = seen else {
            return Ok(ProcessState::Exited);
        };
        Ok(match seen.state {
            'T' | 't' => ProcessState::Paused,
            // The main thread has exited and others have not: they may still write, and
            // hold resources that the next process needs.
            'Z' if seen.thread_count > 1 => ProcessState::Running,
            // Zombie: it waits for its parent to collect its exit status.
            'Z' | 'X' => {
                self.reap();
                ProcessState::Exited
            }
            _ => ProcessState::Running,
        })
    }

    /// Collects the exit status, if the process is a child of this one.
    fn reap(&self) {
        if let Some(pid) = self.number() {
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }

    /// Sends a signal; returns `false` if the process has exited.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<bool> {
        let Some(pid) = self.number() else {
            return Ok(false);
        };
        let handle = match pidfd_open(pid, PidfdFlags::empty()) {
            Err(Errno::SRCH) => return Ok(false),
            opened => opened?,
        };
        // Check the identity after opening the handle: if the id still belongs to this
        // process, so does the handle, permanently.
        if self.state()? == ProcessState::Exited {
            return Ok(false);
        }
        match pidfd_send_signal(&handle, signal) {
            Err(Errno::SRCH) => Ok(false),
            sent => sent.map(|()| true).map_err(io::Error::from),
        }
    }

    /// Makes writes of the process beyond a file size fail, or lifts that limit.
    pub(crate) fn limit_file_size(&self, bytes_max: Option<u64>) -> io::Result<()> {
        let inherited = getrlimit(Resource::Fsize);
        let limit = Rlimit {
            current: bytes_max.or(inherited.current),
            ..inherited
        };
        match self.number() {
            Some(pid) if self.state()? != ProcessState::Exited => {
                match prlimit(Some(pid), Resource::Fsize, limit) {
                    Ok(_) | Err(Errno::SRCH) => Ok(()),
                    Err(error) => Err(error.into()),
                }
            }
            _ => Ok(()),
        }
    }

    /// Sends SIGKILL, and waits for the exit.
    pub(crate) fn kill(&self) -> io::Result<()> {
        if !self.signal(Signal::KILL)? {
            return Ok(());
        }
        let end = Instant::now() + KILL_TIMEOUT;
        while self.state()? != ProcessState::Exited {
            if Instant::now() >= end {
                return Err(ErrorKind::TimedOut.into());
            }
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

fn read_stat(pid: u32) -> io::Result<Option<ProcessStat>> {
    let text = match fs::read(format!("/proc/{pid}/stat")) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        // The process exited between opening and reading.
        Err(error) if error.raw_os_error() == Some(Errno::SRCH.raw_os_error()) => return Ok(None),
        Err(error) => return Err(error),
    };
    let seen = parse(&text).ok_or_else(|| {
        let message = format!("/proc/{pid}/stat has an unknown format");
        io::Error::new(ErrorKind::InvalidData, message)
    })?;
    Ok(Some(seen))
}

fn variables(pid: u32) -> io::Result<Vec<u8>> {
    let mut variables = Vec::new();
    let file = File::open(format!("/proc/{pid}/environ"))?;
    file.take(VARIABLES_BYTES_MAX).read_to_end(&mut variables)?;
    Ok(variables)
}

/// Parses `PID (NAME) STATE …`. The name may contain anything.
fn parse(stat: &str) -> Option<ProcessStat> {
    let (_, behind) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = behind.split_ascii_whitespace().collect();
    let mut state = fields.first()?.chars();
    let (state, None) = (state.next()?, state.next()) else {
        return None;
    };
    let number = |field: usize| fields.get(field)?.parse().ok();
    Some(ProcessStat {
        state,
        thread_count: number(THREADS_FIELD)?,
        started: number(START_FIELD)?,
    })
}

fn boot() -> io::Result<String> {
    Ok(fs::read_to_string(BOOT)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Process that sleeps; dropping it kills it.
    struct Sleeper(ProcessId);

    impl Sleeper {
        fn start(directory: &Path) -> Self {
            let output = directory.join("output");
            Self(ProcessId::spawn(Path::new("sleep"), ["600"], &output).unwrap())
        }

        fn becomes(&self, state: ProcessState) {
            let end = Instant::now() + crate::WAIT_TIMEOUT;
            while self.0.state().unwrap() != state {
                assert!(Instant::now() < end, "not {state}");
                sleep(POLL_INTERVAL);
            }
        }
    }

    impl Drop for Sleeper {
        fn drop(&mut self) {
            self.0.kill().unwrap();
        }
    }

    #[test]
    fn process_is_paused_resumed_and_killed() {
        let directory = tempfile::tempdir().unwrap();
        let sleeper = Sleeper::start(directory.path());
        sleeper.becomes(ProcessState::Running);
        assert!(sleeper.0.signal(Signal::STOP).unwrap());
        sleeper.becomes(ProcessState::Paused);
        assert!(sleeper.0.signal(Signal::CONT).unwrap());
        sleeper.becomes(ProcessState::Running);
        assert!(sleeper.0.signal(Signal::STOP).unwrap());
        sleeper.becomes(ProcessState::Paused);
        sleeper.0.kill().unwrap();
        assert_eq!(sleeper.0.state().unwrap(), ProcessState::Exited);
        assert!(!sleeper.0.signal(Signal::TERM).unwrap());
        // Its exit status was collected: no process has its id any more.
        assert_eq!(read_stat(sleeper.0.pid()).unwrap(), None);
    }

    #[test]
    fn process_with_a_reused_id_is_not_signalled() {
        let directory = tempfile::tempdir().unwrap();
        let sleeper = Sleeper::start(directory.path());
        let earlier = ProcessId {
            started: sleeper.0.started - 1,
            ..sleeper.0.clone()
        };
        let before_the_restart = ProcessId {
            boot: "another".to_owned(),
            ..sleeper.0.clone()
        };
        for other in [earlier, before_the_restart] {
            assert_eq!(other.state().unwrap(), ProcessState::Exited);
            assert!(!other.signal(Signal::KILL).unwrap());
            other.kill().unwrap();
        }
        sleeper.becomes(ProcessState::Running);
    }

    #[test]
    fn process_with_an_invalid_id_has_exited() {
        for pid in [0, 1 << 31, i32::MAX.unsigned_abs(), u32::MAX] {
            let nobody = ProcessId {
                pid,
                started: 0,
                boot: boot().unwrap(),
            };
            assert_eq!(nobody.state().unwrap(), ProcessState::Exited, "{pid}");
            assert!(!nobody.signal(Signal::KILL).unwrap(), "{pid}");
        }
    }

    #[test]
    fn unrecorded_process_is_found_by_its_marker() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("output");
        let sleeper = Sleeper::start(directory.path());
        let found = ProcessId::find_marked(&output).unwrap();
        assert_eq!(found, std::slice::from_ref(&sleeper.0));
        // Neither a prefix of the path nor a longer one matches.
        for other in ["outpu", "output2", ""] {
            let other = directory.path().join(other);
            assert_eq!(ProcessId::find_marked(&other).unwrap(), []);
        }
        sleeper.0.kill().unwrap();
        assert_eq!(ProcessId::find_marked(&output).unwrap(), []);
    }

    #[test]
    fn process_has_its_own_group() {
        let directory = tempfile::tempdir().unwrap();
        let sleeper = Sleeper::start(directory.path());
        let stat = fs::read_to_string(format!("/proc/{}/stat", sleeper.0.pid())).unwrap();
        let (_, behind) = stat.rsplit_once(')').unwrap();
        let group = behind.split_ascii_whitespace().nth(2).unwrap();
        assert_eq!(group, sleeper.0.pid().to_string());
    }

    #[test]
    fn process_name_may_look_like_the_rest_of_the_line() {
        let fields = "S 1 7 7 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 5 0 4321 9 9";
        for name in ["sleep", "a b", ") R 1 (", "((", ""] {
            let seen = parse(&format!("7 ({name}) {fields}")).unwrap();
            let expected = ProcessStat {
                state: 'S',
                thread_count: 5,
                started: 4321,
            };
            assert_eq!(seen, expected, "{name}");
        }
        for bad in ["", "7 sleep S 1", "7 (sleep) S 1 2", "7 (sleep) SS 1"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn missing_program_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("output");
        let program = directory.path().join("none");
        let error = ProcessId::spawn(&program, [""], &output).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
    }
}
