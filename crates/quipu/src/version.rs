//! The text of `--version`. Many commits share a version number, so it also names the commit and the storage format.

use std::sync::LazyLock;

use crate::server;

/// Returns a text such as `0.1.0 (b6876d5 2026-12-20, storage format 5)`. `build.rs` provides the commit, if known.
pub(crate) fn version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let commit = option_env!("QUIPU_BUILD_COMMIT")
            .map_or_else(String::new, |commit| format!("{commit}, "));
        format!(
            "{} ({commit}{})",
            env!("CARGO_PKG_VERSION"),
            server::version()
        )
    });
    &TEXT
}
