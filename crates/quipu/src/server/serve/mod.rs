//! `quipu serve`: loads the settings, and runs the server.
//!
//! `flags.rs` has the flags for the settings, and `spelling.rs` accepts the command line of `redis-server`.

mod flags;
mod spelling;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::{env, io};

use clap::Args;
use quipu_admin::service;
use quipu_server::settings::{Loaded, Sources, load};

use super::connection::reject_url;
use super::memory::{allocated, purge_thread, spawn_purger};
use crate::exit::Exit;
use flags::SettingFlags;
pub(crate) use spelling::respell;

const EXAMPLES: &str = "\
Examples:
  quipu serve
  quipu serve /etc/redis/redis.conf --dir /var/lib/quipu
  quipu serve --site paris --merge likes: cart:
  quipu serve --site tokyo --port 7002 --data ./tokyo --peer 127.0.0.1:6379
  quipu serve --site rome --port 7003 --data ./rome --peer 127.0.0.1:6379 --witness
  quipu serve --site oslo --shared-log nats://127.0.0.1:4222
  quipu serve --bind 0.0.0.0 --aclfile users.acl --secret-file secrets
  quipu serve --cores 4 --port 7000
  quipu serve --port 0 --tls-port 6379 --tls-cert-file cert.pem --tls-key-file key.pem

Flags that show an environment variable can also be set by that variable, or in the --config file.
Redis's directives are also flags, such as --dir, --appendonly yes and --save 60 1.
Ctrl-C and SIGTERM stop the server cleanly.";

/// Run a Redis-compatible server, alone or as one site of a cluster.
///
/// Any Redis client can connect. Each server is a site: a replica that accepts writes. Keys behave as on one Redis, and with
/// three sites they survive the loss of any one. Keys under a --merge prefix accept writes also in a partition, and merge as CRDTs.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args_override_self = true)]
pub struct ServeCommand {
    /// The same as --config, as with redis-server
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Configuration file: a redis.conf, or one flag's name and its value per line, such as `port 7002`
    ///
    /// Values may be quoted. Comments begin with `#`. `include FILE` reads another file.
    #[arg(long, value_name = "FILE", env = "QUIPU_CONFIG")]
    config: Option<OsString>,
    #[command(flatten)]
    settings: SettingFlags,
}

impl ServeCommand {
    pub(crate) fn run(self) -> Result<ExitCode, Exit> {
        // As for all settings, an empty value counts as unset.
        let config_flag = self.config.filter(|path| !path.is_empty());
        let file = self.file.or_else(|| config_flag.map(PathBuf::from));
        let file = file.or_else(default_file);
        reject_url(
            file.as_slice(),
            "write --peer before each address of a site",
        )?;

        let sources = Sources {
            flags: self.settings.0,
            variable: &|name| env::var(name).ok(),
            file,
        };
        let Loaded {
            mut config,
            warnings,
        } = load(&sources).map_err(Exit::usage)?;
        config.allocated = Some(allocated);
        config.purge_thread = purge_thread;

        spawn_purger();
        service::run(config, &warnings).map_err(|error| {
            if error.is_usage() {
                Exit::usage(error)
            } else {
                Exit::crash(error)
            }
        })
    }
}

/// Returns the file that a unit or an image names, unless it is missing. One that cannot be looked up must stop the
/// start, because a server without its settings could create a cluster of its own.
fn default_file() -> Option<PathBuf> {
    let path = PathBuf::from(env::var_os("QUIPU_DEFAULT_CONFIG")?);
    let is_missing = |error: io::Error| error.kind() == io::ErrorKind::NotFound;
    (!path.symlink_metadata().is_err_and(is_missing)).then_some(path)
}
