//! The amounts of the open counts of a key, packed. While a site is away, every count stays open.
//!
//! A run takes a few bytes for each increment, because its keys and members are numbers in a dictionary. Runs are
//! found by their dots, in *pages* that belong to one incarnation. Settling a stable page drops it whole.
//!
//! A dictionary only grows, and is dropped with its *generation*. New runs go to a second generation once the first
//! one begins to settle.

use std::collections::VecDeque;

use super::amounts::{Amounts, CounterName, RunAmount};
use crate::causal::{Dot, Incarnation};
use crate::collections::name::Name;
use crate::collections::{CopyOnWrite, Table, memory};
use crate::number::Number;
use crate::types::counter::retention::IdBudget;
use crate::varint;

/// Maximum number of runs in a page, which is searched linearly.
const PAGE_RUNS: usize = 256;

/// The amounts of runs, by the dot of each run.
#[derive(Clone)]
pub(super) struct OpenRuns {
    /// At most two, the older one first.
    generations: Vec<CountGeneration>,
    seed: u64,
}

#[derive(Clone)]
struct CountGeneration {
    /// The members, and the keys with the kind and the position of their increment.
    words: Table<()>,
    /// The pages of each incarnation that has any, in ascending order.
    pages: Vec<(Incarnation, VecDeque<CountPage>)>,
    /// The memory of the long words and of the runs, in bytes.
    bytes: usize,
    is_settling: bool,
}

/// The runs whose change numbers lie between `base` and that of the next page, in any order.
#[derive(Clone)]
struct CountPage {
    base: u64,
    /// The lowest and the highest number.
    min: u64,
    max: u64,
    len: usize,
    /// Each run is its number minus `base`, its length, and its amounts.
    runs: CopyOnWrite<Vec<u8>>,
}

impl OpenRuns {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            generations: Vec::new(),
            seed,
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.generations.is_empty()
    }

    pub(super) fn get(&self, dot: Dot) -> Option<Amounts> {
        self.generations.iter().find_map(|it| it.get(dot))
    }

    /// Adds a run that is not there yet.
    pub(super) fn insert(&mut self, dot: Dot, amounts: &Amounts) {
        if matches!(
            &self.generations[..],
            [] | [CountGeneration {
                is_settling: true,
                ..
            }]
        ) {
            self.generations.reserve_exact(1);
            self.generations.push(CountGeneration {
                words: Table::new(self.seed),
                pages: Vec::new(),
                bytes: 0,
                is_settling: false,
            });
        }
        if let Some(generation) = self.generations.last_mut() {
            generation.insert(dot, amounts);
        }
    }

    pub(super) fn remove(&mut self, dot: Dot) -> Option<Amounts> {
        let amounts = self.generations.iter_mut().find_map(|it| it.remove(dot))?;
        self.tidy();
        Some(amounts)
    }

    /// Drops stable runs. If a change is stable, the earlier ones of its incarnation must be stable too.
    pub(super) fn settle(&mut self, is_stable: &dyn Fn(Dot) -> bool, budget: &mut IdBudget) {
        for generation in &mut self.generations {
            generation.settle(is_stable, budget);
        }
        self.tidy();
    }

    pub(super) fn memory(&self) -> usize {
        let contents: usize = self.generations.iter().map(CountGeneration::memory).sum();
        memory::of_vec(&self.generations) + contents
    }

    /// Makes the runs copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        for generation in &mut self.generations {
            generation.words.share();
            for page in generation.pages.iter_mut().flat_map(|(_, pages)| pages) {
                page.runs.share();
            }
        }
    }

    fn tidy(&mut self) {
        self.generations.retain_mut(|generation| {
            generation.pages.retain(|(_, pages)| !pages.is_empty());
            !generation.pages.is_empty()
        });
        self.generations.shrink_to_fit();
    }
}

impl CountGeneration {
    fn get(&self, dot: Dot) -> Option<Amounts> {
        let (author, at) = self.find_page(dot)?;
        let mut runs = self.pages[author].1[at].iter();
        let (_, packed) = runs.find(|(number, _)| *number == dot.number())?;
        Some(self.unpack(dot, packed))
    }

    fn insert(&mut self, dot: Dot, amounts: &Amounts) {
        let packed = self.pack(dot, amounts);
        let author = self.find_author(dot).unwrap_or_else(|| {
            self.pages.reserve_exact(1);
            self.pages
                .push((dot.incarnation(), VecDeque::with_capacity(1)));
            self.pages.len() - 1
        });
        let pages = &mut self.pages[author].1;

        // A snapshot has the runs in any order, so a new page also takes the unused numbers below this one.
        let number = dot.number();
        let mut next = pages.partition_point(|page| page.base <= number);
        let base = match next.checked_sub(1).and_then(|at| pages.get_mut(at)) {
            None => Some(0),
            Some(full) if full.len >= PAGE_RUNS && full.max < number => {
                full.runs.shrink_to_fit();
                Some(full.max + 1)
            }
            Some(_) => None,
        };
        if let Some(base) = base {
            pages.insert(next, CountPage::of(base, []));
            next += 1;
        }

        let page = &mut pages[next - 1];
        self.bytes -= page.runs.len();
        page.push(number, &packed);
        let upper = (page.len > PAGE_RUNS).then(|| page.split_off());
        self.bytes += page.runs.len();
        if let Some(upper) = upper {
            self.bytes += upper.runs.len();
            pages.insert(next, upper);
        }
    }

    fn remove(&mut self, dot: Dot) -> Option<Amounts> {
        let amounts = self.get(dot)?;
        let (author, at) = self.find_page(dot)?;
        let pages = &mut self.pages[author].1;
        self.bytes -= pages[at].retain(|number| number != dot.number());
        if pages[at].len == 0 {
            pages.remove(at);
        }
        Some(amounts)
    }

    fn settle(&mut self, is_stable: &dyn Fn(Dot) -> bool, budget: &mut IdBudget) {
        for (incarnation, pages) in &mut self.pages {
            let is_stable = |number| is_stable(Dot::decoded(*incarnation, number));
            while let Some(page) = pages.front_mut()
                && is_stable(page.min)
                && budget.spend(IdBudget::CHANGE)
            {
                self.is_settling = true;
                if is_stable(page.max) {
                    self.bytes -= page.runs.len();
                    pages.pop_front();
                } else {
                    budget.spend(IdBudget::READ * page.len);
                    self.bytes -= page.retain(|number| !is_stable(number));
                }
            }
        }
    }

    fn memory(&self) -> usize {
        let pages: usize = self.pages.iter().map(|(_, pages)| pages.capacity()).sum();
        self.words.memory(0, |()| 0)
            + memory::of_vec(&self.pages)
            + pages * size_of::<CountPage>()
            + self.bytes
    }

    fn find_author(&self, dot: Dot) -> Option<usize> {
        self.pages
            .iter()
            .position(|(of, _)| *of == dot.incarnation())
    }

    /// Returns the indexes of the incarnation and of the page that may have a run.
    fn find_page(&self, dot: Dot) -> Option<(usize, usize)> {
        let author = self.find_author(dot)?;
        let pages = &self.pages[author].1;
        let at = pages
            .partition_point(|page| page.min <= dot.number())
            .checked_sub(1)?;
        (dot.number() <= pages[at].max).then_some((author, at))
    }

    /// Encodes each increment as the word of its key, that of its member if it has one, and its amount. The lowest bit of
    /// the first word stands for the amount 1.
    fn pack(&mut self, dot: Dot, amounts: &Amounts) -> Vec<u8> {
        let (mut packed, mut word) = (Vec::with_capacity(32), Vec::with_capacity(64));
        for amount in amounts.iter() {
            let RunAmount {
                number,
                counter,
                by,
                ..
            } = &amount;
            word.clear();
            word.push(amount.tag());
            varint::write(&mut word, dot.number().wrapping_sub(*number));
            word.extend_from_slice(counter.key);

            let is_one = by.as_integer() == Some(1);
            varint::write(&mut packed, self.number_of(&word) << 1 | u64::from(is_one));
            if counter.kind.has_member() {
                varint::write(&mut packed, self.number_of(counter.member));
            }
            if !is_one {
                by.pack_short(&mut packed);
            }
        }
        packed
    }

    fn unpack(&self, dot: Dot, mut packed: &[u8]) -> Amounts {
        let word_at = |number| Some(self.words.at(u32::try_from(number).ok()?)?.0);
        let mut next = || {
            let first = varint::read(&mut packed)?;
            let (tag, mut key) = word_at(first >> 1)?.split_first()?;
            let (kind, is_write) = RunAmount::decode_tag(*tag)?;
            let number = dot.number().wrapping_sub(varint::read(&mut key)?);
            let member = if kind.has_member() {
                word_at(varint::read(&mut packed)?)?
            } else {
                &[]
            };
            let by = if first & 1 == 1 {
                1.into()
            } else {
                Number::unpack_short(&mut packed)
            };
            let counter = CounterName { kind, key, member };
            Some(RunAmount {
                number,
                counter,
                by,
                is_write,
            })
        };

        let mut amounts = Amounts::default();
        while let Some(amount) = next() {
            amounts.push(&amount);
        }
        amounts
    }

    /// Returns the number of a word, and adds it to the dictionary if it is new.
    fn number_of(&mut self, word: &[u8]) -> u64 {
        let add = || self.bytes += Name::memory(word);
        self.words.find_or_insert(word, add).into()
    }
}

impl CountPage {
    fn of<'a>(base: u64, runs: impl IntoIterator<Item = (u64, &'a [u8])>) -> Self {
        let mut page = Self {
            base,
            min: u64::MAX,
            max: 0,
            len: 0,
            runs: CopyOnWrite::default(),
        };
        for (number, packed) in runs {
            page.push(number, packed);
        }
        page.runs.shrink_to_fit();
        page
    }

    fn push(&mut self, number: u64, packed: &[u8]) {
        varint::write(&mut self.runs, number - self.base);
        varint::write(&mut self.runs, packed.len() as u64);
        self.runs.extend_from_slice(packed);
        self.min = self.min.min(number);
        self.max = self.max.max(number);
        self.len += 1;
    }

    /// Keeps the runs whose numbers pass a test, and returns the bytes that this has freed.
    fn retain(&mut self, keep: impl Fn(u64) -> bool) -> usize {
        let before = self.runs.len();
        *self = Self::of(self.base, self.iter().filter(|(number, _)| keep(*number)));
        before - self.runs.len()
    }

    /// Moves the upper half of the runs to a new page.
    fn split_off(&mut self) -> Self {
        let mut runs: Vec<_> = self.iter().collect();
        runs.sort_unstable_by_key(|(number, _)| *number);
        let (lower, upper) = runs.split_at(runs.len() / 2);
        let upper = Self::of(upper[0].0, upper.iter().copied());
        *self = Self::of(self.base, lower.iter().copied());
        upper
    }

    /// Returns the number and the packed amounts of each run.
    fn iter(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let mut rest = &self.runs[..];
        std::iter::from_fn(move || {
            let number = self.base + varint::read(&mut rest)?;
            let length = usize::try_from(varint::read(&mut rest)?).ok()?;
            Some((number, rest.split_off(..length)?))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::transaction::CounterKind;

    fn amounts_of(dot: Dot) -> Amounts {
        let mut amounts = Amounts::default();
        let name = "n".repeat(usize::try_from(dot.number() % 40).unwrap());
        for (kind, member, by) in [
            (CounterKind::String, "", "1"),
            (CounterKind::Field, &name, "-0.125"),
            (CounterKind::Score, "", "1e25"),
        ] {
            let (key, member) = (name.as_bytes(), member.as_bytes());
            amounts.push(&RunAmount {
                number: dot.number() - 1,
                counter: CounterName { kind, key, member },
                by: Number::parse(by.as_bytes()).unwrap(),
                is_write: kind == CounterKind::Score,
            });
        }
        amounts
    }

    #[test]
    fn runs_in_any_order_stay_until_they_are_removed_or_stable() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut runs, mut model) = (OpenRuns::new(7), BTreeMap::new());
        for step in 1..=6000 {
            let dot = Dot::new(rng.u16(..2), step / 2 + rng.u64(1..1500));
            assert_eq!(runs.get(dot).as_ref(), model.get(&dot));
            if let Some(amounts) = model.remove(&dot) {
                assert_eq!(runs.remove(dot), Some(amounts));
            } else {
                runs.insert(dot, &amounts_of(dot));
                model.insert(dot, amounts_of(dot));
            }

            if step % 500 == 0 {
                let is_stable = |dot: Dot| dot.number() < step / 2 + 200;
                runs.settle(&is_stable, &mut IdBudget::after(0));
                model.retain(|dot, _| !is_stable(*dot));
            }
        }

        assert!(
            model
                .iter()
                .all(|(dot, amounts)| runs.get(*dot).as_ref() == Some(amounts))
        );
        runs.settle(&|_| true, &mut IdBudget::after(0));
        assert_eq!(runs.memory(), 0);
    }

    #[test]
    fn the_dictionary_stays_small_although_some_run_is_always_open() {
        let mut runs = OpenRuns::new(7);
        for number in 1..2000_u64 {
            let mut amounts = Amounts::default();
            let key = &number.to_le_bytes();
            let counter = CounterName {
                kind: CounterKind::String,
                key,
                member: &[],
            };
            amounts.push(&RunAmount {
                number,
                counter,
                by: 1.into(),
                is_write: false,
            });

            runs.insert(Dot::new(0, number), &amounts);
            runs.settle(&|dot| dot.number() + 10 < number, &mut IdBudget::after(0));
            assert!(runs.memory() < 4000, "{} bytes", runs.memory());
        }
    }
}
