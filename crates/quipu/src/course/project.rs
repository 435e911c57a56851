//! A learner's project: a directory with their program, its runtime, and a marker that names the exercise.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use quipu_lessons::task::{Exercise, Language};
use serde_json::{Value as Json, json};

use super::page;
use crate::exit::Exit;
use crate::test_flags::{as_typed, program_name};

const MARKER: &str = "quipu.json";

/// Some editors on Windows begin a file with this.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Directories that builds and runs create, besides the hidden ones.
const GENERATED: [&str; 4] = ["__pycache__", "node_modules", "store", "target"];

/// The number of directory levels that are searched for sources.
const DEPTH_MAX: usize = 8;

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
        let full = fs::canonicalize(path).map_err(|error| failed("find", path, &error))?;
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
        let text = fs::read(&marker).map_err(|error| failed("read", &marker, &error))?;

        let text = text
            .strip_prefix(BYTE_ORDER_MARK.as_bytes())
            .unwrap_or(&text);
        let json: Json = serde_json::from_slice(text).unwrap_or_default();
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

    /// Returns the project that is run through this file, which Quipu has written or built. Its name tells nothing.
    pub(crate) fn of_entry_point(path: &Path) -> Option<Self> {
        let parent = path.parent()?;
        let is_generated = parent.ends_with("runtime") || parent.ends_with(".quipu");
        Self::find(path).ok().filter(|_| is_generated)
    }

    /// Writes the project with the starter. Changes nothing if one of its files exists.
    pub(crate) fn create(&self) -> Result<(), Exit> {
        self.write(&self.files()?)
    }

    /// Does the same, but with the learner's sources from an earlier project.
    pub(crate) fn create_from(&self, earlier: &Self) -> Result<(), Exit> {
        let mut files = self.files()?;
        for path in earlier.sources() {
            let text = fs::read_to_string(&path).map_err(|error| failed("read", &path, &error))?;
            let name = path.strip_prefix(&earlier.directory).unwrap_or(&path);
            files.retain(|(known, _)| known != name);
            files.push((name.to_owned(), text));
        }
        self.write(&files)
    }

    /// Moves the learner's file to the parent directory, followed by `footer`, and leaves a link to it.
    pub(crate) fn expose_source(&self, name: &str, header: &str, footer: &str) -> Result<(), Exit> {
        let (source, exposed) = (self.source(), self.directory.with_file_name(name));
        let start = fs::read_to_string(&source).map_err(|error| failed("read", &source, &error))?;
        write_new(&exposed, &format!("{header}{start}{footer}"))?;
        let target = "../".repeat(self.language.source_path().split('/').count()) + name;
        fs::remove_file(&source)
            .and_then(|()| symlink(target, &source))
            .map_err(|error| failed("link", &source, &error))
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
        fs::create_dir_all(&directory).map_err(|error| failed("create", &directory, &error))?;
        Ok(directory.join(name))
    }

    /// Returns the source files and manifests, sorted.
    pub(crate) fn sources(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        self.collect_sources(&self.directory, DEPTH_MAX, &mut found);
        found.sort();
        found
    }

    /// Returns the shell command that runs `quipu check` on this project with some flags.
    pub(crate) fn check_command(&self, flags: &[&str]) -> String {
        let mut words = vec!["quipu".to_owned(), "check".to_owned()];
        words.extend(
            (self.directory != Path::new(".")).then(|| self.directory.display().to_string()),
        );
        words.extend(flags.iter().map(|flag| (*flag).to_owned()));
        as_typed(&words)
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

    fn files(&self) -> Result<Vec<(PathBuf, String)>, Exit> {
        let Self {
            exercise, language, ..
        } = *self;
        let start = exercise.start(language);
        let start = start.ok_or_else(|| {
            Exit::usage(format!("{} has no starter in {language}", exercise.label()))
        })?;
        let marker = json!({ "exercise": exercise.id(), "language": language.name() });
        let ignored = GENERATED.map(|name| format!("{name}/\n")).concat();

        let mut files = vec![
            (language.source_path().into(), start.to_owned()),
            ("README.md".into(), page::readme(exercise, language)?),
            (".gitignore".into(), format!(".quipu/\n{ignored}")),
            (MARKER.into(), format!("{marker:#}\n")),
        ];
        files.extend(
            language
                .runtime()
                .into_iter()
                .map(|(path, text)| (path.into(), text.to_owned())),
        );
        Ok(files)
    }

    fn write(&self, files: &[(PathBuf, String)]) -> Result<(), Exit> {
        if self.exists() {
            return Err(Exit::usage(format!(
                "{} is already a project and was not changed; continue with `{}`, or name another directory",
                self.directory.display(),
                self.check_command(&[])
            )));
        }
        if !self.directory.is_dir() {
            refuse_existing(&self.directory)?;
        }
        files
            .iter()
            .try_for_each(|(name, _)| refuse_existing(&self.directory.join(name)))?;
        files
            .iter()
            .try_for_each(|(name, text)| write_new(&self.directory.join(name), text))
    }

    fn collect_sources(&self, directory: &Path, depth: usize, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let (path, name) = (
                entry.path(),
                entry.file_name().to_string_lossy().into_owned(),
            );
            if name.starts_with('.') || GENERATED.contains(&name.as_str()) {
                continue;
            }
            let extension = name.rsplit_once('.').unwrap_or_default().1;
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if depth > 0 {
                    self.collect_sources(&path, depth - 1, found);
                }
            } else if [
                self.language.extension(),
                "cjs",
                "mjs",
                "mod",
                "sum",
                "toml",
            ]
            .contains(&extension)
            {
                found.push(path);
            }
        }
    }
}

/// Fails if something exists at a path.
pub(crate) fn refuse_existing(path: &Path) -> Result<(), Exit> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    Err(Exit::usage(format!(
        "{} already exists and was not changed; name another directory",
        path.display()
    )))
}

/// The error of a file operation.
pub(crate) fn failed(verb: &str, path: &Path, error: &io::Error) -> Exit {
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
    write().map_err(|error| failed("write", path, &error))
}

/// Returns an absolute path relative to the current directory, if it is near.
fn relative(full: &Path) -> PathBuf {
    let current = std::env::current_dir().unwrap_or_default();
    let near = current
        .ancestors()
        .take(3)
        .enumerate()
        .find_map(|(levels, ancestor)| {
            let up = std::iter::repeat_n(std::path::Component::ParentDir, levels);
            Some(
                up.chain(full.strip_prefix(ancestor).ok()?.components())
                    .collect::<PathBuf>(),
            )
        });
    match near {
        Some(path) if path.as_os_str().is_empty() => ".".into(),
        Some(path) => path,
        None => full.to_owned(),
    }
}
