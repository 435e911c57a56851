//! Finds the ignored tests, and the reason why plain `cargo test` leaves each one out.
//!
//! Test binaries do not list these reasons, so they are read from the sources. There are three forms:
//!
//! - `slow: REASON` says where the time goes. `cargo xtask test` always runs the test.
//! - `needs A, B and C` names tools of [`NEEDS`]. The test runs if they are present.
//! - `run by the step NAME` names the step that prepares and runs the test.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::tools::{
    CC, GIT, GO, NATS, NATS_CLUSTER, NATS_STRICT, NODE, NPM, PYTHON, PYTHON_CLIENTS, Tool,
};
use crate::tree;

/// The names that may follow `needs`, each with the tools that provide it.
const NEEDS: [(&str, &[Tool]); 19] = [
    ("cc", &[CC]),
    ("curl", &[Tool::Debian("curl", "curl")]),
    ("faketime", &[Tool::Debian("faketime", "faketime")]),
    ("git", &[GIT]),
    ("go", &[GO]),
    ("ioredis", &[NODE, NPM, Tool::NpmPackage("ioredis@5.11.1")]),
    ("nats-server", &[NATS]),
    ("nats-server-2.10", &[NATS, NATS_CLUSTER]),
    ("nats-server-2.12", &[NATS_STRICT]),
    ("node", &[NODE]),
    ("openssl", &[Tool::Debian("openssl", "openssl")]),
    ("prometheus", &[Tool::Unpacked("prometheus", "prometheus")]),
    ("python3", &[PYTHON]),
    ("redis-cli", &[Tool::Debian("redis-cli", "redis-tools")]),
    ("redis-py", &[PYTHON, PYTHON_CLIENTS]),
    // `redis-check-rdb` is the Redis server under another name. Unlike `redis-server`, its package starts no service.
    (
        "redis-server",
        &[Tool::Debian("redis-check-rdb", "redis-tools")],
    ),
    (
        "redis-server-7.4",
        &[Tool::CondaVersion("redis-server", "7.4")],
    ),
    ("unshare", &[Tool::Debian("unshare", "util-linux")]),
    ("valgrind", &[Tool::Debian("valgrind", "valgrind")]),
];

/// The names in [`NEEDS`] whose tests are compiled only for Linux. Other systems do not need these tools.
const LINUX_ONLY: [&str; 4] = ["faketime", "redis-server-7.4", "unshare", "valgrind"];

/// A test with the attribute `ignore`.
#[derive(Debug, PartialEq)]
pub(crate) struct Ignored {
    /// The name of its function.
    pub(crate) name: String,
    pub(crate) tools: Vec<Tool>,
    /// The step that runs it, if that is not the step `tests`.
    pub(crate) step: Option<String>,
}

impl Ignored {
    /// True if the step with this name can run it.
    fn can_run(&self, root: &Path, step: &str) -> bool {
        self.step.as_ref().is_none_or(|own| own == step)
            && self.tools.iter().all(|tool| tool.is_present(root))
    }
}

/// Returns the arguments of a test binary that skip the tests which lack a tool or belong to another step.
pub(crate) fn skip_arguments(root: &Path, step: &str) -> Result<Vec<String>> {
    let tests = scan(root)?.into_iter();
    let skipped = tests.filter(|test| !test.can_run(root, step));
    Ok(skipped
        .flat_map(|test| ["--skip".to_owned(), test.name])
        .collect())
}

/// Returns the ignored tests of the workspace. An unknown reason is an error, so no test is left out unnoticed.
pub(crate) fn scan(root: &Path) -> Result<Vec<Ignored>> {
    let mut tests = Vec::new();
    for path in tree::rust_files(root)? {
        let context = || path.display().to_string();
        let source = fs::read_to_string(&path).with_context(context)?;
        tests.extend(parse(&source).with_context(context)?);
    }
    Ok(tests)
}

/// Returns the ignored tests of one source file.
fn parse(source: &str) -> Result<Vec<Ignored>> {
    let mut tests = Vec::new();
    let mut lines = source.lines().map(str::trim);
    while let Some(attribute) = lines.find_map(|line| line.strip_prefix("#[ignore")) {
        let reason = attribute.split('"').nth(1).unwrap_or_default();
        let signature = lines
            .find_map(|line| line.trim_start_matches("async ").strip_prefix("fn "))
            .unwrap_or_default();
        let name = signature.split('(').next().unwrap_or_default().to_owned();

        let (tools, step) = if let Some(step) = reason.strip_prefix("run by the step ") {
            (Vec::new(), Some(step.to_owned()))
        } else if let Some(needs) = reason.strip_prefix("needs ") {
            (tools_of(needs)?, None)
        } else if reason.trim_end().starts_with("slow: ") {
            (Vec::new(), None)
        } else {
            bail!(
                "`{name}` must be ignored with \"slow: REASON\", \"needs TOOL\" or \"run by the step NAME\""
            );
        };
        tests.push(Ignored { name, tools, step });
    }
    Ok(tests)
}

/// Returns the tools for a list of names such as `git, cc and node`.
fn tools_of(needs: &str) -> Result<Vec<Tool>> {
    let mut tools = Vec::new();
    for need in needs.split(", ").flat_map(|part| part.split(" and ")) {
        let Some((_, providers)) = NEEDS.iter().find(|(name, _)| *name == need) else {
            bail!("a test needs `{need}`, which {} does not list", file!());
        };
        if cfg!(target_os = "linux") || !LINUX_ONLY.contains(&need) {
            tools.extend_from_slice(providers);
        }
    }
    Ok(tools)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_name_tools_or_a_step() {
        let source = "#[test]\n#[ignore = \"needs git, cc and node\"]\n#[expect(x)]\nfn one() {}\nfn helper() {}\n\
                      mod a {\n    #[ignore = \"run by the step upgrade\"]\n    fn two() {}\n}\n";
        let one = Ignored {
            name: "one".to_owned(),
            tools: vec![GIT, CC, NODE],
            step: None,
        };
        let two = Ignored {
            name: "two".to_owned(),
            tools: Vec::new(),
            step: Some("upgrade".to_owned()),
        };
        assert_eq!(parse(source).unwrap(), [one, two]);
    }

    #[test]
    fn a_slow_test_always_runs() {
        let tests = parse("#[ignore = \"slow: many seeds\"]\nfn one() {}\n").unwrap();
        assert!(tests[0].can_run(Path::new("."), "tests"));
    }

    #[test]
    fn a_test_cannot_be_ignored_for_another_reason() {
        for attribute in [
            "#[ignore]",
            "#[ignore = \"slow\"]",
            "#[ignore = \"slow: \"]",
            "#[ignore = \"flaky\"]",
            "#[ignore = \"needs luck\"]",
        ] {
            assert!(
                parse(&format!("{attribute}\nfn one() {{}}\n")).is_err(),
                "{attribute}"
            );
        }
    }
}
