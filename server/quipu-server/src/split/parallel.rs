//! Work on all cores. A server with `--cores` loads its ranges in parallel, and a split should not take much longer.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread;

use super::error::SplitError;

/// Returns the results of `work` for all items, in their order, or the first error. `progress` gets the number of
/// finished items.
pub(super) fn map_in_parallel<T: Sync, R: Send>(
    items: &[T],
    progress: &dyn Fn(usize),
    work: impl Fn(&T) -> Result<R, SplitError> + Sync,
) -> Result<Vec<R>, SplitError> {
    // Some of the threads wait for the disk.
    let threads = 2 * thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let next = &AtomicUsize::new(0);
    let work = &work;

    thread::scope(|scope| {
        let (sender, finished) = sync_channel(threads);
        for sender in vec![sender; threads.min(items.len())] {
            scope.spawn(move || {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if items
                        .get(at)
                        .is_none_or(|item| sender.send((at, work(item))).is_err())
                    {
                        break;
                    }
                }
            });
        }

        let mut results = BTreeMap::new();
        progress(0);
        for (at, result) in finished {
            results.insert(at, result?);
            progress(results.len());
        }
        Ok(results.into_values().collect())
    })
}
