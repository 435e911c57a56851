//! The file system of a WASI program: its node's directory, and the paths that exist only outside it.

use super::Project;

/// The flags of `path_open`.
const EXISTING: u8 = 0;
const CREATE: u8 = 1;

/// The end of a program whose call fails with `ENOENT`.
const NOT_FOUND: &str = "0 exit 44\n";

/// Prefixes bytes with their length, as two bytes of LEB128.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&leb128(bytes.len()), bytes].concat()
}

fn leb128(number: usize) -> [u8; 2] {
    [number & 0x7f | 0x80, number >> 7].map(|byte| u8::try_from(byte).unwrap())
}

/// Assembles a module that opens a path, and exits with the error number.
fn open_module(path: &str, flags: u8) -> Vec<u8> {
    let section = |id: u8, body: &[u8]| [vec![id], sized(body)].concat();
    // The path is at address 16, and is resolved in descriptor 3. The new descriptor goes to address 8.
    let code = [
        &[0, 0x41, 3, 0x41, 0, 0x41, 16, 0x41][..],
        &leb128(path.len()),
        &[0x41, flags, 0x42, 0, 0x42, 0, 0x41, 0, 0x41, 8],
        &[0x10, 0, 0x10, 1, 0x0b],
    ];
    [
        b"\0asm\x01\0\0\0".to_vec(),
        section(
            1,
            b"\x03\x60\x09\x7f\x7f\x7f\x7f\x7f\x7e\x7e\x7f\x7f\x01\x7f\x60\x01\x7f\0\x60\0\0",
        ),
        section(
            2,
            b"\x02\x16wasi_snapshot_preview1\x09path_open\0\0\x16wasi_snapshot_preview1\x09proc_exit\0\x01",
        ),
        section(3, b"\x01\x02"),
        section(5, b"\x01\0\x01"),
        section(7, b"\x02\x06memory\x02\0\x06_start\0\x02"),
        section(10, &[vec![1], sized(&code.concat())].concat()),
        section(11, &[b"\x01\0\x41\x10\x0b".to_vec(), sized(path.as_bytes())].concat()),
    ]
    .concat()
}

/// Returns a home directory with the file `journals/old`.
fn home() -> Project {
    let home = Project::new("home");
    home.file("journals/old", "");
    home
}

/// Opens a path in a node whose directory is that of `node`, and returns the transcript.
fn open(node: &Project, home: &Project, path: &str, flags: u8) -> String {
    let module = node.file("open.wasm", open_module(path, flags));
    let mut command = node.prepare(&module, &[]).unwrap().command(Some(1));
    command.env("HOME", home.0.path());
    node.spawn(command).run(1)
}

#[test]
#[ignore = "needs node"]
fn a_directory_that_exists_in_real_time_takes_new_files_inside_the_node() {
    let (node, home) = (Project::new("new-files"), home());
    let absolute = home.0.path().join("journals/new");

    for path in ["/journals/new", absolute.to_str().unwrap()] {
        assert_eq!(open(&node, &home, path, CREATE), "0 exit 0\n", "{path}");
        assert!(node.0.path().join(&path[1..]).is_file(), "{path}");
    }
    assert!(!absolute.exists());
    assert_eq!(open(&node, &home, "/nowhere/new", CREATE), NOT_FOUND);
}

#[test]
#[ignore = "needs node"]
fn a_failure_after_a_file_that_exists_only_in_real_time_is_explained() {
    let (node, home) = (Project::new("hidden-files"), home());
    let transcript = open(&node, &home, "/journals/old", EXISTING);
    assert!(
        transcript.contains("did not find /journals/old. Under --virtual")
            && transcript.ends_with(NOT_FOUND),
        "{transcript}"
    );
    assert_eq!(open(&node, &home, "/journals/other", EXISTING), NOT_FOUND);
}
