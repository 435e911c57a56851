//! The writer of a chain: reads its last link and adds new ones by compare-and-swap.

use std::sync::Arc;
use std::time::Duration;

use super::link::{Link, Proposal};
use super::patience::Patience;
use crate::nodes::settings::Settings;
use crate::{Answer, Cx, KvError, KvRequest, QuestionId, Service, Time, Value};

/// The shortest time between two swaps. A store that is close has answered the first one by then.
const LEAST_PAUSE: Duration = Duration::from_millis(10);

/// The maximum number of swaps under way, each made from the link before it. They are spread evenly over the time that
/// an answer takes, so a request waits at most an eighth of that time for the next swap.
const LINKS_UNDER_WAY: u32 = 8;

/// The writer of one chain.
#[derive(Debug)]
pub(in crate::nodes) struct Writer {
    key: Value,
    /// The node's own key. Writing to it moves the node to the store's newest state.
    barrier: Value,
    attempts: u32,
    /// The last link known to be in the chain. `None` means that the chain is assumed to be empty.
    seen: Option<Link>,
    /// True if `seen` may be outdated, so that the chain must be read.
    is_stale: bool,
    look: Option<(QuestionId, Time)>,
    /// The swaps under way, in the order of sending.
    swaps: Vec<Swap>,
    /// The time since which there are proposals that no link has carried so far.
    wanted: Option<Time>,
    /// The number of consecutive questions without progress.
    failures: u32,
    patience: Patience,
}

/// A swap under way.
#[derive(Debug)]
struct Swap {
    question: QuestionId,
    sent: Time,
    to: Link,
}

/// The result of handling an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::nodes) enum Outcome {
    /// The writer did not ask the question, or the answer no longer matters.
    NotAsked,
    /// There is no result yet.
    Open,
    /// The chain was seen in a state that it had since the question. [`Writer::seen`] returns its last link.
    Seen,
    /// A swap has no answer.
    Lost,
    /// The store cannot be used. The text is for people.
    Hopeless(Arc<str>),
}

/// The writer's progress with the proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes) enum Progress {
    /// All proposals were sent just now.
    Sent,
    /// The writer waits for an answer or has nothing to do.
    Waits,
    /// The writer must be called again at this time.
    Until(Time),
}

impl Writer {
    pub(in crate::nodes) fn new(key: &str, me: &str, settings: &Settings) -> Self {
        Self {
            key: key.into(),
            barrier: format!("{key}-{me}").as_str().into(),
            attempts: settings.attempts,
            seen: None,
            is_stale: false,
            look: None,
            swaps: Vec::new(),
            wanted: None,
            failures: 0,
            patience: Patience::new(settings.question_timeout),
        }
    }

    /// The last link known to be in the chain.
    pub(in crate::nodes) const fn seen(&self) -> Option<&Link> {
        self.seen.as_ref()
    }

    /// The time that the store takes to answer.
    pub(in crate::nodes) fn answer_takes(&self) -> Duration {
        self.patience.takes()
    }

    /// The timeout for an answer of the store.
    pub(in crate::nodes) fn answer_timeout(&self) -> Duration {
        self.patience.timeout()
    }

    /// Records a link that is in the chain.
    pub(in crate::nodes) fn learn(&mut self, link: Link) {
        if self
            .seen
            .as_ref()
            .is_none_or(|seen| seen.count() < link.count())
        {
            self.seen = Some(link);
            self.is_stale = false;
            // These swaps start from links that are no longer in the store.
            self.swaps.clear();
        }
    }

    /// Makes the writer read the chain before the next swap.
    pub(in crate::nodes) const fn doubt(&mut self) {
        self.is_stale = true;
    }

    /// Works towards a link that contains all proposals.
    pub(in crate::nodes) fn go_on<'w>(
        &mut self,
        cx: &mut Cx<'_>,
        proposals: impl Iterator<Item = (&'w Arc<str>, &'w Proposal)> + Clone,
    ) -> Progress {
        if self.look.is_some() || self.is_stale && !self.swaps.is_empty() {
            return Progress::Waits;
        }
        if self.is_stale {
            self.look(cx);
            return Progress::Waits;
        }
        let newest = self
            .swaps
            .last()
            .map(|swap| &swap.to)
            .or(self.seen.as_ref());
        let Some(next) = Link::after(newest, proposals) else {
            return Progress::Waits;
        };
        let bases = self.bases();
        if bases.len() > LINKS_UNDER_WAY as usize {
            return Progress::Waits;
        }
        let send_at = *self.wanted.get_or_insert(cx.now()) + self.pause();
        if cx.now() < send_at {
            return Progress::Until(send_at);
        }
        for from in bases {
            self.swap(cx, from.as_ref(), next.clone());
        }
        self.wanted = None;
        Progress::Sent
    }

    /// The time that proposals wait for others to join them. It is zero unless a swap is under way.
    fn pause(&self) -> Duration {
        if self.swaps.is_empty() {
            Duration::ZERO
        } else {
            LEAST_PAUSE.max(self.patience.takes() / LINKS_UNDER_WAY)
        }
    }

    /// Handles an answer, if its question came from this writer.
    pub(in crate::nodes) fn answer(
        &mut self,
        cx: &Cx<'_>,
        question: QuestionId,
        result: &Result<Answer, KvError>,
    ) -> Outcome {
        if let Some((_, asked)) = self.look.take_if(|(look, _)| *look == question) {
            self.note(cx, asked, result);
            return self.looked(result.clone());
        }
        let Some(index) = self.swaps.iter().position(|swap| swap.question == question) else {
            return Outcome::NotAsked;
        };
        let Swap { sent, to, .. } = self.swaps.remove(index);
        self.note(cx, sent, result);
        self.swapped(&to, result.clone())
    }

    fn note(&mut self, cx: &Cx<'_>, asked: Time, result: &Result<Answer, KvError>) {
        match result {
            Err(KvError::Unknown(_)) => self.patience.unanswered(),
            _ => self.patience.answered(cx.now().since(asked)),
        }
    }

    fn looked(&mut self, result: Result<Answer, KvError>) -> Outcome {
        let seen = match result {
            Ok(Answer::Value(value)) => Link::parse(value).map(Some),
            Ok(other) => Err(KvError::Malformed(
                format!("expected a value, got {other}").into(),
            )),
            Err(KvError::KeyDoesNotExist) => Ok(None),
            Err(error) => Err(error),
        };
        match seen {
            Ok(seen) => {
                self.seen = seen;
                self.is_stale = false;
                Outcome::Seen
            }
            Err(error @ KvError::Unknown(_)) => self.failed(&error, Outcome::Open),
            Err(error) => Outcome::Hopeless(error.to_string().into()),
        }
    }

    fn swapped(&mut self, to: &Link, result: Result<Answer, KvError>) -> Outcome {
        let Err(error) = result else {
            self.swaps.retain(|swap| swap.to.count() > to.count());
            self.seen = Some(to.clone());
            (self.is_stale, self.failures) = (false, 0);
            return Outcome::Seen;
        };
        if !self.swaps.iter().any(|swap| swap.to.count() == to.count()) {
            if error.is_definite() {
                // The swaps failed from every link that the key could have held, so another node has changed it. Or a
                // duplicate of a successful swap was refused, and its answer came first.
                self.swaps.clear();
            }
            self.is_stale = self.swaps.is_empty();
        }
        let outcome = if error.is_definite() {
            Outcome::Open
        } else {
            Outcome::Lost
        };
        self.failed(&error, outcome)
    }

    /// Counts a question that brought no progress.
    fn failed(&mut self, error: &KvError, outcome: Outcome) -> Outcome {
        self.failures += 1;
        if self.failures < self.attempts {
            return outcome;
        }
        self.failures = 0;
        Outcome::Hopeless(error.to_string().into())
    }

    /// Reads the key. A sequentially consistent store may return an old state to callers that only read. Maelstrom's
    /// store moves callers that change something to the newest state, so the node first writes a new value to its own
    /// key. If that write fails, the read may be stale. Then the next swap is refused, which does no harm.
    fn look(&mut self, cx: &mut Cx<'_>) {
        let timeout = self.patience.timeout();
        let value = format!("{:x}-{}", cx.boot(), cx.next_question().0)
            .as_str()
            .into();
        cx.ask(
            Service::SeqKv,
            KvRequest::Write {
                key: self.barrier.clone(),
                value,
            },
            timeout,
        );
        let request = KvRequest::Read {
            key: self.key.clone(),
        };
        self.look = Some((cx.ask(Service::SeqKv, request, timeout), cx.now()));
    }

    /// The values that the key can have if no other node has changed it: the last link seen, and those under way.
    fn bases(&self) -> Vec<Option<Link>> {
        let mut bases = vec![self.seen.clone()];
        for Swap { to, .. } in &self.swaps {
            if bases
                .last()
                .is_some_and(|last| last.as_ref().is_none_or(|last| last.count() < to.count()))
            {
                bases.push(Some(to.clone()));
            }
        }
        bases
    }

    fn swap(&mut self, cx: &mut Cx<'_>, from: Option<&Link>, to: Link) {
        let request = KvRequest::CompareAndSwap {
            key: self.key.clone(),
            // If the chain is empty, no stored value can match this text.
            from: from.map_or_else(|| Value::text("(none)"), |from| from.value().clone()),
            to: to.value().clone(),
            create_if_not_exists: from.is_none(),
        };
        let question = cx.ask(Service::SeqKv, request, self.patience.timeout());
        self.swaps.push(Swap {
            question,
            sent: cx.now(),
            to,
        });
    }
}
