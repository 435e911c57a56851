//! Records a *set* with the program under test: the fixtures of one format, which every later release must read.

use std::fs;
use std::io::Read;
use std::path::Path;

use quipu_testkit::{Run, Site, quipu_command};

use super::link::record_link;
use super::{ANNOUNCE_NOTHING, copy_directory, elected, run_commands, start_from_fixture};
use crate::nats::Nats;

/// Commands that create every type, in its small and its large encoding.
const CONTENT: &str = include_str!("../recorded/content");

/// Commands whose replies are recorded. Those after the empty line write.
const QUERIES: &str = include_str!("../recorded/questions");

/// Commands for two sites while they are linked. The pop at the second site is forwarded to the home.
const LINKED: [[&str; 5]; 2] = [
    [
        "INCRBY likes 1000",
        "SADD tags linked",
        "HINCRBY cart apples 3",
        "SET city paris",
        "ZADD board 1 fay",
    ],
    [
        "INCRBY likes 20000",
        "SREM tags old",
        "PFADD visitors eve frank",
        "LPOP working",
        "HSET cart note fragile",
    ],
];

/// Conflicting commands for two sites during a partition.
const PARTITIONED: [[&str; 13]; 2] = [
    [
        "INCRBY likes 300000",
        "SET both paris",
        "DEL race",
        "SADD mixed member",
        "EXPIREAT due 4102444800",
        "HDEL cart pears",
        "ZREM board ann",
        "RPUSH jobs paris",
        "XADD events * site paris",
        "SETBIT bits 20 1",
        "QUIPU.INCRBY once 100 ID shared",
        "APPEND long paris",
        "HPEXPIREAT session 4102444800000 FIELDS 1 token",
    ],
    [
        "INCRBY likes 4000000",
        "SET both tokyo",
        "INCRBY race 7",
        "SET mixed text",
        "EXPIREAT due 4202444800",
        "HINCRBY cart pears 5",
        "ZINCRBY board 4 ann",
        "RPUSH jobs tokyo",
        "XADD events * site tokyo",
        "SETBIT bits 21 1",
        "QUIPU.INCRBY once 100 ID shared",
        "XACK events workers 5-1",
        "HPEXPIREAT session 4202444800000 FIELDS 1 token",
    ],
];

/// Records all fixtures into the directory `set`. Returns the number of their format.
pub(super) fn record_set(set: &Path) -> u8 {
    let format = record_linked_sites(set);
    record_backup(set);
    record_ranges(set);
    record_shared_log(set);
    elected::record(set);
    format
}

/// The queries that only read.
fn reads() -> impl Iterator<Item = &'static str> {
    QUERIES.lines().take_while(|line| !line.is_empty())
}

/// The [`reads`] for two databases: the one that [`fill_log`] writes, and database 0, whose data is in a snapshot.
pub(super) fn reads_of_both_databases() -> impl Iterator<Item = &'static str> {
    ["SELECT 2"]
        .into_iter()
        .chain(reads())
        .chain(["SELECT 0"])
        .chain(reads())
}

/// Takes the lock `lock` in database 0 if it is free, and runs [`CONTENT`] in `database`. Checks that every command of
/// the content succeeds.
pub(super) fn fill(site: &Site, database: u8) {
    let mut client = site.client();
    client.until("SET lock holder NX", |reply| !reply.starts_with('-'));
    client.call(&format!("SELECT {database}"));
    for command in CONTENT.lines() {
        let reply = client.call(command);
        assert!(!reply.starts_with('-'), "{command}: {reply}");
    }
}

/// Fills database 1 and swaps it with database 2, so that the log after a snapshot has every kind of change, too.
pub(super) fn fill_log(site: &Site) {
    fill(site, 1);
    site.client().expect(&[("SWAPDB 1 2", "+OK")]);
}

/// Records a link between two sites, and the data directory of the second one, with a torn last record in its WAL.
/// Returns the format.
fn record_linked_sites(set: &Path) -> u8 {
    let mut paris = start_first_site();
    fill(&paris, 0);
    leave_tombstone(&paris);

    let (port, link) = record_link(paris.port);
    let mut tokyo = Site::start(
        "tokyo",
        &format!("{ANNOUNCE_NOTHING} --peer 127.0.0.1:{port}"),
    );
    tokyo
        .client()
        .until("EXISTS k", |reply| reply.starts_with(':'));

    fill_log(&paris);
    run_commands(&paris, LINKED[0].into_iter());
    run_commands(&tokyo, LINKED[1].into_iter());
    until_equal([&paris, &tokyo]);

    tokyo.kill();
    let [dialled, accepted] = link.join().unwrap();
    let after_link = run_commands(&paris, reads_of_both_databases());

    // A new incarnation of each site changes the same keys, before the sites link again.
    run_commands(&paris, PARTITIONED[0].into_iter());
    ANNOUNCE_NOTHING.clone_into(&mut tokyo.options);
    tokyo.restart();
    run_commands(&tokyo, PARTITIONED[1].into_iter());

    tokyo.kill();
    tokyo.options = format!("{ANNOUNCE_NOTHING} --peer 127.0.0.1:{}", paris.port);
    tokyo.restart();
    until_equal([&paris, &tokyo]);

    let length = paris.client().call("STRLEN long");
    tokyo.client().until("STRLEN long", |reply| reply == length);

    paris.kill();
    tokyo.client().call("SET torn yes");
    tokyo.kill();
    let log = tokyo.open_newest("log-");
    log.set_len(crate::wal_length(&tokyo) - 3).unwrap();

    copy_directory(&tokyo.dir.path().join("data"), &set.join("folder"));

    let writes = QUERIES.lines().skip_while(|line| !line.is_empty()).skip(1);
    let replies = run_commands(
        &start_from_fixture(&set.join("folder"), ""),
        reads_of_both_databases().chain(writes),
    );
    assert!(
        !replies.contains("EXISTS torn\t:1"),
        "the end of the log is not torn:\n{replies}"
    );

    fs::write(set.join("replies"), replies).unwrap();
    fs::write(set.join("link-replies"), after_link).unwrap();
    fs::write(set.join("link-accepted"), accepted).unwrap();
    fs::write(set.join("link-dialled"), dialled).unwrap();

    // The format is the first byte of the snapshot's first record, after its length and checksum.
    let mut head = [0; 9];
    tokyo.open_newest("copy-").read_exact(&mut head).unwrap();
    head[8]
}

/// Starts the home of a cluster whose keys merge. A site that later opens the recording is alone, so no key may need that home.
fn start_first_site() -> Site {
    Site::start(
        "paris",
        &format!("{ANNOUNCE_NOTHING} --consistency decisions"),
    )
}

/// Removes the counter of a forgotten site. That site may return, so later snapshots have a tombstone.
fn leave_tombstone(site: &Site) {
    let mut oslo = Site::join("oslo", site);
    oslo.client().expect(&[("INCR taken", ":1")]);
    until_equal([site, &oslo]);
    oslo.kill();

    let mut client = site.client();
    client.until("QUIPU.FORGET oslo", |reply| reply == ":1");
    client.expect(&[("DEL taken", ":1")]);
}

/// Waits until each site has all changes of the other one.
pub(super) fn until_equal(sites: [&Site; 2]) {
    for (from, to) in [(0, 1), (1, 0)] {
        let token = sites[from].client().call("QUIPU.TOKEN").replace('"', "");
        assert_eq!(
            sites[to]
                .client()
                .call(&format!("QUIPU.READ-AFTER {token} 30000")),
            "+OK"
        );
    }
}

/// Records the output of `quipu backup` for a running site. Its WAL begins with a `FLUSHALL`.
fn record_backup(set: &Path) {
    let site = Site::start("tokyo", ANNOUNCE_NOTHING);
    site.client()
        .expect(&[("SET flushed yes", "+OK"), ("FLUSHALL", "+OK")]);
    fill(&site, 0);

    let output = quipu_command("backup --data data")
        .arg(set.join("backup"))
        .current_dir(&site.dir)
        .run();
    assert!(output.status.success(), "{output:?}");

    fs::write(set.join("backup-replies"), run_commands(&site, reads())).unwrap();
}

/// Records the data directory of a server with three ranges. Commands on keys of several slots fail there.
fn record_ranges(set: &Path) {
    let mut site = Site::start("tokyo", &format!("{ANNOUNCE_NOTHING} --ranges 3"));
    run_commands(&site, CONTENT.lines());
    let replies = run_commands(&site, reads());
    let answered: Vec<&str> = replies
        .split_inclusive('\n')
        .filter(|line| !line.contains("\t-"))
        .collect();

    assert_eq!(site.stop(), Some(0));
    copy_directory(&site.dir.path().join("data"), &set.join("ranges"));
    fs::write(set.join("ranges-replies"), answered.concat()).unwrap();
}

/// Records the files of NATS, with a snapshot and the messages after it.
fn record_shared_log(set: &Path) {
    let mut nats = Nats::start();
    let mut paris = start_first_site();
    // Messages cannot carry this FLUSHALL, so the site starts the shared log with a snapshot.
    paris
        .client()
        .expect(&[("SET flushed yes", "+OK"), ("FLUSHALL", "+OK")]);
    fill(&paris, 0);

    paris.stop();
    paris.options = format!("{ANNOUNCE_NOTHING} {}", nats.option());
    paris.restart();
    paris.process.until_logged("in sync");

    let tokyo = Site::start("tokyo", &format!("{ANNOUNCE_NOTHING} {}", nats.option()));
    tokyo.client().until("GET likes", |reply| reply == "\"42\"");
    fill_log(&paris);
    until_equal([&paris, &tokyo]);

    let expected = run_commands(&paris, reads_of_both_databases());
    drop((paris, tokyo));
    nats.stop();

    assert!(
        fs::metadata(nats.messages_dir("OBJ_shop").join("1.blk"))
            .unwrap()
            .len()
            > 10_000,
        "no snapshot"
    );
    copy_directory(&nats.dir.path().join("jetstream"), &set.join("shared-log"));
    fs::write(set.join("shared-log-replies"), expected).unwrap();
}
