//! Probes a program: writes reads directly to its stdin, and takes their replies out of its stdout.

use quipu_maelstrom::{
    ReplyShape, check_reply, decode_body, in_reply_to, parse_raw_line, write_raw_line,
};
use quipu_node::Time;
use quipu_sim::{Probes, TraceEvent};

/// The sender of all probes. No run has that many clients.
const CLIENT: &str = "c999999999";

/// The state of probing.
///
/// The read before the delivery at index `i` of the trace has the `msg_id` `2 * i`, and the read after it `2 * i + 1`.
#[derive(Debug)]
pub(super) struct Probing {
    shape: ReplyShape,
    pub(super) probes: Probes,
}

impl Probing {
    pub(super) const fn new(shape: ReplyShape) -> Self {
        Self {
            shape,
            probes: Probes::new(),
        }
    }

    /// Returns the lines to write to `node` before and after the delivery with this index in the trace.
    pub(super) fn requests(event: usize, node: &str) -> [Vec<u8>; 2] {
        [2 * event, 2 * event + 1].map(|msg_id| {
            let body = format!(r#"{{"type":"read","msg_id":{msg_id}}}"#);
            let mut line = Vec::new();
            write_raw_line(&mut line, 0, CLIENT, node, &body);
            line
        })
    }

    /// Records a line of stdout if it answers a probe. Returns false for any other line.
    pub(super) fn intercept(&mut self, now: Time, line: &str, trace: &[TraceEvent]) -> bool {
        let Some(message) = parse_raw_line(line)
            .ok()
            .filter(|message| message.dest == CLIENT)
        else {
            return false;
        };

        let msg_id = in_reply_to(&message.body).and_then(|id| usize::try_from(id).ok());
        if let Some(msg_id) = msg_id
            && trace.get(msg_id / 2).is_some_and(|event| event.at == now)
            && let Ok(body) = decode_body(&message.body)
        {
            let probe = self.probes.entry(msg_id / 2).or_default();
            let reply = check_reply(self.shape, &body).ok();
            if msg_id.is_multiple_of(2) {
                probe.before = reply;
            } else {
                probe.after = reply;
            }
        }
        true
    }
}
