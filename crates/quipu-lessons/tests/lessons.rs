//! Checks the outline and the texts, and that lessons are repeatable. The tests of `quipu learn` run every lesson, and
//! keep its output.

use std::fs;
use std::ops::ControlFlow;
use std::sync::Arc;

use quipu_harness::history::{Challenge, Options, Plan};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_lessons::task::{self, Language, Text, challenge, replace_links};
use quipu_lessons::{Lab, measure, outline};
use quipu_node::nodes::{BuiltIn, Settings};

#[test]
fn a_lesson_says_the_same_on_any_number_of_threads() {
    let topic = outline::find("lost-update").unwrap();
    let rates = |jobs| {
        let lab = Lab::new(Some(6), jobs, &|_, _, _| ControlFlow::Continue(()));
        measure(topic, &lab).unwrap().rates
    };
    assert_eq!(rates(1), rates(3));
}

#[test]
fn the_outline_has_each_directory_once_with_its_task() {
    let entries = fs::read_dir("topics").unwrap().map(Result::unwrap);
    let mut directories: Vec<_> = entries
        .filter(|entry| entry.path().is_dir())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect();
    let mut names: Vec<_> = outline::topics().map(|topic| topic.name.clone()).collect();
    directories.sort();
    names.sort();
    assert_eq!(names, directories);

    for topic in outline::topics() {
        let name = &topic.name;
        assert_eq!(task::find(name).is_some(), topic.has_task(), "{name}");
    }
}

#[test]
fn every_topic_teaches_before_it_asks() {
    for topic in outline::topics() {
        let name = &topic.name;
        let teaching = Text::of_topic(name)
            .teaching()
            .replace("Why it is correct", "Why it converges");
        let headings: Vec<_> = teaching
            .lines()
            .filter_map(|line| line.strip_prefix("## "))
            .collect();
        assert_eq!(
            headings,
            [
                "The idea",
                "Why it converges",
                "What it costs",
                "Where it is used"
            ],
            "{name}"
        );

        let sections: Vec<_> = teaching.split("\n## ").collect();
        let is_written = |section: &&str| section.split_whitespace().count() >= 20;
        assert!(sections.iter().all(is_written), "{name}");
        let has_example = |section: &&str| section.contains(" ms:** ");
        assert!(sections[..2].iter().all(has_example), "{name}");
    }
}

#[test]
fn every_topic_but_the_first_builds_on_earlier_ones() {
    let mut earlier = Vec::new();
    for topic in outline::topics() {
        let teaching = Text::of_topic(&topic.name).teaching();
        let (first, _) = teaching.split_once("\n\n").unwrap();
        assert!(first.starts_with("**Before you start:**"), "{first}");

        let mut needed = Vec::new();
        replace_links(first, |label, name| {
            assert_eq!(label, Text::of_topic(name).title());
            needed.push(name.to_owned());
            String::new()
        });
        assert_eq!(needed.is_empty(), earlier.is_empty(), "{first}");
        assert!(needed.iter().all(|name| earlier.contains(name)), "{first}");
        earlier.push(topic.name.clone());
    }
}

#[test]
fn every_challenge_states_the_load_and_the_limits_of_the_harness() {
    for challenge in Challenge::all() {
        let text = challenge::text(challenge);
        assert_eq!(text.title(), challenge.title());
        assert!(text.section("The idea").is_some() && !text.hints(Language::Go).is_empty());

        let goals = text
            .section("Goals")
            .unwrap()
            .to_lowercase()
            .replace('\n', " ");
        let options = challenge.runs(0).swap_remove(0);
        let mut facts = vec![
            format!("runs {} node", options.node_count),
            format!(
                "for {} seconds, at {} requests",
                options.time_limit, options.rate
            ),
        ];
        facts.extend((options.latency > 0).then(|| format!("takes {} ms", options.latency)));

        let limits = limits_of(challenge, options);
        assert_eq!(
            goals.matches(" below ").count(),
            limits.len(),
            "{challenge}"
        );
        for fact in facts.iter().chain(&limits) {
            assert!(goals.contains(fact), "{challenge} lacks `{fact}`");
        }
    }
}

/// Returns the demands with a numeric limit, from a short run of a built-in node.
fn limits_of(challenge: Challenge, options: Options) -> Vec<String> {
    let options = Options {
        time_limit: 1,
        rate: 5.0,
        ..options
    };
    let kind = match challenge {
        Challenge::EfficientLog => BuiltIn::Kafka,
        _ => challenge.solution(),
    };
    let make: MakeNode = Arc::new(move || kind.build(&Settings::default()));
    let (_, checked) = simulate(&options, &Plan::Random, 0, &make, false).expect("it runs");
    let demands = checked.goals.into_iter().map(|goal| goal.demand);
    demands
        .filter(|demand| demand.contains(" below "))
        .collect()
}
