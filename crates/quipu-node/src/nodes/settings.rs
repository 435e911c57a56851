//! The settings of the built-in nodes.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::counters::Fence;
use super::per_request::Call;
use crate::{GossipSettings, KvClient, REPLY_WITHIN, Service, Time};

/// The settings of the built-in nodes. Each node uses those that concern it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The longest wait for a service's answer. Default: 2.2 s, so that two attempts fit before the client's deadline.
    /// `chain` and `slots` use shorter timeouts once they know how long answers take. `versioned` always waits 0.5 s.
    pub question_timeout: Duration,
    /// The timeout of a client request, counted from its arrival. Default: 4 s, half a second before
    /// [`crate::ReplyTo::deadline`]. `chain`, `slots` and `versioned` do not use it.
    pub answer_within: Duration,
    /// The maximum number of attempts of a retry loop, however much time is left. Default: 256, which is enough to
    /// catch up with a stale store that advances by only one change per request.
    ///
    /// After that many, `chain` and `slots` pause, and then resume adds whose outcome is unknown. With less than the
    /// default, they wait for the next request instead, so that an exhaustive search stays within its bound.
    pub attempts: u32,
    /// `lossy`, `cas`, `keys`: the fence before reads. Default: none.
    pub fence: Fence,
    /// `cas`: also retries when the answer to a compare-and-swap was lost, and so may add twice. Default: off.
    pub blind_retry: bool,
    /// `locked`, `leader-lock`: writes carry a fencing token, and those of earlier lock holders are refused.
    /// Default: on.
    pub fencing: bool,
    /// `locked`, `leader-lock`: the time after which a lock may be taken from its holder. Default: 2 s.
    pub lease: Duration,
    /// The safeguard to leave out, to show the problem that it solves. Default: none.
    pub without: Option<Safeguard>,
    /// The settings of gossip, for all nodes that use it.
    pub gossip: GossipSettings,
    /// `gossip`, `broadcast`, `g-set`: a node's own adds are durable before they are acknowledged. Default: off.
    pub durable: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            question_timeout: Duration::from_millis(2200),
            answer_within: Duration::from_secs(4),
            attempts: 256,
            fence: Fence::None,
            blind_retry: false,
            fencing: true,
            lease: Duration::from_secs(2),
            without: None,
            gossip: GossipSettings::default(),
            durable: false,
        }
    }
}

impl Settings {
    /// The time at which a request with this reply deadline times out: `answer_within` after its arrival, but never
    /// after the deadline.
    pub(super) fn give_up_at(&self, deadline: Time) -> Time {
        deadline - REPLY_WITHIN.saturating_sub(self.answer_within)
    }

    /// Creates a service client for one request. Its calls time out early enough for the request to be answered.
    pub(super) fn client(&self, service: Service, call: &Call) -> KvClient {
        KvClient::new(call.line.clone(), service, self.question_timeout)
            .until(self.give_up_at(call.deadline))
    }

    /// Returns true if work may resume without a request after its attempts are used up.
    pub(super) fn resumes_after_attempts(&self) -> bool {
        self.attempts >= Self::default().attempts
    }

    /// Returns true unless the safeguard is switched off.
    pub(super) fn has(&self, safeguard: Safeguard) -> bool {
        self.without != Some(safeguard)
    }
}

/// A part of a node that solves one particular problem. Leave it out to see the problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Safeguard {
    /// `chain`, `slots`: after a lost answer, the node checks whether the change was made before it retries. Without
    /// it, adds count twice.
    Settling,
    /// `chain`, `slots`: a read also swaps the node's key for a new value. Without it, a read changes nothing and may
    /// be stale.
    Barrier,
    /// `chain`: one node puts the operations of all nodes into the chain. Without it, nodes obstruct each other, and if
    /// the store is far away, most operations fail.
    Helping,
    /// `slots`: the node remembers each slot and accepts only newer versions. Without it, reads can go backwards if the
    /// store does.
    Floors,
    /// `or-set`: a node applies the removals in a peer's state. Without it, elements removed by one node stay in the
    /// sets of the others, as in a plain union of sets.
    Context,
    /// `mv-register`: a write replaces the values that its client has read. Without it, a write replaces all values of
    /// the node, and concurrent writes that nobody has read are lost.
    Siblings,
    /// `cart`: each addition is a separate contribution. Without it, a node reads the quantity and sets a larger one,
    /// and one of two concurrent additions is lost.
    Additions,
    /// `bounded-counter`: a node needs rights to take from the stock. Without it, a node checks the stock and takes
    /// from it while another node does the same, and more is sold than exists.
    Escrow,
    /// `text`: an insertion stays between the characters where it was made. Without it, edits are replayed by character
    /// position, on a text that differs from the one they were made for.
    Origins,
    /// `chain`, `slots`, and nodes that persist a replica, such as `or-set`, `text` and `store`: each start of a node
    /// numbers its changes anew, under its own boot number. Without it, replicas are not persisted, a restarted node
    /// reuses the ids of earlier changes, and of two changes with the same id, one is lost.
    Incarnation,
}

impl Safeguard {
    /// All safeguards.
    pub const ALL: [Self; 10] = [
        Self::Settling,
        Self::Barrier,
        Self::Helping,
        Self::Floors,
        Self::Context,
        Self::Siblings,
        Self::Additions,
        Self::Escrow,
        Self::Origins,
        Self::Incarnation,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Settling => "settling",
            Self::Barrier => "barrier",
            Self::Helping => "helping",
            Self::Floors => "floors",
            Self::Context => "context",
            Self::Siblings => "siblings",
            Self::Additions => "additions",
            Self::Escrow => "escrow",
            Self::Origins => "origins",
            Self::Incarnation => "incarnation",
        }
    }
}

impl fmt::Display for Safeguard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Safeguard {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let found = Self::ALL
            .into_iter()
            .find(|safeguard| safeguard.name() == name);
        found.ok_or_else(|| UnknownName::new("remedy", name, Self::ALL.map(Self::name)))
    }
}

/// The error for an unknown name. It lists the known ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownName {
    /// The kind of thing that was looked up.
    what: &'static str,
    name: String,
    known: Vec<&'static str>,
}

impl UnknownName {
    pub(super) fn new(
        what: &'static str,
        name: &str,
        known: impl IntoIterator<Item = &'static str>,
    ) -> Self {
        Self {
            what,
            name: name.into(),
            known: known.into_iter().collect(),
        }
    }
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { what, name, known } = self;
        write!(
            f,
            "there is no {what} `{name}`; there are: {}",
            known.join(", ")
        )
    }
}

impl std::error::Error for UnknownName {}
