//! Development tasks of the repository, run as `cargo xtask TASK`.
//!
//! ```sh
//! cargo xtask check                # the steps of continuous integration whose inputs have changed
//! cargo xtask check npm course     # only these steps
//! cargo xtask test                 # all Rust tests, also the slow ones; installs nothing
//! ```
//!
//! These commands print the name of each step when it starts, and its times when it ends. They continue after a
//! failure, unless it is that of a linter or the build, and then exit with code 1.
//!
//! # Code map
//!
//! | module | content |
//! |---|---|
//! | [`ci`] | the steps of `test` and `check`, and their runner |
//! | [`style`] | formatters, linters and `tidy` |
//! | [`verify`] | proofs, fuzzing, new seeds, mutation testing, known bugs, asymptotic costs |
//! | [`delegate`] | running the benchmarks, and the tests with other software |
//! | [`js`] | the npm package and the course |
//! | [`release`] | release files, installation tests, previous releases |
//! | [`tools`] | finding and installing the programs that tasks need |
//! | [`command`], [`cpu_time`], [`shared_job`], [`dirs`], [`tree`] | helpers for child processes, directories and source files |

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line program prints its results"
)]

mod ci;
mod command;
mod cpu_time;
mod delegate;
mod dirs;
mod js;
mod release;
mod shared_job;
mod style;
mod tools;
mod tree;
mod verify;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;

use ci::{Mode, Suite};
use delegate::{BENCH, INTEROP, crdt, engines};
use js::{example, npm, web};
use release::{dist, record};
use style::{lint, tidy};
use verify::seeds::{self, SeedOptions};
use verify::{fuzz, growth, museum, mutants, proofs};

const HELP: &str = "\
Development tasks of the Quipu repository.

Usage: cargo xtask <TASK> [--yes]

A task lists the programs that it will install, and asks first on a terminal. --yes answers in advance.

Tasks:
  check           The everyday check: run the steps of CI whose inputs have changed since they passed on this machine.
                  With the environment variable CI, it runs all of them
  check STEP...   Run these steps, of any of the lists below, changed or not
  check style     Run the formatters and linters
  check --after-cargo-test
                  For .ci/run: the steps after `check style`, without the tests that plain `cargo test` has just passed
  check --release The release suite: builds that rarely fail, and large samples
  check --all     Run `check`, the release suite and the long steps (hours)
  test            Run all tests, also the slow ones, on an optimized build. Installs nothing, and names the tests that
                  lack a tool; with the environment variable CI, that is a failure
  test slow       Like `test`, without the tests that plain `cargo test` runs
  setup           Install the tools of these tests: Redis, NATS, Prometheus, Node, Python, cargo-nextest and others
  setup check     Only install the tools of `check`
  prebuild        After `setup check`: compile the course's simulator, so that `check` need not
  bench results [TEXT]...
                  Measure every result of bench/README.md, and write it there with the commit and the machine (over an
                  hour, on an idle machine); TEXT selects results by a part of their command
  bench challenge Measure the time until the verdict on right and wrong counters (about 3 minutes)
  bench crdt      Measure quipu-crdt beside its peers (about 10 minutes); `bench crdt --help` lists the options
  bench server    Measure `quipu serve` beside Valkey, in the same run (about half an hour); `bench server --help`
                  lists its parts and options
  growth          Print how the costs of quipu-crdt grow when the input doubles; fail if one grows faster than documented
  fuzz [SECONDS]  Search for inputs that break a decoder, 60 seconds for each target; then minimize the corpus.
                  `fuzz --unpack` makes files of the corpus, and `fuzz --pack` minimizes and packs them again
  seeds [FILTER]...
                  Run the server's simulator on new, random seeds (15 minutes); `seeds --help` lists the options
  mutants [COMMIT]
                  Change the lines that differ from COMMIT (default: HEAD~1), one at a time, with cargo-mutants, and run
                  the tests on each change; minutes for each line
  museum [NAME]...
                  Repeat known bugs in a copy of the last commit, and check that a test finds each; seconds for
                  each bug, after the first build
  proofs          Check every proof with Coq, and list every theorem with its assumptions (2 minutes);
                  `proofs --bless` updates the specification that is extracted from them
  engines         Start PostgreSQL, Redis, etcd and NATS, and run the suite of quipu-engines on each; installs missing
                  programs
  clients [NAME]... [--runs one-site,loopback,distant,control]
                  Race popular Python, JavaScript, Ruby and PHP packages at two sites of `quipu serve`, and print the results
                  for tests/interop/README.md; installs missing packages. NAME selects scripts by a part of their path
  jobs [NAME]...  Run job queues of such packages at two sites while the link is cut and each site is killed, and check that
                  each job runs once. Both tasks take `--round-trip MS` (80), `--consistency MODES` for `quipu serve`,
                  `--program FILE` instead of a new build, and `--parallel SCRIPTS` (two for each core)
  clients --failover
                  Race the packages at two of three sites with an elected home
  jobs --failover Run these queues at three sites with an elected home, which is killed and never restarted
  jobs --outages  Run them on strong keys, through a restart with 100,000 keys and ten seconds without a majority
  failover        Run `quipu test` against Quipu and Valkey with Sentinel, under the same faults (4 minutes); `failover --help`
                  lists the faults and options
  sentinel [NAME]...
                  Connect the Sentinel clients of such packages to three sites, kill the home, and check that they continue
                  at another site; takes `--program` and `--parallel`
  dist            Make the files of a release in target/dist: an archive, a Debian package, and an image's directory;
                  `dist --try` also installs the package in a fresh Debian, and starts the server there
  record          Record samples of the data that the last commit stores; once for each release
  npm             Build the tarball of the npm package; compiles no server, and runs no test
  example NAME    Build and start the example `shop` or `notes`: two pages at two sites, which also work offline
  web             Build the course in the browser, which `quipu learn --open` shows
  lint            Run ESLint, tsc, ruff and mypy
  tidy            Check file sizes, links between pages, and forbidden words
  help            Print this text

";

const EXAMPLES: &str = "\
Examples:
  cargo xtask setup && cargo xtask test All tests
  cargo xtask check                     Before a commit
  cargo xtask test determinism          After a change to the simulator
  cargo xtask bench server single       On a quiet machine
  cargo xtask bench crdt --quick        A first overview: under 2 minutes once it is built
  cargo xtask growth                    After a change to a data type
  cargo xtask fuzz 600                  After a change to a decoder
  cargo xtask seeds --minutes 5         After a change to replication
  cargo xtask mutants main              On a branch, after a change to a data type
  cargo xtask museum or_set             After a change to the tests of that type
  cargo xtask web                       After a change to the course, or to the simulator's results
  cargo xtask tidy                      After adding files

Exit codes: 0 success, 1 a check failed, 2 invalid command line.
";

fn main() -> ExitCode {
    let all_args: Vec<String> = std::env::args().skip(1).collect();
    let mut args: Vec<&str> = all_args.iter().map(String::as_str).collect();
    if args.contains(&"--yes") {
        tools::assume_yes();
        args.retain(|arg| *arg != "--yes");
    }

    // These tasks have their own help.
    if let ["bench", "crdt", rest @ ..] = args.as_slice() {
        return bench_crdt(rest);
    }
    if let ["bench", "server", ..] = args.as_slice() {
        return run_delegated(BENCH, &args[1..]);
    }
    if let ["seeds", rest @ ..] = args.as_slice() {
        return search_seeds(rest);
    }
    if let ["failover", ..] = args.as_slice() {
        return run_delegated(INTEROP, &args);
    }

    if args == ["help"] || has_help_flag(&args) {
        print!("{HELP}{}{EXAMPLES}", ci::help());
        return ExitCode::SUCCESS;
    }

    match args.as_slice() {
        ["test", "quick"] => check(&[]),
        ["test", "--all"] => check(&["--all"]),
        ["test", names @ ..] => test(names),
        ["check", names @ ..] => check(names),
        ["setup"] => exit_code(setup(&root(), &[Suite::Test])),
        ["setup", "check"] => exit_code(setup(&root(), Suite::CI)),
        ["prebuild"] => exit_code(ci::prebuild(&root())),
        ["bench", rest @ ..] => run_delegated(BENCH, rest),
        ["growth"] => exit_code(growth::print(&root())),
        ["fuzz"] => exit_code(fuzz::search(&root(), "60")),
        ["fuzz", "--unpack"] => exit_code(fuzz::unpack(&root())),
        ["fuzz", "--pack"] => exit_code(fuzz::pack(&root())),
        ["fuzz", seconds] => exit_code(fuzz::search(&root(), seconds)),
        ["mutants"] => exit_code(mutants::test(&root(), "HEAD~1")),
        ["mutants", commit] => exit_code(mutants::test(&root(), commit)),
        ["museum", names @ ..] => exit_code(museum::check(&root(), names)),
        ["proofs"] => exit_code(proofs::check(&root())),
        ["proofs", "--bless"] => exit_code(proofs::bless(&root())),
        ["engines"] => {
            exit_code(engines::check(&root()).map(|()| "the engines conform".to_owned()))
        }
        ["clients" | "jobs" | "sentinel", ..] => run_delegated(INTEROP, &args),
        ["dist"] => exit_code(dist::make(&root())),
        ["dist", "--try"] => exit_code(dist::make_and_try(&root())),
        ["record"] => exit_code(record::release(&root())),
        ["npm"] => exit_code(npm::build_tarball(&root())),
        ["npm", "--bundlers"] => test(&["shipped-npm", "bundlers"]),
        ["example", name @ ("shop" | "notes")] => exit_code(example::start(&root(), name)),
        ["example", ..] => usage_error("the examples are `shop` and `notes`"),
        ["web"] => exit_code(web::build(&root())),
        ["web", "--test"] => test(&["full-course"]),
        ["lint"] => exit_code(lint::check(&root()).map(|()| "no findings".to_owned())),
        ["tidy"] => exit_code(tidy::check(&root())),
        [] => usage_error("no task given"),
        other => usage_error(&format!("unknown task `{}`", other.join(" "))),
    }
}

fn has_help_flag(args: &[&str]) -> bool {
    args.iter().any(|arg| matches!(*arg, "-h" | "--help"))
}

/// `cargo xtask test`. In CI, a missing tool is a failure.
fn test(names: &[&str]) -> ExitCode {
    let mode = if is_ci() { Mode::Strict } else { Mode::Lenient };
    run_steps(&[Suite::Test], names, mode)
}

/// `cargo xtask check`. Named steps always run, and so do all steps in CI.
fn check(names: &[&str]) -> ExitCode {
    let mode = match names {
        [] | ["--release" | "--all"] if !is_ci() => Mode::Resume,
        // Only a part of each step runs, which is no pass to record.
        ["slow"] => return test(names),
        _ => Mode::Record,
    };
    run_steps(Suite::CI, names, mode)
}

fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"))
}

/// Runs the named steps, or all steps of `default` if there are no names.
fn run_steps(default: &[Suite], names: &[&str], mode: Mode) -> ExitCode {
    match ci::select(default, names) {
        Ok(selected) => exit_code(ci::run_steps(&root(), &selected, mode)),
        Err(error) => usage_error(&format!("{error:#}")),
    }
}

/// Installs the tools that these suites need.
fn setup(root: &Path, suites: &[Suite]) -> Result<String> {
    tools::ensure(root, &ci::tools_of(root, suites)?)?;
    Ok("all tools are present".to_owned())
}

fn bench_crdt(args: &[&str]) -> ExitCode {
    if has_help_flag(args) {
        print!("{}", crdt::HELP);
        return ExitCode::SUCCESS;
    }

    crdt::measure(&root(), args).unwrap_or_else(|error| exit_code(Err(error)))
}

fn search_seeds(args: &[&str]) -> ExitCode {
    if has_help_flag(args) {
        print!("{}", seeds::HELP);
        return ExitCode::SUCCESS;
    }

    match SeedOptions::parse(args).map(|options| seeds::check(&root(), &options)) {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => exit_code(Err(error)),
        Err(error) => {
            eprintln!("error: {error:#}; `cargo xtask seeds --help` lists the options");
            ExitCode::from(2)
        }
    }
}

/// Runs a task of another program, and passes its exit code on.
fn run_delegated(program: &str, args: &[&str]) -> ExitCode {
    delegate::run_task(&root(), program, args).unwrap_or_else(|error| exit_code(Err(error)))
}

/// The root of the repository: the directory above this crate.
fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir.parent().unwrap_or(manifest_dir).to_path_buf()
}

/// Prints a task's final message, or its error with all causes.
fn exit_code(outcome: Result<String>) -> ExitCode {
    match outcome {
        Ok(message) => {
            println!("{message}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn usage_error(message: &str) -> ExitCode {
    eprintln!("error: {message}; `cargo xtask --help` lists the tasks");
    ExitCode::from(2)
}
