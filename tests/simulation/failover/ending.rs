//! The bootstrap at the start of a run, and the recovery and final checks at its end. Both wait until the cluster has
//! converged.
//!
//! A *log* here is a key to which clients append, so that its value shows the order of their writes.

use quipu_site::{Role, Site};
use quipu_store::Reply;

use super::clients::{QUEUES, SCRIPTED, Work};
use super::cluster::{Action, Cluster, TICK};
use super::flushes::{Kind, PLAIN_SET, STRONG_SET};
use super::memory::CACHES;
use crate::clients::text;
use crate::strong::{LIST, STRING, read_command, values};

/// The longest time that a cluster without faults may need for one step of its recovery, in milliseconds.
const RECOVERY_TIMEOUT: u64 = 15_000;

/// The keys whose final values must be equal at all sites. Locks are left out, since one can expire between two
/// comparisons.
const KEYS: [&str; 10] = [
    "queue", "active", "set", "stream", "number", "numbers", "count", SCRIPTED, LIST, STRING,
];

/// A state that a cluster must reach. The error says what is missing.
type Goal = fn(&mut Cluster) -> Result<(), String>;

/// Starts all sites with empty directories, and waits until they have elected a leader. Also creates the consumer
/// group, and sets the mode `strong` for the prefix `xs`.
pub(super) fn bootstrap(cluster: &mut Cluster) -> Result<(), String> {
    let sync = std::mem::replace(&mut cluster.timing.sync, 2);
    cluster.start(0);
    // Otherwise any site could bootstrap the cluster of a shared log.
    run_until_goal(cluster, |cluster| {
        ensure(cluster.is_serving(0), || {
            "s0 bootstraps no cluster".to_owned()
        })
    })?;
    for at in 1..cluster.machines.len() {
        let delay = cluster.rng.u64(..TICK);
        cluster.schedule(delay, Action::Start(at));
    }

    for line in [
        "QUIPU.CONSISTENCY xs STRONG",
        "XGROUP CREATE stream group 0 MKSTREAM",
    ] {
        ensure(cluster.call(0, line) == Reply::Status("OK".into()), || {
            format!("{line} fails")
        })?;
    }
    cluster.commit(0);

    run_until_goal(cluster, check_all_serving)?;
    run_until_goal(cluster, |cluster| {
        let is_elected = cluster.site(0).home_map().raft_group().is_some();
        if !is_elected && !cluster.elects {
            cluster.submit_admin_command(0, "QUIPU.HOME * AUTO");
        }
        ensure(is_elected, || "the home is not elected".to_owned())
    })?;
    run_until_goal(cluster, |cluster| {
        check_leader(cluster).and_then(|()| check_same_version(cluster))
    })?;

    cluster.timing.sync = sync;
    cluster.clients.waits.clear();
    Ok(())
}

/// Ends all faults, and checks that the cluster runs coordinated commands again, and converges to data that is
/// consistent with all replies.
pub(super) fn check(cluster: &mut Cluster) -> Result<(), String> {
    cluster.trace(|| "all faults end".to_owned());
    cluster.nemesis.end();
    cluster.clients.work = &[];
    cluster.timing.sync = 2;
    cluster.partition(&[]);

    run_until_goal(cluster, |cluster| {
        (0..cluster.machines.len()).for_each(|at| cluster.start(at));
        check_all_serving(cluster)
    })?;

    cluster.clients.waits.clear();
    run_until_goal(cluster, probe_decisions)?;
    run_until_goal(cluster, |cluster| {
        check_same_version(cluster).and_then(|()| check_no_starvation(cluster))
    })?;

    for (at, number, _) in cluster.clients.blocked() {
        cluster.time_out(at, number);
    }
    run_until_goal(cluster, |cluster| {
        check_leader(cluster)
            .and_then(|()| check_same_version(cluster))
            .and_then(|()| check_idle(cluster))
    })?;
    check_content(cluster)
}

/// Runs until `goal` succeeds. Fails with the goal's error after [`RECOVERY_TIMEOUT`].
fn run_until_goal(cluster: &mut Cluster, goal: Goal) -> Result<(), String> {
    let deadline = cluster.now + RECOVERY_TIMEOUT;
    loop {
        cluster.run(TICK / 2)?;
        match goal(cluster) {
            Ok(()) => return cluster.run(0),
            Err(missing) if cluster.now >= deadline => {
                let states = cluster
                    .machines
                    .iter()
                    .map(|machine| machine.site.as_ref().and_then(Site::election));
                let states: Vec<_> = states.collect();
                for (at, state) in states.iter().enumerate() {
                    cluster.trace(|| format!("s{at}: {state:?}"));
                }
                return Err(format!("without faults, {missing}"));
            }
            Err(_) => {}
        }
    }
}

fn ensure(is_true: bool, violation: impl FnOnce() -> String) -> Result<(), String> {
    if is_true { Ok(()) } else { Err(violation()) }
}

/// Returns the sites that have data, which excludes witnesses.
fn members(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.machines.len())
        .filter(|at| cluster.machines[*at].role != Role::Witness)
        .collect()
}

/// Checks that all processes run, and that each site except the witnesses accepts commands.
fn check_all_serving(cluster: &mut Cluster) -> Result<(), String> {
    let is_up = |at: usize| cluster.is_awake(at) && !cluster.nemesis.is_stopping(at);
    let are_up = (0..cluster.machines.len()).all(is_up);
    ensure(are_up && cluster.serving() == members(cluster), || {
        format!("only the sites {:?} serve", cluster.serving())
    })
}

/// Succeeds once every site has answered a coordinated command. Until then, each call submits one at the sites that
/// have neither a reply nor an open request.
fn probe_decisions(cluster: &mut Cluster) -> Result<(), String> {
    check_all_serving(cluster)?;
    let mut undecided = members(cluster);
    undecided.retain(|at| {
        !cluster
            .clients
            .waits
            .iter()
            .any(|wait| wait.at == *at && wait.is_answered)
    });

    for at in &undecided {
        if cluster.clients.unanswered().all(|(site, _)| site != *at) {
            if cluster.profile.flushed == 0 {
                // A late `FLUSHALL` could still remove a log.
                cluster.set_time(*at);
                cluster.use_flushed(*at, Kind::StrongAddition);
            } else {
                cluster.run_work(*at, Work::Script);
            }
        }
    }
    ensure(undecided.is_empty(), || {
        format!("nothing is decided for the sites {undecided:?}")
    })
}

/// Checks that all sites follow one leader and have applied all entries, and that the Raft group has its full number of
/// voters, each with its current directory. With a fixed home, it checks only that all sites serve.
fn check_leader(cluster: &mut Cluster) -> Result<(), String> {
    check_all_serving(cluster)?;
    let Some(group) = cluster.site(0).home_map().raft_group().cloned() else {
        return Ok(());
    };

    let leader = cluster
        .leader()
        .map(|at| cluster.machines[at].name)
        .ok_or("there is no leader")?;
    for at in 0..cluster.machines.len() {
        let status = cluster.site(at).election();
        let follows =
            status.is_some_and(|status| status.leader == Some(leader) && status.open.0 == 0);
        ensure(follows, || {
            format!("s{at} does not follow {leader}, or has open entries")
        })?;
    }

    let candidates = cluster
        .profile
        .roles
        .iter()
        .filter(|role| **role != Role::NonVoter)
        .count();
    let exist = group.voters.iter().all(|voter| {
        cluster.machine_of(voter.name).is_some_and(|at| {
            cluster.machines[at].role != Role::NonVoter
                && cluster.site(at).inspect().directories.own() == voter.directory
        })
    });
    let is_full = group.voters.len() == if candidates >= 5 { 5 } else { 3 };
    ensure(exist && is_full, || {
        format!("the voters stay {:?}", group.voters)
    })
}

/// Checks that all sites have the same version.
fn check_same_version(cluster: &mut Cluster) -> Result<(), String> {
    check_all_serving(cluster)?;
    let first = cluster.site(0).inspect().version();
    members(cluster).into_iter().try_for_each(|at| {
        let version = cluster.site(at).inspect().version();
        ensure(version == first, || {
            format!("s0 stays at {first:?}, and s{at} at {version:?}")
        })
    })
}

/// Checks that no client is blocked on a key that has an element.
fn check_no_starvation(cluster: &mut Cluster) -> Result<(), String> {
    cluster
        .clients
        .blocked()
        .into_iter()
        .try_for_each(|(at, number, keys)| {
            let is_starved = keys
                .iter()
                .any(|key| cluster.site(at).inspect().has(key.as_bytes()));
            ensure(!is_starved, || {
                format!("nobody serves request {number} of s{at} from {keys:?}")
            })
        })
}

/// Checks that no requests, blocked clients, watches or draft keys remain, and that expired keys are purged.
fn check_idle(cluster: &mut Cluster) -> Result<(), String> {
    if let Some((at, since)) = cluster.clients.unanswered().next() {
        return Err(format!("a client of s{at} waits since {since}"));
    }
    members(cluster).into_iter().try_for_each(|at| {
        let site = cluster.site(at);
        // After this, `undrained_requests` lists all requests, also those whose clients have gone.
        site.recall_requests();
        let left = [
            (site.undrained_requests().count(), "open requests"),
            (site.blocked_clients(), "blocked clients"),
            (site.inspect().watches.count_watched(), "watched keys"),
            (
                site.election().map_or(0, |status| status.draft.0),
                "keys in its draft",
            ),
            (
                site.inspect().keys.expired_between(0, site.now()).len(),
                "expired keys",
            ),
        ];
        left.into_iter().try_for_each(|(count, what)| {
            ensure(count == 0, || format!("s{at} keeps {count} {what}"))
        })
    })
}

/// Returns the members of the sets that are flushed, in order.
fn flush_survivors(cluster: &mut Cluster, at: usize) -> Vec<usize> {
    let line = format!("SUNION {STRONG_SET} {PLAIN_SET}");
    let Reply::Array(members) = cluster.call_in(at, cluster.profile.flushed, &line) else {
        panic!("{line} fails at s{at}")
    };
    let number = |member| {
        text(member)
            .and_then(|text| text.parse().ok())
            .expect("a number")
    };
    let mut numbers: Vec<usize> = members.into_iter().map(number).collect();
    numbers.sort_unstable();
    numbers
}

/// Checks that the final content is equal at all sites, and consistent with all replies.
fn check_content(cluster: &mut Cluster) -> Result<(), String> {
    for at in members(cluster) {
        for key in KEYS.into_iter().chain(CACHES) {
            let digests = [0, at].map(|at| cluster.site(at).digest(key.as_bytes()));
            ensure(digests[0] == digests[1], || {
                format!("{key} differs between s0 and s{at}")
            })?;
        }
    }

    let left = Reply::Array(QUEUES.map(|line| cluster.call(0, line)).into());
    let alive: Vec<_> = members(cluster)
        .into_iter()
        .map(|at| cluster.site(at).id())
        .collect();
    for at in members(cluster) {
        let left = flush_survivors(cluster, at);
        ensure(left == flush_survivors(cluster, 0), || {
            format!("flushes leave other members at s{at}")
        })?;
        cluster.clients.flushes.check(&left, &alive)?;
    }

    let version = cluster.site(0).inspect().version();
    cluster.clients.jobs.check(&left, &version, &alive)?;

    let [scripted, list, string, numbers] =
        [SCRIPTED, LIST, STRING, "numbers"].map(|key| values(cluster.call(0, &read_command(key))));
    let number = cluster.last_number(0);
    let clients = &cluster.clients;
    for (key, log) in [(SCRIPTED, &scripted), (LIST, &list), (STRING, &string)] {
        clients.logs.check(key, log)?;
    }

    for peeked in &clients.peeked {
        ensure(scripted.starts_with(peeked), || {
            format!("a site has shown {peeked:?}, but ends with {scripted:?}")
        })?;
    }

    let is_complete =
        numbers.iter().copied().eq(1..=number) && clients.numbers.last() <= Some(&number);
    ensure(is_complete, || {
        format!(
            "transactions have taken {:?}, and left {numbers:?}",
            clients.numbers
        )
    })
}
