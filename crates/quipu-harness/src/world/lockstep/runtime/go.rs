//! Finds the source of a Go program and builds it for virtual time.
//!
//! Any program can be built for WASI. A program that asks for it with [`NATIVE_DIRECTIVE`] is built natively where
//! possible, which runs several times as fast. That is not the default, because the two builds give different runs
//! for a seed, and saved runs must repeat.
//!
//! Go's own build cache makes a repeated build fast, and knows when a dependency has changed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::cache::{self, Cache, modified};
use super::detect::find;
use super::go_overlay::Overlay;
use super::invocation::Environment;
use super::{RuntimeError, find_tool, read, run};

/// The marker of the build information in every Go binary.
const BUILD_INFO: &[u8] = b"\xff Go buildinf:";

/// A line in a file beside `func main` that asks for a native build.
const NATIVE_DIRECTIVE: &str = "//quipu:native";

/// The first minor version of Go with the target `wasip1`.
const MIN_MINOR_VERSION: u32 = 21;

/// The source of a program.
#[derive(Debug)]
pub(super) struct Source {
    /// The full path of the file with `func main`.
    pub(super) main: PathBuf,
    /// A file that has changed since the binary was built, if the source was found through a binary.
    pub(super) newer_file: Option<PathBuf>,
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
                newer_file: None,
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
    pub(super) fn from_binary(path: &Path, bytes: &[u8]) -> Option<Result<Self, RuntimeError>> {
        let build_info = &bytes[find(bytes, BUILD_INFO)?..];
        let names = bytes
            .split(|byte| *byte == 0)
            .filter(|name| name.starts_with(b"/") && name.ends_with(b".go"));
        let files: Vec<_> = names
            .filter_map(|name| str::from_utf8(name).ok())
            .map(Path::new)
            .collect();
        let Some(main) = files.iter().find(|file| is_main(file)) else {
            return Some(Err(RuntimeError::GoSourceNotFound(path.to_path_buf())));
        };

        let module = main.ancestors().find(|it| it.join("go.mod").is_file());
        let root = module.unwrap_or(parent(main));
        let newer_file = files
            .iter()
            .find(|file| file.starts_with(root) && modified(file) > modified(path));

        let tags = build_setting(build_info, b"\nbuild\t-tags=").unwrap_or_default();
        Some(Ok(Self {
            main: main.to_path_buf(),
            newer_file: newer_file.map(|file| file.to_path_buf()),
            tags: tags.to_owned(),
        }))
    }

    /// Removes the variables that the program's package does not name.
    ///
    /// They would shift the heap, and with it the garbage collections. A seed would then give another run in another
    /// shell.
    pub(super) fn restrict(&self, environment: &mut Environment) {
        let text = self.text();
        environment.retain(|name, _| text.contains(&format!("\"{}\"", name.display())));
    }

    fn asks_for_native_build(&self) -> bool {
        self.text()
            .lines()
            .any(|line| line.trim() == NATIVE_DIRECTIVE)
    }

    /// The text of all Go files in the program's directory.
    fn text(&self) -> String {
        go_files(parent(&self.main))
            .iter()
            .map(|file| fs::read_to_string(file).unwrap_or_default() + "\n")
            .collect()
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
    let text = quipu_text_file::read(file).unwrap_or_default();
    let has = |start: &str| {
        text.lines()
            .any(|line| line.trim_start().starts_with(start))
    };
    has("package main") && (has("func main(") || has("func main ("))
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// The platform for which a program is built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Platform {
    /// A module for the WASI host.
    Wasi,
    /// A Linux binary that is its own host.
    Native,
}

/// A built program.
pub(super) struct Built {
    pub(super) path: PathBuf,
    pub(super) platform: Platform,
    /// Go's version.
    pub(super) version: String,
}

/// Builds a program.
pub(super) fn build(
    cache: &Cache,
    source: &Source,
    report: &mut dyn FnMut(&str),
) -> Result<Built, RuntimeError> {
    let toolchain = Toolchain::find(cache, parent(&source.main))?;

    if cfg!(target_os = "linux")
        && source.asks_for_native_build()
        && let Some(overlay) = Overlay::for_native(&toolchain.root)
    {
        // The host uses private names of Go's runtime, which a later version may change. This file records such a
        // failure, which takes seconds and which Go does not cache.
        let failure = overlay.write(cache)?.with_file_name("failure.txt");
        if !failure.exists() {
            match build_for(
                Platform::Native,
                &overlay,
                &toolchain,
                cache,
                source,
                report,
            ) {
                Err(RuntimeError::GoBuild { error, .. })
                    if overlay.is_blamed_by(&error.to_string()) =>
                {
                    cache::write(&failure, error.to_string().as_bytes())?;
                }
                result => return result,
            }
        }
    }

    let overlay = Overlay::for_wasi(&toolchain.root, &toolchain.version, report);
    build_for(Platform::Wasi, &overlay, &toolchain, cache, source, report)
}

fn build_for(
    platform: Platform,
    overlay: &Overlay,
    toolchain: &Toolchain,
    cache: &Cache,
    source: &Source,
    report: &mut dyn FnMut(&str),
) -> Result<Built, RuntimeError> {
    let overlay = overlay.write(cache)?;
    let directory = cache.directory(
        "go",
        cache::hash(source.main.as_os_str().as_encoded_bytes()),
    )?;
    let output = directory.join(cache::LATEST_BUILD);

    let remark = if output.exists() {
        ""
    } else {
        " (the first build can take a minute)"
    };
    let (purpose, tag) = match platform {
        // This tag selects portable code in libraries such as logrus, which do not know WASI.
        Platform::Wasi => ("WASI", "appengine"),
        Platform::Native => ("virtual time", "faketime"),
    };
    report(&format!(
        "Building {} for {purpose}{remark}",
        source.main.display()
    ));

    let tags = format!("-tags={tag},{},{}", toolchain.tags, source.tags);
    let mut first_error = None;
    for target in source.targets() {
        let mut command = toolchain.build_command(parent(&source.main), platform);
        // Without paths and commit ids, the same source gives the same module everywhere.
        command
            .args(["-trimpath", "-buildvcs=false", &tags, "-overlay"])
            .arg(&overlay);
        match run(command.arg("-o").arg(&output).args(target)) {
            Ok(_) => {
                let extension = match platform {
                    Platform::Wasi => "wasm",
                    Platform::Native => "",
                };
                return Ok(Built {
                    path: cache::store_build(&directory, &read(&output)?, extension)?,
                    platform,
                    version: toolchain.version.clone(),
                });
            }
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    Err(RuntimeError::GoBuild {
        main: source.main.clone(),
        error: first_error.expect("there is always at least one target"),
    })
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
        let go = find_tool("go", "Go 1.21 or later, which builds the program")?;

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

    /// Returns a `go build` command that runs in `directory`.
    fn build_command(&self, directory: &Path, platform: Platform) -> Command {
        let mut command = Command::new(&self.go);
        command
            .arg("build")
            .current_dir(directory)
            .env("CGO_ENABLED", "0");
        match platform {
            Platform::Wasi => command.env("GOOS", "wasip1").env("GOARCH", "wasm"),
            // Debug information takes longer to link than the program. Stack traces do not need it.
            Platform::Native => command
                .env_remove("GOOS")
                .env_remove("GOARCH")
                .arg("-ldflags=-s -w"),
        };
        if self.is_downloaded {
            command
                .env("GOROOT", &self.root)
                .env("GOTOOLCHAIN", "local");
        }
        command
    }
}
