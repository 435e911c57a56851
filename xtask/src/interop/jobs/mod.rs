//! `cargo xtask jobs`: runs queues of popular packages at two distant sites, and checks that each job runs once although the
//! link is cut and each site is killed. With `--failover`, three sites elect their home, which is killed for good.
//!
//! Each queue has a script `jobs_NAME` in `crates/quipu/tests/packages`. `jobs_NAME work NUMBER` runs a worker, and `jobs_NAME add
//! FIRST COUNT` adds jobs. A job writes its number into the file `DONE`.

mod trial;

use std::fmt::Write as _;
use std::path::Path;

use crate::interop::clients::options::Options;
use crate::interop::clients::scripts::{self, Script};
use trial::{Count, Trial};

/// The number of sites that are killed and restarted.
const KILLS: usize = 2;

/// The most jobs that run twice. The partition and each kill can keep both workers from acknowledging their current job.
const AGAIN: usize = 2 * (1 + KILLS);

/// Queues that remove a job with `BRPOP`. They lose it if the reply never arrives, which can happen once for each killed site.
const POPPING: [&str; 2] = ["celery", "sidekiq"];

/// Queues that run the job of a lost worker again. Only these have a worker at a home that never returns.
const RECOVERING: [&str; 4] = ["bull", "bullmq", "laravel", "rq"];

/// Runs the selected queues, and returns a table.
pub(crate) fn table(root: &Path, words: &[&str]) -> Result<String, String> {
    let (failover, words): (Vec<&str>, Vec<&str>) =
        words.iter().partition(|word| **word == "--failover");
    let mut options = Options::parse(root, &words)?;
    options.has_failover = !failover.is_empty();
    let scripts = options.select(scripts::with_prefix(root, "jobs")?)?;
    options.prepare(root, &scripts)?;
    let counts = options.run_each(&scripts, |script| {
        let trial = Trial::new(root, &options, script)?;
        if options.has_failover {
            trial.run_with_failover(RECOVERING.contains(&&*script.package))
        } else {
            trial.run_with_restarts()
        }
    });
    let (column, rule) = if options.has_failover {
        (" outage |", "---|")
    } else {
        ("", "")
    };
    let mut table =
        format!("| queue | jobs | lost | run twice |{column}\n|---|---|---|---|{rule}\n");
    let (mut notes, mut is_good) = (String::new(), true);
    for (Script { package, .. }, count) in scripts.iter().zip(counts) {
        match count {
            Ok(Count {
                all,
                missing,
                again,
                outage,
            }) => {
                let (may_lose, may_repeat) = tolerance(package, options.has_failover);
                is_good &= missing.len() <= may_lose && again.len() <= may_repeat;
                let outage = outage.map(|outage| format!(" {:.1} s |", outage.as_secs_f64()));
                let (lost, twice, outage) =
                    (missing.len(), again.len(), outage.unwrap_or_default());
                let _ = writeln!(table, "| {package} | {all} | {lost} | {twice} |{outage}");
                if lost + twice > 0 {
                    let _ = writeln!(notes, "{package}: lost {missing:?}, run twice {again:?}");
                }
            }
            Err(error) => {
                is_good = false;
                let _ = writeln!(notes, "{package}: {error}");
            }
        }
    }
    table += &notes;
    if is_good { Ok(table) } else { Err(table) }
}

/// Returns the numbers of jobs that a queue may lose and repeat.
fn tolerance(package: &str, has_failover: bool) -> (usize, usize) {
    if has_failover {
        // The worker at the killed home cannot acknowledge its job.
        (0, usize::from(RECOVERING.contains(&package)))
    } else {
        (if POPPING.contains(&package) { KILLS } else { 0 }, AGAIN)
    }
}
