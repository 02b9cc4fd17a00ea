//! Named threads with their own async runtime.

use std::thread::{Builder, JoinHandle};

use tokio::runtime;

use crate::chain::Halt;

/// Name and handle of a thread of the node.
pub type NamedThread = (&'static str, JoinHandle<Result<(), Halt>>);

/// Joins its threads when dropped. Drop everything that they wait for first. The process
/// must not end while a thread closes the database.
pub struct JoinOnDrop(pub Vec<NamedThread>);

impl Drop for JoinOnDrop {
    fn drop(&mut self) {
        for (_, thread) in self.0.drain(..) {
            // Its error is reported elsewhere, or no longer matters.
            let _ = thread.join();
        }
    }
}

/// Starts a thread with its own single-threaded runtime for messages and timers.
pub fn spawn(
    name: &'static str,
    work: impl FnOnce(&runtime::Runtime) -> Result<(), Halt> + Send + 'static,
) -> NamedThread {
    let runtime = runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.expect("creating a runtime without IO cannot fail");
    let thread = Builder::new()
        .name(name.to_owned())
        .spawn(move || work(&runtime))
        .expect("the system allows a few threads");
    (name, thread)
}
