//! Finds the source of a Go program and builds it for WASI.
//!
//! Go's own build cache makes a repeated build fast, and knows when a dependency has changed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use super::cache::{self, Cache};
use super::detect::find;
use super::{RuntimeError, find_tool, go_overlay, read, run};

/// The marker of the build information in every Go binary.
const BUILD_INFO: &[u8] = b"\xff Go buildinf:";

/// The first minor version of Go with the target `wasip1`.
const MIN_MINOR_VERSION: u32 = 21;

/// A build of an earlier version of the source is deleted after this time without use.
const UNUSED_BUILD_LIFETIME: Duration = Duration::from_hours(24);

/// The source of a program.
#[derive(Debug)]
pub(super) struct Source {
    /// The full path of the file with `func main`.
    pub(super) main: PathBuf,
    /// Build tags, separated by commas.
    tags: String,
}

impl Source {
    /// Finds the program in a Go file, or in a directory and up to three levels below it. For a file without
    /// `func main`, it searches the file's directory. Fails unless there is exactly one program.
    pub(super) fn from_path(path: &Path) -> Result<Self, RuntimeError> {
        let full = fs::canonicalize(path).map_err(|error| RuntimeError::io("find", path, error))?;

        let mut mains = Vec::new();
        if full.is_file() && is_main(&full) {
            mains.push(full.clone());
        } else {
            find_mains(
                if full.is_dir() { &full } else { parent(&full) },
                3,
                &mut mains,
            );
        }

        match &mains[..] {
            [main] => Ok(Self {
                main: main.clone(),
                tags: String::new(),
            }),
            [] => Err(RuntimeError::NoGoProgram(path.to_path_buf())),
            _ => {
                let base = if full.is_dir() { path } else { parent(path) };
                let root = if full.is_dir() { &full } else { parent(&full) };
                let shown = |main: &PathBuf| base.join(main.strip_prefix(root).unwrap_or(main));
                Err(RuntimeError::SeveralGoPrograms {
                    path: path.to_path_buf(),
                    mains: mains.iter().map(shown).collect(),
                })
            }
        }
    }

    /// Finds the source of a native binary, through the file names that Go records for stack traces. Returns
    /// `None` if the binary was not built by Go.
    pub(super) fn from_binary(
        path: &Path,
        bytes: &[u8],
        report: &mut dyn FnMut(&str),
    ) -> Option<Result<Self, RuntimeError>> {
        let build_info = &bytes[find(bytes, BUILD_INFO)?..];
        let names = bytes
            .split(|byte| *byte == 0)
            .filter(|name| name.starts_with(b"/") && name.ends_with(b".go"));
        let Some(main) = names
            .filter_map(|name| str::from_utf8(name).ok())
            .map(Path::new)
            .find(|file| is_main(file))
        else {
            return Some(Err(RuntimeError::GoSourceNotFound(path.to_path_buf())));
        };

        if modified(main) > modified(path) {
            let main = main.display();
            let path = path.display();
            report(&format!(
                "warning: {main} is newer than {path}; virtual time runs the source"
            ));
        }

        let tags = build_setting(build_info, b"\nbuild\t-tags=").unwrap_or_default();
        Some(Ok(Self {
            main: main.to_path_buf(),
            tags: tags.to_owned(),
        }))
    }

    /// Returns the arguments of `go build` that may name the program, best first.
    ///
    /// Some people keep several programs in one directory, or have no module. Both need a list of files.
    fn targets(&self) -> Vec<Vec<PathBuf>> {
        let mut files = go_files(parent(&self.main));
        let count = files.len();
        files.retain(|file| *file == self.main || !is_main(file));
        let is_in_module = self
            .main
            .ancestors()
            .any(|directory| directory.join("go.mod").is_file());

        let mut targets = Vec::new();
        if is_in_module && files.len() == count {
            targets.push(vec![PathBuf::from(".")]);
        } else if files.len() > 1 {
            targets.push(files);
        }
        targets.push(vec![self.main.clone()]);
        targets
    }
}

/// Returns the rest of the line that starts with `key` in a binary's build information.
fn build_setting<'a>(build_info: &'a [u8], key: &[u8]) -> Option<&'a str> {
    let rest = &build_info[find(build_info, key)? + key.len()..];
    str::from_utf8(&rest[..find(rest, b"\n")?]).ok()
}

/// Collects the files with `func main` in a directory. If it has none, searches `depth` levels below it.
fn find_mains(directory: &Path, depth: u32, mains: &mut Vec<PathBuf>) {
    let before = mains.len();
    mains.extend(go_files(directory).into_iter().filter(|file| is_main(file)));
    if mains.len() == before && depth > 0 {
        for child in entries(directory) {
            if child.is_dir()
                && !["vendor", "testdata", "node_modules"]
                    .iter()
                    .any(|name| child.ends_with(name))
            {
                find_mains(&child, depth - 1, mains);
            }
        }
    }
}

fn go_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = entries(directory);
    files.retain(|file| {
        file.extension().is_some_and(|extension| extension == "go")
            && !file.to_string_lossy().ends_with("_test.go")
    });
    files
}

/// Lists a directory in sorted order, without the names that Go ignores.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            let path = entry.path();
            paths.insert(paths.partition_point(|other| *other < path), path);
        }
    }
    paths
}

/// True if a Go file belongs to the package `main` and defines `func main`.
fn is_main(file: &Path) -> bool {
    let text = fs::read_to_string(file).unwrap_or_default();
    let has = |start: &str| {
        text.lines().any(|line| {
            line.trim_start_matches('\u{feff}')
                .trim_start()
                .starts_with(start)
        })
    };
    has("package main") && (has("func main(") || has("func main ("))
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path)
        .and_then(|metadata| metadata.modified())
        .ok()
}

/// Builds a program. Returns the module's path and Go's version.
pub(super) fn build(
    cache: &Cache,
    source: &Source,
    report: &mut dyn FnMut(&str),
) -> Result<(PathBuf, String), RuntimeError> {
    let toolchain = Toolchain::find(cache, parent(&source.main))?;
    let overlay = go_overlay::write(cache, &toolchain.root, &toolchain.version, report)?;
    let directory = cache.directory(
        "go",
        cache::hash(source.main.as_os_str().as_encoded_bytes()),
    )?;
    let output = directory.join("latest");

    let remark = if output.exists() {
        ""
    } else {
        " (the first build can take a minute)"
    };
    report(&format!(
        "Building {} for WASI{remark}",
        source.main.display()
    ));

    // The tag `appengine` selects portable code in libraries such as logrus, which do not know WASI.
    let tags = format!("-tags=appengine,{},{}", toolchain.tags, source.tags);
    let mut first_error = None;
    for target in source.targets() {
        let mut command = toolchain.command(parent(&source.main));
        // Without paths and commit ids, the same source gives the same module everywhere.
        command
            .args(["build", "-trimpath", "-buildvcs=false", &tags, "-overlay"])
            .arg(&overlay);
        match run(command.arg("-o").arg(&output).args(target)) {
            Ok(_) => return Ok((store_module(&output)?, toolchain.version)),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    Err(RuntimeError::GoBuild {
        main: source.main.clone(),
        error: first_error.expect("there is always at least one target"),
    })
}

/// Copies a built module to a file named after its hash, and returns that path. A run starts hosts until it ends, so a
/// later build must not overwrite its module.
///
/// Also deletes the modules of this program that have not been built for [`UNUSED_BUILD_LIFETIME`].
fn store_module(output: &Path) -> Result<PathBuf, RuntimeError> {
    let bytes = read(output)?;
    let module = output.with_file_name(format!("{:016x}.wasm", cache::hash(&bytes)));
    cache::write(&module, &bytes)?;

    let expiry = modified(&module).and_then(|now| now.checked_sub(UNUSED_BUILD_LIFETIME));
    for old in entries(parent(output))
        .iter()
        .filter(|file| *file != output && modified(file) < expiry)
    {
        // A file that remains only takes space.
        let _ = fs::remove_file(old);
    }
    Ok(module)
}

/// The Go installation that a module selects.
struct Toolchain {
    go: PathBuf,
    root: PathBuf,
    /// The version without its prefix, such as `1.26.3`.
    version: String,
    /// The build tags in the user's `GOFLAGS`, which `-tags` would override.
    tags: String,
    /// True if Go has downloaded this toolchain into its module cache.
    is_downloaded: bool,
}

impl Toolchain {
    /// Asks `go env` for the toolchain that applies in `directory`. Fails if it is too old.
    fn find(cache: &Cache, directory: &Path) -> Result<Self, RuntimeError> {
        let go = find_tool(
            "go",
            "Go 1.21 or later, which builds the program for WASI",
            &[],
        )?
        .into_parts()
        .0;

        let mut command = Command::new(&go);
        command.current_dir(directory).args([
            "env",
            "GOFLAGS",
            "GOMODCACHE",
            "GOROOT",
            "GOVERSION",
        ]);
        let printed = run(&mut command).map_err(RuntimeError::GoEnv)?;
        let mut lines = printed.lines();
        let [flags, modules, root, version] = [(); 4].map(|()| lines.next().unwrap_or_default());

        let version = version
            .split(' ')
            .next()
            .unwrap_or_default()
            .trim_start_matches("go");
        let minor = version.split(|c: char| !c.is_ascii_digit()).nth(1);
        if minor
            .and_then(|minor| minor.parse::<u32>().ok())
            .is_some_and(|minor| minor < MIN_MINOR_VERSION)
        {
            return Err(RuntimeError::GoTooOld {
                version: version.to_owned(),
            });
        }

        let tags = flags
            .split(' ')
            .find_map(|flag| flag.strip_prefix("-tags="))
            .unwrap_or_default();
        let is_downloaded = !modules.is_empty() && Path::new(root).starts_with(modules);
        let mut toolchain = Self {
            go,
            root: root.into(),
            version: version.into(),
            tags: tags.into(),
            is_downloaded,
        };

        if is_downloaded {
            // Go rejects overlays for files in its module cache, so reach the toolchain through a symlink.
            toolchain.root = cache
                .directory("toolchains", cache::hash(root.as_bytes()))?
                .join("go");
            toolchain.go = toolchain.root.join("bin/go");
            if let Err(error) = std::os::unix::fs::symlink(root, &toolchain.root)
                && !toolchain.root.exists()
            {
                return Err(RuntimeError::io("create", &toolchain.root, error));
            }
        }
        Ok(toolchain)
    }

    /// Returns a `go` command, without arguments, that targets WASI and runs in `directory`.
    fn command(&self, directory: &Path) -> Command {
        let mut command = Command::new(&self.go);
        command
            .current_dir(directory)
            .env("GOOS", "wasip1")
            .env("GOARCH", "wasm")
            .env("CGO_ENABLED", "0");
        if self.is_downloaded {
            command
                .env("GOROOT", &self.root)
                .env("GOTOOLCHAIN", "local");
        }
        command
    }
}
