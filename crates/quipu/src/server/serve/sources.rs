//! The sources of settings, in the order of their precedence: flags, the environment, the file, and the defaults of
//! a container image.

use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::{ArgAction, CommandFactory, Parser};
use quipu_server::{Config, LegacyCredentials, SettingsFile, prefix_warning, split_args};

use super::Settings;
use super::directives::{self, Treatment};
use super::file::{self, Line};
use super::redis_flags::RedisFlags;
use super::values::{Given, Memory, value, values};
use crate::exit::{Exit, clap_message};

/// The settings of all sources.
pub(super) struct Combined {
    pub(super) settings: Settings,
    pub(super) config: Config,
    /// Messages about ambiguous and ignored settings.
    pub(super) warnings: Vec<String>,
}

/// Combines the flags and the environment with Redis's flags and the file.
pub(super) fn combine(
    mut flags: Settings,
    redis: RedisFlags,
    path: Option<PathBuf>,
) -> Result<Combined, Exit> {
    let flag_dir = last(&redis.lines, "dir").map(PathBuf::from);
    let mut lines = path
        .as_deref()
        .map(file::read)
        .transpose()?
        .unwrap_or_default();
    let is_empty = lines.is_empty();
    lines.extend(file::with_includes(redis.lines)?);

    let mut classified = Classified::of(&lines)?;
    if let Some(path) = &path
        && is_empty
    {
        classified
            .warnings
            .push(format!("`{}` has no settings", path.display()));
    }

    let mut others = classified.settings()?;
    if let Some(dir) = last(&lines, "dir").map(Path::new) {
        others.resolve_paths(dir);
        if flag_dir.is_some() {
            flags.resolve_paths(dir);
            // `--dir` takes precedence over `QUIPU_DATA`.
            let variable = env::var_os("QUIPU_DATA").map(PathBuf::from);
            let data = value(flags.data).filter(|data| Some(data) != variable.as_ref());
            flags.data = Some(Given(data.or(flag_dir)));
        }
        others.data = Some(Given(value(others.data).or_else(|| Some(dir.to_owned()))));
    }

    let mut legacy = LegacyCredentials::default();
    if value(flags.requirepass.clone()).is_none() {
        legacy.password = classified.as_written("requirepass");
    }
    if value(flags.secret.clone()).is_none() {
        legacy.secret = classified.as_written("secret");
    }

    let image = image_defaults()?;
    if let (Some(volume), Some(chosen)) = (value(image.data.clone()), value(others.data.clone()))
        && value(flags.data.clone()).is_none()
        && has_site(&volume)
        && !has_site(&chosen)
    {
        // Earlier container images overrode the file's directory setting, so the site's data is in the volume.
        let kept = volume.display();
        let ignored = chosen.display();
        classified.warnings.push(format!(
            "the data stays in `{kept}`: to use `{ignored}`, move it there"
        ));
        others.data = None;
    }

    let mut settings = flags.or(others).or(image);
    let peers = values(settings.peer.clone());
    if peers.iter().any(|peer| peer.0.uses_tls) {
        settings.tls.require_for_links()?;
    }
    if peers.iter().any(|peer| !peer.0.password.is_empty()) {
        classified.warnings.push(
            "the password in --peer is not used: sites authenticate with --secret".to_owned(),
        );
    }

    let has_all_users = lines
        .iter()
        .all(|line| line.name != "user" || line.file == path);
    let file = path.map(|path| SettingsFile {
        path,
        write: file::write,
        has_all_users,
    });
    let mut config = Config {
        legacy,
        file,
        users: classified.users,
        ..settings.clone().config()
    };
    config.more.append(&mut classified.more);
    config.renamed_commands = classified.renamed;

    if last(&lines, "dir").is_some_and(|dir| config.data == Path::new(dir)) {
        fs::create_dir_all(&config.data).map_err(|error| {
            Exit::usage(format!("cannot use `{}`: {error}", config.data.display()))
        })?;
    }
    reject_redis_data(&config.data, &lines)?;

    let mut warnings = classified.warnings;
    warnings.extend(value(settings.maxmemory.clone()).and_then(Memory::warning));
    warnings.extend(
        config
            .modes
            .iter()
            .filter_map(|(prefix, _)| prefix_warning(prefix)),
    );
    if !classified.ignored.is_empty() {
        warnings.push(format!(
            "these settings have no effect on this server: {}",
            classified.ignored.join(", ")
        ));
    }
    Ok(Combined {
        settings,
        config,
        warnings,
    })
}

/// Returns the settings of `QUIPU_DEFAULT_BIND` and the like. An image must not override the file of its operator.
fn image_defaults() -> Result<Settings, Exit> {
    let line = |name: &str| {
        let value = env::var(format!("QUIPU_DEFAULT_{}", name.to_uppercase())).ok()?;
        Some(Line::of_flag(name, &[&value]))
    };
    let lines: Vec<_> = ["bind", "port", "data"]
        .into_iter()
        .filter_map(line)
        .collect();
    Classified::of(&lines)?.settings()
}

/// Returns true if a directory has the data of a site.
fn has_site(dir: &Path) -> bool {
    let is_ours = |name: &str| name == "site" || name.starts_with("range-");
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .any(|file| is_ours(&file.file_name().to_string_lossy()))
}

/// Returns the last value of a directive, unless it is empty.
fn last<'a>(lines: &'a [Line], name: &str) -> Option<&'a str> {
    lines
        .iter()
        .rfind(|line| line.name == name)
        .map(|line| &*line.value)
        .filter(|value| !value.is_empty())
}

/// Refuses a new data directory with data of Redis: the server would start empty, and `SAVE` overwrite it.
fn reject_redis_data(dir: &Path, lines: &[Line]) -> Result<(), Exit> {
    if has_site(dir) {
        return Ok(());
    }

    let defaults = [
        ("appenddirname", "appendonlydir"),
        ("appendfilename", "appendonly.aof"),
        ("dbfilename", "dump.rdb"),
    ];
    let mut paths = defaults
        .iter()
        .map(|(name, default)| dir.join(last(lines, name).unwrap_or(default)));
    let Some(data) = paths.find(|path| path.exists()) else {
        return Ok(());
    };
    Err(Exit::usage(format!(
        "`{}` has data of Redis, which this server does not load at its start: choose an empty directory with --data, and then run `quipu import {}`",
        dir.display(),
        data.display()
    )))
}

/// Returns the old and the new name in a line of `rename-command`, unless it is empty.
fn renaming(line: &Line) -> Result<Option<(String, String)>, Exit> {
    let text = |arg: &Vec<u8>| String::from_utf8_lossy(arg).into_owned();
    match split_args(line.value.as_bytes()).as_deref() {
        Some([]) => Ok(None),
        Some([old, new]) => Ok(Some((text(old), text(new)))),
        // The arguments of a flag are joined without their quotes.
        Some([old]) if line.value.ends_with(' ') => Ok(Some((text(old), String::new()))),
        _ => Err(line.error(
            "expected `rename-command NAME NEW-NAME`, with \"\" as the new name to disable the command",
        )),
    }
}

/// Reads the lines of a file as if they were flags.
#[derive(Debug, Parser)]
struct FromFile {
    #[command(flatten)]
    settings: Settings,
}

/// Lines, grouped by their treatment.
#[derive(Default)]
struct Classified {
    /// The lines that count for the flags of this server, with the names of the flags.
    flags: Vec<Line>,
    /// Names and values for `CONFIG SET`.
    more: Vec<(String, String)>,
    users: String,
    /// The old and the new name of each `rename-command`.
    renamed: Vec<(String, String)>,
    ignored: Vec<String>,
    warnings: Vec<String>,
}

impl Classified {
    fn of(lines: &[Line]) -> Result<Self, Exit> {
        let command = FromFile::command();
        let mut classified = Self::default();
        for (at, line) in lines.iter().enumerate() {
            let name = directives::canonical(&line.name);
            let is_last = !lines[at + 1..]
                .iter()
                .any(|later| directives::canonical(&later.name) == name);
            if is_last {
                classified.warnings.extend(line.ambiguity()?);
            }

            let mut flags = command.get_arguments();
            match flags.find(|flag| {
                flag.get_long_and_visible_aliases()
                    .is_some_and(|names| names.contains(&name))
            }) {
                Some(flag) => {
                    let repeats = matches!(flag.get_action(), ArgAction::Append);
                    classified.add_flag(flag.get_long().unwrap_or(name), line, repeats);
                }
                None => classified.add_directive(name, line, is_last)?,
            }
        }
        Ok(classified)
    }

    /// Adds a line for a flag. As in Redis, the last line counts. The lines of a list add up.
    fn add_flag(&mut self, name: &str, line: &Line, is_list: bool) {
        if !is_list || name == "bind" && self.replaces_addresses(line) {
            self.flags.retain(|earlier| earlier.name != name);
        }
        match directives::translate(name, &line.value) {
            Some(value) => self.flags.push(line.with(name, value)),
            None => self.ignore(&line.name),
        }
    }

    /// Returns true if a `bind` line replaces the earlier ones, as in Redis. Lines with which earlier releases
    /// started still add up: those of one file that have only distinct, specific IP addresses.
    fn replaces_addresses(&mut self, line: &Line) -> bool {
        let earlier = self
            .flags
            .iter()
            .filter(|earlier| earlier.name == "bind" && !earlier.value.is_empty());
        let is_specific = |host: &str| {
            host.parse()
                .is_ok_and(|ip: std::net::IpAddr| !ip.is_unspecified())
        };
        let adds_to = |earlier: &Line| {
            earlier.file == line.file
                && earlier.value.split(',').all(is_specific)
                && line.value.split(',').all(|host| {
                    is_specific(host) && !earlier.value.split(',').any(|old| old == host)
                })
        };
        if line.value.is_empty() || earlier.clone().next().is_none() {
            return false;
        }

        let adds = earlier.into_iter().all(adds_to);
        if adds {
            let hint = "Redis uses only the last line: write all addresses on one line";
            self.warnings.push(format!(
                "{}: `bind` adds to the earlier addresses, but {hint}",
                line.origin()
            ));
        }
        !adds
    }

    /// Adds a line that is not a flag. `is_last` is false if a later line has the same directive.
    fn add_directive(&mut self, name: &str, line: &Line, is_last: bool) -> Result<(), Exit> {
        match directives::treatment(name, &line.value) {
            _ if name == "dir" => {}
            _ if name == "user" => self.users.extend(["user ", &line.value, "\n"]),
            _ if name == "rename-command" => self.renamed.extend(renaming(line)?),
            None => {
                return Err(line.error(format!(
                    "there is no setting `{name}`; see `quipu serve --help`"
                )));
            }
            Some(Treatment::Setting { has_effect }) => {
                self.more.push((name.to_owned(), line.value.clone()));
                if !has_effect {
                    self.ignore(name);
                }
            }
            Some(Treatment::Refused(reason)) if is_last => {
                return Err(line.error(format!("`{}` is refused, because {reason}", line.name)));
            }
            Some(Treatment::Ignored) if is_last => self.ignore(name),
            Some(_) => {}
        }
        Ok(())
    }

    fn ignore(&mut self, name: &str) {
        if !self.ignored.iter().any(|known| known == name) {
            self.ignored.push(name.to_owned());
        }
    }

    fn settings(&self) -> Result<Settings, Exit> {
        let parse = |lines: &[Line]| {
            let flags = lines
                .iter()
                .map(|Line { name, value, .. }| format!("--{name}={value}"));
            FromFile::try_parse_from(std::iter::once("settings".to_owned()).chain(flags))
        };
        let error = match parse(&self.flags) {
            Ok(parsed) => return Ok(parsed.settings),
            Err(error) => error,
        };

        // Clap does not know the line of an invalid value, so find the first one that fails by itself.
        for line in &self.flags {
            if let Err(error) = parse(std::slice::from_ref(line)) {
                return Err(line.error(clap_message(&error)));
            }
        }
        Err(Exit::usage(clap_message(&error)))
    }

    /// Returns the raw text after a setting's name, which releases with format 4 took as its value. Returns `None` if
    /// it equals the parsed value.
    fn as_written(&self, name: &str) -> Option<String> {
        let line = self.flags.iter().find(|line| line.name == name)?;
        (!line.value.is_empty() && line.value != line.written).then(|| line.written.clone())
    }
}
