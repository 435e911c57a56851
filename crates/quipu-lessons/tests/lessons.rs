//! Checks that lessons are repeatable, and that their stories have pictures. `cargo xtask test lessons` runs every
//! lesson with all its seeds, and checks its parts, results and claims.

use std::ops::ControlFlow;

use quipu_lessons::{Block, Lab, Lesson, Report, plain};

fn text(lesson: &Lesson, report: &Report) -> String {
    plain::report(lesson, report, 80, &str::to_owned, "quipu").join("\n")
}

#[test]
fn a_lesson_says_the_same_on_every_run_and_on_any_number_of_threads() {
    let lesson = quipu_lessons::find("maximum").unwrap();
    let once = lesson
        .run(&Lab::new(Some(6), 1, &|_, _, _| ControlFlow::Continue(())))
        .unwrap();
    let again = lesson
        .run(&Lab::new(Some(6), 3, &|_, _, _| ControlFlow::Continue(())))
        .unwrap();
    assert_eq!(text(lesson, &once), text(lesson, &again));
}

#[test]
fn stories_have_pictures_that_stand_alone() {
    for name in ["maximum", "laws", "amnesia"] {
        let report = quipu_lessons::find(name)
            .unwrap()
            .run(&Lab::quiet(Some(6)))
            .unwrap();
        let stories: Vec<_> = report
            .failure
            .iter()
            .chain(&report.fix)
            .filter_map(|block| match block {
                Block::Story(story) => Some(story),
                _ => None,
            })
            .collect();

        assert!(
            stories
                .iter()
                .filter(|story| story.picture.is_some())
                .count()
                >= 2,
            "{name}"
        );
        for picture in stories.iter().filter_map(|story| story.picture.as_ref()) {
            assert!(
                picture.starts_with("<svg ") && picture.contains("xmlns="),
                "{name}: {picture}"
            );
        }
        assert!(
            stories.iter().all(|story| !story.lines.is_empty()),
            "{name}"
        );
    }
}
