//! The merges of saved copies, defaults and removals in documents, as tables.

use quipu_crdt::{DocumentState, Json, Lattice, NodeName, ReplicaId, path};

use crate::document::json;
use crate::kind::{Command, Kind};

/// Checks each line `shared commands | one replica's | the other's | the merged field a`, with either replica on either
/// side. The last column lists the allowed values, or is `gone`.
fn check(table: &'static str) {
    for line in table.trim().lines() {
        let columns: Vec<_> = line.split('|').map(str::trim).collect();
        let run = |mut document: DocumentState, name: &str, column: usize| {
            for command in Command::all(columns[column]) {
                document
                    .perform(ReplicaId::new(NodeName::new(name), 1), command.0)
                    .expect(line);
            }
            document
        };
        let allowed: Vec<_> = columns[3]
            .split(' ')
            .map(|value| (value != "gone").then(|| json(value)))
            .collect();

        for [one, other] in [["ada", "bob"], ["bob", "ada"]] {
            let start = run(DocumentState::new(), "ada", 0);
            let merged = run(start.clone(), one, 1).joined(&run(start, other, 2));
            let value = merged.get(&path!["a"]).map(Json::resolved);
            assert!(allowed.contains(&value), "{line}\n{value:?}");
        }
    }
}

#[test]
fn a_copy_writes_only_what_differs() {
    check(
        r#"
        set a {"t":1,"d":1,"l":[1]} | set a {"t":2,"d":1,"l":[1]} | set a {"t":1,"d":2,"l":[1]} | {"t":2,"d":2,"l":[1]}
        set a {"t":1,"d":1} | set-timed a {"t":2,"d":1} 5 | set-timed a {"t":1,"d":2} 6 | {"t":2,"d":2}
        set a [1,2,3] | set a [0,1,2,3] | set a [1,3,4] | [0,1,3,4]
        set a [1,2,3] | set a [3,1,2] | set a [3,1,2] | [3,1,2]
        set a [[1],[2]] | set a [[1,3],[2]] | set a [[1],[4]] | [[1,3],[4]]
        set a [0,0,1] | set a [1,0,1] | set a [0,0,0] | [1,0,0]
        set a [{"t":"x"}] | set a [{"t":"y"}] | set a.0.d 1 | [{"t":"y","d":1}]
        set a [{"id":7,"n":1},{"id":8,"n":2}] | set a [{"id":8,"n":1},{"id":7,"n":2}] | set a.0.t 0 | [{"id":8,"n":1},{"id":7,"n":2,"t":0}]
        set a [8,8,0,6] | set a [8,0,0,6,5] | set a [8,8,4,6] | [8,0,4,6,5]
        set a [{"t":"pay"},{"t":"call"}] | set a [{"t":"call-Bob"}] | set a.0.d 1 | [{"t":"call-Bob"}]
        set a [{"id":1,"d":0}] | set a [{"id":2,"d":0}] | set a.0.d 1 | [{"id":2,"d":0}]
    "#,
    );
}

#[test]
fn one_writer_wins_all_fields_of_an_address() {
    check(
        r#"
        | set a {"c":1,"s":2} | set a {"c":2,"s":1} | {"c":1,"s":2} {"c":2,"s":1}
        set a {"c":0,"s":0,"z":0} | set a {"c":1,"s":2,"z":0} | set a {"c":2,"s":1,"z":0} | {"c":1,"s":2,"z":0} {"c":2,"s":1,"z":0}
        set a {"c":0,"s":0} | set a {"c":2,"s":2} | set a {"c":0,"s":1} | {"c":2,"s":2}
        | set-timed a {"c":1,"s":2} 5 | set-timed a {"c":2,"s":1} 5 | {"c":1,"s":2} {"c":2,"s":1}
        | set a {"c":1,"s":2} | set-timed a {"c":2,"s":1} 0 | {"c":2,"s":1}
        set a [0,0] | set a [1,4] | set a [2,3] | [1,4] [2,3]
    "#,
    );
}

#[test]
fn a_removed_record_is_gone_or_whole() {
    check(
        r#"
        set a {"n":1} | remove-item a | set a.s 1 | gone
        set a {"n":1}, set b 1 | remove-item a, set b 2, remove-item b | set a.s 1 | gone
        set a {"n":1}, set b {} | remove-item a | set a.s 1, remove-item b | gone
        set a {"n":1} | remove-item a | set a {"n":2} | {"n":2}
        set a {"n":1} | remove a | set a {"n":1,"s":1} | gone
        set a {"n":1} | set a null | set a.s 1 | null
        set a {"k":{"n":1}} | remove-item a.k | set a.k.s 1 | {}
        set a {"k":{"n":1}} | set a {} | set a.k.s 1 | {}
        set a {"k":{"n":1}} | remove-item a, set a {} | set a.k.s 1 | {}
        set a {"k":{"n":1}} | set a {} | set a.j {"n":2} | {"j":{"n":2}}
        set a {"k":{"n":1},"j":1} | set a {"j":1} | set a.k.s 1 | {"j":1}
        set a {"k":{"n":1},"j":1} | set a {"k":0,"j":1} | set a.k.s 1 | {"k":0,"j":1}
        set a {"l":[{"n":1}]} | set a {"l":[]} | set a.l.0.s 1 | {"l":[]}
        set a [{"n":1}] | set a [] | set a.0.s 1 | []
        set a [{"n":1},2] | set a [2] | set a.0.s 1 | [2]
        set a [{"n":1},2] | remove-item a | move a.0 1, set a.1.s 1 | gone
        set a counter:5 | remove-item a | increment a 1 | gone
    "#,
    );
}

#[test]
fn a_visible_fragment_survives_the_removal_of_a_neighbour() {
    let [ada, bob] = ["ada", "bob"].map(|name| ReplicaId::new(NodeName::new(name), 1));
    let run = |document: &mut DocumentState, id, command| {
        document
            .perform(id, Command::new(command).0)
            .expect(command)
    };
    let mut document = DocumentState::new();
    run(&mut document, ada, r#"set a {"k":{"n":1},"j":{}}"#);
    let edit = run(&mut document.clone(), bob, "set a.k.s 1");
    run(&mut document, ada, "remove a.k");
    document.join(&edit);

    run(&mut document, ada, "remove-item a.j");
    assert_eq!(document.value(), json(r#"{"a":{"k":{"s":1}}}"#));
}

#[test]
fn defaults_count_once_and_yield_to_edits() {
    check(
        r#"
        | ensure a {"n":0,"l":[1,1]}, set a.n 1 | ensure a {"n":0,"l":[1,1]} | {"n":1,"l":[1,1]}
        | ensure a counter:5, increment a 1 | ensure a counter:5, increment a 1 | counter:7
        | ensure a [1], insert a.0 0 | ensure a [1], insert a.1 2 | [0,1,2]
        | set a {"n":1,"l":[2]} | ensure a {"n":0,"l":[1],"x":0} | {"n":1,"l":[2]}
        | set a {"n":1} | ensure a {"l":[1]}, insert a.l.1 2 | {"n":1,"l":[1,2]}
        | set a {"n":1} | ensure a.x.y 0 | {"n":1,"x":{"y":0}}
        | set a counter:2 | ensure a counter:5, increment a 1 | counter:3
        | set a 1 | ensure a {"n":0} | 1
        | set a [2], ensure a [{"n":1}] | ensure a [{"n":1}], set a.0.s 1 | [2]
        | set a counter:2, ensure a counter:5 | ensure a counter:5, increment a 1 | counter:3
        | set a 1, ensure a 0, remove-item a | ensure a 0 | gone
        | ensure a {"n":0}, remove a, ensure a.x 1 | ensure a.y 0 | gone
        set a [{}] | ensure a.0.l [1] | insert a.0 2, ensure a.1.l [1] | [2,{"l":[1]}]
    "#,
    );
}

#[test]
fn other_versions_of_a_default_yield_too() {
    check(
        r#"
        | ensure a [1] | ensure a [1,2] | [1] [1,2]
        | ensure a {"n":1}, set a {"n":5} | ensure a {"n":0,"x":0} | {"n":5,"x":0}
        ensure a {"n":1} | ensure a {"n":0,"x":0} | | {"n":1,"x":0}
        | ensure a {"n":1,"m":1}, remove-item a.n | ensure a {"n":0} | {"m":1}
        | ensure a {"n":1}, remove-item a | ensure a {"n":0,"x":[1]} | gone
        | ensure a {"n":1}, set a {} | ensure a {"x":1} | {}
        | ensure a [1], set a [] | ensure a [1,2] | []
        | ensure a [1], insert a.1 5 | ensure a [2] | [1,5]
        | ensure a [2], insert a.1 5 | ensure a [1] | [2,5]
        | ensure a [1,2], remove-item a.0 | ensure a [2,1], remove-item a.0 | []
        | ensure a [{"n":1}], set a.0.s 1 | ensure a [{"n":1,"x":0}] | [{"n":1,"s":1}]
        | ensure a counter:5, increment a 1 | ensure a counter:9 | counter:6
        | ensure a counter:9, increment a 1 | ensure a counter:5 | counter:10
        | ensure a [1], insert a.1 2 | ensure a {"n":0} | [1,2]
    "#,
    );
}

#[test]
fn ensure_removes_the_defaults_that_have_yielded() {
    let ada = ReplicaId::new(NodeName::new("ada"), 1);
    let defaults = json(r#"{"name":"","notify":false,"folders":["Inbox"],"pet":{"age":0}}"#);
    let user = json(r#"{"name":"Ada","notify":true,"folders":["Inbox"],"pet":null}"#);

    let mut stored = DocumentState::new();
    stored.set(ada, &path!["user"], user.clone()).unwrap();
    let mut new_device = DocumentState::new();
    new_device.ensure(&path!["user"], defaults.clone()).unwrap();

    for is_ensured_before in [false, true] {
        let mut loaded = stored.clone();
        if is_ensured_before {
            loaded.ensure(&path!["user"], defaults.clone()).unwrap();
        }
        loaded.join(&new_device);
        loaded.ensure(&path!["user"], defaults.clone()).unwrap();

        let live = format!("{:?}", loaded.store());
        assert_eq!(live.matches("Inbox").count(), 1, "{live}");
        assert!(!live.contains("~value"), "{live}");
        assert_eq!(loaded.get(&path!["user"]), Some(user.clone()));
    }
}

#[test]
fn a_default_that_arrives_after_an_ensure_of_the_stored_value_is_never_alive() {
    let ada = ReplicaId::new(NodeName::new("ada"), 1);
    let defaults = json(r#"{"name":"","folders":["Inbox"]}"#);

    let mut stored = DocumentState::new();
    let user = json(r#"{"name":"Ada","folders":[]}"#);
    stored.set(ada, &path!["user"], user).unwrap();
    stored.ensure(&path!["user"], defaults.clone()).unwrap();

    stored.join(
        &DocumentState::new()
            .ensure(&path!["user"], defaults)
            .unwrap(),
    );
    assert!(!format!("{:?}", stored.store()).contains("~value"));
}

#[test]
fn ensure_keeps_the_edited_items_of_a_default_that_has_yielded() {
    let [ada, bob] = ["ada", "bob"].map(|name| ReplicaId::new(NodeName::new(name), 1));
    let defaults = json(r#"[{"n":1},{"n":2}]"#);

    let mut document = DocumentState::new();
    document.ensure(&path!["a"], defaults.clone()).unwrap();
    document.set(ada, &path!["a", 0, "s"], json("1")).unwrap();
    document.join(
        &DocumentState::new()
            .set(bob, &path!["a"], json("[]"))
            .unwrap(),
    );

    document.ensure(&path!["a"], defaults).unwrap();
    assert_eq!(document.get(&path!["a"]), Some(json(r#"[{"n":1,"s":1}]"#)));
}
