//! `quipu reclaim`.

use std::process::ExitCode;

use clap::Args;
use quipu_admin::sites::reclaim;

use super::connection::AccessFlags;
use crate::exit::Exit;
use crate::terminal::print_line;

/// Recover the inventory that a lost site held.
///
/// Units are lost with the data directory that owns them, and `quipu doctor` lists them. This command moves them to
/// running sites, in all ranges and databases. All members must be linked. Each unit returns once, even if the command
/// runs twice or at several sites.
///
/// Sales that had reached no other site are not deducted. Make sure that a forgotten site no longer runs.
#[derive(Args, Debug)]
pub struct ReclaimCommand {
    /// Stocks to reclaim; all by default
    #[arg(value_name = "KEY")]
    keys: Vec<String>,
    /// Write the units off instead, as after a refill with QUIPU.STOCK ADD
    #[arg(long)]
    discard: bool,
    #[command(flatten)]
    server: AccessFlags,
}

impl ReclaimCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let mut total: u64 = 0;
        let result = reclaim(
            &self.server.access(),
            &self.keys,
            self.discard,
            &mut |found| {
                total = total.saturating_add(found.units);
                for (database, key, units) in &found.listed {
                    let key = key.escape_debug();
                    print_line(match database {
                        0 => format!("{key}: {units}"),
                        _ => format!("{key} in database {database}: {units}"),
                    });
                }
                if let more @ 1.. = found.keys.saturating_sub(found.listed.len() as u64) {
                    print_line(format!("and {more} more"));
                }
            },
        );

        let state = if self.discard {
            "written off"
        } else {
            "on sale again"
        };
        if result.is_err() && total > 0 {
            print_line(format!(
                "only the units above are {state}: fix the error at the server that it names, and run the command again"
            ));
        }
        result?;

        print_line(match total {
            0 if !self.keys.is_empty() => "no lost units were found under these keys".to_owned(),
            0 => "no lost units were found".to_owned(),
            1 => format!("1 unit is {state}"),
            _ => format!("{total} units are {state}"),
        });
        Ok(ExitCode::SUCCESS)
    }
}
