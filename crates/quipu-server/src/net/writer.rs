//! The encoding of replies.

use quipu_store::Output;

/// Encodes replies in version 2 or 3 of the protocol.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
    /// True for RESP3.
    pub(crate) is_resp3: bool,
    /// The maximum size of `bytes`. It becomes 0 when a reply exceeds it, and `bytes` is incomplete from then on.
    limit: usize,
}

impl Default for Writer {
    fn default() -> Self {
        Self { bytes: Vec::new(), is_resp3: false, limit: usize::MAX }
    }
}

impl Writer {
    /// Sets the maximum size of the buffer. A writer that is full stays full.
    pub(crate) fn set_limit(&mut self, bytes: usize) {
        if !self.is_full() {
            self.limit = bytes.max(1);
        }
    }

    /// Returns true if the buffer has `size` bytes, or must be sent earlier to leave room for the next reply.
    #[inline]
    pub(crate) fn has_reached(&self, size: usize) -> bool {
        self.bytes.len() >= size.min(self.limit / 2)
    }

    /// Returns the bytes from `start` on, if an error begins there.
    #[inline]
    pub(crate) fn error_at(&self, start: usize) -> Option<&[u8]> {
        self.bytes.get(start..).filter(|reply| reply.first() == Some(&b'-'))
    }

    /// Frees everything from `start` on, which is incomplete after the limit was exceeded.
    pub(crate) fn discard_from(&mut self, start: usize) {
        self.bytes.truncate(start);
        self.bytes.shrink_to_fit();
    }

    /// Makes room for more bytes. Returns false if they exceed the limit, or the system has no memory for them.
    #[inline]
    fn reserve(&mut self, more: usize) -> bool {
        self.bytes.len() + more <= self.bytes.capacity().min(self.limit) || self.grow(more)
    }

    #[cold]
    fn grow(&mut self, more: usize) -> bool {
        let length = self.bytes.len();
        let capacity = (length + more).max(2 * length).max(256).min(self.limit);
        let fits = length + more <= self.limit && self.bytes.try_reserve_exact(capacity - length).is_ok();
        if !fits {
            self.limit = 0;
        }
        fits
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        if self.reserve(bytes.len()) {
            self.bytes.extend_from_slice(bytes);
        }
    }

    fn line(&mut self, mark: u8, text: &[u8]) {
        if self.reserve(text.len() + 3) {
            self.bytes.push(mark);
            self.bytes.extend_from_slice(text);
            self.bytes.extend_from_slice(b"\r\n");
        }
    }

    #[inline]
    fn payload(&mut self, bytes: &[u8]) {
        if self.reserve(bytes.len() + 2) {
            self.bytes.extend_from_slice(bytes);
            self.bytes.extend_from_slice(b"\r\n");
        }
    }

    #[inline]
    fn head(&mut self, mark: u8, number: i64) {
        match u8::try_from(number) {
            Ok(one @ 0..10) => self.put(&[mark, b'0' + one, b'\r', b'\n']),
            Ok(two @ 10..100) => {
                self.put(&[mark, b'0' + two / 10, b'0' + two % 10, b'\r', b'\n']);
            }
            _ => self.line(mark, itoa::Buffer::new().format(number).as_bytes()),
        }
    }

    fn length(&mut self, mark: u8, length: usize) {
        self.head(mark, i64::try_from(length).unwrap_or(i64::MAX));
    }

    /// Writes a text that clients show as it is.
    pub(crate) fn text(&mut self, text: &[u8]) {
        self.verbatim(*b"txt", text);
    }

    /// Begins a message that is not a reply.
    pub(crate) fn push(&mut self, length: usize) {
        self.length(if self.is_resp3 { b'>' } else { b'*' }, length);
    }
}

impl Output for Writer {
    fn is_full(&self) -> bool {
        self.limit == 0
    }

    fn status(&mut self, text: &str) {
        self.line(b'+', text.as_bytes());
    }

    /// Errors can repeat input of clients, so line breaks are removed.
    fn error(&mut self, text: &str) {
        self.line(b'-', text.replace(['\r', '\n'], " ").as_bytes());
    }

    fn integer(&mut self, value: i64) {
        self.head(b':', value);
    }

    fn bulk(&mut self, value: &[u8]) {
        self.length(b'$', value.len());
        self.payload(value);
    }

    fn number(&mut self, text: &str) {
        if self.is_resp3 { self.line(b',', text.as_bytes()) } else { self.bulk(text.as_bytes()) }
    }

    fn boolean(&mut self, value: bool) {
        if self.is_resp3 {
            self.put(if value { b"#t\r\n" } else { b"#f\r\n" });
        } else {
            self.integer(value.into());
        }
    }

    fn big_number(&mut self, digits: &str) {
        if self.is_resp3 { self.line(b'(', digits.as_bytes()) } else { self.bulk(digits.as_bytes()) }
    }

    fn verbatim(&mut self, [first, second, third]: [u8; 3], text: &[u8]) {
        if self.is_resp3 {
            self.length(b'=', text.len() + 4);
            self.put(&[first, second, third, b':']);
            self.payload(text);
        } else {
            self.bulk(text);
        }
    }

    fn null(&mut self) {
        self.put(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    }

    fn null_array(&mut self) {
        self.put(if self.is_resp3 { b"_\r\n" } else { b"*-1\r\n" });
    }

    fn array(&mut self, length: usize) {
        self.length(b'*', length);
    }

    fn map(&mut self, pairs: usize) {
        if self.is_resp3 { self.length(b'%', pairs) } else { self.length(b'*', 2 * pairs) }
    }

    fn set(&mut self, length: usize) {
        self.length(if self.is_resp3 { b'~' } else { b'*' }, length);
    }

    fn pairs(&mut self, pairs: usize) {
        self.length(b'*', if self.is_resp3 { pairs } else { 2 * pairs });
    }

    fn pair(&mut self) {
        if self.is_resp3 {
            self.length(b'*', 2);
        }
    }

    fn streams(&mut self, streams: usize) {
        self.length(if self.is_resp3 { b'%' } else { b'*' }, streams);
    }

    fn stream(&mut self) {
        if !self.is_resp3 {
            self.length(b'*', 2);
        }
    }
}
