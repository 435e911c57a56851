//! The flags of a command, as bits. [`NAMES`] lists the flags that Redis defines. The remaining flags tell
//! the server how to treat the command.

/// A set of flags.
pub type Flags = u64;

/// Changes data.
pub const WRITE: Flags = 1;
/// Reads keys, and changes none.
pub const READ: Flags = 1 << 1;
/// Can need more memory, so it is refused when memory is full.
pub const DENY_OOM: Flags = 1 << 2;
/// Is meant for operators.
pub const ADMIN: Flags = 1 << 3;
/// Belongs to Pub/Sub.
pub const PUBSUB: Flags = 1 << 4;
/// Is not allowed in the scripts of Redis 7.0.
pub const NO_SCRIPT: Flags = 1 << 5;
/// Can wait. [`CommandSpec::blocks`](super::CommandSpec::blocks) sets it.
pub const BLOCKING: Flags = 1 << 6;
/// Is allowed while Redis loads its data.
pub const LOADING: Flags = 1 << 7;
/// Is allowed on a stale replica of Redis.
pub const STALE: Flags = 1 << 8;
/// Is sent to `MONITOR` before it runs, so that it precedes the commands that it calls.
pub const SKIP_MONITOR: Flags = 1 << 9;
/// Is left out of Redis's slow log.
pub const SKIP_SLOWLOG: Flags = 1 << 10;
/// Takes at most logarithmic time for each argument.
pub const FAST: Flags = 1 << 11;
/// Is allowed before the client has logged in.
pub const NO_AUTH: Flags = 1 << 12;
/// Can be called without keys.
pub const NO_MANDATORY_KEYS: Flags = 1 << 13;
/// Is refused while a replica of Redis loads data in the background.
pub const NO_ASYNC_LOADING: Flags = 1 << 14;
/// Is refused in a transaction.
pub const NO_MULTI: Flags = 1 << 15;
/// Has keys whose positions depend on the arguments. The key specifications set it.
pub const MOVABLE_KEYS: Flags = 1 << 16;
/// Is allowed while a script is busy.
pub const ALLOW_BUSY: Flags = 1 << 17;

/// The names that `COMMAND` reports for the lowest bits.
#[rustfmt::skip]
pub const NAMES: [&str; 18] = [
    "write", "readonly", "denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale",
    "skip_monitor", "skip_slowlog", "fast", "no_auth", "no_mandatory_keys", "no_async_loading", "no_multi",
    "movablekeys", "allow_busy",
];

/// Has subcommands.
pub const CONTAINER: Flags = 1 << 32;
/// Is named `container|subcommand`. The table of commands sets it.
pub const SUBCOMMAND: Flags = 1 << 33;
/// Can send something to other sites, although it is not a [`WRITE`]: a script's changes, or a message.
pub const MAY_REPLICATE: Flags = 1 << 34;
/// Takes constant time, apart from the length of a string and the number of arguments. The slow log need not measure
/// a short call.
pub const CONSTANT: Flags = 1 << 35;
/// Does not count as a use of its keys, for eviction.
pub const NO_TOUCH: Flags = 1 << 36;
/// Counts as a use of its keys even after `CLIENT NO-TOUCH`.
pub const TOUCH: Flags = 1 << 37;
/// Reads elements by their order. In a transaction, it amounts to a pop even after the removal of elements.
pub const SELECTS: Flags = 1 << 38;
/// Decides whether the rest of its transaction runs, if it has more arguments than a key.
pub const BEGINS_BATCH: Flags = 1 << 40;
/// Moves a home when it runs at the home.
pub const MOVES_HOME: Flags = 1 << 41;
/// Runs at once in a transaction, and is not queued.
pub const NO_QUEUE: Flags = 1 << 42;
/// Runs the queued commands of a transaction.
pub const RUNS_QUEUE: Flags = 1 << 43;
/// Is allowed in RESP2 while the client has subscriptions.
pub const ALLOW_SUBSCRIBED: Flags = 1 << 44;
/// Is allowed while `CLIENT PAUSE` holds all commands.
pub const ALLOW_PAUSED: Flags = 1 << 45;
/// Is allowed while a script is busy, unlike in Redis.
pub const BESIDE_SCRIPTS: Flags = 1 << 46;
/// Is refused while the site loads a snapshot, so that health checks see that it is not ready.
pub const NEEDS_DATA: Flags = 1 << 47;
/// Waits while the site awaits a peer's time after a start or a long pause, as all commands on keys do.
pub const NEEDS_CLOCK: Flags = 1 << 48;
/// Is followed by messages, a file or nothing instead of a reply.
pub const NO_REPLY: Flags = 1 << 49;
/// Is not shown by `MONITOR`, unless its handler does that itself, as that of `EXEC` does.
pub const UNMONITORED: Flags = 1 << 50;
/// Has only the ACL categories that its entry lists, and not those that its group and flags imply.
pub(super) const OWN_CATEGORIES: Flags = 1 << 51;
/// Does not reset the effect of a preceding `CLIENT CACHING`.
pub const KEEPS_CACHING: Flags = 1 << 52;
/// Changes elements that it finds by their positions, so its effect depends on the order of other writes.
pub const BY_POSITION: Flags = 1 << 53;
/// Only reads the keys that it declares, and its reply depends on neither the clock nor the site. On a strong key, it
/// needs [no entry in the log](crate::strong_reads).
pub const PLAIN_READ: Flags = 1 << 54;

/// Lists or changes homes or modes. No mode applies to it, so that it works while a home is lost.
pub const CONFIGURES: Flags = 1 << 60;

/// Does not depend on keys, so it need not wait for the forwarded commands of its connection.
pub const BESIDE_FORWARDED: Flags = 1 << 61;

/// Makes a later transaction depend on the changes of its keys from now on.
pub const WATCHES: Flags = 1 << 62;
