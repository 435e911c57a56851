//! Recognizes the language of the program that `--bin` names.
//!
//! *The protocol* is the lock-step protocol, by which the harness steps a program in virtual time. A *shim* is code
//! that is preloaded into an unchanged program, and speaks the protocol for it.

use std::path::{Path, PathBuf, absolute};

use super::go::Source;
use super::invocation::Invocation;
use super::{RuntimeError, native, read};
use crate::world::process::language::{Language, command_args, file_name, is_text, shebang};
use crate::world::process::{Launch, source};

/// The variable that tells a native program to speak the protocol. A binary that contains the name supports it.
pub(super) const LOCK_STEP_VARIABLE: &str = "QUIPU_LOCK_STEP";

/// The magic number and version of a core WebAssembly module. Components have another version.
const WASM_HEADER: &[u8] = b"\0asm\x01\0\0\0";

/// The kind of a recognized program.
#[derive(Debug)]
pub(super) enum Kind {
    /// Go source. Of its invocation, the executable is not used.
    Go(Source),
    /// A WebAssembly module.
    Wasi,
    /// A command that starts an interpreter. `main` is the script, if the command names one.
    Script {
        language: Language,
        main: Option<PathBuf>,
    },
    /// A binary that speaks the protocol itself.
    Host,
    /// Any other binary, into which the shim can be loaded.
    Native,
}

/// Recognizes a program with its arguments. For a binary built by Go, it returns the source, and fails if that is not
/// found.
pub(super) fn detect(
    program: &Path,
    arguments: &[String],
) -> Result<(Kind, Invocation), RuntimeError> {
    let first_argument = arguments.first().map(Path::new);
    check_runtime(program, [program].into_iter().chain(first_argument))?;
    if let Some(found) = interpreter_command(program, arguments)? {
        return Ok(found);
    }

    let launch = Launch::new(program, arguments.to_vec());
    let path = match &launch {
        _ if program.is_file() => {
            absolute(program).map_err(|error| RuntimeError::io("find", program, error))?
        }
        _ if program.is_dir() => program.to_owned(),
        Ok(launch) => launch.clone().into_parts().0,
        Err(error) => return Err(error.clone().into()),
    };
    let as_given = Invocation::new(path.clone(), arguments);
    let is_go_file = path.extension().is_some_and(|extension| extension == "go");
    if path.is_dir() || is_go_file || path.ends_with("go.mod") {
        return match (Source::from_path(&path), launch) {
            (Err(RuntimeError::NoGoProgram(_)), Err(error)) if path.join("Cargo.toml").exists() => {
                Err(error.into())
            }
            (source, _) => Ok((Kind::Go(source?), as_given)),
        };
    }

    let bytes = read(&path)?;
    // An escript is a shebang in front of an archive.
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(200)]);
    let interpreter = shebang(&head).and_then(|line| command_args(line).next());
    check_runtime(program, interpreter.map(Path::new))?;

    if bytes.starts_with(WASM_HEADER) {
        return Ok((Kind::Wasi, as_given));
    }
    if bytes.starts_with(&WASM_HEADER[..4]) {
        return Err(unsupported(
            program,
            "it is not a module for WASI preview 1",
            "Build it for wasip1",
        ));
    }

    if let Err(error) = &launch
        && source::advice(program).is_some()
    {
        return Err(error.clone().into());
    }

    let kind = if is_text(&bytes) {
        match (
            script(program, path, &String::from_utf8_lossy(&bytes)),
            &launch,
        ) {
            (Err(RuntimeError::UnknownScript(_)), Err(error)) => return Err(error.clone().into()),
            (kind, _) => kind?,
        }
    } else {
        binary(program, &path, &bytes)?
    };
    match kind {
        Kind::Go(_) => Ok((kind, as_given)),
        _ => Ok((kind, launch?.into())),
    }
}

/// Recognizes the program of a process that was observed.
pub(super) fn detect_process(process: &Invocation) -> Result<Kind, RuntimeError> {
    let executable = &process.executable;
    // `tsx` starts Node with a loader from its package.
    let loaders = process.arguments.iter().filter_map(|it| {
        let (_, package) = it.to_str()?.rsplit_once("node_modules/")?;
        package.split('/').next().map(Path::new)
    });
    check_runtime(executable, loaders.chain([executable.as_path()]))?;
    let has_script = || {
        let mut arguments = process.arguments.iter();
        arguments.any(|it| Language::of_extension(it.as_ref()) == Some(Language::JavaScript))
    };
    // A script's name spares the search of a large executable.
    let by_name = Language::of_interpreter(&executable.to_string_lossy()).filter(|_| has_script());
    let Some(language) = by_name.or_else(|| interpreter_at(executable)) else {
        return binary(executable, executable, &read(executable)?);
    };

    let mut arguments = process.arguments.iter().filter_map(|it| it.to_str());
    check_options(executable, language, &mut arguments)?;
    Ok(Kind::Script {
        language,
        main: process.first_file(),
    })
}

/// The names of runtimes that cannot be simulated, each with the reason and the cure.
const FOREIGN_RUNTIMES: [(&[&str], &str, &str); 3] = [
    (
        &["bun", "deno"],
        "Quipu simulates JavaScript only in Node",
        "Run the script with Node",
    ),
    (
        &["tsx", "ts-node"],
        "TypeScript's loader compiles in other processes and threads",
        "Compile it to JavaScript, and name that script",
    ),
    (
        &["escript", "elixir", "beam.smp"],
        "Quipu cannot simulate Erlang's virtual machine",
        SUPPORTED,
    ),
];

/// Rejects a program if one of `commands` is a foreign runtime.
fn check_runtime<'a>(
    program: &Path,
    commands: impl IntoIterator<Item = &'a Path>,
) -> Result<(), RuntimeError> {
    for command in commands {
        let is_named = |names: &[&str]| names.iter().any(|name| command.ends_with(name));
        if let Some((_, cause, hint)) = FOREIGN_RUNTIMES.iter().find(|(names, ..)| is_named(names))
        {
            return Err(unsupported(program, cause, hint));
        }
    }
    Ok(())
}

/// Returns the language of an executable that is Python or Node. A name without a directory is taken at its word.
pub(crate) fn interpreter_at(executable: &Path) -> Option<Language> {
    let path = executable.to_string_lossy();
    let language = Language::of_interpreter(&path)?;
    if language == Language::Python || !path.contains('/') {
        return Some(language);
    }

    // The user's own program may be called `node` too.
    let bytes = read(executable).ok()?;
    let has = |text: &str| find(&bytes, text.as_bytes()).is_some();
    (has("NODE_OPTIONS") || has("libnode")).then_some(language)
}

/// Recognizes the bytes of an executable at `path`, which the user has named `program`.
fn binary(program: &Path, path: &Path, bytes: &[u8]) -> Result<Kind, RuntimeError> {
    if find(bytes, LOCK_STEP_VARIABLE.as_bytes()).is_some() {
        return Ok(Kind::Host);
    }
    if let Some(source) = Source::from_binary(path, bytes) {
        return source.map(Kind::Go);
    }
    native::check(bytes).map_err(|obstacle| unsupported(program, obstacle.cause, obstacle.hint))?;
    Ok(Kind::Native)
}

const SUPPORTED: &str = "Virtual time runs Go source, JavaScript for Node, Python, a .wasm file for WASI, and on Linux \
                         Ruby, Java or a binary built from Rust, C or C++. Name one of these";

fn unsupported(program: &Path, cause: &str, hint: &'static str) -> RuntimeError {
    RuntimeError::Unsupported {
        program: program.to_path_buf(),
        cause: cause.to_owned(),
        hint,
    }
}

/// Recognizes `node x.js`, `python3 x.py`, `python3 -m x` and `go run x`. Returns `None` for other commands, and
/// for an interpreter without arguments. `uv` counts as Python.
fn interpreter_command(
    program: &Path,
    arguments: &[String],
) -> Result<Option<(Kind, Invocation)>, RuntimeError> {
    let name = program.to_string_lossy();
    if let ("go", [run, package, rest @ ..]) = (file_name(&name), arguments)
        && run == "run"
        && !package.starts_with('-')
    {
        let source = Source::from_path(Path::new(package))?;
        return Ok(Some((
            Kind::Go(source),
            Invocation::new(package.into(), rest),
        )));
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
    let launch = Launch::new(program, arguments.to_vec())?;
    Ok(Some((Kind::Script { language, main }, launch.into())))
}

/// Recognizes a text file by its shebang, or else by its extension.
fn script(program: &Path, path: PathBuf, text: &str) -> Result<Kind, RuntimeError> {
    let language = if let Some(shebang) = shebang(text) {
        let mut args = command_args(shebang);
        let language = Language::of_interpreter(args.next().unwrap_or_default())
            .ok_or_else(|| RuntimeError::UnknownScript(program.to_owned()))?;
        check_options(program, language, &mut args)?;
        language
    } else {
        let cause = "its name and first line show no known language";
        Language::of_extension(&path).ok_or_else(|| unsupported(program, cause, SUPPORTED))?
    };

    Ok(Kind::Script {
        language,
        main: Some(path),
    })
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
