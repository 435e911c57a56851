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

/// The write of `z` drops the TTL that was retained for the hidden `y`. The last `DEL` removes the TTL that hid it.
#[test]
#[should_panic(expected = "HGET h y gives 1\n")]
fn a_write_that_races_with_two_ttls_and_two_removals_expires() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(0, "HSET h x 1");
        cluster.converge()?;

        cluster.disconnect(&[2]);
        cluster.call_and_commit(1, "EXPIRE h 15");
        cluster.call_and_commit(2, "EXPIRE h 8");
        cluster.run(1000)?;

        cluster.disconnect(&[1]);
        cluster.call_and_commit(1, "DEL h");
        cluster.run(3000)?;

        cluster.disconnect(&[2]);
        cluster.call_and_commit(0, "HSET h y 1");
        cluster.call_and_commit(2, "DEL h");
        cluster.run(5000)?;
        cluster.call_and_commit(0, "HSET h z 1");

        cluster.heal();
        cluster.run(8000)?;
        expect(cluster, &[("HGET h y", "")])
    });
}

/// Site 0 folds `c` once all sites have it. Only then does the last frame of the killed process reach site 1.
#[test]
#[should_panic(expected = "GET k gives acb\n")]
fn an_edit_that_arrives_after_the_restart_of_its_site_keeps_its_order() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(0, "APPEND k a");
        cluster.converge()?;
        cluster.stall_disk(2)?;

        cluster.delay(2, 1, 4500);
        cluster.unlink(0, 2);
        cluster.call_and_commit(2, "APPEND k b");
        cluster.run(10)?;
        cluster.crash(2, false, Some(0));
        cluster.machines[2].stalled_until = 0;

        cluster.call_and_commit(1, "APPEND k c");
        cluster.run(6000)?;
        expect(cluster, &[("GET k", "abc")])
    });
}
