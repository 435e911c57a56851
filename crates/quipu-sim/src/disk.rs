//! A node's disk: written records, durable records, and the effects that wait for them.

use std::collections::VecDeque;

use quipu_node::{Effect, Record};

/// One node's disk. The simulator reports when a sync has finished; the disk has no clock.
///
/// Records become durable in the order written. An effect after a record waits here until the record is durable, and
/// so does everything after it.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    durable: Vec<Record>,
    unsynced: VecDeque<Record>,
    /// Records made durable since the node started.
    synced: u64,
    /// Records written since the node started.
    written: u64,
    /// Effects with the number of the record they wait for.
    waiting: VecDeque<(u64, Effect)>,
}

impl Disk {
    /// Writes a record; its sync starts now.
    pub(crate) fn write(&mut self, record: Record) {
        self.unsynced.push_back(record);
        self.written += 1;
    }

    /// Returns an effect that may be carried out now. Keeps it if an earlier record is not durable yet.
    pub(crate) fn gate(&mut self, effect: Effect) -> Option<Effect> {
        if self.synced == self.written {
            return Some(effect);
        }
        self.waiting.push_back((self.written, effect));
        None
    }

    /// Marks the next record as durable. Returns the number of durable records, and the effects that were waiting for
    /// that record.
    pub(crate) fn synced(&mut self) -> (u64, Vec<Effect>) {
        self.durable.extend(self.unsynced.pop_front());
        self.synced += 1;

        let mut released = Vec::new();
        while let Some((_, effect)) = self
            .waiting
            .pop_front_if(|(record, _)| *record <= self.synced)
        {
            released.push(effect);
        }
        (self.synced, released)
    }

    /// Crashes the node: unsynced records and waiting effects are lost. Durable records remain for the next start.
    pub(crate) fn crash(&mut self) {
        *self = Self {
            durable: std::mem::take(&mut self.durable),
            ..Self::default()
        };
    }

    /// The durable records, as the next start finds them.
    pub(crate) fn recovered(&self) -> Vec<Record> {
        self.durable.clone()
    }
}
