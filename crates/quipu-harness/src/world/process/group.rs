//! The process group of a node: the program and everything that it starts.
//!
//! Signals go to the whole group, so a wrapper script need not `exec` its program. The group is separate and does not
//! receive Ctrl-C. A guard process kills all groups when the harness ends, for whatever reason. Processes that leave
//! the group, such as daemons, are not reached.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::{LazyLock, Mutex, PoisonError};

use rustix::process::{Pid, Signal, kill_process_group};

/// A process group that is led by a child. It is killed when this value is dropped.
#[derive(Debug)]
pub(crate) struct Group {
    leader: Pid,
    has_ended: bool,
}

impl Group {
    /// Returns the group that `leader` leads, and puts it under guard.
    pub(crate) fn of(leader: &Child) -> Self {
        let leader = Pid::from_child(leader);
        Guard::update(|leaders| leaders.push(leader));
        Self {
            leader,
            has_ended: false,
        }
    }

    /// Signals every process of the group. Must be called before the leader is reaped, because its id may then belong
    /// to another group.
    pub(crate) fn signal(&self, signal: Signal) {
        // This fails only if the whole group has ended by itself.
        let _ = kill_process_group(self.leader, signal);
    }

    /// Kills the group. The first call must come before the leader is reaped.
    pub(crate) fn end(&mut self) {
        if !std::mem::replace(&mut self.has_ended, true) {
            self.signal(Signal::KILL);
            Guard::update(|leaders| leaders.retain(|leader| *leader != self.leader));
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.end();
    }
}

/// A shell that reads lists of groups until our end of its stdin is closed, and then kills those of the last list.
struct Guard {
    /// `None` on a system without a shell.
    shell: Option<Child>,
    leaders: Vec<Pid>,
}

impl Guard {
    fn start() -> Self {
        let script = r#"while read -r line; do last=$line; done; for id in $last; do kill -s KILL -- "-$id"; done"#;
        let shell = Command::new("/bin/sh")
            .args(["-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        Self {
            shell: shell.ok(),
            leaders: Vec::new(),
        }
    }

    /// Changes the list of this process's guard.
    fn update(change: impl FnOnce(&mut Vec<Pid>)) {
        static GUARD: LazyLock<Mutex<Guard>> = LazyLock::new(|| Mutex::new(Guard::start()));
        let Self { shell, leaders } = &mut *GUARD.lock().unwrap_or_else(PoisonError::into_inner);
        change(leaders);

        let ids: Vec<_> = leaders
            .iter()
            .map(|leader| leader.as_raw_nonzero().to_string())
            .collect();
        if let Some(stdin) = shell.as_mut().and_then(|shell| shell.stdin.as_mut()) {
            // This fails only if the guard was killed. The groups still end with their nodes.
            let _ = stdin.write_all((ids.join(" ") + "\n").as_bytes());
        }
    }
}
