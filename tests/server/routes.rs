//! The routes between servers depend on no setting for clients, and `quipu doctor` reports a broken one.

use std::fs;
use std::process::Command;

use quipu_testkit::{Client, Run, Site, free_port, free_ports, temp_dir, wait_for};

use crate::ranges::Machine;
use crate::tls::create_certificates;
use crate::{http, production, run_quipu, run_quipu_at};

/// Checks that a burst of messages arrives completely and in order.
pub(crate) fn check_delivery(publisher: &mut Client, subscriber: &mut Client) {
    let numbers = 0..20;
    for number in numbers.clone() {
        assert!(
            publisher
                .call(&format!("PUBLISH news {number}"))
                .starts_with(':')
        );
    }
    for number in numbers {
        assert_eq!(
            subscriber.reply(),
            format!("*[\"message\" \"news\" \"{number}\"]")
        );
    }
}

#[test]
fn no_rule_for_clients_affects_published_messages() {
    for rule in [
        "ACL SETUSER default off -@all",
        "CONFIG SET requirepass other",
        "CONFIG SET maxclients 2",
        "CONFIG SET maxcommands-per-second 1",
        "CLIENT PAUSE 600000 ALL",
    ] {
        let machine = Machine::start("--cores 2");
        let [mut publisher, mut subscriber, mut admin] =
            [0, 1, 1].map(|index| machine.client(index));
        subscriber.call("SUBSCRIBE news");
        admin.expect(&[(rule, "+OK")]);

        publisher.until("INFO routes", |routes| routes.contains("status=ok"));
        check_delivery(&mut publisher, &mut subscriber);
    }
}

#[test]
#[ignore = "needs openssl"]
fn the_processes_of_a_production_server_reach_each_other() {
    for rule in ["yes", "no"] {
        let port = free_ports(2);
        let machine =
            Machine::in_production(&format!("--cores 2 --http {port} --tls-cluster {rule}"));
        let mut subscriber = machine.client(1);
        subscriber.call("SUBSCRIBE news");
        check_delivery(&mut machine.client(0), &mut subscriber);

        let response = http::request_in_production(port, "POST /v1/counters/foo", Some("app"));
        assert_eq!(response.status, 200, "{}", response.body);
    }
}

#[test]
#[ignore = "needs openssl"]
fn only_servers_are_exempt_from_the_certificates_of_clients() {
    // The authority for clients has not signed the certificate of the servers.
    let clients = temp_dir();
    create_certificates(clients.path(), &[]);
    let dir = temp_dir();
    production::install(dir.path());
    let options = format!(
        "--tls-port {} --tls-cert-file site.crt --tls-key-file site.key --tls-ca-cert-file {}/ca.crt --secret one",
        free_port(),
        clients.path().display()
    );
    let paris = Site::start_in(dir, "paris", &options);
    let address = format!("127.0.0.1:{}", paris.port);
    Site::start("tokyo", &format!("--secret one --peer {address}")).until_member();

    // The input exceeds any greeting, so the server need not wait for more.
    let script = format!(
        "yes PING | head -n 999 | openssl s_client -ign_eof -alpn quipu-server -connect {address}"
    );
    let output = crate::printed(&Command::new("sh").args(["-c", &script]).run());
    assert!(
        output.contains("ALPN protocol: quipu-server") && !output.contains("PONG"),
        "{output}"
    );
}

#[test]
fn the_doctor_reports_processes_that_cannot_reach_each_other() {
    let unused = free_ports(2);
    let machine = Machine::start(&format!("--cores 2 --announce 127.0.0.1:{unused}"));

    let (code, report) = run_quipu(
        &machine.dir,
        &format!("doctor --server 127.0.0.1:{}", machine.port),
    );
    let summary = format!("to 127.0.0.1:{} is broken", unused + 1);
    assert!(code == Some(1) && report.contains(&summary), "{report}");
}

#[test]
fn a_route_that_leads_to_another_protocol_has_failed() {
    let paris = Site::start("paris", "");
    let http = free_port();
    let options = format!(
        "--http {http} --announce 127.0.0.1:{http} --peer 127.0.0.1:{}",
        paris.port
    );
    let _tokyo = Site::start("tokyo", &options);

    paris.client().until("INFO routes", |routes| {
        routes.contains("status=one_way,problem=the server is not Quipu")
    });
}

#[test]
fn the_doctor_reports_a_wrong_secret_behind_an_established_link() {
    let dir = temp_dir();
    let file = dir.path().join("secrets");
    fs::write(&file, "one").unwrap();
    let paris = Site::start_in(dir, "paris", "--secret-file secrets");
    let tokyo = Site::start(
        "tokyo",
        &format!("--secret one --peer 127.0.0.1:{}", paris.port),
    );
    tokyo.until_member();
    tokyo
        .client()
        .until("INFO routes", |routes| routes.contains("status=ok"));

    fs::write(&file, "two").unwrap();
    wait_for("the warning", || {
        let (_, report) = run_quipu_at(&paris, "doctor");
        report
            .contains("warning: the route from tokyo to paris is broken")
            .then_some(())
    });
}
