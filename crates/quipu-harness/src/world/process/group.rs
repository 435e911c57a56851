//! The process group of a node: the program and everything that it starts.
//!
//! Signals go to the whole group, so a wrapper script need not `exec` its program. The group is separate and does not
//! receive Ctrl-C. A guard process kills it when the harness ends, for whatever reason. Processes that leave the group,
//! such as daemons, are not reached.

use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};

/// A process group that is led by a child, until [`Group::end`].
#[derive(Debug)]
pub(crate) struct Group {
    leader: Pid,
    guard: Option<Child>,
}

impl Group {
    /// Returns the group that `leader` leads, and starts its guard process.
    pub(crate) fn of(leader: &Child) -> Self {
        let leader = Pid::from_child(leader);
        Self {
            leader,
            guard: start_guard(leader),
        }
    }

    /// Signals every process of the group. Must be called before the leader is reaped, because its id may then belong
    /// to another group.
    pub(crate) fn signal(&self, signal: Signal) {
        // This fails only if the whole group has ended by itself.
        let _ = kill_process_group(self.leader, signal);
    }

    /// Kills the group and its guard. Must be called before the leader is reaped.
    pub(crate) fn end(&mut self) {
        self.signal(Signal::KILL);
        if let Some(mut guard) = self.guard.take() {
            let _ = guard.kill();
            let _ = guard.wait();
        }
    }
}

/// Starts a shell that waits until our end of its stdin is closed, and then kills the group. Without a shell there is
/// no guard.
fn start_guard(leader: Pid) -> Option<Child> {
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", r#"read -r _; kill -s KILL -- "-$0""#])
        .arg(leader.as_raw_nonzero().to_string());
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    std::os::unix::process::CommandExt::process_group(&mut command, 0)
        .spawn()
        .ok()
}
