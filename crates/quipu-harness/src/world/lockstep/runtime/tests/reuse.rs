//! A host that runs one node after another must give each the same run as a new host.

use super::{Path, Project};

/// Runs seeds 1, 2 and 1 on one host, as long as it can be reused, and checks that the first and the last run are equal.
/// Returns true if the host was reused.
fn check_no_leak(project: &Project, program: &Path, case: &str) -> bool {
    let mut host = project.host(program, 1);
    let first = host.run(1);
    assert!(first.contains("out done"), "{case}: {first}");
    if !host.stop() {
        return false;
    }

    assert_ne!(host.run(2), first, "{case}: the seed has no effect");
    assert!(host.stop(), "{case}");
    assert_eq!(host.run(1), first, "{case}");
    true
}

/// Returns a program that prints the value of an expression, and values that depend on the seed.
fn javascript(expression: &str) -> String {
    format!(
        "let variable = 0;
         console.log({expression});
         setInterval(() => console.log('tick'), 1e6);
         process.stdin.on('data', () => console.log('done', Math.random(), process.pid, performance.now()));"
    )
}

#[test]
#[ignore = "needs node"]
fn node_undoes_the_changes_of_a_program() {
    let project = Project::new("reuse-node");
    project.file(
        "counter.cjs",
        "let count = 0; module.exports = () => ++count;",
    );
    project.file(
        "counter.mjs",
        "let count = 0; export default () => ++count;",
    );
    let changes = [
        "++variable",
        "undeclared = (globalThis.undeclared ?? 0) + 1",
        "Array.prototype.extra = ([].extra ?? 0) + 1",
        "Math.sin(0), (Math.sin = Math.cos).name",
        "typeof [].flat, delete Array.prototype.flat",
        "process.env.EXTRA += 'x'",
        "process.argv.push('x')",
        "process.on('exit', () => {}).listenerCount('exit')",
        "require('util').extra += 'x'",
        "require('./counter.cjs')()",
    ];
    let script = project.file("node.cjs", javascript(&changes.join(",\n")));
    assert!(check_no_leak(&project, &script, "CommonJS"));

    let source = format!(
        "import next from './counter.mjs';{}",
        javascript("next(), ++variable")
    );
    assert!(check_no_leak(
        &project,
        &project.file("node.mjs", source),
        "ES module"
    ));
}

#[test]
#[ignore = "needs node"]
fn node_exits_after_a_change_that_it_cannot_undo() {
    let project = Project::new("reuse-node-exits");
    let changes = [
        "Object.freeze(Math)",
        "Math.max.extra = 1",
        "console.count()",
        "require('fs').openSync('file', 'w')",
        "require('vm').runInThisContext('let lexical = 1')",
        "typeof require('async_hooks')",
    ];
    for change in changes {
        let program = project.file("node.cjs", javascript(change));
        assert!(!check_no_leak(&project, &program, change), "{change}");
    }
}

#[test]
#[ignore = "needs node"]
fn a_program_that_keeps_its_modules_has_their_objects_restored() {
    let project = Project::new("reuse-node-hook");
    let body = javascript("++shared.count");
    let source = format!(
        "const shared = {{ count: 0 }};
         const run = () => {{ {body} }};
         require('fs').appendFileSync('loads', 'x');
         process.quipuOnNextNode(run, [shared]);
         run();"
    );

    assert!(check_no_leak(
        &project,
        &project.file("node.cjs", source),
        "hook"
    ));
    assert_eq!(std::fs::read(project.0.path().join("loads")).unwrap(), b"x");
}

#[test]
#[ignore = "needs python3"]
fn each_python_node_is_a_new_process() {
    let project = Project::new("reuse-python");
    let source = "
import builtins, json, os, random, sys, threading, time, uuid
for owner in (builtins, json, sys):
    owner.extra = getattr(owner, 'extra', 0) + 1
    print(owner.extra)
os.environ['EXTRA'] = os.environ.get('EXTRA', '') + 'x'
threading.Thread(target=threading.Event().wait).start()
print(os.environ['EXTRA'], threading.active_count(), os.open('file', os.O_CREAT))
for line in sys.stdin:
    print('done', random.random(), uuid.uuid4(), os.getpid(), time.time(), flush=True)
";
    assert!(check_no_leak(
        &project,
        &project.file("node.py", source),
        "Python"
    ));
}
