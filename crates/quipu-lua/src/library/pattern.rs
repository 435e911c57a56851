//! Patterns, as in `string.find`.
//!
//! The matcher backtracks with a stack of its own, so that a search can pause.

use smallvec::SmallVec;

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
    retries: Vec<Retry>,
    /// True if the pattern begins with `^`, and matches only at the first position.
    pub(super) is_anchored: bool,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(text: &'a [u8], pattern: &'a [u8], maker: &'a Maker) -> Self {
        let is_anchored = pattern.first() == Some(&b'^');
        Self { text, pattern, maker, captures: SmallVec::new(), retries: Vec::new(), is_anchored }
    }

    pub(super) fn has_captures(&self) -> bool {
        !self.captures.is_empty()
    }

    /// Finds the first match that begins at a position or later. Returns its begin and end.
    pub(super) async fn search(&mut self, mut at: usize) -> Result<Option<(usize, usize)>, Problem> {
        let mut leading = None;
        while at <= self.text.len() {
            if let Some(end) = self.run(at, usize::from(self.is_anchored)).await? {
                return Ok(Some((at, end)));
            }
            if self.is_anchored {
                break;
            }
            if let Some((p, end)) = *leading.get_or_insert_with(|| self.leading_repetition()) {
                at = self.span(at, p, end).await;
            }
            at += 1;
        }
        Ok(None)
    }

    /// Returns the class that the pattern repeats at its beginning, as in `(.-):`.
    ///
    /// If such a pattern fails at the first byte of a run of that class, it fails at the others too: it would try the rest of
    /// the pattern at the same positions. Skipping them makes the search linear. That does not hold for back references.
    fn leading_repetition(&self) -> Option<(usize, usize)> {
        self.maker.0.count(self.pattern.len() / 4);
        let p = self.pattern.iter().position(|byte| *byte != b'(')?;
        if matches!(self.pattern[p..], [b')', ..] | [b'%', b'b' | b'f', ..])
            || self.pattern.windows(2).any(|pair| matches!(pair, [b'%', b'0'..=b'9']))
        {
            return None;
        }
        let end = self.end_of_class(p).ok()?;
        matches!(self.pattern.get(end), Some(b'*' | b'+' | b'-')).then_some((p, end))
    }

    /// Returns the captures of a match, or the whole match if there are none.
    pub(super) fn captured(&self, begin: usize, end: usize) -> Result<Vec<Value>, Problem> {
        let value = |index| match self.capture(index, begin, end)? {
            Capture::Text(text) => self.maker.reserve(text.len()).map(|()| self.maker.text(text)),
            Capture::Position(at) => Ok(Value::Number(at as f64)),
        };
        (0..self.captures.len().max(1)).map(value).collect()
    }

    /// Returns one of those, counted from 0.
    pub(super) fn capture(&self, index: usize, begin: usize, end: usize) -> Result<Capture<'a>, Problem> {
        match self.captures.get(index) {
            None if index == 0 => Ok(Capture::Text(&self.text[begin..end])),
            None => Err("invalid capture index".into()),
            Some((_, OPEN)) => Err("unfinished capture".into()),
            Some((at, POSITION)) => Ok(Capture::Position(at + 1)),
            Some((at, length)) => Ok(Capture::Text(&self.text[*at..at + length])),
        }
    }

    /// Matches the pattern from `p` on at the position `s`. Returns the end of the match.
    async fn run(&mut self, mut s: usize, mut p: usize) -> Found {
        self.captures.clear();
        self.retries.clear();
        loop {
            self.maker.work(1).await;
            if self.retries.len() > DEEPEST {
                return Err("pattern too complex".into());
            }
            let next = match self.pattern.get(p..).unwrap_or_default() {
                [] => return Ok(Some(s)),
                [b'$'] => (s == self.text.len()).then_some((s, p + 1)),
                [b'(', b')', ..] => self.open(s, POSITION).map(|()| Some((s, p + 2)))?,
                [b'(', ..] => self.open(s, OPEN).map(|()| Some((s, p + 1)))?,
                [b')', ..] => self.close(s).map(|()| Some((s, p + 1)))?,
                [b'%', b'b', ..] => self.balanced(s, p + 2)?.map(|s| (s, p + 4)),
                [b'%', b'f', ..] => self.frontier(s, p + 2)?.map(|p| (s, p)),
                [b'%', digit @ b'0'..=b'9', ..] => self.repeated(s, *digit)?.map(|s| (s, p + 2)),
                _ => {
                    let end = self.end_of_class(p)?;
                    match self.pattern.get(end) {
                        Some(b'?') => self.longest(s, s + usize::from(self.fits(s, p, end)), end + 1),
                        Some(sign @ (b'*' | b'+')) => {
                            let most = self.span(s, p, end).await;
                            self.longest(s + usize::from(*sign == b'+'), most, end + 1)
                        }
                        Some(b'-') => Some(self.shortest(s, p, end)),
                        _ => self.fits(s, p, end).then_some((s + 1, end)),
                    }
                }
            };
            match next.or_else(|| self.backtrack()) {
                Some(next) => (s, p) = next,
                None => return Ok(None),
            }
        }
    }

    /// Undoes the latest parts of the match, and returns the next place to try.
    fn backtrack(&mut self) -> Option<Place> {
        loop {
            match self.retries.pop()? {
                Retry::Shorter { least, s, p } => return self.longest(least, s, p),
                Retry::Longer { s, p, end } if self.fits(s, p, end) => {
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
        if s > least {
            self.retries.push(Retry::Shorter { least, s: s - 1, p });
        }
        (s >= least).then_some((s, p))
    }

    /// Continues at `s`, and later after each further byte that fits a class.
    fn shortest(&mut self, s: usize, p: usize, end: usize) -> Place {
        self.retries.push(Retry::Longer { s, p, end });
        (s, end + 1)
    }

    /// Returns the first position from `s` on whose byte does not fit a class.
    async fn span(&self, mut s: usize, p: usize, end: usize) -> usize {
        let chunk = 1 + CHUNK / (end - p);
        loop {
            let count = (s..s + chunk).take_while(|at| self.fits(*at, p, end)).count();
            s += count;
            self.maker.work(count / 2).await;
            if count < chunk {
                return s;
            }
        }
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
        let open = self.captures.iter().rposition(|(_, length)| *length == OPEN);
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
        let end = self.end_of_class(p)?;
        let before = if s == 0 { 0 } else { self.text[s - 1] };
        let after = self.text.get(s).copied().unwrap_or(0);
        Ok((!self.is_in_set(before, p, end) && self.is_in_set(after, p, end)).then_some(end))
    }

    /// Matches the text of an earlier capture.
    fn repeated(&self, s: usize, digit: u8) -> Found {
        let capture = usize::from(digit).checked_sub(usize::from(b'1')).and_then(|at| self.captures.get(at));
        let (begin, length) = match capture {
            Some((_, POSITION)) => return Ok(None),
            Some((begin, length)) if *length != OPEN => (*begin, *length),
            _ => return Err("invalid capture index".into()),
        };
        self.maker.0.spend(length);
        let captured = &self.text[begin..begin + length];
        Ok(self.text[s..].starts_with(captured).then_some(s + length))
    }

    /// Returns the end of the single byte, class or set that begins at `p`.
    fn end_of_class(&self, p: usize) -> Result<usize, Problem> {
        match self.pattern[p..] {
            [b'%'] => Err("malformed pattern (ends with '%')".into()),
            [b'%', ..] => Ok(p + 2),
            [b'[', ..] => {
                let mut at = p + 1;
                if self.pattern.get(at) == Some(&b'^') {
                    at += 1;
                }
                // A bracket at the beginning is a part of the set.
                loop {
                    match self.pattern.get(at) {
                        None => {
                            self.maker.0.count((at - p) / 4);
                            return Err("malformed pattern (missing ']')".into());
                        }
                        Some(b'%') => at += 2,
                        Some(_) => at += 1,
                    }
                    if self.pattern.get(at) == Some(&b']') {
                        self.maker.0.count((at - p) / 4);
                        return Ok(at + 1);
                    }
                }
            }
            _ => Ok(p + 1),
        }
    }

    /// Returns true if the byte at `s` is what the pattern between `p` and `end` means.
    #[inline]
    fn fits(&self, s: usize, p: usize, end: usize) -> bool {
        let Some(byte) = self.text.get(s).copied() else { return false };
        match self.pattern[p] {
            b'.' => true,
            b'%' => is_in_class(byte, self.pattern[p + 1]),
            b'[' => self.is_in_set(byte, p, end),
            other => other == byte,
        }
    }

    fn is_in_set(&self, byte: u8, p: usize, end: usize) -> bool {
        let set = &self.pattern[p + 1..end - 1];
        self.maker.0.count(set.len() / 4);
        let (is_negated, mut set) = match set {
            [b'^', rest @ ..] => (true, rest),
            _ => (false, set),
        };
        let mut is_in = false;
        while !is_in {
            (is_in, set) = match set {
                [] => break,
                [b'%', class, rest @ ..] => (is_in_class(byte, *class), rest),
                [first, b'-', last, rest @ ..] => ((*first..=*last).contains(&byte), rest),
                [single, rest @ ..] => (*single == byte, rest),
            };
        }
        is_in != is_negated
    }
}

fn is_in_class(byte: u8, class: u8) -> bool {
    let is_in = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => byte.is_ascii_whitespace() || byte == 11,
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    is_in != class.is_ascii_uppercase()
}
