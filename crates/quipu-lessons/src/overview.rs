//! The pages that span several topics, in Markdown: interview questions, common mistakes, and a comparison of counters.
//!
//! The browser builds its pages of the same names from the same files in `topics/`.

use serde::Deserialize;

use crate::outline;
use crate::plain::with_commands;
use crate::task::Text;

/// A page that spans several topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overview {
    /// Interview questions with their answers.
    Questions,
    /// Broken counters that look fine.
    Mistakes,
    /// Counters beside shared registers.
    Comparison,
}

impl Overview {
    /// All pages.
    pub const ALL: [Self; 3] = [Self::Questions, Self::Mistakes, Self::Comparison];

    /// The name on the command line and in addresses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Questions => "questions",
            Self::Mistakes => "mistakes",
            Self::Comparison => "comparison",
        }
    }

    /// A summary in one line.
    pub const fn summary(self) -> &'static str {
        match self {
            Self::Questions => "interview questions, and the answers to weigh",
            Self::Mistakes => "the common mistakes and their fixes, on one page",
            Self::Comparison => "counters beside shared registers",
        }
    }

    /// The page. `quipu` is the command that starts this program.
    pub fn markdown(self, quipu: &str) -> String {
        let mut blocks = match self {
            Self::Questions => questions(quipu),
            Self::Mistakes => mistakes(quipu),
            Self::Comparison => comparison(quipu),
        };
        blocks.push(format!(
            "`{quipu} learn --open {}` shows this page with live figures.",
            self.name()
        ));
        blocks.join("\n\n")
    }
}

/// The content of `questions.json`.
#[derive(Deserialize)]
struct Questions {
    title: String,
    /// The headings of a question's `choices`.
    columns: [String; 4],
    #[serde(rename = "questions")]
    entries: Vec<Question>,
}

#[derive(Deserialize)]
struct Question {
    #[serde(rename = "question")]
    text: String,
    /// The answer in a few sentences.
    short: String,
    choices: Vec<[String; 4]>,
    /// Follow-up questions with their answers.
    #[serde(default)]
    more: Vec<[String; 2]>,
    tasks: Vec<String>,
    lessons: Vec<String>,
}

fn questions(quipu: &str) -> Vec<String> {
    let page: Questions = serde_json::from_str(include_str!("../topics/questions.json"))
        .expect("the embedded questions are valid");
    let [_, _, cost_label, case_label] = &page.columns;

    let mut blocks = vec![format!("# {}", page.title)];
    for question in page.entries {
        blocks.push(format!("## {}", question.text));
        blocks.push(question.short);
        for [name, how, cost, case] in question.choices {
            blocks.push(format!(
                "{name}\n- {how}\n- {cost_label}: {cost}\n- {case_label}: {case}"
            ));
        }
        blocks.extend(question.more.iter().map(|pair| pair.join(" ")));
        blocks.extend(commands(
            "Measure it",
            &format!("{quipu} learn"),
            &question.lessons,
        ));
        blocks.extend(commands(
            "Write it yourself",
            &format!("{quipu} new"),
            &question.tasks,
        ));
    }
    blocks
}

fn mistakes(quipu: &str) -> Vec<String> {
    let part = outline::parts().iter().find(|part| part.id == "mistakes");
    let part = part.expect("the outline has the mistakes");

    let mut blocks = vec![format!("# {}", part.title), part.about.clone()];
    for topic in &part.topics {
        let text = Text::of_topic(&topic.name);
        blocks.push(format!("## {}", text.title()));
        blocks.push(with_commands(&text.problem(), quipu));
        let fix = text.section("Solution").unwrap_or_default();
        blocks.push(format!("The fix: {}", with_commands(&fix, quipu)));
        blocks.push(format!("Fix it yourself: `{quipu} new {}`.", topic.name));
    }
    blocks
}

/// The content of `comparison.json`.
#[derive(Deserialize)]
struct Comparison {
    title: String,
    about: String,
    approaches: Vec<Approach>,
    /// The name of each property, followed by its value for each approach.
    properties: Vec<Vec<String>>,
}

#[derive(Deserialize)]
struct Approach {
    title: String,
    topic: String,
}

/// The table is too wide for a terminal, so each of its columns becomes a list.
fn comparison(quipu: &str) -> Vec<String> {
    let page: Comparison = serde_json::from_str(include_str!("../topics/comparison.json"))
        .expect("the embedded comparison is valid");

    let mut blocks = vec![format!("# {}", page.title), page.about];
    for (column, approach) in (1..).zip(page.approaches) {
        let item = |row: &Vec<String>| format!("- {}: {}", row[0], row[column]);
        let items: Vec<_> = page.properties.iter().map(item).collect();
        blocks.push(format!("## {}", approach.title));
        blocks.push(items.join("\n"));
        blocks.extend(commands(
            "Measure it",
            &format!("{quipu} learn"),
            &[approach.topic],
        ));
    }
    blocks
}

/// A sentence that offers a command for each name. `None` without names.
fn commands(purpose: &str, command: &str, names: &[String]) -> Option<String> {
    let quoted: Vec<_> = names
        .iter()
        .map(|name| format!("`{command} {name}`"))
        .collect();
    (!names.is_empty()).then(|| format!("{purpose}: {}.", quoted.join(", ")))
}
