//! Finds, installs and starts the scripts in `crates/quipu/tests/packages`.
//!
//! The script of a package begins with the comment `PACKAGE: USE`. A comment `Needs: ...` can follow; see [`Need`]. The scripts
//! of `cargo xtask jobs` are called `jobs_QUEUE`, and those of `cargo xtask sentinel` are called `sentinel_PACKAGE`.
//! All other files are their modules.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::command::run;
use crate::tools::{self, NODE, NPM, PYTHON, Tool};

/// The directory of the scripts, from the root of the repository.
pub(crate) const SOURCES: &str = "crates/quipu/tests/packages";

/// The directory of their copies, packages and logs.
pub(crate) const TARGET: &str = "target/clients";

const RUBY_PACKAGES: &str =
    "ruby ruby-activesupport ruby-rack-attack ruby-redis ruby-sidekiq ruby-sidekiq-cron";
const PHP_PACKAGES: &str = "php-cli php-redis php-laravel-framework php-symfony-cache php-symfony-lock \
                            php-symfony-messenger php-symfony-rate-limiter php-symfony-redis-messenger";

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

    fn directory(self) -> String {
        self.name().to_lowercase()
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

/// The part of the server's configuration without which a script loses its race.
#[derive(Debug, PartialEq)]
pub(crate) enum Need {
    /// The script also passes if every site decides alone.
    Nothing,
    /// `Needs: the home`, which is the default mode.
    Home,
    /// `Needs: the default entry PREFIX`, which every new cluster has.
    DefaultEntry(String),
    /// `Needs: quipu home ARGUMENTS`.
    Setting(String),
}

impl Need {
    fn parse(text: &str) -> Option<Self> {
        let after = |start| text.strip_prefix(start).map(str::to_owned);
        let entry = after("the default entry ").map(Self::DefaultEntry);
        entry
            .or(after("quipu home ").map(Self::Setting))
            .or((text == "the home").then_some(Self::Home))
    }

    /// Returns the entry in the manual's column of settings.
    pub(crate) fn setting(&self) -> String {
        match self {
            Self::Nothing | Self::Home => "none".to_owned(),
            Self::DefaultEntry(prefix) => format!("default entry `{prefix}`"),
            Self::Setting(arguments) => format!("`quipu home {arguments}`"),
        }
    }
}

/// The use of one package.
pub(crate) struct Script {
    pub(crate) language: Language,
    /// The path below the directory of all scripts.
    pub(crate) path: String,
    pub(crate) package: String,
    pub(crate) purpose: String,
    pub(crate) need: Need,
}

impl Script {
    /// Creates an empty directory for the data and the logs of one run.
    pub(crate) fn new_directory(&self, root: &Path, run: &str) -> Result<PathBuf, String> {
        let directory = root.join(TARGET).join("runs").join(&self.path).join(run);
        // It exists only after an earlier run.
        let _ = fs::remove_dir_all(&directory);
        let created = fs::create_dir_all(&directory);
        created.map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
        Ok(directory)
    }

    /// Starts the script with the ports of two sites, and appends its output to `log`. Its processes share files in the
    /// directory of the log.
    pub(crate) fn start(
        &self,
        root: &Path,
        arguments: &[&str],
        ports: [u16; 2],
        log: &Path,
        seconds: u32,
    ) -> Result<Child, String> {
        let output = OpenOptions::new().create(true).append(true).open(log);
        let output = output.and_then(|file| Ok((file.try_clone()?, file)));
        let (out, err) =
            output.map_err(|error| format!("cannot write {}: {error}", log.display()))?;
        let [first, second] = ports.map(|port| format!("redis://127.0.0.1:{port}"));
        let mut command = self.language.command(root, &self.path, seconds);
        command
            .env("REDIS_URL", first)
            .env("REDIS_URL2", second)
            .env("DONE", log.with_file_name("done"));
        command
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err);
        command
            .spawn()
            .map_err(|error| format!("cannot start {}: {error}", self.path))
    }
}

/// Returns the scripts of `cargo xtask clients`, by language and package.
pub(crate) fn packages(root: &Path) -> Result<Vec<Script>, String> {
    let mut scripts = Vec::new();
    for (language, path) in files(root)? {
        let text = fs::read_to_string(root.join(SOURCES).join(&path));
        let text = text.map_err(|error| format!("cannot read {path}: {error}"))?;
        let comments = text
            .lines()
            .take_while(|line| line.starts_with(['#', '/', '"', '<']));
        let mut fields =
            comments.filter_map(|line| line.trim_matches(['#', '/', '"', ' ']).split_once(": "));
        let Some((package, purpose)) = fields.next() else {
            continue;
        };
        let need = match fields.find(|(name, _)| *name == "Needs") {
            Some((_, need)) => Need::parse(need).ok_or(format!("{path}: unknown need `{need}`"))?,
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

/// Returns the scripts of `cargo xtask jobs` or `cargo xtask sentinel`, by package. `task` begins their names.
pub(crate) fn with_prefix(root: &Path, task: &str) -> Result<Vec<Script>, String> {
    let scripts = files(root)?.into_iter().filter_map(|(language, path)| {
        let package = path
            .split_once(&format!("/{task}_"))?
            .1
            .split_once('.')?
            .0
            .to_owned();
        Some(Script {
            language,
            path,
            package,
            purpose: "jobs".to_owned(),
            need: Need::Home,
        })
    });
    let mut scripts: Vec<_> = scripts.collect();
    scripts.sort_by(|one, other| one.package.cmp(&other.package));
    Ok(scripts)
}

/// Returns the paths of all files, below the directory of all scripts.
fn files(root: &Path) -> Result<Vec<(Language, String)>, String> {
    let mut files = Vec::new();
    for language in Language::ALL {
        let directory = language.directory();
        let failed = |error| format!("cannot list {SOURCES}/{directory}: {error}");
        for entry in fs::read_dir(root.join(SOURCES).join(&directory)).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            // Linters leave directories.
            if entry.path().is_file() {
                files.push((
                    language,
                    format!("{directory}/{}", entry.file_name().display()),
                ));
            }
        }
    }
    Ok(files)
}

/// Copies the scripts, because Node looks for packages beside them, and installs what these languages need.
pub(crate) fn install(root: &Path, languages: &[Language]) -> Result<(), String> {
    let target = root.join(TARGET);
    for (language, path) in files(root)? {
        fs::create_dir_all(target.join(language.directory()))
            .and_then(|()| fs::copy(root.join(SOURCES).join(&path), target.join(&path)))
            .map_err(|error| format!("cannot copy {path}: {error}"))?;
    }
    let needed = languages.iter().flat_map(|language| match language {
        Language::Python => vec![PYTHON, Tool::DebianLibrary("python3-venv")],
        Language::JavaScript => vec![NODE, NPM],
        Language::Ruby => RUBY_PACKAGES.split(' ').map(Tool::DebianLibrary).collect(),
        Language::Php => PHP_PACKAGES.split(' ').map(Tool::DebianLibrary).collect(),
    });
    tools::ensure(root, &needed.collect::<Vec<_>>())?;
    if languages.contains(&Language::JavaScript) {
        let npm = [
            "install",
            "--no-audit",
            "--no-fund",
            "--no-package-lock",
            "--loglevel=error",
        ];
        run(Command::new("npm")
            .current_dir(target.join("javascript"))
            .args(npm))?;
    }
    if languages.contains(&Language::Python) && !uv(root).exists() {
        run(Command::new("python3")
            .current_dir(&target)
            .args(["-m", "venv", "tools"]))?;
        run(Command::new(target.join("tools/bin/pip")).args(["install", "--quiet", "uv"]))?;
    }
    Ok(())
}

/// The program that runs a Python script with the packages that its first lines name.
fn uv(root: &Path) -> PathBuf {
    root.join(TARGET).join("tools/bin/uv")
}
