//! The key prefixes of well-known packages, and the modes that they need. `presets.txt` has the data.

use crate::mode::Mode;

/// One prefix of a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preset {
    /// The name of the package, in lower case.
    pub package: &'static str,
    /// The prefix of its keys or channels.
    pub prefix: &'static str,
    /// The mode that these keys need.
    pub mode: Mode,
    /// True if a new cluster has this entry, unless it starts with the mode `local` for all keys. No other program uses
    /// the prefix, and the package fails without the mode.
    pub is_default: bool,
    /// True if other programs are likely to have keys with this prefix, as with `retry` or `group_`.
    pub is_generic: bool,
    /// The reason for the mode.
    pub reason: &'static str,
}

impl Preset {
    /// Returns true if a key very likely belongs to this package. A generic prefix must match the whole key.
    pub fn owns(&self, key: &str) -> bool {
        if self.is_generic {
            key == self.prefix
        } else {
            key.starts_with(self.prefix)
        }
    }
}

/// Returns the prefixes of all known packages.
pub fn presets() -> impl Iterator<Item = Preset> {
    lines().filter_map(parse)
}

/// Returns the lines of `presets.txt`, without comments and empty lines.
fn lines() -> impl Iterator<Item = &'static str> {
    include_str!("presets.txt")
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Parses `package prefix mode kind # reason`.
fn parse(line: &'static str) -> Option<Preset> {
    let (entry, reason) = line.split_once(" #").unwrap_or((line, ""));
    let [package, prefix, mode, kind]: [&str; 4] = entry
        .split_whitespace()
        .collect::<Vec<_>>()
        .try_into()
        .ok()?;
    if !matches!(kind, "default" | "generic" | "optional") {
        return None;
    }

    Some(Preset {
        package,
        prefix,
        mode: mode.parse().ok()?,
        is_default: kind == "default",
        is_generic: kind == "generic",
        reason: reason.trim(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_a_preset_and_no_two_packages_disagree() {
        for line in lines() {
            let preset = parse(line).unwrap_or_else(|| panic!("cannot parse `{line}`"));
            assert_eq!(preset.package, preset.package.to_lowercase());
            assert!(!preset.is_default || preset.mode == Mode::Strong, "{line}");
            let is_same = |other: &Preset| other.prefix == preset.prefix;
            assert!(
                presets()
                    .filter(is_same)
                    .all(|other| other.mode == preset.mode),
                "{line}"
            );
        }
    }

    #[test]
    fn the_entries_of_a_job_queue_cover_the_key_to_which_it_adds_jobs() {
        for (package, key) in [
            ("arq", "arq:queue"),
            ("asynq", "asynq:{default}:pending"),
            ("bee-queue", "bq:mail:waiting"),
            ("bullmq", "bull:mail:wait"),
            ("celery", "celery"),
            ("celery", "celery\x06\x163"),
            ("dramatiq", "dramatiq:default"),
            ("horizon", "laravel_database_queues:default"),
            ("huey", "huey.redis.mail"),
            ("kue", "q:jobs:inactive"),
            ("laravel", "laravel-database-queues:default"),
            ("machinery", "machinery_tasks"),
            ("resque", "resque:queue:mail"),
            ("rq", "rq:queue:default"),
            ("sidekiq", "queue:default"),
            ("sidekiq-cron", "queue:default"),
            ("symfony-messenger", "messages"),
            ("yii2-queue", "queue.waiting"),
        ] {
            let covers =
                |preset: Preset| preset.mode == Mode::Strong && key.starts_with(preset.prefix);
            assert!(
                presets()
                    .filter(|preset| preset.package == package)
                    .any(covers),
                "{package}"
            );
        }
    }
}
