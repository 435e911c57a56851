//! Sharded servers: ranges of hash slots in one or several processes, and their moves between servers.
//!
//! A server *holds* the ranges whose keys it stores.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use quipu_testkit::{
    Client, Process, Run, SPEEDUP, Signal, Site, TempDir, free_ports, quipu_command, signal,
    temp_dir, wait_for,
};

use crate::nats::Nats;
use crate::tls::create_certificates;
use crate::{production, run_then_stop};

/// One key from each of three ranges, in the order of the ranges.
pub(crate) const KEYS: [&str; 3] = ["bar", "c", "foo"];

/// The largest value of `--cores` in any test.
const MAX_PROCESSES: u16 = 3;

/// A `quipu serve` on fixed ports. With `--cores N`, it supervises N processes on consecutive ports.
pub(crate) struct Machine {
    pub(crate) process: Process,
    /// The port of the first process.
    pub(crate) port: u16,
    pub(crate) dir: TempDir,
    options: String,
}

impl Machine {
    pub(crate) fn start(options: &str) -> Self {
        Self::start_at(free_ports(MAX_PROCESSES), options)
    }

    pub(crate) fn start_at(port: u16, options: &str) -> Self {
        Self::start_in(temp_dir(), port, options)
    }

    /// Starts a machine with the [`production`] configuration, which also applies to its restarts and its clients.
    pub(crate) fn in_production(options: &str) -> Self {
        let dir = temp_dir();
        production::install(dir.path());
        Self::start_in(dir, free_ports(MAX_PROCESSES), options)
    }

    fn start_in(dir: TempDir, port: u16, options: &str) -> Self {
        let process = launch(&dir, port, options);
        Self {
            process,
            port,
            dir,
            options: options.to_owned(),
        }
    }

    /// Returns the id of the process that starts the others.
    pub(crate) fn supervisor(&self) -> u32 {
        self.process.id()
    }

    /// Starts a machine that holds some of three ranges, such as `0,2` or `1-2`.
    pub(crate) fn holding(nats: &Nats, name: &str, ranges: &str) -> Self {
        Self::start(&format!(
            "--ranges 3 --hold {ranges} --site {name} {}",
            nats.option()
        ))
    }

    /// Connects to the process with this index.
    pub(crate) fn client(&self, process: u16) -> Client {
        if is_production(&self.dir) {
            return wait_for("a login", || production::connect(self.port + process).ok());
        }
        Client::connect(self.port + process)
    }

    /// Returns the id of the process with this index.
    pub(crate) fn process_id(&self, process: u16) -> u32 {
        let info = self.client(process).call("INFO server");
        let (_, rest) = info.split_once("process_id:").unwrap();
        rest.split_once('\\').unwrap().0.parse().unwrap()
    }

    /// Sends SIGTERM, and checks that the machine exits with 0.
    pub(crate) fn stop(&mut self) {
        assert_eq!(self.process.stop(), Some(0));
    }

    /// Starts the stopped machine with other options.
    pub(crate) fn restart_with(&mut self, options: &str) {
        options.clone_into(&mut self.options);
        self.restart();
    }

    pub(crate) fn restart(&mut self) {
        self.process = launch(&self.dir, self.port, &self.options);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // A kill would reach only the supervisor. The other processes must end before their directory is removed.
        if self.options.contains("--cores") && self.process.status().is_none() {
            self.process.signal(Signal::TERM);
            let _ = self.process.try_until("its exit", || self.process.status());
        }
    }
}

#[test]
fn a_process_with_several_ranges_exports_one_file_and_describes_its_cluster() {
    let machine = Machine::start("--ranges 3");
    let mut client = machine.client(0);
    let library = "\"#!lua name=shop\\nredis.register_function('f', function() end)\"";
    client.expect(&[(&format!("FUNCTION LOAD {library}"), "\"shop\"")]);
    for key in KEYS {
        client.expect(&[(&format!("SET {key} value"), "+OK")]);
    }

    for (filter, counts) in [
        ("rdb-only 1", [3, 1]),
        ("rdb-filter-only functions", [0, 1]),
        ("rdb-filter-only ''", [0, 0]),
    ] {
        let mut client = machine.client(0);
        client.expect(&[(&format!("REPLCONF {filter}"), "+OK")]);
        client.send(b"SYNC\r\n");
        let file = client.read_until_closed();
        assert_eq!(
            ["value", "name=shop"].map(|part| file.matches(part).count()),
            counts,
            "{filter}"
        );
    }

    let id = client.call("CLUSTER MYID");
    client.expect(&[
        ("SAVE", "+OK"),
        (&format!("CLUSTER REPLICAS {id}"), "*[]"),
        (&format!("CLUSTER COUNT-FAILURE-REPORTS {id}"), ":0"),
        ("CLUSTER SLAVES nobody", "-ERR Unknown node nobody"),
        ("CLUSTER LINKS", "*[]"),
    ]);
}

#[test]
fn cluster_help_lists_only_supported_subcommands() {
    let site = Site::start("paris", "--ranges 3");
    let help = site.client().call("CLUSTER HELP");
    assert!(
        help.contains("+KEYSLOT") && !help.contains("MEET"),
        "{help}"
    );
}

fn is_production(dir: &TempDir) -> bool {
    dir.path().join("site.key").exists()
}

/// Starts `quipu serve`, and waits for its startup banner.
fn launch(dir: &TempDir, port: u16, options: &str) -> Process {
    let flags = if is_production(dir) {
        "--config quipu.conf --tls-port"
    } else {
        "--port"
    };
    let mut command = quipu_command(&format!("serve {flags} {port} --data data {options}"));
    let process = Process::spawn(options, command.envs([SPEEDUP]).current_dir(dir));
    process.until_logged("try    redis-cli");
    process
}

/// Sends a command as a Redis Cluster client does: to the given port, and then wherever `MOVED` redirects it. Retries
/// from the first port while a server is unreachable or loading.
pub(crate) fn cluster_call(port: u16, command: &str) -> String {
    cluster_call_with(call_once, port, command)
}

/// A function that sends a command to a port, and returns the reply.
pub(crate) type Call = fn(u16, &str) -> io::Result<String>;

/// Sends a command on a new connection, without TLS or a login.
pub(crate) fn call_once(port: u16, command: &str) -> io::Result<String> {
    Client::try_connect(port)?.try_call(command)
}

pub(crate) fn cluster_call_with(call: Call, mut port: u16, command: &str) -> String {
    let seed_port = port;
    wait_for(command, || {
        let reply = call(port, command);
        let moved = reply
            .as_deref()
            .ok()
            .and_then(|reply| reply.strip_prefix("-MOVED ")?.rsplit_once(':'));
        port = moved.map_or(seed_port, |(_, port)| port.parse().unwrap());
        reply.ok().filter(|reply| {
            !["-MOVED", "-CLUSTERDOWN", "-LOADING"]
                .iter()
                .any(|error| reply.starts_with(error))
        })
    })
}

#[test]
#[ignore = "slow: waits in real time"]
fn each_process_has_the_keys_of_its_range() {
    let mut machine = Machine::start("--cores 3");
    for (range, key) in (0..).zip(KEYS) {
        let mut client = machine.client(range);
        assert_eq!(client.call(&format!("SET {key} {range}")), "+OK");
        let other = KEYS[usize::from(range + 1) % 3];
        let moved = client.call(&format!("GET {other}"));
        assert!(
            moved.starts_with("-MOVED ")
                && moved.ends_with(&format!(":{}", machine.port + (range + 1) % 3))
        );
        assert_eq!(client.call("DBSIZE"), ":1");
        assert_eq!(
            client.call(&format!("MGET {key} {{{key}}}2")),
            format!("*[\"{range}\" $-1]")
        );
        assert_eq!(
            client.call(&format!("MSET {key} 1 {other} 2")),
            "-CROSSSLOT Keys in request don't hash to the same slot"
        );
    }

    // Messages reach subscribers at all processes.
    let mut subscriber = machine.client(1);
    subscriber.call("SUBSCRIBE news");
    machine.client(2).call("PUBLISH news hello");
    assert_eq!(subscriber.reply(), "*[\"message\" \"news\" \"hello\"]");

    machine.stop();
    machine.restart();
    for (range, key) in (0..).zip(KEYS) {
        assert_eq!(
            machine.client(range).call(&format!("GET {key}")),
            format!("\"{range}\"")
        );
    }
}

#[test]
fn transactions_and_scripts_stay_within_a_slot() {
    let machine = Machine::start("--cores 3");
    let mut client = machine.client(0);
    client.expect(&[
        ("MULTI", "+OK"),
        ("SET bar 1", "+QUEUED"),
        ("SET {bar}2 2", "+QUEUED"),
        ("EXEC", "*[+OK +OK]"),
        ("MULTI", "+OK"),
        ("SET bar 3", "+QUEUED"),
        ("SET baz 3", "+QUEUED"),
        (
            "EXEC",
            "-CROSSSLOT Keys in request don't hash to the same slot",
        ),
        ("GET bar", "\"1\""),
    ]);
    let foreign = client.call("EVAL \"return redis.call('SET','foo','1')\" 1 bar");
    assert!(
        foreign.contains("attempted to access a non local key"),
        "{foreign}"
    );
}

#[test]
fn a_server_with_several_ranges_works_as_one() {
    let machine = Machine::start("--ranges 3");
    let mut client = machine.client(0);
    client.expect(&[
        ("ACL SETUSER eve on >pw ~* &* +@all", "+OK"),
        ("CONFIG SET notify-keyspace-events K$", "+OK"),
        ("CONFIG SET maxmemory-policy allkeys-lru", "+OK"),
        (
            "SCRIPT LOAD \"return redis.call('INCR',KEYS[1])\"",
            "\"da8455f0535fd532821b3713a4eccd80fc4b8457\"",
        ),
    ]);

    let library = "#!lua name=l\\nredis.register_function('up', function(k) return redis.call('INCR',k[1]) end)";
    assert_eq!(
        client.call(&format!("FUNCTION LOAD \"{library}\"")),
        "\"l\""
    );

    let mut subscriber = machine.client(0);
    subscriber.call("PSUBSCRIBE __keyspace*");
    let mut cache = machine.client(0);
    cache.call("HELLO 3 AUTH eve pw");
    assert_eq!(cache.call("CLIENT TRACKING ON"), "+OK");
    for key in KEYS {
        assert_eq!(cache.call(&format!("GET {key}")), "_");
    }

    // Replies keep their order, although consecutive commands go to the WALs of different ranges.
    let lines: Vec<String> = (0..30)
        .map(|index| format!("INCR {}", KEYS[index % 3]))
        .collect();
    let expected: Vec<String> = (0..30).map(|index| format!(":{}", index / 3 + 1)).collect();
    assert_eq!(client.pipeline(&lines), expected);

    for key in KEYS {
        assert_eq!(cache.reply(), format!(">[\"invalidate\" *[\"{key}\"]]"));
        assert_eq!(client.call(&format!("FCALL up 1 {key}")), ":11");
        assert_eq!(
            client.call(&format!(
                "EVALSHA da8455f0535fd532821b3713a4eccd80fc4b8457 1 {key}"
            )),
            ":12"
        );
        assert!(
            subscriber
                .reply()
                .ends_with(&format!("\"__keyspace@0__:{key}\" \"incrby\"]"))
        );
    }

    // One client waits for an element, and another one adds it.
    client.send(b"BLPOP {c}list 0\r\n");
    machine
        .client(0)
        .until("INFO clients", |info| info.contains("blocked_clients:1"));
    assert_eq!(machine.client(0).call("RPUSH {c}list one"), ":1");
    assert_eq!(client.reply(), "*[\"{c}list\" \"one\"]");

    // A transaction may use the slot of its watched key, but no other slot.
    client.expect(&[
        ("WATCH c", "+OK"),
        ("GET foo", "\"12\""),
        ("MULTI", "+OK"),
        ("PING", "+QUEUED"),
        ("INCR c", "+QUEUED"),
        ("EXEC", "*[+PONG :13]"),
        ("WATCH c", "+OK"),
        ("MULTI", "+OK"),
        ("INCR foo", "+QUEUED"),
        (
            "EXEC",
            "-CROSSSLOT Keys in request don't hash to the same slot",
        ),
        ("DBSIZE", ":3"),
        ("FLUSHALL", "+OK"),
        ("DBSIZE", ":0"),
    ]);
}

#[test]
fn waitaof_syncs_each_range_that_the_client_has_written_to() {
    let site = Site::start("paris", "--ranges 3 --fsync no");
    let mut client = site.client();
    let waitaof = ("WAITAOF 1 0 0", "*[:1 :0]");
    for key in KEYS {
        client.expect(&[(&format!("SET {key} 0"), "+OK"), waitaof]);
    }

    for (commands, ranges) in [
        (["SET foo 1", "PING", "PING"], 1),
        (["SET bar 2", "GET c", "GET bar"], 1),
        (["SET bar 3", "SET c 3", "SET foo 3"], 3),
    ] {
        let before = site.info("log_fsyncs");
        for command in commands {
            assert!(!client.call(command).starts_with('-'), "{command}");
        }
        client.expect(&[waitaof]);
        wait_for(commands[0], || {
            (site.info("log_fsyncs") >= before + ranges).then_some(())
        });
    }
}

#[test]
#[ignore = "needs nats-server"]
fn wait_counts_the_sites_of_each_range_that_the_client_has_written_to() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "0-2");
    for key in KEYS {
        assert_eq!(cluster_call(ann.port, &format!("SET {key} 0")), "+OK");
    }

    // Only ann has the first range, which has `bar` and runs `PING`.
    let _bob = Machine::holding(&nats, "bob", "1-2");
    ann.client(0).expect(&[
        ("SET c 1", "+OK"),
        ("SET foo 1", "+OK"),
        ("PING", "+PONG"),
        ("WAIT 1 0", ":1"),
        ("WAITAOF 1 1 0", "*[:1 :1]"),
        ("SET bar 2", "+OK"),
        ("SET foo 2", "+OK"),
        ("WAIT 1 200", ":0"),
    ]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_killed_process_starts_again() {
    let machine = Machine::start("--cores 2");
    let mut client = machine.client(1);
    assert_eq!(client.call("SET foo 1"), "+OK");

    signal(machine.process_id(1), Signal::KILL);

    let value = wait_for("the new process", || {
        Client::try_connect(machine.port + 1)
            .ok()?
            .try_call("GET foo")
            .ok()
    });
    assert_eq!(value, "\"1\"");
}

/// Increments a key of each range while `moves` runs, and checks that no increment is lost or repeated.
fn count_while(seed_port: u16, moves: impl FnOnce()) {
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let count = move |key: &'static str| {
            let mut count = 0;
            while !is_over.load(Ordering::Relaxed) {
                count += 1;
                assert!(cluster_call(seed_port, &format!("INCR {key}")).starts_with(':'));
            }
            (key, count)
        };

        let writers = KEYS.map(|key| scope.spawn(move || count(key)));
        run_then_stop(is_over, moves);
        for (key, count) in writers.map(|writer| writer.join().unwrap()) {
            assert_eq!(
                cluster_call(seed_port, &format!("GET {key}")),
                format!("\"{count}\""),
                "{key}"
            );
        }
    });
}

/// Runs `quipu move` between the servers at two ports. The error is its stderr.
pub(crate) fn move_range(range: u16, from: u16, to: u16) -> Result<(), String> {
    let line = format!("move {range} --server 127.0.0.1:{from} --to 127.0.0.1:{to}");
    let moved = quipu_command(&line).run();
    if moved.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&moved.stderr).into_owned())
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_move_outlives_a_restart_with_the_same_flags() {
    let nats = Nats::start();
    let mut machines =
        [("ann", "0,2"), ("bob", "1")].map(|(name, ranges)| Machine::holding(&nats, name, ranges));
    let [ann, bob] = machines.each_ref().map(|machine| machine.port);
    assert_eq!(cluster_call(ann, "INCR foo"), ":1");

    let mut waiting = Client::connect(ann);
    waiting.send(b"BLPOP {foo}jobs 0\r\n");
    Client::connect(ann).until("INFO clients", |info| info.contains("blocked_clients:1"));

    move_range(2, ann, bob).unwrap();
    assert_eq!(waiting.reply(), format!("-MOVED 12182 127.0.0.1:{bob}"));
    assert!(!machines[0].dir.path().join("data/range-2-of-3").exists());

    machines.iter_mut().for_each(Machine::stop);
    machines.iter_mut().for_each(Machine::restart);
    let ranges = [ann, bob].map(|port| Client::connect(port).call("CONFIG GET hold"));
    assert_eq!(ranges, ["*[\"hold\" \"0\"]", "*[\"hold\" \"1,2\"]"]);
    assert_eq!(cluster_call(ann, "INCR foo"), ":2");

    // Each range has a stream of its own, so that no reader needs a filter.
    assert!((0..3).all(|range| nats.messages_dir(&format!("shop-3-{range}-0")).exists()));
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_with_another_number_of_ranges_serves_nothing() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "0-2");
    assert_eq!(cluster_call(ann.port, "INCR foo"), ":1");
    for flags in ["", "--ranges 4", "--read-only"] {
        let site = Site::start("bob", &format!("{} {flags}", nats.option()));
        site.process.until_logged("log has 3 ranges");
        assert!(
            site.client().call("GET foo").starts_with("-LOADING"),
            "{flags}"
        );
    }
}

#[test]
#[ignore = "needs nats-server"]
fn the_home_of_ranges_whose_server_is_lost_moves_by_force() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "1-2");
    for key in &KEYS[1..] {
        assert_eq!(cluster_call(ann.port, &format!("SET {key} ann NX")), "+OK");
    }

    let bob = Machine::holding(&nats, "bob", "1-2");
    let mut client = bob.client(0);
    for key in &KEYS[1..] {
        client.until(&format!("GET {key}"), |reply| reply == "\"ann\"");
    }

    ann.process.kill();
    client.until("QUIPU.HOME * bob FORCE", |reply| reply == "+OK");
    for key in &KEYS[1..] {
        client.until(&format!("SET {{{key}}}lock bob NX"), |reply| reply == "+OK");
    }
}

#[test]
fn a_backup_has_all_ranges() {
    let mut machine = Machine::start("--ranges 3");
    for key in KEYS {
        assert_eq!(cluster_call(machine.port, &format!("INCR {key}")), ":1");
    }

    let backup = quipu_command("backup saved --data data")
        .current_dir(&machine.dir)
        .run();
    assert!(backup.status.success(), "{backup:?}");

    machine.stop();
    std::fs::remove_dir_all(machine.dir.path().join("data")).unwrap();
    std::fs::rename(
        machine.dir.path().join("saved"),
        machine.dir.path().join("data"),
    )
    .unwrap();
    machine.restart();
    assert_eq!(machine.client(0).call("DBSIZE"), ":3");
}

#[test]
#[ignore = "needs nats-server"]
fn a_move_fails_if_the_other_server_cannot_take_the_range() {
    let nats = Nats::start();
    let machine = Machine::start(&format!("--ranges 4 --cores 2 {}", nats.option()));
    // The processes share the directory of the range.
    let error = move_range(0, machine.port, machine.port + 1).unwrap_err();
    assert!(error.contains("cannot take range 0"), "{error}");
}

#[test]
#[ignore = "needs nats-server"]
fn ranges_move_between_servers_without_losing_a_write() {
    let nats = Nats::start();
    let start = |name, ranges| Machine::holding(&nats, name, ranges);
    let ann = start("ann", "0,2");
    let bob = start("bob", "1");
    let ann = ann.port;
    let bob = bob.port;

    assert_eq!(cluster_call(ann, "QUIPU.STOCK ADD {foo}tickets 5"), ":5");
    count_while(ann, || {
        for (range, from, to) in [
            (2, ann, bob),
            (1, bob, ann),
            (0, ann, bob),
            (2, bob, ann),
            (1, ann, bob),
        ] {
            move_range(range, from, to).unwrap();
        }
    });

    // The units of a stock have moved with their range.
    assert_eq!(cluster_call(ann, "QUIPU.STOCK TAKE {foo}tickets 5"), ":0");
    // Servers that have given a range up are no longer members.
    Client::connect(bob).until("QUIPU.MEMBERS", |members| !members.contains("away"));

    // Commands that concern all keys of a server.
    let mut client = Client::connect(bob);
    client.until("DBSIZE", |size| size == ":2");
    assert_eq!(client.call("CONFIG GET hold"), "*[\"hold\" \"0,1\"]");

    let mut keys = client.call("KEYS *");
    assert!(keys.contains("\"bar\"") && keys.contains("\"c\""), "{keys}");
    keys = client.call("SCAN 0");
    let next = keys.split('"').nth(1).unwrap().to_owned();
    keys += &client.call(&format!("SCAN {next}"));
    assert!(keys.contains("\"bar\"") && keys.contains("\"c\""), "{keys}");
    client.expect(&[("FLUSHALL", "+OK"), ("DBSIZE", ":0"), ("RANDOMKEY", "$-1")]);
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_is_replaced_without_losing_a_write() {
    let nats = Nats::start();
    let start = |name, ranges| Machine::holding(&nats, name, ranges);
    let ann = start("ann", "0,2");
    let mut old = start("bob", "1");
    assert_eq!(cluster_call(ann.port, "QUIPU.STOCK ADD {c}tickets 5"), ":5");

    count_while(ann.port, || {
        for name in ["cem", "dan"] {
            let new = start(name, "1");
            for machine in [&ann, &old] {
                machine.client(0).until("CLUSTER NODES", |nodes| {
                    nodes.contains(&format!(":{}@", new.port))
                });
            }
            old.stop();
            old = new;
        }
    });
    assert_eq!(
        cluster_call(ann.port, "QUIPU.STOCK TAKE {c}tickets 5"),
        ":0"
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_moved_range_does_not_bring_back_older_users_and_functions() {
    let nats = Nats::start();
    let mut machines =
        [("ann", "0,2"), ("bob", "1")].map(|(name, ranges)| Machine::holding(&nats, name, ranges));
    let [ann, bob] = machines.each_ref().map(|machine| machine.port);

    let load = |name: &str, value: u8| {
        let code = format!("redis.register_function('{name}', function() return {value} end)");
        format!("FUNCTION LOAD REPLACE \"#!lua name={name}\\n{code}\"")
    };
    for key in KEYS {
        cluster_call(ann, &format!("SET {key} 1 NX"));
    }

    for port in [ann, bob] {
        for command in [
            "ACL SETUSER old on >pw",
            "ACL SETUSER eve on >first +@all",
            &load("gone", 1),
            &load("kept", 1),
        ] {
            assert!(!cluster_call(port, command).starts_with('-'), "{command}");
        }
    }

    for command in [
        "ACL DELUSER old",
        "ACL SETUSER eve resetpass >second",
        "FUNCTION DELETE gone",
        &load("kept", 2),
    ] {
        assert!(!cluster_call(bob, command).starts_with('-'), "{command}");
    }

    move_range(0, ann, bob).unwrap();
    for _ in 0..2 {
        assert_eq!(cluster_call(bob, "ACL USERS"), "*[\"default\" \"eve\"]");
        assert!(cluster_call(bob, "AUTH eve first").starts_with("-WRONGPASS"));
        assert_eq!(cluster_call(bob, "FCALL kept 1 bar"), ":2");
        assert_eq!(
            cluster_call(bob, "FCALL gone 1 bar"),
            "-ERR Function not found"
        );
        machines[1].stop();
        machines[1].restart();
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_burst_of_messages_reaches_another_process() {
    let machine = Machine::start("--cores 2");
    crate::shared_log::check_burst(machine.client(0), machine.client(1));
}

#[test]
#[ignore = "needs openssl"]
fn a_process_disconnects_subscribers_that_have_missed_a_message() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server"]);
    let files = "--tls-cert-file server.crt --tls-key-file server.key --tls-ca-cert-file ca.crt";
    let machine = Machine::start_in(dir, free_ports(2), &format!("--cores 2 {files}"));
    let [mut publisher, mut admin, mut missing, mut idle] =
        [0, 1, 1, 1].map(|range| machine.client(range));
    missing.call("SUBSCRIBE news");
    idle.call("SUBSCRIBE other");

    // The plain connection of the other process is refused.
    assert_eq!(admin.call("CONFIG SET tls-cluster yes"), "+OK");
    publisher.call("PUBLISH news lost");
    wait_for("the metric", || {
        let mut scraper = machine.client(0);
        scraper.send(b"GET /metrics HTTP/1.1\r\n\r\n");
        scraper
            .read_until_closed()
            .contains("quipu_pubsub_dropped_total 1")
            .then_some(())
    });

    assert_eq!(admin.call("CONFIG SET tls-cluster no"), "+OK");
    assert_eq!(missing.read_until_closed(), "");
    publisher.call("PUBLISH other hello");
    assert!(idle.reply().contains("hello"));
}

#[test]
#[ignore = "needs nats-server"]
fn a_forwarded_script_publishes_once_at_every_server() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "0");
    assert_eq!(cluster_call(ann.port, "SET bar 1 NX"), "+OK");

    let [bob, cem] =
        [("bob", "0"), ("cem", "1-2")].map(|(name, ranges)| Machine::holding(&nats, name, ranges));
    ann.client(0).until("CLUSTER NODES", |nodes| {
        [&bob, &cem]
            .iter()
            .all(|one| nodes.contains(&format!(":{}@", one.port)))
    });

    let mut subscribers = [&ann, &bob, &cem].map(|machine| machine.client(0));
    for subscriber in &mut subscribers {
        subscriber.call("SUBSCRIBE news");
    }

    bob.client(0).until("SET bar 2 NX", |reply| reply == "$-1");
    for payload in ["first", "second"] {
        bob.client(0).call(&format!(
            "EVAL \"return redis.call('PUBLISH', 'news', '{payload}')\" 1 bar"
        ));
        assert!(
            subscribers
                .iter_mut()
                .all(|subscriber| subscriber.reply().contains(payload))
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn the_spare_capacity_of_another_range_does_not_count_as_used_memory() {
    let site = Site::start("paris", "--ranges 2");
    let mut client = site.client();
    let before = site.info("used_memory");

    // The hash tag belongs to the second range, but the first range reports the memory.
    let commands = |verb: &str, value: &str| {
        (0..50_000)
            .map(|key| format!("{verb} {{foo}}{key} {value}"))
            .collect::<Vec<_>>()
    };
    for commands in [commands("SET", "v"), commands("DEL", "")] {
        for batch in commands.chunks(1000) {
            client.pipeline(batch);
        }
    }

    wait_for("the memory of an empty server", || {
        (site.info("used_memory") < before + 2_000_000).then_some(())
    });
}
