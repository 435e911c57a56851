//! The benchmark `views`: the whole recipe for views of `docs/server/counting.md`, beside the usual ones for Valkey.
//!
//! Quipu has three sites that all take views, and Valkey a primary with two replicas. All sync their logs every second.
//! Afterwards, the counts of every video are compared with an exact model at every server.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use fastrand::Rng;

use super::client::{Client, words};
use super::servers::{Server, start_quipu_trio, start_valkey_trio};
use super::{NO_ROW, Options, Table};

const SIZES: [u32; 2] = [1_000_000, 10_000_000];

/// The average views of a video, and of a user.
const VIEWS_PER_VIDEO: u32 = 100;
const VIEWS_PER_USER: u32 = 10;

/// The number of hash tags over which the videos are spread.
const GROUPS: u32 = 16;

/// The views of one pipeline. Its last one is sent again with the next pipeline, which goes to another site.
const BATCH: usize = 100;

/// The relative error that an estimate of unique viewers may have, beside a few viewers whose registers collide.
const TOLERANCE: f64 = 0.04;
const COLLISIONS: f64 = 3.0;

/// The time in which servers finish their background work.
const SETTLING: Duration = Duration::from_secs(5);

const SCRIPT: &str = "\
if not redis.call('SET', KEYS[1], 1, 'NX', 'EX', 86400) then return 0 end
redis.call('INCR', KEYS[2])
if redis.call('HINCRBY', KEYS[3], ARGV[3], 1) == 1 then redis.call('EXPIRE', KEYS[3], 3660) end
redis.call('ZINCRBY', KEYS[4], 1, ARGV[1])
redis.call('PFADD', KEYS[5], ARGV[2])
return 1";

#[derive(Clone, Copy, PartialEq)]
enum Recipe {
    Script,
    /// A client that fails between the two steps loses its view.
    TwoSteps,
    Quipu,
}

const RECIPES: [(&str, Recipe); 3] = [
    ("Valkey, a script", Recipe::Script),
    ("Valkey, `SET NX` and then `MULTI`", Recipe::TwoSteps),
    ("Quipu", Recipe::Quipu),
];

const COLUMNS: [&str; 5] = [
    "recipe",
    "CPU time of all servers, µs",
    "`used_memory` of one, bytes",
    "resident bytes of one",
    "bytes on all links",
];

/// The values of the [`COLUMNS`].
type Costs = [f64; 4];

struct View {
    id: u64,
    video: u32,
    user: u32,
}

/// Measures each size, and prints its table. Returns the costs in which Quipu is not below both recipes for Valkey.
pub(super) fn measure(options: &Options) -> Result<Vec<String>> {
    let recipes = RECIPES.iter().filter(|(name, _)| options.is_selected(name));
    ensure!(recipes.clone().next().is_some(), NO_ROW);
    let sizes = options.views.map_or_else(
        || SIZES.map(|size| options.scaled(size)).to_vec(),
        |size| vec![size],
    );

    let mut missed = Vec::new();
    for size in sizes {
        let views = generate(size);
        let title = format!(
            "The cost of each of {size} views, of {} videos:",
            size.div_ceil(VIEWS_PER_VIDEO)
        );
        let mut table = Table::new(&title, &COLUMNS);

        let mut lowest = [f64::INFINITY; 4];
        for (name, recipe) in recipes.clone() {
            let costs = run(options, *recipe, &views)?;
            let mut cells = Vec::new();
            for ((cost, lowest), column) in costs.into_iter().zip(&mut lowest).zip(&COLUMNS[1..]) {
                let is_met = *recipe != Recipe::Quipu || cost < *lowest;
                cells.push(table.checked_cell(&format!("{size} views: {column}"), cost, is_met));
                *lowest = cost.min(*lowest);
            }
            table.add(name, &cells);
        }
        missed.extend(table.finish());
    }
    Ok(missed)
}

/// Returns views in which the popularity of video n is about proportional to 1/n (Zipf's law).
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "between 1 and the number of videos"
)]
fn generate(count: u32) -> Vec<View> {
    let mut rng = Rng::with_seed(1);
    let end = f64::from(count.div_ceil(VIEWS_PER_VIDEO) + 1);
    let view = |_| View {
        id: rng.u64(..),
        video: end.powf(rng.f64()) as u32,
        user: rng.u32(..=count / VIEWS_PER_USER),
    };
    (0..count).map(view).collect()
}

/// Counts the views on fresh servers, and returns the costs of one.
fn run(options: &Options, recipe: Recipe, views: &[View]) -> Result<Costs> {
    let directory = options.clean_directory();
    let (servers, writers) = match recipe {
        Recipe::Quipu => (start_quipu_trio(options, &directory)?, 3),
        Recipe::Script | Recipe::TwoSteps => (start_valkey_trio(options, &directory)?, 1),
    };
    let writers = &servers[..writers];

    let before = totals(&servers)?;
    send(recipe, writers, views)?;
    writers
        .iter()
        .try_for_each(|writer| writer.wait_for_replicas(2))?;
    sleep(SETTLING);
    let after = totals(&servers)?;

    verify(recipe, &servers, views)?;
    Ok(std::array::from_fn(|at| {
        (after[at] - before[at]) / views.len() as f64
    }))
}

fn totals(servers: &[Server]) -> Result<Costs> {
    let (mut seconds, mut sent) = (0.0, 0.0);
    for server in servers {
        // Valkey rewrites its log in a child process.
        let children = ["used_cpu_user_children", "used_cpu_sys_children"]
            .map(|name| server.info(name).unwrap_or(0.0));
        seconds += server.cpu_seconds()? + children.iter().sum::<f64>();
        sent += server.info("total_net_repl_output_bytes")?;
    }
    Ok([
        1e6 * seconds,
        servers[0].info("used_memory")?,
        servers[0].resident()?,
        sent,
    ])
}

fn send(recipe: Recipe, writers: &[Server], views: &[View]) -> Result<()> {
    let clients = writers.iter().map(|writer| Client::new(writer.port));
    let mut clients = clients.collect::<Result<Vec<_>>>()?;
    let script = writers[0].query(&["SCRIPT", "LOAD", SCRIPT])?;
    let began = Instant::now();

    let mut resent = None;
    for (turn, batch) in views.chunks(BATCH).enumerate() {
        let client = &mut clients[turn % writers.len()];
        let mut pending: Vec<&View> = resent.into_iter().chain(batch).collect();
        resent = batch.last();

        if recipe == Recipe::TwoSteps {
            let mut replies = Vec::new();
            let claims = pending
                .iter()
                .map(|view| words(&format!("SET {} 1 NX EX 86400", marker_of(view))));
            client.pipeline(claims, |reply| replies.push(reply))?;
            let mut replies = replies.iter();
            pending.retain(|_| replies.next().is_some_and(|reply| !reply.is_empty()));
        }

        let minute = began.elapsed().as_secs() / 60;
        let lines: Vec<_> = pending
            .iter()
            .map(|view| commands(recipe, view, &script, minute))
            .collect();
        client.send(lines.iter().flat_map(|line| line.split("; ")).map(words))?;
    }
    Ok(())
}

/// Returns the commands for a view, separated by semicolons. `script` is the digest of [`SCRIPT`].
fn commands(recipe: Recipe, view: &View, script: &str, minute: u64) -> String {
    let View { id, video, user } = view;
    let [total, recent, top, viewers] = keys_of(*video);
    match recipe {
        Recipe::Script => format!(
            "EVALSHA {script} 5 {} {total} {recent} {top} {viewers} v{video} u{user} {minute}",
            marker_of(view)
        ),
        Recipe::TwoSteps => format!(
            "MULTI; INCR {total}; HINCRBY {recent} {minute} 1; EXPIRE {recent} 3660; \
             ZINCRBY {top} 1 v{video}; PFADD {viewers} u{user}; EXEC"
        ),
        Recipe::Quipu => format!(
            "MULTI; QUIPU.ONCE {}:ids {id:016x}; INCR {total}; QUIPU.WINDOW ADD {recent} 1; \
             ZINCRBY {top} 1 v{video}; PFADD {viewers} u{user}; EXEC",
            group_of(*video)
        ),
    }
}

fn group_of(video: u32) -> String {
    format!("views:{{{}}}", video % GROUPS)
}

/// Returns the key with which Valkey remembers a view.
fn marker_of(view: &View) -> String {
    format!("{}:id:{:016x}", group_of(view.video), view.id)
}

fn keys_of(video: u32) -> [String; 4] {
    let group = group_of(video);
    let key = |name| format!("{group}:{name}:v{video}");
    [
        key("total"),
        key("recent"),
        format!("{group}:top"),
        key("viewers"),
    ]
}

/// Checks the total, the window, the score and the unique viewers of each video.
fn verify(recipe: Recipe, servers: &[Server], views: &[View]) -> Result<()> {
    let mut pairs: Vec<_> = views.iter().map(|view| (view.video, view.user)).collect();
    pairs.sort_unstable();

    // Each read has its right result, and the error that it may have.
    let mut reads = Vec::new();
    let read_window = if recipe == Recipe::Quipu {
        "QUIPU.WINDOW COUNT"
    } else {
        "HVALS"
    };
    for views in pairs.chunk_by(|one, next| one.0 == next.0) {
        let (video, count) = (views[0].0, views.len() as f64);
        let users = views.chunk_by(PartialEq::eq).count() as f64;
        let [total, recent, top, viewers] = keys_of(video);
        reads.extend([
            (format!("GET {total}"), count, 0.0),
            (format!("{read_window} {recent}"), count, 0.0),
            (format!("ZSCORE {top} v{video}"), count, 0.0),
            (
                format!("PFCOUNT {viewers}"),
                users,
                TOLERANCE * users + COLLISIONS,
            ),
        ]);
    }

    for server in servers {
        let mut replies = Vec::new();
        let lines = reads.iter().map(|(line, ..)| words(line));
        Client::new(server.port)?.pipeline(lines, |reply| replies.push(reply))?;

        for ((line, expected, error), reply) in reads.iter().zip(replies) {
            let numbers = reply
                .iter()
                .map(|text| String::from_utf8_lossy(text).parse::<f64>());
            let found = numbers.sum::<Result<f64, _>>()?;
            ensure!(
                (found - expected).abs() <= *error,
                "`{line}` gives {found} instead of {expected}"
            );
        }
    }
    Ok(())
}
