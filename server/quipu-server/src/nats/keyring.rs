//! The *keyring*: the record in NATS that admits servers, and says which stored messages count. This file has no I/O.
//!
//! Messages outlive secrets. So the keyring has the key of each *retired* secret, with the positions that the streams had
//! at its retirement. Unsigned messages end at such positions too.
//!
//! NATS stores an encrypted copy for the current key, and during a rotation one for its successor. No copy contains the
//! successor, so a leaked secret does not reveal the next key.
//!
//! # Rules
//!
//! - A server signs with all its secrets, so no message depends on the moment of a retirement.
//! - A reader fetches the keyring again before it judges a message without its own first secret, so that all readers
//!   ignore the same messages. An ignored message keeps its position, so it leaves no gap.
//! - All ranges share one keyring. Otherwise a range whose holders are down would miss a rotation.
//! - Only a founder, or a site that is linked to all members, creates it. A stranger could otherwise lock the members
//!   out of an older log.
//! - A running server stops only for a revocation, which needs its key. Access to NATS must not suffice to stop all
//!   servers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::net::tls::fill_random;

/// The sequence numbers of the first and the last message of each stream that has had one.
pub(super) type Extents = BTreeMap<String, RangeInclusive<u64>>;

/// The last valid sequence number in each stream.
type Cutoffs = BTreeMap<String, u64>;

/// The key that a secret has in the shared log. It does not reveal the secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Key(Vec<u8>);

impl Key {
    pub(super) fn of(secret: &str) -> Self {
        Self(Self(b"quipu shared log".to_vec()).tag(secret.as_bytes()))
    }

    pub(super) fn tag(&self, bytes: &[u8]) -> Vec<u8> {
        hmac::sign(&self.hmac(), bytes).as_ref().to_vec()
    }

    /// Checks a tag in constant time.
    pub(super) fn verifies(&self, bytes: &[u8], tag: &[u8]) -> bool {
        hmac::verify(&self.hmac(), bytes, tag).is_ok()
    }

    /// Returns the public notice that this key is retired. Nobody can forge it without the key.
    fn revocation(&self) -> Vec<u8> {
        self.tag(b"revocation")
    }

    fn hmac(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &self.tag(b"encryption"));
        key.ok().map(LessSafeKey::new)
    }
}

/// The keys of one process.
#[derive(Clone, Default)]
pub(super) struct OwnKeys {
    /// The keys of its secrets, in their order.
    pub(super) listed: Vec<Key>,
    /// The keys that a rotation has removed from its file. NATS may have been down meanwhile.
    former: Vec<Key>,
}

impl OwnKeys {
    pub(super) fn replace(&mut self, listed: Vec<Key>) {
        let previous = std::mem::replace(&mut self.listed, listed);
        // A file without any of the previous secrets may be a mistake, which must not lock out the other servers.
        if previous.iter().any(|key| self.listed.contains(key)) {
            self.former.extend(previous);
            self.former.retain(|key| !self.listed.contains(key));
        } else {
            self.former.clear();
        }
    }

    /// Interprets the record in NATS. `known` is the newest keyring that the process has seen.
    pub(super) fn look_up(&self, stored: Option<&[u8]>, known: Option<&Keyring>) -> Lookup {
        let is_current = |key: &&Key| known.is_none_or(|known| known.current == **key);
        let usable = || {
            self.listed
                .iter()
                .chain(self.former.iter().filter(is_current))
        };
        let record = stored.and_then(|bytes| postcard::from_bytes::<Record>(bytes).ok());
        let record = record.unwrap_or_default();

        let is_outdated = match usable().find_map(|key| record.decrypt(key)) {
            Some(keyring) if known.is_none_or(|known| keyring.generation >= known.generation) => {
                return Lookup::Open(keyring, record);
            }
            Some(_) => true,
            None if usable().any(|key| record.revocations.contains(&key.revocation())) => {
                return Lookup::Retired;
            }
            None => {
                let mut retired = known.into_iter().flat_map(|known| &known.retired);
                record.copies.is_empty() || retired.any(|(key, _)| record.decrypt(key).is_some())
            }
        };

        match known {
            Some(known) if is_outdated && usable().any(|key| *key == known.current) => {
                Lookup::Lost(known.clone())
            }
            None if stored.is_none() => Lookup::Missing,
            _ => Lookup::Foreign,
        }
    }

    /// Returns the key that replaces the current one, if this process no longer lists that.
    pub(super) fn successor(&self, keyring: &Keyring, record: &Record) -> Option<&Key> {
        let announced = self.listed.iter().find(|key| record.decrypt(key).is_some());
        announced
            .or(self.listed.first())
            .filter(|_| !self.listed.contains(&keyring.current))
    }

    /// Returns the keys that should have a copy: the current one, and those that a server lists first.
    pub(super) fn recipients(&self, keyring: &Keyring, record: &Record) -> Vec<Key> {
        let mut keys = vec![keyring.current.clone()];
        for key in &self.listed {
            let is_in_use = self.listed.first() == Some(key) || record.decrypt(key).is_some();
            if is_in_use && !keys.contains(key) && !keyring.has_retired(key) {
                keys.push(key.clone());
            }
        }
        keys
    }
}

/// The meaning of the record in NATS for one process.
pub(super) enum Lookup {
    Open(Keyring, Record),
    /// The log has no keyring yet.
    Missing,
    /// NATS has lost this keyring, or has an older one.
    Lost(Keyring),
    /// The cluster has retired the secret of this process.
    Retired,
    /// The keyring needs another secret.
    Foreign,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Keyring {
    /// A number that grows with each change, so that no running server returns to an older keyring.
    pub(super) generation: u64,
    pub(super) current: Key,
    retired: Vec<(Key, Cutoffs)>,
    /// The end of the unsigned messages. `None` while a member may run a release that does not sign.
    unsigned: Option<Cutoffs>,
    /// Until then, the logs whose members all sign.
    pub(super) upgraded: BTreeSet<String>,
}

impl Keyring {
    pub(super) const fn new(current: Key) -> Self {
        Self {
            generation: 0,
            current,
            retired: Vec::new(),
            unsigned: None,
            upgraded: BTreeSet::new(),
        }
    }

    /// Makes all further messages need a signature.
    pub(super) fn require_signatures(&mut self, extents: &Extents) {
        debug_assert!(!self.requires_signatures(), "ignored messages would count");
        self.unsigned = Some(ends(extents));
        self.upgraded.clear();
    }

    /// Retires the current key.
    pub(super) fn rotate(&mut self, successor: Key, extents: &Extents) {
        self.retired.retain(|(key, _)| *key != successor);
        let previous = std::mem::replace(&mut self.current, successor);
        self.retired.push((previous, ends(extents)));
        self.shrink_to(extents);
    }

    /// Limits the cutoffs to the messages that NATS still has. After a loss, it reuses sequence numbers.
    pub(super) fn shrink_to(&mut self, extents: &Extents) {
        let retired = self.retired.iter_mut().map(|(_, cutoffs)| cutoffs);
        for cutoffs in retired.chain(&mut self.unsigned) {
            cutoffs.retain(|stream, last| {
                extents.get(stream).is_some_and(|extent| {
                    *last = (*last).min(*extent.end());
                    extent.contains(last)
                })
            });
        }
    }

    pub(super) const fn requires_signatures(&self) -> bool {
        self.unsigned.is_some()
    }

    /// Returns true if a message precedes the end of the unsigned ones, or the retirement of a key that has signed it.
    pub(super) fn is_history(
        &self,
        stream: &str,
        sequence: u64,
        is_signed_by: impl Fn(&Key) -> bool,
    ) -> bool {
        let covers = |cutoffs: &Cutoffs| cutoffs.get(stream).is_some_and(|last| sequence <= *last);
        self.unsigned.as_ref().is_some_and(covers)
            || self
                .retired
                .iter()
                .any(|(key, cutoffs)| covers(cutoffs) && is_signed_by(key))
    }

    /// Returns an encoded [`Record`], or `None` if the system has no random numbers.
    pub(super) fn encrypt(&self, recipients: &[Key]) -> Option<Vec<u8>> {
        let copy = |key: &Key| {
            let mut nonce = [0; NONCE_LEN];
            fill_random(&mut nonce).ok()?;
            let mut bytes = postcard::to_vec(self).ok()?;
            let unique = Nonce::assume_unique_for_key(nonce);
            key.cipher()?
                .seal_in_place_append_tag(unique, Aad::empty(), &mut bytes)
                .ok()?;
            Some((nonce, bytes))
        };

        let record = Record {
            copies: recipients.iter().map(copy).collect::<Option<_>>()?,
            revocations: self
                .retired
                .iter()
                .map(|(key, _)| key.revocation())
                .collect(),
        };
        postcard::to_vec(&record).ok()
    }

    fn has_retired(&self, key: &Key) -> bool {
        self.retired.iter().any(|(retired, _)| retired == key)
    }
}

/// A keyring as NATS stores it.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Record {
    copies: Vec<([u8; NONCE_LEN], Vec<u8>)>,
    revocations: Vec<Vec<u8>>,
}

impl Record {
    /// Returns true if exactly these keys have a copy.
    pub(super) fn is_for(&self, recipients: &[Key]) -> bool {
        self.copies.len() == recipients.len()
            && recipients.iter().all(|key| self.decrypt(key).is_some())
    }

    fn decrypt(&self, key: &Key) -> Option<Keyring> {
        let cipher = key.cipher()?;
        self.copies.iter().cloned().find_map(|(nonce, mut bytes)| {
            let nonce = Nonce::assume_unique_for_key(nonce);
            postcard::from_bytes(cipher.open_in_place(nonce, Aad::empty(), &mut bytes).ok()?).ok()
        })
    }
}

fn ends(extents: &Extents) -> Cutoffs {
    extents
        .iter()
        .map(|(stream, extent)| (stream.clone(), *extent.end()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the keys of a process whose file has had these contents, which commas separate.
    fn own(files: &str) -> OwnKeys {
        let mut own = OwnKeys::default();
        for file in files.split(',') {
            own.replace(file.split_whitespace().map(Key::of).collect());
        }
        own
    }

    fn log_until(last: u64) -> Extents {
        [("log".to_owned(), 1..=last)].into()
    }

    /// Returns the keyrings before and after a rotation.
    fn rotation() -> [Keyring; 2] {
        let mut before = Keyring::new(Key::of("old"));
        before.require_signatures(&log_until(10));
        let mut after = Keyring {
            generation: 1,
            ..before.clone()
        };
        after.rotate(Key::of("new"), &log_until(20));
        [before, after]
    }

    #[test]
    fn only_a_current_secret_opens_the_keyring() {
        let [before, after] = &rotation();
        let forged = &Keyring {
            generation: 9,
            ..before.clone()
        };
        for (files, stored, known, expected) in [
            ("old", None, None, "missing"),
            ("new old", Some(before), None, "open"),
            ("", Some(before), None, "foreign"),
            ("other", Some(before), None, "foreign"),
            ("old, other", Some(before), Some(before), "foreign"),
            ("old, other", None, Some(before), "foreign"),
            ("old, new old, new", Some(before), Some(before), "open"),
            ("old", Some(after), Some(before), "retired"),
            ("new", None, Some(after), "lost"),
            ("new old", Some(before), Some(after), "lost"),
            ("new old, new", Some(forged), Some(after), "lost"),
        ] {
            let stored =
                stored.and_then(|keyring| keyring.encrypt(std::slice::from_ref(&keyring.current)));
            let found = match own(files).look_up(stored.as_deref(), known) {
                Lookup::Open(..) => "open",
                Lookup::Missing => "missing",
                Lookup::Lost(_) => "lost",
                Lookup::Retired => "retired",
                Lookup::Foreign => "foreign",
            };
            assert_eq!(found, expected, "{files}");
        }
    }

    #[test]
    fn old_messages_count_only_up_to_their_cutoff() {
        let [_, mut keyring] = rotation();
        let counts = |keyring: &Keyring| {
            ["other", "old"].map(Key::of).map(|signer| {
                (1..30)
                    .filter(|sequence| keyring.is_history("log", *sequence, |key| *key == signer))
                    .count()
            })
        };
        assert_eq!(counts(&keyring), [10, 20]);
        keyring.shrink_to(&log_until(15));
        assert_eq!(counts(&keyring), [10, 15]);
        keyring.shrink_to(&Extents::new());
        assert_eq!(counts(&keyring), [0, 0]);
    }

    #[test]
    fn a_server_with_an_outdated_file_does_not_readmit_a_retired_secret() {
        let [before, after] = rotation();
        let copies = |files, keyring| own(files).recipients(keyring, &Record::default()).len();
        assert_eq!(copies("new old", &before), 2);
        assert_eq!(copies("old new", &after), 1);
    }
}
