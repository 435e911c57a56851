//! Anomalies: their names, their evidence, and their descriptions.

use std::fmt;

/// The name of an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// A cycle of dependencies. The [`Order`] says whether it also uses session or real-time edges.
    Cycle(Cycle, Order),
    /// A read of a value that a failed transaction wrote (G1a; Adya, 1999).
    AbortedRead,
    /// A read of a value that its writer overwrote later in the same transaction (G1b; Adya, 1999).
    IntermediateRead,
    /// A read of a value that the reading transaction writes later (Cerone, Bernardi and Gotsman, 2015: axiom EXT).
    FutureRead,
    /// A read of a value that nobody wrote.
    UnwrittenRead,
    /// A read that contradicts earlier reads and writes of its own transaction (Cerone, Bernardi and Gotsman, 2015:
    /// axiom INT).
    Internal,
    /// A committed append on top of one that failed (Kingsbury and Alvaro, 2020).
    DirtyUpdate,
    /// Two transactions read the same version and both replaced it (Berenson and others, 1995: P4).
    LostUpdate,
    /// Two reads of a list, neither of which is a prefix of the other (Kingsbury and Alvaro, 2020).
    IncompatibleOrder,
    /// A list with the same element twice (Kingsbury and Alvaro, 2020).
    DuplicateElement,
}

/// The kind of a cycle of dependencies, from the worst to the mildest (Adya, 1999).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cycle {
    /// A write cycle: only write-write (ww) dependencies. Two transactions interleaved their writes.
    G0,
    /// Circular information flow: write-write (ww) and write-read (wr) dependencies.
    G1c,
    /// Exactly one anti-dependency (rw), which is a read that missed a write. The reader saw some effects of another
    /// transaction, but not all.
    GSingle,
    /// Several anti-dependencies (rw), never two in a row. Snapshot isolation forbids it (Cerone and Gotsman, 2016).
    GNonadjacent,
    /// Any number of anti-dependencies (rw), as in write skew.
    G2Item,
}

/// The order between transactions that counts as a dependency, in addition to reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Order {
    /// No additional order: only reads and writes create dependencies.
    Data,
    /// The order of the transactions of each process.
    Session,
    /// One transaction ended before the other began.
    RealTime,
}

/// A dependency between two transactions: `from` has to come before `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The index of the earlier transaction in the history.
    pub from: usize,
    /// The index of the later transaction in the history.
    pub to: usize,
    /// The reason.
    pub cause: Cause,
}

/// The reason why one transaction has to come before another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The later transaction overwrote the earlier transaction's value, or appended after it (ww).
    Overwrite {
        /// The key.
        key: u64,
        /// The value of the earlier transaction.
        before: i64,
        /// The value of the later transaction.
        after: i64,
    },
    /// The later transaction read the earlier transaction's value (wr).
    Read {
        /// The key.
        key: u64,
        /// The value.
        value: i64,
    },
    /// An anti-dependency: the earlier transaction read the key without seeing the later transaction's value (rw).
    Miss {
        /// The key.
        key: u64,
        /// The value of the later transaction.
        value: i64,
    },
    /// Both transactions belong to one process.
    Session,
    /// The earlier transaction ended before the later transaction began.
    RealTime,
}

/// An anomaly in a history. Transactions are indices into the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// A cycle of dependencies. Each dependency begins where the previous dependency ends.
    Cycle {
        /// Its kind.
        kind: Cycle,
        /// The order that it needs besides reads and writes.
        order: Order,
        /// The dependencies.
        dependencies: Vec<Dependency>,
    },
    /// See [`Anomaly::AbortedRead`].
    AbortedRead {
        /// The reader, and the writer that failed.
        transactions: [usize; 2],
        /// The key.
        key: u64,
        /// The value.
        value: i64,
    },
    /// See [`Anomaly::IntermediateRead`].
    IntermediateRead {
        /// The reader and the writer.
        transactions: [usize; 2],
        /// The key.
        key: u64,
        /// The value.
        value: i64,
    },
    /// See [`Anomaly::FutureRead`].
    FutureRead {
        /// The transaction.
        transaction: usize,
        /// The key.
        key: u64,
        /// The value.
        value: i64,
    },
    /// See [`Anomaly::UnwrittenRead`].
    UnwrittenRead {
        /// The reader.
        transaction: usize,
        /// The key.
        key: u64,
        /// The value.
        value: i64,
    },
    /// See [`Anomaly::Internal`].
    Internal {
        /// The transaction.
        transaction: usize,
        /// The index of the read in the transaction.
        action: usize,
        /// The key.
        key: u64,
    },
    /// See [`Anomaly::DirtyUpdate`].
    DirtyUpdate {
        /// The transaction that failed, and the committed one.
        transactions: [usize; 2],
        /// The key.
        key: u64,
        /// The value that failed and the one after it.
        values: [i64; 2],
    },
    /// See [`Anomaly::LostUpdate`].
    LostUpdate {
        /// The transactions, two or more.
        transactions: Vec<usize>,
        /// The key.
        key: u64,
    },
    /// See [`Anomaly::IncompatibleOrder`].
    IncompatibleOrder {
        /// The two readers.
        transactions: [usize; 2],
        /// The key.
        key: u64,
        /// The first elements that differ.
        values: [i64; 2],
    },
    /// See [`Anomaly::DuplicateElement`].
    DuplicateElement {
        /// The reader.
        transaction: usize,
        /// The key.
        key: u64,
        /// The element.
        value: i64,
    },
}

impl Cycle {
    /// All kinds, from the worst to the mildest.
    pub const ALL: [Self; 5] = [
        Self::G0,
        Self::G1c,
        Self::GSingle,
        Self::GNonadjacent,
        Self::G2Item,
    ];
}

impl Order {
    /// All orders, from none to the strongest.
    pub const ALL: [Self; 3] = [Self::Data, Self::Session, Self::RealTime];
}

impl Anomaly {
    /// All anomalies.
    pub fn all() -> impl Iterator<Item = Self> {
        let cycles = Order::ALL
            .into_iter()
            .flat_map(|order| Cycle::ALL.map(|cycle| Self::Cycle(cycle, order)));
        cycles.chain([
            Self::AbortedRead,
            Self::IntermediateRead,
            Self::FutureRead,
            Self::UnwrittenRead,
            Self::Internal,
            Self::DirtyUpdate,
            Self::LostUpdate,
            Self::IncompatibleOrder,
            Self::DuplicateElement,
        ])
    }
}

impl Finding {
    /// The name of the anomaly.
    pub const fn anomaly(&self) -> Anomaly {
        match self {
            Self::Cycle { kind, order, .. } => Anomaly::Cycle(*kind, *order),
            Self::AbortedRead { .. } => Anomaly::AbortedRead,
            Self::IntermediateRead { .. } => Anomaly::IntermediateRead,
            Self::FutureRead { .. } => Anomaly::FutureRead,
            Self::UnwrittenRead { .. } => Anomaly::UnwrittenRead,
            Self::Internal { .. } => Anomaly::Internal,
            Self::DirtyUpdate { .. } => Anomaly::DirtyUpdate,
            Self::LostUpdate { .. } => Anomaly::LostUpdate,
            Self::IncompatibleOrder { .. } => Anomaly::IncompatibleOrder,
            Self::DuplicateElement { .. } => Anomaly::DuplicateElement,
        }
    }

    /// The transactions involved, as indices into the history. The finding's description calls the first one T1, and so
    /// on.
    pub fn transactions(&self) -> Vec<usize> {
        match self {
            Self::Cycle { dependencies, .. } => dependencies
                .iter()
                .map(|dependency| dependency.from)
                .collect(),
            Self::AbortedRead { transactions, .. }
            | Self::IntermediateRead { transactions, .. }
            | Self::DirtyUpdate { transactions, .. }
            | Self::IncompatibleOrder { transactions, .. } => transactions.to_vec(),
            Self::LostUpdate { transactions, .. } => transactions.clone(),
            Self::FutureRead { transaction, .. }
            | Self::UnwrittenRead { transaction, .. }
            | Self::Internal { transaction, .. }
            | Self::DuplicateElement { transaction, .. } => vec![*transaction],
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cycle(cycle, order) => {
                let name = match cycle {
                    Cycle::G0 => "G0",
                    Cycle::G1c => "G1c",
                    Cycle::GSingle => "G-single",
                    Cycle::GNonadjacent => "G-nonadjacent",
                    Cycle::G2Item => "G2-item",
                };
                let suffix = match order {
                    Order::Data => "",
                    Order::Session => "-process",
                    Order::RealTime => "-realtime",
                };
                return write!(f, "{name}{suffix}");
            }
            Self::AbortedRead => "G1a",
            Self::IntermediateRead => "G1b",
            Self::FutureRead => "future-read",
            Self::UnwrittenRead => "unwritten-read",
            Self::Internal => "internal",
            Self::DirtyUpdate => "dirty-update",
            Self::LostUpdate => "lost-update",
            Self::IncompatibleOrder => "incompatible-order",
            Self::DuplicateElement => "duplicate-elements",
        })
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cycle { dependencies, .. } => fmt_cycle(dependencies, f),
            Self::AbortedRead { key, value, .. } => {
                write!(
                    f,
                    "T1 read {value} from key {key}, but T2, which wrote it, had failed"
                )
            }
            Self::IntermediateRead { key, value, .. } => {
                write!(
                    f,
                    "T1 read {value} from key {key}, but T2 wrote to that key again after {value}"
                )
            }
            Self::FutureRead { key, value, .. } => {
                write!(
                    f,
                    "T1 read {value} from key {key} before it wrote {value} itself"
                )
            }
            Self::UnwrittenRead { key, value, .. } => {
                write!(f, "T1 read {value} from key {key}, but nobody wrote it")
            }
            Self::Internal { action, key, .. } => write!(
                f,
                "T1 read key {key} in its action {}, and the result contradicts its earlier actions",
                action + 1
            ),
            Self::DirtyUpdate {
                key,
                values: [failed, after],
                ..
            } => write!(
                f,
                "T1 failed, but the {failed} that it wrote to key {key} stayed, and T2 wrote {after} after it"
            ),
            Self::LostUpdate { transactions, key } => {
                let names: Vec<_> = (1..=transactions.len())
                    .map(|number| format!("T{number}"))
                    .collect();
                write!(
                    f,
                    "{} read the same version of key {key}, and each of them replaced it",
                    names.join(", ")
                )
            }
            Self::IncompatibleOrder {
                key,
                values: [first, second],
                ..
            } => write!(
                f,
                "T1 read {first} from key {key} where T2 read {second}, so they saw the writes in different orders"
            ),
            Self::DuplicateElement { key, value, .. } => {
                write!(
                    f,
                    "T1 read {value} twice from key {key}, but it was written once"
                )
            }
        }
    }
}

impl Cause {
    /// Describes the dependency. `from` and `to` are the numbers of the transactions in the sentence.
    pub fn describe(&self, from: usize, to: usize) -> String {
        match self {
            Self::Overwrite { key, before, after } => {
                format!("T{from} wrote {before} to key {key} before T{to} wrote {after}")
            }
            Self::Read { key, value } => {
                format!("T{from} wrote the {value} that T{to} read from key {key}")
            }
            Self::Miss { key, value } => {
                format!("T{from} read key {key} before T{to} wrote {value}")
            }
            Self::Session => format!("T{from} preceded T{to} in the same process"),
            Self::RealTime => format!("T{from} had ended before T{to} began"),
        }
    }
}

fn fmt_cycle(dependencies: &[Dependency], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let count = dependencies.len();
    for (number, dependency) in dependencies.iter().enumerate() {
        write!(
            f,
            "{}, ",
            dependency
                .cause
                .describe(number + 1, (number + 1) % count + 1)
        )?;
    }

    let subject = if count == 2 {
        "neither"
    } else {
        "none of them"
    };
    write!(f, "so {subject} can come first")
}
