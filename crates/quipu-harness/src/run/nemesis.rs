//! The schedule of faults, made before the run begins.
//!
//! Challenges and `--strict` guarantee a partition. Some of Maelstrom's random partitions cut no link, so a node that
//! never retransmits can pass. So the first partition splits the cluster in two, for at least a quarter of the load or
//! one `--nemesis-interval`, whichever is shorter. In challenge 3, another one covers the last quarter of the load, so
//! that no later broadcast repairs a lost message by chance.

use std::time::Duration;

use quipu_node::Rng;
use quipu_sim::{Fault, Partition, PartitionKind};

use crate::history::{NemesisKind, Options, TimedFault};

/// The faults of a run, in order of time: the scripted ones, and those of the nemesis.
///
/// Each kind alternates between start and stop independently. The first start is at time 0. Each next step follows
/// after a uniform random time of up to 2 intervals, as in Jepsen's nemesis packages. If all nodes are down or paused,
/// they come back sooner. With the nemesis `no-store`, partitions from the key-value services never end.
///
/// Such a schedule may cut no link at all, or only for a moment. In a thorough run, the first partition therefore
/// splits the cluster in two, for at least a quarter of the load or one interval, whichever is shorter.
///
/// With `ends_partitioned` and the partition nemesis, one split replaces all partitions in the last quarter of the
/// load, including scripted ones.
pub(super) fn schedule(options: &Options, rng: &mut Rng) -> Vec<TimedFault> {
    let mut faults = options.faults.clone();
    for kind in &options.nemesis {
        let mut at = Duration::ZERO;
        let mut is_active = false;
        while at < options.load_span() {
            let fault = if is_active {
                kind.stop(options)
            } else {
                Some(kind.start(options, rng))
            };
            let Some(mut fault) = fault else { break };
            is_active = !is_active;

            let interval = Duration::from_secs_f64(options.nemesis_interval);
            let mean = if stops_all_nodes(&fault, options) {
                interval / OUTAGE_DIVISOR
            } else {
                interval
            };
            let mut step = rng.uniform(mean);
            if let Fault::Partition(partition) = &mut fault
                && options.thorough
                && at.is_zero()
            {
                if !splits_cluster(partition) {
                    *partition =
                        Partition::of_kind(PartitionKind::Majority, options.node_count, rng);
                }
                step = step.max(interval.min(options.load_span() / 4));
            }

            faults.push(TimedFault { at, fault });
            at += step;
        }
    }

    if options.ends_partitioned && options.nemesis.contains(&NemesisKind::Partition) {
        end_partitioned(&mut faults, options, rng);
    }
    faults.sort_by_key(|timed| timed.at);
    faults
}

/// Replaces the partitions in the last quarter of the load by one that splits the cluster until the load ends.
fn end_partitioned(faults: &mut Vec<TimedFault>, options: &Options, rng: &mut Rng) {
    let at = options.load_span() * 3 / 4;
    let affects_links =
        |timed: &TimedFault| matches!(timed.fault, Fault::Partition(_) | Fault::Heal);
    faults.retain(|timed| timed.at < at || !affects_links(timed));
    if faults
        .iter()
        .rfind(|timed| affects_links(timed))
        .is_some_and(|last| last.fault != Fault::Heal)
    {
        faults.push(TimedFault {
            at,
            fault: Fault::Heal,
        });
    }

    let split = Partition::of_kind(PartitionKind::Majority, options.node_count, rng);
    faults.push(TimedFault {
        at,
        fault: Fault::Partition(split),
    });
}

/// True if a partition cuts a link and is not a ring, in which messages can travel around the cuts.
fn splits_cluster(partition: &Partition) -> bool {
    partition.kind != PartitionKind::MajoritiesRing && partition.cuts().next().is_some()
}

/// Factor by which an outage of all nodes is shorter than other faults, because nothing is tested while no node runs.
const OUTAGE_DIVISOR: u32 = 10;

fn stops_all_nodes(fault: &Fault, options: &Options) -> bool {
    match fault {
        Fault::Kill(nodes) | Fault::Pause(nodes) => nodes.len() == usize::from(options.node_count),
        _ => false,
    }
}

/// Returns the events that end the nemesis's kinds of faults, whether or not they are active.
pub(super) fn recovery(options: &Options) -> Vec<Fault> {
    options
        .nemesis
        .iter()
        .filter_map(|kind| kind.stop(options))
        .collect()
}

/// Returns one event for each kind among `faults` that ends it on all nodes. With the nemesis `no-store`, nodes
/// that are cut off from the key-value services stay cut off.
pub(super) fn end_events<'a>(
    faults: impl IntoIterator<Item = &'a Fault>,
    options: &Options,
) -> Vec<Fault> {
    let nodes = || (0..options.node_count).collect::<Vec<_>>();
    let mut ends = Vec::new();
    for fault in faults {
        let end = match fault {
            Fault::Partition(_) => Fault::Heal,
            Fault::StorePartition(_) if !options.nemesis.contains(&NemesisKind::NoStore) => {
                Fault::StoreHeal
            }
            Fault::Kill(_) => Fault::Restart(nodes()),
            Fault::Pause(_) => Fault::Resume(nodes()),
            Fault::Slow => Fault::Fast,
            _ => continue,
        };
        if !ends.contains(&end) {
            ends.push(end);
        }
    }
    ends
}

impl NemesisKind {
    /// Draws an event that starts a fault of this kind.
    fn start(self, options: &Options, rng: &mut Rng) -> Fault {
        match self {
            Self::Partition => Fault::Partition(Partition::sample(options.node_count, rng)),
            Self::StorePartition => Fault::StorePartition(some_nodes(options.node_count, rng)),
            Self::NoStore => Fault::StorePartition((0..options.node_count).collect()),
            Self::Kill => Fault::Kill(some_nodes(options.node_count, rng)),
            Self::Pause => Fault::Pause(some_nodes(options.node_count, rng)),
            Self::Slow => Fault::Slow,
        }
    }

    /// The event that ends a fault of this kind. `None` if it lasts until the end of the run.
    fn stop(self, options: &Options) -> Option<Fault> {
        let all = || (0..options.node_count).collect();
        Some(match self {
            Self::Partition => Fault::Heal,
            Self::StorePartition if !options.nemesis.contains(&Self::NoStore) => Fault::StoreHeal,
            Self::StorePartition | Self::NoStore => return None,
            Self::Kill => Fault::Restart(all()),
            Self::Pause => Fault::Resume(all()),
            Self::Slow => Fault::Fast,
        })
    }
}

/// One node, a minority, a majority or all nodes, with equal probability, as in Jepsen's process faults.
fn some_nodes(count: u16, rng: &mut Rng) -> Vec<u16> {
    let mut nodes: Vec<u16> = (0..count).collect();
    rng.shuffle(&mut nodes);
    let size = match rng.below(4) {
        0 => 1,
        1 => count.div_ceil(2) - 1,
        2 => count / 2 + 1,
        _ => count,
    };
    nodes.truncate(usize::from(size.max(1)));
    nodes.sort_unstable();
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// True if the first partition splits the cluster for a quarter of the load.
    fn begins_with_split(options: &Options, seed: u64) -> bool {
        let faults = schedule(options, &mut Rng::new(seed));
        matches!(&faults[0].fault, Fault::Partition(partition) if splits_cluster(partition))
            && faults
                .get(1)
                .is_none_or(|heal| heal.at >= options.load_span() / 4)
    }

    #[test]
    fn the_load_of_3c_ends_in_a_split() {
        for seed in 0..100 {
            let options = crate::history::Challenge::FaultTolerantBroadcast
                .runs(seed)
                .swap_remove(0);
            assert!(begins_with_split(&options, seed), "seed {seed}");
            let last = schedule(&options, &mut Rng::new(seed)).pop().unwrap();
            assert!(
                matches!(&last.fault, Fault::Partition(partition) if splits_cluster(partition)),
                "seed {seed}"
            );
            assert_eq!(last.at, Duration::from_secs(15));
        }
    }

    #[test]
    fn only_a_thorough_run_is_sure_to_split_the_cluster() {
        for node_count in [2, 3, 5, 25] {
            let nemesis = vec![NemesisKind::Partition];
            let plain = Options {
                node_count,
                nemesis,
                time_limit: 20,
                ..Options::default()
            };
            let thorough = Options {
                thorough: true,
                ..plain.clone()
            };
            assert!(
                !(0..100).all(|seed| begins_with_split(&plain, seed)),
                "{node_count} nodes"
            );
            for seed in 0..100 {
                assert!(
                    begins_with_split(&thorough, seed),
                    "{node_count} nodes, seed {seed}"
                );
            }
        }
    }
}
