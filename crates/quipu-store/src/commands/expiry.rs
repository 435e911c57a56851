//! `EXPIRE` and other commands for expiries.

#![expect(clippy::unnecessary_wraps, reason = "all commands have one signature")]

use super::{Arguments, Failure, integer, is};
use crate::expiries::NEVER;
use crate::store::real_expiry;
use crate::{Output, Store};

/// The form of a time argument: its unit, and whether it counts from now or from 1970.
#[derive(Clone, Copy)]
pub(super) struct Unit {
    pub(super) millis: i64,
    pub(super) from_now: bool,
}

pub(super) const SECONDS: Unit = Unit { millis: 1000, from_now: true };
pub(super) const MILLIS: Unit = Unit { millis: 1, from_now: true };
pub(super) const SECONDS_AT: Unit = Unit { millis: 1000, from_now: false };
pub(super) const MILLIS_AT: Unit = Unit { millis: 1, from_now: false };

impl Unit {
    /// Returns the expiry in milliseconds since 1970. Earlier times become 0.
    pub(super) fn expiry(self, time: i64, now: u64, command: &str) -> Result<u64, Failure> {
        let from = if self.from_now { i64::try_from(now).unwrap_or(i64::MAX) } else { 0 };
        let millis = time.checked_mul(self.millis).and_then(|millis| millis.checked_add(from));
        let millis = millis.ok_or_else(|| Failure::expire_time(command))?;
        Ok(u64::try_from(millis).unwrap_or(0))
    }
}

pub(super) fn expire(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    set_expiry(store, arguments, SECONDS, "expire", out)
}

pub(super) fn pexpire(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    set_expiry(store, arguments, MILLIS, "pexpire", out)
}

pub(super) fn expireat(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    set_expiry(store, arguments, SECONDS_AT, "expireat", out)
}

pub(super) fn pexpireat(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    set_expiry(store, arguments, MILLIS_AT, "pexpireat", out)
}

/// Conditions of `EXPIRE`.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "one for each option")]
struct Conditions {
    none: bool,
    some: bool,
    later: bool,
    earlier: bool,
}

impl Conditions {
    fn parse(options: Arguments<'_>) -> Result<Self, Failure> {
        let mut conditions = Self::default();
        for option in options {
            let condition = match () {
                () if is(option, "nx") => &mut conditions.none,
                () if is(option, "xx") => &mut conditions.some,
                () if is(option, "gt") => &mut conditions.later,
                () if is(option, "lt") => &mut conditions.earlier,
                () => {
                    let option = String::from_utf8_lossy(option);
                    return Err(Failure::unsupported_option(&option));
                }
            };
            *condition = true;
        }
        if conditions.none && (conditions.some || conditions.later || conditions.earlier) {
            return Err(Failure::new("ERR NX and XX, GT or LT options at the same time are not compatible"));
        }
        if conditions.later && conditions.earlier {
            return Err(Failure::new("ERR GT and LT options at the same time are not compatible"));
        }
        Ok(conditions)
    }

    /// A key without an expiry counts as one whose expiry never comes.
    const fn allow(&self, current: u64, new: u64) -> bool {
        let has_one = current != NEVER;
        !(self.none && has_one
            || self.some && !has_one
            || self.later && new <= current
            || self.earlier && new >= current)
    }
}

fn set_expiry(
    store: &mut Store,
    arguments: Arguments<'_>,
    unit: Unit,
    command: &str,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    let conditions = Conditions::parse(&arguments[2..])?;
    let time = integer(arguments[1])?;
    let expiry = unit.expiry(time, store.now(), command)?;
    let key = arguments[0];
    let Some(current) = store.get(key).map(crate::content::Content::expiry) else {
        out.integer(0);
        return Ok(());
    };
    let allowed = conditions.allow(real_expiry(current), expiry);
    if allowed {
        store.expire_at(key, expiry);
    }
    out.integer(i64::from(allowed));
    Ok(())
}

impl Store {
    /// Returns the keys that expired after `since` and up to `until`, unless they were removed.
    pub fn expired(&self, since: u64, until: u64) -> Vec<Vec<u8>> {
        if since < until { self.keys.due(since, until).map(<[u8]>::to_vec).collect() } else { Vec::new() }
    }

    /// Sets an expiry. If the expiry has passed, the key is removed at once.
    pub(super) fn expire_at(&mut self, key: &[u8], expiry: u64) {
        let expiry = self.held(expiry);
        if expiry <= self.now() {
            self.clear(key);
        } else {
            self.set_expiry(key, expiry);
        }
    }

    /// Removes the expiry of a key. Returns false if there is none.
    pub(super) fn persist(&mut self, key: &[u8]) -> bool {
        let has_expiry = self.get(key).is_some_and(|content| content.expiry() != NEVER);
        if has_expiry {
            self.set_expiry(key, NEVER);
        }
        has_expiry
    }
}

pub(super) fn persist(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    out.integer(i64::from(store.persist(arguments[0])));
    Ok(())
}

pub(super) fn ttl(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result<(), Failure> {
    tell(store, arguments, SECONDS, out)
}

pub(super) fn pttl(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result<(), Failure> {
    tell(store, arguments, MILLIS, out)
}

pub(super) fn expiretime(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    tell(store, arguments, SECONDS_AT, out)
}

pub(super) fn pexpiretime(
    store: &mut Store,
    arguments: Arguments<'_>,
    out: &mut dyn Output,
) -> Result<(), Failure> {
    tell(store, arguments, MILLIS_AT, out)
}

/// Replies with the expiry, -1 if there is none, or -2 if there is no key. A remaining time is rounded to the nearest
/// unit.
fn tell(store: &Store, arguments: Arguments<'_>, unit: Unit, out: &mut dyn Output) -> Result<(), Failure> {
    let answer = match store.get(arguments[0]).map(crate::content::Content::expiry) {
        None => -2,
        Some(NEVER) => -1,
        Some(expiry) => {
            let from = if unit.from_now { store.now() } else { 0 };
            let millis = i64::try_from(real_expiry(expiry).saturating_sub(from)).unwrap_or(i64::MAX);
            let half = if unit.from_now { unit.millis / 2 } else { 0 };
            millis.saturating_add(half) / unit.millis
        }
    };
    out.integer(answer);
    Ok(())
}
