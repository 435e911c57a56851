//! A subject that implements the older names of methods still takes effect.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_laws::{History, Law, OperationId, Operations, Past, Replica, Settings, Subject, check};

/// The largest number so far. Its mistake is that a delta claims to cover no operation.
#[derive(Clone)]
struct Maximum(u8);

impl Subject for Maximum {
    type Operation = u8;
    type Delta = u8;
    type View = u8;

    fn new(_: Replica) -> Self {
        Self(0)
    }

    fn alphabet() -> Vec<u8> {
        vec![1, 2]
    }

    fn edit(&mut self, number: &u8) -> Option<u8> {
        let is_larger = *number > self.0;
        self.receive(number);
        is_larger.then_some(*number)
    }

    fn receive(&mut self, delta: &u8) {
        self.0 = self.0.max(*delta);
    }

    fn pull(&mut self, other: &Self) {
        self.receive(&other.0);
    }

    fn view(&self) -> u8 {
        self.0
    }

    fn specification(past: Past<'_, u8>) -> u8 {
        let changes = past.iter().filter(|(_, record)| record.told);
        let numbers = changes.map(|(_, record)| record.operation);
        numbers.max().unwrap_or(0)
    }

    fn further() -> Vec<u8> {
        vec![9]
    }

    fn stands_for(_: &History<u8>, _: OperationId, _: &u8) -> Operations {
        Operations::NONE
    }

    fn news_for(&self, other: &Self) -> Option<u8> {
        Some(if self.0 > other.0 { self.0 } else { 0 })
    }

    fn as_the_oracle_says(&self) -> Result<(), String> {
        if self.0 > 9 {
            return Err("too large".into());
        }
        Ok(())
    }

    fn picture(&self) -> String {
        format!("up to {}", self.0)
    }
}

#[test]
fn the_new_methods_call_the_old_ones() {
    assert_eq!(Maximum::extra_operations(), [9]);
    assert_eq!(Maximum(2).delta_for(&Maximum(1)), Some(2));
    assert_eq!(Maximum(10).check_oracle(), Err("too large".into()));
    assert_eq!(Maximum(2).describe(), "up to 2");
}

#[test]
fn a_mistake_in_stands_for_is_found() {
    let failure = check::<Maximum>(&Settings::default()).expect_err("has a mistake");
    assert_eq!(failure.law, Law::Specification, "{failure}");
}
