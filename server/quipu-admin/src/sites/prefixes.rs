//! The key prefixes of a cluster, with their consistency modes and homes.

use quipu_server::presets;

use super::election::{Election, fetch_elections};
use crate::connection::Access;
use crate::error::AdminError;

/// The name of the elected home in `QUIPU.HOME`.
pub(super) const AUTO: &str = "AUTO";

/// All prefixes that have a mode, as one server sees them.
pub struct Prefixes {
    /// The prefixes, in the server's order.
    pub prefixes: Vec<Prefix>,
    /// The election in each range, if some prefix has the elected home.
    pub elections: Vec<Election>,
}

/// The keys with one prefix.
pub struct Prefix {
    /// The prefix, or `*` for all other keys.
    pub pattern: String,
    /// The name of the consistency mode.
    pub mode: String,
    /// The home as `QUIPU.HOME` names it, or `None` if each site decides alone.
    pub home: Option<String>,
    /// The packages that have a preset for exactly this prefix.
    pub packages: Vec<&'static str>,
}

impl Prefixes {
    /// Asks a server for its modes and homes.
    pub fn fetch(access: &Access) -> Result<Self, AdminError> {
        let homes = access.execute(&["QUIPU.HOME"])?;
        let homes = homes.as_chunks::<2>().0;
        let modes = access.execute(&["QUIPU.CONSISTENCY"])?;

        let home_of = |prefix: &str| {
            homes
                .iter()
                .rfind(|[listed, _]| listed == "*" || prefix.starts_with(listed))
                .map(|[_, site]| site.clone())
                .filter(|site| site != "NONE")
        };
        let prefix = |[pattern, mode]: &[String; 2]| Prefix {
            pattern: pattern.clone(),
            mode: mode.clone(),
            home: home_of(pattern),
            packages: packages_of(pattern),
        };

        let elections = if homes.iter().any(|[_, home]| home == AUTO) {
            fetch_elections(access)?
        } else {
            Vec::new()
        };
        Ok(Self {
            prefixes: modes.as_chunks().0.iter().map(prefix).collect(),
            elections,
        })
    }

    /// Returns the election of a prefix's home, if that is elected. With several ranges, it is that of the first.
    pub fn election_of(&self, prefix: &Prefix) -> Option<&Election> {
        self.elections
            .first()
            .filter(|_| prefix.home.as_deref() == Some(AUTO))
    }
}

fn packages_of(prefix: &str) -> Vec<&'static str> {
    presets()
        .filter(|preset| preset.prefix == prefix)
        .map(|preset| preset.package)
        .collect()
}
