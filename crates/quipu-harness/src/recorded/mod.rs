//! Loads histories from files, so that they can be checked again: Quipu's (`history.jsonl`), and those of Maelstrom and
//! Jepsen (`history.edn`, `history.txt` or the log), also compressed or in an archive.
//!
//! A history lacks the options of its run. They come from `results.json` for Quipu's runs, and from the log for
//! Maelstrom's. The rest is guessed from the content, or set by the caller.
//!
//! - `source` finds the text of a history, and the files next to it.
//! - `event` parses the text into events. `values` reads JSON, `edn` reads EDN, and `printed` Jepsen's text form.
//! - `model` recognizes the workload, or names a model that Quipu lacks.
//! - `transactions`, `registers` and `kafka` bring Jepsen's events into one form. `unpaired` adds missing events,
//!   `numbering` replaces keys and values by numbers, and `order` makes the times follow the file.
//! - `pairs` combines invocations and completions into operations.
//! - `maelstrom` converts Maelstrom's values and guesses options. `finals` infers the final reads, and `nemesis` the
//!   faults.
//! - `remarks` explains the findings.
//!
//! Maelstrom demands that each kind of operation succeeds once. If a history fails only this rule, the summary says so.
//! For one register without a key, as Knossos and Porcupine check it, the rule counts only with `--strict`.

mod edn;
mod error;
mod event;
mod finals;
mod kafka;
mod maelstrom;
mod model;
mod nemesis;
mod numbering;
mod order;
mod pairs;
mod printed;
mod registers;
mod remarks;
mod source;
#[cfg(test)]
mod tests;
mod transactions;
mod unpaired;
mod values;

use std::path::{Path, PathBuf};

use quipu_node::{Time, Value};
use quipu_sim::{MessageCounts, NetworkStats};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::cause::check_run;
use crate::check::{Checked, ReadCheck, ReadCheckName};
use crate::file_error::FileError;
use crate::history::{ConsistencyModels, Import, Mistake, OptionError, Options, Run, Workload};
use crate::workload::rules;
use error::HistoryError;
use event::{Event, Events, MAX_NODES};
use source::Source;

/// The verb in "cannot analyze FILE".
const TASK: &str = "analyze";

/// The maximum number of workers that the options allow.
const MAX_WORKERS: u32 = 100_000;

/// Options that the caller sets, because the history lacks them or to check it differently.
#[derive(Clone, Debug, Default)]
pub struct OptionOverrides {
    /// The workload.
    pub workload: Option<Workload>,
    /// The models that transactions must satisfy.
    pub consistency_models: Option<ConsistencyModels>,
    /// The number of nodes.
    pub node_count: Option<u16>,
    /// The minimum fraction of operations that must succeed.
    pub availability: Option<f64>,
    /// True if the checks of every read decide the verdict too.
    pub strict: bool,
}

/// A run that was read from a file.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// The file that holds the history.
    pub file: PathBuf,
    /// The options of the run, as far as they are known.
    pub options: Options,
    /// The name of the node, if it is known.
    pub node: Option<String>,
    /// The run, without its messages.
    pub run: Run,
    /// The seed of the run. Maelstrom has none.
    pub seed: Option<u64>,
    /// True if the run was in virtual time.
    pub is_virtual: bool,
    /// The line of the last event if it is truncated. That event is left out.
    pub cut_off: Option<usize>,
    /// True if the nodes' protocol mistakes decide the verdict too.
    applies_mistakes: bool,
    /// The checks for which the history lacks the data.
    unrecorded: &'static [ReadCheckName],
}

/// The parts of `results.json` that a history lacks.
#[derive(Deserialize)]
struct Results {
    /// The options. Those of an analyzed history are incomplete.
    options: Json,
    #[serde(default)]
    net: Json,
    #[serde(rename = "server-messages-unknown?", default)]
    lacks_server_messages: bool,
    node: String,
    #[serde(rename = "interrupted?", default)]
    interrupted: bool,
    #[serde(default)]
    mistakes: Vec<Mistake>,
    /// The finding about protocol mistakes. It is there only if they count.
    protocol: Option<serde::de::IgnoredAny>,
    /// The command that runs the test again. Runs in virtual time have none, because they can be repeated exactly.
    command: Option<String>,
    #[serde(default)]
    import: Import,
}

impl Recorded {
    /// Reads a history. `path` is its file, the directory of a run, a directory of runs such as Maelstrom's `store`
    /// (for its latest run), an archive, or `-` for stdin.
    pub fn load(path: &Path, overrides: &OptionOverrides) -> Result<Self, FileError> {
        let mut source = Source::find(path)?;
        Self::from_source(&mut source, overrides)
            .map_err(|error| FileError::new(TASK, &source.file, error))
    }

    /// Reads a history from its text.
    pub fn from_text(text: &str, overrides: &OptionOverrides) -> Result<Self, FileError> {
        let mut source = Source::from_text(text);
        Self::from_source(&mut source, overrides)
            .map_err(|error| FileError::new(TASK, &source.file, error))
    }

    fn from_source(source: &mut Source, overrides: &OptionOverrides) -> Result<Self, HistoryError> {
        let mut events = event::read(&source.text)?;
        if source.is_cut_off {
            events.cut_off.get_or_insert(source.text.lines().count());
            events.is_complete = false;
        }
        // The text may be hundreds of megabytes, and is no longer needed.
        source.text = String::new();

        let cut_off = events.cut_off;
        let is_timed = events.is_timed;
        let own = events
            .is_from_quipu
            .then(|| from_quipu(&events.list, source, overrides));
        let mut recorded = match own {
            Some(Ok(recorded)) => recorded,
            Some(Err(error)) if error.is_unpaired() => return Err(error),
            // A test of Jepsen may record the same fields as Quipu, but its values have other forms.
            Some(Err(_)) | None => from_jepsen(events, source, overrides)?,
        };
        recorded.cut_off = cut_off;
        recorded.run.lacks_times = !is_timed;
        Ok(recorded)
    }

    fn new(file: &Path, options: Options, run: Run) -> Self {
        Self {
            file: file.into(),
            options,
            node: None,
            run,
            seed: None,
            is_virtual: false,
            cut_off: None,
            applies_mistakes: false,
            unrecorded: &[],
        }
    }

    /// Checks the history.
    pub fn check(&self) -> Checked {
        let mut checked = check_run(&self.options, &self.run);
        if self.applies_mistakes {
            checked.apply_mistakes(&self.run.mistakes);
        }

        for check in checked
            .reads
            .iter_mut()
            .filter(|check| self.unrecorded.contains(&check.name))
        {
            *check = ReadCheck {
                is_recorded: false,
                ..ReadCheck::new(check.name)
            };
        }

        remarks::separate_success_rule(&self.options, &self.run, &mut checked);
        remarks::add_legends(&self.run, &mut checked);
        checked
    }
}

impl Results {
    /// The message counts, which are 0 if they are absent.
    fn network(&self) -> NetworkStats {
        let counts = |kind: &str| {
            let count = |name: &str| self.net[kind][name].as_u64().unwrap_or(0);
            MessageCounts {
                send_count: count("send-count"),
                recv_count: count("recv-count"),
                msg_count: count("msg-count"),
            }
        };
        NetworkStats {
            all: counts("all"),
            clients: counts("clients"),
            servers: counts("servers"),
        }
    }
}

impl OptionOverrides {
    /// The names of the options that are known: those `stored` with the run, those that every history shows, and those
    /// that the caller gives.
    fn known_options<'a>(&self, stored: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let others = [
            ("workload", true),
            ("concurrency", true),
            ("strict", true),
            ("consistency_models", self.consistency_models.is_some()),
            ("node_count", self.node_count.is_some()),
            ("availability", self.availability.is_some()),
        ];
        let others = others
            .into_iter()
            .filter_map(|(name, is_known)| is_known.then_some(name));
        stored
            .into_iter()
            .chain(others)
            .map(str::to_owned)
            .collect()
    }

    /// Applies the overrides to `options`, and validates the result.
    fn apply_to(&self, mut options: Options) -> Result<Options, OptionError> {
        options.workload = self.workload.unwrap_or(options.workload);
        options.node_count = self.node_count.unwrap_or(options.node_count);
        options.availability = self.availability.or(options.availability);
        options.strict |= self.strict;
        if let Some(models) = &self.consistency_models {
            options.consistency_models = models.clone();
        }

        options.validate()?;
        Ok(options)
    }
}

/// Reads a history that Quipu has written.
fn from_quipu(
    events: &[Event],
    source: &mut Source,
    overrides: &OptionOverrides,
) -> Result<Recorded, HistoryError> {
    // Without valid results, the options are guessed.
    let results = source.read_sibling("results.json");
    let results: Option<Results> =
        results.and_then(|bytes| serde_json::from_str(&quipu_text_file::decode(&bytes).text).ok());
    let stored = results
        .as_ref()
        .and_then(|results| parse_options(&results.options));
    let results = if stored.is_some() { results } else { None };

    let names = results
        .as_ref()
        .and_then(|results| results.options.as_object())
        .into_iter()
        .flat_map(|it| it.keys());
    let known_options = Some(overrides.known_options(names.map(String::as_str)));
    let mut run = Run {
        known_options,
        ..Run::default()
    };

    let saved = match stored {
        Some(stored) if run.knows_option("node_count") => stored,
        Some(stored) => {
            let overrides = OptionOverrides {
                workload: Some(stored.workload),
                ..OptionOverrides::default()
            };
            Options {
                node_count: guess_options(source, events, &overrides)?.node_count,
                ..stored
            }
        }
        None => guess_options(source, events, overrides)?,
    };
    let options = overrides.apply_to(saved)?;

    run.history = pairs::operations(events, &options, |event| event.value.clone())?;
    if results.is_none() && rules(options.workload).has_final_reads() {
        finals::mark(&mut run.history, true, false);
    }
    run.assumes_models =
        options.workload.has_transactions() && !run.knows_option("consistency_models");
    run.faults = events.iter().filter_map(Event::fault).collect();
    set_times(&mut run, events);

    let mut recorded = Recorded::new(&source.file, options, run);
    if let Some(results) = results {
        recorded.run.network = results.network();
        recorded.run.lacks_server_messages = results.lacks_server_messages;
        recorded.node = Some(results.node);
        recorded.seed = recorded
            .run
            .knows_option("seed")
            .then_some(recorded.options.seed);
        recorded.is_virtual = results.command.is_none();
        recorded.applies_mistakes = results.protocol.is_some();
        recorded.run.mistakes = results.mistakes;
        recorded.run.import = results.import;
        recorded.run.interrupted = results.interrupted;
    }
    Ok(recorded)
}

/// Reads a history of Jepsen, Maelstrom or a tool with their format.
fn from_jepsen(
    mut read: Events,
    source: &mut Source,
    overrides: &OptionOverrides,
) -> Result<Recorded, HistoryError> {
    let named = named_workload(source, overrides);
    transactions::normalize(&mut read.list, named);
    model::ensure_supported(&read.list, named.is_some())?;

    let settings = maelstrom::Settings::new(source);
    let (options, logged) = settings.apply_to(guess_options(source, &read.list, overrides)?);
    let options = overrides.apply_to(options)?;

    let mut import = normalize(options.workload, &mut read, source)?;
    let Events {
        list: events,
        is_timed,
        is_complete,
        ..
    } = read;
    let normalized_value = |event: &Event| maelstrom::normalized_value(options.workload, event);
    let mut history = pairs::operations(&events, &options, normalized_value)?;
    if options.workload == Workload::GSet {
        let is_marked = history.iter().any(|op| op.is_final);
        finals::mark_for_set(&mut history, is_timed, is_complete);
        if !is_timed && !is_marked && history.iter().filter(|op| op.is_final).count() > 1 {
            import.notes.push(finals::ASSUMED_FOR_SET.into());
        }
    } else if rules(options.workload).has_final_reads() {
        finals::mark(&mut history, is_timed, is_complete);
    }

    let is_counter = matches!(options.workload, Workload::GCounter | Workload::PnCounter);
    if is_counter && !history.iter().any(|op| op.is_final) {
        import.notes.push(finals::MISSING_FOR_COUNTER.into());
    }

    let faults = nemesis::Faults::read(&events, &settings.nodes());
    import.faults = faults.others;
    let mut run = Run {
        history,
        faults: faults.partitions,
        import,
        known_options: Some(overrides.known_options(logged)),
        ..Run::default()
    };
    run.assumes_models =
        options.workload.has_transactions() && !run.knows_option("consistency_models");
    set_times(&mut run, &events);

    let unrecorded = if options.workload == Workload::Kafka {
        kafka::UNRECORDED
    } else {
        &[]
    };
    Ok(Recorded {
        node: settings.program(),
        unrecorded,
        ..Recorded::new(&source.file, options, run)
    })
}

/// Converts Jepsen's events to pairs in Maelstrom's form, with increasing times.
fn normalize(
    workload: Workload,
    read: &mut Events,
    source: &mut Source,
) -> Result<Import, HistoryError> {
    let events = &mut read.list;
    let mut import = Import::default();
    import.notes.extend(order::contradiction(events));

    if workload == Workload::Kafka {
        kafka::restore_polls(events, source)?;
        kafka::remove_crashes(events);
    }
    unpaired::repair(workload, events, read.has_processes, &mut import)?;
    if workload == Workload::LinKv {
        let key = source.key().unwrap_or("0");
        let key = key
            .parse::<u64>()
            .map_or_else(|_| Value::text(key), Value::from);
        registers::normalize(events, &key, &mut import)?;
    }

    numbering::apply(workload, events, &mut import);
    if workload == Workload::Kafka {
        kafka::normalize(events, read.is_complete);
    }
    order::follow_file(events);
    Ok(import)
}

/// The workload that the caller or the directory of the run names.
fn named_workload(source: &Source, overrides: &OptionOverrides) -> Option<Workload> {
    overrides
        .workload
        .or_else(|| maelstrom::guess_workload_from_path(source.run_directory()))
}

/// Reads options from their JSON. Missing ones get their defaults.
fn parse_options(json: &Json) -> Option<Options> {
    serde_json::from_slice(json.to_string().as_bytes()).ok()
}

/// Guesses the options from the history itself and from its path.
fn guess_options(
    source: &Source,
    events: &[Event],
    overrides: &OptionOverrides,
) -> Result<Options, HistoryError> {
    let workload =
        named_workload(source, overrides).map_or_else(|| model::guess_workload(events), Ok)?;

    let concurrency = maelstrom::guess_worker_count(events).min(MAX_WORKERS);
    let nodes = events
        .iter()
        .filter_map(|event| event.node)
        .max()
        .map(|last| last.saturating_add(1));
    Ok(Options {
        workload,
        concurrency,
        // By default, each node has one worker.
        node_count: nodes
            .or_else(|| concurrency.try_into().ok())
            .unwrap_or(1)
            .min(MAX_NODES),
        ..Options::default()
    })
}

/// Sets the beginning and the end of the load, and the end of the run.
fn set_times(run: &mut Run, events: &[Event]) {
    let times = || events.iter().map(|event| event.at);
    run.began = times().min().unwrap_or(Time::ZERO);
    run.ended = times().max().unwrap_or(Time::ZERO);
    let load = run
        .history
        .iter()
        .filter(|op| !op.is_final)
        .map(|op| op.completed);
    run.healed = load.max().unwrap_or(run.began);
}
