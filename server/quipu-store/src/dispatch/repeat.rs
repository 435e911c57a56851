//! The writes that a [count](crate::types::transaction) may contain, and their replies when it is repeated.

use super::spec::CommandSpec;
use crate::commands::counter::{decimal_sum, integer_sum, windows};
use crate::number::{Number, parse_integer};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, float, is, reply};
use crate::store::Store;
use crate::types::{Kind, SortedSet, Visible};

/// A function that replies to a write without making it.
type Repetition = fn(&mut Store, Args<'_>, &mut dyn Output) -> Result;

/// The options of `SET` that neither make it conditional nor change its reply.
const TTL_OPTIONS: [&str; 5] = ["ex", "px", "exat", "pxat", "keepttl"];

impl CommandSpec {
    /// Replies to a write of a repeated count, and changes nothing.
    #[cold]
    pub(super) fn repeat(&self, store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
        let repetition = self
            .repetition(args)
            .or_else(|| self.local_repetition(args))
            .ok_or("ERR this command needs QUIPU.ONCE with DECIDE")?;
        repetition(store, args, out)
    }

    /// Returns the stand-in for a write that two sites may both make: an increment, which a correction can subtract,
    /// or an idempotent write. An increment then replies with the current value.
    pub(crate) fn repetition(&self, args: &[impl AsRef<[u8]>]) -> Option<Repetition> {
        let has = |at: usize, word| args.get(at).is_some_and(|arg| is(arg.as_ref(), word));
        let is_plain_set = || {
            args.len() == 2
                || args.len() <= 4 - usize::from(has(2, "keepttl"))
                    && TTL_OPTIONS.iter().any(|it| has(2, it))
        };

        Some(match self.name {
            "incr" | "decr" | "incrby" | "decrby" | "quipu.incrby" => |store, args, out| {
                let value = string(store, args[0])?;
                reply(
                    out,
                    integer_sum(value.as_ref(), 0, ErrorReply::NOT_INTEGER)?,
                )
            },
            "hincrby" => |store, args, out| {
                let value = store.field(args[0], args[1])?;
                reply(
                    out,
                    integer_sum(value.as_ref(), 0, ErrorReply::FIELD_NOT_INTEGER)?,
                )
            },
            "incrbyfloat" => |store, args, out| {
                let value = string(store, args[0])?;
                let sum = decimal_sum(value.as_ref(), &Number::ZERO, ErrorReply::NOT_FLOAT)?;
                reply(out, sum.to_string())
            },
            "hincrbyfloat" => |store, args, out| {
                let value = store.field(args[0], args[1])?;
                let sum = decimal_sum(value.as_ref(), &Number::ZERO, ErrorReply::FIELD_NOT_FLOAT)?;
                reply(out, sum.to_string())
            },
            "zincrby" => |store, args, out| {
                let set = store.part::<SortedSet>(args[0])?;
                out.double(set.and_then(|set| set.score(args[2])).unwrap_or(0.0));
                Ok(())
            },
            "quipu.window" => |store, args, out| match *args {
                [action, key, ..] if is(action, "add") => {
                    windows::window(store, &[b"count", key], out)
                }
                _ => windows::window(store, args, out),
            },
            "pfadd" | "sadd" | "setbit" | "hset" | "expire" | "pexpire" | "expireat"
            | "pexpireat" => |_, _, out| reply(out, 0_i64),
            "set" if !is_plain_set() => return None,
            "set" | "setex" | "psetex" | "hmset" => |_, _, out| reply(out, OK),
            _ => return None,
        })
    }

    /// Like [`Self::repetition`], for the further idempotent writes that the option `LOCAL` allows. Without it they make a
    /// decision.
    pub(crate) fn local_repetition(&self, args: &[impl AsRef<[u8]>]) -> Option<Repetition> {
        let words = || args.iter().skip(1).map(AsRef::as_ref);
        let increments = || {
            let mut options = words().take_while(|word| float(word).is_none());
            options.any(|word| is(word, "incr"))
        };
        // Only a range that leaves a fixed number of members has no effect the second time.
        let is_trim = || match words().map(parse_integer).collect::<Vec<_>>()[..] {
            [Some(start), Some(stop)] => start >= 0 && stop < 0,
            _ => false,
        };

        Some(match self.name {
            "zadd" if increments() => return None,
            "zremrangebyrank" if !is_trim() => return None,
            "zadd" | "geoadd" | "del" | "unlink" | "persist" | "srem" | "hdel" | "zrem"
            | "zremrangebyscore" | "zremrangebylex" | "zremrangebyrank" => {
                |_, _, out| reply(out, 0_i64)
            }
            "mset" => |_, _, out| reply(out, OK),
            "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" | "hpersist" => |_, args, out| {
                let keyword = args.iter().skip(1).position(|word| is(word, "fields"));
                let fields = keyword
                    .and_then(|at| args.get(at + 3..))
                    .ok_or(ErrorReply::SYNTAX)?;
                out.array(fields.len());
                for _ in fields {
                    out.integer(0);
                }
                Ok(())
            },
            _ => return None,
        })
    }
}

fn string<'a>(store: &'a Store, key: &[u8]) -> Result<Option<Visible<'a>>> {
    let content = store.of_kind(key, Kind::String)?;
    Ok(content.map(|content| content.visible(&store.history)))
}
