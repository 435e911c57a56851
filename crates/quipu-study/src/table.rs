//! Tables of results: as CSV, and as a table in Markdown or HTML.

use std::fmt::Write as _;

/// One cell.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// A text.
    Text(String),
    /// A count.
    Whole(u64),
    /// A measurement with this many decimals.
    Number(f64, usize),
    /// An empty cell.
    None,
}

impl Cell {
    /// The cell's text, in all output formats.
    pub fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Whole(number) => number.to_string(),
            Self::Number(number, decimals) => {
                let text = format!("{number:.decimals$}");
                // A small negative number rounds to zero, which has no sign.
                if text.contains(|digit| ('1'..='9').contains(&digit)) {
                    text
                } else {
                    text.replace('-', "")
                }
            }
            Self::None => String::new(),
        }
    }

    const fn is_number(&self) -> bool {
        matches!(self, Self::Whole(_) | Self::Number(..))
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<u64> for Cell {
    fn from(number: u64) -> Self {
        Self::Whole(number)
    }
}

/// A number that is printed with one decimal.
pub(crate) const fn one_decimal(number: f64) -> Cell {
    Cell::Number(number, 1)
}

/// A number that is printed with three decimals.
pub(crate) const fn three_decimals(number: f64) -> Cell {
    Cell::Number(number, 3)
}

/// A named table; the name is that of its CSV file.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The file's name without its extension.
    pub name: &'static str,
    /// A description in one sentence.
    pub caption: String,
    /// The column headers, with units.
    pub columns: Vec<&'static str>,
    /// The rows, with one cell for each column.
    pub rows: Vec<Vec<Cell>>,
    /// True if the report shows the table. Otherwise it only names its file.
    pub shown: bool,
}

impl Table {
    /// A table that the report shows.
    pub fn new(name: &'static str, caption: impl Into<String>, columns: &[&'static str]) -> Self {
        Self {
            name,
            caption: caption.into(),
            columns: columns.to_vec(),
            rows: Vec::new(),
            shown: true,
        }
    }

    /// Marks the table as too long for the report.
    pub fn in_file_only(mut self) -> Self {
        self.shown = false;
        self
    }

    /// Adds a row.
    pub fn push_row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    /// Formats the table as comma-separated values.
    pub fn to_csv(&self) -> String {
        let mut csv = String::new();
        let quote = |text: &str| {
            if text.contains([',', '"', '\n']) {
                format!("\"{}\"", text.replace('"', "\"\""))
            } else {
                text.to_owned()
            }
        };

        let headers: Vec<String> = self.columns.iter().map(|column| quote(column)).collect();
        let _ = writeln!(csv, "{}", headers.join(","));

        for row in &self.rows {
            let cells: Vec<String> = row.iter().map(|cell| quote(&cell.text())).collect();
            let _ = writeln!(csv, "{}", cells.join(","));
        }
        csv
    }

    /// Formats the table as Markdown. A column is aligned to the right if its first cell is a number.
    pub fn to_markdown(&self) -> String {
        let mut text = format!("| {} |\n", self.columns.join(" | "));
        let first = self.rows.first();
        let rule = (0..self.columns.len()).map(|column| {
            let right = first
                .and_then(|row| row.get(column))
                .is_some_and(Cell::is_number);
            if right { "---:" } else { "---" }
        });
        let _ = writeln!(text, "| {} |", rule.collect::<Vec<_>>().join(" | "));

        for row in &self.rows {
            let cells: Vec<String> = row.iter().map(Cell::text).collect();
            let _ = writeln!(text, "| {} |", cells.join(" | "));
        }
        text
    }

    /// Formats the table as HTML.
    pub fn to_html(&self) -> String {
        let class = |cell: &Cell| if cell.is_number() { " class=\"n\"" } else { "" };
        let mut html = String::from("<div class=\"wide\" tabindex=\"0\"><table><thead><tr>");
        for (index, column) in self.columns.iter().enumerate() {
            let number = self
                .rows
                .iter()
                .filter_map(|row| row.get(index))
                .find(|cell| cell.is_number());
            let _ = write!(
                html,
                "<th{}>{}</th>",
                number.map_or("", class),
                escaped(column)
            );
        }
        html.push_str("</tr></thead><tbody>\n");

        for row in &self.rows {
            html.push_str("<tr>");
            for cell in row {
                let _ = write!(
                    html,
                    "<td{}>{}</td>",
                    class(cell),
                    inline_html(&cell.text())
                );
            }
            html.push_str("</tr>\n");
        }
        html.push_str("</tbody></table></div>\n");
        html
    }
}

/// Converts text to HTML, with the two forms of Markdown that the report uses: `` `code` `` and `**bold**`.
pub(crate) fn inline_html(text: &str) -> String {
    let wrapped = |text: &str, mark: &str, tag: &str| -> String {
        let parts = text.split(mark).enumerate();
        parts
            .map(|(number, part)| {
                if number % 2 == 0 {
                    part.to_owned()
                } else {
                    format!("<{tag}>{part}</{tag}>")
                }
            })
            .collect()
    };
    wrapped(&wrapped(&escaped(text), "`", "code"), "**", "b")
}

/// Escapes text for HTML.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}
