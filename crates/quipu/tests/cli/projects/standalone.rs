//! Counters with known verdicts in the languages for which `quipu new` has no project.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::algorithms::{Algorithm, replace};
use super::habits::Habit;
use crate::{TempDir, run};

/// The algorithms of `counter.py` that `counter.rb` and `Counter.java` have too.
const ALGORITHMS: [&str; 3] = [
    "fence",
    "reply before the swap",
    "five reads without a fence",
];

/// A language whose interpreter runs under the native shim.
#[derive(Clone, Copy, Debug)]
pub(super) enum Standalone {
    Ruby,
    Java,
}

impl Standalone {
    pub(super) const ALL: [Self; 2] = [Self::Ruby, Self::Java];

    pub(super) fn algorithms() -> [Algorithm; 3] {
        ALGORITHMS.map(Algorithm::counter)
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Ruby => "ruby",
            Self::Java => "java",
        }
    }

    /// The ways to name the program after `--bin`.
    pub(super) const fn programs(self) -> &'static [&'static str] {
        match self {
            Self::Ruby => &["p/counter.rb", "ruby -- p/counter.rb"],
            Self::Java => &["java -- -jar p/counter.jar", "java -- -cp ./p Counter"],
        }
    }

    /// The command that runs the program in its directory.
    pub(super) const fn command(self) -> &'static str {
        match self {
            Self::Ruby => "ruby counter.rb",
            Self::Java => "java -jar counter.jar",
        }
    }

    /// Creates a directory with the program in `p`.
    pub(super) fn project(self, algorithm: Algorithm, habit: Habit) -> TempDir {
        let (name, source) = match self {
            Self::Ruby => ("counter.rb", include_str!("counter.rb")),
            Self::Java => ("Counter.java", include_str!("Counter.java")),
        };
        let source = replace(source, "\"fence\"", &format!("\"{}\"", algorithm.name));
        let source = replace(&source, "\"None\"", &format!("\"{habit:?}\""));

        let dir = TempDir::new();
        let path = dir.path("p").join(name);
        fs::create_dir(dir.path("p")).unwrap();
        fs::write(&path, source).unwrap();

        match self {
            Self::Ruby => fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap(),
            Self::Java => {
                let script = "javac Counter.java && jar cfe counter.jar Counter Counter.class";
                let built = run("sh", &["-c", script], dir.path("p"));
                assert_eq!(built.code, Some(0), "{built:?}");
            }
        }
        dir
    }
}
