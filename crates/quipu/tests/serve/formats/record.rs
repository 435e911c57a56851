//! Records a set of fixtures with the program under test.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::Command;

use super::link::record_link;
use super::{NOWHERE, copy_directory, elected, open, replies};
use crate::nats::Nats;
use crate::{Site, program, wait_for};

/// Commands that create every type, in its small and its large encoding.
const CONTENT: &str = include_str!("../../formats/content");

/// Commands whose replies are recorded. Those after the empty line write.
const QUERIES: &str = include_str!("../../formats/questions");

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
pub(super) fn all(set: &Path) -> u8 {
    let format = linked_sites(set);
    backup(set);
    ranges(set);
    shared_log(set);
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

/// Writes the content, and checks that the server accepts every command.
pub(super) fn fill(site: &Site, database: u8) {
    let mut client = site.client();
    client.until("SET lock holder NX", |reply| !reply.starts_with('-'));
    client.call(&format!("SELECT {database}"));
    for command in CONTENT.lines() {
        let reply = client.call(command);
        assert!(!reply.starts_with('-'), "{command}: {reply}");
    }
}

/// Writes the content into another database, so that the log after a snapshot has every kind of change, too.
pub(super) fn fill_log(site: &Site) {
    fill(site, 1);
    site.client().expect(&[("SWAPDB 1 2", "+OK")]);
}

/// Records a link between two sites, and the data directory of the second one. Returns the format.
fn linked_sites(set: &Path) -> u8 {
    let mut paris = Site::start("paris", NOWHERE);
    fill(&paris, 0);

    let (port, link) = record_link(paris.port);
    let mut tokyo = Site::start("tokyo", &format!("{NOWHERE} --peer 127.0.0.1:{port}"));
    tokyo
        .client()
        .until("EXISTS k", |reply| reply.starts_with(':'));

    fill_log(&paris);
    replies(&paris, LINKED[0].into_iter());
    replies(&tokyo, LINKED[1].into_iter());
    until_equal([&paris, &tokyo]);

    tokyo.kill();
    let [dialled, accepted] = link.join().unwrap();
    let after_link = replies(&paris, reads_of_both_databases());

    // A new incarnation of each site changes the same keys, before the sites link again.
    replies(&paris, PARTITIONED[0].into_iter());
    NOWHERE.clone_into(&mut tokyo.options);
    tokyo.restart();
    replies(&tokyo, PARTITIONED[1].into_iter());

    tokyo.kill();
    tokyo.options = format!("{NOWHERE} --peer 127.0.0.1:{}", paris.port);
    tokyo.restart();
    until_equal([&paris, &tokyo]);

    let length = paris.client().call("STRLEN long");
    tokyo.client().until("STRLEN long", |reply| reply == length);

    paris.kill();
    tokyo.client().call("SET torn yes");
    tokyo.kill();
    let log = tokyo.newest("log-");
    log.set_len(log.metadata().unwrap().len() - 3).unwrap();

    copy_directory(&tokyo.dir.0.join("data"), &set.join("folder"));

    let writes = QUERIES.lines().skip_while(|line| !line.is_empty()).skip(1);
    let replies = replies(
        &open(&set.join("folder"), ""),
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
    tokyo.newest("copy-").read_exact(&mut head).unwrap();
    head[8]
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

/// Records what `quipu backup` makes of a running site. Its log begins with a `FLUSHALL`.
fn backup(set: &Path) {
    let site = Site::start("tokyo", NOWHERE);
    site.client()
        .expect(&[("SET flushed yes", "+OK"), ("FLUSHALL", "+OK")]);
    fill(&site, 0);

    let mut backup = Command::new(program());
    let backup = backup
        .arg("backup")
        .arg(set.join("backup"))
        .current_dir(&site.dir.0);
    let output = backup.args(["--data", "data"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    fs::write(set.join("backup-replies"), replies(&site, reads())).unwrap();
}

/// Records the data directory of a server with three ranges. Commands on keys of several slots fail there.
fn ranges(set: &Path) {
    let mut site = Site::start("tokyo", &format!("{NOWHERE} --ranges 3"));
    replies(&site, CONTENT.lines());
    let replies = replies(&site, reads());
    let answered: Vec<&str> = replies
        .split_inclusive('\n')
        .filter(|line| !line.contains("\t-"))
        .collect();

    assert_eq!(site.stop(), Some(0));
    copy_directory(&site.dir.0.join("data"), &set.join("ranges"));
    fs::write(set.join("ranges-replies"), answered.concat()).unwrap();
}

/// Records the files of NATS, with a snapshot and the messages after it.
fn shared_log(set: &Path) {
    let mut nats = Nats::start();
    let mut paris = Site::start("paris", NOWHERE);
    // Messages cannot carry this FLUSHALL, so the site starts the shared log with a snapshot.
    paris
        .client()
        .expect(&[("SET flushed yes", "+OK"), ("FLUSHALL", "+OK")]);
    fill(&paris, 0);

    paris.stop();
    paris.options = format!("{NOWHERE} {}", nats.option());
    paris.restart();
    let is_in_sync = || paris.log.lock().unwrap().contains("in sync").then_some(());
    wait_for("the shared log", is_in_sync);

    let tokyo = Site::start("tokyo", &format!("{NOWHERE} {}", nats.option()));
    tokyo.client().until("GET likes", |reply| reply == "\"42\"");
    fill_log(&paris);
    until_equal([&paris, &tokyo]);

    let expected = replies(&paris, reads_of_both_databases());
    drop((paris, tokyo));
    nats.stop();

    assert!(
        fs::metadata(nats.messages("OBJ_shop").join("1.blk"))
            .unwrap()
            .len()
            > 10_000,
        "no snapshot"
    );
    copy_directory(&nats.dir.0.join("jetstream"), &set.join("shared-log"));
    fs::write(set.join("shared-log-replies"), expected).unwrap();
}
