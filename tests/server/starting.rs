//! A site that starts or joins answers its clients, shows its progress, and gives no false advice.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use quipu_testkit::{
    Client, Process, Proxy, Run, Signal, Site, TIMEOUT, free_ports, quipu_command, wait_for,
};

use crate::readiness::{probe, until_probe};
use crate::{run_quipu, spawn_server};

/// Writes this many values of 50 kB.
fn fill(site: &Site, keys: usize) {
    let mut client = site.client();
    for key in 0..keys {
        client.expect(&[(&format!("SET {key} {}", "v".repeat(50_000)), "+OK")]);
    }
}

#[test]
#[ignore = "slow: large data"]
fn clients_get_loading_and_the_progress_while_a_site_reads_its_directory() {
    let mut site = Site::start("paris", "");
    fill(&site, 100);
    site.stop();

    // The start reads this file after the data, and waits there until the test writes to it.
    let gate = site.dir.path().join("data/synced-gate");
    assert!(Command::new("mkfifo").arg(&gate).run().status.success());
    let port = free_ports(2);
    let options = format!("--data data --port {port} --metrics 127.0.0.1:{}", port + 1);
    let server = spawn_server(&site.dir, &options);
    server.until_logged("loading 5.0 MB from the data directory");

    let [mut plain, mut selecting] = [port; 2].map(Client::connect);
    for line in ["PING", "SET k v"] {
        assert!(plain.call(line).starts_with("-LOADING "), "{line}");
    }
    selecting
        .send(b"AUTH default x\r\nCLIENT SETNAME a\r\nSELECT 1\r\nDBSIZE\r\nSUBSCRIBE news\r\n");
    let info = plain.until("INFO", |info| info.contains("loading_loaded_perc:100.00"));
    assert!(info.contains("\\nloading:1\\r"), "{info}");

    assert!(probe(port + 1, "/health").contains(" 200 "));
    assert!(probe(port + 1, "/ready").contains(" 503 "));
    for login in ["", "redis://default:x@"] {
        let (_, report) = run_quipu(
            &site.dir,
            &format!("doctor --server {login}127.0.0.1:{port}"),
        );
        assert!(report.contains("the server is starting"), "{report}");
    }
    assert!(!server.log().contains("listens on"));

    fs::write(gate, "0").unwrap();
    server.until_logged("listens on");
    plain.expect(&[("DBSIZE", ":100")]);
    for reply in ["+OK", "+OK", "+OK", ":0", "*[\"subscribe\" \"news\" :1]"] {
        assert_eq!(selecting.reply(), reply);
    }
    until_probe(port + 1, "/ready", " 200 ");
}

#[test]
#[ignore = "slow: large data"]
fn a_long_load_extends_the_timeout_of_systemd_and_answers_probes_at_maxclients() {
    let mut site = Site::start("paris", "");
    fill(&site, 100);
    site.stop();

    let gate = site.dir.path().join("data/synced-gate");
    assert!(Command::new("mkfifo").arg(&gate).run().status.success());
    let systemd = UnixDatagram::bind(site.dir.path().join("notify")).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let next_message = || {
        let mut message = [0; 64];
        let length = systemd.recv(&mut message).unwrap();
        String::from_utf8_lossy(&message[..length]).into_owned()
    };

    let port = free_ports(2);
    let mut command = quipu_command(&format!(
        "serve --data data --port {port} --metrics {} --maxclients 1 --supervised systemd",
        port + 1
    ));
    command
        .env("NOTIFY_SOCKET", "notify")
        .current_dir(&site.dir);
    let _server = Process::spawn("quipu serve", &mut command);
    assert_eq!(next_message(), "EXTEND_TIMEOUT_USEC=300000000\n");

    let mut client = Client::connect(port);
    assert!(client.call("PING").starts_with("-LOADING "));
    assert!(probe(port + 1, "/health").contains(" 200 "));

    fs::write(gate, "0").unwrap();
    let mut messages = std::iter::repeat_with(next_message);
    let last = messages.find(|message| !message.starts_with("EXTEND_"));
    assert_eq!(last.unwrap(), "READY=1\n");
}

#[test]
fn the_first_client_of_a_small_directory_gets_no_error() {
    let mut site = Site::start("paris", "");
    fill(&site, 10);
    site.stop();

    let port = free_ports(1);
    let server = spawn_server(&site.dir, &format!("--data data --port {port}"));
    server.client(port).expect(&[("DBSIZE", ":10")]);
    assert!(!server.log().contains("loading"));
}

#[test]
#[ignore = "slow: large data"]
fn a_joining_site_shows_its_progress_and_does_not_warn_of_another_new_site() {
    let paris = Site::start("paris", "");
    fill(&paris, 100);
    let proxy = Proxy::slow(paris.port, 0, 200_000);
    let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", proxy.port));

    tokyo.until_reported("loading a snapshot from paris");
    let oslo = Site::start("oslo", &format!("--peer 127.0.0.1:{}", tokyo.port));
    let first = tokyo.info("loading_loaded_bytes");
    wait_for("progress", || {
        (tokyo.info("loading_loaded_bytes") > first).then_some(())
    });
    tokyo.process.until_logged(" MB of the snapshot (about ");
    assert!(tokyo.info("loading_total_bytes") > tokyo.info("loading_loaded_bytes"));

    proxy.shape(0, None);
    tokyo.until_reported("(keys: 100)");
    oslo.until_member();
    assert_eq!(
        tokyo.client().info("persistence", "loading_loaded_bytes"),
        None
    );
    assert!(!tokyo.log().contains("both sites"), "{}", tokyo.log());
}

#[test]
#[ignore = "slow: large data"]
fn a_failed_transfer_of_a_snapshot_is_reported() {
    let mut paris = Site::start("paris", "");
    fill(&paris, 100);
    let proxy = Proxy::slow(paris.port, 0, 200_000);
    let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", proxy.port));

    tokyo.until_reported("loading a snapshot from paris");
    paris.kill();
    proxy.shape(0, None);
    tokyo.until_reported("the transfer of the snapshot from paris has failed");
}

#[test]
#[ignore = "slow: large data"]
fn a_site_joins_over_a_link_that_keeps_breaking() {
    let paris = Site::start("paris", "");
    fill(&paris, 100);
    let proxy = Proxy::slow(paris.port, 0, 2_000_000);
    let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", proxy.port));

    let has_joined = || tokyo.log().contains("(keys: 100)");
    for _ in 0..20 {
        let limit = proxy.traffic() + 2_000_000;
        wait_for("progress", || {
            (has_joined() || proxy.traffic() > limit).then_some(())
        });
        proxy.cut();
        proxy.heal();
    }
    assert!(has_joined(), "{}", tokyo.log());
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_that_replaces_a_dead_machine_is_not_taken_for_a_second_site() {
    let paris = Site::start("paris", "");
    let lost = Site::join("tokyo", &paris);
    lost.until_member();

    // Its link stays open until it times out.
    lost.process.signal(Signal::STOP);
    let tokyo = Site::join("tokyo", &paris);
    for log in [paris.log(), tokyo.log()] {
        assert!(!log.contains("two sites have the name"), "{log}");
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn new_sites_that_wait_for_each_other_say_so() {
    let paris = Site::start("paris", &format!("--peer 127.0.0.1:{}", free_ports(1)));
    let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", paris.port));
    tokyo
        .process
        .until_logged("both sites are waiting for a snapshot");
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_doctor_names_the_address_that_new_sites_wait_for() {
    let port = free_ports(3);
    let peers = [0, 1, 2].map(|index| format!("127.0.0.1:{}", port + index));
    let [paris, _tokyo] = [("paris", port), ("tokyo", port + 1)].map(|(name, port)| {
        Site::start(name, &format!("--port {port} --peer {}", peers.join(",")))
    });

    let report = wait_for("the missing address", || {
        let (_, report) = run_quipu(&paris.dir, &format!("doctor --server {}", peers[0]));
        let expected = format!("paris waits for {}\n", peers[2]);
        report.contains(&expected).then_some(report)
    });
    assert!(!report.contains("NTP"), "{report}");
}
