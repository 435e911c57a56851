//! Reads lines on a background thread, in blocks, so that many lines need only one channel message.

use std::io::{ErrorKind, Read};
use std::mem;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use quipu_node::Time;

use super::Clock;

/// The size of one read.
const BLOCK_BYTES: usize = 1 << 16;

/// The number of blocks that may be queued. Beyond that, the reader blocks and the pipe fills (backpressure). The limit
/// bounds memory, and is high enough to record the arrival time of everything that a harness sends within seconds.
const MAX_WAITING_BLOCKS: usize = 1024;

/// Whole lines that arrived together.
#[derive(Debug)]
pub(super) struct Block {
    /// The time of arrival.
    pub(super) arrived: Time,
    bytes: Vec<u8>,
}

impl Block {
    /// The lines, without their line feeds.
    pub(super) fn lines(&self) -> impl Iterator<Item = &[u8]> {
        let bytes = self.bytes.strip_suffix(b"\n").unwrap_or(&self.bytes);
        bytes.split(|byte| *byte == b'\n')
    }
}

/// Starts the reader thread. The channel closes when the input ends or fails. A last line without a line feed is
/// delivered too.
pub(super) fn read_in_background(
    input: impl Read + Send + 'static,
    clock: Clock,
) -> Receiver<Block> {
    let (sender, receiver) = sync_channel(MAX_WAITING_BLOCKS);
    thread::spawn(move || read(input, clock, &sender));
    receiver
}

fn read(mut input: impl Read, clock: Clock, blocks: &SyncSender<Block>) {
    let mut buffer = vec![0; BLOCK_BYTES];
    // The beginning of an incomplete line. Only new bytes are searched for line feeds.
    let mut partial_line = Vec::new();
    loop {
        let new_bytes = match input.read(&mut buffer) {
            Ok(count) => &buffer[..count],
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(_) => &[],
        };
        let arrived = clock.now();

        // Send everything up to the last line feed. At the end of the input, send the incomplete line too.
        let complete_len = match new_bytes.iter().rposition(|byte| *byte == b'\n') {
            Some(last) => last + 1,
            None if !new_bytes.is_empty() => {
                partial_line.extend_from_slice(new_bytes);
                continue;
            }
            None => 0,
        };

        let mut bytes = mem::replace(&mut partial_line, new_bytes[complete_len..].to_vec());
        bytes.extend_from_slice(&new_bytes[..complete_len]);

        if !bytes.is_empty() && blocks.send(Block { arrived, bytes }).is_err() {
            return;
        }
        if new_bytes.is_empty() {
            return;
        }
    }
}
