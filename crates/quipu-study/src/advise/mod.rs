//! The logic of `quipu compare advise`: selects a mechanism for an application's load and invariant, and predicts its
//! cost with [`crate::law`]. If a plain CRDT can break the invariant, a search finds the shortest counterexample.

mod search;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use search::{Search, find_counterexample};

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
            // Read-your-writes holds only with sticky sessions, which the printed advice points out.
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

/// The load, the network and the requirements of an application.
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
    /// The predicted cost of writes.
    pub changes: Prediction,
    /// The mean latency of a read, in milliseconds.
    pub read_ms: f64,
    /// The predicted throughput: writes and reads per second.
    pub operations: f64,
}

/// The recommended mechanism, its alternatives, and the evidence for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Advice {
    /// All mechanisms, in the order of [`Mechanism::ALL`].
    pub candidates: Vec<Candidate>,
    /// The mechanism with the highest throughput that meets all requirements, if there is one.
    pub choice: Option<Candidate>,
    /// If `choice` is `None`: the best mechanism that serves only one side of a partition.
    pub next_best: Option<Candidate>,
    /// A counterexample for a plain CRDT. `None` if a CRDT always keeps the invariant.
    pub refutation: Option<Search>,
    /// The same search for `choice` or `next_best`, which finds no counterexample. `None` without a `refutation`.
    pub confirmation: Option<Search>,
}

impl Application {
    /// Selects a mechanism for the application.
    pub fn advise(&self) -> Advice {
        let candidates: Vec<Candidate> = Mechanism::ALL
            .into_iter()
            .map(|mechanism| self.candidate(mechanism))
            .collect();

        // Of two candidates with equal throughput, the earlier one in `Mechanism::ALL` wins.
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
        let crdt_can_fail = !self.invariant.is_kept_by(Mechanism::CrdtDelta)
            || self.invariant == Invariant::ReadYourWrites;
        let mut refutation = None;
        let mut confirmation = None;
        if crdt_can_fail {
            refutation = Some(find_counterexample(self.invariant, None));
            confirmation = recommended
                .map(|recommended| find_counterexample(self.invariant, Some(recommended)));
        }

        Advice {
            candidates,
            choice,
            next_best,
            refutation,
            confirmation,
        }
    }

    /// Predicts the behaviour of one mechanism under this application's load.
    fn candidate(&self, mechanism: Mechanism) -> Candidate {
        let setup = Setup {
            replicas: self.replicas,
            fsync: self.fsync,
            ..Setup::default()
        }
        .with_round_trip(self.round_trip);
        let keys = 1024;
        let load = Load {
            keys,
            zipf: Zipf::exponent(keys, self.hot_share),
            clients: self.clients,
            ..Load::default()
        };

        let local_ms = 2e3 * setup.hop.as_secs_f64();
        let is_remote = !mechanism.is_local() && self.replicas > 1;
        let read_ms = local_ms
            + if is_remote {
                1e3 * self.round_trip.as_secs_f64() + local_ms
            } else {
                0.0
            };

        // Readers do not delay writers, so only the users who are writing at a given moment contend. Their number
        // depends on the latency of a write, which depends on their number. Iterate towards the fixed point.
        let writes = 1.0 - self.reads;
        let mut changes = predict(mechanism, &setup, &load);
        let mut previous_clients = self.clients;
        for _ in 0..20 {
            let write_ms = writes * changes.latency_ms;
            let share = write_ms / (write_ms + self.reads * read_ms).max(1e-9);
            let writer_count = (f64::from(self.clients) * share).round().max(1.0);
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "at most `self.clients`"
            )]
            let clients = writer_count as u32;
            if clients == previous_clients {
                break;
            }

            previous_clients = clients;
            changes = predict(
                mechanism,
                &setup,
                &Load {
                    clients,
                    ..load.clone()
                },
            );
        }

        let mean_latency_ms = writes * changes.latency_ms + self.reads * read_ms;
        Candidate {
            mechanism,
            keeps_invariant: self.invariant.is_kept_by(mechanism),
            serves_both_sides: mechanism.is_local(),
            changes,
            read_ms,
            operations: 1e3 * f64::from(self.clients) / mean_latency_ms.max(1e-9),
        }
    }
}
