//! The move of a range from one running server to another.

use std::thread::sleep;
use std::time::Duration;

use super::POLL_INTERVAL;
use crate::connection::Access;
use crate::error::AdminError;
use crate::units::now;

/// The time within which a server must receive a range.
const MOVE_TIMEOUT: Duration = Duration::from_mins(10);

/// The result of a move.
pub struct RangeMoved {
    /// True if the target held the range before, so that the range now has one copy less.
    pub has_lost_copy: bool,
}

/// Gives a range to the server `to`, and waits until the server `from` has released it.
#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
pub fn move_range(
    range: u16,
    from: &Access,
    to: &Access,
    progress: &mut dyn FnMut(String),
) -> Result<RangeMoved, AdminError> {
    let id = ["CLUSTER", "MYID"];
    if from.execute(&id)? == to.execute(&id)? {
        return Err(AdminError::SameServer);
    }

    let number = range.to_string();
    let mut remaining = assigned_ranges(from)?;
    if !remaining.contains(&number) {
        return Err(AdminError::RangeNotHeld {
            address: from.address(),
            range,
            held: remaining.join(","),
        });
    }
    remaining.retain(|held| *held != number);
    if remaining.is_empty() {
        return Err(AdminError::LastRange);
    }

    let target_ranges = assigned_ranges(to)?;
    let with_range = format!("{},{range}", target_ranges.join(","));
    to.execute(&["CONFIG", "SET", "hold", &with_range])?;

    let begin = now();
    // The source refuses to drop the range until the target has its data.
    while let Err(error) = from.execute(&["CONFIG", "SET", "hold", &remaining.join(",")]) {
        if begin.elapsed() > MOVE_TIMEOUT {
            return Err(error);
        }
        let address = to.address();
        if !assigned_ranges(to)?.contains(&number) {
            return Err(AdminError::RangeRefused { address, range });
        }
        progress(format!("{address} is receiving range {range}"));
        sleep(POLL_INTERVAL);
    }

    while has_range_data(from, &number)? {
        let address = from.address();
        if begin.elapsed() > MOVE_TIMEOUT {
            return Err(AdminError::RangeNotReleased { address, range });
        }
        progress(format!("{address} is handing over range {range}"));
        sleep(POLL_INTERVAL);
    }

    Ok(RangeMoved {
        has_lost_copy: target_ranges.contains(&number),
    })
}

/// Returns the ranges in the server's setting `hold`. It may not have received all of them yet.
fn assigned_ranges(server: &Access) -> Result<Vec<String>, AdminError> {
    let setting = server
        .execute(&["CONFIG", "GET", "hold"])?
        .pop()
        .unwrap_or_default();
    Ok(setting.split(',').map(str::to_owned).collect())
}

/// Returns true while a server has the data of a range, even if it no longer should.
fn has_range_data(server: &Access, range: &str) -> Result<bool, AdminError> {
    let info = server.execute(&["INFO", "cluster"])?.concat();
    let held = info
        .lines()
        .find_map(|line| line.strip_prefix("ranges_held:"))
        .unwrap_or_default();
    Ok(held.split(',').any(|held| held == range))
}
