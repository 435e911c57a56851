//! `table.sort` for numbers or strings in their natural order. The prelude sorts all other lists.

use crate::memory::Meter;
use crate::value::Value;

/// A heapsort that can pause after any element. It works in place, and takes O(n log n) time on any input.
pub(super) struct Sorter {
    /// The elements from `begin` up to `end` are a heap. Those after it are sorted.
    begin: usize,
    end: usize,
}

impl Sorter {
    /// Prepares to sort the first `length` elements of a list.
    pub(super) const fn new(length: usize) -> Self {
        Self {
            begin: length / 2,
            end: length,
        }
    }

    /// Sorts until the fuel is used up. Returns true if the list is sorted.
    pub(super) fn run(&mut self, list: &mut [Value], meter: &Meter) -> bool {
        while self.end > 1 && !meter.is_out_of_fuel() {
            if self.begin > 0 {
                self.begin -= 1;
            } else {
                self.end -= 1;
                list.swap(0, self.end);
            }
            sift_down(&mut list[..self.end], self.begin);
            meter.add_steps(2 * self.end.ilog2() as usize);
        }
        self.end <= 1
    }
}

/// Moves an element down to its position in a heap.
fn sift_down(heap: &mut [Value], mut at: usize) {
    while let mut child = 2 * at + 1
        && child < heap.len()
    {
        child += usize::from(
            heap.get(child + 1)
                .is_some_and(|right| is_less(&heap[child], right)),
        );
        if !is_less(&heap[at], &heap[child]) {
            return;
        }
        heap.swap(at, child);
        at = child;
    }
}

#[inline]
fn is_less(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Text(left), Value::Text(right)) => left.compare(right).is_lt(),
        _ => left.number() < right.number(),
    }
}
