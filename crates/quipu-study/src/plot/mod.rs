//! Line charts, and a heat map, as SVG. A picture is the same on every machine, has the colours of the course,
//! and follows the reader's colour scheme.

mod curves;
mod scale;

use std::fmt::Write as _;

use crate::table::escaped;
use curves::Curve;
use scale::Scale;

/// A picture with its caption.
#[derive(Clone, Debug, PartialEq)]
pub struct Picture {
    /// The file's name without its extension.
    pub name: &'static str,
    /// The title that is drawn in the picture.
    pub title: String,
    /// A sentence for below the picture.
    pub caption: String,
    /// The picture.
    pub svg: String,
}

/// A line.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// The text in the legend.
    pub name: String,
    /// The index of a colour in the style sheet.
    pub colour: usize,
    /// Draws rings instead of a line, for a prediction.
    pub predicted: bool,
    /// The points.
    pub points: Vec<(f64, f64)>,
}

impl Line {
    /// A measured line.
    pub fn new(name: impl Into<String>, colour: usize, points: Vec<(f64, f64)>) -> Self {
        Self {
            name: name.into(),
            colour,
            predicted: false,
            points,
        }
    }

    /// Marks the line as a prediction.
    pub fn predicted(mut self) -> Self {
        self.predicted = true;
        self
    }
}

/// The axes of a line chart.
#[derive(Clone, Debug, Default)]
pub struct Axes {
    /// The title.
    pub title: &'static str,
    /// The label of the horizontal axis, with its unit.
    pub x: &'static str,
    /// The label of the vertical axis, with its unit.
    pub y: &'static str,
    /// True if the horizontal axis is logarithmic.
    pub log_x: bool,
    /// True if the vertical axis is logarithmic.
    pub log_y: bool,
    /// A range of the horizontal axis to mark, with its label.
    pub marked: Option<(f64, f64, &'static str)>,
}

const STYLE: &str = include_str!("plot.css");
/// The number of colours in the style sheet.
const COLOURS: usize = 9;

/// The layout of a chart, in pixels. It is narrow enough to stay legible on a phone.
const WIDTH: f64 = 500.0;
const LEFT: f64 = 56.0;
const RIGHT: f64 = WIDTH - 20.0;
const TOP: f64 = 62.0;
const BOTTOM: f64 = 290.0;
const LEGEND_ROW: f64 = 21.0;

/// Draws a line chart. A predicted line appears as rings, and only if a measured curve has the same colour.
pub fn lines(
    name: &'static str,
    caption: impl Into<String>,
    axes: &Axes,
    lines: &[Line],
) -> Picture {
    let (xs, ys): (Vec<f64>, Vec<f64>) = lines
        .iter()
        .flat_map(|line| line.points.iter().copied())
        .unzip();
    let x = Scale::over(&xs, axes.log_x, (LEFT, RIGHT));
    let y = Scale::over(&ys, axes.log_y, (BOTTOM, TOP)).with_margin();
    let mut svg = Svg::default();
    svg.axes(axes, &x, &y);

    let to_pixels = |&(at, value): &(f64, f64)| (x.pixel(at), y.pixel(value));
    let measured = lines
        .iter()
        .filter(|line| !line.predicted)
        .map(|line| Curve {
            name: line.name.clone(),
            colour: line.colour % COLOURS,
            points: line.points.iter().map(to_pixels).collect(),
        });
    let mut curves = curves::merge_coinciding(measured.collect());
    let is_moved = curves::separate(&mut curves);

    let mut row = BOTTOM + 46.0;
    for curve in &curves {
        row += LEGEND_ROW;
        svg.curve(curve, row);
        let predictions = lines
            .iter()
            .filter(|line| line.predicted && line.colour % COLOURS == curve.colour);
        for (x, y) in predictions.flat_map(|line| &line.points).map(to_pixels) {
            svg.push(format_args!(
                "<circle class='ring c{}' cx='{x:.1}' cy='{y:.1}' r='5.5'/>",
                curve.colour
            ));
        }
    }
    if is_moved {
        row += LEGEND_ROW;
        svg.text(
            "soft",
            (14.0, row),
            "Curves that would overlap are drawn side by side.",
        );
    }

    Picture {
        name,
        title: axes.title.to_owned(),
        caption: caption.into(),
        svg: svg.finish(axes.title, WIDTH, row + 16.0),
    }
}

/// Draws a heat map. `x` and `y` label the axes. `cells` has one list per row, with a text and a colour for each
/// column.
pub fn map(
    name: &'static str,
    caption: impl Into<String>,
    (title, x, y): (&str, &str, &str),
    (columns, rows): (&[String], &[String]),
    cells: &[Vec<(String, usize)>],
) -> Picture {
    let text_width = |text: &String| 7.0 * text.chars().count() as f64;
    let left = 26.0 + rows.iter().map(text_width).fold(0.0, f64::max);
    let texts = cells.iter().flatten().map(|(text, _)| text).chain(columns);
    let cell_width = 12.0 + texts.map(text_width).fold(0.0, f64::max);
    let cell_height = 40.0;
    let middle = |column: usize| left + cell_width * (column as f64 + 0.5);

    let mut svg = Svg::default();
    svg.text("soft", (14.0, TOP - 12.0), y);
    let mut top = TOP;
    for (row, cells) in rows.iter().zip(cells) {
        svg.text("soft end", (left - 8.0, top + 24.0), row);
        for (column, (text, colour)) in cells.iter().enumerate() {
            svg.push(format_args!(
                "<rect class='cell c{}' x='{:.1}' y='{top}' width='{}' height='{}' rx='4'/>",
                colour % COLOURS,
                middle(column) - cell_width / 2.0 + 1.0,
                cell_width - 2.0,
                cell_height - 2.0
            ));
            svg.text("middle", (middle(column), top + 24.0), text);
        }
        top += cell_height;
    }

    for (column, text) in columns.iter().enumerate() {
        svg.text("soft middle", (middle(column), top + 16.0), text);
    }
    let right = left + cell_width * columns.len() as f64;
    svg.text("soft middle", (f64::midpoint(left, right), top + 38.0), x);

    Picture {
        name,
        title: title.to_owned(),
        caption: caption.into(),
        svg: svg.finish(title, WIDTH.max(right + 14.0), top + 52.0),
    }
}

/// The elements of a picture that is being drawn.
#[derive(Default)]
struct Svg(String);

impl Svg {
    fn push(&mut self, element: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.0, "{element}");
    }

    fn text(&mut self, class: &str, (x, y): (f64, f64), text: &str) {
        self.push(format_args!(
            "<text class='{class}' x='{x:.1}' y='{y:.1}'>{}</text>",
            escaped(text)
        ));
    }

    /// Draws the marked range, the grid, and the labels of both axes.
    fn axes(&mut self, axes: &Axes, x: &Scale, y: &Scale) {
        if let Some((from, to, label)) = axes.marked {
            let from = x.pixel(from);
            let to = x.pixel(to);
            let height = BOTTOM - TOP;
            let width = to - from;
            self.push(format_args!(
                "<rect class='marked' x='{from:.1}' y='{TOP}' width='{width:.1}' height='{height}'/>"
            ));
            self.text("soft middle", (f64::midpoint(from, to), TOP - 5.0), label);
        }

        for (at, label) in x.ticks() {
            self.push(format_args!(
                "<path class='grid' d='M{at:.1} {TOP}V{BOTTOM}'/>"
            ));

            self.text("soft middle", (at, BOTTOM + 20.0), &label);
        }
        for (at, label) in y.ticks() {
            self.push(format_args!(
                "<path class='grid' d='M{LEFT} {at:.1}H{RIGHT}'/>"
            ));
            self.text("soft end", (LEFT - 8.0, at + 4.5), &label);
        }
        self.text(
            "soft middle",
            (f64::midpoint(LEFT, RIGHT), BOTTOM + 40.0),
            axes.x,
        );
        self.text("soft", (14.0, TOP - 14.0), axes.y);
    }

    /// Draws a curve, and its entry in the legend with the baseline at `row`.
    fn curve(
        &mut self,
        Curve {
            name,
            colour,
            points,
        }: &Curve,
        row: f64,
    ) {
        let path: Vec<String> = points
            .iter()
            .map(|(x, y)| format!("{x:.1} {y:.1}"))
            .collect();
        self.push(format_args!(
            "<path class='line c{colour}' d='M{}M14 {}h22'/>",
            path.join("L"),
            row - 4.5
        ));
        if points.len() <= 12 {
            self.push(format_args!(
                "<path class='dots c{colour}' d='M{}h0'/>",
                path.join("h0M")
            ));
        }
        self.text("", (44.0, row), name);
    }

    /// Wraps the elements in a complete SVG document.
    fn finish(self, title: &str, width: f64, height: f64) -> String {
        let title = escaped(title);
        let elements = self.0;
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' class='plot' role='img' aria-label=\"{title}\" \
             viewBox='0 0 {width} {height}' width='{width}' height='{height}'>\n<style>\n{STYLE}</style>\n\
             <rect class='paper' width='{width}' height='{height}' rx='8'/>\n\
             <text class='title' x='14' y='24'>{title}</text>\n{elements}</svg>\n"
        )
    }
}
