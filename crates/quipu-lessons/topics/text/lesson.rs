//! Collaborative text: edits by index, interleaved words, RGA and Fugue.

mod orders;

use std::collections::BTreeMap;

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report, Story};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;
use orders::{ALGORITHMS, Typing, merged_text, run_count, story};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::Text,
        rate: 30.0,
        ..challenge_options()
    };
    let by_index = TestNode::built_in(NodeKind::Text, "--without origins", |settings| {
        settings.without = Some(Safeguard::Origins);
    });
    let text = TestNode::plain(NodeKind::Text);
    let mut comparison = Comparison::run(lab, &by_index, &text, &options, lab.seeds(40))?;
    if let Some(shortest) = &mut comparison.shortest {
        rename_to_latin([&mut shortest.failing, &mut shortest.correct]);
    }
    let (table, rates) = interleaving(lab, lab.seeds(300));

    let mut failure = vec![Block::text(format!(
        "The first problem is an edit by index. Every node applies all edits in the same order, so all \
         nodes end up with the same text. But an edit may be applied to a different text than the one it \
         was made for. Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.extend([
        Block::text(
            "The second problem is interleaving. Two users each type a word at the same place at the same \
             time, and the letters of the two words are interleaved. The table shows how often this \
             happens, for three algorithms and three ways to type: forwards; backwards, with each letter \
             before the previous one; and backwards in two halves, with the second half before the first.",
        ),
        Block::Table(table),
        Block::Story(story(0, Typing::Forward)),
        Block::Story(story(1, Typing::Backward)),
    ]);

    let mut fix = comparison.fix_blocks();
    fix.push(Block::Story(story(2, Typing::Backward)));

    let interleaved = |algorithm: usize| rates[algorithm].iter().map(|rate| rate.hits).sum::<u64>();
    let mut claims = comparison.claims();
    claims.extend([
        Claim::happens(&rates[0][0]),
        Claim::never(&rates[1][0]),
        Claim::happens(&rates[1][1]),
        Claim::new(
            "Fugue never interleaves words, however they are typed",
            interleaved(2) == 0,
        ),
    ]);

    Ok(Report {
        setup: Some(setup()),
        failure,
        fix,
        extension: None,
        questions: questions(&comparison, &rates),
        claims,
    })
}

fn questions(comparison: &Comparison, rates: &[Vec<Rate>]) -> Vec<Question> {
    let interleaved = |algorithm: usize| rates[algorithm].iter().map(|rate| rate.hits).sum::<u64>();
    let tried = |algorithm: usize| rates[algorithm].iter().map(|rate| rate.trials).sum::<u64>();
    let example = |algorithm: usize, typing: Typing| {
        (0..100)
            .map(|seed| merged_text(algorithm, typing, seed))
            .find(|text| run_count(text) > 2)
            .unwrap_or_default()
    };

    vec![
        Question::new(
            "All replicas converge to the same text. Is the algorithm correct?",
            format!(
                "Not necessarily. Edits by index converge too, but {} of the tests ended with a text that \
                 no user had typed. RGA produced `{}` from two words that were typed backwards.",
                comparison.failing.rate.percent(),
                example(1, Typing::Backward)
            ),
        ),
        Question::new(
            "When do fractional positions interleave words?",
            format!(
                "When two users type at the same place: {} of the words typed forwards were interleaved, \
                 for example `{}`. Over all three ways to type, RGA interleaved {} of {} and Fugue {} of \
                 {}.",
                rates[0][0].percent(),
                example(0, Typing::Forward),
                interleaved(1),
                tried(1),
                interleaved(2),
                tried(2)
            ),
        ),
    ]
}

fn setup() -> String {
    String::from(
        "RGA keeps words together that are typed forwards, but not those typed backwards, whose letters \
         all follow the same character. Fugue records both neighbours of a character, and keeps a word \
         together in either direction.",
    )
}

/// The harness types a different character for each insertion, from a large alphabet. This renames those from U+3000
/// on to A, B, C, ... in order of appearance, the same in both stories. Letters and digits stay.
fn rename_to_latin(stories: [&mut Story; 2]) {
    let mut names: BTreeMap<char, char> = BTreeMap::new();
    let mut rename = |text: &str| -> String {
        let mut ch = |ch: char| {
            if ch < '\u{3000}' {
                return ch;
            }
            let next = u8::try_from(names.len())
                .map_or('?', |count| char::from(b'A'.saturating_add(count)));
            *names.entry(ch).or_insert(next)
        };
        text.chars().map(&mut ch).collect()
    };

    for story in stories {
        story.lines = story.lines.iter().map(|line| rename(line)).collect();
        story.picture = story.picture.as_deref().map(&mut rename);
    }
}

/// The rates at which words typed at the same place are interleaved: as a table, and indexed by [`ALGORITHMS`] and then
/// by [`Typing::ALL`].
fn interleaving(lab: &Lab<'_>, seeds: u64) -> (Table, Vec<Vec<Rate>>) {
    let mut table = Table::new([
        "algorithm",
        "typed forwards",
        "typed backwards",
        "backwards in two halves",
    ]);
    let mut all = Vec::new();
    for (algorithm, name) in ALGORITHMS.into_iter().enumerate() {
        let rates: Vec<Rate> = Typing::ALL
            .iter()
            .map(|typing| {
                let what = format!("{name}: words mixed");
                lab.measure_rate(what, seeds, |seed| {
                    run_count(&merged_text(algorithm, *typing, seed)) > 2
                })
            })
            .collect();
        table.row([
            name.into(),
            rates[0].stats(),
            rates[1].stats(),
            rates[2].stats(),
        ]);
        all.push(rates);
    }
    (table, all)
}
