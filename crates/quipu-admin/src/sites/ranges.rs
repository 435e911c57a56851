//! Moves of ranges between running servers: one range, or all those of a machine.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use quipu_server::{format_ranges, numbers};

use super::POLL_INTERVAL;
use super::election::parse_info_fields;
use crate::connection::Access;
use crate::error::AdminError;
use crate::units::now;

/// The time within which a server must receive or release a range.
const MOVE_TIMEOUT: Duration = Duration::from_mins(10);

/// The time within which the servers learn that a process has started or left.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(15);

/// The result of a move.
pub struct RangeMoved {
    /// The number of the range.
    pub range: u16,
    /// The address of the process that holds it now.
    pub to: String,
    /// True if the target held the range before, so that the range now has one copy less.
    pub has_lost_copy: bool,
    /// True if it was the last range of its process, which has stopped.
    pub has_stopped: bool,
}

/// The ranges of a running process.
struct RangeHolder {
    access: Access,
    id: String,
    /// The id that all processes of its machine share. Releases up to 0.1.4 report none.
    machine: Option<String>,
    /// The ranges of all those processes, according to the layout.
    machine_ranges: BTreeSet<u16>,
    /// Its setting `hold`. It may not have received all of these yet.
    wanted: BTreeSet<u16>,
    /// The ranges of which it has data, even if it no longer should.
    held: BTreeSet<u16>,
    caught_up: BTreeSet<u16>,
    /// The addresses of the processes that it knows to be loading their first ranges.
    joining: String,
}

/// Gives a range to the server `to`, and waits until the server `from` has released it. A process stops after its last
/// range.
pub fn move_range(
    range: u16,
    from: &Access,
    to: &Access,
    progress: &mut dyn FnMut(String),
) -> Result<RangeMoved, AdminError> {
    let mut source = RangeHolder::fetch(from)?;
    let mut target = RangeHolder::fetch(to)?;
    if source.id == target.id {
        return Err(AdminError::SameServer);
    }
    if !source.wanted.remove(&range) && !source.held.contains(&range) {
        return Err(AdminError::RangeNotHeld {
            address: from.address(),
            range,
            held: format_ranges(&source.held),
        });
    }

    // The process stops only with its last shard, so any others have to stay for now.
    if source.wanted.is_empty() {
        source
            .wanted
            .extend(source.held.iter().filter(|held| **held != range));
    }
    let has_stopped = source.wanted.is_empty();
    if has_stopped && source.machine.is_none() {
        return Err(AdminError::CannotDrain(from.address()));
    }

    // The processes of a machine share the directory of a range.
    if target.machine_ranges.contains(&range) && !target.has(range) && !target.is_beside(&source) {
        let sibling = all_holders(to)?
            .into_iter()
            .find(|other| other.is_beside(&target) && other.has(range));
        target = sibling.unwrap_or(target);
    }

    let has_lost_copy = !target.wanted.insert(range);
    target.acquire(range, progress)?;
    source.name_successor(range, &target)?;
    let member = source.member_address();
    source.release(range, progress)?;

    // A running source stays a member of the ranges that both still have. It leaves this one in any case, but a split that
    // follows at once would wait for it.
    let common = source
        .held
        .iter()
        .filter(|held| **held != range && target.has(**held))
        .count();
    let departure = member.and_then(|member| target.await_departure(&member, common));
    if has_stopped {
        departure?;
    }
    Ok(RangeMoved {
        range,
        to: target.access.address(),
        has_lost_copy,
        has_stopped,
    })
}

/// Moves all ranges of a machine to other machines, or to those in `targets`. The machine then leaves its cluster, and
/// stops. `on_move` gets each finished move.
pub fn drain(
    machine: &Access,
    targets: &[Access],
    progress: &mut dyn FnMut(String),
    on_move: &mut dyn FnMut(RangeMoved),
) -> Result<(), AdminError> {
    let (own, mut others) = poll(ANNOUNCEMENT_TIMEOUT, || survey(machine, targets))?;

    for source in own {
        // Unwanted ranges go first, because the process may release them by itself.
        for range in source
            .held
            .difference(&source.wanted)
            .chain(&source.wanted)
            .copied()
        {
            let Some(at) = choose_target(&others, range) else {
                return Err(AdminError::NoTarget);
            };
            match move_range(range, &source.access, &others[at].access, progress) {
                Err(AdminError::RangeNotHeld { .. }) if !source.wanted.contains(&range) => {}
                moved => on_move(moved?),
            }
            others[at].wanted.insert(range);
        }
    }
    Ok(())
}

/// The processes of a machine, and those that may take its ranges.
type DrainParties = (Vec<RangeHolder>, Vec<RangeHolder>);

/// Finds the processes for a drain. The one at the given address is last, so that an interrupted drain can be repeated.
fn survey(machine: &Access, targets: &[Access]) -> Attempt<DrainParties> {
    let first = RangeHolder::fetch(machine)?;
    if first.machine.is_none() {
        return Err(AdminError::CannotDrain(machine.address()));
    }
    let targets = targets
        .iter()
        .map(RangeHolder::fetch)
        .collect::<Result<Vec<_>, _>>()?;
    if targets.iter().any(|target| target.is_beside(&first)) {
        return Err(AdminError::SameServer);
    }

    let (mut own, mut others): DrainParties = all_holders(machine)?
        .into_iter()
        .partition(|other| other.is_beside(&first));
    others
        .retain(|other| targets.is_empty() || targets.iter().any(|target| target.is_beside(other)));
    // The slot map of a server lacks the other regions.
    for target in &targets {
        if !others.iter().any(|other| other.is_beside(target)) {
            others.extend(
                all_holders(&target.access)?
                    .into_iter()
                    .filter(|other| other.is_beside(target)),
            );
        }
    }
    // Ranges would lose a copy although their new machine has been started.
    if !first.joining.is_empty() && (targets.is_empty() || others.is_empty()) {
        return Ok(Err(AdminError::StillJoining(first.joining)));
    }
    if others.is_empty() {
        return Ok(Err(AdminError::NoTarget));
    }

    let mut missing = first.machine_ranges.clone();
    own.retain(|process| process.id != first.id);
    own.push(first);
    missing.retain(|range| !own.iter().any(|process| process.has(*range)));
    if !missing.is_empty() {
        return Ok(Err(AdminError::ProcessMissing(format_ranges(&missing))));
    }
    Ok(Ok((own, others)))
}

/// Returns the index of the process with the fewest ranges. Machines that lack the range come first, so that it keeps
/// its number of copies.
fn choose_target(candidates: &[RangeHolder], range: u16) -> Option<usize> {
    (0..candidates.len()).min_by_key(|at| {
        let process = &candidates[*at];
        let is_on_machine = candidates
            .iter()
            .any(|other| other.is_beside(process) && other.wanted.contains(&range));
        (is_on_machine, !process.has(range), process.wanted.len())
    })
}

/// Returns the processes that a server knows, and that answer.
fn all_holders(server: &Access) -> Result<Vec<RangeHolder>, AdminError> {
    let nodes = server.execute(&["CLUSTER", "NODES"])?.concat();
    let addresses: BTreeSet<_> = nodes
        .lines()
        .filter_map(|node| node.split([' ', '@']).nth(1))
        .collect();
    Ok(addresses
        .into_iter()
        .filter_map(|address| RangeHolder::fetch(&server.with_address(address)).ok())
        .collect())
}

impl RangeHolder {
    fn fetch(access: &Access) -> Result<Self, AdminError> {
        let id = access.execute(&["CLUSTER", "MYID"])?.concat();
        let hold = access.execute(&["CONFIG", "GET", "hold"])?.pop();
        let info = access.execute(&["INFO", "cluster"])?.concat();

        let fields = parse_info_fields(&info);
        let field = |wanted| {
            fields
                .iter()
                .find(|(name, _)| *name == wanted)
                .map(|(_, value)| *value)
        };
        let ranges = |text: Option<&str>| text.and_then(numbers).into_iter().flatten().collect();
        Ok(Self {
            access: access.clone(),
            id,
            machine: field("machine_id").map(str::to_owned),
            machine_ranges: ranges(field("machine_ranges")),
            wanted: ranges(hold.as_deref()),
            held: ranges(field("ranges_held")),
            joining: field("servers_joining").unwrap_or_default().to_owned(),
            caught_up: ranges(field("ranges_caught_up").or_else(|| field("ranges_held"))),
        })
    }

    fn has(&self, range: u16) -> bool {
        self.wanted.contains(&range) || self.held.contains(&range)
    }

    /// Returns true if both are processes of one machine.
    fn is_beside(&self, other: &Self) -> bool {
        self.id == other.id || self.machine.is_some() && self.machine == other.machine
    }

    /// Sends the wanted ranges to the process.
    fn set_hold(&self) -> Result<(), AdminError> {
        let list = format_ranges(&self.wanted);
        let value = if list.is_empty() { "none" } else { &list };
        self.access
            .execute(&["CONFIG", "SET", "hold", value])
            .map(drop)
    }

    /// Waits until the process has the data of a range that was added to its wanted ones.
    fn acquire(&self, range: u16, progress: &mut dyn FnMut(String)) -> Result<(), AdminError> {
        self.set_hold()?;
        poll(MOVE_TIMEOUT, || {
            let address = self.access.address();
            progress(format!(
                "{address} is receiving range {range}{}",
                self.obstacle()
            ));

            let state = Self::fetch(&self.access)?;
            let refused = AdminError::RangeRefused { address, range };
            if !state.wanted.contains(&range) {
                return Err(refused);
            }
            Ok(state
                .caught_up
                .contains(&range)
                .then_some(())
                .ok_or(refused))
        })
    }

    /// Asks the process to pass the home and the stocks of a range to `target`, rather than to any other holder.
    fn name_successor(&self, range: u16, target: &Self) -> Result<(), AdminError> {
        // Releases up to 0.1.4 lack the command.
        if self.machine.is_none() {
            return Ok(());
        }

        // The target refuses to list members while it loads any range.
        let address = poll(MOVE_TIMEOUT, || {
            Self::fetch(&target.access)?;
            Ok(target.member_address())
        })?;
        self.access
            .execute(&["QUIPU.SUCCESSOR", &range.to_string(), &address])
            .map(drop)
    }

    /// Returns a remark for a line of progress if the process cannot use the shared log, or else an empty string.
    fn obstacle(&self) -> String {
        let info = self
            .access
            .execute(&["INFO", "replication"])
            .unwrap_or_default()
            .concat();
        parse_info_fields(&info)
            .iter()
            .find(|(name, _)| *name == "shared_log_problem")
            .map(|(_, problem)| format!(", and waits for NATS: {problem}"))
            .unwrap_or_default()
    }

    /// Waits until the process has given up a range that was removed from its wanted ones.
    fn release(&self, range: u16, progress: &mut dyn FnMut(String)) -> Result<(), AdminError> {
        // It refuses until it has received the announcement of another holder.
        poll(MOVE_TIMEOUT, || {
            Self::fetch(&self.access)?;
            Ok(self.set_hold())
        })?;

        poll(MOVE_TIMEOUT, || {
            let address = self.access.address();
            progress(format!("{address} is handing over range {range}"));

            let is_released = if self.wanted.is_empty() {
                // A stopping server waits until commands cease, so this sends none.
                self.access.is_closed()
            } else {
                !Self::fetch(&self.access)?.held.contains(&range)
            };
            Ok(is_released
                .then_some(())
                .ok_or(AdminError::RangeNotReleased { address, range }))
        })
    }

    /// Returns the address under which the other members know the process.
    fn member_address(&self) -> Result<String, AdminError> {
        let members = self.access.execute(&["QUIPU.MEMBERS"])?;
        let own = members
            .as_chunks()
            .0
            .iter()
            .find(|[_, _, state]| state == "this site");
        Ok(own.map_or_else(|| self.access.address(), |[_, address, _]| address.clone()))
    }

    /// Waits until this process has another one as a member of at most `common` ranges. That tells a drain from a crash.
    fn await_departure(&self, member: &str, common: usize) -> Result<(), AdminError> {
        poll(ANNOUNCEMENT_TIMEOUT, || {
            let members = self.access.execute(&["QUIPU.MEMBERS"]);
            let is_gone = members.is_ok_and(|members| {
                members
                    .as_chunks()
                    .0
                    .iter()
                    .filter(|[_, address, _]| address == member)
                    .count()
                    <= common
            });
            Ok(is_gone
                .then_some(())
                .ok_or_else(|| AdminError::StillMember(member.to_owned())))
        })
    }
}

/// The result of one attempt. The outer error is final, and the inner one counts only after a timeout.
type Attempt<T> = Result<Result<T, AdminError>, AdminError>;

#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
fn poll<T>(timeout: Duration, mut attempt: impl FnMut() -> Attempt<T>) -> Result<T, AdminError> {
    let begin = now();
    loop {
        let result = attempt()?;
        if result.is_ok() || begin.elapsed() > timeout {
            return result;
        }
        sleep(POLL_INTERVAL);
    }
}
