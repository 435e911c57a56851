//! `quipu demo --sites`: three servers and their page, used without a browser.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use std::time::{Duration, Instant};

use quipu_testkit::{Client, Process, Signal, quipu_command, try_connect, wait_for};
use serde_json::Value as Json;

/// Time limit for a reply, and for a wait until the sites reach a state.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Lets one demo run at a time. All demos prefer the same ports, so one could take the port of another's stopped site.
fn lock_ports() -> File {
    let file = File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/demo-ports.lock")).unwrap();
    file.lock().unwrap();
    file
}

/// A `quipu demo --sites` process. Dropping it kills the process.
struct Demo {
    process: Process,
    /// `127.0.0.1:PORT` of the page.
    host: String,
    _ports: File,
}

impl Demo {
    fn start() -> Self {
        let ports = lock_ports();
        let mut command = quipu_command("demo --sites --no-open --port 0");
        let mut process = Process::spawn("the demo", &mut command);
        process.set_timeout(TIMEOUT);

        let log = process.until_logged("/\n");
        let line = log.lines().next().unwrap();
        let address = line
            .split_once("http://")
            .unwrap_or_else(|| panic!("no address in {line:?}"))
            .1;

        Self {
            host: address.trim_end().trim_end_matches('/').to_owned(),
            process,
            _ports: ports,
        }
    }

    /// Sends a request with these `Host` and `Origin` headers, and returns the status.
    fn request(&self, method: &str, path: &str, body: &str, host: &str, origin: &str) -> u16 {
        let mut stream = TcpStream::connect(&self.host).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();

        let length = body.len();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nOrigin: {origin}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        )
        .unwrap();

        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer.split(' ').nth(1).unwrap().parse().unwrap()
    }

    /// Sends a `POST` as the demo's own page does, and checks that it succeeds.
    fn post(&self, path: &str, body: &str) {
        let status = self.request(
            "POST",
            path,
            body,
            &self.host,
            &format!("http://{}", self.host),
        );
        assert_eq!(status, 204, "{path} {body}");
    }

    /// Reads the page's event stream until a state satisfies `is_wanted`, and returns that state. Panics after
    /// [`TIMEOUT`], even if events keep arriving.
    #[expect(clippy::disallowed_methods, reason = "processes run in real time")]
    fn until(&self, what: &str, is_wanted: impl Fn(&Json) -> bool) -> Json {
        let mut stream = TcpStream::connect(&self.host).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        write!(
            stream,
            "GET /events HTTP/1.1\r\nHost: {}\r\n\r\n",
            self.host
        )
        .unwrap();

        let begin = Instant::now();
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let mut last = Json::Null;
        for line in lines.take_while(|_| begin.elapsed() < TIMEOUT) {
            if let Some(data) = line.strip_prefix("data: ") {
                last = serde_json::from_str(data).unwrap();
                if is_wanted(&last) {
                    return last;
                }
            }
        }
        panic!("{what}: {last:#}")
    }

    /// Waits until the demo's directory is gone, and no server listens on the ports.
    fn until_cleaned_up(&self, ports: &[u16]) {
        let dir = std::env::temp_dir().join(format!("quipu-demo-{}", self.process.id()));
        wait_for(
            &format!("the end of the servers and of {}", dir.display()),
            || {
                let is_served = ports.iter().any(|port| try_connect(*port).is_ok());
                (!is_served && !dir.exists()).then_some(())
            },
        );
    }
}

/// Returns the number of commands that a site has run.
fn commands_processed(port: u16) -> u64 {
    let count = Client::connect(port).info("stats", "total_commands_processed");
    count.unwrap().parse().unwrap()
}

fn ports(state: &Json) -> Vec<u16> {
    let sites = state["sites"].as_array().unwrap();
    sites
        .iter()
        .map(|site| site["port"].as_u64().unwrap().try_into().unwrap())
        .collect()
}

fn likes(state: &Json) -> Vec<&Json> {
    state["sites"]
        .as_array()
        .unwrap()
        .iter()
        .map(|site| &site["likes"])
        .collect()
}

#[test]
#[ignore = "slow: waits in real time"]
#[expect(clippy::disallowed_methods, reason = "processes run in real time")]
fn partitioned_sites_accept_increments_and_converge_afterwards() {
    let demo = Demo::start();
    demo.post("/links/0/1/cut", "");
    demo.post("/links/2/1/cut", "");
    let first = demo.until("the first state", |_| true);
    assert_eq!(
        [0, 1, 2].map(|site| first["sites"][site]["here"].as_i64()),
        [4, 3, 3].map(Some),
        "{first:#}"
    );

    for site in [0, 0, 1, 1] {
        demo.post(&format!("/sites/{site}/commands"), "INCR likes");
    }
    demo.until("each side has its own", |state| likes(state) == [2, 2, 2]);
    demo.until("Tokyo has lost the home", |state| {
        state["sites"][1]["home"] == ""
    });

    demo.post("/sites/1/commands", "SET lock Tokyo NX PX 30000");
    let refused = demo.until("the lock is refused", |state| {
        state["story"][0]["detail"].is_string()
    });
    assert!(
        refused["story"][0]["text"]
            .as_str()
            .unwrap()
            .contains("home"),
        "{refused:#}"
    );

    // The bounded counter `lamps` starts at ten, and Tokyo has the rights to three.
    for _ in 0..4 {
        demo.post("/sites/1/commands", "QUIPU.STOCK TAKE lamps 1");
    }
    demo.until("the fourth lamp is refused", |state| {
        state["story"][0]["detail"]
            .as_str()
            .is_some_and(|error| error.starts_with("UNREACHABLE"))
    });

    demo.post("/links/0/1/healed", "");
    demo.post("/links/2/1/healed", "");
    let state = demo.until("all agree", |state| {
        likes(state) == [4, 4, 4] && state["story"][0]["detail"].is_null()
    });
    let summary = &state["story"][0]["text"];
    assert_eq!(
        summary,
        "Paris and Tokyo each counted 2 likes during the partition: all three now show 4. No lamp was sold twice, and 7 lamps are left."
    );

    demo.post("/sites/0/commands", "SHUTDOWN");
    demo.until("Paris has stopped", |state| {
        state["sites"][0]["phase"] == "stopped"
    });
    demo.post("/sites/0/start", "");
    demo.until("Paris has its data", |state| {
        state["sites"][0]["phase"] == "running" && likes(state) == [4, 4, 4]
    });

    // No page is open now, so the demo must stop polling the sites.
    let port = ports(&state)[0];
    let begin = Instant::now();
    while {
        let before = commands_processed(port);
        std::thread::sleep(Duration::from_millis(600));
        commands_processed(port) > before + 1
    } {
        assert!(
            begin.elapsed() < TIMEOUT,
            "the site is asked although no page is open"
        );
    }

    demo.process.signal(Signal::INT);
    assert_eq!(demo.process.until_exited(), Some(0));
    demo.until_cleaned_up(&ports(&state));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_lock_and_its_token_survive_the_kill_of_the_home() {
    let demo = Demo::start();
    let token = |state: &Json| {
        state["fence"]["token"]
            .as_str()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };

    demo.post("/sites/2/commands", "SET lock Oslo NX PX 300000");
    let before = demo.until("Oslo has a token", |state| {
        state["fence"]["holder"] == "Oslo"
    });

    let home = before["home"].as_u64().unwrap();
    demo.post(&format!("/sites/{home}/kill"), "");
    let after = demo.until("another site is the home", |state| {
        state["home"].as_u64().is_some_and(|new| new != home) && state["failover"].is_number()
    });

    let new = usize::try_from(after["home"].as_u64().unwrap()).unwrap();
    assert_eq!(after["sites"][new]["lock"]["holder"], "Oslo", "{after:#}");
    assert!(
        after["sites"][new]["term"].as_u64() > before["sites"][new]["term"].as_u64(),
        "{after:#}"
    );
    assert_eq!(token(&after), token(&before));

    let commands = format!("/sites/{new}/commands");
    demo.post(&commands, "SET lock Tokyo NX PX 300000");
    demo.until("the lock is refused", |state| {
        state["story"].to_string().contains("because Oslo has it")
    });

    demo.post(&commands, "FCALL release 1 lock Oslo");
    demo.post(&commands, "SET lock Tokyo NX PX 300000");
    let next = demo.until("Tokyo has a token", |state| {
        state["fence"]["holder"] == "Tokyo"
    });
    assert!(token(&next) > token(&before), "{next:#}");
}

#[test]
#[ignore = "slow: waits in real time"]
fn other_pages_cannot_use_a_demo_and_a_killed_one_leaves_nothing() {
    let demo = Demo::start();
    let host = demo.host.clone();
    let own = format!("http://{}", demo.host);
    let port = host.rsplit(':').next().unwrap();
    for (host, origin) in [
        (&*host, "http://example.org"),
        (&host, "null"),
        (
            &format!("example.org:{port}"),
            &*format!("http://example.org:{port}"),
        ),
        ("example.org", &own),
    ] {
        assert_eq!(
            demo.request("POST", "/sites/0/commands", "INCR likes", host, origin),
            403,
            "{host} {origin}"
        );
        assert_eq!(
            demo.request("GET", "/", "", host, origin),
            403,
            "{host} {origin}"
        );
    }

    for (path, body, status) in [
        ("/", "", 405),
        ("/sites/0/commands", "FLUSHALL", 400),
        ("/sites/3/commands", "INCR likes", 404),
        ("/sites/3/kill", "", 404),
        ("/links/1/1/cut", "", 404),
        ("/links/0/1/burnt", "", 404),
    ] {
        assert_eq!(
            demo.request("POST", path, body, &host, &own),
            status,
            "{path} {body}"
        );
    }

    let state = demo.until("nothing was counted", |state| likes(state) == [0, 0, 0]);
    demo.process.kill();
    demo.until_cleaned_up(&ports(&state));
}
