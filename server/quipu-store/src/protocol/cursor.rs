//! The cursor of `SCAN` and its relatives.
//!
//! A cursor is a position in one table. Another site, another start, a loaded snapshot or a rebuilt table has the same
//! entries at other positions. So the cursor also has a part of the table's tag, and the scan begins again if that does
//! not fit. Redis allows a scan to repeat entries.
//!
//! From its highest bits to its lowest, a cursor has the position, the tag and the number of restarts. Some clients keep
//! it in a JavaScript number, which is exact below 2^53. That leaves 29 bits for the position.

use super::error::{ErrorReply, Result};
use crate::collections::mix;

const TAG_BITS: u32 = 20;
const RESTART_BITS: u32 = 4;

/// The number of times that a scan may begin again. Without a limit, one that alternates between two sites would not end.
const MAX_RESTARTS: u64 = (1 << RESTART_BITS) - 1;

/// The place at which a scan continues. The default is its beginning, and also its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScanCursor {
    position: u64,
    tag: u64,
    restarts: u64,
}

impl ScanCursor {
    /// Parses a client's cursor. Any number without a position begins a scan.
    ///
    /// # Errors
    /// The text is not an unsigned 64-bit number.
    pub fn parse(text: &[u8]) -> Result<Self> {
        let number: u64 = std::str::from_utf8(text)
            .ok()
            .and_then(|text| text.parse().ok())
            .ok_or(ErrorReply::new("ERR invalid cursor"))?;

        Ok(match number >> (TAG_BITS + RESTART_BITS) {
            0 => Self::default(),
            position => Self {
                position,
                tag: (number >> RESTART_BITS) % (1 << TAG_BITS),
                restarts: number & MAX_RESTARTS,
            },
        })
    }

    /// Returns the position at which the next page begins. It is 0 only for the first page.
    pub const fn position(self) -> u64 {
        self.position
    }

    /// Returns true if the position refers to the table with this tag.
    pub fn has_tag(self, tag: u64) -> bool {
        self.tag == shorten(tag)
    }

    /// Returns the cursor with which the scan begins again, in another table.
    ///
    /// # Errors
    /// The scan has begun again too often.
    pub fn restarted(self) -> Result<Self> {
        if self.restarts == MAX_RESTARTS {
            return Err(ErrorReply::new(
                "ERR the scan cannot finish, because its site or its table has changed too often: \
                 begin again with the cursor 0, on one connection",
            ));
        }

        Ok(Self {
            restarts: self.restarts + 1,
            ..Self::default()
        })
    }

    /// Returns this cursor at a later position, in the table with this tag.
    #[must_use]
    pub fn at(self, position: u64, tag: u64) -> Self {
        Self {
            position,
            tag: shorten(tag),
            ..self
        }
    }

    /// Returns the number that the client gets.
    pub const fn number(self) -> u64 {
        (((self.position << TAG_BITS) | self.tag) << RESTART_BITS) | self.restarts
    }
}

/// Returns the part of a tag that a cursor has. It reveals little of the table's seed.
fn shorten(tag: u64) -> u64 {
    mix(tag, 0) % (1 << TAG_BITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_survives_a_javascript_number() {
        let mut cursor = ScanCursor::default();
        while let Ok(next) = cursor.restarted() {
            cursor = next.at((1 << 29) - 1, cursor.number());
            assert!(cursor.number() < 1 << 53);

            let text = cursor.number().to_string();
            assert_eq!(ScanCursor::parse(text.as_bytes()).ok(), Some(cursor));
        }
        assert_eq!(cursor.restarts, MAX_RESTARTS);
    }
}
