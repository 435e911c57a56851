//! The course in the browser: one HTML file, which `cargo xtask web` builds from `web/`.

use std::fs;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quipu_lessons::overview::Overview;
use serde_json::Value as Json;

use crate::browser;
use crate::exit::Exit;

/// The page without its simulator. It is not compressed, so that Git stores only the changed part of each version.
const PAGE: &str = include_str!("page/index.html.in");

/// The simulator, which `build.rs` has compressed with gzip.
const SIMULATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/simulator.wasm.gz"));

/// The element of the page that holds the simulator in base64.
const MODULE: &str = "<script id=\"module\" type=\"text/plain\">";

/// The beginning of the page, by which a page that this command wrote is recognized.
const MARKER: &str = "<!doctype html>\n<!-- quipu learn -->";

/// The directory of the course if `--html` names none.
pub(super) const DEFAULT_DIR: &str = "store/learn";

/// The element of the page that holds the tasks as JSON. The JSON contains no `<`.
const TASKS: &str = "<script id=\"tasks\" type=\"application/json\">";

/// Returns the page, with or without the solutions of its tasks.
pub(super) fn text(with_solutions: bool) -> Result<String, Exit> {
    let filled = format!("{MODULE}{}", BASE64_STANDARD.encode(SIMULATOR));
    let page = PAGE.replacen(MODULE, &filled, 1);
    if with_solutions {
        return Ok(page);
    }

    let (before, tasks, after) = split_at_tasks(&page)?;
    let mut course: Json = serde_json::from_str(tasks).map_err(Exit::crash)?;
    for task in course["tasks"]
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter_map(Json::as_object_mut)
    {
        task.remove("why");
        task.insert("solution".into(), Json::Object(serde_json::Map::new()));
        task.remove("posters");
    }
    // Some figures run the solutions of tasks.
    for lesson in course["lessons"].as_array_mut().into_iter().flatten() {
        if lesson.pointer("/figure/borrows").is_some() {
            lesson["figure"] = Json::Null;
        }
    }
    Ok(format!(
        "{before}{}{after}",
        course.to_string().replace('<', "\\u003c")
    ))
}

/// Splits the page into the text before the JSON of its tasks, that JSON, and the text after it.
fn split_at_tasks(page: &str) -> Result<(&str, &str, &str), Exit> {
    let no_tasks = || Exit::crash("the page of the course has no tasks");
    let begin = page.find(TASKS).ok_or_else(no_tasks)? + TASKS.len();
    let end = begin + page[begin..].find('<').ok_or_else(no_tasks)?;
    Ok((&page[..begin], &page[begin..end], &page[end..]))
}

/// Returns the URL fragment for a link of the course, or for the name of a lesson or task.
pub(super) fn fragment(page: &str, link: &str) -> Result<String, Exit> {
    let (is_link, fragment) = link
        .split_once('#')
        .map_or((false, link), |(_, fragment)| (true, fragment));
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "-_./?=&%~".contains(character);
    if fragment.is_empty() || !fragment.chars().all(is_allowed) {
        return Err(Exit::usage(format!(
            "`{link}` is not a course link; copy the whole link again"
        )));
    }

    let (_, tasks, _) = split_at_tasks(page)?;
    let is_overview = Overview::ALL.iter().any(|it| it.name() == fragment);
    if !is_link && !is_overview && !tasks.contains(&format!("\"name\":\"{fragment}\"")) {
        return Err(Exit::usage(format!(
            "there is no lesson or task `{link}`; `{} learn` lists the lessons, and a link contains a `#`",
            crate::test_flags::program_name()
        )));
    }
    Ok(format!("#/{}", fragment.trim_start_matches('/')))
}

/// Writes a page that redirects to a fragment of the course, and returns its path. Some systems drop the fragment when
/// they open a file.
pub(super) fn write_redirect(dir: &Path, fragment: &str) -> Result<PathBuf, Exit> {
    let address = format!("index.html{}", fragment.replace('&', "&amp;"));
    let page = format!(
        "{MARKER}\n<meta charset=\"utf-8\">\n<title>Quipu</title>\n\
         <meta http-equiv=\"refresh\" content=\"0; url={address}\">\n<a href=\"{address}\">Open the course</a>\n"
    );
    write_own_page(dir, "open.html", &page)
}

/// Writes the page into a directory, and returns its path.
pub(super) fn write(dir: &Path, page: &str) -> Result<PathBuf, Exit> {
    write_own_page(dir, "index.html", page)
}

/// Writes a page, and returns its path. Fails if a file with this name exists that this command did not write.
fn write_own_page(dir: &Path, name: &str, page: &str) -> Result<PathBuf, Exit> {
    let path = dir.join(name);
    if fs::read(&path).is_ok_and(|old| !old.starts_with(MARKER.as_bytes())) {
        let dir = dir.display();
        return Err(Exit::usage(format!(
            "{dir}: the directory contains other files, which could be overwritten"
        )));
    }

    let written = fs::create_dir_all(dir).and_then(|()| fs::write(&path, page));
    written.map_err(|error| Exit::usage(format!("cannot write {}: {error}", path.display())))?;
    Ok(path)
}

/// Opens a page in the system's browser.
pub(super) fn open(page: &Path) -> Result<(), Exit> {
    let page = fs::canonicalize(page).map_err(Exit::crash)?;
    browser::open(page).map_err(Exit::usage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_self_contained_and_begins_with_its_marker() {
        let page = text(true).unwrap();
        assert!(page.starts_with(MARKER));
        // A gzip file begins with these characters in base64.
        let simulator = format!("{MODULE}H4sI");
        for part in [simulator.as_str(), "<script id=\"worker\"", "</html>"] {
            assert!(page.contains(part), "the page lacks {part}");
        }
        // It must work without a network, and from any directory.
        assert!(!page.contains("<link rel=\"stylesheet\"") && !page.contains("<script src"));
    }

    #[test]
    #[ignore = "slow: large data"]
    fn the_page_without_solutions_has_all_tasks_and_no_solution() {
        let tasks = |with_solutions| {
            let page = text(with_solutions).unwrap();
            let course: Json = serde_json::from_str(split_at_tasks(&page).unwrap().1).unwrap();
            course["tasks"].as_array().unwrap().clone()
        };
        let all = tasks(true);
        let some = tasks(false);
        let page = text(false).unwrap();

        assert!(all.len() >= 20 && all.len() == some.len());
        for (task, without) in all.iter().zip(&some) {
            let solution = task["solution"]["javascript"].as_str().unwrap();
            assert!(
                !solution.is_empty()
                    && !page.contains(&Json::from(solution).to_string().replace('<', "\\u003c"))
            );
            assert_eq!(task["start"], without["start"]);
        }
    }

    #[test]
    fn links_and_names_lead_to_pages() {
        let page = text(true).unwrap();
        let fragment = |link| fragment(&page, link).ok();
        let run = "#/task/locks?run=q1-_bQ";
        for link in [
            run,
            "https://example.org/course/#/task/locks?run=q1-_bQ",
            "#task/locks?run=q1-_bQ",
        ] {
            assert_eq!(fragment(link).as_deref(), Some(run), "{link}");
        }
        assert_eq!(fragment("or-set").as_deref(), Some("#/or-set"));
        assert_eq!(
            fragment("linearizability").as_deref(),
            Some("#/linearizability")
        );
        for link in [
            "astrology",
            "#",
            "#/task/locks\"><script>",
            "https://example.org/",
        ] {
            assert_eq!(fragment(link), None, "{link}");
        }
    }
}
