use super::*;

/// The fields that every server writes.
const REQUIRED: &str = "# Server\r\nquipu_version:1\r\nsite:paris\r\nloading:0\r\ncluster_enabled:0\r\n\
                        used_memory:9\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n";

fn parse(fields: &str) -> Result<ServerStatus, StatusError> {
    format!("{REQUIRED}{fields}").parse()
}

fn peer(name: String) -> PeerInfo {
    PeerInfo {
        name,
        link: Connectivity::Down,
        lag_bytes: 7,
        last_heard_ms: -1,
        reads_format: None,
        tls: Some(true),
    }
}

#[test]
fn a_missing_or_invalid_number_is_never_zero() {
    assert_eq!(parse("").unwrap().draining, None);
    assert_eq!(
        REQUIRED
            .replace("used_memory", "used")
            .parse::<ServerStatus>(),
        Err(StatusError::Missing("used_memory".to_owned()))
    );

    for field in ["draining:yes", "disk_errors:-1", "peer0:name=a,link=up"] {
        let error = parse(field).unwrap_err();
        assert!(matches!(error, StatusError::Invalid { .. }), "{field}");
    }
}

#[test]
fn fields_and_parts_of_a_later_release_are_ignored() {
    let later = parse("later:1\r\nhome_rangex:1\r\nwitness0:name=a,link=up,later=1");
    assert_eq!(later, parse("witness0:name=a,link=up"));
}

#[test]
fn what_the_server_writes_is_read_back() {
    // With more than ten, the order of the names is not that of the numbers.
    let peers: Vec<_> = (0..12).map(|number| peer(format!("s{number}"))).collect();
    let drift = DriftInfo {
        check: "users".to_owned(),
        problem: "a: b, c=d".to_owned(),
        cure: String::new(),
    };

    let mut text = InfoText(REQUIRED.to_owned());
    text.peers(peers.clone());
    text.drifts([drift.clone()]);
    text.home_problem(["one, two", "three"]);
    text.ranges_held([0, 2].into());
    text.ranges_caught_up(BTreeSet::new());
    text.log_problem(String::new());
    text.site_role(Role::NonVoter);

    let expected = ServerStatus {
        peers,
        drifts: vec![drift],
        home_problem: vec!["one, two".to_owned(), "three".to_owned()],
        ranges_held: Some([0, 2].into()),
        ranges_caught_up: Some(BTreeSet::new()),
        log_problem: None,
        site_role: Some(Role::NonVoter),
        ..parse("").unwrap()
    };
    assert_eq!(text.0.parse(), Ok(expected));
}

#[test]
fn a_value_cannot_forge_a_field_or_a_part() {
    let mut text = InfoText(REQUIRED.to_owned());
    text.log_problem("full\r\ndraining:1".to_owned());
    text.peers([peer("a,reads_format=3".to_owned())]);

    let status: ServerStatus = text.0.parse().unwrap();
    assert_eq!(status.draining, None);
    assert_eq!(status.peers[0].reads_format, None);
}

#[test]
fn a_starting_server_and_redis_have_errors_of_their_own() {
    let progress = "loading:1\r\nloading_loaded_perc:12.50\r\n";
    let percent = "12.50".to_owned();
    assert_eq!(
        progress.parse::<ServerStatus>(),
        Err(StatusError::Starting { percent })
    );
    assert_eq!(
        format!("run_id:7\r\n{progress}").parse::<ServerStatus>(),
        Err(StatusError::NotQuipu)
    );
}

#[test]
fn the_evictions_of_a_redis_can_be_read() {
    let (_, common) = REQUIRED.split_once("site:paris").unwrap();
    let status = ServerStatus::of_redis(&format!("{common}evicted_keys:3"));
    assert_eq!(status.unwrap().evicted_keys, Some(3));
}
