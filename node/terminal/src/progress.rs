//! Progress of long commands, on one line of the terminal. Other outputs get nothing.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::Console;

/// Minimum time between two updates. Too low: the terminal slows down the command. Too high: it seems to be stuck.
const REFRESH_INTERVAL: Duration = Duration::from_millis(200);
/// Width of the bar, so that a line fits 80 columns.
const BAR_WIDTH: usize = 24;

/// Bar for work of a known size. Dropping it clears the line.
pub struct ProgressBar<'a> {
    console: &'a Console,
    label: &'a str,
    total: u64,
    start: Instant,
    drawn_at: Instant,
}

impl ProgressBar<'_> {
    /// Sets the amount of completed work.
    pub fn set(&mut self, done: u64) {
        if self.drawn_at.elapsed() >= REFRESH_INTERVAL {
            self.drawn_at = Instant::now();
            self.console.progress(format_bar(
                self.label,
                done,
                self.total,
                self.start.elapsed(),
            ));
        }
    }
}

impl Drop for ProgressBar<'_> {
    fn drop(&mut self) {
        self.console.clear_progress();
    }
}

impl Console {
    /// Returns a bar with the percentage and the remaining time.
    pub fn progress_bar<'a>(&'a self, label: &'a str, total: u64) -> ProgressBar<'a> {
        let start = Instant::now();
        ProgressBar {
            console: self,
            label,
            total,
            start,
            drawn_at: start,
        }
    }

    /// Runs work of an unknown size, and shows the elapsed time meanwhile.
    pub fn with_timer<T>(&self, label: &str, work: impl FnOnce() -> T) -> T {
        let (running, finished) = mpsc::sync_channel::<()>(0);
        let start = Instant::now();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while finished.recv_timeout(REFRESH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    self.progress(format_args!(
                        "{label}: {}",
                        format_duration(start.elapsed().as_secs().into())
                    ));
                }
                self.clear_progress();
            });
            // Dropped on a panic too, which ends the thread.
            let _running = running;
            work()
        })
    }
}

fn format_bar(label: &str, done: u64, total: u64, elapsed: Duration) -> String {
    let total = u128::from(total.max(1));
    let done = u128::from(done).min(total);
    let filled =
        usize::try_from(done * BAR_WIDTH as u128 / total).expect("it is at most the width");
    let bar = format!(
        "{label} [{:-<BAR_WIDTH$}] {:>3} %",
        "#".repeat(filled),
        100 * done / total
    );
    match (elapsed.as_millis() * (total - done)).checked_div(done) {
        Some(millis) => format!("{bar}, {} left", format_duration(millis / 1000)),
        None => bar,
    }
}

fn format_duration(seconds: u128) -> String {
    format!(
        "{}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bar_shows_the_percentage_and_the_remaining_time() {
        let bar = |done, total| format_bar("copying", done, total, Duration::from_secs(1_300));
        assert_eq!(
            bar(1, 4),
            "copying [######------------------]  25 %, 1:05:00 left"
        );
        assert_eq!(bar(0, 4), "copying [------------------------]   0 %");
        assert_eq!(
            bar(9, 4),
            "copying [########################] 100 %, 0:00:00 left"
        );
        assert_eq!(bar(0, 0), bar(0, 4));
    }
}
