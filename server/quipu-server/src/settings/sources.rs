//! The sources of settings, in the order of their precedence: flags, the environment, the file, and the defaults of
//! a container image.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use quipu_store::prefix_warning;

use super::error::LoadError;
use super::file::{self, Line};
use super::layers::{Directives, Layer, last_value};
use super::setting::{Arity, Privacy, Setting};
use super::table::{all, find};
use super::values::{disk_size_warning, memory_warning, missing_comma_warning, peer};
use crate::config::network::{SharedLog, TlsRule};
use crate::config::{Config, FileValues, SettingsFile};
use crate::storage::files::create_private_dir;

/// The settings for which a container image can set a default, in a variable such as `QUIPU_DEFAULT_PORT`. The ordinary
/// variable would override the operator's file.
const IMAGE_DEFAULTS: [&str; 3] = ["bind", "data", "port"];

/// The places that settings come from.
pub struct Sources<'a> {
    /// The name and the value of each flag that is a setting or a directive of Redis.
    pub flags: Vec<(String, String)>,
    /// A function that returns the value of an environment variable.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// The configuration file.
    pub file: Option<PathBuf>,
}

/// The settings of all sources.
pub struct Loaded {
    /// The configuration, with defaults for the missing settings.
    pub config: Config,
    /// Messages about ambiguous and ignored settings.
    pub warnings: Vec<String>,
}

/// Merges all sources of settings.
///
/// Creates the data directory if the directive `dir` names it. Fails if the data directory, from any source, has data
/// of Redis and none of a site.
pub fn load(sources: &Sources<'_>) -> Result<Loaded, LoadError> {
    // A flag for a directive of Redis counts as a line at the end of the file.
    let (flags, directive_flags) = sources.split_flags();
    let dir_flag = last_value(&directive_flags, "dir").map(str::to_owned);
    let mut warnings = Vec::new();
    let mut lines = sources.read_file(&mut warnings)?;
    lines.extend(file::expand_includes(directive_flags)?);

    let mut directives = Directives::sort(&lines)?;
    warnings.append(&mut directives.warnings);
    let mut values = file_values(&directives, &lines);
    let mut layers = Layers {
        flags,
        environment: sources.environment(),
        file: directives.layer,
        image: sources.image_defaults(),
    };
    let dir = last_value(&lines, "dir");
    if let Some(dir) = dir {
        layers.enter_directory(dir, dir_flag.as_deref());
    }
    // A flag hides its variable, even if the flag is empty or the variable is invalid.
    for setting in sources.flags.iter().filter_map(|(name, _)| find(name)) {
        if setting.arity != Arity::Words {
            layers.environment.remove(setting.name);
        }
    }
    warnings.extend(layers.keep_data_in_volume());
    values.retain(|name, _| !find(name).is_some_and(|setting| layers.is_overridden(setting)));

    let mut config = layers.config()?;
    check_shared_log(config.shared_log.as_ref())?;
    layers.apply_peer_urls(&mut config, &mut warnings)?;
    config.more.append(&mut directives.stored);
    config.users = directives.users;
    config.renamed_commands = directives.renamed;
    let mut paths = lines
        .iter()
        .flat_map(|line| &line.file)
        .chain(&sources.file);
    config.file = sources.file.clone().map(|path| SettingsFile {
        path,
        is_regular: paths.all(|path| path.is_file()),
        values,
        flags: sources.flags.clone(),
        has_all_users: lines
            .iter()
            .all(|line| line.name != "user" || line.file == sources.file),
    });

    if dir.is_some_and(|dir| config.data == Path::new(dir)) {
        create_private_dir(&config.data).map_err(|source| LoadError::Directory {
            path: config.data.clone(),
            source,
        })?;
    }
    reject_redis_data(&config.data, &lines)?;

    warnings.extend(all().filter_map(|setting| layers.credential_warning(setting)));
    warnings.extend(sources.exposed_secrets());
    warnings.extend(layers.value("maxmemory").and_then(memory_warning));
    for name in ["disk-reserve", "wal-retention"] {
        warnings.extend(
            layers
                .value(name)
                .and_then(|text| disk_size_warning(name, text)),
        );
    }
    for (prefix, _) in config.chosen_modes() {
        warnings.extend(prefix_warning(prefix));
        warnings.extend(missing_comma_warning(prefix));
    }
    if config.secret.is_some() && config.secret_file.is_some() {
        warnings.push("`secret` stays in use, whatever `secret-file` has: remove it once all sites have the file".to_owned());
    }
    if config.max_clients == 0 {
        warnings.push("`maxclients` is 0, so the server refuses every client".to_owned());
    }
    if !directives.ignored.is_empty() {
        let ignored = directives.ignored.join(", ");
        warnings.push(format!(
            "these settings have no effect on this server: {ignored}"
        ));
    }
    Ok(Loaded { config, warnings })
}

/// Returns the values and the `user` lines that the file of a running server has now.
pub(super) fn read_again(file: &SettingsFile) -> Result<(FileValues, String), LoadError> {
    let sources = Sources {
        flags: file.flags.clone(),
        variable: &|_| None,
        file: Some(file.path.clone()),
    };
    let (_, directive_flags) = sources.split_flags();
    let mut lines = sources.read_file(&mut Vec::new())?;
    lines.extend(file::expand_includes(directive_flags)?);

    let directives = Directives::sort(&lines)?;
    Ok((file_values(&directives, &lines), directives.users))
}

/// Returns the values of all settings, and of the two directives that also have an effect.
fn file_values(directives: &Directives, lines: &[Line]) -> FileValues {
    let of_setting = |setting: &'static Setting| {
        let lines = directives.layer.values(setting).into_iter();
        (setting.name, lines.map(|line| line.value).collect())
    };
    let mut values: FileValues = all().map(of_setting).collect();

    let dir = last_value(lines, "dir").map(str::to_owned);
    values.insert("dir", Vec::from_iter(dir));
    let renamed = directives.renamed.iter();
    let renamed = renamed.map(|(old, new)| format!("{old} {new}"));
    values.insert("rename-command", renamed.collect());
    values
}

impl Sources<'_> {
    /// Returns the flags for settings of the table, and the other flags.
    fn split_flags(&self) -> (Layer, Vec<Line>) {
        let mut settings = Layer::default();
        let mut others = Vec::new();
        for (name, value) in &self.flags {
            let line = Line::of_flag(name, value);
            match find(name) {
                Some(setting) => settings.add(setting, &line),
                None => others.push(line),
            }
        }
        (settings, others)
    }

    /// Returns a warning for each flag with a secret, which all users of the machine can read.
    fn exposed_secrets(&self) -> BTreeSet<String> {
        const FILE: &str = "the file of --config";
        let warn = |(name, value): &(String, String)| {
            let (flag, place) = match find(name).map_or(name.as_str(), |setting| setting.name) {
                _ if value.is_empty() => return None,
                "secret" => ("secret", "--secret-file"),
                "requirepass" => ("requirepass", "--aclfile or the file of --config"),
                "user" if value.contains(" >") => ("user", "--aclfile"),
                "log" if value.contains('@') => (
                    "shared-log",
                    "--shared-log-credentials or the file of --config",
                ),
                flag @ ("token-secret"
                | "masterauth"
                | "tls-key-file-pass"
                | "tls-client-key-file-pass") => (flag, FILE),
                _ => return None,
            };
            Some(format!(
                "the process list shows the value of --{flag} to other users: use {place}"
            ))
        };
        self.flags.iter().filter_map(warn).collect()
    }

    /// Returns the lines of the configuration file, and of the files that it includes.
    fn read_file(&self, warnings: &mut Vec<String>) -> Result<Vec<Line>, LoadError> {
        let Some(path) = &self.file else {
            return Ok(Vec::new());
        };

        let lines = file::read(path)?;
        if lines.is_empty() {
            warnings.push(format!("`{}` has no settings", path.display()));
        }
        Ok(lines)
    }

    fn environment(&self) -> Layer {
        let mut layer = Layer::default();
        for setting in all() {
            if let Some(line) = setting
                .variables()
                .find_map(|name| self.read_variable(name))
            {
                layer.add(setting, &line);
            }
        }
        layer
    }

    fn image_defaults(&self) -> Layer {
        let mut layer = Layer::default();
        for setting in IMAGE_DEFAULTS.into_iter().filter_map(find) {
            let name = format!("QUIPU_DEFAULT_{}", setting.name.to_uppercase());
            if let Some(line) = self.read_variable(name) {
                layer.add(setting, &line);
            }
        }
        layer
    }

    fn read_variable(&self, name: String) -> Option<Line> {
        let value = (self.variable)(&name).filter(|value| !value.is_empty())?;
        Some(Line::of_variable(name, value))
    }
}

/// The values that each source gives to the settings of the table.
struct Layers {
    flags: Layer,
    environment: Layer,
    file: Layer,
    image: Layer,
}

impl Layers {
    /// Applies Redis's `dir`: it is the base of relative paths, and the default of `data`. It affects the flags and the
    /// environment only if there is a flag `--dir`.
    fn enter_directory(&mut self, dir: &str, dir_flag: Option<&str>) {
        self.file.resolve_paths(Path::new(dir));
        if self.file.value("data").is_none() {
            self.file.replace("data", dir);
        }

        let Some(dir_flag) = dir_flag else { return };
        self.flags.resolve_paths(Path::new(dir));
        self.environment.resolve_paths(Path::new(dir));
        // `--dir` takes precedence over `QUIPU_DATA`, even if `--data` repeats that.
        let data = self.flags.value("data");
        if data.is_none() || data == self.environment.value("data") {
            self.flags.replace("data", dir_flag);
        }
    }

    /// Lets the image's data directory override the file's if only the former has the data of a site, and returns a
    /// warning then. The server would otherwise start empty, outside its volume.
    fn keep_data_in_volume(&mut self) -> Option<String> {
        let volume = self.image.value("data")?;
        let chosen = self.file.value("data")?;
        if self.override_of("data").is_some()
            || !has_site_data(Path::new(volume))
            || has_site_data(Path::new(chosen))
        {
            return None;
        }

        let warning = format!("the data stays in `{volume}`: to use `{chosen}`, move it there");
        self.file.remove("data");
        Some(warning)
    }

    /// Applies the values that have precedence to the default configuration. Fails if any value is invalid, even one
    /// that is overridden.
    fn config(&self) -> Result<Config, LoadError> {
        let mut config = Config::default();
        // Each value of `bind` adds to the list.
        let default_addresses = std::mem::take(&mut config.bind);

        for setting in all() {
            for line in self
                .by_precedence()
                .iter()
                .flat_map(|layer| layer.values(setting))
            {
                let checked = setting.check(&line.value);
                checked.map_err(|error| invalid_value(setting, &line, &error))?;
            }
            for line in self.chosen(setting) {
                let applied = setting.apply(&mut config, &line.value);
                applied.map_err(|error| invalid_value(setting, &line, &error))?;
            }
        }

        if config.bind.is_empty() {
            config.bind = default_addresses;
        }
        Ok(config)
    }

    /// Makes links use TLS if a peer's URL demands it, and warns about passwords in those URLs.
    fn apply_peer_urls(
        &self,
        config: &mut Config,
        warnings: &mut Vec<String>,
    ) -> Result<(), LoadError> {
        let lines = find("peer").map(|setting| self.chosen(setting));
        let urls = lines
            .iter()
            .flatten()
            .filter_map(|line| peer(&line.value).ok());
        let urls: Vec<_> = urls.collect();

        if urls.iter().any(|url| url.uses_tls) {
            if self.value("tls-cluster").is_some() && config.tls.cluster != TlsRule::Yes {
                return Err(LoadError::PlainLinks);
            }
            config.tls.cluster = TlsRule::Yes;
        }
        if urls.iter().any(|url| !url.password.is_empty()) {
            let warning = "the password in --peer is not used: sites authenticate with --secret";
            warnings.push(warning.to_owned());
        }
        Ok(())
    }

    /// Returns a warning if the file's line for a credential has no effect, because it has no value or is overridden.
    fn credential_warning(&self, setting: &Setting) -> Option<String> {
        if setting.privacy != Privacy::Credential {
            return None;
        }

        let line = self.file.line(setting.name)?;
        let problem = match self.chosen(setting).first() {
            None if !line.has_value => "has no value, so none is set".to_owned(),
            Some(chosen) if !line.value.is_empty() && chosen.value != line.value => {
                format!("is overridden by {}", chosen.origin())
            }
            _ => return None,
        };
        Some(format!("{}: `{}` {problem}", line.origin(), setting.name))
    }

    const fn by_precedence(&self) -> [&Layer; 4] {
        [&self.flags, &self.environment, &self.file, &self.image]
    }

    /// Returns the values of a setting that are applied, in the order in which they are.
    fn chosen(&self, setting: &Setting) -> Vec<Line> {
        let mut values = self
            .by_precedence()
            .into_iter()
            .map(|layer| layer.values(setting));
        if setting.arity == Arity::Words {
            values.rev().flatten().collect()
        } else {
            values.find(|values| !values.is_empty()).unwrap_or_default()
        }
    }

    /// Returns the value of a setting that has only one.
    fn value(&self, name: &str) -> Option<&str> {
        self.by_precedence()
            .iter()
            .find_map(|layer| layer.value(name))
    }

    fn is_overridden(&self, setting: &Setting) -> bool {
        !self.flags.values(setting).is_empty() || !self.environment.values(setting).is_empty()
    }

    /// Returns the value of a setting in the sources that override the file.
    fn override_of(&self, name: &str) -> Option<&str> {
        self.flags
            .value(name)
            .or_else(|| self.environment.value(name))
    }
}

/// Returns the error for a line with an invalid value, in the words of the command line.
fn invalid_value(setting: &Setting, line: &Line, error: &dyn Display) -> LoadError {
    let Setting {
        name, value_name, ..
    } = setting;
    line.error(match setting.privacy {
        Privacy::Public => format!(
            "invalid value '{}' for '--{name} <{value_name}>': {error}",
            line.value
        ),
        Privacy::Redacted | Privacy::Credential => format!("invalid value for --{name}: {error}"),
    })
}

/// Refuses settings of a shared log that has no address.
fn check_shared_log(log: Option<&SharedLog>) -> Result<(), LoadError> {
    let Some(log) = log.filter(|log| log.address.is_empty()) else {
        return Ok(());
    };

    Err(LoadError::NoSharedLog(if log.only_reads {
        "--read-only"
    } else if log.credentials.is_some() {
        "--log-credentials"
    } else if log.domain.is_some() {
        "--shared-log-domain"
    } else {
        "--shared-log-max-bytes"
    }))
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

/// Fails if a new data directory has files of Redis. The server would start empty, and `SAVE` would overwrite them.
fn reject_redis_data(dir: &Path, lines: &[Line]) -> Result<(), LoadError> {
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
    Err(LoadError::RedisData {
        directory: dir.to_owned(),
        data,
    })
}
