//! Checks random list commands against a `Vec` as the model, and that a site which receives the changes converges.

use crate::testing::{call, pass, store};
use crate::{Receipt, Reply, Store};

/// A store with the list `l`, and the model of that list.
struct Pair {
    store: Store,
    list: Vec<Vec<u8>>,
    rng: fastrand::Rng,
    /// The number of distinct values that commands choose from, and how often a value repeats its digits at most.
    values: (u16, usize),
}

fn bulk(value: Option<&Vec<u8>>) -> Reply {
    value.map_or(Reply::Null, |value| Reply::Bulk(value.clone()))
}

fn array(values: &[Vec<u8>]) -> Reply {
    Reply::Array(
        values
            .iter()
            .map(|value| Reply::Bulk(value.clone()))
            .collect(),
    )
}

fn integer(number: usize) -> Reply {
    Reply::Integer(i64::try_from(number).unwrap())
}

impl Pair {
    fn value(&mut self) -> Vec<u8> {
        let number = self.rng.u16(..self.values.0);
        format!("{number}")
            .repeat(usize::from(number) % self.values.1 + 1)
            .into_bytes()
    }

    /// Returns a random index, and an argument for it that counts from either end.
    fn index(&mut self) -> (usize, String) {
        let len = self.list.len();
        let index = self.rng.usize(..len.max(1));
        let arg = if self.rng.bool() || len == 0 {
            index.to_string()
        } else {
            format!("-{}", len - index)
        };
        (index, arg)
    }

    fn expect(&mut self, args: &[&[u8]], reply: &Reply) {
        let line = args
            .iter()
            .map(|arg| String::from_utf8_lossy(arg))
            .collect::<Vec<_>>()
            .join(" ");
        assert_eq!(&call(&mut self.store, args), reply, "{line}");
    }

    fn push(&mut self, max: usize) {
        let count = if self.rng.u8(..20) == 0 { max } else { 1 };
        let values: Vec<_> = (0..count).map(|_| self.value()).collect();
        let is_head = self.rng.bool();
        if is_head {
            self.list.splice(0..0, values.iter().rev().cloned());
        } else {
            self.list.extend(values.iter().cloned());
        }

        let name: &[u8] = if is_head { b"LPUSH" } else { b"RPUSH" };
        let args: Vec<&[u8]> = [name, b"l"]
            .into_iter()
            .chain(values.iter().map(Vec::as_slice))
            .collect();
        self.expect(&args, &integer(self.list.len()));
    }

    fn pop(&mut self) {
        let is_head = self.rng.bool();
        let count = self.rng.usize(1..4).min(self.list.len());
        let name: &[u8] = if is_head { b"LPOP" } else { b"RPOP" };
        if self.rng.bool() || count == 0 {
            let value = if is_head && count > 0 {
                Some(self.list.remove(0))
            } else {
                self.list.pop()
            };
            return self.expect(&[name, b"l"], &bulk(value.as_ref()));
        }

        let len = self.list.len();
        let mut taken: Vec<_> = self
            .list
            .drain(if is_head { 0..count } else { len - count..len })
            .collect();
        if !is_head {
            taken.reverse();
        }
        self.expect(&[name, b"l", count.to_string().as_bytes()], &array(&taken));
    }

    fn remove(&mut self) {
        let value = self.value();
        let count = self.rng.i64(-2..3);
        let mut found: Vec<usize> = (0..self.list.len())
            .filter(|at| self.list[*at] == value)
            .collect();
        if count < 0 {
            found.reverse();
        }
        found.truncate(if count == 0 {
            usize::MAX
        } else {
            usize::try_from(count.abs()).unwrap()
        });
        found.sort_unstable();
        for at in found.iter().rev() {
            self.list.remove(*at);
        }

        self.expect(
            &[b"LREM", b"l", count.to_string().as_bytes(), &value],
            &integer(found.len()),
        );
    }

    fn insert(&mut self) {
        let pivot = self.value();
        let value = self.value();
        let is_after = self.rng.bool();
        let side: &[u8] = if is_after { b"after" } else { b"before" };
        let reply = match self.list.iter().position(|other| *other == pivot) {
            None if self.list.is_empty() => Reply::Integer(0),
            None => Reply::Integer(-1),
            Some(at) => {
                self.list.insert(at + usize::from(is_after), value.clone());
                integer(self.list.len())
            }
        };
        self.expect(&[b"LINSERT", b"l", side, &pivot, &value], &reply);
    }

    fn step(&mut self, grows: bool) {
        match self.rng.u8(..12) {
            0..=3 if grows => self.push(100),
            0..=3 => self.pop(),
            4 | 5 => self.insert(),
            6 => {
                let (index, number) = self.index();
                let value = self.value();
                if let Some(known) = self.list.get_mut(index) {
                    known.clone_from(&value);
                    self.expect(
                        &[b"LSET", b"l", number.as_bytes(), &value],
                        &Reply::Status("OK".into()),
                    );
                }
            }
            7 => self.remove(),
            8 if !grows => {
                let (from, first) = self.index();
                let (until, last) = self.index();
                if from < self.list.len() / 4 && until > self.list.len() / 2 {
                    self.list.truncate(until + 1);
                    self.list.drain(..from);
                    let args: [&[u8]; 4] = [b"LTRIM", b"l", first.as_bytes(), last.as_bytes()];
                    self.expect(&args, &Reply::Status("OK".into()));
                }
            }
            9 => {
                let (from, first) = self.index();
                let (until, last) = self.index();
                let until = (until + 1).clamp(from, self.list.len().max(from));
                let range = self.list.get(from..until).unwrap_or_default().to_vec();
                self.expect(
                    &[b"LRANGE", b"l", first.as_bytes(), last.as_bytes()],
                    &array(&range),
                );
            }
            10 => {
                let (index, number) = self.index();
                let value = self.list.get(index).cloned();
                self.expect(&[b"LINDEX", b"l", number.as_bytes()], &bulk(value.as_ref()));
            }
            _ => {
                let value = self.value();
                let found = self.list.iter().rposition(|other| *other == value);
                let reply = found.map_or(Reply::Null, integer);
                self.expect(&[b"LPOS", b"l", &value, b"RANK", b"-1"], &reply);
            }
        }
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn a_list_behaves_like_a_vec() {
    for (seed, values) in (0..45).zip([(5, 1), (500, 3), (900, 200)].into_iter().cycle()) {
        let rng = fastrand::Rng::with_seed(seed);
        let mut pair = Pair {
            store: store("paris", 1),
            list: Vec::new(),
            rng,
            values,
        };
        let mut other = store("tokyo", 1);
        for step in 0..600 {
            pair.step(step / 150 % 2 == 0);
            if pair.rng.u8(..8) == 0 {
                pair.store.set_time(1_000_000 + pair.rng.u64(..2000));
                assert!(
                    pass(&mut pair.store, &mut other)
                        .iter()
                        .all(|receipt| *receipt == Receipt::Applied)
                );
            }
        }

        for frame in pair.store.take_frames() {
            _ = other.receive(&frame.bytes);
        }
        assert_eq!(pair.store.dump(), other.dump(), "seed {seed}");
        pair.expect(&[b"LRANGE", b"l", b"0", b"-1"], &array(&pair.list));

        pair.store.take_frames().for_each(drop);
        let (mut snapshot, _) = super::restored(&pair.store, 1000);
        assert_eq!(snapshot.dump(), pair.store.dump(), "seed {seed}");
        call(&mut snapshot, &[b"DEL", b"l"]);
        assert_eq!(snapshot.keys.stored_len(), 0);
    }
}
