//! A learner's project: a directory with their program, its runtime, and a marker that names the exercise.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use quipu_lessons::task::{Exercise, Language};
use serde_json::{Value as Json, json};

use super::{alias, page};
use crate::exit::Exit;
use crate::test_flags::{program_name, shell_command};

/// The file that makes a directory a project. It names the exercise and the language.
const MARKER: &str = "quipu.json";

/// Directories that builds and runs create, besides the hidden ones.
const GENERATED: [&str; 4] = ["__pycache__", "node_modules", "store", "target"];

/// The extensions of modules and manifests, which count as sources besides the language's own.
const OTHER_EXTENSIONS: [&str; 5] = ["cjs", "mjs", "mod", "sum", "toml"];

/// The number of directory levels that are searched for sources.
const MAX_DEPTH: usize = 8;

/// A directory with one exercise in one language.
#[derive(Clone, Debug)]
pub(crate) struct Project {
    /// The path as the user would type it.
    pub(crate) directory: PathBuf,
    pub(crate) exercise: Exercise,
    pub(crate) language: Language,
}

impl Project {
    /// Returns the project with the default name in `parent`, such as `or-set-go`. It may not exist yet.
    pub(crate) fn in_parent(parent: &Path, exercise: Exercise, language: Language) -> Self {
        let prefix = if matches!(exercise, Exercise::Challenge(_)) {
            "challenge-"
        } else {
            ""
        };
        let directory = parent.join(format!("{prefix}{}-{}", exercise.id(), language.name()));
        Self {
            directory,
            exercise,
            language,
        }
    }

    /// Finds the project that contains a path.
    pub(crate) fn find(path: &Path) -> Result<Self, Exit> {
        let full = fs::canonicalize(path).map_err(|error| file_error("find", path, &error))?;
        let Some(root) = full
            .ancestors()
            .find(|directory| directory.join(MARKER).is_file())
        else {
            return Err(Exit::usage(format!(
                "{} is not in a project (no {MARKER}); name a project's directory, or start one with `{} new`",
                full.display(),
                program_name()
            )));
        };

        let directory = relative(root);
        let marker = directory.join(MARKER);
        let text =
            quipu_text_file::read(&marker).map_err(|error| file_error("read", &marker, &error))?;

        let json: Json = serde_json::from_str(&text).unwrap_or_default();
        let exercise = json["exercise"].as_str().and_then(Exercise::find);
        let language = Language::ALL
            .into_iter()
            .find(|language| json["language"] == language.name());
        let (exercise, language) = exercise.zip(language).ok_or_else(|| {
            let example = r#"{"exercise": "or-set", "language": "go"}"#;
            Exit::usage(format!(
                "{} must name a known exercise and language, as in {example}",
                marker.display()
            ))
        })?;
        Ok(Self {
            directory,
            exercise,
            language,
        })
    }

    /// Returns the project around the current directory. A marker that cannot be read gets a warning.
    pub(crate) fn current() -> Option<Self> {
        let current = std::env::current_dir().ok()?;
        let root = current.ancestors().find(|it| it.join(MARKER).is_file())?;
        Self::find(root)
            .map_err(|error| error.warn("the project is ignored"))
            .ok()
    }

    /// Returns the project whose directory or node file is `path`. A file that reads stdin itself is a program of its
    /// own, because a project leaves that to its runtime.
    pub(crate) fn named_by(path: &Path) -> Option<Self> {
        let project = Self::find(path).ok()?;
        let is_same = |other: &Path| fs::canonicalize(other).ok() == fs::canonicalize(path).ok();
        let reads_stdin = || fs::read_to_string(path).is_ok_and(|text| text.contains(".stdin"));

        let is_named = is_same(&project.directory) || is_same(&project.source()) && !reads_stdin();
        is_named.then_some(project)
    }

    /// Returns the project if `path` lies directly in a directory `runtime` or `.quipu` of it, as its generated entry
    /// points do, such as `runtime/main.py`.
    pub(crate) fn of_entry_point(path: &Path) -> Option<Self> {
        let parent = path.parent()?;
        let is_generated = parent.ends_with("runtime") || parent.ends_with(".quipu");
        if is_generated {
            Self::find(path).ok()
        } else {
            None
        }
    }

    /// Writes the project with the starter code. Fails, and changes nothing, if one of its files exists.
    pub(crate) fn create(&self) -> Result<(), Exit> {
        self.write(&self.initial_files()?)
    }

    /// Like [`Self::create`], but copies all sources and manifests from a previous project, including its runtime.
    pub(crate) fn create_from(&self, previous: &Self) -> Result<(), Exit> {
        let mut files = self.initial_files()?;
        for path in previous.sources() {
            let text =
                fs::read_to_string(&path).map_err(|error| file_error("read", &path, &error))?;
            let name = path.strip_prefix(&previous.directory).unwrap_or(&path);
            files.retain(|(existing, _)| existing != name);
            files.push((name.to_owned(), text));
        }
        self.write(&files)
    }

    pub(crate) fn exists(&self) -> bool {
        self.directory.join(MARKER).exists()
    }

    /// The learner's file.
    pub(crate) fn source(&self) -> PathBuf {
        self.path(self.language.source_path())
    }

    /// Returns the path of one of the project's files, as the user would type it.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        if self.directory == Path::new(".") {
            name.into()
        } else {
            self.directory.join(name)
        }
    }

    /// Returns the path of a file that Quipu keeps for this project, and creates its directory.
    pub(crate) fn private_file(&self, name: &str) -> Result<PathBuf, Exit> {
        let directory = self.path(".quipu");
        fs::create_dir_all(&directory).map_err(|error| file_error("create", &directory, &error))?;
        Ok(directory.join(name))
    }

    /// Returns the source files and manifests, sorted.
    pub(crate) fn sources(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        self.collect_sources(&self.directory, MAX_DEPTH, &mut found);
        found.sort();
        found
    }

    /// Returns the shell command that runs `quipu check` on this project with some flags.
    pub(crate) fn check_command(&self, flags: &[&str]) -> String {
        let mut args = vec!["quipu".to_owned(), "check".to_owned()];
        if self.directory != Path::new(".") {
            args.push(self.directory.display().to_string());
        }
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        shell_command(&args)
    }

    /// Returns the project of another exercise beside this one.
    pub(crate) fn sibling(&self, exercise: Exercise) -> Self {
        let full = fs::canonicalize(&self.directory).unwrap_or_else(|_| self.directory.clone());
        let sibling = Self::in_parent(full.parent().unwrap_or(&full), exercise, self.language);
        Self {
            directory: relative(&sibling.directory),
            ..sibling
        }
    }

    /// Returns the settings for Cargo that a new project gets, if it needs them and its directory has none.
    pub(super) fn alias(&self) -> Option<String> {
        alias::config().filter(|_| !self.directory.join(alias::PATH).exists())
    }

    /// Returns the relative path and the content of each file of a new project.
    fn initial_files(&self) -> Result<Vec<(PathBuf, String)>, Exit> {
        let Self {
            exercise, language, ..
        } = *self;
        let start = exercise.start(language);
        let start = start.ok_or_else(|| {
            Exit::usage(format!("{} has no starter in {language}", exercise.label()))
        })?;
        let marker = json!({ "exercise": exercise.id(), "language": language.name() });
        let mut ignored = GENERATED.map(|name| format!("{name}/\n")).concat();

        // The alias has a path of this machine.
        let alias = self.alias();
        if alias.is_some() {
            ignored.extend([alias::PATH, "\n"]);
        }

        let mut files = vec![
            (language.source_path().into(), start.to_owned()),
            ("README.md".into(), page::readme(self)?),
            (".gitignore".into(), format!(".quipu/\n{ignored}")),
            (MARKER.into(), format!("{marker:#}\n")),
        ];
        files.extend(alias.map(|text| (alias::PATH.into(), text)));
        files.extend(
            language
                .runtime()
                .into_iter()
                .map(|(path, text)| (path.into(), text.to_owned())),
        );
        Ok(files)
    }

    /// Writes new files. Checks first that none of them exists.
    fn write(&self, files: &[(PathBuf, String)]) -> Result<(), Exit> {
        if self.exists() {
            return Err(Exit::usage(format!(
                "{} is already a project and was not changed; continue with `{}`, or name another directory",
                self.directory.display(),
                self.check_command(&[])
            )));
        }
        if !self.directory.is_dir() {
            ensure_absent(&self.directory)?;
        }
        for (name, _) in files {
            ensure_absent(&self.directory.join(name))?;
        }

        for (name, text) in files {
            write_new(&self.directory.join(name), text)?;
        }
        Ok(())
    }

    fn collect_sources(&self, directory: &Path, depth: usize, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || GENERATED.contains(&name.as_str()) {
                continue;
            }

            let extension = name.rsplit_once('.').unwrap_or_default().1;
            let is_source =
                extension == self.language.extension() || OTHER_EXTENSIONS.contains(&extension);
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if depth > 0 {
                    self.collect_sources(&path, depth - 1, found);
                }
            } else if is_source {
                found.push(path);
            }
        }
    }
}

/// Fails if something exists at a path.
fn ensure_absent(path: &Path) -> Result<(), Exit> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    Err(Exit::usage(format!(
        "{} already exists and was not changed; name another directory",
        path.display()
    )))
}

/// Returns the usage error `cannot VERB PATH: ERROR`.
pub(crate) fn file_error(verb: &str, path: &Path, error: &io::Error) -> Exit {
    Exit::usage(format!("cannot {verb} {}: {error}", path.display()))
}

/// Creates a file and its directory. A script with `#!` becomes executable.
fn write_new(path: &Path, text: &str) -> Result<(), Exit> {
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::create_new(path)?;
        if text.starts_with("#!/") {
            file.set_permissions(fs::Permissions::from_mode(0o755))?;
        }
        file.write_all(text.as_bytes())
    };
    write().map_err(|error| file_error("write", path, &error))
}

/// Makes an absolute path relative to the current directory. Returns it unchanged if that needs more than two `..`.
fn relative(full: &Path) -> PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    for (levels, ancestor) in current.ancestors().take(3).enumerate() {
        let Ok(below) = full.strip_prefix(ancestor) else {
            continue;
        };
        let up = std::iter::repeat_n(std::path::Component::ParentDir, levels);
        let path: PathBuf = up.chain(below.components()).collect();
        return if path.as_os_str().is_empty() {
            ".".into()
        } else {
            path
        };
    }
    full.to_owned()
}
