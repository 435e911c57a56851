//! Ranges of sorted sets: by rank, score or name. Changes name the members, because ranks and scores differ between sites.

use std::ops::{Bound, Range};

use super::keep_scores;
use crate::protocol::{Arguments, Failure, Output, Result, float, integer, integer_of, is};
use crate::store::Store;
use crate::types::zset::SortedSet;
use crate::types::zset::writes::remove_scores;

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
    SortedSet(Bound<f64>, Bound<f64>),
    Names(Name<'a>, Name<'a>),
}

/// One end of a range of names.
enum Name<'a> {
    First,
    At(Bound<&'a [u8]>),
    Last,
}

impl<'a> Ends<'a> {
    fn parse(by: By, from: &'a [u8], until: &'a [u8]) -> Result<Self> {
        Ok(match by {
            By::Rank => Self::Ranks(integer(from)?, integer(until)?),
            By::Score => {
                let parse = |text| score(text).ok_or(Failure::new("ERR min or max is not a float"));
                Self::SortedSet(parse(from)?, parse(until)?)
            }
            By::Name => {
                let parse =
                    |text| name(text).ok_or(Failure::new("ERR min or max not valid string range item"));
                Self::Names(parse(from)?, parse(until)?)
            }
        })
    }

    /// Returns the ranks of the members in the range. With `is_reversed`, ranks count from the last member.
    fn ranks(&self, set: &SortedSet, is_reversed: bool) -> Range<usize> {
        let (from, until) = match self {
            Self::Ranks(from, until) => {
                let len = i64::try_from(set.len()).unwrap_or(i64::MAX);
                let place = |rank: i64| if rank < 0 { (rank + len).max(-1) } else { rank.min(len) };
                let (from, until) = (place(*from).max(0), (place(*until) + 1).min(len));
                let (from, until) = if is_reversed { (len - until, len - from) } else { (from, until) };
                (usize::try_from(from).unwrap_or(0), usize::try_from(until).unwrap_or(0))
            }
            Self::SortedSet(from, until) => {
                let from = set.count(|_, score| match from {
                    Bound::Excluded(from) => score <= *from,
                    Bound::Included(from) => score < *from,
                    Bound::Unbounded => false,
                });
                let until = set.count(|_, score| match until {
                    Bound::Excluded(until) => score < *until,
                    Bound::Included(until) => score <= *until,
                    Bound::Unbounded => true,
                });
                (from, until)
            }
            Self::Names(from, until) => (
                set.count(|name, _| from.is_after(name, false)),
                set.count(|name, _| until.is_after(name, true)),
            ),
        };
        from..until.max(from)
    }
}

impl Name<'_> {
    /// Returns true if a name comes before this end, or is at an end that includes it and `counts_end` is set.
    fn is_after(&self, name: &[u8], is_last: bool) -> bool {
        match self {
            Self::First => false,
            Self::Last => true,
            Self::At(Bound::Included(end)) if is_last => name <= *end,
            Self::At(Bound::Excluded(end)) if !is_last => name <= *end,
            Self::At(Bound::Included(end) | Bound::Excluded(end)) => name < *end,
            Self::At(Bound::Unbounded) => is_last,
        }
    }
}

fn score(text: &[u8]) -> Option<Bound<f64>> {
    let (number, is_excluded) = text.strip_prefix(b"(").map_or((text, false), |number| (number, true));
    // Redis reads an empty text as 0.
    let number = if number.is_empty() { 0.0 } else { float(number)? };
    Some(if is_excluded { Bound::Excluded(number) } else { Bound::Included(number) })
}

fn name(text: &[u8]) -> Option<Name<'_>> {
    match text {
        b"-" => Some(Name::First),
        b"+" => Some(Name::Last),
        [b'[', name @ ..] => Some(Name::At(Bound::Included(name))),
        [b'(', name @ ..] => Some(Name::At(Bound::Excluded(name))),
        _ => None,
    }
}

/// A range as `ZRANGE` and its relatives describe it.
struct Query<'a> {
    ends: Ends<'a>,
    is_reversed: bool,
    limit: (i64, i64),
    with_scores: bool,
}

impl<'a> Query<'a> {
    /// Parses the ends and the options. `form` is what the name of the command says: the order, and whether it is reversed.
    fn parse(args: &[&'a [u8]], form: Option<(By, bool)>, is_stored: bool) -> Result<Self> {
        let (mut by, mut is_reversed) = form.unwrap_or((By::Rank, false));
        let (mut limit, mut with_scores) = ((0, -1), false);
        let mut options = &args[2..];
        while let Some((option, mut rest)) = options.split_first() {
            match () {
                () if is(option, "withscores") && !is_stored => with_scores = true,
                () if is(option, "limit") && rest.len() >= 2 => {
                    limit = (integer(rest[0])?, integer(rest[1])?);
                    rest = &rest[2..];
                }
                () if is(option, "rev") && form.is_none() && !is_reversed => is_reversed = true,
                () if is(option, "bylex") && form.is_none() && by == By::Rank => by = By::Name,
                () if is(option, "byscore") && form.is_none() && by == By::Rank => by = By::Score,
                () => return Err(Failure::SYNTAX),
            }
            options = rest;
        }
        if limit.1 != -1 && by == By::Rank {
            return Err(Failure::new(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        }
        if with_scores && by == By::Name {
            return Err(Failure::new("ERR syntax error, WITHSCORES not supported in combination with BYLEX"));
        }
        let (from, until) =
            if is_reversed && by != By::Rank { (args[1], args[0]) } else { (args[0], args[1]) };
        Ok(Self { ends: Ends::parse(by, from, until)?, is_reversed, limit, with_scores })
    }

    /// Returns the members in the range, in the requested order.
    fn members<'b>(&self, set: &'b SortedSet) -> Vec<(&'b [u8], f64)> {
        let Range { start, end } = self.ends.ranks(set, self.is_reversed);
        // A negative offset skips everything, and a negative count means no limit.
        let skipped =
            if matches!(self.ends, Ends::Ranks(..)) { 0 } else { count(self.limit.0) }.min(end - start);
        let max = count(self.limit.1).min(end - start - skipped);
        if self.is_reversed {
            set.range(end - skipped - max..end - skipped).rev().collect()
        } else {
            set.range(start + skipped..start + skipped + max).collect()
        }
    }
}

fn count(number: i64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Writes members in order, with or without their scores.
pub(crate) fn write_members<'a>(
    members: impl ExactSizeIterator<Item = (&'a [u8], f64)>,
    with_scores: bool,
    out: &mut dyn Output,
) {
    if with_scores {
        out.pairs(members.len());
    } else {
        out.array(members.len());
    }
    for (member, score) in members {
        if with_scores {
            out.pair();
        }
        out.bulk(member);
        if with_scores {
            out.double(score);
        }
    }
}

/// Replies with a range. `form` is the order that the name of the command says.
pub(crate) fn range(
    store: &Store,
    args: Arguments<'_>,
    form: Option<(By, bool)>,
    out: &mut dyn Output,
) -> Result {
    let query = Query::parse(&args[1..], form, false)?;
    let members = store.part::<SortedSet>(args[0])?.map_or_else(Vec::new, |set| query.members(set));
    write_members(members.into_iter(), query.with_scores, out);
    Ok(())
}

pub(crate) fn zrangestore(store: &mut Store, args: Arguments<'_>, out: &mut dyn Output) -> Result {
    let query = Query::parse(&args[2..], None, true)?;
    let members = store.part::<SortedSet>(args[1])?.map_or_else(Vec::new, |set| query.members(set));
    let members: Vec<_> = members.into_iter().map(|(member, score)| (member.to_vec(), score)).collect();
    keep_scores(store, args[0], &members, out)
}

/// Replies with the number of members in a range.
pub(crate) fn count_range(store: &Store, args: Arguments<'_>, by: By, out: &mut dyn Output) -> Result {
    let ends = Ends::parse(by, args[1], args[2])?;
    integer_of(store.part::<SortedSet>(args[0])?.map_or(0, |set| ends.ranks(set, false).len()), out);
    Ok(())
}

/// Removes the members in a range.
pub(crate) fn remove_range(store: &mut Store, args: Arguments<'_>, by: By, out: &mut dyn Output) -> Result {
    let ends = Ends::parse(by, args[1], args[2])?;
    let members: Vec<Vec<u8>> = store.part::<SortedSet>(args[0])?.map_or_else(Vec::new, |set| {
        set.range(ends.ranks(set, false)).map(|(member, _)| member.to_vec()).collect()
    });
    if !members.is_empty() {
        remove_scores(store, args[0], &members.iter().map(Vec::as_slice).collect::<Vec<_>>());
    }
    integer_of(members.len(), out);
    Ok(())
}
