//! Loads histories in the forms in which users share them: other encodings, archives, logs and truncated files.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use quipu_harness::cause::check_run;
use quipu_harness::check::Validity;
use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::page::{self, PageData, RunLabels};
use quipu_harness::report::{results, summary};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::recorded::fixture;

/// A temporary directory, which is removed at the end.
struct TempDir(tempfile::TempDir);

impl TempDir {
    fn new(name: &str) -> Self {
        Self(tempfile::TempDir::with_prefix(name).unwrap())
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, bytes).unwrap();
        path
    }

    fn zip(&self, name: &str, files: &[(&str, &str)]) -> PathBuf {
        let path = self.0.path().join(name);
        let mut zip = ZipWriter::new(File::create(&path).unwrap());
        for (name, text) in files {
            zip.start_file(*name, SimpleFileOptions::default()).unwrap();
            zip.write_all(text.as_bytes()).unwrap();
        }
        zip.finish().unwrap();
        path
    }
}

fn load_and_check(path: &Path) -> (Recorded, Validity) {
    let recorded =
        Recorded::load(path, &OptionOverrides::default()).unwrap_or_else(|error| panic!("{error}"));
    let verdict = recorded.check().verdict;
    (recorded, verdict)
}

/// The error of reading a history, without the name of its file.
fn load_error(path: &Path) -> String {
    let error = Recorded::load(path, &OptionOverrides::default())
        .unwrap_err()
        .to_string();
    error
        .split_once(&format!("{}: ", path.display()))
        .map_or(error.clone(), |(_, message)| message.into())
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

fn tar(files: &[(&str, &str)]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        tar.append_data(&mut header, name, text.as_bytes()).unwrap();
    }
    tar.into_inner().unwrap()
}

/// The name and the text of each sample history.
fn samples() -> impl Iterator<Item = (String, String)> {
    fs::read_dir(fixture("samples")).unwrap().map(|entry| {
        let path = entry.unwrap().path();
        (
            path.file_stem().unwrap().to_str().unwrap().to_owned(),
            fs::read_to_string(path).unwrap(),
        )
    })
}

/// Converts a history in EDN to the lines of `history.txt`: process, type, function, value and error.
fn to_history_txt(events: &str) -> String {
    let after = |line: &str, key: &str| line.split_once(key).map(|(_, rest)| rest.to_owned());
    let mut text = String::new();
    for line in events
        .trim()
        .trim_matches(['[', ']'])
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with('{'))
    {
        let word = |key| {
            after(line, key)
                .unwrap()
                .split([',', '}'])
                .next()
                .unwrap()
                .to_owned()
        };

        let rest = after(line, ":value ").unwrap_or_else(|| "nil}".into());
        let value = [
            ", :error",
            ", :exception",
            ", :final?",
            ", :unseen",
            ", :seek",
        ]
        .iter()
        .fold(rest.as_str(), |value, key| value.split(key).next().unwrap());
        let value = if value.len() == rest.len() {
            value.strip_suffix('}').unwrap()
        } else {
            value
        };

        let error =
            after(line, ":error ").map(|error| format!("\t{}", error.trim_end_matches('}')));
        let error = error.unwrap_or_default();
        let parts = [":process ", ":type ", ":f "].map(word);
        writeln!(text, "{}\t{value}{error}", parts.join("\t")).unwrap();
    }
    text
}

#[test]
fn the_verdict_does_not_depend_on_the_encoding() {
    let dir = TempDir::new("forms");
    for (name, text) in samples() {
        let expected = if name.ends_with("-valid") {
            Validity::Valid
        } else {
            Validity::Invalid
        };

        let units: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big_endian: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let lines = text.replace('\n', "\r\n");
        let encodings: [(&str, Vec<u8>); 11] = [
            ("no-extension", text.clone().into()),
            ("mark.edn", [b"\xef\xbb\xbf", text.as_bytes()].concat()),
            ("utf-16.edn", [b"\xff\xfe", units.as_slice()].concat()),
            (
                "utf-16-be.edn",
                [b"\xfe\xff", big_endian.as_slice()].concat(),
            ),
            ("windows.edn", lines.into()),
            (
                "list.txt",
                format!("[{}]\n", text.trim().trim_matches(['[', ']'])).into(),
            ),
            ("packed.gz", gzip(text.as_bytes())),
            ("whole.tar", tar(&[("a/history.edn", &text)])),
            ("whole.tgz", gzip(&tar(&[("a/history.edn", &text)]))),
            ("history.txt", to_history_txt(&text).into()),
            (
                "copied.txt",
                to_history_txt(&text).replace('\t', "  ").into(),
            ),
        ];

        for (encoding, bytes) in encodings {
            let file = dir.write(&format!("{name}/{encoding}"), bytes);
            assert_eq!(load_and_check(&file).1, expected, "{name}: {encoding}");
        }

        let file = dir.zip(
            "whole.zip",
            &[("run/history.edn", &text), ("run/results.edn", "{}")],
        );
        assert_eq!(load_and_check(&file).1, expected, "{name} in a zip");
    }
}

#[test]
fn the_operations_in_jepsens_log_are_checked() {
    let dir = TempDir::new("log");
    let log = |end: &str| {
        format!(
            "2026-01-02 03:04:05,100{{GMT}}\tINFO\t[jepsen test runner] jepsen.core: Running test:\n{{:args []}}\n\
             2026-01-02 03:04:05,100{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:add\t2\n\
             2026-01-02 03:04:05,100{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:ok\t:add\t2\n\
             2026-01-02 03:04:05,100{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:invoke\t:read\tnil\n\
             2026-01-02 03:04:05,100{{GMT}}\tINFO\t[jepsen worker 0] jepsen.util: 0\t:ok\t:read\t0\n{end}"
        )
    };

    let whole = dir.write(
        "whole.log",
        log("... [jepsen test runner] jepsen.core: Run complete, writing\n"),
    );
    assert_eq!(load_and_check(&whole).1, Validity::Invalid);

    // Without the end of the run, nobody knows whether this was the last read.
    assert_eq!(
        load_and_check(&dir.write("begun.log", log(""))).1,
        Validity::Unknown
    );
}

#[test]
fn a_history_without_times_has_no_latencies() {
    let dir = TempDir::new("untimed");
    let file = dir.write(
        "history.txt",
        "0\t:invoke\t:echo\t\"a\"\n0\t:ok\t:echo\t\"a\"\n",
    );

    let Recorded { options, run, .. } = &load_and_check(&file).0;
    let checked = check_run(options, run);
    let summary = summary::lines(options, run, &checked);
    let latencies: Vec<_> = summary
        .iter()
        .filter(|line| line.starts_with("latency"))
        .collect();
    assert_eq!(
        latencies,
        ["latency      unknown, because the history has no times"]
    );

    assert!(results::to_json(options, "", run, &checked)["latency-ms"].is_null());

    let labels = RunLabels {
        node: "",
        command: "",
        is_virtual: false,
        files: &[],
    };
    let page = page::render(&PageData::from_run(options, labels, run, &checked, &[]));
    assert!(page.contains("in their order, because the history has no times"));
    assert!(
        !page.contains("Median latency")
            && !page.contains("Whole run")
            && !page.contains("id='rate'")
    );
}

#[test]
fn a_truncated_last_event_is_left_out() {
    let dir = TempDir::new("cut");
    let events = "{:type :invoke, :process 0, :f :generate, :time 1}\n\
                  {:type :ok, :process 0, :f :generate, :value \"é7\", :time 2}\n";
    let more = "{:type :invoke, :process 0, :f :generate, :value \"é\", :time 3}";
    for end in 1..more.len() {
        let file = dir.write(
            "history.edn",
            [events.as_bytes(), &more.as_bytes()[..end]].concat(),
        );
        let (recorded, verdict) = load_and_check(&file);
        assert_eq!(
            (recorded.cut_off, verdict),
            (Some(3), Validity::Valid),
            "after {end} bytes"
        );
    }

    let units: Vec<u8> = format!("{events}{{:note \"😀")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    for missing in 0..6 {
        let file = dir.write(
            "utf-16.edn",
            [b"\xff\xfe", &units[..units.len() - missing]].concat(),
        );
        assert_eq!(
            load_and_check(&file).0.cut_off,
            Some(3),
            "without {missing} bytes"
        );
    }

    let listed = dir.write("list.edn", format!("[{events}{{:type"));
    assert_eq!(load_and_check(&listed).0.cut_off, Some(3));

    let json = "{\"type\":\"invoke\",\"process\":0,\"f\":\"generate\"}\n{\"type\":\"o";
    assert_eq!(
        load_and_check(&dir.write("history.jsonl", json)).0.cut_off,
        Some(2)
    );

    let text = "0\t:invoke\t:generate\tnil\n0\t:ok\t:gen";
    assert_eq!(
        load_and_check(&dir.write("history.txt", text)).0.cut_off,
        Some(2)
    );

    // An operation whose answer was cut off shows nothing about the node.
    let text = "0\t:invoke\t:echo\t\"a\"\n0\t:ok\t:echo\t\"a";
    assert_eq!(
        load_and_check(&dir.write("echo.txt", text)).1,
        Validity::Unknown
    );

    let packed = gzip(events.repeat(1000).as_bytes());
    let file = dir.write("history.edn.gz", &packed[..packed.len() - 20]);
    assert!(load_and_check(&file).0.cut_off.is_some());

    // In the middle, the missing end would hide all later events.
    let file = dir.write("middle.edn", format!("{events}{{:type :invoke\n{events}"));
    assert_eq!(load_error(&file), "line 3: this event has no end");
}

#[test]
fn json_may_have_any_layout() {
    let dir = TempDir::new("layout");
    let event = |kind: &str| {
        format!(
            "{{\n  \"type\": \"{kind}\",\n  \"process\": 0,\n  \"f\": \"generate\",\n  \"value\": 7\n}}"
        )
    };

    let [invoke, ok] = ["invoke", "ok"].map(event);
    let invoke = invoke.replace('7', "null");
    for text in [format!("{invoke}\n{ok}\n"), format!("[{invoke},\n{ok}]")] {
        assert_eq!(
            load_and_check(&dir.write("history.json", text)).1,
            Validity::Valid
        );
    }

    assert!(
        load_error(&dir.write("history.json", format!("{invoke}\n{{7}}")))
            .starts_with("line 7, column 2: ")
    );
}

#[test]
fn jepsens_history_of_one_key_is_read_as_lin_kv() {
    let dir = TempDir::new("key");
    let event = |kind: &str, f: &str, value: &str| {
        format!("{{:type :{kind}, :process 0, :f :{f}, :value {value}}}\n")
    };
    let text = [
        event("invoke", "write", "3") + &event("ok", "write", "3"),
        event("invoke", "cas", "[3 4]") + &event("ok", "cas", "[3 4]"),
        event("invoke", "read", "nil"),
    ];

    let file = "lin-kv/20260102T030405.000Z/independent/12/history.edn";
    let right = dir.write(file, text.concat() + &event("ok", "read", "4"));
    assert_eq!(load_and_check(&right).1, Validity::Valid);

    let wrong = dir.write(file, text.concat() + &event("ok", "read", "3"));
    let (recorded, verdict) = load_and_check(&wrong);
    assert_eq!(verdict, Validity::Invalid);
    assert!(
        recorded
            .check()
            .workload()
            .sentence
            .as_ref()
            .unwrap()
            .starts_with("key 12: ")
    );

    // Without its directory, the workload is inferred from the content.
    let alone = dir.write(
        "alone.edn",
        text[0].clone() + &text[2] + &event("ok", "read", "7"),
    );
    assert_eq!(load_and_check(&alone).1, Validity::Invalid);
}

#[test]
fn symbolic_numbers_are_read() {
    let dir = TempDir::new("symbolic");
    let text = "{:type :invoke, :process 0, :f :generate, :ratio ##NaN}\n\
                {:type :ok, :process 0, :f :generate, :value ##-Inf, :note \"##\"}\n";
    let (recorded, verdict) = load_and_check(&dir.write("history.edn", text));
    assert_eq!(verdict, Validity::Valid);
    assert_eq!(recorded.run.history[0].outcome.to_string(), "-inf");

    let text = "0\t:invoke\t:generate\tnil\n0\t:ok\t:generate\t##-Inf\n";
    let (recorded, _) = load_and_check(&dir.write("history.txt", text));
    assert_eq!(recorded.run.history[0].outcome.to_string(), "-inf");
}

#[test]
fn several_histories_are_listed_and_one_can_be_named() {
    let dir = TempDir::new("several");
    let samples: Vec<_> = samples()
        .filter(|(name, _)| name.starts_with("g-set"))
        .collect();
    let files = [
        ("good/history.edn", "valid"),
        ("bad/history.edn", "invalid"),
    ]
    .map(|(file, verdict)| {
        let text = samples
            .iter()
            .find(|(name, _)| name.ends_with(&format!("-{verdict}")))
            .unwrap();
        (file, text.1.as_str())
    });

    let zip = dir.zip("runs.zip", &files);
    let tar = dir.write("runs.tar.gz", gzip(&tar(&files)));
    for archive in [&zip, &tar] {
        let expected = format!(
            "it contains 2 histories: bad/history.edn, good/history.edn; name one, for example {}/bad/history.edn",
            archive.display()
        );
        assert_eq!(load_error(archive), expected);
        assert_eq!(
            load_and_check(&archive.join("good/history.edn")).1,
            Validity::Valid
        );
        assert_eq!(load_and_check(&archive.join("bad")).1, Validity::Invalid);
        assert_eq!(
            load_error(&archive.join("none.edn")),
            "the archive has no such file"
        );
    }

    let other = dir.zip("other.zip", &[("a.png", ""), ("b.png", "")]);
    assert_eq!(load_error(&other), "it contains no history");
}

#[test]
fn a_zip_file_that_cannot_be_read_whole_is_refused() {
    let dir = TempDir::new("zip");
    let event = "{:type :invoke, :process 0, :f :generate}\n";
    let whole = fs::read(dir.zip("whole.zip", &[("history.edn", event)])).unwrap();
    let list = whole.windows(4).position(|magic| magic == b"PK\x01\x02");

    // The offsets are those of the flags, the method and the checksum in an entry of the file list.
    for (offset, expected) in [
        (8, "has a password or an unusual compression"),
        (10, "has a password or an unusual compression"),
        (16, "is damaged"),
    ] {
        let mut bytes = whole.clone();
        bytes[list.unwrap() + offset] ^= 1;
        let error = load_error(&dir.write("changed.zip", bytes));
        assert!(error.contains(expected), "{offset}: {error}");
    }
}

#[test]
fn the_path_of_a_store_selects_its_latest_run() {
    let dir = TempDir::new("store");
    let [old, new] = ["store/echo/1", "store/echo/2"];
    for (run, echo) in [(old, "b"), (new, "a")] {
        let text = format!(
            "{{:type :invoke, :process 0, :f :echo, :value \"a\"}}\n\
             {{:type :ok, :process 0, :f :echo, :value {{:type \"echo_ok\", :echo \"{echo}\"}}}}\n"
        );
        dir.write(&format!("{run}/history.edn"), text);
    }

    let store = dir.0.path().join("store");
    assert!(
        load_error(&store)
            .starts_with("it contains 2 histories: echo/1/history.edn, echo/2/history.edn;")
    );
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink("echo/2", store.join("latest")).unwrap();
        std::os::unix::fs::symlink("2", store.join("echo/latest")).unwrap();
        assert_eq!(load_and_check(&store).1, Validity::Valid);
        assert_eq!(load_and_check(&store.join("echo")).1, Validity::Valid);
    }

    assert_eq!(load_and_check(&store.join("echo/1")).1, Validity::Invalid);

    fs::create_dir(dir.0.path().join("empty")).unwrap();
    let expected =
        "the directory has none of history.jsonl, history.edn, history.txt, history.json";
    assert_eq!(load_error(&dir.0.path().join("empty")), expected);
}

#[test]
fn unreadable_files_get_a_specific_error() {
    let dir = TempDir::new("other");
    for (bytes, expected) in [
        (
            &b"JEPSEN\0\0"[..],
            "this is Jepsen's binary form of a test: give the `history.edn` beside it",
        ),
        (
            b"\xfd7zXZ\0..",
            "it is packed with xz: unpack it first, or use gzip or zip",
        ),
        (b"PK\x03\x04...", "the zip archive is damaged or truncated"),
        (
            &tar(&[("history.edn", "{:a 1}")])[..515],
            "the archive is truncated: ",
        ),
        (b"\x1f\x8b...", "the packed file is damaged: "),
        (
            b"{:a 1}\n\xff\xff",
            "line 2 is not text: save the file as UTF-8",
        ),
        (b"{\0:\0a\0 \x001\0}\0", "line 1 has a zero byte"),
        (
            b"0 :invoke :read nil\r0 :ok :read 1\r",
            "line 1 ends with a carriage return",
        ),
        (b"```edn\n{:a 1}\n```\n", "line 1: this is not an event"),
    ] {
        let error = load_error(&dir.write("file", bytes));
        assert!(error.starts_with(expected), "{error}");
    }
}
