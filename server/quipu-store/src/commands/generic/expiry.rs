//! `EXPIRE`, `PERSIST`, `TTL` and their variants.

use crate::causal::real_expiry;
use crate::keyspace::{Content, NEVER};
use crate::protocol::{Args, Output, Result, Unit, integer, is, reply};
use crate::store::class::GENERIC;
use crate::store::{Store, Ttl};

/// The options of `EXPIRE`: `NX`, `XX`, `GT` and `LT`, in this order.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "one for each option")]
struct Conditions {
    if_persistent: bool,
    if_expiring: bool,
    if_later: bool,
    if_earlier: bool,
}

impl Conditions {
    fn parse(options: Args<'_>) -> Result<Self> {
        let mut conditions = Self::default();
        for option in options {
            let condition = match () {
                () if is(option, "nx") => &mut conditions.if_persistent,
                () if is(option, "xx") => &mut conditions.if_expiring,
                () if is(option, "gt") => &mut conditions.if_later,
                () if is(option, "lt") => &mut conditions.if_earlier,
                () => {
                    return Err(format!(
                        "ERR Unsupported option {}",
                        String::from_utf8_lossy(option)
                    )
                    .into());
                }
            };
            *condition = true;
        }

        if conditions.if_persistent
            && (conditions.if_expiring || conditions.if_later || conditions.if_earlier)
        {
            return Err(
                "ERR NX and XX, GT or LT options at the same time are not compatible".into(),
            );
        }
        if conditions.if_later && conditions.if_earlier {
            return Err("ERR GT and LT options at the same time are not compatible".into());
        }
        Ok(conditions)
    }

    /// Returns true if the expiry may change from `current` to `new`. No expiry is [`NEVER`], which is later than
    /// any other.
    const fn allow(&self, current: u64, new: u64) -> bool {
        let has_expiry = current != NEVER;
        !(self.if_persistent && has_expiry
            || self.if_expiring && !has_expiry
            || self.if_later && new <= current
            || self.if_earlier && new >= current)
    }
}

/// `EXPIRE`, `PEXPIRE`, `EXPIREAT` and `PEXPIREAT`. `command` is the name for errors. An expiry in the past deletes
/// the key, except in a command that a migration replays, whose TTL is held.
pub(crate) fn expire(
    store: &mut Store,
    args: Args<'_>,
    unit: Unit,
    command: &str,
    out: &mut dyn Output,
) -> Result {
    let conditions = Conditions::parse(&args[2..])?;
    let time = integer(args[1])?;
    let expiry = unit.expiry(time, store.now(), command)?;

    let key = args[0];
    let Some(current) = store.get(key).map(Content::expiry) else {
        return reply(out, 0_i64);
    };
    let allowed = conditions.allow(real_expiry(current), expiry);
    if allowed {
        let still_exists = store.expire_at(key, expiry);
        store.raise(GENERIC, if still_exists { "expire" } else { "del" }, key);
    }
    reply(out, allowed)
}

pub(crate) fn persist(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let had_expiry = store.persist(args[0]);
    if had_expiry {
        store.raise(GENERIC, "persist", args[0]);
    }
    reply(out, had_expiry)
}

/// `TTL`, `PTTL`, `EXPIRETIME` and `PEXPIRETIME`. Replies with -1 if there is no expiry, or -2 if there is no key.
/// Times are rounded to the nearest unit.
pub(crate) fn ttl(store: &Store, args: Args<'_>, unit: Unit, out: &mut dyn Output) -> Result {
    let ttl: i64 = match store.ttl(args[0]) {
        Ttl::Missing => -2,
        Ttl::Never => -1,
        Ttl::Until(expiry) => {
            let from = if unit.from_now { store.now() } else { 0 };
            let millis = i64::try_from(expiry.saturating_sub(from)).unwrap_or(i64::MAX);
            millis.saturating_add(unit.millis / 2) / unit.millis
        }
    };
    reply(out, ttl)
}
