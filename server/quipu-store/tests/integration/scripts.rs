//! Scripts with the replies that Redis gives to them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{
    Caller, CommandSpec, Database, DirectCaller, Gauges, Output, Replies, Reply, Script, Store,
    execute,
};

/// Alternating lines: a script, and the reply that Redis gave to it.
const RECORDED: &str = include_str!("../scripts/recorded.txt");

fn store() -> Store {
    Store::new(ReplicaId::new(NodeName::new("paris"), 1), 7)
}

fn run(store: &mut Store, args: &[&[u8]]) -> Reply {
    let mut replies = Replies::default();
    execute(store, Database::STORED, args, &mut replies);
    replies.take().remove(0)
}

/// Formats a reply like those in [`RECORDED`].
fn show(reply: &Reply) -> String {
    match reply {
        Reply::Status(text) => format!("+{text}"),
        Reply::Error(text) => format!("-{text}"),
        Reply::Integer(number) => number.to_string(),
        Reply::Bulk(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        Reply::Null => "nil".to_owned(),
        Reply::Array(parts) => format!(
            "[{}]",
            parts.iter().map(show).collect::<Vec<_>>().join(", ")
        ),
    }
}

#[test]
fn replies_are_those_of_redis() {
    let lines: Vec<&str> = RECORDED
        .lines()
        .filter(|line| !line.starts_with("# "))
        .collect();
    let mut mismatches = Vec::new();
    for pair in lines.chunks(2) {
        let script = pair[0];
        let wanted = pair[1].trim_start();
        let reply = run(
            &mut store(),
            &[b"EVAL", script.as_bytes(), b"1", b"key", b"a", b"5"],
        );
        if show(&reply) != wanted {
            mismatches.push(format!(
                "{script}\n  Redis {wanted}\n  here  {}",
                show(&reply)
            ));
        }
    }

    assert!(
        mismatches.is_empty(),
        "{} of {} replies differ:\n{}",
        mismatches.len(),
        lines.len() / 2,
        mismatches.join("\n")
    );
}

/// Runs scripts that try to change global state, and then one that would see any such change.
#[test]
fn scripts_leave_nothing_behind() {
    let mut store = store();
    for script in [
        "string.rep = nil",
        "getmetatable('').__index = nil",
        "getmetatable(_G).__index = nil",
        "rawset(_G, 'left', 1)",
        "rawset(string, 'left', 1)",
        "table.insert(table, 'left')",
        "setmetatable(string, {__index = function() return 1 end})",
        "redis.call = nil",
        "redis.setresp(3)",
        "cjson.encode_sparse_array(true)",
        "KEYS[7] = 'left'",
    ] {
        run(&mut store, &[b"EVAL", script.as_bytes(), b"0"]);
    }

    let check = "return {('ab'):rep(2), tostring(rawget(_G, 'left')), tostring(rawget(string, 'left')), #table, \
                 tostring(string.left), type(redis.call), type(redis.call('get', 'none')), \
                 tostring(pcall(cjson.encode, {[100] = 1})), tostring(KEYS[7])}";
    let reply = run(&mut store, &[b"EVAL", check.as_bytes(), b"0"]);
    let wanted = r#"["abab", "nil", "nil", 0, "nil", "function", "boolean", "false", "nil"]"#;
    assert_eq!(show(&reply), wanted);
}

/// A seed of a simulation must give the same run alone as after other seeds.
#[test]
fn the_first_store_of_a_thread_draws_the_same_numbers_as_later_ones() {
    let draw = || {
        show(&run(
            &mut store(),
            &[b"EVAL", b"return math.random(1e9)", b"0"],
        ))
    };
    let (first, second) = std::thread::spawn(move || (draw(), draw())).join().unwrap();
    assert_eq!(first, second);
}

#[test]
fn all_changes_of_a_script_are_one_frame() {
    let mut store = store();
    let script = b"for i = 1, 100 do redis.call('set', 'key' .. i, i) end error('later')";
    assert!(matches!(
        run(&mut store, &[b"EVAL", script, b"0"]),
        Reply::Error(_)
    ));
    let frames: Vec<_> = store.take_frames().collect();
    assert_eq!(frames.len(), 1);

    let mut other = Store::new(ReplicaId::new(NodeName::new("tokyo"), 1), 8);
    other.receive(&frames[0].bytes).unwrap();
    assert_eq!(run(&mut other, &[b"DBSIZE"]), Reply::Integer(100));
}

#[test]
fn known_scripts_run_by_their_hash() {
    let mut store = store();
    let hash = Script::load(&mut store, b"return ARGV[1]").unwrap();
    let call = |store: &mut Store, hash: &[u8]| show(&run(store, &[b"EVALSHA", hash, b"0", b"x"]));
    assert_eq!(call(&mut store, &hash), "\"x\"");
    assert_eq!(call(&mut store, &hash.to_ascii_uppercase()), "\"x\"");
    assert!(store.scripts.text(&hash).is_some() && store.scripts.text(b"none").is_none());
    assert_eq!(
        call(&mut store, b"none"),
        "-NOSCRIPT No matching script. Please use EVAL."
    );

    Script::forget_all(&mut store);
    assert!(call(&mut store, &hash).starts_with("-NOSCRIPT"));
    assert!(
        Script::load(&mut store, b"return (")
            .unwrap_err()
            .as_str()
            .starts_with("ERR Error compiling script")
    );
}

/// Random values survive `cjson` and `cmsgpack`, and random bytes do no harm.
#[test]
#[ignore = "slow: many seeds"]
fn values_round_trip_through_cjson_and_cmsgpack() {
    let script = r"
        math.randomseed(ARGV[1])
        local function text(most)
            local bytes = {}
            for i = 1, math.random(0, most) do bytes[i] = string.char(math.random(0, 127)) end
            return table.concat(bytes)
        end
        local function value(depth)
            local kind = math.random(depth > 0 and 7 or 5)
            if kind == 1 then return math.random(-1000, 1000) / 8 end
            if kind == 2 then return math.random(0, 2^31 - 1) * math.random(-9, 9) end
            if kind == 3 then return text(40) end
            if kind <= 5 then return kind == 4 end
            local t = {}
            for i = 1, math.random(20) do
                if kind == 6 then t[i] = value(depth - 1) else t['k' .. text(5)] = value(depth - 1) end
            end
            return t
        end
        local function same(a, b)
            if type(a) ~= 'table' or type(b) ~= 'table' then return a == b end
            for k, v in pairs(a) do if not same(v, b[k]) then return false end end
            for k in pairs(b) do if a[k] == nil then return false end end
            return true
        end
        for i = 1, 20 do
            local v = value(3)
            if not same(v, cjson.decode(cjson.encode(v))) then return 'cjson: ' .. cjson.encode(v) end
            if not same(v, cmsgpack.unpack(cmsgpack.pack(v))) then return 'cmsgpack: ' .. cjson.encode(v) end
            local damaged = cmsgpack.pack(v):gsub('.', function(c) if math.random(20) == 1 then return text(2) end end)
            pcall(cmsgpack.unpack, damaged)
            pcall(cjson.decode, (cjson.encode(v):gsub('.', function(c) if math.random(20) == 1 then return text(2) end end)))
            pcall(struct.unpack, text(8), damaged)
        end
        return 'fine'";
    let mut store = store();
    for seed in 0..20 {
        let seed = seed.to_string();
        let reply = run(
            &mut store,
            &[b"EVAL", script.as_bytes(), b"0", seed.as_bytes()],
        );
        assert_eq!(show(&reply), "\"fine\"", "seed {seed}");
    }
}

/// A script pauses regularly, so that the host can serve other clients.
#[test]
fn a_part_of_a_script_runs_a_limited_number_of_commands() {
    let mut store = store();
    let eval = CommandSpec::find(&[b"eval"]).expect("the command exists");
    let endless = b"while true do redis.call('incr', KEYS[1]) end";
    let mut script =
        Script::begin(&mut store, eval, &[endless, b"1", b"n"]).expect("the script compiles");

    assert!(!script.run(
        &mut DirectCaller::new(&mut store, Database::STORED),
        &mut Replies::default()
    ));
    let Reply::Bulk(calls) = run(&mut store, &[b"GET", b"n"]) else {
        panic!("no call")
    };
    let calls: u64 = String::from_utf8_lossy(&calls).parse().expect("a number");
    assert!(calls <= 10_000, "{calls}");
}

/// Scripts that would take all time, all memory or the whole stack.
#[test]
fn no_script_harms_the_server() {
    let mut store = store();
    for script in [
        "cjson.decode_max_depth(1e9) return cjson.decode(('['):rep(200000))",
        "cjson.encode_max_depth(1e9) local r = {} local t = r for i = 1, 100000 do t[1] = {} t = t[1] end return cjson.encode(r)",
        "table.insert({}, -1e15, 1)",
        "local s, t = ('x'):rep(2^20), {} for i = 1, 1000 do t[i] = s end return t",
        "return loadstring('return ' .. ('('):rep(100000))()",
        "return loadstring('return ' .. ('not '):rep(100000) .. 'x')()",
        "return loadstring('return {' .. ('{'):rep(100000))()",
    ] {
        let reply = run(&mut store, &[b"EVAL", script.as_bytes(), b"0"]);
        assert!(
            matches!(reply, Reply::Error(_)),
            "{script}: {}",
            &show(&reply)[..20]
        );
    }

    // A long chain of operators is refused.
    for (script, result) in [
        ("local t = {} for i = 1, 100000 do t = {t} end return 1", 1),
        (
            "return loadstring('return ' .. ('1+'):rep(100000) .. '1') and 1 or 0",
            0,
        ),
        (
            "return loadstring('return ' .. ('1+'):rep(100) .. '1')()",
            101,
        ),
    ] {
        assert_eq!(
            run(&mut store, &[b"EVAL", script.as_bytes(), b"0"]),
            Reply::Integer(result),
            "{script}"
        );
    }
}

fn eval(store: &mut Store, script: &str) -> String {
    show(&run(store, &[b"EVAL", script.as_bytes(), b"0"]))
}

#[test]
#[ignore = "slow: large data"]
fn commands_count_for_the_memory_of_a_script() {
    let text = "local s, t = ('x'):rep(2^20), {} for i = 1, 5000 do t[i] = s end";
    for (script, error) in [
        (
            "return redis.call('rpush', 'l', unpack(t))",
            "arguments of this command are larger",
        ),
        (
            "redis.call('sadd', 's', s) return #redis.pcall('srandmember', 's', -5000)",
            "not enough memory",
        ),
        (
            "for i = 1, 5000 do redis.pcall('publish', 'c', s) end",
            "writes too much",
        ),
        (
            "for i = 1, 5000 do redis.pcall('set', 'k', s) end",
            "writes too much",
        ),
        (
            "local r = {} for i = 1, 5000 do r[i] = {ok = s} end return r",
            "reply of the script is too long",
        ),
        (
            "local r = {set = {[s] = true}} for i = 1, 5000 do t[i] = r end return t",
            "reply of the script is too long",
        ),
        (
            "local r = {} for i = 1, 50 do r = {map = {[r] = 1, [{r}] = 1}} end return r",
            "reply of the script is too long",
        ),
    ] {
        let mut store = store();
        store.scripts.set_max_memory(Some(1));
        let reply = eval(&mut store, &format!("{text} {script}"));
        // The changes share one buffer, whose capacity doubles.
        let frames = &store.pending_frames;
        assert!(frames.uncommitted_bytes() < 70 << 20, "{script}");
        assert!(frames.unsent_memory() < 140 << 20, "{script}");
        assert!(reply.contains(error), "{script}: {reply:.100}");
    }
}

/// A host whose clock advances by a tenth of a second at each reading, and whose client is at another site.
struct Slow(Store);

impl Caller for Slow {
    fn store(&mut self) -> &mut Store {
        &mut self.0
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        quipu_store::run(&mut self.0, Database::STORED, command, &args[1..], out);
    }

    fn gauges(&self) -> Option<Gauges> {
        static TENTHS: AtomicU64 = AtomicU64::new(0);
        let clock = || Duration::from_millis(100 * TENTHS.fetch_add(1, Ordering::Relaxed));
        Some(Gauges {
            clock,
            cpu_time: clock,
            allocated: None,
        })
    }
}

/// A host whose machine pauses for an hour after each reading of its clock. One pause even counts as CPU time.
struct Paused(Store);

impl Caller for Paused {
    fn store(&mut self) -> &mut Store {
        &mut self.0
    }

    fn call(&mut self, command: &'static CommandSpec, args: &[&[u8]], out: &mut dyn Output) {
        quipu_store::run(&mut self.0, Database::STORED, command, &args[1..], out);
    }

    fn gauges(&self) -> Option<Gauges> {
        static HOURS: AtomicU64 = AtomicU64::new(0);
        static READINGS: AtomicU64 = AtomicU64::new(0);
        Some(Gauges {
            clock: || Duration::from_hours(HOURS.fetch_add(1, Ordering::Relaxed)),
            cpu_time: || Duration::from_hours(READINGS.fetch_add(1, Ordering::Relaxed).min(1)),
            allocated: None,
        })
    }
}

#[test]
fn a_pause_of_the_machine_ends_no_script() {
    let mut host = Paused(store());
    let mut replies = Replies::default();
    let command = CommandSpec::find(&[b"eval"]).unwrap();
    let text = b"for i = 1, 99 do redis.call('incr', 'n') end return redis.call('incr', 'n')";
    Script::begin(&mut host.0, command, &[text, b"0"])
        .unwrap()
        .run_at_once(&mut host, &mut replies);
    assert_eq!(show(&replies.take()[0]), "100");
}

#[test]
fn slow_commands_pause_and_stop_a_script() {
    let mut host = Slow(store());
    let command = CommandSpec::find(&[b"eval"]).unwrap();
    let endless = b"while true do redis.call('incr', 'n') redis.call('keys', '*') end";
    let mut script = Script::begin(&mut host.0, command, &[endless, b"0"]).unwrap();
    let mut replies = Replies::default();
    assert!(!script.run(&mut host, &mut replies));
    assert_eq!(show(&run(&mut host.0, &[b"GET", b"n"])), "\"1\"");

    script.run_at_once(&mut host, &mut replies);
    assert!(show(&replies.take()[0]).contains("runs too long"));
    assert!(matches!(
        run(&mut host.0, &[b"INCR", b"n"]),
        Reply::Integer(..100)
    ));
}

#[test]
fn fast_commands_are_timed_in_groups() {
    let mut host = Slow(store());
    let command = CommandSpec::find(&[b"eval"]).unwrap();
    let endless = b"while true do redis.call('incr', 'n') end";
    let mut script = Script::begin(&mut host.0, command, &[endless, b"0"]).unwrap();
    assert!(!script.run(&mut host, &mut Replies::default()));
    assert_eq!(show(&run(&mut host.0, &[b"GET", b"n"])), "\"8\"");
}

#[test]
fn os_clock_reads_the_clock_of_the_host() {
    let mut host = Slow(store());
    let mut replies = Replies::default();
    let command = CommandSpec::find(&[b"eval"]).unwrap();
    let text = b"local before = os.clock() return os.clock() - before > 0.09";
    Script::begin(&mut host.0, command, &[text, b"0"])
        .unwrap()
        .run_at_once(&mut host, &mut replies);
    assert_eq!(show(&replies.take()[0]), "1");
}

#[test]
fn writes_cannot_be_hidden_from_replication() {
    let mut store = store();
    let reply = eval(
        &mut store,
        "redis.set_repl(redis.REPL_NONE) redis.call('set', 'k', 1)",
    );
    assert!(
        reply.starts_with("-ERR all writes are logged and replicated"),
        "{reply}"
    );
    let script = "redis.set_repl(redis.REPL_AOF) redis.call('get', 'k') redis.set_repl(redis.REPL_ALL) return redis.call('incr', 'k')";
    assert_eq!(eval(&mut store, script), "1");
}

#[test]
fn the_log_of_scripts_has_a_limit() {
    let mut store = store();
    eval(
        &mut store,
        "redis.log(3, 'a\\nb', 7, {}) for i = 1, 2000 do redis.log(0, ('x'):rep(5000)) end",
    );
    let log = store.scripts.take_log();
    assert_eq!(
        (&log.messages[0], log.messages[1].1.len()),
        (&(3, "a b 7".to_owned()), 1024)
    );
    assert!(log.dropped > 0 && log.messages.len() as u64 + log.dropped == 2001);
}

#[test]
fn a_read_only_script_cannot_publish() {
    let reply = show(&run(
        &mut store(),
        &[b"EVAL_RO", b"return redis.call('publish', 'c', 1)", b"0"],
    ));
    assert!(
        reply.contains("not allowed from read-only scripts"),
        "{reply}"
    );
}

#[test]
#[ignore = "slow: large data"]
fn plain_copies_fit_the_budget_of_a_script_that_cannot_pause() {
    for text in [
        "local s = '' for i = 1, 20000 do s = s .. '0123456789' end return #s / 10",
        "local t, n = {}, 0 for i = 1, 20000 do t[i] = i end while table.remove(t, 1) do n = n + 1 end return n",
    ] {
        let mut store = store();
        let mut replies = Replies::default();
        let mut script = Script::begin(
            &mut store,
            CommandSpec::find(&[b"eval"]).unwrap(),
            &[text.as_bytes(), b"0"],
        )
        .unwrap();
        script.run_at_once(
            &mut DirectCaller::new(&mut store, Database::STORED),
            &mut replies,
        );
        assert_eq!(show(&replies.take()[0]), "20000", "{text}");
    }
}
