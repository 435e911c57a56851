//! Two sites that execute the lines of `cases.txt`, whose header explains the syntax.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Database, FORMAT, Frame, Receipt, Replies, Reply, Script, Store, execute};

const NOW: u64 = 1_700_000_000_000;

/// The code of one measurement.
pub(super) type Work<'a> = &'a mut dyn FnMut();

/// The site that runs the commands, and one that applies their changes.
pub(super) struct Sites {
    stores: [Store; 2],
    /// The database of the first site's commands.
    database: Database,
    /// The values of `N` and `M`.
    sizes: (usize, usize),
    /// The last reply that was a string.
    last: Vec<u8>,
}

impl Sites {
    /// Creates both sites, and loads a script and a function at the first. `size` is `$N`, and `shorter` is `$M`.
    pub(super) fn new(size: usize, shorter: usize) -> Self {
        let stores = ["paris", "tokyo"].map(|name| {
            let mut store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
            store.upgrade_format(FORMAT);
            store.set_time(NOW);
            store
        });
        let mut sites = Self {
            stores,
            database: Database::STORED,
            sizes: (size, shorter),
            last: Vec::new(),
        };

        Script::load(
            &mut sites.stores[0],
            b"return redis.call('HGET', KEYS[1], 'f1')",
        )
        .unwrap();
        let library = "#!lua name=costs\nredis.register_function{function_name = 'field', flags = {'no-writes'}, \
            callback = function(keys) return redis.call('HGET', keys[1], 'f1') end}";
        let mut replies = Replies::default();
        quipu_store::run_function_command(
            &mut sites.stores[0],
            &[b"LOAD", library.as_bytes()],
            &mut replies,
        );
        sites.record_replies("FUNCTION LOAD", replies);
        sites
    }

    /// Runs a preparing step of `cases.txt`, and lets the sites exchange their changes. `run` counts the runs from 0.
    pub(super) fn step(&mut self, line: &str, run: usize) {
        match line.split_once(' ') {
            Some(("select", number)) => {
                self.database = self.stores[0].database(number.parse().unwrap()).unwrap();
            }
            Some(("wait", millis)) => {
                for store in &mut self.stores {
                    store.set_time(store.now() + millis.parse::<u64>().unwrap());
                }
            }
            Some(("both", line)) => {
                self.repeat(0, line, run);
                self.repeat(1, line, run);
            }
            _ => self.repeat(0, line, run),
        }

        for (from, to) in [(0, 1), (1, 0)] {
            let frames: Vec<_> = self.stores[from].take_frames().collect();
            receive(&mut self.stores[to], &frames);
        }
    }

    /// Calls `measured` twice: with the work of executing the command at the first site, and with that of applying its
    /// changes at the second. Returns true if there are any changes.
    pub(super) fn measure(
        &mut self,
        line: &str,
        run: usize,
        measured: &mut dyn FnMut(Work<'_>),
    ) -> bool {
        let args = self.args(line, run);
        let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        let [here, there] = &mut self.stores;
        let mut replies = Replies::default();
        let mut frames = Vec::new();

        measured(&mut || {
            run_command(here, self.database, &args, &mut replies);
            frames.extend(here.take_frames());
        });
        measured(&mut || receive(there, &frames));
        self.record_replies(line, replies);
        !frames.is_empty()
    }

    /// Runs a command at a site, several times if the line begins with a count.
    fn repeat(&mut self, site: usize, line: &str, run: usize) {
        let counted = line
            .strip_prefix('{')
            .and_then(|rest| rest.split_once("} "));
        let (count, line) = counted.map_or((1, line), |(count, line)| (self.count(count), line));
        let args = self.args(line, run);
        let mut replies = Replies::default();

        for number in 1..=count {
            let args: Vec<_> = args
                .iter()
                .map(|arg| numbered(arg, counted.map(|_| number), site))
                .collect();
            run_command(
                &mut self.stores[site],
                if site == 0 {
                    self.database
                } else {
                    Database::STORED
                },
                &args.iter().map(Vec::as_slice).collect::<Vec<_>>(),
                &mut replies,
            );
        }
        self.record_replies(line, replies);
    }

    /// Panics if a reply is an error, and remembers the last string for `$REPLY`.
    fn record_replies(&mut self, line: &str, mut replies: Replies) {
        for reply in replies.take() {
            match reply {
                Reply::Error(error) => panic!("{line}: {error}"),
                Reply::Bulk(text) => self.last = text,
                _ => {}
            }
        }
    }

    fn count(&self, name: &str) -> usize {
        match name {
            "N" => self.sizes.0,
            "M" => self.sizes.1,
            _ => panic!("{name} is not a count"),
        }
    }

    /// Splits a line into arguments, and expands its variables and repetitions.
    fn args(&self, line: &str, run: usize) -> Vec<Vec<u8>> {
        let (size, shorter) = self.sizes;
        let variables = [
            ("$N", size),
            ("$M", shorter),
            ("$K", shorter + 1),
            ("$H", size / 2),
            ("$L", 64 * size),
            ("%", run + 1),
        ];
        let line = variables
            .iter()
            .fold(line.to_owned(), |line, (name, value)| {
                line.replace(name, &value.to_string())
            });

        let split = |text: &str| -> Vec<Vec<u8>> {
            let arg = |arg: &str| {
                if arg == "$REPLY" {
                    self.last.clone()
                } else {
                    arg.into()
                }
            };
            text.split_whitespace().map(arg).collect()
        };

        let mut parts = line.split('{');
        let mut args = split(parts.next().unwrap());
        for part in parts {
            let ((count, repeated), after) = part
                .split_once('}')
                .map(|(inner, after)| (inner.split_at(1), after))
                .unwrap();
            let repeated = split(repeated);
            for number in 1..=self.count(count) {
                args.extend(repeated.iter().map(|arg| numbered(arg, Some(number), 0)));
            }
            args.extend(split(after));
        }
        args
    }
}

/// Replaces `#` with the number of a repetition, and `@` with that of a site. Replaces neither if `number` is `None`.
fn numbered(arg: &[u8], number: Option<usize>, site: usize) -> Vec<u8> {
    let Some(number) = number else {
        return arg.to_vec();
    };
    let mut result = Vec::with_capacity(arg.len() + 8);
    for byte in arg {
        match byte {
            b'#' => result.extend_from_slice(itoa::Buffer::new().format(number).as_bytes()),
            b'@' => result.extend_from_slice(itoa::Buffer::new().format(site).as_bytes()),
            _ => result.push(*byte),
        }
    }
    result
}

fn receive(store: &mut Store, frames: &[Frame]) {
    for frame in frames {
        assert_eq!(store.receive(&frame.bytes), Ok(Receipt::Applied));
    }
}

/// Executes a command. `QUIPU.ONCE` gets a transaction of its own.
fn run_command(store: &mut Store, database: Database, call: &[&[u8]], replies: &mut Replies) {
    quipu_store::once::begin_count(store, [call].into_iter());
    execute(store, database, call, replies);
    quipu_store::once::end(store, Vec::new());
}
