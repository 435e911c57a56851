//! The units of stocks that no site can sell, and their reclaim in all ranges.

use std::collections::BTreeSet;
use std::io;
use std::thread::sleep;
use std::time::Duration;

use quipu_server::format_ranges;

use super::POLL_INTERVAL;
use crate::connection::Access;
use crate::error::AdminError;
use crate::units::now;

/// The longest time to wait for another reclaim.
const BUSY_TIMEOUT: Duration = Duration::from_mins(1);

/// A server's reply to `QUIPU.LOST` or `QUIPU.RECLAIM`.
#[derive(Default)]
pub struct LostUnits {
    /// The number of units.
    pub units: u64,
    /// The number of stocks that they belong to.
    pub keys: u64,
    /// The database, the key and the units of the first of these stocks.
    pub listed: Vec<(u64, String, u64)>,
    /// True if the server has not finished counting.
    pub(crate) is_counting: bool,
}

impl LostUnits {
    /// Parses the flat form of the reply, which ends with the list.
    pub(crate) fn parse(reply: &[String]) -> Self {
        let number = |text: &String| text.parse().unwrap_or(0);
        let after = |name: &str| {
            let at = reply.iter().position(|text| text == name);
            at.map_or(&[][..], |at| &reply[at + 1..])
        };
        let field = |name| after(name).first().map_or(0, number);

        let rows = after("stocks").as_chunks().0.iter();
        Self {
            units: field("units"),
            keys: field("keys"),
            is_counting: field("counting") > 0,
            listed: rows
                .map(|[database, key, units]| (number(database), key.clone(), number(units)))
                .collect(),
        }
    }
}

/// Puts the lost units of some stocks on sale again, or writes them off. No `keys` stand for all. `on_reclaim` gets the
/// result of each server that takes part.
pub fn reclaim(
    access: &Access,
    keys: &[String],
    discards: bool,
    on_reclaim: &mut dyn FnMut(LostUnits),
) -> Result<(), AdminError> {
    let mut args = vec!["QUIPU.RECLAIM"];
    args.extend(discards.then_some("DISCARD"));
    args.extend((!keys.is_empty()).then_some("KEYS"));
    args.extend(keys.iter().map(String::as_str));

    for server in servers_of_all_ranges(access)? {
        let reply = call_when_free(&server, &args).map_err(|error| server.failed(error))?;
        on_reclaim(LostUnits::parse(&reply));
    }
    Ok(())
}

/// Sends a command until no other reclaim is in its way.
#[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
fn call_when_free(server: &Access, args: &[&str]) -> io::Result<Vec<String>> {
    let remote = server.remote()?;
    let mut connection = remote.open()?;
    connection.wait_while_alive(&remote)?;

    let begin = now();
    loop {
        match connection.call(args) {
            Err(error)
                if error.to_string().starts_with("TRYAGAIN") && begin.elapsed() < BUSY_TIMEOUT =>
            {
                sleep(POLL_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Returns servers that accept writes, and together hold all ranges. The given one is preferred.
fn servers_of_all_ranges(access: &Access) -> Result<Vec<Access>, AdminError> {
    let status = access.status()?;
    if !status.cluster_enabled {
        return Ok(vec![access.clone()]);
    }

    let count = access.execute(&["CONFIG", "GET", "ranges"])?.pop();
    let count = count.and_then(|count| count.parse().ok()).unwrap_or(1);
    let mut missing: BTreeSet<u16> = (0..count).collect();

    let nodes = access.execute(&["CLUSTER", "NODES"])?.concat();
    let others = nodes
        .lines()
        .filter_map(|node| node.split([' ', '@']).nth(1))
        .chain(status.servers_of_other_regions.iter().map(String::as_str))
        .map(|address| access.with_address(address));

    let mut servers = Vec::new();
    for server in std::iter::once(access.clone()).chain(others) {
        let held = server.status().ok().and_then(|it| it.ranges_caught_up);
        let held = held.unwrap_or_default();
        if held.iter().any(|range| missing.contains(range)) {
            missing.retain(|range| !held.contains(range));
            servers.push(server);
        }
        if missing.is_empty() {
            return Ok(servers);
        }
    }
    Err(AdminError::RangesUnserved(format_ranges(&missing)))
}
