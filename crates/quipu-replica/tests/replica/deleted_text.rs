//! Deleted text leaves all logs, and reaches no new peer.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use quipu_crdt::text::{Offset, TextError};
use quipu_crdt::{GCounter, Text};
use quipu_replica::Replica;
use tempfile::{TempDir, tempdir};

use crate::{open, sync};

type Notes = (GCounter, BTreeMap<u8, Text>);

fn write(replica: &Replica<Notes>, text: &str) {
    replica
        .update(|(_, notes), me| {
            notes
                .entry(0)
                .or_default()
                .insert(me, Offset::Chars(0), text)
        })
        .unwrap();
}

fn delete(replica: &Replica<Notes>, text: &str) {
    let range = Offset::Chars(0)..Offset::Chars(text.len());
    replica
        .update(|(_, notes), me| notes.entry(0).or_default().delete(me, range))
        .unwrap();
}

fn is_stored(root: &TempDir, name: &str, text: &str) -> bool {
    let log = fs::read(root.path().join(name).join("log")).unwrap();
    String::from_utf8_lossy(&log).contains(text)
}

#[test]
fn it_leaves_each_log_and_reaches_no_new_peer() {
    let root = tempdir().unwrap();
    let names = ["paris", "tokyo", "oslo"];
    let [paris, tokyo, oslo] = names.map(|name| open::<Notes>(&root, name));
    write(&paris, "pin 4711 door");
    sync(&paris, &tokyo);
    assert!(is_stored(&root, "paris", "4711") && is_stored(&root, "tokyo", "4711"));

    delete(&paris, "pin 4711 ");
    sync(&oslo, &paris);
    sync(&tokyo, &paris);
    assert_eq!(
        oslo.read(|(_, notes)| notes[&0].to_string()).unwrap(),
        "door"
    );
    for name in names {
        assert!(!is_stored(&root, name, "4711"), "{name}");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the pause is in real time")]
fn quick_deletions_are_erased_by_a_later_call_or_at_the_end() {
    let root = tempdir().unwrap();
    let paris = open::<Notes>(&root, "paris");
    let write_and_delete = |text| {
        write(&paris, text);
        delete(&paris, text);
    };

    write_and_delete("first");
    write_and_delete("second");
    std::thread::sleep(Duration::from_secs(1));
    paris.read(|_| ()).unwrap();
    assert!(!is_stored(&root, "paris", "second"));

    write_and_delete("third");
    let id = paris.id();
    drop(paris);
    assert!(!is_stored(&root, "paris", "third"));
    if cfg!(target_os = "linux") {
        assert_eq!(open::<Notes>(&root, "paris").id(), id);
    }
}

#[test]
fn an_update_may_free_its_memory() {
    let root = tempdir().unwrap();
    let paris = open::<Text>(&root, "paris");
    paris
        .update(|text, me| text.insert(me, Offset::Chars(0), "a secret"))
        .unwrap();
    paris
        .update(|text, me| {
            text.delete(me, Offset::Chars(1)..Offset::Chars(8))?;
            *text = text.without_deleted_text();
            Ok::<_, TextError>(())
        })
        .unwrap();

    assert_eq!(paris.read(Text::to_string).unwrap(), "a");
    assert!(!is_stored(&root, "paris", "secret"));
}
