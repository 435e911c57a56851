//! Reserves the ports of the servers for a whole run.
//!
//! A server does not listen before its start, or while it is killed. If another run took its port meanwhile, the sites of
//! both runs would reach each other. So each TCP port has a lock: a UDP socket with the same number, which the system grants
//! to one owner on the whole machine.

use std::io;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use quipu_node::Rng;

/// The number of random ports that are tried.
const MAX_TRIES: usize = 1000;

/// Ports that no other run takes until this value is dropped.
#[derive(Debug, Default)]
pub(super) struct Ports {
    locks: Vec<UdpSocket>,
}

impl Ports {
    /// Reserves `wanted` if it is free, and otherwise a random port. That is below the range of ephemeral ports, which the
    /// system gives to any socket.
    pub(super) fn reserve(&mut self, mut wanted: Option<u16>, rng: &mut Rng) -> io::Result<u16> {
        let mut tries = 0;
        loop {
            let any = 10_000 + u16::try_from(rng.below(20_000)).unwrap_or_default();
            let port = wanted.take().unwrap_or(any);
            match self.lock(port) {
                Ok(()) => return Ok(port),
                Err(error) if tries == MAX_TRIES => return Err(error),
                Err(_) => tries += 1,
            }
        }
    }

    fn lock(&mut self, port: u16) -> io::Result<()> {
        let lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
        // Only the owner of the lock may probe, or a probe could take the port from the owner's server.
        TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        self.locks.push(lock);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_runs_never_get_the_same_port_although_no_server_listens() {
        let [mut one, mut other] = [Ports::default(), Ports::default()];
        let taken = one.reserve(None, &mut Rng::new(1)).unwrap();
        assert_ne!(other.reserve(None, &mut Rng::new(1)).unwrap(), taken);
        assert_ne!(other.reserve(Some(taken), &mut Rng::new(2)).unwrap(), taken);
    }
}
