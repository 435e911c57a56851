//! Two sites that execute the lines of `cases.txt`, whose header explains the syntax.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{
    CommandSpec, Database, ELECTED, FORMAT, Frame, Mode, Receipt, Replies, Reply, Script, Store,
    Version, draft, execute, once,
};

const NOW: u64 = 1_700_000_000_000;

/// The code of one measurement.
pub(super) type Work<'a> = &'a mut dyn FnMut();

/// The circumstances in which a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Situation {
    /// Nothing else happens.
    Quiet,
    /// The second site has just run the same command, and neither knows of the other.
    Racing,
    /// The command runs in the draft of an elected home, and its leader applies the changes.
    Strong,
    /// A third member has seen nothing since the data began.
    Away,
}

impl Situation {
    pub(super) const ALL: [Self; 4] = [Self::Quiet, Self::Racing, Self::Strong, Self::Away];

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The site that runs the commands, and one that applies their changes.
pub(super) struct Sites {
    stores: [Store; 2],
    situation: Situation,
    /// The draft of the first site.
    draft: Option<Store>,
    /// The database of the first site's commands.
    database: Database,
    /// The values of `N` and `M`.
    sizes: (usize, usize),
    /// The last reply that was a string.
    last: Vec<u8>,
}

impl Sites {
    /// Creates both sites, and loads a script and a function at the first. `size` is `$N`, and `shorter` is `$M`.
    pub(super) fn new(situation: Situation, size: usize, shorter: usize) -> Self {
        let [paris, tokyo, mut oslo] = ["paris", "tokyo", "oslo"].map(|name| {
            let mut store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
            store.upgrade_format(FORMAT);
            store.set_time(NOW);
            store
        });
        let mut stores = [paris, tokyo];
        if situation == Situation::Away {
            execute(
                &mut oslo,
                Database::STORED,
                &[b"INCR", b"counter"],
                &mut Replies::default(),
            );
            let frames: Vec<_> = oslo.take_frames().collect();
            for store in &mut stores {
                receive(store, &frames);
            }
        }

        if situation == Situation::Strong {
            // Only stocks depend on the mode once a command is in the draft.
            stores[0].set_home(b"stock", "paris", true);
            stores[0].set_mode(b"stock", Some(Mode::Strong));
        }

        let group = ReplicaId::new(NodeName::new(ELECTED), 1);
        let mut sites = Self {
            draft: (situation == Situation::Strong)
                .then(|| draft::new(&mut stores[0], group, &[], 7).unwrap()),
            stores,
            situation,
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
                self.repeat(0, line, run, false);
                self.repeat(1, line, run, false);
            }
            Some(("home", line)) => {
                self.repeat(0, line, run, true);
                let frames: Vec<_> = self.draft.iter_mut().flat_map(Store::take_frames).collect();
                for store in &mut self.stores {
                    receive(store, &frames);
                }
            }
            Some(("meanwhile", line)) => return self.repeat(1, line, run, false),
            _ => self.repeat(0, line, run, false),
        }

        self.exchange();
    }

    /// Lets the sites exchange their changes, and do their periodic work for the member that is away.
    fn exchange(&mut self) {
        for (from, to) in [(0, 1), (1, 0)] {
            let frames: Vec<_> = self.stores[from].take_frames().collect();
            receive(&mut self.stores[to], &frames);
        }

        if self.situation == Situation::Away {
            for (store, other) in self.stores.iter_mut().zip(["tokyo", "paris"]) {
                let others = [other, "oslo"].map(NodeName::new);
                store.update_stable(&others);
                store.forget_ids(&others, &Version::default());
                store.free_tombstones(&others, &Version::default(), |_| None);
            }
        }
    }

    /// Calls `measured` twice: with the work of executing the command, and with that of applying its changes at another
    /// store. Returns the size of these changes, and the bytes of tombstones and ids that they have added there.
    pub(super) fn measure(
        &mut self,
        line: &str,
        run: usize,
        measured: &mut dyn FnMut(Work<'_>),
    ) -> [usize; 2] {
        let args = self.args(line, run);
        let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        let [here, there] = &mut self.stores;
        let mut replies = Replies::default();
        let mut frames = Vec::new();

        let mut racing = Vec::new();
        if self.situation == Situation::Racing {
            // The detector of races has a budget for each millisecond.
            for store in [&mut *here, &mut *there] {
                store.set_time(store.now() + 10);
            }
            run_command(there, None, self.database, &args, &mut Replies::default());
            racing.extend(there.take_frames());
        }

        measured(&mut || {
            run_command(
                here,
                self.draft.as_mut(),
                self.database,
                &args,
                &mut replies,
            );
            frames.extend(self.draft.as_mut().unwrap_or(here).take_frames());
        });

        let receiver = if self.draft.is_some() {
            &mut *here
        } else {
            &mut *there
        };
        let kept = |store: &Store| store.tombstone_bytes() + store.keys.id_bytes();
        let before = kept(receiver);
        measured(&mut || receive(receiver, &frames));
        let added = kept(receiver).saturating_sub(before);

        if self.draft.is_some() {
            receive(there, &frames);
        }
        receive(here, &racing);
        self.exchange();
        self.record_replies(line, replies);
        [frames.iter().map(|frame| frame.bytes.len()).sum(), added]
    }

    /// Runs a command at a site, several times if the line begins with a count. A decision runs in the draft, if there
    /// is one.
    fn repeat(&mut self, site: usize, line: &str, run: usize, is_decision: bool) {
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
                self.draft.as_mut().filter(|_| is_decision),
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

/// Executes commands that are separated by `&`, in a store or in its draft. They are a transaction if the first is
/// `QUIPU.ONCE`.
fn run_command(
    store: &mut Store,
    draft: Option<&mut Store>,
    database: Database,
    words: &[&[u8]],
    replies: &mut Replies,
) {
    let calls = words.split(|word| word == b"&");
    let Some(draft) = draft else {
        once::begin_count(store, calls.clone());
        for call in calls {
            execute(store, database, call, replies);
        }
        once::end(store, Vec::new());
        return;
    };

    draft.set_time(store.now());
    draft::enter(draft, store);
    once::begin_count(draft, calls.clone());
    for call in calls {
        let command = CommandSpec::find(call).unwrap();
        draft::run(draft, store, database, command, &call[1..], replies);
    }
    once::end(draft, Vec::new());
    draft::leave(draft, store);
}
