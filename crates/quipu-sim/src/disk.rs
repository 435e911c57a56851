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
    synced_count: u64,
    /// Records written since the node started.
    written_count: u64,
    /// Effects with the number of the record they wait for.
    waiting: VecDeque<(u64, Effect)>,
}

impl Disk {
    /// Writes a record; its sync starts now.
    pub(crate) fn write(&mut self, record: Record) {
        self.unsynced.push_back(record);
        self.written_count += 1;
    }

    /// Returns the effect if it may be carried out now. If an earlier record is not durable yet, holds the effect until
    /// [`Disk::finish_sync`] releases it.
    pub(crate) fn pass_or_hold(&mut self, effect: Effect) -> Option<Effect> {
        if self.synced_count == self.written_count {
            return Some(effect);
        }
        self.waiting.push_back((self.written_count, effect));
        None
    }

    /// Marks the oldest unsynced record as durable. Returns the number of records made durable since the node started,
    /// and the effects that were waiting for that record.
    pub(crate) fn finish_sync(&mut self) -> (u64, Vec<Effect>) {
        self.durable.extend(self.unsynced.pop_front());
        self.synced_count += 1;

        let mut released = Vec::new();
        while let Some((_, effect)) = self
            .waiting
            .pop_front_if(|(record, _)| *record <= self.synced_count)
        {
            released.push(effect);
        }
        (self.synced_count, released)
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
