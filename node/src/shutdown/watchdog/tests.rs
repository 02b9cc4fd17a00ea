use std::fs::File;
use std::future::pending;
use std::io::ErrorKind;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use rustix::fs::OFlags;
use tokio::runtime;

use super::*;

const SOON: Duration = Duration::from_millis(1);
const NEVER: Duration = Duration::from_hours(24);

/// Runs the watchdog with signals from a channel; returns its result.
fn watch(
    time: Duration,
) -> (
    Watchdog,
    tokio::sync::mpsc::Sender<&'static str>,
    mpsc::Receiver<ForcedExit>,
) {
    let (send, mut signals) = tokio::sync::mpsc::channel(2);
    let (late, ended) = mpsc::sync_channel(1);
    let runtime = runtime::Builder::new_current_thread().enable_time().build();
    let next_signal = async move || match signals.recv().await {
        Some(signal) => signal,
        None => pending().await,
    };
    let watch = Watchdog::start(runtime.unwrap(), time, next_signal, move |why| {
        late.send(why).unwrap();
    });
    (watch.unwrap(), send, ended)
}

#[test]
fn node_with_a_blocked_runtime_is_ended() {
    let stuck = runtime::Builder::new_current_thread().build().unwrap();
    let (_watch, signals, ended) = watch(SOON);
    let late = stuck.block_on(async {
        signals.send("SIGTERM").await.unwrap();
        // Blocks the only thread until the watchdog has reported the end.
        ended.recv().unwrap()
    });
    let exit = Exit::Ok;
    assert_eq!(late, ForcedExit::Timeout { exit });
    assert_eq!(late.message_and_exit_code().1, Exit::Runtime);
}

#[test]
fn node_that_hangs_after_a_fatal_error_is_ended() {
    let (mut watch, _signals, ended) = watch(SOON);
    watch.on_halt(Exit::Io);
    let late = ended.recv().unwrap();
    assert_eq!(late, ForcedExit::Timeout { exit: Exit::Io });
    assert_eq!(late.message_and_exit_code().1, Exit::Io);
}

#[test]
fn first_error_during_shutdown_sets_the_exit_code() {
    let (mut watch, signals, ended) = watch(NEVER);
    watch.on_halt(Exit::Ok);
    watch.on_halt(Exit::Invariant);
    watch.on_halt(Exit::Io);
    watch.on_halt(Exit::Ok);
    signals.blocking_send("SIGINT").unwrap();
    let (signal, exit) = ("SIGINT", Exit::Invariant);
    assert_eq!(
        ended.recv().unwrap(),
        ForcedExit::SecondSignal { signal, exit }
    );
}

#[test]
fn second_signal_ends_the_node_at_once_with_the_same_exit_code() {
    let (mut first, signals, ended) = watch(NEVER);
    first.on_halt(Exit::Io);
    signals.blocking_send("SIGINT").unwrap();
    let (signal, exit) = ("SIGINT", Exit::Io);
    assert_eq!(
        ended.recv().unwrap(),
        ForcedExit::SecondSignal { signal, exit }
    );
    let (_second, signals, ended) = watch(NEVER);
    signals.blocking_send("SIGINT").unwrap();
    signals.blocking_send("SIGTERM").unwrap();
    let (signal, exit) = ("SIGTERM", Exit::Ok);
    assert_eq!(
        ended.recv().unwrap(),
        ForcedExit::SecondSignal { signal, exit }
    );
}

#[test]
fn watchdog_does_nothing_if_the_node_stops_in_time() {
    let (watch, signals, ended) = watch(NEVER);
    signals.blocking_send("SIGINT").unwrap();
    drop(watch);
    // The thread has ended without a message.
    assert!(ended.recv().is_err());
}

/// Fills a pipe that nobody reads, and registers an exit handler that writes to it.
fn make_exit_hang() {
    let mut full = File::options()
        .write(true)
        .custom_flags(i32::try_from(OFlags::NONBLOCK.bits()).unwrap())
        .open("/proc/self/fd/1")
        .unwrap();
    let error = loop {
        if let Err(error) = full.write_all(b"a") {
            break error;
        }
    };
    assert_eq!(error.kind(), ErrorKind::WouldBlock);
    std::io::stdout().write_all(b"not a whole line").unwrap();
}

#[test]
fn process_with_a_hanging_exit_is_killed() {
    /// Environment variable that marks the process to be ended.
    const ENDS: &str = "PYRALOG_TEST_ENDS";
    if std::env::var_os(ENDS).is_some() {
        make_exit_hang();
        force_exit(ForcedExit::Timeout { exit: Exit::Ok });
    }
    let this = "shutdown::watchdog::tests::process_with_a_hanging_exit_is_killed";
    let mut process = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", this, "--nocapture"])
        .env(ENDS, "")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // The output stays open and is not read.
    let status = process.wait().unwrap();
    assert_eq!(status.signal(), Some(Signal::KILL.as_raw()), "{status}");
}
