//! `cargo xtask sentinel`: checks that the Sentinel clients of popular packages switch to another site when the home is
//! killed.
//!
//! Each package has a script `sentinel_NAME` in `tests/interop/packages`. With the arguments `add PORT...`, it
//! keeps adding jobs; with `work PORT...`, it runs them. Both write a line for each job into the file that the variable
//! `DONE` names.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quipu_testkit::try_wait_for;

use crate::clients::options::Options;
use crate::clients::scripts::{self, Script};
use crate::clients::sites::Site;

/// The timeout of each step, in seconds. The first run of a Python script also installs its packages.
const TIMEOUT: u32 = 120;

/// The wait after a kill, so that a job which was already in flight does not count as recovery.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Runs the scripts, and returns a table. Fails, with the table, if a client does not recover.
pub(crate) fn run(root: &Path, options: &Options, scripts: &[Script]) -> Result<String> {
    scripts::install_for(root, scripts)?;
    let results = options.run_each(scripts, |script| trial(root, options, script));

    let mut table =
        "| package | adds jobs after the kill | runs jobs after `--force` |\n|---|---|---|\n"
            .to_owned();
    for (Script { package, .. }, result) in scripts.iter().zip(&results) {
        let _ = match result {
            Ok([until_added, until_run]) => {
                writeln!(table, "| {package} | {until_added:.1?} | {until_run:.1?} |")
            }
            Err(error) => writeln!(table, "| {package} | {error:#} | |"),
        };
    }

    ensure!(results.iter().all(Result::is_ok), table);
    Ok(table)
}

/// Kills the home of three sites, and later moves the home with `--force`.
///
/// Returns the time from the kill until a job is added, and the time from the move until a job is run.
fn trial(root: &Path, options: &Options, script: &Script) -> Result<[Duration; 2]> {
    let data = script.new_directory("sites");
    let mut paris = Site::start(&options.program, &data, "paris", &options.first_site_args())?;
    let peer = ["--peer".to_owned(), format!("127.0.0.1:{}", paris.port)];
    let tokyo = Site::start(&options.program, &data, "tokyo", &peer)?;
    let oslo = Site::start(&options.program, &data, "oslo", &peer)?;
    for site in [&paris, &tokyo, &oslo] {
        site.wait_for("SENTINEL CKQUORUM mymaster", "+OK 3 ")?;
    }

    let ports = [&paris, &tokyo, &oslo].map(|site| site.port);
    let producer = Role::start(root, script, "add", ports)?;
    let worker = Role::start(root, script, "work", ports)?;
    worker.wait_for_job()?;

    let killed_at = Instant::now();
    paris.kill();
    thread::sleep(GRACE_PERIOD);
    producer.wait_for_job()?;
    let until_added = killed_at.elapsed();

    // Most clients are at tokyo by now, because it is next on their list.
    oslo.run_home_command(&["oslo", "--force"])?;
    let moved_at = Instant::now();
    worker.wait_for_job()?;
    let until_run = moved_at.elapsed();
    producer.wait_for_job()?;
    Ok([until_added, until_run])
}

/// A running producer or worker.
struct Role {
    child: Child,
    log: PathBuf,
}

impl Role {
    fn start(root: &Path, script: &Script, role: &str, ports: [u16; 3]) -> Result<Self> {
        let log = script.new_directory(role).join("output.log");
        let [first, second, third] = ports.map(|port| port.to_string());
        let child = script.start(
            root,
            &[role, &first, &second, &third],
            [ports[0]; 2],
            &log,
            4 * TIMEOUT,
        )?;
        Ok(Self { child, log })
    }

    /// Waits until the script has added or run one more job.
    fn wait_for_job(&self) -> Result<()> {
        let done_bytes =
            || fs::metadata(self.log.with_file_name("done")).map_or(0, |file| file.len());
        let before = done_bytes();

        let what = format!("a job (see {})", self.log.display());
        let timeout = Duration::from_secs(TIMEOUT.into());
        Ok(try_wait_for(&what, timeout, || {
            (done_bytes() != before).then_some(())
        })?)
    }
}

impl Drop for Role {
    fn drop(&mut self) {
        scripts::stop(&mut self.child);
    }
}
