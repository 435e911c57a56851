//! Translates requests into Redis commands.
//!
//! The keys of a run begin with a name of its own, so that several runs can share servers.

use quipu_maelstrom::ReplyShape;
use quipu_node::{Request, Value};
use redis::{Cmd, cmd};

use super::registers::{KeyOperation, SWAP};
use crate::history::Workload;

/// The commands of one request.
#[derive(Debug)]
pub(super) enum Translation {
    /// Commands to send one after the other. The reply is made from the last answer, and has this shape.
    Commands(Vec<Cmd>, ReplyShape),
    /// An operation whose commands or reply depend on several answers.
    OnKeys(KeyOperation),
}

impl Translation {
    /// Translates a request. Returns `None` if Redis cannot express it.
    ///
    /// `key` is the run's key, or the prefix of its keys. `token_command` returns a lock's fencing token.
    pub(super) fn new(
        request: &Request,
        msg_id: i64,
        shape: ReplyShape,
        key: &str,
        token_command: &Cmd,
    ) -> Option<Self> {
        match request {
            Request::Kv(request) => {
                KeyOperation::on_register(request, key, msg_id).map(Self::OnKeys)
            }
            Request::Transact(operations) => {
                let has_lists = matches!(shape, ReplyShape::TransactLists);
                Some(Self::OnKeys(KeyOperation::transaction(
                    operations, key, has_lists,
                )))
            }
            _ => translate(request, shape, key, token_command)
                .map(|commands| Self::Commands(commands, shape)),
        }
    }
}

/// True if Redis commands can express the workload.
pub fn serves(workload: Workload) -> bool {
    !sample_commands(workload).is_empty()
}

/// A placeholder for the key of a run in [`sample_commands`].
const KEY: &str = "KEY";

/// The time in seconds that a worker waits for a job.
const WAIT: &str = "1";

/// Releases a lock if it still has the client's token, as redis-py and Redlock do.
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

/// Examples of the main commands of a workload, for probing a server. Empty if Redis cannot express the workload.
const fn sample_commands(workload: Workload) -> &'static [&'static [&'static str]] {
    match workload {
        Workload::Echo => &[&["ECHO", KEY]],
        Workload::UniqueIds => &[&["INCR", KEY]],
        Workload::Broadcast | Workload::GSet => &[&["SADD", KEY, "1"], &["SMEMBERS", KEY]],
        Workload::GCounter | Workload::PnCounter => &[&["INCRBY", KEY, "1"], &["GET", KEY]],
        Workload::OrSet => &[&["SADD", KEY, "1"], &["SREM", KEY, "1"], &["SMEMBERS", KEY]],
        Workload::Cart => &[
            &["HINCRBY", KEY, "1", "1"],
            &["HSET", KEY, "1", "1"],
            &["HDEL", KEY, "1"],
            &["HGETALL", KEY],
        ],
        Workload::Queue => &[
            &["LPUSH", KEY, "1"],
            &["BLMOVE", KEY, KEY, "RIGHT", "LEFT", WAIT],
            &["LRANGE", KEY, "0", "-1"],
            &["BRPOP", KEY, WAIT],
            &["LREM", KEY, "1", "1"],
        ],
        Workload::Lock => &[
            &["SET", KEY, "1", "NX", "PX", "1000"],
            &["EVAL", RELEASE, "1", KEY, "1"],
        ],
        Workload::LinKv => &[
            &["SET", KEY, "1"],
            &["EVAL", SWAP, "1", KEY, "1", "2"],
            &["WATCH", KEY],
            &["GET", KEY],
            &["UNWATCH"],
            &["MULTI"],
            &["EXEC"],
        ],
        Workload::TxnListAppend => &[
            &["RPUSH", KEY, "1"],
            &["LRANGE", KEY, "0", "-1"],
            &["MULTI"],
            &["EXEC"],
        ],
        Workload::TxnRwRegister => &[&["SET", KEY, "1"], &["GET", KEY], &["MULTI"], &["EXEC"]],
        _ => &[],
    }
}

/// Returns the commands for a request that is neither on a register nor a transaction. `shape` selects the command of a
/// read.
fn translate(
    request: &Request,
    shape: ReplyShape,
    key: &str,
    token_command: &Cmd,
) -> Option<Vec<Cmd>> {
    let on_key = |name: &str| cmd(name).arg(key).take();
    let one = match request {
        Request::Echo(payload) => cmd("ECHO").arg(payload.to_string()).take(),
        Request::Generate => on_key("INCR"),
        Request::Topology(_) => cmd("PING"),
        Request::Add(delta) => on_key("INCRBY").arg(*delta).take(),
        Request::Broadcast(element) | Request::AddElement(element) => {
            on_key("SADD").arg(element.to_string()).take()
        }
        Request::RemoveElement(element) => on_key("SREM").arg(element.to_string()).take(),
        Request::AddItem { product, quantity } => {
            on_key("HINCRBY").arg(&**product).arg(*quantity).take()
        }
        Request::SetQuantity { product, quantity } => {
            on_key("HSET").arg(&**product).arg(*quantity).take()
        }
        Request::RemoveItem(product) => on_key("HDEL").arg(&**product).take(),
        Request::Checkout => on_key("DEL"),
        Request::Read => match shape {
            ReplyShape::ReadCounter => on_key("GET"),
            ReplyShape::ReadElements | ReplyShape::ReadMessages => on_key("SMEMBERS"),
            ReplyShape::ReadLines => on_key("HGETALL"),
            _ => return None,
        },
        Request::Custom { kind, fields } => {
            return translate_custom(kind, fields, key, token_command);
        }
        _ => return None,
    };
    Some(vec![one])
}

/// Returns the commands for a request of the workloads `queue` and `lock`, as common client libraries send them.
fn translate_custom(
    kind: &str,
    fields: &Value,
    key: &str,
    token_command: &Cmd,
) -> Option<Vec<Cmd>> {
    let field = |name: &str| {
        fields
            .get(name)
            .map(ToString::to_string)
            .unwrap_or_default()
    };
    let worker_list = format!("{key}:{}", field("worker"));
    let command = |args: &[&str]| cmd(args[0]).arg(&args[1..]).take();

    Some(match kind {
        "enqueue" => vec![command(&["LPUSH", key, &field("job")])],
        "dequeue" => vec![command(&["BRPOP", key, WAIT])],
        "reserve" => vec![command(&[
            "BLMOVE",
            key,
            &worker_list,
            "RIGHT",
            "LEFT",
            WAIT,
        ])],
        "recover" => vec![command(&["LRANGE", &worker_list, "0", "-1"])],
        "acknowledge" => vec![command(&["LREM", &worker_list, "1", &field("job")])],
        "lock" => {
            let take = command(&[
                "SET",
                key,
                &field("token"),
                "NX",
                "PX",
                &field("milliseconds"),
            ]);
            vec![cmd("MULTI"), take, token_command.clone(), cmd("EXEC")]
        }
        "unlock" => vec![command(&["EVAL", RELEASE, "1", key, &field("token")])],
        _ => return None,
    })
}

/// The commands that can return a lock's fencing token, in order of preference: `QUIPU.FENCE`, and `INCR` of a counter.
pub(super) fn token_commands(key: &str) -> [Cmd; 2] {
    [
        cmd("QUIPU.FENCE").arg(key).take(),
        cmd("INCR").arg(format!("{key}:holders")).take(),
    ]
}

/// Returns the sample commands of a workload for `key`, which must be unused, and a last one that deletes the key.
pub(super) fn probe_commands(workload: Workload, key: &str) -> Vec<Cmd> {
    let command = |args: &&[&str]| {
        let args: Vec<_> = args
            .iter()
            .map(|arg| if *arg == KEY { key } else { arg })
            .collect();
        cmd(args[0]).arg(&args[1..]).take()
    };
    sample_commands(workload)
        .iter()
        .map(command)
        .chain([cmd("DEL").arg(key).take()])
        .collect()
}
