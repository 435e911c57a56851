//! `COMMAND` describes the commands as Redis 7.0 does, and the manual lists the same ones.

use std::collections::BTreeMap;

use quipu_testkit::{Client, Reply, Site};

use crate::redis::Redis;

const MANUAL: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/reference/commands.md"
);

/// The line before the generated list in the manual.
const GENERATED: &str = "<!-- Generated from the tables of commands. Do not edit. -->\n\n";

/// Commands whose number of arguments has changed since Redis 7.0.
const CHANGED_ARITY: [&str; 4] = [
    "command|getkeys",
    "command|getkeysandflags",
    "zrank",
    "zrevrank",
];

/// Commands and subcommands that Redis 7.0 lacks.
const NEWER_COMMANDS: &[&str] = &[
    "client|no-touch",
    "client|setinfo",
    "cluster|myshardid",
    "delex",
    "delifeq",
    "digest",
    "hexpire",
    "hexpireat",
    "hexpiretime",
    "hgetdel",
    "hgetex",
    "hpersist",
    "hpexpire",
    "hpexpireat",
    "hpexpiretime",
    "hpttl",
    "hsetex",
    "httl",
    "waitaof",
    "xackdel",
    "xdelex",
];

/// Subcommands for modules, which Quipu does not have.
const UNSUPPORTED_COMMANDS: [&str; 3] = ["module|load", "module|loadex", "module|unload"];

/// A parsed reply, or an element of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Tree {
    /// The text of a simple reply, or the type byte of an aggregate.
    text: String,
    parts: Vec<Tree>,
}

impl Tree {
    /// Sends a command, and parses its reply.
    fn from_call(client: &mut Client, line: &str) -> Self {
        Self::new(client.request(line))
    }

    fn new(reply: Reply) -> Self {
        let (text, parts) = match reply {
            Reply::Line(line) => (line, Vec::new()),
            Reply::Bulk(bytes) => (bytes.escape_ascii().to_string(), Vec::new()),
            Reply::Aggregate(type_byte, elements) => (type_byte.into(), elements),
        };
        let parts = parts.into_iter().map(Self::new).collect();
        Self { text, parts }
    }

    /// Returns the value of a map's field.
    fn get(&self, name: &str) -> Option<&Self> {
        self.parts
            .chunks(2)
            .find(|pair| pair[0].text == name)
            .map(|pair| &pair[1])
    }
}

/// Returns the reply to `COMMAND` by the name of the command or subcommand, normalized for a comparison.
///
/// Tips and the notes of key specifications are removed, because Quipu has none. So are arities that have changed since
/// Redis 7.0. Nested subcommands are replaced by their sorted names, without the newer and the unsupported ones.
fn descriptions(client: &mut Client) -> BTreeMap<String, Vec<Tree>> {
    let mut all = BTreeMap::new();
    let mut rest = Tree::from_call(client, "COMMAND").parts;
    while let Some(Tree {
        parts: mut fields, ..
    }) = rest.pop()
    {
        // The fields are: 0 name, 1 arity, 7 tips, 8 key specifications, 9 subcommands.
        fields[7].parts.clear();
        for keys in fields[8]
            .parts
            .iter_mut()
            .filter(|keys| keys.parts[0].text == "notes")
        {
            keys.parts.drain(..2);
        }

        let mut names: Vec<Tree> = fields[9]
            .parts
            .iter()
            .map(|subcommand| subcommand.parts[0].clone())
            .collect();
        names.retain(|name| {
            !NEWER_COMMANDS.contains(&&*name.text) && !UNSUPPORTED_COMMANDS.contains(&&*name.text)
        });
        names.sort_by_key(|name| name.text.clone());
        rest.extend(std::mem::replace(&mut fields[9].parts, names));

        if CHANGED_ARITY.contains(&&*fields[0].text) {
            fields[1] = Tree::default();
        }
        all.insert(fields[0].text.clone(), fields);
    }
    all
}

#[test]
#[ignore = "needs redis-server"]
fn commands_are_described_as_in_redis() {
    let redis = Redis::start();
    let site = Site::start("paris", "");

    for version in ["HELLO 2", "HELLO 3"] {
        let [theirs, ours] = [Client::connect(redis.port), site.client()].map(|mut client| {
            client.call(version);
            descriptions(&mut client)
        });
        assert!(ours.len() > 300, "{}", ours.len());
        for (name, fields) in &ours {
            // Redis has `SENTINEL` only when it runs as a Sentinel.
            let is_own = name.starts_with("quipu.")
                || name.starts_with("sentinel")
                || NEWER_COMMANDS.contains(&&**name);
            let expected = if is_own { None } else { Some(fields) };
            assert_eq!(expected, theirs.get(name), "{version}: {name}");
        }

        // Existing ACL files can name the commands that are missing.
        for name in theirs.keys().filter(|name| !ours.contains_key(*name)) {
            assert_eq!(
                site.client().call(&format!("ACL SETUSER ann +{name}")),
                "+OK",
                "{name}"
            );
        }
    }
}

#[test]
#[ignore = "needs redis-server"]
fn keys_and_their_access_are_those_of_redis() {
    let redis = Redis::start();
    let site = Site::start("paris", "");
    let mut theirs = Client::connect(redis.port);
    let mut ours = site.client();
    let calls = "SET k v|SET k v EX 1 GET|MSET a 1 b 2|BITFIELD k GET u4 0|BITFIELD k SET u4 0 1|BITOP AND a b c|LCS a b|\
        BLPOP a b 0|BLMPOP 0 2 a b LEFT|LMOVE a b LEFT LEFT|RENAMENX a b|PFMERGE a b c|ZUNIONSTORE a 2 b c WEIGHTS 1 2|\
        SORT a BY store GET store STORE b|SORT_RO a|GEORADIUS a 1 1 1 km STOREDIST b|EVAL x 2 a b c|EVAL x 0|FCALL_RO f 1 a|\
        XREAD COUNT 1 STREAMS a b 0 0|XREADGROUP GROUP g c STREAMS a >|XGROUP CREATE a g $|XGROUP DESTROY a g|XINFO STREAM a|\
        OBJECT ENCODING a|MEMORY USAGE a SAMPLES 1|WATCH a b|XGROUP HELP|XGROUP NONE a|GET a b|PING a|ZUNION 0 a|NONE a";

    for call in calls.split('|') {
        for line in [
            format!("COMMAND GETKEYS {call}"),
            format!("COMMAND GETKEYSANDFLAGS {call}"),
        ] {
            assert_eq!(ours.call(&line), theirs.call(&line), "{line}");
        }
    }
}

#[test]
fn subcommands_are_listed_and_checked_like_commands() {
    Site::start("paris", "").client().expect(&[
        ("COMMAND LIST FILTERBY PATTERN XINFO|S*", "*[\"xinfo|stream\"]"),
        ("COMMAND INFO xinfo|none", "*[$-1]"),
        (
            "OBJECT HELP",
            "*[+OBJECT <subcommand> <key>. Subcommands are: +ENCODING +FREQ +IDLETIME +REFCOUNT]",
        ),
        ("MULTI", "+OK"),
        ("XGROUP DESTROY jobs", "-ERR wrong number of arguments for 'xgroup|destroy' command"),
        ("XGROUP NONE jobs", "-ERR unknown subcommand 'NONE'. Try XGROUP HELP."),
        ("EXEC", "-EXECABORT Transaction discarded because of previous errors."),
        (
            "EVAL_RO \"return redis.pcall('XGROUP', 'CREATE', 'jobs', 'g', '$', 'MKSTREAM').err\" 0",
            "\"ERR Write commands are not allowed from read-only scripts.\"",
        ),
    ]);
}

/// Formats the arguments of an entry of `COMMAND DOCS` as a usage line. A key is followed by the index of its key
/// specification.
fn format_syntax(owner: &Tree, separator: &str) -> String {
    let show = |argument: &Tree| {
        let field = |name| argument.get(name).unwrap();
        let has = |flag| field("flags").parts.iter().any(|part| part.text == flag);

        let text = match &*field("type").text {
            "block" => format!("({})", format_syntax(argument, " ")),
            "oneof" => format_syntax(argument, "|"),
            "pure-token" => field("token").text.clone(),
            "key" => format!("{}{}", field("name").text, field("key_spec_index").text),
            _ => field("name").text.clone(),
        };
        assert!(!field("name").text.is_empty(), "{argument:?}");

        let text = if has("+optional") {
            format!("[{text}]")
        } else {
            text
        };
        if has("+multiple") { text + "..." } else { text }
    };

    let arguments = owner
        .get("arguments")
        .into_iter()
        .flat_map(|arguments| &arguments.parts);
    arguments.map(show).collect::<Vec<_>>().join(separator)
}

#[test]
fn the_documentation_has_the_arguments_as_trees() {
    let site = Site::start("paris", "");
    let all = Tree::from_call(&mut site.client(), "COMMAND DOCS");
    assert_eq!(
        site.client().call("COMMAND COUNT"),
        format!(":{}", all.parts.len() / 2)
    );
    for command in all.parts.iter().skip(1).step_by(2) {
        format_syntax(command, " ");
    }

    for (name, wanted) in [
        ("mset", "(key:0 value)..."),
        ("bitop", "AND|OR|XOR|NOT destination:0 key:1..."),
        (
            "getex",
            "key:0 [(EX seconds)|(PX ms)|(EXAT time)|(PXAT time-ms)|PERSIST]",
        ),
        (
            "sort",
            "key:0 [(BY pattern)] [(LIMIT offset count)] [(GET pattern)]... [ASC|DESC] [ALPHA] [(STORE destination:2)]",
        ),
        ("xinfo|stream", "key:0 [(FULL [(COUNT count)])]"),
        (
            "quipu.home",
            "[(prefix site|NONE|REMOVE [FORCE|FIXED])|(prefix AUTO [site])]",
        ),
    ] {
        let docs = Tree::from_call(&mut site.client(), &format!("COMMAND DOCS {name} none"));
        assert_eq!(
            (
                docs.parts.len(),
                format_syntax(docs.get(name).unwrap(), " ")
            ),
            (2, wanted.to_owned())
        );
    }
}

/// Checks the manual's list of commands. With `QUIPU_MANUAL=write`, it rewrites the list instead.
#[test]
fn the_manual_lists_the_commands_of_the_tables() {
    let docs = Tree::from_call(&mut Site::start("paris", "").client(), "COMMAND DOCS");
    let mut groups: BTreeMap<&str, Vec<String>> = BTreeMap::new();

    for pair in docs.parts.chunks(2) {
        groups
            .entry(&pair[1].get("group").unwrap().text)
            .or_default()
            .push(pair[0].text.to_uppercase());
    }

    let rows: Vec<String> = groups
        .iter()
        .map(|(group, names)| format!("| {group} | `{}` |\n", names.join(" ")))
        .collect();
    let table = format!("| group | commands |\n|---|---|\n{}\n", rows.concat());

    let manual = std::fs::read_to_string(MANUAL).unwrap();
    let (before, rest) = manual.split_once(GENERATED).unwrap();
    let (_, explained) = rest.split_once("|\n\n").unwrap();
    let generated = format!("{before}{GENERATED}{table}{explained}");

    if std::env::var("QUIPU_MANUAL").is_ok_and(|mode| mode == "write") {
        std::fs::write(MANUAL, &generated).unwrap();
    } else {
        assert!(
            manual == generated,
            "docs/reference/commands.md is outdated: run this test with QUIPU_MANUAL=write"
        );
    }

    for name in &groups["quipu"] {
        assert!(
            explained.contains(name),
            "docs/reference/commands.md does not explain {name}"
        );
    }
}
