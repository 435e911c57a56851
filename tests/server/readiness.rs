//! `/ready` shows load balancers which sites should get clients.

use quipu_testkit::{Client, Proxy, Site, free_port, free_ports, wait_for};

use crate::nats::Nats;

/// Sends a `GET` to a metrics port, and returns the whole response, escaped.
pub(crate) fn probe(port: u16, path: &str) -> String {
    let mut client = Client::connect(port);
    client.send(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes());
    client.read_until_closed()
}

pub(crate) fn until_probe(port: u16, path: &str, expected: &str) {
    wait_for(expected, || {
        probe(port, path).contains(expected).then_some(())
    });
}

/// Starts paris with `options`, and tokyo. All traffic between them passes the proxy. Returns paris, tokyo, the proxy,
/// and tokyo's metrics port.
fn two_sites(options: &str) -> (Site, Site, Proxy, u16) {
    let proxy = Proxy::start();
    let port = free_ports(2);
    let paris = Site::start(
        "paris",
        &format!("--announce 127.0.0.1:{} {options}", proxy.port),
    );
    proxy.set_target(paris.port);

    // Nothing listens at the announced address, so only tokyo dials.
    let options = format!(
        "--peer 127.0.0.1:{} --announce 127.0.0.1:{} --metrics 127.0.0.1:{port}",
        proxy.port,
        port + 1
    );
    let tokyo = Site::start("tokyo", &options);

    tokyo.until_member();
    until_probe(port, "/ready?needs=home", " 200 ");
    (paris, tokyo, proxy, port)
}

/// Writes 2 MB, and then deletes the key `session`.
fn log_out_after_a_backlog(site: &Site) {
    let mut lines: Vec<_> = (0..200)
        .map(|key| format!("SET {key} {}", "x".repeat(10_000)))
        .collect();
    lines.push("DEL session".to_owned());
    site.client().pipeline(&lines);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_restarted_site_is_ready_only_after_it_has_caught_up() {
    let (paris, mut tokyo, proxy, port) = two_sites("--consistency decisions");
    tokyo
        .client()
        .expect(&[("SET session in", "+OK"), ("WAIT 1 0", ":1")]);

    tokyo.stop();
    log_out_after_a_backlog(&paris);
    proxy.shape(0, Some(1_000_000));
    tokyo.restart();
    until_probe(port, "/ready", " 200 ");
    tokyo.client().expect(&[("GET session", "$-1")]);

    // Without a link, the site has nothing to catch up with, so it is ready.
    tokyo.stop();
    proxy.cut();
    tokyo.restart();
    until_probe(port, "/ready", " 200 ");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_is_not_ready_while_it_is_far_behind_the_home() {
    let (paris, _tokyo, proxy, port) = two_sites("");
    proxy.shape(0, Some(100_000));
    log_out_after_a_backlog(&paris);
    until_probe(port, "/ready", "catching up with paris");
    proxy.shape(0, None);
    until_probe(port, "/ready", " 200 ");
}

#[test]
fn a_site_without_the_home_is_ready_only_if_it_serves_some_keys() {
    let (_paris, tokyo, proxy, port) = two_sites("--consistency strong");
    proxy.cut();
    until_probe(port, "/ready", "all keys are strong");

    tokyo.client().expect(&[
        ("QUIPU.CONSISTENCY cart: LOCAL", "+OK"),
        ("INCR cart:1", ":1"),
    ]);
    assert!(probe(port, "/ready").contains(" 200 "));
    assert!(probe(port, "/ready?needs=home").contains(" 503 "));

    proxy.heal();
    until_probe(port, "/ready?needs=home", " 200 ");
}

#[cfg(target_os = "linux")]
#[test]
fn a_server_is_not_ready_while_the_wal_of_any_range_fails() {
    let port = free_port();
    let site = Site::start("paris", &format!("--ranges 3 --metrics 127.0.0.1:{port}"));
    until_probe(port, "/ready", " 200 ");

    // Only the WAL of the last range exceeds the limit.
    site.limit_file_size("20000");
    let mut writer = site.client();
    writer.send(format!("SET foo {}\r\n", "x".repeat(30_000)).as_bytes());
    until_probe(
        port,
        "/ready",
        "MISCONF the write-ahead log cannot be written",
    );
    site.client().expect(&[("SET bar 1", "+OK")]);

    site.limit_file_size("unlimited");
    assert_eq!(writer.reply(), "+OK");
    until_probe(port, "/ready", " 200 ");
}

#[test]
#[ignore = "needs nats-server"]
fn a_restarted_site_is_ready_only_after_it_has_read_the_shared_log() {
    let nats = Nats::start();
    let port = free_port();
    let mut paris = Site::start(
        "paris",
        &format!("{} --consistency decisions", nats.option()),
    );
    paris
        .client()
        .until("SET session in", |reply| reply == "+OK");

    let mut tokyo = Site::start(
        "tokyo",
        &format!("{} --metrics 127.0.0.1:{port}", nats.option()),
    );
    tokyo
        .client()
        .until("GET session", |reply| reply == "\"in\"");

    tokyo.stop();
    log_out_after_a_backlog(&paris);
    paris.client().until("INFO replication", |info| {
        info.contains("shared_log:link=up,lag_bytes=0")
    });

    paris.kill();
    tokyo.restart();
    until_probe(port, "/ready", " 200 ");
    tokyo.client().expect(&[("GET session", "$-1")]);
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_is_not_ready_while_it_is_far_behind_the_shared_log() {
    let nats = Nats::start();
    let proxy = Proxy::start();
    let port = free_port();
    proxy.set_target(nats.port);
    let paris = Site::start("paris", &nats.option());
    paris
        .client()
        .until("SET session in", |reply| reply == "+OK");

    let _tokyo = Site::start(
        "tokyo",
        &format!("{} --metrics 127.0.0.1:{port}", Nats::option_at(proxy.port)),
    );
    until_probe(port, "/ready", " 200 ");

    proxy.shape(0, Some(100_000));
    log_out_after_a_backlog(&paris);
    until_probe(port, "/ready", "catching up with the shared log");

    proxy.shape(0, None);
    until_probe(port, "/ready", " 200 ");
}
