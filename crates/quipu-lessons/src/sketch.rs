//! Pictures of data types without a network, in the style of the harness's diagrams.
//!
//! Each step is recorded with its actual result when it is carried out.

use quipu_harness::report::page::{
    PageData, PageEvent, PageEventKind, PageMessage, PageOperation, PageOutcome, diagram_svg,
};

use crate::report::Story;

/// Virtual nanoseconds between two steps.
const STEP: u64 = 10_000_000;
/// The duration of a message or an operation.
const TAKES: u64 = 2_000_000;

/// A picture under construction.
pub(crate) struct Sketch {
    data: PageData,
    lines: Vec<String>,
    now: u64,
}

impl Sketch {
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
    pub(crate) fn asks(&mut self, node: u16, ask: &str, answer: &str) {
        self.operation(node, ask, answer, None);
    }

    /// Records a request with a wrong answer, and the reason.
    pub(crate) fn asks_wrongly(&mut self, node: u16, ask: &str, answer: &str, why: &str) {
        self.operation(node, ask, answer, Some(why));
    }

    fn operation(&mut self, node: u16, ask: &str, answer: &str, wrong: Option<&str>) {
        let (client, name) = (format!("c{node}"), format!("n{node}"));
        let step = self.say(&format!(
            "{client} asks {name}: {ask}; the answer is {answer}"
        ));
        let (begin, end) = (self.now, self.now + 2 * TAKES);
        self.message(&client, &name, ask, (begin, begin + TAKES), step);
        self.message(&name, &client, answer, (begin + TAKES, end), step);
        let (function, argument) = ask.split_once(' ').unwrap_or((ask, ""));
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
            self.lines.push(format!("Result: {why}."));
        }
        self.now += STEP;
    }

    /// Records a message from one node to another, and its effect there.
    pub(crate) fn tells(&mut self, from: u16, to: u16, what: &str, then: &str) {
        let (from, to) = (format!("n{from}"), format!("n{to}"));
        let after = if then.is_empty() {
            String::new()
        } else {
            format!("; {to} then shows {then}")
        };
        let step = self.say(&format!("{from} sends {to}: {what}{after}"));
        self.message(&from, &to, what, (self.now, self.now + TAKES), step);
        self.now += STEP;
    }

    /// Records two nodes that send each other their states at the same time.
    pub(crate) fn cross(&mut self, (one, of_one): (u16, &str), (two, of_two): (u16, &str)) {
        let (one, two) = (format!("n{one}"), format!("n{two}"));
        let step = self.say(&format!(
            "{one} sends {two}: {of_one}; at the same time, {two} sends {one}: {of_two}"
        ));
        self.message(&one, &two, of_one, (self.now, self.now + 3 * TAKES), step);
        self.message(&two, &one, of_two, (self.now, self.now + 3 * TAKES), step);
        self.now += STEP;
    }

    /// Records that a node dies and restarts.
    pub(crate) fn restarts(&mut self, node: u16, text: &str) {
        let place = format!("n{node}");
        self.say(&format!("{place} {text}"));
        let (down, up) = (self.now, self.now + 2 * TAKES);
        for (at, kind) in [
            (down, PageEventKind::Crashed),
            (up, PageEventKind::Restarted),
        ] {
            self.data.events.push(PageEvent {
                at,
                place: place.clone(),
                kind,
                text: String::new(),
            });
        }
        self.now += STEP;
    }

    /// Records a sentence that belongs to no message.
    pub(crate) fn note(&mut self, text: &str) {
        self.lines.push(text.to_owned());
    }

    pub(crate) fn story(mut self, title: &str) -> Story {
        self.data.ended = self.now;
        self.data.messages_total = self.data.messages.len() as u64;
        Story {
            title: title.to_owned(),
            lines: self.lines,
            picture: diagram_svg(&self.data),
        }
    }

    /// Appends a numbered sentence; returns its number.
    fn say(&mut self, text: &str) -> u32 {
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
