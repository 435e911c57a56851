//! Measures durable updates beside `SQLite`, and the cost of exchanges. The files go into the current
//! directory, because the temporary one may be in memory.
//!
//! The argument `updates` or `exchanges` selects one of the two tables.

use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quipu_crdt::{Overflow, PnCounterMap};
use quipu_replica::Replica;
use rusqlite::Connection;
use tempfile::tempdir_in;

const SIZES: [u32; 2] = [100, 100_000];
const ROUNDS: usize = 5;
const ROUND_TIME: Duration = Duration::from_secs(1);

const INCREMENT: &str =
    "INSERT INTO likes VALUES (?1, 1) ON CONFLICT DO UPDATE SET count = count + 1";

type Likes = Replica<PnCounterMap<String>>;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let is_chosen = |table| arguments.first().is_none_or(|chosen| chosen == table);

    if is_chosen("updates") {
        println!(
            "| durable updates a second | quipu-replica | SQLite {} | ratio |",
            rusqlite::version()
        );
        println!("|---|---|---|---|");
        SIZES.into_iter().try_for_each(compare_updates)?;
    }

    if is_chosen("exchanges") {
        println!("\n| exchange | time | bytes, both ways |");
        println!("|---|---|---|");
        SIZES.into_iter().try_for_each(measure_exchanges)?;
    }
    Ok(())
}

fn compare_updates(keys: u32) -> Result<()> {
    let directory = tempdir_in(".")?;
    let replica = open_replica(directory.path(), "paris", keys)?;

    // SQLite has one writer at a time. Threads that share a connection avoid its sleeps and retries.
    let database = Mutex::new(open_database(directory.path(), keys)?);
    let increment = |key: String| {
        let database = database.lock().expect("no thread panics");
        database.prepare_cached(INCREMENT)?.execute([key])?;
        Ok(())
    };

    let mut expected = i128::from(keys);
    for (threads, label) in [(1, "1 thread"), (16, "16 threads")] {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (updates, rate) = run_round(threads, keys, |key| like(&replica, key))?;
            expected += i128::from(updates);
            ours.push(rate);
            theirs.push(run_round(threads, keys, increment)?.1);
        }

        let (ours, theirs) = (median(ours), median(theirs));
        println!(
            "| {keys} keys, {label} | {ours:.0} | {theirs:.0} | {:.2} |",
            ours / theirs
        );
    }

    drop(replica);
    let reopened = Likes::open(directory.path().join("paris"), "likes", "paris")?;
    let stored: i128 = reopened.read(|likes| likes.iter().map(|(_, count)| count).sum())?;
    ensure!(
        stored == expected,
        "{stored} likes are stored, not {expected}"
    );
    Ok(())
}

/// Updates scattered keys for one round. Returns the number of updates, and their rate per second.
fn run_round(
    threads: u32,
    keys: u32,
    update: impl Fn(String) -> Result<()> + Sync,
) -> Result<(u32, f64)> {
    let start = Instant::now();
    let work = &|thread: u32| {
        let mut updates = 0;
        while start.elapsed() < ROUND_TIME {
            update(key((updates * threads + thread).wrapping_mul(48_271) % keys))?;
            updates += 1;
        }
        Ok(updates)
    };

    let updates = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|thread| scope.spawn(move || work(thread)))
            .collect();
        workers
            .into_iter()
            .map(|worker| worker.join().expect("no thread panics"))
            .sum::<Result<u32>>()
    })?;
    Ok((updates, f64::from(updates) / start.elapsed().as_secs_f64()))
}

fn measure_exchanges(keys: u32) -> Result<()> {
    let directory = tempdir_in(".")?;
    let paris = open_replica(directory.path(), "paris", keys)?;
    let tokyo = open_replica(directory.path(), "tokyo", 0)?;

    for (label, changes, repeats) in [
        ("a new peer", 0, 1),
        ("idle", 0, 10_001),
        ("10 changes", 10, 51),
    ] {
        let mut times = Vec::new();
        let mut bytes = 0;
        for _ in 0..repeats {
            (0..changes).try_for_each(|number| like(&paris, key(number * 7)))?;

            bytes = 0;
            let start = Instant::now();
            paris.sync_with("tokyo", |request| {
                tokyo
                    .answer(request)
                    .inspect(|reply| bytes += request.len() + reply.len())
            })?;
            times.push(start.elapsed().as_secs_f64() * 1e6);
        }
        println!(
            "| {keys} keys, {label} | {:.1} µs | {bytes} |",
            median(times)
        );
    }
    Ok(())
}

fn open_replica(directory: &Path, name: &str, keys: u32) -> Result<Likes> {
    let replica = Likes::open(directory.join(name), "likes", name)?;
    replica.update(|likes, me| {
        for number in 0..keys {
            likes.add(me, key(number), 1)?;
        }
        Ok::<_, Overflow>(())
    })?;
    Ok(replica)
}

/// Opens a database that flushes its write-ahead log at each commit, as a replica does.
fn open_database(directory: &Path, keys: u32) -> Result<Connection> {
    let mut database = Connection::open(directory.join("sqlite"))?;
    for (name, value) in [
        ("locking_mode", "EXCLUSIVE"),
        ("journal_mode", "WAL"),
        ("synchronous", "FULL"),
        ("fullfsync", "ON"),
    ] {
        database.pragma_update(None, name, value)?;
    }
    database.execute(
        "CREATE TABLE likes (key TEXT PRIMARY KEY, count INTEGER) WITHOUT ROWID",
        [],
    )?;

    let transaction = database.transaction()?;
    for number in 0..keys {
        transaction
            .prepare_cached(INCREMENT)?
            .execute([key(number)])?;
    }
    transaction.commit()?;
    Ok(database)
}

fn like(replica: &Likes, key: String) -> Result<()> {
    replica.update(|likes, me| likes.add(me, key, 1))?;
    Ok(())
}

fn key(number: u32) -> String {
    format!("post{number}")
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
