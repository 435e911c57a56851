//! Scripted runs for the known defects of `docs/server/data-loss.md`. Each states the right result, and is expected to
//! fail. Whoever fixes a defect removes `should_panic` and the row of the manual.

use crate::scenarios::{SCRIPTED, expect, play};

/// In every order in which one Redis keeps the increment, the key has no TTL.
#[test]
#[should_panic(expected = "GET n gives \n")]
fn an_increment_that_races_with_del_and_persist_has_no_ttl() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(0, "SET n 10 EX 5");
        cluster.converge()?;

        cluster.disconnect(&[2]);
        cluster.call_and_commit(0, "DEL n");
        cluster.call_and_commit(1, "PERSIST n");
        cluster.call_and_commit(2, "INCR n");
        cluster.run(1000)?;

        cluster.heal();
        cluster.run(6000)?;
        expect(cluster, &[("GET n", "1")])
    });
}
