//! Sorting and collecting with little machine code.
//!
//! The standard sorts are compiled again for each element type and each comparison, at about 7 kB a copy.
//! `collect` into a B-tree includes such a copy. The functions here share one, which shortens the build. They
//! are for short slices and rare work: on long slices, the standard sorts are faster.

use std::cmp::Ordering;

/// The maximum length of a slice that is sorted by insertion, without allocation.
const SHORT: usize = 20;

/// Collects items into a B-tree by inserting them one by one.
pub fn collect<C: Default + Extend<I::Item>, I: IntoIterator>(items: I) -> C {
    let mut all = C::default();
    all.extend(items);
    all
}

/// Sorts a slice. The sort is stable.
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// Sorts a slice by a key. The sort is stable.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |one, other| key(one).cmp(&key(other)));
}

/// Sorts a slice by a comparison. The sort is stable.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if items.len() > SHORT {
        let order = sorted_indexes(items.len(), &|one, other| compare(&items[one], &items[other]));
        return permute(order, &mut |one, other| items.swap(one, other));
    }
    for mut at in 1..items.len() {
        while at > 0 && compare(&items[at], &items[at - 1]).is_lt() {
            items.swap(at, at - 1);
            at -= 1;
        }
    }
}

fn sorted_indexes(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|one, other| compare(*one, *other));
    order
}

/// Moves the item at `order[index]` to `index`, for all indexes. It follows each cycle once.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for first in 0..order.len() {
        let mut at = first;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == first {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_is_that_of_the_standard_stable_sort() {
        let mut rng = fastrand::Rng::with_seed(7);
        for len in 0..200 {
            let mut items: Vec<(u8, usize)> = (0..len).map(|index| (rng.u8(..16), index)).collect();
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            sort_by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
        }
    }
}
