//! The stdin/stdout runtime: one process, one node, one message per line.
//!
//! A thread reads stdin into blocks of whole lines. A loop waits for the next block, timer or timeout, and passes it to
//! the [`Session`]. It writes the output when no more input is waiting. So under load one write carries many answers,
//! and a single answer leaves at once.
//!
//! Only this module reads the clock. It passes the time to the session, which is tested without a clock.
//!
//! Under `quipu test --virtual`, `lock_step.rs` replaces the thread, the loop and the clock.
//!
//! Left out: a limit on the length of a line. The process that started the node is trusted.

mod error;
mod input;
mod lock_step;
mod records;
mod session;

use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant};

use quipu_node::{Identity, Node, Time};

use input::Block;
use records::RecordFile;
pub use session::Session;

/// The size at which output is written even if more input is waiting.
const MAX_OUTPUT_BYTES: usize = 1 << 16;

/// The longest time that output and log wait while more input is waiting. It keeps a flood of lines that need no answer
/// from delaying the answers to others.
const MAX_OUTPUT_DELAY: Duration = Duration::from_millis(10);

/// Runs a node on stdin and stdout until stdin ends, as Maelstrom expects. `make` creates the node once `init` has
/// arrived.
///
/// Only messages are written to stdout. Errors in the input are logged to stderr. The exit code is 0 when stdin has
/// ended, and 1 if stdout cannot be written.
///
/// Under `quipu test --virtual`, the same program runs in the simulator, which supplies the time and the seed.
pub fn serve(make: impl FnOnce(&Identity) -> Box<dyn Node>) -> ExitCode {
    serve_with(&ServeOptions::default(), make)
}

/// The options of [`serve_with`].
#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// The seed of the node's randomness. By default it comes from the operating system.
    ///
    /// The node's name is mixed in, so nodes with the same seed draw different numbers. A node that is restarted with
    /// the same seed has the same boot number, which breaks the guarantee of [`Identity::boot`]. Set a seed only in
    /// experiments without restarts.
    pub seed: Option<u64>,
    /// The directory for the node's records, stored in `NAME.records`. Each record is on the disk before any later
    /// message is written, and the node receives it at its next start. By default, records are lost with the process.
    pub records_in: Option<PathBuf>,
}

/// Like [`serve`], with options. The exit code is also 1 if the records cannot be read or written. The reason is logged
/// to stderr.
pub fn serve_with(
    options: &ServeOptions,
    make: impl FnOnce(&Identity) -> Box<dyn Node>,
) -> ExitCode {
    let session = |seed| Session::new(make, options.seed.unwrap_or(seed), options.seed.is_some());
    let records_in = options.records_in.as_deref();

    let served = if lock_step::is_requested() {
        lock_step::run(
            &mut io::stdin().lock(),
            &mut io::stdout().lock(),
            session,
            records_in,
        )
    } else {
        run_with(
            io::stdin(),
            io::stdout().lock(),
            io::stderr(),
            session(seed_of_process()),
            records_in,
        )
    };

    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stdout is closed, probably nobody reads stderr either.
            if error.kind() != ErrorKind::BrokenPipe {
                let _ = writeln!(io::stderr(), "{error}");
            }
            ExitCode::FAILURE
        }
    }
}

/// Runs a session on any input and output, in real time, until the input ends.
///
/// # Errors
/// The output cannot be written. Errors of reading count as the end of the input.
pub fn run<M>(
    input: impl Read + Send + 'static,
    output: impl Write,
    log: impl Write,
    session: Session<M>,
) -> io::Result<()>
where
    M: FnOnce(&Identity) -> Box<dyn Node>,
{
    run_with(input, output, log, session, None)
}

/// Like [`run`], but keeps the node's records in a directory, if there is one.
///
/// # Errors
/// The output cannot be written, or the records cannot be read or written.
pub fn run_with<M>(
    input: impl Read + Send + 'static,
    output: impl Write,
    log: impl Write,
    session: Session<M>,
    records_in: Option<&Path>,
) -> io::Result<()>
where
    M: FnOnce(&Identity) -> Box<dyn Node>,
{
    let clock = Clock::start();
    let blocks = input::read_in_background(input, clock);
    let mut session = if records_in.is_some() {
        session.with_records()
    } else {
        session
    };
    let mut sinks = Sinks {
        output,
        log,
        records: None,
        clock,
    };

    let mut last_flush = clock.now();
    loop {
        match next_wake(&blocks, clock, &session) {
            Wake::Input(block) => {
                for line in block.lines() {
                    session.line(block.arrived, clock.now(), line);
                    // The file's name depends on the node's, so it can be opened only after `init`.
                    if let (Some(directory), None) = (records_in, &sinks.records) {
                        sinks.records = recover(&mut session, directory)?;
                    }
                    if session.output().len() >= MAX_OUTPUT_BYTES {
                        sinks.flush(&mut session)?;
                    }
                }

                if session.has_output() && clock.now().since(last_flush) >= MAX_OUTPUT_DELAY {
                    sinks.flush(&mut session)?;
                    last_flush = clock.now();
                }
            }
            Wake::Due => session.advance(clock.now()),
            Wake::Flush => sinks.flush(&mut session)?,
            Wake::End => return sinks.flush(&mut session),
        }
    }
}

/// The next action of the event loop.
enum Wake {
    /// Lines have arrived.
    Input(Block),
    /// A timer or the timeout of an RPC is due.
    Due,
    /// Nothing is due now, and output is waiting.
    Flush,
    /// The input has ended.
    End,
}

/// Returns the loop's next action. It blocks only if no input is waiting, nothing is due, and all output is written.
fn next_wake<M>(blocks: &Receiver<Block>, clock: Clock, session: &Session<M>) -> Wake
where
    M: FnOnce(&Identity) -> Box<dyn Node>,
{
    match blocks.try_recv() {
        Ok(block) => return Wake::Input(block),
        Err(TryRecvError::Disconnected) => return Wake::End,
        Err(TryRecvError::Empty) => {}
    }

    let now = clock.now();
    let due = session.next_due();
    if due.is_some_and(|due| due <= now) {
        return Wake::Due;
    }
    if session.has_output() {
        return Wake::Flush;
    }

    match due {
        None => blocks.recv().map_or(Wake::End, Wake::Input),
        Some(due) => match blocks.recv_timeout(due.since(now)) {
            Ok(block) => Wake::Input(block),
            Err(RecvTimeoutError::Timeout) => Wake::Due,
            Err(RecvTimeoutError::Disconnected) => Wake::End,
        },
    }
}

/// Opens the node's record file, passes its records to the session, and returns the file. Returns `None` if `init` has
/// not arrived, because the file is named after the node.
fn recover<M>(session: &mut Session<M>, directory: &Path) -> io::Result<Option<RecordFile>>
where
    M: FnOnce(&Identity) -> Box<dyn Node>,
{
    let Some(node) = session.node() else {
        return Ok(None);
    };
    let (file, recovered) = RecordFile::open(directory, node)?;
    session.recover(recovered);
    Ok(Some(file))
}

/// The destinations of a session's output, log and records.
struct Sinks<O, L> {
    output: O,
    log: L,
    records: Option<RecordFile>,
    clock: Clock,
}

impl<O: Write, L: Write> Sinks<O, L> {
    /// Writes the pending records, log and output, in that order, so that output is written only once the records are
    /// on the disk.
    fn flush<M>(&mut self, session: &mut Session<M>) -> io::Result<()>
    where
        M: FnOnce(&Identity) -> Box<dyn Node>,
    {
        if let Some(file) = &mut self.records {
            loop {
                let records = session.take_records();
                if records.is_empty() {
                    break;
                }
                file.append(&records)?;
                session.synced(self.clock.now());
            }
        }

        if !session.log().is_empty() {
            // A log that cannot be written must not stop the node.
            let _ = self.log.write_all(session.log().as_bytes());
            session.log().clear();
        }

        self.output.write_all(session.output())?;
        session.output().clear();
        self.output.flush()
    }
}

/// The process's monotonic clock. It starts at zero.
#[derive(Clone, Copy, Debug)]
struct Clock {
    origin: Instant,
}

impl Clock {
    #[expect(clippy::disallowed_methods, reason = "this runtime provides the clock")]
    fn start() -> Self {
        Self {
            origin: Instant::now(),
        }
    }

    fn now(self) -> Time {
        Time::ZERO + self.origin.elapsed()
    }
}

/// Draws 64 bits from the operating system, through the standard library's hash keys.
fn seed_of_process() -> u64 {
    use std::hash::{BuildHasher, Hasher, RandomState};
    RandomState::new().build_hasher().finish()
}
