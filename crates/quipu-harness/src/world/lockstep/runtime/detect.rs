//! Recognizes the language of the program that `--bin` names.
//!
//! *The protocol* is the lock-step protocol, by which the harness steps a program in virtual time. A *shim* is code
//! that is preloaded into an unchanged program, and speaks the protocol for it.

use std::path::{Path, PathBuf, absolute};

use super::go::Source;
use super::{RuntimeError, native, read};
use crate::world::process::Launch;
use crate::world::process::language::{Language, command_args, file_name, is_text, shebang};

/// The variable that tells a native program to speak the protocol. A binary that contains the name supports it.
pub(super) const LOCK_STEP_VARIABLE: &str = "QUIPU_LOCK_STEP";

/// The magic number and version of a core WebAssembly module. Components have another version.
const WASM_HEADER: &[u8] = b"\0asm\x01\0\0\0";

/// A recognized program.
#[derive(Debug)]
pub(super) enum Kind {
    /// Go source, and the arguments for the program.
    Go {
        source: Source,
        arguments: Vec<String>,
    },
    /// A WebAssembly module, by its full path.
    Wasi(PathBuf),
    /// A command that starts an interpreter. `main` is the script, if the command names one.
    Script {
        language: Language,
        launch: Launch,
        main: Option<PathBuf>,
    },
    /// A binary that speaks the protocol itself.
    Host(Launch),
    /// Any other binary, into which the shim can be loaded.
    Native(Launch),
}

/// Recognizes a program with its arguments. For a binary built by Go, it returns the source, and fails if that is not
/// found. `report` gets a warning if a source file is newer than the binary.
pub(super) fn detect(
    program: &Path,
    arguments: &[String],
    report: &mut dyn FnMut(&str),
) -> Result<Kind, RuntimeError> {
    if let Some(kind) = interpreter_command(program, arguments)? {
        return Ok(kind);
    }

    let go = |source| Kind::Go {
        source,
        arguments: arguments.to_vec(),
    };
    let launch = Launch::new(program, arguments.to_vec());
    let path = match &launch {
        _ if program.is_file() => {
            absolute(program).map_err(|error| RuntimeError::io("find", program, error))?
        }
        _ if program.is_dir() => return Source::from_path(program).map(go),
        Ok(launch) => launch.clone().into_parts().0,
        Err(error) => return Err(error.clone().into()),
    };
    if path.extension().is_some_and(|extension| extension == "go") || path.ends_with("go.mod") {
        return Source::from_path(&path).map(go);
    }

    let bytes = read(&path)?;
    if bytes.starts_with(WASM_HEADER) {
        return Ok(Kind::Wasi(path));
    }
    if bytes.starts_with(&WASM_HEADER[..4]) {
        return Err(unsupported(
            program,
            "it is not a module for WASI preview 1",
            "Build it for wasip1",
        ));
    }
    if is_text(&bytes) {
        return script(program, path, &String::from_utf8_lossy(&bytes), arguments);
    }

    if find(&bytes, LOCK_STEP_VARIABLE.as_bytes()).is_some() {
        return Ok(Kind::Host(launch?));
    }
    if let Some(source) = Source::from_binary(&path, &bytes, report) {
        return source.map(go);
    }
    native::check(&bytes)
        .map_err(|obstacle| unsupported(program, obstacle.cause, obstacle.hint))?;
    Ok(Kind::Native(launch?))
}

const SUPPORTED: &str = "Virtual time runs Go source, JavaScript for Node, Python, a .wasm file for WASI, and on Linux \
                         a binary built from Rust, C or C++. Name one of these";

fn unsupported(program: &Path, cause: &str, hint: &'static str) -> RuntimeError {
    RuntimeError::Unsupported {
        program: program.to_path_buf(),
        cause: cause.to_owned(),
        hint,
    }
}

/// Recognizes `node x.js`, `python3 x.py`, `python3 -m x` and `go run x`. Returns `None` for other commands, and
/// for an interpreter without arguments. `uv` counts as Python.
fn interpreter_command(program: &Path, arguments: &[String]) -> Result<Option<Kind>, RuntimeError> {
    let name = program.to_string_lossy();
    if let ("go", [run, package, rest @ ..]) = (file_name(&name), arguments)
        && run == "run"
    {
        return Ok(Some(Kind::Go {
            source: Source::from_path(Path::new(package))?,
            arguments: rest.to_vec(),
        }));
    }

    let Some(language) = Language::of_interpreter(&name) else {
        return Ok(None);
    };
    let is_script = |path: &PathBuf| path.is_file() || Language::of_extension(path).is_some();
    let main = arguments.iter().map(PathBuf::from).find(is_script);
    // The user's own program may be called `node` too.
    let is_in_current_directory = program.is_relative() && program.is_file();
    if main.is_none()
        && (arguments.is_empty() || is_in_current_directory && language == Language::JavaScript)
    {
        return Ok(None);
    }

    check_options(program, language, &mut arguments.iter().map(String::as_str))?;
    Ok(Some(Kind::Script {
        language,
        launch: Launch::new(program, arguments.to_vec())?,
        main,
    }))
}

/// Recognizes a text file by its shebang, or else by its extension.
fn script(
    program: &Path,
    path: PathBuf,
    text: &str,
    arguments: &[String],
) -> Result<Kind, RuntimeError> {
    let language = match shebang(text).map(|shebang| interpreter_line(shebang, text)) {
        Some(line) => {
            let mut args = command_args(line);
            let interpreter = args.next().unwrap_or_default();
            let cause = || format!("it is a script that runs `{interpreter}`");
            let language = Language::of_interpreter(interpreter)
                .ok_or_else(|| unsupported(program, &cause(), SUPPORTED))?;
            check_options(program, language, &mut args)?;
            language
        }
        None => Language::of_extension(&path).ok_or_else(|| {
            unsupported(
                program,
                "its name and first line show no known language",
                SUPPORTED,
            )
        })?,
    };

    let launch = Launch::new(&path, arguments.to_vec())?;
    Ok(Kind::Script {
        language,
        launch,
        main: Some(path),
    })
}

/// Returns the line that starts the interpreter: the shebang, or the last command of a shell script.
fn interpreter_line<'a>(shebang: &'a str, text: &'a str) -> &'a str {
    if !is_shell(shebang) {
        return shebang;
    }
    let is_command = |line: &&str| !line.is_empty() && !line.starts_with('#');
    text.lines()
        .map(str::trim)
        .rfind(is_command)
        .unwrap_or(shebang)
}

fn is_shell(shebang: &str) -> bool {
    command_args(shebang)
        .next()
        .is_some_and(|arg| matches!(file_name(arg), "sh" | "bash" | "dash" | "zsh"))
}

/// Rejects the options with which Python would ignore the shim.
fn check_options(
    program: &Path,
    language: Language,
    args: &mut dyn Iterator<Item = &str>,
) -> Result<(), RuntimeError> {
    match isolating_option(args) {
        Some(option) if language == Language::Python => {
            let cause = format!("with the option {option}, Python does not load Quipu's shim");
            Err(unsupported(program, &cause, "Remove the option"))
        }
        _ => Ok(()),
    }
}

/// Returns the first of Python's own options that has the flag `I`, `E` or `S`. They end at the script, `-c` or `-m`.
fn isolating_option<'a>(mut args: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    loop {
        let option = args
            .next()
            .filter(|arg| arg.starts_with('-') && !matches!(*arg, "-" | "--"))?;
        let has_separate_value = if option.starts_with("--") {
            option == "--check-hash-based-pycs"
        } else {
            // Flags may be combined, as in `-uI`. The text after `W`, `X`, `c` or `m` is a value, not more flags.
            let end = option.find(['W', 'X', 'c', 'm']).unwrap_or(option.len());
            let (flags, rest) = option.split_at(end);
            if flags.contains(['I', 'E', 'S']) {
                return Some(option);
            }
            if rest.starts_with(['c', 'm']) {
                return None;
            }
            matches!(rest, "W" | "X")
        };
        if has_separate_value {
            args.next();
        }
    }
}

/// Returns the position of the first occurrence of `needle`, which must not be empty.
pub(super) fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes
        .windows(needle.len())
        .position(|window| window[0] == needle[0] && window == needle)
}
