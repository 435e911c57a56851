//! Databases, and `SWAPDB` between sites.

use super::*;
use crate::testing::call_in;

fn call(store: &mut Store, number: usize, line: &str) -> Reply {
    let database = store.database(number).unwrap();
    call_in(
        store,
        database,
        &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
    )
}

#[test]
fn databases_are_separate_and_replicated() {
    let [mut paris, mut tokyo] = pair();
    let array = Reply::Array;
    for (database, line, reply) in [
        (0, "SET k zero", ok()),
        (1, "GET k", Reply::Null),
        (1, "MSET k one n 5", ok()),
        (1, "INCR n", Reply::Integer(6)),
        (1, "DBSIZE", Reply::Integer(2)),
        (0, "DBSIZE", Reply::Integer(1)),
        (0, "KEYS *", array(vec![bulk("k")])),
        (1, "KEYS n*", array(vec![bulk("n")])),
        (
            1,
            "SCAN 0 MATCH n",
            array(vec![bulk("0"), array(vec![bulk("n")])]),
        ),
        (0, "RANDOMKEY", bulk("k")),
        (1, "MOVE k 0", Reply::Integer(0)),
        (1, "MOVE n 0", Reply::Integer(1)),
        (0, "COPY k k2 DB 2", Reply::Integer(1)),
        (2, "GET k2", bulk("zero")),
        (0, "SINTERCARD 2 a b", Reply::Integer(0)),
        (2, "RPUSH l a", Reply::Integer(1)),
        (
            2,
            "LMPOP 1 l LEFT",
            array(vec![bulk("l"), array(vec![bulk("a")])]),
        ),
        (2, "ZADD z 1 a", Reply::Integer(1)),
        (
            2,
            "ZMPOP 1 z MIN",
            array(vec![
                bulk("z"),
                array(vec![array(vec![bulk("a"), bulk("1")])]),
            ]),
        ),
        (0, "SWAPDB 0 1", ok()),
        (0, "GET k", bulk("one")),
        (1, "GET n", bulk("6")),
        (1, "FLUSHDB", ok()),
        (1, "DBSIZE", Reply::Integer(0)),
        (0, "GET k", bulk("one")),
    ] {
        assert_eq!(call(&mut paris, database, line), reply, "{line}");
    }

    apply(&mut tokyo, &frames_of(&mut paris));
    assert_eq!(
        (call(&mut tokyo, 0, "GET k"), tokyo.keys_in(2)),
        (bulk("one"), (1, 0))
    );
    assert_eq!((tokyo.len(), tokyo.database_of(b"k")), (2, (1, &b"k"[..])));
    call(&mut tokyo, 5, "FLUSHALL");
    assert!(tokyo.is_empty());
}
