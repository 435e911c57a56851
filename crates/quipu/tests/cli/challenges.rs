//! `quipu challenge`: Quipu's solutions, the table of goals, the list, and the files of a run.

use std::fs;

use crate::{TempDir, run};

/// This takes half a minute, but mostly waits. Tests start in the order of their names, so the others run meanwhile.
#[test]
fn a_counter_of_real_processes_passes_challenge_4() {
    let dir = TempDir::new();
    let counter = env!("CARGO_BIN_EXE_maelstrom-counter");
    let args = ["challenge", "4", "--seed", "7", "--bin", counter];
    let outcome = run(env!("CARGO_BIN_EXE_quipu"), &args, &dir.0);

    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(
        outcome.line("faults").contains("dropped by partitions"),
        "{outcome:?}"
    );
    assert!(
        outcome.line("covered").contains("a search of"),
        "{outcome:?}"
    );
    assert!(
        outcome.stdout.contains("\nChallenge 4 passed.\n"),
        "{outcome:?}"
    );
}

/// The tests of `quipu-harness` run the solutions of all challenges, with a shorter load.
#[test]
fn the_solution_runs_by_default_and_passes() {
    let dir = TempDir::new();
    for number in ["1", "3c", "4"] {
        let outcome = dir.quipu(&format!("challenge {number} --seed 1 --json"));
        let report = outcome.json();
        assert_eq!(
            (outcome.code, &report["result"]),
            (Some(0), &"passed".into()),
            "{report:#}"
        );
        for run in report["runs"].as_array().unwrap() {
            let has_partitions = run["options"]["nemesis"][0] == "partition";
            assert_eq!(
                run["fault-counts"]["partition"].is_u64(),
                has_partitions,
                "{run:#}"
            );
        }
    }
}

#[test]
fn a_passing_built_in_node_leaves_its_trace_to_a_replay() {
    let dir = TempDir::new();
    assert_eq!(dir.quipu("challenge 1 --seed 1").code, Some(0));
    for file in ["messages.jsonl", "node-logs/n0.log"] {
        assert!(!dir.path("store/latest").join(file).exists(), "{file}");
    }

    assert_eq!(dir.quipu("replay store/latest --out run").code, Some(0));
    assert!(dir.read("run/messages.jsonl").contains("echo"));
}

#[test]
#[ignore = "slow: long simulation"]
fn a_missed_goal_fails_the_challenge_and_stays_in_the_list() {
    let dir = TempDir::new();
    assert_eq!(
        dir.quipu("challenge").line("3b"),
        "Multi-node broadcast           not run"
    );

    let outcome = dir.quipu(
        "challenge 3b --node broadcast --flush 6000 --gossip-interval 7000 --seed 1 --verbose",
    );
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let missed = outcome.line("missed");
    assert!(
        missed.starts_with("maximum latency below 5000 ms") && missed.ends_with("Quipu only"),
        "{missed}"
    );
    assert_eq!(
        outcome.line("note"),
        "Maelstrom's own checks would call this run valid"
    );

    assert!(
        outcome.line("Maelstrom").starts_with("valid")
            && outcome.line("Quipu").starts_with("invalid")
    );
    assert!(
        outcome
            .line("not met")
            .starts_with("the goal \"maximum latency below 5000 ms\""),
        "{outcome:?}"
    );
    assert!(outcome.stdout.ends_with("Challenge 3b failed.\n"));

    assert!(
        dir.read("store/broadcast/latest/results.edn")
            .ends_with("\n :valid? false}\n")
    );

    assert!(
        dir.quipu("challenge")
            .line("3b")
            .contains("failed   built-in node broadcast --flush 6000")
    );
    assert_eq!(
        dir.quipu("challenge --json").json()[3]["last"]["result"],
        "failed"
    );

    let again = outcome.line("again").strip_prefix("quipu").unwrap();
    assert_eq!(
        dir.quipu(&format!("{again} --verbose")).stdout,
        outcome.stdout
    );
    for command in ["analyze store/latest", "replay store/latest"] {
        assert_eq!(
            dir.quipu(command).line("missed").split("  ").next(),
            missed.split("  ").next(),
            "{command}"
        );
    }
}

#[test]
fn a_program_that_does_not_start_replaces_an_earlier_success() {
    let dir = TempDir::new();
    assert_eq!(dir.quipu("challenge 1").code, Some(0));
    assert_eq!(dir.quipu("challenge 1 --bin false").code, Some(255));
    assert!(
        dir.quipu("challenge")
            .line("1 ")
            .contains("crashed  false, seed ")
    );

    assert_eq!(dir.quipu("challenge 1").code, Some(0));
    let listed = dir.quipu("challenge");
    assert!(
        listed.line("1 ").contains("crashed  false"),
        "Quipu's solution leaves it there: {listed:?}"
    );

    fs::write(dir.path("store/challenges/1.json"), "{").unwrap();
    let listed = dir.quipu("challenge");
    assert!(
        listed.code == Some(0) && listed.stderr.contains("1.json"),
        "{listed:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn many_seeds_keep_the_goals_and_name_a_command_that_repeats_the_failure() {
    let dir = TempDir::new();
    let outcome = dir.quipu(
        "challenge 3b --flush 6000 --gossip-interval 7000 --seed 1 --seeds 3 --strict --verbose",
    );
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_eq!(
        outcome.line("seeds"),
        "0 of 3 seeds passed; Maelstrom's own checks pass 1"
    );

    let again = outcome.line("again").strip_prefix("quipu").unwrap();
    let again = dir.quipu(&format!("{again} --verbose"));
    for label in ["operations", "missed", "again"] {
        assert_eq!(again.line(label), outcome.line(label));
    }

    let report = dir.quipu("challenge 3b --seeds 2 --strict --json").json();
    assert_eq!(report["seeds"]["passed"], 2, "{report:#}");
    assert_eq!(
        report["runs"][0]["options"]["concurrency"], 10,
        "two clients per node: {report:#}"
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn the_rounds_of_challenge_4_replay() {
    let dir = TempDir::new();
    let outcome = dir.quipu("challenge 4 --node gossip --seed 1 --out run --verbose");
    assert_eq!(
        (outcome.code, outcome.line("Maelstrom").split(',').next()),
        (Some(1), Some("valid"))
    );

    let replayed = dir.quipu("replay run/restarts");
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
    assert!(
        replayed.line("missed").starts_with("nodes are stateless"),
        "{replayed:?}"
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn challenge_4_says_what_a_counter_relies_on_with_a_run_that_replays() {
    let dir = TempDir::new();
    let report = dir.quipu("challenge 4 --node slots --seed 1 --json").json();
    assert_eq!(report["result"], "passed");
    assert_eq!(report["relies_on"], "maelstrom-store");
    assert!(
        dir.read("store/latest/results.edn")
            .ends_with(":valid? true}\n")
    );

    let command = report["relies_on_run"]["command"].as_str().unwrap();
    assert_eq!(
        dir.quipu(command.strip_prefix("quipu").unwrap()).code,
        Some(1)
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn a_counter_that_retries_after_a_timeout_passes_but_relies_on_timely_answers() {
    let dir = TempDir::new();
    let node = "--node cas --fence fresh --blind-retry --question-timeout 100";
    let report = dir.quipu(&format!("challenge 4 --json {node}")).json();
    assert_eq!(report["result"], "passed", "{report:#}");

    let command = report["relies_on_timing"]["command"].as_str().unwrap();
    let replayed = dir.quipu(command.strip_prefix("quipu").unwrap());
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
}

#[test]
#[ignore = "slow: long simulation"]
fn a_failure_is_followed_by_a_short_one_that_replays() {
    let dir = TempDir::new();
    let outcome = dir.quipu("challenge 3b --flush 60000 --gossip-interval 3600000 --verbose");
    assert!(
        outcome.stdout.contains("The same kind of failure in"),
        "{outcome:?}"
    );

    let replayed = dir.quipu(outcome.line("replay").strip_prefix("quipu").unwrap());
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
}

#[test]
#[ignore = "needs node"]
fn a_program_that_acknowledges_before_it_stores_is_killed_in_between() {
    let dir = TempDir::new();
    dir.quipu("new 4 --lang js counter");
    let solution = dir.quipu("check counter --solution").stdout;
    let hasty = solution.replace("await change(cx, event.delta)", "change(cx, event.delta)");
    fs::write(dir.path("counter/node.js"), hasty).unwrap();

    let command = "challenge 4 --virtual --bin counter/runtime/main.js";
    let outcome = dir.quipu(command);
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.line(">").ends_with("the add is done"),
        "{outcome:?}"
    );
    assert!(
        outcome.line("not met").contains("nodes are stateless"),
        "{outcome:?}"
    );
    assert!(
        outcome
            .line("Maelstrom")
            .contains("would pass, because it kills no node"),
        "{outcome:?}"
    );
    assert!(dir.read(outcome.line("page")).contains("n0 crashes"));

    // The report for scripts also has the official run, whose directory must accept it.
    let report = dir.quipu(&format!("{command} --json")).json();
    assert_eq!(report["result"], "failed", "{report:#}");
    assert_eq!(report["runs"][0]["options"]["time_limit"], 20, "{report:#}");
    let failure = &report["placed-faults"]["failure"];
    assert_eq!(failure["fault"], "n0 is killed", "{report:#}");

    let replay = failure["command"].as_str().unwrap();
    let replayed = dir.quipu(replay.strip_prefix("quipu").unwrap());
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
    assert!(replayed.stdout.contains("n0 killed"), "{replayed:?}");
}

#[test]
fn a_lost_update_is_found_by_the_search_before_the_official_run() {
    let node = format!("--bin {} -- lossy", env!("CARGO_BIN_EXE_maelstrom-counter"));
    let outcome = TempDir::new().quipu(&format!("challenge 4 {node}"));

    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.line("Challenge 4").contains("with your program"),
        "{outcome:?}"
    );
    assert!(
        outcome.line("Maelstrom").contains("only by luck"),
        "{outcome:?}"
    );
}

#[test]
fn a_second_pass_with_the_default_seed_says_that_it_is_the_same() {
    let dir = TempDir::new();
    let notes = [(); 2].map(|()| dir.quipu("challenge 1").stderr.contains("seed 1 again"));
    assert_eq!(notes, [false, true]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_lost_update_is_found_in_real_time() {
    let node = format!("--bin {} -- node lossy", env!("CARGO_BIN_EXE_quipu"));
    let outcome = TempDir::new().quipu(&format!("challenge 4 --real-time {node}"));

    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.line("not met").contains("final reads"),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn on_a_terminal_a_passing_challenge_fits_one_screen() {
    let dir = TempDir::new();
    let on_terminal = |flags: &[&str]| {
        let script = "import pty, sys; pty.spawn(sys.argv[1:])";
        let command = [
            "-c",
            script,
            env!("CARGO_BIN_EXE_quipu"),
            "challenge",
            "4",
            "--node",
            "versioned",
        ];
        run("python3", &[&command, flags].concat(), &dir.0).stdout
    };

    let overview = on_terminal(&[]);
    // A progress line is overwritten after a carriage return, and escape sequences take no room.
    let visible = overview.lines().filter_map(|line| line.rsplit('\r').next());
    let rows = visible.map(|line| {
        line.len()
            .saturating_sub(4 * line.matches('\u{1b}').count())
            .div_ceil(80)
            .max(1)
    });
    assert!(rows.sum::<usize>() <= 15, "{overview}");
    for part in [
        "1 partition",
        "met          final reads",
        "covered",
        "relies on",
        "index.html",
        "Challenge 4 passed.",
    ] {
        assert!(overview.contains(part), "{part}: {overview}");
    }

    let verbose = on_terminal(&["--verbose"]).replace("\r\n", " ");
    assert!(verbose.contains("run 3 of 3"), "{verbose}");
}

#[test]
#[ignore = "needs node"]
fn the_run_that_failed_last_time_comes_first() {
    let dir = TempDir::new();
    dir.quipu("new 1 --lang js echo");

    let command = "challenge 1 --virtual --bin echo/runtime/main.js";
    assert_eq!(dir.quipu(&format!("{command} --seed 9")).code, Some(1));
    let again = dir.quipu(command);
    assert_eq!(again.code, Some(1), "{again:?}");
    assert!(again.line("Next,").contains("--seed 9 "), "{again:?}");
}

#[test]
fn a_write_cycle_fails_only_where_quipu_is_stricter_than_maelstrom() {
    let dir = TempDir::new();
    let history = "\
{:type :invoke, :f :txn, :value [[:w 7 1] [:r 7 nil] [:w 8 1]], :process 0, :time 10, :index 0}
{:type :invoke, :f :txn, :value [[:w 8 2] [:w 7 2] [:r 8 nil]], :process 1, :time 20, :index 1}
{:type :ok, :f :txn, :value [[:w 7 1] [:r 7 2] [:w 8 1]], :process 0, :time 30, :index 2}
{:type :ok, :f :txn, :value [[:w 8 2] [:w 7 2] [:r 8 1]], :process 1, :time 40, :index 3}
";
    fs::write(dir.path("history.edn"), history).unwrap();

    let command =
        "analyze history.edn -w txn-rw-register --consistency-models read-uncommitted --out out";
    assert_eq!(dir.quipu(command).code, Some(0));
    let strict = dir.quipu(&format!("{command} --strict"));
    assert!(
        strict.code == Some(1) && strict.stdout.contains("G0"),
        "{strict:?}"
    );
}

#[test]
fn the_short_help_fits_one_screen() {
    let help = TempDir::new().quipu("challenge -h").stdout;
    assert!(help.lines().count() <= 24, "{help}");
}

#[test]
fn a_missing_or_ambiguous_number_is_a_usage_error() {
    let dir = TempDir::new();
    for (command, hint) in [
        ("challenge 3", "3a, 3b, 3c, 3d, 3e"),
        ("challenge --bin false", "1, 2, 3a"),
    ] {
        let outcome = dir.quipu(command);
        assert!(
            outcome.code == Some(254) && outcome.stderr.contains(hint),
            "{outcome:?}"
        );
    }
}

#[test]
fn the_summary_reports_that_no_link_was_cut_and_strict_cuts_one() {
    let dir = TempDir::new();
    let command = "test --node gossip --node-count 3 --time-limit 4 --nemesis partition --seed 5";
    assert!(
        dir.quipu(command)
            .line("faults")
            .starts_with("no link was cut")
    );
    assert!(
        dir.quipu(&format!("{command} --strict"))
            .line("faults")
            .starts_with("1 partition, for ")
    );
}

#[test]
fn a_program_without_bin_is_refused_with_the_right_syntax() {
    let outcome = TempDir::new().quipu("challenge 1 ./echo.py");
    assert_eq!(outcome.code, Some(254));
    assert!(outcome.stderr.contains("--bin ./echo.py"), "{outcome:?}");
}
