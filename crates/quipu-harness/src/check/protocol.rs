//! The effect of protocol mistakes on the verdict. Maelstrom ignores a node after some of them.

use serde_json::{Value as Json, json};

use super::{Checked, Finding, FindingName, Validity};
use crate::history::{Mistake, MistakeKind};

impl Checked {
    /// Includes the protocol mistakes of nodes in the verdict. Unlike Maelstrom, this harness kept listening to them.
    ///
    /// A node that prints anything but messages to existing recipients fails the run, because Maelstrom ignores all its
    /// later output. Maelstrom also does that after a late reply, but this rarely changes its verdict, so a late reply
    /// is only reported.
    ///
    /// A node that exceeds the limit on messages fails the run too. Maelstrom's verdict on such a run is unknown.
    /// Other mistakes, such as a malformed reply, have no effect here.
    pub fn apply_mistakes(&mut self, mistakes: &[Mistake]) {
        self.apply_flood(mistakes);

        let ignored: Vec<_> = mistakes
            .iter()
            .filter(|mistake| mistake.kind.makes_maelstrom_ignore_node())
            .collect();
        let is_late = |mistake: &&Mistake| mistake.kind == MistakeKind::LateReply;
        let Some(first) = ignored
            .iter()
            .find(|mistake| !is_late(mistake))
            .or(ignored.first())
        else {
            return;
        };

        let validity = Validity::of(is_late(first));
        let alike = ignored.iter().filter(|mistake| mistake.kind == first.kind);
        let mut nodes: Vec<_> = alike.map(|mistake| &*mistake.node).collect();
        nodes.dedup();
        let what = format!("{} {}", nodes.join(", "), first.kind.description());
        let sentence = format!("{what}; Maelstrom ignores all later messages of such a node");
        let details = json!({ "unheard-nodes": nodes });
        self.add_protocol_finding(validity, details, sentence);

        self.maelstrom = self.maelstrom.max(validity);
        self.verdict = self.verdict.max(validity);
        if validity == Validity::Invalid {
            self.kinds.push("a node broke the protocol");
        }
    }

    /// Fails the run if a node exceeded the limit on messages.
    fn apply_flood(&mut self, mistakes: &[Mistake]) {
        let floods = mistakes
            .iter()
            .filter(|mistake| mistake.kind == MistakeKind::Flood);
        let nodes: Vec<_> = floods.map(|mistake| &*mistake.node).collect();
        if nodes.is_empty() {
            return;
        }

        let sentence = format!("{} sent messages without end", nodes.join(", "));
        let details = json!({ "flooding-nodes": nodes });
        self.add_protocol_finding(Validity::Invalid, details, sentence);
        self.verdict = Validity::Invalid;
        self.maelstrom = Validity::Unknown;
        self.kinds.insert(0, "a node sends messages without end");
    }

    /// Adds the finding `protocol`, or extends it if it exists, because the results hold one finding per name.
    fn add_protocol_finding(&mut self, validity: Validity, details: Json, sentence: String) {
        let new = Finding::new(FindingName::Protocol, validity, details, Some(sentence));
        let Some(known) = self
            .findings
            .iter_mut()
            .find(|known| known.name == new.name)
        else {
            self.findings.insert(0, new);
            return;
        };

        known.validity = known.validity.max(new.validity);
        known.maelstrom = known.maelstrom.max(new.maelstrom);
        known.details.extend(new.details);
        let sentences: Vec<_> = known
            .sentence
            .take()
            .into_iter()
            .chain(new.sentence)
            .collect();
        known.sentence = Some(sentences.join("; "));
    }

    /// The sentence about the mistakes that [`Checked::apply_mistakes`] found, if any.
    pub fn broken_protocol(&self) -> Option<&str> {
        self.findings
            .iter()
            .find(|finding| finding.name == FindingName::Protocol)?
            .sentence
            .as_deref()
    }
}
