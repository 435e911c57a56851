//! Reserves TCP ports for servers that must know theirs before they start.
//!
//! Binding port 0 and closing the socket is a race: the system may give that port to any other socket before the server
//! binds it, or while the server restarts. These ports lie below the system's range instead.
//!
//! The lock on a TCP port is a UDP socket with the same number. The system grants it to one owner on the whole machine,
//! and releases it if that process is killed. `quipu-engines` and `examples/views` take the same locks.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

use crate::wait_for;

/// Above the ports that `quipu test --start` chooses, and below the ephemeral ones of Linux and macOS.
const RANGE: Range<u16> = 30_000..32_768;

/// Consecutive free ports, which are reserved until this value is dropped.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    _locks: Vec<UdpSocket>,
}

impl Ports {
    /// Reserves `count` consecutive ports.
    pub fn reserve(count: u16) -> Self {
        wait_for("free ports", || {
            Self::reserve_at(fastrand::u16(RANGE.start..=RANGE.end - count), count)
        })
    }

    /// Returns the lowest port.
    pub const fn first(&self) -> u16 {
        self.first
    }

    /// Returns `None` if one of the ports is reserved or in use.
    fn reserve_at(first: u16, count: u16) -> Option<Self> {
        let lock = |port| {
            let lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
            // Only the owner of the lock may probe, or a probe could take the port from the owner's server.
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
            Some(lock)
        };

        let locks = (first..first + count).map(lock).collect::<Option<_>>()?;
        Some(Self {
            first,
            _locks: locks,
        })
    }
}

/// Reserves a port until this process ends.
pub fn free_port() -> u16 {
    free_ports(1)
}

/// Reserves `count` consecutive ports until this process ends, and returns the lowest one.
pub fn free_ports(count: u16) -> u16 {
    std::mem::ManuallyDrop::new(Ports::reserve(count)).first()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::process::Command;
    use std::thread;

    use super::*;
    use crate::{Process, try_connect};

    #[test]
    fn concurrent_reservations_never_overlap() {
        let reserve_many = || (0..12).map(|_| Ports::reserve(3)).collect::<Vec<_>>();
        let threads = [(); 4].map(|()| thread::spawn(reserve_many));
        let reserved = threads.map(|thread| thread.join().unwrap());

        let all = reserved.iter().flatten();
        let ports: BTreeSet<_> = all.flat_map(|ports| ports.first..ports.first + 3).collect();
        assert_eq!(ports.len(), 4 * 12 * 3);
    }

    #[test]
    fn the_owner_can_listen_on_a_reserved_port() {
        let ports = Ports::reserve(1);
        let _server = wait_for("the port", || {
            // A process that another test is starting may still have a copy of the probe.
            TcpListener::bind((Ipv4Addr::LOCALHOST, ports.first())).ok()
        });
        try_connect(ports.first()).unwrap();
    }

    #[test]
    fn a_port_in_use_is_skipped() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(Ports::reserve_at(listener.local_addr().unwrap().port(), 1).is_none());
    }

    #[test]
    fn another_process_owns_its_port_until_it_is_killed() {
        const IS_OWNER: &str = "TESTKIT_IS_OWNER";
        if std::env::var_os(IS_OWNER).is_some() {
            println!("<{}>", free_port());
            return wait_for("the kill", || None);
        }

        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--nocapture", "another_process_owns_its_port"]);
        let owner = Process::spawn("owner", command.env(IS_OWNER, "yes"));
        let log = owner.until_logged(">");
        let port = log.split(['<', '>']).nth(1).unwrap().parse().unwrap();
        assert!(Ports::reserve_at(port, 1).is_none());

        owner.kill();
        wait_for("the release", || Ports::reserve_at(port, 1));
    }
}
