//! Sends the same commands to this server and to Redis 7.0, and compares the replies.
//!
//! The files in `redis/` contain one command on each line. A leading `~` means that the parts of the reply may come in
//! any order. Lines that begin with `#` are comments. Intended differences are listed in
//! `docs/reference/compatibility.md`.

use std::fs;
use std::path::PathBuf;

use quipu_testkit::{Client, Server, Site, TempDir, root, temp_dir, tool_command};

/// Number of random command sequences, and of commands in each.
const SEEDS: u64 = 100;
const COMMANDS: usize = 100;

/// A running `redis-server`.
pub(crate) struct Redis {
    _server: Server,
    pub(crate) port: u16,
    pub(crate) dir: TempDir,
}

impl Redis {
    /// Starts the installed Redis.
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Like [`Self::start`], with more settings.
    pub(crate) fn start_with(settings: &[&str]) -> Self {
        Self::start_in(temp_dir(), settings)
    }

    /// Like [`Self::start_with`], but in `dir`, whose file `dump.rdb` Redis loads.
    pub(crate) fn start_in(dir: TempDir, settings: &[&str]) -> Self {
        Self::launch("redis-server", dir, settings)
    }

    /// Like [`Self::start_in`], but runs the program of this name.
    pub(crate) fn launch(program: &str, dir: TempDir, settings: &[&str]) -> Self {
        let mut command = tool_command(program);
        // The locale decides how scripts compare strings.
        command.env("LC_ALL", "C").current_dir(&dir);
        // Redis checks the timeouts of blocked clients `hz` times a second.
        command
            .args(["--bind", "127.0.0.1", "--save", "", "--hz", "100"])
            .args(settings);

        let server = Server::start(program, command);
        Self {
            port: server.port(),
            _server: server,
            dir,
        }
    }
}

#[test]
#[ignore = "needs redis-server"]
fn replies_are_those_of_a_running_redis() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let files = fs::read_dir(root().join("tests/server/redis")).unwrap();
    compare_files(&redis, &site, files.map(|file| file.unwrap().path()));
}

/// Sends the commands of each file to both servers, in RESP2 and in RESP3. Panics if a reply differs.
pub(crate) fn compare_files(redis: &Redis, site: &Site, paths: impl IntoIterator<Item = PathBuf>) {
    let mut differences = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).unwrap();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        for version in ["HELLO 2", "HELLO 3"] {
            let mut theirs = Client::connect(redis.port);
            let mut ours = site.client();
            for client in [&mut theirs, &mut ours] {
                client.call(version);
                client.call("FLUSHALL");
            }

            for line in text
                .lines()
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
            {
                let wanted = call_script_line(&mut theirs, line);
                let reply = call_script_line(&mut ours, line);
                if reply != wanted {
                    differences.push(format!(
                        "{name}, {version}: {line}\n  Redis {wanted}\n  here  {reply}"
                    ));
                }
            }
        }
    }

    assert!(
        differences.is_empty(),
        "{} replies differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
}

#[test]
#[ignore = "needs redis-server"]
fn redis_restores_dumps() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let mut theirs = Client::connect(redis.port);
    let mut ours = site.client();

    for (write, read) in [
        ("SET string \"\\xff a'b\"", "GET string"),
        ("INCRBY number -17", "GET number"),
        ("HSET hash a 1 b two", "HGETALL hash"),
        ("SADD set a", "SMEMBERS set"),
        (
            "ZADD scores -inf a 1.5 b 3 c",
            "ZRANGE scores 0 -1 WITHSCORES",
        ),
        ("RPUSH list c a b a", "LRANGE list 0 -1"),
    ] {
        ours.call(write);
        let key = read.split(' ').nth(1).unwrap();
        let dump = ours.call(&format!("DUMP {key}"));
        assert_eq!(
            theirs.call(&format!("RESTORE {key} 0 {dump}")),
            "+OK",
            "{write}"
        );
        assert_eq!(theirs.call(read), ours.call(read));
    }
}

/// Templates of commands with deterministic replies, separated by `|`.
///
/// The placeholders are: `K` a key, `H` a key for sketches, `M` a member or field, `V` a value, `I` an integer, `F` any
/// number, `P` an index, `Z` a sorted set, `L` one with equal scores, `E` a lexicographic bound, `G` a geo set, `X` a
/// longitude, `Y` a latitude, `R` a radius, `Q` a list, `B` a bit offset, `S` a stream, and `N` a stream id.
/// `(F` is an exclusive bound of a score. Some values of `I`, `F`, `(F`, `E` and `R` are invalid, to compare errors.
pub(crate) const TEMPLATES: &str = "\
    GET K|SET K V|SET K V|SET K V|SET K V NX|SET K V XX GET|SET K V EX 5000|SET K V KEEPTTL|GETSET K V|GETDEL K|GETEX K EX 5000|\
    GETEX K PERSIST|SETNX K V|MSET K V K V|MSETNX K V K V|MGET K K K|APPEND K V|STRLEN K|GETRANGE K P P|SETRANGE K P V|SETBIT K B 1|SETBIT K B 0|SETBIT K B 1|GETBIT K B|BITCOUNT K|BITCOUNT K P P BIT|BITPOS K 0 P|\
    BITPOS K 1 P P BIT|BITOP XOR K K K|BITOP NOT K K|BITFIELD K GET u5 B SET i9 B I INCRBY u3 B I|LCS K K IDX|SORT K ALPHA|INCR K|\
    DECR K|INCRBY K I|DECRBY K I|INCRBYFLOAT K F|SADD K M M|SADD K V M|SREM K M M|SISMEMBER K M|SMISMEMBER K M M|SMEMBERS K|SCARD K|\
    SMOVE K K M|SINTER K K|SUNION K K|SDIFF K K|SINTERSTORE K K K|SUNIONSTORE K K K|SDIFFSTORE K K K|SINTERCARD 2 K K|SPOP K 100|\
    SSCAN K 0 COUNT 100|HSET K M V M V|HSET K M V|HSETNX K M V|HGET K M|HMGET K M M|HGETALL K|HDEL K M M|HLEN K|HKEYS K|HVALS K|\
    HEXISTS K M|HSTRLEN K M|HINCRBY K M I|HINCRBYFLOAT K M F|HSCAN K 0 COUNT 100|PFADD H M M|PFADD H V|PFCOUNT H|PFCOUNT H H|\
    PFMERGE H H H|DEL H|DEL K|UNLINK K K|EXISTS K K|TYPE K|EXPIRE K 5000|EXPIRE K -1|EXPIRE K 6000 NX|EXPIRE K 7000 GT|PERSIST K|PERSIST K|\
    ZADD K F M|ZADD Z F M F M|ZADD Z F M F M|ZADD Z CH F M F M F M|ZADD Z NX CH F M F M|ZADD Z XX CH F M F M|ZADD Z GT CH F M F M|\
    ZADD Z LT F M F M|ZADD Z GT INCR F M|ZADD Z INCR F M|ZINCRBY Z F M|ZINCRBY K F M|ZREM Z M M|ZREM K M|ZCARD Z|ZSCORE Z M|ZMSCORE Z M M|\
    ZRANK Z M|ZREVRANK Z M|ZCOUNT Z F F|ZRANGE Z P P WITHSCORES|ZRANGE Z P P REV|ZRANGE Z F F BYSCORE LIMIT P P|\
    ZRANGE Z F (F BYSCORE REV WITHSCORES|ZREVRANGE Z P P|ZRANGEBYSCORE Z F F WITHSCORES|ZREVRANGEBYSCORE Z F F LIMIT P P|\
    ZADD L 0 M 0 M|ZADD L 0 M 0 M 0 V|ZREM L M|ZLEXCOUNT L E E|ZRANGEBYLEX L E E|ZREVRANGEBYLEX L E E LIMIT P P|ZRANGE L E E BYLEX|\
    ZREMRANGEBYLEX L E E|ZREMRANGEBYRANK Z P P|ZREMRANGEBYSCORE Z F F|ZRANGESTORE Z Z P P|ZRANGESTORE Z Z F F BYSCORE REV|\
    ZUNION 2 Z Z WITHSCORES|ZUNION 3 Z Z K WEIGHTS F F 1|ZINTER 2 Z Z WITHSCORES AGGREGATE MAX|ZDIFF 2 Z Z WITHSCORES|\
    ZUNIONSTORE Z 2 Z Z WEIGHTS 1 F|ZINTERSTORE Z 2 Z Z AGGREGATE MIN|ZDIFFSTORE Z 2 Z K|ZINTERCARD 2 Z Z LIMIT 2|ZSCAN Z 0|ZPOPMIN Z|\
    ZPOPMAX Z 2|GEOADD G X Y M X Y M X Y M|GEOADD G CH X Y M|GEOPOS G M M|GEODIST G M M km|GEOHASH G M|GEOSEARCH G FROMLONLAT X Y BYRADIUS R km WITHDIST|\
    GEOSEARCH G FROMMEMBER M BYBOX R R km COUNT 3|GEORADIUS G X Y R km STORE G|GEORADIUSBYMEMBER G M R km ASC COUNT 2|\
    GEOSEARCHSTORE G G FROMMEMBER M BYRADIUS R km|ZMPOP 2 Z Z MIN|ZMPOP 2 Z Z MAX COUNT 2|ZRANDMEMBER Z 100 WITHSCORES|EXPIRE Z 5000|OBJECT ENCODING Z|COPY Z K|DEL Z|\
    LPUSH Q M V|RPUSH Q M M V|RPUSH Q M V M|LPUSH K V|LPUSHX Q M|RPUSHX Q V|LPOP Q|RPOP Q|LPOP Q 2|RPOP Q 2|LPOP K|LLEN Q|LRANGE Q P P|LRANGE Q 0 -1|\
    LINDEX Q P|LSET Q P V|LINSERT Q BEFORE M V|LINSERT Q AFTER M M|LREM Q P M|LTRIM Q P P|LMOVE q r LEFT RIGHT|LMOVE r q LEFT LEFT|\
    LMOVE q K RIGHT LEFT|RPOPLPUSH r q|LMPOP 2 Q Q LEFT|LMPOP 2 K Q RIGHT COUNT 2|LPOS Q M|LPOS Q M RANK -1 COUNT 0|LPOS Q M RANK 2 MAXLEN 3|\
    EXPIRE Q 5000|BLPOP Q a 0.001|BRPOP Q 0.001|BLMOVE q r RIGHT LEFT 0.001|BLMPOP 0.001 1 Q LEFT COUNT 2|BZPOPMIN Z 0.001|OBJECT ENCODING Q|COPY Q K|RENAME Q Q|DEL Q|\
    XADD S N M V|XADD S N M V M V|XADD S N M V|XADD S MAXLEN 3 N M V|XLEN S|XRANGE S - +|XREVRANGE S + N COUNT 2|XDEL S N N|XTRIM S MAXLEN 2|XTRIM S MINID N|\
    XREAD COUNT 1 STREAMS S S N N|XGROUP CREATE S g N MKSTREAM|XGROUP CREATE S h $|XGROUP SETID S g N|XREADGROUP GROUP g c COUNT 1 STREAMS S >|XREADGROUP GROUP h d STREAMS S >|\
    XREADGROUP GROUP g c STREAMS S N|XREADGROUP GROUP g d NOACK COUNT 1 STREAMS S >|XACK S g N N|XPENDING S g|XCLAIM S g d 0 N N|XCLAIM S g c 0 N FORCE JUSTID|\
    XAUTOCLAIM S g d 0 N COUNT 1|XINFO GROUPS S|XINFO STREAM S|XGROUP DELCONSUMER S g c|XGROUP DESTROY S g|COPY S K|EXPIRE S 5000|RENAME S S|DEL S|\
    RENAME K K|RENAMENX K K|COPY K K|COPY K K REPLACE|KEYS *|SCAN 0 COUNT 100|DBSIZE|TOUCH K K|MULTI|EXEC|EXEC|DISCARD|WATCH K";

/// The commands of [`TEMPLATES`] for which Redis does not specify the order of the reply.
const UNORDERED: [&str; 14] = [
    "HGETALL",
    "HKEYS",
    "HSCAN",
    "HVALS",
    "KEYS",
    "SCAN",
    "SDIFF",
    "SINTER",
    "SMEMBERS",
    "SPOP",
    "SSCAN",
    "SUNION",
    "ZRANDMEMBER",
    "ZSCAN",
];

/// Returns the replies to `commands` in a form in which two servers must agree. The tokens are sorted for the
/// [`UNORDERED`] commands, and for transactions that contain one. All other replies are unchanged.
pub(crate) fn normalize_replies(commands: &[String], replies: &[String]) -> Vec<String> {
    assert_eq!(commands.len(), replies.len(), "{commands:.80?}");

    let mut is_queue_unordered = false;
    let mut normalized = Vec::new();
    for (command, reply) in commands.iter().zip(replies) {
        let name = command.split(' ').next().unwrap();
        let is_unordered = match name {
            "EXEC" | "DISCARD" => std::mem::take(&mut is_queue_unordered),
            _ => UNORDERED.contains(&name),
        };
        is_queue_unordered |= is_unordered && reply == "+QUEUED";

        normalized.push(if is_unordered {
            sorted_tokens(reply).join(" ")
        } else {
            reply.clone()
        });
    }
    normalized
}

#[test]
fn only_replies_without_a_specified_order_are_sorted() {
    let cases = [
        ("LRANGE q 0 -1", "*[:2 :1]", "*[:2 :1]"),
        ("SMEMBERS a", "*[:2 :1]", "* :1 :2"),
        ("KEYS *", "+QUEUED", "+QUEUED"),
        ("EXEC", "*[*[:2 :1]]", "* * :1 :2"),
        ("ZRANGE t 0 -1", "+QUEUED", "+QUEUED"),
        ("EXEC", "*[*[:2 :1]]", "*[*[:2 :1]]"),
    ];
    let commands = cases.map(|(command, _, _)| command.to_owned());
    let replies = cases.map(|(_, reply, _)| reply.to_owned());
    assert_eq!(
        normalize_replies(&commands, &replies),
        cases.map(|(_, _, normalized)| normalized)
    );
}

/// Picks one of the templates, and replaces its placeholders by random values. See [`TEMPLATES`].
pub(crate) fn random_command(rng: &mut fastrand::Rng, templates: &[&str]) -> String {
    let word = |word: &str, rng: &mut fastrand::Rng| {
        let choices = match word {
            "K" => "a b c d e f g",
            "H" => "x y z",
            "M" => "a b c 1 2 3 10",
            "V" => "0 1 -5 007 10.5 3.0e3 text \"\" \\xff 0.5 -0",
            "I" => "1 -1 5 100 x 1.5",
            "F" => "1 -1 0.5 2.5e2 -1.5 10 x",
            "(F" => "(0 (1 (-1.5 (10 (x",
            "P" => "0 1 -1 2 -3 5",
            "Z" => "t u v",
            "L" => "m n",
            "Q" => "q r",
            "E" => "- + [a (b [c (1 [2 a",
            "B" => "0 3 6 7 8 15 30",
            "S" => "i j",
            "N" => "1-1 1-2 2-1 3-1 5-5 8-1 9-1",
            "G" => "p q",
            "X" => "-179.9 -70 0 13.5 14 14.01 179.9",
            "Y" => "-60 -0.5 0 40 40.01 65",
            "R" => "0 2 100 1000 7000 30000 -1",
            _ => word,
        };
        let choices: Vec<&str> = choices.split(' ').collect();
        (*rng.choice(&choices).unwrap()).to_owned()
    };

    let template = rng.choice(templates).unwrap();
    template
        .split(' ')
        .map(|part| word(part, rng))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
#[ignore = "needs redis-server"]
fn random_commands_get_the_replies_of_redis() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let templates: Vec<&str> = TEMPLATES.split('|').collect();
    let mut differences = Vec::new();

    for seed in 0..SEEDS {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut theirs = Client::connect(redis.port);
        let mut ours = site.client();
        theirs.call("FLUSHALL");
        ours.call("FLUSHALL");

        let commands: Vec<String> = (0..COMMANDS)
            .map(|_| random_command(&mut rng, &templates))
            .collect();
        let wanted = normalize_replies(&commands, &theirs.pipeline(&commands));
        let replies = normalize_replies(&commands, &ours.pipeline(&commands));

        // Replies after the first difference can differ because of it, so only the first is reported.
        let first_difference = (0..COMMANDS).find(|&number| wanted[number] != replies[number]);
        if let Some(number) = first_difference {
            differences.push(format!(
                "seed {seed}, command {number}: {}\n  Redis {}\n  here  {}",
                commands[number], wanted[number], replies[number]
            ));
        }
    }

    assert!(
        differences.is_empty(),
        "{} sequences differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
}

#[test]
#[ignore = "needs redis-server"]
fn keyspace_events_are_those_of_redis() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let templates: Vec<&str> = TEMPLATES.split('|').collect();
    for seed in 0..SEEDS / 4 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let commands: Vec<String> = (0..COMMANDS)
            .map(|_| random_command(&mut rng, &templates))
            .collect();
        assert_eq!(
            collect_events(site.port, &commands),
            collect_events(redis.port, &commands),
            "seed {seed}: {commands:#?}"
        );
    }
}

/// Flushes the server, runs the commands, and returns their keyspace notifications.
fn collect_events(port: u16, commands: &[String]) -> Vec<String> {
    let mut client = Client::connect(port);
    let mut subscriber = Client::connect(port);
    client.expect(&[
        ("FLUSHALL", "+OK"),
        ("CONFIG SET notify-keyspace-events KEA", "+OK"),
    ]);

    subscriber.call("PSUBSCRIBE __key*");
    client.pipeline(commands);
    // Ends a transaction that may be open.
    client.call("DISCARD");
    client.call("PUBLISH __key_end x");

    let events = std::iter::from_fn(|| {
        Some(subscriber.reply()).filter(|event| !event.contains("__key_end"))
    });
    events.collect()
}

/// Sends a line of a file of commands, and returns its reply. After a leading `~`, the tokens of the reply are sorted.
fn call_script_line(client: &mut Client, line: &str) -> String {
    match line.strip_prefix('~') {
        Some(command) => sorted_tokens(&client.call(command)).join(" "),
        None => client.call(line),
    }
}

/// Splits a reply at spaces and brackets, and sorts the pieces. A comparison of these ignores order and nesting.
pub(crate) fn sorted_tokens(reply: &str) -> Vec<&str> {
    let mut parts: Vec<&str> = reply
        .split([' ', '[', ']'])
        .filter(|part| !part.is_empty())
        .collect();
    parts.sort_unstable();
    parts
}
