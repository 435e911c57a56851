//! Checks that the compiler's error for a misused type suggests the right one.

use std::env;
use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The directory `target/PROFILE` of this test, which cargo's lock marks.
pub(crate) fn profile() -> PathBuf {
    let test = env::current_exe().expect("this test");
    let profile = test.ancestors().find(|it| it.join(".cargo-lock").exists());
    profile.expect("cargo has built this test").to_owned()
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

/// The directories `build/PACKAGE/HASH/out` of one package, in which cargo keeps its builds.
fn outputs(package: PathBuf) -> impl Iterator<Item = PathBuf> {
    entries(package).map(|build| build.join("out"))
}

/// The newest build of the library.
pub(crate) fn library() -> PathBuf {
    let is_library = |path: &PathBuf| {
        path.extension().is_some_and(|ending| ending == "rlib")
            && path
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with("libquipu_crdt-"))
    };
    let files = outputs(profile().join("build/quipu-crdt")).flat_map(entries);
    let libraries = files.filter(is_library);
    libraries
        .max_by_key(|path| path.metadata().and_then(|data| data.modified()).ok())
        .expect("was built")
}

/// Compiles a function with this body, and returns the errors.
fn errors(body: &str) -> String {
    let library = library();
    let mut command = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    command.current_dir(env!("CARGO_MANIFEST_DIR")).args([
        "-",
        "--edition=2024",
        "--crate-type=lib",
    ]);
    command.args(["--emit=metadata", "-o"]).arg(format!(
        "{}/hints-{}.rmeta",
        env!("CARGO_TARGET_TMPDIR"),
        std::process::id()
    ));
    for directory in entries(profile().join("build")).flat_map(outputs) {
        command.arg("-L").arg(directory);
    }
    command.arg("--extern");
    command.arg(format!("quipu_crdt={}", library.display()));

    let mut process = command
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the compiler is installed");

    let mut source = process.stdin.take().expect("piped");
    write!(
        source,
        "use quipu_crdt::*; pub fn f(node: ReplicaId) {{ {body} }}"
    )
    .expect("it reads");
    drop(source);

    let output = process.wait_with_output().expect("it ends");
    assert!(!output.status.success(), "{body} compiles");
    String::from_utf8(output.stderr).expect("text")
}

#[test]
fn a_plain_counter_in_a_map_points_at_the_resettable_one() {
    for body in [
        "let mut hits: Causal<OrMap<u8, PnCounter>> = Causal::default(); hits.reset_all(node);",
        "let mut hits: Causal<OrMap<u8, PnCounter>> = Causal::default(); hits.update(node, 1, |hits, _| hits.add(node, 1));",
    ] {
        let errors = errors(body);
        assert!(errors.contains("PnCounter` is not a dot store"), "{errors}");
        assert!(
            errors.contains("use `ResettableCounter` instead of `PnCounter`"),
            "{errors}"
        );
    }
}

#[test]
fn a_state_in_a_map_points_at_the_wrapper() {
    let errors = errors("let notes = OrMapState::<u8, Text>::new();");
    assert!(errors.contains("in `Nested`"), "{errors}");
}

#[test]
fn deleting_a_bare_record_points_at_the_wrapper() {
    let values = [
        "Document",
        "Todo",
        "(EwFlag, MvRegister<u8>)",
        "OrMap<u8, MvRegister<u8>>",
    ];
    let calls = values.map(|value| {
        format!("let mut map = OrMapState::<u8, {value}>::new(); map.delete(node, &1); map.delete_all(node);")
    });
    let errors = errors(&format!(
        "dot_store! {{ struct Todo {{ done: EwFlag }} }} {}",
        calls.concat()
    ));

    let count = errors.matches("from a map can leave a fragment").count();
    assert_eq!(count, 2 * values.len(), "{errors}");
    assert!(errors.contains("keep a record in `Nested`"), "{errors}");
}

#[test]
fn a_bare_dot_store_points_at_causal() {
    let errors = errors("fn send<T: Lattice>(_: T) {} send(OrSet::<u8>::default());");
    assert!(errors.contains("`Causal<OrSet<String>>`"), "{errors}");
}
