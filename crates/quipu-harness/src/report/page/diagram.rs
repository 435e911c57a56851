//! The message diagram of a small run: a space-time diagram as a standalone SVG.
//!
//! Each participant has a vertical line, its *lane*. Time runs down, and messages are arrows. The diagram has its own
//! background and follows the reader's colour scheme, so it fits any page. `columns` and `rows` compute the layout, and
//! `arrows` draws the messages. Lengths are in pixels.
//!
//! A *break* is a long span without events, which is not drawn to scale. An *observation* is an event at a service: it
//! changed, or showed its state.

use std::fmt::Write;

use super::arrows::{self, Labels};
use super::columns::{Column, Role, columns};
use super::data::{PageData, PageEventKind, PageOperation, PageOutcome};
use super::rows::{Flight, Rows, flights};
use super::text::{counted, escape, format_duration, shorten};

/// Maximum number of messages for which this diagram is drawn.
pub const MAX_SMALL_RUN_MESSAGES: usize = 60;

/// Width of a character, at the larger of the two text sizes and rounded up.
pub(super) const CHAR_WIDTH: f64 = 6.7;
const MAX_LABEL_CHARACTERS: usize = 34;
/// Maximum length of a request or a result next to a client's lane.
const MAX_BESIDE_CHARACTERS: usize = 16;
const HEADER_TOP: f64 = 18.0;
const HEADER_HEIGHT: f64 = 28.0;
const LANE_TOP: f64 = HEADER_TOP + HEADER_HEIGHT;

/// A diagram that is being drawn.
pub(super) struct Canvas<'a> {
    pub(super) data: &'a PageData,
    pub(super) columns: Vec<Column>,
    pub(super) column_xs: Vec<f64>,
    pub(super) rows: Rows,
    pub(super) width: f64,
    pub(super) svg: String,
}

/// The message diagram of a run as a standalone SVG. Returns none if the run has no messages or more than
/// [`MAX_SMALL_RUN_MESSAGES`]. Messages from before the load (set-up) are left out.
pub fn diagram_svg(data: &PageData) -> Option<String> {
    if !is_drawn(data) {
        return None;
    }

    let mut shown = data.clone();
    shown.messages.retain(|message| message.sent >= data.began);
    shown.events.retain(|event| event.at >= data.began);
    shown.operations.truncate(MAX_SMALL_RUN_MESSAGES);

    let flights = flights(&shown.messages);
    let mut canvas = Canvas::new(&shown, &flights);
    let mut labels = Labels::default();
    let faults = canvas.draw_faults();
    canvas.draw_times();
    canvas.draw_lanes();
    canvas.draw_breaks(&mut labels);
    canvas.draw_operations(&flights, &mut labels);

    for flight in &flights {
        arrows::reserve(&canvas, flight, &mut labels);
    }
    // The decisive message, in which the mistake shows, has the first choice of a position for its label.
    for is_decisive in [true, false] {
        for flight in flights
            .iter()
            .filter(|flight| shown.is_decisive(flight.message.id) == is_decisive)
        {
            arrows::draw(&mut canvas, flight, &mut labels);
        }
    }

    canvas.draw_events(&mut labels);
    for (text, top) in faults {
        labels.place_at_right(&text, (canvas.width - 14.0, top + 9.0), "fault-text");
    }
    labels.write_into(&mut canvas.svg);
    Some(canvas.finish())
}

/// True if the run has messages after the set-up, but few enough for the diagram.
pub(super) fn is_drawn(data: &PageData) -> bool {
    let of_load = data
        .messages
        .iter()
        .filter(|message| message.sent >= data.began)
        .count();
    (1..=MAX_SMALL_RUN_MESSAGES).contains(&of_load)
}

impl<'a> Canvas<'a> {
    fn new(data: &'a PageData, flights: &[Flight<'_>]) -> Self {
        let columns = columns(data);
        let rows = Rows::new(data, flights, LANE_TOP + 26.0);
        let longest = data
            .messages
            .iter()
            .map(|message| shorten_label(&message.label).chars().count())
            .max()
            .unwrap_or(0);
        // Two short labels fit side by side, as on arrows that cross.
        let label = longest as f64 * CHAR_WIDTH;
        let lane_distance = (label + 60.0)
            .max((2.0 * label + 70.0).min(200.0))
            .clamp(120.0, 280.0);

        let width_in_chars = |op: &PageOperation| {
            request_text(op)
                .chars()
                .count()
                .max(result_text(op).chars().count())
        };
        // A wrong answer is set in a larger size.
        let beside = 20.0
            + 1.2
                * CHAR_WIDTH
                * data
                    .operations
                    .iter()
                    .map(width_in_chars)
                    .max()
                    .unwrap_or(4) as f64;
        let margin = |left: bool| {
            let outermost = if left {
                columns.first()
            } else {
                columns.last()
            };
            if outermost.is_some_and(|column| matches!(column.role, Role::Client(_))) {
                beside
            } else {
                50.0
            }
        };

        let left = 56.0 + margin(true);
        let column_xs: Vec<f64> = (0..columns.len())
            .map(|index| left + lane_distance * index as f64)
            .collect();
        let width = column_xs.last().copied().unwrap_or(left) + margin(false) + 10.0;
        Self {
            data,
            columns,
            column_xs,
            rows,
            width,
            svg: String::new(),
        }
    }

    /// The x coordinate of a participant.
    pub(super) fn x(&self, name: &str) -> f64 {
        let index = self.columns.iter().position(|column| column.name == name);
        index.map_or(0.0, |index| self.column_xs[index])
    }

    fn write_line(&mut self, arguments: std::fmt::Arguments<'_>) {
        self.svg
            .write_fmt(arguments)
            .expect("writing to a string cannot fail");
        self.svg.push('\n');
    }

    /// Shades the time of each fault. Returns the label and the top y coordinate of each shaded area.
    fn draw_faults(&mut self) -> Vec<(String, f64)> {
        let data = self.data;
        let mut shaded = Vec::new();
        for fault in &data.faults {
            let from = self.rows.y((fault.from, 0));
            let to = self.rows.y((fault.to, 0)).min(self.rows.bottom + 8.0);
            if to - from < 2.0 {
                continue;
            }
            let width = self.width - 70.0;
            let height = to - from;
            let text = format!("{}: {}", fault.kind, fault.text);
            self.write_line(format_args!(
                "<rect class='fault' x='60' y='{from:.1}' width='{width:.1}' height='{height:.1}'><title>{}</title></rect>",
                escape(&text)
            ));
            shaded.push((shorten(&text, 60), from));
        }
        shaded
    }

    /// Draws the times on the left. The first time after a break counts from the start of the load, and those that
    /// follow count from it, with a `+`. A time that would overlap the previous one is skipped.
    fn draw_times(&mut self) {
        let mut free_from = 0.0;
        let mut origin = self.data.began;
        let mut breaks = self.rows.breaks.clone().into_iter().peekable();
        let times: Vec<_> = self.rows.times().collect();
        for (at, y) in times {
            let mut mark = String::new();
            while breaks.next_if(|gap| gap.y < y).is_some() {
                mark = format_duration(at.saturating_sub(self.data.began));
                origin = at;
            }
            if mark.is_empty() {
                let sign = if origin == self.data.began { "" } else { "+" };
                mark = format!("{sign}{}", format_duration(at.saturating_sub(origin)));
            }

            if y >= free_from {
                self.write_line(format_args!(
                    "<text class='time' x='56' y='{:.1}' text-anchor='end'>{mark}</text>",
                    y + 3.5
                ));
                free_from = y + 15.0;
            }
        }
    }

    /// Draws the header, the vertical line and the outages of each participant.
    fn draw_lanes(&mut self) {
        let top = LANE_TOP;
        let bottom = self.rows.bottom + 22.0;
        for index in 0..self.columns.len() {
            let x = self.column_xs[index];
            let column = self.columns[index].clone();
            let name = escape(&column.name);
            let half = (column.name.chars().count() as f64 * 8.0 / 2.0 + 14.0).max(26.0);
            let class = match column.role {
                Role::Node(_) => "node",
                Role::Client(_) => "client",
                Role::Service => "service",
            };
            let radius = if matches!(column.role, Role::Client(_)) {
                14.0
            } else {
                5.0
            };

            self.write_line(format_args!(
                "<path class='lane' d='M{x:.1} {top:.1}V{bottom:.1}'/>"
            ));
            self.write_line(format_args!(
                "<rect class='head {class}' x='{:.1}' y='{HEADER_TOP}' width='{:.1}' height='{HEADER_HEIGHT}' rx='{radius}'/>\
                 <text class='head-text {class}' x='{x:.1}' y='{:.1}' text-anchor='middle'>{name}</text>",
                x - half,
                2.0 * half,
                HEADER_TOP + 18.5
            ));
            self.draw_outages(&column.name, x);
        }
    }

    /// Marks the parts of a lane during which its node was down or paused.
    fn draw_outages(&mut self, name: &str, x: f64) {
        let data = self.data;
        let mut since: Option<f64> = None;
        for event in data.events.iter().filter(|event| event.participant == name) {
            let y = self.rows.y((event.at, 0));
            match event.kind {
                PageEventKind::Crashed | PageEventKind::Paused => since = since.or(Some(y)),
                PageEventKind::Restarted | PageEventKind::Resumed => {
                    if let Some(from) = since.take() {
                        self.write_line(format_args!(
                            "<path class='outage' d='M{x:.1} {from:.1}V{y:.1}'/>"
                        ));
                    }
                }
                PageEventKind::Observed | PageEventKind::Stale => {}
            }
        }

        if let Some(from) = since {
            let bottom = self.rows.bottom + 22.0;
            self.write_line(format_args!(
                "<path class='outage' d='M{x:.1} {from:.1}V{bottom:.1}'/>"
            ));
        }
    }

    /// Draws each break in the time axis as two wavy lines with its duration.
    fn draw_breaks(&mut self, labels: &mut Labels) {
        let right = self.column_xs.last().copied().unwrap_or(0.0) + 16.0;
        let left = self.column_xs.first().copied().unwrap_or(0.0) - 16.0;
        for gap in self.rows.breaks.clone() {
            let y = gap.y;
            let text = format!("{} later", format_duration(gap.nanos));
            let half = half_width(&text) + 12.0;
            let middle = f64::midpoint(left, right);
            let height = 22.0;
            labels.avoid(&text, (middle, y));

            let wave = |y: f64| {
                let mut path = format!("M{left:.1} {y:.1}q3 -4 6 0t6 0");
                let mut x = left + 24.0;
                while x < right {
                    path.push_str("t6 0t6 0");
                    x += 12.0;
                }
                path
            };

            self.write_line(format_args!(
                "<path class='cover' d='M{left:.1} {y:.1}H{right:.1}'/><path class='wave' d='{}'/><path class='wave' d='{}'/>\
                 <rect class='pill' x='{:.1}' y='{:.1}' width='{:.1}' height='{height}' rx='11'/>\
                 <text class='pill-text' x='{middle:.1}' y='{:.1}' text-anchor='middle'>{text}</text>",
                wave(y - 4.0),
                wave(y + 4.0),
                middle - half,
                y - 11.0,
                2.0 * half,
                y + 4.0
            ));
        }
    }

    /// Draws a bar on the client's lane for each operation. The client is found through the request, which has the same
    /// node and time.
    fn draw_operations(&mut self, flights: &[Flight<'_>], labels: &mut Labels) {
        let data = self.data;
        for operation in &data.operations {
            let request = flights.iter().find(|flight| {
                let message = flight.message;
                message.sent == operation.invoked
                    && message.to == operation.node
                    && matches!(super::columns::role_of(&message.from), Role::Client(_))
            });
            if let Some(flight) = request {
                let x = self.x(&flight.message.from);
                let from = self.rows.y(flight.sent);
                let to = self.rows.y((operation.completed, 0));
                let on_left = self
                    .columns
                    .iter()
                    .any(|column| column.name == flight.message.from && column.on_left);
                self.draw_operation(operation, (x, from, to), on_left, labels);
            }
        }
    }

    /// Draws one operation as a bar at `x` between the heights `from` and `to`, with its request and result next to it.
    fn draw_operation(
        &mut self,
        operation: &PageOperation,
        (x, from, to): (f64, f64, f64),
        on_left: bool,
        labels: &mut Labels,
    ) {
        let class = match (operation.outcome, &operation.wrong) {
            (_, Some(_)) => "wrong",
            (PageOutcome::Ok, None) => "ok",
            (PageOutcome::Info, None) => "info",
            (PageOutcome::Fail, None) => "failed",
        };
        let request = request_text(operation);
        let result = result_text(operation);
        let tooltip = match &operation.wrong {
            Some(wrong) => format!("{request} {result}: {wrong}"),
            None => format!("{request} {result}"),
        };

        let (anchor, text_x) = if on_left {
            ("end", x - 12.0)
        } else {
            ("start", x + 12.0)
        };
        // Two lines of text need a bar of some length.
        let second = if to - from > 16.0 {
            to + 3.5
        } else {
            from + 16.0
        };
        for (text, y) in [(&request, from), (&result, second - 3.5)] {
            labels.avoid(
                text,
                (
                    if on_left {
                        text_x - half_width(text)
                    } else {
                        text_x + half_width(text)
                    },
                    y,
                ),
            );
        }

        self.write_line(format_args!(
            "<g class='op {class}'><title>{}</title><rect x='{:.1}' y='{from:.1}' width='9' height='{:.1}' rx='3'/>\
             <text x='{text_x:.1}' y='{:.1}' text-anchor='{anchor}'>{}</text>\
             <text class='answer' x='{text_x:.1}' y='{second:.1}' text-anchor='{anchor}'>{}</text></g>",
            escape(&tooltip),
            x - 4.5,
            (to - from).max(4.0),
            from + 3.5,
            escape(&request),
            escape(&result),
        ));
    }

    /// Draws a symbol for each crash, restart, pause and observation, and labels all but the up-to-date observations.
    fn draw_events(&mut self, labels: &mut Labels) {
        let data = self.data;
        for event in &data.events {
            let x = self.x(&event.participant);
            let y = self.rows.y((event.at, 0));
            let (class, shape) = match event.kind {
                PageEventKind::Crashed => (
                    "crashed",
                    format!("M{:.1} {:.1}l10 10m0 -10l-10 10", x - 5.0, y - 5.0),
                ),
                PageEventKind::Paused => (
                    "paused",
                    format!("M{:.1} {:.1}v10m5 0v-10", x - 2.5, y - 5.0),
                ),
                PageEventKind::Restarted | PageEventKind::Resumed => (
                    "restarted",
                    format!("M{:.1} {:.1}l9 6l-9 6z", x - 4.0, y - 6.0),
                ),
                PageEventKind::Observed => (
                    "observed",
                    format!("M{x:.1} {:.1}l5 5l-5 5l-5 -5z", y - 5.0),
                ),
                PageEventKind::Stale => {
                    ("stale", format!("M{x:.1} {:.1}l7 7l-7 7l-7 -7z", y - 7.0))
                }
            };

            let text = shorten(&event.text, MAX_LABEL_CHARACTERS);
            self.write_line(format_args!(
                "<g class='event {class}'><title>{}</title><path d='{shape}'/></g>",
                escape(&format!("{}: {}", event.participant, event.text))
            ));
            if !text.is_empty() && event.kind != PageEventKind::Observed {
                labels.place_beside(&text, (x, y), &format!("event-text {class}"));
            }
        }
    }

    fn finish(self) -> String {
        let width = self.width;
        let height = self.rows.bottom + 38.0;
        let summary = format!(
            "Message diagram of {}: {} between {}; time runs down",
            self.data.title,
            counted(self.data.messages.len() as u64, "message"),
            self.columns
                .iter()
                .map(|column| column.name.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        );
        let summary = escape(&summary);

        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' class='quipu-diagram' role='img' aria-label='{summary}' \
             viewBox='0 0 {width:.0} {height:.0}' width='{width:.0}' height='{height:.0}'>\n<title>{summary}</title>\n\
             <style>{}</style>\n<rect class='paper' width='{width:.0}' height='{height:.0}' rx='10'/>\n{}</svg>\n",
            include_str!("diagram.css"),
            self.svg
        )
    }
}

fn half_width(text: &str) -> f64 {
    text.chars().count() as f64 * CHAR_WIDTH / 2.0
}

/// The request, as shown next to the client's lane.
fn request_text(operation: &PageOperation) -> String {
    shorten(
        format!("{} {}", operation.function, operation.argument).trim(),
        MAX_BESIDE_CHARACTERS,
    )
}

/// The result of an operation, as shown next to the client's lane.
fn result_text(operation: &PageOperation) -> String {
    let text = match (operation.outcome, &operation.wrong) {
        (PageOutcome::Ok, Some(_)) => format!("✗ {}", operation.result),
        (PageOutcome::Ok, None) if operation.result.is_empty() => "✓ ok".to_owned(),
        (PageOutcome::Ok, None) => format!("✓ {}", operation.result),
        (PageOutcome::Info, _) => "? no answer".to_owned(),
        (PageOutcome::Fail, _) => "✗ refused".to_owned(),
    };
    shorten(&text, MAX_BESIDE_CHARACTERS)
}

/// A message's label, shortened to fit an arrow.
pub(super) fn shorten_label(label: &str) -> String {
    shorten(label, MAX_LABEL_CHARACTERS)
}
