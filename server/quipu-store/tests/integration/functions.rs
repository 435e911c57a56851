//! Libraries of functions at several sites.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Database, FORMAT, Replies, Reply, Script, Store, execute};

fn store(name: &str) -> Store {
    let mut store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
    store.upgrade_format(FORMAT);
    store
}

fn call(store: &mut Store, args: &[&str]) -> Reply {
    let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
    let mut replies = Replies::default();
    match args[0] {
        b"FUNCTION" => quipu_store::run_function_command(store, &args[1..], &mut replies),
        _ => execute(store, Database::STORED, &args, &mut replies),
    }
    replies.take().remove(0)
}

fn bulk(text: &str) -> Reply {
    Reply::Bulk(text.into())
}

/// Returns a library with a function that returns a text.
fn library(name: &str, function: &str, text: &str) -> String {
    format!(
        "#!lua name={name}\nredis.register_function('{function}', function() return '{text}' end)"
    )
}

/// Lets each store receive what the other one has changed.
fn exchange(one: &mut Store, other: &mut Store) {
    let from_one: Vec<_> = one.take_frames().collect();
    let from_other: Vec<_> = other.take_frames().collect();

    for frame in from_one {
        assert!(other.receive(&frame.bytes).is_ok());
    }
    for frame in from_other {
        assert!(one.receive(&frame.bytes).is_ok());
    }
}

#[test]
fn all_sites_have_the_libraries_and_a_flush_leaves_them() {
    let [mut paris, mut tokyo] = [store("paris"), store("tokyo")];
    assert_eq!(
        call(&mut paris, &["FUNCTION", "LOAD", &library("a", "f", "one")]),
        bulk("a")
    );
    exchange(&mut paris, &mut tokyo);
    assert_eq!(call(&mut tokyo, &["FCALL", "f", "0"]), bulk("one"));

    call(
        &mut tokyo,
        &["FUNCTION", "LOAD", "REPLACE", &library("a", "f", "two")],
    );
    call(&mut tokyo, &["FLUSHALL"]);
    exchange(&mut paris, &mut tokyo);
    assert_eq!(call(&mut paris, &["FCALL", "f", "0"]), bulk("two"));

    let mut snapshot = Store::restore(
        ReplicaId::new(NodeName::new("oslo"), 1),
        7,
        &paris.snapshot_head(),
    )
    .unwrap();
    snapshot
        .add_chunk(&paris.snapshot_chunk(Cursor::default(), usize::MAX).0)
        .unwrap();
    assert_eq!(
        (call(&mut snapshot, &["FCALL", "f", "0"]), snapshot.len()),
        (bulk("two"), 0)
    );

    call(&mut paris, &["FUNCTION", "FLUSH"]);
    exchange(&mut paris, &mut tokyo);
    assert_eq!(tokyo.libraries().counts(), (0, 0));
}

#[test]
fn libraries_are_restored_from_a_dump() {
    let mut store = store("paris");
    call(&mut store, &["FUNCTION", "LOAD", &library("a", "f", "old")]);
    let mut replies = Replies::default();
    quipu_store::run_function_command(&mut store, &[b"dump"], &mut replies);
    let Some(Reply::Bulk(dump)) = replies.take().pop() else {
        panic!("no dump")
    };

    let restore = |store: &mut Store, policy: &str| {
        let mut replies = Replies::default();
        quipu_store::run_function_command(
            store,
            &[b"restore", &dump, policy.as_bytes()],
            &mut replies,
        );
        (replies.take().remove(0), call(store, &["FCALL", "f", "0"]))
    };

    let ok = Reply::Status("OK".to_owned());
    call(
        &mut store,
        &["FUNCTION", "LOAD", "REPLACE", &library("a", "f", "new")],
    );
    let error = |text: &str| Reply::Error(text.to_owned());
    assert_eq!(
        restore(&mut store, "APPEND"),
        (error("ERR Library a already exists"), bulk("new"))
    );
    assert_eq!(restore(&mut store, "REPLACE"), (ok.clone(), bulk("old")));

    call(&mut store, &["FUNCTION", "FLUSH"]);
    call(
        &mut store,
        &["FUNCTION", "LOAD", &library("b", "F", "other")],
    );
    assert_eq!(
        restore(&mut store, "APPEND"),
        (error("ERR Function f already exists"), bulk("other"))
    );
    assert_eq!(
        (restore(&mut store, "FLUSH"), store.libraries().counts()),
        ((ok, bulk("old")), (1, 1))
    );
}

/// Without a home, sites that cannot reach each other can load two functions with one name.
#[test]
fn sites_agree_on_functions_that_were_loaded_at_the_same_time() {
    let [mut paris, mut tokyo] = [store("paris"), store("tokyo")];
    call(
        &mut paris,
        &["FUNCTION", "LOAD", &library("b", "f", "of paris")],
    );
    call(
        &mut tokyo,
        &["FUNCTION", "LOAD", &library("a", "F", "of tokyo")],
    );
    exchange(&mut paris, &mut tokyo);
    for store in [&mut paris, &mut tokyo] {
        assert_eq!(call(store, &["FCALL", "f", "0"]), bulk("of tokyo"));
    }
}

/// A library whose function `next` counts its calls, and whose function `late` registers a function too late.
const COUNTS: &str = "#!lua name=c\nlocal n = 0\nlocal early = redis\n\
    redis.register_function('next', function() n = n + 1 return n end)\n\
    redis.register_function('late', function() early.register_function('x', function() end) end)";

fn next(store: &mut Store) -> Reply {
    call(store, &["FCALL", "next", "0"])
}

#[test]
fn a_library_runs_once_at_each_site() {
    let [mut paris, mut tokyo] = [store("paris"), store("tokyo")];
    call(&mut paris, &["FUNCTION", "LOAD", COUNTS]);
    exchange(&mut paris, &mut tokyo);
    assert_eq!(
        [next(&mut paris), next(&mut paris), next(&mut tokyo)],
        [1, 2, 1].map(Reply::Integer)
    );

    call(
        &mut paris,
        &["FUNCTION", "LOAD", &library("other", "f", "text")],
    );
    call(&mut paris, &["FCALL", "late", "0"]);
    call(&mut paris, &["FLUSHALL"]);
    Script::forget_all(&mut paris);
    assert_eq!(next(&mut paris), Reply::Integer(3));

    call(&mut paris, &["FUNCTION", "LOAD", "REPLACE", COUNTS]);
    assert_eq!(next(&mut paris), Reply::Integer(1));
}

#[test]
fn a_library_that_holds_too_much_is_reset_with_a_warning() {
    let mut store = store("paris");
    let hoards = "#!lua name=h\nlocal all = {}\n\
        redis.register_function('hoard', function() all[#all + 1] = ('x'):rep(50 * 2^20) return #all end)";
    call(&mut store, &["FUNCTION", "LOAD", hoards]);
    call(&mut store, &["FUNCTION", "LOAD", COUNTS]);
    next(&mut store);

    let sizes = [0; 4].map(|_| call(&mut store, &["FCALL", "hoard", "0"]));
    assert_eq!(sizes, [1, 2, 3, 1].map(Reply::Integer));
    assert_eq!(next(&mut store), Reply::Integer(2));
    let log = store.scripts.take_log().messages;
    assert!(
        matches!(&log[..], [(3, text)] if text.contains("reset")),
        "{log:?}"
    );
}

#[test]
fn the_variables_of_a_library_survive_collections_and_its_cycles_do_not() {
    let code =
        "#!lua name=a\nlocal json, kept = cjson.new(), {list = {0.125}} json.encode_number_precision(1)\n\
        redis.register_function('f', function()
            local cycle = {('x'):rep(1e4), cjson.new()} cycle.me = cycle
            return {json.encode(kept), cjson.encode(kept), collectgarbage('count') < 500}
        end)";
    let mut store = store("paris");
    call(&mut store, &["FUNCTION", "LOAD", code]);
    let wanted = Reply::Array(vec![
        bulk(r#"{"list":[0.1]}"#),
        bulk(r#"{"list":[0.125]}"#),
        Reply::Integer(1),
    ]);
    for _ in 0..200 {
        assert_eq!(call(&mut store, &["FCALL", "f", "0"]), wanted);
    }
}

#[test]
fn a_function_outlives_a_coroutine_in_which_it_was_stopped() {
    let code = "#!lua name=a\nlocal thread = coroutine.create(function() return ('x'):rep(2^30) end)\n\
        redis.register_function('f', function() return select(2, coroutine.resume(thread)) end)";
    let mut store = store("paris");
    call(&mut store, &["FUNCTION", "LOAD", code]);
    assert!(matches!(
        call(&mut store, &["FCALL", "f", "0"]),
        Reply::Error(_)
    ));
    assert_eq!(
        call(&mut store, &["FCALL", "f", "0"]),
        bulk("cannot resume dead coroutine")
    );
}

#[test]
fn a_library_changes_nothing_for_scripts() {
    let mut store = store("paris");
    call(&mut store, &["FUNCTION", "LOAD", COUNTS]);
    let late = call(&mut store, &["FCALL", "late", "0"]);
    assert!(
        matches!(&late, Reply::Error(text) if text.contains("only be called on FUNCTION LOAD")),
        "{late:?}"
    );

    // This one fails before it has registered anything.
    call(
        &mut store,
        &["FUNCTION", "LOAD", "#!lua name=d\nreturn nope"],
    );
    assert_eq!(
        call(
            &mut store,
            &["EVAL", "return type(redis.call) .. #KEYS", "1", "k"]
        ),
        bulk("function1")
    );
}

/// The garbage collector runs during the first script, and while the library loads.
#[test]
fn functions_and_scripts_work_after_a_collection() {
    let mut store = store("paris");
    let large = "local a = {} for i = 1, 10 do a[i] = ('x'):rep(2^20) end";
    call(&mut store, &["EVAL", large, "0"]);
    let code = format!(
        "#!lua name=a\n{large} redis.register_function('f', function() return redis.call('echo', 'fine') end)"
    );
    assert_eq!(call(&mut store, &["FUNCTION", "LOAD", &code]), bulk("a"));
    assert_eq!(call(&mut store, &["FCALL", "f", "0"]), bulk("fine"));

    let failure = call(
        &mut store,
        &["EVAL", &format!("{large} redis.call('nope')"), "0"],
    );
    assert!(
        matches!(&failure, Reply::Error(text) if text.contains("Unknown Redis command")),
        "{failure:?}"
    );
}

#[test]
fn the_descriptions_of_a_library_have_a_limit() {
    let code = "#!lua name=a\nlocal s = ('x'):rep(2^20) \
                for i = 1, 100 do redis.register_function{function_name = 'f' .. i, callback = type, description = s} end";
    let reply = call(&mut store("paris"), &["FUNCTION", "LOAD", code]);
    assert!(
        matches!(&reply, Reply::Error(text) if text.contains("too large")),
        "{reply:?}"
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_library_registers_its_functions_in_linear_time() {
    let code = "#!lua name=many\nfor i = 1, 20000 do redis.register_function('f' .. i, function() return 1 end) end";
    let mut paris = store("paris");
    assert_eq!(call(&mut paris, &["FUNCTION", "LOAD", code]), bulk("many"));
    assert_eq!(call(&mut paris, &["FCALL", "f7", "0"]), Reply::Integer(1));
}

#[test]
fn server_is_a_second_name_of_redis() {
    let mut paris = store("paris");
    let code = "#!lua name=likes\n\
                server.register_function('like', function(keys) return server.call('INCR', keys[1]) end)";
    assert_eq!(call(&mut paris, &["FUNCTION", "LOAD", code]), bulk("likes"));
    assert_eq!(
        call(&mut paris, &["FCALL", "like", "1", "k"]),
        Reply::Integer(1)
    );
    assert_eq!(
        call(&mut paris, &["EVAL", "return server == redis", "0"]),
        Reply::Integer(1)
    );

    let too_early = "#!lua name=early\nserver.call('INCR', 'k')";
    assert!(matches!(
        call(&mut paris, &["FUNCTION", "LOAD", too_early]),
        Reply::Error(_)
    ));
    assert_eq!(call(&mut paris, &["GET", "k"]), bulk("1"));
}
