//! Everything that a process is given at its start.

use std::collections::BTreeMap;
use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::world::process::{Launch, absolute_argument};

/// The variables of a process.
pub(crate) type Environment = BTreeMap<OsString, OsString>;

/// An executable with its arguments, its environment and its directory.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Invocation {
    pub(crate) executable: PathBuf,
    /// Argument 0. Python finds its virtual environment through it.
    pub(crate) name: OsString,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Environment,
    /// The directory of all nodes, if a wrapper has chosen one. Otherwise each node has its own.
    pub(crate) directory: Option<PathBuf>,
}

impl Invocation {
    /// Creates an invocation with the environment of this process.
    pub(super) fn new(executable: PathBuf, arguments: &[String]) -> Self {
        Self {
            name: executable.clone().into(),
            executable,
            arguments: arguments.iter().map(OsString::from).collect(),
            environment: env::vars_os().collect(),
            directory: None,
        }
    }

    /// Replaces the executable and its name.
    pub(super) fn with_executable(self, executable: PathBuf) -> Self {
        Self {
            name: executable.clone().into(),
            executable,
            ..self
        }
    }

    /// Returns the first argument that names an existing file, as a path from our directory.
    pub(super) fn first_file(&self) -> Option<PathBuf> {
        let directory = self.directory.as_deref().unwrap_or(Path::new(""));
        let mut paths = self.arguments.iter().map(|it| directory.join(it));
        paths.find(|path| path.is_file())
    }

    /// Converts the arguments that name files in our directory, because each node runs in another one.
    pub(super) fn make_paths_absolute(&mut self) {
        for argument in &mut self.arguments {
            if let Some(text) = argument.to_str() {
                *argument = absolute_argument(text.to_owned()).into();
            }
        }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.environment.insert(name.into(), value.into());
    }

    /// Sets a variable to `value`, followed by its previous value, if any.
    pub(super) fn prepend(&mut self, name: &str, mut value: OsString, separator: &str) {
        let previous = self.environment.get(OsStr::new(name));
        if let Some(previous) = previous.filter(|previous| !previous.is_empty()) {
            value.push(separator);
            value.push(previous);
        }
        self.environment.insert(name.into(), value);
    }

    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        command.arg0(&self.name).args(&self.arguments);
        command.env_clear().envs(&self.environment);
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        command
    }
}

impl From<Launch> for Invocation {
    fn from(launch: Launch) -> Self {
        let (executable, arguments) = launch.into_parts();
        Self::new(executable, &arguments)
    }
}

/// Leaves out the environment, which may hold secrets.
impl std::fmt::Debug for Invocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Invocation")
            .field("executable", &self.executable)
            .field("arguments", &self.arguments)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}
