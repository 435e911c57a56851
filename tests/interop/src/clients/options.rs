//! The command line of `cargo xtask clients`, `cargo xtask jobs` and `cargo xtask sentinel`.
//!
//! A *script* is a test program that uses one Redis client package against `quipu serve`.

use std::path::{self, Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::scripts::{self, Script};
use crate::parallel::{cores, in_parallel};

/// The kind of cluster in which a script runs. With `--failover`, there are three sites instead of two.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Run {
    OneSite,
    /// Two sites without added latency.
    Loopback,
    /// Two sites with the latency of `--round-trip`.
    Distant,
    /// Two distant sites without the coordination that the script needs. The script must observe an anomaly.
    Control,
}

impl Run {
    const ALL: [Self; 4] = [Self::OneSite, Self::Loopback, Self::Distant, Self::Control];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::OneSite => "one-site",
            Self::Loopback => "loopback",
            Self::Distant => "distant",
            Self::Control => "control",
        }
    }

    fn parse(name: &str) -> Result<Self> {
        let run = Self::ALL.into_iter().find(|run| run.name() == name);
        run.with_context(|| {
            format!(
                "unknown run `{name}`; use {}",
                Self::ALL.map(Self::name).join(",")
            )
        })
    }
}

#[derive(Debug)]
pub(crate) struct Options {
    /// The path of `quipu`.
    pub(crate) program: PathBuf,
    pub(crate) round_trip_ms: u64,
    /// The value of `quipu serve --consistency`, to which each script adds the setting that it then needs.
    pub(crate) consistency: Option<String>,
    pub(crate) runs: Vec<Run>,
    /// True if there are three sites, which therefore elect their home.
    pub(crate) has_failover: bool,
    /// True if the job queues meet the outages of the production configuration.
    pub(crate) has_outages: bool,
    /// False if `--program` has named an existing build.
    must_build: bool,
    /// The number of scripts that run at the same time.
    parallel: usize,
    /// Parts of the paths of the selected scripts. Without any, all scripts run.
    names: Vec<String>,
}

impl Options {
    pub(crate) fn parse(root: &Path, args: &[&str]) -> Result<Self> {
        let mut options = Self {
            program: root.join("target/debug/quipu"),
            round_trip_ms: 80,
            consistency: None,
            runs: Run::ALL.to_vec(),
            has_failover: false,
            has_outages: false,
            must_build: true,
            // Scripts mostly wait.
            parallel: 2 * cores(),
            names: Vec::new(),
        };

        let mut args = args.iter().copied();
        while let Some(arg) = args.next() {
            let mut value = || args.next().with_context(|| format!("{arg} needs a value"));
            let not_a_number = || format!("{arg} needs a whole number");
            match arg {
                "--program" => {
                    options.program = path::absolute(value()?)
                        .with_context(|| format!("invalid path for {arg}"))?;
                    options.must_build = false;
                }
                "--round-trip" => {
                    options.round_trip_ms = value()?.parse().with_context(not_a_number)?;
                }
                "--parallel" => options.parallel = value()?.parse().with_context(not_a_number)?,
                "--consistency" => options.consistency = Some(value()?.to_owned()),
                "--runs" => {
                    options.runs = value()?.split(',').map(Run::parse).collect::<Result<_>>()?;
                }
                _ if arg.starts_with('-') => {
                    bail!("unknown option `{arg}`; `cargo xtask --help` lists the options");
                }
                name => options.names.push(name.to_owned()),
            }
        }
        Ok(options)
    }

    /// Like [`Self::parse`], for the tasks that also accept `--failover`.
    pub(crate) fn parse_with_failover(root: &Path, args: &[&str]) -> Result<Self> {
        let (failover, others): (Vec<&str>, Vec<&str>) =
            args.iter().partition(|arg| **arg == "--failover");
        let mut options = Self::parse(root, &others)?;
        options.has_failover = !failover.is_empty();
        Ok(options)
    }

    /// Like [`Self::parse_with_failover`], and also accepts `--outages`, which implies the production configuration.
    pub(crate) fn parse_for_jobs(root: &Path, args: &[&str]) -> Result<Self> {
        let (outages, others): (Vec<&str>, Vec<&str>) =
            args.iter().partition(|arg| **arg == "--outages");
        let mut options = Self::parse_with_failover(root, &others)?;
        if !outages.is_empty() {
            options.has_outages = true;
            options.has_failover = true;
            options.consistency = Some("cart:=decisions".to_owned());
        }
        Ok(options)
    }

    /// Keeps the scripts that the user named. Fails if a name matches none.
    pub(crate) fn select(&self, mut scripts: Vec<Script>) -> Result<Vec<Script>> {
        let is_unknown = |name: &&String| !scripts.iter().any(|script| script.path.contains(*name));
        if let Some(name) = self.names.iter().find(is_unknown) {
            bail!("no script in {} has `{name}` in its path", scripts::SOURCES);
        }

        if !self.names.is_empty() {
            scripts.retain(|script| self.names.iter().any(|name| script.path.contains(name)));
        }
        Ok(scripts)
    }

    /// Returns the interpreters of the scripts, and a build of the server unless the user named a program.
    pub(crate) fn needs(&self, scripts: &[Script]) -> Vec<&'static str> {
        let languages = scripts.iter().map(|script| script.language.directory());
        languages
            .chain(self.must_build.then_some("debug-build"))
            .collect()
    }

    /// Returns the arguments of `quipu serve` for the site that bootstraps the cluster.
    pub(crate) fn first_site_args(&self) -> Vec<String> {
        let modes = self.consistency.iter().cloned();
        modes
            .flat_map(|modes| ["--consistency".to_owned(), modes])
            .collect()
    }

    /// Calls `run` for several scripts at a time, and returns the results in the order of the scripts.
    pub(crate) fn run_each<T: Send>(
        &self,
        scripts: &[Script],
        run: impl Fn(&Script) -> T + Sync,
    ) -> Vec<T> {
        in_parallel(scripts, self.parallel, run)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(args: &[&str]) -> Result<Vec<String>> {
        let scripts = Options::parse(&quipu_testkit::root(), args)?
            .select(scripts::packages(&quipu_testkit::root())?)?;
        Ok(scripts.into_iter().map(|script| script.package).collect())
    }

    #[test]
    fn names_select_scripts() {
        assert_eq!(
            selected(&["--runs", "distant", "bull"]).unwrap(),
            ["bull", "bullmq"]
        );
    }

    #[test]
    fn a_mistake_never_passes_as_an_empty_run() {
        for args in [
            &["no-such-package"][..],
            &["--runs", "far"],
            &["--round-trip"],
            &["--delay", "1"],
        ] {
            assert!(selected(args).is_err(), "{args:?}");
        }
    }
}
