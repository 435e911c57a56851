//! A new site accepts writes only after a member has recorded its join.

use quipu_site::JoinPending;
use quipu_site::Role::Voter;

use crate::cluster::Cluster;
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, expect, play};

fn has_joined(cluster: &Cluster, at: usize) -> bool {
    let site = cluster.machines[at].site();
    site.is_some_and(|site| !site.is_loading() && site.pending_join().is_none())
}

/// Starts a new site while site 0 is down, and returns it as soon as it has the cluster's data.
fn join_unseen(cluster: &mut Cluster) -> Result<usize, String> {
    cluster.call_and_commit(0, "APPEND k a");
    cluster.converge()?;
    cluster.crash(0, false, None);

    let new = cluster.add_machine(Voter);
    cluster.start(new);
    cluster.run_until(10_000, &|cluster| cluster.loaded_sites().contains(&new))?;
    Ok(new)
}

#[test]
fn a_site_that_is_cut_off_right_after_its_join_refuses_writes_even_after_a_restart() {
    play(&SCRIPTED, |cluster| {
        let new = join_unseen(cluster)?;
        cluster.disconnect(&[new]);
        ensure(!has_joined(cluster, new), || "it accepts writes".to_owned())?;

        cluster.run(1000)?;
        cluster.crash(new, false, None);
        cluster.start(new);
        cluster.run(10_000)?;
        let pending = cluster.site(new).pending_join();
        ensure(pending == Some(JoinPending::Unrecorded), || {
            format!("{pending:?}")
        })?;

        cluster.start(0);
        cluster.heal();
        let is_over = cluster.run_until(10_000, &|cluster| has_joined(cluster, new))?;
        ensure(is_over, || "it accepts no writes".to_owned())
    });
}

#[test]
fn a_site_that_has_joined_accepts_writes_after_a_power_cut_without_any_member() {
    play(&SCRIPTED, |cluster| {
        let new = join_unseen(cluster)?;
        cluster.run_until(10_000, &|cluster| has_joined(cluster, new))?;
        cluster.crash(new, true, None);

        cluster.disconnect(&[new]);
        cluster.start(new);
        cluster.run(10_000)?;
        ensure(has_joined(cluster, new), || "it joins again".to_owned())
    });
}

/// Site 0 would fold `c` without waiting for the new site, unless it learns of the join first.
#[test]
fn the_first_edit_of_a_new_site_keeps_its_order() {
    play(&SCRIPTED, |cluster| {
        let new = join_unseen(cluster)?;
        cluster.run_until(10_000, &|cluster| has_joined(cluster, new))?;
        cluster.disconnect(&[new]);
        cluster.call_and_commit(new, "APPEND k b");

        cluster.start(0);
        cluster.run(1000)?;
        cluster.call_and_commit(1, "APPEND k c");
        cluster.run(5000)?;

        cluster.heal();
        cluster.run(5000)?;
        expect(cluster, &[("GET k", "abc")])
    });
}
