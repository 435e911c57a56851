//! Advice: selects a mechanism for an application's numbers and invariant, and predicts its cost. If the cheapest
//! mechanism breaks the invariant, a search finds the shortest counterexample.

mod search;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use search::{Search, look_for};

use quipu_harness::zipf::Zipf;

use crate::law::{Prediction, predict};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::setup::Setup;
use crate::unknown_name::UnknownName;

/// The invariant that the application needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// No acknowledged change is lost; nothing more.
    None,
    /// Users see their own changes.
    ReadYourWrites,
    /// A counter is never below zero.
    NonNegative,
    /// Each name is given to one user only.
    Uniqueness,
    /// Exactly one of all competing users wins.
    ExactlyOneWinner,
}

impl Invariant {
    /// All invariants.
    pub const ALL: [Self; 5] = [
        Self::None,
        Self::ReadYourWrites,
        Self::NonNegative,
        Self::Uniqueness,
        Self::ExactlyOneWinner,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::ReadYourWrites => "read-your-writes",
            Self::NonNegative => "non-negative",
            Self::Uniqueness => "uniqueness",
            Self::ExactlyOneWinner => "exactly-one-winner",
        }
    }

    /// True if a mechanism keeps the invariant.
    pub const fn is_kept_by(self, mechanism: Mechanism) -> bool {
        match (mechanism, self) {
            (Mechanism::Blind | Mechanism::LockUnfenced, _) => false,
            // Only if users stay at their node; the advice says so.
            (Mechanism::CrdtFull | Mechanism::CrdtDelta, _) => {
                matches!(self, Self::None | Self::ReadYourWrites)
            }
            (Mechanism::Escrow, _) => !matches!(self, Self::Uniqueness | Self::ExactlyOneWinner),
            _ => true,
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Invariant {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        Self::ALL
            .into_iter()
            .find(|invariant| invariant.name() == name)
            .ok_or_else(|| UnknownName {
                kind: "invariant",
                name: name.to_owned(),
                known: Self::ALL.map(Self::name).to_vec(),
            })
    }
}

/// An application's numbers.
#[derive(Clone, Debug, PartialEq)]
pub struct Application {
    /// The number of nodes.
    pub replicas: u16,
    /// The round trip between two nodes.
    pub round_trip: Duration,
    /// The number of concurrent users.
    pub clients: u32,
    /// The hottest counter's share of all operations, from 0 to 1.
    pub hot_share: f64,
    /// The share of reads, from 0 to 1.
    pub reads: f64,
    /// True if both sides of a partition must be served.
    pub survives_partition: bool,
    /// The time until a record is durable. Zero if nothing has to be durable.
    pub fsync: Duration,
    /// The required invariant.
    pub invariant: Invariant,
}

/// A mechanism and its predicted behaviour.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Candidate {
    /// The mechanism.
    pub mechanism: Mechanism,
    /// True if it keeps the invariant.
    pub keeps_invariant: bool,
    /// True if it serves both sides of a partition.
    pub serves_both_sides: bool,
    /// The predicted cost of changes.
    pub changes: Prediction,
    /// Mean time of a read.
    pub read_ms: f64,
    /// Changes and reads done per second.
    pub operations: f64,
}

/// The advice.
#[derive(Clone, Debug, PartialEq)]
pub struct Advice {
    /// All mechanisms, in the order of [`Mechanism::ALL`].
    pub candidates: Vec<Candidate>,
    /// The cheapest mechanism that meets all requirements, if there is one.
    pub choice: Option<Candidate>,
    /// If `choice` is `None`: the best mechanism that serves only one side of a partition.
    pub next_best: Option<Candidate>,
    /// If the cheapest mechanism breaks the invariant: the search that shows why.
    pub refutation: Option<Search>,
    /// The same search for the chosen mechanism, if it can be searched.
    pub confirmation: Option<Search>,
}

impl Application {
    /// Selects a mechanism for the application.
    pub fn advise(&self) -> Advice {
        let candidates: Vec<Candidate> = Mechanism::ALL
            .into_iter()
            .map(|mechanism| self.candidate(mechanism))
            .collect();

        let best = |fits: &dyn Fn(&Candidate) -> bool| {
            let safe = candidates
                .iter()
                .filter(|candidate| candidate.keeps_invariant && fits(candidate));
            // Full states cost the same as deltas in this model, but send more, so they are never recommended.
            safe.filter(|candidate| candidate.mechanism != Mechanism::CrdtFull)
                .max_by(|a, b| {
                    a.operations
                        .total_cmp(&b.operations)
                        .then(b.mechanism.cmp(&a.mechanism))
                })
                .copied()
        };
        let choice = best(&|candidate| candidate.serves_both_sides || !self.survives_partition);
        let next_best = if choice.is_none() {
            best(&|_| true)
        } else {
            None
        };

        let recommended = choice.or(next_best).map(|candidate| candidate.mechanism);
        let cheap_is_forbidden = !self.invariant.is_kept_by(Mechanism::CrdtDelta)
            || self.invariant == Invariant::ReadYourWrites;
        let mut refutation = None;
        let mut confirmation = None;
        if cheap_is_forbidden {
            refutation = Some(look_for(self.invariant, None));
            confirmation =
                recommended.map(|recommended| look_for(self.invariant, Some(recommended)));
        }

        Advice {
            candidates,
            choice,
            next_best,
            refutation,
            confirmation,
        }
    }

    fn candidate(&self, mechanism: Mechanism) -> Candidate {
        let setup = Setup {
            replicas: self.replicas,
            fsync: self.fsync,
            ..Setup::default()
        }
        .apart(self.round_trip);
        let keys = 1024;
        let load = Load {
            keys,
            zipf: Zipf::exponent(keys, self.hot_share),
            clients: self.clients,
            ..Load::default()
        };

        let hops = 2e3 * setup.hop.as_secs_f64();
        let remote = !mechanism.is_local() && self.replicas > 1;
        let read_ms = hops
            + if remote {
                1e3 * self.round_trip.as_secs_f64() + hops
            } else {
                0.0
            };

        // Readers do not delay writers. The number of writers depends on the duration of both operations.
        let writes = 1.0 - self.reads;
        let mut changes = predict(mechanism, &setup, &load);
        for _ in 0..20 {
            let changing = writes * changes.latency_ms;
            let share = changing / (changing + self.reads * read_ms).max(1e-9);
            let writer_count = (f64::from(self.clients) * share).round().max(1.0);
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "at most `self.clients`"
            )]
            let clients = writer_count as u32;
            changes = predict(
                mechanism,
                &setup,
                &Load {
                    clients,
                    ..load.clone()
                },
            );
        }

        let cycle = writes * changes.latency_ms + self.reads * read_ms;
        Candidate {
            mechanism,
            keeps_invariant: self.invariant.is_kept_by(mechanism),
            serves_both_sides: mechanism.is_local(),
            changes,
            read_ms,
            operations: 1e3 * f64::from(self.clients) / cycle.max(1e-9),
        }
    }
}
