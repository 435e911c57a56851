//! The memory and the CPU time of the process.

use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};

/// Returns the allocated memory in bytes. Without a counting allocator, it returns the resident memory that is not
/// backed by files.
pub(crate) fn allocated(allocator: Option<fn() -> u64>) -> u64 {
    if let Some(allocated) = allocator {
        return allocated();
    }
    let [all, files] = resident();
    all.saturating_sub(files)
}

/// Returns the resident memory in bytes, and the part of it that is backed by files, such as the program.
#[cfg(not(target_os = "macos"))]
pub(crate) fn resident() -> [u64; 2] {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let mut pages = pages
        .split(' ')
        .skip(1)
        .map(|pages| pages.parse().unwrap_or(0));
    let size = rustix::param::page_size() as u64;
    [
        pages.next().unwrap_or(0) * size,
        pages.next().unwrap_or(0) * size,
    ]
}

/// Returns the resident memory in bytes, and 0, because macOS does not report the part that is backed by files.
#[cfg(target_os = "macos")]
pub(crate) fn resident() -> [u64; 2] {
    [
        memory_stats::memory_stats().map_or(0, |memory| memory.physical_mem as u64),
        0,
    ]
}

/// Returns the memory of the machine in bytes, or 0 if the system does not report it.
#[cfg(target_os = "macos")]
pub(crate) fn system_memory() -> u64 {
    static BYTES: std::sync::OnceLock<Option<u64>> = std::sync::OnceLock::new();
    let ask = || {
        let output = std::process::Command::new("/usr/sbin/sysctl")
            .args(["-n", "hw.memsize"])
            .output()
            .ok()?;
        String::from_utf8_lossy(&output.stdout).trim().parse().ok()
    };
    BYTES.get_or_init(ask).unwrap_or(0)
}

/// Returns the memory of the machine in bytes, or 0 if the system does not report it.
#[cfg(not(target_os = "macos"))]
pub(crate) fn system_memory() -> u64 {
    let lines = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = lines
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB"));
    total
        .and_then(|kilobytes| kilobytes.parse().ok())
        .unwrap_or(0)
        * 1024
}

/// Returns the memory that this process may use, in bytes: the minimum of the machine's, its cgroups' and its
/// address space. Returns 0 if the system reports none of them.
pub(crate) fn available_memory() -> u64 {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let files = cgroup_limit_files(&read(Path::new("/proc/self/cgroup")));
    let of_cgroups = files.iter().map(|file| read(file).trim().parse().ok());

    let others = [Some(system_memory()), getrlimit(Resource::As).current];
    of_cgroups
        .chain(others)
        .flatten()
        .filter(|bytes| *bytes > 0)
        .min()
        .unwrap_or(0)
}

/// Returns the files with the memory limits of a process's cgroup and of its parents, such as a systemd slice.
/// `memberships` is the text of `/proc/self/cgroup`, in which the line without a controller is that of cgroup v2.
fn cgroup_limit_files(memberships: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in memberships.lines() {
        let (root, group, name) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", group, "memory.max"),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes"),
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(groups.map(|group| Path::new(root).join(group).join(name)));
    }
    files
}

/// Returns the user and system CPU time of the process in seconds, then that of this thread. macOS has none for a thread.
pub(crate) fn cpu_times() -> [Option<[f64; 2]>; 2] {
    #[cfg(target_os = "macos")]
    let of_thread = None;
    #[cfg(not(target_os = "macos"))]
    let of_thread = cpu_time(UsageWho::RUSAGE_THREAD);

    [cpu_time(UsageWho::RUSAGE_SELF), of_thread]
}

fn cpu_time(of: UsageWho) -> Option<[f64; 2]> {
    let usage = getrusage(of).ok()?;
    Some([usage.user_time(), usage.system_time()].map(|time| time.num_microseconds() as f64 / 1e6))
}

/// Returns the total CPU time of this thread in seconds.
pub(crate) fn thread_cpu_time() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap_or_default().as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_parent_cgroups_count() {
        let expected = [
            "/sys/fs/cgroup/memory/pod/memory.limit_in_bytes",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            "/sys/fs/cgroup/db.slice/quipu.service/memory.max",
            "/sys/fs/cgroup/db.slice/memory.max",
            "/sys/fs/cgroup/memory.max",
        ];
        let files = cgroup_limit_files("5:cpu:/other\n4:memory:/pod\n0::/db.slice/quipu.service\n");
        assert_eq!(files, expected.map(PathBuf::from));
    }
}
