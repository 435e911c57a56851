//! The commands that the README and the manual show.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use clap::error::ErrorKind;
use quipu::Cli;

/// Returns the Markdown files in a directory, recursively.
fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let paths = paths.flat_map(|path| {
        if path.is_dir() {
            markdown_files(&path)
        } else {
            vec![path]
        }
    });
    paths
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .collect()
}

/// The arguments of the first command in a line of shell code. Quotes group words.
fn split_arguments(line: &str) -> Vec<String> {
    let mut args = vec![String::new()];
    let mut quote = None;

    for ch in line.chars() {
        match (ch, quote) {
            ('"' | '\'', None) => quote = Some(ch),
            (_, Some(open)) if ch == open => quote = None,
            ('#' | '&' | '|' | ';' | '>' | '<', None) => break,
            (' ', None) => args.push(String::new()),
            _ => args.last_mut().unwrap().push(ch),
        }
    }

    // A redirection of stderr leaves its number.
    if line.contains(" 2>") && args.last().is_some_and(|word| word == "2") {
        args.pop();
    }
    args.retain(|word| !word.is_empty());
    args
}

#[test]
fn every_quipu_command_in_a_shell_block_is_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut count = 0;
    let mut rejected = Vec::new();

    for page in markdown_files(&root.join("docs"))
        .into_iter()
        .chain([root.join("README.md")])
    {
        let text = fs::read_to_string(&page).unwrap().replace("\\\n", " ");
        let blocks = text
            .split("```sh\n")
            .skip(1)
            .filter_map(|rest| rest.split("```").next());

        // Shell variables and lists such as `site-{0,1}` are not expanded here.
        for line in blocks.flat_map(str::lines).filter(|line| {
            line.starts_with("quipu ") && !line.contains('$') && !line.contains("-{")
        }) {
            count += 1;
            match Cli::try_parse_from(split_arguments(line)) {
                Err(error)
                    if ![ErrorKind::DisplayHelp, ErrorKind::DisplayVersion]
                        .contains(&error.kind()) =>
                {
                    rejected.push(format!("{}: {line}\n{error}", page.display()));
                }
                _ => {}
            }
        }
    }

    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
    assert!(count > 50, "only {count} commands were found");
}
