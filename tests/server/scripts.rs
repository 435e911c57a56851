//! Lua scripts on a running server: time limits, flags, and the functions of `redis` that need a server.

use quipu_testkit::Site;

/// Returns an inline `EVAL` of the script, without keys.
fn eval(script: &str) -> String {
    format!("EVAL \"{script}\" 0")
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_script_can_be_killed_in_a_library_call_and_between_slow_commands() {
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut worker = site.client();
    admin.expect(&[
        ("CONFIG SET busy-reply-threshold 1", "+OK"),
        ("SETRANGE bits 8000000 x", ":8000001"),
    ]);

    for script in [
        "local t = {0.1} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
        "return ('a'):rep(500):find('a.-.-.-.-.-.-b')",
        "while true do redis.call('bitcount', 'bits') end",
    ] {
        worker.send(format!("{}\r\n", eval(script)).as_bytes());
        admin.until("GET k", |reply| reply.contains("BUSY"));
        admin.expect(&[("PING", "+PONG"), ("SCRIPT KILL", "+OK")]);
        let reply = worker.reply();
        assert!(reply.contains("killed by user"), "{script}: {reply}");
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn commands_wait_for_a_script_if_the_busy_threshold_is_zero() {
    let site = Site::start("paris", "--busy-reply-threshold 0");
    let [mut admin, mut worker, mut reader] = [(); 3].map(|()| site.client());
    admin.expect(&[("SETRANGE bits 8000000 x", ":8000001")]);

    let script = eval("while true do redis.call('bitcount', 'bits') end");
    worker.send(format!("{script}\r\n").as_bytes());
    // This cannot kill a script, but its error shows that one is running.
    admin.until("FUNCTION KILL", |reply| reply.starts_with("-BUSY"));

    reader.send(b"GET k\r\n");
    admin.expect(&[("PING", "+PONG"), ("SCRIPT KILL", "+OK")]);
    assert_eq!(reader.reply(), "$-1");
}

#[test]
fn a_pipeline_of_scripts_lets_others_run() {
    let site = Site::start("paris", "");
    let mut other = site.client();
    let mut worker = site.client();
    // Each script is too short to be paused, so other clients can run only between scripts.
    let script = eval(
        "if redis.call('exists', 'stop') == 1 then return 0 end for i = 1, 4e5 do end return redis.call('incr', 'n')",
    );

    worker.send(format!("{script}\r\n").repeat(300).as_bytes());
    other.until("EXISTS n", |reply| reply == ":1");
    other.expect(&[("SET stop 1", "+OK")]);
    assert_eq!((0..300).map(|_| worker.reply()).last().unwrap(), ":0");
}

#[test]
fn scripts_do_the_same_at_the_home_and_for_another_site() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);

    let checks = eval(
        "local can = redis.acl_check_cmd \
         return {can('set', 'a:1', 1), can('set', 'b', 1), can('flushall'), can('publish', 'b', 1), can('config', 'get', 'x'), \
         can('get'), can('publish'), (pcall(can, 'nope')), (pcall(redis.call, 'time'))}",
    );
    let types = eval(
        "redis.setresp(3) return {false, {big_number = '12'}, {verbatim_string = {format = 'txt', string = 'x'}}}",
    );

    tokyo
        .client()
        .until(&checks, |reply| reply == "*[:1 :1 :1 :1 :1 :1 :1 $-1 :1]");
    paris.client().expect(&[(
        "ACL SETUSER ana on >pw ~a:* &a +@all -flushall -time",
        "+OK",
    )]);

    for (name, site) in [("paris", &paris), ("tokyo", &tokyo)] {
        let mut client = site.client();
        client.until("AUTH ana pw", |reply| reply == "+OK");
        client.expect(&[
            (&checks, "*[:1 $-1 $-1 $-1 :1 :1 :1 $-1 $-1]"),
            (&types, "*[:0 \"12\" \"x\"]"),
        ]);

        client.call("HELLO 3");
        client.until(&types, |reply| reply == "*[#f (12 \"txt:x\"]");

        client.expect(&[
            ("SELECT 1", "+OK"),
            (&eval("return redis.call('select', 1)"), "+OK"),
        ]);
        assert!(
            client
                .call(&eval("return redis.call('select', 0)"))
                .contains("cannot select another database")
        );

        client.call(&eval(&format!(
            "redis.log(redis.LOG_WARNING, 'from', '{name}')"
        )));
        paris.until_reported(&format!("script: from {name}"));
    }
}

#[test]
fn monitor_shows_a_script_and_then_its_commands() {
    let site = Site::start("paris", "");
    let mut monitor = site.client();
    let mut client = site.client();
    monitor.expect(&[("MONITOR", "+OK")]);
    client.call(&eval(
        "redis.call('set', 'k', 1) redis.call('ping') redis.call('publish', 'c', 2)",
    ));
    client.call("GET k");

    for part in [
        "] \"EVAL\"",
        "[0 lua] \"set\" \"k\" \"1\"",
        "[0 lua] \"ping\"",
        "[0 lua] \"publish\"",
        "] \"GET\"",
    ] {
        let line = monitor.reply();
        assert!(line.contains(part), "{line}");
    }
}

#[test]
fn the_flags_of_a_script_have_their_effect() {
    let flagged = |flags: &str, body: &str| eval(&format!("#!lua flags={flags}\\n{body}"));
    let site = Site::start("paris", "");
    let mut client = site.client();

    let read_only = flagged("", "return 1").replace("EVAL", "EVAL_RO");
    client.expect(&[
        (
            &read_only,
            "-ERR Can not execute a script with write flag using *_ro command.",
        ),
        (&flagged("no-cluster", "return 1"), ":1"),
        ("SCRIPT DEBUG YES", "-ERR this server has no Lua debugger"),
        ("CONFIG SET maxmemory 1", "+OK"),
    ]);

    client.until("SET k v", |reply| reply.starts_with("-OOM"));
    assert!(
        client
            .call(&flagged("", "return 1"))
            .starts_with("-OOM allow-oom flag is not set")
    );
    client.expect(&[
        (&flagged("no-writes", "return 1"), ":1"),
        (
            &flagged("allow-oom", "return redis.call('set', 'k', 1)"),
            "+OK",
        ),
    ]);
    assert!(
        client
            .call(&eval("return redis.call('set', 'k', 1)"))
            .starts_with("-OOM")
    );

    client.expect(&[
        ("CONFIG SET maxmemory 0", "+OK"),
        (&flagged("", "return 1"), ":1"),
    ]);
    assert!(
        client
            .call("INFO memory")
            .contains("number_of_cached_scripts:5")
    );

    let cluster = Site::start("tokyo", "--ranges 2");
    cluster
        .client()
        .until(&flagged("no-cluster", "return 1"), |reply| {
            reply.contains("'no-cluster' flag is set")
        });
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_home_that_runs_a_script_stays_reachable() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut admin = paris.client();
    let mut worker = paris.client();
    let mut other = tokyo.client();
    other.until("SETNX first 1", |reply| reply.starts_with(':'));
    admin.expect(&[
        ("CONFIG SET busy-reply-threshold 2500", "+OK"),
        ("SETRANGE bits 8000000 x", ":8000001"),
    ]);

    worker.send(
        format!(
            "{}\r\n",
            eval("while true do redis.call('bitcount', 'bits') end")
        )
        .as_bytes(),
    );
    admin.until("GET k", |reply| reply.contains("BUSY"));

    let info = other.call("INFO replication");
    assert!(info.contains("site=paris,status=up"), "{info}");
    other.send(b"SETNX lock 1\r\n");
    admin.expect(&[("SCRIPT KILL", "+OK")]);
    assert_eq!(other.reply(), ":1");
}
