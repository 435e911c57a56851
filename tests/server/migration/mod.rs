//! Migration from and to Redis 7.0 (`quipu import`, `REPLICAOF`, RDB export), and backups.

mod commands;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

#[cfg(target_os = "linux")]
use quipu_testkit::Process;
use quipu_testkit::{Client, Run, Site, quipu_command, temp_dir};

use crate::printed;
use crate::redis::{Redis, sorted_tokens};

/// Number of keys of each kind in each database.
const KEYS: usize = 60;

/// Flushes the server, and writes keys of all types into two databases, and a function. Every tenth collection is
/// large.
fn fill(client: &mut Client) {
    let mut lines = vec!["FLUSHALL".to_owned()];
    for database in [0, 3] {
        lines.push(format!("SELECT {database}"));
        for i in 0..KEYS {
            let many = |part: &dyn Fn(usize) -> String| {
                let count = if i % 10 == 0 { 700 } else { 1 + i % 7 };
                (0..count).map(part).collect::<Vec<_>>().join(" ")
            };

            lines.push(format!(
                "MSET text{i} \"a b\\xff{i}\" number{i} {} long{i} {}",
                i * 7919,
                "again".repeat(i + 1)
            ));
            lines.push(format!("SET session{i} x PX {}", 1_000_000 + i));
            lines.push(format!(
                "RPUSH list{i} {}",
                many(&|n| format!("{} e{n}", n * n * i))
            ));
            lines.push(format!("SADD set{i} {}", many(&|n| format!("m{n}"))));
            lines.push(format!(
                "SADD numbers{i} {}",
                many(&|n| (n * 40 * i).to_string())
            ));
            lines.push(format!(
                "HSET hash{i} {}",
                many(&|n| format!("f{n} v{}", n * i))
            ));
            lines.push(format!(
                "ZADD scores{i} {}",
                many(&|n| format!("{}.5 m{n}", n * i))
            ));
            lines.push(format!(
                "PFADD sketch{i} {}",
                many(&|n| format!("x{}", n * i))
            ));
            for n in 1..=if i % 10 == 0 { 250 } else { 3 } {
                lines.push(format!(
                    "XADD stream{i} {n}-{i} name v{n} {}",
                    if n % 4 == 0 { "" } else { "more 5" }
                ));
            }
            lines.push(format!("XDEL stream{i} 2-{i}"));
            lines.push(format!("XGROUP CREATE stream{i} g 0"));
            lines.push(format!(
                "XREADGROUP GROUP g ann COUNT {} STREAMS stream{i} >",
                1 + i
            ));
            lines.push(format!("XACK stream{i} g 1-{i}"));
        }
    }

    lines.push("FUNCTION LOAD REPLACE \"#!lua name=l\\nredis.register_function('f', function() return 'called' end)\"".to_owned());
    lines.push("SELECT 0".to_owned());

    let replies = client.pipeline(&lines);
    let failed = lines
        .iter()
        .zip(&replies)
        .find(|(_, reply)| reply.starts_with('-'));
    assert_eq!(failed, None);
}

/// Returns the type, the value and the expiry time of each key in the databases 0 to 3, and the result of the function
/// `f`. Streams have their pending entries in place of the expiry time.
fn read_dataset(port: u16) -> BTreeMap<String, String> {
    let mut client = Client::connect(port);
    let mut content = BTreeMap::new();
    for database in 0..4 {
        client.call(&format!("SELECT {database}"));
        let keys = client.call("KEYS *");
        for key in sorted_tokens(&keys).into_iter().filter(|key| *key != "*") {
            let kind = client.call(&format!("TYPE {key}"));
            let read = match &*kind {
                "+string" if key.contains("sketch") => format!("PFCOUNT {key}"),
                "+string" => format!("GET {key}"),
                "+list" => format!("LRANGE {key} 0 -1"),
                "+set" => format!("SMEMBERS {key}"),
                "+hash" => format!("HGETALL {key}"),
                "+zset" => format!("ZRANGE {key} 0 -1 WITHSCORES"),
                _ => format!("XRANGE {key} - +"),
            };

            let mut shown = client.call(&read);
            if ["+set", "+hash"].contains(&&*kind) {
                shown = sorted_tokens(&shown).join(" ");
            }

            let more = if kind == "+stream" {
                format!("XPENDING {key} g")
            } else {
                format!("PEXPIRETIME {key}")
            };
            content.insert(
                format!("{database} {key}"),
                format!("{kind} {shown} {}", client.call(&more)),
            );
        }
    }

    content.insert("function".to_owned(), client.call("FCALL f 0"));
    content
}

/// Runs a command of `quipu`, and returns its exit code and its output.
fn quipu(args: &[&str]) -> (i32, String) {
    let output = quipu_command("").args(args).run();
    (output.status.code().unwrap(), printed(&output))
}

/// Runs `quipu import` for `path` against the site, and returns its exit code and its output.
fn import(path: &Path, site: &Site, options: &[&str]) -> (i32, String) {
    let server = format!("127.0.0.1:{}", site.port);
    quipu(
        &[
            &["import", path.to_str().unwrap(), "--server", &server],
            options,
        ]
        .concat(),
    )
}

#[test]
#[ignore = "needs redis-server"]
fn a_file_of_redis_is_imported() {
    let redis = Redis::start();
    fill(&mut Client::connect(redis.port));
    assert_eq!(Client::connect(redis.port).call("SAVE"), "+OK");
    let site = Site::start("paris", "");
    let file = redis.dir.path().join("dump.rdb");

    let (code, output) = import(&file, &site, &[]);
    assert!(
        code == 0 && output.contains("1 function libraries"),
        "{code}: {output}"
    );
    assert_eq!(read_dataset(site.port), read_dataset(redis.port));

    // Quipu hashes the elements of a `HyperLogLog` as Redis does, so known elements change nothing.
    site.client()
        .expect(&[("PFADD sketch5 x5 x10", ":0"), ("SET text1 new", "+OK")]);
    let (code, output) = import(&file, &site, &[]);
    assert!(
        code == 1 && output.contains("already there (use --replace)"),
        "{code}: {output}"
    );
    site.client().expect(&[("GET text1", "\"new\"")]);

    assert_eq!(import(&file, &site, &["--replace"]).0, 0);
    assert_eq!(read_dataset(site.port), read_dataset(redis.port));

    let mut truncated = fs::read(&file).unwrap();
    let middle = truncated.len() / 2;
    truncated.truncate(middle);
    fs::write(&file, truncated).unwrap();
    let (code, output) = import(&file, &site, &["--replace"]);
    assert!(
        code == 255 && output.contains("the end is missing"),
        "{code}: {output}"
    );

    fs::write(&file, "no file of Redis").unwrap();
    assert_eq!(import(&file, &site, &[]).0, 255);
}

#[test]
#[ignore = "needs redis-server"]
fn the_commands_of_an_append_only_file_are_imported() {
    let redis = Redis::start_with(&["--appendonly", "yes"]);
    let mut client = Client::connect(redis.port);
    fill(&mut client);
    client.expect(&[
        // The key cannot expire within the transaction.
        ("MULTI", "+OK"),
        ("SET counter 1 PX 400", "+QUEUED"),
        ("INCR counter", "+QUEUED"),
        ("EXEC", "*[+OK :2]"),
        ("SET text1 new EX 5000", "+OK"),
    ]);
    client.expect(&[
        ("MULTI", "+OK"),
        ("APPEND text1 er", "+QUEUED"),
        ("EXEC", "*[:5]"),
    ]);
    // The key expires before its commands are imported.
    client.until("EXISTS counter", |reply| reply == ":0");

    let site = Site::start("paris", "");
    let dir = redis.dir.path().join("appendonlydir");
    site.client().call("SET k v");
    let (code, output) = import(&dir, &site, &[]);
    assert!(
        code == 255 && output.contains("use --replace, or an empty server"),
        "{code}: {output}"
    );

    site.client().call("DEL k");
    let (code, output) = import(&dir, &site, &[]);
    assert_eq!(code, 0, "{output}");
    assert_eq!(read_dataset(site.port), read_dataset(redis.port));
}

#[cfg(target_os = "linux")]
#[test]
fn an_import_says_that_the_server_cannot_write() {
    let site = Site::start("paris", "");
    let dir = temp_dir();
    let file = dir.path().join("appendonly.aof");
    fs::write(&file, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n").unwrap();
    // The server's writes at startup must not fail, or the import would be refused before it has begun.
    site.client()
        .expect(&[("SET k old", "+OK"), ("DEL k", ":1")]);
    site.limit_file_size("0");

    let mut import = quipu_command(&format!("import --server 127.0.0.1:{}", site.port));
    let import = Process::spawn("import", import.arg(&file));
    import.until_logged("MISCONF the write-ahead log");

    site.limit_file_size("unlimited");
    assert_eq!(import.until_exited(), Some(0));
    site.client().expect(&[("GET k", "\"v\"")]);
}

#[test]
#[ignore = "needs redis-server"]
fn promotion_first_resumes_a_lost_replication_link() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let mut source = Client::connect(redis.port);
    let mut client = site.client();
    source.expect(&[
        ("CONFIG SET repl-diskless-sync-delay 0", "+OK"),
        ("SET early 1", "+OK"),
    ]);

    client.expect(&[(&format!("REPLICAOF 127.0.0.1 {}", redis.port), "+OK")]);
    client.until("INFO replication", |info| {
        info.contains("master_link_status:up")
    });

    source.expect(&[("CLIENT KILL TYPE replica", ":1"), ("SET late 1", "+OK")]);
    client.expect(&[("REPLICAOF NO ONE", "+OK"), ("EXISTS early late", ":2")]);
}

#[test]
#[ignore = "needs redis-cli and redis-server"]
fn redis_loads_what_is_saved_while_clients_write() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    fill(&mut site.client());
    let before = read_dataset(site.port);
    let mut client = site.client();

    // The file has the data as it was when `BGSAVE` began.
    client.send(b"BGSAVE\r\nFLUSHALL\r\n");
    assert_eq!(
        [client.reply(), client.reply()],
        ["+Background saving started", "+OK"]
    );
    client.until("INFO persistence", |reply| {
        reply.contains("rdb_bgsave_in_progress:0")
    });

    drop(redis);
    let dir = temp_dir();
    fs::copy(
        site.dir.path().join("data/dump.rdb"),
        dir.path().join("dump.rdb"),
    )
    .unwrap();
    let redis = Redis::start_in(dir, &[]);
    assert_eq!(read_dataset(redis.port), before);

    site.client().call("SET k v");
    let file = redis.dir.path().join("copy.rdb");
    let args = [
        "-p",
        &site.port.to_string(),
        "--rdb",
        file.to_str().unwrap(),
    ];
    let copied = Command::new("redis-cli").args(args).run();
    assert!(copied.status.success(), "{copied:?}");
    assert!(
        fs::read(&file)
            .unwrap()
            .windows(4)
            .any(|bytes| bytes == b"\x01k\x01v")
    );

    let replica = Redis::start_with(&["--replicaof", "127.0.0.1", &site.port.to_string()]);
    Client::connect(replica.port).until("INFO replication", |reply| {
        reply.contains("master_link_status:down")
    });
}

#[test]
#[ignore = "needs redis-server"]
fn a_site_follows_a_redis_until_its_clients_have_moved() {
    let redis = Redis::start_with(&["--repl-diskless-sync-delay", "0"]);
    let site = Site::start("paris", "");
    let mut source = Client::connect(redis.port);
    fill(&mut source);
    source.expect(&[("ACL SETUSER copier on >secret ~* &* +@all", "+OK")]);

    let mut client = site.client();
    client.expect(&[
        ("SET k v", "+OK"),
        ("CONFIG SET masteruser copier masterauth secret", "+OK"),
        (
            &format!("REPLICAOF 127.0.0.1 {}", redis.port),
            "-ERR this site has keys already: REPLICAOF needs an empty one, see FLUSHALL",
        ),
        ("FLUSHALL", "+OK"),
        (&format!("REPLICAOF 127.0.0.1 {}", redis.port), "+OK"),
    ]);

    let until_replicated = |client: &mut Client, source: &mut Client| {
        source.call("INCR last");
        let last = source.call("GET last");
        client.until("GET last", |reply| reply == last);
        client.until("ROLE", |reply| reply.contains("\"connected\""));
    };

    until_replicated(&mut client, &mut source);
    assert_eq!(read_dataset(site.port), read_dataset(redis.port));

    for round in 0..3 {
        source.expect(&[
            ("SELECT 3", "+OK"),
            ("INCR rounds", &format!(":{}", round + 1)),
            ("SELECT 0", "+OK"),
        ]);
        source.call("CLIENT KILL TYPE replica");
        until_replicated(&mut client, &mut source);
    }
    assert_eq!(read_dataset(site.port), read_dataset(redis.port));

    client.expect(&[("INCR last", ":5"), ("REPLICAOF NO ONE", "+OK")]);
    source.call("SET late 1");
    assert!(client.call("ROLE").contains("\"master\""));
    client.expect(&[("EXISTS late", ":0")]);
}

#[test]
#[ignore = "slow: large data"]
fn a_backup_is_a_consistent_snapshot() {
    let mut site = Site::start("paris", "");
    let mut client = site.client();
    client.pipeline(
        &(0..500)
            .map(|n| format!("SET k{n} {}", "x".repeat(n + 1)))
            .collect::<Vec<_>>(),
    );

    let data = site.dir.path().join("data");
    let backup = site.dir.path().join("backup");
    let args = [
        "backup",
        backup.to_str().unwrap(),
        "--data",
        data.to_str().unwrap(),
    ];

    let writer = std::thread::spawn(move || {
        // Both keys always have the same value.
        for n in 0..3000 {
            client.call(&format!("MSET a {n} b {n}"));
        }
    });
    let (code, output) = quipu(&args);
    assert_eq!(code, 0, "{output}");
    writer.join().unwrap();
    assert_eq!(quipu(&args).0, 255, "the directory is not empty");

    // An operator's mistake, which the backup undoes.
    site.client().call("FLUSHALL");
    site.stop();
    fs::rename(&data, site.dir.path().join("flushed")).unwrap();
    fs::rename(&backup, &data).unwrap();
    crate::backups::expect_exit(&site, "restore --data data --new-cluster", 0);
    site.restart();

    let mut client = site.client();
    assert_eq!(client.call("GET a"), client.call("GET b"));
    client.expect(&[("EXISTS k0 k499", ":2"), ("STRLEN k499", ":500")]);

    // Other sites get the content of the backup.
    let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", site.port));
    tokyo.client().until("STRLEN k499", |reply| reply == ":500");
}

#[test]
fn a_site_that_lost_its_directory_returns_with_a_backup() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k v");
    let mut tokyo = Site::join("tokyo", &paris);

    let data = tokyo.dir.path().join("data");
    let backup = tokyo.dir.path().join("backup");
    assert_eq!(
        quipu(&[
            "backup",
            backup.to_str().unwrap(),
            "--data",
            data.to_str().unwrap()
        ])
        .0,
        0
    );

    tokyo
        .client()
        .expect(&[("INCR n", ":1"), ("WAIT 1 30000", ":1")]);

    tokyo.kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&backup, &data).unwrap();
    paris.client().expect(&[("INCR n", ":2")]);

    tokyo.restart();
    tokyo.client().until("GET n", |reply| reply == "\"2\"");
    tokyo
        .client()
        .expect(&[("INCR n", ":3"), ("WAIT 1 30000", ":1")]);
    paris.client().expect(&[("GET n", "\"3\"")]);
}

#[test]
fn a_directory_or_an_archive_is_refused_with_what_to_import_instead() {
    let site = Site::start("paris", "");
    let directory = site.dir.path().join("redis");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("dump.rdb"), "REDIS").unwrap();
    let (code, output) = import(&directory, &site, &[]);
    assert!(code != 0 && output.contains("redis/dump.rdb`"), "{output}");

    let mut tar = Command::new("tar");
    let tar = tar
        .args(["-czf", "redis.tar.gz", "redis"])
        .current_dir(&site.dir);
    assert!(tar.run().status.success());
    let (code, output) = import(&site.dir.path().join("redis.tar.gz"), &site, &[]);
    assert!(code != 0 && output.contains("it is an archive"), "{output}");
}
