//! The first election of a run, and the final checks of an elected home.
//!
//! A *log* here is a key to which clients append, so that its value shows the order of their writes.

use quipu_site::Role;
use quipu_store::Reply;

use super::flushes::{Kind, PLAIN_SET, STRONG_SET};
use super::{QUEUES, SCRIPTED, Work};
use crate::cluster::Cluster;
use crate::faults::memory::CACHES;
use crate::run::ensure;
use crate::workloads::strong::{LIST, STRING, read_command, values};
use crate::workloads::text;

/// The keys whose final values must be equal at all sites. Locks are left out, since one can expire between two
/// comparisons.
const KEYS: [&str; 10] = [
    "queue", "active", "set", "stream", "number", "numbers", "count", SCRIPTED, LIST, STRING,
];

impl Cluster {
    /// Waits until the sites have elected a leader. If the cluster has begun with a fixed home, its operator switches.
    /// Fewer than three sites keep a fixed home.
    pub(crate) fn prepare_failover(
        &mut self,
        work: &'static [Work],
        flushed: usize,
    ) -> Result<(), String> {
        self.clients.work = work;
        self.clients.flushed = flushed;

        self.run_until_goal(|cluster| {
            let is_elected = cluster.site(0).home_map().raft_group().is_some();
            if !is_elected && !cluster.begins_elected {
                cluster.submit_admin_command(0, "QUIPU.HOME * AUTO");
            }
            ensure(is_elected || cluster.machines.len() < 3, || {
                "the home is not elected".to_owned()
            })
        })?;
        self.run_until_goal(|cluster| {
            check_leader(cluster).and_then(|()| cluster.check_same_version())
        })?;

        self.clients.waits.clear();
        Ok(())
    }

    /// Checks that the cluster runs decisions again, and converges to data that is consistent with all
    /// replies.
    pub(crate) fn check_failover(&mut self) -> Result<(), String> {
        self.clients.waits.clear();
        self.run_until_goal(probe_decisions)?;
        self.run_until_goal(|cluster| {
            cluster.check_same_version()?;
            check_no_starvation(cluster)
        })?;

        for (at, number, _) in self.clients.blocked() {
            self.time_out(at, number);
        }
        self.run_until_goal(|cluster| {
            check_leader(cluster)?;
            cluster.check_same_version()?;
            check_idle(cluster)
        })?;
        check_content(self)?;
        self.check_totals()
    }
}

/// Succeeds once every site has answered a decision. Until then, each call submits one at the sites that
/// have neither a reply nor an open request.
fn probe_decisions(cluster: &mut Cluster) -> Result<(), String> {
    cluster.check_all_serving()?;
    let mut undecided = cluster.members();
    undecided.retain(|at| {
        !cluster
            .clients
            .waits
            .iter()
            .any(|wait| wait.at == *at && wait.is_answered)
    });

    for at in &undecided {
        if cluster.clients.unanswered().all(|(site, _)| site != *at) {
            if cluster.clients.flushed == 0 {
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
    cluster.check_all_serving()?;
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
        .machines
        .iter()
        .filter(|machine| machine.role == Role::Voter && !machine.is_read_only)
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
    cluster.members().into_iter().try_for_each(|at| {
        let held = usize::from(cluster.host(at).has_held_replies());
        let site = cluster.site(at);
        // After this, `undrained_requests` lists all requests, also those whose clients have gone.
        site.recall_requests();
        let left = [
            (held, "or more held replies"),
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
    let Reply::Array(members) = cluster.call_in(at, cluster.clients.flushed, &line) else {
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
    for at in cluster.members() {
        for key in KEYS.into_iter().chain(CACHES) {
            let digests = [0, at].map(|at| cluster.site(at).digest(key.as_bytes()));
            ensure(digests[0] == digests[1], || {
                format!("{key} differs between s0 and s{at}")
            })?;
        }
    }

    let left = Reply::Array(QUEUES.map(|line| cluster.call(0, line)).into());
    let alive: Vec<_> = cluster
        .members()
        .into_iter()
        .map(|at| cluster.site(at).id())
        .collect();
    for at in cluster.members() {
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
