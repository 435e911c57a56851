//! `ZRANGE`, `ZCOUNT`, `ZREMRANGEBYSCORE` and the other commands on a range of ranks, scores or names.
//!
//! A removal replicates the names of the members, because the same range can hold other members at another site.

use std::ops::Range;

use super::{owned, remove, store_scores};
use crate::protocol::{
    Args, ErrorReply, OptionParser, Output, Result, float, index_range, integer, reply,
    write_entries,
};
use crate::store::class::SORTED_SET;
use crate::store::{Store, races};
use crate::types::zset::SortedSet;

/// The order by which a range is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum By {
    Rank,
    Score,
    Name,
}

/// The ends of a range.
enum Ends<'a> {
    Ranks(i64, i64),
    Scores(ScoreBound, ScoreBound),
    Names(NameBound<'a>, NameBound<'a>),
}

/// One end of a range of scores, and whether the range excludes it.
type ScoreBound = (f64, bool);

/// One end of a range of names.
enum NameBound<'a> {
    First,
    Included(&'a [u8]),
    Excluded(&'a [u8]),
    Last,
}

impl<'a> Ends<'a> {
    fn parse(by: By, from: &'a [u8], until: &'a [u8]) -> Result<Self> {
        Ok(match by {
            By::Rank => Self::Ranks(integer(from)?, integer(until)?),
            By::Score => {
                let parse = |text| {
                    parse_score_bound(text).ok_or(ErrorReply::new("ERR min or max is not a float"))
                };
                Self::Scores(parse(from)?, parse(until)?)
            }
            By::Name => {
                let parse = |text| {
                    parse_name_bound(text).ok_or(ErrorReply::new(
                        "ERR min or max not valid string range item",
                    ))
                };
                Self::Names(parse(from)?, parse(until)?)
            }
        })
    }

    /// Returns the ranks of the members in the range, counted from the first member. With `is_reversed`, the ends of
    /// [`Self::Ranks`] count from the last member.
    fn ranks(&self, set: &SortedSet, is_reversed: bool) -> Range<usize> {
        let (from, until) = match self {
            Self::Ranks(first, last) => {
                let Range { start, end } = index_range(set.len(), *first, *last);
                if is_reversed {
                    (set.len() - end, set.len() - start)
                } else {
                    (start, end)
                }
            }
            Self::Scores((min, excludes_min), (max, excludes_max)) => (
                set.count(|_, score| {
                    if *excludes_min {
                        score <= *min
                    } else {
                        score < *min
                    }
                }),
                set.count(|_, score| {
                    if *excludes_max {
                        score < *max
                    } else {
                        score <= *max
                    }
                }),
            ),
            Self::Names(from, until) => (
                set.count(|name, _| from.is_after(name, false)),
                set.count(|name, _| until.is_after(name, true)),
            ),
        };
        from..until.max(from)
    }
}

impl NameBound<'_> {
    /// Returns true if this end lies after `name` in the order. `is_last` is true for the upper end of a range.
    fn is_after(&self, name: &[u8], is_last: bool) -> bool {
        match *self {
            Self::First => false,
            Self::Last => true,
            Self::Included(end) => name < end || is_last && name == end,
            Self::Excluded(end) => name < end || !is_last && name == end,
        }
    }
}

fn parse_score_bound(text: &[u8]) -> Option<ScoreBound> {
    let (number, is_excluded) = text
        .strip_prefix(b"(")
        .map_or((text, false), |number| (number, true));
    // Redis reads an empty text as 0.
    let score = if number.is_empty() {
        0.0
    } else {
        float(number)?
    };
    Some((score, is_excluded))
}

fn parse_name_bound(text: &[u8]) -> Option<NameBound<'_>> {
    match text {
        b"-" => Some(NameBound::First),
        b"+" => Some(NameBound::Last),
        [b'[', name @ ..] => Some(NameBound::Included(name)),
        [b'(', name @ ..] => Some(NameBound::Excluded(name)),
        _ => None,
    }
}

/// A range as `ZRANGE` and its relatives describe it.
struct Query<'a> {
    ends: Ends<'a>,
    is_reversed: bool,
    /// The offset and the count of `LIMIT`.
    limit: (i64, i64),
    with_scores: bool,
}

impl<'a> Query<'a> {
    /// Parses the ends and the options. `implied` is the order that the command's name implies, with true if it is
    /// reversed. `is_stored` rejects `WITHSCORES`.
    fn parse(args: Args<'a>, implied: Option<(By, bool)>, is_stored: bool) -> Result<Self> {
        let (mut by, mut is_reversed) = implied.unwrap_or((By::Rank, false));
        let mut limit = (0, -1);
        let mut with_scores = false;
        let mut options = OptionParser(&args[2..]);
        while options.has_more() {
            match () {
                () if !is_stored && options.flag("withscores") => with_scores = true,
                () if let Some([offset, count]) = options.values("limit", 2) => {
                    limit = (integer(offset)?, integer(count)?);
                }
                () if implied.is_none() && !is_reversed && options.flag("rev") => {
                    is_reversed = true;
                }
                () if implied.is_none() && by == By::Rank && options.flag("bylex") => by = By::Name,
                () if implied.is_none() && by == By::Rank && options.flag("byscore") => {
                    by = By::Score;
                }
                () => return Err(ErrorReply::SYNTAX),
            }
        }

        if limit.1 != -1 && by == By::Rank {
            return Err(ErrorReply::new(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if with_scores && by == By::Name {
            return Err(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX".into(),
            );
        }

        let (from, until) = if is_reversed && by != By::Rank {
            (args[1], args[0])
        } else {
            (args[0], args[1])
        };
        Ok(Self {
            ends: Ends::parse(by, from, until)?,
            is_reversed,
            limit,
            with_scores,
        })
    }

    /// Returns the ranks of the selected members, after `LIMIT`.
    fn ranks(&self, set: &SortedSet) -> Range<usize> {
        let Range { start, end } = self.ends.ranks(set, self.is_reversed);
        // A negative offset skips everything, and a negative count means no limit.
        let skipped = match self.ends {
            Ends::Ranks(..) => 0,
            _ => max_if_negative(self.limit.0).min(end - start),
        };
        let max = max_if_negative(self.limit.1).min(end - start - skipped);
        if self.is_reversed {
            end - skipped - max..end - skipped
        } else {
            start + skipped..start + skipped + max
        }
    }

    /// Returns the members with some ranks, in the order of the reply.
    fn members<'b>(
        &self,
        set: &'b SortedSet,
        ranks: Range<usize>,
    ) -> impl Iterator<Item = (&'b [u8], f64)> {
        let mut members = set.range(ranks);
        std::iter::from_fn(move || {
            if self.is_reversed {
                members.next_back()
            } else {
                members.next()
            }
        })
    }
}

fn max_if_negative(number: i64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Replies with a range. `implied` is the order and direction that the command's name implies.
pub(crate) fn range(
    store: &Store,
    args: Args<'_>,
    implied: Option<(By, bool)>,
    out: &mut dyn Output,
) -> Result {
    let query = Query::parse(&args[1..], implied, false)?;
    let empty = SortedSet::default();
    let set = store.part::<SortedSet>(args[0])?.unwrap_or(&empty);
    let ranks = query.ranks(set);
    write_entries(
        ranks.len(),
        query.members(set, ranks),
        query.with_scores,
        out,
    );
    Ok(())
}

pub(crate) fn zrangestore(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let query = Query::parse(&args[2..], None, true)?;
    let set = store.part::<SortedSet>(args[1])?;
    let members = set.map_or_else(Vec::new, |set| owned(query.members(set, query.ranks(set))));
    store_scores(store, args[0], &members, "zrangestore", out)
}

/// Replies with the number of members in a range, and records the read for the detection of races.
pub(crate) fn count_range(
    store: &mut Store,
    args: Args<'_>,
    by: By,
    out: &mut dyn Output,
) -> Result {
    let ends = Ends::parse(by, args[1], args[2])?;
    races::record_counted(store, args[0]);
    let set = store.part::<SortedSet>(args[0])?;
    reply(out, set.map_or(0, |set| ends.ranks(set, false).len()))
}

pub(crate) fn remove_range(
    store: &mut Store,
    args: Args<'_>,
    by: By,
    out: &mut dyn Output,
) -> Result {
    let ends = Ends::parse(by, args[1], args[2])?;
    let set = store.part::<SortedSet>(args[0])?;
    let members = set.map_or_else(Vec::new, |set| owned(set.range(ends.ranks(set, false))));

    remove(store, args[0], &members)?;
    if !members.is_empty() {
        let event = match by {
            By::Rank => "zremrangebyrank",
            By::Score => "zremrangebyscore",
            By::Name => "zremrangebylex",
        };
        store.raise_removal(SORTED_SET, event, args[0]);
    }
    reply(out, members.len())
}
