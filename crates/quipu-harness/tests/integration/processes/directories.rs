//! The working directories of nodes.

use std::fs;

use quipu_harness::world::World;
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request};
use quipu_sim::Fault;

use super::{TempDir, next_reply, read};

/// A counter that appends each delta to a file in its working directory, and reads the sum of all lines.
const APPENDER: &str = r#"
def handle(message):
    if message["body"]["type"] == "add":
        with open("deltas", "a") as deltas:
            print(message["body"]["delta"], file=deltas)
        reply(message, {"type": "add_ok"})
    else:
        lines = open("deltas").readlines() if os.path.exists("deltas") else []
        reply(message, {"type": "read_ok", "value": sum(map(int, lines))})
main(handle)"#;

#[test]
#[ignore = "needs python3"]
fn each_node_has_a_directory_of_its_own_which_outlives_the_process_but_not_the_run() {
    let dir = TempDir::new();
    for _ in 0..2 {
        let mut world = dir.start(APPENDER, 2);
        world.request(9, 0, 1, &Request::Add(5), ReplyShape::Add);
        next_reply(&mut world);
        assert_eq!(
            read(&mut world, 10, 1).reply,
            Ok(Reply::Counter(0)),
            "n1 has a directory of its own"
        );

        world.inject(&Fault::Kill(vec![0]));
        world.inject(&Fault::Restart(vec![0]));
        assert_eq!(
            read(&mut world, 11, 0).reply,
            Ok(Reply::Counter(5)),
            "n0 finds its file again"
        );
        assert_eq!(world.finish(), []);
    }

    assert_eq!(
        fs::read_to_string(dir.0.path().join("files/n0/deltas")).unwrap(),
        "5\n"
    );
    assert!(
        !dir.0.path().join("files/n1").exists(),
        "a directory in which nothing was left is removed"
    );
}
