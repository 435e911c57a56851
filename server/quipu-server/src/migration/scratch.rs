//! A store inside `quipu import` that replays an append-only file, so the server gets only the result.
//!
//! The commands then cannot touch the server's other keys, and can combine keys of several shards.

use std::collections::VecDeque;
use std::io::{self, Read};

use quipu_crdt::{NodeName, ReplicaId};
use quipu_rdb::Writer;
use quipu_store::{
    ErrorReply, FORMAT, Output, Replies, Reply, Script, Store, run_function_command,
};

use crate::clock;

/// Size of the chunks in which the result is read, in bytes.
const CHUNK: usize = 128 << 10;

/// The local implementation of a server command.
type Emulation = fn(&mut Scratch, &[&[u8]], &mut Replies) -> Result<(), ErrorReply>;

/// The server's commands that an import sends.
const COMMANDS: [(&str, Emulation); 7] = [
    ("quipu.replay", Scratch::replay),
    ("script", Scratch::script),
    ("select", |scratch, args, _| {
        scratch.database = args.first().map_or(usize::MAX, |arg| number(arg));
        Ok(())
    }),
    ("function", |scratch, args, out| {
        run_function_command(&mut scratch.store, args, out);
        Ok(())
    }),
    ("multi", |_, _, _| Ok(())),
    ("exec", |_, _, _| Ok(())),
    ("publish", |_, _, _| Ok(())),
];

/// Parses a database number. An invalid one becomes `usize::MAX`, which no database has.
fn number(arg: &[u8]) -> usize {
    String::from_utf8_lossy(arg).parse().unwrap_or(usize::MAX)
}

/// The store. It understands the commands that an import sends to a server.
pub(super) struct Scratch {
    store: Store,
    /// The selected database, for the commands that are sent without `QUIPU.REPLAY`, such as scripts.
    database: usize,
    replies: VecDeque<Reply>,
}

impl Scratch {
    pub(super) fn new() -> Self {
        let mut store = Store::new(
            ReplicaId::new(NodeName::new("import"), 1),
            fastrand::u64(..),
        );
        store.upgrade_format(FORMAT);
        store.set_time(clock::wall());
        store.set_standalone();
        Self {
            store,
            database: 0,
            replies: VecDeque::new(),
        }
    }

    /// Executes a command, and queues its reply for [`Self::receive`].
    pub(super) fn send(&mut self, args: &[&[u8]]) {
        let mut out = Replies::default();
        if let Err(error) = self.execute(args, &mut out) {
            out.error(&error);
        }
        self.replies
            .push_back(out.take().pop().unwrap_or(Reply::Null));
        self.store.discard_frames();
    }

    fn execute(&mut self, args: &[&[u8]], out: &mut Replies) -> Result<(), ErrorReply> {
        if let Some((_, run)) = COMMANDS
            .iter()
            .find(|(name, _)| args[0].eq_ignore_ascii_case(name.as_bytes()))
        {
            return run(self, &args[1..], out);
        }

        let database = self.store.database(self.database)?;
        quipu_store::execute(&mut self.store, database, args, out);
        Ok(())
    }

    /// Emulates `QUIPU.REPLAY DATABASE COMMAND...`. `BEGIN` and `END` have no effect.
    fn replay(&mut self, args: &[&[u8]], _: &mut Replies) -> Result<(), ErrorReply> {
        let [database, call @ ..] = args else {
            return Ok(());
        };
        if call.is_empty() {
            return Ok(());
        }

        let database = self.store.database(number(database))?;
        Ok(quipu_store::replay(&mut self.store, database, call)?)
    }

    /// Emulates `SCRIPT LOAD`, and ignores the other subcommands.
    fn script(&mut self, args: &[&[u8]], _: &mut Replies) -> Result<(), ErrorReply> {
        match args {
            [name, text] if name.eq_ignore_ascii_case(b"load") => {
                Script::load(&mut self.store, text)?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn receive(&mut self) -> Reply {
        self.replies.pop_front().unwrap_or(Reply::Null)
    }

    /// Returns the content as an RDB file.
    pub(super) fn into_file(mut self) -> io::Result<impl Read> {
        self.store.begin_save();
        let mut head = Vec::new();
        Writer::new(&mut head)?;
        Ok(RdbStream {
            store: self.store,
            chunk: head.into(),
        })
    }
}

/// An RDB file that is made while it is read.
struct RdbStream {
    store: Store,
    chunk: VecDeque<u8>,
}

impl Read for RdbStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty()
            && let Some((chunk, is_last)) = self.store.save_chunk(CHUNK)
        {
            self.chunk = chunk.into();
            if is_last {
                // The end of a file without a checksum.
                self.chunk.extend(b"\xff\0\0\0\0\0\0\0\0");
            }
        }
        self.chunk.read(bytes)
    }
}
