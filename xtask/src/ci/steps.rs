//! The table of steps: their names, their order, their tools and their inputs.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::inputs::Inputs;
use super::rust_tests::groups::{self, Group};
use super::rust_tests::ignored;
use super::{
    Action, QUIPU, Step, counting, deployment, determinism, end_to_end, go_examples, macos, readme,
    runtimes, rust_tests, study, views,
};
use crate::command::{cargo, run};
use crate::delegate::{check_interop, engines};
use crate::js::{npm, web};
use crate::release::{packages, previous};
use crate::style::{format, lint, tidy};
use crate::tools::toolchain::{MACOS, WASM};
use crate::tools::{
    self, CC, CHROMIUM, GIT, GO, JDK, NATS, NATS_STRICT, NGINX, NODE, NPM, PYTHON, PYTHON_CLIENTS,
    REDIS_CLI, RUBY, Tool,
};
use crate::verify::seeds::{self, SeedOptions};
use crate::verify::{museum, proofs};

const fn step(
    name: &'static str,
    description: &'static str,
    tools: &'static [Tool],
    check: fn(&Path) -> Result<()>,
) -> Step {
    Step {
        name,
        description,
        tools,
        inputs: Inputs::ALL_FILES,
        action: Action::Call(check),
        is_computing: false,
    }
}

const fn tests(name: &'static str, description: &'static str, group: Group) -> Step {
    Step {
        name,
        description,
        tools: &[],
        inputs: Inputs::ALL_FILES,
        action: Action::Test(group),
        is_computing: !group.mostly_waits(),
    }
}

const fn tests_under_load(name: &'static str, description: &'static str, group: Group) -> Step {
    Step {
        action: Action::TestUnderLoad(group),
        ..tests(name, description, group)
    }
}

const NPM_MODULES: Tool = Tool::NodeModules("npm");
const WEB_MODULES: Tool = Tool::NodeModules("web");
const COURSE_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    CHROMIUM,
    Tool::Debian("chromedriver", "chromium-driver"),
    GO,
    PYTHON,
    REDIS_CLI,
    WEB_MODULES,
    Tool::RustTarget(WASM),
];
const BUNDLER_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    CHROMIUM,
    REDIS_CLI,
    NPM_MODULES,
    Tool::RustTarget(WASM),
];
const FIREFOX_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    Tool::Debian("firefox", "firefox-esr"),
    Tool::Conda("geckodriver"),
    WEB_MODULES,
    Tool::RustTarget(WASM),
];
const SCENARIO_TOOLS: &[Tool] = &[NATS_STRICT, Tool::Debian("openssl", "openssl")];
const NPM_TOOLS: &[Tool] = &[
    NODE,
    NPM,
    GIT,
    CHROMIUM,
    NATS,
    NGINX,
    REDIS_CLI,
    NPM_MODULES,
    Tool::RustTarget(WASM),
];

/// Every package of the workspace.
const RUST: Inputs = Inputs::of(&[]).with(&["bench/programs", "crates", "server", "tests"]);
/// Everything but the manual.
const CODE: Inputs = Inputs::of(&[]).with(&[
    "bench/programs",
    "crates",
    "museum",
    "npm",
    "proofs",
    "server",
    "tests",
    "web",
]);
const LIBRARY: Inputs = Inputs::of(groups::LIBRARY).with(&["proofs"]);
const PROOFS: Inputs = Inputs::of(&[]).with(&["proofs"]);

/// The program, for steps that start servers.
const SERVER: Inputs = Inputs::of(&["quipu"]).without(&[
    "crates/quipu-lessons",
    "crates/quipu/src/commands/learn",
    "crates/quipu/src/course",
    "crates/quipu/tests",
]);
/// The program, for steps that start no server.
const HARNESS: Inputs = Inputs::of(&["quipu", "quipu-web"]).without(&[
    "server/quipu-admin",
    "server/quipu-server",
    "crates/quipu/src/server",
    "tests/server",
]);
/// The tests in `web` also cover the dashboard.
const COURSE: Inputs = HARNESS.with(&[
    "web",
    "docs/harness/course.md",
    "npm/tests/watchdog.js",
    "server/quipu-admin/src/dashboard",
]);
const DEPLOYMENT: Inputs = SERVER.with(&[
    "docs/server/deploy.md",
    "docs/server/locks.md",
    "docs/reference/homes.md",
]);
const PACKAGE: Inputs = SERVER.with(&["npm", "docs/library/browser.md"]);

/// The step that runs before all others but those of [`STYLE`].
pub(super) const BUILD: Step = step(
    "build",
    "Compile all tests and programs",
    &[],
    rust_tests::build,
);

#[rustfmt::skip]
pub(super) const STYLE: &[Step] = &[
    step("format", "rustfmt and gofmt", &[GO], format::check).reading(CODE),
    step("tidy", "Check file sizes, links between pages, and forbidden words", &[], |root| print(tidy::check(root))),
    step("clippy", "Clippy on all targets, with all features", &[], clippy).reading(RUST),
    step("lint", "ESLint, tsc, ruff and mypy", lint::TOOLS, lint::check).reading(CODE),
    step("workflows", "actionlint on .github/workflows", &[Tool::Conda("actionlint")], workflows)
        .reading(Inputs::of(&[]).with(&[".github"])),
    step("deny", "cargo-deny on the licences and sources of dependencies", &[Tool::Conda("cargo-deny")], deny)
        .reading(CODE),
];

/// Steps run in parallel, and start in this order. Those that mostly wait alternate with those that compute.
#[rustfmt::skip]
pub(super) const TEST: &[Step] = &[
    tests("server-tests", "Test the server's outer layer, and real servers", Group::Server).reading(SERVER),
    tests("store-tests", "Test the store and its replication, also in the simulator", Group::Store)
        .reading(Inputs::of(groups::STORE).with(&["docs/reference/compatibility.md"])),
    tests("library-tests", "Test the data types and the checkers of histories", Group::Library).reading(LIBRARY),
    tests("other-tests", "Test the command line, node processes and the remaining packages", Group::Other).reading(RUST),
    step("end-to-end", "Test real processes: maelstrom-counter and examples/nodes",
        &[CC, NODE, PYTHON], end_to_end::check).reading(HARNESS),
    tests("harness-tests", "Test the nodes, their simulator and the harness", Group::Harness)
        .reading(Inputs::of(groups::HARNESS)),
    step("views", "Count the events of examples/views while its consumers are killed",
        &[NATS, PYTHON, PYTHON_CLIENTS], views::check).reading(SERVER),
    step("counting", "Run the manual's counting recipes against exact models, under faults",
        &[NATS, PYTHON, PYTHON_CLIENTS], counting::check)
        .reading(SERVER.with(&["docs/server/counting.md"])),
    tests("lesson-tests", "Test the course's tasks and their grader", Group::Lessons)
        .reading(Inputs::of(groups::LESSONS)),
    tests("manual", "Compare the manual with the code, run its commands, and test xtask", Group::Manual),
    step("doctests", "Run the examples in the documentation", &[], rust_tests::check_doctests).reading(RUST),
    step("rates", "Compare the failure rates of the wrong counters with the reference", &[], rates).reading(HARNESS)
        .computing(),
    step("page", "Compare the committed page of the course with its sources and the program",
        &[NODE], web::check_committed).reading(COURSE),
    step("determinism", "Run seeds twice in virtual time, and compare the files", &[], determinism::check)
        .reading(HARNESS).computing(),
    step("readme", "Run the README's challenge, and the Rust programs of today's manual and the last release's",
        &[], readme::check)
        .reading(HARNESS.with(&["README.md", "docs/library/rust.md", "crates/quipu-laws", "crates/quipu-replica"])),
];

#[rustfmt::skip]
pub(super) const CHECK: &[Step] = &[
    step("npm", "Build the npm package, and test it in Node and Chromium", NPM_TOOLS, npm::check).reading(PACKAGE),
    step("course", "Build the course, and test it in Node and Chromium", COURSE_TOOLS, web::check).reading(COURSE),
    step("runtimes", "Run Go, Rust, Ruby and Java in virtual time, and a task of the course in four languages",
        &[CC, GO, JDK, NODE, PYTHON, RUBY], runtimes::check).reading(HARNESS),
    step("go-examples", "Build the counters in examples/go, and check their verdicts", &[GO, NODE], go_examples::check)
        .reading(HARNESS),
    step("deployment", "Follow deploy.md with the Debian package, the templates, Prometheus and a strict client",
        deployment::TOOLS, deployment::check).reading(DEPLOYMENT),
    step("proofs", "Check the proofs with Coq, if they differ from the latest release", &[], unreleased_proofs)
        .reading(PROOFS).computing(),
];

#[rustfmt::skip]
pub(super) const RELEASE: &[Step] = &[
    step("upgrade", "Upgrade clusters of the latest release, one site at a time and under load",
        &[GIT, NATS], previous::check_upgrades).reading(SERVER),
    step("challenges", "Run whole challenges on many programs, also on counters without Quipu's node libraries",
        &[GO, NODE, PYTHON], challenges).reading(HARNESS),
    step("luck", "Run the official test with 200 seeds on each counter with a timer that passes challenge 4", &[NODE], luck)
        .reading(COURSE).computing(),
    step("scenarios", "Grow a server to four machines, and run one combination of features through each operation",
        SCENARIO_TOOLS, scenarios).reading(SERVER),
    step("samples", "Run the server's simulator without CI's ceiling on seeds", &[], samples)
        .reading(Inputs::of(groups::STORE)).computing(),
    step("new-seeds", "Run the server's simulator on new, random seeds for 15 minutes", &[], new_seeds)
        .reading(Inputs::of(groups::STORE)).computing(),
    tests_under_load("loaded", "Test real servers again, while all cores are busy", Group::Server).reading(SERVER),
    step("shipped-npm", "Test the npm package as users get it, and check its sizes", NPM_TOOLS, npm::check_shipped)
        .reading(PACKAGE),
    step("outages", "Run popular job queues through a restart with data, and a time without a majority", &[], outages)
        .reading(SERVER.with(&["tests/interop"])),
    step("long-deployment", "Run the package under systemd, with 100,000 keys, failed starts, restores and upgrades",
        deployment::TOOLS, deployment::check_long).reading(DEPLOYMENT),
    step("macos", "Compile the workspace and its tests for macOS",
        &[PYTHON, macos::ZIG, Tool::RustTarget(MACOS)], macos::check).reading(RUST).computing(),
    step("first-run", "Run the README's first command, which builds without the server",
        &[], readme::check_first_run).reading(HARNESS.with(&["README.md"])),
    step("plain-tests", "Run the README's `cargo test`, in which nothing is optimized", &[], rust_tests::check_plain)
        .reading(RUST),
    step("features", "Clippy on the program and the library without their features", &[], clippy_without_features)
        .reading(RUST).computing(),
    step("firefox", "Follow a learner through the course in Firefox", FIREFOX_TOOLS, web::check_firefox)
        .reading(COURSE),
    step("all-proofs", "Check the proofs with Coq, changed or not", proofs::TOOLS, |root| print(proofs::check(root)))
        .reading(PROOFS).computing(),
];

#[rustfmt::skip]
pub(super) const LONG: &[Step] = &[
    step("release", "Build the optimized program, and compare its runs with those of `determinism`",
        &[], determinism::check_release).reading(CODE).computing(),
    step("projects", "`quipu check` on the starter and the solution of each exercise, in four languages",
        &[GO, NODE, PYTHON], projects).reading(CODE),
    step("verdicts", "Judge every algorithm with every habit and launcher, for challenge 4 and the CRDT tasks",
        &[CC, GO, JDK, NODE, PYTHON, RUBY], verdicts).reading(HARNESS),
    step("full-course", "All tests of the course: every program in every task", COURSE_TOOLS, web::check_all)
        .reading(CODE),
    step("bundlers", "Install the npm package in a fresh project of each bundler", BUNDLER_TOOLS,
        npm::check_bundlers),
    step("study", "Compare crates/quipu-study/report with the report of `quipu compare`", &[], study::check)
        .computing(),
    step("docs", "cargo doc on all crates, with warnings denied", &[], docs).computing(),
    step("benchmarks", "Compile the benchmarks beside other libraries", &[], benchmarks).reading(CODE).computing(),
    step("engines", "Test quipu-engines, also on PostgreSQL, Redis, etcd and NATS", &[], engines::check_all),
    step("packages", "Install quipu from its packages outside this directory, and try it", &[], packages::check),
    step("install", "Install the last commit with `cargo install --git`, and try it", &[GIT], packages::check_git)
        .reading(Inputs::ALL_FILES.with_commit()),
    step("clients", "Race popular Redis packages at two sites, and at three with an elected home",
        &[], |root| with_both_homes(root, "clients")).reading(CODE),
    step("jobs", "Run their job queues while sites are killed", &[], |root| with_both_homes(root, "jobs"))
        .reading(CODE),
    step("sentinel", "Kill the home under their Sentinel clients", &[], |root| check_interop(root, &["sentinel"]))
        .reading(CODE),
    step("failover", "Run `quipu test` against an elected home under faults",
        &[], |root| check_interop(root, &["failover"])).reading(CODE),
    step("pairs", "Run every pair of the server's features through each operation",
        SCENARIO_TOOLS, pairs).reading(CODE),
    step("soak", "Ten minutes of BullMQ and rate limiters, with flat memory, disk and CPU time",
        &[], |root| check_interop(root, &["soak"])).reading(CODE),
    step("laws", "1,000 random executions of each data type, and the long exhaustive searches", &[], laws)
        .reading(LIBRARY).computing(),
    step("seeds", "30 times as many seeds of the nodes, 1,000 of each fault class of the server", &[], seeds)
        .reading(CODE).computing(),
    step("ageing", "Restart a simulated cluster 10,000 times, and a real one 200 times", &[], ageing).reading(CODE),
    step("museum", "Check that a test finds each known bug", &[GIT, NATS], |root| print(museum::check(root, &[])))
        .reading(CODE.with_commit()),
];

fn workflows(root: &Path) -> Result<()> {
    // Without file names, actionlint needs a Git repository.
    run(tools::command(root, "actionlint")?.args(crate::tree::files(root, ".github/workflows")?))
}

fn clippy(root: &Path) -> Result<()> {
    clippy_on(root, &["--workspace", "--all-targets", "--all-features"])
}

fn clippy_without_features(root: &Path) -> Result<()> {
    clippy_on(
        root,
        &["--package=quipu", "--all-targets", "--no-default-features"],
    )?;
    clippy_on(root, &["--package=quipu-crdt"])
}

fn clippy_on(root: &Path, selection: &[&str]) -> Result<()> {
    // In the main target directory, it shares build scripts and macros with the tests.
    run(cargo(root)
        .args(["clippy", "--quiet", "--locked", "--keep-going"])
        .args(selection)
        .args(["--", "-D", "warnings"]))
}

/// Step `proofs`: checks the proofs, unless they are those of the latest release. The release suite always checks them.
fn unreleased_proofs(root: &Path) -> Result<()> {
    let paths = ["proofs", ":(exclude)proofs/*.md"];
    if previous::is_as_released(root, &paths) {
        println!(
            "the proofs are those of the latest release; `cargo xtask proofs` checks them again"
        );
        return Ok(());
    }

    tools::ensure(root, proofs::TOOLS)?;
    print(proofs::check(root))
}

/// Checks the dependencies of what is shipped: the crates and the npm package.
fn deny(root: &Path) -> Result<()> {
    for manifest in ["Cargo.toml", "npm/Cargo.toml"] {
        let mut deny = tools::command(root, "cargo-deny")?;
        deny.args([
            "--locked",
            "--all-features",
            "--manifest-path",
            manifest,
            "check",
            "--config",
            "deny.toml",
        ]);
        deny.args([
            "--allow=license-not-encountered",
            "--allow=license-exception-not-encountered",
        ]);
        run(deny.args(["licenses", "sources"]))?;
    }
    Ok(())
}

fn docs(root: &Path) -> Result<()> {
    run(cargo(root)
        .args(["doc", "--workspace", "--no-deps", "--all-features"])
        .env("RUSTDOCFLAGS", "-D warnings"))
}

fn benchmarks(root: &Path) -> Result<()> {
    run(cargo(&root.join("bench")).args(["test", "--locked", "--all-features"]))?;
    run(cargo(&root.join("bench/replica")).args(["check", "--locked"]))?;
    run(cargo(&root.join("bench/rivals")).args(["check", "--locked", "--all-targets"]))
}

/// Runs the long checks of the data types. Output is not captured, because the numbers of executions and states are
/// part of the result.
fn laws(root: &Path) -> Result<()> {
    let mut tests = cargo(root);
    tests.args([
        "test",
        "--release",
        "--package",
        "quipu-crdt",
        "--all-features",
    ]);
    tests.args(["--test", "laws", "--test", "cases"]);
    tests.args(["--", "--include-ignored", "--nocapture"]);
    run(tests
        .env("QUIPU_LAWS_SEARCH", "long")
        .env("QUIPU_LAWS_EXECUTIONS", "1000"))
}

/// Step `projects`: grades the starter and the solution of each exercise of the course.
fn projects(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "cli")?.arg("projects::exercises::"))
}

/// Step `pairs`: tests the server's features in pairwise combinations.
fn pairs(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "serve")?.arg("pairwise::"))
}

/// Step `verdicts`: runs the whole matrix, of which the step `runtimes` runs a sample.
fn verdicts(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "cli")?
        .arg("projects::verdicts::")
        .env("QUIPU_EXHAUSTIVE", "1"))
}

/// Step `challenges`: runs the longest tests of the command line.
fn challenges(root: &Path) -> Result<()> {
    run(&mut tests_of_step(root, "cli", "challenges")?)
}

/// Step `luck`: compares the verdicts of challenge 4 with many runs of its official test.
fn luck(root: &Path) -> Result<()> {
    run(&mut tests_of_step(root, "cli", "luck")?)
}

/// Step `scenarios`: runs the tests with the most server processes.
fn scenarios(root: &Path) -> Result<()> {
    run(tests_of_step(root, "serve", "scenarios")?.env("QUIPU_COMBINATIONS", "1"))
}

/// Returns a command that runs those tests of a test program whose attribute `ignore` names this step.
fn tests_of_step(root: &Path, program: &str, step: &str) -> Result<Command> {
    let mut tests = ignored::scan(root)?;
    tests.retain(|test| test.step.as_deref() == Some(step));
    ensure!(!tests.is_empty(), "no test names the step `{step}`");

    let mut runner = rust_tests::runner_without_timeout(root, program)?;
    runner.args(tests.into_iter().map(|test| test.name));
    Ok(runner)
}

/// Step `samples`: no search has a ceiling here, and the shortest ones get more seeds than they ask for.
fn samples(root: &Path) -> Result<()> {
    run(rust_tests::runner_without_timeout(root, "faults")?.env("QUIPU_MIN_SEEDS", "25"))
}

fn new_seeds(root: &Path) -> Result<()> {
    seeds::check(root, &SeedOptions::parse(&["--minutes", "15"])?)
}

/// Runs the randomized tests of the built-in nodes and of sites with more seeds.
fn seeds(root: &Path) -> Result<()> {
    for (package, target, filters) in [
        (
            "quipu-harness",
            "integration",
            &["exploring::", "searching::"][..],
        ),
        ("quipu", "nodes", &["fault_models::"]),
    ] {
        let mut nodes = cargo(root);
        nodes.args(["test", "--release", "--package", package, "--test", target]);
        nodes.args(["--", "--include-ignored"]).args(filters);
        run(nodes.env("QUIPU_TIMES", "30").env("QUIPU_EXHAUSTIVE", "1"))?;
    }

    let mut sites = cargo(root);
    sites.args([
        "test",
        "--release",
        "--package",
        "quipu-simulation",
        "--test",
        "faults",
    ]);
    sites.args(["--", "--include-ignored"]);
    run(sites.env("QUIPU_SEEDS", "1000"))
}

/// Runs the long versions of both ageing tests, which print their tables.
fn ageing(root: &Path) -> Result<()> {
    for (program, restarts) in [("faults", "10000"), ("serve", "200")] {
        run(rust_tests::cargo_test(root)
            .args(["--test", program])
            .args(["--", "--include-ignored", "--nocapture", "ageing::"])
            .env("QUIPU_RESTARTS", restarts))?;
    }
    Ok(())
}

/// Measures the failure rates. The seeds are fixed, so the check fails only after a change, not by chance.
fn rates(root: &Path) -> Result<()> {
    run(Command::new(root.join(QUIPU)).args(["rates", "--seeds", "40"]))
}

fn outages(root: &Path) -> Result<()> {
    let program = root.join(QUIPU);
    let program = program.to_string_lossy();
    check_interop(root, &["jobs", "--outages", "--program", &program])
}

/// Runs a task on the program of the step `build`, with a fixed and with an elected home.
fn with_both_homes(root: &Path, task: &str) -> Result<()> {
    let program = root.join(QUIPU);
    let program = program.to_string_lossy();
    check_interop(root, &[task, "--program", &program])?;
    check_interop(root, &[task, "--program", &program, "--failover"])
}

/// Prints a task's final message, or returns its error.
fn print(outcome: Result<String>) -> Result<()> {
    outcome.map(|text| println!("{text}"))
}
