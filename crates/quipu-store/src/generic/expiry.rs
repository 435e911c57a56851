//! `EXPIRE` and other commands for expiries.

#![expect(clippy::unnecessary_wraps, reason = "all commands have one signature")]

use crate::keyspace::NEVER;
use crate::protocol::{
    Arguments, Failure, MILLIS, MILLIS_AT, Output, Result, SECONDS, SECONDS_AT, Unit, integer, is,
};
use crate::store::{Store, real_expiry};

pub(crate) fn expire(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    set_expiry(store, arguments, SECONDS, "expire", out)
}

pub(crate) fn pexpire(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    set_expiry(store, arguments, MILLIS, "pexpire", out)
}

pub(crate) fn expireat(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    set_expiry(store, arguments, SECONDS_AT, "expireat", out)
}

pub(crate) fn pexpireat(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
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
    fn parse(options: Arguments<'_>) -> Result<Self> {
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
) -> Result {
    let conditions = Conditions::parse(&arguments[2..])?;
    let time = integer(arguments[1])?;
    let expiry = unit.expiry(time, store.now(), command)?;
    let key = arguments[0];
    let Some(current) = store.get(key).map(crate::keyspace::content::Content::expiry) else {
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
    pub(crate) fn expire_at(&mut self, key: &[u8], expiry: u64) {
        let expiry = self.held(expiry);
        if expiry <= self.now() {
            self.clear(key);
        } else {
            self.set_expiry(key, expiry);
        }
    }

    /// Removes the expiry of a key. Returns false if there is none.
    pub(crate) fn persist(&mut self, key: &[u8]) -> bool {
        let has_expiry = self.get(key).is_some_and(|content| content.expiry() != NEVER);
        if has_expiry {
            self.set_expiry(key, NEVER);
        }
        has_expiry
    }
}

pub(crate) fn persist(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    out.integer(i64::from(store.persist(arguments[0])));
    Ok(())
}

pub(crate) fn ttl(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    tell(store, arguments, SECONDS, out)
}

pub(crate) fn pttl(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    tell(store, arguments, MILLIS, out)
}

pub(crate) fn expiretime(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    tell(store, arguments, SECONDS_AT, out)
}

pub(crate) fn pexpiretime(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    tell(store, arguments, MILLIS_AT, out)
}

/// Replies with the expiry, -1 if there is none, or -2 if there is no key. A remaining time is rounded to the nearest
/// unit.
fn tell(store: &Store, arguments: Arguments<'_>, unit: Unit, out: &mut dyn Output) -> Result {
    let answer = match store.get(arguments[0]).map(crate::keyspace::content::Content::expiry) {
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
