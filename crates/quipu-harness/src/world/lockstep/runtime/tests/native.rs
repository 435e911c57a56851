//! Tests of the *shim*, the preloaded C library that runs native programs in virtual time. They share one test
//! function, so that the shim is compiled once.
//!
//! An *escape* is an action that cannot be simulated, such as opening a socket. Each line of the expected output begins
//! with its virtual time in seconds.

use super::*;

/// Compiles a program. `command` is the compiler with its options.
fn compile(project: &Project, command: &[&str], name: &str, source: &str) -> PathBuf {
    let source = project.file(name, source);
    let binary = source.with_extension("");
    run(Command::new(command[0])
        .args(&command[1..])
        .arg(source)
        .arg("-o")
        .arg(&binary))
    .unwrap();
    binary
}

#[test]
#[ignore = "needs cc"]
fn native_programs_run_on_the_virtual_clock_and_their_escapes_are_named() {
    let project = Project::new("native");
    rust_threads_repeat_with_the_seed(&project);

    // Fortified programs call other names for `read` and `poll`.
    let command = [
        "cc",
        "-pthread",
        "-O1",
        "-U_FORTIFY_SOURCE",
        "-D_FORTIFY_SOURCE=2",
    ];
    let program = compile(&project, &command, "cases.c", include_str!("cases.c"));
    let run_case = |case: &str, seed| {
        project.file("case", case);
        project.host(&program, seed).run(seed)
    };
    assert_eq!(check_seeds(|seed| run_case("randomness", seed)), "0 exit 0");
    let cases = [
        ("clocks", "15 out 15 15 15 15 15\n15 exit 0\n"),
        (
            "locks",
            "2 out mutex\n4 out rwlock\n6 out condition\n8 out semaphore\n10 out all free\n10 exit 0\n",
        ),
        ("meeting", "3 out once 1, serial 1\n3 exit 0\n"),
        ("c11", "2 out 7\n2 exit 0\n"),
        ("poll", "0 out timeout\n1 out hello\n3 out pipe\n3 exit 0\n"),
        ("busy", "1 out hello\n2 out clock\n3 out flag\n3 exit 0\n"),
        ("streams", "0 partial half\n1 out half hello\n"),
        (
            "abort",
            "0 out sent\n0 log whole\n0 log unfinished\n0 exit -1\n",
        ),
        ("main_exits", "1 out last thread\n1 exit 0\n"),
        ("socket", "0 escape it opened a socket (socket)\n"),
        ("child", "0 escape it started a child process (fork)\n"),
        ("alarm", "0 escape it set a timer of the kernel (alarm)\n"),
        (
            "long_line",
            "0 escape it wrote more than 16 MiB in one line\n",
        ),
    ];
    for (case, expected) in cases {
        assert_eq!(run_case(case, 1), expected, "{case}");
    }
}

fn rust_threads_repeat_with_the_seed(project: &Project) {
    let program = compile(
        project,
        &["rustc", "--edition=2021"],
        "clocks.rs",
        include_str!("clocks.rs.in"),
    );
    let expected = "0 out 1700000000\n1 out got hello\n3 out channel timed out\n63 out 63\n63 log last words\n63 exit 3";
    assert_eq!(
        check_seeds(|seed| project.host(&program, seed).run(seed)),
        expected
    );
}
