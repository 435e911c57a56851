//! Algorithms with known verdicts, for challenge 4 and the CRDT tasks.

use std::fs;

use quipu_lessons::task::Language::{self, Go, JavaScript, Python, Rust};

use super::habits::Habit;
use super::quipu;
use crate::TempDir;

pub(super) const CHALLENGE: &str = "4";

/// The tasks. Each has the name of its workload.
const TASKS: [&str; 6] = [
    "g-counter",
    "pn-counter",
    "or-set",
    "mv-register",
    "cart",
    "text",
];

/// The names in `counter.py`.
const CORRECT_COUNTERS: [&str; 4] = ["fence", "poll", "slow poll", "batch"];
const WRONG_COUNTERS: [&str; 9] = [
    "reply before the swap",
    "batch acknowledges too much",
    "start writes 0",
    "start writes 0 if missing",
    "10 swaps at most",
    "40 swaps at most",
    "rival's swap taken for its own",
    "five reads without a fence",
    "read fails on a missing key",
];

/// The names in `timers.js`.
const CORRECT_TIMERS: [&str; 3] = ["flush", "poll with a fence", "repair"];
const WRONG_TIMERS: [&str; 3] = [
    "flush by a write",
    "poll overwrites the count",
    "repair by a write",
];
/// These are right if they ask often enough in the quiet time.
const LUCKY_TIMERS: [&str; 2] = ["poll without a fence", "poll with a swap to itself"];

/// The periods of the timers, in milliseconds.
pub(super) const PERIODS: [u32; 4] = [50, 200, 1000, 5000];

/// A text in the solution for a language, and its replacement.
type Edit = (Language, &'static str, &'static str);

const KEEPS_REMOVED: &[Edit] = &[
    (Python, "if not covers(", "if True or covers("),
    (JavaScript, "if (!covers(", "if (true || covers("),
];

/// Mistakes in a solution: the exercise, a name, and the edit in each language.
const MISTAKES: [(&str, &str, &[Edit]); 8] = [
    (
        CHALLENGE,
        "swap of a read changes nothing",
        &[
            (Python, " + 1", " * 0"),
            (JavaScript, " + 1", " * 0"),
            (Go, " + 1", " * 0"),
            (Rust, " + 1", " * 0"),
        ],
    ),
    (
        "g-counter",
        "merge overwrites",
        &[
            (Python, "max(s[\"counts\"][n], count)", "count"),
            (
                JavaScript,
                "Math.max(s.counts[n], event.counts[n])",
                "event.counts[n]",
            ),
        ],
    ),
    (
        "pn-counter",
        "merge overwrites",
        &[
            (Python, "max(mine[n], count)", "count"),
            (JavaScript, "Math.max(mine[n], theirs[n])", "theirs[n]"),
            (Go, "max(mine[node], count)", "count"),
            (Rust, "count.max(*known)", "count"),
        ],
    ),
    (
        "pn-counter",
        "merge skips equal sums",
        &[
            (
                Python,
                "in theirs.items():",
                "in theirs.items() if sum(mine.values()) != sum(theirs.values()) else []:",
            ),
            (
                JavaScript,
                "for (const n in theirs)",
                "if (sum(mine) !== sum(theirs)) for (const n in theirs)",
            ),
        ],
    ),
    ("or-set", "merge restores what was removed", KEEPS_REMOVED),
    (
        "mv-register",
        "merge restores what was removed",
        KEEPS_REMOVED,
    ),
    ("cart", "merge restores what was removed", KEEPS_REMOVED),
    (
        "text",
        "merge restores what was removed",
        &[
            (Python, "own[\"deleted\"] or ", ""),
            (JavaScript, "deleted ||=", "deleted ="),
        ],
    ),
];

/// An algorithm in one language.
#[derive(Clone, Copy)]
pub(super) struct Algorithm {
    pub(super) exercise: &'static str,
    pub(super) name: &'static str,
    pub(super) language: Language,
    source: Source,
}

#[derive(Clone, Copy)]
enum Source {
    Starter,
    Solution,
    EditedSolution(&'static str, &'static str),
    Counter,
    /// An algorithm of `timers.js`, with its period.
    Timer(u32),
}

impl Algorithm {
    pub(super) fn all() -> Vec<Self> {
        let counters = CORRECT_COUNTERS.into_iter().chain(WRONG_COUNTERS);
        let mut all: Vec<_> = counters.map(Self::counter).collect();
        all.extend(PERIODS.into_iter().flat_map(Self::timers));
        let mut push = |exercise, name, language, source| {
            all.push(Self {
                exercise,
                name,
                language,
                source,
            });
        };

        for exercise in [CHALLENGE].into_iter().chain(TASKS) {
            for language in Language::ALL {
                push(exercise, "starter", language, Source::Starter);
                push(exercise, "solution", language, Source::Solution);
            }
        }
        for (exercise, name, edits) in MISTAKES {
            for (language, from, to) in edits {
                push(exercise, name, *language, Source::EditedSolution(from, to));
            }
        }
        all
    }

    /// An algorithm of `counter.py`.
    pub(super) fn counter(name: &'static str) -> Self {
        assert!(
            CORRECT_COUNTERS.contains(&name) || WRONG_COUNTERS.contains(&name),
            "{name}"
        );
        Self {
            exercise: CHALLENGE,
            name,
            language: Python,
            source: Source::Counter,
        }
    }

    /// An algorithm of `timers.js`.
    pub(super) const fn timer(name: &'static str, period: u32) -> Self {
        Self {
            exercise: CHALLENGE,
            name,
            language: JavaScript,
            source: Source::Timer(period),
        }
    }

    pub(super) fn timers(period: u32) -> impl Iterator<Item = Self> {
        let names = CORRECT_TIMERS
            .into_iter()
            .chain(WRONG_TIMERS)
            .chain(LUCKY_TIMERS);
        names.map(move |name| Self::timer(name, period))
    }

    /// The name, with the period of a timer.
    pub(super) fn title(self) -> String {
        match self.source {
            Source::Timer(period) => format!("{} every {period} ms", self.name),
            _ => self.name.to_owned(),
        }
    }

    pub(super) fn is_correct(self) -> bool {
        match self.source {
            Source::Solution => true,
            Source::Counter => CORRECT_COUNTERS.contains(&self.name),
            Source::Timer(period) if LUCKY_TIMERS.contains(&self.name) => period <= 1000,
            Source::Timer(_) => CORRECT_TIMERS.contains(&self.name),
            Source::Starter | Source::EditedSolution(..) => false,
        }
    }

    /// True if the habit changes no result. The tasks have no store, and polls keep a node up to date, which repairs a
    /// stale read.
    pub(super) fn is_unaffected_by(self, habit: Habit) -> bool {
        let reads_stale = [
            "five reads without a fence",
            "swap of a read changes nothing",
            LUCKY_TIMERS[0],
            LUCKY_TIMERS[1],
            "repair by a write",
        ]
        .contains(&self.name);
        habit != Habit::Polls || (self.exercise == CHALLENGE && !reads_stale)
    }

    /// Creates a directory with the project `p`.
    pub(super) fn project(self, habit: Habit) -> TempDir {
        let dir = TempDir::new();
        let created = quipu(
            &dir,
            &format!("new {} --lang {} p", self.exercise, self.language.name()),
        );
        assert_eq!(created.code, Some(0), "{created:?}");

        let path = dir.path("p").join(self.language.source_path());
        let solution = || quipu(&dir, "check p --solution").stdout;
        let source = match self.source {
            Source::Starter => fs::read_to_string(&path).unwrap(),
            Source::Solution => solution(),
            Source::EditedSolution(from, to) => replace(&solution(), from, to),
            Source::Counter => replace(
                include_str!("counter.py"),
                "\"fence\"",
                &format!("\"{}\"", self.name),
            ),
            Source::Timer(period) => {
                let source = replace(
                    include_str!("timers.js"),
                    "\"flush\"",
                    &format!("\"{}\"", self.name),
                );
                replace(&source, "1000", &period.to_string())
            }
        };
        fs::write(path, habit.add_to(&source, self.language)).unwrap();
        dir
    }
}

/// Replaces the first `from`, which must exist.
pub(super) fn replace(source: &str, from: &str, to: &str) -> String {
    assert!(source.contains(from), "no `{from}` in:\n{source}");
    source.replacen(from, to, 1)
}
