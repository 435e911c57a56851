//! An RGA: each letter has a name and names the letter before it. Needs the crate `quipu-maelstrom`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::{Cx, ErrorKind, Event, Node, PeerMessage, Reply, Request, Timer, Value, serve};

const ROUND: Duration = Duration::from_millis(200);

type Name = Arc<str>;
type Map = BTreeMap<Name, Value>;

#[derive(Default)]
struct Text {
    /// Each letter with the name of the letter before it. The order of the names is their age.
    letters: Map,
    deleted: Map,
}

impl Text {
    fn answer(&mut self, cx: &Cx<'_>, request: Request) -> Reply {
        let shown = self.in_order();
        let index = |position: u64| usize::try_from(position).ok().filter(|index| *index <= shown.len());
        match request {
            Request::Insert { position, text } => {
                let Some(index) = index(position) else { return beyond() };
                let last = index.checked_sub(1).map(|last| &shown[last]);
                let (after, before) =
                    (last.map(|name| self.letter(name)), shown.get(index).map(|name| self.letter(name)));
                self.insert(cx, &text, last.cloned().unwrap_or_default());
                Reply::Inserted { after, before }
            }
            Request::Delete { position, length } => {
                let (Some(from), Some(to)) = (index(position), index(position + length)) else {
                    return beyond();
                };
                self.deleted.extend(shown[from..to].iter().map(|name| (name.clone(), Value::Null)));
                Reply::Deleted(self.text(&shown[from..to]))
            }
            Request::Read => Reply::Text(self.text(&shown)),
            other => Reply::not_served(&other),
        }
    }

    fn insert(&mut self, cx: &Cx<'_>, text: &str, mut last: Name) {
        let newest = self.letters.last_key_value().and_then(|(name, _)| name.split('-').next()?.parse().ok());
        for (number, letter) in (newest.unwrap_or(0) + 1..).zip(text.chars()) {
            let name: Name = format!("{number:09}-{}", cx.me()).into();
            let letter = [letter.to_string().into(), last].map(Value::Text);
            self.letters.insert(name.clone(), Value::List(letter.into()));
            last = name;
        }
    }

    /// The names of the visible letters. Of several letters after the same one, the newest comes first.
    fn in_order(&self) -> Vec<Name> {
        let mut after: BTreeMap<&str, Vec<&Name>> = BTreeMap::new();
        for (name, letter) in &self.letters {
            after.entry(part(letter, 1)).or_default().push(name);
        }
        let mut open = after.remove("").unwrap_or_default();
        let mut shown = Vec::new();
        while let Some(name) = open.pop() {
            if !self.deleted.contains_key(name) {
                shown.push(name.clone());
            }
            open.extend(after.remove(&**name).unwrap_or_default());
        }
        shown
    }

    fn letter(&self, name: &Name) -> char {
        part(&self.letters[name], 0).chars().next().unwrap_or_default()
    }

    fn text(&self, names: &[Name]) -> Arc<str> {
        names.iter().map(|name| self.letter(name)).collect::<String>().into()
    }

    fn merge(&mut self, letters: &Map, deleted: &Map) {
        self.letters.extend(letters.clone());
        self.deleted.extend(deleted.clone());
    }
}

/// A part of a letter: itself, or the name before it.
fn part(letter: &Value, index: usize) -> &str {
    letter.as_list().and_then(|parts| parts.get(index)?.as_text()).unwrap_or_default()
}

fn beyond() -> Reply {
    Reply::error(ErrorKind::PreconditionFailed, "beyond the end of the text")
}

impl Node for Text {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => cx.set_timer(ROUND, Timer::Round(0)),
            Event::Timer(timer) => {
                let content = Value::List(
                    [&self.letters, &self.deleted].map(|map| Value::Map(Arc::new(map.clone()))).into(),
                );
                let peers: Vec<_> = cx.peers().cloned().collect();
                for peer in peers {
                    cx.send(&peer, PeerMessage::Custom { content: content.clone() });
                }
                cx.set_timer(ROUND, timer);
            }
            Event::Peer { message: PeerMessage::Custom { content: Value::List(parts) }, .. } => {
                if let [Value::Map(letters), Value::Map(deleted)] = &parts[..] {
                    self.merge(letters, deleted);
                }
            }
            Event::Request { from, request } => {
                let reply = self.answer(cx, request);
                cx.reply(from, reply);
            }
            _ => {}
        }
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(Text::default()))
}
