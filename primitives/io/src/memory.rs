//! Memory that the process may use.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Resource, getrlimit};

/// Assumed memory of a system that reports none.
const UNKNOWN_BYTES: u64 = 4 << 30;

/// Returns the smallest of the machine's memory, the limits of the control group and its ancestors, and a part of
/// the resource limits of the process. Reads them once.
pub fn memory_limit() -> usize {
    static BYTES: LazyLock<u64> = LazyLock::new(|| {
        let read = |path: &Path| fs::read_to_string(path).ok();
        let limits = [
            cgroup_limit(&read),
            // This limit also counts stacks, and the freed memory that allocators keep mapped.
            getrlimit(Resource::Data).current.map(|bytes| bytes / 2),
            // This one also counts code, and address space that is only reserved.
            getrlimit(Resource::As).current.map(|bytes| bytes / 4),
        ];
        let machine = read("/proc/meminfo".as_ref()).and_then(|text| parse_total(&text));
        limits
            .into_iter()
            .flatten()
            .fold(machine.unwrap_or(UNKNOWN_BYTES), u64::min)
    });
    usize::try_from(*BYTES).unwrap_or(usize::MAX)
}

fn parse_total(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// Returns the lowest limit on the path of the control group, in version 1 or 2.
fn cgroup_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let mut limits = Vec::new();
    for line in read("/proc/self/cgroup".as_ref())?.lines() {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (root, files) = if controllers.is_empty() {
            ("/sys/fs/cgroup", &["memory.max", "memory.high"][..])
        } else if controllers.split(',').any(|name| name == "memory") {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
        } else {
            continue;
        };
        // A container may see its own group at the root, whatever the path is.
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            let dir = Path::new(root).join(ancestor);
            let texts = files.iter().filter_map(|file| read(&dir.join(file)));
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_is_read_from_meminfo() {
        let text = "MemTotal:       24613432 kB\nMemFree:        1 kB\n";
        assert_eq!(parse_total(text), Some(24_613_432 * 1024));
        assert_eq!(parse_total("MemFree: 1 kB\n"), None);
        assert_eq!(parse_total("MemTotal: many\n"), None);
    }

    #[test]
    fn lowest_limit_of_all_ancestors_counts() {
        let limit = |groups: &str| {
            cgroup_limit(&|path| {
                let text = match path.to_str()? {
                    "/proc/self/cgroup" => groups,
                    "/sys/fs/cgroup/a/b/c/memory.max" => "max\n",
                    "/sys/fs/cgroup/a/b/memory.max" => "300\n",
                    "/sys/fs/cgroup/a/memory.max" => "200\n",
                    "/sys/fs/cgroup/memory/memory.limit_in_bytes" => "100\n",
                    _ => return None,
                };
                Some(text.to_owned())
            })
        };
        assert_eq!(limit("0::/a/b/c\n"), Some(200));
        assert_eq!(limit("4:memory:/docker/1\n0::/\n"), Some(100));
        assert_eq!(limit("1:cpu:/a\n0::/other\n"), None);
    }
}
