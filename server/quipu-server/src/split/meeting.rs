//! Brings the members of each range to the same version, and retires the range.
//!
//! Each member first reads the rest of the shared log. It then repeats its report until the group agrees. Reports are
//! not stored, so each one proves that its directory is locked now.
//!
//! Sites that stop in turn always differ a little, because the later ones take over homes and stocks, and extend
//! locks. The members pass each other all frames that they lack, as running servers would.
//!
//! A refusal must change nothing, so these frames stay in memory, and reports are only *proposals* at first. A member
//! *commits* its version to disk when the whole group has passed all checks. The range is retired when all have committed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use async_nats::Subscriber;
use futures_util::{StreamExt, TryStreamExt, stream};
use quipu_crdt::Lattice;
use quipu_site::ownership::{Layout, LayoutError};
use quipu_site::{EngineRequest, LogReader};
use quipu_store::{Frame, Version};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::time::timeout;

use super::SplitPlan;
use super::agreement::{Agreement, MemberReport, digest, evaluate};
use super::directory::{ParentRange, SplitDir, check_space};
use super::error::{SplitError, unusable};
use super::transfer::{FramePart, MAX_CATCH_UP, PartialFrames, Transfer, transfers};
use crate::clock::instant;
use crate::config::network::SharedLog;
use crate::nats::engine::{Engine, NatsReply};
use crate::nats::error::{NatsError, failed};
use crate::nats::layout::LayoutStore;
use crate::nats::signer::{SIGNED, Signer};
use crate::slots::{Range, format_ranges};

/// The interval between two reports of a member.
const INTERVAL: Duration = Duration::from_millis(100);

/// The time for which a report counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// The time within which NATS must deliver the next messages of a log, or take a message.
const NATS_TIMEOUT: Duration = Duration::from_secs(30);

/// The number of shared logs that are read at the same time, each on a connection.
const CONCURRENT_LOGS: usize = 16;

/// The number of attempts to change the layout while other machines do so too.
const ATTEMPTS: usize = 100;

const FAILED: &str = "cannot reach the other machines";

/// A message between the machines of a split.
#[derive(Serialize, Deserialize)]
enum SplitMessage {
    /// The state of a member that has committed.
    Report(MemberReport),
    /// Frames that a member lacks, sent once. If they are lost, the split times out.
    Frames {
        directory: u64,
        range: u16,
        frames: Vec<ByteBuf>,
    },
    /// The reason why a machine has given up. The others need not wait for it.
    Failed(String),
    /// A part of a frame that is too large for one message.
    Part {
        sender: u64,
        member: MemberId,
        part: FramePart,
    },
    /// The state that a member would commit.
    Proposal(MemberReport),
}

/// A member, as its directory and its range.
type MemberId = (u64, u16);

struct Meeting<'a> {
    directories: &'a mut [SplitDir],
    plan: &'a SplitPlan<'a>,
    store: Option<&'a LayoutStore>,
    /// The number of ranges before the split.
    from: u16,
    /// The reports of other machines, with their times.
    remote: BTreeMap<MemberId, (Instant, MemberReport)>,
    /// True once the local directories write their frames to disk.
    has_committed: bool,
    /// The members at other machines that have not committed.
    uncommitted: BTreeSet<MemberId>,
    /// The local directories that have passed their frames to a member.
    supplied: BTreeSet<(u64, MemberId)>,
    /// The large frames that are arriving, by their sender and their receiver.
    partial: PartialFrames<(u64, MemberId)>,
}

/// Returns once the ranges of these directories are retired at the versions that the directories have. The result has
/// the ranges of other machines that are not retired yet.
pub(super) async fn agree(
    directories: &mut [SplitDir],
    store: Option<&LayoutStore>,
    plan: &SplitPlan<'_>,
) -> Result<Vec<u16>, SplitError> {
    let from = directories
        .iter()
        .flat_map(SplitDir::members)
        .next()
        .map_or(0, |parent| parent.count);
    let mut meeting = Meeting {
        directories,
        plan,
        store,
        from,
        remote: BTreeMap::new(),
        has_committed: false,
        uncommitted: BTreeSet::new(),
        supplied: BTreeSet::new(),
        partial: PartialFrames::default(),
    };

    let result = meeting.run().await;
    if let Err(error) = &result
        && !meeting.remote.is_empty()
        && !matches!(error, SplitError::Remote(_))
    {
        // Without this message, the others time out.
        _ = meeting
            .publish(&SplitMessage::Failed(error.to_string()))
            .await;
    }
    result?;
    meeting.remaining().await
}

impl Meeting<'_> {
    async fn run(&mut self) -> Result<(), SplitError> {
        let retired = self.retired().await?;
        let parents = self
            .directories
            .iter_mut()
            .flat_map(|directory| &mut directory.parents);
        let caught_up =
            stream::iter(parents)
                .map(Ok)
                .try_for_each_concurrent(CONCURRENT_LOGS, |parent| {
                    // The log of a retired range may be deleted already.
                    let store = self.store.filter(|_| !retired.contains_key(&parent.number));
                    Box::pin(catch_up(parent, store, self.plan))
                });
        caught_up.await?;
        self.check_coverage().await?;

        let mut messages = match self.store {
            Some(store) => Some(
                store
                    .client()
                    .subscribe(store.split_subject())
                    .await
                    .map_err(failed(FAILED))?,
            ),
            None => None,
        };
        let begin = instant();
        loop {
            let own: Vec<_> = self
                .directories
                .iter()
                .flat_map(SplitDir::reports)
                .collect();
            if self.is_retired(&own).await? {
                return self.commit();
            }
            if self.correct_duplicates()? {
                continue;
            }

            // A report lets the others retire the range.
            check_space(self.directories)?;
            for report in &own {
                let kind = if self.has_committed {
                    SplitMessage::Report
                } else {
                    SplitMessage::Proposal
                };
                self.publish(&kind(report.clone())).await?;
            }

            self.remote
                .retain(|_, (time, _)| time.elapsed() < REPORT_LIFETIME);
            let remote: Vec<_> = self
                .remote
                .values()
                .map(|(_, report)| report.clone())
                .collect();
            let all: Vec<_> = own.iter().chain(&remote).collect();
            let grace = if self.has_committed {
                NATS_TIMEOUT
            } else {
                Duration::ZERO
            };
            let is_late = begin.elapsed() > self.plan.timeout.saturating_add(grace);
            let has_committed = |report: &MemberReport| {
                !self.uncommitted.contains(&(report.directory, report.range))
            };
            let proposed: Vec<_> = remote
                .iter()
                .filter(|report| !has_committed(report))
                .collect();

            match evaluate(own.iter().map(|report| report.range).collect(), &all)? {
                Agreement::Reached(_) if !self.has_committed => {
                    self.commit()?;
                    continue;
                }
                Agreement::Reached(digests)
                    if proposed
                        .iter()
                        .any(|report| digests.contains_key(&report.range)) =>
                {
                    if is_late {
                        return Err(SplitError::TimedOut);
                    }
                }
                Agreement::Reached(digests) => {
                    let is_final = |report: &MemberReport| {
                        report.is_complete
                            && digests.get(&report.range) == Some(&digest(&report.version))
                    };
                    debug_assert!(
                        own.iter().all(is_final),
                        "a member would split at another version"
                    );
                    return self.retire(&digests).await;
                }
                Agreement::Awaits(sites) if is_late || messages.is_none() => {
                    let denial = self.store.and_then(LayoutStore::split_error);
                    return Err(denial.map_or(SplitError::Absent(sites), Into::into));
                }
                Agreement::Awaits(sites) => {
                    (self.plan.progress)(format!("waiting for `quipu split` at {sites}"));
                }
                Agreement::Differs if is_late => return Err(SplitError::TimedOut),
                Agreement::Differs => {
                    self.supply(&all).await?;
                }
            }

            match &mut messages {
                Some(messages) => self.listen(messages).await?,
                None => tokio::time::sleep(INTERVAL).await,
            }
        }
    }

    /// Corrects the transactions that several sites have run. Returns true if that has changed a version.
    fn correct_duplicates(&mut self) -> Result<bool, SplitError> {
        let mut is_changed = false;
        for directory in self.directories.iter_mut() {
            for parent in &mut directory.parents {
                if !parent.data.correct_duplicates() {
                    continue;
                }

                is_changed = true;
                self.supplied.retain(|(sender, (_, range))| {
                    (*sender, *range) != (directory.id, parent.number)
                });
                if self.has_committed {
                    parent.data.sync().map_err(unusable(&parent.path))?;
                }
            }
        }
        Ok(is_changed)
    }

    /// Makes the versions of the local directories durable. This is their first change.
    fn commit(&mut self) -> Result<(), SplitError> {
        if !std::mem::replace(&mut self.has_committed, true) {
            for parent in self
                .directories
                .iter_mut()
                .flat_map(|directory| &mut directory.parents)
            {
                parent.data.sync().map_err(unusable(&parent.path))?;
            }
        }
        Ok(())
    }

    /// Returns the ranges that are neither in these directories nor retired.
    async fn remaining(&self) -> Result<Vec<u16>, SplitError> {
        let mut done: BTreeSet<_> = self.retired().await?.into_keys().collect();
        let own = self.directories.iter().flat_map(SplitDir::members);
        done.extend(own.map(|parent| parent.number));
        Ok((0..self.from)
            .filter(|range| !done.contains(range))
            .collect())
    }

    /// Fails if no machine can have some range. The cluster starts only once all ranges are split.
    async fn check_coverage(&self) -> Result<(), SplitError> {
        let mut with_log = BTreeSet::new();
        if let Some(store) = self.store {
            for number in self.remaining().await? {
                if store
                    .has_log(Some(Range {
                        number,
                        count: self.from,
                    }))
                    .await?
                {
                    with_log.insert(number);
                }
            }
        }

        // Another machine may have retired a range meanwhile, and deleted its log.
        let mut uncovered = self.remaining().await?;
        uncovered.retain(|range| !with_log.contains(range));
        if uncovered.is_empty() {
            Ok(())
        } else {
            Err(SplitError::Uncovered(format_ranges(&uncovered)))
        }
    }

    /// Handles the messages of one interval.
    async fn listen(&mut self, messages: &mut Subscriber) -> Result<(), SplitError> {
        let begin = instant();
        while let Some(left) = INTERVAL.checked_sub(begin.elapsed())
            && let Ok(message) = timeout(left, messages.next()).await
        {
            let message = message.ok_or_else(|| NatsError::new(FAILED))?;
            // A later release may use another format. Its members then count as absent.
            if self
                .store
                .is_some_and(|store| store.signer().accepts(&message))
                && let Ok(message) = postcard::from_bytes(&message.payload)
            {
                self.receive(message)?;
            }
        }
        Ok(())
    }

    fn receive(&mut self, message: SplitMessage) -> Result<(), SplitError> {
        match message {
            SplitMessage::Report(report) | SplitMessage::Proposal(report)
                if self.is_local(report.directory) => {}
            SplitMessage::Report(report) => {
                let member = (report.directory, report.range);
                self.uncommitted.remove(&member);
                self.remote.insert(member, (instant(), report));
            }
            SplitMessage::Proposal(report) => {
                let member = (report.directory, report.range);
                self.uncommitted.insert(member);
                self.remote.insert(member, (instant(), report));
            }
            SplitMessage::Frames {
                directory,
                range,
                frames,
            } => self.apply((directory, range), frames)?,
            SplitMessage::Part {
                sender,
                member,
                part,
            } => {
                if self.is_local(member.0)
                    && let Some(frame) = self.partial.add((sender, member), &part)
                {
                    self.apply(member, vec![frame])?;
                }
            }
            SplitMessage::Failed(reason) => return Err(SplitError::Remote(reason)),
        }
        Ok(())
    }

    /// Applies frames to a member, if it is local.
    fn apply(
        &mut self,
        (directory, range): MemberId,
        frames: Vec<ByteBuf>,
    ) -> Result<(), SplitError> {
        let own = self
            .directories
            .iter_mut()
            .filter(|own| own.id == directory);
        let Some(parent) = own
            .flat_map(|own| &mut own.parents)
            .find(|parent| parent.number == range)
        else {
            return Ok(());
        };

        let failed = unusable(&parent.path);
        for frame in frames {
            parent
                .data
                .receive(frame.into_vec().into())
                .map_err(failed)?;
        }
        if self.has_committed {
            parent.data.sync().map_err(failed)?;
        }
        Ok(())
    }

    /// Passes each member the frames that it lacks and that a local directory has.
    async fn supply(&mut self, reports: &[&MemberReport]) -> Result<(), SplitError> {
        for report in reports {
            (self.plan.progress)(format!(
                "comparing range {} with {}",
                report.range, report.site
            ));
            let MemberReport {
                directory, range, ..
            } = **report;

            let mut batches = Vec::new();
            for own in self.directories.iter().filter(|own| own.id != directory) {
                if let Some(parent) = own.members().find(|parent| parent.number == range)
                    && self.supplied.insert((own.id, (directory, range)))
                {
                    let frames = missing_frames(parent, report)?
                        .into_iter()
                        .map(|frame| frame.bytes.into_vec());
                    batches.extend(
                        transfers(frames)
                            .into_iter()
                            .map(|transfer| (own.id, transfer)),
                    );
                }
            }

            for (sender, transfer) in batches {
                let message = match transfer {
                    Transfer::Frames(frames) => SplitMessage::Frames {
                        directory,
                        range,
                        frames,
                    },
                    Transfer::Part(part) => SplitMessage::Part {
                        sender,
                        member: (directory, range),
                        part,
                    },
                };
                if self.is_local(directory) {
                    self.receive(message)?;
                } else {
                    self.publish(&message).await?;
                }
            }
        }
        Ok(())
    }

    async fn publish(&self, message: &SplitMessage) -> Result<(), NatsError> {
        let Some(store) = self.store else {
            return Ok(());
        };
        let bytes = postcard::to_vec(message)
            .map_err(|error| NatsError::new(format!("{FAILED}: {error}")))?;
        let sent = async {
            store.publish(bytes).await.map_err(failed(FAILED))?;
            store.client().flush().await.map_err(failed(FAILED))
        };
        timeout(NATS_TIMEOUT, sent).await.map_err(failed(FAILED))?
    }

    /// Returns true if another machine or an earlier run has retired these ranges. Fails if their versions differ.
    async fn is_retired(&self, own: &[MemberReport]) -> Result<bool, SplitError> {
        let retired = self.retired().await?;
        for report in own {
            if retired
                .get(&report.range)
                .is_some_and(|last| *last != digest(&report.version))
            {
                return Err(LayoutError::OtherVersion(report.range).into());
            }
        }
        Ok(own.iter().all(|report| retired.contains_key(&report.range)))
    }

    async fn retired(&self) -> Result<BTreeMap<u16, u64>, SplitError> {
        let Some(store) = self.store else {
            return Ok(BTreeMap::new());
        };
        let layout = store
            .read()
            .await?
            .0
            .unwrap_or_else(|| Layout::new(self.from));
        Ok(layout.retired(self.from, self.plan.ranges)?)
    }

    /// Retires all ranges of the group with one change of the layout.
    async fn retire(&self, digests: &BTreeMap<u16, u64>) -> Result<(), SplitError> {
        let Some(store) = self.store else {
            return Ok(());
        };
        for _ in 0..ATTEMPTS {
            let (stored, revision) = store.read().await?;
            let mut layout = stored.clone().unwrap_or_else(|| Layout::new(self.from));
            layout.retire(self.from, self.plan.ranges, digests)?;
            if stored.as_ref() == Some(&layout) || store.replace(revision, &layout).await? {
                return Ok(());
            }
        }
        Err(SplitError::TimedOut)
    }

    fn is_local(&self, directory: u64) -> bool {
        self.directories.iter().any(|own| own.id == directory)
    }
}

/// Lets a parent apply its shared log in memory.
async fn catch_up(
    parent: &mut ParentRange,
    store: Option<&LayoutStore>,
    plan: &SplitPlan<'_>,
) -> Result<(), SplitError> {
    if let Some(store) = store
        && parent.is_member()
        && parent.data.uses_shared_log()
    {
        // Opening a log would create it.
        if !store.has_log(parent.range()).await? {
            return Err(SplitError::OtherLog(parent.path.clone()));
        }
        match read_log(parent, plan).await {
            Err(SplitError::Nats(_)) => read_log(parent, plan).await?,
            result => result?,
        }
    }
    Ok(())
}

/// Applies the frames in a parent's shared log, and records all changes that the log has.
async fn read_log(parent: &mut ParentRange, plan: &SplitPlan<'_>) -> Result<(), SplitError> {
    const CANNOT_READ: &str = "cannot read the shared log";
    let corrupt = || NatsError::new(format!("{CANNOT_READ}: it is corrupt"));

    let Some(settings) = plan.config.shared_log.clone() else {
        return Ok(());
    };
    (plan.progress)(format!("reading the shared log of range {}", parent.number));
    let settings = SharedLog {
        only_reads: true,
        ..settings
    };
    let site = parent.data.store().id().node;
    let signer = Signer::load(plan.config)?;
    signer.insist_on_keyring(parent.data.store().reserved_field(SIGNED).is_some());
    let engine = Box::pin(Engine::connect(
        &settings,
        &plan.config.tls,
        &signer,
        site,
        parent.range(),
    ))
    .await?;
    let execute = async |request| {
        timeout(NATS_TIMEOUT, Box::pin(engine.execute(request)))
            .await
            .map_err(failed(CANNOT_READ))?
    };

    let (first, last, _) = engine.positions().await?;
    let mut reader = match execute(EngineRequest::Load).await? {
        NatsReply::Part(Some(title)) => LogReader::after_snapshot(&title).ok_or_else(corrupt)?,
        _ => LogReader::default(),
    };

    let cluster = parent.data.cluster();
    while first <= last && reader.position < last && [0, cluster].contains(&reader.owner) {
        let NatsReply::Read(messages) = execute(EngineRequest::Read(reader.position)).await? else {
            return Err(corrupt().into());
        };
        for message in &messages {
            let frames = reader.read(message).ok_or_else(corrupt)?;
            for frame in frames.into_iter().filter(|_| reader.owner == cluster) {
                parent
                    .data
                    .receive(frame.bytes)
                    .map_err(unusable(&parent.path))?;
            }
        }
    }

    if reader.owner != cluster {
        return Err(SplitError::OtherLog(parent.path.clone()));
    }
    parent.in_shared_log = reader.version;
    Ok(())
}

/// Returns the frames of a parent that another member lacks.
fn missing_frames(parent: &ParentRange, other: &MemberReport) -> Result<Vec<Frame>, SplitError> {
    let own = parent.data.version();
    let mut version = Version::decode(&other.version).map_err(failed(FAILED))?;
    if version.includes(&own) {
        return Ok(Vec::new());
    }

    let frames = parent
        .data
        .frames_beyond(&version, MAX_CATCH_UP)
        .map_err(unusable(&parent.path))?;
    let frames = frames.unwrap_or_default();
    for frame in &frames {
        if frame.first <= version.of(frame.incarnation) + 1 {
            version.raise(frame.incarnation, frame.last);
        }
    }

    if !version.includes(&own) {
        return Err(SplitError::FarAhead {
            ahead: parent.data.name().to_owned(),
            behind: other.site.clone(),
        });
    }
    Ok(frames)
}
