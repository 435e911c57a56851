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
use super::values::{Memory, OrEmpty, value, values};
use crate::exit::{Exit, clap_message};

/// The settings of all sources.
pub(super) struct CombinedSettings {
    pub(super) settings: Settings,
    pub(super) config: Config,
    /// Messages about ambiguous and ignored settings.
    pub(super) warnings: Vec<String>,
}

/// Merges all sources of settings. `flags` has the flags and the environment, `path` is the configuration file.
///
/// The image's data directory overrides the file's if only the former has the data of a site.
///
/// Creates the data directory if the directive `dir` names it. Fails if the data directory, from any source, has data
/// of Redis and none of a site.
pub(super) fn combine(
    mut flags: Settings,
    redis: RedisFlags,
    path: Option<PathBuf>,
) -> Result<CombinedSettings, Exit> {
    let flag_dir = last_value(&redis.lines, "dir").map(PathBuf::from);
    let mut lines = path
        .as_deref()
        .map(|path| file::read(path, read_text))
        .transpose()?
        .unwrap_or_default();
    let is_file_empty = lines.is_empty();
    lines.extend(file::expand_includes(redis.lines, read_text)?);

    let mut classified = ClassifiedLines::new(&lines)?;
    if let Some(path) = &path
        && is_file_empty
    {
        classified
            .warnings
            .push(format!("`{}` has no settings", path.display()));
    }

    let mut from_lines = classified.settings()?;
    if let Some(dir) = last_value(&lines, "dir").map(Path::new) {
        from_lines.resolve_paths(dir);
        if flag_dir.is_some() {
            flags.resolve_paths(dir);
            // `--dir` takes precedence over `QUIPU_DATA`.
            let variable = env::var_os("QUIPU_DATA").map(PathBuf::from);
            let data = value(flags.data).filter(|data| Some(data) != variable.as_ref());
            flags.data = Some(OrEmpty(data.or(flag_dir)));
        }
        from_lines.data = Some(OrEmpty(
            value(from_lines.data).or_else(|| Some(dir.to_owned())),
        ));
    }

    // Credentials from the file are also accepted as older releases parsed them.
    let mut legacy = LegacyCredentials::default();
    if value(flags.requirepass.clone()).is_none() {
        legacy.password = classified.legacy_value("requirepass");
    }
    if value(flags.secret.clone()).is_none() {
        legacy.secret = classified.legacy_value("secret");
    }

    let image = image_defaults()?;
    if let (Some(volume), Some(chosen)) =
        (value(image.data.clone()), value(from_lines.data.clone()))
        && value(flags.data.clone()).is_none()
        && has_site_data(&volume)
        && !has_site_data(&chosen)
    {
        // Earlier container images overrode the file's directory setting, so the site's data is in the volume.
        let kept = volume.display();
        let ignored = chosen.display();
        classified.warnings.push(format!(
            "the data stays in `{kept}`: to use `{ignored}`, move it there"
        ));
        from_lines.data = None;
    }

    let mut settings = flags.or(from_lines).or(image);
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
        has_all_users,
    });
    let mut config = Config {
        legacy,
        file,
        users: classified.users,
        ..settings.clone().into_config()
    };
    config.more.append(&mut classified.config_set);
    config.renamed_commands = classified.renamed;

    if last_value(&lines, "dir").is_some_and(|dir| config.data == Path::new(dir)) {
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
    Ok(CombinedSettings {
        settings,
        config,
        warnings,
    })
}

fn read_text(path: &Path) -> std::io::Result<String> {
    quipu_harness::text_file::read(path).map_err(std::io::Error::other)
}

/// Returns the settings of `QUIPU_DEFAULT_BIND`, `QUIPU_DEFAULT_PORT` and `QUIPU_DEFAULT_DATA`. A container image sets
/// these, because the ordinary variables would override the operator's file.
fn image_defaults() -> Result<Settings, Exit> {
    let line = |name: &str| {
        let value = env::var(format!("QUIPU_DEFAULT_{}", name.to_uppercase())).ok()?;
        Some(Line::of_flag(name, &[&value]))
    };
    let lines: Vec<_> = ["bind", "port", "data"]
        .into_iter()
        .filter_map(line)
        .collect();
    ClassifiedLines::new(&lines)?.settings()
}

/// Returns true if a directory has the data of a site.
fn has_site_data(dir: &Path) -> bool {
    let is_ours = |name: &str| name == "site" || name.starts_with("range-");
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .any(|file| is_ours(&file.file_name().to_string_lossy()))
}

/// Returns the last value of a directive, unless it is empty.
fn last_value<'a>(lines: &'a [Line], name: &str) -> Option<&'a str> {
    lines
        .iter()
        .rfind(|line| line.name == name)
        .map(|line| &*line.value)
        .filter(|value| !value.is_empty())
}

/// Fails if a new data directory has files of Redis. The server would start empty, and `SAVE` would overwrite them.
fn reject_redis_data(dir: &Path, lines: &[Line]) -> Result<(), Exit> {
    if has_site_data(dir) {
        return Ok(());
    }

    let defaults = [
        ("appenddirname", "appendonlydir"),
        ("appendfilename", "appendonly.aof"),
        ("dbfilename", "dump.rdb"),
    ];
    let mut paths = defaults
        .iter()
        .map(|(name, default)| dir.join(last_value(lines, name).unwrap_or(default)));
    let Some(data) = paths.find(|path| path.exists()) else {
        return Ok(());
    };
    Err(Exit::usage(format!(
        "`{}` has data of Redis, which this server does not load at its start: choose an empty directory with --data, and then run `quipu import {}`",
        dir.display(),
        data.display()
    )))
}

/// Parses a `rename-command` line into the old and the new name. Returns `None` if it has no arguments.
fn parse_rename(line: &Line) -> Result<Option<(String, String)>, Exit> {
    let text = |arg: &Vec<u8>| String::from_utf8_lossy(arg).into_owned();
    match split_args(line.value.as_bytes()).as_deref() {
        Some([]) => Ok(None),
        Some([old, new]) => Ok(Some((text(old), text(new)))),
        // The arguments of a flag are joined without their quotes.
        Some([old]) if line.value.ends_with(' ') => Ok(Some((text(old), String::new()))),
        _ => Err(line.error(
            "expected `rename-command NAME NEW-NAME`, with \"\" as the new name to disable the command",
        ).into()),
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
struct ClassifiedLines {
    /// The effective lines for flags of this server, renamed to the flags' long names.
    flags: Vec<Line>,
    /// Names and values for `CONFIG SET`.
    config_set: Vec<(String, String)>,
    /// The `user` lines, as the text of an ACL file.
    users: String,
    /// The old and the new name of each `rename-command`.
    renamed: Vec<(String, String)>,
    /// The names of the directives that have no effect.
    ignored: Vec<String>,
    warnings: Vec<String>,
}

impl ClassifiedLines {
    fn new(lines: &[Line]) -> Result<Self, Exit> {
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

    /// Adds a line for a flag. As in Redis, it replaces earlier lines, unless the flag is a list.
    fn add_flag(&mut self, name: &str, line: &Line, is_list: bool) {
        if !is_list || name == "bind" && self.replaces_addresses(line) {
            self.flags.retain(|earlier| earlier.name != name);
        }
        match directives::translate(name, &line.value) {
            Some(value) => self.flags.push(line.with_setting(name, value)),
            None => self.ignore(&line.name),
        }
    }

    /// Returns true if a `bind` line replaces the earlier ones, as in Redis.
    ///
    /// Earlier releases combined the lines. So lines of one file with only distinct, specific IP addresses are still
    /// combined, and a warning is recorded.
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
            _ if name == "rename-command" => self.renamed.extend(parse_rename(line)?),
            None => {
                return Err(line
                    .error(format!(
                        "there is no setting `{name}`; see `quipu serve --help`"
                    ))
                    .into());
            }
            Some(Treatment::Setting { has_effect }) => {
                self.config_set.push((name.to_owned(), line.value.clone()));
                if !has_effect {
                    self.ignore(name);
                }
            }
            Some(Treatment::Refused(reason)) if is_last => {
                return Err(line
                    .error(format!("`{}` is refused, because {reason}", line.name))
                    .into());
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

    /// Parses the lines for flags with clap. An error names the line with the invalid value.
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
                return Err(line.error(clap_message(&error)).into());
            }
        }
        Err(Exit::usage(clap_message(&error)))
    }

    /// Returns a setting's raw text with quotes and comment, which releases with storage format 4 used as its value.
    /// Returns `None` if the setting is missing or empty, or if the parsed value is the same.
    fn legacy_value(&self, name: &str) -> Option<String> {
        let line = self.flags.iter().find(|line| line.name == name)?;
        (!line.value.is_empty() && line.value != line.raw_value).then(|| line.raw_value.clone())
    }
}
