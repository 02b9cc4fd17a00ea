//! Throughput of the link over which blocks arrive.

use pyralog_consensus::Tick;

const SECOND_MICROS: u64 = 1_000_000;

/// Time after the last bytes in which the link counts as busy. Too low: a retransmission looks like silence. Too high: a
/// silent peer gets more time.
const BUSY_MICROS: u64 = 2 * SECOND_MICROS;

/// Minimum number of bytes that count as progress of a response. Too low: status messages count. Too high: very slow links
/// time out.
const PROGRESS_BYTES_MIN: u64 = 4 * 1024;

/// Estimate of the rate at which all peers together can send.
#[derive(Debug, Default)]
pub(super) struct Link {
    /// Best recent rate, in bytes per second.
    rate: u64,

    window_start: Tick,
    window_bytes: u64,
    busy_until: Tick,
}

impl Link {
    /// Counts received bytes.
    pub(super) fn on_received(&mut self, bytes: u64, now: Tick) {
        self.window_bytes += bytes;
        let elapsed = now.get().saturating_sub(self.window_start.get());
        if elapsed >= SECOND_MICROS {
            self.rate =
                (self.window_bytes.saturating_mul(SECOND_MICROS) / elapsed).max(self.rate / 8 * 7);

            (self.window_start, self.window_bytes) = (now, 0);
        }
    }

    /// Records that a response has made progress.
    pub(super) const fn on_progress(&mut self, now: Tick) {
        self.busy_until = Tick::new(now.get() + BUSY_MICROS);
    }

    pub(super) const fn rate(&self) -> u64 {
        self.rate
    }

    pub(super) fn is_busy(&self, now: Tick) -> bool {
        now < self.busy_until
    }

    /// Returns the number of bytes that count as progress of one of these many peers: half a second of its share.
    pub(super) fn progress_bytes(&self, peer_count: usize) -> u64 {
        (self.rate / 2 / peer_count.max(1) as u64).max(PROGRESS_BYTES_MIN)
    }
}
