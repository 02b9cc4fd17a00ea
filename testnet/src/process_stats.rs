//! CPU time and memory of processes, read from `/proc`.

use std::fs;
use std::time::Duration;

use pyralog_primitives::ByteCount;

/// Unit of CPU times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// Returns the CPU time of a process, on all cores.
pub fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let ticks = u32::try_from(ticks(&stat)?).ok()?;
    TICK.checked_mul(ticks)
}

/// Returns the user time plus the system time: fields 14 and 15. The process name before
/// them may contain anything, parentheses too.
fn ticks(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

/// Returns the peak memory of a process.
pub fn peak_memory(pid: u32) -> Option<ByteCount> {
    memory(pid, "VmHWM:")
}

/// Returns the current memory of a process.
pub fn resident_memory(pid: u32) -> Option<ByteCount> {
    memory(pid, "VmRSS:")
}

/// Returns the number of open files and sockets of a process.
pub fn open_file_count(pid: u32) -> Option<u64> {
    Some(fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64)
}

fn memory(pid: u32, field: &str) -> Option<ByteCount> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(field))?;
    let kib: u64 = line.split_whitespace().nth(1)?.parse().ok()?;
    Some(ByteCount::new(kib * 1024))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_name_does_not_shift_the_fields() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194560 1 2 3 4 50 60 8 9 20 0 1 0";
        assert_eq!(ticks(stat), Some(110));
        assert_eq!(ticks("7 (a) S 1"), None);
    }
}
