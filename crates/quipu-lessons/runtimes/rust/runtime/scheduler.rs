//! Runs async tasks on one thread. It has no clock of its own, so it works in real and in virtual time.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use serde_json::Value;

type Task = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub struct Scheduler {
    now: Cell<Duration>,
    last_task: Cell<u64>,
    tasks: RefCell<BTreeMap<u64, Task>>,
    ready: Arc<Ready>,
    last_wait: Cell<u64>,
    waits: RefCell<BTreeMap<u64, Wait>>,
    /// The open waits, with the earliest deadline first.
    deadlines: RefCell<BTreeSet<(Duration, u64)>>,
}

/// A task's wait for a reply or a deadline.
struct Wait {
    deadline: Duration,
    waker: Waker,
    reply: Option<Value>,
}

/// The tasks that can go on. It has a mutex only because a `Waker` must be `Sync`.
#[derive(Default)]
struct Ready(Mutex<VecDeque<u64>>);

impl Ready {
    fn queue(&self) -> MutexGuard<'_, VecDeque<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Puts a task back into the queue.
struct Requeue {
    task: u64,
    ready: Arc<Ready>,
}

impl Wake for Requeue {
    fn wake(self: Arc<Self>) {
        self.ready.queue().push_back(self.task);
    }
}

impl Scheduler {
    pub fn now(&self) -> Duration {
        self.now.get()
    }

    pub fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.borrow().first().map(|(deadline, _)| *deadline)
    }

    /// Sets the clock, and ends the waits whose deadline has come.
    pub fn advance(&self, now: Duration) {
        self.now.set(now);
        let due: Vec<u64> = self.deadlines.borrow().range(..=(now, u64::MAX)).map(|(_, id)| *id).collect();
        for id in due {
            self.finish(id, None);
        }
    }

    pub fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        let task = increment(&self.last_task);
        self.tasks.borrow_mut().insert(task, Box::pin(work));
        self.waker(task).wake();
    }

    /// Runs tasks until all of them wait.
    pub fn run(&self) {
        loop {
            let Some(task) = self.ready.queue().pop_front() else { return };
            // The task leaves the map while it runs, because it may spawn another one.
            let Some(mut work) = self.tasks.borrow_mut().remove(&task) else { continue };
            if work.as_mut().poll(&mut Context::from_waker(&self.waker(task))).is_pending() {
                self.tasks.borrow_mut().insert(task, work);
            }
        }
    }

    fn waker(&self, task: u64) -> Waker {
        Arc::new(Requeue { task, ready: Arc::clone(&self.ready) }).into()
    }

    /// Returns an id for [`Self::wait`].
    pub fn new_id(&self) -> u64 {
        increment(&self.last_wait)
    }

    /// Waits for at least a millisecond, so that time passes in every loop.
    pub async fn sleep(&self, delay: Duration) {
        self.wait(self.new_id(), delay.max(Duration::from_millis(1))).await;
    }

    /// Returns the reply that [`Self::finish`] gets for `id`, or `None` after the timeout.
    pub async fn wait(&self, id: u64, timeout: Duration) -> Option<Value> {
        let deadline = self.now().saturating_add(timeout);
        self.deadlines.borrow_mut().insert((deadline, id));
        poll_fn(|context| {
            let mut waits = self.waits.borrow_mut();
            if !self.deadlines.borrow().contains(&(deadline, id)) {
                return Poll::Ready(waits.remove(&id).and_then(|wait| wait.reply));
            }
            waits.insert(id, Wait { deadline, waker: context.waker().clone(), reply: None });
            Poll::Pending
        })
        .await
    }

    /// Ends a wait. A reply that comes late or twice has no effect.
    pub fn finish(&self, id: u64, reply: Option<Value>) {
        let mut waits = self.waits.borrow_mut();
        let Some(wait) = waits.get_mut(&id) else { return };
        if self.deadlines.borrow_mut().remove(&(wait.deadline, id)) {
            wait.reply = reply;
            wait.waker.wake_by_ref();
        }
    }
}

fn increment(counter: &Cell<u64>) -> u64 {
    counter.set(counter.get() + 1);
    counter.get()
}
