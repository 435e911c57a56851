//! Accounting of memory and steps, and the cycle collector. The *machine* is the virtual machine that runs the code.
//!
//! Values are reference-counted, so most memory is freed at once. Cycles of tables, captured variables and coroutines
//! are not: a collection marks the objects that the machine can reach, and empties all others.
//!
//! The machine counts one step for each instruction. All other work reports its steps to the [`Meter`]. The meter is
//! *out of fuel* when [`FUEL_PER_SLICE`] such steps have accumulated. Long operations then return to the machine, which
//! checks its limits and resets the count.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, Hasher};
use std::rc::{Rc, Weak};

use foldhash::fast::FixedState;

use crate::table::{Table, TableBody};
use crate::value::{Coroutine, Value};

/// Minimum growth of memory between two collections, in bytes. A collection runs earlier at the memory limit.
const MIN_GC_GROWTH: usize = 8 << 20;

/// Minimum length of an object list at which dead entries are pruned.
const MIN_PRUNE_LEN: usize = 1 << 10;

/// The number of bytes whose reading or writing counts as one step.
const BYTES_PER_STEP: usize = 16;

/// The number of bytes whose plain copy within the CPU cache counts as one step.
const COPIED_PER_STEP: usize = 256;
/// The number of bytes of one copy that are assumed to fit into the CPU cache.
const MAX_CACHED: usize = 1 << 20;

/// The steps that long operations may take before the machine checks its limits.
const FUEL_PER_SLICE: u64 = 1 << 16;

/// Maximum number of steps of a library call that cannot pause. This many take a few tenths of a second.
const MAX_CALL_STEPS: u64 = 1 << 25;

/// Maximum nesting depth of destructors.
const MAX_DROP_DEPTH: u32 = 16;

/// Capacity of the buffer that is kept for the next string, initial and maximum.
const MIN_BUFFER: usize = 256;
const MAX_BUFFER: usize = 4096;

/// Counts the memory of one machine, and its steps outside instructions.
///
/// Every object refers to the meter, so it also holds their other shared state: the collector's lists, the hasher and a
/// reusable buffer.
#[derive(Default)]
pub(crate) struct Meter {
    /// The bytes in use.
    used: Cell<usize>,
    /// A collection is due when `used` exceeds this.
    gc_threshold: Cell<usize>,
    /// The memory limit. `used` can exceed it, because counting bytes does not check it.
    limit: Cell<usize>,
    /// The steps outside instructions since the last [`take_work`](Self::take_work).
    work: Cell<u64>,
    is_interrupted: Cell<bool>,
    tables: RefCell<WeakList<TableBody>>,
    variables: RefCell<WeakList<Variable>>,
    coroutines: RefCell<WeakList<Coroutine>>,
    /// Values nested deeper than [`MAX_DROP_DEPTH`]. The outermost destructor drops them in a loop.
    dropped: RefCell<Vec<Value>>,
    drop_depth: Cell<u32>,
    /// An empty buffer, so that building a short string allocates only the text.
    buffer: Cell<Vec<u8>>,
    /// The channel between a [job](crate::job) and the machine. The job leaves a function and its arguments here,
    /// and the machine replaces them with the first result of the call.
    pub(crate) mailbox: RefCell<Vec<Value>>,
    /// The number of the latest collection. An object is marked by storing this number in it.
    mark_epoch: Cell<u32>,
    /// The secretly seeded hasher, so that clients cannot choose colliding keys.
    pub(crate) hasher: FixedState,
}

/// A guard that counts some bytes as used until it is dropped.
pub(crate) struct Charge {
    bytes: usize,
    pub(crate) meter: Rc<Meter>,
}

impl Charge {
    /// Counts the bytes as used, and the steps for writing them.
    pub(crate) fn new(bytes: usize, meter: &Rc<Meter>) -> Self {
        meter.spend(bytes);
        Self::without_work(bytes, meter)
    }

    /// Counts the bytes as used, but no steps: those were counted when the bytes were written.
    pub(crate) fn without_work(bytes: usize, meter: &Rc<Meter>) -> Self {
        meter.occupy(bytes);
        Self {
            bytes,
            meter: Rc::clone(meter),
        }
    }

    /// Changes the number of bytes, and reports the difference to the meter.
    #[inline]
    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes > self.bytes {
            self.meter.grow(bytes - self.bytes);
        } else {
            self.meter.shrink(self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.meter.shrink(self.bytes);
    }
}

/// The box of a local variable that is both captured by a closure and assigned.
pub struct Variable {
    pub(crate) value: RefCell<Value>,
    pub(crate) mark_epoch: Cell<u32>,
    meter: Rc<Meter>,
}

/// Weak references to all objects of a type.
struct WeakList<T> {
    all: Vec<Weak<T>>,
    prune_at: usize,
}

impl<T> Default for WeakList<T> {
    fn default() -> Self {
        Self {
            all: Vec::new(),
            prune_at: MIN_PRUNE_LEN,
        }
    }
}

impl<T> WeakList<T> {
    #[inline(always)]
    fn push(&mut self, object: &Rc<T>) {
        // Most objects die young, and a weak reference keeps their allocation.
        while self.all.pop_if(|last| last.strong_count() == 0).is_some() {}
        if self.all.len() >= self.prune_at {
            self.prune();
        }
        self.all.push(Rc::downgrade(object));
    }

    /// Removes the entries of dropped objects.
    #[inline(never)]
    fn prune(&mut self) {
        self.all.retain(|object| object.strong_count() > 0);
        self.prune_at = (2 * self.all.len()).max(MIN_PRUNE_LEN);
        self.all.shrink_to(self.prune_at);
    }

    /// Calls `visit` for each live object. Returns the length of the list, including dead entries.
    fn sweep(&self, visit: impl Fn(&T)) -> usize {
        self.all
            .iter()
            .filter_map(Weak::upgrade)
            .for_each(|object| visit(&object));
        self.all.len()
    }
}

impl Meter {
    pub(crate) fn new(seed: u64) -> Rc<Self> {
        Rc::new(Self {
            hasher: FixedState::with_seed(seed),
            ..Self::default()
        })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.get()
    }

    /// Sets the memory limit to `bytes` more than is in use now.
    pub(crate) fn allow(&self, bytes: usize) {
        self.limit.set(self.used.get().saturating_add(bytes));
        self.gc_threshold
            .set(self.limit.get().min(self.used.get() + MIN_GC_GROWTH));
    }

    /// Returns the memory limit, in bytes.
    pub(crate) fn limit(&self) -> usize {
        self.limit.get()
    }

    /// Counts `bytes` more as used, and the steps for writing them.
    pub(crate) fn grow(&self, bytes: usize) {
        self.occupy(bytes);
        self.spend(bytes);
    }

    /// Counts `bytes` more as used, but no steps. It does not check the limit.
    pub(crate) fn occupy(&self, bytes: usize) {
        self.used.set(self.used.get() + bytes);
    }

    /// Returns an empty buffer for the bytes of a string.
    pub(crate) fn buffer(&self) -> Vec<u8> {
        let mut buffer = self.buffer.take();
        buffer.reserve(MIN_BUFFER);
        buffer
    }

    /// Keeps a buffer for the next string, unless its capacity is too small or too large.
    pub(crate) fn recycle(&self, mut buffer: Vec<u8>) {
        if (MIN_BUFFER..=MAX_BUFFER).contains(&buffer.capacity()) {
            buffer.clear();
            self.buffer.set(buffer);
        }
    }

    /// Returns the hash of a string, which is never 0.
    pub(crate) fn hash_text(&self, text: &[u8]) -> u32 {
        self.spend(text.len());
        let mut hasher = self.hasher.build_hasher();
        hasher.write(text);
        (hasher.finish() as u32).max(1)
    }

    /// Counts the steps for a plain copy of this many bytes.
    pub(crate) fn spend_on_copy(&self, bytes: usize) {
        let cached = bytes.min(MAX_CACHED);
        self.add_steps(cached / COPIED_PER_STEP + (bytes - cached) / BYTES_PER_STEP);
    }

    /// Counts `bytes` as freed.
    pub(crate) fn shrink(&self, bytes: usize) {
        self.used.set(self.used.get().saturating_sub(bytes));
    }

    /// Counts the steps for reading or writing this many bytes.
    pub(crate) fn spend(&self, bytes: usize) {
        self.add_steps(bytes / BYTES_PER_STEP);
    }

    /// Counts steps for work that is not an instruction.
    #[inline]
    pub(crate) fn add_steps(&self, steps: usize) {
        self.work.set(self.work.get().saturating_add(steps as u64));
    }

    /// Makes the machine check its limits before the next instruction, by using up the fuel.
    pub(crate) fn interrupt(&self) {
        if !self.is_interrupted.replace(true) {
            self.work
                .set(self.work.get().saturating_add(FUEL_PER_SLICE + 1));
        }
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.is_interrupted.get()
    }

    /// Asks for a collection before the next instruction.
    pub(crate) fn request_collection(&self) {
        self.gc_threshold.set(0);
        self.interrupt();
    }

    /// Returns true if a library call has worked too long without a pause.
    pub(crate) fn exceeds_call_limit(&self) -> bool {
        self.work.get() > MAX_CALL_STEPS
    }

    /// Returns true if long operations have used up their steps, so that the machine must check its limits.
    #[inline]
    pub(crate) fn is_out_of_fuel(&self) -> bool {
        self.work.get() > FUEL_PER_SLICE
    }

    /// Returns the steps counted since the last call and resets them, which refills the fuel. Also clears the
    /// interrupt.
    pub(crate) fn take_work(&self) -> u64 {
        // The steps that `interrupt` has added are not real work.
        let artificial = if self.is_interrupted.take() {
            FUEL_PER_SLICE
        } else {
            0
        };
        self.work.take().saturating_sub(artificial)
    }

    /// Returns true if `bytes` more would fit within the memory limit.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.used.get().saturating_add(bytes) <= self.limit.get()
    }

    /// Returns true if it is time for a collection.
    pub(crate) fn is_collection_due(&self) -> bool {
        self.used.get() > self.gc_threshold.get()
    }

    /// Registers a new table with the cycle collector.
    #[inline(always)]
    pub(crate) fn add_table(&self, table: &Rc<TableBody>) {
        self.tables.borrow_mut().push(table);
    }

    /// Registers a new coroutine with the cycle collector.
    pub(crate) fn add_coroutine(&self, coroutine: &Rc<Coroutine>) {
        self.coroutines.borrow_mut().push(coroutine);
    }

    /// Empties every object that is unreachable from `roots`, which breaks its cycles, and sets the threshold of the
    /// next collection. Returns false if memory use is still above the limit.
    pub(crate) fn collect(&self, roots: Vec<Value>) -> bool {
        self.mark_epoch.set(self.mark_epoch.get().wrapping_add(1));
        let mark_epoch = self.mark_epoch.get();
        let mut worklist = roots;
        while let Some(value) = worklist.pop() {
            value.mark(mark_epoch, &mut worklist);
            self.add_steps(1);
        }

        let tables = self.tables.borrow().sweep(|table| {
            if table.mark_epoch.get() != mark_epoch {
                table.clear();
            }
        });
        let variables = self.variables.borrow().sweep(|variable| {
            if variable.mark_epoch.get() != mark_epoch {
                variable.value.take();
            }
        });
        let coroutines = self.coroutines.borrow().sweep(|coroutine| {
            if coroutine.mark_epoch.get() != mark_epoch {
                coroutine.clear();
            }
        });
        self.add_steps(tables + variables + coroutines);

        self.tables.borrow_mut().prune();
        self.variables.borrow_mut().prune();
        self.coroutines.borrow_mut().prune();

        let used = self.used.get();
        self.gc_threshold
            .set(self.limit.get().min(used + used.max(MIN_GC_GROWTH)));
        used <= self.limit.get()
    }

    /// Drops a value that was nested in another value, without deep recursion.
    #[inline]
    pub(crate) fn release(&self, value: Value) {
        if value.is_container() {
            self.release_nested(value);
        } else {
            value.discard();
        }
    }

    fn release_nested(&self, value: Value) {
        let depth = self.drop_depth.get();
        if depth >= MAX_DROP_DEPTH {
            return self.dropped.borrow_mut().push(value);
        }

        self.drop_depth.set(depth + 1);
        drop(value);
        if depth == 0 && !self.dropped.borrow().is_empty() {
            std::iter::from_fn(|| self.dropped.borrow_mut().pop()).for_each(drop);
            self.dropped.borrow_mut().shrink_to(MIN_PRUNE_LEN);
        }
        self.drop_depth.set(depth);
    }
}

impl Variable {
    pub(crate) fn new(value: Value, meter: &Rc<Meter>) -> Rc<Self> {
        let mark_epoch = Cell::new(0);
        let variable = Rc::new(Self {
            value: RefCell::new(value),
            mark_epoch,
            meter: Rc::clone(meter),
        });
        meter.grow(size_of::<Self>());
        meter.variables.borrow_mut().push(&variable);
        variable
    }

    fn mark(&self, mark_epoch: u32, worklist: &mut Vec<Value>) {
        if self.mark_epoch.replace(mark_epoch) != mark_epoch {
            worklist.push(self.value.borrow().clone());
        }
    }
}

impl Drop for Variable {
    fn drop(&mut self) {
        self.meter.shrink(size_of::<Self>());
        self.meter.release(self.value.take());
    }
}

impl Value {
    /// Marks the value's object, and adds its children to the `worklist`.
    fn mark(&self, mark_epoch: u32, worklist: &mut Vec<Self>) {
        match self {
            Self::Table(table) => table.mark(mark_epoch, worklist),
            Self::Function(closure) if closure.mark_epoch.replace(mark_epoch) != mark_epoch => {
                worklist.extend(
                    closure
                        .captures
                        .iter()
                        .filter(|value| value.is_container())
                        .cloned(),
                );
            }
            Self::Variable(variable) => variable.mark(mark_epoch, worklist),
            Self::Thread(thread) => thread.mark(mark_epoch, worklist),
            _ => {}
        }
    }
}

impl Table {
    fn mark(&self, mark_epoch: u32, worklist: &mut Vec<Value>) {
        if self.0.mark_epoch.replace(mark_epoch) != mark_epoch {
            self.0.for_each(|value| {
                if value.is_container() {
                    worklist.push(value.clone());
                }
            });
        }
    }
}

impl Coroutine {
    fn mark(&self, mark_epoch: u32, worklist: &mut Vec<Value>) {
        if self.mark_epoch.replace(mark_epoch) != mark_epoch
            && let Some(thread) = &*self.thread.borrow()
        {
            thread.add_roots(worklist);
        }
    }
}
