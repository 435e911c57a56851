//! LRU and LFU data: the time of each key's last use, or the number of its uses, for eviction.
//!
//! While a [measure](Measure) is chosen, each cell of the table has a 4-byte *stamp* in a separate
//! array, like the field `lru` of an object in Redis. Most commands then cost one more write to memory.
//! Otherwise this costs nothing.

use super::Keyspace;

/// The number of stamps that are allocated together, when the first of their keys is used.
const BLOCK: usize = 4096;

/// The resolution of LRU stamps, in milliseconds. A minute has 600 units.
const UNIT_MS: u64 = 100;

/// The stamp of the moment at which the measure was chosen. Lower stamps are for restored keys, which can
/// have been idle for up to two years.
const START_STAMP: u32 = 600 * (1 << 20) + 1;

/// A key is reported to other sites at most once in this time, however often it is read.
const MINUTE_MS: u64 = 60_000;

/// Maximum number of keys in one report to other sites. The rest is dropped: a hot key is read
/// again.
const MAX_RECENTLY_READ: usize = 1000;

/// The count of a new key, so that it is not evicted before it can be used again. As in Redis.
const INITIAL_COUNT: u8 = 5;

/// The meaning of the stamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Measure {
    /// No stamps are kept.
    #[default]
    Nothing,
    /// LRU: the time of the last use.
    Time,
    /// LFU: a logarithmic count of uses that decays with time, as in Redis.
    Count,
}

/// The stamps of all cells. 0 stands for a key that was not used since the measure was chosen.
pub(crate) struct Uses {
    measure: Measure,
    /// `lfu-log-factor`: how slowly counts grow.
    factor: u32,
    /// `lfu-decay-time`: the minutes after which an unused key's count falls by one.
    decay: u32,
    /// True while commands do not count as uses.
    is_no_touch: bool,
    /// The time at which the measure was chosen. Stamps count from it.
    started_at: u64,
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
            started_at: 0,
            blocks: Vec::new(),
            recently_read: Vec::new(),
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    /// Returns these settings without any stamps, for a table whose keys are all new.
    pub(super) fn renewed(&mut self, now: u64) -> Self {
        let rng = self.rng.fork();
        Self {
            started_at: now,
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

    /// Returns the LRU stamp of a key. A key that was never used counts as used just before the measure was chosen.
    fn time(&self, cell: u32) -> u32 {
        match self.stamp(cell) {
            0 => START_STAMP - 1,
            stamp => stamp,
        }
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

    /// Returns the time since the measure was chosen, in units of `unit` milliseconds.
    fn age(&self, now: u64, unit: u64) -> u32 {
        u32::try_from(now.saturating_sub(self.started_at) / unit).unwrap_or(u32::MAX)
    }

    /// Returns the stamp of a time.
    fn time_at(&self, now: u64) -> u32 {
        self.age(now, UNIT_MS).saturating_add(START_STAMP)
    }

    /// Records a use of the key at a cell.
    fn record(&mut self, cell: u32, now: u64) {
        let stamp = match self.measure {
            Measure::Nothing => return,
            Measure::Time => self.time_at(now),
            Measure::Count => {
                let count = self.count(cell, now);
                let odds = u32::from(count.saturating_sub(INITIAL_COUNT))
                    .saturating_mul(self.factor)
                    .saturating_add(1);
                // The command that creates a key does not count.
                let grows = self.stamp(cell) != 0 && self.rng.u32(..odds) == 0;
                self.count_stamp(count.saturating_add(grows.into()), now)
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

    /// Returns the LFU stamp of a count at a time. Its low 8 bits have the count, and the others the minute.
    fn count_stamp(&self, count: u8, now: u64) -> u32 {
        // The stamp of a count is never 0, because its time begins with 1.
        self.age(now, MINUTE_MS).saturating_add(1) << 8 | u32::from(count)
    }

    /// Returns the count of a key, decayed since its last use.
    fn count(&self, cell: u32, now: u64) -> u8 {
        let [count, ..] = self.stamp(cell).to_le_bytes();
        let (count, since) = match self.stamp(cell) >> 8 {
            0 => (INITIAL_COUNT, 0),
            since => (count, since - 1),
        };

        let decrements = self
            .age(now, MINUTE_MS)
            .saturating_sub(since)
            .checked_div(self.decay)
            .unwrap_or(0);
        count.saturating_sub(u8::try_from(decrements).unwrap_or(u8::MAX))
    }
}

impl Keyspace {
    /// Returns true if uses of keys are recorded.
    #[inline]
    pub(crate) fn records_uses(&self) -> bool {
        self.uses.measure != Measure::Nothing
    }

    pub(crate) fn is_lfu(&self) -> bool {
        self.uses.measure == Measure::Count
    }

    /// Chooses what is recorded. A change of the measure resets all stamps.
    pub(crate) fn set_measure(&mut self, measure: Measure) {
        if measure != self.uses.measure {
            self.uses = Uses {
                measure,
                ..self.uses.renewed(self.now)
            };
        }
    }

    /// Records a use of a key, if it exists. Unlike a [read](Self::record_read), it is not reported to other sites.
    pub(crate) fn record_use(&mut self, key: &[u8]) {
        if let Some(cell) = self.find(key) {
            self.uses.record(cell, self.now);
        }
    }

    /// Applies `IDLETIME` (in seconds) or `FREQ` of `RESTORE` to a key. Under LFU only the count applies. Otherwise
    /// only the idle time does, which turns on the recording of times. Without an applicable option, this counts as a
    /// use.
    pub(crate) fn restore_uses(&mut self, key: &[u8], idle: Option<u64>, count: Option<u8>) {
        let Some(cell) = self.find(key) else { return };
        match (self.is_lfu(), idle, count) {
            (true, _, Some(count)) => self.uses.set(cell, self.uses.count_stamp(count, self.now)),
            (false, Some(idle), _) => {
                self.set_measure(Measure::Time);
                let idle = u32::try_from(idle.saturating_mul(1000 / UNIT_MS)).unwrap_or(u32::MAX);
                let stamp = self.uses.time_at(self.now).saturating_sub(idle).max(1);
                self.uses.set(cell, stamp);
            }
            _ => self.uses.record(cell, self.now),
        }
    }

    /// Records a read of a key. If that is its first use in this minute, also queues the key for the next report to
    /// other sites, unless the report is full.
    pub(crate) fn record_read(&mut self, key: &[u8]) {
        let Some(cell) = self.find(key) else { return };
        let before = self.uses.stamp(cell);
        self.uses.record(cell, self.now);

        let is_new = self.uses.minute_of(before) != self.uses.minute_of(self.uses.stamp(cell));
        if is_new && self.uses.recently_read.len() < MAX_RECENTLY_READ {
            self.uses.recently_read.push(key.to_vec());
        }
    }

    /// Takes the keys read here recently, each with its count, so that other sites do not evict them first.
    pub fn take_recent_reads(&mut self) -> Vec<(Vec<u8>, u8)> {
        let keys = std::mem::take(&mut self.uses.recently_read);
        let counts: Vec<u8> = keys.iter().map(|key| self.frequency(key)).collect();
        keys.into_iter().zip(counts).collect()
    }

    /// Records that keys were read at another site, which has [taken](Self::take_recent_reads) them with these counts.
    pub fn record_remote_reads(&mut self, keys: &[(impl AsRef<[u8]>, u8)]) {
        for (key, count) in keys {
            let Some(cell) = self.find(key.as_ref()) else {
                continue;
            };
            if self.is_lfu() {
                let count = self.uses.count(cell, self.now).max(*count);
                self.uses.set(cell, self.uses.count_stamp(count, self.now));
            } else {
                self.uses.record(cell, self.now);
            }
        }
    }

    /// Returns the eviction rank of a cell. The lowest is evicted first.
    pub(crate) fn eviction_rank(&self, cell: u32) -> u32 {
        match self.uses.measure {
            Measure::Count => self.uses.count(cell, self.now).into(),
            _ => self.uses.time(cell),
        }
    }

    /// Returns the milliseconds since a key was last used, or since recording began if it has not been used. Returns
    /// 0 unless the measure is [`Measure::Time`].
    pub(crate) fn idle_millis(&self, key: &[u8]) -> u64 {
        let stamp = self
            .find(key)
            .map_or(START_STAMP, |cell| self.uses.time(cell));
        let now = self.uses.time_at(self.now);
        if self.uses.measure == Measure::Time {
            u64::from(now.saturating_sub(stamp)) * UNIT_MS
        } else {
            0
        }
    }

    /// Returns the LFU count of a key, as `OBJECT FREQ` does.
    pub(crate) fn frequency(&self, key: &[u8]) -> u8 {
        self.find(key)
            .map_or(0, |cell| self.uses.count(cell, self.now))
    }

    /// Clears the stamp of a removed key, because its cell will be reused.
    pub(super) fn forget_uses(&mut self, cell: u32) {
        if self.uses.stamp(cell) != 0 {
            self.uses.set(cell, 0);
        }
    }

    /// Returns `lfu-log-factor` and `lfu-decay-time`.
    pub const fn lfu_settings(&self) -> [u32; 2] {
        [self.uses.factor, self.uses.decay]
    }

    /// Sets `lfu-log-factor` and `lfu-decay-time`.
    pub const fn set_lfu_settings(&mut self, [factor, decay]: [u32; 2]) {
        self.uses.factor = factor;
        self.uses.decay = decay;
    }

    /// Sets whether commands leave idle times and frequencies unchanged, for `CLIENT NO-TOUCH`.
    #[inline]
    pub const fn set_no_touch(&mut self, is_on: bool) {
        self.uses.is_no_touch = is_on;
    }

    /// Returns true while commands do not count as uses.
    pub(crate) const fn is_no_touch(&self) -> bool {
        self.uses.is_no_touch
    }
}
