//! Tests of the findings of `quipu doctor`, with synthetic replies. The process tests query real servers.

use quipu_server::Mode;
use serde_json::Value;

use super::diagnose;
use super::survey::{SilentSite, SiteStatus, Survey, parse_races};
use crate::testing::status_with;

/// Returns a *survey*, the state that the sites report, for paris and tokyo. Spaces separate the fields of their
/// `INFO`.
fn survey(paris: &str, tokyo: &str) -> Survey {
    let site = |name, info: &str| SiteStatus {
        address: "127.0.0.1:6379".to_owned(),
        info: status_with(&format!("site:{name} {info}")),
        ..SiteStatus::default()
    };
    Survey {
        sites: vec![site("paris", paris), site("tokyo", tokyo)],
        ..Survey::default()
    }
}

/// Returns a survey in which both sites report a race.
fn with_race(prefix: &str, key: &str, kind: &str) -> Survey {
    let mut survey = survey("", "");
    let fields = [
        ("prefix", prefix),
        ("kind", kind),
        ("count", "2"),
        ("key", key),
        ("member", "prefix"),
    ];
    let fields = fields
        .into_iter()
        .chain([("site", "oslo"), ("age-ms", "5"), ("later", "1")]);
    let reply: Vec<_> = fields
        .flat_map(|(name, value)| [name.to_owned(), value.to_owned()])
        .collect();
    for site in &mut survey.sites {
        site.races = parse_races(&reply, site.name());
    }
    survey
}

fn findings(survey: &Survey) -> Vec<Value> {
    diagnose(survey, &[]).json()["findings"]
        .as_array()
        .unwrap()
        .clone()
}

/// Returns the severity and the check of each finding.
fn checks(survey: &Survey) -> String {
    let name =
        |finding: &Value| format!("{} {}", finding["severity"], finding["check"]).replace('"', "");
    findings(survey)
        .iter()
        .map(name)
        .collect::<Vec<_>>()
        .join(", ")
}

#[test]
fn each_fault_and_unsafe_setting_has_its_finding() {
    let cache = "maxmemory:100 maxmemory_policy:allkeys-lru";
    let volatile = "maxmemory:100 maxmemory_policy:volatile-lru cmdstat_evalsha:calls=1";
    let public = "public_address:1 cluster_secret:1 tls_certificate:1";
    let drift = "drift0:modes drift0_problem:differ drift0_cure:";
    let space = "disk_free_bytes:1 disk_reserve_bytes:1";
    for (paris, tokyo, expected) in [
        (
            "peer0:name=tokyo,link=up,lag_bytes=900,last_heard_ms=0 clock_status:ok users_without_password:1",
            "",
            "",
        ),
        (
            "peer0:name=tokyo,link=up,lag_bytes=90000000,last_heard_ms=0",
            "",
            "warning lag",
        ),
        (
            "peer0:name=oslo,link=down,lag_bytes=0,last_heard_ms=0",
            "peer0:name=oslo,link=down,lag_bytes=0,last_heard_ms=0",
            "warning link",
        ),
        (
            "peer0:name=oslo,link=down,lag_bytes=0,last_heard_ms=0 slave_read_only:1",
            "",
            "",
        ),
        ("home_problem:gone", "home_problem:gone", "warning home"),
        (drift, drift, "warning drift"),
        ("loading:1 clock_status:unverified", "", "warning loading"),
        ("home_electable:1", "home_electable:1", "note failover"),
        ("mode_inherited:1", "mode_inherited:1", "note mode"),
        ("home_awaits_voters:1", "", "note failover"),
        (
            "home_awaits_voters:1 home_problem:suspended",
            "",
            "warning home",
        ),
        ("fsync:no", "fsync:everysec", ""),
        ("home_recent_leader_changes:3", "", ""),
        ("", "home_recent_leader_changes:6", "warning failover"),
        (cache, "site_role:witness", ""),
        (
            "pubsub_weakened:1",
            "pubsub_weakened:0 last_master_result:OK",
            "warning channel",
        ),
        ("master_left_out0:1", "", "warning migration"),
        (
            "shared_log_warnings:one",
            "shared_log_warnings:one",
            "warning shared-log",
        ),
        (
            "shared_log_problem:down home_problem:lost",
            "",
            "warning shared-log",
        ),
        ("clock_status:wrong clock_skew_ms:1", "", "warning clock"),
        (
            "clock_wrong_at:oslo",
            "clock_faults:1",
            "warning clock, note clock",
        ),
        (
            "log_problem:full",
            "disk_errors:1",
            "warning disk, warning disk",
        ),
        (
            "shared_log_problem:down",
            "loading:1",
            "warning shared-log, warning loading",
        ),
        (
            "maxmemory:100 used_memory:95",
            "maxmemory:100 used_memory:80",
            "warning memory",
        ),
        (
            "format_kept_for:oslo",
            "races_unchecked_changes:1",
            "note format, note race-sample",
        ),
        ("", "forgotten_before_format_9:oslo", "note forgotten"),
        (
            "maxmemory:100 used_memory:60 used_memory_ids:41 ids_kept_for:oslo",
            "maxmemory:100 used_memory:60 used_memory_ids:41",
            "warning ids",
        ),
        (
            "",
            "maxmemory:100 used_memory:60 used_memory_ids:40 ids_kept_for:oslo",
            "note ids",
        ),
        (
            "disk_status:ok",
            &format!("disk_status:low {space}"),
            "warning disk",
        ),
        (
            &format!("disk_status:full log_problem:full {space}"),
            "",
            "warning disk",
        ),
        (
            "stream_id_collision:a,b",
            "stream_id_collision:a,b",
            "warning stream-ids",
        ),
        (public, "", ""),
        (
            &format!("{public} users_without_password:1"),
            "",
            "warning password",
        ),
        (
            &format!("{public} peer0:name=tokyo,link=up,lag_bytes=0,last_heard_ms=0,tls=0"),
            "",
            "note tls",
        ),
        (
            "public_http:1 users_without_password:1",
            "",
            "warning password",
        ),
        (
            "public_address:1 cluster_secret:0 tls_certificate:0",
            "",
            "warning secret, note tls",
        ),
        (cache, cache, ""),
        (cache, "", "warning eviction"),
        (
            cache,
            &format!("{cache} cmdstat_blpop:calls=1"),
            "warning eviction",
        ),
        (volatile, volatile, "note eviction"),
    ] {
        assert_eq!(
            checks(&survey(paris, tokyo)),
            expected,
            "{paris} and {tokyo}"
        );
    }
}

#[test]
fn no_suggested_command_weakens_a_mode() {
    for (mode, has_command) in [("strong", true), ("decisions", false), ("local", false)] {
        let mut survey = survey("drift0:modes drift0_problem:differ drift0_cure:", "");
        survey.sites[0].info.drifts[0].cure = format!("Run `quipu home --mode {mode}`.");
        assert_eq!(findings(&survey)[0]["command"].is_string(), has_command);
    }
}

#[test]
fn a_queue_at_an_elected_home_has_a_note_until_its_mode_is_chosen() {
    let queue = "queue0:home=x,db=0,key=jobs,length=0,waiting_clients=0";
    assert_eq!(checks(&survey(queue, "")), "");
    let mut survey = survey(&format!("home_elected:1 {queue}"), "");
    assert_eq!(checks(&survey), "note queue");
    survey.sites[0].modes.push(("job".to_owned(), Mode::Strong));
    assert_eq!(checks(&survey), "");
}

#[test]
fn clocks_differ_only_if_slow_answers_cannot_explain_it() {
    let mut survey = survey("", "");
    survey.sites[0].clock = Some(5000..=5010);
    for (clock, expected) in [
        (2000..=4500, ""),
        (2000..=2010, "warning clock"),
        (7000..=9000, "warning clock"),
    ] {
        survey.sites[1].clock = Some(clock);
        assert_eq!(checks(&survey), expected);
    }
}

#[test]
fn the_exit_code_is_that_of_the_worst_finding() {
    for (info, is_silent, code) in [
        ("clock_faults:1", false, 0),
        ("", true, 2),
        ("disk_errors:1", true, 1),
    ] {
        let mut survey = survey(info, "");
        let silent = SilentSite {
            name: "oslo".into(),
            address: String::new(),
            reason: String::new(),
        };
        survey.unanswered.extend(is_silent.then_some(silent));
        assert_eq!(diagnose(&survey, &[]).exit_code(), code);
    }
}

#[test]
fn a_race_has_the_command_that_orders_it() {
    for (prefix, key, kind, severity, choice) in [
        (
            "celery-taskset-meta-",
            "celery-taskset-meta-1.j",
            "count",
            "warning",
            "--for celery",
        ),
        (
            "cron_job:default:",
            "cron_job:default:a:enqueued",
            "add",
            "warning",
            "--for sidekiq-cron",
        ),
        (
            "BID-",
            "BID-7",
            "increment",
            "warning",
            "--for sidekiq-batch",
        ),
        ("schedule", "schedule", "remove", "warning", "--for sidekiq"),
        (
            "group_likes:",
            "group_likes:7",
            "increment",
            "note",
            "--prefix group_likes: --mode strong",
        ),
        (
            "retry_count:",
            "retry_count:7",
            "increment",
            "note",
            "--prefix retry_count: --mode strong",
        ),
        (
            "likes:",
            "likes:7",
            "increment",
            "note",
            "--prefix likes: --mode strong",
        ),
        (
            "it's $x:",
            "it's $x:7",
            "add",
            "warning",
            r"--prefix 'it'\''s $x:' --mode strong",
        ),
        ("", "7", "remove", "warning", "--prefix '*' --mode strong"),
    ] {
        let [finding] = &findings(&with_race(prefix, key, kind))[..] else {
            panic!("{key}")
        };
        assert_eq!(finding["command"], format!("quipu home {choice}"));
        assert_eq!(
            (&finding["severity"], &finding["races"][0]["count"]),
            (&severity.into(), &4.into())
        );
    }
}

#[test]
fn a_suggestion_of_the_strong_mode_names_its_cost() {
    let names_cost = |survey: &Survey| findings(survey)[0].to_string().contains("cut off");
    let mut survey = with_race("job:", "job:7", "add");
    assert!(names_cost(&survey));

    for site in &mut survey.sites {
        site.modes.push(("job:".to_owned(), Mode::Strong));
    }
    assert!(!names_cost(&survey));
}

#[test]
fn a_race_is_only_a_note_once_the_operator_has_decided() {
    for (prefix, mode, expected) in [
        ("job:", Mode::Strong, "note race"),
        ("job:", Mode::Local, "note race"),
        ("", Mode::Local, "warning race"),
        ("other:", Mode::Strong, "warning race"),
    ] {
        let mut survey = with_race("job:", "job:7", "add");
        survey
            .sites
            .iter_mut()
            .for_each(|site| site.modes.push((prefix.to_owned(), mode)));
        assert_eq!(checks(&survey), expected, "{prefix} {mode}");
        assert_eq!(diagnose(&survey, &["job:*".to_owned()]).exit_code(), 0);
    }
}

#[test]
fn no_answer_sends_control_characters_to_the_terminal() {
    let mut survey = with_race("a:", "a:\u{1b}[2J\n", "add");
    survey.sites[0].info.site = "\u{7}".to_owned();
    survey.sites[0].info.log_problem = Some("\u{7}".to_owned());
    let text = diagnose(&survey, &[]).text(80, &str::to_owned);
    assert!(
        text.contains(r#""a:\u{1b}[2J\n""#) && !text.contains('\u{7}'),
        "{text}"
    );
}

#[test]
fn the_report_has_the_election_of_each_range_once() {
    let range = |number| format!("home_range{number}:leader=a,term=1,voters=a,witnesses=");
    let survey = survey(&range(1), &format!("{} {}", range(0), range(1)));
    let elections = &diagnose(&survey, &[]).json()["elections"];
    let ranges = elections.as_array().unwrap().iter().map(|it| &it["range"]);
    assert_eq!(ranges.collect::<Vec<_>>(), [0, 1]);
}
