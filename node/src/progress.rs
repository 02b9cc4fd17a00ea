//! Progress of block sync: a status line on a terminal, and log events elsewhere.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_core::chain::Feed;
use pyralog_core::sync_status::SyncStatus;
use pyralog_primitives::Height;
use pyralog_telemetry::logs::StatusLine;
use tokio::sync::watch;

/// Interval at which the status line is updated. Too low: needless work for the terminal.
/// Too high: it seems to be stuck.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// Interval of progress events in the log, if there is no status line.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum number of missing blocks for which progress is shown; fewer arrive before
/// anyone has read it.
const MISSING_BLOCKS_MIN: u64 = 20;
/// Time window of the sync rate. Too short: the rate fluctuates. Too long: it is
/// outdated.
const RATE_WINDOW: Duration = Duration::from_secs(10);
/// Width of the progress bar.
const BAR_COUNT: u64 = 8;

/// Shows the sync progress until the node stops, on the status line if there is one.
pub(crate) async fn show_progress(
    feed: Arc<Feed>,
    syncing: Arc<SyncStatus>,
    line: Option<StatusLine>,
    mut stop: watch::Receiver<bool>,
) {
    let mut reporter = ProgressTracker::default();
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            () = tokio::time::sleep(REFRESH_INTERVAL) => {}
        }
        let behind = syncing.is_syncing().then(|| syncing.target());
        let report = reporter.update(Instant::now(), feed.head().height, behind);
        match (report, &line) {
            (ProgressReport::Progress(progress), Some(line)) => line.show(&progress.text()),
            (ProgressReport::Progress(progress), None) => reporter.log(Instant::now(), &progress),
            (ProgressReport::SyncSummary(over), line) => {
                clear(line.as_ref());
                if let Some(SyncSummary { blocks, span }) = over {
                    let height = feed.head().height.get();
                    let seconds = span.as_secs();
                    tracing::info!(height, blocks, seconds, "caught up with the network");
                }
            }
            (ProgressReport::Nothing, _) => {}
        }
    }
    clear(line.as_ref());
}

fn clear(line: Option<&StatusLine>) {
    if let Some(line) = line {
        line.show("");
    }
}

/// Progress report at one moment.
enum ProgressReport {
    Nothing,
    Progress(Progress),
    /// The sync has ended; contains a summary if the node has caught up.
    SyncSummary(Option<SyncSummary>),
}

/// Summary of a completed sync.
struct SyncSummary {
    blocks: u64,
    span: Duration,
}

/// Current sync progress.
#[derive(Debug, PartialEq)]
struct Progress {
    height: Height,
    target: Height,
    /// Blocks per second; `None` until the rate is known.
    blocks_per_second: Option<f64>,
}

/// State of a sync that is in progress.
#[derive(Default)]
struct ProgressTracker {
    start: Option<(Instant, Height)>,
    target: Height,
    samples: VecDeque<(Instant, Height)>,
    logged: Option<Instant>,
}

impl ProgressTracker {
    /// Returns the progress of a node at this height that is behind this target.
    fn update(&mut self, now: Instant, height: Height, behind: Option<Height>) -> ProgressReport {
        let Some(target) = behind else {
            return self.finish(now, height);
        };
        let left = target.get().saturating_sub(height.get());
        if self.start.is_none() && left < MISSING_BLOCKS_MIN {
            return ProgressReport::Nothing;
        }
        self.start.get_or_insert((now, height));
        self.target = target;
        self.samples.push_back((now, height));
        while let Some((at, _)) = self.samples.front()
            && now.duration_since(*at) > RATE_WINDOW
        {
            self.samples.pop_front();
        }
        ProgressReport::Progress(Progress {
            height,
            target,
            blocks_per_second: self.blocks_per_second(),
        })
    }

    fn finish(&mut self, now: Instant, height: Height) -> ProgressReport {
        let Some((at, first)) = self.start else {
            return ProgressReport::Nothing;
        };
        let has_arrived = height.get() + MISSING_BLOCKS_MIN > self.target.get();
        *self = Self::default();
        ProgressReport::SyncSummary(has_arrived.then(|| SyncSummary {
            blocks: height.get().saturating_sub(first.get()),
            span: now.duration_since(at),
        }))
    }

    fn blocks_per_second(&self) -> Option<f64> {
        let ((from, first), (to, last)) = self.samples.front().zip(self.samples.back())?;
        let seconds = to.duration_since(*from).as_secs_f64();
        let blocks = last.get().saturating_sub(first.get());
        (seconds >= 1.0).then(|| as_float(blocks) / seconds)
    }

    fn log(&mut self, now: Instant, progress: &Progress) {
        let last = self.logged.or(self.start.map(|(at, _)| at));
        if last.is_some_and(|last| now.duration_since(last) < LOG_INTERVAL) {
            return;
        }
        self.logged = Some(now);
        let left = progress.eta().map(|left| duration_text(left.as_secs()));
        tracing::info!(
            height = progress.height.get(),
            target = progress.target.get(),
            blocks_per_second = progress.blocks_per_second.unwrap_or_default().round(),
            left = left.as_deref().unwrap_or("unknown"),
            "syncing blocks"
        );
    }
}

impl Progress {
    /// Estimates the remaining time from the current rate.
    fn eta(&self) -> Option<Duration> {
        let blocks = self.blocks_per_second.filter(|blocks| *blocks > 0.0)?;
        let left = self.target.get().saturating_sub(self.height.get());
        Duration::try_from_secs_f64(as_float(left) / blocks).ok()
    }

    /// Formats a line of less than 80 columns.
    fn text(&self) -> String {
        let (height, target) = (self.height.get(), self.target.get().max(1));
        let done = |parts: u64| height.min(target).saturating_mul(parts) / target;
        let full = done(BAR_COUNT);
        let bar = (0..BAR_COUNT).map(|column| if column < full { '#' } else { '-' });
        let mut text = format!(
            "syncing {}/{} {:>3} % [{}] ",
            group_digits(height),
            group_digits(target),
            done(100),
            bar.collect::<String>(),
        );
        let written = match (self.blocks_per_second, self.eta()) {
            (Some(blocks), Some(left)) => {
                let left = duration_text(left.as_secs());
                write!(text, "{} blocks/s, ETA {left}", rate_text(blocks))
            }
            (Some(_), None) => write!(text, "waiting for blocks"),
            (None, _) => Ok(()),
        };
        written.expect("writing to a string cannot fail");
        text
    }
}

/// Formats a rate with its significant digits.
fn rate_text(blocks: f64) -> String {
    if blocks < 10.0 {
        format!("{blocks:.1}")
    } else {
        format!("{blocks:.0}")
    }
}

/// Converts with a loss of precision that does not matter for display.
#[allow(
    clippy::cast_precision_loss,
    reason = "beyond 2^53 blocks nobody misses the last one"
)]
const fn as_float(count: u64) -> f64 {
    count as f64
}

/// Formats a number with separators between groups of three digits.
fn group_digits(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a duration in its two largest units.
fn duration_text(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, _) => format!("{minutes} m {} s", seconds % 60),
        (0, _, _) => format!("{hours} h {} m", minutes % 60),
        _ => format!("{days} d {} h", hours % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(height: u64, target: u64, blocks: Option<f64>) -> Progress {
        Progress {
            height: Height::new(height),
            target: Height::new(target),
            blocks_per_second: blocks,
        }
    }

    #[test]
    fn status_line_shows_progress_rate_and_eta_in_less_than_80_columns() {
        let half = progress(5_120, 10_000, Some(345.4));
        assert_eq!(
            half.text(),
            "syncing 5,120/10,000  51 % [####----] 345 blocks/s, ETA 14 s"
        );
        let long = progress(123_456_789, 9_123_456_789, Some(1_234.0));
        assert!(long.text().len() < 80, "{}", long.text());
        let stands = progress(7, 9_000, Some(0.0));
        assert!(stands.text().ends_with("] waiting for blocks"));
        assert!(progress(7, 0, None).text().contains("100 %"));
    }

    #[test]
    fn durations_have_two_units() {
        let spans = [
            (59, "59 s"),
            (61, "1 m 1 s"),
            (7_320, "2 h 2 m"),
            (90_000, "1 d 1 h"),
        ];
        for (seconds, text) in spans {
            assert_eq!(duration_text(seconds), text);
        }
    }

    #[test]
    fn rate_is_measured_over_the_recent_window() {
        let begin = Instant::now();
        let mut reporter = ProgressTracker::default();
        let mut last = None;
        for second in 0..60 {
            // Ten blocks a second, then a hundred.
            let height = if second < 30 {
                second * 10
            } else {
                300 + (second - 30) * 100
            };
            let at = begin + Duration::from_secs(second);
            let report = reporter.update(at, Height::new(height), Some(Height::new(5_000)));
            let ProgressReport::Progress(progress) = report else {
                panic!("it is behind");
            };
            last = progress.blocks_per_second;
        }
        assert_eq!(last, Some(100.0));
    }

    #[test]
    fn node_that_is_a_few_blocks_behind_shows_no_progress() {
        let mut reporter = ProgressTracker::default();
        let now = Instant::now();
        let report = reporter.update(now, Height::new(5), Some(Height::new(10)));
        assert!(matches!(report, ProgressReport::Nothing));
        assert!(matches!(
            reporter.update(now, Height::new(10), None),
            ProgressReport::Nothing
        ));
    }

    /// A sync also ends when the peers that reported a higher chain lose their
    /// credibility or disconnect.
    #[test]
    fn sync_is_reported_as_complete_only_at_the_target() {
        let now = Instant::now();
        for (height, has_arrived) in [(995, true), (500, false)] {
            let mut reporter = ProgressTracker::default();
            reporter.update(now, Height::new(0), Some(Height::new(1_000)));
            let later = now + Duration::from_secs(3);
            let ProgressReport::SyncSummary(over) =
                reporter.update(later, Height::new(height), None)
            else {
                panic!("it is over");
            };
            assert_eq!(over.is_some(), has_arrived);
            assert!(over.is_none_or(|over| over.blocks == 995 && over.span.as_secs() == 3));
        }
    }
}
