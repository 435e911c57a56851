//! The requests of a move to one running process.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::Duration;

use quipu_server::{Role, format_ranges};

use super::plan::RangeSize;
use super::state::ProcessState;
use crate::connection::Access;
use crate::error::{AdminError, Shortfall};
use crate::sites::POLL_INTERVAL;
use crate::units::now;

/// The time within which a server must receive a range.
pub(super) const MOVE_TIMEOUT: Duration = Duration::from_mins(10);

/// The time within which the servers learn that a process has started or left.
pub(super) const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for which a release may keep failing before it is called off.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// The time between two requests to a process that is about to stop. It waits until commands cease.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// The reason for a failed release if another command has changed the wanted ranges.
const INTERFERENCE: &str = "another move or drain has interfered: run them one at a time";

/// A running process, with its state at the time of the latest fetch.
#[derive(Clone)]
pub(super) struct RangeHolder {
    pub(super) access: Access,
    pub(super) state: ProcessState,
}

/// Questions, which change nothing.
impl RangeHolder {
    pub(super) fn fetch(access: &Access) -> Result<Self, AdminError> {
        let id = access.execute(&["CLUSTER", "MYID"])?.concat();
        let hold = access.execute(&["CONFIG", "GET", "hold"])?.pop();
        let hold = hold.unwrap_or_default();
        Ok(Self {
            access: access.clone(),
            state: ProcessState::new(access.address(), id, &hold, access.status()?)?,
        })
    }

    /// Returns true if both are processes of one machine.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        self.state.is_beside(&other.state)
    }

    /// Returns this process, followed by the others of its machine that answer.
    pub(super) fn with_siblings(self) -> Result<Vec<Self>, AdminError> {
        let mut all = Vec::new();
        if !self.state.machine_ranges().is_subset(&self.state.held) {
            all = all_holders(&self.access)?;
            all.retain(|other| other.is_beside(&self) && other.state.id != self.state.id);
        }
        all.insert(0, self);
        Ok(all)
    }

    /// Returns the size of each range. The memory that no key accounts for is divided evenly.
    pub(super) fn measure(&self) -> Result<BTreeMap<u16, RangeSize>, AdminError> {
        let mut sizes = BTreeMap::new();
        for range in &self.state.held {
            sizes.insert(*range, self.measure_keys(*range)?);
        }

        let of_keys = sizes.values().map(|size| size.memory).sum();
        let rest = self.state.dataset.saturating_sub(of_keys);
        for size in sizes.values_mut() {
            size.memory += rest / self.state.held.len() as u64;
            size.snapshot = size.snapshot.min(size.memory);
        }
        Ok(sizes)
    }

    /// Returns the reason why the process could not leave a range once `target` has joined it.
    pub(super) fn obstacle(
        &self,
        range: u16,
        target: &ProcessState,
    ) -> Result<Option<Shortfall>, AdminError> {
        let joining = match target.status.site_role {
            _ if target.held.contains(&range) => "none",
            Some(Role::Voter) => "voter",
            _ => "non-voter",
        };
        let request = ["QUIPU.OBSTACLES", &range.to_string(), joining];
        let reason = self.access.execute(&request)?.pop();
        Ok(reason.map(|reason| Shortfall::Departure {
            address: self.access.address(),
            range,
            reason,
        }))
    }

    /// Returns the address under which the other members know the process.
    pub(super) fn member_address(&self) -> Result<String, AdminError> {
        let members = self.access.execute(&["QUIPU.MEMBERS"])?;
        let own = members
            .as_chunks()
            .0
            .iter()
            .find(|[_, _, state]| state == "this site");
        Ok(own.map_or_else(|| self.access.address(), |[_, address, _]| address.clone()))
    }

    fn measure_keys(&self, range: u16) -> Result<RangeSize, AdminError> {
        let mut size = RangeSize {
            memory: 0,
            snapshot: u64::MAX,
        };
        let mut cursor = Some(0_u64);
        while let Some(position) = cursor {
            let reply = self.access.execute(&[
                "QUIPU.RANGESIZE",
                &range.to_string(),
                &position.to_string(),
            ])?;
            let number = |at: usize| reply.get(at).and_then(|text| text.parse::<u64>().ok());

            cursor = number(0).filter(|next| *next > position);
            size.memory += number(1).unwrap_or(0);
            size.snapshot = number(2).unwrap_or(u64::MAX);
        }
        Ok(size)
    }

    fn refetch(&self) -> Result<ProcessState, AdminError> {
        Ok(Self::fetch(&self.access)?.state)
    }
}

/// The steps of a move.
impl RangeHolder {
    /// Adds a range to the wanted ones. The attempt changes nothing if these differ from the ones that were checked.
    pub(super) fn request_range(&self, range: u16) -> Attempt<()> {
        let checked = &self.state.wanted;
        let is_requested = if checked.contains(&range) {
            self.refetch()?.wanted == *checked
        } else {
            self.replace_hold(checked, &(checked | &[range].into()))?
        };

        let address = self.access.address();
        Ok(is_requested
            .then_some(())
            .ok_or(AdminError::RangeRefused { address, range }))
    }

    /// Waits until the process has the data of a requested range.
    pub(super) fn await_range(
        &self,
        range: u16,
        progress: &mut dyn FnMut(String),
    ) -> Result<(), AdminError> {
        poll(MOVE_TIMEOUT, || {
            let (address, state) = (self.access.address(), self.refetch()?);
            let remark = state
                .nats_problem()
                .map(|problem| format!(", and waits for NATS: {problem}"));
            progress(format!(
                "{address} is receiving range {range}{}",
                remark.unwrap_or_default()
            ));

            let refused = AdminError::RangeRefused { address, range };
            if !state.wanted.contains(&range) {
                return Err(refused);
            }
            Ok((!state.loading().contains(&range))
                .then_some(())
                .ok_or(refused))
        })
    }

    /// Asks the process to pass the home and the stocks of a range to `target`, rather than to any other holder.
    pub(super) fn name_successor(&self, range: u16, target: &Self) -> Result<(), AdminError> {
        // The target refuses to list members while it loads any range.
        let address = poll(MOVE_TIMEOUT, || {
            Self::fetch(&target.access)?;
            Ok(target.member_address())
        })?;
        self.access
            .execute(&["QUIPU.SUCCESSOR", &range.to_string(), &address])
            .map(drop)
    }

    /// Removes a range from the wanted ones, and waits until the process has given it up. Returns true if that was its
    /// last range, so that it has stopped. After a failure, the process wants the range again.
    pub(super) fn release(
        &self,
        range: u16,
        progress: &mut dyn FnMut(String),
    ) -> Result<bool, AdminError> {
        // It refuses until it has received the announcement of another holder.
        let is_last = poll(ANNOUNCEMENT_TIMEOUT, || {
            let state = self.refetch()?;
            let mut rest = &state.wanted - &[range].into();
            // The process stops only with its last shard, so any others have to stay for now.
            if rest.is_empty() {
                rest = &state.held - &[range].into();
            }
            Ok(match self.replace_hold(&state.wanted, &rest) {
                Ok(true) => Ok(rest.is_empty()),
                Ok(false) => Err(self.not_released(range, INTERFERENCE)),
                Err(error) => Err(error),
            })
        })?;

        let result = self.await_release(range, is_last, progress);
        if result.is_err() {
            // Otherwise it would leave at some later time, when nobody expects that.
            self.call_off_release(range)?;
        }
        result.map(|()| is_last)
    }

    /// Waits until this process has `member` only in the ranges that both still hold. That tells a drain from a crash,
    /// and a split that follows at once does not wait for it. `source` is that member, unless it has stopped.
    pub(super) fn await_departure(
        &self,
        member: &str,
        source: Option<&Self>,
    ) -> Result<(), AdminError> {
        poll(2 * ANNOUNCEMENT_TIMEOUT, || {
            let common = match source {
                Some(source) => (&source.refetch()?.held & &self.refetch()?.held).len(),
                None => 0,
            };
            let is_gone = self
                .access
                .execute(&["QUIPU.MEMBERS"])
                .is_ok_and(|members| {
                    let members = members.as_chunks().0.iter();
                    members.filter(|[_, address, _]| address == member).count() <= common
                });
            Ok(is_gone
                .then_some(())
                .ok_or_else(|| AdminError::StillMember(member.to_owned())))
        })
    }

    fn await_release(
        &self,
        range: u16,
        is_last: bool,
        progress: &mut dyn FnMut(String),
    ) -> Result<(), AdminError> {
        let address = self.access.address();
        let failed = |reason: &str| self.not_released(range, reason);
        let pending = || Ok(Err(failed("see its log")));
        let (mut last_request, mut last_healthy) = (now(), now());

        poll(MOVE_TIMEOUT, || {
            progress(format!("{address} is handing over range {range}"));
            if is_last && self.access.is_closed() {
                return Ok(Ok(()));
            }
            if is_last && last_request.elapsed() < QUIET_PERIOD {
                return pending();
            }

            let state = self.refetch();
            last_request = now();
            let state = match state {
                Err(_) if is_last => return pending(),
                state => state?,
            };
            if state.wanted.contains(&range) || is_last && !state.wanted.is_empty() {
                return Err(failed(INTERFERENCE));
            }
            if !state.held.contains(&range) {
                return Ok(Ok(()));
            }

            match state
                .nats_problem()
                .or(state.status.release_problem.as_deref())
            {
                Some(problem) if last_healthy.elapsed() > RETRY_TIMEOUT => {
                    return Err(failed(problem));
                }
                Some(_) => {}
                None => last_healthy = now(),
            }
            pending()
        })
    }

    /// Makes the process want a range again, if it still runs and holds that range.
    fn call_off_release(&self, range: u16) -> Result<(), AdminError> {
        while let Ok(ProcessState { wanted, held, .. }) = self.refetch()
            && held.contains(&range)
            && !wanted.contains(&range)
        {
            if self.replace_hold(&wanted, &(&wanted | &[range].into()))? {
                break;
            }
        }
        Ok(())
    }

    /// Sets the wanted ranges by compare-and-swap. Returns false, and changes nothing, if they are not the `expected`
    /// ones.
    fn replace_hold(
        &self,
        expected: &BTreeSet<u16>,
        ranges: &BTreeSet<u16>,
    ) -> Result<bool, AdminError> {
        let list = format_ranges(ranges);
        let value = if list.is_empty() { "none" } else { &list };
        let request = ["QUIPU.HOLD", &format_ranges(expected), value];
        Ok(self.access.execute(&request)? == ["1"])
    }

    fn not_released(&self, range: u16, reason: &str) -> AdminError {
        AdminError::RangeNotReleased {
            address: self.access.address(),
            range,
            reason: reason.to_owned(),
        }
    }
}

/// Returns the processes that a server knows, and that answer.
pub(super) fn all_holders(server: &Access) -> Result<Vec<RangeHolder>, AdminError> {
    let nodes = server.execute(&["CLUSTER", "NODES"])?.concat();
    let addresses: BTreeSet<_> = nodes
        .lines()
        .filter_map(|node| node.split([' ', '@']).nth(1))
        .collect();

    let fetch = |address| RangeHolder::fetch(&server.with_address(address)).ok();
    Ok(addresses.into_iter().filter_map(fetch).collect())
}

/// The result of one attempt. The outer error is final, and the inner one counts only after a timeout.
pub(super) type Attempt<T> = Result<Result<T, AdminError>, AdminError>;

#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
pub(super) fn poll<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Attempt<T>,
) -> Result<T, AdminError> {
    let begin = now();
    loop {
        let result = attempt()?;
        if result.is_ok() || begin.elapsed() > timeout {
            return result;
        }
        sleep(POLL_INTERVAL);
    }
}
