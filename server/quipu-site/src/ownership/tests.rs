use super::OwnershipEffect::{Close, FindSuccessor, HandOver, Open, Read, Resume, Stop, Write};
use super::*;

const SHARD: ShardView = ShardView {
    has_caught_up: true,
    follows_log: true,
    cluster: 1,
};

/// Processes that hold the ranges 0 and 1 of three. Their announcements never change.
struct Holders {
    all: Vec<(Ownership, ProcessView)>,
    stored: (Option<Layout>, u64),
    /// The results of all reads and of all writes, if they fail.
    read_failure: Option<LayoutFailure>,
    write_failure: Option<LayoutFailure>,
}

impl Holders {
    fn new(count: u64) -> Self {
        let announcement = |id| RangeAnnouncement {
            address: format!("host{id}:1"),
            served: vec![0, 1],
            held: vec![0, 1],
            is_in_region: true,
        };
        let process = |id| {
            let start = MachineStart {
                id,
                address: announcement(id).address,
                hold_flag: Some([0, 1].into()),
                ..MachineStart::default()
            };
            let settings = OwnershipSettings {
                count: 3,
                start,
                plan: vec![vec![0, 1]],
                index: 0,
                has_shared_log: true,
                is_witness: false,
                read_interval: 1,
            };
            let view = ProcessView {
                shards: [(0, SHARD), (1, SHARD)].into(),
                others: (0..count)
                    .filter(|other| *other != id)
                    .map(announcement)
                    .collect(),
                ..ProcessView::default()
            };
            (Ownership::new(settings), view)
        };

        let mut holders = Self {
            all: (0..count).map(process).collect(),
            stored: (None, 0),
            read_failure: None,
            write_failure: None,
        };
        for at in (0..holders.all.len()).chain([0]) {
            assert_eq!(holders.run(at), []);
        }
        holders
    }

    /// Sets the wanted ranges of a process, and runs it.
    fn hold(&mut self, at: usize, ranges: &[u16]) -> Vec<OwnershipEffect> {
        let (ownership, view) = &mut self.all[at];
        ownership
            .set_wanted(ranges.iter().copied().collect(), view)
            .unwrap();
        self.run(at)
    }

    fn run(&mut self, at: usize) -> Vec<OwnershipEffect> {
        (0..3)
            .flat_map(|_| self.step(at, OwnershipEvent::Tick))
            .collect()
    }

    fn end_hand_over(&mut self, at: usize) -> Vec<OwnershipEffect> {
        self.step(at, OwnershipEvent::HandedOver(Ok(())))
    }

    /// Passes an event, answers the requests that follow, and returns the effects on shards.
    fn step(&mut self, at: usize, event: OwnershipEvent) -> Vec<OwnershipEffect> {
        let (ownership, view) = &mut self.all[at];
        view.now += 1;

        let mut effects = Vec::new();
        for effect in ownership.step(event, view) {
            let answer = match effect {
                Read => OwnershipEvent::Read(
                    self.read_failure
                        .clone()
                        .map_or(Ok(self.stored.clone()), Err),
                ),
                Write(revision, layout) => OwnershipEvent::Written(self.write(revision, layout)),
                FindSuccessor(_) => OwnershipEvent::SuccessorFound(Ok(true)),
                OwnershipEffect::Warn(_) | OwnershipEffect::MarkAssigned => continue,
                other => {
                    effects.push(other);
                    continue;
                }
            };
            effects.extend(self.step(at, answer));
        }
        effects
    }

    fn write(&mut self, revision: u64, layout: Layout) -> Result<bool, LayoutFailure> {
        if let Some(failure) = &self.write_failure {
            return Err(failure.clone());
        }
        self.stored = (Some(layout), revision + 1);
        Ok(true)
    }
}

fn timeout() -> LayoutFailure {
    LayoutFailure::Unavailable("timeout".to_owned())
}

fn denial() -> LayoutFailure {
    LayoutFailure::Denied("denied".to_owned())
}

#[test]
fn no_range_moves_until_a_failed_layout_works_again() {
    for failures in [(Some(timeout()), None), (None, Some(timeout()))] {
        let mut holders = Holders::new(2);
        (holders.read_failure, holders.write_failure) = failures;
        assert_eq!(holders.hold(0, &[0]), []);
        assert_eq!(holders.hold(1, &[0, 1, 2]), []);
        assert_eq!(holders.all[0].0.layout_failure(), Some(&timeout()));

        (holders.read_failure, holders.write_failure) = (None, None);
        assert_eq!(holders.run(0), [HandOver(1)]);
        assert_eq!(holders.run(1), [Open(2)]);
    }
}

#[test]
fn an_account_without_access_moves_ranges_by_announcements() {
    for (served, end) in [(vec![0, 1], Close(1)), (vec![0], Resume(1))] {
        let mut holders = Holders::new(2);
        holders.read_failure = Some(denial());
        assert_eq!(holders.hold(0, &[0]), [HandOver(1)]);

        holders.all[0].1.others[0].served = served;
        assert_eq!(holders.end_hand_over(0), [end]);
    }
}

#[test]
fn only_a_denial_lets_a_log_begin_without_the_layout() {
    assert!(admits(Err(timeout()), 0, 2).is_err());
    assert!(check_can_found(Err(timeout())).is_err());
    assert_eq!(admits(Err(denial()), 0, 2), Ok(false));
    assert_eq!(check_can_found(Err(denial())), Ok(()));
}

#[test]
fn a_failure_during_the_hand_over_keeps_the_range() {
    let mut holders = Holders::new(2);
    assert_eq!(holders.hold(0, &[0]), [HandOver(1)]);
    holders.read_failure = Some(timeout());
    holders.run(0);
    assert_eq!(holders.end_hand_over(0), [Resume(1)]);
}

#[test]
fn the_later_of_two_drains_is_called_off() {
    let mut holders = Holders::new(2);
    assert_eq!(holders.hold(0, &[]), [HandOver(0)]);
    assert_eq!(holders.hold(1, &[]), []);
    assert_eq!(holders.all[1].0.wanted(), &[0, 1].into());

    assert_eq!(holders.end_hand_over(0), [Close(0)]);
    holders.all[0].1.shards.remove(&0);
    assert_eq!(holders.run(0), [HandOver(1)]);
    assert_eq!(holders.end_hand_over(0), []);
    assert_eq!(holders.run(0), [Stop]);

    // The last announcement of the drained process has not arrived.
    assert_eq!(holders.hold(1, &[0]), []);
}

#[test]
fn a_dead_holder_and_a_leaving_one_make_no_keeper() {
    let mut holders = Holders::new(3);
    assert_eq!(holders.hold(1, &[0]), [HandOver(1)]);
    holders.all[0].1.others.pop();
    assert_eq!(holders.hold(0, &[0]), []);
}

#[test]
fn a_range_that_is_being_deleted_is_not_promised_again() {
    let mut holders = Holders::new(2);
    holders.hold(0, &[0]);
    assert_eq!(holders.end_hand_over(0), [Close(1)]);
    holders.hold(0, &[0, 1]);
    assert_eq!(holders.hold(1, &[0]), []);
}

#[test]
fn a_write_without_a_reply_is_fenced_by_another_one() {
    let mut holders = Holders::new(2);
    holders.write_failure = Some(timeout());
    holders.hold(0, &[0]);
    holders.write_failure = None;

    let (layout, revision) = holders.stored.clone();
    holders.hold(0, &[0, 1]);
    assert_eq!(holders.stored, (layout, revision + 1));
}

#[test]
fn a_holder_that_the_layout_lacks_is_no_keeper() {
    let mut holders = Holders::new(2);
    holders.stored = (None, 0);
    assert_eq!(holders.hold(0, &[0]), []);
}
