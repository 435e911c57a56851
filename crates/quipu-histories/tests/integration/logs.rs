//! For each anomaly a history of a log that has exactly this one, and a similar one without any.

use quipu_histories::Operation;
use quipu_histories::log::{Action, Message, check};

#[path = "../../examples/speed/logs.rs"]
mod generated;

type History = Vec<Operation<Action>>;

/// Builds a history of one log, one operation after the other.
#[derive(Default)]
struct Script(History);

impl Script {
    fn add(mut self, process: u32, action: Action) -> Self {
        let at = 2 * self.0.len() as u64;
        self.0.push(Operation::ok(process, at, at + 1, action));
        self
    }

    fn send(self, process: u32, value: i64, offset: u64) -> Self {
        self.add(
            process,
            Action::Send {
                key: 1,
                value,
                offset: Some(offset),
            },
        )
    }

    fn poll(self, process: u32, messages: &[(u64, i64)]) -> Self {
        let messages = messages.iter().map(|(offset, value)| Message {
            offset: *offset,
            value: *value,
        });
        self.add(
            process,
            Action::Poll {
                messages: vec![(1, messages.collect())],
            },
        )
    }

    fn assign(self, process: u32, from_start: bool) -> Self {
        self.add(
            process,
            Action::Assign {
                keys: vec![1],
                from_start,
            },
        )
    }

    #[track_caller]
    fn has_exactly(&self, name: &str, words: &str) {
        let report = check(&self.0);
        let names: Vec<_> = report
            .findings
            .iter()
            .map(|finding| finding.anomaly.to_string())
            .collect();
        assert_eq!(names, [name], "{:#?}", report.findings);
        assert_eq!(report.findings[0].to_string(), words);
    }

    #[track_caller]
    fn is_fine(&self) {
        assert_eq!(check(&self.0).findings, []);
    }
}

/// Three messages at offsets 0, 5 and 9, sent by process 1.
fn three() -> Script {
    Script::default()
        .send(1, 10, 0)
        .send(1, 15, 5)
        .send(1, 19, 9)
}

/// A poll of all three messages by process 9.
fn all(script: Script) -> Script {
    script.poll(9, &[(0, 10), (5, 15), (9, 19)])
}

#[test]
fn inconsistent_offsets() {
    let script = |offset| {
        Script::default()
            .send(1, 1, 3)
            .send(2, 2, offset)
            .poll(3, &[(3, 1)])
            .poll(4, &[(offset, 2)])
    };
    script(3).has_exactly(
        "inconsistent-offsets",
        "offset 3 of log 1 had message 1 and also message 2",
    );
    script(4).is_fine();
}

#[test]
fn duplicate() {
    let words = "message 19 was sent once, but log 1 has it at offsets 9 and 10";
    all(three())
        .poll(9, &[(10, 19)])
        .has_exactly("duplicate", words);
    all(three()).is_fine();
}

#[test]
fn lost_write() {
    let words =
        "message 15 got offset 5 of log 1, but no poll returned it, although one returned offset 9";
    three()
        .poll(2, &[(0, 10)])
        .poll(3, &[(9, 19)])
        .has_exactly("lost-write", words);
    three()
        .poll(2, &[(0, 10), (5, 15)])
        .poll(3, &[(9, 19)])
        .is_fine();
}

#[test]
fn unseen() {
    let words = "message 19 was sent to log 1, but no poll returned it";
    three()
        .poll(2, &[(0, 10), (5, 15)])
        .has_exactly("unseen", words);
    three()
        .poll(2, &[(0, 10), (5, 15)])
        .poll(2, &[(9, 19)])
        .is_fine();
}

#[test]
fn failed_sends_and_messages_from_nowhere() {
    let send = Action::Send {
        key: 1,
        value: 7,
        offset: None,
    };
    let mut failed = Script(vec![Operation::failed(1, 0, send.clone())]).poll(2, &[(0, 7)]);
    failed.has_exactly(
        "G1a",
        "a poll returned message 7 of log 1, but its send had failed",
    );
    failed.0[0] = Operation::indeterminate(1, 0, send);
    failed.is_fine();
    failed.0.remove(0);
    failed.has_exactly(
        "unsent-message",
        "a poll returned message 7 of log 1, but nobody sent it",
    );
}

#[test]
fn polls_that_go_back() {
    let words = "a client polled offset 5 of log 1, and its next poll returned offset 5";
    let script = || all(three()).poll(2, &[(0, 10), (5, 15)]);
    script()
        .poll(2, &[(5, 15), (9, 19)])
        .has_exactly("nonmonotonic-poll", words);
    script().poll(2, &[(9, 19)]).is_fine();
    // Another client, or the same one after it went back to the beginning.
    script().poll(3, &[(5, 15), (9, 19)]).is_fine();
    script().assign(2, true).poll(2, &[(0, 10)]).is_fine();
    script()
        .assign(2, false)
        .poll(2, &[(5, 15), (9, 19)])
        .has_exactly("nonmonotonic-poll", words);

    let words = "a poll returned offset 9 of log 1, and after it offset 5";
    all(three())
        .poll(2, &[(9, 19), (5, 15)])
        .has_exactly("int-nonmonotonic-poll", words);
}

#[test]
fn polls_that_skip() {
    let words = "a client polled offset 0 of log 1, and its next poll began at offset 9, without message 15";
    all(three())
        .poll(2, &[(0, 10)])
        .poll(2, &[(9, 19)])
        .has_exactly("poll-skip", words);
    all(three())
        .poll(2, &[(0, 10)])
        .poll(2, &[(5, 15), (9, 19)])
        .is_fine();

    let words = "a poll returned offsets 0 and 9 of log 1 without message 15";
    all(three())
        .poll(2, &[(0, 10), (9, 19)])
        .has_exactly("int-poll-skip", words);
}

#[test]
fn sends_that_go_back() {
    let words = "a client sent message 1 to log 1 and then message 2, but they got offsets 5 and 4";
    let script = |process| {
        Script::default()
            .send(1, 1, 5)
            .send(process, 2, 4)
            .poll(3, &[(4, 2), (5, 1)])
    };
    script(1).has_exactly("nonmonotonic-send", words);
    script(2).is_fine();
}

#[test]
fn committed_offsets_from_nowhere() {
    let words =
        "the committed offset of log 1 was past message 15 at offset 5, which nobody had committed";
    let offsets = |offset| [(1, offset)].into();

    let script = |listed| {
        all(three())
            .add(
                2,
                Action::CommitOffsets {
                    offsets: offsets(3),
                },
            )
            .add(
                3,
                Action::ListCommittedOffsets {
                    offsets: offsets(listed),
                },
            )
            .add(
                2,
                Action::CommitOffsets {
                    offsets: offsets(9),
                },
            )
    };

    script(6).has_exactly("uncommitted-offset", words);
    // New clients begin at the committed offset, so a server may also list the next one.
    script(5).is_fine();
}

#[test]
fn the_size_of_offsets_does_not_matter() {
    for scale in [1, 1_000_000_000_000] {
        let mut history = generated::history(5_000, 10, scale, 1);
        assert_eq!(check(&history).findings, []);
        // One poll misses a message in its middle.
        let poll = history
            .iter_mut()
            .find_map(|operation| match &mut operation.action {
                Action::Poll { messages } => {
                    messages.iter_mut().find(|(_, messages)| messages.len() > 2)
                }
                _ => None,
            });
        poll.expect("some polls return three messages").1.remove(1);
        let names: Vec<_> = check(&history)
            .findings
            .iter()
            .map(|finding| finding.anomaly.to_string())
            .collect();
        assert_eq!(names, ["int-poll-skip"]);
    }
}
