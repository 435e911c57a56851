//! Measures the growth of a state whose replicas are replaced, and the cost of updates after many IDs and after an error.

use std::fs;

use anyhow::{Result, ensure};
use quipu_crdt::{Lattice, OrSetState, Overflow, PnCounterMap, fresh_replica_id, wire};
use quipu_replica::Replica;
use tempfile::tempdir_in;

use crate::large::cpu_seconds;
use crate::{Likes, key, median, open_replica};

const PODS: usize = 3;
const DAYS: usize = 365;
const TENANTS: u32 = 100;

pub fn measure() -> Result<()> {
    println!(
        "| the size after a year of daily deploys of three pods, to that on the first day | {:.2} |",
        growth()?
    );
    let ratio = update_after(10_000)? / update_after(3)?;
    println!("| an update of an `OrSet` after 10000 IDs, to that after 3 | {ratio:.2} |");
    println!(
        "| an undone update at 100000 keys, and the next one | {:.2} ms |",
        undone_update()?
    );
    Ok(())
}

fn growth() -> Result<f64> {
    let directory = tempdir_in(".")?;
    let mut pods: Vec<Likes> = Vec::new();
    let mut sizes = Vec::new();

    for number in 0..PODS * (DAYS + 1) {
        if pods.len() == PODS {
            pods.remove(0)
                .leave("heir", |request| pods[0].answer(request))?;
            fs::remove_dir_all(directory.path().join((number - PODS).to_string()))?;
        }

        let name = number.to_string();
        let pod = Likes::open(directory.path().join(&name), "likes", &name)?;
        for peer in &pods {
            pod.sync_with(&peer.id().to_string(), |request| peer.answer(request))?;
        }
        pod.update(|likes, me| {
            (0..TENANTS).try_for_each(|tenant| likes.add(me, key(tenant), 1).map(drop))
        })?;

        ensure!(pod.read(|likes| likes.get(&key(0)))? == i128::try_from(number + 1)?);
        let bytes = u32::try_from(pod.read(wire::encode)?.len())?;
        sizes.push(f64::from(bytes));
        pods.push(pod);
    }
    Ok(sizes[sizes.len() - 1] / sizes[PODS - 1])
}

/// The CPU time of an update of a set to which this many IDs have added an element.
fn update_after(ids: u32) -> Result<f64> {
    let mut history = OrSetState::new();
    for number in 0..ids {
        history.add(fresh_replica_id!("pod"), number % 100)?;
    }

    let directory = tempdir_in(".")?;
    let pod = Replica::<OrSetState<u32>>::open(&directory, "set", "pod")?;
    pod.update(|set, _| {
        set.join(&history);
        Ok::<_, Overflow>(())
    })?;
    milliseconds(|number| Ok(pod.update(|set, me| set.add(me, number)).map(drop)?))
}

fn undone_update() -> Result<f64> {
    let directory = tempdir_in(".")?;
    let pod = open_replica(directory.path(), "paris", 100_000)?;
    milliseconds(|number| {
        let add = |likes: &mut PnCounterMap<_>, me| likes.add(me, key(number), 1);
        ensure!(
            pod.update(|likes, me| add(likes, me).and(Err::<(), _>(Overflow)))
                .is_err()
        );
        Ok(pod.update(add).map(drop)?)
    })
}

/// The median CPU time of some work.
fn milliseconds(work: impl Fn(u32) -> Result<()>) -> Result<f64> {
    let mut times = Vec::new();
    for number in 0..101 {
        let start = cpu_seconds();
        work(number)?;
        times.push((cpu_seconds() - start) * 1e3);
    }
    Ok(median(times))
}
