//! Compares the stories of small situations with the files in `tests/golden`.
//!
//! Each file begins with a script: the nodes and their settings, then the clients' operations and the faults, each with
//! its time. The story follows. With `search`, it is the story of the shortest wrong execution instead.
//!
//! A story changes when the behaviour of a node, the network or a service changes. `QUIPU_GOLDEN=write cargo test -p
//! quipu-harness --test integration golden` updates the files; review the difference before you commit it.

use std::fmt::Debug;
use std::fs;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::cause::story;
use quipu_harness::history::{Action, Options, Plan, Script, ScriptedOperation, TimedFault};
use quipu_harness::model_check::{Bounds, Rule};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Settings};
use quipu_sim::{Fault, Partition};

/// The line between the script and the story.
const SEPARATOR: &str = "---\n";

/// The content of a script.
struct Situation {
    kind: BuiltIn,
    settings: Settings,
    options: Options,
    script: Script,
    /// The number of operations in each execution of a search.
    search: Option<usize>,
}

fn parse<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.trim()
        .parse()
        .unwrap_or_else(|error| panic!("`{text}`: {error:?}"))
}

/// Parses `n2` or `2` as a number.
fn parse_node<T: FromStr<Err: Debug>>(name: &str) -> T {
    parse(name.strip_prefix('n').unwrap_or(name))
}

fn parse_action(text: &str) -> Action {
    match *text.split(' ').collect::<Vec<_>>() {
        ["read"] => Action::Read,
        ["add", delta] => Action::Add(parse(delta)),
        ["add", "element", element] => Action::AddElement(parse(element)),
        ["add", quantity, product] => Action::AddItem {
            product: product.into(),
            quantity: parse(quantity),
        },
        ["remove", "element", element] => Action::RemoveElement(parse(element)),
        ["remove", product] => Action::RemoveItem(product.into()),
        ["write", value] => Action::Write {
            value: parse(value),
            blind: false,
        },
        ["insert", text, "at", at, "‰"] => Action::Insert {
            at: parse(at),
            text: text.into(),
        },
        ["delete", length, "at", at, "‰"] => Action::Delete {
            at: parse(at),
            length: parse(length),
        },
        _ => panic!("`{text}` is not an operation"),
    }
}

impl Situation {
    fn parse(script: &str) -> Self {
        let kind = BuiltIn::Echo;
        let settings = Settings::default();
        let options = Options {
            strict: true,
            ..Options::default()
        };
        let mut situation = Self {
            kind,
            settings,
            options,
            script: Script::default(),
            search: None,
        };

        for line in script.lines() {
            match (line.split_once(" ms  "), line.split_once(": ")) {
                (Some((at, event)), _) => situation.add(Duration::from_millis(parse(at)), event),
                (None, Some((name, value))) => situation.set(name, value),
                (None, None) => panic!("`{line}` is neither a setting nor an event"),
            }
        }
        situation
    }

    /// Applies a line of the form `name: value`.
    fn set(&mut self, name: &str, value: &str) {
        match (name, value.split_once(' ')) {
            ("nodes", Some((count, kind))) => {
                self.kind = parse(kind);
                self.options.workload = parse(self.kind.serves()[0]);
                self.options.node_count = parse(count);
                self.options.concurrency = parse(count);
                self.script.final_reads = (0..self.options.concurrency).collect();
            }
            ("fence", _) => self.settings.fence = parse(value),
            ("without", _) => self.settings.without = Some(parse(value)),
            ("seq-kv", _) => self.options.seq_kv = parse(value),
            ("final reads", _) => {
                self.script.final_reads = value.split(", ").map(parse_node).collect();
            }
            ("search", Some((operations, "operations"))) => self.search = Some(parse(operations)),
            _ => panic!("there is no setting `{name}: {value}`"),
        }
    }

    /// Adds an operation (`n0: add 3`) or a fault (`kill n0`) to the script.
    fn add(&mut self, at: Duration, event: &str) {
        if let Some((name, text)) = event.split_once(": ") {
            let operation = ScriptedOperation {
                at,
                worker: parse_node(name),
                action: parse_action(text),
            };
            return self.script.operations.push(operation);
        }

        let fault = match event.split_once(' ') {
            None if event == "heal" => Fault::Heal,
            Some(("isolate", name)) => Fault::Partition(Partition::isolating(
                &[parse_node(name)],
                self.options.node_count,
            )),
            Some(("kill", name)) => Fault::Kill(vec![parse_node(name)]),
            Some(("restart", name)) => Fault::Restart(vec![parse_node(name)]),
            _ => panic!("`{event}` is not a fault"),
        };
        self.script.faults.push(TimedFault { at, fault });
    }

    /// Runs or searches the situation, and returns its story.
    fn story(self) -> String {
        let Self {
            kind,
            settings,
            options,
            script,
            search,
        } = self;

        if let Some(operations) = search {
            return counterexample(kind, &settings, options.node_count, operations);
        }

        let make: MakeNode = Arc::new(move || kind.build(&settings));
        let (run, checked) =
            simulate(&options, &Plan::Script(script), 3, &make, true).expect("it runs");
        story::lines(&story::narrate(&run, &checked)).join("\n") + "\n"
    }
}

/// The shortest wrong execution on a sequentially consistent store.
fn counterexample(kind: BuiltIn, settings: &Settings, nodes: u16, operations: usize) -> String {
    let settings = Settings {
        attempts: 3,
        ..settings.clone()
    };
    let bounds = Bounds {
        nodes,
        operations,
        lose: 0,
        timers: 2,
        states: 5_000_000,
    };

    crate::searching::counterexample(kind, &settings, Rule::Definition, bounds).to_string()
}

#[test]
fn every_story_matches_its_golden_file() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let write = std::env::var_os("QUIPU_GOLDEN").is_some_and(|value| value == "write");
    let mut differing = Vec::new();

    for file in fs::read_dir(dir).expect("the directory exists") {
        let path = file.expect("the directory can be listed").path();
        let text = fs::read_to_string(&path).expect("a text file");
        let script = text.split(SEPARATOR).next().unwrap_or_default();
        let actual = format!("{script}{SEPARATOR}{}", Situation::parse(script).story());
        if write {
            fs::write(&path, actual).expect("the file can be written");
        } else if text != actual {
            differing.push(format!("{} has changed:\n{actual}", path.display()));
        }
    }

    assert!(
        differing.is_empty(),
        "{}\nQUIPU_GOLDEN=write cargo test -p quipu-harness --test integration golden writes the stories anew",
        differing.join("\n")
    );
}
