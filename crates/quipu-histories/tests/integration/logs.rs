//! For each anomaly of logs: a history that has only this anomaly, and a similar history without any.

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

    /// Adds a poll that returns these pairs of an offset and a value.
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
    fn assert_only_finding(&self, name: &str, description: &str) {
        let report = check(&self.0);
        let names: Vec<_> = report
            .findings
            .iter()
            .map(|finding| finding.anomaly.to_string())
            .collect();
        assert_eq!(names, [name], "{:#?}", report.findings);
        assert_eq!(report.findings[0].to_string(), description);
    }

    #[track_caller]
    fn assert_no_findings(&self) {
        assert_eq!(check(&self.0).findings, []);
    }
}

/// Three messages at offsets 0, 5 and 9, sent by process 1.
fn three_sends() -> Script {
    Script::default()
        .send(1, 10, 0)
        .send(1, 15, 5)
        .send(1, 19, 9)
}

/// Adds a poll of all three messages by process 9.
fn poll_all(script: Script) -> Script {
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
    script(3).assert_only_finding(
        "inconsistent-offsets",
        "offset 3 of log 1 had message 1 and also message 2",
    );
    script(4).assert_no_findings();
}

#[test]
fn duplicate() {
    let description = "message 19 was sent once, but log 1 has it at offsets 9 and 10";
    poll_all(three_sends())
        .poll(9, &[(10, 19)])
        .assert_only_finding("duplicate", description);
    poll_all(three_sends()).assert_no_findings();
}

#[test]
fn lost_write() {
    let description =
        "message 15 got offset 5 of log 1, but no poll returned it, although one returned offset 9";
    three_sends()
        .poll(2, &[(0, 10)])
        .poll(3, &[(9, 19)])
        .assert_only_finding("lost-write", description);
    three_sends()
        .poll(2, &[(0, 10), (5, 15)])
        .poll(3, &[(9, 19)])
        .assert_no_findings();
}

#[test]
fn unseen() {
    let description = "message 19 was sent to log 1, but no poll returned it";
    three_sends()
        .poll(2, &[(0, 10), (5, 15)])
        .assert_only_finding("unseen", description);
    three_sends()
        .poll(2, &[(0, 10), (5, 15)])
        .poll(2, &[(9, 19)])
        .assert_no_findings();
}

#[test]
fn failed_sends_and_unsent_messages() {
    let send = Action::Send {
        key: 1,
        value: 7,
        offset: None,
    };
    let mut failed = Script(vec![Operation::failed(1, 0, send.clone())]).poll(2, &[(0, 7)]);
    failed.assert_only_finding(
        "G1a",
        "a poll returned message 7 of log 1, but its send had failed",
    );
    failed.0[0] = Operation::indeterminate(1, 0, send);
    failed.assert_no_findings();
    failed.0.remove(0);
    failed.assert_only_finding(
        "unsent-message",
        "a poll returned message 7 of log 1, but nobody sent it",
    );
}

#[test]
fn nonmonotonic_polls() {
    let description = "a client polled offset 5 of log 1, and its next poll returned offset 5";
    let script = || poll_all(three_sends()).poll(2, &[(0, 10), (5, 15)]);
    script()
        .poll(2, &[(5, 15), (9, 19)])
        .assert_only_finding("nonmonotonic-poll", description);
    script().poll(2, &[(9, 19)]).assert_no_findings();
    // Another client, or the same one after it went back to the beginning.
    script().poll(3, &[(5, 15), (9, 19)]).assert_no_findings();
    script()
        .assign(2, true)
        .poll(2, &[(0, 10)])
        .assert_no_findings();
    script()
        .assign(2, false)
        .poll(2, &[(5, 15), (9, 19)])
        .assert_only_finding("nonmonotonic-poll", description);

    let description = "a poll returned offset 9 of log 1, and after it offset 5";
    poll_all(three_sends())
        .poll(2, &[(9, 19), (5, 15)])
        .assert_only_finding("int-nonmonotonic-poll", description);
}

#[test]
fn polls_that_skip() {
    let description = "a client polled offset 0 of log 1, and its next poll began at offset 9, without message 15";
    poll_all(three_sends())
        .poll(2, &[(0, 10)])
        .poll(2, &[(9, 19)])
        .assert_only_finding("poll-skip", description);
    poll_all(three_sends())
        .poll(2, &[(0, 10)])
        .poll(2, &[(5, 15), (9, 19)])
        .assert_no_findings();

    let description = "a poll returned offsets 0 and 9 of log 1 without message 15";
    poll_all(three_sends())
        .poll(2, &[(0, 10), (9, 19)])
        .assert_only_finding("int-poll-skip", description);
}

#[test]
fn nonmonotonic_sends() {
    let description =
        "a client sent message 1 to log 1 and then message 2, but they got offsets 5 and 4";
    let script = |process| {
        Script::default()
            .send(1, 1, 5)
            .send(process, 2, 4)
            .poll(3, &[(4, 2), (5, 1)])
    };
    script(1).assert_only_finding("nonmonotonic-send", description);
    script(2).assert_no_findings();
}

#[test]
fn uncommitted_offsets() {
    let description =
        "the committed offset of log 1 was past message 15 at offset 5, which nobody had committed";
    let offsets = |offset| [(1, offset)].into();

    let script = |listed| {
        poll_all(three_sends())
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

    script(6).assert_only_finding("uncommitted-offset", description);
    // New clients begin at the committed offset, so a server may also list the next one.
    script(5).assert_no_findings();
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
