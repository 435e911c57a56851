//! One scripted outage in each run. Clients of the sites that stay connected get a reply within three seconds, and no
//! error.
//!
//! The *lock clock* is the clock of the elected home, by which locks expire. Locks last longer by the time that it
//! loses in a failover.

use std::collections::BTreeMap;
use std::fmt;

use quipu_site::Role::{Voter, Witness};

use crate::cluster::Cluster;
use crate::failover::{TICK, USUAL};
use crate::profile::Profile;
use crate::workloads::Workload;
use crate::workloads::failover::{Wait, Work};

/// The longest wait that the manual guarantees, in milliseconds.
const MAX_WAIT: u64 = 3000;

/// The longest time by which a failover may lengthen locks, in milliseconds.
const MAX_CLOCK_LOSS: i64 = 1000;

/// Half of each round trip, in milliseconds.
const LATENCIES: [&[u64]; 3] = [&[1], &[40], &[100]];

const WORK: &[Work] = &[
    Work::Push,
    Work::Pop,
    Work::BlockingPop,
    Work::Lock,
    Work::Script,
    Work::ReadClock,
];

/// A fault, and the function that injects it. The function gets the leader and another site with data.
struct Scenario {
    name: &'static str,
    /// True if the fault must not cause an election.
    is_harmless: bool,
    inject: fn(&mut Cluster, usize, usize) -> Injected,
}

/// The result of injecting a fault: the sites whose clients may get errors from now on.
type Injected = Result<Vec<usize>, String>;

const fn harmless(
    name: &'static str,
    inject: fn(&mut Cluster, usize, usize) -> Injected,
) -> Scenario {
    Scenario {
        name,
        is_harmless: true,
        inject,
    }
}

const fn harmful(
    name: &'static str,
    inject: fn(&mut Cluster, usize, usize) -> Injected,
) -> Scenario {
    Scenario {
        name,
        is_harmless: false,
        inject,
    }
}

const SCENARIOS: [Scenario; 17] = [
    harmless("no fault", |_, _, _| Ok(Vec::new())),
    harmful("the leader is killed", |cluster, leader, _| {
        Ok(crash(cluster, &[leader], false))
    }),
    harmful("the leader loses power", |cluster, leader, _| {
        Ok(crash(cluster, &[leader], true))
    }),
    harmful("the leader is cut off", |cluster, leader, _| {
        cluster.partition(&[leader]);
        Ok(vec![leader])
    }),
    harmful("the leader receives nothing", |cluster, leader, _| {
        Ok(cut_inbound(cluster, leader))
    }),
    harmful("the leader is suspended for 2 s", |cluster, leader, _| {
        cluster.pause(leader, 2000);
        Ok(vec![leader])
    }),
    harmful("the leader stops cleanly", |cluster, leader, _| {
        cluster.begin_stop(leader, None);
        Ok(Vec::new())
    }),
    harmful("the leader hands over", |cluster, leader, other| {
        cluster.submit_admin_command(leader, &format!("QUIPU.HOME * AUTO s{other}"));
        Ok(Vec::new())
    }),
    harmless("one link of the leader is cut", |cluster, leader, other| {
        cluster.network.cut(leader, other);
        cluster.network.cut(other, leader);
        // Only a voter that lacks no entry could win an election.
        cluster.profile.interval = cluster.draw(&[cluster.profile.interval, 1000]);
        Ok(Vec::new())
    }),
    harmless("a voter is cut off, and returns", |cluster, _, other| {
        cluster.partition(&[other]);
        cluster.run(2000)?;
        cluster.heal();
        Ok(vec![other])
    }),
    harmful("a voter that has missed a term must lead", elect_newcomer),
    harmful("five voters: two lose power", |cluster, leader, other| {
        Ok(crash(cluster, &[leader, other], true))
    }),
    harmful(
        "five voters: one receives nothing, the leader loses power",
        |cluster, leader, _| {
            // This voter lacks no entry, and wins ties.
            let unreachable = if leader == 4 { 3 } else { 4 };
            without_decisions(cluster, |cluster| {
                cut_inbound(cluster, unreachable);
                cluster.run(1500)
            })?;
            crash(cluster, &[leader], true);
            Ok(vec![leader, unreachable])
        },
    ),
    harmful(
        "a witness: the leader loses power",
        |cluster, leader, other| {
            cluster.network.cut(leader, other);
            Ok(crash(cluster, &[leader], true))
        },
    ),
    harmless(
        "a witness: the other site loses power",
        |cluster, _, other| Ok(crash(cluster, &[other], true)),
    ),
    harmless("a witness: it loses power", |cluster, _, _| {
        Ok(crash(cluster, &[2], true))
    }),
    harmful(
        "a witness: both sites lose power, the leader returns",
        |cluster, leader, other| {
            crash(cluster, &[other], true);
            cluster.timing.sync = 150;
            cluster.run(2000)?;
            cluster.crash(leader, true, Some(100));
            cluster.timing.sync = 2;
            Ok(vec![other])
        },
    ),
];

/// The longest wait of each run, by scenario and round trip.
#[derive(Default)]
pub(crate) struct Table(BTreeMap<usize, BTreeMap<u64, Vec<u64>>>);

/// Returns the sites, timing and clients for a seed. The seed selects the scenario and the latency, round robin. The
/// part of a scenario's name before a colon selects the roles.
pub(crate) fn profile(seed: u64) -> Profile {
    let (index, latencies) = case(seed);
    let name = SCENARIOS[index].name;
    let roles: &[_] = match name.split_once(':') {
        Some(("five voters", _)) => &[Voter; 5],
        Some(_) => &[Voter, Voter, Witness],
        None => &[Voter; 3],
    };
    Profile {
        name,
        roles,
        latencies,
        timeouts: &[1000],
        syncs: &[2],
        skews: &[5],
        workload: Workload::Failover {
            work: WORK,
            flushed: 1,
        },
        interval: 80,
        ..USUAL
    }
}

impl Table {
    /// Injects the fault of a seed while clients work, and checks their waits.
    pub(crate) fn measure(&mut self, cluster: &mut Cluster, seed: u64) -> Result<(), String> {
        let (index, _) = case(seed);
        let scenario = &SCENARIOS[index];

        cluster.begin_work();
        cluster.run_work(0, Work::ReadClock);
        let warm_up = 4 * TICK + cluster.rng.u64(..TICK);
        cluster.run(warm_up)?;

        let leader = cluster.leader().ok_or("the first leader has resigned")?;
        let other = cluster
            .serving()
            .into_iter()
            .find(|at| *at != leader)
            .ok_or("only the leader serves")?;
        let elections = cluster.tally["elections"];
        cluster.trace(|| format!("FAULT with the leader s{leader} and s{other}"));
        let lost = (scenario.inject)(cluster, leader, other)?;
        // Silent links end after five seconds, which only some runs wait for.
        let time = cluster.draw(&[MAX_WAIT + 500, MAX_WAIT + 500, MAX_WAIT + 4000]);
        cluster.run(time)?;

        let longest = longest_wait(cluster, &lost)?;
        self.0
            .entry(index)
            .or_default()
            .entry(2 * cluster.timing.latency)
            .or_default()
            .push(longest);

        if longest > MAX_WAIT {
            return Err(format!(
                "a client of a connected site waits for {longest} ms"
            ));
        }
        if scenario.is_harmless && cluster.tally["elections"] > elections {
            return Err("a healthy leader is deposed".to_owned());
        }
        let clock_loss = cluster.clients.locks.clock_loss();
        if clock_loss > MAX_CLOCK_LOSS {
            return Err(format!("the clock of decisions has lost {clock_loss} ms"));
        }
        Ok(())
    }
}

/// A Markdown table with the median and the worst of the runs' longest waits, in seconds.
impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| fault | round trip 2 ms | 80 ms | 200 ms |\n|---|---|---|---|"
        )?;
        for (index, row) in &self.0 {
            write!(f, "| {} |", SCENARIOS[*index].name)?;
            for latency in LATENCIES {
                let mut waits = row.get(&(2 * latency[0])).cloned().unwrap_or_default();
                waits.sort_unstable();
                match waits.get(waits.len() / 2).zip(waits.last()) {
                    Some((median, worst)) => {
                        write!(
                            f,
                            " {:.1}, {:.1} |",
                            *median as f64 / 1e3,
                            *worst as f64 / 1e3
                        )?;
                    }
                    None => write!(f, " |")?,
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// Returns the index of a seed's scenario, and its latency.
fn case(seed: u64) -> (usize, &'static [u64]) {
    let seed = usize::try_from(seed).expect("a small seed");
    (seed % SCENARIOS.len(), LATENCIES[seed % LATENCIES.len()])
}

/// Returns the longest time for which a client has waited so far, except at the `lost` sites. Fails if one of these
/// clients got an error.
fn longest_wait(cluster: &Cluster, lost: &[usize]) -> Result<u64, String> {
    let open = cluster.clients.unanswered().map(|(at, since)| Wait {
        at,
        since,
        until: cluster.now,
        is_answered: true,
    });
    let waits = cluster
        .clients
        .waits
        .iter()
        .copied()
        .chain(open)
        .filter(|wait| !lost.contains(&wait.at));

    let mut longest = 0;
    for Wait {
        at,
        since,
        until,
        is_answered,
    } in waits
    {
        if !is_answered {
            return Err(format!(
                "a client of s{at} that has asked at {since} gets an error at {until}"
            ));
        }
        longest = longest.max(until - since);
    }
    Ok(longest)
}

/// Ends some sites for the rest of the scenario, and returns them.
fn crash(cluster: &mut Cluster, sites: &[usize], lose_power: bool) -> Vec<usize> {
    for at in sites {
        cluster.crash(*at, lose_power, None);
    }
    sites.to_vec()
}

/// Cuts all directions towards a site, and returns it.
fn cut_inbound(cluster: &mut Cluster, at: usize) -> Vec<usize> {
    (0..cluster.machines.len()).for_each(|from| cluster.network.cut(from, at));
    vec![at]
}

/// Lets the pending decisions commit, and restricts the clients to local reads during `interlude`.
fn without_decisions(
    cluster: &mut Cluster,
    interlude: impl FnOnce(&mut Cluster) -> Result<(), String>,
) -> Result<(), String> {
    cluster.clients.work = &[Work::Peek];
    cluster.run(600)?;
    interlude(cluster)?;
    cluster.clients.work = WORK;
    Ok(())
}

/// Lets a site miss a whole term, and then makes it a candidate. It receives that term's entries long after they were
/// written, so only the votes can tell it the current time of the lock clock.
fn elect_newcomer(cluster: &mut Cluster, leader: usize, newcomer: usize) -> Injected {
    let mut lost = Vec::new();
    without_decisions(cluster, |cluster| {
        cluster.crash(newcomer, false, None);
        cluster.crash(leader, false, Some(100));
        cluster.run(4500)?;
        let successor = cluster
            .leader()
            .ok_or("two of three voters elect no leader")?;
        lost = crash(cluster, &[successor], true);
        cluster.start(newcomer);
        Ok(())
    })?;
    Ok(lost)
}
