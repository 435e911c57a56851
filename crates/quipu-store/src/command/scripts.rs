//! `EVAL`, `FCALL` and their relatives.

use crate::protocol::{Arguments, Output, Result};
use crate::script::{self, Kind, Source};
use crate::store::Store;

/// Returns true unless the script says that it only reads.
pub(crate) fn can_write(store: &Store, arguments: Arguments<'_>) -> bool {
    arguments.first().is_none_or(|script| !store.is_reader(script))
}

/// Returns true unless the function says that it only reads.
pub(crate) fn can_function_write(store: &Store, arguments: Arguments<'_>) -> bool {
    arguments.first().is_none_or(|name| !store.is_reading_function(name))
}

pub(crate) fn eval(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Text, is_read_only: false })
}

pub(crate) fn eval_ro(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Text, is_read_only: true })
}

pub(crate) fn evalsha(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Hash, is_read_only: false })
}

pub(crate) fn evalsha_ro(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Hash, is_read_only: true })
}

pub(crate) fn fcall(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Function, is_read_only: false })
}

pub(crate) fn fcall_ro(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    script::eval(store, arguments, out, Kind { source: Source::Function, is_read_only: true })
}
