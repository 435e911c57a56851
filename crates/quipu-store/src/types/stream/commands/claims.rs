//! `XCLAIM` and `XAUTOCLAIM`: a consumer takes over pending entries of others.

use serde_bytes::Bytes;

use super::groups::{find_group, progress_with};
use super::{end, id, write_entry};
use crate::protocol::{Arguments, Failure, Output, Result, integer, is};
use crate::store::Store;
use crate::types::stream::Stream;
use crate::types::stream::groups::{GroupChange, Progress};
use crate::types::stream::id::Id;
use crate::types::stream::writes::change_group;

/// Pending entries that `XAUTOCLAIM` looks at for each one that it may take.
const LOOKS: usize = 10;

/// The entries that a consumer takes over, and those that were removed from the stream.
#[derive(Default)]
struct Claimed {
    /// Each with the number of its deliveries.
    taken: Vec<(Id, u64)>,
    removed: Vec<Id>,
}

impl Claimed {
    /// Replies with the taken entries, and makes the changes.
    fn finish(
        self,
        store: &mut Store,
        (key, name, birth): (&[u8], &[u8], u64),
        (consumer, time): (&[u8], u64),
        (only_ids, progress): (bool, Option<Progress>),
        out: &mut dyn Output,
    ) -> Result {
        let Self { taken, removed } = self;
        let stream = store.part::<Stream>(key)?;
        out.array(taken.len());
        for (id, _) in &taken {
            if only_ids {
                out.bulk(id.to_string().as_bytes());
            } else if let Some(entry) = stream.and_then(|stream| stream.range(*id, *id).next()) {
                write_entry(&entry, out);
            }
        }
        if !removed.is_empty() {
            change_group(store, key, name, 0, GroupChange::Acknowledge(removed));
        }
        if !taken.is_empty() || progress.is_some() {
            let consumer = Bytes::new(consumer);
            let change = GroupChange::Take { consumer, time, entries: taken, progress };
            change_group(store, key, name, birth, change);
        }
        Ok(())
    }
}

/// Parses the least time for which an entry must be pending.
fn least_idle(text: &[u8], command: &str) -> Result<u64> {
    let time = integer(text).map_err(|_| format!("ERR Invalid min-idle-time argument for {command}"))?;
    Ok(u64::try_from(time).unwrap_or(0))
}

/// The options of `XCLAIM`.
#[derive(Default)]
struct Options {
    time: Option<i64>,
    count: Option<u64>,
    forces: bool,
    only_ids: bool,
    last: Id,
}

impl Options {
    fn parse(mut args: Arguments<'_>, now: i64) -> Result<Self> {
        let mut options = Self::default();
        let number = |text: &[u8], option: &str| {
            integer(text)
                .map_err(|_| Failure::from(format!("ERR Invalid {option} option argument for XCLAIM")))
        };
        loop {
            args = match args {
                [] => return Ok(options),
                [option, rest @ ..] if is(option, "force") => {
                    options.forces = true;
                    rest
                }
                [option, rest @ ..] if is(option, "justid") => {
                    options.only_ids = true;
                    rest
                }
                [option, time, rest @ ..] if is(option, "idle") => {
                    options.time = Some(now.saturating_sub(number(time, "IDLE")?));
                    rest
                }
                [option, time, rest @ ..] if is(option, "time") => {
                    options.time = Some(number(time, "TIME")?);
                    rest
                }
                [option, count, rest @ ..] if is(option, "retrycount") => {
                    options.count = u64::try_from(number(count, "RETRYCOUNT")?).ok();
                    rest
                }
                [option, last, rest @ ..] if is(option, "lastid") => {
                    options.last = id(last, 0)?;
                    rest
                }
                [option, ..] => return Err(Failure::unknown_option("XCLAIM", option)),
            };
        }
    }
}

/// `XCLAIM key group consumer min-idle-time id [id ...] [IDLE time] [TIME time] [RETRYCOUNT count] [FORCE] [JUSTID]`.
pub(crate) fn xclaim(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let [key, name, consumer, idle, rest @ ..] = args else { return Err(Failure::SYNTAX) };
    let (stream, group) = find_group(store, key, name, "")?;
    let (idle, now) = (least_idle(idle, "XCLAIM")?, store.now());
    let ids: Vec<Id> = rest.iter().map_while(|text| id(text, 0).ok()).collect();
    let options = Options::parse(&rest[ids.len()..], now.cast_signed())?;
    let mut claimed = Claimed::default();
    for id in ids {
        let pending = group.pending.at(id);
        if !stream.has_entry(id) {
            claimed.removed.extend(pending.map(|_| id));
        } else if pending.is_some_and(|pending| now.saturating_sub(pending.time) >= idle)
            || pending.is_none() && options.forces
        {
            let before = pending.map_or(1, |pending| pending.count);
            let count = options.count.unwrap_or(before + u64::from(!options.only_ids));
            claimed.taken.push((id, count));
        }
    }
    // A Redis that is followed tells in this way what it has handed out.
    let progress = (options.last > group.last).then(|| {
        let new: Vec<_> = stream.undelivered(group).take_while(|(id, _)| *id <= options.last).collect();
        Progress { last: options.last, ..progress_with(store, stream, group, &new) }
    });
    let time = options.time.and_then(|time| u64::try_from(time).ok()).filter(|time| *time <= now);
    let birth = group.birth;
    claimed.finish(
        store,
        (key, name, birth),
        (consumer, time.unwrap_or(now)),
        (options.only_ids, progress),
        out,
    )
}

/// `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`.
pub(crate) fn xautoclaim(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let [key, name, consumer, idle, first, options @ ..] = args else { return Err(Failure::SYNTAX) };
    let (idle, first, now) = (least_idle(idle, "XAUTOCLAIM")?, end(first, false)?, store.now());
    let (mut count, mut only_ids, mut options) = (100, false, options);
    while let [option, rest @ ..] = options {
        options = match rest {
            [number, rest @ ..] if is(option, "count") => {
                let number = integer(number).unwrap_or(0);
                let max = i64::MAX / 16;
                count = usize::try_from(number).ok().filter(|_| (1..=max).contains(&number)).unwrap_or(0);
                if count == 0 {
                    return Err(Failure::new("ERR COUNT must be > 0"));
                }
                rest
            }
            rest if is(option, "justid") => {
                only_ids = true;
                rest
            }
            _ => return Err(Failure::SYNTAX),
        };
    }
    let (stream, group) = find_group(store, key, name, "")?;
    let (mut claimed, mut looks) = (Claimed::default(), count.saturating_mul(LOOKS));
    let mut pending = group.pending.from(first);
    let next = loop {
        let Some(pending) = pending.next() else { break Id::MIN };
        if looks == 0 || claimed.taken.len() + claimed.removed.len() == count {
            break pending.id;
        }
        looks -= 1;
        if !stream.has_entry(pending.id) {
            claimed.removed.push(pending.id);
        } else if now.saturating_sub(pending.time) >= idle {
            claimed.taken.push((pending.id, pending.count + u64::from(!only_ids)));
        }
    };
    drop(pending);
    let (birth, removed) = (group.birth, claimed.removed.clone());
    out.array(3);
    out.bulk(next.to_string().as_bytes());
    claimed.finish(store, (key, name, birth), (consumer, now), (only_ids, None), out)?;
    out.array(removed.len());
    for id in removed {
        out.bulk(id.to_string().as_bytes());
    }
    Ok(())
}
