//! Commands that Redis 7.0 lacks, with the replies that Redis 8.8 gave.
//!
//! Each line of the files in `recorded/` has a command, `=>` and the reply. The replies are recorded because
//! Debian's Redis is too old to have these commands.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Database, FORMAT, Replies, Reply, Store, execute};

fn show(reply: &Reply) -> String {
    match reply {
        Reply::Status(text) | Reply::Error(text) => text.clone(),
        Reply::Integer(value) => value.to_string(),
        Reply::Bulk(value) => format!("\"{}\"", value.escape_ascii()),
        Reply::Null => "nil".into(),
        Reply::Array(parts) => {
            format!("[{}]", parts.iter().map(show).collect::<Vec<_>>().join(" "))
        }
    }
}

fn check(recorded: &str) {
    let mut store = Store::new(ReplicaId::new(NodeName::new("a"), 1), 7);
    store.upgrade_format(FORMAT);
    store.set_time(1_800_000_000_000);
    for (command, wanted) in recorded
        .lines()
        .map(|line| line.split_once(" => ").expect(line))
    {
        let args: Vec<&[u8]> = command.split(' ').map(str::as_bytes).collect();
        let mut replies = Replies::default();
        execute(&mut store, Database::STORED, &args, &mut replies);
        assert_eq!(
            replies.take().iter().map(show).collect::<Vec<_>>(),
            [wanted],
            "{command}"
        );
    }
}

#[test]
fn ranks_comparisons_and_removals_of_entries_reply_as_in_redis() {
    check(include_str!("recorded/newer.txt"));
}

#[test]
fn expiries_of_fields_reply_as_in_redis() {
    check(include_str!("recorded/fields.txt"));
}
