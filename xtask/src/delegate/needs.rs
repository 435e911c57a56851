//! The tools and builds that a delegated task can ask for.

use std::path::Path;

use anyhow::{Result, bail};

use crate::ci::{build_quipu, build_release};
use crate::tools::{self, GO, NODE, NPM, PYTHON, Tool};

const RUBY_PACKAGES: &str =
    "ruby ruby-activesupport ruby-rack-attack ruby-redis ruby-sidekiq ruby-sidekiq-cron";
const PHP_PACKAGES: &str = "php-cli php-redis php-laravel-framework php-symfony-cache php-symfony-lock \
                            php-symfony-messenger php-symfony-rate-limiter php-symfony-redis-messenger";

/// Installs and builds what `names` lists, separated by spaces. Tools come first, because their installation may ask a
/// question.
pub(super) fn provide(root: &Path, names: &str) -> Result<()> {
    let mut needed = Vec::new();
    let mut builds: Vec<fn(&Path) -> Result<()>> = Vec::new();
    for name in names.split_whitespace() {
        match name {
            "go" => needed.push(GO),
            "python" => needed.extend([PYTHON, Tool::DebianLibrary("python3-venv")]),
            "javascript" => needed.extend([NODE, NPM]),
            "ruby" => needed.extend(RUBY_PACKAGES.split(' ').map(Tool::DebianLibrary)),
            "php" => needed.extend(PHP_PACKAGES.split(' ').map(Tool::DebianLibrary)),
            "redis" => needed.extend([
                Tool::Debian("redis-server", "redis-server"),
                Tool::Debian("redis-benchmark", "redis-tools"),
            ]),
            "etcd" => needed.extend([
                Tool::Unpacked("etcd", "etcd-server"),
                Tool::Debian("etcdctl", "etcd-client"),
                Tool::Debian("h2load", "nghttp2-client"),
            ]),
            "taskset" => needed.push(Tool::Debian("taskset", "util-linux")),
            "valkey" => needed.push(Tool::Conda("valkey-server")),
            "debug-build" => builds.push(build_quipu),
            "release-build" => builds.push(build_release),
            _ => bail!("a task needs `{name}`, which {} does not list", file!()),
        }
    }

    tools::ensure(root, &needed)?;
    builds.iter().try_for_each(|build| build(root))
}
