//! Python for the browser course without a network: a cached copy of Pyodide, which becomes part of the page.
//!
//! Browsers do not let a page that is opened as a file load other files into its Web Workers. A web server would give
//! the page another origin, so the browser would not find the learner's saved progress.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quipu_harness::world::lockstep::user_cache;
use serde_json::json;

use crate::course::child;
use crate::exit::Exit;
use crate::terminal::print_line;

/// The version of the npm package `pyodide`, as in `web/package-lock.json`.
const VERSION: &str = "0.28.3";

/// The digest of the package's archive. npm refuses an archive with another one.
const INTEGRITY: &str = "sha512-rtCsyTU55oNGpLzSVuAd55ZvruJDEX8o6keSdWKN9jPeBVSNlynaKFG7eRqkiIgU7i2M6HEgYtm0atCEQX3u4A==";

/// The files that the page needs, with their sizes in bytes.
const FILES: [(&str, usize); 5] = [
    ("pyodide.js", 17_331),
    ("pyodide.asm.js", 1_073_033),
    ("pyodide.asm.wasm", 8_645_967),
    ("pyodide-lock.json", 109_732),
    ("python_stdlib.zip", 2_416_866),
];

/// The time that npm gets for the download of 6 MB.
const NPM_TIMEOUT: Duration = Duration::from_mins(10);

/// The files of Pyodide, by name.
pub(super) struct Pyodide(Vec<(&'static str, Vec<u8>)>);

impl Pyodide {
    /// Returns the copy in the user's cache, if it is complete.
    pub(super) fn cached() -> Option<Self> {
        Self::read(&cache_dir()?)
    }

    /// Returns the copy in the user's cache. Downloads it first if necessary.
    pub(super) fn set_up() -> Result<Self, Exit> {
        let no_home = || Exit::usage("there is no home directory for a cache; set XDG_CACHE_HOME");
        let cache = cache_dir().ok_or_else(no_home)?;
        if Self::read(&cache).is_none() {
            print_line(format!("downloading Pyodide {VERSION} with npm"));
            download(&cache)?;
        }

        let incomplete =
            || Exit::crash(format!("the package in {} is incomplete", cache.display()));
        let pyodide = Self::read(&cache).ok_or_else(incomplete)?;
        print_line(format!("Pyodide {VERSION} is in {}", cache.display()));
        Ok(pyodide)
    }

    /// Reads the files from a directory. Returns `None` if one is missing or has the wrong size.
    fn read(directory: &Path) -> Option<Self> {
        let file = |(name, size)| {
            let bytes = fs::read(directory.join(name)).ok()?;
            (bytes.len() == size).then_some((name, bytes))
        };
        FILES.into_iter().map(file).collect::<Option<_>>().map(Self)
    }

    /// Returns the page with an element for each file, before its scripts. `web/engine/pool.js` reads them.
    pub(super) fn embedded_in(&self, page: &str) -> String {
        let (head, scripts) = page.split_at(page.find("<script").unwrap_or(page.len()));
        let mut whole = head.to_owned();
        for (name, bytes) in &self.0 {
            // Writing to a string cannot fail.
            let _ = writeln!(
                whole,
                r#"<script type="text/plain" data-pyodide="{name}">{}</script>"#,
                BASE64_STANDARD.encode(bytes)
            );
        }
        whole + scripts
    }
}

/// Returns the directory of this version, in `$XDG_CACHE_HOME/quipu` or `~/.cache/quipu`.
fn cache_dir() -> Option<PathBuf> {
    Some(user_cache()?.join("pyodide").join(VERSION))
}

/// Installs the package in a temporary npm project next to `cache`, and then moves it to `cache`.
fn download(cache: &Path) -> Result<(), Exit> {
    let unwritable = |error: io::Error| {
        let cache = cache.display();
        Exit::usage(format!(
            "cannot write {cache}: {error}; set XDG_CACHE_HOME to another directory"
        ))
    };

    let project = cache.with_file_name(format!("download-{}", process::id()));
    let installed = write_project(&project)
        .map_err(unwritable)
        .and_then(|()| npm_ci(&project));
    let moved = installed.and_then(|()| {
        // Remove a corrupt copy. If that fails, the rename reports it.
        let _ = fs::remove_dir_all(cache);
        fs::rename(project.join("node_modules/pyodide"), cache).map_err(unwritable)
    });

    // If this fails, the project only wastes space in the cache.
    let _ = fs::remove_dir_all(&project);
    moved
}

/// Writes an npm project whose lock file pins the package, without its dependency for Node.js.
fn write_project(project: &Path) -> io::Result<()> {
    let manifest = json!({ "dependencies": { "pyodide": VERSION } });
    let package = json!({ "version": VERSION, "integrity": INTEGRITY });
    let lock = json!({ "lockfileVersion": 3, "packages": { "": manifest, "node_modules/pyodide": package } });
    fs::create_dir_all(project)?;
    fs::write(project.join("package.json"), manifest.to_string())?;
    fs::write(project.join("package-lock.json"), lock.to_string())
}

/// Runs `npm ci`, which uses the user's registry and proxy, and prints its own errors.
#[expect(clippy::disallowed_methods, reason = "it waits for a real process")]
fn npm_ci(project: &Path) -> Result<(), Exit> {
    let mut command = Command::new("npm");
    command.args([
        "ci",
        "--ignore-scripts",
        "--no-audit",
        "--no-fund",
        "--loglevel=error",
    ]);
    command.current_dir(project).stdout(Stdio::null());

    let deadline = Instant::now() + NPM_TIMEOUT;
    let ended = child::run(&mut command, &|| Instant::now() >= deadline).map_err(|error| {
        Exit::usage(format!(
            "cannot run npm, which downloads Pyodide: {error}; install Node.js, which includes it"
        ))
    })?;

    let reason = match ended {
        Some(output) if output.status.success() => return Ok(()),
        Some(output) => output.status.to_string(),
        None => format!("no result within {} seconds", NPM_TIMEOUT.as_secs()),
    };
    Err(Exit::usage(format!(
        "npm could not download pyodide@{VERSION} ({reason}); connect to the internet, and try again"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_come_before_the_scripts_of_the_page() {
        let page =
            Pyodide(vec![("a.js", b"qui".to_vec())]).embedded_in("<p><script>run()</script>");
        let file = r#"<script type="text/plain" data-pyodide="a.js">cXVp</script>"#;
        assert_eq!(page, format!("<p>{file}\n<script>run()</script>"));
    }
}
