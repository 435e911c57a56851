//! A connection to a server under test.

use std::fmt::Write;
use std::io;
use std::time::Duration;

use anyhow::{Context, Result};

/// The number of commands that a pipeline sends before it reads their replies.
const BATCH: usize = 1000;

const TIMEOUT: Duration = Duration::from_mins(2);

/// A reply, flattened to its strings and numbers. Nulls are dropped.
pub(super) type Reply = Vec<Vec<u8>>;

/// A client that sends commands in batches. An error reply becomes an `Err`.
pub(super) struct Client(quipu_testkit::Client);

impl Client {
    /// Connects to a port on this machine.
    pub(super) fn new(port: u16) -> Result<Self> {
        let client = quipu_testkit::Client::try_connect(port);
        let mut client = client.with_context(|| format!("cannot connect to port {port}"))?;
        client.set_timeout(TIMEOUT);
        Ok(Self(client))
    }

    /// Sends one command, and returns its reply.
    pub(super) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Reply> {
        let reply = self.0.try_send(&[args]).and_then(|()| self.read());
        reply.with_context(|| format!("{} failed", String::from_utf8_lossy(args[0].as_ref())))
    }

    /// Sends commands in batches, and passes each reply to `on_reply`.
    pub(super) fn pipeline(
        &mut self,
        commands: impl IntoIterator<Item = Vec<String>>,
        mut on_reply: impl FnMut(Reply),
    ) -> Result<()> {
        let mut commands = commands.into_iter().peekable();
        while commands.peek().is_some() {
            let batch: Vec<_> = commands.by_ref().take(BATCH).collect();
            self.0.try_send(&batch).context("cannot send commands")?;

            for _ in &batch {
                on_reply(self.read().context("a command failed")?);
            }
        }
        Ok(())
    }

    /// Sends commands in batches, and waits for all replies.
    pub(super) fn send(&mut self, commands: impl IntoIterator<Item = Vec<String>>) -> Result<()> {
        self.pipeline(commands, drop)
    }

    fn read(&mut self) -> io::Result<Reply> {
        self.0.try_reply()?.flatten()
    }
}

/// Splits a command at its spaces.
pub(super) fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// Encodes a command in RESP.
pub(super) fn encode(args: &[&str]) -> String {
    let mut command = format!("*{}\r\n", args.len());
    for arg in args {
        let _ = write!(command, "${}\r\n{arg}\r\n", arg.len());
    }
    command
}
