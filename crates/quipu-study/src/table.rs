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

/// Selects rows: in each of the named columns, a row must have one of the listed texts.
pub type RowFilter = &'static [(&'static str, &'static [&'static str])];

/// The part of a table that the report's `README.md` shows. The CSV file always has the whole table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TablePart {
    /// The whole table.
    All,
    /// Some columns of some rows.
    Excerpt {
        /// The keys of the columns.
        columns: &'static [&'static str],
        /// The rows.
        rows: RowFilter,
    },
    /// Only the caption and the link to the file.
    Link,
}

/// A named table; the name is that of its CSV file.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The file's name without its extension.
    pub name: &'static str,
    /// A description in one sentence.
    pub caption: String,
    /// The keys of the columns, with units. They are the header of the CSV file; the report prints some differently.
    pub columns: Vec<&'static str>,
    /// The rows, with one cell for each column.
    pub rows: Vec<Vec<Cell>>,
    /// True if the HTML page and the printed report contain the table. Otherwise it is only in its file.
    pub shown: bool,
    /// The part that `README.md` contains.
    pub readme_part: TablePart,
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
            readme_part: TablePart::All,
        }
    }

    /// Leaves the table out of every form of the report, except for a link to its file.
    pub fn in_file_only(mut self) -> Self {
        self.shown = false;
        self.linked_from_readme()
    }

    /// Leaves the table out of `README.md`, except for a link to its file.
    pub fn linked_from_readme(mut self) -> Self {
        self.readme_part = TablePart::Link;
        self
    }

    /// Limits `README.md` to these columns and rows.
    pub fn with_excerpt(mut self, columns: &'static [&'static str], rows: RowFilter) -> Self {
        self.readme_part = TablePart::Excerpt { columns, rows };
        self
    }

    /// Returns the part that `README.md` contains, or `None` if it has only a link.
    ///
    /// # Panics
    /// The excerpt names a column that the table does not have.
    pub fn abridged(&self) -> Option<Self> {
        let (columns, filter) = match self.readme_part {
            TablePart::All => return Some(self.clone()),
            TablePart::Excerpt { columns, rows } => (columns, rows),
            TablePart::Link => return None,
        };

        let mut excerpt = Self::new(self.name, self.caption.clone(), columns);
        for row in &self.rows {
            let is_selected = filter.iter().all(|&(column, texts)| {
                let text = row[self.column_index(column)].text();
                texts.contains(&text.as_str())
            });
            if is_selected {
                let cells = columns
                    .iter()
                    .map(|&column| row[self.column_index(column)].clone());
                excerpt.push_row(cells.collect());
            }
        }
        Some(excerpt)
    }

    fn column_index(&self, key: &str) -> usize {
        self.columns
            .iter()
            .position(|column| *column == key)
            .unwrap_or_else(|| panic!("the table `{}` has no column `{key}`", self.name))
    }

    /// Adds a row.
    pub fn push_row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    /// Formats the table as comma-separated values.
    pub fn to_csv(&self) -> String {
        let mut csv = String::new();

        let headers: Vec<String> = self
            .columns
            .iter()
            .map(|column| csv_field(column))
            .collect();
        let _ = writeln!(csv, "{}", headers.join(","));

        for row in &self.rows {
            let cells: Vec<String> = row.iter().map(|cell| csv_field(&cell.text())).collect();
            let _ = writeln!(csv, "{}", cells.join(","));
        }
        csv
    }

    /// Formats the table as Markdown. A column is aligned to the right if its first cell is a number.
    pub fn to_markdown(&self) -> String {
        let headings: Vec<&str> = self.columns.iter().copied().map(heading).collect();
        let mut text = format!("| {} |\n", headings.join(" | "));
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
                escaped(heading(column))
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

/// The heading under which the report prints a column. The CSV files keep the keys, because scripts may read them.
fn heading(key: &str) -> &str {
    match key {
        "law ms" => "predicted ms",
        "law /s" => "predicted /s",
        "law off by %" => "prediction error %",
        "off without timeouts %" => "error without timeouts %",
        "median off by %" => "median error %",
        "worst off by %" => "max error %",
        "refusals, worst add" => "most rejections of one add",
        "refused %" => "rejected %",
        "abandoned" => "timed out",
        "leases ended" => "expired leases",
        "refused by the fence" => "fenced writes",
        "healed after s" => "recovery s",
        "refused while some was left" => "refused despite stock",
        "unknown" => "unknown outcomes",
        "reads that go back" => "non-monotonic reads",
        "own add not seen" => "read-your-writes violations",
        "lost, counted" => "lost adds, absolute",
        "times an add of 16 bytes" => "amplification",
        "lives of each" => "incarnations per replica",
        "a number" => "plain integer",
        _ => key,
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

/// Formats a text as one field of a CSV line, in quotes if necessary.
pub fn csv_field(text: &str) -> String {
    if text.contains([',', '"', '\n']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}
