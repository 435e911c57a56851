//! The example `service`, as real processes that are killed and lose their files.

#![expect(clippy::print_stdout, reason = "a failure shows its seed and round")]

mod cluster;
mod model;

use std::io::{ErrorKind, Write};
use std::net::{Shutdown, TcpListener};
use std::sync::mpsc;
use std::{fs, thread};

use self::cluster::{Cluster, Process, TIMEOUT, ask, read_line};
use self::model::Model;
use crate::blocks;

/// The fate of a killed node's directory.
#[derive(Clone, Copy, Debug)]
enum Disk {
    Intact,
    Wiped,
    OldBackup,
    CopyOfPeer,
}

/// Kills a node and changes its directory. It then starts and takes writes, with or without its peers.
fn check_recovery(
    cluster: &mut Cluster,
    model: &mut Model,
    node: usize,
    disk: Disk,
    is_alone: bool,
) {
    println!("node {node}, {disk:?}, alone: {is_alone}");
    let peer = (node + 1) % 3;
    let backup = fs::read(cluster.log(node)).expect("a log");
    model.write(cluster, node);
    model.check(cluster);

    cluster.kill(node);
    model.remove(cluster, peer);
    model.write(cluster, peer);
    let changed = match disk {
        Disk::Intact => Ok(()),
        Disk::Wiped => fs::remove_dir_all(cluster.directory(node)),
        Disk::OldBackup => fs::write(cluster.log(node), backup),
        Disk::CopyOfPeer => fs::copy(cluster.log(peer), cluster.log(node)).map(drop),
    };
    changed.expect("writable");

    if is_alone {
        cluster.partition();
    }
    cluster.start(node);

    // Each of these writes is on one disk only when all processes are killed.
    cluster.partition();
    for node in 0..3 {
        model.write(cluster, node);
        cluster.kill(node);
    }
    cluster.heal();
    for node in 0..3 {
        cluster.start(node);
    }
    model.check(cluster);
}

#[test]
fn counts_and_carts_survive_kills_and_a_wiped_directory() {
    check_recovery(
        &mut Cluster::running(),
        &mut Model::new(1),
        0,
        Disk::Wiped,
        true,
    );
}

#[test]
#[ignore = "slow: eight recoveries of real processes"]
fn counts_and_carts_survive_every_fate_of_a_directory() {
    let (mut cluster, mut model) = (Cluster::running(), Model::new(2));
    let disks = [Disk::Intact, Disk::Wiped, Disk::OldBackup, Disk::CopyOfPeer];
    for (round, disk) in disks.into_iter().enumerate() {
        for is_alone in [true, false] {
            check_recovery(&mut cluster, &mut model, round % 3, disk, is_alone);
        }
    }
}

#[test]
fn the_documented_requests_get_their_replies() {
    let cluster = Cluster::running();
    let dialogue = blocks("service").swap_remove(1);
    let lines: Vec<&str> = dialogue.lines().collect();
    for pair in lines.chunks(2) {
        assert_eq!(cluster.ask(0, pair[0]), pair[1]);
    }
    cluster.wait_for("cart ada", "2 tea (loose leaves)");
}

#[test]
fn a_restart_among_running_peers_keeps_the_replica_id() {
    let mut cluster = Cluster::new();
    let ids = [0, 1, 2].map(|node| cluster.start(node));
    cluster.kill(0);
    assert_eq!(cluster.start(0), ids[0]);
}

#[test]
#[ignore = "slow: 200 flushes of a file"]
fn a_kill_during_writes_leaves_a_short_log_with_all_acknowledged_ones() {
    let mut cluster = Cluster::new();
    cluster.start(0);
    let stream = cluster.connect(0);
    let (sender, receiver) = mpsc::channel();
    let client = thread::spawn(move || {
        let mut acknowledged = 0;
        while ask(&stream, "increment views 1").is_ok_and(|reply| reply == "ok") {
            acknowledged += 1;
            if acknowledged == 200 {
                sender.send(()).expect("the test waits");
            }
        }
        acknowledged
    });

    receiver.recv_timeout(TIMEOUT).expect("writes succeed");
    cluster.kill(0);
    let acknowledged = client.join().expect("no panic");
    let bytes = fs::metadata(cluster.log(0)).expect("a log").len();
    assert!(bytes < 6_000, "{bytes} bytes");

    cluster.start(0);
    let count: u32 = cluster.ask(0, "count views").parse().expect("a number");
    let possible = acknowledged..=acknowledged + 1;
    assert!(possible.contains(&count), "{count} is not in {possible:?}");
}

#[test]
fn a_torn_line_is_dropped_but_a_corrupt_one_stops_the_start() {
    let mut cluster = Cluster::new();
    let log = cluster.log(0);
    let append = |bytes: &[u8]| {
        let mut file = fs::File::options().append(true).open(&log).expect("a log");
        file.write_all(bytes).expect("writable");
    };

    for count in ["0", "1", "2"] {
        cluster.start(0);
        assert_eq!(cluster.ask(0, "count café"), count);
        assert_eq!(cluster.ask(0, "increment café 1"), "ok");
        cluster.kill(0);
        append(b"{\"counts\":{\"caf\xc3");
    }

    append(b"\n");
    let error = Process::start(&mut cluster.command(0))
        .err()
        .expect("refused");
    assert!(error.contains("the log is corrupt"), "{error}");
}

#[test]
fn two_processes_cannot_share_a_directory() {
    let mut cluster = Cluster::new();
    cluster.start(0);
    let error = Process::start(&mut cluster.command(0))
        .err()
        .expect("refused");
    assert!(error.contains("another process uses it"), "{error}");
}

#[test]
fn invalid_and_incomplete_requests_change_nothing() {
    let mut cluster = Cluster::new();
    cluster.start(0);
    for request in ["", "increment views five", "add ada tea -1", "since {"] {
        assert!(cluster.ask(0, request).starts_with("error: "), "{request}");
    }

    let mut stream = cluster.connect(0);
    stream.write_all(b"increment views 10").expect("it reads");
    stream.shutdown(Shutdown::Write).expect("connected");
    let closed = read_line(&stream).expect_err("no reply");
    assert_eq!(closed.kind(), ErrorKind::UnexpectedEof);

    assert_eq!(cluster.ask(0, "count views"), "0");
    assert_eq!(cluster.ask(0, "cart ada"), "");
}

#[test]
#[ignore = "slow: waits for a timeout"]
fn a_silent_peer_does_not_prevent_the_start() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let cluster = Cluster::new();
    let mut command = cluster.command(0);
    command.arg(silent.local_addr().expect("bound").to_string());
    assert_eq!(Process::start(&mut command).err(), None);
}
