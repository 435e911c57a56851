//! Failover of an elected home: clients see no error when a site fails, and no job or lock is handed out twice.

mod ageing;
mod clients;
mod memory;
mod operating;
mod shared_log;
mod upgrade;
mod witness;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quipu_server::info::HomeInfo;
use quipu_testkit::{Client, Proxy, Signal, Site, wait_for};

use crate::status::{status, until_status};

use crate::{run_quipu_at, run_then_stop};

const NAMES: [&str; 3] = ["paris", "tokyo", "oslo"];

/// The documented time within which decisions resume after the leader fails.
const FAILOVER_TIME: Duration = Duration::from_secs(3);

/// Three voters that reach each other only through their proxies.
pub(crate) struct Voters {
    pub(crate) sites: [Site; 3],
    proxies: [Proxy; 3],
}

impl Voters {
    /// Bootstraps a cluster without settings.
    fn start() -> Self {
        Self::start_with(["", "", ""])
    }

    /// Bootstraps a cluster in which all keys merge.
    fn start_merging() -> Self {
        Self::start_with(["--consistency decisions", "", ""])
    }

    /// Starts the sites with their options, and waits until they have a leader.
    pub(crate) fn start_with(options: [&str; 3]) -> Self {
        let voters = Self::launch(options);
        voters.until_healthy();
        voters
    }

    /// Starts the sites with their options, and does not wait for an election.
    fn launch(options: [&str; 3]) -> Self {
        let proxies: [Proxy; 3] = std::array::from_fn(|_| Proxy::start());
        let sites = std::array::from_fn(|index| {
            let peer = if index == 0 {
                String::new()
            } else {
                format!("--peer 127.0.0.1:{}", proxies[0].port)
            };
            let options = format!(
                "--announce 127.0.0.1:{} {peer} {}",
                proxies[index].port, options[index]
            );
            let site = Site::start(NAMES[index], &options);
            proxies[index].set_target(site.port);
            site
        });
        Self { sites, proxies }
    }

    /// Waits until every site reaches all voters, and names the same leader. Returns the leader's index.
    fn until_healthy(&self) -> usize {
        wait_for("a leader and all voters", || {
            let leaders = self.sites.each_ref().map(leader_at);
            let is_healthy = self.sites.iter().all(|site| {
                // `home_problem` is only updated by the next tick.
                status(site).home_spare_voters == Some(1) && problems_at(site).is_empty()
            });
            NAMES
                .iter()
                .position(|name| is_healthy && leaders == [*name; 3])
        })
    }

    /// Returns the indexes of the leader and of the two other sites.
    pub(crate) fn roles(&self) -> [usize; 3] {
        let leader = self.until_healthy();
        [leader, (leader + 1) % 3, (leader + 2) % 3]
    }

    /// Sets the round-trip time and the bandwidth of all links.
    fn shape(&self, round_trip_ms: u64, bytes_per_second: Option<u32>) {
        self.proxies
            .iter()
            .for_each(|proxy| proxy.shape(round_trip_ms / 2, bytes_per_second));
    }

    /// Starts a site again after it has exited, and points its proxy to the new port.
    fn restart(&mut self, index: usize) {
        self.sites[index].restart();
        self.proxies[index].set_target(self.sites[index].port);
    }
}

/// Returns the leader that a site knows, or an empty text.
fn leader_at(site: &Site) -> String {
    status(site).home_leader.unwrap_or_default()
}

/// Returns the term of a site's elected home.
fn term_at(site: &Site) -> u64 {
    status(site).home_term.unwrap()
}

/// Returns the problems of the home that a site reports, as one text.
fn problems_at(site: &Site) -> String {
    status(site).home_problem.join("; ")
}

/// Waits until a site reaches this many voters beyond a majority.
#[track_caller]
fn until_spare_voters(site: &Site, count: isize) {
    until_status(site, |it| it.home_spare_voters == Some(count));
}

/// Waits until a site knows another one as the working home of all keys.
#[track_caller]
fn until_home(site: &Site, name: &str) {
    let is_expected = |home: &HomeInfo| home.site == name && home.status == "up";
    until_status(site, |it| it.homes.first().is_some_and(is_expected));
}

/// Runs a command of `quipu` that must succeed, and returns its output.
fn quipu(site: &Site, line: &str) -> String {
    let (code, output) = run_quipu_at(site, line);
    assert_eq!(code, Some(0), "{line}: {output}");
    output
}

/// Repeats a command while it fails with `LOADING`, as it does until the site has its data and knows a leader. Returns
/// the first other reply.
fn retry_while_loading(client: &mut Client, line: &str) -> String {
    wait_for(line, || {
        Some(client.call(line)).filter(|reply| !reply.starts_with("-LOADING "))
    })
}

/// Fills the list `jobs` with the numbers `0..count`. A decision follows, which makes them durable.
fn add_jobs(site: &Site, count: usize) {
    let jobs = (0..count)
        .map(|job| job.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    let mut client = site.client();
    assert_eq!(
        retry_while_loading(&mut client, &format!("RPUSH jobs {jobs}")),
        format!(":{count}")
    );
    assert_eq!(retry_while_loading(&mut client, "LPOP none"), "$-1");
}

/// Runs `change` while each of the `workers` pops jobs. Checks that no worker gets an error, and that together they get
/// the first jobs of [`add_jobs`], each once.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn with_workers(workers: Vec<Client>, change: impl FnOnce()) {
    let is_over = AtomicBool::new(false);

    let work = |mut client: Client| {
        let mut jobs = Vec::new();
        loop {
            // The last pop follows the change.
            let is_last = is_over.load(Ordering::Relaxed);
            let reply = client.call("LPOP jobs");
            jobs.push(
                reply
                    .trim_matches('"')
                    .parse::<usize>()
                    .unwrap_or_else(|_| panic!("{reply}")),
            );
            if is_last {
                return jobs;
            }
            std::thread::sleep(Duration::from_millis(30));
        }
    };

    let mut jobs: Vec<usize> = std::thread::scope(|scope| {
        let threads: Vec<_> = workers
            .into_iter()
            .map(|client| scope.spawn(|| work(client)))
            .collect();
        run_then_stop(&is_over, change);
        threads
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });

    jobs.sort_unstable();
    assert_eq!(jobs, (0..jobs.len()).collect::<Vec<_>>());
}

/// Starts a cluster, and sends a signal to its leader while one client holds a lock and others pop jobs. Checks that
/// the lock survives. Returns the time until the next decision, minus the delays of a busy machine.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn measure_failover(round_trip_ms: u64, signal: Signal) -> Duration {
    let voters = Voters::start();
    add_jobs(&voters.sites[0], 500);
    voters.shape(round_trip_ms, None);
    let [leader, one, other] = voters.roles().map(|index| &voters.sites[index]);

    let mut holder = one.client();
    holder.expect(&[("SET lock one NX PX 600000", "+OK")]);
    let token = holder.call("QUIPU.FENCE lock");

    let mut rival = other.client();
    let mut time_rejection = || {
        let begin = Instant::now();
        rival.expect(&[("SET lock other NX", "$-1")]);
        begin.elapsed()
    };

    let mut time = Duration::ZERO;
    with_workers(vec![one.client(), other.client()], || {
        let delay = time_rejection().saturating_sub(Duration::from_millis(round_trip_ms));
        leader.process.signal(signal);
        // The pre-vote, the vote, the first entry and the decision are each delayed like an ordinary decision.
        time = time_rejection().saturating_sub(4 * delay);
    });

    holder.expect(&[("DELIFEQ lock one", ":1"), ("SET lock next NX", "+OK")]);
    let number = |reply: &str| reply[1..].parse::<u64>().unwrap();
    assert!(number(&holder.call("QUIPU.FENCE lock")) > number(&token));
    time
}

/// Checks that one of at most three calls of `fail_over` stays within [`FAILOVER_TIME`]. The retries allow for a busy
/// machine. A failed assertion in `fail_over` is not retried.
fn check_failover_time(fail_over: impl Fn() -> Duration) {
    let mut times = Vec::new();
    while times.last().is_none_or(|time| *time > FAILOVER_TIME) {
        assert!(times.len() < 3, "the failovers took {times:?}");
        times.push(fail_over());
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn clients_get_one_reply_within_three_seconds_of_a_kill() {
    check_failover_time(|| measure_failover(80, Signal::KILL));
}

#[test]
#[ignore = "slow: waits in real time"]
fn clients_get_one_reply_within_three_seconds_when_a_distant_leader_freezes() {
    check_failover_time(|| measure_failover(200, Signal::STOP));
}

#[test]
#[ignore = "slow: waits in real time"]
fn decisions_survive_the_kill_of_all_sites() {
    let mut voters = Voters::start_with(["--fsync no", "--fsync no", "--fsync no"]);
    add_jobs(&voters.sites[0], 3);

    let syncs = |voters: &Voters| {
        voters
            .sites
            .iter()
            .map(|site| site.info("log_fsyncs"))
            .sum::<u64>()
    };

    let before = syncs(&voters);
    voters.sites[1]
        .client()
        .expect(&[("LPOP jobs", "\"0\""), ("SET lock me NX", "+OK")]);
    assert!(
        syncs(&voters) >= before + 4,
        "a majority syncs each decision, whatever --fsync says"
    );

    voters.sites.iter_mut().for_each(Site::kill);
    // The site whose client has the replies stays down.
    voters.restart(0);
    voters.restart(2);

    let mut client = voters.sites[2].client();
    assert_eq!(retry_while_loading(&mut client, "LPOP jobs"), "\"1\"");
    client.expect(&[("SET lock other NX", "$-1")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_deposed_leader_hands_out_nothing_twice() {
    let voters = Voters::start();
    add_jobs(&voters.sites[0], 2);
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);
    let mut stale = leader.client();

    leader.process.signal(Signal::STOP);
    stale.send(b"LPOP jobs\r\nSET lock stale NX\r\n");
    other
        .client()
        .expect(&[("LPOP jobs", "\"0\""), ("SET lock new NX", "+OK")]);

    leader.process.signal(Signal::CONT);
    assert_eq!([stale.reply(), stale.reply()], ["\"1\"", "$-1"]);
}

#[test]
#[ignore = "slow: large data"]
fn a_large_value_on_a_slow_link_causes_no_election() {
    let voters = Voters::start_with(["--merge plain", "", ""]);
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);
    let term = term_at(leader);

    voters.shape(80, Some(500_000));
    // The request and the proposal each take two election timeouts.
    let value = "x".repeat(1_000_000);
    let mut client = other.client();
    client.send(
        format!(
            "*3\r\n$5\r\nSETNX\r\n$5\r\nlarge\r\n${}\r\n{value}\r\n",
            value.len()
        )
        .as_bytes(),
    );
    leader.client().expect(&[("INCR plain", ":1")]);

    assert_eq!(client.reply(), ":1");
    client.expect(&[("STRLEN large", ":1000000")]);
    assert_eq!(term_at(leader), term);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_script_that_outlasts_the_election_timeout_causes_no_election() {
    let voters = Voters::start();
    let mut client = voters.sites[voters.roles()[1]].client();

    let members = (0..10_000)
        .map(|member| member.to_string())
        .collect::<Vec<_>>()
        .join(" ");
    assert_eq!(
        retry_while_loading(&mut client, &format!("SADD large {members}")),
        ":10000"
    );

    // The script ends by the clock, because the limit on its CPU time can take far longer on a busy machine.
    let script = "local stop = os.clock() + 2.5 \
        while os.clock() < stop do redis.call('SINTERCARD',2,KEYS[1],KEYS[1]) end return 1";

    // A busy machine can cause an election too, but not in each attempt.
    wait_for("a script without an election", || {
        let term = term_at(&voters.sites[voters.until_healthy()]);
        let reply = client.call(&format!("EVAL \"{script}\" 1 large"));
        (reply == ":1" && term_at(&voters.sites[voters.until_healthy()]) == term).then_some(())
    });
}

#[test]
#[ignore = "slow: sustained load"]
fn election_is_switched_on_and_off_under_load() {
    let voters = Voters::launch(["--failover no", "", ""]);
    let [paris, tokyo, oslo] = &voters.sites;
    add_jobs(oslo, 5000);

    for site in &voters.sites {
        site.client().until("INFO replication", |info| {
            info.matches("link=up").count() == 2
        });
        assert_eq!(retry_while_loading(&mut site.client(), "LPOP none"), "$-1");
    }

    with_workers(voters.sites.iter().map(Site::client).collect(), || {
        for fixed in ["tokyo", "paris"] {
            let report = quipu(oslo, "home --auto");
            assert!(
                report.starts_with("the home is elected\n") && report.contains("voters: "),
                "{report}"
            );

            voters.until_healthy();
            assert!(quipu(paris, "home oslo").starts_with("oslo leads in term"));
            let report = quipu(tokyo, &format!("home {fixed} --fixed"));
            assert_eq!(
                report,
                format!("{fixed} is the fixed home, without failover\n")
            );
            voters.sites.iter().for_each(|site| until_home(site, fixed));
        }
    });
}
