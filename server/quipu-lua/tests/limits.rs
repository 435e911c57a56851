//! Tests of the limits: programs that run forever, need too much memory, or are corrupt.

use quipu_lua::{Call, Error, Host, Machine, Progress};

/// The number of steps after which a program counts as endless.
const ENDLESS_STEPS: u64 = 200_000;
/// The number of steps within which every finite program must end.
const MAX_STEPS: u64 = 100_000_000;

/// The memory limit of a program.
const MEMORY_LIMIT: usize = 8 << 20;

struct NoHost;

impl Host for NoHost {
    fn call(&mut self, _: u8, call: &mut Call<'_>) -> Result<(), Error> {
        Err(call.error("there is no host"))
    }
}

/// Runs a program with pauses as often as possible. Returns its results or its error as text, or "paused" once it
/// exceeds `steps`.
fn run(machine: &mut Machine, program: &str, steps: u64) -> String {
    let program = match machine.compile(program.as_bytes(), "test") {
        Ok(program) => program,
        Err(error) => return error.to_string(),
    };

    machine.begin(&program, MEMORY_LIMIT, 7);
    let end = loop {
        match machine.run(&mut NoHost, machine.steps() + 1) {
            Ok(Progress::Paused) if machine.steps() > steps => break "paused".to_owned(),
            Ok(Progress::Paused) => {}
            Ok(Progress::Done) => break format!("{:?}", machine.results()),
            Err(error) => break error.to_string(),
        }
    };

    machine.stop();
    end
}

#[test]
fn endless_programs_are_paused() {
    let mut machine = Machine::new(7);
    for program in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "pcall(function() while true do end end)",
        "table.sort({3, 2, 1}, function(a, b) while true do end end)",
        "string.gsub('abc', '%w', function() while true do end end)",
        "coroutine.wrap(function() while true do end end)()",
        "local t = setmetatable({}, {__index = function() while true do end end}) return t.x",
        "local t = setmetatable({}, {__lt = function() while true do end end}) return t < t",
        "return tostring(setmetatable({}, {__tostring = function() while true do end end}))",
        "while true do local t = {} t.t = t end",
        "while true do local f f = function() return f end end",
        "local function f() return f() end return f()",
        "while true do pcall(pcall, error) end",
        "for s in ('x'):gmatch('') do while true do end end",
        "load(function() return ' ' end)",
        "return ('a'):rep(50):find('.-.-.-.-.-.-.-.-b')",
        "local s = ('x'):rep(1e6) while true do local same = s == s .. '' end",
    ] {
        assert_eq!(
            run(&mut machine, program, ENDLESS_STEPS),
            "paused",
            "{program}"
        );
    }
}

#[test]
#[ignore = "slow: large data"]
fn programs_that_exceed_a_limit_are_stopped() {
    let mut machine = Machine::new(7);
    let before = machine.memory();
    for (program, end) in [
        (
            "local s = 'x' while true do s = s .. s end",
            "not enough memory",
        ),
        (
            "while true do pcall(string.rep, 'x', 1e9) end",
            "not enough memory",
        ),
        (
            "local t = {} for i = 1, 1e9 do t[i] = i end",
            "not enough memory",
        ),
        (
            "local t = {} for i = 1, 1e9 do t['k' .. i] = i end",
            "not enough memory",
        ),
        (
            "local t = {} while true do t = {t} end",
            "not enough memory",
        ),
        (
            "local s = ('x'):rep(3e6) return table.concat({s, s, s})",
            "not enough memory",
        ),
        (
            "local s = ('x'):rep(3e6) return s .. s .. s",
            "not enough memory",
        ),
        (
            "local s = ('x'):rep(3e6) return (s:gsub('x', 'xxx'))",
            "not enough memory",
        ),
        (
            "local t = {('x'):rep(99)} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
            "not enough memory",
        ),
        (
            "local function f() return 1 + f() end return f()",
            "test:1: stack overflow",
        ),
        (
            "return ('a'):rep(1e5):find(('a?'):rep(1e5))",
            "test:1: pattern too complex",
        ),
        (
            "return ('x'):rep(3e6):match('(((((.*)))))')",
            "not enough memory",
        ),
        (
            "return ('x'):rep(1e6):gsub('.+', ('%0'):rep(1e5))",
            "not enough memory",
        ),
        (
            "return ('%q'):format(('\\0'):rep(3e6))",
            "not enough memory",
        ),
        ("return cjson.encode(('\\1'):rep(3e6))", "not enough memory"),
        (
            "return cjson.decode('[' .. ('1,'):rep(1e6) .. '1]')",
            "not enough memory",
        ),
        (
            "local t = {('x'):rep(99)} for i = 1, 15 do t = {t, t, t, t} end return cmsgpack.pack(t)",
            "not enough memory",
        ),
        (
            "local function f(...) return 1 + f(...) end return f(('x'):rep(5000):byte(1, -1))",
            "not enough memory",
        ),
        (
            "local function f(n) if n > 0 then f(n - 1) else coroutine.yield() end end \
             local t = {} for i = 1, 1000 do t[i] = coroutine.wrap(f) t[i](5000) end",
            "not enough memory",
        ),
        (
            "local s, t = ('a = b '):rep(2000), {} for i = 1, 1000 do t[i] = loadstring(s) end",
            "not enough memory",
        ),
        (
            "local s = ('x'):rep(1e6) .. 'y' local function f() return s:gsub('y', f) end return f()",
            "not enough memory",
        ),
        (
            "local function f() return ('x'):gsub('.', f) end return (pcall(f))",
            "not enough memory",
        ),
        (
            "return (pcall(cmsgpack.unpack, ('\\1'):rep(1e6)))",
            "[false]",
        ),
        (
            "return (pcall(struct.unpack, ('b'):rep(1e6), ('x'):rep(1e6)))",
            "[false]",
        ),
        (
            "return tostring(setmetatable({}, {__tostring = tostring}))",
            "C stack overflow",
        ),
        (
            "local s, t = ('0'):rep(3e6), {} for i = 1, 5000 do t[i] = s end return math.max(unpack(t))",
            "a library call takes too long",
        ),
        (
            "local t = loadstring('return {' .. ('[2^#] = 1, '):rep(30):gsub('#', (function(n) \
             return function() n = n + 1 return n end end)(-1)) .. '}')() table.remove(t, 1)",
            "a library call takes too long",
        ),
        (
            "table.insert({}, -1e15, 1)",
            "a library call takes too long",
        ),
        ("return ", "[]"),
    ] {
        assert_eq!(run(&mut machine, program, MAX_STEPS), end, "{program}");
        assert!(
            machine.memory() < before + (1 << 16),
            "{program} leaves {} bytes",
            machine.memory() - before
        );
    }
}

#[test]
fn a_coroutine_that_would_nest_too_deeply_can_be_resumed_later() {
    let program = "local waiting = coroutine.create(function() return 7 end) \
        local function nest() \
            local ok, result = coroutine.resume(coroutine.create(nest)) \
            if not ok then ok, result = coroutine.resume(waiting) end \
            return result \
        end \
        local refusal = nest() \
        return refusal, coroutine.resume(waiting)";
    assert_eq!(
        run(&mut Machine::new(7), program, MAX_STEPS),
        r#"["C stack overflow", true, 7]"#
    );
}

/// Each sequence is short and the nesting is shallow, but together they make a tree that would overflow the stack.
#[test]
fn nested_sequences_count_together() {
    let mut machine = Machine::new(7);
    for (open, step, close) in [
        ("(", "+1", ")"),
        ("(", ".x", ")"),
        ("f(", "()", ")"),
        ("(function() return ", " and x", " end)()"),
    ] {
        let level = step.repeat(400) + close;
        let program = format!("return {}x{}", open.repeat(40), level.repeat(40));
        let error = run(&mut machine, &program, ENDLESS_STEPS);
        assert!(error.contains("too many syntax levels"), "{step}: {error}");
    }

    // Statements and arguments stand beside each other, so their heights do not add up.
    let sum = format!("0{}", "+n".repeat(400));
    let program = format!(
        "local n, t = 1, {{}} {} return math.max({sum}, {sum}, {sum})",
        "t.x = n ".repeat(2000)
    );
    assert_eq!(run(&mut machine, &program, ENDLESS_STEPS), "[400]");
}

/// Each program works for many steps in one call. The machine must pause between them, and give the right result.
#[test]
#[ignore = "slow: large data"]
fn long_library_calls_pause() {
    let mut machine = Machine::new(7);
    let tree = "local t = {1} for i = 1, 8 do t = {t, t, t, t} end";
    for (program, end) in [
        (
            format!("{tree} return #cjson.decode(cjson.encode(t))"),
            "[4]",
        ),
        (
            format!("{tree} return #cmsgpack.unpack(cmsgpack.pack(t))"),
            "[4]",
        ),
        ("return #cjson.encode(('\\1'):rep(1e6))".into(), "[6000002]"),
        (
            "local t = {} for i = 1, 2e4 do t[i] = 0.5 end return #table.concat(t)".into(),
            "[60000]",
        ),
        (
            "return #('ab'):rep(1e5):gsub('(a)(b)', '%2%1%0')".into(),
            "[400000]",
        ),
        (
            "return #('ab'):rep(1e5):gsub('a', string.upper)".into(),
            "[200000]",
        ),
        (
            "return ('a'):rep(3e5):find('^[%d_a]+$')".into(),
            "[1, 300000]",
        ),
        (
            "local t = {} for i = 1, 2e4 do t[i] = -i end table.sort(t) return t[2]".into(),
            "[-19999]",
        ),
        (
            "return (('a'):rep(1500) .. 'b'):find('a.-c')".into(),
            "[nil]",
        ),
        (
            "return (('a'):rep(9000) .. 'b'):find(('a'):rep(1000) .. 'b', 1, true)".into(),
            "[8001, 9001]",
        ),
        (
            "return pcall(string.find, ('a'):rep(1e6) .. 'b', 'b%')".into(),
            r#"[false, "malformed pattern (ends with \'%\')"]"#,
        ),
    ] {
        machine.begin(
            &machine.compile(program.as_bytes(), "test").unwrap(),
            8 * MEMORY_LIMIT,
            7,
        );

        let mut longest = 0;
        loop {
            let before = machine.steps();
            let progress = machine.run(&mut NoHost, before + 1).unwrap();
            longest = longest.max(machine.steps() - before);
            if progress == Progress::Done {
                break;
            }
        }

        assert_eq!(format!("{:?}", machine.results()), end, "{program}");
        assert!(
            longest < machine.steps() * 2 / 3,
            "{program}: {longest} of {} steps at once",
            machine.steps()
        );
    }
}

/// An operation that reads a long text or table costs steps in proportion.
#[test]
#[ignore = "slow: large data"]
fn large_operands_cost_steps() {
    let mut machine = Machine::new(7);
    for operation in [
        "s < r",
        "s <= r",
        "s + 1",
        "tonumber(s)",
        "tonumber(s, 16)",
        "keys[s]",
        "next(holes)",
        "table.maxn(holes)",
        "unpack(holes, 1, 7000)",
        "('x'):find('[' .. s .. ']')",
        "struct.size(spaces)",
    ] {
        let program = format!(
            "local s, r, spaces, keys, holes = ('0'):rep(1e5), ('0'):rep(1e5), (' '):rep(1e5), {{}}, {{}} \
             keys[r] = 1 \
             for i = 1, 2e4 do holes[i] = i end for i = 1, 2e4 do holes[i] = nil end \
             for i = 1, 1000 do local x = {operation} end"
        );
        assert_eq!(
            run(&mut machine, &program, 2_000_000),
            "paused",
            "{operation}"
        );
    }
}

/// The hash of numbers has no secret. These keys have the same one, because the halves of their bits have the same sum.
#[test]
fn colliding_keys_cost_steps() {
    let program = "local t = {} for i = 1, 5000 do t[struct.unpack('d', struct.pack('II', 2^31 - i, 2^30 + i))] = i end";
    let mut machine = Machine::new(7);
    assert_eq!(run(&mut machine, program, 2_000_000), "paused");
    assert_eq!(
        run(&mut machine, &program.replace("- i", "+ i"), 2_000_000),
        "[]"
    );
}

#[test]
fn a_pattern_that_begins_with_a_repetition_takes_linear_time() {
    let mut machine = Machine::new(7);
    for pattern in ["(.-):", "(.*):", "([^:]+):(.*)", "%w*="] {
        let program = format!("return ('x'):rep(1e5):match('{pattern}')");
        assert_eq!(run(&mut machine, &program, 2_000_000), "[nil]", "{pattern}");
    }

    assert_eq!(
        run(
            &mut machine,
            "return ('aaab aab'):find('(a*)b %1b')",
            ENDLESS_STEPS
        ),
        r#"[2, 8, "aa"]"#
    );
}

#[test]
fn json_numbers_of_any_length_are_decoded() {
    let mut machine = Machine::new(7);
    for condition in [
        "cjson.decode('1' .. ('0'):rep(77)) == 1e77",
        "cjson.decode('[-1.' .. ('0'):rep(1e5) .. 'E+2,3]')[1] == -100",
        "cjson.decode('0x' .. ('0'):rep(99) .. '.8p2') == 2",
        "cjson.decode('-Infinity') == -1 / 0",
        "not pcall(cjson.decode, '1e+')",
        "not pcall(cjson.decode, '0x')",
        // Trying every prefix would take quadratic time.
        "not pcall(cjson.decode, ('1'):rep(5e5) .. ('e'):rep(5e5))",
    ] {
        let program = format!("return {condition}");
        assert_eq!(
            run(&mut machine, &program, MAX_STEPS),
            "[true]",
            "{condition}"
        );
    }
}

#[test]
fn programs_leave_no_cycles() {
    let mut machine = Machine::new(7);
    for cycle in [
        "local function f(n) return n > 0 and f(n - 1) end f(2)",
        "local f, g function f() return g end function g() return f end",
        "local t = {} t.t = t",
        "local t = {} t[t] = true",
        "local t = {} setmetatable(t, t)",
        "local t = {} t.f = function() return t end",
        "coroutine.wrap(function() local me = coroutine.running() coroutine.yield() end)()",
        "local c = coroutine.create(function(me) coroutine.yield() end) coroutine.resume(c, c)",
        "local c c = coroutine.wrap(function() ('x'):gsub('.', function() coroutine.yield(c) end) end) c()",
        "local t = {} t.t = t for word in ('a b'):gmatch('%a') do t[word] = cjson.new() end",
    ] {
        for end in [
            "return 1",
            "local r = {} r.r = r return r",
            "local e = {} e.e = e error(e)",
            "while true do end",
        ] {
            // The first run grows the stack.
            let sizes = [0; 3].map(|_| {
                let program = machine
                    .compile(format!("{cycle} {end}").as_bytes(), "test")
                    .unwrap();
                machine.begin(&program, MEMORY_LIMIT, 7);
                let is_ok = machine.run(&mut NoHost, 5000).is_ok();
                assert_eq!(is_ok, !end.contains("error"));
                machine.stop();
                machine.memory()
            });
            assert_eq!(sizes[1], sizes[2], "{cycle} {end}");
        }
    }

    let program = "for i = 1, 1000 do local t = {} t.t = t end \
                   local before = collectgarbage('count') collectgarbage() return before - collectgarbage('count') > 50";
    assert_eq!(run(&mut machine, program, MAX_STEPS), "[true]");
}

#[test]
fn deep_values_are_dropped_without_a_deep_stack() {
    let mut machine = Machine::new(7);
    for program in [
        "local t = {} for i = 1, 20000 do t = {t} end t = nil return 1",
        "local f for i = 1, 20000 do local g = f f = function() return g end end f = nil return 1",
        "local f for i = 1, 99 do local g, h = f, f f = function() return g, h end end collectgarbage() return 1",
        "local c for i = 1, 1000 do local d = c c = coroutine.create(function() return d end) end c = nil return 1",
    ] {
        assert_eq!(run(&mut machine, program, MAX_STEPS), "[1]", "{program}");
    }

    let nested = |open: &str, close: &str, count| {
        format!("return {}1{}", open.repeat(count), close.repeat(count))
    };
    assert_eq!(
        run(&mut machine, &nested("(", ")", 100), ENDLESS_STEPS),
        "[1]"
    );
    for program in [
        nested("(", ")", 9999),
        nested("{", "}", 9999),
        nested("- ", "", 9999),
        nested("1 + ", "", 9999),
    ] {
        assert!(
            run(&mut machine, &program, ENDLESS_STEPS).contains("too many syntax levels"),
            "{program:.20}"
        );
    }
}

/// The depth limits must hold in an unoptimized build too, whose stack frames are several times as large.
#[test]
fn the_deepest_programs_fit_into_the_documented_stack() {
    let check = || {
        let mut machine = Machine::new(7);
        // Native functions call each other directly, so the work begins deep in the stack.
        let mut assert_succeeds = |call: &str| {
            let program = format!(
                "return type((select(-1, pcall({}{call}))))",
                "pcall, ".repeat(190)
            );
            let result = run(&mut machine, &program, MAX_STEPS);
            assert!(
                matches!(&*result, r#"["function"]"# | r#"["table"]"#),
                "{call:.80}: {result}"
            );
        };

        for (open, close, depth) in [
            ("(", ")", 185),
            ("{x = ", "}", 185),
            ("not ", "", 185),
            ("x ^ ", "", 185),
            ("f(", ")", 185),
            ("function() return ", " end", 92),
            ("function() if x then x = ", " end end", 61),
        ] {
            for two_steps in [
                " + x + x",
                " and x and x",
                " == x == x",
                ".x.x",
                ".x()",
                ".x:f()",
                ":f():f()",
            ] {
                // Operators and calls around the chain count towards its height.
                let height = if matches!(open, "x ^ " | "f(") {
                    1000 - depth
                } else {
                    1000
                };
                let [open, chain, close] = [
                    open.repeat(depth),
                    two_steps.repeat(height / 2),
                    close.repeat(depth),
                ];
                assert_succeeds(&format!("loadstring, 'return {open}(x{chain}){close}'"));
            }
        }

        assert_succeeds(r"cmsgpack.unpack, ('\145'):rep(200) .. '\1'");
        assert_succeeds(
            "cjson.decode, cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))",
        );
        assert_succeeds(
            r#"cjson.decode, cjson.encode(cjson.decode(('{"a":'):rep(1000) .. 1 .. ('}'):rep(1000)))"#,
        );
    };

    let thread = std::thread::Builder::new().stack_size(2 << 20).spawn(check);
    thread.expect("a thread").join().expect("no failure");
}

/// Replaces random tokens of the recorded test scripts of `quipu-store`. No result may cause a panic.
#[test]
fn corrupt_programs_do_not_panic() {
    let recorded = include_str!("../../quipu-store/tests/scripts/recorded.txt");
    let programs: Vec<&str> = recorded
        .lines()
        .filter(|line| !line.starts_with([' ', '#']))
        .collect();
    let parts: Vec<&str> = programs
        .iter()
        .flat_map(|program| program.split(' '))
        .collect();

    let mut machine = Machine::new(7);
    let mut state = 1_usize;
    let mut next = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };

    for _ in 0..3000 {
        let mut tokens: Vec<&str> = programs[next(programs.len())].split(' ').collect();
        for _ in 0..=next(3) {
            let index = next(tokens.len());
            tokens[index] = parts[next(parts.len())];
        }

        let program = tokens.join(" ");
        let compiled = machine.compile(program.as_bytes(), "test");
        if let Ok(compiled) = compiled {
            machine.begin(&compiled, MEMORY_LIMIT, 7);
            // The end does not matter, but nothing may panic.
            let _ = machine.run(&mut NoHost, 20_000);
            machine.stop();
        }
    }

    assert_eq!(run(&mut machine, "return 1 + 1", ENDLESS_STEPS), "[2]");
}
