//! Tests of `--virtual` with native programs.

use std::fs;
use std::process::Command;

use crate::{Outcome, TempDir};

/// A counter for one node with a thread per request. An add reads and writes the total in two separate critical
/// sections. The macro `BEFORE_ADD` is a statement that runs between them.
const COUNTER: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long total;
char *volatile memory;

static char *field(char *line, char *name) { return strchr(strstr(line, name), ':') + 1; }

static void *answer(void *line) {
    char client[16], kind[16], value[32] = "";
    sscanf(field(line, "src"), "\"%[^\"]", client);
    sscanf(field(line, "type"), "\"%[^\"]", kind);
    pthread_mutex_lock(&lock);
    long before = total;
    pthread_mutex_unlock(&lock);
    if (strcmp(kind, "read") == 0) sprintf(value, ",\"value\":%ld", before);
    if (strcmp(kind, "add") == 0) {
        BEFORE_ADD;
        pthread_mutex_lock(&lock);
        total = before + atol(field(line, "delta"));
        pthread_mutex_unlock(&lock);
    }
    printf("{\"src\":\"n0\",\"dest\":\"%s\",\"body\":{\"type\":\"%s_ok\",\"in_reply_to\":%ld%s}}\n",
           client, kind, atol(field(line, "msg_id")), value);
    fflush(stdout);
    return NULL;
}

int main(void) {
    char line[1024];
    for (pthread_t thread; fgets(line, sizeof line, stdin); pthread_detach(thread)) {
        pthread_create(&thread, NULL, answer, strdup(line));
    }
}
"#;

/// Compiles [`COUNTER`], and returns the directory with the program `counter`.
fn compile_counter(before_add: &str) -> TempDir {
    let dir = TempDir::new();
    fs::write(dir.path("counter.c"), COUNTER).unwrap();

    let define = format!("-DBEFORE_ADD={before_add}");
    let outcome = crate::run(
        "cc",
        &["-pthread", "counter.c", "-o", "counter", &define],
        &dir.0,
    );
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    dir
}

/// Tests the program `counter` in virtual time. `step_timeout` is in seconds.
fn test_counter(dir: &TempDir, step_timeout: u32) -> Outcome {
    let options = format!("--node-count 1 --time-limit 3 --seed 1 --step-timeout {step_timeout}");
    dir.quipu(&format!("test {options} --virtual --bin counter"))
}

#[test]
#[ignore = "needs cc"]
fn a_race_between_native_threads_is_found_and_shrunk() {
    let dir = compile_counter("usleep(5000)");
    let outcome = test_counter(&dir, 60);
    assert_eq!(
        outcome.code,
        Some(0),
        "one client causes no race: {outcome:?}"
    );

    let options =
        "--node-count 1 --concurrency 4 --rate 400 --time-limit 1 --seeds 1 --shrink-runs 60";
    let outcome = dir.quipu(&format!("explore {options} --virtual --bin counter --json"));
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.json()["shortest"]["operations"].as_u64().unwrap() < 20,
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs cc"]
fn a_native_program_that_cannot_be_simulated_gets_the_cause_and_a_hint_to_use_real_time() {
    let cases = [
        ("for (;;) {}", 2, "a spin loop"),
        (
            "syscall(SYS_ppoll, 0L, 0L, 0L, 0L, 0L)",
            2,
            "blocked in a system call",
        ),
        (
            "memset(memory = malloc(520 << 20), 1, 520 << 20); for (;;) {}",
            60,
            "more than 512 MiB of memory",
        ),
    ];

    for (code, step_timeout, cause) in cases {
        let outcome = test_counter(&compile_counter(code), step_timeout);
        assert_eq!(outcome.code, Some(255), "{outcome:?}");
        assert!(
            outcome.stderr.contains(cause) && outcome.stderr.contains("leave out --virtual"),
            "{outcome:?}"
        );
    }

    // Not every system has a static C library, so this program uses none.
    let dir = TempDir::new();
    fs::write(dir.path("empty.c"), "void _start(void) {}").unwrap();
    crate::run(
        "cc",
        &["-static", "-nostdlib", "empty.c", "-o", "counter"],
        &dir.0,
    );

    let outcome = test_counter(&dir, 60);
    assert_eq!(outcome.code, Some(254), "{outcome:?}");
    assert!(
        outcome.stderr.contains("linked statically")
            && outcome.stderr.contains("leave out --virtual"),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs cc"]
fn a_missing_c_compiler_is_named() {
    let dir = compile_counter("");
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command
        .args(["test", "--virtual", "--bin", "counter"])
        .current_dir(&dir.0);
    let output = command
        .env("PATH", dir.0.path())
        .env("XDG_CACHE_HOME", dir.0.path())
        .output()
        .unwrap();

    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(254), "{stderr}");
    assert!(
        stderr.contains("`cc` is not on the PATH") && stderr.contains("leave out --virtual"),
        "{stderr}"
    );
}

#[test]
#[ignore = "needs cc and unshare"]
fn a_cache_from_which_no_code_can_be_loaded_is_named() {
    let dir = TempDir::new();
    let script = r#"mkdir cache && mount -t tmpfs -o noexec none cache &&
        XDG_CACHE_HOME="$PWD/cache" "$0" test -w echo --virtual --bin /bin/cat"#;
    let quipu = env!("CARGO_BIN_EXE_quipu");
    let args = ["--map-root-user", "--mount", "sh", "-c", script, quipu];

    let outcome = crate::run("unshare", &args, &dir.0);
    assert!(
        outcome.stderr.contains("`noexec`; set XDG_CACHE_HOME"),
        "{outcome:?}"
    );
}
