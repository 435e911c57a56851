//! `cargo xtask jobs`: runs popular job queues at two distant sites while the link is cut and each site is killed. It
//! checks that each job runs once, apart from the few that a queue may lose or repeat in a fault (see `tolerance`).
//! With `--failover`, three sites elect their home, which is killed and never restarted. With `--outages`, they have
//! strong keys, and the site of all workers restarts with much data, and then has no majority for ten seconds.
//!
//! Each queue has a script `jobs_NAME` in `tests/interop/packages`. The arguments `work NUMBER` run a worker, and
//! `add FIRST COUNT` adds jobs. A job writes its number into the file that the variable `DONE` names.

mod trial;

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::clients::options::Options;
use crate::clients::scripts::{self, Script};
use trial::{Count, Trial};

/// The number of sites that are killed and restarted.
const KILLS: usize = 2;

/// The maximum number of jobs that may run twice. The partition and each kill can keep both workers from acknowledging
/// their current job.
const MAX_REPEATED: usize = 2 * (1 + KILLS);

/// Queues that remove a job with `BRPOP`. They lose the job if the reply never arrives, which can happen once for each
/// killed site.
const AT_MOST_ONCE_QUEUES: [&str; 2] = ["celery", "sidekiq"];

/// Queues that redeliver the job of a lost worker. With `--failover`, only these get a worker at the home that is
/// killed.
const REDELIVERING_QUEUES: [&str; 4] = ["bull", "bullmq", "laravel", "rq"];

/// Queues whose workers subscribe to a channel. A change of the leader disconnects subscribers, and such a worker then
/// returns its current job to the queue, even if it finishes that job.
const SUBSCRIBING_QUEUES: [&str; 1] = ["celery"];

/// The number of workers at the sites that survive the kill of the home.
const SURVIVING_WORKERS: usize = 2;

/// Queues whose workers exit when a command on keys fails, and expect a service manager to restart them. With
/// `--outages`, the workers of all other queues must survive.
const EXITING_QUEUES: [&str; 3] = ["celery", "laravel", "rq"];

/// Runs the queues, and returns a table. Fails, with the table, if a queue exceeds its [`tolerance`].
pub(crate) fn run(root: &Path, options: &Options, scripts: &[Script]) -> Result<String> {
    scripts::install_for(root, scripts)?;

    let counts = options.run_each(scripts, |script| {
        let trial = Trial::new(root, options, script)?;
        if options.has_outages {
            trial.run_with_outages(EXITING_QUEUES.contains(&&*script.package))
        } else if options.has_failover {
            trial.run_with_failover(REDELIVERING_QUEUES.contains(&&*script.package))
        } else {
            trial.run_with_restarts()
        }
    });

    let kills_home = options.has_failover && !options.has_outages;
    let header = if kills_home {
        "| queue | jobs | lost | run twice | outage |\n|---|---|---|---|---|\n"
    } else {
        "| queue | jobs | lost | run twice |\n|---|---|---|---|\n"
    };
    let mut table = header.to_owned();
    let mut notes = String::new();
    let mut has_passed = true;
    for (Script { package, .. }, count) in scripts.iter().zip(counts) {
        match count {
            Ok(Count {
                added,
                missing,
                repeated,
                outage,
            }) => {
                let (may_lose, may_repeat) = tolerance(package, kills_home);
                has_passed &= missing.len() <= may_lose && repeated.len() <= may_repeat;

                let lost = missing.len();
                let twice = repeated.len();
                let outage = outage.map_or_else(String::new, |outage| {
                    format!(" {:.1} s |", outage.as_secs_f64())
                });
                let _ = writeln!(table, "| {package} | {added} | {lost} | {twice} |{outage}");
                if lost + twice > 0 {
                    let _ = writeln!(notes, "{package}: lost {missing:?}, run twice {repeated:?}");
                }
            }
            Err(error) => {
                has_passed = false;
                let _ = writeln!(notes, "{package}: {error:#}");
            }
        }
    }

    table += &notes;
    ensure!(has_passed, table);
    Ok(table)
}

/// Returns the numbers of jobs that a queue may lose and repeat.
fn tolerance(package: &str, kills_home: bool) -> (usize, usize) {
    if kills_home && SUBSCRIBING_QUEUES.contains(&package) {
        (0, SURVIVING_WORKERS)
    } else if kills_home {
        // The worker at the killed home cannot acknowledge its job.
        (0, usize::from(REDELIVERING_QUEUES.contains(&package)))
    } else {
        let may_lose = if AT_MOST_ONCE_QUEUES.contains(&package) {
            KILLS
        } else {
            0
        };
        (may_lose, MAX_REPEATED)
    }
}
