//! `quipu split`: divides each range of a stopped server, a *parent*, into smaller ones, its *children*.
//!
//! 1. The members of each parent agree on its final version (`meeting.rs`, with the rules in `agreement.rs`).
//! 2. The layout in NATS retires the parent, so that no server runs it again.
//! 3. Each directory writes its children beside the parents, and switches to them with one rename (`directory.rs`).
//!
//! A run that is interrupted at any point can be repeated. `error.rs` has the reasons for a refusal.
//! `transfer.rs` passes frames between members. `parallel.rs` spreads the work over the cores.
//!
//! A child's first frame sets a cluster number that is derived from the parent's, so it links to neither parent nor
//! sibling. Unapplied Raft entries go to all children, so they may change only TTLs and metadata.
//!
//! The number of ranges changes when the last parent is retired. From then on, no server can create a stream of the old
//! layout, and an empty server cannot write the first message of a child's log.
//!
//! Without NATS, one process has all directories, and skips the layout.
//!
//! A sale looks for its ID in `KEY:sold`, in the store of the stock. That counter therefore goes to the stock's child.

mod agreement;
mod directory;
mod error;
mod meeting;
mod parallel;
mod transfer;

use std::path::PathBuf;
use std::time::Duration;

use tokio::task::LocalSet;

use crate::config::Config;
use crate::nats::layout::LayoutStore;
use crate::nats::signer::Signer;
use crate::tasks::event_loop;
pub(crate) use directory::has_inherited_outboxes;
use directory::{SplitDir, check_space};
pub use error::SplitError;

/// The arguments of a split.
pub struct SplitPlan<'a> {
    /// The data directories on this machine. All belong to one cluster.
    pub directories: &'a [PathBuf],
    /// The new number of ranges.
    pub ranges: u16,
    /// The settings of the server. Only those of the shared log, of TLS and of the secret are used.
    pub config: &'a Config,
    /// The longest time to wait for the other members.
    pub timeout: Duration,
    /// The receiver of a description of each step.
    pub progress: &'a dyn Fn(String),
}

/// The result of a split.
#[derive(Debug, Default)]
pub struct SplitSummary {
    /// The ranges that each directory has now.
    pub directories: Vec<(PathBuf, Vec<u16>)>,
    /// The old ranges that other machines must still split.
    pub remaining: Vec<u16>,
    /// Messages for the operator.
    pub notes: Vec<String>,
}

/// Splits the directories of stopped servers, or finishes an interrupted split. It needs as much memory as those
/// servers, and disk space for a snapshot.
///
/// # Errors
/// [`SplitError`] if a directory is in use or damaged, its members do not agree, disk space or memory is lacking, or
/// the disk or NATS fails.
pub fn split(plan: &SplitPlan<'_>) -> Result<SplitSummary, SplitError> {
    let opened = plan
        .directories
        .iter()
        .map(|path| SplitDir::open(path, plan));
    let mut directories = opened.collect::<Result<Vec<_>, _>>()?;

    let mut summary = SplitSummary::default();
    if directories
        .iter()
        .any(|directory| !directory.parents.is_empty())
    {
        let work = Box::pin(prepare(&mut directories, plan, &mut summary));
        LocalSet::new().block_on(&event_loop()?, work)?;
    }

    for directory in directories {
        (plan.progress)(format!(
            "removing the old data of {}",
            directory.path.display()
        ));
        summary
            .directories
            .push((directory.path.clone(), directory.finish()?));
    }
    summary.notes.sort();
    summary.notes.dedup();
    Ok(summary)
}

/// Retires the parents, writes all children, and deletes the logs of the parents.
async fn prepare(
    directories: &mut [SplitDir],
    plan: &SplitPlan<'_>,
    summary: &mut SplitSummary,
) -> Result<(), SplitError> {
    check_space(directories)?;
    let store = match &plan.config.shared_log {
        Some(settings) => Some(
            LayoutStore::connect(settings, &plan.config.tls, &Signer::load(plan.config)?).await?,
        ),
        None => None,
    };

    if directories.iter().any(SplitDir::needs_agreement) {
        summary.remaining = meeting::agree(directories, store.as_ref(), plan).await?;
    }
    directories.iter().try_for_each(SplitDir::begin)?;

    for directory in &mut *directories {
        directory.write_children(plan, &mut summary.notes)?;
    }

    if let Some(store) = &store {
        for parent in directories.iter().flat_map(SplitDir::members) {
            (plan.progress)(format!("deleting the old log of range {}", parent.number));
            store.delete_log(parent.range()).await?;
        }
    }
    Ok(())
}
