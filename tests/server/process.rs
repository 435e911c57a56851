//! Child processes whose output goes to a file.
//!
//! Unlike [`crate::Site`], a [`Process`] gets only the given arguments, and its start does not wait for a port. This
//! suits servers that may fail to start or have no TCP port.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

use crate::{Client, TempDir, program, tool_command, wait_for};

/// A child process. Dropping it kills the process.
pub(crate) struct Process {
    child: Child,
    /// The file that receives its stderr.
    output: PathBuf,
}

impl Process {
    /// Starts `quipu` in `dir`. Its stderr goes to the file `{name}.out` there.
    pub(crate) fn spawn(
        dir: &TempDir,
        name: &str,
        arguments: &[&str],
        env: &[(String, String)],
    ) -> Self {
        let output = dir.0.join(format!("{name}.out"));
        let mut command = Command::new(program());
        command
            .args(arguments)
            .envs(env.iter().cloned())
            .current_dir(&dir.0);
        Self {
            child: command
                .stderr(File::create(&output).unwrap())
                .spawn()
                .unwrap(),
            output,
        }
    }

    /// Starts `quipu serve` with options that are separated by spaces.
    pub(crate) fn serve(dir: &TempDir, options: &str) -> Self {
        let arguments: Vec<_> = ["serve"]
            .into_iter()
            .chain(options.split_whitespace())
            .collect();
        Self::spawn(dir, "serve", &arguments, &[])
    }

    /// Starts the external program `name` in `dir`, with arguments that are separated by spaces. Its stdout and stderr
    /// are appended to the file `{name}.out` there.
    pub(crate) fn spawn_tool(dir: &TempDir, name: &str, arguments: &str) -> Self {
        let output = dir.0.join(format!("{name}.out"));
        let file = File::options()
            .create(true)
            .append(true)
            .open(&output)
            .unwrap();

        let mut command = tool_command(name);
        command
            .args(arguments.split_whitespace())
            .current_dir(&dir.0)
            .stdout(file.try_clone().unwrap());
        Self {
            child: command.stderr(file).spawn().unwrap(),
            output,
        }
    }

    /// Runs `quipu` in `dir` until it exits. Returns its exit code, and its stdout followed by its stderr.
    /// The process trusts only the certificate authority in `ca.crt` there, instead of the system's.
    pub(crate) fn run(dir: &TempDir, line: &str) -> (Option<i32>, String) {
        let mut command = Command::new(program());
        // Replace the system's certificate authorities by the test's.
        command
            .args(line.split_whitespace())
            .current_dir(&dir.0)
            .env("SSL_CERT_FILE", "ca.crt")
            .env_remove("SSL_CERT_DIR");

        let output = command.output().unwrap();
        (
            output.status.code(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn output(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    /// Waits until the output contains `text`, and returns the whole output.
    pub(crate) fn until_reported(&self, text: &str) -> String {
        wait_for(text, || {
            Some(self.output()).filter(|output| output.contains(text))
        })
    }

    /// Waits until the server listens on `port`, and connects. Panics if the process exits first.
    pub(crate) fn client(&mut self, port: u16) -> Client {
        wait_for("the port", || {
            assert_eq!(self.child.try_wait().unwrap(), None, "{}", self.output());
            Client::try_connect(port).ok()
        })
    }

    /// Waits until the process exits by itself, and returns its exit code.
    pub(crate) fn until_exited(&mut self) -> Option<i32> {
        wait_for("the exit", || self.child.try_wait().unwrap()).code()
    }

    /// Sends SIGTERM, and checks that the process exits successfully.
    pub(crate) fn stop(&mut self) {
        assert!(
            Command::new("kill")
                .arg(self.id().to_string())
                .status()
                .unwrap()
                .success()
        );
        assert!(self.child.wait().unwrap().success(), "{}", self.output());
    }
}

impl Drop for Process {
    #[expect(clippy::print_stderr, reason = "the messages explain a failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(&self.output).unwrap_or_default());
        }
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
