//! The temporary folder of the demo.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// A folder that is removed when it is dropped, or when this process has ended for any other reason.
pub(super) struct Folder {
    pub(super) path: PathBuf,
    guard: Option<Child>,
}

impl Folder {
    pub(super) fn new() -> io::Result<Self> {
        let path = std::env::temp_dir().join(format!("quipu-demo-{}", std::process::id()));
        // Other users of this machine cannot read it, and have not prepared it.
        DirBuilder::new().mode(0o700).create(&path)?;
        let mut guard = Command::new("/bin/sh");
        // The end of this process closes the pipe. The sites are killed at the same time, and may write for a moment.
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

impl Drop for Folder {
    fn drop(&mut self) {
        if fs::remove_dir_all(&self.path).is_ok()
            && let Some(guard) = &mut self.guard
        {
            // Without a folder, it has nothing to do.
            let _ = guard.kill();
            let _ = guard.wait();
        }
    }
}
