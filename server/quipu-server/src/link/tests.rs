//! Tests of the two ends of a link, without sockets.

use quipu_site::{Class, Message};
use serde_bytes::Bytes;

use super::chunks::Chunks;
use super::queues::{CHUNK, SendQueues};
use crate::net::signal::Signal;
use crate::pubsub::missed::Missed;

fn frame(size: usize) -> Vec<u8> {
    let mut rng = fastrand::Rng::with_seed(size as u64);
    Message::Frame(Bytes::new(
        &(0..size).map(|_| rng.u8(..)).collect::<Vec<_>>(),
    ))
    .encode()
}

fn published(channel: &[u8], size: usize) -> Vec<u8> {
    Message::Published {
        channel: Bytes::new(channel),
        payload: Bytes::new(&vec![0; size]),
    }
    .encode()
}

/// Parses the bytes that `SendQueues::take` has returned. Returns the whole messages in them, and the long messages
/// whose last chunk is among them.
fn receive(chunks: &mut Chunks, mut batch: &[u8]) -> Vec<Vec<u8>> {
    let mut messages = Vec::new();
    while let Some((length, rest)) = batch.split_first_chunk() {
        let (message, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        match Signal::decode(message) {
            Some(Signal::Chunk {
                class,
                offset,
                length,
                bytes,
            }) => {
                messages.extend(chunks.add(class, offset, length, bytes).unwrap());
            }
            _ => messages.push(message.to_vec()),
        }
        batch = rest;
    }
    messages
}

#[test]
fn small_messages_overtake_large_ones_of_other_classes() {
    let mut queues = SendQueues::default();
    let mut chunks = Chunks::default();
    let heartbeat = vec![27];
    assert_eq!(Class::of(&heartbeat), Class::Heartbeat);
    let messages = [
        frame(20 * CHUNK),
        frame(1),
        published(b"a", 10 * CHUNK),
        Message::Stuck.encode(),
        heartbeat.clone(),
    ];
    for message in &messages {
        queues.push(Class::of(message), message.clone());
    }

    let first = queues.take(0, 0).unwrap();
    assert_eq!(receive(&mut chunks, &first), [heartbeat]);

    let mut received = Vec::new();
    while !queues.is_empty() {
        let batch = queues.take(CHUNK, 0).unwrap();
        assert!(batch.len() < 3 * CHUNK);
        received.extend(receive(&mut chunks, &batch));
    }
    assert!(received.iter().eq([3, 2, 0, 1].map(|at| &messages[at])));

    queues.acknowledge(u64::MAX);
    assert_eq!(
        (queues.memory(), queues.small_memory(), chunks.memory()),
        (0, 0, 0)
    );
}

#[test]
fn a_frame_crosses_links_that_each_carry_only_a_part() {
    let mut chunks = Chunks::default();
    let message = frame(20 * CHUNK);

    let arrived = (0..10).find_map(|_| {
        let mut queues = SendQueues::default();
        if let Some(Signal::Resume { prefix, received }) = chunks.resume_signal() {
            queues.set_resume_point(prefix, received);
        }
        queues.push(Class::Data, frame(CHUNK + 1));
        queues.push(Class::Data, message.clone());

        let mut received = receive(&mut chunks, &queues.take(5 * CHUNK, 0).unwrap());
        chunks.interrupt();
        assert_eq!(received.remove(0), frame(CHUNK + 1));
        received.pop()
    });
    assert_eq!(arrived, Some(message));
}

#[test]
fn chunks_that_do_not_fit_are_refused() {
    for (class, offset, length) in [
        (9, 0, 9),
        (2, 1, 9),
        (2, u64::MAX, 9),
        (2, 0, 1),
        (2, 0, u64::MAX),
    ] {
        assert!(Chunks::default().add(class, offset, length, b"ab").is_err());
    }
}

#[test]
fn unacknowledged_messages_and_signals_count_as_missed() {
    let mut queues = SendQueues::default();
    let mut missed = Missed::default();

    queues.push(Class::PubSub, published(b"acked", 1));
    let position = queues.take(CHUNK, 0).unwrap().len() as u64;

    missed.record(b"noticed", 1);
    queues.push(Class::PubSub, missed.take(|| 1).unwrap());
    queues.push(Class::PubSub, published(b"sent", 1));
    queues.take(CHUNK, position).unwrap();
    queues.push(Class::PubSub, published(b"queued", 1));

    queues.acknowledge(position);
    assert_eq!(
        queues
            .undelivered()
            .filter_map(|message| missed.record_undelivered(message, 5))
            .count(),
        2
    );

    missed.record(&vec![0; 2 << 20], 6);
    let channels = ["noticed", "queued", "sent"]
        .map(|name| (Bytes::new(name.as_bytes()), 2))
        .to_vec();
    assert_eq!(
        missed.take(|| 7),
        Some(
            Signal::Dropped {
                channels,
                unlisted: Some(1)
            }
            .encode()
        )
    );
}
