//! The page that lists all runs of a *store*, which is Jepsen's name for the directory of results.

use std::fmt::Write;

use super::data::Verdict;
use super::sections::chip;
use super::text::{count, counted, escape, shorten};
use super::{STYLE, fill};

const TEMPLATE: &str = include_str!("list.html");

/// A run in the list.
#[derive(Clone, Debug)]
pub struct ListedRun {
    /// The path of its directory, relative to the list.
    pub path: String,
    /// The challenge, or else the workload.
    pub workload: String,
    /// The node or the program.
    pub node: String,
    /// The seed, if it is known.
    pub seed: Option<u64>,
    /// The verdict.
    pub verdict: Verdict,
    /// The kinds of failure, or another remark; may be empty.
    pub remark: String,
    /// The number of operations.
    pub operations: u64,
    /// The time at which its results were written, in seconds since 1970.
    pub ended: u64,
}

/// Renders the list of runs, of which the first `max_shown` are shown.
pub fn render_list(runs: &[ListedRun], max_shown: usize) -> String {
    fill(TEMPLATE, |name| match name {
        "style" => STYLE.to_owned(),
        "summary" => summary(runs, max_shown),
        "rows" => runs.iter().take(max_shown).map(row).collect(),
        _ => unreachable!("the template names only the parts above"),
    })
}

fn summary(runs: &[ListedRun], max_shown: usize) -> String {
    let mut summary = counted(runs.len() as u64, "run");
    for verdict in [Verdict::Valid, Verdict::Invalid, Verdict::Unknown] {
        let number = runs.iter().filter(|run| run.verdict == verdict).count() as u64;
        if number > 0 {
            write!(
                summary,
                ", {} {}",
                count(number),
                verdict.word().to_lowercase()
            )
            .expect(TO_STRING);
        }
    }
    if runs.len() > max_shown {
        write!(summary, ". The newest {max_shown} are shown").expect(TO_STRING);
    }
    summary + "."
}

const TO_STRING: &str = "writing to a string cannot fail";

fn row(run: &ListedRun) -> String {
    let path: String = run
        .path
        .split('/')
        .map(percent_encode)
        .collect::<Vec<_>>()
        .join("/");
    format!(
        "<tr><th scope='row'><a href='{path}/index.html'>{} <span class='on'>on {}</span></a></th><td>{}</td>\
         <td class='remark'>{}</td><td class='number seed'>{}</td><td class='number operations'>{}</td>\
         <td class='when'><time datetime='{}'>{}</time></td></tr>\n",
        escape(&run.workload),
        escape(&shorten(&run.node, 80)),
        chip(run.verdict, run.verdict.word()),
        escape(&shorten(&run.remark, 160)),
        run.seed.map(|seed| seed.to_string()).unwrap_or_default(),
        count(run.operations),
        format_utc(run.ended, 'T') + "Z",
        format_utc(run.ended, ' ') + " UTC",
    )
}

/// Percent-encodes a directory's name for a URL.
fn percent_encode(name: &str) -> String {
    let mut encoded = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            write!(encoded, "%{byte:02X}").expect(TO_STRING);
        }
    }
    encoded
}

/// Formats a Unix time as `YYYY-MM-DD`, the separator, and `HH:MM`.
fn format_utc(seconds: u64, separator: char) -> String {
    let mut days = seconds / 86_400;
    let minutes = seconds / 60 % 1440;
    let is_leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };

    let mut year = 1970;
    while days >= 365 + u64::from(is_leap(year)) {
        days -= 365 + u64::from(is_leap(year));
        year += 1;
    }

    let lengths = [
        31,
        28 + u64::from(is_leap(year)),
        31,
        30,
        31,
        30,
        31,
        31,
        30,
        31,
        30,
        31,
    ];
    let mut month = 0;
    while days >= lengths[month] {
        days -= lengths[month];
        month += 1;
    }

    format!(
        "{year}-{:02}-{:02}{separator}{:02}:{:02}",
        month + 1,
        days + 1,
        minutes / 60,
        minutes % 60
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unix_times_are_formatted_as_utc_dates() {
        assert_eq!(format_utc(0, ' '), "1970-01-01 00:00");
        assert_eq!(format_utc(951_782_399, 'T'), "2000-02-28T23:59");
        assert_eq!(format_utc(951_782_400, 'T'), "2000-02-29T00:00");
        assert_eq!(format_utc(1_798_761_599, ' '), "2026-12-31 23:59");
    }

    #[test]
    fn hostile_names_stay_text() {
        let run = ListedRun {
            path: "echo/a b'\">%".into(),
            workload: "<b>".into(),
            node: "<script>".into(),
            seed: Some(1),
            verdict: Verdict::Invalid,
            remark: "&".into(),
            operations: 1234,
            ended: 0,
        };
        let page = render_list(&[run.clone(), run], 1);
        assert!(page.contains("href='echo/a%20b%27%22%3E%25/index.html'"));
        assert!(page.contains("&lt;b&gt; <span class='on'>on &lt;script&gt;"));
        assert!(page.contains("2 runs, 2 invalid. The newest 1 are shown."));
        assert_eq!(page.matches("<tr><th scope='row'>").count(), 1);
    }
}
