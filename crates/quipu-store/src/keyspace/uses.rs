//! The time or number of uses of each key. They decide which key goes when memory is full.
//!
//! Each cell of the table has a stamp of 4 bytes, beside the table, and only while a [measure](Measure) is
//! chosen. Most commands cost one write to memory then, and nothing otherwise.

use super::Keyspace;

/// Stamps in a block. A block is allocated when the first of its keys is used.
const BLOCK: usize = 4096;

/// The unit of times, in milliseconds.
const UNIT: u64 = 100;

/// The stamp when the measure was chosen. Lower ones are for restored keys, idle for up to two years.
const BEGIN: u32 = 600 * (1 << 20) + 1;

/// Other sites hear of a key once in this time, however often it is read.
const MINUTE: u64 = 60_000;

/// Maximum number of keys that other sites hear of at a time. The rest is left out: a hot key comes again.
const MAX_RECENTLY_READ: usize = 1000;

/// The count that a new key begins with, so that it is not removed before it can be used again. As in Redis.
const NEW: u8 = 5;

/// The meaning of the stamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Measure {
    /// There are none.
    #[default]
    Nothing,
    /// The time of the last use.
    Time,
    /// A count of uses that grows ever more slowly, and falls with time: the algorithm of Redis.
    Count,
}

/// The stamps of all cells. 0 stands for a key that was not used since the measure was chosen.
pub(crate) struct Uses {
    measure: Measure,
    /// How slowly counts grow, and the minutes after which an unused key's count falls by one. The names are
    /// those of Redis: `lfu-log-factor` and `lfu-decay-time`.
    factor: u32,
    decay: u32,
    /// True while commands do not count as uses.
    is_no_touch: bool,
    began: u64,
    blocks: Vec<Vec<u32>>,
    /// Keys that were read here, for the first time within a minute.
    recently_read: Vec<Vec<u8>>,
    rng: fastrand::Rng,
}

impl Uses {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            measure: Measure::Nothing,
            factor: 10,
            decay: 1,
            is_no_touch: false,
            began: 0,
            blocks: Vec::new(),
            recently_read: Vec::new(),
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    /// Returns these settings without any stamps, for a table whose keys are all new.
    pub(super) fn renewed(&mut self, now: u64) -> Self {
        let rng = self.rng.fork();
        Self {
            began: now,
            blocks: Vec::new(),
            recently_read: Vec::new(),
            rng,
            ..*self
        }
    }

    fn stamp(&self, cell: u32) -> u32 {
        let cell = cell as usize;
        self.blocks
            .get(cell / BLOCK)
            .and_then(|block| block.get(cell % BLOCK))
            .copied()
            .unwrap_or(0)
    }

    /// Returns the stamp of a key's last use. Without one, it is from just before the measure was chosen.
    fn time(&self, cell: u32) -> u32 {
        Some(self.stamp(cell))
            .filter(|stamp| *stamp != 0)
            .unwrap_or(BEGIN - 1)
    }

    fn set(&mut self, cell: u32, stamp: u32) {
        let at = cell as usize / BLOCK;
        let cell = cell as usize % BLOCK;
        if at >= self.blocks.len() {
            self.blocks.resize(at + 1, Vec::new());
        }
        let block = &mut self.blocks[at];
        if block.is_empty() {
            *block = vec![0; BLOCK];
        }
        block[cell] = stamp;
    }

    /// Returns the time since the measure was chosen, in a unit of some milliseconds.
    fn age(&self, now: u64, unit: u64) -> u32 {
        u32::try_from(now.saturating_sub(self.began) / unit).unwrap_or(u32::MAX)
    }

    fn time_at(&self, now: u64) -> u32 {
        self.age(now, UNIT).saturating_add(BEGIN)
    }

    fn note(&mut self, cell: u32, now: u64) {
        let stamp = match self.measure {
            Measure::Nothing => return,
            Measure::Time => self.time_at(now),
            Measure::Count => {
                let count = self.count(cell, now);
                let slowness = u32::from(count.saturating_sub(NEW)) * self.factor + 1;
                // The command that makes a key does not count.
                let grows = self.stamp(cell) != 0 && self.rng.u32(..slowness) == 0;
                self.counted(count.saturating_add(grows.into()), now)
            }
        };
        self.set(cell, stamp);
    }

    /// Returns the number of the minute in which a stamp was made, or 0.
    fn minute_of(&self, stamp: u32) -> u32 {
        match self.measure {
            Measure::Count => stamp >> 8,
            _ => stamp.div_ceil(600),
        }
    }

    /// Returns the stamp of a count at a time.
    fn counted(&self, count: u8, now: u64) -> u32 {
        // The stamp of a count is never 0, because its time begins with 1.
        self.age(now, MINUTE).saturating_add(1) << 8 | u32::from(count)
    }

    /// Returns the count of a key, which has fallen since its last use.
    fn count(&self, cell: u32, now: u64) -> u8 {
        let [count, ..] = self.stamp(cell).to_le_bytes();
        let (count, since) = match self.stamp(cell) >> 8 {
            0 => (NEW, 0),
            since => (count, since - 1),
        };
        let falls = self
            .age(now, MINUTE)
            .saturating_sub(since)
            .checked_div(self.decay)
            .unwrap_or(0);
        count.saturating_sub(u8::try_from(falls).unwrap_or(u8::MAX))
    }
}

impl Keyspace {
    #[inline]
    pub(crate) fn notes_uses(&self) -> bool {
        self.uses.measure != Measure::Nothing
    }

    pub(crate) fn counts_uses(&self) -> bool {
        self.uses.measure == Measure::Count
    }

    /// Chooses what is noted. All keys begin anew.
    pub(crate) fn measure_uses(&mut self, measure: Measure) {
        if measure != self.uses.measure {
            self.uses = Uses {
                measure,
                ..self.uses.renewed(self.now)
            };
        }
    }

    pub(crate) fn note_use(&mut self, key: &[u8]) {
        if let Some(cell) = self.find(key) {
            self.uses.note(cell, self.now);
        }
    }

    /// Gives a restored key its idle time in seconds, or its count. Times are noted from then on.
    pub(crate) fn restore_uses(&mut self, key: &[u8], idle: Option<u64>, count: Option<u8>) {
        let Some(cell) = self.find(key) else { return };
        match (self.counts_uses(), idle, count) {
            (true, _, Some(count)) => self.uses.set(cell, self.uses.counted(count, self.now)),
            (false, Some(idle), _) => {
                self.measure_uses(Measure::Time);
                let idle = u32::try_from(idle.saturating_mul(1000 / UNIT)).unwrap_or(u32::MAX);
                self.uses.set(
                    cell,
                    self.uses.time_at(self.now).saturating_sub(idle).max(1),
                );
            }
            _ => self.uses.note(cell, self.now),
        }
    }

    /// Notes that a key was read, which other sites do not know otherwise.
    pub(crate) fn note_read(&mut self, key: &[u8]) {
        let Some(cell) = self.find(key) else { return };
        let before = self.uses.stamp(cell);
        self.uses.note(cell, self.now);
        let is_new = self.uses.minute_of(before) != self.uses.minute_of(self.uses.stamp(cell));
        if is_new && self.uses.recently_read.len() < MAX_RECENTLY_READ {
            self.uses.recently_read.push(key.to_vec());
        }
    }

    /// Takes the keys read here lately, each with its count, so that other sites do not evict them first.
    pub fn take_read(&mut self) -> Vec<(Vec<u8>, u8)> {
        let keys = std::mem::take(&mut self.uses.recently_read);
        let counts: Vec<u8> = keys.iter().map(|key| self.frequency(key)).collect();
        keys.into_iter().zip(counts).collect()
    }

    /// Notes that keys were read at another site, which has [taken](Self::take_read) them with these counts.
    pub fn note_read_elsewhere(&mut self, keys: &[(impl AsRef<[u8]>, u8)]) {
        for (key, count) in keys {
            let Some(cell) = self.find(key.as_ref()) else {
                continue;
            };
            if self.counts_uses() {
                let count = self.uses.count(cell, self.now).max(*count);
                self.uses.set(cell, self.uses.counted(count, self.now));
            } else {
                self.uses.note(cell, self.now);
            }
        }
    }

    /// Returns the rank of a cell among those that can be removed: the lowest goes first.
    pub(crate) fn rank(&self, cell: u32) -> u32 {
        match self.uses.measure {
            Measure::Count => self.uses.count(cell, self.now).into(),
            _ => self.uses.time(cell),
        }
    }

    /// Returns the milliseconds since a key was last used, or since the time began to count.
    pub(crate) fn idle(&self, key: &[u8]) -> u64 {
        let stamp = self.find(key).map_or(BEGIN, |cell| self.uses.time(cell));
        let now = self.uses.time_at(self.now);
        if self.uses.measure == Measure::Time {
            u64::from(now.saturating_sub(stamp)) * UNIT
        } else {
            0
        }
    }

    pub(crate) fn frequency(&self, key: &[u8]) -> u8 {
        self.find(key)
            .map_or(0, |cell| self.uses.count(cell, self.now))
    }

    /// Forgets the uses of a removed key, whose cell another one will get.
    pub(super) fn forget_uses(&mut self, cell: u32) {
        if self.uses.stamp(cell) != 0 {
            self.uses.set(cell, 0);
        }
    }

    /// Returns how slowly counts of uses grow, and the minutes after which they fall by one.
    pub const fn counting(&self) -> [u32; 2] {
        [self.uses.factor, self.uses.decay]
    }

    /// Sets `lfu-log-factor` and `lfu-decay-time`.
    pub const fn set_counting(&mut self, [factor, decay]: [u32; 2]) {
        self.uses.factor = factor;
        self.uses.decay = decay;
    }

    /// Keeps the next commands from changing idle times and frequencies, as `CLIENT NO-TOUCH` does.
    #[inline]
    pub const fn set_no_touch(&mut self, is_on: bool) {
        self.uses.is_no_touch = is_on;
    }

    /// Returns true while commands do not count as uses.
    pub(crate) const fn is_no_touch(&self) -> bool {
        self.uses.is_no_touch
    }
}
