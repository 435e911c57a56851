//! Programs behind a wrapper are simulated as they would run, or not at all.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::{Outcome, TempDir, run};

/// An echo node without echoes. It logs its first argument, the variable `COLOUR`, and the file `settings`. With the
/// argument `asks`, it asks a service before it answers `init`.
const NODE: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void send(const char *dest, const char *fields, long id) {
    printf("{\"src\":\"n0\",\"dest\":\"%s\",\"body\":{%s:%ld}}\n", dest, fields, id);
    fflush(stdout);
}

int main(int count, char **arguments) {
    char line[1024], client[16], settings[16] = "none";
    const char *argument = count > 1 ? arguments[1] : "none";
    FILE *file = fopen("settings", "r");
    if (file) fscanf(file, "%15s", settings);
    fprintf(stderr, "%s %s %s\n", argument, getenv("COLOUR") ? getenv("COLOUR") : "none", settings);

    fgets(line, sizeof line, stdin);
    sscanf(strstr(line, "\"src\":"), "\"src\":\"%15[^\"]", client);
    long id = atol(strstr(line, "\"msg_id\":") + 9);
    if (strcmp(argument, "asks") == 0) {
        send("seq-kv", "\"type\":\"read\",\"key\":1,\"msg_id\"", 1);
        fgets(line, sizeof line, stdin);
    }
    send(client, "\"type\":\"init_ok\",\"in_reply_to\"", id);
    while (fgets(line, sizeof line, stdin)) {}
}
"#;

/// Creates a directory with the compiled `node`, and its `settings`.
fn dir_with_node() -> TempDir {
    let dir = TempDir::new();
    fs::write(dir.path("node.c"), NODE).unwrap();
    fs::write(dir.path("settings"), "shared").unwrap();
    let built = run("cc", &["-w", "node.c", "-o", "node"], &dir.0);
    assert_eq!(built.code, Some(0), "{built:?}");
    dir
}

/// Writes the script `wrapper`, in which `$here` is its directory.
fn write_wrapper(dir: &TempDir, body: &str) {
    let script = format!("#!/bin/sh\nhere=$(dirname \"$0\")\n{body}\n");
    fs::write(dir.path("wrapper"), script).unwrap();
    fs::set_permissions(dir.path("wrapper"), fs::Permissions::from_mode(0o755)).unwrap();
}

fn simulate(dir: &TempDir, program: &str) -> Outcome {
    let options = "-w echo --node-count 1 --rate 1 --time-limit 1 --seed 1 --out run";
    dir.quipu(&format!("test {options} --virtual --bin {program}"))
}

/// The first line of the node's log. The node must have answered `init`.
fn first_log_line(dir: &TempDir, outcome: &Outcome) -> String {
    assert!(matches!(outcome.code, Some(0..=2)), "{outcome:?}");
    let log = dir.read("run/node-logs/n0.log");
    log.lines().next().unwrap_or_default().to_owned()
}

#[test]
#[ignore = "needs cc"]
fn the_simulated_process_gets_what_its_wrapper_gave_it() {
    let dir = dir_with_node();
    let cases = [
        (r#"exec "$here/node" 'a b'"#, "a b none none"),
        (r#"COLOUR=red "$here/node"; echo ended"#, "none red none"),
        (r#"cd "$here" && ./node node.c"#, "node.c none shared"),
        (r#""$here/node" "$PWD/data" 2>log"#, "./data none none"),
        (r#"timeout 100 "$here/node" asks"#, "asks none none"),
        (r#"cp "$here/node" copy && exec ./copy"#, "none none none"),
        (
            r#"copy=$(mktemp "$here/XXXXXX"); cp -p "$here/node" "$copy"; "$copy" 1; rm "$copy""#,
            "1 none none",
        ),
    ];
    for (body, expected) in cases {
        write_wrapper(&dir, body);
        let outcome = simulate(&dir, "wrapper");
        assert_eq!(first_log_line(&dir, &outcome), expected, "{body}");
    }

    // Maelstrom also starts a script that has no shebang.
    fs::write(dir.path("wrapper"), r#"exec "$(dirname "$0")/node" bare"#).unwrap();
    let outcome = simulate(&dir, "wrapper");
    assert_eq!(first_log_line(&dir, &outcome), "bare none none");

    // A binary can be a wrapper too.
    let outcome = simulate(&dir, "env -- COLOUR=blue ./node");
    assert_eq!(first_log_line(&dir, &outcome), "none blue none");

    let mut entries = fs::read_dir(&dir.0).unwrap().flatten();
    assert!(!entries.any(|it| it.file_name().to_string_lossy().starts_with("quipu-")));
}

#[test]
#[ignore = "needs cc"]
fn a_wrapper_whose_work_would_be_skipped_is_not_simulated() {
    let dir = dir_with_node();
    let cases = [
        (r#"exec "$here/node" $$"#, "another argument at each start"),
        (r#"COLOUR=$$ "$here/node""#, "another value of COLOUR"),
        (r#"mkdir data; cd data; "$here/node""#, "another directory"),
        (r#"echo $$ >settings; "$here/node""#, "creates `settings`"),
        (r#""$here/node" | cat"#, "pass through several processes"),
        (r#""$here/node" | tee "$PWD/log""#, "pass through several"),
        (r#"cat | "$here/node""#, "pass through several processes"),
        (r#"echo building; "$here/node""#, "not a message"),
        ("echo no compiler >&2", "does not answer `init`\n"),
    ];
    for (body, expected) in cases {
        write_wrapper(&dir, body);
        let outcome = simulate(&dir, "wrapper");
        assert_eq!(outcome.code, Some(254), "{body}: {outcome:?}");
        assert!(outcome.stderr.contains(expected), "{body}: {outcome:?}");
    }
    assert!(!dir.path("log").exists(), "the program was taken for Node");
}

#[test]
#[ignore = "needs python3"]
fn python_is_simulated_behind_any_wrapper_and_its_runs_repeat() {
    let dir = TempDir::new();
    let source = "import json, sys, time\n\
                  print(int(time.time()), file=sys.stderr)\n\
                  init = json.loads(input())\n\
                  body = {'type': 'init_ok', 'in_reply_to': init['body']['msg_id']}\n\
                  print(json.dumps({'src': 'n0', 'dest': init['src'], 'body': body}), flush=True)\n\
                  for line in sys.stdin: pass\n";
    fs::write(dir.path("node.py"), source).unwrap();

    // Like npm, this wrapper searches upwards for its project.
    fs::write(
        dir.path("start.py"),
        "import pathlib, subprocess, sys\n\
         assert any((it / 'node.py').exists() for it in pathlib.Path.cwd().parents)\n\
         subprocess.run([sys.executable, sys.path[0] + '/node.py'])\n",
    )
    .unwrap();
    let outcome = simulate(&dir, "start.py");
    assert_eq!(first_log_line(&dir, &outcome), "1700000000");

    for body in [
        r#"python3 "$here/node.py" | cat"#,
        r#"python3 "$here/node.py" $$"#,
        r#"cd "$here"; python3 node.py; echo ended"#,
    ] {
        write_wrapper(&dir, body);
        let outcome = simulate(&dir, "wrapper");
        assert_eq!(first_log_line(&dir, &outcome), "1700000000", "{body}");
    }

    let has_changed = || {
        let replayed = dir.quipu("replay run --out again");
        assert!(matches!(replayed.code, Some(0..=2)), "{replayed:?}");
        replayed.stderr.contains("the program has changed")
    };
    assert!(!has_changed());
    fs::write(dir.path("node.py"), format!("{source}# changed")).unwrap();
    assert!(has_changed());
}
