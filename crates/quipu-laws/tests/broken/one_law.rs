//! For each law, a type that breaks this law and, as far as possible, no other.

use std::collections::BTreeSet;

use quipu_laws::{Failure, Law, Past, Replica, Settings, Subject, Weights, check};

/// All laws but [`Law::ReadBack`], which `shared_id.rs` tests. This file refers to a law by its index here, because a
/// const parameter cannot be an enum.
const LAWS: [Law; 18] = [
    Law::Specification,
    Law::EqualKnowledge,
    Law::DeltaIsTheChange,
    Law::NoDeltaNoChange,
    Law::Inflationary,
    Law::Commutative,
    Law::Associative,
    Law::Idempotent,
    Law::BottomIsNeutral,
    Law::NoNews,
    Law::Difference,
    Law::Includes,
    Law::Recode,
    Law::DeltasMakeTheState,
    Law::Convergence,
    Law::OfItsOwn,
    Law::NoPanic,
    Law::Oracle,
];

/// A grow-only set of dots that breaks the law `LAWS[LAW]`.
#[derive(Clone, Debug)]
struct Breaks<const LAW: usize> {
    replica: Replica,
    dots: Dots,
    /// A value that should not be part of the state. Its meaning depends on the law.
    mark: u8,
}

type Dots = BTreeSet<(Replica, u8)>;

const NO_MARK: u8 = u8::MAX;

impl<const LAW: usize> Breaks<LAW> {
    const BROKEN: Law = LAWS[LAW];

    fn highest_counter(&self, replica: Replica) -> u8 {
        self.dots
            .iter()
            .filter(|dot| dot.0 == replica)
            .map(|dot| dot.1)
            .max()
            .unwrap_or(0)
    }

    /// Keeps the first known value of `mark`, which differs between observers.
    fn keep_first_mark(&mut self, other: u8) {
        if self.mark == NO_MARK {
            self.mark = other;
        }
    }

    /// Keeps the winner of two values of `mark`, as in rock-paper-scissors. This is commutative, but not associative.
    fn keep_stronger_mark(&mut self, other: u8) {
        if self.mark == NO_MARK || (other != NO_MARK && other == (self.mark + 1) % 3) {
            self.mark = other;
        }
    }
}

impl<const LAW: usize> Subject for Breaks<LAW> {
    type Operation = ();
    type Delta = Dots;
    type View = usize;

    const PULLS: bool = !matches!(Self::BROKEN, Law::Convergence);

    fn new(replica: Replica) -> Self {
        Self {
            replica,
            dots: Dots::new(),
            mark: NO_MARK,
        }
    }

    fn alphabet() -> Vec<()> {
        vec![()]
    }

    fn edit(&mut self, (): &()) -> Option<Dots> {
        let dot = (self.replica, self.highest_counter(self.replica) + 1);
        assert!(
            Self::BROKEN != Law::NoPanic || dot.1 < 3,
            "three is too many"
        );
        let delta = Dots::from([dot]);
        self.receive(&delta);
        match Self::BROKEN {
            Law::DeltaIsTheChange => Some(Dots::new()),
            Law::NoDeltaNoChange => None,
            _ => Some(delta),
        }
    }

    fn receive(&mut self, delta: &Dots) {
        let author = delta.first().map_or(NO_MARK, |dot| dot.0.node);
        let in_order = delta
            .iter()
            .all(|dot| dot.1 == self.highest_counter(dot.0) + 1);
        match Self::BROKEN {
            Law::DeltasMakeTheState if !in_order => return,
            Law::Inflationary => self.dots.clear(),
            Law::NoNews if delta.is_empty() => self.dots.clear(),
            Law::EqualKnowledge => self.mark = self.mark.wrapping_add(1),
            Law::Commutative | Law::Convergence => self.keep_first_mark(author),
            Law::Associative => self.keep_stronger_mark(author),
            _ => {}
        }
        self.dots.extend(delta);
    }

    fn pull(&mut self, other: &Self) {
        match Self::BROKEN {
            Law::Idempotent if self.dots == other.dots && !self.dots.is_empty() => {
                self.mark = self.mark.wrapping_add(1);
            }
            Law::EqualKnowledge => {
                self.mark = self
                    .mark
                    .wrapping_add(1)
                    .max(other.mark.wrapping_add(1))
                    .wrapping_sub(1);
            }
            Law::BottomIsNeutral if other.dots.is_empty() && self.dots.len() > 1 => {
                self.dots.clear();
            }
            Law::Commutative => self.keep_first_mark(other.mark),
            Law::Associative => self.keep_stronger_mark(other.mark),
            _ => {}
        }
        self.dots.extend(&other.dots);
    }

    /// Returns 0, so that only the other laws can find the mistake. To break the specification, returns the number of
    /// dots, but at most 2.
    fn view(&self) -> usize {
        if Self::BROKEN == Law::Specification {
            self.dots.len().min(2)
        } else {
            0
        }
    }

    fn specification(past: Past<'_, ()>) -> usize {
        if Self::BROKEN == Law::Specification {
            past.iter().count()
        } else {
            0
        }
    }

    /// An oracle that only counts to two.
    fn check_oracle(&self) -> Result<(), String> {
        let wrong = Self::BROKEN == Law::Oracle && self.dots.len() > 2;
        if wrong {
            Err("two, says the oracle".into())
        } else {
            Ok(())
        }
    }

    fn same(&self, other: &Self) -> bool {
        self.dots == other.dots && self.mark == other.mark
    }

    fn recode(&self) -> Result<Self, String> {
        if Self::BROKEN == Law::Recode {
            Err("no such encoding".into())
        } else {
            Ok(self.clone())
        }
    }

    fn delta_for(&self, other: &Self) -> Option<Dots> {
        match Self::BROKEN {
            Law::Difference => Some(Dots::new()),
            Law::NoNews => Some(self.dots.difference(&other.dots).copied().collect()),
            _ => None,
        }
    }

    fn includes(&self, other: &Self) -> Option<bool> {
        (Self::BROKEN == Law::Includes).then_some(self.dots.len() >= other.dots.len())
    }

    fn own_laws(&self, _: &Self) -> Result<(), String> {
        if Self::BROKEN == Law::OfItsOwn {
            Err("no two states are alike".into())
        } else {
            Ok(())
        }
    }
}

/// The failure that a hundred executions with these weights find.
fn failure<const LAW: usize>(weights: Weights) -> Failure {
    let settings = Settings {
        weights,
        executions: 100,
        ..Settings::default()
    };
    check::<Breaks<LAW>>(&settings).expect_err("breaks a law")
}

fn assert_found<const LAW: usize>(weights: Weights) {
    let failure = failure::<LAW>(weights);
    assert_eq!(failure.law, LAWS[LAW], "{failure}");
}

/// Only local operations, so that replicas know nothing of one another until the laws join them.
fn only_edits() -> Weights {
    Weights {
        edit: 1,
        pull: 0,
        deliver: 0,
        group: 0,
        news: 0,
        recode: 0,
        restart: 0,
        restore: 0,
        rewind: 0,
        copy: 0,
        partition: 0,
    }
}

#[test]
fn laws_checked_after_each_step_detect_their_violations() {
    assert_found::<0>(Weights::default());
    assert_found::<1>(Weights {
        deliver: 4,
        ..only_edits()
    });
    assert_found::<2>(Weights::default());
    assert_found::<3>(Weights::default());
    assert_found::<4>(Weights::default());
    assert_found::<12>(Weights::default());
    assert_found::<16>(Weights::default());
    assert_found::<17>(Weights::default());
}

#[test]
fn laws_checked_on_reached_states_detect_their_violations() {
    assert_found::<5>(only_edits());
    assert_found::<6>(only_edits());
    assert_found::<7>(only_edits());
    assert_found::<8>(only_edits());
    assert_found::<9>(only_edits());
    assert_found::<10>(only_edits());
    assert_found::<11>(only_edits());
    assert_found::<15>(only_edits());
}

#[test]
fn laws_checked_at_the_end_detect_their_violations() {
    assert_found::<13>(only_edits());
    assert_found::<14>(only_edits());
}

#[test]
fn the_laws_on_states_can_be_left_out() {
    let settings = Settings {
        weights: only_edits(),
        laws_on_states: false,
        executions: 10,
        ..Settings::default()
    };
    check::<Breaks<15>>(&settings).expect("a law of its own is a law of two states");
}

#[test]
fn a_failure_shows_a_short_execution() {
    let story = failure::<0>(Weights::default()).to_string();
    let lines: Vec<&str> = story.lines().collect();
    assert_eq!(lines[0], "broken: a replica shows what its history says");
    assert!(
        lines[1].starts_with("  it shows 2, its history says 3"),
        "{story}"
    );
    // Three operations must meet somewhere; three of one replica are the shortest way.
    assert!(
        lines[2].starts_with("after these steps (3, shrunk from "),
        "{story}"
    );
    assert!(lines.last().unwrap().ends_with(" -- --include-ignored"));
    assert!(
        lines.last().unwrap().contains("QUIPU_LAWS_SEED="),
        "{story}"
    );
}

#[test]
fn the_seed_of_a_failure_reproduces_it() {
    let first = failure::<0>(Weights::default());
    let settings = Settings {
        seed: first.seed.unwrap(),
        executions: 1,
        ..Settings::default()
    };
    let again = check::<Breaks<0>>(&settings).unwrap_err();
    assert_eq!((again.story, again.detail), (first.story, first.detail));
}
