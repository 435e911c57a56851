//! Writing strings.

use serde_bytes::Bytes;

use super::bits::Digit;
use crate::causal::Dot;
use crate::keyspace::{Content, NEVER};
use crate::store::sums::borrowed;
use crate::store::{FRAME, Store, note_watched};
use crate::types::change::{Change, Target};

impl Store {
    /// Gives a key a string as its only content, without an expiry.
    pub(crate) fn set(&mut self, key: &[u8], value: &[u8]) {
        if self.decisions.are_made || !self.overwrite(key, value) {
            self.refresh(key);
            self.write(key, value, false);
        }
    }

    /// Replaces the content of a key with a string.
    pub(crate) fn write(&mut self, key: &[u8], value: &[u8], keeps_expiry: bool) {
        let hides = self.passed(key) > 0;
        let rank = self.rank(key);
        let increments = self.increments_under(key);
        self.change(&Change::Write {
            at: Target::key(key),
            time: self.now + rank,
            value: Bytes::new(value),
            keeps_expiry: keeps_expiry || hides,
            seen: borrowed(&increments),
        });
        if hides && !keeps_expiry {
            self.set_expiry(key, NEVER);
        }
    }

    /// Changes a bit of a string. `before` has the present bit and the length of the string. Other sites can change other bits at the
    /// same time.
    pub(crate) fn set_bit(&mut self, key: &[u8], at: u32, is_one: bool, before: (bool, usize)) {
        let (byte, (old, length)) = ((at / 8) as usize, before);
        let is_counter = self.get(key).is_some_and(|content| match content {
            Content::Object(object) => object.scalar.has_sums(),
            _ => true,
        });
        let changes = old != is_one || byte >= length;
        if is_counter && !changes {
            return;
        }
        if is_counter {
            let string = self.string(key).ok().flatten().unwrap_or_default();
            let known = string.get(byte).copied().unwrap_or(0);
            let mask = 128 >> (at % 8);
            self.write_part(key, byte, &[if is_one { known | mask } else { known & !mask }]);
            return;
        }
        let digit = match is_one {
            true => Digit::One,
            false if byte + 1 >= length => Digit::LastZero,
            false => Digit::Zero,
        };
        // Writing a 1 again protects it from a concurrent 0.
        if is_one || changes {
            self.drop_expired_string(key);
            self.refresh(key);
            self.make(&Change::Bit { key: Bytes::new(key), at, digit });
        }
        if changes {
            note_watched(&mut self.watched, key);
        }
    }

    /// Does the same with one search for the key, if it has a written string without an expiry and nothing else. Most keys
    /// are like that. Returns false otherwise.
    fn overwrite(&mut self, key: &[u8], value: &[u8]) -> bool {
        self.before_change(key);
        let dot = Dot::new(self.me, self.incarnations.known(self.me) + 1);
        let since = if self.incarnations.time(dot) == 0 { 0 } else { self.now };
        if !self.keys.overwrite(key, value, dot, self.now, since) {
            return false;
        }
        let (at, value) = (Target::key(key), Bytes::new(value));
        self.append(&Change::Write { at, time: self.now, value, keeps_expiry: false, seen: Vec::new() });
        note_watched(&mut self.watched, key);
        if self.changes.len() > FRAME {
            self.seal();
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::{NodeName, ReplicaId};

    use super::*;
    use crate::{FORMAT, Receipt, Replies};

    #[test]
    fn an_overwritten_string_is_the_same_as_at_sites_that_receive_the_change() {
        let store = |name: &str| Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
        let (mut paris, mut tokyo) = (store("paris"), store("tokyo"));
        let run = |store: &mut Store, line: &str| {
            let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            store.execute(&args, &mut Replies::default());
        };
        paris.write_format(FORMAT);
        paris.set_time(1_000_000);
        for before in
            ["SET k a", "INCR k", "SADD k a", "SET k a EX 1", "SET k a EX 100", "HSET k a b", "DEL k"]
        {
            for command in ["SET k long", "SET k b", "SET k c", "SET k d EX 100", "SET k e"] {
                run(&mut paris, before);
                run(&mut paris, command);
                paris.take_frames().for_each(|frame| {
                    assert_eq!(tokyo.receive(&frame.bytes), Ok(Receipt::Applied));
                });
                assert_eq!(paris.dump(), tokyo.dump(), "after {before} and {command}");
            }
            paris.set_time(paris.now() + 2000);
        }
    }
}
