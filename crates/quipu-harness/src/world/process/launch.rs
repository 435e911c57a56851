//! The program to start for each node, checked before anything is started.
//!
//! The program is found as a shell finds it, except that a plain name is looked up in the current directory first, as
//! in Maelstrom. Each node runs in its own directory, so arguments that name files here are converted to full paths
//! ([`absolute_argument`]). A JavaScript or Python script needs neither an execute bit nor a shebang, and a
//! shell script needs no shebang.

use std::fmt;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf, absolute};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use super::language::{Language, command_args, is_text, shebang};
use super::source;

const SHELL: &str = "/bin/sh";

/// A program that can be started, as far as this can be checked without starting it.
#[derive(Clone, Debug)]
pub struct Launch {
    program: PathBuf,
    arguments: Vec<String>,
}

impl Launch {
    /// A program with its arguments, to be run with our environment. Symbolic links are kept, because some programs
    /// look at their own name.
    ///
    /// # Errors
    /// If there is no such program, or it cannot be executed.
    pub fn new(program: &Path, arguments: Vec<String>) -> Result<Self, LaunchError> {
        if let Some((language, script)) = plain_script(program) {
            let name = language.interpreter();
            let missing = || LaunchError {
                program: program.to_path_buf(),
                kind: LaunchErrorKind::NotInstalled(name),
            };
            let interpreter = find_on_path(Path::new(name)).ok_or_else(missing)?;
            let arguments = std::iter::once(script)
                .chain(arguments.into_iter().map(absolute_argument))
                .collect();
            return Ok(Self {
                program: interpreter,
                arguments,
            });
        }

        let found = match executable(program) {
            Err(kind @ (LaunchErrorKind::Missing | LaunchErrorKind::Directory)) => {
                find_on_path(program).ok_or(kind)
            }
            other => other,
        };
        let arguments = arguments.into_iter().map(absolute_argument);
        match found {
            Ok(script) if is_shell_script_without_shebang(&script) => Ok(Self {
                program: SHELL.into(),
                arguments: std::iter::once(script.to_string_lossy().into_owned())
                    .chain(arguments)
                    .collect(),
            }),
            Ok(found) => Ok(Self {
                program: found,
                arguments: arguments.collect(),
            }),
            Err(kind) => Err(LaunchError {
                program: program.to_path_buf(),
                kind,
            }),
        }
    }

    /// Starts the program in `directory`, with pipes for all three streams, as the leader of a new process group.
    /// `variables` are added to its environment.
    pub(crate) fn start(
        &self,
        directory: &Path,
        variables: &[(&str, String)],
    ) -> Result<Child, LaunchError> {
        let mut command = Command::new(&self.program);
        command.envs(variables.iter().map(|(name, value)| (name, value)));
        command
            .args(&self.arguments)
            .current_dir(directory)
            .process_group(0);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());

        spawn(&mut command).map_err(|error| {
            let kind = match error.raw_os_error() {
                Some(EXEC_FORMAT) => LaunchErrorKind::NotAProgram,
                // The file exists, so the missing file is the interpreter that its first line names.
                _ if error.kind() == io::ErrorKind::NotFound && directory.is_dir() => {
                    LaunchErrorKind::NoInterpreter
                }
                _ => LaunchErrorKind::Os(error.to_string()),
            };
            LaunchError {
                program: self.program.clone(),
                kind,
            }
        })
    }

    /// The program's full path, and its arguments. For a script that cannot be executed itself, the program is the
    /// interpreter, and the script is the first argument.
    pub(crate) fn into_parts(self) -> (PathBuf, Vec<String>) {
        (self.program, self.arguments)
    }
}

/// The full path of an executable file.
fn executable(program: &Path) -> Result<PathBuf, LaunchErrorKind> {
    let found = fs::metadata(program).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => LaunchErrorKind::Missing,
        _ => LaunchErrorKind::Os(error.to_string()),
    })?;
    if found.is_dir() {
        return Err(LaunchErrorKind::Directory);
    }
    if found.permissions().mode() & 0o111 == 0 {
        return Err(LaunchErrorKind::NotExecutable);
    }
    absolute(program).map_err(|error| LaunchErrorKind::Os(error.to_string()))
}

/// The language and the full path of a script that cannot be executed itself, because it lacks the permission or a
/// shebang.
fn plain_script(program: &Path) -> Option<(Language, String)> {
    let head = first_bytes(program)?;
    let language = match shebang(&String::from_utf8_lossy(&head)) {
        _ if !is_text(&head) => return None,
        Some(_) if executable(program).is_ok() => return None,
        Some(line) => Language::of_interpreter(command_args(line).next()?)?,
        None => Language::of_extension(program)?,
    };
    Some((
        language,
        absolute(program).ok()?.to_string_lossy().into_owned(),
    ))
}

/// True for a text without a shebang that has the shell's syntax. Maelstrom passes such a file to the shell.
fn is_shell_script_without_shebang(program: &Path) -> bool {
    let is_plain_text = |head: Vec<u8>| is_text(&head) && !head.starts_with(b"#!");
    if !first_bytes(program).is_some_and(is_plain_text) || source::advice(program).is_some() {
        return false;
    }

    let mut syntax_check = Command::new(SHELL);
    let result = syntax_check.arg("-n").arg(program).output();
    result.is_ok_and(|output| output.status.success())
}

/// The beginning of a regular file.
fn first_bytes(path: &Path) -> Option<Vec<u8>> {
    if !path.is_file() {
        return None;
    }

    let mut head = Vec::new();
    let file = fs::File::open(path).ok()?;
    file.take(512).read_to_end(&mut head).ok()?;
    Some(head)
}

/// The first program of that name on the PATH. A name with a slash is a path and is not looked up.
fn find_on_path(program: &Path) -> Option<PathBuf> {
    if !is_plain_name(program) {
        return None;
    }
    let search_path = std::env::var_os("PATH")?;
    std::env::split_paths(&search_path)
        .find_map(|directory| executable(&directory.join(program)).ok())
}

fn is_plain_name(program: &Path) -> bool {
    !program.as_os_str().as_encoded_bytes().contains(&b'/')
}

/// Converts an argument for a node that runs in another directory. An argument that looks like a path, with a dot or a
/// slash, and names an existing file becomes a full path. The same applies to the part of an option after `=`. Plain
/// words are kept, even if a file of that name exists.
pub(crate) fn absolute_argument(argument: String) -> String {
    let start = match argument.split_once('=') {
        Some((option, _)) if option.starts_with('-') => option.len() + 1,
        _ => 0,
    };
    let (option, value) = argument.split_at(start);
    let names_a_file = value.contains(['.', '/']) && Path::new(value).exists();
    match absolute(value) {
        Ok(path) if names_a_file => format!("{option}{}", path.display()),
        _ => argument,
    }
}

/// Starts a program. A program that was just written may still be open for writing, for example in another child that
/// is starting. In that case, retries for up to a second.
#[expect(
    clippy::disallowed_methods,
    reason = "a world in real time, before the run begins"
)]
fn spawn(command: &mut Command) -> io::Result<Child> {
    for _ in 0..50 {
        match command.spawn() {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                thread::sleep(Duration::from_millis(20));
            }
            other => return other,
        }
    }
    command.spawn()
}

/// `ENOEXEC`: the file is neither a binary for this machine nor a script whose first line names an interpreter.
const EXEC_FORMAT: i32 = 8;

/// The reason why a program cannot be started, displayed as one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaunchError {
    /// The program as it was given, or the full path of the executable if spawning it failed.
    pub program: PathBuf,
    /// The reason.
    pub kind: LaunchErrorKind,
}

/// The reasons why a program cannot be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LaunchErrorKind {
    /// There is no such file.
    Missing,
    /// It is a directory.
    Directory,
    /// It has no permission to be executed.
    NotExecutable,
    /// The operating system does not know how to run it.
    NotAProgram,
    /// The interpreter named in its first line does not exist.
    NoInterpreter,
    /// It is a script for this interpreter, which is not on the PATH.
    NotInstalled(&'static str),
    /// Any other error, as reported by the operating system.
    Os(String),
}

impl fmt::Display for LaunchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = self.program.display();
        if self.kind == LaunchErrorKind::Missing
            && let Some((command, arguments)) = self.program.to_string_lossy().split_once(' ')
            && Launch::new(Path::new(command), Vec::new()).is_ok()
        {
            return write!(
                f,
                "there is no program `{program}`; for arguments, write --bin {command} -- {arguments}"
            );
        }

        match &self.kind {
            LaunchErrorKind::Missing if is_plain_name(&self.program) => {
                write!(
                    f,
                    "program `{program}` was not found in this directory or on the PATH"
                )
            }
            LaunchErrorKind::Missing => write!(f, "there is no file `{program}`"),
            LaunchErrorKind::Directory
            | LaunchErrorKind::NotExecutable
            | LaunchErrorKind::NotAProgram
                if let Some(advice) = source::advice(&self.program) =>
            {
                write!(f, "`{program}` {advice}")
            }
            LaunchErrorKind::Directory => write!(f, "`{program}` is a directory, not a program"),
            LaunchErrorKind::NotExecutable => {
                write!(f, "`{program}` is not executable (try: chmod +x {program})")
            }
            LaunchErrorKind::NotAProgram => write!(
                f,
                "`{program}` is not a program (a script needs a first line such as #!/usr/bin/env python3)"
            ),
            LaunchErrorKind::NoInterpreter => {
                write!(
                    f,
                    "`{program}` cannot be started: the interpreter in its first line does not exist"
                )
            }
            LaunchErrorKind::NotInstalled(name) => {
                write!(f, "`{program}` needs `{name}`, which is not on the PATH")
            }
            LaunchErrorKind::Os(error) => write!(f, "`{program}` cannot be started: {error}"),
        }
    }
}

impl std::error::Error for LaunchError {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests run in the directory of this crate.
    #[test]
    fn an_argument_that_names_a_file_here_becomes_a_full_path_and_a_plain_word_stays() {
        let here = std::env::current_dir().unwrap().display().to_string();
        let cases = [
            ("Cargo.toml", format!("{here}/Cargo.toml")),
            ("./src", format!("{here}/src")),
            (".", here.clone()),
            ("--config=src/lib.rs", format!("--config={here}/src/lib.rs")),
            ("src", "src".into()),
            ("no-such-file.py", "no-such-file.py".into()),
            ("--rate=0.5", "--rate=0.5".into()),
            ("a=Cargo.toml", "a=Cargo.toml".into()),
            ("", String::new()),
        ];
        for (argument, expected) in cases {
            assert_eq!(absolute_argument(argument.to_owned()), expected);
        }
    }

    #[test]
    fn a_command_line_in_place_of_a_program_gets_a_hint() {
        let message = |program| {
            Launch::new(Path::new(program), Vec::new())
                .unwrap_err()
                .to_string()
        };
        assert!(message("sh ./node.sh").ends_with("write --bin sh -- ./node.sh"));
        assert_eq!(
            message("./my nodes/echo"),
            "there is no file `./my nodes/echo`"
        );
    }

    #[test]
    fn a_script_needs_neither_an_execute_bit_nor_a_shebang() {
        let directory = std::env::temp_dir().join(format!("quipu-scripts-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let cases = [
            ("plain.py", "pass", 0o644, Some("python3")),
            ("executable.mjs", "", 0o755, Some("node")),
            ("shebang", "#!/usr/bin/env python3", 0o644, Some("python3")),
            ("complete.py", "#!/usr/bin/env python3", 0o755, None),
            ("deno.js", "#!/usr/bin/env deno", 0o644, None),
            ("binary.py", "\0", 0o755, None),
        ];
        for (name, text, mode, expected) in cases {
            let path = directory.join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let interpreter = match Launch::new(&path, Vec::new()) {
                Ok(launch) if launch.arguments == [path.to_string_lossy()] => launch.program,
                Err(LaunchError {
                    kind: LaunchErrorKind::NotInstalled(name),
                    ..
                }) => name.into(),
                _ => PathBuf::new(),
            };
            assert_eq!(
                interpreter.file_name().and_then(|name| name.to_str()),
                expected,
                "{name}"
            );
        }
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn go_source_gets_a_hint() {
        for program in [
            "src/world/lockstep/runtime/tests",
            "src/world/lockstep/runtime/tests/clocks.go",
        ] {
            let message = Launch::new(Path::new(program), Vec::new())
                .unwrap_err()
                .to_string();
            assert!(message.ends_with("or add --virtual"), "{message}");
        }
    }

    #[test]
    fn a_plain_name_is_looked_for_here_first_and_then_on_the_path() {
        assert_eq!(
            executable(Path::new("Cargo.toml")),
            Err(LaunchErrorKind::NotExecutable)
        );
        let shell = Launch::new(Path::new("sh"), Vec::new()).unwrap();
        assert!(
            shell.program.is_absolute() && shell.program.ends_with("sh"),
            "{shell:?}"
        );
        assert_eq!(
            Launch::new(Path::new("./sh"), Vec::new()).unwrap_err().kind,
            LaunchErrorKind::Missing
        );
        // A directory of that name is not a program, and does not hide one on the PATH.
        assert_eq!(
            Launch::new(Path::new("src"), Vec::new()).unwrap_err().kind,
            LaunchErrorKind::Directory
        );
    }
}
