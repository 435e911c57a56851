//! A site serves only what it can vouch for: after damage to its directory, or the loss of its port or its majority.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::FileExt;

use quipu_testkit::{Process, Proxy, Site, TempDir, free_port, temp_dir, wait_for};

use crate::settings::startup_error;
use crate::{run_quipu, run_quipu_at, spawn_server};

/// Syncs 200 increments, each in a record of its own, and kills the site.
fn count_and_kill(site: &mut Site) {
    let mut client = site.client();
    for _ in 0..200 {
        client.call("INCR likes");
    }
    client.expect(&[("WAITAOF 1 0 0", "*[:1 :0]")]);
    site.kill();
}

#[test]
#[ignore = "slow: waits for many syncs"]
fn a_bad_sector_among_synced_records_prevents_the_start_and_leaves_the_wal_unchanged() {
    for has_member in [false, true] {
        let mut paris = Site::start("paris", "");
        let _tokyo = has_member.then(|| Site::join("tokyo", &paris));
        count_and_kill(&mut paris);

        let wal = paris.open_newest("log-");
        let length = wal.metadata().unwrap().len();
        wal.write_all_at(&[0; 512], 2048).unwrap();
        assert!(startup_error(&paris.dir, "--data data").contains("quipu repair data"));
        assert_eq!(wal.metadata().unwrap().len(), length);
    }
}

#[test]
#[ignore = "slow: waits for many syncs"]
fn a_single_site_whose_wal_ends_too_early_needs_a_repair() {
    let mut paris = Site::start("paris", "");
    count_and_kill(&mut paris);
    paris.open_newest("log-").set_len(0).unwrap();

    assert!(startup_error(&paris.dir, "--data data").contains("quipu repair data"));
    let (_, report) = run_quipu(&paris.dir, "repair data --alone");
    assert!(report.contains("lost: bytes 0 to "), "{report}");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_refuses_writes_while_its_directory_is_gone() {
    for fsync in ["always", "everysec", "no"] {
        let mut site = Site::start("paris", &format!("--fsync {fsync}"));
        let [data, moved] = ["data", "moved"].map(|name| site.dir.path().join(name));
        let mut client = site.client();
        let until_status = |status: &str| {
            let is_writable = u64::from(status == "ok");
            wait_for(status, || {
                (site.metric("quipu_log_writable") == is_writable).then_some(())
            });
        };

        client.expect(&[("SET k v", "+OK")]);

        // A new directory under the same name does not help.
        fs::rename(&data, &moved).unwrap();
        fs::create_dir(&data).unwrap();
        until_status("gone");
        let reply = client.call("INCR likes");
        assert!(reply.contains("was deleted, moved or replaced"), "{reply}");

        fs::remove_dir_all(&data).unwrap();
        fs::rename(&moved, &data).unwrap();
        until_status("ok");
        client.expect(&[("INCR likes", ":1")]);

        fs::remove_dir_all(&data).unwrap();
        until_status("gone");
        assert_eq!(site.stop(), Some(255));
    }
}

/// Starts paris without peers, and with its real delays.
fn start_first(dir: &TempDir, port: u16, announced: u16) -> Process {
    let options =
        format!("--site paris --data data --port {port} --announce 127.0.0.1:{announced}");
    spawn_server(dir, &options)
}

/// Starts a site that joins the server at a port, and waits until it is a member.
fn join(name: &str, port: u16) -> Site {
    let site = Site::start(name, &format!("--peer 127.0.0.1:{port}"));
    site.client().until("SET joined 1", |reply| reply == "+OK");
    site
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_emptied_first_site_refuses_to_start_and_writes_nothing() {
    let (dir, port) = (temp_dir(), free_port());
    let paris = start_first(&dir, port, port);
    paris.client(port).expect(&[("INCR likes", ":1")]);
    let tokyo = join("tokyo", port);

    paris.kill();
    fs::remove_dir_all(dir.path().join("data")).unwrap();
    let paris = start_first(&dir, port, port);
    assert_eq!(paris.until_exited(), Some(254));
    let cure = format!("--peer 127.0.0.1:{}", tokyo.port);
    assert!(paris.log().contains(&cure), "{}", paris.log());
    assert!(!dir.path().join("data").exists());
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_first_site_that_was_emptied_in_a_partition_stops_deciding_when_the_members_return() {
    let (dir, port, proxy) = (temp_dir(), free_port(), Proxy::start());
    proxy.set_target(port);
    let paris = start_first(&dir, port, proxy.port);
    let _others = ["tokyo", "oslo"].map(|name| join(name, proxy.port));

    proxy.cut();
    paris.kill();
    fs::remove_dir_all(dir.path().join("data")).unwrap();
    let paris = start_first(&dir, port, proxy.port);
    paris.until_logged("listens on");

    proxy.heal();
    paris.until_logged("belong to another cluster");
    for line in ["SET lock me NX", "INCR likes"] {
        let reply = paris.client(port).call(line);
        assert!(reply.starts_with("-LOADING"), "{line}: {reply}");
    }
}

#[test]
fn a_taken_default_port_is_an_error() {
    // If this fails, another program has the port.
    let _holder = TcpListener::bind("127.0.0.1:6379");
    let dir = temp_dir();
    let server = spawn_server(&dir, "");
    assert_eq!(server.until_exited(), Some(254));
    assert!(server.log().contains("cannot listen on 127.0.0.1:6379"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn only_a_majority_forgets_a_site_without_force() {
    let paris = Site::start("paris", "--failover no");
    let mut others = ["tokyo", "oslo", "lima"].map(|name| join(name, paris.port));
    let forget = |arguments: &str| run_quipu_at(&paris, &format!("forget {arguments}"));

    others[1..].iter_mut().for_each(Site::kill);
    let mut client = paris.client();
    client.until("QUIPU.MEMBERS", |it| it.matches("away").count() == 2);
    let (code, text) = forget("lima");
    assert!(code != Some(0) && text.contains("only 2 of 4"), "{text}");
    assert_eq!(forget("lima --force").0, Some(0));
    assert_eq!(forget("oslo").0, Some(0));

    // A site that has announced its stop is on no other side.
    assert_eq!(others[0].stop(), Some(0));
    assert_eq!(forget("tokyo").0, Some(0));
}
