//! Made-up runs for the tests of the HTML page: a long valid one, a long invalid one, and a shrunk failing one.

use quipu_node::Rng;

use super::data::{
    FinalRead, Metric, PageData, PageEvent, PageEventKind, PageFault, PageFinding, PageMessage,
    PageMistake, PageOperation, PageOutcome, PageReadCheck, Verdict,
};

const MILLI: u64 = 1_000_000;
const SECOND: u64 = 1000 * MILLI;
const BEGAN: u64 = 40 * MILLI;

/// A run of `count` operations at rate 100 on three nodes with partitions. Invalid runs have wrong reads.
pub(super) fn long_run(count: u64, valid: bool) -> PageData {
    let mut rng = Rng::new(7);
    let healed = BEGAN + count * 10 * MILLI;
    let ended = healed + 10 * SECOND + 3 * MILLI;
    let mut data = empty(if valid { "chain" } else { "cas" }, BEGAN, healed, ended);
    data.faults = partitions(&mut rng, healed);

    let mut total = 0;
    let mut busy_until = [0; 12];
    for index in 0..count {
        let invoked = BEGAN + index * 10 * MILLI;
        let first = usize::try_from(index * 5 % 12).unwrap();
        let free = (first..first + 12)
            .map(|worker| worker % 12)
            .find(|worker| busy_until[*worker] <= invoked);
        let worker = free.expect("not all workers wait at once");
        add_operation(
            &mut data,
            &mut rng,
            (index, u32::try_from(worker).unwrap()),
            invoked,
            &mut total,
            valid,
        );
        busy_until[worker] = data.operations.last().unwrap().completed;
    }

    for worker in 0..12 {
        let wrong = !valid && worker % 3 == 1;
        add_final_read(&mut data, worker, total, wrong);
    }

    add_verdict(&mut data, valid, total);
    data.messages_total = data.messages.len() as u64;
    data.metrics.push(Metric {
        name: "Messages per operation".into(),
        value: "3.42".into(),
        note: "between nodes and services".into(),
    });
    data
}

fn empty(node: &str, began: u64, healed: u64, ended: u64) -> PageData {
    PageData {
        title: format!("g-counter on {node}"),
        node: format!("{node} (built in)"),
        command: format!(
            "quipu test -w g-counter --node {node} --node-count 3 --rate 100 --time-limit 20 --nemesis partition --seed 7"
        ),
        seed: Some(7),
        virtual_time: true,
        began,
        healed,
        ended,
        verdict: Verdict::Valid,
        maelstrom: Verdict::Valid,
        files: vec![
            "store/g-counter-7/results.json".into(),
            "store/g-counter-7/history.jsonl".into(),
            "store/g-counter-7/node-logs/".into(),
        ],
        ..PageData::default()
    }
}

fn partitions(rng: &mut Rng, healed: u64) -> Vec<PageFault> {
    let mut faults = Vec::new();
    let mut at = BEGAN;
    while at < healed {
        let to = (at + SECOND + rng.below(5 * SECOND)).min(healed);
        let text = ["n0 | n1 n2", "n1 | n0 n2", "n2 → n0 n1 cut"][faults.len() % 3];
        faults.push(PageFault {
            kind: "partition".into(),
            text: text.into(),
            from: at,
            to,
        });
        at = to + SECOND + rng.below(4 * SECOND);
    }
    faults
}

/// Appends a random add or read with its messages. `total` is the sum of the successful adds so far.
fn add_operation(
    data: &mut PageData,
    rng: &mut Rng,
    (index, worker): (u64, u32),
    invoked: u64,
    total: &mut i64,
    valid: bool,
) {
    let node = format!("n{}", worker % 3);
    let cut = data
        .faults
        .iter()
        .any(|fault| (fault.from..fault.to).contains(&invoked) && fault.text.starts_with(&node));
    let silent = cut && rng.below(30) == 0;
    let refused = cut && !silent && rng.below(4) == 0;
    let took = if silent {
        5 * SECOND
    } else {
        MILLI + rng.below(1 + max_extra_latency(index))
    };

    let is_read = rng.below(2) == 0;
    let delta = i64::try_from(rng.below(5)).unwrap();
    let outcome = match (silent, refused) {
        (true, _) => PageOutcome::Info,
        (_, true) => PageOutcome::Fail,
        _ => PageOutcome::Ok,
    };
    let stale = !valid && is_read && outcome == PageOutcome::Ok && index % 331 == 7;
    if outcome == PageOutcome::Ok && !is_read {
        *total += delta;
    }

    add_messages(
        data,
        rng,
        &node,
        worker,
        (invoked, invoked + took),
        &if is_read {
            "read".to_owned()
        } else {
            format!("add {delta}")
        },
        cut,
    );
    data.operations.push(PageOperation {
        worker,
        process: worker,
        function: if is_read { "read" } else { "add" }.into(),
        argument: if is_read {
            String::new()
        } else {
            delta.to_string()
        },
        result: match outcome {
            PageOutcome::Ok if is_read => total.to_string(),
            PageOutcome::Ok => String::new(),
            PageOutcome::Info => "timeout".into(),
            PageOutcome::Fail => "11: temporarily unavailable".into(),
        },
        outcome,
        invoked,
        completed: invoked + took,
        is_final: false,
        wrong: stale.then(|| format!("{node} read {total} after it had read {}", *total + 3)),
        node,
    });
}

/// The upper bound of a request's random latency in nanoseconds. It is much higher for a few requests.
const fn max_extra_latency(index: u64) -> u64 {
    if index.is_multiple_of(37) {
        180 * MILLI
    } else {
        8 * MILLI
    }
}

fn add_messages(
    data: &mut PageData,
    rng: &mut Rng,
    node: &str,
    worker: u32,
    (from, to): (u64, u64),
    request: &str,
    cut: bool,
) {
    let client = format!("c{}", 6 + worker);
    let step = ((to - from) / 6).min(MILLI);
    let mut send = |from: &str, to: &str, at: u64, label: String, lost: bool| {
        data.messages.push(PageMessage {
            id: data.messages.len() as u64,
            from: from.into(),
            to: to.into(),
            sent: at,
            received: if lost {
                Vec::new()
            } else {
                vec![at + step / 2 + rng.below(1 + step / 2)]
            },
            lost: lost.then(|| "partition".to_owned()),
            label,
            stale: false,
            step: None,
        });
    };

    send(&client, node, from, request.to_owned(), false);
    send(node, "seq-kv", from + step, "read counter".into(), cut);
    if !cut {
        send("seq-kv", node, from + 2 * step, "read_ok 41".into(), false);
        send(node, "seq-kv", from + 3 * step, "cas 41 → 44".into(), false);
        send("seq-kv", node, from + 4 * step, "cas_ok".into(), false);
        send(
            node,
            &client,
            from + 5 * step,
            format!("{request} ok"),
            false,
        );
    }
    data.messages.sort_by_key(|message| message.sent);
}

fn add_final_read(data: &mut PageData, worker: u32, total: i64, is_wrong: bool) {
    let node = format!("n{}", worker % 3);
    let value = if is_wrong { total - 4 } else { total };
    data.finals.push(FinalRead {
        worker,
        node: node.clone(),
        value: value.to_string(),
        right: !is_wrong,
    });
    data.operations.push(PageOperation {
        worker,
        process: worker,
        node,
        function: "read".into(),
        argument: String::new(),
        result: value.to_string(),
        outcome: PageOutcome::Ok,
        invoked: data.ended - 3 * MILLI,
        completed: data.ended,
        is_final: true,
        wrong: is_wrong.then(|| format!("the final read shows {value}; acceptable is {total}")),
    });
}

fn add_verdict(data: &mut PageData, valid: bool, total: i64) {
    let verdict = if valid {
        Verdict::Valid
    } else {
        Verdict::Invalid
    };
    data.verdict = verdict;
    data.maelstrom = verdict;
    data.acceptable = format!("[{total}, {}]", total + 12);

    let finding = |name: &str, verdict, sentence: Option<String>, details: &str| PageFinding {
        name: name.into(),
        verdict,
        sentence,
        details: details.into(),
    };
    data.findings = vec![
        finding(
            "stats",
            Verdict::Valid,
            None,
            "count 2006, fail-count 70, info-count 56, ok-count 1880",
        ),
        finding("availability", Verdict::Valid, None, "ok-fraction 0.9372"),
        finding(
            "workload",
            verdict,
            (!valid).then(|| {
                format!(
                    "2 of 6 final reads show {}, which no set of adds explains.",
                    total - 4
                )
            }),
            "errors 0",
        ),
    ];

    let violations = u64::from(!valid) * 6;
    let check = |name: &str, violations: u64, example: &str| PageReadCheck {
        name: name.into(),
        is_recorded: true,
        checked: 912,
        violations,
        examples: if violations > 0 {
            vec![example.into(), example.replace('4', "7")]
        } else {
            Vec::new()
        },
    };
    data.reads = vec![
        check("bounds", 0, ""),
        check(
            "read-your-writes",
            violations / 3,
            "n1 read 47; with its own acknowledged adds it must be between 51 and 63",
        ),
        check("monotonic", violations, "n1 read 44 after it had read 47"),
        check("final-reads-present", 0, ""),
    ];

    if !valid {
        data.mistakes = vec![PageMistake {
            node: "n1".into(),
            description: "printed a line on stdout that is not a JSON object".into(),
            count: 3,
            examples: vec![
                "line 12: \"starting </script><b>up\"".into(),
                "line 13: \"ready\"".into(),
            ],
        }];
    }
}

/// A run with one add on one node and one read on another, with its story.
pub(super) fn shrunk_run() -> PageData {
    let at = |micros: u64| BEGAN + micros * 1000;
    let quiet = 10 * SECOND;
    let mut data = empty("cas", BEGAN, at(11_000), at(21_000) + quiet);
    data.title = "g-counter on cas, shrunk".into();
    data.command = "quipu replay store/g-counter-7/shrunk.json --story".into();
    // `took` is in microseconds, and 0 loses the message. A `step` of 0 means that no sentence describes it.
    let mut message =
        |from: &str, to: &str, sent: u64, took: u64, label: &str, stale: bool, step: u32| {
            data.messages.push(PageMessage {
                id: data.messages.len() as u64,
                from: from.into(),
                to: to.into(),
                sent,
                received: if took == 0 {
                    Vec::new()
                } else {
                    vec![sent + took * 1000]
                },
                lost: (took == 0).then(|| "loss".to_owned()),
                label: label.into(),
                stale,
                step: (step > 0).then_some(step),
            });
        };

    message("c4", "n0", at(0), 1000, "add 3", false, 1);
    message("n0", "seq-kv", at(1000), 900, "read counter", false, 0);
    message(
        "seq-kv",
        "n0",
        at(1900),
        1100,
        "error 20: no such key",
        false,
        0,
    );
    message(
        "n0",
        "seq-kv",
        at(3000),
        1000,
        "cas 0 → 3, create",
        false,
        2,
    );
    message("n1", "n0", at(3100), 0, "heartbeat", false, 0);
    message("seq-kv", "n0", at(4000), 1200, "cas_ok", false, 3);
    message("n0", "c4", at(5200), 800, "add_ok", false, 0);

    let late = at(10_000) + quiet;
    message("c5", "n1", late, 900, "read", false, 4);
    message(
        "n1",
        "seq-kv",
        late + 900_000,
        1000,
        "read counter",
        false,
        0,
    );
    message(
        "seq-kv",
        "n1",
        late + 1_900_000,
        1100,
        "error 20: no such key",
        true,
        5,
    );
    message("n1", "c5", late + 3_000_000, 900, "read_ok 0", false, 6);
    add_shrunk_operations(&mut data, late);
    data
}

fn add_shrunk_operations(data: &mut PageData, late: u64) {
    let at = |micros: u64| BEGAN + micros * 1000;
    let event = |at, participant: &str, kind, text: &str| PageEvent {
        at,
        participant: participant.into(),
        kind,
        text: text.into(),
    };
    data.events = vec![
        event(
            at(1900),
            "seq-kv",
            PageEventKind::Observed,
            "shows state 0 of 0",
        ),
        event(
            at(4000),
            "seq-kv",
            PageEventKind::Observed,
            "counter becomes 3: state 1",
        ),
        event(
            late + 1_900_000,
            "seq-kv",
            PageEventKind::Stale,
            "shows state 0 of 1",
        ),
    ];

    let read = PageOperation {
        worker: 1,
        process: 1,
        node: "n1".into(),
        function: "read".into(),
        argument: String::new(),
        result: "0".into(),
        outcome: PageOutcome::Ok,
        invoked: late,
        completed: late + 3_900_000,
        is_final: true,
        wrong: Some("the final read shows 0; acceptable is 3".into()),
    };
    let add = PageOperation {
        worker: 0,
        process: 0,
        node: "n0".into(),
        function: "add".into(),
        argument: "3".into(),
        result: String::new(),
        invoked: at(0),
        completed: at(6000),
        is_final: false,
        wrong: None,
        ..read.clone()
    };

    data.operations = vec![add, read];
    data.ended = late + 3_900_000;
    add_verdict(data, false, 3);
    data.acceptable = "[3]".into();
    data.finals = vec![FinalRead {
        worker: 1,
        node: "n1".into(),
        value: "0".into(),
        right: false,
    }];
    data.mistakes.clear();
    data.messages_total = data.messages.len() as u64;
    data.findings[2].sentence = Some("The final read of worker 1 shows 0; acceptable is 3.".into());
    data.story = [
        "c4 asks n0 to add 3.",
        "n0 finds no counter in the store and asks to create it with 3.",
        "The store makes it so: state 1 holds 3. n0 acknowledges the add.",
        "Ten quiet seconds later, c5 asks n1 for the counter.",
        "The store answers n1 from state 0 of 1. That is lawful: n1 has seen nothing newer. The answer lacks the add of 3.",
        "n1 answers 0. The sum of all acknowledged adds is 3: the final read is wrong.",
    ]
    .map(String::from)
    .to_vec();
}

/// Saves a file for inspection if `QUIPU_PAGES` names a directory, as in
/// `QUIPU_PAGES=/tmp cargo test -p quipu-harness report::page`.
pub(super) fn save_if_asked(name: &str, content: &str) {
    if let Some(directory) = std::env::var_os("QUIPU_PAGES") {
        std::fs::write(std::path::Path::new(&directory).join(name), content).unwrap();
    }
}
