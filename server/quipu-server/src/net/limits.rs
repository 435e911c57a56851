//! Limits of the operating system: open files, and TCP keepalive.

use std::io;
use std::time::Duration;

use rustix::net::sockopt::{
    set_socket_keepalive, set_tcp_keepcnt, set_tcp_keepidle, set_tcp_keepintvl,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpStream;

/// Files that the server needs beside client connections: the WAL, snapshots, links to other sites, and those below.
const RESERVED_FILES: u64 = 200;

/// The maximum number of connections to the port for metrics and probes.
pub(crate) const MAX_PROBES: usize = 32;

/// The number of descriptors that this port holds for a time without any free one.
pub(crate) const SPARE_FILES: usize = 4;

/// The maximum number of connections beyond `maxclients` that wait for their refusal.
pub(crate) const MAX_REFUSALS: usize = 48;

/// `OPEN_MAX` of macOS, which can refuse a higher limit of open files although the hard limit is unlimited.
const MACOS_MAX_OPEN_FILES: u64 = 10_240;

/// The number of unanswered keepalive probes after which a connection ends. As in Redis.
const PROBES: u16 = 3;

/// Raises the limit of open files as far as this many clients need it. Returns the number of clients for
/// which it suffices. Without free files the server could neither write its WAL nor link to other sites.
pub(crate) fn reserve_files(clients: usize) -> usize {
    let wanted = u64::try_from(clients)
        .unwrap_or(u64::MAX)
        .saturating_add(RESERVED_FILES);
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let mut limit = current.unwrap_or(u64::MAX);

    if limit < wanted {
        let try_set = |files| {
            let current = Some(files);
            setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
        };

        let higher = maximum.map_or(wanted, |maximum| maximum.min(wanted));
        if try_set(higher) {
            limit = higher;
        } else if cfg!(target_os = "macos")
            && (limit..higher).contains(&MACOS_MAX_OPEN_FILES)
            && try_set(MACOS_MAX_OPEN_FILES)
        {
            limit = MACOS_MAX_OPEN_FILES;
        }
    }

    let available = usize::try_from(limit.saturating_sub(RESERVED_FILES)).unwrap_or(usize::MAX);
    clients.min(available.max(1))
}

/// Enables TCP keepalive, which ends dead connections. It begins after `seconds`, unless that is 0.
pub(crate) fn set_keepalive(socket: &TcpStream, seconds: u16) -> io::Result<()> {
    if seconds == 0 {
        return Ok(());
    }

    // Linux accepts no longer time.
    let seconds = seconds.min(i16::MAX.unsigned_abs());
    let interval = (seconds / PROBES).max(1);

    set_socket_keepalive(socket, true)?;
    set_tcp_keepidle(socket, Duration::from_secs(seconds.into()))?;
    set_tcp_keepintvl(socket, Duration::from_secs(interval.into()))?;
    Ok(set_tcp_keepcnt(socket, PROBES.into())?)
}

#[cfg(test)]
mod tests {
    use rustix::net::sockopt::{socket_keepalive, tcp_keepidle};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn clients_leave_files_for_the_wal() {
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(RESERVED_FILES + 50),
                maximum,
            },
        )
        .unwrap();

        assert_eq!(reserve_files(50), 50);
        assert_eq!(reserve_files(60), 60);
        assert_eq!(
            getrlimit(Resource::Nofile).current,
            Some(RESERVED_FILES + 60)
        );

        if cfg!(target_os = "linux")
            && let Some(maximum) = maximum
        {
            assert_eq!(
                reserve_files(usize::MAX),
                usize::try_from(maximum - RESERVED_FILES).unwrap()
            );
        }
    }

    #[tokio::test]
    async fn keepalive_is_enabled() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        set_keepalive(&socket, 300).unwrap();
        assert!(socket_keepalive(&socket).unwrap());
        assert_eq!(tcp_keepidle(&socket).unwrap(), Duration::from_mins(5));
    }
}
