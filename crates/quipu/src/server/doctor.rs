//! `quipu doctor`: reports races, faults and unsafe settings.

use std::process::ExitCode;

use clap::Args;
use quipu_admin::doctor::{Survey, diagnose};

use super::connection::AccessFlags;
use crate::exit::Exit;
use crate::terminal::{Paint, print_line, text_width};

const EXAMPLES: &str = "\
Examples:
  # Check the cluster of a server
  quipu doctor --server 10.0.0.1:6379
  # Accept the races on some keys, and list the commands that fix the other findings
  quipu doctor --ignore online: --json | jq -r '.findings[].command // empty'
  # After a fix, begin to count races anew
  quipu doctor --reset

Exit code: 0 without warnings, 1 with warnings, 2 without warnings if a site could not be checked, and 254 \
if --server does not answer.";

/// Find races, faults and unsafe settings in a cluster.
///
/// A race is a pair of concurrent writes at two sites (replicas) whose replies cannot both come from one
/// Redis, such as two SADD commands that both return 1. Each site counts races by key prefix since its start.
/// This command asks all sites, and prints each prefix with the command that orders its writes. It also
/// checks links, replication lag, clocks, the home (the leader for strong keys and locks), its voters and
/// settings.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct DoctorCommand {
    /// Leave out the races on keys with this prefix; can be repeated
    #[arg(long, value_name = "PREFIX")]
    ignore: Vec<String>,
    /// Let each site forget its races after reporting them
    #[arg(long)]
    reset: bool,
    /// Print the report as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: AccessFlags,
}

impl DoctorCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        let survey = Survey::collect(&self.server.access(), self.reset)?;
        let report = diagnose(&survey, &self.ignore);
        print_line(if self.json {
            format!("{:#}", report.json())
        } else {
            report.text(text_width(), &|line| Paint::of_stdout().bold(line))
        });
        Ok(ExitCode::from(report.exit_code()))
    }
}
