//! Failover with two sites and a witness, which votes but has no data.

use quipu_server::Role;
use quipu_testkit::wait_for;

use super::{Voters, add_jobs, problems_at, quipu, retry_while_loading, until_spare_voters};
use crate::run_quipu_at;
use crate::settings::startup_error;
use crate::status::status;

fn start_with_witness() -> Voters {
    Voters::start_with(["", "", "--witness"])
}

#[test]
#[ignore = "slow: waits in real time"]
fn either_site_can_fail() {
    let mut voters = start_with_witness();
    add_jobs(&voters.sites[0], 2);
    // The leader fails first, and then the other site.
    for (job, is_leader) in [(0, true), (1, false)] {
        let leader = voters.until_healthy();
        let [lost, survivor] = if is_leader {
            [leader, 1 - leader]
        } else {
            [1 - leader, leader]
        };

        // The witness elects only a site that has all decisions.
        voters.sites[lost]
            .client()
            .expect(&[("LPOP none", "$-1"), ("WAIT 1 0", ":1")]);

        voters.sites[lost].kill();
        voters.sites[survivor]
            .client()
            .expect(&[("LPOP jobs", &format!("\"{job}\""))]);
        voters.restart(lost);
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_stale_site_is_not_elected_and_names_the_one_that_has_the_decisions() {
    let mut voters = start_with_witness();
    let leader = voters.until_healthy();

    voters.sites[1 - leader].kill();
    assert_eq!(
        retry_while_loading(&mut voters.sites[leader].client(), "SETNX lock a"),
        ":1"
    );

    voters.sites[leader].kill();
    voters.restart(1 - leader);
    let problem = || problems_at(&voters.sites[1 - leader]);
    wait_for("the problem", || {
        problem()
            .contains("may alone have the latest decisions")
            .then_some(())
    });

    voters.restart(leader);
    assert_eq!(
        retry_while_loading(&mut voters.sites[1 - leader].client(), "SETNX lock b"),
        ":0"
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_witness_has_no_data_and_is_never_offered_to_clients() {
    let mut voters = start_with_witness();
    let [paris, _, witness] = &voters.sites;
    let mut client = paris.client();
    client.expect(&[("SETNX password sesame", ":1"), ("WAIT 1 0", ":1")]);
    // The witness never counts as a second site.
    client.expect(&[("WAIT 2 100", ":1")]);

    for line in [
        "SENTINEL REPLICAS mymaster",
        "SENTINEL SENTINELS mymaster",
        "QUIPU.MEMBERS",
    ] {
        assert!(!client.call(line).contains("oslo"), "{line}");
    }

    assert!(quipu(paris, "members").contains("linked  witness"));
    assert!(quipu(paris, "doctor").contains("oslo (witness)"));
    for command in ["home oslo", "home oslo --fixed"] {
        assert!(
            run_quipu_at(paris, command).1.contains("is a witness"),
            "{command}"
        );
    }
    assert!(
        !run_quipu_at(witness, "doctor")
            .1
            .contains("could not compare")
    );

    let mut client = witness.client();
    for line in [
        "GET password",
        "SET k v",
        "PUBLISH news hello",
        "WAIT 1 0",
        "SAVE",
        "REPLICAOF 127.0.0.1 0",
    ] {
        assert!(
            client
                .call(line)
                .starts_with("-ERR this server is a witness"),
            "{line}"
        );
    }

    client.expect(&[
        ("PING", "+PONG"),
        ("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*-1"),
        ("SENTINEL REPLICAS mymaster", "*[]"),
    ]);
    assert_eq!(
        (status(witness).site_role, witness.metric("quipu_ready")),
        (Some(Role::Witness), 1)
    );

    for name in witness.files() {
        let bytes = std::fs::read(witness.dir.path().join("data").join(&name)).unwrap();
        assert!(
            !bytes.windows(6).any(|window| window == b"sesame"),
            "{name}"
        );
    }

    // The roles of directories cannot be swapped.
    voters.sites[1..].iter_mut().for_each(crate::Site::kill);
    assert!(
        startup_error(&voters.sites[1].dir, "--data data --witness")
            .contains("has the data of a site")
    );
    assert!(startup_error(&voters.sites[2].dir, "--data data").contains("add --witness"));

    voters.restart(1);
    assert_eq!(
        retry_while_loading(&mut voters.sites[0].client(), "SETNX password other"),
        ":0"
    );
    until_spare_voters(&voters.sites[0], 0);
    wait_for("the problem", || {
        problems_at(&voters.sites[0]).contains("oslo").then_some(())
    });
}
