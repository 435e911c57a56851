//! Measures a new peer of a million keys, and updates beside large fields. Times are CPU time. Memory needs Linux.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use quipu_crdt::text::{Offset, TextError};
use quipu_crdt::{GSet, Overflow, PnCounter, PnCounterMap, ReplicaId, Text, lattice};
use quipu_replica::{Replica, State};
use rustix::time::{ClockId, clock_gettime};
use tempfile::tempdir_in;

use crate::{key, median};

const KEYS: u32 = 1_000_000;
const CHARACTERS: usize = 500_000;
const ELEMENTS: u32 = 50_000;

/// The link loses one reply in this many, as a timeout does.
const TIMEOUT_ODDS: usize = 3;

lattice! { struct Shop { likes: PnCounterMap<String>, .. } }

lattice! { struct Page { likes: PnCounterMap<String>, body: Text, tags: GSet<String>, .. } }

lattice! { struct Tallies { likes: PnCounterMap<String>, counters: BTreeMap<u32, PnCounter>, .. } }

/// Sends a million keys to a new peer, which runs in a process of its own.
pub fn measure_new_peer() -> Result<()> {
    let directory = tempdir_in(".")?;
    let paris = Replica::<Shop>::open(directory.path().join("paris"), "shop", "paris")?;
    paris.update(|shop, me| {
        (0..KEYS).try_for_each(|number| shop.likes.add(me, key(number), 1).map(drop))
    })?;

    let child = |role| {
        let mut command = Command::new(env::current_exe()?);
        command.arg(role).arg(directory.path().join("tokyo"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()
    };

    let mut tokyo = child("answer")?;
    let mut input = tokyo.stdin.take().context("a pipe")?;
    let mut output = tokyo.stdout.take().context("a pipe")?;
    let (mut requests, mut bytes) = (0, 0);
    let mut send = |request: &[u8]| {
        write_frame(&mut input, request)?;
        let reply = read_frame(&mut output)?;
        requests += 1;
        if requests % TIMEOUT_ODDS == 0 {
            return Err(io::Error::from(io::ErrorKind::TimedOut));
        }
        bytes += request.len() + reply.len();
        Ok(reply)
    };

    let start = cpu_seconds();
    ensure!((0..1000).any(|_| paris.sync_with("tokyo", &mut send).is_ok()));
    let sending = cpu_seconds() - start;

    drop(input);
    let [receiving, peak, _] = read_usage(output)?;
    let mut reopened = child("open")?;
    let [_, _, open] = read_usage(reopened.stdout.take().context("a pipe")?)?;
    ensure!(tokyo.wait()?.success() && reopened.wait()?.success());

    println!("| a new peer of {KEYS} keys, with timeouts: its CPU time | {receiving:.1} s |");
    println!("| the CPU time of its sender | {sending:.1} s |");
    println!(
        "| bytes, both ways, without repeated requests | {:.1} MB |",
        f64::from(u32::try_from(bytes)?) / 1e6
    );
    println!(
        "| its peak memory | {peak:.0} MB, {:.2} times that of an open replica |",
        peak / open
    );
    Ok(())
}

/// Opens the new peer, and answers requests if that is its role. Prints its CPU time, peak memory and current memory.
pub fn run_child(role: &str, directory: &Path) -> Result<()> {
    let tokyo = Replica::<Shop>::open(directory, "shop", "tokyo")?;
    while role == "answer"
        && let Ok(request) = read_frame(&mut io::stdin())
    {
        write_frame(&mut io::stdout(), &tokyo.answer(&request)?)?;
    }

    println!(
        "{} {} {}",
        cpu_seconds(),
        megabytes("VmHWM:"),
        megabytes("VmRSS:")
    );
    ensure!(tokyo.read(|shop| shop.likes.len())? == KEYS as usize);
    Ok(())
}

pub fn measure_updates() -> Result<()> {
    let directory = tempdir_in(".")?;
    let page = Replica::<Page>::open(directory.path().join("page"), "shop", "paris")?;

    // Words at scattered positions make as many runs as an edited text has.
    let insert = |page: &mut Page, me, number: usize, text| {
        let at = number * 48_271 % (5 * number.min(CHARACTERS / 5) + 1);
        page.body.insert(me, Offset::Chars(at), text).map(drop)
    };
    page.update(|page, me| {
        page.tags.extend((0..ELEMENTS).map(key));
        (0..CHARACTERS / 5).try_for_each(|number| insert(page, me, number, "word "))
    })?;
    time_updates::<_, TextError>(
        "a keystroke in a text of 500 kB",
        &page,
        |page, me, number| insert(page, me, CHARACTERS + number as usize, "a"),
    )?;
    time_updates(
        "an addition to a `GSet` of 50000",
        &page,
        |page, _, number| {
            page.tags.add(key(ELEMENTS + number));
            Ok::<_, Overflow>(())
        },
    )?;
    time_updates("a like beside both", &page, |page, me, _| {
        like(&mut page.likes, me)
    })?;

    let path = directory.path().join("tallies");
    let tallies = Replica::<Tallies>::open(&path, "shop", "paris")?;
    tallies.update(|tallies, me| {
        (0..ELEMENTS).try_for_each(|number| {
            tallies
                .counters
                .entry(number)
                .or_default()
                .add(me, 1)
                .map(drop)
        })
    })?;
    time_updates(
        "a like beside a `BTreeMap` of 50000 counters",
        &tallies,
        |tallies, me, _| like(&mut tallies.likes, me),
    )?;

    drop(tallies);
    let shop = Replica::<Shop>::open(&path, "shop", "paris")?;
    time_updates(
        "a like after a release has removed that field",
        &shop,
        |shop, me, _| like(&mut shop.likes, me),
    )
}

fn like(likes: &mut PnCounterMap<String>, me: ReplicaId) -> Result<(), Overflow> {
    likes.add(me, key(7), 1).map(drop)
}

fn time_updates<T: State, E: std::error::Error + Send + Sync + 'static>(
    label: &str,
    replica: &Replica<T>,
    change: impl Fn(&mut T, ReplicaId, u32) -> Result<(), E>,
) -> Result<()> {
    let mut times = Vec::new();
    for number in 0..101 {
        let start = cpu_seconds();
        replica.update(|state, me| change(state, me, number))?;
        times.push((cpu_seconds() - start) * 1e3);
    }
    println!("| {label} | {:.2} ms |", median(times));
    Ok(())
}

fn write_frame(pipe: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    pipe.write_all(&bytes.len().to_le_bytes())?;
    pipe.write_all(bytes)?;
    pipe.flush()
}

fn read_frame(pipe: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; size_of::<usize>()];
    pipe.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::from_le_bytes(length)];
    pipe.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn read_usage(pipe: impl Read) -> Result<[f64; 3]> {
    let line = io::read_to_string(pipe)?;
    let numbers: Vec<f64> = line
        .split_whitespace()
        .map(str::parse)
        .collect::<Result<_, _>>()?;
    numbers.try_into().ok().context("three numbers")
}

pub fn cpu_seconds() -> f64 {
    let time = std::time::Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    time.unwrap_or_default().as_secs_f64()
}

/// Reads a size from the status of this process.
fn megabytes(name: &str) -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let kibibytes = line.and_then(|line| line.trim_end_matches("kB").trim().parse().ok());
    kibibytes.unwrap_or(f64::NAN) * 1024.0 / 1e6
}
