//! The report: its committed files, an interrupted study, tables and charts.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use quipu_study::plot::{Axes, Line, lines};
use quipu_study::report::{files, text};
use quipu_study::sweep::{run_all, run_count};
use quipu_study::table::{Cell, Table};

/// `cargo xtask test study` checks that the committed report is the one that `quipu compare` writes.
#[test]
fn the_committed_report_is_complete_and_self_contained() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("report");
    let html = fs::read_to_string(directory.join("index.html")).unwrap();
    assert!(!html.contains("<script") && !html.contains("src=\"http") && !html.contains("NaN"));
    assert!(!html.contains('`') && !html.contains("**") && !html.contains(">-0.0<"));
    assert!(
        html.find("id=\"answer\"").unwrap() < html.find("<h2>").unwrap(),
        "the answer comes first"
    );

    let markdown = fs::read_to_string(directory.join("README.md")).unwrap();
    assert!(
        !markdown.contains("NaN") && !markdown.contains("not measured"),
        "{markdown}"
    );
    assert!(markdown.contains(&format!("The {} runs", run_count(false))));
    // A law is the cost model's formula for one mechanism. The report explains each prediction that is far off.
    assert!(
        !markdown.contains("not explained"),
        "every error of a law has a reason: {markdown}"
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn an_interrupted_study_reports_the_sections_that_were_finished() {
    let mut until_durability = |_: u64, what: &str| {
        if what.starts_with("durability") {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };

    let study = run_all(true, 1, &mut until_durability);
    let ids: Vec<_> = study.sections.iter().map(|section| section.id).collect();
    assert_eq!(ids, ["latency"]);
    assert!(study.checks.iter().all(|check| check.section == "latency"));

    // The file links to the table of latencies, and the printed report contains it.
    let (_, readme) = &files(&study, true)[1];
    assert!(readme.contains("The study was interrupted"));
    assert!(readme.contains("](csv/latency-by-round-trip.csv)") && !readme.contains("| p99 ms |"));
    let text = text(&study, true);
    assert!(
        text.contains("The study was interrupted")
            && text.contains("| p99 ms |")
            && !text.contains("](svg/")
            && !text.contains("](csv/")
    );
}

#[test]
fn cells_with_commas_are_quoted_and_html_is_escaped() {
    let mut table = Table::new("t", "", &["a", "b"]);
    table.push_row(vec!["x, \"y\" <z>".into(), Cell::Number(-0.04, 1)]);
    assert_eq!(table.to_csv(), "a,b\n\"x, \"\"y\"\" <z>\",0.0\n");
    assert!(
        table.to_html().contains("x, &quot;y&quot; &lt;z&gt;"),
        "{}",
        table.to_html()
    );
    assert!(
        table.to_markdown().contains("| --- | ---: |"),
        "{}",
        table.to_markdown()
    );
}

#[test]
fn an_excerpt_has_readable_headings_and_the_file_keeps_its_keys_and_rows() {
    let mut table = Table::new("t", "", &["replicas", "lives of each", "bytes"])
        .with_excerpt(&["lives of each", "bytes"], &[("replicas", &["5"])]);
    table.push_row(vec![Cell::Whole(3), Cell::Whole(1), Cell::Whole(51)]);
    table.push_row(vec![Cell::Whole(5), Cell::Whole(2), Cell::Whole(163)]);

    assert_eq!(
        table.abridged().unwrap().to_markdown(),
        "| incarnations per replica | bytes |\n| ---: | ---: |\n| 2 | 163 |\n"
    );
    assert_eq!(
        table.to_csv(),
        "replicas,lives of each,bytes\n3,1,51\n5,2,163\n"
    );
    assert_eq!(table.linked_from_readme().abridged(), None);
}

#[test]
fn no_curve_hides_another() {
    let line = |name, end| Line::new(name, 0, vec![(0.0, 100.0), (1.0, end)]);
    let svg = lines(
        "t",
        "",
        &Axes::default(),
        &[line("a", 100.0), line("b", 100.0), line("c", 0.0)],
    )
    .svg;

    assert!(
        svg.contains(">a = b<"),
        "equal curves are drawn as one: {svg}"
    );
    let starts: Vec<_> = svg
        .split("class='line c0' d='")
        .skip(1)
        .map(|path| path.split('L').next())
        .collect();
    assert!(starts.len() == 2 && starts[0] != starts[1], "{starts:?}");
}
