//! `XCLAIM` and `XAUTOCLAIM`: a consumer takes over pending entries of others.

use serde_bytes::Bytes;

use super::groups::{find_group, progress_with, raise_if_new_consumer, write_delivered};
use super::{parse_id, parse_range_end};
use crate::commands::stream::writes::change_group;
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, ToReply, integer, saturating_usize,
};
use crate::store::Store;
use crate::types::stream::Stream;
use crate::types::stream::groups::{GroupChange, GroupProgress};
use crate::types::stream::id::Id;

/// The number of pending entries that `XAUTOCLAIM` examines for each entry that it may claim.
const ATTEMPTS_PER_ENTRY: usize = 10;

/// Maximum `COUNT` of `XAUTOCLAIM`, as in Redis.
const MAX_COUNT: u64 = i64::MAX.cast_unsigned() / 16;

/// The entries that a consumer takes over, and those that were removed from the stream.
#[derive(Default)]
struct Claimed {
    /// The claimed entries, each with its new delivery count.
    entries: Vec<(Id, u64)>,
    /// The pending entries that no longer exist in the stream. They leave the pending list.
    removed: Vec<Id>,
}

impl Claimed {
    /// Replies with the claimed entries, or only their ids.
    fn write(&self, stream: &Stream, only_ids: bool, out: &mut dyn Output) {
        if !only_ids {
            return write_delivered(stream, &self.entries, out);
        }
        out.array(self.entries.len());
        for (id, _) in &self.entries {
            id.write_to(out);
        }
    }

    /// Acknowledges the removed entries, and assigns the claimed ones to the consumer. `args` begins with the key,
    /// the group and the consumer.
    ///
    /// `birth` tells apart concurrently created groups of that name. `time` is the new delivery time, and `progress`
    /// moves the group's cursor.
    fn apply(
        self,
        store: &mut Store,
        args: Args<'_>,
        birth: u64,
        time: u64,
        progress: Option<GroupProgress>,
    ) {
        if !self.removed.is_empty() {
            change_group(
                store,
                args[0],
                args[1],
                0,
                GroupChange::Acknowledge(self.removed),
            );
        }

        if !self.entries.is_empty() || progress.is_some() {
            raise_if_new_consumer(store, args[0], args[1], args[2]);
            let take = GroupChange::Take {
                consumer: Bytes::new(args[2]),
                time,
                entries: self.entries,
                progress,
            };
            change_group(store, args[0], args[1], birth, take);
        }
    }
}

/// Parses the minimum time for which an entry must be pending.
fn parse_min_idle(text: &[u8], command: &str) -> Result<u64> {
    let time =
        integer(text).map_err(|_| format!("ERR Invalid min-idle-time argument for {command}"))?;
    Ok(u64::try_from(time).unwrap_or(0))
}

/// The options of `XCLAIM`.
#[derive(Default)]
struct XclaimOptions {
    /// The new delivery time, from `IDLE` or `TIME`, in milliseconds since 1970.
    time: Option<i64>,
    /// `RETRYCOUNT`: the new delivery count.
    count: Option<u64>,
    forces: bool,
    only_ids: bool,
    /// `LASTID`: the id up to which the group's cursor advances.
    last: Id,
}

impl XclaimOptions {
    fn parse(args: Args<'_>, now: i64) -> Result<Self> {
        let number = |text, option: &str| {
            integer(text).map_err(|_| format!("ERR Invalid {option} option argument for XCLAIM"))
        };

        let mut parsed = Self::default();
        let mut options = OptionParser(args);
        while let Some(option) = options.0.first() {
            match () {
                () if options.flag("force") => parsed.forces = true,
                () if options.flag("justid") => parsed.only_ids = true,
                () if let Some(time) = options.value("idle") => {
                    parsed.time = Some(now.saturating_sub(number(time, "IDLE")?));
                }
                () if let Some(time) = options.value("time") => {
                    parsed.time = Some(number(time, "TIME")?);
                }
                () if let Some(count) = options.value("retrycount") => {
                    parsed.count = u64::try_from(number(count, "RETRYCOUNT")?).ok();
                }
                () if let Some(last) = options.value("lastid") => parsed.last = parse_id(last, 0)?,
                () => return Err(ErrorReply::unknown_option("XCLAIM", option)),
            }
        }
        Ok(parsed)
    }
}

/// `XCLAIM key group consumer min-idle id... [IDLE time] [TIME time] [RETRYCOUNT count] [FORCE] [JUSTID]`.
pub(crate) fn xclaim(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, name, consumer, idle, rest @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let (stream, group) = find_group(store, key, name, "")?;
    let idle = parse_min_idle(idle, "XCLAIM")?;
    let now = store.now();
    let ids: Vec<Id> = rest
        .iter()
        .map_while(|text| parse_id(text, 0).ok())
        .collect();
    let options = XclaimOptions::parse(&rest[ids.len()..], now.cast_signed())?;

    group.record_attempt(consumer, now);
    let mut claimed = Claimed::default();
    for id in ids {
        let pending = group.pending.at(id);
        if !stream.has_entry(id) {
            claimed.removed.extend(pending.map(|_| id));
        } else if pending.is_some_and(|pending| now.saturating_sub(pending.time) >= idle)
            || pending.is_none() && options.forces
        {
            let before = pending.map_or(1, |pending| pending.count);
            let count = options
                .count
                .unwrap_or(before + u64::from(!options.only_ids));
            claimed.entries.push((id, count));
        }
    }

    // A Redis that this site replicates sends its `XREADGROUP` deliveries as `XCLAIM` with `LASTID`.
    let progress = (options.last > group.last).then(|| {
        let new: Vec<_> = stream
            .undelivered(group)
            .take_while(|(id, _)| *id <= options.last)
            .collect();
        GroupProgress {
            last: options.last,
            ..progress_with(store, stream, group, &new)
        }
    });

    let time = options
        .time
        .and_then(|time| u64::try_from(time).ok())
        .filter(|time| *time <= now);
    claimed.write(stream, options.only_ids, out);
    claimed.apply(store, args, group.birth, time.unwrap_or(now), progress);
    Ok(())
}

/// `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`.
pub(crate) fn xautoclaim(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let [key, name, consumer, idle, first, options @ ..] = args else {
        return Err(ErrorReply::SYNTAX);
    };
    let idle = parse_min_idle(idle, "XAUTOCLAIM")?;
    let first = parse_range_end(first, false)?;
    let now = store.now();

    let mut count = 100;
    let mut only_ids = false;
    let mut options = OptionParser(options);
    while options.has_more() {
        if options.flag("justid") {
            only_ids = true;
            continue;
        }
        count = saturating_usize(options.value("count").ok_or(ErrorReply::SYNTAX)?).unwrap_or(0);
        if !(1..=MAX_COUNT).contains(&(count as u64)) {
            return Err("ERR COUNT must be > 0".into());
        }
    }

    let (stream, group) = find_group(store, key, name, "")?;
    group.record_attempt(consumer, now);
    let mut claimed = Claimed::default();
    let mut attempts = count.saturating_mul(ATTEMPTS_PER_ENTRY);
    let mut pending = group.pending.from(first);
    let next = loop {
        let Some(pending) = pending.next() else {
            break Id::MIN;
        };
        if attempts == 0 || claimed.entries.len() + claimed.removed.len() == count {
            break pending.id;
        }
        attempts -= 1;
        if !stream.has_entry(pending.id) {
            claimed.removed.push(pending.id);
        } else if now.saturating_sub(pending.time) >= idle {
            claimed
                .entries
                .push((pending.id, pending.count + u64::from(!only_ids)));
        }
    };
    drop(pending);

    out.array(3);
    next.write_to(out);
    claimed.write(stream, only_ids, out);
    claimed.removed.write_to(out);
    claimed.apply(store, args, group.birth, now, None);
    Ok(())
}
