//! Checks the relative links of Markdown pages: the target file must exist, and so must the heading of an anchor.

use std::fs;
use std::path::Path;

use super::rules::Violation;

/// Returns the broken links of a page in `directory`.
pub(super) fn check_page(directory: &Path, text: &str) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (number, line) in prose(text) {
        for target in targets(line)
            .into_iter()
            .filter(|target| !target.contains(':'))
        {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = directory.join(file);
            let target_page = if file.is_empty() {
                Ok(text.to_owned())
            } else {
                fs::read_to_string(&path)
            };

            let lacks_anchor = !anchor.is_empty()
                && !target_page.is_ok_and(|page| anchors(&page).any(|one| one == anchor));
            if !path.exists() || lacks_anchor {
                violations.push(Violation::new(
                    number,
                    format!("the link to `{target}` is broken"),
                ));
            }
        }
    }
    violations
}

/// The numbered lines outside fenced code.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The targets of the links and images in a line, except in inline code.
fn targets(line: &str) -> Vec<&str> {
    let mut targets = Vec::new();
    for text in line.split('`').step_by(2) {
        for (open, close) in [
            ("](", ')'),
            ("src=\"", '"'),
            ("srcset=\"", '"'),
            ("href=\"", '"'),
        ] {
            targets.extend(
                text.split(open)
                    .skip(1)
                    .filter_map(|rest| rest.split(close).next()),
            );
        }
    }
    targets
}

/// Returns the anchors of a page's headings, as GitHub derives them, but without its suffixes for repeated headings.
fn anchors(text: &str) -> impl Iterator<Item = String> {
    let headings = prose(text).filter_map(|(_, line)| line.strip_prefix('#'));
    headings.map(|heading| {
        let heading = heading
            .trim_start_matches('#')
            .trim()
            .to_lowercase()
            .replace(' ', "-");
        heading.replace(|ch: char| !ch.is_alphanumeric() && !"-_".contains(ch), "")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_broken(text: &str) -> usize {
        check_page(&crate::root(), text).len()
    }

    #[test]
    fn missing_files_and_headings_are_found() {
        for link in [
            "[a](nowhere.md)",
            "[a](README.md#nowhere)",
            "[a](#nowhere)",
            "<img src=\"nowhere.png\">",
        ] {
            assert_eq!(count_broken(link), 1, "{link}");
        }
    }

    #[test]
    fn working_links_and_code_pass() {
        let page = "## Why `seq-kv` fails?\n[`a`](#why-seq-kv-fails) [b](README.md#quipu) [c](docs) `x](y)`\n```\nx](y)\n```\n";
        assert_eq!(count_broken(page), 0);
    }
}
