//! Looks at the processes that a command has started.
//!
//! Linux shows everything about them in `/proc`. On other systems, `ps` gives only their names.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::world::lockstep::runtime::Invocation;

/// A running process, by its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Member(u32);

/// A process with its descendants.
#[derive(Debug)]
pub(super) struct Family {
    leader: Member,
    /// Each descendant with its parent.
    descendants: Vec<(Member, Member)>,
}

impl Family {
    pub(super) fn of(leader: u32) -> Self {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let mut others: Vec<_> = entries
            .filter_map(|entry| Some(Member(entry.file_name().to_str()?.parse().ok()?)))
            .filter_map(|process| Some((process, process.parent()?)))
            .collect();

        let mut family = Self {
            leader: Member(leader),
            descendants: Vec::new(),
        };
        while let Some(index) = others
            .iter()
            .position(|(_, parent)| family.members().any(|member| member == *parent))
        {
            family.descendants.push(others.swap_remove(index));
        }
        family
    }

    fn members(&self) -> impl Iterator<Item = Member> {
        let descendants = self.descendants.iter().map(|(process, _)| *process);
        std::iter::once(self.leader).chain(descendants)
    }

    /// Returns the process that uses both of the pipes with these inodes, if it alone uses them.
    ///
    /// A wrapper keeps the pipes open while it waits for its child, so a process does not count if a child of it has one.
    pub(super) fn sole_user_of(&self, pipes: [u64; 2]) -> Option<Member> {
        let holders: Vec<_> = self
            .members()
            .filter(|member| pipes.iter().any(|pipe| member.has_pipe(*pipe)))
            .collect();
        let has_passed_on = |holder: Member| {
            let mut descendants = self.descendants.iter();
            descendants.any(|(child, parent)| *parent == holder && holders.contains(child))
        };

        let mut users = holders.iter().filter(|holder| !has_passed_on(**holder));
        match (users.next(), users.next()) {
            (Some(user), None) if pipes.iter().all(|pipe| user.has_pipe(*pipe)) => Some(*user),
            _ => None,
        }
    }

    /// Returns the executables of the processes, parents first.
    pub(super) fn executables(&self) -> Vec<PathBuf> {
        if cfg!(target_os = "linux") {
            return self.members().filter_map(|it| it.link("exe")).collect();
        }

        let mut ps = Command::new("ps");
        let output = ps.args(["-A", "-o", "pgid=", "-o", "comm="]).output();
        let listing = output.map(|output| output.stdout).unwrap_or_default();
        commands_in(&String::from_utf8_lossy(&listing), self.leader.0)
    }
}

/// Returns the commands of a process group. Each line of the listing has a group and a command.
fn commands_in(listing: &str, group: u32) -> Vec<PathBuf> {
    let pairs = listing.lines().filter_map(|it| it.trim().split_once(' '));
    let own = pairs.filter(|(id, _)| id.parse() == Ok(group));
    own.map(|(_, command)| command.trim().into()).collect()
}

impl Member {
    /// Returns what the process was started with.
    pub(super) fn invocation(self) -> Option<Invocation> {
        let mut arguments = self.strings("cmdline")?.into_iter();
        let variables = self.strings("environ")?;
        let environment = variables.iter().filter_map(|variable| {
            let bytes = variable.as_bytes();
            let (name, value) = bytes.split_at(bytes.iter().position(|byte| *byte == b'=')?);
            Some((
                OsStr::from_bytes(name).to_owned(),
                OsStr::from_bytes(&value[1..]).to_owned(),
            ))
        });

        Some(Invocation {
            executable: self.link("exe")?,
            name: arguments.next()?,
            arguments: arguments.collect(),
            environment: environment.collect(),
            directory: Some(self.link("cwd")?),
        })
    }

    /// Opens the executable, even if it has been deleted.
    pub(super) fn open_executable(self) -> Option<fs::File> {
        fs::File::open(self.path("exe")).ok()
    }

    /// The file to which its stderr goes.
    pub(super) fn stderr(self) -> Option<PathBuf> {
        self.link("fd/2")
    }

    fn parent(self) -> Option<Self> {
        // The name in parentheses may contain anything. The state and the parent follow it.
        let stat = fs::read(self.path("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let parent = stat.rsplit_once(')')?.1.split_whitespace().nth(1)?;
        parent.parse().ok().map(Self)
    }

    fn has_pipe(self, inode: u64) -> bool {
        let pipe = PathBuf::from(format!("pipe:[{inode}]"));
        let mut descriptors = fs::read_dir(self.path("fd"))
            .into_iter()
            .flatten()
            .flatten();
        descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == pipe))
    }

    /// Reads a file of strings that each end in a NUL.
    fn strings(self, name: &str) -> Option<Vec<OsString>> {
        let bytes = fs::read(self.path(name)).ok()?;
        let strings = bytes.split_inclusive(|byte| *byte == 0);
        let trimmed = strings.map(|string| string.strip_suffix(b"\0").unwrap_or(string));
        Some(trimmed.map(|it| OsStr::from_bytes(it).to_owned()).collect())
    }

    fn link(self, name: &str) -> Option<PathBuf> {
        fs::read_link(self.path(name)).ok()
    }

    fn path(self, name: &str) -> PathBuf {
        Path::new("/proc").join(self.0.to_string()).join(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commands_of_the_group_count() {
        let listing = "    1 /sbin/launchd\n  70 /bin/sh\n  70 /My Frameworks/Python\n 700 node\n";
        let expected = ["/bin/sh", "/My Frameworks/Python"].map(PathBuf::from);
        assert_eq!(commands_in(listing, 70), expected);
    }
}
