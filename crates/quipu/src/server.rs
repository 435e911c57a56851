//! The parts of the command line that need the feature `server`: its commands, the dashboard, tests of
//! Redis-compatible servers, and the allocator.
//!
//! The rest of the crate uses only the items of this file. `without_server.rs` has a stand-in for each.

mod backup;
mod connection;
mod dashboard;
mod doctor;
mod import;
mod memory;
mod repair;
mod serve;
mod sites;
mod testing;
mod token;

pub(crate) use backup::BackupCommand;
pub(crate) use dashboard::show as show_dashboard;
pub(crate) use doctor::DoctorCommand;
pub(crate) use import::ImportCommand;
pub(crate) use quipu_harness::world::servers::Address;
pub(crate) use repair::RepairCommand;
pub(crate) use serve::{ServeCommand, respell};
pub(crate) use sites::{ForgetCommand, HomeCommand, MembersCommand, MoveCommand};
pub(crate) use testing::{check_workload, run_test};
pub(crate) use token::TokenCommand;

use crate::exit::Exit;

/// Returns the server's part of `--version`.
pub(crate) fn version() -> String {
    format!("storage format {}", quipu_server::FORMAT)
}

/// Succeeds, because this build has the server. The stand-in fails, and names `_usage` in its message.
#[expect(clippy::unnecessary_wraps, reason = "the stand-in fails")]
pub(crate) const fn require(_usage: &str) -> Result<(), Exit> {
    Ok(())
}

/// Formats a size with a decimal unit, for progress lines and totals.
fn format_size(bytes: u64) -> String {
    match bytes {
        ..1000 => format!("{bytes} B"),
        1000..1_000_000 => format!("{} kB", bytes / 1000),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_megabyte_is_a_million_bytes() {
        assert_eq!(format_size(100 << 20), "104.9 MB");
    }

    #[test]
    fn a_small_size_is_not_rounded_to_zero() {
        let sizes = [1, 999, 1000, 49_999, 1_000_000].map(format_size);
        assert_eq!(sizes, ["1 B", "999 B", "1 kB", "49 kB", "1.0 MB"]);
    }
}
