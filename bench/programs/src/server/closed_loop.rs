//! A closed-loop load generator that takes less CPU time than `redis-benchmark`.
//!
//! `redis-benchmark` changes its `epoll` registration four times for each pipeline, and builds an object for each reply.
//! With cheap commands it is the bottleneck, which hides differences between servers. This generator visits its
//! connections in turn, usually with one blocking read and one write each, and only counts the replies.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use super::client::encode;
use super::servers::{Load, pin_current_thread};

/// The placeholder for a random number, which replaces it with the same length, as in `redis-benchmark`.
pub(super) const RANDOM: &str = "__rand_int__";

const READ_BUFFER: usize = 64 << 10;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Sends a load to a local port, and returns the requests per second. Fails if a reply is an error.
///
/// An argument `;` separates commands that are sent in turn. Those share one random number, and their sequence counts
/// once towards the depth of the pipeline, as in `valkey-benchmark`.
pub(super) fn run(port: u16, load: Load, args: &[&str]) -> Result<f64> {
    thread::scope(|scope| {
        let generator = scope.spawn(|| {
            pin_current_thread(load.cores)?;
            generate(port, load, Batch::new(args, load.pipeline))
        });
        generator.join().expect("the generator does not panic")
    })
}

fn generate(port: u16, load: Load, mut batch: Batch) -> Result<f64> {
    let batches = load.requests.div_ceil(batch.commands);
    let width = load.connections.min(batches);
    let mut connections = (0..width)
        .map(|_| connect(port))
        .collect::<Result<Vec<_>>>()?;
    let mut rng = fastrand::Rng::new();

    // The first round only sends, and the last only receives.
    let begin = Instant::now();
    for turn in 0..batches + width {
        let connection = &mut connections[(turn % width) as usize];
        if turn >= width {
            skip_replies(connection, batch.commands as usize)?;
        }
        if turn < batches {
            batch.renumber(|| rng.u32(..load.keyspace));
            connection.get_mut().write_all(&batch.bytes)?;
        }
    }
    Ok(f64::from(batches * batch.commands) / begin.elapsed().as_secs_f64())
}

fn connect(port: u16) -> Result<BufReader<TcpStream>> {
    let socket = quipu_testkit::try_connect(port)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(BufReader::with_capacity(READ_BUFFER, socket))
}

/// The encoded commands of one pipeline.
struct Batch {
    bytes: Vec<u8>,
    commands: u32,
    /// The offset of each [`RANDOM`].
    placeholders: Vec<usize>,
    /// The number of consecutive placeholders that get the same number.
    sharing: usize,
}

impl Batch {
    fn new(args: &[&str], depth: u32) -> Self {
        let mut sequence = String::new();
        let mut commands = 0;
        for command in args.split(|arg| *arg == ";") {
            sequence += &encode(command);
            commands += 1;
        }

        let text = sequence.repeat(depth as usize);
        Self {
            commands: commands * depth,
            placeholders: text.match_indices(RANDOM).map(|(at, _)| at).collect(),
            sharing: match commands {
                1 => 1,
                _ => sequence.matches(RANDOM).count().max(1),
            },
            bytes: text.into_bytes(),
        }
    }

    /// Writes new numbers over the placeholders.
    fn renumber(&mut self, mut next_number: impl FnMut() -> u32) {
        for offsets in self.placeholders.chunks(self.sharing) {
            let mut number = next_number();
            let mut digits = [b'0'; RANDOM.len()];
            for digit in digits.iter_mut().rev() {
                *digit += (number % 10) as u8;
                number /= 10;
            }

            for &at in offsets {
                self.bytes[at..][..digits.len()].copy_from_slice(&digits);
            }
        }
    }
}

/// The part of a RESP2 value that the next byte belongs to.
#[derive(Clone, Copy)]
enum ValuePart {
    Type,
    StringLength,
    ArrayLength(usize),
    LastLine,
}

/// Reads `count` replies, and fails if more have arrived. Strings must not contain line feeds.
fn skip_replies(input: &mut impl BufRead, count: usize) -> Result<()> {
    use ValuePart::{ArrayLength, LastLine, StringLength, Type};

    let mut values = count;
    let mut part = Type;
    while values > 0 {
        let bytes = input.fill_buf()?;
        ensure!(!bytes.is_empty(), "the server has closed a connection");

        let mut rest = bytes;
        while let [byte, after @ ..] = rest {
            part = match (part, *byte) {
                (Type, _) if values == 0 => bail!("extra reply: {}", rest.escape_ascii()),
                (Type, b'$') => StringLength,
                (Type, b'*') => ArrayLength(0),
                // A negative length is a null.
                (Type, b'+' | b':') | (StringLength, b'-' | b'\n') | (ArrayLength(_), b'-') => {
                    LastLine
                }
                (Type, _) => bail!("unexpected reply: {}", rest.escape_ascii()),
                (ArrayLength(length), digit @ b'0'..=b'9') => {
                    ArrayLength(10 * length + usize::from(digit - b'0'))
                }
                (ArrayLength(length), b'\r') => {
                    values += length;
                    LastLine
                }
                (LastLine, b'\n') => {
                    values -= 1;
                    Type
                }
                _ => part,
            };
            rest = after;
        }

        let length = bytes.len();
        input.consume(length);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the random numbers in a pipeline of depth 2, if they are drawn as 101, 102 and so on.
    fn numbers(args: &[&str]) -> Vec<u32> {
        let mut batch = Batch::new(args, 2);
        let mut draws = 101..;
        batch.renumber(|| draws.next().unwrap());

        let text = String::from_utf8(batch.bytes).unwrap();
        text.lines().filter_map(|line| line.parse().ok()).collect()
    }

    #[test]
    fn only_the_commands_of_a_sequence_share_a_number() {
        assert_eq!(numbers(&["sadd", RANDOM, RANDOM]), [101, 102, 103, 104]);
        assert_eq!(
            numbers(&["incr", RANDOM, ";", "ttl", RANDOM]),
            [101, 101, 102, 102]
        );
    }

    #[test]
    fn nested_and_null_replies_count_once_however_they_are_split() {
        let ten = ":-2\r\n".repeat(10);
        let replies = format!("+OK\r\n$-1\r\n*-1\r\n*2\r\n$2\r\n-1\r\n*10\r\n{ten}*0\r\n");
        for size in 1..=replies.len() {
            let mut input = BufReader::with_capacity(size, replies.as_bytes());
            skip_replies(&mut input, 5).unwrap();
            assert!(
                input.fill_buf().unwrap().is_empty(),
                "reads of {size} bytes"
            );
        }
    }

    #[test]
    fn errors_and_missing_or_extra_replies_fail() {
        for (input, expected) in [
            ("-OOM\r\n", "-OOM"),
            (":1", "closed"),
            (":1\r\n:2\r\n", "extra"),
        ] {
            let error = skip_replies(&mut input.as_bytes(), 1).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
