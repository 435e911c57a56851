//! A mistake that shows only if two replicas share an id.

use std::collections::BTreeSet;

use quipu_laws::{Bounds, Law, Past, Replica, Settings, Subject, Weights, check, exhaust};

/// A log that is joined by union. If it is `STRICT`, its decoder rejects two entries with the same dot.
#[derive(Clone, Debug)]
struct Log<const STRICT: bool> {
    replica: Replica,
    /// The author, the author's counter, and the content of each entry.
    entries: BTreeSet<(Replica, usize, u8)>,
}

impl<const STRICT: bool> Subject for Log<STRICT> {
    type Operation = u8;
    type Delta = (Replica, usize, u8);
    type View = Vec<u8>;

    fn new(replica: Replica) -> Self {
        Self {
            replica,
            entries: BTreeSet::new(),
        }
    }

    fn alphabet() -> Vec<u8> {
        vec![1, 2]
    }

    fn edit(&mut self, content: &u8) -> Option<Self::Delta> {
        let last = self
            .entries
            .iter()
            .filter(|entry| entry.0 == self.replica)
            .map(|entry| entry.1)
            .max();
        let entry = (self.replica, last.unwrap_or(0) + 1, *content);
        self.entries.insert(entry);
        Some(entry)
    }

    fn receive(&mut self, entry: &Self::Delta) {
        self.entries.insert(*entry);
    }

    fn pull(&mut self, other: &Self) {
        self.entries.extend(&other.entries);
    }

    fn view(&self) -> Vec<u8> {
        let mut contents: Vec<u8> = self.entries.iter().map(|entry| entry.2).collect();
        contents.sort_unstable();
        contents
    }

    fn specification(past: Past<'_, u8>) -> Vec<u8> {
        let mut contents: Vec<u8> = past.iter().map(|(_, record)| record.operation).collect();
        contents.sort_unstable();
        contents
    }

    fn same(&self, other: &Self) -> bool {
        self.entries == other.entries
    }

    fn recode(&self) -> Result<Self, String> {
        let dots: BTreeSet<_> = self
            .entries
            .iter()
            .map(|(replica, number, _)| (replica, number))
            .collect();
        if STRICT && dots.len() < self.entries.len() {
            return Err("two entries of one name".into());
        }
        Ok(self.clone())
    }
}

fn shared_ids() -> Settings {
    Settings {
        weights: Weights::shared_ids(),
        executions: 100,
        ..Settings::default()
    }
}

#[test]
fn a_decoder_that_refuses_what_a_join_accepts_is_found_by_shared_ids_alone() {
    let unique_ids = Settings {
        executions: 200,
        ..Settings::default()
    };
    check::<Log<true>>(&unique_ids).expect("right as long as ids are used once");
    exhaust::<Log<true>>(Bounds {
        restarts: 1,
        ..Bounds::new(2, 2)
    })
    .expect("right as long as ids are used once");
    let failure = check::<Log<true>>(&shared_ids()).expect_err("two entries of one name");
    assert_eq!(failure.law, Law::ReadBack, "{failure}");
    assert!(
        failure
            .story
            .iter()
            .any(|step| step.contains("its id") || step.contains("same id")),
        "{failure}"
    );
    assert!(failure.story.len() <= 5, "{failure}");
}

#[test]
fn a_decoder_that_reads_both_entries_passes() {
    check::<Log<false>>(&shared_ids()).expect("every state is read back");
}
