//! Histories of texts with a known verdict.

use std::collections::BTreeSet;

use quipu_node::Reply;

use super::{CHARACTERS, character};
use crate::history::{Action, Outcome, Workload};
use crate::workload::replicated_tests::{History, timed_out};

const TEXT: Workload = Workload::Text;

/// Edits by clients that have just read.
impl History {
    fn reads(self, node: u16, text: &str) -> Self {
        self.then(node, Action::Read, Outcome::Ok(shown(text)))
    }

    /// Inserts at a position in thousandths of the text that was read.
    fn inserts(
        self,
        node: u16,
        at: u16,
        text: &str,
        between: (Option<char>, Option<char>),
    ) -> Self {
        let (after, before) = between;
        let action = Action::Insert {
            at,
            text: text.into(),
        };
        self.then(node, action, Outcome::Ok(Reply::Inserted { after, before }))
    }

    fn deletes(self, node: u16, at: u16, length: u64, outcome: Outcome) -> Self {
        self.then(node, Action::Delete { at, length }, outcome)
    }
}

fn shown(text: &str) -> Reply {
    Reply::Text(text.into())
}

fn deleted(text: &str) -> Outcome {
    Outcome::Ok(Reply::Deleted(text.into()))
}

/// A history in which n0 inserted `abcd`, and n1 read it.
fn typed() -> History {
    History::default()
        .inserts(0, 0, "abcd", (None, None))
        .reads(1, "abcd")
}

#[test]
fn a_text_has_every_character_once_and_in_one_order() {
    let typed = || typed().inserts(1, 250, "x", (Some('a'), Some('b')));
    typed().final_read(0, shown("axbcd")).assert_valid(TEXT);
    typed()
        .final_read(0, shown("abcd"))
        .assert_wrong(TEXT, "character is lost");
    typed()
        .final_read(0, shown("abcdx"))
        .assert_wrong(TEXT, "different orders");
    typed()
        .final_read(0, shown("axbcdx"))
        .assert_wrong(TEXT, "shown twice");
    typed()
        .final_read(0, shown("axbcdy"))
        .assert_wrong(TEXT, "never inserted");
    // The final read is right, but earlier reads show `x` after `d` and before `a`.
    let cycle = typed().reads(0, "dx").reads(1, "xa");
    cycle
        .final_read(0, shown("axbcd"))
        .assert_wrong(TEXT, "different orders");
}

#[test]
fn the_misplaced_character_is_named() {
    let history = typed()
        .inserts(1, 250, "x", (Some('a'), Some('b')))
        .final_read(0, shown("abcdx"));
    assert_eq!(
        history.checked(TEXT).workload().sentence.as_deref(),
        Some("'x' is misplaced: it was inserted before 'b', but n0 shows it after 'b'")
    );
}

#[test]
fn deleted_characters_stay_deleted_and_indeterminate_deletions_are_bounded() {
    let gone = || typed().deletes(1, 250, 2, deleted("bc"));
    gone().final_read(0, shown("ad")).assert_valid(TEXT);
    gone()
        .final_read(0, shown("abd"))
        .assert_wrong(TEXT, "came back");
    let perhaps = || typed().deletes(1, 250, 2, timed_out());
    for text in ["abcd", "ad", "cd"] {
        perhaps().final_read(0, shown(text)).assert_valid(TEXT);
    }
    perhaps()
        .final_read(0, shown("a"))
        .assert_wrong(TEXT, "character is lost");
    // The deletion cannot affect what was inserted after its node died.
    let later = perhaps()
        .restarts(1)
        .reads(0, "abcd")
        .inserts(0, 0, "x", (None, Some('a')));
    later
        .final_read(0, shown("abcd"))
        .assert_wrong(TEXT, "character is lost");
}

#[test]
fn an_insertion_must_have_the_requested_position_and_name_its_neighbours() {
    let inserted = |between, text| {
        typed()
            .inserts(1, 250, "x", between)
            .final_read(1, shown(text))
    };
    inserted((Some('a'), Some('b')), "axbcd").assert_valid(TEXT);
    inserted((Some('d'), None), "abcdx").assert_wrong(TEXT, "wrong position");
    inserted((None, Some('a')), "xabcd").assert_wrong(TEXT, "wrong position");
    inserted((Some('a'), Some('d')), "axbcd").assert_wrong(TEXT, "wrong neighbours");
    inserted((Some('a'), None), "axbcd").assert_wrong(TEXT, "wrong neighbours");
    // Characters that arrived since the client's read count too.
    let more = |between, text| {
        let more = typed().inserts(0, 0, "yz", (None, Some('a')));
        more.inserts(1, 250, "x", between)
            .final_read(1, shown(text))
    };
    more((Some('a'), Some('b')), "yzaxbcd").assert_valid(TEXT);
    more((Some('y'), Some('z')), "yxzabcd").assert_valid(TEXT);
    more((Some('b'), Some('c')), "yzabxcd").assert_wrong(TEXT, "wrong position");
}

#[test]
fn a_deletion_must_have_the_requested_position_and_length() {
    let takes = |text, rest| {
        typed()
            .deletes(1, 250, 2, deleted(text))
            .final_read(1, shown(rest))
    };
    takes("bc", "ad").assert_valid(TEXT);
    takes("", "abcd").assert_wrong(TEXT, "wrong characters");
    takes("b", "acd").assert_wrong(TEXT, "wrong characters");
    takes("ab", "cd").assert_wrong(TEXT, "wrong position");
    takes("cd", "ab").assert_wrong(TEXT, "wrong position");
    takes("cb", "ad").assert_wrong(TEXT, "different orders");
    let again = typed()
        .deletes(1, 250, 2, deleted("bc"))
        .reads(1, "ad")
        .deletes(1, 500, 1, deleted("b"));
    again
        .final_read(1, shown("ad"))
        .assert_wrong(TEXT, "wrong characters");
}

#[test]
fn all_characters_are_distinct() {
    let total: u32 = CHARACTERS.iter().map(|(_, count)| count).sum();
    let all: BTreeSet<char> = (0..total.into()).filter_map(character).collect();
    assert_eq!(all.len(), total as usize);
    assert_eq!(character(total.into()), None);
    assert_eq!((character(0), character(61)), (Some('a'), Some('9')));
}
