//! The temporary directory of the demo.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// A directory that is removed when it is dropped, or when this process has ended for any other reason.
pub(super) struct TempDir {
    pub(super) path: PathBuf,
    /// A shell that removes the directory after this process has ended.
    guard: Option<Child>,
}

impl TempDir {
    pub(super) fn new() -> io::Result<Self> {
        let path = std::env::temp_dir().join(format!("quipu-demo-{}", std::process::id()));
        // Other users cannot read it, and `create` fails if one of them has created it in advance.
        DirBuilder::new().mode(0o700).create(&path)?;

        let mut guard = Command::new("/bin/sh");
        // The guard's stdin closes when this process exits. It then sleeps, because the sites may write until they die.
        guard
            .args(["-c", r#"read -r _; sleep 1; rm -rf -- "$0""#])
            .arg(&path)
            .process_group(0);
        guard
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        Ok(Self {
            path,
            guard: guard.spawn().ok(),
        })
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        if fs::remove_dir_all(&self.path).is_ok()
            && let Some(guard) = &mut self.guard
        {
            // The guard has nothing left to remove.
            let _ = guard.kill();
            let _ = guard.wait();
        }
    }
}
