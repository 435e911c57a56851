//! Fits the frames that one member passes to another into messages of NATS.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// The maximum size of the frames that one member passes to another, in bytes.
pub(super) const MAX_CATCH_UP: usize = 64 << 20;

/// The maximum size of the frames in one message, in bytes.
const MAX_BATCH: usize = 700_000;

/// The content of one message.
pub(super) enum Transfer {
    Frames(Vec<ByteBuf>),
    Part(FramePart),
}

/// A part of a large frame, such as the one in which a new home extends many locks.
#[derive(Serialize, Deserialize)]
pub(super) struct FramePart {
    /// The position of the frame among those of its sender.
    frame: usize,
    /// The size of the whole frame, in bytes.
    size: usize,
    offset: usize,
    bytes: ByteBuf,
}

/// Divides frames among messages, in their order.
pub(super) fn transfers(frames: impl Iterator<Item = Vec<u8>>) -> Vec<Transfer> {
    let mut all = Vec::new();
    let mut batch_size = 0;
    for (frame, bytes) in frames.enumerate() {
        let size = bytes.len();
        if size > MAX_BATCH {
            all.extend(bytes.chunks(MAX_BATCH).enumerate().map(|(at, part)| {
                Transfer::Part(FramePart {
                    frame,
                    size,
                    offset: at * MAX_BATCH,
                    bytes: ByteBuf::from(part),
                })
            }));
        } else if let Some(Transfer::Frames(batch)) = all.last_mut()
            && batch_size + size <= MAX_BATCH
        {
            batch_size += size;
            batch.push(bytes.into());
        } else {
            batch_size = size;
            all.push(Transfer::Frames(vec![bytes.into()]));
        }
    }
    all
}

/// The position and the received bytes of one frame for each stream `K`.
#[derive(Default)]
pub(super) struct PartialFrames<K>(BTreeMap<K, (usize, Vec<u8>)>);

impl<K: Ord> PartialFrames<K> {
    /// Adds a part, and returns its frame if that is complete. A frame with a lost part is dropped.
    pub(super) fn add(&mut self, stream: K, part: &FramePart) -> Option<ByteBuf> {
        let earlier = self
            .0
            .remove(&stream)
            .filter(|(frame, _)| *frame == part.frame);
        let (_, mut bytes) = earlier.unwrap_or_default();
        if bytes.len() != part.offset || part.size > MAX_CATCH_UP {
            return None;
        }

        bytes.extend_from_slice(&part.bytes);
        if bytes.len() >= part.size {
            return Some(bytes.into());
        }
        self.0.insert(stream, (part.frame, bytes));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_arrives_whole_or_not_at_all() {
        let sizes = [1, 2, MAX_BATCH + 1, MAX_BATCH + 2, 3];
        let arrived_without = |lost| {
            let mut messages = transfers(sizes.into_iter().map(|size| vec![7; size]));
            messages.drain(lost);
            let mut partial = PartialFrames::default();
            let frames = messages.into_iter().flat_map(|message| match message {
                Transfer::Frames(frames) => frames,
                Transfer::Part(part) => Vec::from_iter(partial.add((), &part)),
            });
            frames.map(|frame| frame.len()).collect::<Vec<_>>()
        };

        assert_eq!(arrived_without(0..0), sizes);
        assert_eq!(arrived_without(1..2), [1, 2, MAX_BATCH + 2, 3]);
        assert_eq!(arrived_without(2..4), [1, 2, 3]);
    }
}
