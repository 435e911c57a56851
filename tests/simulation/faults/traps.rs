//! Traps: scripted sequences of faults that a random search rarely finds. Each sets up the situation that one safety
//! rule of failover exists for.
//!
//! A trap checks nothing itself. It gives up if a run takes another course. Random faults follow it.

use quipu_site::{ElectionStatus, Site};

use super::Fault;
use crate::cluster::Cluster;
use crate::failover::TICK;
use crate::workloads::failover::Work;

/// A sequence of faults. Its second argument is the index of the leader.
pub(crate) type Trap = fn(&mut Cluster, usize) -> Result<(), Interruption>;

/// The event of a trap that has given up.
pub(crate) const ABANDONED: &str = "abandoned traps";

/// The longest time for which a trap waits for its next step, in milliseconds.
const STEP_TIMEOUT: u64 = 5000;

/// The reason for which a trap ends early.
pub(crate) enum Interruption {
    Violation(String),
    /// The run has not reached the state that the trap's next step needs.
    Diverged,
}

impl From<String> for Interruption {
    fn from(violation: String) -> Self {
        Self::Violation(violation)
    }
}

/// A scenario: runs a trap, lets each side of its last partition elect a leader if it can, heals the network, and
/// continues with random faults.
pub(crate) fn run(cluster: &mut Cluster, trap: Trap) -> Result<(), String> {
    let leader = cluster.leader().ok_or("the first leader has resigned")?;
    match trap(cluster, leader) {
        Ok(()) => cluster.count_event("completed traps"),
        Err(Interruption::Diverged) => cluster.count_event(ABANDONED),
        Err(Interruption::Violation(violation)) => return Err(violation),
    }
    cluster.run(3 * cluster.timing.timeout)?;
    cluster.heal();
    cluster.run_random_faults()
}

/// The leader is cut off when only it knows of a commit. Another voter lacks the entry, and may campaign first.
pub(crate) fn stale_candidate(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    let [follower, stale] = others(cluster, &[leader])?;
    cluster.network.cut(leader, stale);
    cluster.run_work(leader, Work::Script);
    await_state(cluster, |cluster| status(cluster, follower).open.0 > 0)?;
    cluster.network.cut(leader, follower);
    cluster.run(TICK)?;
    cluster.partition(&[leader]);
    Ok(())
}

/// An entry reaches a follower before a write in its causal past. The other sites then lose that write in a power
/// cut.
pub(crate) fn lost_past(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    let [follower, writer] = others(cluster, &[leader])?;
    cluster.network.cut(writer, follower);
    for at in [leader, writer] {
        cluster.machines[at].stalled_until = cluster.now + 2 * TICK;
    }
    for (at, work) in [(writer, Work::Push), (leader, Work::Script)] {
        cluster.run_work(at, work);
        cluster.run(TICK / 2)?;
    }
    for at in [leader, writer] {
        cluster.unlink(follower, at);
        cluster.crash(at, true, Some(TICK));
    }
    cluster.heal();
    Ok(())
}

/// An entry reaches a majority in a later term, and is then replaced (figure 8 of the Raft paper).
pub(crate) fn inherited_entry(cluster: &mut Cluster, first: usize) -> Result<(), Interruption> {
    cluster.partition(&[first]);
    // These entries fill several messages, so that a follower can get some without that of a later term.
    for _ in 0..20 {
        cluster.run_work(first, Work::Script);
        // Requests that arrive together would share one entry.
        cluster.run(5)?;
    }

    let rival = await_leader(cluster, first)?;
    let [follower] = others(cluster, &[first, rival])?;
    cluster.partition(&[rival]);
    // When the follower hears of the next term, the candidate's own vote is on its way to the disk.
    await_state(cluster, |cluster| {
        status(cluster, follower).term > status(cluster, rival).term
    })?;

    // The first entry of the new term does not reach the disk.
    cluster.machines[first].stalled_until = cluster.now + STEP_TIMEOUT;
    await_state(cluster, |cluster| status(cluster, follower).open.0 > 0)?;
    cluster.network.cut(first, follower);
    cluster.network.cut(follower, first);
    cluster.run(TICK)?;

    cluster.unlink(rival, first);
    cluster.crash(first, true, Some(1));
    cluster.machines[first].stalled_until = 0;
    cluster.partition(&[follower]);
    Ok(())
}

/// A lock is extended just before it expires, and slow disks delay the commit of that entry until long after.
pub(crate) fn late_extension(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    let ttl = 1500;
    cluster.set_time(leader);
    let client = cluster.clients.locks.add_client(ttl);
    // A site purges its own expired keys at once. For keys that decisions wrote, it waits two seconds.
    cluster.run_plain_write(leader, &format!("SET lock {client} PX {ttl}"));
    cluster
        .clients
        .locks
        .hold(client, cluster.now, cluster.now)?;
    cluster.run(ttl - 2 * TICK)?;

    let end = cluster.now + ttl - 2 * TICK;
    for machine in &mut cluster.machines {
        machine.stalled_until = end;
    }
    cluster.run_work(leader, Work::Extend);
    cluster.run(ttl - 2 * TICK)?;
    cluster.run_work(leader, Work::Lock);
    Ok(())
}

/// One of the two voters that have an entry is restored from a backup, and meets the one that lacks it.
pub(crate) fn restored_voter(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    let [restored, stale] = others(cluster, &[leader])?;
    cluster.inject(Fault::Backup, restored);
    cluster.partition(&[stale]);
    cluster.run_work(leader, Work::Script);
    cluster.run(2 * TICK)?;
    cluster.unlink(stale, restored);
    cluster.inject(Fault::Restore, restored);
    cluster.partition(&[leader]);
    Ok(cluster.run(2000)?)
}

/// A voter stays away until the leader begins to replace it, and the leader is then cut off.
pub(crate) fn absent_voter(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    let voter = status(cluster, leader)
        .voters
        .into_iter()
        .rfind(|voter| cluster.machine_of(voter.name) != Some(leader));
    let absent = voter
        .and_then(|voter| cluster.machine_of(voter.name))
        .ok_or(Interruption::Diverged)?;

    let timeout = cluster.timing.timeout;
    let downtime = cluster.rng.u64(60 * timeout..70 * timeout);
    cluster.crash(absent, true, Some(downtime));
    cluster.run(58 * timeout)?;
    await_state(cluster, |cluster| status(cluster, leader).voters.len() == 2)?;
    let delay = cluster.rng.u64(..2 * TICK);
    cluster.run(delay)?;
    cluster.partition(&[leader]);
    Ok(())
}

/// A leader in the minority of five voters is told to forget two sites of the majority.
pub(crate) fn two_removals(cluster: &mut Cluster, leader: usize) -> Result<(), Interruption> {
    await_voters(cluster)?;
    let [partner, _, fourth, fifth] = others(cluster, &[leader])?;
    cluster.partition(&[leader, partner]);
    forget(cluster, leader, fourth)?;
    forget(cluster, leader, fifth)
}

/// A leader of four voters adds a fifth, and its successor, which does not know that, removes one.
pub(crate) fn rival_changes(cluster: &mut Cluster, first: usize) -> Result<(), Interruption> {
    await_voters(cluster)?;
    let [_, _, _, added] = others(cluster, &[first])?;
    cluster.inject(Fault::Wipe, added);
    for count in [4, 5] {
        await_state(cluster, |cluster| {
            status(cluster, first).voters.len() == count
        })?;
    }

    cluster.partition(&[first, added]);
    let second = await_leader(cluster, first)?;
    let [partner, _] = others(cluster, &[first, added, second])?;
    cluster.partition(&[second, partner]);
    forget(cluster, second, first)
}

/// Runs until `is_reached`, or abandons the trap after [`STEP_TIMEOUT`].
fn await_state(
    cluster: &mut Cluster,
    is_reached: impl Fn(&Cluster) -> bool,
) -> Result<(), Interruption> {
    if cluster.run_until(STEP_TIMEOUT, &is_reached)? {
        Ok(())
    } else {
        Err(Interruption::Diverged)
    }
}

/// Returns the successor of a leader, before any of its messages has arrived.
fn await_leader(cluster: &mut Cluster, previous: usize) -> Result<usize, Interruption> {
    await_state(cluster, |cluster| {
        cluster.leader().is_some_and(|leader| leader != previous)
    })?;
    cluster.leader().ok_or(Interruption::Diverged)
}

/// Waits until all sites are voters, and have had the time to commit that.
fn await_voters(cluster: &mut Cluster) -> Result<(), Interruption> {
    let count = cluster.machines.len();
    await_state(cluster, |cluster| {
        (0..count).all(|at| status(cluster, at).voters.len() == count)
    })?;
    Ok(cluster.run(TICK)?)
}

/// Returns all sites except the `excluded` ones. Abandons the trap unless there are exactly `N`.
fn others<const N: usize>(
    cluster: &Cluster,
    excluded: &[usize],
) -> Result<[usize; N], Interruption> {
    let others: Vec<usize> = (0..cluster.machines.len())
        .filter(|at| !excluded.contains(at))
        .collect();
    others.try_into().map_err(|_| Interruption::Diverged)
}

/// Returns the election status of a site, or the default if the site is down or has none.
fn status(cluster: &Cluster, at: usize) -> ElectionStatus {
    cluster.machines[at]
        .site()
        .and_then(Site::election)
        .unwrap_or_default()
}

/// Lets a site forget one that is beyond a partition.
fn forget(cluster: &mut Cluster, at: usize, absent: usize) -> Result<(), Interruption> {
    let name = cluster.machines[absent].name;
    cluster.unlink(at, absent);
    cluster.trace(|| format!("s{at} forgets {name}"));
    let is_forgotten = cluster.site(at).forget(name.as_str()) == Ok(true);
    cluster.commit(at);
    if is_forgotten {
        Ok(())
    } else {
        Err(Interruption::Diverged)
    }
}
