//! The inputs to the choice of a starting machine's ranges: its flags, its data directory and the [`Layout`].
//!
//! A server starts without NATS too, with the ranges in its data directory.

use std::time::Duration;

use quipu_site::ownership::{
    InitialRanges, Layout, LayoutError, MachineStart, RangeData, RangeSet,
};
use tokio::time::timeout;

use crate::config::Config;
use crate::config::holding::Holding;
use crate::error::StartError;
use crate::nats::error::FailureKind;
use crate::nats::layout::LayoutStore;
use crate::nats::signer::Signer;
use crate::offline::check_finished;
use crate::slots::format_ranges;
use crate::storage::ranges::{ASSIGNED, DataRoot};
use crate::tasks::event_loop;

/// The longest time that a start waits for the layout.
const START_TIMEOUT: Duration = Duration::from_secs(2);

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
    let wanted_before = if root.has(ASSIGNED) {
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
        hold_flag: flag,
        on_disk: root.ranges(),
        wanted_before,
    };

    let stored = fetch(config)?;
    let initial = InitialRanges::choose(&start, stored.as_ref(), count, config.is_witness())?;
    let held = &initial.held;
    if held.is_empty() {
        return Err(StartError::Drained(config.data.clone()));
    }
    if config.shared_log.is_none() && held.len() < usize::from(count) {
        let reason = "it is missing, and other machines have some of the ranges: give the address of their log";
        return Err(StartError::Setting("shared-log".to_owned(), reason));
    }

    if start.hold_flag.is_some() && *held != given {
        let held = format_ranges(held);
        notes.push(format!(
            "this machine has the ranges {held}: the layout and its data take precedence over --hold"
        ));
    }
    let cores = usize::from(config.service.cores);
    if cores > held.len() {
        let idle = cores - held.len();
        notes.push(format!("processes without a range: {idle}; each holds a copy of one until a range is moved to it"));
    }

    Ok(Holding {
        count,
        processes: initial.distribute(cores, &legacy_plan),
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
        layout.check(config.range_count(), &root.ranges(), RangeData::Present)?;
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

/// Returns the layout, if NATS has one and answers in time. Fails for a wrong secret. The running server reports other
/// failures.
fn fetch(config: &Config) -> Result<Option<Layout>, StartError> {
    let Some(settings) = &config.shared_log else {
        return Ok(None);
    };
    let signer = Signer::load(config)?;
    let read = async {
        LayoutStore::connect(settings, &config.tls, &signer)
            .await?
            .read()
            .await
    };
    match event_loop()?.block_on(async { timeout(START_TIMEOUT, read).await }) {
        Ok(Ok((layout, _))) => Ok(layout),
        Ok(Err(error)) if error.kind == FailureKind::WrongSecret => {
            Err(StartError::Secret(error.to_string()))
        }
        _ => Ok(None),
    }
}
