//! Patterns, as in `string.find`.
//!
//! The matcher backtracks with a stack of its own, so that a search can pause.

use std::task::Poll;

use smallvec::SmallVec;

use super::class::Class;
use crate::native::Maker;
use crate::task::Problem;
use crate::value::Value;

/// Most captures of a pattern.
const CAPTURES: usize = 32;

/// Most parts of a pattern that wait for the rest of it.
const DEEPEST: usize = 1 << 16;

/// Bytes of the pattern that are compared with the text without a pause.
const CHUNK: usize = 1 << 14;

/// The length of a capture whose end was not found yet, and of one that is only a position.
const OPEN: usize = usize::MAX;
const POSITION: usize = usize::MAX - 1;

type Found = Result<Option<usize>, Problem>;

/// A position in the text and one in the pattern.
type Place = (usize, usize);

/// A backtracking point, resumed if the rest of the pattern fails. `s` is a position in the text, `p` one in the pattern.
enum Retry {
    /// Continues at `s`, and then at each earlier position down to `least`.
    Shorter { least: usize, s: usize, p: usize },
    /// Continues after `s`, if that byte fits the class between `p` and `end`.
    Longer { s: usize, p: usize, end: usize },
    /// Removes the latest capture.
    Open,
    /// Opens a capture again.
    Close(usize),
}

/// A part of a match.
pub(super) enum Capture<'a> {
    Text(&'a [u8]),
    /// A position from 1 on, for `()`.
    Position(usize),
}

/// A search for a pattern.
pub(super) struct Matcher<'a> {
    pub(super) text: &'a [u8],
    pattern: &'a [u8],
    maker: &'a Maker,
    captures: SmallVec<[(usize, usize); 4]>,
    retries: SmallVec<[Retry; 8]>,
    /// The class with which the pattern begins, and the byte after it.
    leading: Option<(Class<'a>, Option<u8>)>,
    /// The position at which the match is being tried, and the place at which that try has paused.
    begin: usize,
    paused: Option<Place>,
    /// The position up to which a repetition had been scanned when the search paused.
    scanned: usize,
    /// True if the pattern begins with `^`, and matches only at the first position.
    pub(super) is_anchored: bool,
}

impl<'a> Matcher<'a> {
    /// Prepares a search. `has_anchor` is false if a leading `^` has no meaning.
    #[inline]
    pub(super) fn new(
        text: &'a [u8],
        pattern: &'a [u8],
        has_anchor: bool,
        maker: &'a Maker,
    ) -> Self {
        let is_anchored = has_anchor && pattern.first() == Some(&b'^');
        let leading = if is_anchored {
            None
        } else {
            leading_class(pattern, maker)
        };
        let (captures, retries) = (SmallVec::new(), SmallVec::new());
        Self {
            text,
            pattern,
            maker,
            captures,
            retries,
            leading,
            begin: 0,
            paused: None,
            scanned: 0,
            is_anchored,
        }
    }

    /// Returns the bytes that the search has allocated.
    pub(super) fn size(&self) -> usize {
        self.retries.capacity() * size_of::<Retry>()
    }

    pub(super) fn has_captures(&self) -> bool {
        !self.captures.is_empty()
    }

    /// Finds the first match that begins at a position or later. Returns its begin and end.
    pub(super) async fn search(&mut self, at: usize) -> Result<Option<(usize, usize)>, Problem> {
        self.begin = at;
        loop {
            match self.advance()? {
                Poll::Ready(end) => return Ok(end.map(|end| (self.begin, end))),
                Poll::Pending => self.maker.work(0).await,
            }
        }
    }

    /// Does the same, unless it needs a pause.
    pub(super) fn try_search(
        &mut self,
        at: usize,
    ) -> Result<Poll<Option<(usize, usize)>>, Problem> {
        self.begin = at;
        Ok(self.advance()?.map(|end| end.map(|end| (self.begin, end))))
    }

    /// Continues the search until it ends or the meter is tired. Returns the end of the match.
    fn advance(&mut self) -> Result<Poll<Option<usize>>, Problem> {
        while self.begin <= self.text.len() {
            let place = self.paused.take().unwrap_or_else(|| self.begin_try());
            match self.run(place)? {
                Poll::Ready(None) if !self.is_anchored => self.begin = self.next_begin(),
                other => return Ok(other),
            }
        }
        Ok(Poll::Ready(None))
    }

    /// Skips the bytes with which no match can begin, and returns the first place of a try.
    fn begin_try(&mut self) -> Place {
        if let Some((class, sign)) = self.leading
            && !matches!(sign, Some(b'*' | b'?' | b'-'))
        {
            self.begin = self.scan(self.begin, class, false).0;
        }
        self.captures.clear();
        self.retries.clear();
        (self.begin, self.is_anchored.into())
    }

    /// Returns the next position at which a match can begin, after a failed try.
    ///
    /// If a pattern such as `(.-):` fails at the first byte of a run of its class, it fails at the others
    /// too: it would try its rest at the same positions. Skipping them makes the search linear. That does not
    /// hold for back references.
    fn next_begin(&self) -> usize {
        match self.leading {
            Some((class, Some(b'*' | b'+' | b'-')))
                if self.fits(self.begin, class) && !self.has_back_reference() =>
            {
                let mut scanned = (self.begin, false);
                while !scanned.1 && !self.maker.0.is_exhausted() {
                    scanned = self.scan(scanned.0, class, true);
                }
                scanned.0 + usize::from(scanned.1)
            }
            _ => self.begin + 1,
        }
    }

    fn has_back_reference(&self) -> bool {
        self.maker.0.count(self.pattern.len() / 4);
        self.pattern
            .windows(2)
            .any(|pair| matches!(pair, [b'%', b'0'..=b'9']))
    }

    /// Passes on the captures of a match, or the whole match if there are none.
    pub(super) fn give_captures(
        &self,
        begin: usize,
        end: usize,
        give: &mut dyn FnMut(Value),
    ) -> Result<(), Problem> {
        for index in 0..self.captures.len().max(1) {
            give(match self.capture(index, begin, end)? {
                Capture::Text(text) => self
                    .maker
                    .reserve(text.len())
                    .map(|()| self.maker.text(text))?,
                Capture::Position(at) => Value::from_index(at),
            });
        }
        Ok(())
    }

    /// Returns one of those, counted from 0.
    #[inline]
    pub(super) fn capture(
        &self,
        index: usize,
        begin: usize,
        end: usize,
    ) -> Result<Capture<'a>, Problem> {
        match self.captures.get(index) {
            None if index == 0 => Ok(Capture::Text(&self.text[begin..end])),
            None => Err("invalid capture index".into()),
            Some((_, OPEN)) => Err("unfinished capture".into()),
            Some((at, POSITION)) => Ok(Capture::Position(at + 1)),
            Some((at, length)) => Ok(Capture::Text(&self.text[*at..at + length])),
        }
    }

    /// Continues the try at one position until it ends or the meter is tired. Returns the end of the match.
    fn run(&mut self, (mut s, mut p): Place) -> Result<Poll<Option<usize>>, Problem> {
        while !self.maker.0.is_tired() {
            self.maker.0.count(1);
            if self.retries.len() > DEEPEST {
                return Err("pattern too complex".into());
            }
            let next = match self.pattern.get(p..).unwrap_or_default() {
                [] => return Ok(Poll::Ready(Some(s))),
                [b'$'] => (s == self.text.len()).then_some((s, p + 1)),
                [b'(', b')', ..] => self.open(s, POSITION).map(|()| Some((s, p + 2)))?,
                [b'(', ..] => self.open(s, OPEN).map(|()| Some((s, p + 1)))?,
                [b')', ..] => self.close(s).map(|()| Some((s, p + 1)))?,
                [b'%', b'b', ..] => self.balanced(s, p + 2)?.map(|s| (s, p + 4)),
                [b'%', b'f', ..] => self.frontier(s, p + 2)?.map(|p| (s, p)),
                [b'%', digit @ b'0'..=b'9', ..] => self.repeated(s, *digit)?.map(|s| (s, p + 2)),
                _ => self.item(s, p)?,
            };
            match next.or_else(|| self.backtrack()) {
                Some(next) => (s, p) = next,
                None => return Ok(Poll::Ready(None)),
            }
        }
        self.paused = Some((s, p));
        Ok(Poll::Pending)
    }

    /// Matches a class, or a repetition of one. Returns the next place.
    #[inline]
    fn item(&mut self, s: usize, p: usize) -> Result<Option<Place>, Problem> {
        let end = end_of_class(self.pattern, p, self.maker)?;
        let class = Class::new(&self.pattern[p..end]);
        Ok(match self.pattern.get(end) {
            Some(b'?') => self.longest(s, s + usize::from(self.fits(s, class)), end + 1),
            Some(sign @ (b'*' | b'+')) => {
                let from = s.max(std::mem::take(&mut self.scanned));
                let (most, is_complete) = self.scan(from, class, true);
                if !is_complete {
                    // The same item continues, possibly after a pause.
                    self.scanned = most;
                    return Ok(Some((s, p)));
                }
                self.longest(s + usize::from(*sign == b'+'), most, end + 1)
            }
            Some(b'-') => Some(self.shortest(s, p, end)),
            _ => self.fits(s, class).then_some((s + 1, end)),
        })
    }

    /// Undoes the latest parts of the match, and returns the next place to try.
    fn backtrack(&mut self) -> Option<Place> {
        loop {
            match self.retries.pop()? {
                Retry::Shorter { least, s, p } => return self.longest(least, s, p),
                Retry::Longer { s, p, end } if self.fits(s, Class::new(&self.pattern[p..end])) => {
                    return Some(self.shortest(s + 1, p, end));
                }
                Retry::Longer { .. } => {}
                Retry::Open => self.captures.truncate(self.captures.len() - 1),
                Retry::Close(open) => self.captures[open].1 = OPEN,
            }
        }
    }

    /// Continues at `s`, and later at the positions before it down to `least`.
    fn longest(&mut self, least: usize, s: usize, p: usize) -> Option<Place> {
        // Nothing can fail after the end of the pattern.
        if s > least && p < self.pattern.len() {
            self.retries.push(Retry::Shorter { least, s: s - 1, p });
        }
        (s >= least).then_some((s, p))
    }

    /// Continues at `s`, and later after each further byte that fits a class.
    fn shortest(&mut self, s: usize, p: usize, end: usize) -> Place {
        self.retries.push(Retry::Longer { s, p, end });
        (s, end + 1)
    }

    /// Skips the bytes from `s` on that fit a class, or those that do not. Returns the position after them,
    /// and false if it has stopped early because there are many.
    fn scan(&self, s: usize, class: Class<'_>, fitting: bool) -> (usize, bool) {
        let most = if class.size() == 1 {
            CHUNK
        } else {
            1 + CHUNK / class.size()
        };
        let rest = &self.text[s..self.text.len().min(s + most)];
        let count = class.count(rest, fitting);
        self.maker.0.count((count + 1) * class.size() / 4);
        (s + count, count < most)
    }

    fn open(&mut self, s: usize, length: usize) -> Result<(), Problem> {
        if self.captures.len() >= CAPTURES {
            return Err("too many captures".into());
        }
        self.captures.push((s, length));
        self.retries.push(Retry::Open);
        Ok(())
    }

    fn close(&mut self, s: usize) -> Result<(), Problem> {
        let open = self
            .captures
            .iter()
            .rposition(|(_, length)| *length == OPEN);
        let open = open.ok_or("invalid pattern capture")?;
        self.captures[open].1 = s - self.captures[open].0;
        self.retries.push(Retry::Close(open));
        Ok(())
    }

    /// Matches a text between two balanced bytes, `%bxy`.
    fn balanced(&self, s: usize, p: usize) -> Found {
        let Some([open, close]) = self.pattern.get(p..p + 2) else {
            return Err("unbalanced pattern".into());
        };
        if self.text.get(s) != Some(open) {
            return Ok(None);
        }
        let mut depth = 0_usize;
        for (at, byte) in self.text.iter().enumerate().skip(s) {
            if byte == close && at > s {
                depth -= 1;
                if depth == 0 {
                    self.maker.0.count((at - s) / 4);
                    return Ok(Some(at + 1));
                }
            } else if byte == open {
                depth += 1;
            }
        }
        self.maker.0.count((self.text.len() - s) / 4);
        Ok(None)
    }

    /// Matches the border between a byte outside a set and one inside, `%f[set]`. Returns the pattern's rest.
    fn frontier(&self, s: usize, p: usize) -> Found {
        if self.pattern.get(p) != Some(&b'[') {
            return Err("missing '[' after '%f' in pattern".into());
        }
        let end = end_of_class(self.pattern, p, self.maker)?;
        let before = if s == 0 { 0 } else { self.text[s - 1] };
        let after = self.text.get(s).copied().unwrap_or(0);
        let set = Class::new(&self.pattern[p..end]);
        Ok((!set.contains(before) && set.contains(after)).then_some(end))
    }

    /// Matches the text of an earlier capture.
    fn repeated(&self, s: usize, digit: u8) -> Found {
        let capture = usize::from(digit)
            .checked_sub(usize::from(b'1'))
            .and_then(|at| self.captures.get(at));
        let (begin, length) = match capture {
            Some((_, POSITION)) => return Ok(None),
            Some((begin, length)) if *length != OPEN => (*begin, *length),
            _ => return Err("invalid capture index".into()),
        };
        self.maker.0.spend(length);
        let captured = &self.text[begin..begin + length];
        Ok(self.text[s..].starts_with(captured).then_some(s + length))
    }

    /// Returns true if there is a byte at `s` that fits a class.
    #[inline]
    fn fits(&self, s: usize, class: Class<'_>) -> bool {
        self.maker.0.count(class.size() / 4);
        self.text.get(s).is_some_and(|byte| class.contains(*byte))
    }
}

/// Returns the class with which a pattern begins, as in `%d` or `(.-):`, and the byte after it.
#[inline]
fn leading_class<'a>(pattern: &'a [u8], maker: &Maker) -> Option<(Class<'a>, Option<u8>)> {
    let p = pattern
        .iter()
        .take(CAPTURES)
        .position(|byte| *byte != b'(')?;
    if matches!(
        pattern[p..],
        [b'$'] | [b')', ..] | [b'%', b'b' | b'f' | b'0'..=b'9', ..]
    ) {
        return None;
    }
    let end = end_of_class(pattern, p, maker).ok()?;
    Some((Class::new(&pattern[p..end]), pattern.get(end).copied()))
}

/// Returns the end of the single byte, class or set that begins at `p`.
#[inline(always)]
fn end_of_class(pattern: &[u8], p: usize, maker: &Maker) -> Result<usize, Problem> {
    match pattern[p..] {
        [b'%'] => Err("malformed pattern (ends with '%')".into()),
        [b'%', ..] => Ok(p + 2),
        [b'[', ..] => {
            end_of_set(pattern, p, maker).ok_or_else(|| "malformed pattern (missing ']')".into())
        }
        _ => Ok(p + 1),
    }
}

fn end_of_set(pattern: &[u8], p: usize, maker: &Maker) -> Option<usize> {
    let mut at = p + 1 + usize::from(pattern.get(p + 1) == Some(&b'^'));
    let mut end = None;
    // A bracket at the beginning is a part of the set.
    while end.is_none()
        && let Some(byte) = pattern.get(at)
    {
        at += if *byte == b'%' { 2 } else { 1 };
        end = (pattern.get(at) == Some(&b']')).then_some(at + 1);
    }
    maker.0.count((at - p) / 4);
    end
}
