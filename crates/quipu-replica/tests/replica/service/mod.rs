//! The example `service`, as real processes that are killed and lose their files.

#![expect(clippy::print_stdout, reason = "a failure shows its round")]

mod cluster;

use std::sync::mpsc;
use std::{fs, thread};

use self::cluster::{Cluster, Process, TIMEOUT, http};

const PATHS: [&str; 2] = ["/likes/post7", "/carts/ada/tea"];

/// The number of acknowledged writes to each of the [`PATHS`].
#[derive(Default)]
struct Model(u32);

impl Model {
    fn write(&mut self, cluster: &Cluster, node: usize) {
        for path in PATHS {
            http().post(cluster.url(node, path)).send_empty().unwrap();
        }
        self.0 += 1;
    }

    fn check(&self, cluster: &Cluster) {
        for path in PATHS {
            cluster.wait_for(path, self.0);
        }
    }
}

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
#[ignore = "slow: real processes"]
fn counts_and_carts_survive_kills_and_a_wiped_directory() {
    check_recovery(
        &mut Cluster::running(),
        &mut Model::default(),
        0,
        Disk::Wiped,
        true,
    );
}

#[test]
#[ignore = "slow: eight recoveries of real processes"]
fn counts_and_carts_survive_every_fate_of_a_directory() {
    let (mut cluster, mut model) = (Cluster::running(), Model::default());
    let disks = [Disk::Intact, Disk::Wiped, Disk::OldBackup, Disk::CopyOfPeer];
    for (round, disk) in disks.into_iter().enumerate() {
        for is_alone in [true, false] {
            check_recovery(&mut cluster, &mut model, round % 3, disk, is_alone);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow: real processes"]
fn a_replaced_process_has_all_writes_at_once_and_inherits_the_id() {
    let (mut cluster, mut model) = (Cluster::new(), Model::default());
    let id = cluster.start(0);
    for node in 0..3 {
        if node > 0 {
            cluster.start(node);
        }
        model.write(&cluster, node);
    }
    model.check(&cluster);

    // The service prints its ID before its first exchange, so only the next start shows the inherited one.
    model.write(&cluster, 0);
    cluster.terminate(0);
    fs::remove_dir_all(cluster.directory(0)).unwrap();
    assert_ne!(cluster.start(0), id);
    assert_eq!(cluster.get(0, PATHS[0]), model.0);
    cluster.kill(0);
    assert_eq!(cluster.start(0), id);
}

#[test]
#[cfg(target_os = "linux")]
fn a_killed_process_keeps_its_id_without_its_peers() {
    let mut cluster = Cluster::new();
    let id = cluster.start(0);
    Model::default().write(&cluster, 0);
    cluster.kill(0);
    assert_eq!(cluster.start(0), id);
}

#[test]
#[ignore = "slow: 200 flushes of a file"]
fn a_kill_during_writes_keeps_all_acknowledged_ones() {
    let mut cluster = Cluster::new();
    cluster.start(0);
    let (http, url) = (http(), cluster.url(0, PATHS[0]));
    let (sender, receiver) = mpsc::channel();
    let client = thread::spawn(move || {
        let mut acknowledged = 0;
        while http.post(&url).send_empty().is_ok() {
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

    cluster.start(0);
    let count = cluster.get(0, PATHS[0]);
    let possible = acknowledged..=acknowledged + 1;
    assert!(possible.contains(&count), "{count} is not in {possible:?}");
}

#[test]
fn two_processes_cannot_share_a_directory() {
    let mut cluster = Cluster::new();
    cluster.start(0);
    let error = Process::start(&mut cluster.command(0))
        .err()
        .expect("refused");
    assert!(error.contains("another replica uses"), "{error}");
}
