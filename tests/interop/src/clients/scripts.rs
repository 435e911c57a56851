//! Finds, installs and starts the scripts in `tests/interop/packages`.
//!
//! The script of a package begins with the comment `PACKAGE: PURPOSE`. A comment `Needs: ...` can follow; see [`Need`].
//! The scripts of `cargo xtask jobs` are called `jobs_QUEUE`, and those of `cargo xtask sentinel` are called
//! `sentinel_PACKAGE`. All other files are modules that the scripts import.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use quipu_testkit::{Run, Signal, scratch_dir, signal};

/// The directory of the scripts, from the root of the repository.
pub(crate) const SOURCES: &str = "tests/interop/packages";

/// The directory for the copies of the scripts, the installed packages, and the logs.
pub(crate) const TARGET: &str = "target/clients";

/// The timeout of each package manager.
const INSTALL_TIMEOUT: Duration = Duration::from_mins(20);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Language {
    Python,
    JavaScript,
    Ruby,
    Php,
}

impl Language {
    const ALL: [Self; 4] = [Self::Python, Self::JavaScript, Self::Ruby, Self::Php];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Python => "Python",
            Self::JavaScript => "JavaScript",
            Self::Ruby => "Ruby",
            Self::Php => "PHP",
        }
    }

    /// Returns the directory of the scripts. `cargo xtask` knows the interpreter by the same name.
    pub(crate) fn directory(self) -> &'static str {
        match self {
            Self::Python => "python",
            Self::JavaScript => "javascript",
            Self::Ruby => "ruby",
            Self::Php => "php",
        }
    }

    /// Returns the command that runs a script of this language for at most `seconds`.
    pub(crate) fn command(self, root: &Path, path: &str, seconds: u32) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--kill-after=5", &seconds.to_string()]);
        match self {
            Self::Python => command
                .arg(uv(root))
                .args(["run", "--quiet"])
                .env_remove("VIRTUAL_ENV"),
            Self::JavaScript => command.arg("node"),
            Self::Ruby => command.arg("ruby"),
            Self::Php => command.arg("php"),
        };
        command
            .arg(root.join(TARGET).join(path))
            .current_dir(root.join(TARGET).join(self.directory()));
        command
    }
}

/// The server configuration that a script needs to pass with two sites.
#[derive(Debug, PartialEq)]
pub(crate) enum Need {
    /// The script passes without any coordination between sites.
    Nothing,
    /// `Needs: the home`: decisions must run at the home, as they do by default.
    Home,
    /// `Needs: the default entry PREFIX`: keys with this prefix must have the mode `strong`. A *default entry* is a
    /// prefix that has this mode in every new cluster.
    DefaultEntry(String),
    /// `Needs: quipu home ARGUMENTS`: the user must run this command.
    Setting(String),
}

impl Need {
    fn parse(text: &str) -> Option<Self> {
        if let Some(prefix) = text.strip_prefix("the default entry ") {
            Some(Self::DefaultEntry(prefix.to_owned()))
        } else if let Some(args) = text.strip_prefix("quipu home ") {
            Some(Self::Setting(args.to_owned()))
        } else if text == "the home" {
            Some(Self::Home)
        } else {
            None
        }
    }

    /// Returns what the user must configure, for the manual's table. The home is the default, so it needs nothing.
    pub(crate) fn setting(&self) -> String {
        match self {
            Self::Nothing | Self::Home => "none".to_owned(),
            Self::DefaultEntry(prefix) => format!("default entry `{prefix}`"),
            Self::Setting(args) => format!("`quipu home {args}`"),
        }
    }
}

/// A script that exercises one package.
pub(crate) struct Script {
    pub(crate) language: Language,
    /// The path, relative to [`SOURCES`].
    pub(crate) path: String,
    pub(crate) package: String,
    pub(crate) purpose: String,
    pub(crate) need: Need,
}

impl Script {
    /// Creates an empty directory for the data and the logs of one run.
    pub(crate) fn new_directory(&self, run: &str) -> PathBuf {
        scratch_dir(format!("{TARGET}/runs/{}/{run}", self.path))
    }

    /// Starts the script with the ports of two sites and a timeout of `seconds`, and appends its output to `log`.
    ///
    /// The environment variable `DONE` names the file `done` beside the log, in which the script records finished jobs.
    pub(crate) fn start(
        &self,
        root: &Path,
        args: &[&str],
        ports: [u16; 2],
        log: &Path,
        seconds: u32,
    ) -> Result<Child> {
        let output = OpenOptions::new().create(true).append(true).open(log);
        let output = output.and_then(|file| Ok((file.try_clone()?, file)));
        let (out, err) = output.with_context(|| format!("cannot write {}", log.display()))?;

        let [first, second] = ports.map(|port| format!("redis://127.0.0.1:{port}"));
        let mut command = self.language.command(root, &self.path, seconds);
        command
            .env("REDIS_URL", first)
            .env("REDIS_URL2", second)
            .env("DONE", log.with_file_name("done"));
        command
            .args(args)
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err);
        command
            .spawn()
            .with_context(|| format!("cannot start {}", self.path))
    }
}

/// Ends a script that [`Script::start`] has started.
pub(crate) fn stop(script: &mut Child) {
    if matches!(script.try_wait(), Ok(None)) {
        // The child is the program `timeout`. It passes the signal on, and kills the script five seconds later.
        signal(script.id(), Signal::TERM);
        let _ = script.wait();
    }
}

/// Returns the scripts of `cargo xtask clients`, sorted by language and package.
pub(crate) fn packages(root: &Path) -> Result<Vec<Script>> {
    let mut scripts = Vec::new();
    for (language, path) in files(root)? {
        let text = fs::read_to_string(root.join(SOURCES).join(&path));
        let text = text.with_context(|| format!("cannot read {path}"))?;

        let comments = text
            .lines()
            .take_while(|line| line.starts_with(['#', '/', '"', '<']));
        let mut fields =
            comments.filter_map(|line| line.trim_matches(['#', '/', '"', ' ']).split_once(": "));
        let Some((package, purpose)) = fields.next() else {
            continue;
        };
        let need = match fields.find(|(name, _)| *name == "Needs") {
            Some((_, need)) => {
                Need::parse(need).with_context(|| format!("{path}: unknown need `{need}`"))?
            }
            None => Need::Nothing,
        };

        scripts.push(Script {
            language,
            path,
            package: package.to_owned(),
            purpose: purpose.to_owned(),
            need,
        });
    }

    scripts.sort_by_key(|script| (script.language as u8, script.package.to_lowercase()));
    Ok(scripts)
}

/// Returns the scripts whose file names start with `{task}_`, sorted by package. `task` is `jobs` or `sentinel`.
pub(crate) fn for_task(root: &Path, task: &str) -> Result<Vec<Script>> {
    let scripts = files(root)?.into_iter().filter_map(|(language, path)| {
        let (_, file) = path.split_once(&format!("/{task}_"))?;
        let (package, _) = file.split_once('.')?;
        let package = package.to_owned();
        Some(Script {
            language,
            path,
            package,
            purpose: task.to_owned(),
            need: Need::Home,
        })
    });

    let mut scripts: Vec<_> = scripts.collect();
    scripts.sort_by(|one, other| one.package.cmp(&other.package));
    Ok(scripts)
}

/// Returns the language and the path of every file, relative to [`SOURCES`].
fn files(root: &Path) -> Result<Vec<(Language, String)>> {
    let mut files = Vec::new();
    for language in Language::ALL {
        let directory = language.directory();
        let entries = fs::read_dir(root.join(SOURCES).join(directory));
        for entry in entries.with_context(|| format!("cannot list {SOURCES}/{directory}"))? {
            let path = entry?.path();
            // Linters leave cache directories here.
            if path.is_file() {
                let name = path.file_name().unwrap_or_default().display();
                files.push((language, format!("{directory}/{name}")));
            }
        }
    }
    Ok(files)
}

/// Calls [`install`] for the languages of these scripts.
pub(crate) fn install_for(root: &Path, scripts: &[Script]) -> Result<()> {
    let languages: Vec<_> = scripts.iter().map(|script| script.language).collect();
    install(root, &languages)
}

/// Copies all scripts to [`TARGET`], and installs the npm and Python packages if these languages need them. The copy is
/// needed because Node looks for packages beside a script.
pub(crate) fn install(root: &Path, languages: &[Language]) -> Result<()> {
    let target = root.join(TARGET);
    for (language, path) in files(root)? {
        fs::create_dir_all(target.join(language.directory()))
            .and_then(|()| fs::copy(root.join(SOURCES).join(&path), target.join(&path)))
            .with_context(|| format!("cannot copy {path}"))?;
    }

    if languages.contains(&Language::JavaScript) {
        let npm = [
            "install",
            "--no-audit",
            "--no-fund",
            "--no-package-lock",
            "--loglevel=error",
        ];
        Command::new("npm")
            .current_dir(target.join("javascript"))
            .args(npm)
            .try_run_expecting(&[0], INSTALL_TIMEOUT)?;
    }

    if languages.contains(&Language::Python) && !uv(root).exists() {
        Command::new("python3")
            .current_dir(&target)
            .args(["-m", "venv", "tools"])
            .try_run_expecting(&[0], INSTALL_TIMEOUT)?;
        Command::new(target.join("tools/bin/pip"))
            .args(["install", "--quiet", "uv"])
            .try_run_expecting(&[0], INSTALL_TIMEOUT)?;
    }
    Ok(())
}

/// Returns the path of `uv`, which runs a Python script with the dependencies that its header declares.
fn uv(root: &Path) -> PathBuf {
    root.join(TARGET).join("tools/bin/uv")
}
