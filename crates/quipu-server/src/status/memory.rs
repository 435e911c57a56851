//! The memory of the server, by its use.

use rustix::process::{Resource, getrlimit};

use crate::server::Server;

/// The memory of the process, in bytes.
pub(crate) struct MemoryUsage {
    /// Everything that is allocated, and the part of it that counts against `maxmemory`.
    pub(crate) allocated: u64,
    pub(crate) used: u64,
    pub(crate) peak: u64,
    /// Memory that was allocated before the content was read.
    pub(crate) startup: u64,
    /// The buffers of clients, and messages that are not sent yet.
    pub(crate) clients: u64,
    /// Messages to other sites.
    pub(crate) links: u64,
    /// Changes on their way to the log and to other sites.
    pub(crate) log: u64,
    /// Memory that the system has given to the process.
    pub(crate) resident: u64,
}

impl MemoryUsage {
    pub(crate) fn of(server: &Server) -> Self {
        let (allocated, used) = (allocated(server), used_memory(server));
        let clients =
            server.clients.values().map(|client| (client.buffers.total() + client.waiting.get()) as u64);
        Self {
            allocated,
            used,
            peak: server.stats.peak.max(used),
            startup: server.startup.min(used),
            clients: clients.sum(),
            links: server.link_memory() as u64,
            log: log(server),
            resident: resident()[0],
        }
    }

    /// Returns the memory that no content needs.
    pub(crate) const fn overhead(&self) -> u64 {
        self.startup + self.clients
    }

    /// Returns the memory of the content.
    pub(crate) const fn content(&self) -> u64 {
        self.used.saturating_sub(self.overhead())
    }

    /// Returns the resident memory as a multiple of the allocated memory.
    pub(crate) fn fragmentation(&self) -> f64 {
        self.resident as f64 / self.allocated.max(1) as f64
    }
}

/// Returns the memory in bytes that counts against `maxmemory`: the allocated memory without what the next keys will use, and
/// without changes on their way to the log and to other sites. Removing keys would not free these.
pub(crate) fn used_memory(server: &Server) -> u64 {
    let spare = server.site.store.spare_memory() + server.link_memory();
    allocated(server).saturating_sub(spare as u64 + log(server))
}

fn log(server: &Server) -> u64 {
    (server.site.store.unsent_memory() + server.wal.memory()) as u64
}

/// Returns the allocated memory in bytes. Without a [counting allocator](crate::Config::allocated), that is the memory of the
/// process without its files, or 0 if the system does not report it.
fn allocated(server: &Server) -> u64 {
    server.config.allocated.map_or_else(
        || {
            let [all, files] = resident();
            all.saturating_sub(files)
        },
        |allocated| allocated(),
    )
}

/// Returns the memory that the process takes, and the part of it that belongs to files, such as the program itself.
fn resident() -> [u64; 2] {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let mut pages = pages.split(' ').skip(1).map(|pages| pages.parse().unwrap_or(0));
    let size = rustix::param::page_size() as u64;
    [pages.next().unwrap_or(0) * size, pages.next().unwrap_or(0) * size]
}

/// Returns the memory of the machine in bytes, or 0 if the system does not report it.
pub(crate) fn of_machine() -> u64 {
    let lines = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let kilobytes = lines
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kilobytes.unwrap_or(0) * 1024
}

/// Returns the memory that this process may use, in bytes: the least of the machine's, its cgroup's and its address space. Returns
/// 0 if the system reports none of them.
pub(crate) fn available_memory() -> u64 {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let groups = read("/proc/self/cgroup");
    let own = groups.lines().find_map(|line| line.strip_prefix("0::")).unwrap_or_default();
    let files = [&format!("{own}/memory.max"), "memory.max", "memory/memory.limit_in_bytes"];
    let of_cgroup = files.map(|file| read(&format!("/sys/fs/cgroup/{file}")).trim().parse().ok());
    let others = [Some(of_machine()), getrlimit(Resource::As).current];
    of_cgroup.into_iter().chain(others).flatten().filter(|bytes| *bytes > 0).min().unwrap_or(0)
}
