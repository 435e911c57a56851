//! The arrows of the message diagram and their labels.
//!
//! A message's *badge* shows the number of the sentence that describes it in the run's story.

use std::fmt::Write;

use super::diagram::{CHAR_WIDTH, Canvas, shorten_label};
use super::rows::Flight;
use super::text::{escape, format_duration, shorten};

/// The labels of a diagram. They are drawn after all arrows, so that no line crosses them.
///
/// Labels never overlap. One that has no free position is shortened, and then left out; the arrow's tooltip and the story
/// still have its text.
#[derive(Debug, Default)]
pub(super) struct Labels {
    /// The centres of all characters and marks so far.
    occupied: Vec<Point>,
    /// The arrows so far, from end to end.
    lines: Vec<(Point, Point)>,
    /// The markup of the labels.
    markup: String,
    /// The markup of crosses and badges. It is drawn last, so that no label hides them.
    marks: String,
}

type Point = (f64, f64);

/// The smallest distance between the centres of two characters of different labels.
const CLEARANCE: f64 = 12.0;

/// Number of points along an arrow that are marked as occupied before the labels of faults are placed.
const LINE_POINTS: u32 = 80;

/// The lengths to which a label is shortened, one after the other, until it fits.
const LENGTHS: [usize; 4] = [usize::MAX, 20, 12, 7];

/// The centres of the characters of a text with its middle at `(x, y)`, along the unit vector `(ux, uy)`.
fn characters(text: &str, (x, y): Point, (ux, uy): Point) -> impl Iterator<Item = Point> {
    let count = text.chars().count();
    let offsets =
        (0..count).map(move |index| (index as f64 + 0.5 - count as f64 / 2.0) * CHAR_WIDTH);
    offsets.map(move |offset| (x + ux * offset, y + uy * offset))
}

/// Places the badge of a message, and keeps it and the cross of a lost message free of labels.
pub(super) fn reserve(canvas: &Canvas<'_>, flight: &Flight<'_>, labels: &mut Labels) {
    let from = (canvas.x(&flight.message.from), canvas.rows.y(flight.sent));
    let target = canvas.x(&flight.message.to);
    if let Some(step) = flight.message.step {
        // The badges of messages that are sent together form a row.
        let direction = if target >= from.0 { 1.0 } else { -1.0 };
        let mut x = from.0 + 15.0 * direction;
        while !labels.is_free((x, from.1)) {
            x += 17.0 * direction;
        }
        labels.avoid_mark((x, from.1));
        labels.marks.push_str(&badge((x, from.1), step));
    }
    if flight.message.lost.is_some() && flight.received.is_empty() {
        labels.avoid_mark(stump_end(from, target));
    }
}

/// The end of the line of a message that does not arrive.
fn stump_end((x, y): (f64, f64), target: f64) -> (f64, f64) {
    (x + (target - x) * 0.62, y + 13.0)
}

/// Draws a message: an arrow for each arrival, or a line that ends in a cross if it was lost, or before the receiver if
/// it is still in transit.
pub(super) fn draw(canvas: &mut Canvas<'_>, flight: &Flight<'_>, labels: &mut Labels) {
    let message = flight.message;
    let from = (canvas.x(&message.from), canvas.rows.y(flight.sent));
    let target = canvas.x(&message.to);
    let mut class = String::from("message");
    if message.stale {
        class.push_str(" stale");
    }
    if canvas.data.is_decisive(message.id) {
        class.push_str(" decisive");
    }

    let mut markup = String::new();
    let fate = match (&message.lost, message.received.first()) {
        (_, Some(&at)) => format!(
            "arrives after {}",
            format_duration(at.saturating_sub(message.sent))
        ),
        (Some(cause), None) => format!("lost: {cause}"),
        (None, None) => "still on its way at the end".to_owned(),
    };
    for (index, moment) in flight.received.iter().enumerate() {
        let end = (target, canvas.rows.y(*moment));
        markup.push_str(&arrow(
            from,
            end,
            if index == 0 { "line" } else { "line again" },
        ));
    }

    let end = if let Some(moment) = flight.received.first() {
        (target, canvas.rows.y(*moment))
    } else {
        class.push_str(if message.lost.is_some() {
            " lost"
        } else {
            " pending"
        });
        let stop = stump_end(from, target);
        writeln!(
            markup,
            "<path class='line' d='M{:.1} {:.1}L{:.1} {:.1}'/>",
            from.0, from.1, stop.0, stop.1
        )
        .expect("writing to a string cannot fail");
        if message.lost.is_some() {
            labels.marks.push_str(&cross(stop));
        }
        stop
    };

    let title = format!(
        "{} to {}: {} ({fate})",
        message.from, message.to, message.label
    );
    writeln!(
        canvas.svg,
        "<g class='{class}' tabindex='0'><title>{}</title>{markup}</g>",
        escape(&title)
    )
    .expect("writing to a string cannot fail");

    let mut text = shorten_label(&message.label);
    if message.lost.is_some() && message.received.is_empty() {
        text.push_str(" ✗ lost");
    }
    labels.place_along(&text, from, end, &class);
    labels.lines.push((from, end));
}

/// A line with an arrowhead that just touches the receiver's vertical line.
fn arrow(from: (f64, f64), to: (f64, f64), class: &str) -> String {
    let dx = to.0 - from.0;
    let dy = to.1 - from.1;
    let length = dx.hypot(dy).max(1.0);
    let ux = dx / length;
    let uy = dy / length;
    let tip = (to.0 - ux * 2.0, to.1 - uy * 2.0);
    let back = (tip.0 - ux * 9.0, tip.1 - uy * 9.0);
    let wx = -uy * 4.0;
    let wy = ux * 4.0;

    format!(
        "<path class='{class}' d='M{:.1} {:.1}L{:.1} {:.1}'/><path class='tip' d='M{:.1} {:.1}L{:.1} {:.1}L{:.1} {:.1}z'/>",
        from.0,
        from.1,
        back.0,
        back.1,
        tip.0,
        tip.1,
        back.0 + wx,
        back.1 + wy,
        back.0 - wx,
        back.1 - wy
    )
}

/// The mark at the end of a lost message.
fn cross((x, y): (f64, f64)) -> String {
    format!(
        "<path class='cross' d='M{:.1} {:.1}l10 10m0 -10l-10 10'/>\n",
        x - 5.0,
        y - 5.0
    )
}

/// The number of the sentence in the story, shown where the message is sent.
fn badge((x, y): (f64, f64), step: u32) -> String {
    format!(
        "<circle class='badge' cx='{x:.1}' cy='{:.1}' r='8'/><text class='badge-text' x='{x:.1}' y='{:.1}' \
         text-anchor='middle'>{step}</text>",
        y + 1.0,
        y + 4.5
    )
}

impl Labels {
    /// Keeps labels away from a horizontal text with its middle at `middle`.
    pub(super) fn avoid(&mut self, text: &str, middle: Point) {
        self.occupied.extend(characters(text, middle, (1.0, 0.0)));
    }

    /// Keeps labels away from a badge or a cross, which is slightly wider than a character.
    fn avoid_mark(&mut self, (x, y): Point) {
        self.occupied
            .extend([(x - 1.5, y + 1.0), (x + 1.5, y + 1.0)]);
    }

    fn is_free(&self, (x, y): Point) -> bool {
        self.occupied
            .iter()
            .all(|other| (other.0 - x).powi(2) + (other.1 - y).powi(2) >= CLEARANCE.powi(2))
    }

    /// Places the label of a fault as near to `right` as possible, in the first line from `top` on that is free of
    /// labels and arrows. This marks all arrows as occupied, so it must come after their own labels.
    pub(super) fn place_at_right(&mut self, text: &str, (right, top): Point, class: &str) {
        for (from, to) in std::mem::take(&mut self.lines) {
            let at = |share: f64| {
                (
                    from.0 + (to.0 - from.0) * share,
                    from.1 + (to.1 - from.1) * share,
                )
            };
            self.occupied.extend(
                (0..=LINE_POINTS).map(|point| at(f64::from(point) / f64::from(LINE_POINTS))),
            );
        }

        let candidates = |text: &str| {
            let x = right - text.chars().count() as f64 * CHAR_WIDTH / 2.0;
            // The left margin holds the times.
            let positions = (0..20)
                .map(|step| x - 40.0 * f64::from(step))
                .filter(|left| *left >= 64.0 + right - x);
            positions
                .flat_map(|x| (0..10).map(move |line| (x, top + 7.0 * f64::from(line))))
                .collect()
        };
        self.place(text, &candidates, 0.0, class);
    }

    /// Places a label above or below a line, rotated like it, as near to its middle as possible.
    fn place_along(&mut self, text: &str, from: Point, to: Point, class: &str) {
        let dx = to.0 - from.0;
        let dy = to.1 - from.1;
        let angle = if dx.abs() < 1.0 {
            0.0
        } else {
            (dy / dx).atan()
        };
        let (sin, cos) = angle.sin_cos();

        let mut candidates = Vec::new();
        for lift in [9.0, -9.0] {
            for share in [
                0.5, 0.44, 0.56, 0.38, 0.62, 0.32, 0.68, 0.26, 0.74, 0.2, 0.8,
            ] {
                candidates.push((
                    from.0 + dx * share + sin * lift,
                    from.1 + dy * share - cos * lift,
                ));
            }
        }
        self.place(text, &|_| candidates.clone(), angle, class);
    }

    /// Places a label to the right or to the left of a point.
    pub(super) fn place_beside(&mut self, text: &str, (x, y): Point, class: &str) {
        let candidates = |text: &str| {
            let reach = text.chars().count() as f64 * CHAR_WIDTH / 2.0 + 12.0;
            [0.0, 15.0, -15.0]
                .iter()
                .flat_map(|dy| [(x + reach, y + dy), (x - reach, y + dy)])
                .collect()
        };
        self.place(text, &candidates, 0.0, class);
    }

    /// Places the middle of a label at the first free point that `candidates` returns for its text. If none is free,
    /// retries with the shorter [`LENGTHS`], and finally drops the label. `angle` is its rotation in radians.
    fn place(
        &mut self,
        text: &str,
        candidates: &dyn Fn(&str) -> Vec<Point>,
        angle: f64,
        class: &str,
    ) {
        let direction = (angle.cos(), angle.sin());
        if text.is_empty() {
            return;
        }
        let found = LENGTHS.iter().find_map(|length| {
            let text = shorten(text, *length);
            let fits = |middle: &Point| {
                characters(&text, *middle, direction).all(|point| self.is_free(point))
            };
            Some((candidates(&text).into_iter().find(fits)?, text))
        });
        let Some(((x, y), text)) = found else {
            return;
        };

        self.occupied.extend(characters(&text, (x, y), direction));
        writeln!(
            self.markup,
            "<text class='label {class}' transform='translate({x:.1} {y:.1}) rotate({:.1})' y='3.5' \
             text-anchor='middle'>{}</text>",
            angle.to_degrees(),
            escape(&text)
        )
        .expect("writing to a string cannot fail");
    }

    /// Adds all labels to a diagram.
    pub(super) fn write_into(self, svg: &mut String) {
        svg.push_str(&self.markup);
        svg.push_str(&self.marks);
    }
}
