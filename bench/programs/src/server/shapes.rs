//! The keys of the benchmarks `memory` and `scale`, and a fast way to write millions of them.

use std::io::{Read, Write};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::servers::Server;

/// The number of bytes of commands that are sent at once.
const BATCH_BYTES: usize = 1 << 16;

const TIMEOUT: Duration = Duration::from_mins(2);

/// A kind of key, and the commands that write one. They are separated by semicolons. In an argument, `#` is the number
/// of the key, `#3` that number plus 3, and `SESSION` a value of 100 bytes.
pub(super) struct Shape {
    pub(super) name: &'static str,
    pub(super) create: &'static str,
    /// Later commands, which can go to another site.
    pub(super) update: &'static str,
}

pub(super) const RATE_LIMIT: &str = "counter with a TTL (rate limit)";

/// The keys that Quipu is made for.
pub(super) const SHAPES: [Shape; 7] = [
    Shape {
        name: "counter",
        create: "INCR likes:#",
        update: "INCR likes:#",
    },
    Shape {
        name: RATE_LIMIT,
        create: "INCR rate:#; EXPIRE rate:# 3600",
        update: "INCR rate:#",
    },
    Shape {
        name: "session of 100 bytes with a TTL",
        create: "SET session:# SESSION EX 3600",
        update: "EXPIRE session:# 7200",
    },
    Shape {
        name: "cart",
        create: "HINCRBY cart:# sku1 1; HINCRBY cart:# sku2 1",
        update: "HINCRBY cart:# sku2 2; HINCRBY cart:# sku3 2",
    },
    Shape {
        name: "hash of 4 fields",
        create: "HSET user:# name name# city Lima",
        update: "HSET user:# plan free age 31",
    },
    Shape {
        name: "set of 8 numbers",
        create: "SADD fans:# # #1 #2 #3",
        update: "SADD fans:# #4 #5 #6 #7",
    },
    Shape {
        name: "sorted set of 3",
        create: "ZINCRBY top:# 1 u1; ZINCRBY top:# 1 u2",
        update: "ZINCRBY top:# 2 u2; ZINCRBY top:# 2 u3",
    },
];

/// A part of the encoded commands of a key.
enum Piece {
    Bytes(String),
    /// An argument that ends with the number of the key plus an offset.
    Numbered {
        prefix: String,
        offset: u32,
    },
}

/// Sends the commands of the keys `0..count` on one connection, without waiting for replies in between. Fails if a reply
/// is an error.
pub(super) fn fill(server: &Server, commands: &str, count: u32) -> Result<()> {
    let stream = quipu_testkit::try_connect(server.port)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;

    let replies = commands.split("; ").count() * count as usize;
    let [read, sent] = thread::scope(|scope| {
        let sender = scope.spawn(|| send(&stream, &pieces_of(commands), count));
        [
            read_replies(&stream, replies),
            sender.join().expect("sending does not panic"),
        ]
    });
    read.and(sent)
        .with_context(|| format!("`{commands}` failed"))
}

fn pieces_of(commands: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    for command in commands.replace("SESSION", &"s".repeat(100)).split("; ") {
        pieces.push(Piece::Bytes(format!("*{}\r\n", command.split(' ').count())));
        pieces.extend(command.split(' ').map(|arg| match arg.split_once('#') {
            Some((prefix, offset)) => Piece::Numbered {
                prefix: prefix.to_owned(),
                offset: offset.parse().unwrap_or(0),
            },
            None => Piece::Bytes(format!("${}\r\n{arg}\r\n", arg.len())),
        }));
    }
    pieces
}

fn send(mut stream: impl Write, pieces: &[Piece], count: u32) -> Result<()> {
    let mut batch = Vec::new();
    for key in 0..count {
        for piece in pieces {
            match piece {
                Piece::Bytes(bytes) => batch.extend_from_slice(bytes.as_bytes()),
                Piece::Numbered { prefix, offset } => {
                    let number = key + offset;
                    let length = prefix.len() + number.max(1).ilog10() as usize + 1;
                    write!(batch, "${length}\r\n{prefix}{number}\r\n")?;
                }
            }
        }

        if batch.len() >= BATCH_BYTES || key + 1 == count {
            stream.write_all(&batch)?;
            batch.clear();
        }
    }
    Ok(())
}

/// Reads replies that are positive numbers or `OK`. Each has exactly one type byte, and only an error has a minus.
fn read_replies(mut stream: impl Read, mut count: usize) -> Result<()> {
    let mut buffer = vec![0; BATCH_BYTES];
    while count > 0 {
        let length = stream.read(&mut buffer)?;
        let bytes = &buffer[..length];
        ensure!(length > 0, "the server has closed the connection");
        let error = bytes.split(|byte| *byte == b'-').nth(1);
        ensure!(
            error.is_none(),
            "{}",
            error.unwrap_or_default().escape_ascii()
        );

        count -= bytes
            .iter()
            .filter(|byte| matches!(byte, b':' | b'+' | b'$'))
            .count();
    }
    Ok(())
}
