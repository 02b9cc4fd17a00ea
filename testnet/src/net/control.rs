//! Process control of nodes: kill, pause, resume, restart, stop.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use super::Net;
use super::error::NetError;
use super::names::NodeName;
use super::namespaces;
use super::node_arguments::path_to_text;
use super::process::{ProcessId, ProcessState};

/// Timeout for a node to stop. The node itself gives up after 30 seconds. Too low: it is
/// killed before it has written its data. Too high: a hanging node delays the command.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);
/// Timeout for the effect of a signal that a process cannot ignore.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Net {
    /// Kills a node with SIGKILL.
    pub async fn kill(&mut self, node: &str) -> Result<(), NetError> {
        self.send_signal(node, Signal::KILL, |state| state == ProcessState::Exited)
            .await
    }

    /// Pauses a node with SIGSTOP: it keeps its memory and connections, and does nothing.
    pub async fn pause(&mut self, node: &str) -> Result<(), NetError> {
        self.send_signal(node, Signal::STOP, |state| state != ProcessState::Running)
            .await
    }

    /// Resumes a paused node.
    pub async fn resume(&mut self, node: &str) -> Result<(), NetError> {
        self.send_signal(node, Signal::CONT, |state| state != ProcessState::Paused)
            .await
    }

    /// Stops a node if it runs, and starts it again with the original arguments. Returns
    /// when it responds.
    pub async fn restart(&mut self, node: &str) -> Result<(), NetError> {
        let index = self.find(node)?;
        self.restart_nodes(&[index]).await
    }

    /// Restarts all nodes: every node stops before the first one starts.
    pub async fn restart_all(&mut self) -> Result<(), NetError> {
        let all: Vec<usize> = (0..self.record.nodes.len()).collect();
        self.restart_nodes(&all).await
    }

    /// Selects the program with which nodes start from now on.
    pub async fn set_program(&mut self, program: &Path) -> Result<(), NetError> {
        let program = program
            .canonicalize()
            .map_err(NetError::io("find", program))?;
        let _lock = self.directory.lock().await?;
        self.reload()?;
        self.record.program = path_to_text(&program)?.into();
        self.save()
    }

    async fn restart_nodes(&mut self, indexes: &[usize]) -> Result<(), NetError> {
        let _at_work = self.directory.lock().await?;
        self.reload()?;
        self.stop(indexes).await?;
        for index in indexes {
            self.start(*index)?;
        }
        self.wait_until_ready(indexes).await
    }

    /// Stops all nodes, and removes their namespaces. Removes the directory unless `keep` is set.
    pub async fn down(mut self, keep: bool) -> Result<(), NetError> {
        let at_work = self.directory.lock().await?;
        self.reload()?;
        let all: Vec<usize> = (0..self.record.nodes.len()).collect();
        self.stop(&all).await?;
        namespaces::remove(&self.record.addresses())?;
        if !keep {
            self.directory.remove()?;
        }
        drop(at_work);
        Ok(())
    }

    /// Like [`Self::down`], but kills the recorded processes. For destructors.
    pub(crate) fn kill_all(&self, keep: bool) {
        let processes = self
            .record
            .nodes
            .iter()
            .filter_map(|node| node.process.as_ref());
        let killed: Vec<_> = processes.map(ProcessId::kill).collect();
        let removed = namespaces::remove(&self.record.addresses());
        // Keep the record while `down` has something to do.
        if !keep && removed.is_ok() && killed.iter().all(Result::is_ok) {
            let _ = self.directory.remove();
        }
    }

    /// Sends a signal to a running or paused node, and waits for its effect.
    async fn send_signal(
        &mut self,
        node: &str,
        signal: Signal,
        is_done: impl Fn(ProcessState) -> bool,
    ) -> Result<(), NetError> {
        let index = self.find(node)?;
        let _at_work = self.directory.lock().await?;
        self.reload()?;
        let (name, process) = self.process(index);
        let failed = NetError::io("signal the process of", &self.directory.log(name));
        let was_told = match process {
            Some(process) => process.signal(signal).map_err(failed)?,
            None => false,
        };
        if !was_told {
            return Err(NetError::NotRunning {
                net: self.name().clone(),
                node: name,
            });
        }
        let end = Instant::now() + SIGNAL_TIMEOUT;
        while !is_done(self.state_of(&self.record.nodes[index])?) {
            if Instant::now() >= end {
                return Err(NetError::SignalIgnored {
                    node: name,
                    waited: SIGNAL_TIMEOUT,
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends SIGTERM to the nodes, waits until they have exited, and kills them after a
    /// timeout. Also stops processes of these nodes that are not in the record.
    async fn stop(&self, indexes: &[usize]) -> Result<(), NetError> {
        let mut processes = Vec::new();
        for index in indexes {
            let (name, known) = self.process(*index);
            let log = self.directory.log(name);
            let marked = ProcessId::find_marked(&log).map_err(NetError::io("look for", &log))?;
            // Signal each process once: at the second SIGTERM, a node exits immediately.
            let unknown = marked.into_iter().filter(|one| Some(one) != known);
            let all = known.into_iter().cloned().chain(unknown);
            processes.extend(all.map(|process| (name, process)));
        }
        let failed = |name| NetError::io("signal the process of", &self.directory.log(name));
        for (name, process) in &processes {
            // A paused process handles SIGTERM only after SIGCONT.
            for signal in [Signal::TERM, Signal::CONT] {
                process.signal(signal).map_err(failed(*name))?;
            }
        }
        let end = Instant::now() + STOP_TIMEOUT;
        for (name, process) in processes {
            while process.state().map_err(failed(name))? != ProcessState::Exited {
                if Instant::now() >= end {
                    process.kill().map_err(failed(name))?;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn process(&self, index: usize) -> (NodeName, Option<&ProcessId>) {
        let node = &self.record.nodes[index];
        (node.name, node.process.as_ref())
    }
}
