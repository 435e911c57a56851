//! Divides the tests of the workspace into groups. Each group is a step, so a change repeats only some of them.

/// The packages that do not depend on the nodes or on the server.
pub(crate) const LIBRARY: &[&str] = &[
    "quipu-crdt",
    "quipu-histories",
    "quipu-laws",
    "quipu-replica",
    "quipu-text-file",
];

/// The server's pure core, and its simulator.
pub(crate) const STORE: &[&str] = &[
    "quipu-lua",
    "quipu-rdb",
    "quipu-simulation",
    "quipu-site",
    "quipu-store",
];

pub(crate) const HARNESS: &[&str] = &[
    "quipu-harness",
    "quipu-maelstrom",
    "quipu-node",
    "quipu-sim",
    "quipu-study",
];

pub(crate) const LESSONS: &[&str] = &["quipu-lessons", "quipu-web"];

/// The tests of the harness that start processes or servers, with timeouts in real time.
const HARNESS_IN_REAL_TIME: &str = "package(=quipu-harness) & test(/^(processes|world)::/)";

/// A group of tests. A test belongs to the first group that selects it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Group {
    /// The tests that read the manual, which have `manual` in their name, and xtask's checks of the repository.
    Manual,
    Library,
    Store,
    Harness,
    Lessons,
    Server,
    /// The command line, and every test that no other group selects.
    Other,
}

impl Group {
    const ALL: [Self; 7] = [
        Self::Manual,
        Self::Library,
        Self::Store,
        Self::Harness,
        Self::Lessons,
        Self::Server,
        Self::Other,
    ];

    /// True if most of its tests wait for other processes, in real time.
    pub(crate) const fn mostly_waits(self) -> bool {
        matches!(self, Self::Manual | Self::Server | Self::Other)
    }

    /// Its tests, as a filterset of cargo-nextest.
    pub(super) fn filterset(self) -> String {
        let earlier = Self::ALL.into_iter().take_while(|group| *group != self);
        earlier.fold(format!("({})", self.selection()), |tests, group| {
            format!("{tests} - ({})", group.selection())
        })
    }

    fn selection(self) -> String {
        match self {
            Self::Manual => "test(manual) | package(=xtask)".to_owned(),
            Self::Library => packages(LIBRARY),
            Self::Store => packages(STORE),
            Self::Harness => format!("({}) - ({HARNESS_IN_REAL_TIME})", packages(HARNESS)),
            Self::Lessons => packages(LESSONS),
            Self::Server => packages(&["quipu-admin", "quipu-server"]) + " | binary(=serve)",
            Self::Other => "all()".to_owned(),
        }
    }
}

/// The filterset that selects the tests of these packages.
pub(super) fn packages(names: &[impl AsRef<str>]) -> String {
    let names = names.iter().map(AsRef::as_ref);
    let filters: Vec<_> = names.map(|name| format!("package(={name})")).collect();
    filters.join(" | ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ci::{Action, steps};

    #[test]
    fn each_group_has_one_step_in_the_test_suite() {
        for group in Group::ALL {
            let steps = steps::TEST
                .iter()
                .filter(|step| matches!(step.action, Action::Test(own) if own == group));
            assert_eq!(steps.count(), 1, "{group:?}");
        }
    }
}
