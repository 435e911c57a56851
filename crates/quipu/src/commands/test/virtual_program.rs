//! Runs of the user's program in virtual time: `--virtual`.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use clap::Parser;
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Plan, Progress, Run};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::program::{ProgramError, run_once, run_twice};
use quipu_harness::run::saved::{SavedProgram, SavedRun};
use quipu_harness::world::HashSeeds;
use quipu_harness::world::lockstep::{Fidelity, Program};
use quipu_harness::world::process::ProcessConfig;

use super::program::{ProgramFlags, crash_with_logs};
use super::{Stop, with_progress};
use crate::exit::Exit;
use crate::interrupt;
use crate::scratch;
use crate::terminal::eprint_text;

/// The number of times that a seed runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Repeat {
    Once,
    /// Twice, to check that the program is deterministic. A command does this with its first seed.
    Twice,
}

/// The program flags of a saved run.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct SavedProgramArgs {
    #[command(flatten)]
    flags: ProgramFlags,
}

impl ProgramFlags {
    /// The program of a saved run. Its paths refer to the directory of the original command, if they still exist there,
    /// and otherwise to the current directory.
    pub(crate) fn from_saved(args: &[String], saved: &SavedProgram) -> Result<Self, Exit> {
        let mut flags = match SavedProgramArgs::try_parse_from(args) {
            Ok(SavedProgramArgs { flags }) if flags.is_virtual && flags.bin.is_some() => flags,
            _ => {
                let args = args.join(" ");
                return Err(Exit::usage(format!(
                    "the saved run has an invalid program (`{args}`)"
                )));
            }
        };

        let directory = Path::new(&saved.directory);
        if std::env::current_dir().is_ok_and(|current| current == directory) {
            return Ok(flags);
        }

        let original = |path: &Path| Some(directory.join(path)).filter(|path| path.exists());
        flags.bin = flags.bin.map(|bin| original(&bin).unwrap_or(bin));
        for argument in &mut flags.args {
            // As when a node is launched, the path may be the part of an option after `=`.
            let start = match argument.split_once('=') {
                Some((option, _)) if option.starts_with('-') => option.len() + 1,
                _ => 0,
            };
            let (option, value) = argument.split_at(start);
            if value.contains(['.', '/'])
                && let Some(path) = original(Path::new(value))
            {
                *argument = format!("{option}{}", path.display());
            }
        }
        Ok(flags)
    }

    /// Returns the same program in virtual time, ready to run. Fails if the simulation would run other code.
    pub(crate) fn to_virtual(&self) -> Result<Self, Exit> {
        Ok(Self {
            is_virtual: true,
            prepared: self.prepare_with(Fidelity::Same)?.into(),
            ..self.clone()
        })
    }

    /// Returns the working directory and the program's fingerprint, for a saved run. Builds the program if necessary.
    pub(crate) fn to_saved(&self) -> Result<SavedProgram, Exit> {
        Ok(SavedProgram {
            directory: std::env::current_dir()
                .unwrap_or_default()
                .display()
                .to_string(),
            hash: format!("{:016x}", self.prepare()?.runtime().fingerprint()),
            hash_seeds: HashSeeds::PerNode,
        })
    }

    /// True if a saved run is of this program as it is now.
    pub(crate) fn is_same_as(&self, saved: &SavedProgram) -> Result<bool, Exit> {
        let runtime = self.prepare()?.runtime();
        Ok(u64::from_str_radix(&saved.hash, 16).is_ok_and(|hash| runtime.has_fingerprint(hash)))
    }

    /// Runs a test whose results are saved in `dir`. Prints its progress if it takes long.
    pub(super) fn run_virtual(
        &self,
        saved: &SavedRun,
        repeat: Repeat,
        dir: &RunDirectory,
        stop: Stop,
    ) -> Result<(Run, Checked), Exit> {
        let options = &saved.options;
        let directories = (dir.node_logs(), dir.node_files());
        let hash_seeds = saved
            .program
            .as_ref()
            .map_or(HashSeeds::PerNode, |program| program.hash_seeds);
        let config = self.config(
            self.prepare()?.clone().with_hash_seeds(hash_seeds),
            options,
            saved.world_seed,
            directories,
        )?;

        let result = with_progress(stop, |watch| {
            repeat.run(options, &saved.plan(), config, watch)
        });
        let run = result.map_err(|error| match &error {
            ProgramError::Start(start) if start.is_usage() => Exit::usage(start),
            _ => crash_with_logs(&with_hint(&error), dir),
        })?;

        let checked = self.check_run(options, &run);
        Ok((run, checked))
    }

    /// Runs one of many tests, without keeping its trace, its logs or its files.
    pub(crate) fn run_unsaved(
        &self,
        options: &Options,
        plan: &Plan,
        world_seed: u64,
        repeat: Repeat,
    ) -> Result<(Run, Checked), Exit> {
        let scratch = scratch::create()?;
        let directories = (scratch.path().to_owned(), scratch.path().join("files"));
        let config = self.config(self.prepare()?.clone(), options, world_seed, directories)?;
        let config = ProcessConfig {
            trace: false,
            ..config
        };

        let mut run = repeat
            .run(options, plan, config, &mut |_| {
                interrupt::break_if_requested()
            })
            .map_err(|error| Exit::crash(with_hint(&error)))?;
        // Only the seed that ran twice has a trace. Drop it, so that causes are not reported for that seed alone.
        run.trace.clear();
        let checked = self.check_run(options, &run);
        Ok((run, checked))
    }

    /// Returns the program for virtual time. The first call detects its language, and builds it.
    pub(super) fn prepare(&self) -> Result<&Program, Exit> {
        if let Some(program) = self.prepared.get() {
            return Ok(program);
        }

        let program = self.prepare_with(Fidelity::Any)?;
        Ok(self.prepared.get_or_init(|| program))
    }

    fn prepare_with(&self, fidelity: Fidelity) -> Result<Program, Exit> {
        let (path, args) = self.resolve()?;
        let step_timeout = self
            .step_timeout
            .map_or(Program::STEP_TIMEOUT, Duration::from_secs);
        Program::prepare(path, args, fidelity, step_timeout, &mut |note| {
            eprint_text(note);
        })
        .map_err(Exit::usage)
    }
}

/// Returns the message of an error, with a hint if running in real time would avoid it.
fn with_hint(error: &ProgramError) -> String {
    match error {
        ProgramError::Escape(_) | ProgramError::Divergence(_) => {
            format!(
                "{error}\nto run the program in real time, use `quipu test` or `quipu challenge`, and leave out --virtual"
            )
        }
        ProgramError::Start(_) | ProgramError::Setup(_) => error.to_string(),
    }
}

impl Repeat {
    fn run(
        self,
        options: &Options,
        plan: &Plan,
        config: ProcessConfig<Program>,
        watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
    ) -> Result<Run, ProgramError> {
        match self {
            Self::Once => run_once(options, plan, config, watch),
            Self::Twice => run_twice(options, plan, config, watch),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_in_saved_arguments_refer_to_the_original_directory() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src");
        let saved = SavedProgram {
            directory: directory.to_owned(),
            hash: String::new(),
            hash_seeds: HashSeeds::PerNode,
        };
        let cases = [
            ("lib.rs", format!("{directory}/lib.rs")),
            (
                "--config=./lib.rs",
                format!("--config={directory}/./lib.rs"),
            ),
            ("--config=missing.json", "--config=missing.json".to_owned()),
            ("--log.level=commands", "--log.level=commands".to_owned()),
        ];

        for (argument, expected) in cases {
            let args = ["--virtual", "--bin", "node", "--", argument].map(str::to_owned);
            let flags = ProgramFlags::from_saved(&args, &saved).unwrap();
            assert_eq!(flags.args, [expected]);
        }
    }
}
