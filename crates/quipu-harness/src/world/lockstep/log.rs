//! The log of a node in virtual time.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use quipu_node::Time;

use crate::world::process::tail::Tail;

/// Maximum size of the log for each start of a node.
const MAX_BYTES: usize = 256 << 20;

/// A node's stderr: a file, and the last lines for error messages.
#[derive(Debug)]
pub(super) struct Log {
    file: BufWriter<File>,
    bytes: usize,
    /// The name that prefixes the lines on our stderr; `None` disables the echo.
    echo: Option<String>,
    tail: Arc<Tail>,
}

impl Log {
    pub(super) fn new(file: File, echo: Option<String>) -> Self {
        Self {
            file: BufWriter::new(file),
            bytes: 0,
            echo,
            tail: Arc::default(),
        }
    }

    /// Appends a line, given without its line feed. As in real time, a failure to write does not stop the node.
    pub(super) fn write(&mut self, line: &[u8], now: Time) {
        let text = String::from_utf8_lossy(line);
        self.tail.push(&text, now);
        if let Some(name) = &self.echo {
            let _ = writeln!(io::stderr(), "{name}: {text}");
        }

        if self.bytes > MAX_BYTES {
            return;
        }
        self.bytes += line.len() + 1;
        let _ = if self.bytes > MAX_BYTES {
            writeln!(
                self.file,
                "quipu: the log exceeds {} MiB; the rest is dropped",
                MAX_BYTES >> 20
            )
        } else {
            writeln!(self.file, "{text}")
        };
    }

    /// Flushes the file, and marks the last lines as complete.
    pub(super) fn close(&mut self) {
        let _ = self.file.flush();
        self.tail.close();
    }

    pub(super) fn tail(&self) -> Arc<Tail> {
        Arc::clone(&self.tail)
    }
}
