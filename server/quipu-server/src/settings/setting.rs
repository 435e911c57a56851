//! [`Setting`]: an entry of the table, and the methods and macros with which the table builds one.

use std::error::Error;

use super::error::SettingError;
use crate::config::Config;
use crate::server::Server;

/// The settings under one heading of `--help` and of the manual.
pub struct Section {
    /// The heading.
    pub heading: &'static str,
    /// The settings, in the order in which they are listed and applied.
    pub settings: &'static [Setting],
}

/// A setting of the server.
pub struct Setting {
    /// The name of the flag, of the directive, and in `CONFIG`.
    pub name: &'static str,
    /// A second name, which works wherever the first does.
    pub alias: Option<&'static str>,
    /// The placeholder for the value in `--help`, such as `SECONDS`.
    pub value_name: &'static str,
    /// The summary, without a final period.
    pub help: &'static str,
    /// Further sentences, for `--help` but not for `-h`.
    pub details: Option<&'static str>,
    /// The default, for readers. The server takes it from the field, and a test compares the two.
    pub default: Option<&'static str>,
    /// A Markdown link to the explanation, relative to `docs/reference`.
    pub see: Option<&'static str>,
    /// The number of values, and their separators.
    pub arity: Arity,
    /// The care with which the value is treated.
    pub privacy: Privacy,
    /// True for a path that Redis resolves against its working directory, `dir`.
    pub(super) is_in_dir: bool,
    pub(super) field: Field,
}

/// The number of a setting's values, and their separators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arity {
    /// One value. A later one replaces it.
    One,
    /// `yes` or `no`. The flag without a value means `yes`.
    Switch,
    /// A switch whose flag takes a value only after `=`, so that a file name can follow it.
    BareSwitch,
    /// One value for each flag or line.
    Repeated,
    /// Like `Repeated`, and commas separate values too.
    List,
    /// A list whose flag also takes several arguments.
    SpacedList,
    /// Any number of words, even none, as one value. Every flag and line is applied, those with precedence last.
    Words,
}

impl Arity {
    /// Returns true if commas separate values.
    pub const fn is_list(self) -> bool {
        matches!(self, Self::List | Self::SpacedList)
    }

    /// Returns true if a later value of the same source replaces an earlier one.
    pub(super) const fn is_single(self) -> bool {
        matches!(self, Self::One | Self::Switch | Self::BareSwitch)
    }
}

/// The care with which a setting's value is treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privacy {
    /// Messages may show the value.
    Public,
    /// The value can be a URL with a password, so neither messages nor `--help` show it.
    Redacted,
    /// The value is redacted, and can be any text. A line that can be read in two ways is refused.
    Credential,
}

/// The functions that connect the text of a setting to the field that the server reads.
#[derive(Clone, Copy)]
pub(super) struct Field {
    /// Stores a value before the server exists. Without it, `set` gets the value once the server does.
    pub(super) at_start: Option<AtStart>,
    /// Answers `CONFIG GET`. Without it, `CONFIG` does not know the setting.
    pub(super) get: Option<Getter>,
    /// Carries out `CONFIG SET`. Without it, `CONFIG SET` accepts only the current value.
    pub(super) set: Option<Setter>,
}

type AtStart = fn(&mut Config, &str) -> Result<(), SettingError>;
type Getter = fn(&Server) -> String;
type Setter = fn(&mut Server, &str) -> Result<(), SettingError>;

/// Returns the [`Field`] for a field of [`Config`] that cannot change while the server runs.
macro_rules! fixed {
    (config.$($field:ident).+, $parse:expr) => {
        Field {
            at_start: Some(|config, text| {
                config.$($field).+ = $parse(text)?.into();
                Ok(())
            }),
            get: Some(|server| server.global.config.$($field).+.show()),
            set: None,
        }
    };
}

/// Returns the [`Field`] for a field of [`Config`] or of [`Server`] that `CONFIG SET` simply overwrites.
macro_rules! live {
    (config.$($field:ident).+, $parse:expr) => {
        Field {
            set: live!(server.global.config.$($field).+, $parse).set,
            ..fixed!(config.$($field).+, $parse)
        }
    };
    (server.$($field:ident).+, $parse:expr) => {
        Field {
            at_start: None,
            get: Some(|server| server.$($field).+.show()),
            set: Some(|server, text| {
                server.$($field).+ = $parse(text)?;
                Ok(())
            }),
        }
    };
}

pub(super) use {fixed, live};

/// Begins an entry of the table. The methods of [`Setting`] set its other fields.
pub(super) const fn setting(name: &'static str, value_name: &'static str) -> Setting {
    Setting {
        name,
        alias: None,
        value_name,
        help: "",
        details: None,
        default: None,
        see: None,
        arity: Arity::One,
        privacy: Privacy::Public,
        is_in_dir: false,
        field: Field {
            at_start: None,
            get: None,
            set: None,
        },
    }
}

/// Begins the entry of a setting that is on or off.
pub(super) const fn switch(name: &'static str) -> Setting {
    setting(name, "yes|no").arity(Arity::Switch)
}

impl Setting {
    /// Returns the name, and the alias if there is one.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.alias)
    }

    /// Returns the environment variable for each of the [`names`](Self::names).
    pub fn variables(&self) -> impl Iterator<Item = String> {
        self.names()
            .map(|name| format!("QUIPU_{}", name.to_uppercase().replace('-', "_")))
    }

    /// Returns true if `CONFIG GET` reads the setting.
    pub const fn is_readable(&self) -> bool {
        self.field.get.is_some()
    }

    /// Returns true if `CONFIG SET` changes the setting.
    pub const fn is_changeable(&self) -> bool {
        self.field.set.is_some()
    }

    /// Checks a value, as far as that is possible without the other settings and without a server.
    pub fn check(&self, text: &str) -> Result<(), impl Error + use<>> {
        if self.is_unset(text) {
            return Ok(());
        }
        self.apply(&mut Config::default(), text)
    }

    /// Stores a value in the configuration with which a server starts.
    pub(super) fn apply(&self, config: &mut Config, text: &str) -> Result<(), SettingError> {
        if let Some(at_start) = self.field.at_start {
            return at_start(config, text);
        }
        config.more.push((self.name.to_owned(), text.to_owned()));
        Ok(())
    }

    /// Returns true if a text leaves the setting to the next source. Service managers and containers pass on variables
    /// even if they are empty. For a service `quipu`, Kubernetes sets `QUIPU_PORT=tcp://HOST:PORT`.
    pub(super) fn is_unset(&self, text: &str) -> bool {
        let is_from_kubernetes = self.name.ends_with("port")
            && text.starts_with("tcp://")
            && std::env::vars_os().any(|(_, value)| value == text);
        is_from_kubernetes || text.is_empty() && self.arity != Arity::Words
    }
}

/// The builder. Each method sets the field of its name.
impl Setting {
    pub(super) const fn alias(mut self, alias: &'static str) -> Self {
        self.alias = Some(alias);
        self
    }

    pub(super) const fn help(mut self, help: &'static str) -> Self {
        self.help = help;
        self
    }

    pub(super) const fn details(mut self, details: &'static str) -> Self {
        self.details = Some(details);
        self
    }

    pub(super) const fn default(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }

    pub(super) const fn see(mut self, link: &'static str) -> Self {
        self.see = Some(link);
        self
    }

    pub(super) const fn arity(mut self, arity: Arity) -> Self {
        self.arity = arity;
        self
    }

    pub(super) const fn privacy(mut self, privacy: Privacy) -> Self {
        self.privacy = privacy;
        self
    }

    pub(super) const fn in_dir(mut self) -> Self {
        self.is_in_dir = true;
        self
    }

    pub(super) const fn field(mut self, field: Field) -> Self {
        self.field = field;
        self
    }

    pub(super) const fn at_start(mut self, at_start: AtStart) -> Self {
        self.field.at_start = Some(at_start);
        self
    }

    pub(super) const fn get(mut self, get: Getter) -> Self {
        self.field.get = Some(get);
        self
    }

    pub(super) const fn set(mut self, set: Setter) -> Self {
        self.field.set = Some(set);
        self
    }
}
