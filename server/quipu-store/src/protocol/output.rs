//! The [`Output`] to which commands write their replies, and two implementations: [`Replies`] builds values, and
//! [`Recording`] encodes replies for other sites.

use serde::{Deserialize, Serialize};

use super::double::{as_integer, format_double};

/// Receives a reply part by part. The parts have the types of RESP3, and a host encodes them in its protocol.
///
/// `array` and `set` are followed by as many parts as announced, `map` by twice as many.
pub trait Output {
    /// A short text such as `OK`.
    fn status(&mut self, text: &str);
    /// An error: a code in upper case, and a sentence.
    fn error(&mut self, text: &str);
    /// An integer.
    fn integer(&mut self, value: i64);
    /// A byte string.
    fn bulk(&mut self, value: &[u8]);
    /// A floating-point number, already formatted. In RESP2 it is a byte string.
    fn number(&mut self, text: &str) {
        self.bulk(text.as_bytes());
    }
    /// A double, such as a score. It is formatted as in Redis.
    fn double(&mut self, value: f64) {
        match as_integer(value) {
            Some(integer) => self.number(itoa::Buffer::new().format(integer)),
            None => self.number(&format_double(value)),
        }
    }
    /// A boolean. In RESP2 it is 0 or 1.
    fn boolean(&mut self, value: bool) {
        self.integer(value.into());
    }
    /// An integer of any size. In RESP2 it is a byte string.
    fn big_number(&mut self, digits: &str) {
        self.bulk(digits.as_bytes());
    }
    /// A text that clients show as it is, with a format such as `txt`. In RESP2 it is a byte string.
    fn verbatim(&mut self, _format: [u8; 3], text: &[u8]) {
        self.bulk(text);
    }
    /// An element that was taken from this position of a list. Clients get only the bytes.
    fn element(&mut self, _position: &[u8], value: &[u8]) {
        self.bulk(value);
    }
    /// Returns true if popped [elements](Output::element) must be written with their positions, so that they can be
    /// put back if the reply does not reach its client.
    fn keeps_positions(&self) -> bool {
        false
    }
    /// A null in place of a value.
    fn null(&mut self);
    /// A null in place of a list.
    fn null_array(&mut self);
    /// The beginning of a list.
    fn array(&mut self, length: usize);
    /// The beginning of a list of pairs.
    fn map(&mut self, pairs: usize);
    /// The beginning of an unordered list without duplicates.
    fn set(&mut self, length: usize);
    /// Begins a list of pairs that may repeat, each after [`pair`](Output::pair). RESP2 flattens them.
    fn pairs(&mut self, pairs: usize);
    /// The beginning of one of the `pairs`.
    fn pair(&mut self);
    /// The beginning of a map from streams to their entries. Each stream begins with
    /// [`stream`](Output::stream). In RESP2 the map is a list of pairs.
    fn streams(&mut self, streams: usize);
    /// The beginning of one of the `streams`.
    fn stream(&mut self);
    /// Returns true once the reply has exceeded the receiver's limit, and is discarded. A command whose reply
    /// is not bounded by the size of its keys then stops.
    fn is_full(&self) -> bool {
        false
    }
    /// A list of short texts, as the reply to `HELP` is.
    fn lines(&mut self, lines: &[&str]) {
        self.array(lines.len());
        for line in lines {
            self.status(line);
        }
    }
}

/// A reply as a value, for tests and for hosts without a protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Reply {
    /// A short text such as `OK`.
    Status(String),
    /// An error.
    Error(String),
    /// An integer.
    Integer(i64),
    /// A byte string.
    Bulk(Vec<u8>),
    /// A null.
    Null,
    /// A list. A map is a list of alternating keys and values.
    Array(Vec<Self>),
}

/// Builds [`Reply`] values.
#[derive(Clone, Debug, Default)]
pub struct Replies {
    /// The stack of incomplete arrays, each with the number of parts that it still lacks.
    open: Vec<(Vec<Reply>, usize)>,
    done: Vec<Reply>,
}

impl Replies {
    /// Takes the complete replies so far, in order.
    pub fn take(&mut self) -> Vec<Reply> {
        std::mem::take(&mut self.done)
    }

    /// Adds a value to the innermost incomplete array, and closes each array that this completes.
    fn push(&mut self, mut reply: Reply) {
        while let Some((mut parts, lacking)) = self.open.pop() {
            parts.push(reply);
            if lacking > 1 {
                self.open.push((parts, lacking - 1));
                return;
            }
            reply = Reply::Array(parts);
        }
        self.done.push(reply);
    }
}

impl Output for Replies {
    fn status(&mut self, text: &str) {
        self.push(Reply::Status(text.to_owned()));
    }

    fn error(&mut self, text: &str) {
        self.push(Reply::Error(text.to_owned()));
    }

    fn integer(&mut self, value: i64) {
        self.push(Reply::Integer(value));
    }

    fn bulk(&mut self, value: &[u8]) {
        self.push(Reply::Bulk(value.to_vec()));
    }

    fn null(&mut self) {
        self.push(Reply::Null);
    }

    fn null_array(&mut self) {
        self.push(Reply::Null);
    }

    fn array(&mut self, length: usize) {
        if length == 0 {
            self.push(Reply::Array(Vec::new()));
        } else {
            self.open.push((Vec::new(), length));
        }
    }

    fn map(&mut self, pairs: usize) {
        self.array(2 * pairs);
    }

    fn set(&mut self, length: usize) {
        self.array(length);
    }

    fn pairs(&mut self, pairs: usize) {
        self.array(2 * pairs);
    }

    fn pair(&mut self) {}

    fn streams(&mut self, streams: usize) {
        self.array(streams);
    }

    fn stream(&mut self) {
        self.array(2);
    }
}

/// Replies encoded as bytes, which another site can [play] into an [`Output`].
#[derive(Clone, Debug, Default)]
pub struct Recording(pub Vec<u8>, Capacity);

/// The size limit of a [`Recording`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Capacity {
    #[default]
    Unlimited,
    /// The recording ends at about this length, unless it has only one part.
    Until(usize),
    /// A part was left out.
    Exceeded,
}

impl Recording {
    /// Records the reply that `reply` writes. If the recording would then exceed about `limit` bytes, discards that
    /// reply and returns false. The first part of an empty recording may have any size.
    pub fn within(&mut self, limit: usize, reply: impl FnOnce(&mut Self)) -> bool {
        let begin = self.0.len();
        self.1 = Capacity::Until(limit);
        reply(self);
        let fits = std::mem::take(&mut self.1) != Capacity::Exceeded;
        if !fits {
            self.0.truncate(begin);
            self.0.shrink_to_fit();
        }
        fits
    }

    /// Appends a part, or marks the recording as full if the part exceeds the limit.
    fn add(&mut self, part: &ReplyPart<'_>) {
        let end = match part {
            ReplyPart::Bulk { bytes }
            | ReplyPart::Verbatim { bytes, .. }
            | ReplyPart::Element { bytes, .. } => self.0.len() + bytes.len(),
            _ => self.0.len(),
        };
        if self.is_full()
            || matches!(self.1, Capacity::Until(limit) if end > limit && !self.0.is_empty())
        {
            self.1 = Capacity::Exceeded;
            return;
        }
        postcard::to_extend(part, &mut self.0).expect("a reply has no part that cannot be encoded");
    }
}

/// Defines `ReplyPart` with a variant for each listed [`Output`] method, and records and plays them.
macro_rules! reply_parts {
    ($($variant:ident = $method:ident($($(#[$serde:meta])* $arg:ident: $type:ty),*),)*) => {
        /// One call of an [`Output`].
        #[derive(Serialize, Deserialize)]
        enum ReplyPart<'a> {
            $($variant { $($(#[$serde])* $arg: $type),* },)*
        }

        impl Output for Recording {
            fn is_full(&self) -> bool {
                self.1 == Capacity::Exceeded
            }

            fn keeps_positions(&self) -> bool {
                true
            }

            $(fn $method<'a>(&mut self, $($arg: $type),*) {
                self.add(&ReplyPart::$variant { $($arg),* });
            })*
        }

        /// Writes the replies of a [`Recording`] to `out`. Stops at corrupt bytes.
        pub fn play(mut recording: &[u8], out: &mut dyn Output) {
            while let Ok((part, rest)) = postcard::take_from_bytes(recording) {
                match part {
                    $(ReplyPart::$variant { $($arg),* } => out.$method($($arg),*),)*
                }
                recording = rest;
            }
        }
    };
}

/// Splits a [`Recording`] into one recording for each reply. Stops at corrupt bytes.
pub fn split_replies(mut recording: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut rest = recording;
        let mut missing = 1_usize;
        while missing > 0 {
            let part: ReplyPart<'_>;
            (part, rest) = postcard::take_from_bytes(rest).ok()?;
            missing = (missing - 1).saturating_add(part.children());
        }
        recording.split_off(..recording.len() - rest.len())
    })
}

/// Returns the positions and values of the list elements in a recorded reply.
pub(crate) fn popped_elements(mut recording: &[u8]) -> Vec<(&[u8], &[u8])> {
    let mut elements = Vec::new();
    while let Ok((part, rest)) = postcard::take_from_bytes(recording) {
        if let ReplyPart::Element { position, bytes } = part {
            elements.push((position, bytes));
        }
        recording = rest;
    }
    elements
}

/// Returns a recorded array without its header, as a recording of its elements. Returns `None` for any other reply.
pub fn elements_of(reply: &[u8]) -> Option<&[u8]> {
    let (part, elements) = postcard::take_from_bytes(reply).ok()?;
    matches!(part, ReplyPart::Array { .. }).then_some(elements)
}

impl ReplyPart<'_> {
    /// Returns the number of nested values that follow this part.
    const fn children(&self) -> usize {
        match *self {
            Self::Array { length }
            | Self::Set { length }
            | Self::Pairs { pairs: length }
            | Self::Streams { streams: length } => length,
            Self::Map { pairs } => pairs.saturating_mul(2),
            Self::Pair {} | Self::Stream {} => 2,
            _ => 0,
        }
    }
}

// Frames encode a part by its index in this list, so add new parts only at the end.
reply_parts! {
    Status = status(text: &'a str),
    Error = error(text: &'a str),
    Integer = integer(value: i64),
    Bulk = bulk(#[serde(with = "serde_bytes")] bytes: &'a [u8]),
    Null = null(),
    NullArray = null_array(),
    Array = array(length: usize),
    Map = map(pairs: usize),
    Set = set(length: usize),
    Pairs = pairs(pairs: usize),
    Pair = pair(),
    Number = number(text: &'a str),
    Streams = streams(streams: usize),
    Stream = stream(),
    Boolean = boolean(value: bool),
    BigNumber = big_number(digits: &'a str),
    Verbatim = verbatim(format: [u8; 3], #[serde(with = "serde_bytes")] bytes: &'a [u8]),
    Element = element(#[serde(with = "serde_bytes")] position: &'a [u8], #[serde(with = "serde_bytes")] bytes: &'a [u8]),
}
