//! Usage errors: exit code 254 and a message on stderr, before anything runs.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::{TempDir, run};

/// Checks that `quipu` exits with 254 and a message that contains `error`, prints no results, and stores no run.
fn expect_usage_error(dir: &TempDir, args: &str, error: &str) {
    let outcome = dir.quipu(args);
    assert_eq!(outcome.code, Some(254), "quipu {args}: {outcome:?}");
    assert_eq!(outcome.stdout, "", "quipu {args} printed results");

    let first = outcome.stderr.lines().next().unwrap_or_default();
    assert!(
        first.starts_with("error: "),
        "quipu {args}: {}",
        outcome.stderr
    );
    assert!(
        outcome.stderr.contains(error),
        "quipu {args}: `{error}` is missing in {}",
        outcome.stderr
    );
    assert!(
        !dir.path("store").exists(),
        "quipu {args} has written files"
    );
}

#[test]
#[ignore = "slow: starts many processes"]
fn options_that_cannot_work_are_refused() {
    let dir = TempDir::new();
    for (args, error) in [
        ("test -w juggling", "'juggling'"),
        ("test --node-count 0", "--node-count: must be at least 1"),
        ("test --node-count -1", "-1 is not in"),
        ("test --rate -1", "--rate: must be 0 or more"),
        ("test --rate nan", "--rate: must be 0 or more"),
        (
            "test --rate 1e-300",
            "--rate: must be 0, which sends nothing, or at least",
        ),
        ("test --latency-dist uniform", "give --latency above 0"),
        (
            "test --latency-dist exponential --latency 0",
            "give --latency above 0",
        ),
        ("test --latency-dist gaussian", "'gaussian'"),
        ("test --loss 2", "--loss: must be a probability"),
        (
            "test --duplicate -0.1",
            "--duplicate: must be a probability",
        ),
        ("test --nemesis meteor", "'meteor'"),
        ("test --nemesis-interval 1/0", "expected a number such as"),
        (
            "test --nemesis-interval 0",
            "--nemesis-interval: must be from",
        ),
        (
            "test --nemesis-interval 1e300",
            "--nemesis-interval: must be from",
        ),
        ("test --quiet-time -1", "--quiet-time: must be from 0"),
        ("test --time-limit 1.5", "'1.5'"),
        ("test --time-spread 2", "--time-spread: must be"),
        ("test --availability 2", "--availability: must be"),
        ("test --node-availability 2", "--node-availability: must be"),
        ("test --max-delta 0", "--max-delta: must be"),
        ("test --concurrency 0n", "`0n` is not a number of workers"),
        ("test --topology ring", "'ring'"),
        ("test --seed x", "'x'"),
        ("test --test-count 0", "--test-count"),
        ("explore --seeds 0", "--seeds"),
        (
            "explore -w cart --without context",
            "--without: cart has no part `context`; its parts: additions",
        ),
        ("test -w echo --without floors", "its parts: none"),
        (
            "node slots --without context",
            "--without: slots has no part `context`",
        ),
        (
            "search --node keys --without floors",
            "--without: keys has no part `floors`",
        ),
        ("rates --only nothing-of-the-kind", "--only"),
        (
            "search --node gossip",
            "gossip: the node gossips or writes to disk",
        ),
        ("search --node echo", "echo is not a counter"),
        ("search --fence fresh", "select one with --node"),
        (
            "search --node chain --from-zero",
            "chain does not store plain numbers",
        ),
        ("search --store lin-kv", "definition or maelstrom"),
        ("search --nodes 4", "--nodes"),
        ("search --operations 1", "--operations"),
        ("juggle", "'juggle'"),
    ] {
        expect_usage_error(&dir, args, error);
    }
}

#[cfg(feature = "server")]
#[test]
fn options_that_cannot_work_with_servers_are_refused() {
    let dir = TempDir::new();
    for (args, error) in [
        ("test --redis localhost", "HOST:PORT"),
        ("test -w queue", "give `quipu test` --redis or --start"),
        (
            "test -w lock --bin true",
            "give `quipu test` --redis or --start",
        ),
        (
            "test --redis 127.0.0.1:1 --nemesis kill",
            "--nemesis requires --start",
        ),
        (
            "test --redis 127.0.0.1:1 --latency 10",
            "--latency requires --start",
        ),
        (
            "test --start true -w text",
            "Redis has no commands for text",
        ),
        ("test --start true --loss 0.1", "do not work with servers"),
        (
            "test --start true --nemesis store-partition",
            "servers support partition, kill and pause",
        ),
    ] {
        expect_usage_error(&dir, args, error);
    }
}

#[test]
fn a_name_in_the_wrong_place_gets_a_suggestion() {
    let dir = TempDir::new();
    for (args, error) in [
        ("learn rga", "did you mean `text`?"),
        ("learn cas", "did you mean `compare-and-swap`?"),
        ("check 4", "`quipu new 4 --lang go`"),
        ("test g-counter", "`-w g-counter`"),
        ("test --faults loss", "`--loss 0.05`"),
    ] {
        expect_usage_error(&dir, args, error);
    }
}

#[test]
fn nodes_that_do_not_fit_are_refused() {
    let dir = TempDir::new();
    for (args, error) in [
        ("test --node nobody", "'nobody'"),
        (
            "test --node chain -w g-set",
            "chain does not serve g-set; these do: g-set",
        ),
        (
            "test --node gossip --bin /bin/cat",
            "--bin cannot be used with flags of built-in nodes",
        ),
        ("test --like-maelstrom", "--bin"),
        ("test -- argument", "--bin"),
    ] {
        expect_usage_error(&dir, args, error);
    }
}

#[test]
fn programs_that_cannot_be_started_are_refused() {
    let dir = TempDir::new();
    fs::create_dir(dir.path("directory")).unwrap();
    fs::write(dir.path("text"), "hello\n").unwrap();
    for (name, text) in [
        ("headless", "def main():\n    pass\n"),
        ("orphan", "#!/no/such/interpreter\n"),
    ] {
        fs::write(dir.path(name), text).unwrap();
        fs::set_permissions(dir.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    for command in ["test", "explore"] {
        expect_usage_error(
            &dir,
            &format!("{command} --bin missing"),
            "program `missing` was not found in this directory or on the PATH",
        );
        expect_usage_error(
            &dir,
            &format!("{command} --bin directory"),
            "`directory` is a directory",
        );
        expect_usage_error(
            &dir,
            &format!("{command} --bin text"),
            "`text` is not executable (try: chmod +x text)",
        );
    }

    let out = dir.path("out");
    let out = out.display();
    expect_usage_error(
        &dir,
        &format!("test --out {out} --bin headless"),
        "a script needs a first line",
    );
    expect_usage_error(
        &dir,
        &format!("test --out {out} --bin orphan"),
        "the interpreter in its first line",
    );
}

#[test]
fn a_directory_that_cannot_be_written_is_reported_before_the_run() {
    let dir = TempDir::new();
    fs::write(dir.path("file"), "").unwrap();
    for command in ["test", "explore --node cas --seeds 4", "replay --seed 1"] {
        expect_usage_error(
            &dir,
            &format!("{command} --out file/below"),
            "cannot write to file/below",
        );
    }
}

#[test]
fn an_exploration_without_failures_leaves_no_directory_behind() {
    let dir = TempDir::new();
    let outcome = dir.quipu("explore --node chain --seeds 2 --time-limit 1 --out new/below");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(!dir.path("new").exists());
}

#[test]
#[ignore = "slow: starts many processes"]
fn invalid_saved_runs_are_refused() {
    let dir = TempDir::new();
    fs::create_dir(dir.path("empty")).unwrap();
    fs::write(dir.path("garbage"), "hello").unwrap();

    expect_usage_error(&dir, "replay", "nothing to replay");
    expect_usage_error(&dir, "replay missing", "cannot replay missing");
    expect_usage_error(
        &dir,
        "replay empty",
        "cannot replay empty/run.json: the file does not exist",
    );
    expect_usage_error(
        &dir,
        "replay garbage",
        "cannot replay garbage: expected value",
    );

    let outcome = dir.quipu("explore --node cas --seeds 20 --time-limit 5 --out shrunk");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let saved = dir.read("shrunk/run.json");
    for (from, to, error) in [
        (
            r#""version": 1"#,
            r#""version": 99"#,
            "the format has version 99",
        ),
        (
            r#""worker": "#,
            r#""worker": 7"#,
            ", but the last worker is 1",
        ),
        (
            r#""add": 1"#,
            r#""echo": "x""#,
            "which is not an operation of g-counter",
        ),
        (
            r#""cas""#,
            r#""unheard-of""#,
            "invalid value 'unheard-of' for '--node",
        ),
        (
            r#""node_count": 2"#,
            r#""node_count": 0"#,
            "--node-count: must be at least 1",
        ),
        (
            r#""node_count": 2"#,
            r#""node_count": 2, "faults": [{"at": {"secs": 1, "nanos": 0}, "fault": {"kill": [7]}}]"#,
            "a fault names node n7, but the last node is n1",
        ),
    ] {
        let edited = saved.replacen(from, to, 1);
        assert_ne!(edited, saved, "{from} is not in {saved}");
        fs::write(dir.path("edited"), edited).unwrap();
        expect_usage_error(&dir, "replay edited", error);
    }

    expect_usage_error(
        &dir,
        "replay shrunk --node gossip",
        "cannot be used with '--node",
    );
}

#[test]
fn help_and_version_are_not_errors() {
    let dir = TempDir::new();
    let version = dir.quipu("--version");
    assert_eq!(
        (version.code, &version.stdout),
        (Some(0), &dir.quipu("-V").stdout)
    );
    assert!(
        version
            .stdout
            .starts_with(concat!("quipu ", env!("CARGO_PKG_VERSION"), " (")),
        "{version:?}"
    );
    #[cfg(feature = "server")]
    assert!(
        version
            .stdout
            .ends_with(&format!("storage format {})\n", quipu_server::FORMAT)),
        "{version:?}"
    );

    for command in ["", "test", "explore", "replay", "rates", "search", "node"] {
        let outcome = dir.quipu(&format!("{command} --help"));
        assert_eq!(outcome.code, Some(0));
        assert!(
            outcome.stdout.contains("Examples:"),
            "quipu {command} --help shows no example"
        );
    }

    let counter = run(env!("CARGO_BIN_EXE_maelstrom-counter"), &["--help"], &dir.0);
    assert_eq!(
        (counter.code, counter.stdout.contains("Examples:")),
        (Some(0), true)
    );
}

#[test]
fn the_overview_groups_the_commands_at_any_width() {
    for width in [40, 80] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
        let output = command
            .arg("--help")
            .env("COLUMNS", width.to_string())
            .output()
            .unwrap();
        let page = String::from_utf8(output.stdout).unwrap();
        for group in [
            "Start here:\n  learn",
            "More commands:\n  Testing",
            "Server     init",
            "Cluster    members",
        ] {
            assert!(page.contains(group), "{page}");
        }
        assert!(page.lines().all(|line| line.len() <= width), "{page}");
    }

    expect_usage_error(&TempDir::new(), "serv", "'serve'");
}

#[cfg(feature = "server")]
#[test]
fn every_flag_of_the_server_is_under_a_heading() {
    let page = TempDir::new().quipu("serve -h").stdout;
    let general = page
        .split("\n\n")
        .find(|section| section.starts_with("Options:"))
        .unwrap();
    assert_eq!(
        general.matches(" --").count(),
        2,
        "only --config and --help belong here: {general}"
    );
}

#[cfg(feature = "server")]
#[test]
fn the_shared_log_has_two_names_in_a_configuration_file() {
    let dir = TempDir::new();
    for name in ["log", "shared-log"] {
        fs::write(dir.path("quipu.conf"), format!("{name} nowhere\n")).unwrap();
        expect_usage_error(&dir, "serve --config quipu.conf", "nats://HOST:PORT/NAME");
        fs::write(dir.path("quipu.conf"), format!("{name}-credentials file\n")).unwrap();
        expect_usage_error(&dir, "serve --config quipu.conf", "requires a shared log");
    }
}
