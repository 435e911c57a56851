//! Stories and space-time diagrams for lessons that call data types directly, without the simulator.
//!
//! The lesson performs each step itself and records it here with its result. The diagrams look like the harness's.

use quipu_harness::report::page::{
    PageData, PageEvent, PageEventKind, PageMessage, PageOperation, PageOutcome, diagram_svg,
};

use crate::report::Story;

/// Virtual nanoseconds between two steps.
const STEP: u64 = 10_000_000;
/// The latency of a message in virtual nanoseconds.
const LATENCY: u64 = 2_000_000;

/// A story and its diagram under construction.
pub(crate) struct Diagram {
    data: PageData,
    lines: Vec<String>,
    now: u64,
}

impl Diagram {
    pub(crate) fn new() -> Self {
        let data = PageData {
            virtual_time: true,
            ..PageData::default()
        };
        Self {
            data,
            lines: Vec::new(),
            now: 0,
        }
    }

    /// Records a client's request to a node, and the answer.
    pub(crate) fn request(&mut self, node: u16, request: &str, answer: &str) {
        self.operation(node, request, answer, None);
    }

    /// Records a request with a wrong answer, and the reason.
    pub(crate) fn wrong_request(&mut self, node: u16, request: &str, answer: &str, why: &str) {
        self.operation(node, request, answer, Some(why));
    }

    fn operation(&mut self, node: u16, request: &str, answer: &str, wrong: Option<&str>) {
        let client = format!("c{node}");
        let name = format!("n{node}");
        let step = self.add_step(&format!(
            "{client} asks {name}: {request}; the answer is {answer}"
        ));
        let begin = self.now;
        let end = begin + 2 * LATENCY;
        self.message(&client, &name, request, (begin, begin + LATENCY), step);
        self.message(&name, &client, answer, (begin + LATENCY, end), step);

        let (function, argument) = request.split_once(' ').unwrap_or((request, ""));
        self.data.operations.push(PageOperation {
            worker: u32::from(node),
            process: u32::from(node),
            node: name,
            function: function.into(),
            argument: argument.into(),
            result: answer.into(),
            outcome: PageOutcome::Ok,
            invoked: begin,
            completed: end,
            is_final: false,
            wrong: wrong.map(str::to_owned),
        });

        if let Some(why) = wrong {
            self.lines.push(format!("{}: {why}.", Story::CONCLUSION));
        }
        self.now += STEP;
    }

    /// Records a message from one node to another. `value_after` is the receiver's value afterwards, or empty.
    pub(crate) fn send(&mut self, from: u16, to: u16, label: &str, value_after: &str) {
        let from = format!("n{from}");
        let to = format!("n{to}");
        let after = if value_after.is_empty() {
            String::new()
        } else {
            format!("; {to} then shows {value_after}")
        };
        let step = self.add_step(&format!("{from} sends {to}: {label}{after}"));
        self.message(&from, &to, label, (self.now, self.now + LATENCY), step);
        self.now += STEP;
    }

    /// Records two nodes that send each other their states at the same time.
    pub(crate) fn exchange(
        &mut self,
        (one, state_of_one): (u16, &str),
        (two, state_of_two): (u16, &str),
    ) {
        let one = format!("n{one}");
        let two = format!("n{two}");
        let step = self.add_step(&format!(
            "{one} sends {two}: {state_of_one}; at the same time, {two} sends {one}: {state_of_two}"
        ));
        self.message(
            &one,
            &two,
            state_of_one,
            (self.now, self.now + 3 * LATENCY),
            step,
        );
        self.message(
            &two,
            &one,
            state_of_two,
            (self.now, self.now + 3 * LATENCY),
            step,
        );
        self.now += STEP;
    }

    /// Records that a node crashes and restarts. `text` follows the node's name in the story.
    pub(crate) fn restart(&mut self, node: u16, text: &str) {
        let participant = format!("n{node}");
        self.add_step(&format!("{participant} {text}"));

        let down = self.now;
        let up = down + 2 * LATENCY;
        for (at, kind) in [
            (down, PageEventKind::Crashed),
            (up, PageEventKind::Restarted),
        ] {
            self.data.events.push(PageEvent {
                at,
                participant: participant.clone(),
                kind,
                text: String::new(),
            });
        }
        self.now += STEP;
    }

    /// Records the outcome of a story in which nothing goes wrong.
    pub(crate) fn conclude(&mut self, text: &str) {
        self.lines.push(format!("{}: {text}", Story::CONCLUSION));
    }

    pub(crate) fn into_story(mut self, title: &str) -> Story {
        self.data.ended = self.now;
        self.data.messages_total = self.data.messages.len() as u64;
        Story {
            title: title.to_owned(),
            lines: self.lines,
            picture: diagram_svg(&self.data),
        }
    }

    /// Appends a numbered sentence; returns its number.
    fn add_step(&mut self, text: &str) -> u32 {
        let number = self
            .lines
            .iter()
            .filter(|line| line.starts_with(' '))
            .count()
            + 1;
        self.lines.push(format!("{number:>3}. {text}"));
        u32::try_from(number).unwrap_or(u32::MAX)
    }

    fn message(
        &mut self,
        from: &str,
        to: &str,
        label: &str,
        (sent, received): (u64, u64),
        step: u32,
    ) {
        self.data.messages.push(PageMessage {
            id: self.data.messages.len() as u64,
            from: from.into(),
            to: to.into(),
            sent,
            received: vec![received],
            lost: None,
            label: label.into(),
            stale: false,
            step: Some(step),
        });
    }
}
