//! Lua patterns, as in `string.find`.
//!
//! The matcher backtracks with an explicit stack, so that a search can pause. As in C Lua, `s` is a position in the
//! text and `p` one in the pattern.

use std::task::Poll;

use smallvec::SmallVec;

use super::class::Class;
use crate::job::JobError;
use crate::native::Factory;
use crate::value::Value;

/// Maximum number of captures in a pattern.
const MAX_CAPTURES: usize = 32;

/// Maximum size of the backtracking stack.
const MAX_RETRIES: usize = 1 << 16;

/// Maximum number of byte comparisons in one call of `scan`. A greedy repetition can pause between two calls.
/// `next_begin`, `%b` and back references cannot pause.
const CHUNK: usize = 1 << 14;

/// A marker in place of a capture's length: its end has not been found yet.
const OPEN: usize = usize::MAX;
/// A marker in place of a capture's length: it is the position capture `()`.
const POSITION: usize = usize::MAX - 1;

/// The position after a matched item, or `None` if the item does not match.
type Found = Result<Option<usize>, JobError>;

/// A position in the text and one in the pattern.
type Cursor = (usize, usize);

/// An entry of the backtracking stack: an alternative to try, or a change to undo, if the rest of the pattern fails.
enum Retry {
    /// A greedy repetition: continues at `s`, and then at each earlier position down to `min`.
    Shorter { min: usize, s: usize, p: usize },
    /// A lazy repetition: continues after `s`, if that byte matches the class between `p` and `end`.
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
    factory: &'a Factory,
    /// The start and the length of each capture. The length can be [`OPEN`] or [`POSITION`].
    captures: SmallVec<[(usize, usize); 4]>,
    retries: SmallVec<[Retry; 8]>,
    /// The class with which the pattern begins, and the byte after it.
    leading: Option<(Class<'a>, Option<u8>)>,
    /// The position in the text at which the current attempt starts.
    begin: usize,
    /// The cursor at which the current attempt has paused.
    paused: Option<Cursor>,
    /// The position up to which a repetition had been scanned when the search paused.
    scanned: usize,
    /// True if the pattern begins with `^`, and matches only at the first position.
    pub(super) is_anchored: bool,
}

impl<'a> Matcher<'a> {
    /// Prepares a search. If `allows_anchor` is false, as for `gmatch`, a leading `^` is an ordinary character.
    #[inline]
    pub(super) fn new(
        text: &'a [u8],
        pattern: &'a [u8],
        allows_anchor: bool,
        factory: &'a Factory,
    ) -> Self {
        let is_anchored = allows_anchor && pattern.first() == Some(&b'^');
        let leading = if is_anchored {
            None
        } else {
            leading_class(pattern, factory)
        };

        Self {
            text,
            pattern,
            factory,
            captures: SmallVec::new(),
            retries: SmallVec::new(),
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

    /// Finds the first match that begins at a position or later. Returns its start and end.
    pub(super) async fn search(&mut self, at: usize) -> Result<Option<(usize, usize)>, JobError> {
        self.begin = at;
        loop {
            match self.advance()? {
                Poll::Ready(end) => return Ok(end.map(|end| (self.begin, end))),
                Poll::Pending => self.factory.work(0).await,
            }
        }
    }

    /// Like [`search`](Self::search), but returns `Pending` where that would pause. The matcher must then be dropped:
    /// it keeps the paused attempt, which would corrupt the next search.
    pub(super) fn try_search(
        &mut self,
        at: usize,
    ) -> Result<Poll<Option<(usize, usize)>>, JobError> {
        self.begin = at;
        Ok(self.advance()?.map(|end| end.map(|end| (self.begin, end))))
    }

    /// Continues the search until it ends or the fuel is used up. Returns the end of the match, or `None` if there is
    /// no match.
    fn advance(&mut self) -> Result<Poll<Option<usize>>, JobError> {
        while self.begin <= self.text.len() {
            let cursor = self.paused.take().unwrap_or_else(|| self.begin_attempt());
            match self.run(cursor)? {
                Poll::Ready(None) if !self.is_anchored => self.begin = self.next_begin(),
                other => return Ok(other),
            }
        }
        Ok(Poll::Ready(None))
    }

    /// Skips the bytes with which no match can begin, and returns the initial cursor of an attempt.
    fn begin_attempt(&mut self) -> Cursor {
        if let Some((class, quantifier)) = self.leading
            && !matches!(quantifier, Some(b'*' | b'?' | b'-'))
        {
            self.begin = self.scan(self.begin, class, false).0;
        }
        self.captures.clear();
        self.retries.clear();
        (self.begin, self.is_anchored.into())
    }

    /// Returns the next position at which a match can begin, after a failed attempt.
    ///
    /// If a pattern such as `(.-):` fails at the first byte of a run of its class, it also fails at the
    /// other bytes of the run, because it would try the rest of the pattern at the same positions. Skipping
    /// the run makes the search linear. This does not hold for patterns with back references. The skip ends early if
    /// the library call has worked too long without a pause.
    fn next_begin(&self) -> usize {
        match self.leading {
            Some((class, Some(b'*' | b'+' | b'-')))
                if self.matches_at(self.begin, class) && !self.has_back_reference() =>
            {
                let mut end = self.begin;
                let mut is_complete = false;
                while !is_complete && !self.factory.0.exceeds_call_limit() {
                    (end, is_complete) = self.scan(end, class, true);
                }
                end + usize::from(is_complete)
            }
            _ => self.begin + 1,
        }
    }

    fn has_back_reference(&self) -> bool {
        self.factory.0.add_steps(self.pattern.len() / 4);
        self.pattern
            .windows(2)
            .any(|pair| matches!(pair, [b'%', b'0'..=b'9']))
    }

    /// Calls `emit` with each capture of a match, or the whole match if there are none.
    pub(super) fn emit_captures(
        &self,
        begin: usize,
        end: usize,
        emit: &mut dyn FnMut(Value),
    ) -> Result<(), JobError> {
        for index in 0..self.captures.len().max(1) {
            emit(match self.capture(index, begin, end)? {
                Capture::Text(text) => {
                    self.factory.check_memory(text.len())?;
                    self.factory.text(text)
                }
                Capture::Position(at) => Value::from_index(at),
            });
        }
        Ok(())
    }

    /// Returns a capture by its index from 0. Without captures, index 0 is the whole match.
    #[inline]
    pub(super) fn capture(
        &self,
        index: usize,
        begin: usize,
        end: usize,
    ) -> Result<Capture<'a>, JobError> {
        match self.captures.get(index) {
            None if index == 0 => Ok(Capture::Text(&self.text[begin..end])),
            None => Err("invalid capture index".into()),
            Some((_, OPEN)) => Err("unfinished capture".into()),
            Some((at, POSITION)) => Ok(Capture::Position(at + 1)),
            Some((at, length)) => Ok(Capture::Text(&self.text[*at..at + length])),
        }
    }

    /// Continues the current attempt until it ends or the fuel is used up. Returns the end of the match, or `None` if
    /// the attempt fails.
    fn run(&mut self, (mut s, mut p): Cursor) -> Result<Poll<Option<usize>>, JobError> {
        while !self.factory.0.is_out_of_fuel() {
            self.factory.0.add_steps(1);
            if self.retries.len() > MAX_RETRIES {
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
                [b'%', digit @ b'0'..=b'9', ..] => {
                    self.back_reference(s, *digit)?.map(|s| (s, p + 2))
                }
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

    /// Matches a class with its optional quantifier. Returns the next cursor, or `None` if it does not match.
    #[inline]
    fn item(&mut self, s: usize, p: usize) -> Result<Option<Cursor>, JobError> {
        let end = end_of_class(self.pattern, p, self.factory)?;
        let class = Class::new(&self.pattern[p..end]);
        Ok(match self.pattern.get(end) {
            Some(b'?') => self.longest(s, s + usize::from(self.matches_at(s, class)), end + 1),
            Some(quantifier @ (b'*' | b'+')) => {
                let from = s.max(std::mem::take(&mut self.scanned));
                let (max, is_complete) = self.scan(from, class, true);
                if !is_complete {
                    // The same item continues, possibly after a pause.
                    self.scanned = max;
                    return Ok(Some((s, p)));
                }
                self.longest(s + usize::from(*quantifier == b'+'), max, end + 1)
            }
            Some(b'-') => Some(self.shortest(s, p, end)),
            _ => self.matches_at(s, class).then_some((s + 1, end)),
        })
    }

    /// Undoes the latest parts of the match. Returns the next cursor to try, or `None` if no alternative is left.
    fn backtrack(&mut self) -> Option<Cursor> {
        loop {
            match self.retries.pop()? {
                Retry::Shorter { min, s, p } => return self.longest(min, s, p),
                Retry::Longer { s, p, end }
                    if self.matches_at(s, Class::new(&self.pattern[p..end])) =>
                {
                    return Some(self.shortest(s + 1, p, end));
                }
                Retry::Longer { .. } => {}
                Retry::Open => self.captures.truncate(self.captures.len() - 1),
                Retry::Close(open) => self.captures[open].1 = OPEN,
            }
        }
    }

    /// Returns the cursor for a greedy repetition that ends at `s`, and pushes a retry for the shorter ones down to
    /// `min`. Returns `None` if `s` is below `min`.
    fn longest(&mut self, min: usize, s: usize, p: usize) -> Option<Cursor> {
        // Nothing can fail after the end of the pattern.
        if s > min && p < self.pattern.len() {
            self.retries.push(Retry::Shorter { min, s: s - 1, p });
        }
        (s >= min).then_some((s, p))
    }

    /// Returns the cursor for a lazy repetition that ends at `s`, and pushes a retry for a longer one.
    fn shortest(&mut self, s: usize, p: usize, end: usize) -> Cursor {
        self.retries.push(Retry::Longer { s, p, end });
        (s, end + 1)
    }

    /// Skips the bytes from `s` on that are `inside` a class, or those outside it. Returns the position after them, and
    /// false if it stopped at the [`CHUNK`] limit.
    fn scan(&self, s: usize, class: Class<'_>, inside: bool) -> (usize, bool) {
        let max = if class.cost() == 1 {
            CHUNK
        } else {
            1 + CHUNK / class.cost()
        };
        let rest = &self.text[s..self.text.len().min(s + max)];
        let count = class.prefix_len(rest, inside);
        self.factory.0.add_steps((count + 1) * class.cost() / 4);
        (s + count, count < max)
    }

    /// Starts a capture at `s`. `length` is [`OPEN`] or [`POSITION`].
    fn open(&mut self, s: usize, length: usize) -> Result<(), JobError> {
        if self.captures.len() >= MAX_CAPTURES {
            return Err("too many captures".into());
        }
        self.captures.push((s, length));
        self.retries.push(Retry::Open);
        Ok(())
    }

    /// Ends the innermost open capture at `s`.
    fn close(&mut self, s: usize) -> Result<(), JobError> {
        let open = self
            .captures
            .iter()
            .rposition(|(_, length)| *length == OPEN);
        let open = open.ok_or("invalid pattern capture")?;
        self.captures[open].1 = s - self.captures[open].0;
        self.retries.push(Retry::Close(open));
        Ok(())
    }

    /// Matches a string between two balanced bytes, `%bxy`.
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
                    self.factory.0.add_steps((at - s) / 4);
                    return Ok(Some(at + 1));
                }
            } else if byte == open {
                depth += 1;
            }
        }
        self.factory.0.add_steps((self.text.len() - s) / 4);
        Ok(None)
    }

    /// Matches the frontier `%f[set]`, between a byte outside the set and one inside. Returns the position of the rest
    /// of the pattern.
    fn frontier(&self, s: usize, p: usize) -> Found {
        if self.pattern.get(p) != Some(&b'[') {
            return Err("missing '[' after '%f' in pattern".into());
        }

        let end = end_of_class(self.pattern, p, self.factory)?;
        let before = if s == 0 { 0 } else { self.text[s - 1] };
        let after = self.text.get(s).copied().unwrap_or(0);
        let set = Class::new(&self.pattern[p..end]);
        Ok((!set.contains(before) && set.contains(after)).then_some(end))
    }

    /// Matches a back reference, `%1` to `%9`.
    fn back_reference(&self, s: usize, digit: u8) -> Found {
        let capture = usize::from(digit)
            .checked_sub(usize::from(b'1'))
            .and_then(|at| self.captures.get(at));
        let (begin, length) = match capture {
            Some((_, POSITION)) => return Ok(None),
            Some((begin, length)) if *length != OPEN => (*begin, *length),
            _ => return Err("invalid capture index".into()),
        };

        self.factory.0.spend(length);
        let captured = &self.text[begin..begin + length];
        Ok(self.text[s..].starts_with(captured).then_some(s + length))
    }

    /// Returns true if there is a byte at `s` that fits a class.
    #[inline]
    fn matches_at(&self, s: usize, class: Class<'_>) -> bool {
        self.factory.0.add_steps(class.cost() / 4);
        self.text.get(s).is_some_and(|byte| class.contains(*byte))
    }
}

/// Returns the class with which a pattern begins, as in `%d` or `(.-):`, and the byte after it.
#[inline]
fn leading_class<'a>(pattern: &'a [u8], factory: &Factory) -> Option<(Class<'a>, Option<u8>)> {
    let p = pattern
        .iter()
        .take(MAX_CAPTURES)
        .position(|byte| *byte != b'(')?;
    if matches!(
        pattern[p..],
        [b'$'] | [b')', ..] | [b'%', b'b' | b'f' | b'0'..=b'9', ..]
    ) {
        return None;
    }

    let end = end_of_class(pattern, p, factory).ok()?;
    Some((Class::new(&pattern[p..end]), pattern.get(end).copied()))
}

/// Returns the end of the single byte, class or set that begins at `p`.
#[inline(always)]
fn end_of_class(pattern: &[u8], p: usize, factory: &Factory) -> Result<usize, JobError> {
    match pattern[p..] {
        [b'%'] => Err("malformed pattern (ends with '%')".into()),
        [b'%', ..] => Ok(p + 2),
        [b'[', ..] => {
            end_of_set(pattern, p, factory).ok_or_else(|| "malformed pattern (missing ']')".into())
        }
        _ => Ok(p + 1),
    }
}

/// Returns the position after the `]` of the set that begins at `p`, or `None` if it is not closed.
fn end_of_set(pattern: &[u8], p: usize, factory: &Factory) -> Option<usize> {
    let mut at = p + 1 + usize::from(pattern.get(p + 1) == Some(&b'^'));
    let mut end = None;
    // A bracket at the beginning is a part of the set.
    while end.is_none()
        && let Some(byte) = pattern.get(at)
    {
        at += if *byte == b'%' { 2 } else { 1 };
        end = (pattern.get(at) == Some(&b']')).then_some(at + 1);
    }
    factory.0.add_steps((at - p) / 4);
    end
}
