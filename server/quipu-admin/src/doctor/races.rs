//! Findings about races: one for each key prefix, with the command that orders its writes.

use std::collections::BTreeMap;

use quipu_server::{Mode, Preset, RaceKind, presets, shell_quote};
use serde_json::{Value, json};

use super::report::{Finding, Severity, counted};
use super::survey::{RaceEntry, SiteStatus, Survey};

/// The warning that precedes each suggestion of the strong mode.
const COST_OF_STRONG_MODE: &str = "Strong mode prevents these races, but its keys are unavailable at a site that is cut off from their home.";

/// The races on the keys with one prefix, at all sites.
struct RacedPrefix<'a> {
    prefix: &'a str,
    /// The consistency mode of these keys.
    mode: Mode,
    /// True if the mode was set for a prefix, and false if it is that of all keys.
    has_own_mode: bool,
    /// The package that is known to use the prefix.
    preset: Option<Preset>,
    by_kind: BTreeMap<RaceKind, RaceEntry>,
}

/// Returns a finding for each prefix with races, except the `ignored` ones, and a note if sites only sample races.
pub(super) fn check(survey: &Survey, ignored: &[String]) -> Vec<Finding> {
    let mut prefixes: BTreeMap<&str, RacedPrefix<'_>> = BTreeMap::new();
    let Some(first) = survey.sites.first() else {
        return Vec::new();
    };

    for site in &survey.sites {
        for race in &site.races {
            let new = RacedPrefix::for_race(race, site);
            let covers = |ignored: &String| {
                new.prefix
                    .starts_with(ignored.strip_suffix('*').unwrap_or(ignored))
            };
            if !ignored.iter().any(covers) {
                prefixes.entry(new.prefix).or_insert(new).add(race);
            }
        }
    }

    let mut findings: Vec<_> = prefixes
        .values()
        .map(|prefix| prefix.finding(survey, &first.address))
        .collect();

    let is_sampling = |site: &SiteStatus| {
        let listed: u64 = site.races.iter().map(|race| race.count).sum();
        site.info.races_unchecked_changes > Some(0)
            || site.gaps.is_empty() && Some(listed) < site.info.total_races
    };
    if let Some(sites) = survey.names_where(is_sampling) {
        let summary = format!("the races at {sites} are a sample");
        let detail = "More concurrent writes or prefixes arrived than a site examines. Counts are lower \
                      bounds, and a rare race can be missing.";
        findings.push(Finding::new(Severity::Note, "race-sample", summary, detail));
    }
    findings
}

impl<'a> RacedPrefix<'a> {
    /// Returns an empty group for the prefix under which a race is reported.
    ///
    /// That is the longest prefix of a preset that owns the key and needs strong mode, unless the prefix of the key's
    /// mode is longer. Otherwise it is the longer of the mode's prefix and the one that the site has guessed.
    fn for_race(race: &'a RaceEntry, site: &'a SiteStatus) -> Self {
        let (mode_prefix, mode) = site.mode_of(&race.key);
        // The longest prefix decides the mode, so a suggestion for a shorter one would have no effect.
        let fits =
            |preset: &Preset| preset.owns(&race.key) && preset.prefix.len() >= mode_prefix.len();
        let candidates = presets().filter(|preset| preset.mode == Mode::Strong && fits(preset));
        let preset = candidates.reduce(|best, next| {
            if next.prefix.len() > best.prefix.len() {
                next
            } else {
                best
            }
        });

        let guessed = if mode_prefix.len() > race.prefix.len() {
            mode_prefix
        } else {
            &race.prefix
        };
        let prefix = preset.map_or(guessed, |preset| preset.prefix);
        Self {
            prefix,
            mode,
            has_own_mode: !mode_prefix.is_empty(),
            preset,
            by_kind: BTreeMap::new(),
        }
    }

    /// Adds the count of one site, and keeps the latest example.
    fn add(&mut self, race: &RaceEntry) {
        let entry = self.by_kind.entry(race.kind).or_insert_with(|| RaceEntry {
            count: 0,
            ..race.clone()
        });
        let count = entry.count.saturating_add(race.count);
        if race.age_ms < entry.age_ms {
            entry.clone_from(race);
        }
        entry.count = count;
    }

    /// Returns the finding for this prefix. `server` is the address for the suggested command.
    fn finding(&self, survey: &Survey, server: &str) -> Finding {
        let is_harmless = self.by_kind.keys().all(|kind| self.is_harmless(*kind));
        // The operator has already fixed these races, or has accepted them.
        let is_decided = matches!(
            (self.mode, self.has_own_mode),
            (Mode::Strong, _) | (Mode::Local, true)
        );
        let severity = if is_harmless || is_decided {
            Severity::Note
        } else {
            Severity::Warning
        };

        let keys = match self.prefix {
            "" => "keys without a recognizable prefix".to_owned(),
            prefix => format!("keys with the prefix {prefix:?}"),
        };
        let verdict = if is_harmless {
            "usually harmless"
        } else {
            "often harmful"
        };
        let mut finding =
            Finding::new(severity, "race", format!("races on {keys} ({verdict})"), "");
        finding
            .details
            .extend(self.by_kind.values().flat_map(describe));
        finding.details.extend(self.preset.map(|preset| {
            format!(
                "The package {} uses this prefix: {}.",
                preset.package, preset.reason
            )
        }));
        if self.mode != Mode::Strong {
            finding.details.push(COST_OF_STRONG_MODE.to_owned());
            finding.command = Some(survey.command(&self.arguments(), server));
        }
        finding.details.push(self.advice(is_harmless).to_owned());

        let races: Vec<_> = self.by_kind.values().map(|race| self.json(race)).collect();
        let fields = [
            ("prefix", json!(self.prefix)),
            ("mode", json!(self.mode.name())),
            ("package", json!(self.preset.map(|preset| preset.package))),
            ("races", json!(races)),
        ];
        finding
            .fields
            .extend(fields.map(|(name, value)| (name.to_owned(), value)));
        finding
    }

    /// Returns true if a kind of race is usually harmless, and the package that owns the prefix is not known to rely on
    /// its replies.
    fn is_harmless(&self, kind: RaceKind) -> bool {
        let relies = |preset: Preset| preset.is_default || kind == RaceKind::Increment;
        kind.is_usually_harmless() && !self.preset.is_some_and(relies)
    }

    const fn advice(&self, is_harmless: bool) -> &'static str {
        match (self.mode, self.has_own_mode) {
            (Mode::Strong, _) => {
                "These keys are in strong mode now, so the races are from before, or from a forced move of \
                 the home. `quipu doctor --reset` forgets them."
            }
            (Mode::Local, true) => {
                "These keys were put in local mode, which allows races. To order their commands:"
            }
            _ if self.prefix.is_empty() => {
                "Give these keys a prefix, or order the commands on all keys at the home:"
            }
            _ if is_harmless => {
                "If it matters, order these commands at the home, for a round trip each:"
            }
            _ => "Order these commands at the home, for a round trip each:",
        }
    }

    /// Returns the arguments of `quipu` that let the home order all commands on these keys.
    fn arguments(&self) -> String {
        let choice = match (self.preset, self.prefix) {
            (Some(preset), _) => format!("--for {}", preset.package),
            (None, "") => "--prefix '*' --mode strong".to_owned(),
            (None, prefix) => format!("--prefix {} --mode strong", shell_quote(prefix)),
        };
        format!("home {choice}")
    }

    fn json(&self, race: &RaceEntry) -> Value {
        json!({
            "kind": race.kind.name(),
            "count": race.count,
            "usually_harmless": self.is_harmless(race.kind),
            "example": { "key": race.key, "member": race.member, "sites": race.sites, "age_ms": race.age_ms },
        })
    }
}

/// Returns a paragraph about the races of one kind, and one with their example.
fn describe(race: &RaceEntry) -> [String; 2] {
    let member = if race.member.is_empty() {
        String::new()
    } else {
        format!(", member {:?}", race.member)
    };
    let age = match race.age_ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    };

    [
        format!(
            "{}, {}: {}",
            race.kind,
            counted(race.count, "write"),
            explain(race.kind)
        ),
        format!(
            "Example: key {:?}{member}, at {}, {age} ago.",
            race.key,
            race.sites.join(" and ")
        ),
    ]
}

const fn explain(kind: RaceKind) -> &'static str {
    match kind {
        RaceKind::Count => {
            "A client added or removed a part and counted the parts, without one that another site wrote \
             meanwhile. Work that waits for the last part may never start, and a limit can be exceeded."
        }
        RaceKind::Add => {
            "Two sites added the same member, field, bit or key, and both replied that it was new. If that \
             reply is a lock or filters duplicates, the work was done twice."
        }
        RaceKind::Remove => {
            "Two sites removed the same member, field, element or counter, and both replied that it was there. If \
             that reply claims a job, the job ran twice. If both had read the counter, it was counted twice: read \
             and remove it in one transaction, on a key that is not local."
        }
        RaceKind::Swap => {
            "GETSET or SET GET missed a value that another site wrote meanwhile, so no client got that value. \
             On a local key, two clients can also get the same value."
        }
        RaceKind::Revive => {
            "One site deleted a value, and a write at another that relied on it has stayed. After SET XX, a \
             session can outlive its logout. After a decrement, a quantity can be negative."
        }
        RaceKind::Expiry => {
            "A TTL arrived after this site had written to the key or field. Expired content has stayed or \
             returned, or a write just after the expiry time counts as expired."
        }
        RaceKind::Edit => {
            "Two sites changed parts of a string, and the changes were not merged exactly: a site was away for \
             too long, or the cluster writes an older format. An APPEND, SETRANGE or BITFIELD may be lost, out \
             of order, or back after a deletion. Or one site incremented the string meanwhile, and that may be lost."
        }
        RaceKind::Watch => {
            "A transaction ran after WATCH, although a plain write of a watched key had not reached the home in \
             time. The transaction may have acted on an outdated value, or replaced the write."
        }
        RaceKind::Merge => {
            "Two sites merged their snapshots. One had deleted, overwritten or expired a number that the other went \
             on incrementing, so it still includes the increments from before. If the other had the old directory of a \
             replaced site, the number lacks that directory's last increments instead. Check its value."
        }
        RaceKind::Delete => {
            "Two sites deleted the same key, and both replied that it was there. This matters if the reply \
             redeems a one-time token, or if both had read the content to process it. Or one deleted a number that \
             another incremented: only the increment stays."
        }
        RaceKind::Increment => {
            "Two sites incremented the same number, and each reply lacked the other increment. Both increments \
             count, unless they had the same ID. This matters if replies are IDs or are compared with a limit, or if \
             several sites read and reset the number."
        }
        RaceKind::Push => {
            "Two sites extended the same list or string, and each returned length lacked the other part. \
             Nothing is lost. This matters if the length is a position, or counts finished parts."
        }
        RaceKind::Overwrite => {
            "Two sites wrote different values, and one replaced the other unseen. This matters if a value is \
             read, changed and written back."
        }
    }
}
