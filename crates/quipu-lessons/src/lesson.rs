//! The table of lessons: the measurements that follow a topic's text.

use crate::lab::{Lab, LessonError};
use crate::report::Report;
use crate::{lessons, outline};

/// The measurements of a topic.
#[derive(Clone, Copy, Debug)]
pub struct Lesson {
    /// A permanent number, for the command line and the names of pages. The order is that of the [`outline`].
    pub number: usize,
    /// The name of its topic.
    pub name: &'static str,
    /// The name of the files that `quipu learn --exercise` writes, without the extension.
    pub file_stem: &'static str,
    run: fn(&Lab<'_>) -> Result<Report, LessonError>,
}

impl Lesson {
    /// Runs the experiments and returns the report.
    pub fn run(&self, lab: &Lab<'_>) -> Result<Report, LessonError> {
        (self.run)(lab)
    }
}

/// Finds a lesson by its number, or by a name of its topic.
pub fn find(name_or_number: &str) -> Option<&'static Lesson> {
    let number = name_or_number.parse::<usize>().ok();
    let name = outline::find(name_or_number).map(|topic| topic.name.as_str());
    LESSONS
        .iter()
        .find(|lesson| Some(lesson.name) == name || Some(lesson.number) == number)
}

macro_rules! table {
    ($($number:literal $name:literal $module:ident $file_stem:literal;)*) => {
        /// All lessons, by number.
        pub const LESSONS: &[Lesson] = &[$(
            Lesson { number: $number, name: $name, file_stem: $file_stem, run: lessons::$module::run }
        ),*];
    };
}

table! {
    1 "lost-update" lost_update "store_counter";
    2 "stale-reads" stale_reads "store_counter";
    3 "compare-and-swap" compare_and_swap "store_counter";
    4 "fences" fences "store_counter";
    5 "chain" chain "store_counter";
    6 "key-per-node" key_per_node "store_counter";
    7 "g-counter" g_counter "peer_counter";
    8 "maximum" maximum "peer_counter";
    9 "laws" laws "peer_counter";
    10 "pn-counter" pn_counter "peer_counter";
    11 "gossip" gossip "peer_counter";
    12 "retries" retries "store_counter";
    13 "fixed-point" fixed_point "peer_counter";
    14 "official" official "peer_counter";
    15 "or-set" or_set "set";
    16 "mv-register" mv_register "register";
    17 "text" text "text";
    18 "cart" cart "cart";
    19 "amnesia" amnesia "set";
    20 "read-your-writes" read_your_writes "peer_counter";
    21 "unique-viewers" unique_viewers "set";
    22 "total-views" total_views "peer_counter";
    23 "stock" stock "stock";
    24 "linearizability" linearizability "store_registers";
    25 "transactions" transactions "store_transactions";
    26 "logs" logs "store_logs";
}
