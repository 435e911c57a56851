//! Operating an elected home: stops, full disks, lost majorities and restored directories, and how they are reported.

use std::fs;
use std::path::Path;
use std::time::Duration;

use quipu_testkit::{Signal, Site, temp_dir, wait_for};
use serde_json::{Value, json};

use super::{
    NAMES, Voters, add_jobs, leader_at, problems_at, quipu, retry_while_loading, term_at,
    until_home, until_spare_voters, with_workers,
};
use crate::settings::startup_error;
use crate::status::{status, until_status};
use crate::{check_concurrently, run_quipu, run_quipu_at};

#[test]
#[ignore = "slow: waits in real time"]
fn the_operator_sees_the_leader_the_term_and_the_voters() {
    let voters = Voters::start();
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);
    let term = other.info("home_term");
    let line = format!(
        "{} leads in term {term}; voters: oslo, paris, tokyo\n",
        leader.name
    );

    for command in ["home", "members"] {
        assert!(quipu(other, command).ends_with(&line), "{command}");
    }
    assert!(quipu(other, "members").contains("linked  leader\n"));
    assert!(quipu(other, "doctor").contains(&line));

    let read = |command| serde_json::from_str::<Value>(&quipu(other, command)).unwrap();
    let election = &read("members --json")["elections"][0];
    assert_eq!(
        (&election["leader"], &election["term"]),
        (&json!(leader.name), &json!(term))
    );
    assert_eq!(&read("home --json")[0]["election"], election);

    for (name, value) in [
        ("has_leader", 1),
        ("is_leader", 0),
        ("term", term),
        ("spare_voters", 1),
    ] {
        assert_eq!(
            other.metric(&format!("quipu_election_{name}")),
            value,
            "{name}"
        );
    }
    assert_eq!(leader.metric("quipu_election_is_leader"), 1);

    other
        .process
        .until_logged(&format!("{} is the leader in term {term}", leader.name));
    other
        .process
        .until_logged("the voters are oslo, paris, tokyo");

    // A prefix has a home of its own, fixed or elected.
    assert_eq!(
        quipu(other, "home oslo --prefix ids:"),
        "oslo is the home of ids:*\n"
    );
    assert!(
        quipu(other, "home --auto --prefix ids:").starts_with("the home of ids:* is elected\n")
    );
    other.client().expect(&[
        ("INCR ids:next", ":1"),
        ("QUIPU.HOME", r#"*[*["*" "AUTO"] *["ids:" "AUTO"]]"#),
    ]);

    assert!(
        run_quipu_at(other, "home rome")
            .1
            .contains("there is no site `rome`")
    );
    assert!(
        run_quipu_at(other, "home auto")
            .1
            .contains("did you mean --auto?")
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_clean_stop_hands_the_leadership_over() {
    // With this election timeout, only a handover can finish in time.
    let slow = "--failover-after 60000";
    let mut voters = Voters::start_with([slow, slow, slow]);
    add_jobs(&voters.sites[0], 2000);
    let [leader, one, other] = voters.roles();
    let workers = vec![voters.sites[one].client(), voters.sites[other].client()];

    with_workers(workers, || assert_eq!(voters.sites[leader].stop(), Some(0)));
    let successor = leader_at(&voters.sites[one]);
    voters.sites[leader]
        .process
        .until_logged(&format!("{successor} is the leader"));
    voters.sites[one].process.until_logged("has no spare voter");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: waits in real time"]
fn a_leader_with_a_full_disk_resigns() {
    let voters = Voters::start();
    add_jobs(&voters.sites[0], 2);
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);

    leader.limit_file_size("0");
    other.client().expect(&[("LPOP jobs", "\"0\"")]);
    wait_for("another leader", || {
        let name = leader_at(other);
        (!name.is_empty() && name != leader.name).then_some(())
    });

    leader.limit_file_size("unlimited");
    leader.process.until_logged("can be written again");
    voters.until_healthy();
    assert_eq!(
        retry_while_loading(&mut leader.client(), "LPOP jobs"),
        "\"1\""
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn without_a_majority_only_plain_commands_work_until_the_home_is_forced() {
    let mut voters = Voters::start_with(["--merge plain", "", ""]);
    add_jobs(&voters.sites[0], 2);
    voters.sites[2].client().expect(&[("LPOP jobs", "\"0\"")]);

    voters.sites[..2].iter_mut().for_each(Site::kill);
    let oslo = &voters.sites[2];
    oslo.process.until_logged("the elected home has no leader");
    let mut client = oslo.client();
    wait_for("the error", || {
        client
            .call("LPOP none")
            .starts_with("-LOADING the elected home has no leader")
            .then_some(())
    });

    client.expect(&[("INCR plain", ":1")]);
    assert_eq!(oslo.metric("quipu_election_has_leader"), 0);
    assert!(quipu(oslo, "members").contains("paris, tokyo cannot be reached"));

    for command in ["home oslo", "home oslo --fixed", "forget paris"] {
        let (code, output) = run_quipu_at(oslo, command);
        assert!(
            code == Some(254) && output.contains("--force"),
            "{command}: {output}"
        );
    }

    assert_eq!(
        quipu(oslo, "home oslo --force"),
        "oslo is the fixed home, without failover\n"
    );
    assert_eq!(retry_while_loading(&mut client, "LPOP jobs"), "\"1\"");
    assert!(!oslo.log().contains("(elected)"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_restored_or_repaired_directory_has_no_vote_but_a_moved_one_keeps_it() {
    let mut voters = Voters::start();
    add_jobs(&voters.sites[0], 2);
    assert_eq!(
        run_quipu(&voters.sites[1].dir, "backup backup --data data").0,
        Some(0)
    );

    voters.sites[0]
        .client()
        .expect(&[("LPOP jobs", "\"0\""), ("WAIT 2 0", ":2")]);

    voters.sites.iter_mut().for_each(Site::kill);
    let dir = voters.sites[1].dir.path().to_owned();
    for line in ["repair data --to repaired", "backup moved --data data"] {
        assert_eq!(run_quipu(&voters.sites[1].dir, line).0, Some(0));
    }

    voters.restart(0);
    for name in ["backup", "repaired", "moved"] {
        fs::remove_dir_all(dir.join("data")).unwrap();
        fs::rename(dir.join(name), dir.join("data")).unwrap();
        if name == "moved" {
            let restored = run_quipu(&voters.sites[1].dir, "restore --data data --moved");
            assert_eq!(restored.0, Some(0), "{}", restored.1);
        }
        voters.restart(1);

        if name != "moved" {
            let paris = &voters.sites[0];
            wait_for(name, || {
                problems_at(paris)
                    .contains("tokyo has another data directory")
                    .then_some(())
            });
            assert_eq!(
                (status(paris).home_leader, status(paris).home_spare_voters),
                (None, Some(-1))
            );

            voters.sites[1].kill();
            wait_for(name, || {
                (!problems_at(&voters.sites[0]).contains("directory")).then_some(())
            });
        }
    }

    assert_eq!(
        retry_while_loading(&mut voters.sites[1].client(), "LPOP jobs"),
        "\"1\""
    );
}

/// Writes the files of a directory into another one, over those with the same names.
fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::write(to.join(file.file_name()), fs::read(file.path()).unwrap()).unwrap();
    }
}

#[test]
#[ignore = "slow: waits in real time"]
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn a_voter_whose_files_were_rolled_back_has_no_vote_until_a_leader_adds_it() {
    check_concurrently(["backup", "copy", "truncation"], |loss| {
        let mut voters = Voters::start();
        add_jobs(&voters.sites[1], 2);
        let dir = voters.sites[1].dir.path().to_owned();
        assert_eq!(
            run_quipu(&voters.sites[1].dir, "backup backup --data data").0,
            Some(0)
        );

        voters.sites[1].process.signal(Signal::STOP);
        copy_files(&dir.join("data"), &dir.join("copy"));
        // The file `synced-N` records the WAL's latest fsync. It reveals a rollback by its name, which changes at most
        // every 50 ms.
        std::thread::sleep(Duration::from_millis(100));
        voters.sites[1].process.signal(Signal::CONT);
        let length = voters.sites[1]
            .open_newest("log-")
            .metadata()
            .unwrap()
            .len();

        // Without oslo, tokyo must have synced the pop.
        voters.sites[2].kill();
        assert_eq!(
            retry_while_loading(&mut voters.sites[1].client(), "LPOP jobs"),
            "\"0\""
        );
        voters.sites[..2].iter_mut().for_each(Site::kill);
        match loss {
            "truncation" => voters.sites[1].open_newest("log-").set_len(length).unwrap(),
            source => copy_files(&dir.join(source), &dir.join("data")),
        }

        for index in 1..3 {
            voters.restart(index);
        }

        let problem = || problems_at(&voters.sites[2]);
        wait_for("the problem", || {
            problem()
                .contains("tokyo has another data directory")
                .then_some(())
        });
        assert_eq!(leader_at(&voters.sites[2]), "");

        voters.restart(0);
        voters.until_healthy();
        assert_eq!(
            retry_while_loading(&mut voters.sites[2].client(), "LPOP jobs"),
            "\"1\""
        );
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_leader_adds_a_new_directory_and_removes_a_forgotten_voter() {
    let mut voters = Voters::start();
    let [leader, lost, _] = voters.roles();

    voters.sites[lost].kill();
    fs::remove_dir_all(voters.sites[lost].dir.path().join("data")).unwrap();
    let peer = format!(" --peer 127.0.0.1:{}", voters.proxies[leader].port);
    voters.sites[lost].options += &peer;
    until_spare_voters(&voters.sites[leader], 0);

    voters.restart(lost);
    voters.until_healthy();

    let rome = Site::join("rome", &voters.sites[leader]);
    assert!(
        run_quipu_at(&rome, "home rome")
            .1
            .contains("rome is not a voter")
    );

    voters.sites[lost].kill();
    let leader = &voters.sites[leader];
    let lost = &voters.sites[lost].name;
    until_spare_voters(leader, 0);
    quipu(leader, &format!("forget {lost}"));
    until_spare_voters(&rome, 1);
    let names = status(&rome).home_voters.join(",");
    assert!(names.contains("rome") && !names.contains(lost), "{names}");
}

#[test]
#[ignore = "slow: waits in real time"]
fn two_sites_that_remain_have_a_fixed_home_until_a_third_one_joins() {
    let mut voters = Voters::start();
    add_jobs(&voters.sites[0], 1);
    let [leader, other, lost] = voters.roles();

    voters.sites[lost].kill();
    let [leader, other, lost] = [leader, other, lost].map(|index| &voters.sites[index]);
    until_spare_voters(other, 0);
    quipu(other, &format!("forget {}", lost.name));
    until_home(other, &leader.name);
    other.client().expect(&[("LPOP jobs", "\"0\"")]);

    assert_eq!(other.metric("quipu_election_awaits_voters"), 1);
    assert!(
        run_quipu_at(other, "doctor")
            .1
            .contains("failover is suspended")
    );

    let mut rome = Site::join("rome", leader);
    until_spare_voters(other, 1);
    until_status(other, |it| it.home_awaits_voters == Some(false));

    rome.kill();
    for site in [leader, other] {
        until_spare_voters(site, 0);
    }
    quipu(other, "forget rome");
    until_status(other, |it| it.home_awaits_voters == Some(true));
    quipu(other, &format!("home {} --fixed", other.name));
    until_status(other, |it| it.home_awaits_voters == Some(false));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_backup_starts_as_a_new_cluster_with_a_fixed_home() {
    let voters = Voters::start();
    add_jobs(&voters.sites[1], 2);
    let dir = temp_dir();
    voters.sites[1].client().expect(&[("LPOP jobs", "\"0\"")]);
    let backup = format!("backup {} --data data", dir.path().join("data").display());
    assert_eq!(run_quipu(&voters.sites[1].dir, &backup).0, Some(0));

    let (_, output) = run_quipu(&dir, "restore data --data same-site");
    assert!(
        output.contains("has no vote until the other voters"),
        "{output}"
    );

    let (code, output) = run_quipu(&dir, "restore --data data --new-cluster");
    assert_eq!(code, Some(0), "{output}");
    let alone = Site::start_in(dir, "tokyo", "");
    assert_eq!(
        retry_while_loading(&mut alone.client(), "LPOP jobs"),
        "\"1\""
    );

    let _others = ["lima", "rome"].map(|name| Site::join(name, &alone));
    wait_for("the election", || {
        (run_quipu_at(&alone, "home --auto").0 == Some(0)).then_some(())
    });
    assert_eq!(status(&alone).home_voters.join(","), "lima,rome,tokyo");
    alone.client().expect(&[("LPOP jobs", "$-1")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_cluster_with_a_fixed_home_suggests_the_command_that_enables_failover() {
    let mut voters = Voters::launch(["--failover no", "", "--vote no"]);
    voters.sites[0].client().until("INFO replication", |info| {
        info.matches("link=up").count() == 2
    });

    let (code, output) = run_quipu_at(&voters.sites[0], "home --auto");
    assert!(
        code == Some(254) && output.contains("needs three linked sites that vote"),
        "{output}"
    );

    voters.sites[2].stop();
    voters.sites[2].options = voters.sites[2].options.replace("--vote no", "");
    voters.restart(2);

    wait_for("the note", || {
        let (code, report) = run_quipu_at(&voters.sites[1], "doctor");
        let has_note =
            report.contains("note: the home is fixed") && report.contains("quipu home --auto");
        (code == Some(0) && has_note).then_some(())
    });
}

#[test]
fn the_settings_come_from_files_too_and_contradictions_are_refused() {
    let dir = temp_dir();
    fs::write(
        dir.path().join("quipu.conf"),
        "failover yes\nfailover-after 2500\nvote no\n",
    )
    .unwrap();
    let site = Site::start_in(dir, "paris", "--config quipu.conf");

    for (name, value) in [
        ("failover", "yes"),
        ("failover-after", "2500"),
        ("vote", "no"),
        ("witness", "no"),
    ] {
        site.client().expect(&[(
            &format!("CONFIG GET {name}"),
            &format!("*[\"{name}\" \"{value}\"]"),
        )]);
    }

    for (options, error) in [
        ("--witness --vote no", "omit --vote no or --witness"),
        ("--witness", "needs --peer"),
        ("--failover-after 1", "from 300 to 60000"),
        (
            "--vote yes --fsync log --log nats://127.0.0.1:0",
            "must keep its data directory",
        ),
        ("--site (elected)", "reserved"),
    ] {
        let message = startup_error(&site.dir, &format!("--data other {options}"));
        assert!(message.contains(error), "{options}: {message}");
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn having_only_two_voters_is_reported() {
    let mut voters = Voters::start();
    voters.sites[2].stop();
    voters.sites[2].options.push_str(" --vote no");
    voters.restart(2);

    let problem = || problems_at(&voters.sites[0]);
    wait_for("the problem", || {
        problem().contains("fewer than three voters").then_some(())
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_debug_log_shows_each_step_of_a_failover() {
    let voters = Voters::start();
    let [leader, first, second] = voters.roles();
    for index in [first, second] {
        assert_eq!(
            voters.sites[index]
                .client()
                .call("CONFIG SET loglevel debug"),
            "+OK"
        );
    }

    voters.sites[leader].process.kill();
    let winner = wait_for("another leader", || {
        let name = leader_at(&voters.sites[first]);
        [first, second]
            .into_iter()
            .find(|index| NAMES[*index] == name)
    });

    let new = &voters.sites[winner];
    let voter = &voters.sites[first + second - winner];
    let term = term_at(new);

    new.process
        .until_logged(&format!("site: the link has ended site={}", NAMES[leader]));
    new.process
        .until_logged(&format!("consensus: starting a pre-vote term={term}"));
    new.process
        .until_logged(&format!("consensus: standing for election term={term}"));
    voter.process.until_logged(&format!(
        "consensus: granting a vote term={term} candidate={}",
        new.name
    ));
    new.process
        .until_logged(&format!("consensus: leading term={term}"));
    voter.process.until_logged(&format!(
        "consensus: following a leader term={term} leader={}",
        new.name
    ));
    voter.process.until_logged(&format!(
        "consensus: applied the first entry of a term term={term}"
    ));

    assert!(!voters.sites[leader].log().contains("consensus:"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn forgetting_a_voter_suspends_failover_only_without_a_replacement() {
    let mut voters = Voters::start();
    let mut rome = Site::join("rome", &voters.sites[0]);
    let mut client = voters.sites[0].client();
    client.until("QUIPU.MEMBERS", |members| members.contains("rome"));

    voters.sites[2].stop();
    let forget = |name: &str| {
        wait_for("the removal", || {
            let (code, output) = run_quipu_at(&voters.sites[0], &format!("forget {name}"));
            (code == Some(0)).then_some(output)
        })
    };
    assert!(!forget("oslo").contains("fewer than three"));
    voters.sites[0].client().until("INFO replication", |info| {
        info.contains("home_spare_voters:1")
    });

    rome.stop();
    assert!(forget("rome").contains("fewer than three"));
}

#[test]
fn a_home_without_enough_voters_syncs_each_kind_of_decision() {
    let site = Site::start("paris", "--fsync no");
    let mut client = site.client();
    client.until("QUIPU.CONSISTENCY ids: STRONG", |reply| reply == "+OK");

    let decisions: [&[&str]; 6] = [
        &["SET lock ann NX"],
        &["INCR ids:orders"],
        &["RPUSH jobs a", "BLPOP jobs 0"],
        &["EVAL \"return redis.call('INCR', KEYS[1])\" 1 plain"],
        &["WATCH plain", "MULTI", "SET plain 0", "EXEC"],
        &["MULTI", "GET plain", "DEL plain", "EXEC"],
    ];
    for lines in decisions {
        let before = site.info("log_fsyncs");
        for line in lines {
            assert!(!client.call(line).starts_with('-'), "{line}");
        }
        assert!(site.info("log_fsyncs") > before, "{lines:?}");
    }
}
