//! All lessons in their order.

use crate::lab::{Lab, LessonError};
use crate::lessons;
use crate::report::Report;

/// A lesson: its name, its subject, and the function that runs it.
#[derive(Clone, Copy, Debug)]
pub struct Lesson {
    /// The number, from 1.
    pub number: usize,
    /// The name on the command line and in file names.
    pub name: &'static str,
    /// The title.
    pub title: &'static str,
    /// A summary in one line.
    pub summary: &'static str,
    /// The part of the course that it belongs to.
    pub part: Part,
    /// The name of the files that `quipu learn --exercise` writes, without the extension.
    pub file_stem: &'static str,
    run: fn(&Lab<'_>) -> Result<Report, LessonError>,
}

/// Parts of the course.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Counters in a shared store.
    Store,
    /// Counters without a store.
    Replicas,
    /// Sets, registers, text, carts.
    Types,
    /// Guarantees that applications need.
    Applications,
    /// Guarantees about shared data that clients can observe.
    Consistency,
}

impl Part {
    /// All parts in their order.
    pub const ALL: [Self; 5] = [
        Self::Store,
        Self::Replicas,
        Self::Types,
        Self::Applications,
        Self::Consistency,
    ];

    /// The heading.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Store => "A counter in a shared store",
            Self::Replicas => "A counter without a store",
            Self::Types => "Sets, registers, text and carts",
            Self::Applications => "Application requirements",
            Self::Consistency => "Registers, transactions and logs",
        }
    }
}

impl Lesson {
    /// Runs the experiments and returns the report.
    pub fn run(&self, lab: &Lab<'_>) -> Result<Report, LessonError> {
        (self.run)(lab)
    }

    /// Returns the id of the task or challenge that practises it. Most lessons have a task of their own name.
    pub fn exercise(&self) -> &'static str {
        match self.name {
            "fences" | "chain" | "key-per-node" => "4",
            "retries" => "compare-and-swap",
            "amnesia" | "unique-viewers" => "or-set",
            "read-your-writes" => "tick-only",
            "total-views" => "g-counter",
            "stock" => "pn-counter",
            "linearizability" => "stale-reads",
            "transactions" => "6b",
            "logs" => "5b",
            name => name,
        }
    }
}

/// The former names of tasks that now have the name of their lesson. The course's build reads this table, too.
pub(crate) const ALIASES: &[(&str, &str)] = &[
    ("one-per-node", "maximum"),
    ("heavy-load", "g-counter"),
    ("three-laws", "laws"),
    ("floats", "fixed-point"),
];

/// Finds a lesson by name, by number, or by the former name of its task.
pub fn find(name_or_number: &str) -> Option<&'static Lesson> {
    let number = name_or_number.parse::<usize>().ok();
    let name = ALIASES
        .iter()
        .find(|(alias, _)| *alias == name_or_number)
        .map_or(name_or_number, |(_, name)| name);
    LESSONS
        .iter()
        .find(|lesson| lesson.name == name || Some(lesson.number) == number)
}

// Defines `LESSONS` from one row per lesson. `web/site/tasks.mjs` reads this file as text.
macro_rules! path {
    ($($number:literal $part:ident $file_stem:ident $module:ident $name:literal $title:literal $summary:literal;)*) => {
        /// All lessons in their order.
        pub const LESSONS: &[Lesson] = &[$(Lesson {
            number: $number, name: $name, title: $title, summary: $summary, part: Part::$part,
            file_stem: stringify!($file_stem), run: lessons::$module::run,
        }),*];
    };
}

path! {
    1 Store store_counter lost_update "lost-update" "Lost update" "two servers read the same sum, and one add is lost";
    2 Store store_counter stale_reads "stale-reads" "Stale reads" "a sequentially consistent store may return old values";
    3 Store store_counter compare_and_swap "compare-and-swap" "Compare-and-swap" "no add is lost, but the last read can be stale";
    4 Store store_counter fences "fences" "Insufficient fences" "an identity swap, a lock or a write before each read works on some stores only";
    5 Store store_counter chain "chain" "The chain" "one key whose values never repeat makes every operation current";
    6 Store store_counter key_per_node "key-per-node" "One key per node" "no contention, but stale reads; a swap before the read helps";
    7 Replicas peer_counter g_counter "g-counter" "G-Counter: replicate the state" "a counter without a store: send the state, not the operation";
    8 Replicas peer_counter maximum "maximum" "G-Counter: one count per node" "one shared maximum loses concurrent adds; one per node does not";
    9 Replicas peer_counter laws "laws" "The three laws of merging" "commutative, associative, idempotent: what happens when one is broken";
    10 Replicas peer_counter pn_counter "pn-counter" "PN-Counter" "counting up and down, and a merge that forgets one half";
    11 Replicas peer_counter gossip "gossip" "Gossip" "reads between two rounds are stale; sending at once helps";
    12 Replicas store_counter retries "retries" "Retries and double counting" "a lost reply does not mean a lost add";
    13 Replicas peer_counter fixed_point "fixed-point" "Amounts as floats" "a float sum depends on the order of arrival; a fixed-point sum does not";
    14 Replicas peer_counter official "official" "The official workload" "what one passing test proves, and what thousands do";
    15 Types set or_set "or-set" "OR-Set: a set with removal" "a union restores removed elements; an OR-Set does not";
    16 Types register mv_register "mv-register" "MV-Register: concurrent writes" "last-writer-wins loses concurrent writes; a multi-value register keeps them";
    17 Types text text "text" "RGA: collaborative text" "edits by index, interleaved words, RGA and Fugue";
    18 Types cart cart "cart" "Shopping cart" "three ways to merge a cart, on one schedule";
    19 Types set amnesia "amnesia" "Restart after data loss" "a replica that lost its newest changes needs a new id";
    20 Applications peer_counter read_your_writes "read-your-writes" "Read your writes" "sticky session, causal token, synchronous replication, linearizable store";
    21 Applications set unique_viewers "unique-viewers" "Unique viewers" "a sum of distinct counts counts viewers twice; HyperLogLog does not";
    22 Applications peer_counter total_views "total-views" "Total views" "sliding windows of event time, late events, and retries";
    23 Applications stock stock "stock" "Stock that never goes negative" "a check against one replica can oversell; escrow does not";
    24 Consistency store_registers linearizability "linearizability" "Linearizability" "a register that looks like one copy, and one that returns old values";
    25 Consistency store_transactions transactions "transactions" "Transactions" "two transactions that each miss the other, and what isolation levels promise";
    26 Consistency store_logs logs "logs" "Logs and offsets" "two servers give two messages the same offset, and one message is lost";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lessons_are_numbered_in_order_and_found_by_name_number_and_alias() {
        for (index, lesson) in LESSONS.iter().enumerate() {
            assert_eq!(lesson.number, index + 1);
            assert_eq!(
                find(lesson.name).map(|found| found.number),
                Some(lesson.number)
            );
            assert_eq!(
                find(&lesson.number.to_string()).map(|found| found.name),
                Some(lesson.name)
            );
        }
        assert!(
            ALIASES
                .iter()
                .all(|(alias, name)| find(alias).is_some_and(|lesson| lesson.name == *name))
        );
        assert!(find("0").is_none() && find("no-such-lesson").is_none());
    }

    #[test]
    fn parts_follow_one_another() {
        let position = |lesson: &Lesson| Part::ALL.iter().position(|part| *part == lesson.part);
        assert!(LESSONS.is_sorted_by_key(position));
    }
}
