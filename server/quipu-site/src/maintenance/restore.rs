//! The catching up of a restored site. A copy of another site's directory counts as restored too.
//!
//! Such a site lacks changes that the others believe every member to have. They may have merged these with older ones,
//! as in a folded sum. A removal that had seen only the older ones could not be applied exactly, so the site refuses
//! removals until it has everything that may have been merged.
//!
//! One member suffices for that, because nothing is merged before all have it. That member must have a change of this
//! incarnation. Through it, the others learn that the reports of the old directory no longer hold.

use quipu_crdt::NodeName;
use tracing::debug;

use crate::replica::{Cx, members};
use crate::replication::{Peer, Peers};
use crate::shared_log::SharedLog;

/// Ends the restored state if the site has caught up, or has nobody to catch up with.
pub(crate) fn tick(
    others: &[NodeName],
    peers: &Peers,
    shared_log: Option<&SharedLog>,
    cx: &mut Cx<'_>,
) {
    if !cx.replica.is_restored() || !cx.replica.may_write() {
        return;
    }

    let me = cx.store.id();
    if cx.store.version().of(me) == 0 {
        members::record_replacement(cx.store);
    }

    // A peer's version counts only once all of its changes have arrived here.
    let in_sync = |name: &NodeName| peers.get(*name).filter(|peer| peer.version().of(me) > 0);
    let has_source = others.iter().filter_map(in_sync).any(Peer::is_up_to_date);
    // If all members were restored, each may have changes that the others lack.
    let has_all = others.iter().all(|name| in_sync(name).is_some());
    let has_read_log = shared_log.is_some_and(|log| {
        let on_shared_log = members::on_shared_log(cx.store);
        log.has_read(me) && others.iter().all(|name| on_shared_log.contains(name))
    });

    if has_source || has_all || has_read_log {
        debug!("the restored site has caught up");
        cx.replica.set_restored(false);
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::{CommandSpec, Reply};

    use crate::testing::{TestSite, sample_calls};

    /// Commands that create `key`, each with a measure of its content. The sample calls write only the value 1, so
    /// overwriting a number makes it shorter.
    const CONTENTS: [(&str, &str); 6] = [
        ("INCRBY key 1000", "STRLEN key"),
        ("HINCRBY key 1 1000", "HSTRLEN key 1"),
        ("ZINCRBY key 1000 1", "ZCOUNT key 900 +inf"),
        ("SETBIT key 1 1", "GETBIT key 1"),
        ("SADD key 1", "SISMEMBER key 1"),
        ("RPUSH key 1 1", "LLEN key"),
    ];

    #[test]
    fn no_command_that_a_restored_site_accepts_reduces_its_data() {
        let mut accepted = 0;
        for line in sample_calls() {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let command = CommandSpec::find(&args).unwrap();

            for (create, measure) in CONTENTS {
                let mut paris = TestSite::new("paris");
                paris.add_member("tokyo");
                paris.mark_restored();
                paris.call(create);
                if paris.refuses_removal(command, &args[1..]) {
                    continue;
                }

                accepted += usize::from(command.writes);
                let before = paris.call(measure);
                paris.call(&line);
                let (Reply::Integer(before), Reply::Integer(after)) = (before, paris.call(measure))
                else {
                    panic!("{line} changes the type after {create}");
                };
                // A decrement makes the number one digit shorter.
                assert!(after >= before.min(3), "{line} after {create}");
            }
        }
        assert!(accepted > 100);
    }

    #[test]
    fn options_and_flags_decide_whether_a_call_keeps_the_data() {
        let mut paris = TestSite::new("paris");
        paris.add_member("tokyo");
        paris.mark_restored();
        paris.call("ZINCRBY key 1 incr");

        for (line, is_refused) in [
            ("ZADD key GT INCR 1 a", false),
            ("ZADD key 1 incr 2 a", true),
            ("EVAL #!lua\tflags=no-writes\nreturn 1 key", false),
            ("EVAL return 1 key", true),
        ] {
            let args: Vec<_> = line.split(' ').map(|it| it.replace('\t', " ")).collect();
            let args: Vec<_> = args.iter().map(String::as_bytes).collect();
            let command = CommandSpec::find(&args).unwrap();
            assert_eq!(paris.refuses_removal(command, &args[1..]), is_refused);
        }
    }

    #[test]
    fn a_restored_site_without_other_members_refuses_nothing() {
        let mut paris = TestSite::new("paris");
        paris.mark_restored();
        assert!(!paris.is_restored());
    }
}
