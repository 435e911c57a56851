//! The ranges of a starting machine, and the task that keeps them in the [`Layout`] in NATS.
//!
//! A server starts without NATS too, with the ranges in its data directory. The task corrects them later.

use std::time::Duration;

use quipu_store::FORMAT;
use tokio::time::{sleep, timeout};

use crate::clock::{delay, instant};
use crate::config::Config;
use crate::config::holding::Holding;
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::layout::{Layout, LayoutError, MachineStart, RangeSet, apply_change, distribute};
use crate::nats::error::NatsError;
use crate::nats::layout::LayoutStore;
use crate::offline::check_finished;
use crate::server::{Server, ServerHandle};
use crate::shard::Shard;
use crate::slots::format_ranges;
use crate::storage::ranges::{ASSIGNED, DataRoot};
use crate::tasks::event_loop;

/// The longest time that a start waits for the layout.
const START_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval at which a process looks for changes of its own ranges.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The interval at which it reads the layout without such a change, or after a failure.
const READ_INTERVAL: Duration = Duration::from_secs(2);

impl From<LayoutError> for StartError {
    fn from(error: LayoutError) -> Self {
        Self::Layout(error.into())
    }
}

/// Returns the ranges, out of `count`, with which the processes of this machine start. Adds messages for the operator
/// to `notes`.
///
/// # Errors
/// [`StartError`] if the settings do not fit the data directory or the cluster's layout.
pub fn plan_ranges(
    config: &Config,
    count: u16,
    notes: &mut Vec<String>,
) -> Result<Holding, StartError> {
    let root = read_root(config, count)?;
    root.remove_released();

    let flag: Option<RangeSet> = config
        .service
        .hold
        .as_ref()
        .map(|hold| hold.iter().copied().collect());
    let given = flag.clone().unwrap_or_else(|| (0..count).collect());
    let legacy_plan = root
        .legacy_plan(&given)
        .map_err(|error| StartError::Data(config.data.clone(), error))?;
    let fallback = if root.has(ASSIGNED) {
        Some(root.ranges())
    } else {
        legacy_plan.iter().cloned().reduce(|all, more| &all | &more)
    };
    let start = MachineStart {
        id: fastrand::u64(..),
        site: config.site.clone(),
        address: config.address(
            config
                .tls
                .port
                .filter(|_| config.has_only_tls())
                .unwrap_or(config.port),
        ),
        hold: flag,
        found: root.ranges(),
        fallback,
    };

    let stored = fetch(config)?;
    let layout = stored
        .clone()
        .filter(|layout| layout.count == count)
        .unwrap_or_else(|| Layout::new(count));
    let mut held = if config.is_witness() {
        &given | &start.found
    } else {
        layout.resolve(&start).held
    };
    held.retain(|range| *range < count);

    if let Some(stored) = stored {
        stored.check(count, &held, !start.found.is_empty())?;
    }
    if held.is_empty() {
        return Err(StartError::Drained(config.data.clone()));
    }
    if config.shared_log.is_none() && held.len() < usize::from(count) {
        let reason = "it is missing, and other machines have some of the ranges: give the address of their log";
        return Err(StartError::Setting("shared-log".to_owned(), reason));
    }

    if start.hold.is_some() && held != given {
        let held = format_ranges(&held);
        notes.push(format!(
            "this machine has the ranges {held}: its assignment and its data count before --hold"
        ));
    }
    let cores = usize::from(config.service.cores);
    if cores > held.len() {
        let idle = cores - held.len();
        notes.push(format!("processes without a range: {idle}; each holds a copy of one until a range is moved to it"));
    }

    let previous = layout.previous_plan(&start).unwrap_or(legacy_plan);
    Ok(Holding {
        count,
        processes: distribute(&held, &previous, cores, count),
        index: 0,
        on_change: None,
        start,
    })
}

/// Makes the checks of [`plan_ranges`] for a process that does not call it: an unsharded server, or a worker.
///
/// # Errors
/// [`StartError`] if the settings do not fit the data directory or the cluster's layout.
pub fn check_layout(config: &Config) -> Result<(), StartError> {
    let root = read_root(config, config.range_count())?;
    if !root.counts().is_empty()
        && let Some(layout) = fetch(config)?
    {
        layout.check(config.range_count(), &root.ranges(), true)?;
    }
    Ok(())
}

/// Lists the data directory. Fails unless it is complete, and empty or for `count` ranges.
fn read_root(config: &Config, count: u16) -> Result<DataRoot, StartError> {
    let data = &config.data;
    check_finished(data)?;

    let root = DataRoot::read(data).map_err(|error| StartError::Data(data.clone(), error))?;
    match root.counts().into_iter().find(|other| *other != count) {
        Some(other) => Err(StartError::OtherRanges(data.clone(), other)),
        None => Ok(root),
    }
}

/// Returns the layout, if NATS has one and answers in time. The running server reports a failure.
fn fetch(config: &Config) -> Result<Option<Layout>, StartError> {
    let Some(settings) = &config.shared_log else {
        return Ok(None);
    };
    let read = async {
        LayoutStore::connect(settings, &config.tls)
            .await
            .ok()?
            .read()
            .await
            .ok()?
            .0
    };
    Ok(event_loop()?.block_on(async { timeout(START_TIMEOUT, read).await.ok().flatten() }))
}

/// Keeps the ranges of this process in the layout, and stops a server that no longer fits it.
pub(super) async fn record_all(server: ServerHandle) {
    let Some(settings) = server.borrow().global.config.shared_log.clone() else {
        return;
    };

    let mut store = None;
    let mut last_read = instant();
    while server.borrow().failure.is_none() {
        sleep(CHECK_INTERVAL).await;
        if !is_due(
            &server.borrow(),
            last_read.elapsed() >= delay(READ_INTERVAL),
        ) {
            continue;
        }

        let result = Box::pin(record(&server, &settings, &mut store)).await;
        last_read = instant();
        if result.is_err() || server.borrow().ranges.is_none() {
            store = None;
        }
        report(&mut server.borrow_mut(), result);
    }
}

/// Returns true if the layout should be read now. A split deletes the log of a server, so one that has no assignment
/// looks only while its log is down.
fn is_due(server: &Server, has_waited: bool) -> bool {
    match &server.ranges {
        Some(ranges) if !server.global.config.is_witness() => {
            has_waited || follows_log(server) && !ranges.is_recorded(&server.shards.ranges())
        }
        _ => has_waited && !follows_log(server),
    }
}

fn follows_log(server: &Server) -> bool {
    server.shards.iter().any(Shard::follows_shared_log)
}

/// Reads the layout, and stores this process's changes. If another server was faster, the next call tries again.
async fn record(
    server: &ServerHandle,
    settings: &SharedLog,
    store: &mut Option<LayoutStore>,
) -> Result<(), NatsError> {
    let tls = server.borrow().global.config.tls.clone();
    let store = match store {
        Some(store) => store,
        None => store.insert(LayoutStore::connect(settings, &tls).await?),
    };
    let (stored, revision) = store.read().await?;

    let (layout, share, wanted, forgotten) = {
        let server = &mut *server.borrow_mut();
        let Some(mut layout) = writable_layout(server, stored.as_ref()) else {
            return Ok(());
        };
        let (Some(ranges), Some(holding)) = (&server.ranges, &server.global.config.ranges) else {
            return Ok(());
        };

        let mut share = ranges.share(&server.shards.ranges());
        if ranges.layout().is_none() {
            let assigned = layout.register(&holding.start, &holding.processes, holding.index);
            let opened = holding.initial_ranges(holding.index).into_iter().collect();
            share.wanted = apply_change(&assigned, &opened, &share.wanted);
            share.held.extend(&share.wanted);
        }
        for (site, range) in &ranges.assignment.forgotten {
            layout.forget(site, *range);
        }
        layout.set_share(&holding.start, holding.index, share.clone());
        (
            layout,
            share,
            ranges.wanted().clone(),
            ranges.assignment.forgotten.clone(),
        )
    };

    let is_changed = stored.as_ref() != Some(&layout);
    if is_changed && !store.replace(revision, &layout).await? {
        return Ok(());
    }

    let server = &mut *server.borrow_mut();
    if let Some(ranges) = &mut server.ranges {
        ranges.adopt(layout, share, &wanted);
        ranges
            .assignment
            .forgotten
            .retain(|entry| !forgotten.contains(entry));
    }
    if is_changed {
        mark_assigned(server);
    }
    Ok(())
}

/// Returns the layout in which this server may record its ranges. Stops the server if it must not run.
fn writable_layout(server: &mut Server, stored: Option<&Layout>) -> Option<Layout> {
    let config = &server.global.config;
    let count = config.range_count();
    let Some(layout) = stored else {
        // A server with a wrong number of ranges cannot open its logs, and must not define the layout either.
        return (follows_log(server) && !config.is_witness()).then(|| Layout::new(count));
    };

    let held = server.shards.ranges().into_iter().collect();
    let has_data = server
        .shards
        .iter()
        .any(|shard| shard.host.site.cluster() != 0);
    if let Err(error) = layout.check(count, &held, has_data) {
        server.failure = Some(error.into());
        server.stop.notify_one();
        return None;
    }
    (layout.count == count && !config.is_witness()).then(|| layout.clone())
}

/// Records in the data directory that `--hold` no longer describes it. The files of 0.1.4 stay as long as the server
/// can be downgraded.
pub(super) fn mark_assigned(server: &Server) {
    let data = &server.global.config.data;
    let can_downgrade = server
        .shards
        .iter()
        .all(|shard| shard.host.site.format() < FORMAT);
    let marked = DataRoot::read(data).and_then(|root| {
        if can_downgrade && root.has_legacy_files() {
            Ok(())
        } else {
            root.mark_assigned()
        }
    });

    if let Err(error) = marked {
        server.global.logger.warn(format!(
            "cannot write `{}`: {error}",
            data.join(ASSIGNED).display()
        ));
    }
}

/// Keeps the reason of a failure for `INFO`. Logs it once, unless the shards report that NATS is down.
fn report(server: &mut Server, result: Result<(), NatsError>) {
    let problem = result
        .err()
        .filter(|_| follows_log(server))
        .map(|error| error.to_string());
    let Some(ranges) = &mut server.ranges else {
        return;
    };

    if let Some(problem) = &problem
        && ranges.assignment.problem.is_none()
    {
        server.global.logger.warn(format!(
            "{problem}; until that works, only the data directory records moves of ranges"
        ));
    }
    ranges.assignment.problem = problem;
}
