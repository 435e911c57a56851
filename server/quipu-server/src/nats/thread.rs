//! The thread that moves bytes to and from NATS.
//!
//! Long work blocks the main thread. Its [keepalives](crate::link::keepalive) must still reach the other sites,
//! and the client must still answer the pings of NATS.

use std::future::pending;
use std::io;
use std::sync::OnceLock;

use tokio::runtime::{Builder, Handle};

use crate::tasks::spawn_thread;

/// Returns the runtime of the thread, which starts with the first call. A NATS client runs its tasks on the runtime
/// on which it connected.
pub(super) fn runtime() -> io::Result<&'static Handle> {
    static HANDLE: OnceLock<Handle> = OnceLock::new();
    if let Some(handle) = HANDLE.get() {
        return Ok(handle);
    }

    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    spawn_thread(move || runtime.block_on(pending::<()>()));
    Ok(HANDLE.get_or_init(|| handle))
}
