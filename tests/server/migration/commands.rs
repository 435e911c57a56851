//! Imports of append-only files that the tests write, and migrations of a real Redis after random commands.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use quipu_testkit::{Client, Process, Proxy, Run, Signal, Site, TempDir, quipu_command, temp_dir};

use super::{import, quipu, read_dataset};
use crate::following::encode_command;
use crate::ranges::Machine;
use crate::redis::{Redis, TEMPLATES, random_command};

/// Writes commands, separated by `; `, as an append-only file, and returns its path.
fn write_aof(dir: &TempDir, name: &str, lines: &str) -> PathBuf {
    let path = dir.path().join(name);
    fs::write(
        &path,
        lines.split("; ").map(encode_command).collect::<String>(),
    )
    .unwrap();
    path
}

#[test]
fn a_compressed_file_and_a_manifest_are_imported() {
    let site = Site::start("paris", "");
    let dir = temp_dir();

    let plain = write_aof(&dir, "a.aof", "INCRBY compressed 3");
    assert!(Command::new("gzip").arg(&plain).status().unwrap().success());
    let (code, output) = import(&plain.with_added_extension("gz"), &site, &[]);
    assert_eq!(code, 0, "{output}");

    write_aof(&dir, "b.1.base.aof", "SET listed 4");
    write_aof(&dir, "b.1.incr.aof", "INCR listed");
    let manifest = dir.path().join("b.manifest");
    fs::write(
        &manifest,
        "file b.1.base.aof seq 1 type b\nfile b.1.incr.aof seq 1 type i\n",
    )
    .unwrap();
    let (code, output) = import(&manifest, &site, &["--replace"]);
    assert_eq!(code, 0, "{output}");

    site.client()
        .expect(&[("MGET compressed listed", "*[\"3\" \"5\"]")]);
}

#[test]
fn replace_changes_only_the_keys_that_exist_at_the_end_of_the_file() {
    let site = Site::start("paris", "");
    let dir = temp_dir();
    let mut client = site.client();
    client.expect(&[("MSET other 1 gone 1 n 100", "+OK")]);
    let lines = "SET old 1; FLUSHALL; SET gone 2; DEL gone; FLUSHDB; SELECT 1; INCR n; PEXPIREAT n 5; PERSIST n; SWAPDB 0 1";
    assert_eq!(
        import(&write_aof(&dir, "a.aof", lines), &site, &["--replace"]).0,
        0
    );
    client.expect(&[("MGET other gone n old", "*[\"1\" \"1\" \"1\" $-1]")]);

    // An incremental file continues an earlier import.
    let (code, output) = import(
        &write_aof(&dir, "a.1.incr.aof", "FLUSHALL; INCR n"),
        &site,
        &["--replace"],
    );
    assert!(
        code == 1 && output.contains("the server's other keys): FLUSHALL"),
        "{code}: {output}"
    );
    client.expect(&[("MGET other n", "*[\"1\" \"2\"]")]);
}

#[test]
fn commands_of_a_file_combine_keys_of_several_shards() {
    let machine = Machine::start("--cores 2");
    let dir = temp_dir();
    let path = write_aof(
        &dir,
        "a.aof",
        "MSET a 1 b 2 d 4; DEL a b; RENAME d c; SADD b x; SUNIONSTORE a b",
    );

    let server = format!("127.0.0.1:{}", machine.port);
    let (code, output) = quipu(&["import", path.to_str().unwrap(), "--server", &server]);
    assert!(
        code == 0 && output.contains("imported 3 keys, 5 commands"),
        "{code}: {output}"
    );

    machine.client(0).expect(&[("GET c", "\"4\"")]);
    machine.client(1).expect(&[("SMEMBERS a", "*[\"x\"]")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn keys_expire_after_an_import_that_a_signal_has_ended() {
    for (signal, code) in [(Signal::TERM, Some(143)), (Signal::KILL, None)] {
        let site = Site::start("paris", "");
        let dir = temp_dir();
        let path = dir.path().join("a.aof");
        assert!(Command::new("mkfifo").arg(&path).run().status.success());

        let mut command = quipu_command(&format!("import --server 127.0.0.1:{}", site.port));
        let importer = Process::spawn("import", command.arg(&path));

        let mut pipe = File::options().write(true).open(path).unwrap();
        pipe.write_all(
            ["SET old 1 PXAT 5", "SET k 1 PXAT 9000000000000"]
                .map(encode_command)
                .concat()
                .as_bytes(),
        )
        .unwrap();
        // The file never ends.
        let writer = std::thread::spawn(move || {
            while pipe.write_all(encode_command("INCR n").as_bytes()).is_ok() {}
        });

        let mut client = site.client();
        client.until("EXISTS old k", |reply| reply == ":2");

        importer.signal(signal);
        assert_eq!(importer.until_exited(), code);

        client.until("EXISTS old", |reply| reply == ":0");
        client.expect(&[("PEXPIRETIME k", ":9000000000000")]);
        writer.join().unwrap();
    }
}

#[test]
#[ignore = "slow: large data"]
fn corruption_and_evicted_keys_are_reported() {
    let site = Site::start("paris", "");
    let dir = temp_dir();
    let cut = encode_command("MULTI") + &encode_command("SET a 1");
    for (name, bytes, code, text) in [
        ("a.aof", "*0\r\n", 255, "damaged at byte 4"),
        ("a.rdb", "", 255, "the end is missing"),
        ("a.aof", &cut, 1, "the last transaction is incomplete"),
    ] {
        fs::write(dir.path().join(name), bytes).unwrap();
        let result = import(&dir.path().join(name), &site, &[]);
        assert!(result.0 == code && result.1.contains(text), "{result:?}");
    }
    site.client().expect(&[("DBSIZE", ":0")]);

    let site = Site::start("tokyo", "--maxmemory 8 --maxmemory-policy allkeys-lru");
    let lines: Vec<_> = (0..160)
        .map(|n| format!("SET k{n} {}", "x".repeat(100_000)))
        .collect();
    let (code, output) = import(&write_aof(&dir, "a.aof", &lines.join("; ")), &site, &[]);
    assert!(
        code == 1 && output.contains("has evicted keys"),
        "{code}: {output}"
    );
}

#[test]
#[ignore = "slow: large data"]
fn keys_that_another_site_evicts_are_reported() {
    let paris = Site::start("paris", "");
    let dir = temp_dir();
    let tokyo = Site::join("tokyo", &paris);
    tokyo.client().expect(&[(
        "CONFIG SET maxmemory 8mb maxmemory-policy allkeys-lru",
        "+OK",
    )]);
    paris
        .client()
        .until("INFO replication", |info| info.contains("evicting_peers:1"));

    let lines: Vec<_> = (0..160)
        .map(|n| format!("SET k{n} {}", "x".repeat(100_000)))
        .collect();
    let (code, output) = import(&write_aof(&dir, "a.aof", &lines.join("; ")), &paris, &[]);
    assert!(
        code == 1 && output.contains("another site has evicted"),
        "{code}: {output}"
    );

    // The import has ended with that site's report.
    for doubt in ["not confirmed", "cannot tell"] {
        assert!(!output.contains(doubt), "{output}");
    }
    tokyo.process.until_logged("eviction begins: maxmemory=");
}

#[test]
#[ignore = "needs redis-server"]
fn random_commands_have_the_same_result_after_a_slow_link_or_a_file() {
    let redis = Redis::start_with(&["--appendonly", "yes", "--repl-diskless-sync-delay", "0"]);
    let site = Site::start("paris", "");
    let proxy = Proxy::slow(redis.port, 20, 200_000);
    let mut source = Client::connect(redis.port);
    let mut client = site.client();
    let mut rng = fastrand::Rng::with_seed(1);

    // The bytes of a `HyperLogLog` differ, and `read_dataset` recognizes them by the name of the key.
    let templates: Vec<&str> = TEMPLATES
        .split('|')
        .filter(|template| !template.starts_with("PF"))
        .collect();

    for round in 0..4 {
        let lines: Vec<_> = (0..1000)
            .map(|_| random_command(&mut rng, &templates))
            .collect();
        source.pipeline(&[&lines[..], &["EXEC".to_owned(), format!("SELECT {round}")]].concat());
        if round == 0 {
            client.expect(&[(&format!("REPLICAOF 127.0.0.1 {}", proxy.port), "+OK")]);
            client.until("INFO replication", |info| {
                info.contains("master_link_status:up")
            });
        }
    }

    client.expect(&[("REPLICAOF NO ONE", "+OK")]);
    let other = Site::start("tokyo", "");
    let wanted = read_dataset(redis.port);
    assert_eq!(read_dataset(site.port), wanted);
    for options in [&[][..], &["--replace"]] {
        assert_eq!(
            import(&redis.dir.path().join("appendonlydir"), &other, options).0,
            0
        );
        assert_eq!(read_dataset(other.port), wanted);
    }
}
