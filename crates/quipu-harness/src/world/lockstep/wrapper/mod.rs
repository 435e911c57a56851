//! Finds the program behind a *wrapper*: a command that starts the node without being it, such as a shell script,
//! `cargo run` or the shim of a version manager.
//!
//! The wrapper is started in real time, and the process that answers `init` is simulated in its place. That skips
//! whatever the wrapper does at each start, so the result is used only if nothing shows a difference:
//!
//! - The process itself reads the node's stdin and writes its stdout.
//! - A second start gives it the same arguments, environment and directory.
//! - In virtual time, it reacts to `init` with the same message, and has the same files.
//!
//! Python and Node load their shims through the environment, so their wrapper can also be simulated as a whole. That
//! works behind a filter, and on systems without `/proc`.

mod probe;
mod processes;

use std::fs;
use std::path::Path;
use std::time::Duration;

use quipu_node::Time;

use super::program::Program;
use super::runtime::{Fidelity, Invocation, Runtime, RuntimeError, WrapperError, interpreter_at};
use super::trial::{self, Conduct, INIT_TIMEOUT};
use crate::world::process::Launch;
use crate::world::process::clock::Clock;
use probe::{Answerer, Observation, Version};

/// The real time for a step of a program that is tried as it was named. If that is too short, the program is only
/// started once more.
const GLANCE: Duration = Duration::from_secs(2);

/// The real time in which a wrapper must read `init`. It may have to build its program first.
const BUILD_TIMEOUT: Duration = Duration::from_mins(1);

impl Program {
    /// Prepares a program as the user named it, or the program behind it. `report` receives lines of progress and
    /// warnings. This may start the program, and is safe beside threads that start other nodes.
    ///
    /// # Errors
    /// If the program cannot run in virtual time with this fidelity, does not compile, or needs a tool that is not
    /// installed.
    pub fn prepare(
        program: &Path,
        arguments: &[String],
        fidelity: Fidelity,
        step_timeout: Duration,
        report: &mut dyn FnMut(&str),
    ) -> Result<Self, RuntimeError> {
        let named = Runtime::prepare_with(program, arguments, fidelity, report)
            .map(|runtime| Self::new(runtime, step_timeout));
        let read_timeout = match &named {
            Ok(named) if named.runtime().may_be_wrapper() => suspect(named),
            Err(error) if error.may_be_about_wrapper() => Some(BUILD_TIMEOUT),
            _ => None,
        };
        let launch = Launch::new(program, arguments.to_vec());
        let (Some(read_timeout), Ok(launch)) = (read_timeout, launch) else {
            return named;
        };

        let wrapper = Wrapper {
            launch,
            read_timeout,
            fidelity,
            step_timeout,
        };
        match wrapper.find_program(report) {
            Ok(found) => Ok(found),
            // Only a script is known to be a wrapper. Anything else may be the node, and fails for its own reason.
            Err(cause) if matches!(named, Err(RuntimeError::UnknownScript(_))) => {
                Err(RuntimeError::Wrapper {
                    program: program.to_owned(),
                    cause: Box::new(cause),
                })
            }
            Err(_) => named,
        }
    }
}

/// Tries whether a program exits or leaves the simulation before its first message, as a wrapper does.
/// If so, returns the real time that it gets to read `init`.
fn suspect(program: &Program) -> Option<Duration> {
    let clock = Clock::start();
    match trial::run(&program.with_step_timeout(GLANCE), &|_| true) {
        // It probably loops forever.
        Err(WrapperError::Escapes(_)) if clock.now() > Time::ZERO + GLANCE => Some(INIT_TIMEOUT),
        // A tool such as npm exits in a temporary directory, where it finds no project.
        Err(WrapperError::Escapes(_) | WrapperError::Exits) => Some(BUILD_TIMEOUT),
        _ => None,
    }
}

struct Wrapper {
    launch: Launch,
    /// The real time in which it must read `init`.
    read_timeout: Duration,
    fidelity: Fidelity,
    step_timeout: Duration,
}

impl Wrapper {
    fn find_program(&self, report: &mut dyn FnMut(&str)) -> Result<Program, WrapperError> {
        let Observation {
            mut conduct,
            answerer,
            executables,
        } = probe::observe(&self.launch, self.read_timeout)?;

        let found = answerer.and_then(|first| {
            let second = probe::observe(&self.launch, self.read_timeout)?;
            // A file whose name differs at each start cannot be expected in the simulation.
            let files = &second.conduct.files;
            conduct.files.retain(|file| files.contains(file));

            let invocation = self.common_invocation(&first, second.answerer?)?;
            let runtime = Runtime::of_process(invocation, self.fidelity, report)?;
            self.verify(runtime, &conduct)
        });

        // One start of the whole wrapper serves many nodes, so it does not repeat its work for each of them either.
        let may_run_whole = match &found {
            Err(
                WrapperError::NotLinux
                | WrapperError::Filtered
                | WrapperError::Differs(_)
                | WrapperError::Exits,
            ) => true,
            Err(WrapperError::Varies(_) | WrapperError::Prepares(_)) => {
                self.fidelity == Fidelity::Any
            }
            _ => false,
        };
        let interpreter = || executables.iter().rev().find_map(|it| interpreter_at(it));
        let Some(language) = may_run_whole.then(interpreter).flatten() else {
            return found;
        };

        if self.fidelity == Fidelity::Any {
            conduct.files.clear();
        }
        let whole = Runtime::of_wrapper(self.launch.clone(), language)?;
        self.verify(whole, &conduct).or(found)
    }

    /// Returns the invocation that two starts share, with an executable that will stay in place.
    fn common_invocation(
        &self,
        first: &Answerer,
        second: Answerer,
    ) -> Result<Invocation, WrapperError> {
        if let Some(difference) = difference(&first.invocation, &second.invocation) {
            return Err(WrapperError::Varies(difference));
        }

        let mut invocation = second.invocation;
        // A wrapper that deletes or rebuilds the file would do so again for the nodes in real time.
        let current = fs::metadata(&invocation.executable).ok();
        if current.map(|file| Version::of(&file)) != Some(first.version) {
            invocation.executable = Runtime::keep_executable(&self.launch, second.executable)?;
            invocation.name = invocation.executable.clone().into();
        }
        Ok(invocation)
    }

    /// Returns the program if it begins in virtual time as the original did.
    fn verify(&self, runtime: Runtime, original: &Conduct) -> Result<Program, WrapperError> {
        let program = Program::new(runtime.behind(&self.launch), self.step_timeout);
        let expected = &original.message_type;
        let conduct = trial::run(&program, &|sent| sent == expected)?
            .ok_or_else(|| WrapperError::Differs(expected.clone()))?;

        match original.files.difference(&conduct.files).next() {
            Some(missing) => Err(WrapperError::Prepares(missing.clone())),
            None => Ok(program),
        }
    }
}

/// Names a part in which two invocations differ. Their executables may differ, because a wrapper may build a new one.
fn difference(first: &Invocation, second: &Invocation) -> Option<String> {
    if first.arguments != second.arguments {
        return Some("argument".to_owned());
    }
    if first.directory != second.directory {
        return Some("directory".to_owned());
    }

    // A shell puts the path of the executable into `_`.
    let mut names = first.environment.keys().chain(second.environment.keys());
    let name = names.find(|name| {
        *name != "_" && first.environment.get(*name) != second.environment.get(*name)
    })?;
    Some(format!("value of {}", name.display()))
}
