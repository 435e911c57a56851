//! The keys that live through both ageing tests: at least one of every data type. Their content stays bounded, so their
//! memory must too.

/// A key, the bytes that it may take, the bytes that each start may add, and the commands of one write. In those, `@`
/// is the key, and `#` the number of the write.
///
/// The limits leave room for the sums of an outage, which cannot be folded, and for the IDs of a day.
#[rustfmt::skip]
const KEYS: &[(&str, usize, usize, &str)] = &[
    ("aged:string", 1000, 0, "SET @ value-#"),
    ("aged:edited", 4000, 0, "SETRANGE @ 3 #"),
    ("aged:bitmap", 4000, 0, "SETBIT @ 7 1; SETBIT @ 3 0"),
    ("aged:counter", 3000, 0, "INCR @"),
    ("aged:fraction", 4500, 0, "INCRBYFLOAT @ 0.5"),
    ("aged:ids", 9000, 0, "QUIPU.INCRBY @ 1 ID #"),
    ("aged:transactions", 16_000, 0, "MULTI; QUIPU.ONCE @ #; INCR @; EXEC"),
    ("aged:offset", 1000, 0, "QUIPU.FROM @ 1#"),
    ("aged:window", 4500, 0, "QUIPU.WINDOW ADD @ 1"),
    // A stock keeps the share of each replaced disk until it is reclaimed.
    ("aged:stock", 6000, 4, "QUIPU.STOCK ADD @ 1; QUIPU.STOCK TAKE @ 1"),
    ("aged:hash", 5000, 0, "HSET @ name #; HINCRBY @ count 1"),
    ("aged:set", 1000, 0, "SADD @ kept #; SREM @ #"),
    ("aged:scores", 5000, 0, "ZADD @ # written; ZINCRBY @ 1 counted"),
    ("aged:list", 1000, 0, "RPUSH @ #; LTRIM @ -3 -1"),
    ("aged:stream", 4000, 0, "XADD @ MAXLEN 3 * number #"),
    ("aged:viewers", 13_000, 0, "PFADD @ a# b# c# d# e# f# g# h# i# j# k# l#"),
    // The bytes are those of a counter of the library.
    ("aged:state", 1000, 0, "QUIPU.STATE JOIN @ \x01\x03\x02\x03ada\x01\x05\x00\x03bob\x01\x00\x02"),
];

/// Returns the commands that write to each key once. `number` must grow with each call.
pub(super) fn writes(number: usize) -> impl Iterator<Item = String> {
    KEYS.iter().flat_map(move |(key, _, _, lines)| {
        lines
            .split("; ")
            .map(move |line| line.replace('@', key).replace('#', &number.to_string()))
    })
}

/// Checks the memory of each key after a number of starts, and returns the sizes. `call` returns the integer reply to a
/// command.
pub(super) fn check_memory(
    starts: usize,
    mut call: impl FnMut(&str) -> Option<usize>,
) -> Result<String, String> {
    let mut sizes = Vec::new();
    let mut grown: Vec<&str> = Vec::new();
    for (key, max, per_start, _) in KEYS {
        let bytes = call(&format!("MEMORY USAGE {key} SAMPLES 0"))
            .ok_or_else(|| format!("{key} is missing"))?;
        sizes.push(format!("{key} {bytes}"));
        grown.extend((bytes > max + starts * per_start).then_some(*key));
    }

    let sizes = format!("bytes after {starts} starts: {}", sizes.join(", "));
    if grown.is_empty() {
        Ok(sizes)
    } else {
        Err(format!("{grown:?} have grown; {sizes}"))
    }
}
