//! The choice of targets, and the check of the state that some moves would leave. This file does no I/O.
//!
//! `quipu drain` plans all its moves, largest range first, and checks their sum. It checks each move again before it
//! begins, because other commands can change the cluster meanwhile.
//!
//! The allocator counts only whole processes. The source therefore adds up the keys of each range, 20,000 per request,
//! and the rest of its memory is divided evenly. Sampling would miss a few large keys. The source also judges the
//! majority, by the rule that its departure uses.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quipu_server::{Role, format_ranges};

use super::state::ProcessState;
use crate::error::Shortfall;

/// The space that a range takes, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RangeSize {
    pub(super) memory: u64,
    /// An upper bound of the size of its snapshot.
    pub(super) snapshot: u64,
}

/// The part of a target's memory and disk that moves may fill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowance {
    /// All but a twentieth, because sizes are estimates and clients keep writing.
    WithHeadroom,
    All,
    Unlimited,
}

impl Allowance {
    const fn of(self, bytes: u64) -> u64 {
        match self {
            Self::WithHeadroom => bytes - bytes / 20,
            Self::All => bytes,
            Self::Unlimited => u64::MAX,
        }
    }
}

/// A range, with the indexes of the processes that release and receive it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedMove {
    pub(super) range: u16,
    pub(super) size: RangeSize,
    pub(super) source: usize,
    pub(super) target: usize,
}

/// Some moves, and the processes that can take part in them.
pub(super) struct MovePlan<'a> {
    pub(super) sources: Vec<&'a ProcessState>,
    /// All processes of the machines that may receive ranges.
    pub(super) targets: Vec<&'a ProcessState>,
    pub(super) moves: Vec<PlannedMove>,
    pub(super) allowance: Allowance,
}

impl MovePlan<'_> {
    /// Chooses the target of each move: the process with the fewest ranges among those with room. Machines that lack
    /// the range come first, so that it keeps its number of copies.
    pub(super) fn choose_targets(&mut self) {
        let mut open = std::mem::take(&mut self.moves);
        open.sort_by_key(|planned| Reverse(planned.size.memory));

        for mut planned in open {
            let best = (0..self.targets.len()).min_by_key(|target| self.rank(planned, *target));
            planned.target = best.unwrap_or(planned.target);
            self.moves.push(planned);
        }

        // Unwanted ranges go first, because a process may release them by itself.
        self.moves.sort_by_key(|planned| {
            let is_wanted = self.sources[planned.source].wanted.contains(&planned.range);
            (planned.source, is_wanted, planned.range)
        });
    }

    /// Returns everything that the moves lack, except for majorities, which each source knows itself.
    pub(super) fn shortfalls(&self) -> Vec<Shortfall> {
        let pairs: BTreeSet<_> = self
            .moves
            .iter()
            .map(|planned| (planned.target, planned.source))
            .collect();

        let mut all = Vec::new();
        for (at, source) in pairs {
            let (source, target) = (self.sources[source], self.targets[at]);
            let found = [
                unavailable(source),
                unsuitable(source, target).or_else(|| unavailable(target)),
                self.lack_of_memory(at),
                self.lack_of_disk(at),
            ];
            for shortfall in found.into_iter().flatten() {
                if !all.contains(&shortfall) {
                    all.push(shortfall);
                }
            }
        }
        all
    }

    /// Rates a target. Lower is better.
    fn rank(&mut self, planned: PlannedMove, target: usize) -> ([bool; 5], usize) {
        let (process, range) = (self.targets[target], planned.range);
        let count = process.wanted.len() + self.arriving(|other| other.id == process.id).count();

        self.moves.push(PlannedMove { target, ..planned });
        let lacks_room =
            self.lack_of_memory(target).is_some() || self.lack_of_disk(target).is_some();
        self.moves.pop();

        // The processes of a machine share the directory of a range, so only one can have it.
        let is_blocked =
            !process.has(range) && self.machine_of(target).any(|other| other.has(range));
        let is_on_machine = self
            .machine_of(target)
            .any(|other| other.wanted.contains(&range));
        (
            [
                is_blocked,
                process.is_draining,
                is_on_machine,
                lacks_room,
                !process.has(range),
            ],
            count,
        )
    }

    /// Checks the limit of a process, and then the memory that all processes of its machine share.
    fn lack_of_memory(&self, at: usize) -> Option<Shortfall> {
        let target = self.targets[at];
        let check = |limit: u64, name, shares: &dyn Fn(&ProcessState) -> bool| {
            let processes = || self.targets.iter().filter(|other| shares(other));
            let used = processes().map(|other| other.status.used_memory).sum();
            let free = self.allowance.of(limit).saturating_sub(used);
            let needed = self
                .arriving(shares)
                .map(|planned| planned.size.memory)
                .sum();

            let address = processes().next()?.address.clone();
            (limit > 0 && needed > free).then(|| Shortfall::Memory {
                address,
                ranges: list(self.arriving(shares)),
                needed,
                free,
                limit: name,
            })
        };

        // A size of zero is unknown.
        let sizes = [
            target.status.machine_memory,
            target.status.total_system_memory,
        ];
        let of_machine = sizes.into_iter().flatten().find(|bytes| *bytes > 0);
        check(target.status.maxmemory, "maxmemory", &|other| {
            other.id == target.id
        })
        .or_else(|| {
            check(of_machine?, "the machine's memory", &|other| {
                other.is_beside(target)
            })
        })
    }

    /// Checks the disk of a machine. A range needs room for its snapshot, and a reserve for the next one.
    fn lack_of_disk(&self, at: usize) -> Option<Shortfall> {
        let measured = self
            .machine_of(at)
            .filter(|other| other.status.disk_size_bytes > Some(0))
            .filter_map(|other| Some((other, other.status.disk_free_bytes?)));
        let (fullest, free) = measured.min_by_key(|(_, free)| *free)?;
        let free = self.allowance.of(free);

        let arriving = || self.arriving(|other| other.is_beside(fullest));
        let needed = arriving().map(|planned| 2 * planned.size.snapshot).sum();
        (needed > free).then(|| Shortfall::Disk {
            address: fullest.address.clone(),
            ranges: list(arriving()),
            needed,
            free,
        })
    }

    /// Returns the moves that bring new data to some of the targets.
    fn arriving(
        &self,
        includes: impl Fn(&ProcessState) -> bool,
    ) -> impl Iterator<Item = &PlannedMove> {
        self.moves.iter().filter(move |planned| {
            let target = self.targets[planned.target];
            includes(target) && !target.has(planned.range)
        })
    }

    /// Returns all processes of a target's machine.
    fn machine_of(&self, at: usize) -> impl Iterator<Item = &ProcessState> {
        self.targets
            .iter()
            .copied()
            .filter(move |other| other.is_beside(self.targets[at]))
    }
}

/// Returns the reason why a process cannot take part in a move now.
fn unavailable(process: &ProcessState) -> Option<Shortfall> {
    let address = process.address.clone();
    if let Some(problem) = process.nats_problem() {
        return Some(Shortfall::Nats {
            address,
            problem: problem.to_owned(),
        });
    }

    if process.status.shared_log.is_none() {
        return Some(Shortfall::NoSharedLog(address));
    }

    // Its memory does not show yet what these ranges will take.
    let ranges = format_ranges(&process.loading());
    (!ranges.is_empty()).then_some(Shortfall::Loading { address, ranges })
}

/// Returns the reason why a range would have no server after its move to a target.
fn unsuitable(source: &ProcessState, target: &ProcessState) -> Option<Shortfall> {
    let address = target.status.server_address.as_ref();
    let is_unknown = address.is_some_and(|it| !source.status.servers_known.contains(it));
    let counts = source.status.ranges_total.zip(target.status.ranges_total);

    let reason = if target.status.site_role == Some(Role::Witness) {
        "it is a witness, which has no data"
    } else if target.status.slave_read_only == Some(true) {
        "it is a read replica"
    } else if target.is_draining {
        "it is being drained itself"
    } else if counts.is_some_and(|(ours, theirs)| ours != theirs) {
        "it has another value of --ranges"
    } else if is_unknown && target.nats_problem().is_none() {
        "it is not known in this cluster, and may have another --shared-log"
    } else {
        return None;
    };
    Some(Shortfall::Uncovered {
        address: target.address.clone(),
        reason,
    })
}

fn list<'a>(moves: impl Iterator<Item = &'a PlannedMove>) -> String {
    format_ranges(&moves.map(|planned| planned.range).collect::<BTreeSet<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::status_with;

    /// Returns a process of the machine that its first letter names.
    fn process(name: &str, hold: &str, fields: &str) -> ProcessState {
        let status = status_with(&format!(
            "machine_id:{} ranges_held:{hold} ranges_caught_up:{hold} draining:0 used_memory:100 \
             used_memory_dataset:0 shared_log:link=up,lag_bytes=0 {fields}",
            &name[..1]
        ));
        ProcessState::new(name.to_owned(), name.to_owned(), hold, status).unwrap()
    }

    /// Drains the ranges 0 and 1, of 100 bytes each. Returns their targets, and the shortfalls.
    fn drain(targets: &[ProcessState]) -> (Vec<usize>, String) {
        let source = process("source", "0-1", "ranges_total:8 servers_known:a");
        let size = RangeSize {
            memory: 100,
            snapshot: 100,
        };
        let mut plan = MovePlan {
            sources: vec![&source],
            targets: targets.iter().collect(),
            moves: [0, 1]
                .map(|range| PlannedMove {
                    range,
                    size,
                    source: 0,
                    target: 0,
                })
                .into(),
            allowance: Allowance::WithHeadroom,
        };

        plan.choose_targets();
        let chosen = plan.moves.iter().map(|planned| planned.target).collect();
        (
            chosen,
            plan.shortfalls().iter().map(ToString::to_string).collect(),
        )
    }

    #[test]
    fn a_refusal_names_what_the_target_lacks() {
        for (fields, part) in [
            (
                "maxmemory:300",
                "200 B of memory for the ranges 0,1, and has 185 B",
            ),
            (
                "disk_size_bytes:900 disk_free_bytes:300",
                "400 B of disk space",
            ),
            ("site_role:witness", "witness"),
            ("slave_read_only:1", "read replica"),
            ("draining:1", "drained"),
            ("ranges_total:4", "--ranges"),
            ("server_address:z", "--shared-log"),
            ("ranges_caught_up:", "loading"),
            ("assignment_problem:timeout assignment_denied:0", "timeout"),
        ] {
            let (_, text) = drain(&[process("a", "2", fields)]);
            assert!(text.contains(part), "{fields}: {text}");
        }
    }

    #[test]
    fn the_processes_of_a_machine_share_its_memory_and_its_disk() {
        for (fields, fits) in [
            ("maxmemory:250", true),
            ("machine_memory:350", false),
            ("disk_size_bytes:900 disk_free_bytes:300", false),
        ] {
            let (chosen, text) = drain(&[process("a0", "2", fields), process("a1", "3", fields)]);
            assert_eq!((chosen, text.is_empty()), (vec![0, 1], fits), "{fields}");
        }
    }

    #[test]
    fn ranges_go_to_a_target_with_room() {
        let targets = [process("a", "2", "maxmemory:150"), process("b", "3-7", "")];
        assert_eq!(drain(&targets), (vec![1, 1], String::new()));
    }

    #[test]
    fn a_holder_needs_no_further_room() {
        assert_eq!(drain(&[process("a", "0-1", "maxmemory:100")]).1, "");
    }

    #[test]
    fn a_server_that_does_not_say_whether_it_is_draining_is_refused() {
        let status =
            status_with("machine_id:a ranges_held:0 ranges_caught_up:0 used_memory_dataset:0");
        let error = ProcessState::new("a:1".to_owned(), String::new(), "0", status).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a:1 does not report the state of its ranges"
        );
    }
}
