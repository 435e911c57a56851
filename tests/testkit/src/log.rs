//! Collects the output of a process.
//!
//! The output goes to a pipe, not a file, because tests limit the file size of a server to simulate a full disk.

use std::io::{self, PipeReader, PipeWriter, Read};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// The interval at which the pipe is emptied, so that it does not block the writer.
const DRAIN_INTERVAL: Duration = Duration::from_millis(50);

/// Everything that was written to a pipe.
#[derive(Debug)]
pub(crate) struct Log(Arc<Mutex<Buffer>>);

#[derive(Debug)]
struct Buffer {
    pipe: PipeReader,
    bytes: Vec<u8>,
}

impl Log {
    /// Returns an empty log, and the pipe that fills it.
    #[expect(clippy::disallowed_methods, reason = "servers run in real time")]
    pub(crate) fn new() -> io::Result<(Self, PipeWriter)> {
        let (pipe, writer) = io::pipe()?;
        rustix::io::ioctl_fionbio(&pipe, true)?;
        let bytes = Vec::new();
        let buffer = Arc::new(Mutex::new(Buffer { pipe, bytes }));

        let weak = Arc::downgrade(&buffer);
        thread::spawn(move || {
            while let Some(buffer) = weak.upgrade() {
                buffer.lock().unwrap().drain();
                thread::sleep(DRAIN_INTERVAL);
            }
        });
        Ok((Self(buffer), writer))
    }

    /// Returns the text. It includes every write that has completed before this call.
    pub(crate) fn text(&self) -> String {
        let mut buffer = self.0.lock().unwrap();
        buffer.drain();
        String::from_utf8_lossy(&buffer.bytes).into_owned()
    }
}

impl Buffer {
    fn drain(&mut self) {
        // This ends with `WouldBlock` once the pipe is empty, and keeps the bytes before that.
        let _ = self.pipe.read_to_end(&mut self.bytes);
    }
}
