//! Moves of ranges between running servers: one range, or all those of a machine.
//!
//! A command first checks the state that all its moves would leave, and changes nothing if it refuses. `plan.rs` has
//! those checks, `state.rs` their inputs, and `holder.rs` the requests to a process.

mod holder;
mod plan;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_server::format_ranges;

use crate::connection::Access;
use crate::error::{AdminError, Shortfall};
use crate::units::now;
use holder::{ANNOUNCEMENT_TIMEOUT, Attempt, MOVE_TIMEOUT, RangeHolder, all_holders, poll};
use plan::{Allowance, MovePlan, PlannedMove, RangeSize};

/// The time for which a failed check is repeated. An election, or a server that has just started, settles within it.
const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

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

/// Gives a range to the server `to`, and waits until the server `from` has released it. A process stops after its last
/// range. With `is_forced`, the target's memory and disk are not checked.
pub fn move_range(
    range: u16,
    from: &Access,
    to: &Access,
    is_forced: bool,
    progress: &mut dyn FnMut(String),
) -> Result<RangeMoved, AdminError> {
    Mover::new(is_forced, progress).move_range(range, from, to)
}

/// Moves all ranges of a machine to other machines, or to those in `targets`. The machine then leaves its cluster, and
/// stops. `on_move` gets each finished move.
pub fn drain(
    machine: &Access,
    targets: &[Access],
    is_forced: bool,
    progress: &mut dyn FnMut(String),
    on_move: &mut dyn FnMut(RangeMoved),
) -> Result<(), AdminError> {
    let mut mover = Mover::new(is_forced, progress);
    let ((own, others), plan) = mover.until_approved(|mover| {
        let (own, others) = poll(ANNOUNCEMENT_TIMEOUT, || survey(machine, targets))?;
        let mut plan = mover.plan(&own, &others)?;
        plan.choose_targets();

        check(&plan, &own)?;
        let planned = plan.moves;
        Ok(((own, others), planned))
    })?;

    // Each move is checked again, because the cluster can change meanwhile. It may use up the headroom.
    if !is_forced {
        mover.allowance = Allowance::All;
    }
    'processes: for (at, source) in own.iter().enumerate() {
        for PlannedMove { range, target, .. } in plan.iter().filter(|planned| planned.source == at)
        {
            let done = match mover.move_range(*range, &source.access, &others[*target].access) {
                Err(AdminError::RangeNotHeld { .. }) if !source.state.wanted.contains(range) => {
                    continue;
                }
                result => result.map_err(|error| AdminError::DrainInterrupted(error.into()))?,
            };

            let has_stopped = done.has_stopped;
            on_move(done);
            if has_stopped {
                continue 'processes;
            }
        }
        return Err(AdminError::NotDrained(source.access.address()));
    }
    Ok(())
}

/// The state of one command.
struct Mover<'a> {
    allowance: Allowance,
    /// The sizes of the ranges that were measured. That reads all keys, so it is done once.
    sizes: BTreeMap<u16, RangeSize>,
    progress: &'a mut dyn FnMut(String),
}

impl<'a> Mover<'a> {
    fn new(is_forced: bool, progress: &'a mut dyn FnMut(String)) -> Self {
        Self {
            allowance: if is_forced {
                Allowance::Unlimited
            } else {
                Allowance::WithHeadroom
            },
            sizes: BTreeMap::new(),
            progress,
        }
    }

    fn move_range(
        &mut self,
        range: u16,
        from: &Access,
        to: &Access,
    ) -> Result<RangeMoved, AdminError> {
        // The check takes time, so it is repeated if another move has changed the target meanwhile.
        let (source, target, member) = poll(MOVE_TIMEOUT, || {
            let (source, target) =
                self.until_approved(|mover| mover.check_move(range, from, to))?;
            let member = poll(ANNOUNCEMENT_TIMEOUT, || Ok(source.member_address()))?;
            let request = target.request_range(range)?;
            Ok(request.map(|()| (source, target, member)))
        })?;

        target.await_range(range, self.progress)?;
        source.name_successor(range, &target)?;
        let has_stopped = source.release(range, self.progress)?;
        target.await_departure(&member, (!has_stopped).then_some(&source))?;

        Ok(RangeMoved {
            range,
            to: target.access.address(),
            has_lost_copy: target.state.wanted.contains(&range),
            has_stopped,
        })
    }

    /// Returns the source and the target of a move that may begin.
    fn check_move(
        &mut self,
        range: u16,
        from: &Access,
        to: &Access,
    ) -> Result<(RangeHolder, RangeHolder), AdminError> {
        let (source, target) = (RangeHolder::fetch(from)?, RangeHolder::fetch(to)?);
        let state = &source.state;
        if state.id == target.state.id {
            return Err(AdminError::SameServer);
        }
        if !state.has(range) {
            return Err(AdminError::RangeNotHeld {
                address: from.address(),
                range,
                held: format_ranges(&state.held),
            });
        }
        if source.is_beside(&target) {
            return Err(AdminError::SameMachine {
                address: to.address(),
                range,
            });
        }

        // The processes of a machine share the directory of a range.
        let targets = target.with_siblings()?;
        let at = targets
            .iter()
            .position(|target| target.state.has(range))
            .unwrap_or(0);

        let sources = std::slice::from_ref(&source);
        let mut plan = self.plan(sources, &targets)?;
        plan.moves.retain(|planned| planned.range == range);
        plan.moves[0].target = at;
        check(&plan, sources)?;
        Ok((source, targets[at].clone()))
    }

    /// Returns the plan that moves all ranges of the sources to the first target.
    fn plan<'b>(
        &mut self,
        sources: &'b [RangeHolder],
        targets: &'b [RangeHolder],
    ) -> Result<MovePlan<'b>, AdminError> {
        let mut moves = Vec::new();
        for (at, source) in sources.iter().enumerate() {
            let state = &source.state;
            let is_measured = state
                .held
                .iter()
                .all(|range| self.sizes.contains_key(range));
            if !is_measured && state.loading().is_empty() {
                (self.progress)(format!("measuring the ranges of {}", state.address));
                self.sizes.extend(source.measure()?);
            }

            moves.extend(state.held.union(&state.wanted).map(|range| PlannedMove {
                range: *range,
                size: self.sizes.get(range).copied().unwrap_or_default(),
                source: at,
                target: 0,
            }));
        }

        let states =
            |holders: &'b [RangeHolder]| holders.iter().map(|holder| &holder.state).collect();
        Ok(MovePlan {
            sources: states(sources),
            targets: states(targets),
            moves,
            allowance: self.allowance,
        })
    }

    /// Repeats a check until it passes, or has kept refusing for [`CHECK_TIMEOUT`]. The time for which a process loads
    /// ranges does not count.
    fn until_approved<T>(
        &mut self,
        mut check: impl FnMut(&mut Self) -> Result<T, AdminError>,
    ) -> Result<T, AdminError> {
        let mut since = now();
        poll(MOVE_TIMEOUT, || {
            let shortfalls = match check(self) {
                Err(AdminError::MoveRefused(shortfalls)) => shortfalls,
                result => return result.map(Ok),
            };

            let is_loading =
                |shortfall: &&Shortfall| matches!(shortfall, Shortfall::Loading { .. });
            if let Some(loading) = shortfalls.iter().find(is_loading) {
                (self.progress)(loading.to_string());
                since = now();
            }
            let refusal = AdminError::MoveRefused(shortfalls);
            if since.elapsed() > CHECK_TIMEOUT {
                Err(refusal)
            } else {
                Ok(Err(refusal))
            }
        })
    }
}

/// Fails with everything that a plan lacks.
fn check(plan: &MovePlan<'_>, sources: &[RangeHolder]) -> Result<(), AdminError> {
    let mut shortfalls = plan.shortfalls();
    for planned in &plan.moves {
        shortfalls
            .extend(sources[planned.source].obstacle(planned.range, plan.targets[planned.target])?);
    }

    if shortfalls.is_empty() {
        Ok(())
    } else {
        Err(AdminError::MoveRefused(shortfalls))
    }
}

/// The processes of a machine, and those that may take its ranges.
type DrainParties = (Vec<RangeHolder>, Vec<RangeHolder>);

/// Finds the processes for a drain. The one at the given address is last, so that an interrupted drain can be repeated.
fn survey(machine: &Access, targets: &[Access]) -> Attempt<DrainParties> {
    let first = RangeHolder::fetch(machine)?;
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
            others.extend(target.clone().with_siblings()?);
        }
    }
    // Ranges would lose a copy although their new machine has been started.
    let joining = &first.state.status.servers_joining;
    if !joining.is_empty() && targets.is_empty() {
        return Ok(Err(AdminError::StillJoining(joining.join(","))));
    }
    if others.is_empty() {
        return Ok(Err(AdminError::NoTarget));
    }

    let mut missing = first.state.machine_ranges();
    own.retain(|process| process.state.id != first.state.id);
    own.push(first);
    missing.retain(|range| !own.iter().any(|process| process.state.has(*range)));
    if !missing.is_empty() {
        return Ok(Err(AdminError::ProcessMissing(format_ranges(&missing))));
    }
    Ok(Ok((own, others)))
}
